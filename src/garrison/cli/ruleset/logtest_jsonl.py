"""Tests many logs with a ruleset: one JSON object per line, as for a corpus.

    {"id", "log", "location", "queue"}
        ->  {"id", "decoder", "rule_id", "level", "answers": [{"alert": true, "output": {...}}, ...]}

The logs of one line share a session; each line starts a new one.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterable, Sequence
from typing import Any

from garrison.alerts.json_text import encode_json
from garrison.alerts.record import Context, log_test_object
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.explain import explain_lines, header_lines
from garrison.analysis.modules.dispatch import DECODERS
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.analysis.trace import Trace, TracingAnalyzer

CONTEXT = Context(manager_name="manager", cluster_name="wazuh", node_name="node01")
HOST = b"manager"
QUEUES = ("1", "2", *DECODERS)
"""Log lines, syslog from the network, and the modules of agents; `f` is the Windows event channel."""


def answer_lines(program: Program, lines: Iterable[bytes], *, explains: bool = False) -> int:
    """Answer each line on standard output; return 1 after an invalid line, which is reported on standard error."""
    status = 0
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        try:
            identity, logs, location, queue = _parse_request(line)
        except (ValueError, RecursionError) as error:
            print(f"line {number}: invalid request: {error}", file=sys.stderr)
            status = 1
            continue
        answer = analyze_session_logs(program, logs, location, queue=queue, explains=explains)
        sys.stdout.buffer.write(encode_json({"id": identity, **answer}) + b"\n")
    sys.stdout.buffer.flush()
    return status


def _parse_request(line: bytes) -> tuple[Any, list[str], str, str]:
    request = json.loads(line)
    if not isinstance(request, dict):
        raise ValueError("expected an object")
    logs = request.get("log")
    logs = [logs] if isinstance(logs, str) else logs
    if not isinstance(logs, list) or not all(isinstance(log, str) for log in logs):
        raise ValueError("'log' must be a text or a list of texts")
    location = request.get("location", "stdin")
    if not isinstance(location, str):
        raise ValueError("'location' must be a text")
    queue = request.get("queue", "1")
    if queue not in QUEUES:
        raise ValueError(f"'queue' must be one of the texts {', '.join(QUEUES)}")
    try:
        "".join((location, *logs)).encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        raise ValueError("'log' or 'location' has half of a surrogate pair") from None
    return request.get("id"), logs, location, queue


def analyze_session_logs(
    program: Program, logs: Sequence[str], location: str, *, queue: str = "1", explains: bool = False
) -> dict[str, Any]:
    """Return the answers to logs of one new session; decoder, rule and level are those of the last log."""
    tracer = TracingAnalyzer(program, host_name=HOST, is_log_test=True) if explains else None
    analyzer = tracer or Analyzer(program, host_name=HOST, is_log_test=True)
    answers: list[dict[str, Any]] = []
    verdict: Verdict | None = None
    for log in logs:
        arrival = Arrival(
            queue=queue,
            location=location.encode("utf-8", "surrogateescape"),
            message=log.encode("utf-8", "surrogateescape"),
            at=time.time(),
        )
        trace = Trace()
        if tracer is not None:
            verdict, trace = tracer.analyze_traced(arrival)
        else:
            verdict = analyzer.analyze(arrival)
        answers.append(_build_response(verdict, int(arrival.at)))
        if tracer is not None and verdict is not None:
            answers[-1]["explain"] = explain_lines(verdict, trace)
    note = _explain_undecoded_log(verdict, queue) if logs else ""
    return {**_summarize_verdict(verdict), **({"note": note} if note else {}), "answers": answers}


def _explain_undecoded_log(verdict: Verdict | None, queue: str) -> str:
    """Return why the last log was not decoded; an empty text if it was."""
    if verdict is None:
        form = """ Its messages have the form {"Event": "<Event>...</Event>"}.""" if queue == "f" else ""
        return f"This log and its location give no event on queue {queue}.{form}"
    return "" if verdict.event.decoder else " ".join(map(str.strip, header_lines(verdict.event)))


def _build_response(verdict: Verdict | None, at: int) -> dict[str, Any]:
    """Return one answer. A message without an event (a location that never ends) has an empty output."""
    if verdict is None:
        return {"alert": False, "output": {}}
    answer = {"alert": verdict.is_alert, "output": log_test_object(verdict, CONTEXT, f"{at}.0")}
    return answer if verdict.sigma is None else {**answer, "sigma": _build_response(verdict.sigma, at)}


def _summarize_verdict(verdict: Verdict | None) -> dict[str, Any]:
    if verdict is None:
        return {"decoder": None, "rule_id": None, "level": None}
    decoder, rule = verdict.event.decoder, verdict.rule
    return {
        "decoder": decoder.name.decode("utf-8", "replace") if decoder else None,
        "rule_id": str(rule.id) if rule else None,
        "level": rule.level if rule else None,
    }
