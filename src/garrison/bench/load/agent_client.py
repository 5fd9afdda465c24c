"""One simulated agent: its connection, handshake, keepalives and reactions to the manager.

It has no task and no timer; its swarm drives it. It imitates a stock agent in everything that causes work for the
manager: the started event, the group's files and their checksum in the next keepalive, and answers to requests. After a
refusal or a lost connection it tries the same manager again, and then the next.
Source: docs/protocol/agent-channel.md 4, 6, 7; pauses as in `agent/session.py`.
"""

from __future__ import annotations

import asyncio
from enum import Enum, auto
from typing import Protocol, cast

from garrison.bench.load.sealing import Sealer
from garrison.core.errors import PeerError
from garrison.wire import agent_message, control
from garrison.wire.agent_frame import HEADER_BYTES, FrameReader
from garrison.wire.client_keys import KeyEntry
from garrison.wire.keepalive import encode_keepalive

UNAME = "Linux |bench |6.1.0 |#1 SMP |x86_64 [Debian GNU/Linux|debian: 12 (bookworm)] - Wazuh v4.14.7"
VERSION = "v4.14.7"
CONFIG_SUM = "ab73af41699f13fdd81903b5f23d8d00"
WRITE_HIGH_BYTES = 16 * 1024
"""Unsent data before an agent counts as slowed; the kernel has its own buffer too."""


class AgentPhase(Enum):
    """The state of an agent's connection."""

    IDLE = auto()
    CONNECTING = auto()
    HELLO = auto()
    UP = auto()


class SwarmListener(Protocol):
    """Receives the events of an agent."""

    def now(self) -> float: ...

    def up(self, agent: SimulatedAgent) -> None: ...

    def failed(self, agent: SimulatedAgent, *, refused: bool) -> None: ...

    def lost(self, agent: SimulatedAgent, *, asked: bool) -> None: ...

    def acked(self, seconds: float) -> None: ...


class SimulatedAgent(asyncio.Protocol):
    """Agent number `place` of its process."""

    __slots__ = (
        "_reader",
        "_sealed_keepalive",
        "_sealer",
        "_swarm",
        "_transport",
        "connected_at",
        "entry",
        "frames",
        "has_sent_started",
        "is_paused",
        "merged_sum",
        "next_frame",
        "phase",
        "place",
        "sent_at",
        "server",
        "tries",
        "waits_since",
    )  # fmt: skip

    def __init__(self, owner: SwarmListener, entry: KeyEntry, place: int, server: int, counter: int) -> None:
        self._swarm = owner
        self._sealer = Sealer(entry, counter)
        self._transport: asyncio.Transport | None = None
        self._reader: FrameReader | None = None
        self._sealed_keepalive = ("", b"")
        self.entry = entry
        self.place = place
        self.server = server
        self.phase = AgentPhase.IDLE
        self.frames: list[bytes] = []
        self.next_frame = 0
        self.is_paused = False
        self.merged_sum = "x"
        self.has_sent_started = False
        self.tries = 0
        self.connected_at = 0.0
        self.sent_at = 0.0
        self.waits_since: float | None = None
        """Time of the oldest keepalive without an answer."""

    # -- sending --------------------------------------------------------------------------------------------------

    def seal(self, message: bytes) -> bytes:
        """Return the encrypted frame of a message."""
        return self._sealer.frame(message)

    def pre_encrypt_events(self, events: list[bytes]) -> None:
        """Encrypt the events that the agent sends in turn."""
        self.frames = [self._sealer.frame(event) for event in events]

    def send_event(self) -> int:
        """Send the next encrypted event; return its size."""
        assert self._transport is not None
        frame = self.frames[self.next_frame]
        self.next_frame = (self.next_frame + 1) % len(self.frames)
        self._transport.write(frame)
        return len(frame)

    def send(self, message: bytes) -> None:
        """Encrypt and send a message, if there is a connection."""
        if self._transport is not None:
            self._transport.write(self._sealer.frame(message))

    def send_keepalive(self, now: float, *, is_fresh: bool = False) -> None:
        """Send a keepalive. `is_fresh` gives it new counters."""
        if is_fresh:
            self._sealed_keepalive = ("", b"")
        if self._transport is not None:
            self._transport.write(self._get_keepalive_frame())
        if self.waits_since is None:
            self.waits_since = now

    def _get_keepalive_frame(self) -> bytes:
        """Return the keepalive's frame, which changes only with the agent's files."""
        merged_sum, frame = self._sealed_keepalive
        if merged_sum != self.merged_sum:
            text = encode_keepalive(
                UNAME, config_sum=CONFIG_SUM, labels=(), merged_sum=self.merged_sum, agent_ip="10.0.0.9"
            )
            frame = self._sealer.frame(control.PREFIX + text.encode())
            self._sealed_keepalive = (self.merged_sum, frame)
        return frame

    @property
    def unsent_bytes(self) -> int:
        """The data in this process that is not sent yet."""
        return 0 if self._transport is None else self._transport.get_write_buffer_size()

    def close(self) -> None:
        """Close the connection immediately, without reporting a loss."""
        self.phase = AgentPhase.IDLE
        if self._transport is not None:
            self._transport.abort()

    def end(self) -> None:
        """Send a shutdown message, and close the connection after all data is sent."""
        if self.phase is AgentPhase.UP:
            self.send(control.SHUTDOWN)
        self.phase = AgentPhase.IDLE
        if self._transport is not None:
            self._transport.close()

    # -- the connection -------------------------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=WRITE_HIGH_BYTES)
        self._reader = None
        self.is_paused = False
        self.waits_since = None
        self.phase = AgentPhase.HELLO
        self.sent_at = self._swarm.now()
        self.send(control.encode_startup(VERSION))

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        was, self.phase = self.phase, AgentPhase.IDLE
        if was is AgentPhase.HELLO:
            self._swarm.failed(self, refused=False)
        elif was is AgentPhase.UP:
            self._swarm.lost(self, asked=False)

    def pause_writing(self) -> None:
        self.is_paused = True

    def resume_writing(self) -> None:
        self.is_paused = False

    def data_received(self, data: bytes) -> None:
        if self._reader is None:
            if len(data) - HEADER_BYTES == int.from_bytes(data[:HEADER_BYTES], "little"):
                self._handle_envelope(data[HEADER_BYTES:])
                return
            self._reader = FrameReader()
        try:
            envelopes = self._reader.feed(data)
        except PeerError:
            self._drop_connection()
            return
        for envelope in envelopes:
            self._handle_envelope(envelope)
        if self._reader is not None and not self._reader.buffered_bytes:
            self._reader = None

    def _handle_envelope(self, envelope: bytes) -> None:
        if envelope == agent_message.PONG:
            return
        try:
            message = agent_message.open_envelope(envelope, self._sealer.key).message
        except PeerError:
            self._drop_connection()
            return
        if message == control.ACK:
            self._handle_ack()
        elif control.is_control(message):
            self._handle_control(control.decode_from_manager(message))

    def _drop_connection(self) -> None:
        """Close the connection after a violation of the protocol."""
        if self._transport is not None:
            self._transport.abort()

    def _handle_ack(self) -> None:
        now = self._swarm.now()
        if self.phase is AgentPhase.HELLO:
            self.phase = AgentPhase.UP
            self.tries = 0
            self.connected_at = now
            if not self.has_sent_started:
                self.has_sent_started = True
                self.send(
                    f"1:wazuh-agent:ossec: Agent started: '{self.entry.name}->{self.entry.ip}'.".encode()
                )
            self._swarm.up(self)
        elif self.waits_since is not None:
            self._swarm.acked(now - self.waits_since)
            self.waits_since = None

    def _handle_control(self, order: control.FromManager) -> None:
        match order:
            case control.ManagerRefusal() if self.phase is AgentPhase.HELLO:
                self.close()
                self._swarm.failed(self, refused=True)
            case control.ForceReconnect():
                was_up = self.phase is AgentPhase.UP
                self.close()
                if was_up:
                    self._swarm.lost(self, asked=True)
            case control.FileBegin(md5=md5, name="merged.mg"):
                self.merged_sum = md5
            case control.AgentRequest(counter=counter, payload=payload) if payload is not None:
                self.send(control.encode_answer(counter, b"err Not played"))
            case _:
                pass
