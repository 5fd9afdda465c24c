"""One simulated agent: its connection, handshake, keepalives and reactions to the manager.

The agent has no task or timer; `SimulatedAgents` drives it. It causes the same work for the manager as a stock agent.
It sends the "Agent started" event, receives the group's files, reports their checksum and responds to requests. After a
refusal or a lost connection, the agent retries the same manager and then tries the next manager.
Source: docs/protocol/agent-channel.md 4, 6, 7; pauses as in `agent/connection/session.py`.
"""

from __future__ import annotations

import asyncio
from enum import Enum, auto
from typing import Protocol, cast

from garrison.bench.load.sealing import MessageEncryptor
from garrison.core.errors import PeerError
from garrison.wire import agent_message, control
from garrison.wire.agent_frame import HEADER_BYTES, FrameReader
from garrison.wire.client_keys import KeyEntry
from garrison.wire.keepalive import encode_keepalive

UNAME = "Linux |bench |6.1.0 |#1 SMP |x86_64 [Debian GNU/Linux|debian: 12 (bookworm)] - Wazuh v4.14.7"
VERSION = "v4.14.7"
CONFIG_SUM = "ab73af41699f13fdd81903b5f23d8d00"
WRITE_HIGH_BYTES = 16 * 1024
"""The high-water mark of an agent's asyncio write buffer.

The agent stops sending while the buffer holds more than this.

The kernel's socket buffer is not included.
"""


class AgentPhase(Enum):
    """The state of an agent's connection."""

    IDLE = auto()
    CONNECTING = auto()
    HELLO = auto()
    UP = auto()


class SwarmListener(Protocol):
    """Receives the connection events of simulated agents."""

    def now(self) -> float: ...

    def on_connected(self, agent: SimulatedAgent) -> None: ...

    def on_connect_failed(self, agent: SimulatedAgent, *, refused: bool) -> None: ...

    def on_disconnected(self, agent: SimulatedAgent, *, is_requested: bool) -> None: ...

    def on_keepalive_acked(self, latency_s: float) -> None: ...


class SimulatedAgent(asyncio.Protocol):
    """The asyncio protocol of one simulated Wazuh agent. `place` is its index within the load process."""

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

    def __init__(
        self, swarm: SwarmListener, key_entry: KeyEntry, place: int, server_index: int, start_counter: int
    ) -> None:
        self._swarm = swarm
        self._sealer = MessageEncryptor(key_entry, start_counter)
        self._transport: asyncio.Transport | None = None
        self._reader: FrameReader | None = None
        self._sealed_keepalive = ("", b"")
        self.entry = key_entry
        self.place = place
        self.server = server_index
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
        """The send time of the oldest unacknowledged keepalive, or None."""

    # -- sending --------------------------------------------------------------------------------------------------

    def encrypt_message(self, message: bytes) -> bytes:
        """Return the encrypted frame of a message."""
        return self._sealer.encrypt_and_frame(message)

    def pre_encrypt_events(self, events: list[bytes]) -> None:
        """Encrypt events in advance and cache the frames. `send_event` then sends these frames in an endless cycle."""
        self.frames = [self._sealer.encrypt_and_frame(event) for event in events]

    def send_event(self) -> int:
        """Send the next pre-encrypted event to the manager, and return the size of its frame in bytes."""
        assert self._transport is not None
        frame = self.frames[self.next_frame]
        self.next_frame = (self.next_frame + 1) % len(self.frames)
        self._transport.write(frame)
        return len(frame)

    def send(self, message: bytes) -> None:
        """Encrypt and send a message, if there is a connection."""
        if self._transport is not None:
            self._transport.write(self._sealer.encrypt_and_frame(message))

    def send_keepalive(self, now: float, *, is_fresh: bool = False) -> None:
        """Send a keepalive to the manager.

        Normally a cached frame is reused; with `is_fresh`, the keepalive is encrypted again with new message counters.
        """
        if is_fresh:
            self._sealed_keepalive = ("", b"")
        if self._transport is not None:
            self._transport.write(self._get_keepalive_frame())
        if self.waits_since is None:
            self.waits_since = now

    def _get_keepalive_frame(self) -> bytes:
        """Return the cached encrypted keepalive frame. It is rebuilt when the `merged.mg` checksum has changed."""
        merged_sum, frame = self._sealed_keepalive
        if merged_sum != self.merged_sum:
            text = encode_keepalive(
                UNAME, config_sum=CONFIG_SUM, labels=(), merged_sum=self.merged_sum, agent_ip="10.0.0.9"
            )
            frame = self._sealer.encrypt_and_frame(control.PREFIX + text.encode())
            self._sealed_keepalive = (self.merged_sum, frame)
        return frame

    @property
    def unsent_bytes(self) -> int:
        """The number of bytes that wait in the connection's write buffer."""
        return 0 if self._transport is None else self._transport.get_write_buffer_size()

    def close(self) -> None:
        """Abort the connection immediately. The abort is not counted as a lost connection."""
        self.phase = AgentPhase.IDLE
        if self._transport is not None:
            self._transport.abort()

    def shut_down(self) -> None:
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
        previous_phase, self.phase = self.phase, AgentPhase.IDLE
        if previous_phase is AgentPhase.HELLO:
            self._swarm.on_connect_failed(self, refused=False)
        elif previous_phase is AgentPhase.UP:
            self._swarm.on_disconnected(self, is_requested=False)

    def pause_writing(self) -> None:
        self.is_paused = True

    def resume_writing(self) -> None:
        self.is_paused = False

    def data_received(self, data: bytes) -> None:
        if self._reader is None:
            if len(data) - HEADER_BYTES == int.from_bytes(data[:HEADER_BYTES], "little"):
                self._decrypt_and_dispatch_message(data[HEADER_BYTES:])
                return
            self._reader = FrameReader()
        try:
            envelopes = self._reader.feed(data)
        except PeerError:
            self._abort_after_protocol_violation()
            return
        for envelope in envelopes:
            self._decrypt_and_dispatch_message(envelope)
        if self._reader is not None and not self._reader.buffered_bytes:
            self._reader = None

    def _decrypt_and_dispatch_message(self, envelope: bytes) -> None:
        if envelope == agent_message.PONG:
            return
        try:
            message = agent_message.decrypt_envelope(envelope, self._sealer.key).message
        except PeerError:
            self._abort_after_protocol_violation()
            return
        if message == control.ACK:
            self._process_handshake_or_keepalive_ack()
        elif control.is_control_message(message):
            self._handle_control_message(control.decode_from_manager(message))

    def _abort_after_protocol_violation(self) -> None:
        """Close the connection after a violation of the protocol."""
        if self._transport is not None:
            self._transport.abort()

    def _process_handshake_or_keepalive_ack(self) -> None:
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
            self._swarm.on_connected(self)
        elif self.waits_since is not None:
            self._swarm.on_keepalive_acked(now - self.waits_since)
            self.waits_since = None

    def _handle_control_message(self, message: control.FromManager) -> None:
        match message:
            case control.ManagerRefusal() if self.phase is AgentPhase.HELLO:
                self.close()
                self._swarm.on_connect_failed(self, refused=True)
            case control.ForceReconnect():
                was_up = self.phase is AgentPhase.UP
                self.close()
                if was_up:
                    self._swarm.on_disconnected(self, is_requested=True)
            case control.FileBegin(md5=md5, name="merged.mg"):
                self.merged_sum = md5
            case control.AgentRequest(counter=counter, payload=payload) if payload is not None:
                self.send(control.encode_agent_response(counter, b"err Not played"))
            case _:
                pass
