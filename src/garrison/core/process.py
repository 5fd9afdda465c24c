"""Python child processes: their start, their priority, their end, and the channel to them.

    parent: spawn ─▶ ChildProcess.channel ◀══ frames ══▶ child: begin_child ─▶ ParentChannel

The channel is a socket on the child's standard input, so that a library that prints cannot damage a frame (see
`frames`).
"""

from __future__ import annotations

import asyncio
import ctypes
import logging
import os
import signal
import socket
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress

from garrison.core.errors import PeerError
from garrison.core.frames import HEADER_BYTES, MAX_FRAME_BYTES, content_length, encode_frame

MAX_MESSAGE_BYTES = 512 << 20
"""One message on any channel. A longer one fails its request, with both sizes in the reason."""

BACKGROUND_NICENESS = 10
"""A child with this niceness gets a tenth of a core that the node needs."""

_PR_SET_PDEATHSIG = 1

log = logging.getLogger(__name__)


class Channel:
    """One end of a stream of frames, for an event loop."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, max_bytes: int) -> None:
        self._reader = reader
        self._writer = writer
        self._max_bytes = max_bytes
        self._length: int | None = None

    @classmethod
    async def open(cls, connection: socket.socket, max_bytes: int = MAX_MESSAGE_BYTES) -> Channel:
        """Return the channel that owns `connection`. `max_bytes` limits each received message."""
        return cls(*await asyncio.open_connection(sock=connection), max_bytes)

    def send(self, message: bytes) -> None:
        """Queue a message; the next `receive` reports an ended peer. Raises `PeerError` if it is too long."""
        if not self._writer.is_closing():  # uvloop raises RuntimeError otherwise
            self._writer.write(encode_frame(message, MAX_MESSAGE_BYTES))

    async def receive(self) -> bytes:
        """Return the next message. A canceled call loses no data.

        Raises `EOFError` when the peer has ended, and `PeerError` for a message that is too long.
        """
        try:
            if self._length is None:
                self._length = content_length(await self._reader.readexactly(HEADER_BYTES), self._max_bytes)
            message = await self._reader.readexactly(self._length)
        except ConnectionError as error:
            raise EOFError from error
        self._length = None
        return message

    def close(self) -> None:
        """Close the stream, and drop unsent messages."""
        self._writer.transport.abort()


class ChildProcess:
    """A child from `spawn`. Its owner calls `end`, also after the child has exited."""

    def __init__(self, name: str, process: asyncio.subprocess.Process, channel: Channel) -> None:
        self._name = name
        self._process = process
        self.channel = channel
        self.pid = process.pid

    @property
    def has_exited(self) -> bool:
        """True once the event loop has seen the child's exit."""
        return self._process.returncode is not None

    async def receive(self) -> bytes:
        """Return the child's next message. Ends the child and raises `ChildProcessError` if none can come."""
        try:
            return await self.channel.receive()
        except EOFError as error:
            raise ChildProcessError(describe_exit_code(await self.end(within_s=5.0))) from error
        except PeerError as error:
            await self.end()
            raise ChildProcessError(error.reason) from error

    def send_signal(self, number: signal.Signals) -> None:
        """Send a signal, unless the child has exited."""
        with suppress(ProcessLookupError):
            self._process.send_signal(number)

    async def wait(self, kill_after_s: float | None = None) -> int:
        """Return the child's return code. With `kill_after_s`, the child is killed after that time or on cancellation."""
        if kill_after_s is not None:
            try:
                await asyncio.wait_for(self._process.wait(), kill_after_s)
            except TimeoutError:
                if kill_after_s:
                    log.warning(
                        "%s (pid %d) did not end within %g s: it is killed.",
                        self._name,
                        self.pid,
                        kill_after_s,
                    )
            finally:
                self.send_signal(signal.SIGKILL)
        return await self._process.wait()

    async def end(self, within_s: float = 0.0) -> int:
        """Close the channel, kill the child unless it exits in time, and return its return code."""
        self.channel.close()
        return await self.wait(within_s)


async def spawn(
    module: str,
    *arguments: object,
    sockets: Sequence[socket.socket] = (),
    max_reply_bytes: int = MAX_FRAME_BYTES,
    niceness: int = 0,
    outlives_parent: bool = False,
    is_quiet: bool = False,
) -> ChildProcess:
    """Start `python -P -m MODULE ARGUMENTS`, and return the child. The module calls `begin_child`. Raises `OSError`.

    The child inherits `sockets`, whose descriptors follow its arguments. `niceness` adds to that of the parent. The
    kernel kills the child with its parent, unless it `outlives_parent`. A quiet child's output is dropped.
    """
    descriptors = [connection.fileno() for connection in sockets]
    bind_to_parent = None if outlives_parent else die_with_parent(signal.SIGKILL)
    output = asyncio.subprocess.DEVNULL if is_quiet else None

    def prepare() -> None:
        os.nice(niceness)
        if bind_to_parent is not None:
            bind_to_parent()

    parent_end, child_end = socket.socketpair()
    with child_end:
        channel = await Channel.open(parent_end, max_reply_bytes)
        try:
            process = await asyncio.create_subprocess_exec(
                *python_command(module, *map(str, (*arguments, *descriptors))),
                stdin=child_end.fileno(),
                stdout=output,
                stderr=output,
                pass_fds=descriptors,
                preexec_fn=prepare,
            )
        except BaseException:
            channel.close()
            raise
    return ChildProcess(module, process, channel)


class ParentChannel:
    """The child's end of a channel. Blocking."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection

    def __iter__(self) -> Iterator[bytes]:
        """Yield the parent's messages until it closes the channel."""
        with suppress(EOFError):
            while True:
                yield self.receive()

    def receive(self) -> bytes:
        """Return the next message. Raises `EOFError` when the parent has closed the channel, also within a message."""
        return self._read(content_length(self._read(HEADER_BYTES), MAX_MESSAGE_BYTES))

    def _read(self, size_bytes: int) -> bytes:
        parts = []
        try:
            while size_bytes:
                parts.append(self.connection.recv(size_bytes, socket.MSG_WAITALL))
                if not parts[-1]:
                    raise EOFError
                size_bytes -= len(parts[-1])
        except ConnectionError as error:
            raise EOFError from error
        return b"".join(parts)

    def send(self, message: bytes) -> None:
        """Send a message. Raises `SystemExit` when the parent has closed the channel, because nobody waits any more."""
        try:
            self.connection.sendall(encode_frame(message, MAX_MESSAGE_BYTES))
        except ConnectionError:
            sys.exit()


def begin_child(on_terminate: signal.Handlers = signal.SIG_IGN) -> ParentChannel:
    """Return the channel to the parent, and ignore the signals that are meant for it.

    A terminal or a service manager signals all processes of a node, but the node ends its children in order.
    """
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, on_terminate)
    return ParentChannel(socket.socket(fileno=os.dup(sys.stdin.fileno())))


def lower_priority_after(cpu_s: float) -> None:
    """Let this process give way to the node once it has used this CPU time, so that short requests stay fast."""
    signal.signal(signal.SIGPROF, lambda *_: os.nice(BACKGROUND_NICENESS))
    signal.setitimer(signal.ITIMER_PROF, cpu_s)


def python_command(module: str, *arguments: str) -> tuple[str, ...]:
    """Return the command that runs a module in a new interpreter.

    `-P` keeps the current folder out of the module path, because anybody may have written files there. The variable
    PYTHONSAFEPATH would also reach a site's scripts, which import their neighbors.
    """
    return (sys.executable, "-P", "-m", module, *arguments)


def die_with_parent(by: signal.Signals = signal.SIGTERM) -> Callable[[], None] | None:
    """A `preexec_fn` that lets the kernel end the child when its parent is killed; None outside of Linux."""
    if sys.platform != "linux":
        return None
    prctl = ctypes.CDLL(None).prctl
    parent = os.getpid()

    def in_child() -> None:
        prctl(_PR_SET_PDEATHSIG, by, 0, 0, 0)
        if os.getppid() != parent:
            os._exit(1)

    return in_child


def describe_exit_code(code: int) -> str:
    """Description of a child's return code."""
    return f"killed by signal {-code}" if code < 0 else f"ended with status {code}"
