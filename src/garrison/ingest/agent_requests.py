"""Sends requests to agents, and returns their responses or an `err ...` text.

Each request has its own counter. Over TCP a request is sent once. Over UDP it is repeated until the agent
acknowledges it, and the response is acknowledged too. Source: docs/protocol/agent-channel.md 7.1.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from garrison.config.model import InternalOptions
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.tasks import wait_for_first
from garrison.wire import control

Sender = Callable[[bytes], bool]

CANNOT_SEND = b"err Cannot send request"
NO_ANSWER = b"err Response timeout"
TOO_MANY_TRIES = b"err Maximum attempts exceeded"
NO_SLOT = b"err Internal error"
FAILURES = frozenset({CANNOT_SEND, NO_ANSWER, TOO_MANY_TRIES, NO_SLOT})
"""The results of a request that got no response. Any other `err` text is a response from the agent."""


@dataclass(eq=False, slots=True)
class _PendingRequest:
    agent: str
    acked: asyncio.Event = field(default_factory=asyncio.Event)
    answer: asyncio.Future[bytes] = field(default_factory=asyncio.Future)


class AgentRequests:
    """Sends requests to agents and matches their responses to the pending requests."""

    def __init__(self, options: InternalOptions, clock: Clock, entropy: Entropy) -> None:
        self._options = options
        self._clock = clock
        self._entropy = entropy
        self._pending: dict[str, _PendingRequest] = {}
        self._slots_in_use = 0
        self._queue: deque[asyncio.Future[None]] = deque()

    async def send_request(
        self, agent: str, send: Sender, agent_module: str, payload: bytes | None, *, is_udp: bool
    ) -> bytes:
        """Send a request to a module of an agent, and return the agent's response.

        If no response arrives, return one of the `err ...` texts in `FAILURES`.

        The callback `send` transmits a message to the agent, and returns False on failure.
        """
        if not await self._acquire_slot():
            return NO_SLOT
        try:
            return await self._send_and_wait_for_response(agent, send, agent_module, payload, is_udp=is_udp)
        finally:
            self._release_slot()

    async def _acquire_slot(self) -> bool:
        """Wait for one of the `request_pool` slots for concurrent requests. Return False after `request_timeout`."""
        if self._slots_in_use < self._options.remoted_request_pool:
            self._slots_in_use += 1
            return True
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._queue.append(waiter)
        try:
            await wait_for_first(waiter, self._clock.sleep(self._options.remoted_request_timeout_s))
            return waiter.done()
        except asyncio.CancelledError:
            if waiter.done():
                self._release_slot()
            raise
        finally:
            waiter.cancel()

    def _release_slot(self) -> None:
        """Pass the concurrency slot to the longest-waiting request, or free the slot if no request is waiting."""
        while self._queue:
            waiting = self._queue.popleft()
            if not waiting.done():
                waiting.set_result(None)
                return
        self._slots_in_use -= 1

    async def _send_and_wait_for_response(
        self, agent: str, send: Sender, agent_module: str, payload: bytes | None, *, is_udp: bool
    ) -> bytes:
        counter = self._generate_request_id()
        request = _PendingRequest(agent)
        self._pending[counter] = request
        try:
            message = control.encode_request(counter, agent_module, payload)
            if is_udp:
                if not await self._send_until_acked(send, message, request):
                    return TOO_MANY_TRIES
            elif not send(message):
                return CANNOT_SEND
            await wait_for_first(request.answer, self._clock.sleep(self._options.remoted_response_timeout_s))
            return request.answer.result() if request.answer.done() else NO_ANSWER
        finally:
            del self._pending[counter]

    async def _send_until_acked(self, send: Sender, message: bytes, request: _PendingRequest) -> bool:
        pause = self._options.remoted_request_rto_sec + self._options.remoted_request_rto_msec / 1000
        for _ in range(self._options.remoted_max_attempts):
            if not send(message):
                return False
            await wait_for_first(request.answer, request.acked.wait(), self._clock.sleep(pause))
            if request.acked.is_set() or request.answer.done():
                return True
        return False

    def resolve_pending_request(self, agent: str, counter: str, body: bytes, *, is_udp: bool) -> bytes | None:
        """Pass an agent's response to the pending request with this counter.

        Return the acknowledgment to send over UDP, or None if none is needed.
        """
        request = self._pending.get(counter)
        if request is None or request.agent != agent:
            return None
        if is_udp and body == b"ack":
            request.acked.set()
            return None
        if not request.answer.done():
            request.answer.set_result(body)
        return control.encode_request(counter, "ack", None) if is_udp else None

    def _generate_request_id(self) -> str:
        while True:
            counter = f"{self._entropy.below(1 << 32):x}"
            if counter not in self._pending:
                return counter
