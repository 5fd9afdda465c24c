"""Sends requests to agents, and returns their answers or an `err ...` text.

Each request has its own counter. Over TCP a request is sent once. Over UDP it is repeated until the agent
acknowledges it, and the answer is acknowledged too. Source: docs/protocol/agent-channel.md 7.1.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from garrison.config.model import InternalOptions
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.tasks import first_of
from garrison.wire import control

Sender = Callable[[bytes], bool]

CANNOT_SEND = b"err Cannot send request"
NO_ANSWER = b"err Response timeout"
TOO_MANY_TRIES = b"err Maximum attempts exceeded"
NO_SLOT = b"err Internal error"
FAILURES = frozenset({CANNOT_SEND, NO_ANSWER, TOO_MANY_TRIES, NO_SLOT})
"""The results of a request without an answer. Any other `err` text is the agent's own answer."""


@dataclass(eq=False, slots=True)
class _PendingRequest:
    agent: str
    acked: asyncio.Event = field(default_factory=asyncio.Event)
    answer: asyncio.Future[bytes] = field(default_factory=asyncio.Future)


class Requests:
    """The open requests of this node."""

    def __init__(self, options: InternalOptions, clock: Clock, entropy: Entropy) -> None:
        self._options = options
        self._clock = clock
        self._entropy = entropy
        self._open: dict[str, _PendingRequest] = {}
        self._taken = 0
        self._queue: deque[asyncio.Future[None]] = deque()

    async def ask(
        self, agent: str, send: Sender, target: str, payload: bytes | None, *, is_udp: bool
    ) -> bytes:
        """The agent's answer, or one of the `err` texts. `send` returns False when the message cannot be sent."""
        if not await self._acquire_slot():
            return NO_SLOT
        try:
            return await self._send_and_wait(agent, send, target, payload, is_udp=is_udp)
        finally:
            self._release_slot()

    async def _acquire_slot(self) -> bool:
        """Waits for one of the `request_pool` slots. False after `request_timeout`."""
        if self._taken < self._options.remoted_request_pool:
            self._taken += 1
            return True
        mine: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._queue.append(mine)
        try:
            await first_of(mine, self._clock.sleep(self._options.remoted_request_timeout_s))
            return mine.done()
        except asyncio.CancelledError:
            if mine.done():
                self._release_slot()
            raise
        finally:
            mine.cancel()

    def _release_slot(self) -> None:
        """Passes the slot to the request that waits longest, or frees it."""
        while self._queue:
            waiting = self._queue.popleft()
            if not waiting.done():
                waiting.set_result(None)
                return
        self._taken -= 1

    async def _send_and_wait(
        self, agent: str, send: Sender, target: str, payload: bytes | None, *, is_udp: bool
    ) -> bytes:
        counter = self._new_counter()
        question = _PendingRequest(agent)
        self._open[counter] = question
        try:
            message = control.encode_request(counter, target, payload)
            if is_udp:
                if not await self._send_until_acked(send, message, question):
                    return TOO_MANY_TRIES
            elif not send(message):
                return CANNOT_SEND
            await first_of(question.answer, self._clock.sleep(self._options.remoted_response_timeout_s))
            return question.answer.result() if question.answer.done() else NO_ANSWER
        finally:
            del self._open[counter]

    async def _send_until_acked(self, send: Sender, message: bytes, request: _PendingRequest) -> bool:
        pause = self._options.remoted_request_rto_sec + self._options.remoted_request_rto_msec / 1000
        for _ in range(self._options.remoted_max_attempts):
            if not send(message):
                return False
            await first_of(request.answer, request.acked.wait(), self._clock.sleep(pause))
            if request.acked.is_set() or request.answer.done():
                return True
        return False

    def take(self, agent: str, counter: str, body: bytes, *, is_udp: bool) -> bytes | None:
        """Takes the agent's answer to a request. Returns the acknowledgment to send over UDP, else None."""
        question = self._open.get(counter)
        if question is None or question.agent != agent:
            return None
        if is_udp and body == b"ack":
            question.acked.set()
            return None
        if not question.answer.done():
            question.answer.set_result(body)
        return control.encode_request(counter, "ack", None) if is_udp else None

    def _new_counter(self) -> str:
        while True:
            counter = f"{self._entropy.below(1 << 32):x}"
            if counter not in self._open:
                return counter
