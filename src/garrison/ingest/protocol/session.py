"""The sans-I/O state machine for one peer on port 1514.

Pure: it takes data and the results of its driver (the I/O layer), and returns effects.

    receive(data) ──▶ [Effect ...]            the driver performs them in order
    on_lookup_result, on_bind_result, on_admit_result: its responses to FindAgent, Bind and AdmitAgent
    on_lookup_failed(reason): another response to FindAgent: the cluster could not be asked
    start_challenge(counter): its response to ChallengeAgent
    refuse_binding(reason): another response to Bind: this node does not serve the agent now
    process_backlog(): its response to MoreWaiting

A session knows its agent once a message was decrypted with that agent's key. While the session waits for the driver, it
buffers later messages up to a size limit. One call processes a bounded number of messages, so that one peer cannot fill
the memory or block the others; `MoreWaiting` signals that messages remain. Each failure gives a log line and ends this
connection only.

The core's `Channel` holds the waiting envelopes, and reads the valid events of a bound agent itself. The session gets
every other envelope. Source: docs/protocol/agent-channel.md 3.3, 3.7, 4.1, 9.1.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from garrison.analysis.native import Channel
from garrison.ingest.protocol import presence, refusals
from garrison.ingest.protocol.agent_key import AgentKey
from garrison.ingest.protocol.effects import (
    AdmitAgent,
    AgentEnded,
    Answered,
    AnswerProbe,
    Bind,
    ChallengeAgent,
    ChannelLogLine,
    Close,
    DatagramsRefused,
    Effect,
    FindAgent,
    MoreWaiting,
    ReleasedElsewhere,
    SendClear,
    SendMessage,
)
from garrison.ingest.protocol.foreign_protocols import describe_foreign_protocol
from garrison.ingest.protocol.message_reader import MessageReader, Rules, bind_channel
from garrison.registry.model import Agent
from garrison.wire import agent_message, control, counters, node_probe
from garrison.wire.address import is_source_address_allowed
from garrison.wire.agent_message import ById, CipherMethod, ClearPing, OpenedMessage, OpenFailure
from garrison.wire.counters import Counters
from garrison.wire.keepalive import Keepalive

MAX_UNIDENTIFIED_BYTES: Final = 32 * 1024
"""Maximum size of the buffered data of a peer whose agent is not identified yet. A hello has 300 bytes."""

MAX_WAITING_BYTES: Final = 512 * 1024
"""Maximum size of an agent's data that is buffered while its admission waits for other nodes."""

OTHER_NODE: Final = "another node of this cluster"


class _Waiting(Enum):
    NOTHING = auto()
    KNOWN = auto()
    PROVEN = auto()
    BOUND = auto()
    GREETED = auto()


@dataclass(slots=True, eq=False)
class ChannelSession:
    """The protocol state of one TCP connection, or of the datagrams of one agent.

    `_number` identifies the session in the log.
    """

    _rules: Rules
    _source: str
    _number: int = 0
    agent: Agent | None = field(default=None, init=False)
    is_bound: bool = field(default=False, init=False)
    is_greeted: bool = field(default=False, init=False)
    closed: bool = field(default=False, init=False)
    reported: Keepalive | None = field(default=None, init=False)
    """The last keepalive whose full content was recorded in the agent's status. `StatusReporter` sets this field."""
    _key: AgentKey | None = field(default=None, init=False)
    channel: Channel = field(init=False)
    messages: MessageReader = field(init=False)
    _queued_bytes: int = field(default=0, init=False)
    """The size of the messages that have arrived while the session waits for its driver."""
    _waiting: _Waiting = field(default=_Waiting.NOTHING, init=False)
    _held: tuple[bytes, OpenedMessage | None] | None = field(default=None, init=False)
    """The message that is held back until the I/O layer has completed the pending handshake step."""
    _challenge: str = field(default="", init=False)
    _foreign: str = field(default="", init=False)
    _was_probed: bool = field(default=False, init=False)
    """True after the first probe.

    Further probes on this connection count as plain pings, because each response costs the node a task.
    """

    def __post_init__(self) -> None:
        self.channel = Channel(verifies_counters=self._rules.verify_counters)
        self.messages = MessageReader(self._rules, self.channel)

    @property
    def counters(self) -> Counters | None:
        """The counters of the agent's last message."""
        pair = self.channel.counters
        return pair and Counters(*pair)

    @property
    def method(self) -> CipherMethod:
        """The cipher of the agent's last message."""
        return CipherMethod.BLOWFISH if self.channel.is_blowfish else CipherMethod.AES

    @property
    def last_valid_at(self) -> float:
        """The monotonic time of the agent's last message."""
        return self.channel.last_valid_at

    @property
    def key(self) -> AgentKey:
        """The keys that encrypt and decrypt the messages of this session's agent."""
        assert self._key is not None, "a message to an unknown peer cannot be encrypted"
        return self._key

    @property
    def is_waiting(self) -> bool:
        """True while the session waits for the result of an agent lookup, a challenge, a binding or an admission."""
        return self._waiting is not _Waiting.NOTHING

    @property
    def awaits_challenge_reply(self) -> bool:
        """True until the agent has responded to the anti-replay challenge. The connection must be read meanwhile."""
        return self._waiting is _Waiting.PROVEN

    @property
    def has_backlog(self) -> bool:
        """True while complete messages wait to be processed."""
        return self.channel.has_backlog

    def pending_envelopes(self) -> list[bytes]:
        """Return the encrypted messages that wait to be processed."""
        return self.channel.list_envelopes()

    def list_messages_received_before_bind(self) -> list[bytes]:
        """Return the encrypted messages that arrived before the connection was bound to its agent.

        The first message is omitted if it is a control message, such as the agent's hello.
        """
        assert self._held is not None
        envelope, opened = self._held
        is_control = opened is not None and control.is_control_message(opened.message)
        return self.pending_envelopes() if is_control else [envelope, *self.pending_envelopes()]

    @property
    def buffered_bytes(self) -> int:
        """The number of bytes that this session holds in memory: an incomplete frame and the unprocessed messages."""
        return self.channel.incomplete_bytes + self._queued_bytes

    # -- data ---------------------------------------------------------------------------------------------------

    def receive(self, data: bytes, now: float, received_at: float) -> list[Effect]:
        """Process data from the TCP stream and return the effects.

        `now` is monotonic time, and `received_at` is Unix seconds.
        """
        return self.receive_envelopes(self.split_frames(data), now, received_at)

    def split_frames(self, data: bytes) -> list[bytes]:
        """Feed TCP data to the frame reader and return the envelopes that are now complete, for `receive_envelopes`."""
        envelopes = [] if self.closed else self.channel.split_frames(data)
        if self._key is None and self.channel.is_broken:
            self._foreign = self._foreign or describe_foreign_protocol(data)
        return envelopes

    def process_backlog(self, now: float, received_at: float) -> list[Effect]:
        """Process a limited number of waiting messages and return their effects.

        A closed or waiting session processes nothing.
        """
        self.channel.begin_step()
        return [] if self.closed or self.is_waiting else self._process_backlog_batch(now, received_at)

    def receive_envelopes(
        self, envelopes: list[bytes], now: float, received_at: float, *, defer: bool = False
    ) -> list[Effect]:
        """Process received frames or datagrams and return the effects.

        With `defer`, only queue them and return `MoreWaiting`.
        """
        if self.closed or not (envelopes or (self.channel.is_broken and not self.has_backlog)):
            return []
        if self.awaits_challenge_reply:
            return self._find_challenge_response(envelopes)
        if self.is_waiting:
            return self._buffer_envelopes(envelopes)
        self.channel.add_envelopes(envelopes)
        return [MoreWaiting()] if defer and envelopes else self._process_backlog_batch(now, received_at)

    def _buffer_envelopes(self, envelopes: list[bytes]) -> list[Effect]:
        """Buffer messages while the session waits for a handshake step.

        If the buffer limit is exceeded, a TCP connection is closed, and UDP datagrams are dropped.
        """
        queued = self._queued_bytes + sum(map(len, envelopes)) + 64 * len(envelopes)
        if queued > (MAX_WAITING_BYTES if self.agent is not None else MAX_UNIDENTIFIED_BYTES):
            if self._rules.is_udp:
                return [DatagramsRefused(len(envelopes))]
            text = f"Peer {self._source} sends too much data before it is admitted."
            return self._close_with_error(ChannelLogLine(logging.WARNING, text))
        self._queued_bytes = queued
        self.channel.add_envelopes(envelopes)
        return []

    def _process_backlog_batch(self, now: float, received_at: float) -> list[Effect]:
        """Process one step of the waiting messages, and return their effects."""
        effects: list[Effect] = []
        channel = self.channel
        channel.begin_step()
        self._pass_key_to_core()
        while not (self.closed or self.is_waiting):
            envelope = channel.read_events(now, received_at, self.messages.events)
            effects += self.take_repeated_keepalives()
            if envelope is None:
                break
            effects += self._process_envelope(envelope, now, received_at)
            self._pass_key_to_core()
        effects += self.messages.drain_events()
        if self.closed or not channel.has_backlog:
            self._drop_backlog()
        elif self.is_waiting:
            self._queued_bytes = 0
            effects += self._buffer_envelopes(channel.take_envelopes())
        else:
            effects.append(MoreWaiting())
        if channel.is_broken and not (self.closed or self.has_backlog or self.is_waiting):
            text = f"Too big message size from socket [{self._number}]."
            if self._foreign:
                text += f" It came from {self._source}. {self._foreign}"
            effects += self._close_with_error(ChannelLogLine(logging.WARNING, text))
        return effects

    def take_repeated_keepalives(self) -> list[Effect]:
        """Return the effects of the keepalives that the core has read. They come before those of any later message."""
        return [] if self.agent is None or self.closed else self.messages.drain_keepalives(self.agent)

    def _pass_key_to_core(self) -> None:
        """Let the core read events only while nothing needs to be decided about them."""
        is_open = self.is_bound and not (self.closed or self.is_waiting)
        self.channel.set_opener(self.key.opener if is_open else None)

    # -- responses of the driver ----------------------------------------------------------------------------------

    def on_lookup_result(
        self, agent: Agent | None, now: float, received_at: float, counters: Counters | None = None
    ) -> list[Effect]:
        """Continue the handshake with the result of `FindAgent`; None means an unknown agent.

        `counters` are the agent's last message counters, if they are checked.
        """
        assert self._waiting is _Waiting.KNOWN and self._held is not None
        envelope, _ = self._held
        self._waiting, self._held = _Waiting.NOTHING, None
        self.channel.counters = counters
        if agent is None:
            effects = self._close_with_error(refusals.describe_unknown_agent(envelope, self._source))
        else:
            effects = self._check_source_and_decrypt_envelope(agent, envelope, now, received_at)
        return effects + self._process_backlog_batch(now, received_at)

    def on_lookup_failed(self, reason: str, now: float, received_at: float) -> list[Effect]:
        """Refuse the peer because the `FindAgent` lookup failed: the agent may exist, but the cluster could not be
        queried.
        """
        assert self._waiting is _Waiting.KNOWN and self._held is not None
        envelope, _ = self._held
        self._waiting, self._held = _Waiting.NOTHING, None
        return self._close_with_error(
            refusals.describe_lookup_failure(envelope, self._source, reason)
        ) + self._process_backlog_batch(now, received_at)

    def start_challenge(self, counter: str) -> list[Effect]:
        """Return the effects that send the agent an anti-replay challenge: a request whose id is the random `counter`.

        A recording of the agent's traffic cannot contain the matching response.
        """
        assert self._waiting is _Waiting.PROVEN and self._held is not None
        _, opened = self._held
        assert opened is not None
        self._challenge = counter
        return presence.make_replay_challenge(counter, opened.message)

    def _find_challenge_response(self, envelopes: list[bytes]) -> list[Effect]:
        """Search the envelopes for the agent's response to the challenge, and buffer all other messages."""
        assert self.agent is not None
        for place, envelope in enumerate(envelopes):
            body = presence.read_challenge_response(envelope, self.key, self._challenge)
            if body is not None:
                effects = self._buffer_envelopes(envelopes[:place] + envelopes[place + 1 :])
                if self.closed:
                    return effects
                self._waiting = _Waiting.BOUND
                return [
                    *effects,
                    *presence.acknowledge_challenge_response(
                        self._challenge, body, is_udp=self._rules.is_udp
                    ),
                    Bind(self.agent),
                ]
        return self._buffer_envelopes(envelopes)

    def on_bind_result(
        self, is_accepted: bool, now: float, received_at: float, other_source: str = OTHER_NODE
    ) -> list[Effect]:
        """Continue the handshake after the node has tried to register this connection as the agent's only connection.

        If the binding was refused, `other_source` names the source of the agent's other connection.
        """
        assert self._waiting is _Waiting.BOUND and self._held is not None and self.agent is not None
        _, opened = self._held
        self._waiting, self._held = _Waiting.NOTHING, None
        if not is_accepted:
            return self._refuse_duplicate_connection(self.agent, other_source)
        self.is_bound = True
        bind_channel(self.channel, self.agent)
        assert opened is not None
        return self._process_decrypted_message(self.agent, opened, received_at) + self._process_backlog_batch(
            now, received_at
        )

    def on_admit_result(self, is_admitted: bool, now: float, received_at: float) -> list[Effect]:
        """Finish the handshake after the node has decided whether it may serve the agent.

        Acknowledge the agent's hello if `is_admitted`; otherwise refuse the connection as a duplicate.
        """
        assert self._waiting is _Waiting.GREETED and self.agent is not None
        greeting = self.messages.build_hello_response(self.agent)
        self._waiting = _Waiting.NOTHING
        if not is_admitted:
            return self._refuse_duplicate_connection(self.agent, OTHER_NODE)
        self.is_greeted = True
        return [greeting, *self._process_backlog_batch(now, received_at)]

    def refuse_binding(self, reason: str) -> list[Effect]:
        """Refuse a pending `Bind` and send the reason to the agent, so that it connects to another node."""
        assert self._waiting is _Waiting.BOUND and self.agent is not None
        self._waiting, self._held = _Waiting.NOTHING, None
        text = f"Agent '{self.agent.name}' ({self.agent.id}) is sent to another node: {reason}."
        return [
            SendMessage(control.encode_handshake_error(reason)),
            *self._drop_backlog_and_close(ChannelLogLine(logging.INFO, text)),
        ]

    def _drop_backlog_and_close(self, log_line: ChannelLogLine) -> list[Effect]:
        """Drop the waiting messages, log the line, and close the connection if it is TCP."""
        count = self._drop_backlog()
        return (
            [*self._close_with_error(log_line), DatagramsRefused(count)]
            if count and self._rules.is_udp
            else self._close_with_error(log_line)
        )

    def _drop_backlog(self) -> int:
        self._queued_bytes = 0
        return len(self.channel.take_envelopes())

    def close_and_count_unprocessed(self) -> int:
        """Closes the session, and returns the number of messages that it has not processed."""
        count = 0 if self.closed else self._drop_backlog() + (self._held is not None)
        self.closed = True
        return count

    def is_hello(self, envelope: bytes) -> bool:
        """Return True if the encrypted envelope holds a startup message (hello) of this session's agent.

        The session's state is not changed.
        """
        if self._key is None:
            return False
        try:
            kind = agent_message.classify_envelope(envelope)
            if isinstance(kind, ClearPing):
                return False
            message = self._key.decrypt_envelope(kind.rest).message
        except OpenFailure:
            return False
        return message.startswith(control.PREFIX) and isinstance(
            control.decode_from_agent(message), control.Startup
        )

    def _refuse_duplicate_connection(self, agent: Agent, other_source: str) -> list[Effect]:
        """Refuse this connection because the agent already has another one."""
        effects = self._drop_backlog_and_close(
            refusals.describe_key_in_use(agent, self._source, other_source)
        )
        if self._rules.is_udp and self.is_bound:
            effects.append(ReleasedElsewhere(agent))
        self.is_bound = self.is_greeted = False
        self.channel.note_keepalive(None)  # the next keepalive needs an admission
        self._pass_key_to_core()
        return effects

    # -- envelopes and messages ---------------------------------------------------------------------------------

    def _process_envelope(self, envelope: bytes, now: float, received_at: float) -> list[Effect]:
        try:
            classified = agent_message.classify_envelope(envelope)
        except OpenFailure:
            return self._close_with_error(refusals.describe_malformed_message("(unknown)", self._source))
        if isinstance(classified, ClearPing):
            if self._was_probed or not node_probe.is_probe(envelope):
                return [SendClear(agent_message.PONG)]
            self._was_probed = True
            return [AnswerProbe(envelope)]
        agent = self.agent
        if agent is not None and (not isinstance(classified, ById) or classified.id == agent.id):
            return self._check_source_and_decrypt_envelope(agent, envelope, now, received_at)
        if agent is not None:
            return self._close_with_error(
                ChannelLogLine(logging.WARNING, f"Connection of agent '{agent.id}' spoke for another agent.")
            )
        self._waiting, self._held = _Waiting.KNOWN, (envelope, None)
        return [
            FindAgent(identity=classified.id)
            if isinstance(classified, ById)
            else FindAgent(address=self._source)
        ]

    def _check_source_and_decrypt_envelope(
        self, agent: Agent, envelope: bytes, now: float, received_at: float
    ) -> list[Effect]:
        classified = agent_message.classify_envelope(envelope)
        assert not isinstance(classified, ClearPing)
        if not is_source_address_allowed(agent.ip, self._source):
            return self._close_with_error(refusals.describe_wrong_address(agent, self._source))
        if not classified.rest:
            return self._close_with_error(ChannelLogLine(logging.WARNING, "Received message is empty"))
        return self._decrypt_and_process_message(agent, classified.rest, now, received_at)

    def _decrypt_and_process_message(
        self, agent: Agent, ciphertext: bytes, now: float, received_at: float
    ) -> list[Effect]:
        """Decrypt a message and check its counters.

        Process the message if the connection is bound to its agent; otherwise hold it and start the binding.
        """
        if self._key is None or self.agent is not agent:
            self._key = AgentKey(agent.entry)
        try:
            opened = self._key.decrypt_envelope(ciphertext)
        except OpenFailure as failure:
            refusal = refusals.describe_decryption_failure(agent, self._source, ciphertext, failure)
            return self._close_with_error(refusal, is_undecrypted=True)
        former = self.counters
        is_repeated = former is not None and opened.counters <= former
        if is_repeated and self._rules.verify_counters:
            verdict = counters.classify_counters_for_replay(former, opened.counters)
            lines = refusals.describe_reused_message_counters(agent, self._source, opened, former, verdict)
            return self._close_with_error(*lines, is_undecrypted=True)
        size_bytes = max(len(ciphertext), len(opened.message))
        self.channel.note_opened(opened.counters, opened.method is CipherMethod.AES, size_bytes, now)
        self.agent = agent
        if self.is_bound:
            return self._process_decrypted_message(agent, opened, received_at, len(ciphertext))
        self._held = (b"!%b!%b" % (agent.id.encode(), ciphertext), opened)
        if is_repeated and self._rules.asks_on_old_counters:
            self._waiting = _Waiting.PROVEN
            return [refusals.describe_suspected_replay(agent, self._source), ChallengeAgent()]
        self._waiting = _Waiting.BOUND
        return [Bind(agent)]

    def _process_decrypted_message(
        self, agent: Agent, decrypted: OpenedMessage, received_at: float, sealed_bytes: int = 0
    ) -> list[Effect]:
        effects = self.messages.read(
            agent, decrypted.message, received_at, is_greeted=self.is_greeted, sealed_bytes=sealed_bytes
        )
        if effects:
            match effects[-1]:
                case AdmitAgent():
                    self._waiting = _Waiting.GREETED
                case AgentEnded() if self._rules.is_udp:
                    self.is_bound = self.is_greeted = False
                    self.channel.note_keepalive(None)
                case Answered(counter=counter, body=body) if counter == self._challenge:
                    effects[-1:] = presence.acknowledge_challenge_response(
                        counter, body, is_udp=self._rules.is_udp
                    )
        return effects

    def _close_with_error(self, *log_lines: ChannelLogLine, is_undecrypted: bool = False) -> list[Effect]:
        """Return the effects that deliver the buffered events, log the error and close the connection.

        A UDP session stays open and only drops the current datagram.
        """
        effects = [*self.messages.drain_events(), *log_lines]
        if self._rules.is_udp:
            return [*effects, DatagramsRefused(1)]
        if is_undecrypted:
            line = f"Decrypt the message fail, socket {self._number}"
            effects.append(ChannelLogLine(logging.WARNING, line))
        self.closed = True
        return [*effects, Close()]
