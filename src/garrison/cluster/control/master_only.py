"""Runs commands that only the master may run, from any node. During an election the command waits for the next
master."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from garrison.cluster.control.arguments import Arguments
from garrison.cluster.control.server import Command
from garrison.fabric.lease_store import Lease
from garrison.fabric.link import ClusterLink, NodeAway
from garrison.ground.clock import Clock
from garrison.ground.errors import Refused

MASTER_WITHIN_S = 12.0
"""Time to wait for a master. Halved, an ordinary election makes commands fail; doubled, tools wait for longer when no
master can be elected."""

NOT_THE_MASTER = 3013
NO_MASTER = 3023
CHECK_EVERY_S = 0.1
"""Halved, waiting commands use more processor time; doubled, they continue later after an election."""


T = TypeVar("T")


class MasterOnly:
    """Runs a command here when this node is the master, and passes it on otherwise."""

    def __init__(self, link: ClusterLink, lease: Lease, clock: Clock) -> None:
        self._link = link
        self._lease = lease
        self._clock = clock

    async def do(self, command: str, given: Arguments, here: Command, within_s: float) -> Any:
        """Return the answer of `here`, or of `command` on the master. After a change of the master, ask the next one.

        `within_s` limits one call. `here` refuses with NOT_THE_MASTER when this node is no longer the master.
        """

        async def once(holder: str) -> Any:
            if holder == self._link.node_name:
                return await here(given)
            question = json.dumps(dict(given)).encode()
            return json.loads(await self._link.call(holder, command, question, within_s))

        return await self._by_the_master(once)

    async def ask(self, command: str, question: bytes, within_s: float) -> bytes:
        """Return the master's answer to `command`, on a node that is never the master itself."""
        return await self._by_the_master(lambda holder: self._link.call(holder, command, question, within_s))

    async def _by_the_master(self, once: Callable[[str], Awaitable[T]]) -> T:
        until = self._clock.monotonic() + MASTER_WITHIN_S
        while True:
            holder = self._lease.holder()
            try:
                if holder is not None:
                    return await once(holder)
            except Refused as refusal:
                if refusal.code != NOT_THE_MASTER or self._clock.monotonic() >= until:
                    raise
            except NodeAway:
                if self._clock.monotonic() >= until:
                    raise
            if self._clock.monotonic() >= until:
                raise Refused(
                    "Worker node is not connected to master: the cluster has no master now. When this lasts, "
                    "most members of the cluster are down: see garrison cluster status",
                    NO_MASTER,
                )
            await self._clock.sleep(CHECK_EVERY_S)

    def require_master(self) -> None:
        """Raise `Refused` unless this node is the master."""
        if not self._lease.is_held():
            raise Refused(f"{self._link.node_name} is not the master any more: try again", NOT_THE_MASTER)
