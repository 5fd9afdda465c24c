"""The SQL of a filter and its test for single alerts accept the same alerts."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from garrison.core.agent_scope import AgentPeriod
from garrison.history.columns import computed_columns_sql
from garrison.history.database import HistoryDatabase
from garrison.history.seal_store import write_records
from garrison.history.search.lines import parse_alert_line
from garrison.history.search.live import LiveAlert
from garrison.history.search.match import build_alert_matcher
from garrison.history.search.messages import AlertFilter, CountAlerts
from garrison.history.search.statement import (
    build_alert_counts_sql,
    build_export_statement,
    list_required_substrings,
)
from garrison.history.text import extract_index_words
from garrison.query.checks import parse_record_query
from garrison.query.syntax import AndCondition, Clause, Condition, NotCondition, OrCondition
from tests.history.search.written import FOUR, lines_of, wanted

WISHES: list[tuple[dict[str, Any], list[int]]] = [
    ({}, [0, 1, 2, 3]),
    ({"min_level": 7}, [2, 3]),
    ({"rule": "5712"}, [2]),
    ({"rule_group": "sshd"}, [0, 1, 2]),
    ({"rule_group": "ssh"}, []),
    ({"agent": "4"}, [3]),
    ({"agent": "004"}, [3]),
    ({"agent": "WEB-4"}, [3]),
    ({"agent": "000"}, [0]),
    ({"text": "FAILED"}, [1, 3]),
    ({"text": "%"}, []),
    ({"address": "203.0.113.9"}, [0, 1, 2, 3]),
    ({"address": "203.0.113.90"}, []),
    ({"text": 'say "hi"'}, [0]),
    ({"readable": ("000", "004")}, [0, 3]),
    ({"readable": ()}, []),
    ({"where": Clause(field="data.srcip", op="=", value="203.0.113.9")}, [0, 1, 2, 3]),
    ({"where": Clause(field="rule.groups", op="=", value="SSHD")}, [0, 1, 2]),
    ({"where": Clause(field="rule.groups", op="!=", value="sshd")}, [3]),
    ({"where": Clause(field="rule.level", op=">", value="9")}, [3]),
    ({"where": Clause(field="rule.level", op="<", value="10")}, [0, 1, 2]),
    ({"where": Clause(field="agent.ip", op="=", value="null")}, [0]),
    ({"where": Clause(field="agent.ip", op="!=", value="null")}, [1, 2, 3]),
    ({"where": Clause(field="agent", op="=", value="null")}, [0, 1, 2, 3]),
    ({"where": Clause(field="no.such-thing", op="~", value="x")}, []),
    ({"where": Clause(field="full_log", op="~", value="failed'")}, [3]),
    (
        {
            "where": OrCondition(
                parts=(
                    Clause(field="agent.id", op="=", value="000"),
                    AndCondition(
                        parts=(
                            Clause(field="rule.id", op="=", value="5712"),
                            Clause(field="agent.name", op="~", value="WEB"),
                        )
                    ),
                )
            )
        },
        [0, 2],
    ),
]


TEXTS = st.sampled_from(
    [
        "a",
        "A",
        "ab",
        "b",
        "10",
        "9",
        "-1.5",
        "null",
        "%",
        "'",
        '"',
        "\\",
        "\\\\",
        "é",
        "É",
        "true",
        "",
        " ",
        "h\\a",
        "a@h",
    ]
)
SCALARS = TEXTS | st.integers(-20, 20) | st.booleans() | st.none()
FIELDS = (
    "data.x",
    "data.y-z",
    "data",
    "rule.groups",
    "rule.level",
    "rule.id",
    "agent.id",
    "full_log",
    "none.there",
    "related.user",
)

ALERTS = st.fixed_dictionaries(
    {
        "timestamp": st.just("2026-11-25T12:00:00.000+0000"),
        "rule": st.fixed_dictionaries(
            {"level": st.integers(0, 16), "id": TEXTS, "groups": st.lists(TEXTS, max_size=3)}
        ),
        "id": st.just("1795608000.0"),
    },
    optional={
        "agent": st.fixed_dictionaries(
            {"id": st.sampled_from(["000", "001", "002"])}, optional={"name": TEXTS}
        ),
        "data": st.fixed_dictionaries(
            {}, optional={"x": SCALARS, "srcuser": TEXTS, "y-z": st.lists(SCALARS, max_size=3)}
        ),
        "full_log": TEXTS,
    },
)
CLAUSES = st.builds(
    Clause,
    field=st.sampled_from(FIELDS),
    op=st.sampled_from(["=", "!=", "<", "<=", ">", ">=", "~", "like"]),
    value=TEXTS.filter(bool) | st.sampled_from(["a*", "?", "*"]),
).filter(lambda clause: clause.field != "rule.level" or clause.value in ("9", "10", "-1.5"))


def nested(inner: st.SearchStrategy[Condition]) -> st.SearchStrategy[Condition]:
    parts = st.lists(inner, min_size=1, max_size=3).map(tuple)
    return (
        st.builds(AndCondition, parts=parts)
        | st.builds(OrCondition, parts=parts)
        | st.builds(NotCondition, parts=parts)
    )


CONDITIONS: st.SearchStrategy[Condition] = st.recursive(CLAUSES, nested, max_leaves=4)
FILTERS = st.fixed_dictionaries(
    {},
    optional={
        "min_level": st.integers(0, 16),
        "rule": TEXTS,
        "rule_group": TEXTS,
        "agent": st.sampled_from(["1", "001", "a", "AB", "10"]),
        "text": TEXTS,
        "user": TEXTS,
        "where": CONDITIONS,
        "readable": st.lists(st.sampled_from(["000", "001", "002"])).map(tuple),
    },
).map(lambda more: wanted(**more))


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> HistoryDatabase:
    return HistoryDatabase(tmp_path_factory.mktemp("logs"))


def found_by_engine(engine: HistoryDatabase, lines: list[bytes], filter: AlertFilter) -> set[str]:
    """Return the ids of the alerts that the statement finds. No shortcut of a search may exclude one of them."""
    engine.load_scratch_table("alerts", b"".join(line.rstrip() + b"\n" for line in lines))
    text, values = build_export_statement(filter)
    records = f"SELECT *, {computed_columns_sql('alerts')} FROM {engine.scratch_table}"
    found = [
        line.encode()
        for (line,) in engine.duck.execute(f"WITH records AS ({records}) {text}", values).fetchall()
    ]
    required = list_required_substrings(filter)
    for line in found if required else ():
        assert engine.load_scratch_table("alerts", line, required) == (1, 0)
        with tempfile.NamedTemporaryFile() as file:
            indexed = write_records(Path(file.name), "alerts", [line]).words or b""
        assert all(word in indexed for word in extract_index_words(b"\n".join(required)))
    return {json.loads(line)["id"] for line in found}


def found_by_test(lines: list[bytes], filter: AlertFilter) -> set[str]:
    """Return the ids of the alerts that the live stream's filter accepts."""
    test = build_alert_matcher(filter)
    alerts = [LiveAlert("m1", 0, line) for line in lines]
    return {each.alert["id"] for each in alerts if test(each.alert, each.lowercase_line)}


@pytest.mark.parametrize(("wish", "expected"), WISHES, ids=str)
def test_each_filter_selects_the_same_alerts_in_search_and_stream(
    engine: HistoryDatabase, wish: dict[str, Any], expected: list[int]
) -> None:
    lines = lines_of(FOUR).splitlines()
    ids = {parse_alert_line(line)["id"] for place, line in enumerate(lines) if place in expected}  # type: ignore[index]
    assert found_by_test(lines, wanted(**wish)) == ids
    assert found_by_engine(engine, lines, wanted(**wish)) == ids


def record(number: int, level: int, at: str = "12:00:00.000+0000", **data: Any) -> bytes:
    alert = {
        "timestamp": f"2026-11-25T{at}",
        "rule": {"level": level},
        "id": f"1795608000.{number}",
        "data": data,
    }
    return json.dumps(alert, separators=(",", ":")).encode()


AT_MS = 1795608000_000


@pytest.mark.parametrize(
    ("readable", "periods", "expected"),
    [
        (("001",), (), "02"),
        (("001", "002"), (), "012"),
        (("002",), (), ""),
        (None, (), "012"),
        (
            ("001",),
            (AgentPeriod("002", 0, AT_MS), AgentPeriod("002", AT_MS + 1), AgentPeriod("1002", 0)),
            "02",
        ),
        (("001",), (AgentPeriod("002", 0, 5), AgentPeriod("002", AT_MS, AT_MS + 1)), "012"),
        (("002",), (AgentPeriod("001", AT_MS),), "012"),
        (("002",), (AgentPeriod("001", 0, AT_MS),), ""),
    ],
)
def test_an_alert_across_agents_needs_the_right_to_read_each_of_them(
    engine: HistoryDatabase, readable: tuple[str, ...] | None, periods: tuple[AgentPeriod, ...], expected: str
) -> None:
    correlation = {"key": "00", "agents": ["001", "002"]}
    members: list[dict[str, Any]] = [{}, {"correlation": correlation}, {"data": {"correlation": correlation}}]
    lines = [
        json.dumps(
            json.loads(record(number, 3)) | {"agent": {"id": "001"}} | more, separators=(",", ":")
        ).encode()
        for number, more in enumerate(members)
    ]
    ids = {f"1795608000.{number}" for number in expected}
    assert found_by_test(lines, wanted(readable=readable, periods=periods)) == ids
    assert found_by_engine(engine, lines, wanted(readable=readable, periods=periods)) == ids


RECORDS = [
    record(0, 3, srcip="10.1.2.3", dstuser="alice", url="/a?b"),
    record(1, 10, srcip="2001:0DB8:0000:0000:0000:0000:0000:0009", dstuser="HOST\\Alice", port="443"),
    record(2, 12, win={"eventdata": {"ipAddress": "::ffff:10.1.2.3", "user": "HOST\\\\alice"}}, port="80"),
    record(3, 9, "21:00:00.000+0800", srcip="2001:db8::90", dstuser="malice", srcuser="alice@example.org"),
    record(4, 5, srcip="110.1.2.3", dstuser="alice\\bob"),
]


@pytest.mark.parametrize(
    ("wish", "expected"),
    [
        ({"q": "rule.level>=10"}, "12"),
        ({"q": "rule.level<=3"}, "0"),
        ({"q": "rule.level >= 9 AND data.port<=80"}, "2"),
        ({"q": "rule.level=3 or data.port=443 and rule.level=12"}, "0"),
        ({"q": "NOT data.port=443"}, "0234"),
        ({"q": "data.port!=443"}, "2"),
        ({"q": "not (rule.level>5, data.dstuser=alice)"}, "4"),
        ({"q": "data.dstuser=*ALICE"}, "013"),
        ({"q": "data.dstuser!=?alice"}, "014"),
        ({"q": "data.dstuser~a*c"}, "0134"),
        ({"q": "data.dstuser='*alice'"}, ""),
        ({"q": "data.url~?"}, "0"),
        ({"q": "source.ip=10.0.0.0/8"}, "02"),
        ({"q": "source.ip!=10.0.0.0/8"}, "134"),
        ({"q": "related.ip=2001:db8::/32"}, "13"),
        ({"q": "data.srcip=2001:db8::9"}, "1"),
        ({"q": "data.win.eventdata.ipAddress=10.1.2.3"}, "2"),
        ({"q": "user.name=host\\alice"}, "12"),
        ({"q": "user.name=host\\a*"}, "12"),
        ({"q": "timestamp>=2026-11-25T13:00"}, "3"),
        ({"q": "timestamp>2026-11-25T13:00"}, ""),
        ({"user": "alice"}, "0123"),
        ({"user": "host\\alice"}, "12"),
        ({"text": "host\\alice"}, "12"),
        ({"text": "2001:db8::9"}, "13"),
        ({"text": "2001:DB8:0:0:0:0:0:9"}, "1"),
        ({"address": "2001:db8::9"}, "1"),
        ({"address": "2001:db8:0:0:0:0:0:90"}, "3"),
        ({"address": "10.1.2.3"}, "02"),
    ],
    ids=str,
)
def test_sql_search_and_live_stream_filter_both_select_the_records_matching_a_sample_query(
    engine: HistoryDatabase, wish: dict[str, Any], expected: str
) -> None:
    filter = wanted(where=parse_record_query(wish["q"])) if "q" in wish else wanted(**wish)
    ids = {f"1795608000.{number}" for number in expected}
    assert found_by_test(RECORDS, filter) == ids
    assert found_by_engine(engine, RECORDS, filter) == ids


@settings(max_examples=100, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(alerts=st.lists(ALERTS, min_size=1, max_size=6), filter=FILTERS)
def test_sql_search_and_live_stream_filter_agree_on_random_alerts_and_filters(
    engine: HistoryDatabase, alerts: list[dict[str, Any]], filter: AlertFilter
) -> None:
    for number, alert in enumerate(alerts):
        alert["id"] = f"1795608000.{number}"
    lines = [json.dumps(alert, ensure_ascii=False, separators=(",", ":")).encode() for alert in alerts]
    assert found_by_engine(engine, lines, filter) == found_by_test(lines, filter)


def shape(value: Any) -> Any:
    """Return a filter with all user texts replaced by others of the same kind."""
    if isinstance(value, Clause):
        field = (
            "other" if value.field.startswith(("data", "none")) else value.field
        )  # a column has its own SQL
        number = value.value.lstrip("-").replace(".", "", 1).isdigit()
        backslash = "\\" * value.value.count("\\")  # it has a second spelling
        text = value.value if value.value == "null" else "7" if number else f"x'; --{backslash}"
        return Clause(field=field, op=value.op, value=text)
    if isinstance(value, AndCondition | OrCondition | NotCondition):
        return type(value)(parts=tuple(map(shape, value.parts)))
    return value


@given(FILTERS)
def test_generated_sql_text_contains_no_user_input(filter: AlertFilter) -> None:
    other = AlertFilter(
        since=1.0,
        until=2.0,
        min_level=filter.min_level and 1,
        rule=filter.rule and "'; --",
        rule_group=filter.rule_group and "'; --",
        agent=filter.agent and "'; --",
        text=filter.text and "'; --",
        user=filter.user and "'; --",
        where=shape(filter.where),
        readable=None if filter.readable is None else ("'; --",),
    )
    for make, request in (
        (build_export_statement, lambda each: each),
        (build_alert_counts_sql, lambda each: CountAlerts(filter=each, step_s=1, buckets=1, within_s=1)),
    ):
        assert make(request(filter)).text == make(request(other)).text


@pytest.mark.parametrize(
    "names", [("İlker", "ilker", "ILKER"), ("ΝΊΚΟΣ", "Νίκος"), ("IŞIK", "\u0131ş\u0131k")]
)
def test_each_filter_finds_a_name_in_each_letter_case(
    engine: HistoryDatabase, names: tuple[str, ...]
) -> None:
    alerts = [
        json.loads(record(number, 3, dstuser=name)) | {"agent": {"name": name}}
        for number, name in enumerate([*names, "ana"])
    ]
    lines = [json.dumps(item, ensure_ascii=False, separators=(",", ":")).encode() for item in alerts]
    for name in names:
        wishes: list[dict[str, Any]] = [{"user": name}, {"text": name}, {"agent": name}]
        wishes += [{"where": parse_record_query(start + name)} for start in ("data.dstuser=", "user.name~")]
        for wish in wishes:
            assert found_by_engine(engine, lines, wanted(**wish)) == {item["id"] for item in alerts[:-1]}, (
                wish
            )
            assert found_by_test(lines, wanted(**wish)) == {item["id"] for item in alerts[:-1]}, wish


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("rule.mitre.id=t1562.004", "01"),
        ("threat.technique.id=T1686", "01"),
        ("rule.mitre.id~T1562", "01"),
        ("rule.mitre.id=T1562*", "01"),
        ("rule.mitre.id!=T1562.004", "23"),
        ("rule.mitre.id=T1086", "3"),
        ('rule.mitre.tactic="Defense Evasion"', "012"),
        ("rule.mitre.tactic=Stealth", "2"),
    ],
)
def test_a_former_id_or_tactic_finds_its_successors(
    engine: HistoryDatabase, query: str, expected: str
) -> None:
    marks = {
        "T1562.004": "Defense Evasion",
        "T1686": "Defense Impairment",
        "T1027": "Stealth",
        "T1059.001": "Execution",
    }
    rules = [{"level": 3, "mitre": {"id": [key], "tactic": [tactic]}} for key, tactic in marks.items()]
    lines = [
        json.dumps(json.loads(record(number, 3)) | {"rule": rule}, separators=(",", ":")).encode()
        for number, rule in enumerate(rules)
    ]
    wish, ids = wanted(where=parse_record_query(query)), {f"1795608000.{number}" for number in expected}
    assert found_by_engine(engine, lines, wish) == found_by_test(lines, wish) == ids
