"""Conversion of alert lines for the engine: any bytes, depth and length."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.history.search.lines import (
    MAX_DEPTH,
    MAX_SHOWN_BYTES,
    flatten_deep_members,
    parse_alert_line,
    truncate_line,
)
from garrison.history.source_logs import parse_line_time_ms
from garrison.history.text import from_engine_text, to_engine_text
from tests.history.search.written import NOON, alert, lines_of

BYTES = st.binary() | st.lists(
    st.sampled_from(
        [b"a", b"\xff", b"\xf4\x8f\xbe\x80", b"\xf4\x8f\xbf", b"\xed\xb2\x80", "é".encode(), b"\n"]
    )
).map(b"".join)


@given(BYTES)
def test_any_bytes_round_trip_through_utf_8_text(lines: bytes) -> None:
    there = to_engine_text(lines)
    assert from_engine_text(there.decode()) == lines
    assert there.count(b"\n") == lines.count(b"\n")


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (b'{"timestamp":"2026-11-25T12:00:00.250+0000","rule"', NOON + 0.25),
        (b'{"timestamp":"2026-11-25T13:30:00.000+0130","rule"', NOON),
        (b'{"timestamp":"2026-11-25T12:00:00.250+00', None),
        (b'{"timestamp":"2026-99-25T12:00:00.250+0000","rule"', None),
        (b'{"rule":{},"timestamp":"2026-11-25T12:00:00.250+0000"}', None),
        (b"", None),
    ],
)
def test_the_timestamp_is_read_from_the_start_of_a_line(line: bytes, expected: float | None) -> None:
    assert parse_line_time_ms(line) == (expected and round(expected * 1000))


def test_lines_of_the_writer_are_read() -> None:
    line = lines_of([alert(NOON + 0.5, log=b"\xff")])
    assert parse_line_time_ms(line) == NOON * 1000 + 500
    assert (parse_alert_line(line) or {})["full_log"] == "\udcff"


@pytest.mark.parametrize("depth", [1, MAX_DEPTH - 1, MAX_DEPTH, 300, 1100, 30_000])
def test_too_deep_members_are_returned_as_text(depth: int) -> None:
    deep = b'{"x":' * (depth - 1) + b'["a\\"]"]' + b"}" * (depth - 1)
    line = b'{"id":"1.0","data":' + deep + b',"rule":{"level":3},"more":' + deep + b"}"
    found = parse_alert_line(line)
    assert found is not None and (found["id"], found["rule"]) == ("1.0", {"level": 3})
    assert found["data"] == found["more"]
    if depth < MAX_DEPTH // 2:
        assert flatten_deep_members(line) == line and found["data"] == json.loads(deep)
    if depth >= MAX_DEPTH:
        assert found["data"] == deep.decode()


@pytest.mark.parametrize("line", [b"", b"[]", b"3", b"{", b'{"a":"', b'{"a":' + b"[" * 5000, b"]}]}" * 200])
def test_a_line_that_is_no_alert_gives_none(line: bytes) -> None:
    assert parse_alert_line(line) is None


def test_a_line_that_is_too_long_is_shown_short() -> None:
    line = b'{"id":"1.0","rule":{"id":"7"},"full_log":"' + b"x" * MAX_SHOWN_BYTES + b'","data":{"a":"b"}}'
    assert json.loads(truncate_line(line)) == {
        "rule": {"id": "7"},
        "id": "1.0",
        "full_log": "x" * 2000,
        "is_cut": True,
    }
    huge = b'{"id":"1.0","rule":"' + b"x" * MAX_SHOWN_BYTES + b'"}'
    assert json.loads(truncate_line(huge)) == {"id": "1.0", "is_cut": True}
    assert truncate_line(b"{}") == b"{}"
