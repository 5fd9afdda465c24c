"""Proves that the invariants detect faults: each test plants one fault in the product, and a fixed story must show it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from garrison.cluster.balance.plan import BalancePlan, Move
from garrison.cluster.drain.plan import DrainState, DrainView
from garrison.coordination.lease import KEY, Lease
from garrison.coordination.link import Bucket, BucketWrite
from garrison.core.errors import ClusterUnavailable
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.registry import model
from garrison.registry.model import Agent
from garrison.registry.record_store import AgentRecordStore
from garrison.registry.statuses import model as status
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.store import Registry
from tests.simulation import stories
from tests.simulation.checks import Violation
from tests.simulation.host import NodeClasses
from tests.simulation.world import simulate

SEED = 1
COVERED = "cluster coordination core correlation filesync history incidents ingest node registry".split()
pytestmark = [pytest.mark.long, pytest.mark.covers(*(f"src/garrison/{name}" for name in COVERED))]


def found(story: stories.Story, node_classes: NodeClasses, plant: Callable[[], None] = lambda: None) -> str:
    """Return the violation in which the story ends with the planted fault. Without it, the story must end well."""
    story(NodeClasses(), SEED)
    plant()
    with pytest.raises(Violation) as violation:
        story(node_classes, SEED)
    return str(violation.value)


class BlindLease(Lease):
    """Renews and takes the lease without checking its revision."""

    async def _renew(self, bucket: Bucket) -> None:
        began = self._clock.monotonic()
        self._revision = await bucket.put(KEY, self._encode_own_entry())
        self._renewed_at = began


def test_simulation_detects_injected_bug_of_taking_the_master_lease_without_compare_and_set() -> None:
    said = found(stories.freeze_the_master, NodeClasses(lease=BlindLease))
    assert "act as the master" in said or "token" in said


def test_simulation_detects_injected_bug_of_holding_the_master_lease_past_its_expiry() -> None:
    said = found(
        stories.cut_off_the_master, NodeClasses(patches={"garrison.coordination.lease:HOLD_S": 30.0})
    )
    assert "act as the master" in said


class BlindRecordStore(AgentRecordStore):
    """Writes agents without the claims of their names."""

    async def add(
        self, agent: Agent, source: str, replaced: Sequence[Agent] = (), further: Sequence[BucketWrite] = ()
    ) -> tuple[Agent, int]:
        record = BucketWrite(key=model.agent_key(agent.id), value=model.encode_agent(agent), revision=0)
        (revision,) = await self._batcher.write([record])
        agent = replace(agent, revision=revision)
        self._table.apply_local_write(agent)
        return agent, 0


def test_simulation_detects_injected_bug_of_enrolling_without_reserving_the_agent_name() -> None:
    node_classes = NodeClasses(patches={"garrison.registry.store:AgentRecordStore": BlindRecordStore})
    said = found(stories.enroll_one_name_twice, node_classes)
    assert "have the name" in said or "was given to" in said or "is lost" in said


class ForgetfulRegistry(Registry):
    """Changes groups from its cached record, and ignores the record in the engine."""

    async def change_groups(
        self, agent_id: str, change: Callable[[tuple[str, ...]], tuple[str, ...]]
    ) -> Agent:
        known = self.agent(agent_id)
        after = change(known.groups if known is not None else ())
        return await self.record_store.update_agent(agent_id, lambda record: replace(record, groups=after))


def test_simulation_detects_injected_bug_of_changing_groups_from_a_stale_cache() -> None:
    said = found(stories.assign_groups_at_once, NodeClasses(registry=ForgetfulRegistry))
    assert "was put into" in said or "was taken out of" in said


class HastyRecordStore(AgentRecordStore):
    """Acknowledges an agent although the engine may not have it."""

    async def add(
        self, agent: Agent, source: str, replaced: Sequence[Agent] = (), further: Sequence[BucketWrite] = ()
    ) -> tuple[Agent, int]:
        try:
            return await super().add(agent, source, replaced, further)
        except ClusterUnavailable:
            return agent, 0


def test_simulation_detects_injected_bug_of_acknowledging_an_enrollment_before_storing_it() -> None:
    node_classes = NodeClasses(patches={"garrison.registry.store:AgentRecordStore": HastyRecordStore})
    said = found(stories.enroll_without_an_answer, node_classes)
    assert "is lost" in said or "was given to" in said


class TrustingCoordinator(AgentCoordinator):
    """Takes every agent, and keeps it whatever other nodes say."""

    async def can_serve_agent(self, agent_id: str) -> bool:
        return True

    def detect_duplicate_connection(self, before: AgentStatus | None, after: AgentStatus) -> None: ...


def test_simulation_detects_injected_bug_of_two_nodes_serving_the_same_agent() -> None:
    assert "serve it" in found(stories.connect_a_clone, NodeClasses(coordinator=TrustingCoordinator))


class KeepingCoordinator(AgentCoordinator):
    """Asks other nodes before it takes an agent, but keeps an agent that two nodes took during a split."""

    def detect_duplicate_connection(self, before: AgentStatus | None, after: AgentStatus) -> None: ...


def test_simulation_detects_injected_bug_of_keeping_duplicate_sessions_after_a_partition() -> None:
    assert "serve it" in found(
        stories.connect_a_clone_beyond_a_split, NodeClasses(coordinator=KeepingCoordinator)
    )


def test_simulation_detects_injected_bug_of_draining_all_agents_at_once() -> None:
    def all_at_once(view: DrainView, before: DrainState) -> Any:
        return tuple(view.here), before

    node_classes = NodeClasses(patches={"garrison.cluster.drain.service:plan_next_batch": all_at_once})
    assert "agents away within" in found(stories.drain_a_full_node, node_classes)


def test_simulation_detects_injected_bug_of_rebalancing_without_a_move_limit() -> None:
    def everybody(nodes: object, candidates: dict[str, Sequence[str]], settings: object) -> Any:
        moves = [Move(agent, node) for node in candidates for agent in candidates[node]]
        return BalancePlan(moves=tuple(moves), loads={}, is_balanced=False)

    node_classes = NodeClasses(patches={"garrison.cluster.balance.service:plan_agent_moves": everybody})
    assert "balancing moved" in found(stories.balance_a_full_node, node_classes)


def test_simulation_detects_injected_bug_of_ordering_agent_statuses_by_wall_clock(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def by_time(new: AgentStatus, old: AgentStatus | None) -> bool:
        return old is None or (new.since, new.session) > (old.since, old.session)

    plant = partial(monkeypatch.setattr, status, "is_newer_session", by_time)
    assert "boards say" in found(stories.move_to_a_node_whose_clock_is_behind, NodeClasses(), plant)


ROLLBACK: dict[str, Any] = {"aftermaths": ("rollback",), "members": 1, "workers": 1, "faults": 0}


async def do_nothing(*given: object, **named: object) -> list[object]:
    return []


async def only_alarm(*given: object) -> bool:
    return True


@pytest.mark.parametrize(
    ("place", "fault", "said", "deed"),
    [
        (
            "coordination.table_id.find_fork",
            lambda *given, **named: None,
            "admits",
            lambda world: world.remove_agent("m1"),
        ),
        (
            "registry.store.hold_revocations",
            only_alarm,
            "admits agent",
            lambda world: world.remove_agent("m1"),
        ),
        (
            "registry.rollback_store._hold_token_changes",
            do_nothing,
            "admits token",
            lambda world: world.end_token("m1"),
        ),
        (
            "access.store.SecurityStore.is_confirmed",
            lambda store, user: True,
            "admits user",
            lambda world: world.change_users("m1", must_delete=True),
        ),
        (
            "coordination.kept_mirror.KeptMirror._explain_differences",
            do_nothing,
            "admits identity",
            lambda world: world.change_identities("m1", must_revoke=True),
        ),
    ],
    ids=["unnoticed", "agent", "token", "user", "identity"],
)
def test_simulation_detects_injected_bug_of_forgetting_a_revocation_after_a_rollback(
    monkeypatch: pytest.MonkeyPatch, place: str, fault: object, said: str, deed: Any
) -> None:
    plant = partial(monkeypatch.setattr, f"garrison.{place}", fault)
    assert said in found(stories.roll_back_after(deed), NodeClasses(), plant)


@pytest.mark.parametrize(
    ("place", "fault"),
    [
        ("search.coverage.Coverage.list_missing", lambda *given: []),
        ("copies.copy_store.CopyStore._move_to_diverged", lambda store, path: path.unlink()),
    ],
    ids=["unnamed", "deleted"],
)
def test_simulation_detects_injected_bug_of_hiding_the_alerts_that_a_snapshot_lost(
    monkeypatch: pytest.MonkeyPatch, place: str, fault: object
) -> None:
    plant = partial(monkeypatch.setattr, f"garrison.history.{place}", fault)
    said = found(stories.lose_alerts_by_a_snapshot, NodeClasses(), plant)
    assert "is complete, and lacks alert" in said


def test_simulation_reports_no_invariant_violation_when_no_bug_is_injected() -> None:
    for seed in range(1, 9):
        simulate(seed, node_classes=NodeClasses(), kinds=("split", "freeze", "slow"), clones=1)


@pytest.mark.parametrize(
    ("fault", "seed"), [("rollback", 1), ("rollback", 2), ("rollback", 4), ("snapshot", 1)]
)
def test_random_aftermaths_of_a_single_member_end_well(fault: str, seed: int) -> None:
    simulate(seed, **{**ROLLBACK, "aftermaths": (fault,)})
