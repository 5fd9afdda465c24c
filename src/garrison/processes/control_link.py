"""The control stream between the hub and one child process. Both ends are alike.

    send(message)              sends a message in order
    await ask(question)        returns the answer, or raises `ProcessUnavailable`

The unsent data is bounded: a process that stops reading is cut off.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Any, cast

from garrison.core.errors import GarrisonError, PeerError
from garrison.core.frames import ProcessFrameReader, encode_frame
from garrison.core.tasks import TaskSet
from garrison.processes import messages
from garrison.processes.messages import AskChild, ChildAnswer, Message, NoAnswer, Request, Value

MAX_WAITING_BYTES = 32 << 20
"""Unsent data. It holds a change of a hundred thousand agents."""

HIGH_BYTES = 2 << 20
"""From this size on `has_room` is False."""

log = logging.getLogger(__name__)

Receiver = Callable[[Message], None]
Answering = Callable[[Request], Awaitable[Value]]


class ProcessUnavailable(GarrisonError):
    """The other process has ended, or cannot answer."""


class ControlLink(asyncio.Protocol):
    """One end of the stream. `lost` is called once at its end, with the reason or an empty text."""

    def __init__(
        self,
        message_union: Any,
        receive: Receiver,
        answer: Answering,
        lost: Callable[[str], None],
    ) -> None:
        """`message_union` is one of the unions in `messages`: the messages that the other end may send."""
        self._decode = messages.message_decoder(message_union)
        self._receive = receive
        self._answer = answer
        self._lost = lost
        self._reader = ProcessFrameReader()
        self._transport: asyncio.Transport | None = None
        self._open: dict[int, asyncio.Future[Value]] = {}
        self._number = 0
        self._task_set = TaskSet("link")
        self._why = ""
        self._has_room = asyncio.Event()
        self._has_room.set()
        self.closed = asyncio.Event()

    # -- for the owner

    def send(self, message: Message) -> None:
        """Sends a message. It is dropped when the other process is gone."""
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        transport.write(encode_frame(messages.encode_message(message)))
        if transport.get_write_buffer_size() > MAX_WAITING_BYTES:
            self._abort_link("it does not read")

    async def ask(self, request: Request) -> Value:
        """The answer of the other process; `ProcessUnavailable` when there is none."""
        if self._transport is None or self._transport.is_closing():
            raise ProcessUnavailable("the other process is gone")
        self._number += 1
        number = self._number
        future: asyncio.Future[Value] = asyncio.get_running_loop().create_future()
        self._open[number] = future
        try:
            self.send(AskChild(number, request))
            return await future
        finally:
            self._open.pop(number, None)

    @property
    def has_room(self) -> bool:
        """False while the other process reads too slowly."""
        return self._has_room.is_set()

    async def wait_for_room(self) -> None:
        """Returns when `has_room` is True or the stream has ended."""
        await self._has_room.wait()

    def close(self) -> None:
        """Sends the remaining data, then ends the stream."""
        if self._transport is not None:
            self._transport.close()

    async def end(self) -> None:
        """Ends the stream and the answers in progress at once."""
        if self._transport is not None:
            self._transport.abort()
        await self._task_set.end()

    # -- for the event loop

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=HIGH_BYTES)

    def pause_writing(self) -> None:
        self._has_room.clear()

    def resume_writing(self) -> None:
        self._has_room.set()

    def data_received(self, data: bytes) -> None:
        try:
            for content in self._reader.feed(data):
                self._dispatch_message(self._decode(content))
        except PeerError as error:
            self._abort_link(error.reason)

    def _dispatch_message(self, message: Message) -> None:
        match message:
            case AskChild(number=number, question=question):
                self._task_set.start(self._reply_to_request(number, question), name="answer")
            case ChildAnswer(number=number, value=value):
                future = self._open.get(number)
                if future is not None and not future.done():
                    future.set_result(value)
            case NoAnswer(number=number, reason=reason):
                future = self._open.get(number)
                if future is not None and not future.done():
                    future.set_exception(ProcessUnavailable(reason))
            case _:
                self._receive(message)

    async def _reply_to_request(self, number: int, request: Request) -> None:
        try:
            value = await self._answer(request)
        except GarrisonError as error:
            self.send(NoAnswer(number, str(error)[:1000]))
        except Exception:
            self.send(NoAnswer(number, "it has a fault"))
            raise
        else:
            self.send(ChildAnswer(number, value))

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        for future in self._open.values():
            if not future.done():
                future.set_exception(ProcessUnavailable("the other process ended"))
        self._has_room.set()
        self.closed.set()
        self._lost(self._why or (str(error) if error is not None else ""))

    def _abort_link(self, why: str) -> None:
        if not self._why:
            self._why = why
            log.error("The link to another process of this node is cut: %s.", why)
        if self._transport is not None:
            self._transport.abort()
