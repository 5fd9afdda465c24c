"""The core's signals equal those of the plain reference, and the same lines are malformed."""

from __future__ import annotations

import json
import lzma
import random
from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.alerts.rotation import ALERTS_JSON
from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.incidents.grouping.signals import SignalFields, collect_signals
from tests.alerts.samples import AT
from tests.incidents.lab import alert_line
from tests.oracle import signals as oracle
from tests.support.reference import full_program, reference_path


def compare(lines: Sequence[bytes]) -> None:
    (signals, malformed), (expected, refused) = collect_signals(lines), oracle.collect_signals(lines)
    assert [lines[index] for index, _ in malformed] == [lines[index] for index, _ in refused]
    assert signals == expected


@pytest.fixture(scope="module")
def corpus_alerts() -> list[bytes]:
    cases = reference_path("ruleset/cases.jsonl").read_text("utf-8").splitlines()
    places = (b"stdin", b"[001] (web01) 10.0.0.5->/var/log/auth.log", b"[002] (web 02) any->x")
    arrivals = [
        Arrival("1", places[number % 3], log.encode(), AT + number / 7)
        for number, case in enumerate(cases)
        for log in json.loads(case)["logs"]
    ]
    verdicts = Analyzer(full_program(), host_name=b"manager").analyze_batch(arrivals)
    records = RecordFormatter(SinkPlan(), Context(manager_name="m")).format_batch(verdicts, 0)
    return records.files[ALERTS_JSON].splitlines()


def test_the_signals_of_all_corpus_logs_equal_the_oracle(corpus_alerts: list[bytes]) -> None:
    assert len(collect_signals(corpus_alerts)[0]) > 500
    compare(corpus_alerts)


@pytest.mark.parametrize("name", ["ait_wazuh", "apt29_sigma", "socbed_sigma"])
def test_the_signals_of_the_labeled_recordings_equal_the_oracle(name: str) -> None:
    rows = lzma.decompress(reference_path(f"triage/{name}.jsonl.xz").read_bytes()).splitlines()
    lines = [json.dumps(json.loads(row)["alert"]).encode() for row in rows]
    assert collect_signals(lines)[0]
    compare(lines)


def test_damaged_alerts_count_as_in_the_oracle(corpus_alerts: list[bytes]) -> None:
    chance, pieces = random.Random(1), [b"", *(bytes([byte]) for byte in b'"\\{}[],:0-e. \x00\t\xff\xc3')]
    for line in corpus_alerts * 5:
        start = chance.randrange(len(line))
        compare([line[:start] + chance.choice(pieces) + line[start + chance.choice((0, 1, 1, 9, 9999)) :]])


TEXTS = [
    *(
        "",
        " ",
        "000",
        "001",
        "5",
        "5.0",
        "sca",
        "host1",
        "HOST1.example",
        "İ.x",
        "ä" * 201,
        "a\n",
        "\U0001f600",
    ),
    *(r"A\\b", r"A\b", r"A\q", r"\\\\a", r"\"a\"", '"', "a&amp;b", "&#32;", r"x A\\b a&amp;b A\\b", r"a\r\n"),
    *(
        "10.1.0.1",
        "192.0.2.7",
        "192.0.2.07",
        "0.0.0.0",
        "0.1.2.3",
        "223.1.1.1",
        "239.1.1.1",
        "127.1.1.1",
        "1.2.3.4%x",
    ),
    *(
        "::",
        "::1",
        "ff02::1",
        "FE80::1%3",
        "::ffff:10.1.0.1",
        "::1.2.3.4",
        "1:0:0:2:0:0:0:3",
        "1:2:3:4:5:6:7::",
    ),
]
ODD = [
    None,
    True,
    False,
    0,
    0.0,
    -3,
    5.0,
    5.5,
    99,
    [],
    {},
    [1],
    ["invalid_login", "sca"],
    ["T1"] * 9,
    {"a": 1},
]
FIELDS = SignalFields()
PATHS = [
    *(FIELDS.rule_id, FIELDS.level, FIELDS.groups, FIELDS.techniques, FIELDS.agent_id, FIELDS.agent_name),
    *(FIELDS.own_address, FIELDS.sender_name, *FIELDS.addresses, *FIELDS.accounts, *FIELDS.computers),
    *(
        "rule",
        "rule.mitre",
        "agent",
        "predecoder",
        "data",
        "data.win",
        "data.win.system",
        "data.aws.userIdentity",
    ),
]
WINDOWS_PATHS = [
    *(path for path in PATHS if path.startswith("data.win.")),
    *(
        FIELDS.description,
        FIELDS.escapes_mark,
        FIELDS.manager,
        "data.win.system.message",
        "data.win.a.message",
    ),
]


def make_line(members: list[tuple[str, Any]]) -> bytes:
    alert = json.loads(alert_line())
    for path, value in members:
        *parents, name = path.split(".")
        inner = alert
        for parent in parents:
            inner[parent] = dict(inner[parent]) if isinstance(inner.get(parent), dict) else {}
            inner = inner[parent]
        inner[name] = value
    return json.dumps(alert).encode()


@pytest.mark.parametrize("path", dict.fromkeys(PATHS + WINDOWS_PATHS))
def test_each_value_of_a_member_counts_as_in_the_oracle(path: str) -> None:
    for value in (*TEXTS, *ODD):
        compare([make_line([("data.srcuser", "other"), (FIELDS.escapes_mark, True), (path, value)])])


@pytest.mark.parametrize("mark", [FIELDS.escapes_mark, FIELDS.manager])
def test_a_description_that_quotes_windows_values_equals_the_oracle(mark: str) -> None:
    for value in TEXTS:
        values = [("data.win.eventdata.user", value), ("data.win.a.b", r"A\\b"), ("data.win.c", r"A\\b&lt;")]
        compare([make_line([(mark, True), *values, (FIELDS.description, rf"{value} A\\b&lt;" * 300)])])


@pytest.mark.parametrize("paths", [PATHS, WINDOWS_PATHS])
@settings(max_examples=300, deadline=None)
@given(st.data())
def test_generated_alerts_equal_the_oracle(paths: list[str], data: st.DataObject) -> None:
    member = st.tuples(st.sampled_from(paths), st.sampled_from([*TEXTS, *ODD]))
    compare(data.draw(st.lists(st.lists(member, max_size=12).map(make_line), max_size=4)))


@pytest.mark.parametrize(
    "day", ["2026-03-02", "20240229", "2026-02-29", "1970-12-31", "3000-01-01", "2026-3-2"]
)
def test_timestamps_equal_the_oracle(day: str) -> None:
    times = [
        "",
        "T08",
        " 08:01",
        "T080102",
        "T08:01:02.5",
        "T08:01:02,1234567",
        "T24:00:00",
        "T08:01:60",
        "T8",
        "T",
    ]
    offsets = ["", "Z", "+0530", "-08:00", "+01", "+24:00", "+", "x"]
    compare([alert_line(timestamp=day + time + offset) for time in times for offset in offsets])


@pytest.mark.parametrize(
    "members",
    [
        rb'"data":{"srcip":"192.0.2.7"},"data":{"dstuser":"a","dstuser":"b"}',
        rb'"d\u0061ta" : { "dstuser" : "\ud800 \udc00\ud83d\ude00\u0000\/" }',
        b'"data":{"dstuser":"\xff\xe2\x82 \xed\xa0\x80","a":[NaN,-Infinity,1e400,{}]}',
        b'"a":' + b'[{"a":' * 20_000 + b"1" + b"}]" * 20_000,
        *(
            b'"a":' + value
            for value in (b"[1,]", b"01", b"1.", b'"\\x"', b'"\t"', b"[}", b"{,}", b"1}", b"-")
        ),
    ],
    ids=lambda members: repr(members[:30]),
)
def test_odd_json_counts_as_in_the_oracle(members: bytes) -> None:
    compare([alert_line().rstrip()[:-1] + b"," + members + b"}"])
