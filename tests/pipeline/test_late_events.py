"""Late events count by the time of their reading, and a count of old logs orders no response."""

from __future__ import annotations

import time
from collections.abc import Iterable

import pytest

from garrison.analysis.event import Arrival, Verdict
from tests.correlation.lab import Session, exchange, make_master
from tests.equivalence.scenario import AGENTS
from tests.sigma.lab import windows
from tests.support.clock import FakeClock
from tests.support.played import played

BRUTE_FORCE, LOGIN_AFTER, LOGIN_ELSEWHERE, FLEET_SPRAY, SPRAY, TAMPERED = (
    200110,
    200112,
    204914,
    204910,
    100112,
    100115,
)


def sshd(result: str = "Failed", second: int = 0) -> str:
    stamp = time.strftime("%b %d %H:%M:%S", time.gmtime(1_795_600_000 + second))
    return f"{stamp} gate sshd[7]: {result} password for ana from 198.51.100.1 port 4711 ssh2"


def badge(action: str) -> str:
    return f"Dec 26 10:00:00 door badge[7]: {action} user=ana from=198.51.100.1"


async def analyze(events: Iterable[tuple[int, str, float]]) -> list[Verdict]:
    """Return the alerts of a worker and its master for (agent, log, age) that arrive together."""
    clock = FakeClock()
    worker, master = Session("w", clock), make_master(clock)
    for agent in AGENTS:
        worker.load(agent)
    arrivals = []
    for agent, log, age_s in events:
        queue, location = "f" if log.startswith("{") else "1", b"[%03d] (h%d) any->log" % (agent, agent)
        arrivals.append(Arrival(queue, location, log.encode(), clock.now().timestamp(), b"", age_s))
    worker.evaluate(arrivals)
    await exchange(worker, master)
    worker.list_rules()
    master.list_rules()
    return [verdict for verdict in worker.verdicts + master.verdicts if verdict.is_alert]


def select(verdicts: list[Verdict], rule_id: int) -> list[Verdict]:
    return [verdict for verdict in verdicts if verdict.rule and verdict.rule.id == rule_id]


@pytest.mark.parametrize(("gap_s", "count"), [(22, 0), (2, 1)])
@played
async def test_eight_late_failures_are_a_brute_force_only_if_they_were_read_in_a_burst(
    gap_s: int, count: int
) -> None:
    verdicts = await analyze((1, sshd(second=gap_s * place), 240 - gap_s * place) for place in range(8))
    assert [verdict.log_span_s for verdict in select(verdicts, BRUTE_FORCE)] == [0] * count
    assert {verdict.event.at for verdict in verdicts} == {FakeClock().now().timestamp()}


@pytest.mark.parametrize(
    ("ages", "count"), [((900, 600, 300, 2, 1200), 0), ((900, 700, 880, 2, 750, 800), 1)]
)
@played
async def test_late_guesses_of_several_agents_count_in_any_order_of_arrival(
    ages: tuple[int, ...], count: int
) -> None:
    verdicts = await analyze((agent, sshd(), age_s) for agent, age_s in enumerate(ages, 1))
    assert len(select(verdicts, FLEET_SPRAY)) == count


@played
async def test_backlogs_that_arrive_in_turn_raise_one_alert_for_a_spray_in_their_middle() -> None:
    ages = (2000, 1000, 990, 980, 5)
    verdicts = await analyze((agent, badge("probed"), age_s + agent) for agent in (1, 2, 3) for age_s in ages)
    assert len(select(verdicts, SPRAY)) == 1


@played
async def test_a_flood_of_late_events_does_not_erase_a_present_count() -> None:
    present = [(agent, badge("probed"), 0) for agent in range(1, 7)]
    flood = [(9, badge("probed"), 1000 + 200 * place) for place in range(200)]
    assert len(select(await analyze([*present[:5], *flood, present[5]]), SPRAY)) == 1


@pytest.mark.parametrize(("login_age_s", "count"), [(300, 0), (100, 1)])
@played
async def test_a_late_login_follows_a_brute_force_only_if_it_was_read_after_it(
    login_age_s: int, count: int
) -> None:
    verdicts = await analyze([*[(1, sshd(), 200)] * 8, (2, sshd("Accepted"), login_age_s)])
    assert len(select(verdicts, LOGIN_ELSEWHERE)) == count


@pytest.mark.parametrize(("ages", "count"), [((8000, 4000, 0), 3), ((500, 400, 0), 1)])
@pytest.mark.parametrize(("log", "rule_id"), [(sshd(), 200104), (badge("tampered"), TAMPERED)])
@played
async def test_throttles_and_ignore_periods_run_by_the_time_of_reading(
    log: str, rule_id: int, ages: tuple[int, ...], count: int
) -> None:
    assert len(select(await analyze((1, log, age_s) for age_s in ages), rule_id)) == count


@pytest.mark.parametrize(
    ("kinds", "ages", "titles"),
    [
        ("aaaaa", (100, 80, 60, 40, 20), []),
        ("aaaaaa", (210, 240, 5, 220, 200, 230), ["count"]),
        ("aaaaaa", (0, 0, 0, 0, 500, 0), ["count"]),
        ("cd", (200, 210), ["both"]),
        ("cd", (210, 200), ["both", "ordered"]),
        ("cd", (300, 200), []),
        ("ccd", (0, 500, 0), ["both", "ordered"]),
    ],
)
@played
async def test_sigma_correlations_count_by_the_time_of_reading(
    kinds: str, ages: tuple[int, ...], titles: list[str]
) -> None:
    verdicts = await analyze(
        (1, windows(Kind=kind, User="u"), age_s) for kind, age_s in zip(kinds, ages, strict=True)
    )
    assert (
        sorted(match.title for verdict in verdicts if verdict.rule for match in verdict.rule.matches)
        == titles
    )


@played
async def test_old_logs_without_ages_raise_their_alerts_with_the_span_and_so_do_the_logins_after_them() -> (
    None
):
    failures = [(1, sshd(second=22 * place), 0) for place in range(8)]
    verdicts = await analyze([*failures, (1, sshd("Accepted", 160), 0), (2, sshd("Accepted", 170), 0)])
    spans = {
        verdict.rule.id: verdict.log_span_s for verdict in verdicts if verdict.rule and verdict.level >= 10
    }
    assert spans == {BRUTE_FORCE: 154, LOGIN_AFTER: 154, LOGIN_ELSEWHERE: 154}


@played
async def test_a_sigma_correlation_of_old_logs_has_their_span() -> None:
    created = "<TimeCreated SystemTime='2026-03-03T10:0{}:00.1Z'/></System>"
    logs = [windows(Kind="a", User="u").replace("</System>", created.format(minute)) for minute in range(5)]
    verdicts = await analyze((1, log, 0) for log in logs)
    assert [verdict.log_span_s for verdict in verdicts if verdict.correlation_key] == [240]


@played
async def test_the_span_of_a_brute_force_moves_to_the_next_node_with_the_agent() -> None:
    clock = FakeClock()
    checkpoints: list[bytes] = []
    for logs in ([sshd(second=22 * place) for place in range(8)], [sshd("Accepted", 160)]):
        node = Session("w", clock).load("001", checkpoints)
        now = clock.now().timestamp()
        node.evaluate([Arrival("1", b"[001] (h) any->log", log.encode(), now) for log in logs])
        checkpoints = node.save("001")
        await clock.advance(1)
    verdict = node.verdicts[-1]
    assert verdict.rule is not None
    assert (verdict.rule.id, verdict.log_span_s) == (LOGIN_AFTER, 154)
