"""Checks whether an agent's old connection was cut, when the agent connects again.

A connection that was cut silently, for example by a router that lost its table, looks alive for a minute. Therefore the
agent is asked for its state on the old connection. A running agent answers within milliseconds, and the host of a hanging
agent acknowledges the question. Without either, the connection is dead. A host with a copied key cannot answer there.
Source: docs/protocol/agent-channel.md 3.7, 7.1.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from functools import partial

from garrison.core.clock import Clock
from garrison.core.tasks import TaskSet, first_of
from garrison.ingest.agent_requests import FAILURES, Requests
from garrison.ingest.tcp_peer import Peer

ANSWER_WITHIN_S = 3.5
"""Time for five attempts of the kernel."""


async def is_agent_responsive(
    ask: Callable[[str, bytes], Coroutine[None, None, bytes]], clock: Clock
) -> bool:
    """True when the agent answers a request within `ANSWER_WITHIN_S`. `ask` sends a payload to one of its modules."""
    answer = (await first_of(ask("agent", b"getstate"), clock.sleep(ANSWER_WITHIN_S))).result()
    return answer is not None and answer not in FAILURES


class ConnectionChecks:
    """The checks in progress, at most one for each connection. `end` closes a connection that was cut."""

    def __init__(self, requests: Requests, clock: Clock, end: Callable[[str, Peer], None]) -> None:
        self._requests = requests
        self._clock = clock
        self._end = end
        self._task_set = TaskSet("check")
        self._running: dict[Peer, asyncio.Task[bool]] = {}

    async def end(self) -> None:
        """Cancels all checks."""
        await self._task_set.end()

    def check(self, identity: str, peer: Peer) -> asyncio.Task[bool]:
        """Starts a check. The task's result is True when the connection was cut; the connection is then ended."""
        task = self._running.get(peer)
        if task is None:
            task = self._task_set.start(self._end_if_dead(identity, peer), name=identity)
            self._running[peer] = task
            task.add_done_callback(lambda _: self._running.pop(peer, None))
        return task

    async def _end_if_dead(self, identity: str, peer: Peer) -> bool:
        if await self._is_alive(identity, peer):
            return False
        self._end(identity, peer)
        return True

    async def _is_alive(self, identity: str, peer: Peer) -> bool:
        asked_at = self._clock.monotonic()
        if await is_agent_responsive(
            partial(self._requests.ask, identity, peer.send, is_udp=False), self._clock
        ):
            return True
        if (rest_s := asked_at + ANSWER_WITHIN_S - self._clock.monotonic()) > 0:
            await self._clock.sleep(rest_s)  # the request failed early, and other signs need their time
        return peer.last_valid_at > asked_at or peer.is_acknowledged()
