"""Rehearsals over the histories of several nodes count as the live cluster does, or say that they could not."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from garrison.analysis.event import Arrival
from garrison.analysis.source import apply_ruleset_file_changes
from garrison.history.rehearsal import spool_store
from garrison.history.rehearsal.changes import RehearsalResult
from garrison.history.rehearsal.orders import QuietTask, RehearsalTask
from garrison.history.rehearsal.rpc import JobStatus
from garrison.history.rehearsal.silence import SilenceResult
from tests.history.rehearsal.past import (
    BEGIN,
    BURST_RULE,
    LOCAL,
    ROOT_RULE,
    RULESET,
    SPRAY_RULE,
    count_alerts,
    event,
    order_of,
    remember,
    rule,
    rule_file,
    run_job,
)
from tests.history.written import write_alerts

IGNORE_RULE = rule(103, "<if_sid>11</if_sid>", 8, 'ignore="600"')
AGENT_2 = ("[002] (host-2)",)


def rehearse(folder: Path, rules: str, *histories: Iterable[Arrival], **settings: Any) -> JobStatus:
    nodes = "abc"[: len(histories)]
    for node, events in zip(nodes, histories, strict=True):
        remember(folder / node, events)
    return run_job(folder, order_of(RehearsalTask(files={LOCAL: rule_file(rules)}), *nodes), **settings)


def own_host(after_s: float) -> Arrival:
    return event(after_s)._replace(location=b"/var/log/door")


def late(after_s: float, age_s: float, agent: int = 1) -> Arrival:
    return event(after_s, agent=agent)._replace(age_s=age_s)


def syslog(after_s: float) -> Arrival:
    return event(after_s)._replace(queue="2", location=b"192.0.2.1")


@pytest.mark.parametrize(
    ("rules", "a", "b", "alerts"),
    [
        (BURST_RULE, [event(1), event(40)], [event(20)], {11: 2, 101: 1}),
        (BURST_RULE, [event(-40), event(3)], [event(-20)], {101: 1}),
        (BURST_RULE, [event(1), event(3)], [event(2, agent=2)], {11: 3}),
        (BURST_RULE, [syslog(1), syslog(3)], [syslog(2)], {11: 2, 101: 1}),
        (BURST_RULE, [own_host(1), own_host(3)], [own_host(2)], {11: 3}),
        (SPRAY_RULE, [own_host(1), event(3)], [own_host(2)], {11: 3, 102: 1}),
        (SPRAY_RULE, [event(1), event(3, agent=3)], [event(2, agent=2)], {11: 3, 102: 1}),
        (IGNORE_RULE, [event(1)], [event(2, agent=2), own_host(3)], {11: 2, 103: 1}),
        (BURST_RULE, [late(1, 80), late(3, 0)], [late(2, 40)], {11: 3}),
        (SPRAY_RULE, [event(1), event(3, agent=3)], [late(500, 498, agent=2)], {11: 3, 102: 1}),
        (IGNORE_RULE, [late(1, 700)], [event(2, agent=2)], {103: 2}),
    ],
    ids=[
        "move",
        "warm-up",
        "two agents",
        "syslog",
        "own hosts",
        "own hosts spray",
        "spray",
        "ignore",
        "late backlog",
        "late spray",
        "late ignore",
    ],
)
def test_events_of_two_nodes_count_as_in_the_live_cluster(
    tmp_path: Path, rules: str, a: list[Arrival], b: list[Arrival], alerts: dict[int, int]
) -> None:
    status = rehearse(tmp_path, rules, a, b)
    assert (status.state, count_alerts(status), status.events) == ("done", alerts, status.total)


@pytest.mark.parametrize(
    ("rules", "settings", "alerts"),
    [
        (SPRAY_RULE, {}, {11: 3, 102: 1}),
        (SPRAY_RULE, {"shares_detection": False}, {11: 2, 102: 1}),
        (IGNORE_RULE, {}, {11: 2, 103: 1}),
        (IGNORE_RULE, {"ignores_each_agent": True}, {11: 1, 103: 2}),
    ],
)
def test_a_single_node_follows_its_options_and_writes_no_spool(
    tmp_path: Path, rules: str, settings: dict[str, bool], alerts: dict[int, int]
) -> None:
    status = rehearse(tmp_path, rules, [event(1), event(2, agent=2), event(3)], **settings)
    assert (status.state, count_alerts(status), status.nodes["a"].spool) == ("done", alerts, None)


@pytest.mark.parametrize("rules", [BURST_RULE, SPRAY_RULE])
@pytest.mark.parametrize(
    ("second", "is_resent"),
    [
        (event(21), True),
        (late(50, 30), True),
        (event(50), False),
        (event(21, "v1 refused ana from 10.0.0.1"), False),
    ],
    ids=["at once", "after an outage", "later", "other text"],
)
def test_an_event_that_its_agent_sent_to_two_nodes_counts_once(
    tmp_path: Path, rules: str, second: Arrival, is_resent: bool
) -> None:
    status = rehearse(tmp_path, rules, [event(1), event(20)], [second])
    assert (status.state, count_alerts(status) == {11: 3}) == ("done", is_resent)
    assert ("1 events are on two nodes" in "".join(status.nodes["a"].notes)) == is_resent


def test_events_that_need_no_memory_stay_on_their_node(tmp_path: Path) -> None:
    status = rehearse(tmp_path, ROOT_RULE, [event(1)], [event(2)])
    assert count_alerts(status) == {100: 2} and not list(tmp_path.glob("?/spool"))


def test_a_rehearsal_of_a_group_counts_only_its_agents_across_nodes(tmp_path: Path) -> None:
    remember(tmp_path / "a", [event(1), event(2, agent=3), event(5)])
    remember(tmp_path / "b", [event(3, agent=3), event(4, agent=2)])
    order = replace(
        order_of(RehearsalTask(files={LOCAL: rule_file(SPRAY_RULE)}), "a", "b"), agents=("001", "002")
    )
    assert count_alerts(run_job(tmp_path, order)) == {11: 3, 102: 1}


@pytest.mark.parametrize(
    ("times", "kind", "after", "reason"),
    [
        ((2, 3), "gained", (11, 102), "Rule 102 (level 10) matches"),
        ((2,), "missed", (11,), "seen 2 of 3 events"),
    ],
)
def test_the_sample_of_a_shared_rule_explains_its_count_across_nodes(
    tmp_path: Path, times: tuple[int, ...], kind: str, after: tuple[int, ...], reason: str
) -> None:
    result = rehearse(tmp_path, SPRAY_RULE, [event(1)], [event(at, agent=at) for at in times]).result
    assert isinstance(result, RehearsalResult)
    sample = next(change for change in result.rules if change.rule.id == 102).samples[-1]
    assert (sample.kind, sample.after) == (kind, after) and reason in "\n".join(sample.reasons)


@pytest.mark.parametrize(
    ("rules", "b", "state", "alerts"),
    [
        (SPRAY_RULE, event(2, agent=2), "done", {11: 3, 102: 1}),
        (SPRAY_RULE, syslog(2), "done", {11: 3}),
        (IGNORE_RULE, event(0, agent=2), "done", {11: 1, 103: 2}),
        (BURST_RULE, event(2), "partial", {11: 3}),
        (SPRAY_RULE, event(2)._replace(location=b"[002] (host-1) any->/door"), "partial", {11: 3}),
    ],
    ids=["own agent", "syslog", "ignore", "foreign agent", "foreign name"],
)
def test_a_restricted_node_adds_only_the_facts_of_its_own_agents(
    tmp_path: Path, rules: str, b: Arrival, state: str, alerts: dict[int, int]
) -> None:
    status = rehearse(tmp_path, rules, [event(1), event(3)], [b], restricted={"b": AGENT_2})
    assert (status.state, count_alerts(status)) == (state, alerts)
    assert ("The restricted node b has 1 events" in "".join(status.nodes["a"].notes)) == (state == "partial")


def test_a_node_with_a_full_spool_counts_alone_and_says_so(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spool_store, "MAX_SPOOL_EVENTS", 4)
    status = rehearse(tmp_path, BURST_RULE, [event(1)], [event(at, agent=2) for at in range(3)])
    assert (status.state, status.events, count_alerts(status)) == ("partial", 4, {11: 3, 101: 1})
    assert "this node counted alone" in status.nodes["b"].notes[0]


def test_a_shared_rule_that_raised_an_alert_blocks_no_child_in_the_check_for_silence(tmp_path: Path) -> None:
    rules = rule_file(SPRAY_RULE, rule(104, "<if_sid>102</if_sid><user>ana</user>"))

    def list_idle_rules() -> list[int]:
        ruleset = apply_ruleset_file_changes(RULESET, {LOCAL: rules})
        result = run_job(tmp_path, order_of(QuietTask(), "a"), ruleset=ruleset).result
        assert isinstance(result, SilenceResult)
        return [rule_id for group in result.rules for rule_id in group.rules]

    remember(tmp_path / "a", [event(1)])
    assert list_idle_rules() == [104]
    write_alerts(tmp_path / "a", BEGIN + 1, rule_id=102)
    assert list_idle_rules() == []
