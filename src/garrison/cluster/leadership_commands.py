"""Commands that show and change the master."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from garrison.cluster import roles as membership
from garrison.cluster.commands import CommandDependencies, as_call
from garrison.cluster.control import arguments
from garrison.cluster.control.arguments import Arguments
from garrison.cluster.control.master_only import MasterOnly
from garrison.cluster.control.server import Command
from garrison.cluster.questions.failover import ListTerms
from garrison.fabric.dispatcher import handler
from garrison.fabric.lease_store import LEASE_S
from garrison.fabric.terms import MasterTerm, read_terms
from garrison.ground.clock import Clock
from garrison.ground.errors import Refused
from garrison.ground.questions import plain

HAND_OVER_WITHIN_S = LEASE_S
"""Time for the next master to take over. Halved, a hand-over is reported as failed too early; doubled, a tool waits for
longer after a real failure."""

CHECK_EVERY_S = 0.05
"""Halved, waiting uses more processor time; doubled, the answer comes slightly later."""


class LeadershipCommands:
    """Moves the lease between candidates, and reports its terms."""

    def __init__(self, deps: CommandDependencies, clock: Clock) -> None:
        self._deps = deps
        self._clock = clock
        self._master = MasterOnly(deps.link, deps.lease, clock)

    def table(self) -> Mapping[str, Command]:
        """Return the commands for tools on this host, by name."""
        return {"step_down": self.step_down, "promote": self.promote}

    def serve_nodes(self) -> None:
        """Register the commands that other nodes may call."""
        self._deps.link.serve("step_down", as_call(self._step_down_here))
        self._deps.link.serve("promote", as_call(self._promote_here))

    async def step_down(self, given: Arguments) -> Any:
        """Make the master hand over, and answer when another node is the master.

        The first call names the master that shall hand over. A repeated call after a lost answer therefore changes
        nothing.
        """
        former = {"from": given.get("from") or self._deps.lease.holder()}
        within_s = HAND_OVER_WITHIN_S + 5.0
        return await self._master.do("step_down", {**given, **former}, self._step_down_here, within_s)

    async def promote(self, given: Arguments) -> Any:
        """Make the named candidate the master. Nothing changes when it is the master already."""
        return await self._master.do("promote", given, self._promote_here, HAND_OVER_WITHIN_S + 5.0)

    async def terms(self, given: Arguments) -> Any:
        """Return the terms as plain values."""
        return plain(await self._terms(ListTerms()))

    @handler
    async def _terms(self, asked: ListTerms) -> Sequence[MasterTerm]:
        return await read_terms(self._deps.link)

    async def _step_down_here(self, given: Arguments) -> dict[str, str]:
        former = self._require_lease()
        meant = arguments.text(given, "from", most=128, default=former)
        if meant != former:
            return {"former": meant, "master": former}
        others = [name for name in self._candidates() if name != former]
        if not others:
            raise Refused(
                f"{former} is the only candidate that is alive: no other node with "
                "<node_type>master</node_type> could take over",
                3013,
            )
        chosen = membership.successor(others, self._deps.drains.all())
        if chosen is None:
            await self._deps.lease.step_down()
        else:
            await self._deps.lease.hand_to(chosen)
        return await self._new_master(former)

    async def _promote_here(self, given: Arguments) -> dict[str, str]:
        node, former = arguments.text(given, "node", most=128), self._require_lease()
        if node == former:
            return {"former": former, "master": former}
        if not self._deps.presence.is_live(node):
            known = ", ".join(sorted(node_info.name for node_info in self._deps.presence.nodes()))
            raise Refused(f"Node {node!r} is not alive: these are: {known}", 1730)
        if node not in self._candidates():
            raise Refused(
                f"{node} is a worker: only a node with <node_type>master</node_type> may be the master", 3013
            )
        await self._deps.lease.hand_to(node)
        return await self._new_master(former)

    def _require_lease(self) -> str:
        self._master.require_master()
        return self._deps.link.node_name

    def _candidates(self) -> list[str]:
        return [node_info.name for node_info in self._deps.presence.nodes() if node_info.type == "master"]

    async def _new_master(self, former: str) -> dict[str, str]:
        lease, until = self._deps.lease, self._clock.monotonic() + HAND_OVER_WITHIN_S
        while self._clock.monotonic() < until:
            if (holder := lease.holder()) not in (None, former):
                return {"former": former, "master": str(holder)}
            await self._clock.sleep(CHECK_EVERY_S)
        raise Refused(
            f"{former} stepped down, and no other node took over within {HAND_OVER_WITHIN_S:g} s", 3023
        )
