"""Commands that show and change the master."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.cluster import roles as membership
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.failover import (
    HAND_OVER_WITHIN_S,
    HandOverLease,
    ListTerms,
    MasterChange,
    PromoteNode,
    StepDown,
)
from garrison.coordination.dispatcher import handler
from garrison.coordination.terms import MasterTerm, read_terms
from garrison.core.clock import Clock
from garrison.core.errors import Refused

CHECK_EVERY_S = 0.05


class LeadershipCommands:
    """Moves the lease between candidates, and reports its terms."""

    def __init__(self, deps: CommandDependencies, clock: Clock) -> None:
        self._deps = deps
        self._clock = clock

    @handler
    async def _step_down(self, request: StepDown) -> MasterChange:
        return await self._deps.dispatcher.call_master(
            HandOverLease(request.former or self._deps.lease.holder())
        )

    @handler
    async def _list_terms(self, request: ListTerms) -> Sequence[MasterTerm]:
        return await read_terms(self._deps.link)

    @handler
    async def _transfer_lease(self, request: HandOverLease) -> MasterChange:
        former = self._require_lease()
        meant = request.former or former
        if meant != former:
            return MasterChange(meant, former)
        others = [name for name in self._list_candidates() if name != former]
        if not others:
            raise Refused(
                f"{former} is the only candidate that is alive: no other node with "
                "<node_type>master</node_type> could take over",
                3013,
            )
        chosen = membership.choose_successor(others, self._deps.drains.all())
        if chosen is None:
            await self._deps.lease.step_down()
        else:
            await self._deps.lease.offer_to(chosen)
        return await self._wait_for_new_master(former)

    @handler
    async def _promote(self, request: PromoteNode) -> MasterChange:
        node, former = request.node, self._require_lease()
        if node == former:
            return MasterChange(former, former)
        if not self._deps.presence.is_live(node):
            known = ", ".join(sorted(node_info.name for node_info in self._deps.presence.nodes()))
            raise Refused(f"Node {node!r} is not alive: these are: {known}", 1730)
        if node not in self._list_candidates():
            raise Refused(
                f"{node} is a worker: only a node with <node_type>master</node_type> may be the master", 3013
            )
        await self._deps.lease.offer_to(node)
        return await self._wait_for_new_master(former)

    def _require_lease(self) -> str:
        self._deps.dispatcher.require_master()
        return self._deps.link.node_name

    def _list_candidates(self) -> list[str]:
        return [node_info.name for node_info in self._deps.presence.nodes() if node_info.type == "master"]

    async def _wait_for_new_master(self, former: str) -> MasterChange:
        lease, until = self._deps.lease, self._clock.monotonic() + HAND_OVER_WITHIN_S
        while self._clock.monotonic() < until:
            if (holder := lease.holder()) not in (None, former):
                return MasterChange(former, str(holder))
            await self._clock.sleep(CHECK_EVERY_S)
        raise Refused(
            f"{former} stepped down, and no other node took over within {HAND_OVER_WITHIN_S:g} s", 3023
        )
