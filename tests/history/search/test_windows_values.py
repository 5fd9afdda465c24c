"""Each search finds a Windows value as the console shows it, from the agent's message to the sealed history."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, SourceFile
from garrison.history.search.messages import FindAlerts
from garrison.history.search.scan import search_history
from garrison.history.segments import KINDS, Kind
from garrison.query.syntax import Clause
from tests.history.search.test_match import found_by_test
from tests.history.search.written import NOON, file_of, lines_of, wanted
from tests.history.written import seal_all, spool

RULES = b'<group name="g,"><rule id="7" level="5"><category>ossec</category><description>x</description></rule></group>'
PLAIN_BY_XML = {
    "o&#39;brien": "o'brien",
    "d&apos;arcy": "d'arcy",
    "say &quot;hi&quot; &gt; out": 'say "hi" > out',
    "m&#x41;r&#0107;us": "markus",
    "ren&#201;e": "renée",
    "a&#9;b\tc": "a\tb\tc",
    r"\\srv\new&amp;old\t&#39;x": r"\\srv\new&old\t'x",
    r"HKU\S-1-5\Run\u0041": r"HKU\S-1-5\Run\u0041",
}


@pytest.fixture(scope="module")
def logs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a history with each value twice: sealed, and not sealed."""
    folder = tmp_path_factory.mktemp("logs")
    source = Source(rules=(SourceFile(path="etc/rules/a.xml", text=RULES),))
    analyzer = Analyzer(compile_program(source), host_name=b"m")
    for start in (NOON, NOON + 100):
        seal_all(folder)
        for at, text in enumerate(PLAIN_BY_XML, int(start)):
            xml = f"<Event><System/><EventData><Data Name='TargetUserName'>{text}</Data></EventData></Event>"
            arrival = Arrival("f", b"EventChannel", json.dumps({"Event": xml}).encode(), at)
            verdict = analyzer.analyze(arrival)
            assert verdict is not None
            spool(folder, [(arrival, verdict)])
            with file_of(folder, "2026-11-25").open("ab") as file:
                file.write(lines_of([verdict])[:-2] + b',"has_escapes":true}\n')
    return folder


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("plain", PLAIN_BY_XML.values())
def test_text_user_and_field_find_the_plain_value(logs: Path, kind: Kind, plain: str) -> None:
    clause = Clause(field="data.win.eventdata.targetUserName", op="=", value=plain)
    wishes: list[dict[str, Any]] = [
        {"text": plain},
        {"text": plain[1:-1]},
        {"user": plain},
        {"where": clause},
    ]
    for wish in wishes:
        search = wanted(kind=kind, **wish)
        reply: Any = search_history(logs, FindAlerts(filter=search, want=9, within_s=60))
        assert reply.matched == 2, wish
        if kind == "alerts":
            assert len(found_by_test([hit.line for hit in reply.hits], search)) == 2, wish


def test_the_longest_text_is_a_valid_search(logs: Path) -> None:
    reply: Any = search_history(logs, FindAlerts(filter=wanted(text="é" * 4096), want=9, within_s=60))
    assert (reply.matched, reply.faults) == (0, ())
