"""Fetched records count by the provider's time, also if they appear late."""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.core.times import format_iso_time
from tests.correlation.lab import Session
from tests.local.cloud.lab import CloudLab, provider
from tests.support.clock import FakeClock
from tests.support.played import played
from tests.support.starter import starter_program

BRUTE_FORCE, SPRAY, GUESSED = 204900, 207000, 207003
HOUR_S = 3_600


def sign_in(at: float, user: str = "ana", code: int = 50126) -> dict[str, Any]:
    record = {"userPrincipalName": user, "ipAddress": "203.0.113.9", "status": {"errorCode": code}}
    return {"id": str(at), "createdDateTime": format_iso_time(1000 * at), "relationship": "signIns", **record}


@pytest.mark.parametrize(("gap_s", "spans_s"), [(3 * HOUR_S, []), (10, [0]), (-HOUR_S, [7 * HOUR_S])])
@played
async def test_failures_of_one_run_count_in_order_and_never_in_the_future(
    tmp_path: Path, gap_s: int, spans_s: list[int]
) -> None:
    lab = CloudLab(tmp_path)
    records = [sign_in(lab.clock.now().timestamp() // 1 - gap_s * place) for place in range(1, 9)]
    with provider() as server:
        collector = lab.make_collector(server.build_section("ms-graph").replace("directoryAudits", "signIns"))
        assert await collector.run_once()
        await lab.time.sleep(60)
        first_page = {"value": records[:4], "@odata.nextLink": f"{server.url}/next"}
        server.faults = [(200, {}, first_page), (200, {}, {"value": records[4:]})]
        assert await collector.run_once()
    times = [json.loads(text)["ms-graph"]["createdDateTime"] for text in lab.texts]
    assert times == sorted(record["createdDateTime"] for record in records)
    analyzer = Analyzer(starter_program(), host_name=b"gate")
    verdicts = [analyzer.analyze(Arrival(*event)) for event in lab.arrivals]
    assert [one.log_span_s for one in verdicts if one and one.rule and one.rule.id == BRUTE_FORCE] == spans_s


def make_arrivals(logins: Iterable[tuple[float, str]], received_at: float) -> list[Arrival]:
    """Return the records of a claimed collector. Only the user `!` knows the password."""
    arrivals = []
    for at, user in logins:
        log = json.dumps(
            {"integration": "ms-graph", "ms-graph": sign_in(at, user, 0 if user == "!" else 50126)}
        )
        arrivals.append(
            Arrival("1", b"[001] (a) any->ms-graph", log.encode(), received_at, b"", received_at - at)
        )
    return arrivals


@pytest.mark.parametrize(
    ("early", "newer_count", "late", "late_window_hours", "rule_id", "count"),
    [
        ("aaaa", 20, "aaaa", 6, BRUTE_FORCE, 1),
        ("aaaa", 20, "aaa", 6, BRUTE_FORCE, 0),
        ("aaaa", 20, "aaaa", 1, BRUTE_FORCE, 0),
        ("", 150, "aaaaaaaa", 6, BRUTE_FORCE, 1),
        ("abc", 150, "de", 6, SPRAY, 1),
        ("abcde", 20, "!", 6, GUESSED, 1),
    ],
)
@played
async def test_late_records_count_with_their_neighbors_behind_newer_ones_and_on_the_next_node(
    early: str, newer_count: int, late: str, late_window_hours: int, rule_id: int, count: int
) -> None:
    clock, checkpoints = FakeClock(), list[bytes]()
    start = clock.now().timestamp() - 60
    for name, logins in {
        "m1": [(start + 2 * place, user) for place, user in enumerate(early)],
        "m2": [(start + 2_000 + 45 * place, "z") for place in range(newer_count)],
        "m3": [(start + 2 * place + 1, user) for place, user in enumerate(late)],
    }.items():
        node = Session(name, clock, starter_program())
        node.analyzer.roster.set_late_windows([(b"ms-graph", late_window_hours * HOUR_S)])
        node.load("001", checkpoints).evaluate(make_arrivals(logins, clock.now().timestamp()))
        checkpoints += node.save()
        await clock.advance(2.5 * HOUR_S)
    assert [one.log_span_s for one in node.verdicts if one.rule and one.rule.id == rule_id] == [0] * count
