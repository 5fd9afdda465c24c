"""Proves that the invariants detect faults: each test plants one fault in the product, and some seed must show it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import pytest

from garrison.cluster.balance import service as balance_serve
from garrison.cluster.drain import service as drain_serve
from garrison.coordination.lease import KEY, Lease
from garrison.coordination.link import Bucket, BucketWrite
from garrison.core.errors import ClusterUnavailable
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.registry import model
from garrison.registry.model import Agent
from garrison.registry.record_store import RecordStore
from garrison.registry.statuses import model as status
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.store import Registry
from tests.simulation.checks import Violation
from tests.simulation.host import NodeClasses
from tests.simulation.world import simulate

WITHIN_SEEDS = 40
pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


def found(node_classes: NodeClasses, *, first: int = 1, **fixed: Any) -> str:
    """The message of the first seed that shows the fault; empty when none does. `first` is tried before all others."""
    for seed in (first, *range(1, WITHIN_SEEDS + 1)):
        try:
            simulate(seed, node_classes=node_classes, **fixed)
        except Violation as violation:
            print("SEED", seed)
            return str(violation)
    return ""


class BlindLease(Lease):
    """Renews and takes the lease without checking its revision."""

    async def _renew(self, bucket: Bucket) -> None:
        began = self._clock.monotonic()
        self._revision = await bucket.put(KEY, self._value())
        self._renewed_at = began


def test_a_lease_without_compare_and_set_is_detected() -> None:
    said = found(NodeClasses(lease=BlindLease), kinds=("split", "freeze", "flap", "slow"), first=11)
    assert "act as the master" in said or "token" in said


def test_a_lease_held_longer_than_candidates_wait_is_detected() -> None:
    said = found(NodeClasses(patches={"garrison.coordination.lease:HOLD_S": 30.0}), kinds=("split", "freeze"))
    assert "act as the master" in said


class BlindRecordStore(RecordStore):
    """Writes agents without the claims of their names."""

    async def add(self, agent: Agent, source: str) -> tuple[Agent, int]:
        record = BucketWrite(key=model.agent_key(agent.id), value=model.encode_agent(agent), revision=0)
        (revision,) = await self._batcher.write([record])
        agent = replace(agent, revision=revision)
        self._table.apply_local_write(agent)
        return agent, 0


def test_enrollment_without_a_name_claim_is_detected() -> None:
    node_classes = NodeClasses(patches={"garrison.registry.store:RecordStore": BlindRecordStore})
    said = found(node_classes, agents=8, kinds=("slow",))
    assert "have the name" in said or "was given to" in said or "is lost" in said


class ForgetfulRegistry(Registry):
    """Changes groups from its cached record, and ignores the record in the engine."""

    async def change_groups(
        self, identity: str, change: Callable[[tuple[str, ...]], tuple[str, ...]]
    ) -> Agent:
        known = self.agent(identity)
        after = change(known.groups if known is not None else ())
        return await self.record_store.change(identity, lambda record: replace(record, groups=after))


def test_a_group_change_from_stale_memory_is_detected() -> None:
    said = found(NodeClasses(registry=ForgetfulRegistry), tools=60, kinds=("slow", "split"), first=6)
    assert "was put into" in said or "was taken out of" in said


class HastyRecordStore(RecordStore):
    """Acknowledges an agent although the engine may not have it."""

    async def add(self, agent: Agent, source: str) -> tuple[Agent, int]:
        try:
            return await super().add(agent, source)
        except ClusterUnavailable:
            return agent, 0


def test_an_acknowledgement_before_the_write_is_detected() -> None:
    node_classes = NodeClasses(patches={"garrison.registry.store:RecordStore": HastyRecordStore})
    said = found(node_classes, agents=8, kinds=("lossy", "split", "engines"), first=2)
    assert "is lost" in said or "was given to" in said


class TrustingCoordinator(AgentCoordinator):
    """Takes every agent, and keeps it whatever other nodes say."""

    async def may_take(self, identity: str) -> bool:
        return True

    def status_changed(self, before: AgentStatus | None, after: AgentStatus) -> None: ...


def test_two_nodes_that_serve_one_agent_are_detected() -> None:
    assert "serve it" in found(NodeClasses(coordinator=TrustingCoordinator), clones=1, faults=0)


class KeepingCoordinator(AgentCoordinator):
    """Asks other nodes before it takes an agent, but keeps an agent that two nodes took during a split."""

    def status_changed(self, before: AgentStatus | None, after: AgentStatus) -> None: ...


def test_duplicate_sessions_after_a_healed_partition_are_detected() -> None:
    assert "serve it" in found(NodeClasses(coordinator=KeepingCoordinator), clones=1, kinds=("split", "slow"))


def test_a_drain_without_a_rate_limit_is_detected() -> None:
    def all_at_once(view: drain_serve.DrainView, before: drain_serve.DrainState) -> Any:
        return tuple(view.here), before

    node_classes = NodeClasses(patches={"garrison.cluster.drain.service:plan_next_batch": all_at_once})
    assert "agents away within" in found(node_classes, agents=16, tools=40, workers=0, faults=0, first=6)


def test_a_balancer_without_a_move_limit_is_detected() -> None:
    def everybody(nodes: object, candidates: dict[str, Sequence[str]], settings: object) -> Any:
        moves = [balance_serve.Move(agent, node) for node in candidates for agent in candidates[node]]
        return balance_serve.BalancePlan(moves=tuple(moves), loads={}, is_balanced=False)

    node_classes = NodeClasses(patches={"garrison.cluster.balance.service:plan_moves": everybody})
    assert "balancing moved" in found(node_classes, agents=10, faults=1, kinds=("clock",), first=3)


def test_statuses_that_use_the_wall_clock_are_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    def by_time(new: AgentStatus, old: AgentStatus | None) -> bool:
        return old is None or (new.since, new.session) > (old.since, old.session)

    monkeypatch.setattr(status, "outranks", by_time)
    assert "boards say" in found(NodeClasses(), kinds=("clock", "kill", "host", "split"), clones=0, first=17)


def test_the_same_simulations_pass_without_a_planted_bug() -> None:
    for seed in range(1, 9):
        simulate(seed, node_classes=NodeClasses(), kinds=("split", "freeze", "slow"), clones=1)
