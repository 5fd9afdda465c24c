"""Windows events enter as an agent sends them, and get the fields and the rules of a stock manager."""

from __future__ import annotations

import json
import re
from dataclasses import replace

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival, Event
from garrison.analysis.modules.stored_windows_event import rebuild_agent_message, to_agent_message
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, SourceFile
from tests.sigma.lab import windows
from tests.support.records import build_data_object
from tests.support.reference import full_source
from tests.support.starter import starter_program
from tests.support.windows_vectors import read_windows_vectors


def decode(message: bytes) -> Event:
    decoded = Analyzer(starter_program(), host_name=b"m").decode(
        Arrival("f", b"EventChannel", message, 1.8e9)
    )
    assert decoded is not None
    return decoded.event


@pytest.mark.long
def test_each_recorded_event_gets_the_stock_rule_and_fields_and_can_be_rebuilt() -> None:
    vectors, source = read_windows_vectors(), full_source()
    rules = tuple(replace(file, text=re.sub(rb' ignore="\d+"', b"", file.text)) for file in source.rules)
    analyzer = Analyzer(compile_program(replace(source, rules=rules)), host_name=b"m")
    assert len(vectors) == 2_175
    for number, vector in enumerate(vectors, 1):
        location = b"[%03d] (pc%d) any->EventChannel" % (number, number)
        arrival = Arrival("f", location, vector["message"].encode(), 1.8e9)
        verdict = analyzer.analyze(arrival)
        assert verdict is not None
        found = (verdict.rule.id, verdict.level) if verdict.rule and verdict.level else (0, None)
        assert found == (int(vector["rule_id"] or 0), vector["level"]), vector["id"]
        assert json.dumps(build_data_object(verdict.event)) == json.dumps({"win": vector["win"]}), vector[
            "id"
        ]
        again = analyzer.decode(arrival._replace(message=to_agent_message(verdict.event.full_log)))
        assert again is not None and again.event.full_log == verdict.event.full_log, vector["id"]


@pytest.mark.parametrize(
    ("xml", "members"),
    [
        (
            "<EventData><Data Name='A'>1</Data><Data Name='A'>2</Data><Data Key='B'>- </Data></EventData>",
            '"system":{},"eventdata":{"a":"1","a":"2","b":"-"}',
        ),
        (
            "<System><Provider Guid='g' Name='a&amp;b'/><Task/><Channel/></System>",
            '"system":{"providerGuid":"g","providerName":"a&amp;b","channel":""}',
        ),
        (
            "<UserData><Cleared><User>a</User></Cleared></UserData>"
            "<RenderingInfo><Task>t</Task><Keywords><Keyword>k</Keyword></Keywords></RenderingInfo>",
            '"system":{},"keywords":{"user":"a","keyword":"k"}',
        ),
        (
            "<EventData><Data Name='CategoryId'>%%8273</Data><Data Name='SubcategoryId'>%%12288</Data></EventData>",
            '"system":{},"eventdata":{"categoryId":"%%8273","subcategoryId":"%%12288","category":"Logon/Logoff"}',
        ),
    ],
)
def test_repeated_names_empty_values_and_other_sections_give_the_log_of_4x(xml: str, members: str) -> None:
    event = decode(json.dumps({"Event": f"<Event>{xml}</Event>"}).encode())
    assert event.full_log.decode() == '{"win":{' + members + "}}"


@pytest.mark.parametrize("path", [r"C:\\Users\\a &amp; b", r"C:\Users\a & b"])
def test_a_stored_event_with_escaped_or_plain_values_gives_the_live_fields(path: str) -> None:
    stored = json.dumps({"win": {"system": {"eventID": "1"}, "eventdata": {"image": path}}}).encode()
    assert decode(to_agent_message(stored)).by_name[b"win.eventdata.image"] == rb"C:\\Users\\a &amp; b"


@pytest.mark.parametrize("log", [b"text", b'{"win":', b'{"win":1}', b'{"win":{"system":[]}}', b'{"a":1}'])
def test_another_log_is_no_stored_event(log: bytes) -> None:
    assert rebuild_agent_message(log) is None


def test_starter_rules_test_and_show_the_plain_value() -> None:
    command, image = r'"C:\Windows\wevtutil.exe" cl Security', r"C:\Temp\svchost.exe"
    analyzer = Analyzer(starter_program(), host_name=b"m")
    cleared, started = (
        analyzer.analyze(Arrival("f", b"EventChannel", message.encode(), 1.8e9))
        for message in (windows(CommandLine=command), windows(17, Image=image, PipeName=r"\PSEXESVC"))
    )
    assert cleared and cleared.rule and cleared.rule.id == 206005
    assert cleared.event.by_name[b"command"] == command.encode()
    assert started and image.encode() in started.description


@pytest.mark.parametrize(
    ("pattern", "warnings"),
    [(r"^C:\\Users", 1), (r"^C:\\\\Users", 0), (r"C:\\+Users", 0), (r"a\\r\\nb|\\a\.exe", 0)],
)
def test_a_site_rule_for_a_plain_path_gets_a_warning(pattern: str, warnings: int) -> None:
    rule = f"""<group name="g,"><rule id="7" level="5"><category>ossec</category>
        <field name="win.eventdata.image" type="pcre2">{pattern}</field><description>x</description></rule></group>"""
    program = compile_program(Source(rules=(SourceFile(path="etc/rules/a.xml", text=rule.encode()),)))
    assert sum("single backslash" in str(warning) for warning in program.warnings) == warnings
