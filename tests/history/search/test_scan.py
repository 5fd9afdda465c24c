"""Alerts and events give the same answers, sealed or not."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from garrison.history.search import gather
from garrison.history.search.lines import parse_alert_line
from garrison.history.search.messages import CountAlerts, CountValues, FindAlerts
from garrison.history.search.scan import search_history
from garrison.history.search.statement import build_search_statement
from garrison.history.segments import KINDS, Kind
from garrison.query.sql import Statement
from garrison.query.syntax import Clause
from tests.history.search.written import NOON, alert, file_of, lines_of, wanted
from tests.history.written import arrived, seal_all, spool

WIDE = [(b"f%d" % number, b"v") for number in range(10_000)]


@pytest.fixture(scope="module")
def logs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a history with the same three records twice: sealed, and ten seconds later not sealed."""
    folder = tmp_path_factory.mktemp("logs")
    for at in (NOON, NOON + 10):
        seal_all(folder)
        verdicts = [
            alert(at, log=b'C:\\Temp\\n0te "x" \xff', agent=1, dynamic=[(b"a.b", b"7"), (b"A.B", b"8")]),
            alert(at + 1, log=b"from 10.0.0.12", static={"dstip": b"FE80::1", "srcuser": b"Eve"}),
            alert(at + 2, log=b"wide from 10.0.0.1:22", static={}, dynamic=[(b"a", b"1"), *WIDE], level=12),
        ]
        spool(folder, map(arrived, verdicts))
        with file_of(folder, "2026-11-25").open("ab") as file:
            file.write(lines_of(verdicts))
    return folder


def found(logs: Path, within_s: float = 60, **more: Any) -> Any:
    return search_history(logs, FindAlerts(filter=wanted(**more), want=9, within_s=within_s))


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("more", "second"),
    [
        ({"text": 'EMP\\N0te "x'}, 0),
        ({"text": "wide"}, 2),
        ({"address": "fe80::1", "user": "EVE"}, 1),
        ({"where": Clause(field="data.a.b", op="<", value="8"), "readable": ("001",)}, 0),
        ({"where": Clause(field="data.f9999", op="=", value="V")}, 2),
    ],
)
def test_each_filter_finds_the_same_records_before_and_after_conversion_to_parquet(
    logs: Path, kind: Kind, more: dict[str, Any], second: int
) -> None:
    reply = found(logs, kind=kind, **more)
    assert [hit.at_ms / 1000 - NOON for hit in reply.hits] == [second + 10, second]
    assert (reply.matched, reply.damaged, reply.faults) == (2, 0, ())


def test_archived_event_has_alert_fields_and_is_found_by_an_ip_in_its_log_text(logs: Path) -> None:
    one, other = (parse_alert_line(found(logs, kind=kind, agent="1").hits[-1].line) or {} for kind in KINDS)
    assert all(one[name] == other[name] for name in ("timestamp", "full_log", "data", "location", "decoder"))
    assert [hit.at_ms / 1000 - NOON for hit in found(logs, kind="events", address="10.0.0.1").hits] == [12, 2]


@pytest.mark.parametrize("kind", KINDS)
def test_count_queries_aggregate_history_records_by_field_values_severity_and_agent(
    logs: Path, kind: Kind
) -> None:
    reply: Any = search_history(logs, CountValues(filter=wanted(kind=kind), by=("rule.groups", "data.a.b")))
    counts = {each.values: (each.count, each.last_ms - each.first_ms) for each in reply.groups}
    assert len(counts) == 4 and (counts["sshd", "7"], counts["syslog", ""]) == ((2, 10_000), (4, 11_000))
    reply = search_history(logs, CountAlerts(filter=wanted(NOON, NOON + 20, kind=kind), step_s=10, buckets=2))
    assert (reply.low, reply.high, [each.count for each in reply.agents]) == ((2, 2), (1, 1), [4, 2])
    reply = search_history(
        logs, CountAlerts(filter=wanted(NOON, NOON + 20, kind=kind, text="from 10."), step_s=10, buckets=2)
    )
    assert (reply.low, reply.medium, reply.high) == ((1, 1), (0, 0), (1, 1))


def test_events_can_be_filtered_by_sequence_and_grouped_by_queue_and_origin(logs: Path) -> None:
    first = wanted(kind="events", where=Clause(field="event.sequence", op="<", value="2"))
    reply: Any = search_history(logs, CountValues(filter=first, by=("event.queue", "event.origin")))
    origin = alert(NOON, agent=1).event.location.decode()
    assert [(each.values, each.count) for each in reply.groups] == [(("1", origin), 1)]


def test_search_timeout_interrupts_the_sql_query_and_returns_partial_results(
    logs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    statements = iter(
        [build_search_statement(wanted(), 9), Statement("SELECT sum(range), NULL FROM range(20000000000)")]
    )
    monkeypatch.setattr(gather, "build_search_statement", lambda *_: next(statements))
    reply = found(logs, within_s=0.5)
    assert (reply.matched, reply.reached, reply.lacks_memory) == (3, NOON + 2, False)


def test_search_that_hits_the_memory_limit_still_returns_the_newest_records(
    logs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    statements = iter(
        [build_search_statement(wanted(), 9), Statement("SELECT 1, list(range) FROM range(20000000)")]
    )
    monkeypatch.setattr(gather, "build_search_statement", lambda *_: next(statements))
    monkeypatch.setattr("garrison.history.database.HistoryDatabase.__init__.__defaults__", ("100MB",))
    reply = found(logs)
    assert (reply.matched, reply.reached, reply.lacks_memory) == (3, NOON + 2, True)
