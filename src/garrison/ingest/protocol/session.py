"""One peer of port 1514, without its socket. Pure: data and answers in, effects out.

    receive(data) ──▶ [Effect ...]            the driver carries them out in order
    known(agent), bound(ok), greeted(ok)      its answers to FindAgent, Bind and AdmitAgent
    lookup_failed(reason)                     another answer to FindAgent: the cluster could not be asked
    challenge(counter)                        its answer to ChallengeAgent
    refuse_binding(why)                          another answer to Bind: this node does not serve the agent now
    process_backlog()                                   its answer to MoreWaiting

A session knows its agent once a message was decrypted with that agent's key. Until the driver has answered, later
messages wait here, within a bound. One call processes a bounded number of messages, so that one peer cannot fill the
memory or block the others; `MoreWaiting` announces the rest. Each failure gives a log line and ends this connection
only. Source: docs/protocol/agent-channel.md 3.3, 3.7, 4.1, 9.1.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from garrison.ingest.protocol import presence, refusals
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
from garrison.ingest.protocol.message_reader import MessageReader, Rules
from garrison.registry.model import Agent
from garrison.wire import agent_message, control, counters, node_probe
from garrison.wire.address import allows_source
from garrison.wire.agent_frame import FrameReader, FrameTooBig
from garrison.wire.agent_message import ById, ChannelKey, CipherMethod, ClearPing, OpenedMessage, OpenFailure
from garrison.wire.counters import Counters, CounterVerdict
from garrison.wire.keepalive import Keepalive

MAX_UNKNOWN_BYTES: Final = 32 * 1024
"""Data that waits for a peer whose agent is not known. A hello has 300 bytes."""

MAX_WAITING_BYTES: Final = 512 * 1024
"""Data of an agent that waits while other nodes are asked."""

MAX_STEP_MESSAGES: Final = 128
MAX_STEP_BYTES: Final = 256 * 1024
"""One call processes at most this much, which takes some milliseconds with analysis."""

ELSEWHERE: Final = "another node or process of this cluster"


class _Waiting(Enum):
    NOTHING = auto()
    KNOWN = auto()
    PROVEN = auto()
    BOUND = auto()
    GREETED = auto()


@dataclass(slots=True, eq=False)
class ChannelSession:
    """One TCP connection, or the datagrams of one agent. `_number` identifies it in the log."""

    _rules: Rules
    _source: str
    _number: int = 0
    agent: Agent | None = field(default=None, init=False)
    counters: Counters | None = field(default=None, init=False)
    method: CipherMethod = field(default=CipherMethod.AES, init=False)
    is_bound: bool = field(default=False, init=False)
    is_greeted: bool = field(default=False, init=False)
    closed: bool = field(default=False, init=False)
    last_valid_at: float = field(default=0.0, init=False)
    reported: Keepalive | None = field(default=None, init=False)
    """The last keepalive that was reported as a whole. `StatusReporter` sets it."""
    _key: ChannelKey | None = field(default=None, init=False)
    _prefix: bytes = field(default=b"", init=False)
    _reader: FrameReader = field(default_factory=FrameReader, init=False)
    messages: MessageReader = field(init=False)
    _backlog: list[bytes] = field(default_factory=list, init=False)
    _first: int = field(default=0, init=False)
    """Index of the first message in `_backlog` that is not processed."""
    _queued_bytes: int = field(default=0, init=False)
    step_messages: int = field(default=0, init=False)
    step_bytes: int = field(default=0, init=False)
    """The work of the last step: its messages, and the larger of their sizes before and after decompression."""
    _waiting: _Waiting = field(default=_Waiting.NOTHING, init=False)
    _held: tuple[bytes, OpenedMessage | None] | None = field(default=None, init=False)
    """The message that is processed after the driver's answer."""
    _challenge: str = field(default="", init=False)
    _is_doomed: bool = field(default=False, init=False)
    """A frame was too big: the connection ends after the messages before it."""
    _foreign: str = field(default="", init=False)
    _was_probed: bool = field(default=False, init=False)
    """Further probes of this connection count as plain pings, because each answer costs the node a task."""

    def __post_init__(self) -> None:
        self.messages = MessageReader(self._rules)

    @property
    def key(self) -> ChannelKey:
        """The keys of the agent."""
        assert self._key is not None, "a message to an unknown peer cannot be encrypted"
        return self._key

    @property
    def is_waiting(self) -> bool:
        """True until the driver has answered a question of this session."""
        return self._waiting is not _Waiting.NOTHING

    @property
    def awaits_challenge_reply(self) -> bool:
        """True until the agent has answered the question that proves its presence. It must be read meanwhile."""
        return self._waiting is _Waiting.PROVEN

    @property
    def has_backlog(self) -> bool:
        """True while complete messages wait for the next step."""
        return self._first < len(self._backlog)

    def backlog(self) -> list[bytes]:
        """The envelopes that wait for the next steps."""
        return self._backlog[self._first :]

    def early_envelopes(self) -> list[bytes]:
        """The envelopes that wait for `bound`, without the agent's hello."""
        assert self._held is not None
        envelope, opened = self._held
        is_control = opened is not None and control.is_control(opened.message)
        return self.backlog() if is_control else [envelope, *self.backlog()]

    @property
    def held_bytes(self) -> int:
        """Bytes of this peer in memory: an incomplete frame, and messages that wait."""
        return self._reader.buffered_bytes + self._queued_bytes

    # -- data ---------------------------------------------------------------------------------------------------

    def receive(self, data: bytes, now: float, at: float, *, later: bool = False) -> list[Effect]:
        """Takes data of the stream. `now` is monotonic, `at` is seconds since 1970."""
        return self.take(self.split(data), now, at, later=later)

    def split(self, data: bytes) -> list[bytes]:
        """The envelopes that are complete with this data of the stream; pass them to `take`."""
        try:
            return [] if self.closed or self._is_doomed else self._reader.feed(data)
        except FrameTooBig as error:
            self._is_doomed = True
            self._foreign = describe_foreign_protocol(data) if self._key is None else ""
            return error.frames

    def process_backlog(self, now: float, at: float) -> list[Effect]:
        """Processes the next step of the backlog. A closed or waiting session makes an empty step."""
        self.step_messages = self.step_bytes = 0
        return [] if self.closed or self.is_waiting else self._process_backlog_step(now, at)

    def take(self, envelopes: list[bytes], now: float, at: float, *, later: bool = False) -> list[Effect]:
        """Takes frames or datagrams. With `later` nothing is processed now, and the only effect is `MoreWaiting`."""
        if self.closed or not (envelopes or (self._is_doomed and not self.has_backlog)):
            return []
        if self.awaits_challenge_reply:
            return self._find_challenge_response(envelopes)
        if self.is_waiting:
            return self._buffer_envelopes(envelopes)
        if self._backlog:
            self._backlog += envelopes
        else:
            self._backlog = envelopes
        return [MoreWaiting()] if later and self._backlog else self._process_backlog_step(now, at)

    def _buffer_envelopes(self, envelopes: list[bytes]) -> list[Effect]:
        """Keeps messages until the driver has answered. Ends the connection when they are too many."""
        queued = self._queued_bytes + sum(map(len, envelopes)) + 64 * len(envelopes)
        if queued > (MAX_WAITING_BYTES if self.agent is not None else MAX_UNKNOWN_BYTES):
            if self._rules.is_udp:
                return [DatagramsRefused(len(envelopes))]
            text = f"Peer {self._source} sends too much data before it is admitted."
            return self._end(ChannelLogLine(logging.WARNING, text))
        self._queued_bytes = queued
        self._backlog += envelopes
        return []

    def _process_backlog_step(self, now: float, at: float) -> list[Effect]:
        """Processes one step of the backlog."""
        effects: list[Effect] = []
        backlog, place = self._backlog, self._first
        last = min(len(backlog), place + MAX_STEP_MESSAGES)
        self.step_messages = self.step_bytes = 0
        while (
            place < last
            and self._waiting is _Waiting.NOTHING
            and self.step_bytes < MAX_STEP_BYTES
            and not self.closed
        ):
            self._first = place = place + 1
            self.step_messages += 1
            effects += self._read_envelope(backlog[place - 1], now, at)
        effects += self.messages.take_events()
        if self.closed or place >= len(backlog):
            self._backlog, self._first, self._queued_bytes = [], 0, 0
        elif self.is_waiting:
            rest, self._backlog, self._first, self._queued_bytes = backlog[place:], [], 0, 0
            effects += self._buffer_envelopes(rest)
        else:
            effects.append(MoreWaiting())
        if self._is_doomed and not (self.closed or self.has_backlog or self.is_waiting):
            text = f"Too big message size from socket [{self._number}]."
            if self._foreign:
                text += f" It came from {self._source}. {self._foreign}"
            effects += self._end(ChannelLogLine(logging.WARNING, text))
        return effects

    # -- answers of the driver ----------------------------------------------------------------------------------

    def known(
        self, agent: Agent | None, now: float, at: float, counters: Counters | None = None
    ) -> list[Effect]:
        """The answer to `FindAgent`, with the agent's last counters where they are checked."""
        assert self._waiting is _Waiting.KNOWN and self._held is not None
        envelope, _ = self._held
        self._waiting, self._held = _Waiting.NOTHING, None
        self.counters = counters
        if agent is None:
            effects = self._end(refusals.describe_unknown_agent(envelope, self._source))
        else:
            effects = self._read_agent_envelope(agent, envelope, now, at)
        return effects + self._process_backlog_step(now, at)

    def lookup_failed(self, reason: str, now: float, at: float) -> list[Effect]:
        """The other answer to `FindAgent`: the agent may exist, but this node cannot tell."""
        assert self._waiting is _Waiting.KNOWN and self._held is not None
        envelope, _ = self._held
        self._waiting, self._held = _Waiting.NOTHING, None
        return self._end(refusals.not_looked_up(envelope, self._source, reason)) + self._process_backlog_step(
            now, at
        )

    def challenge(self, counter: str) -> list[Effect]:
        """The answer to `ChallengeAgent`: sends a request with this number, which a recording cannot answer."""
        assert self._waiting is _Waiting.PROVEN and self._held is not None
        _, opened = self._held
        assert opened is not None
        self._challenge = counter
        return presence.make_challenge(counter, opened.message)

    def _find_challenge_response(self, envelopes: list[bytes]) -> list[Effect]:
        """Finds the answer to the challenge. All other messages wait until then."""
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
                    *presence.make_acknowledgment(self._challenge, body, is_udp=self._rules.is_udp),
                    Bind(self.agent),
                ]
        return self._buffer_envelopes(envelopes)

    def bound(self, ok: bool, now: float, at: float, holder: str = ELSEWHERE) -> list[Effect]:
        """The answer to `Bind`. When it is refused, `holder` names the source of the agent's other connection."""
        assert self._waiting is _Waiting.BOUND and self._held is not None and self.agent is not None
        _, opened = self._held
        self._waiting, self._held = _Waiting.NOTHING, None
        if not ok:
            return self._refuse_duplicate_connection(self.agent, holder)
        self.is_bound = True
        self._prefix = b"!" + self.agent.id.encode() + b"!"
        assert opened is not None
        return self._read_message(self.agent, opened, at) + self._process_backlog_step(now, at)

    def greeted(self, ok: bool, now: float, at: float) -> list[Effect]:
        """The answer to `AdmitAgent`."""
        assert self._waiting is _Waiting.GREETED and self.agent is not None
        greeting = self.messages.greeting(self.agent)
        self._waiting = _Waiting.NOTHING
        if not ok:
            return self._refuse_duplicate_connection(self.agent, ELSEWHERE)
        self.is_greeted = True
        return [greeting, *self._process_backlog_step(now, at)]

    def refuse_binding(self, why: str) -> list[Effect]:
        """The other answer to `Bind`: tells the agent the reason, so that it connects to another node."""
        assert self._waiting is _Waiting.BOUND and self.agent is not None
        self._waiting, self._held = _Waiting.NOTHING, None
        text = f"Agent '{self.agent.name}' ({self.agent.id}) is sent to another node: {why}."
        return [SendMessage(control.encode_err(why)), *self._refuse(ChannelLogLine(logging.INFO, text))]

    def _refuse(self, line: ChannelLogLine) -> list[Effect]:
        """Ends as `_end` does, and drops the messages that wait."""
        count = self._drop_backlog()
        return (
            [*self._end(line), DatagramsRefused(count)] if count and self._rules.is_udp else self._end(line)
        )

    def _drop_backlog(self) -> int:
        count = len(self._backlog) - self._first
        self._backlog, self._first, self._queued_bytes = [], 0, 0
        return count

    def abandon(self) -> int:
        """Closes the session, and returns the number of messages that it has not processed."""
        count = 0 if self.closed else self._drop_backlog() + (self._held is not None)
        self.closed = True
        return count

    def is_hello(self, envelope: bytes) -> bool:
        """True when the envelope is a hello of this session's agent. The session does not change."""
        if self._key is None:
            return False
        try:
            kind = agent_message.classify_envelope(envelope)
            if isinstance(kind, ClearPing):
                return False
            message = agent_message.open_envelope(kind.rest, self._key).message
        except OpenFailure:
            return False
        return message.startswith(control.PREFIX) and isinstance(
            control.decode_from_agent(message), control.Startup
        )

    def _refuse_duplicate_connection(self, agent: Agent, holder: str) -> list[Effect]:
        """Refuses a second connection of the agent."""
        effects = self._refuse(refusals.key_in_use(agent, self._source, holder))
        if self._rules.is_udp and self.is_bound:
            effects.append(ReleasedElsewhere(agent))
        self.is_bound = self.is_greeted = False
        return effects

    # -- envelopes and messages ---------------------------------------------------------------------------------

    def _read_envelope(self, envelope: bytes, now: float, at: float) -> list[Effect]:
        prefix = self._prefix
        if self.is_bound and envelope.startswith(prefix) and len(envelope) > len(prefix):
            assert self.agent is not None
            return self._decrypt_and_read(self.agent, envelope[len(prefix) :], now, at)
        try:
            classified = agent_message.classify_envelope(envelope)
        except OpenFailure:
            return self._end(refusals.describe_malformed("(unknown)", self._source))
        if isinstance(classified, ClearPing):
            if self._was_probed or not node_probe.is_probe(envelope):
                return [SendClear(agent_message.PONG)]
            self._was_probed = True
            return [AnswerProbe(envelope)]
        agent = self.agent
        if agent is not None and (not isinstance(classified, ById) or classified.id == agent.id):
            return self._read_agent_envelope(agent, envelope, now, at)
        if agent is not None:
            return self._end(
                ChannelLogLine(logging.WARNING, f"Connection of agent '{agent.id}' spoke for another agent.")
            )
        self._waiting, self._held = _Waiting.KNOWN, (envelope, None)
        return [
            FindAgent(identity=classified.id)
            if isinstance(classified, ById)
            else FindAgent(address=self._source)
        ]

    def _read_agent_envelope(self, agent: Agent, envelope: bytes, now: float, at: float) -> list[Effect]:
        classified = agent_message.classify_envelope(envelope)
        assert not isinstance(classified, ClearPing)
        if not allows_source(agent.ip, self._source):
            return self._end(refusals.describe_wrong_address(agent, self._source))
        if not classified.rest:
            return self._end(ChannelLogLine(logging.WARNING, "Received message is empty"))
        return self._decrypt_and_read(agent, classified.rest, now, at)

    def _decrypt_and_read(self, agent: Agent, sealed: bytes, now: float, at: float) -> list[Effect]:
        """Decrypts a message, checks its counters, and reads it once the agent is bound."""
        if self._key is None or self.agent is not agent:
            self._key = agent_message.derive_channel_key(agent.entry)
        try:
            opened = agent_message.open_envelope(sealed, self._key)
        except OpenFailure as failure:
            refusal = refusals.describe_decryption_failure(agent, self._source, sealed, failure)
            return self._end(refusal, is_undecrypted=True)
        verdict = counters.check_counters(self.counters, opened.counters)
        if self._rules.verify_counters and verdict is not CounterVerdict.ACCEPT:
            lines = refusals.describe_old_counters(agent, self._source, opened, self.counters, verdict)
            return self._end(*lines, is_undecrypted=True)
        self.step_bytes += max(len(sealed), len(opened.message))
        self.counters = opened.counters
        self.agent = agent
        self.method = opened.method
        self.last_valid_at = now
        if self.is_bound:
            return self._read_message(agent, opened, at)
        self._held = (b"!%b!%b" % (agent.id.encode(), sealed), opened)
        if verdict is not CounterVerdict.ACCEPT and self._rules.asks_on_old_counters:
            self._waiting = _Waiting.PROVEN
            return [refusals.describe_replay(agent, self._source), ChallengeAgent()]
        self._waiting = _Waiting.BOUND
        return [Bind(agent)]

    def _read_message(self, agent: Agent, opened: OpenedMessage, at: float) -> list[Effect]:
        effects = self.messages.read(agent, opened.message, at, is_greeted=self.is_greeted)
        if effects:
            match effects[-1]:
                case AdmitAgent():
                    self._waiting = _Waiting.GREETED
                case AgentEnded() if self._rules.is_udp:
                    self.is_bound = self.is_greeted = False
                case Answered(counter=counter, body=body) if counter == self._challenge:
                    effects[-1:] = presence.make_acknowledgment(counter, body, is_udp=self._rules.is_udp)
        return effects

    def _end(self, *lines: ChannelLogLine, is_undecrypted: bool = False) -> list[Effect]:
        """Delivers the events so far, logs the reason, and closes the connection. A UDP session only drops
        the present datagram."""
        effects = [*self.messages.take_events(), *lines]
        if self._rules.is_udp:
            return [*effects, DatagramsRefused(1)]
        if is_undecrypted:
            line = f"Decrypt the message fail, socket {self._number}"
            effects.append(ChannelLogLine(logging.WARNING, line))
        self.closed = True
        return [*effects, Close()]
