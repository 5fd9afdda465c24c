"""The control stream between the main process and one child process. Both ends use the same class.

    send(message)              sends a message in order
    await request(request)     returns the response, or raises `ProcessUnavailable`

The unsent data is bounded: if the other process stops reading, the link is aborted.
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

MAX_UNSENT_BYTES = 32 << 20
"""Size of unsent data above which the control link is aborted.

The limit is large enough for updates about 100,000 agents.
"""

HIGH_WATER_BYTES = 2 << 20
"""Size of unsent data at which `has_room` becomes False."""

log = logging.getLogger(__name__)

Receiver = Callable[[Message], None]
RequestHandler = Callable[[Request], Awaitable[Value]]


class ProcessUnavailable(GarrisonError):
    """The other process has ended, or cannot answer."""


class ControlLink(asyncio.Protocol):
    """One end of the control stream between two processes.

    `on_lost` is called once when the stream ends, with the reason or an empty string.
    """

    def __init__(
        self,
        message_union: Any,
        on_message: Receiver,
        on_request: RequestHandler,
        on_lost: Callable[[str], None],
    ) -> None:
        """Create one end of the link.

        `message_union` is the union in `messages` of the types that the other end may send.
        """
        self._decode = messages.make_message_decoder(message_union)
        self._on_message = on_message
        self._on_request = on_request
        self._on_lost = on_lost
        self._reader = ProcessFrameReader()
        self._transport: asyncio.Transport | None = None
        self._pending_requests: dict[int, asyncio.Future[Value]] = {}
        self._number = 0
        self._task_set = TaskSet("link")
        self._abort_reason = ""
        self._has_room = asyncio.Event()
        self._has_room.set()
        self.closed = asyncio.Event()

    # -- for the owner

    def send(self, message: Message) -> None:
        """Send a message to the other process without waiting for a response.

        The message is dropped if that process is gone.
        """
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        transport.write(encode_frame(messages.encode_message(message)))
        if transport.get_write_buffer_size() > MAX_UNSENT_BYTES:
            self._abort_with_error("it does not read")

    async def request(self, request: Request) -> Value:
        """Send a request to the other process and return its response.

        Raises `ProcessUnavailable` if the process is gone or cannot answer.
        """
        if self._transport is None or self._transport.is_closing():
            raise ProcessUnavailable("the other process is gone")
        self._number += 1
        number = self._number
        future: asyncio.Future[Value] = asyncio.get_running_loop().create_future()
        self._pending_requests[number] = future
        try:
            self.send(AskChild(number, request))
            return await future
        finally:
            self._pending_requests.pop(number, None)

    @property
    def has_room(self) -> bool:
        """True if the send buffer can take more messages. It is False while the other process reads too slowly."""
        return self._has_room.is_set()

    async def wait_for_room(self) -> None:
        """Wait until the send buffer has room or the stream has ended."""
        await self._has_room.wait()

    def close(self) -> None:
        """Send the remaining data, then close the control stream."""
        if self._transport is not None:
            self._transport.close()

    async def abort(self) -> None:
        """Close the stream at once, and cancel the handlers of requests in progress."""
        if self._transport is not None:
            self._transport.abort()
        await self._task_set.cancel_all()

    # -- for the event loop

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=HIGH_WATER_BYTES)

    def pause_writing(self) -> None:
        self._has_room.clear()

    def resume_writing(self) -> None:
        self._has_room.set()

    def data_received(self, data: bytes) -> None:
        try:
            for content in self._reader.feed(data):
                self._dispatch_message(self._decode(content))
        except PeerError as error:
            self._abort_with_error(error.reason)

    def _dispatch_message(self, message: Message) -> None:
        match message:
            case AskChild(number=number, question=request):
                self._task_set.start(self._reply_to_request(number, request), name="answer")
            case ChildAnswer(number=number, value=value):
                future = self._pending_requests.get(number)
                if future is not None and not future.done():
                    future.set_result(value)
            case NoAnswer(number=number, reason=reason):
                future = self._pending_requests.get(number)
                if future is not None and not future.done():
                    future.set_exception(ProcessUnavailable(reason))
            case _:
                self._on_message(message)

    async def _reply_to_request(self, number: int, request: Request) -> None:
        try:
            value = await self._on_request(request)
        except GarrisonError as error:
            self.send(NoAnswer(number, str(error)[:1000]))
        except Exception:
            self.send(NoAnswer(number, "it has a fault"))
            raise
        else:
            self.send(ChildAnswer(number, value))

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        for future in self._pending_requests.values():
            if not future.done():
                future.set_exception(ProcessUnavailable("the other process ended"))
        self._has_room.set()
        self.closed.set()
        self._on_lost(self._abort_reason or (str(error) if error is not None else ""))

    def _abort_with_error(self, reason: str) -> None:
        if not self._abort_reason:
            self._abort_reason = reason
            log.error("The link to another process of this node is cut: %s.", reason)
        if self._transport is not None:
            self._transport.abort()
