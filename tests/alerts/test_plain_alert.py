"""Searches, the live stream, outputs and incidents read the plain Windows values of new and of old alerts."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.alerts.plain_alert import make_alert_plain
from garrison.core.windows_values import escape_value, may_be_escaped, unescape_value
from garrison.history.database import HistoryDatabase
from garrison.incidents.grouping.signals import collect_signals
from garrison.outputs.alert import QueryPredicate, decode_alert
from garrison.outputs.common_fields import extract_process, get_first_nonempty_field
from garrison.query.syntax import Clause
from tests.history.search.test_match import found_by_engine, found_by_test
from tests.history.search.written import wanted

VALUES = [
    r"C:\Users\anna",
    r"\\server\share",
    r"\\server\new",
    r"CORP\tom",
    'a "b" > c && d &lt;',
    "a\r\n\tb",
]


def make_line(number: int, value: str, **members: Any) -> bytes:
    alert = {
        "timestamp": "2026-11-25T12:00:00.000+0000",
        "rule": {"level": 9, "id": "1", "description": f"Ran {value}."},
        "manager": {"name": "m1"},
        "id": f"1795608000.{number}",
        "data": {
            "win": {"system": {"message": r'"C:\new"'}, "eventdata": {"commandLine": value, "user": value}}
        },
    }
    return json.dumps(alert | members).encode()


def make_new_and_old_line(plain: str) -> list[bytes]:
    return [make_line(0, escape_value(plain), has_escapes=True), make_line(1, plain)]


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> HistoryDatabase:
    return HistoryDatabase(tmp_path_factory.mktemp("logs"))


@given(st.text(st.sampled_from('\\"&<>;#ltn u0\t\r\x01é')))
def test_a_value_comes_back_from_its_escaped_form(plain: str) -> None:
    assert may_be_escaped({"a": escape_value(plain)})
    assert unescape_value(escape_value(plain)) == plain.rstrip(" \t\r")


@pytest.mark.parametrize("plain", VALUES)
def test_a_search_for_the_plain_value_finds_new_and_old_alerts(engine: HistoryDatabase, plain: str) -> None:
    lines = [*make_new_and_old_line(plain), make_line(2, "other")]
    clauses = [Clause(field=field, op="=", value=plain) for field in ("data.win.eventdata.user", "user.name")]
    clauses.append(Clause(field="rule.description", op="=", value=f"Ran {plain}."))
    for search in (wanted(text=plain), wanted(user=plain), *(wanted(where=clause) for clause in clauses)):
        assert found_by_engine(engine, lines, search) == {"1795608000.0", "1795608000.1"}, search
        assert found_by_test(lines, search) == {"1795608000.0", "1795608000.1"}, search


def test_a_wildcard_sees_no_escapes(engine: HistoryDatabase) -> None:
    search = wanted(where=Clause(field="data.win.eventdata.user", op="like", value='a?"b"?>?c'))
    assert len(found_by_engine(engine, make_new_and_old_line('a\t"b" > c'), search)) == 2


@pytest.mark.parametrize("plain", VALUES)
def test_incidents_and_common_fields_get_the_plain_value_and_outputs_keep_their_line(plain: str) -> None:
    for line in make_new_and_old_line(plain):
        (signal,), _ = collect_signals([line])
        assert (signal.account, signal.description) == (plain, f"Ran {plain}.")
        alert = decode_alert(line, "1", 0)
        assert alert is not None
        assert extract_process(alert).command_line == get_first_nonempty_field(alert, "user.name") == plain
        assert alert.fields == json.loads(alert.line) == json.loads(line)
        assert alert.plain_fields["data"]["win"]["system"]["message"] == r'"C:\new"'


def test_the_query_of_an_output_tests_the_plain_value() -> None:
    alert = decode_alert(make_new_and_old_line("a&b")[0], "1", 0)
    assert alert is not None and QueryPredicate("data.win.eventdata.user~&b")(alert)
    assert not QueryPredicate("data.win.eventdata.user~amp")(alert)


def test_an_imported_alert_of_4x_becomes_plain_once() -> None:
    alert = json.loads(make_line(0, escape_value(r"C:\\new")))
    assert make_alert_plain(make_alert_plain(alert))["data"]["win"]["eventdata"]["user"] == r"C:\\new"


@pytest.mark.parametrize(
    "escaped",
    [
        "it&#39;s",
        "&#x41;&#066;",
        "&amp;#39;",
        "&#38;lt;",
        "a && b &x; &#;",
        "&#0;&#xD800;&#9999999;",
        "a&#13;&#10;",
    ],
)
def test_a_search_by_field_resolves_numeric_entities(engine: HistoryDatabase, escaped: str) -> None:
    lines = [make_line(0, escaped, has_escapes=True), make_line(1, "other")]
    search = wanted(where=Clause(field="data.win.eventdata.user", op="=", value=unescape_value(escaped)))
    assert found_by_engine(engine, lines, search) == found_by_test(lines, search) == {"1795608000.0"}
