"""Batch mode of logtest: reads test logs as JSON lines, and prints one JSON result for each line.

    {"id", "log", "location", "queue"}
        ->  {"id", "decoder", "rule_id", "level", "answers": [{"alert": true, "output": {...}}, ...]}

The logs of one line share a session; each line starts a new one. The verdict of a later layer is a member
of its answer, `starter`, `sigma` or `intel`, with its own `alert` and `output`.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterable, Sequence
from typing import Any

from garrison.alerts.json_text import encode_json
from garrison.alerts.record import build_logtest_object
from garrison.analysis.event import FROM_WINDOWS, Arrival, Verdict
from garrison.analysis.explain import explain_as_lines, explain_syslog_header_parsing
from garrison.analysis.modules.dispatch import DECODERS
from garrison.analysis.modules.stored_windows_event import to_agent_message
from garrison.analysis.native import Intel
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.analysis.trace import Trace, TracingAnalyzer
from garrison.cli.rules.logtest_client import LOCAL_CONTEXT
from garrison.pipeline.logtest import is_windows_event
from garrison.wire.audit_event import AUDIT_QUEUE

HOST = b"manager"
QUEUES = ("1", "2", *sorted([*DECODERS, "e", FROM_WINDOWS]), AUDIT_QUEUE)
"""The event queue codes that a request may name: log lines, network syslog and agent modules.

`e` is CIS-CAT, and `f` the Windows event channel.
"""


def process_jsonl_requests(
    compiled_ruleset: Program,
    lines: Iterable[bytes],
    *,
    with_explanation: bool = False,
    intel: Intel | None = None,
) -> int:
    """Analyze the logs in each JSON request line, and print one JSON result per request.

    Invalid request lines are reported on standard error. Return exit status 1 if any line was invalid, otherwise 0.
    """
    status = 0
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        try:
            request_id, logs, location, queue = _parse_request(line)
        except (ValueError, RecursionError) as error:
            print(f"line {number}: invalid request: {error}", file=sys.stderr)
            status = 1
            continue
        response = analyze_logs_in_new_session(
            compiled_ruleset, logs, location, queue=queue, with_explanation=with_explanation, intel=intel
        )
        sys.stdout.buffer.write(encode_json({"id": request_id, **response}) + b"\n")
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


def analyze_logs_in_new_session(
    compiled_ruleset: Program,
    logs: Sequence[str],
    location: str,
    *,
    queue: str = "1",
    with_explanation: bool = False,
    intel: Intel | None = None,
) -> dict[str, Any]:
    """Analyze log lines in one new logtest session.

    Return a JSON object with the logtest response for each line, and with the decoder, rule id and level of the last
    line.
    """
    tracer = (
        TracingAnalyzer(compiled_ruleset, host_name=HOST, intel=intel, is_log_test=True)
        if with_explanation
        else None
    )
    analyzer = tracer or Analyzer(compiled_ruleset, host_name=HOST, intel=intel, is_log_test=True)
    responses: list[dict[str, Any]] = []
    verdict: Verdict | None = None
    for log in logs:
        message = log.encode("utf-8", "surrogateescape")
        arrival = Arrival(
            queue=queue,
            location=location.encode("utf-8", "surrogateescape"),
            message=to_agent_message(message) if queue == FROM_WINDOWS else message,
            at=time.time(),
        )
        trace = Trace()
        if tracer is not None:
            verdict, trace = tracer.analyze_traced(arrival)
        else:
            verdict = analyzer.analyze(arrival)
        responses.append(_build_response(verdict, int(arrival.at)))
        if tracer is not None and verdict is not None:
            responses[-1]["explain"] = explain_as_lines(verdict, trace)
    explanation = _explain_undecoded_log(verdict, queue) if logs else ""
    if logs and queue != FROM_WINDOWS and is_windows_event(message, compiled_ruleset):
        explanation = 'The log looks like a Windows event. Add "queue": "f" to test it as an agent sends it.'
    return {
        **_extract_decoder_rule_id_and_level(verdict),
        **({"note": explanation} if explanation else {}),
        "answers": responses,
    }


def _explain_undecoded_log(verdict: Verdict | None, queue: str) -> str:
    """Return a message that explains why no decoder matched a log. Return an empty string if a decoder matched."""
    if verdict is None:
        form = """ Its messages have the form {"Event": "<Event>...</Event>"}.""" if queue == "f" else ""
        return f"This log and its location give no event on queue {queue}.{form}"
    return (
        ""
        if verdict.event.decoder
        else " ".join(map(str.strip, explain_syslog_header_parsing(verdict.event)))
    )


def _build_response(verdict: Verdict | None, timestamp: int) -> dict[str, Any]:
    """Build the logtest response for one log.

    Its `output` is empty if the log could not be parsed into an event, for example because its location is unterminated.
    """
    if verdict is None:
        return {"alert": False, "output": {}}
    response = {
        "alert": verdict.is_alert,
        "output": build_logtest_object(verdict, LOCAL_CONTEXT, f"{timestamp}.0"),
    }
    return response | {
        layer: _build_response(further, timestamp) for layer, further in verdict.map_further().items()
    }


def _extract_decoder_rule_id_and_level(verdict: Verdict | None) -> dict[str, Any]:
    if verdict is None:
        return {"decoder": None, "rule_id": None, "level": None}
    decoder, rule = verdict.event.decoder, verdict.rule
    return {
        "decoder": decoder.name.decode("utf-8", "replace") if decoder else None,
        "rule_id": str(rule.id) if rule else None,
        "level": rule.level if rule else None,
    }
