"""A TCP connection between an agent and a node of a simulated world, as asyncio transports; see `Wire`."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Any

from tests.simulation.coordination import Network
from tests.simulation.loop import Owner, SimLoop

RETRY_S = 0.4
GIVE_UP_AFTER_S = 12.0
"""Time for which the sender's kernel repeats lost bytes; then the connection ends."""
KEEPALIVE_S = 30.0
"""Time until an idle end notices that its peer is gone."""


class Wire:
    """Both ends of one connection. Bytes arrive late and in order, or the end that sent them gives up."""

    def __init__(self, loop: SimLoop, network: Network) -> None:
        self.loop = loop
        self.network = network

    def connect(
        self, one: tuple[Owner, str, asyncio.Protocol], other: tuple[Owner, str, asyncio.Protocol]
    ) -> tuple[End, End]:
        """Two transports; `connection_made` has not been called yet."""
        ends = End(self, *one), End(self, *other)
        ends[0].peer, ends[1].peer = ends[1], ends[0]
        return ends


class End(asyncio.Transport):
    """One end. It belongs to a process (`owner`) on a host."""

    peer: End

    def __init__(self, wire: Wire, owner: Owner, host: str, protocol: asyncio.Protocol) -> None:
        super().__init__()
        self._wire = wire
        self.owner = owner
        self.host = host
        self.protocol = protocol
        self.is_open = True
        self._is_closing = False
        self._out: deque[bytes | None] = deque()
        self._since: float | None = None
        self._is_reading = True
        self._held: list[bytes | None] = []
        self._watch_peer()

    # -- the interface of a transport -----------------------------------------------------------------------------

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return ("10.1.0.1", 40000) if name == "peername" else default

    def get_write_buffer_size(self) -> int:
        return 0

    def is_closing(self) -> bool:
        return self._is_closing

    def write(self, data: Any) -> None:
        if self.is_open and not self._is_closing:
            self._send(bytes(data))

    def write_eof(self) -> None:
        self._send(None)

    def close(self) -> None:
        if not self._is_closing:
            self._is_closing = True
            self._send(None)
            self._later(0.0, self.lose)

    def abort(self) -> None:
        self.close()

    def pause_reading(self) -> None:
        self._is_reading = False

    def resume_reading(self) -> None:
        self._is_reading = True
        held, self._held = self._held, []
        for data in held:
            self._take(data)

    # -- the way to the other end -----------------------------------------------------------------------------------

    def _later(self, delay_s: float, work: Any, *args: Any) -> None:
        self._wire.loop.call_later(delay_s, work, *args, context=self.owner.context)

    def _in_kernel(self, delay_s: float, work: Any, *args: Any) -> None:
        self._wire.loop.call_later(delay_s, work, *args, context=self._wire.loop.world.context)

    def _send(self, data: bytes | None) -> None:
        self._out.append(data)
        if len(self._out) == 1:
            self._since = self._wire.loop.time()
            self._in_kernel(self._wire.network.delay_s(), self._push)

    def _push(self) -> None:
        """Deliver the queued bytes when the network allows it."""
        if not self._out:
            return
        loop, network = self._wire.loop, self._wire.network
        if network.reaches(self.host, self.peer.host) and not network.is_lost():
            while self._out:
                self.peer._arrive(self._out.popleft())
            self._since = None
        elif self._since is not None and loop.time() - self._since > GIVE_UP_AFTER_S:
            self._out.clear()
            self._later(0.0, self.lose)
        else:
            self._in_kernel(RETRY_S, self._push)

    def _arrive(self, data: bytes | None) -> None:
        if not self.is_open:
            if data is not None:
                self.peer._later(0.0, self.peer.lose)
            return
        self._later(0.0, self._take, data)

    def _take(self, data: bytes | None) -> None:
        if not self.is_open:
            return
        if not self._is_reading:
            self._held.append(data)
        elif data is None:
            if not self.protocol.eof_received():
                self.close()
        else:
            self.protocol.data_received(data)

    def lose(self) -> None:
        """The connection is over at this end."""
        if self.is_open:
            self.is_open = False
            self._is_closing = True
            self.protocol.connection_lost(None)

    def reset(self) -> None:
        """The process of this end died, so its kernel closes the connection."""
        self.is_open = False
        self._out.clear()
        self._out.append(b"")
        self._since = self._wire.loop.time()
        self._in_kernel(self._wire.network.delay_s(), self._push_reset)

    def _push_reset(self) -> None:
        if self._wire.network.reaches(self.host, self.peer.host):
            self.peer._later(0.0, self.peer.lose)

    def vanish(self) -> None:
        """The host of this end died, so the peer is not notified."""
        self.is_open = False
        self._out.clear()

    def _watch_peer(self) -> None:
        self._in_kernel(KEEPALIVE_S, self._look_for_peer)

    def _look_for_peer(self) -> None:
        if self.is_open:
            if not self.peer.is_open and not self._out:
                self._later(0.0, self.lose)
            else:
                self._watch_peer()
