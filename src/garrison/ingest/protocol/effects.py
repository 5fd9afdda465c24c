"""The actions that an agent session returns, and that the I/O layer (its driver) performs in order. Pure values.

After `FindAgent`, `Bind` and `AdmitAgent`, the session waits for `on_lookup_result`, `on_bind_result` and
`on_admit_result` respectively. After `ChallengeAgent`, it waits for `start_challenge` and then for the agent's
response. After `MoreWaiting`, the driver calls `process_backlog` later. `SendMessage`, `SendClear` and `Close` operate
on the connection. All other effects report the content of a message.
"""

from __future__ import annotations

from dataclasses import dataclass

from garrison.analysis.native import Arrivals
from garrison.registry.model import Agent
from garrison.wire.keepalive import Keepalive


@dataclass(frozen=True, slots=True)
class FindAgent:
    """Look up the agent with this id or registered address, and pass the result to `ChannelSession.on_lookup_result`."""

    identity: str | None = None
    address: str | None = None


@dataclass(frozen=True, slots=True)
class ChallengeAgent:
    """An instruction to challenge the agent, because the received data may be a replay of recorded traffic.

    The I/O layer must call `ChannelSession.start_challenge` with a random number.
    """


@dataclass(frozen=True, slots=True)
class Bind:
    """An instruction to register this connection as the agent's only connection.

    The peer has proven that it holds the agent's key.

    Pass the result to `ChannelSession.on_bind_result`.
    """

    agent: Agent


@dataclass(frozen=True, slots=True)
class AdmitAgent:
    """Decide whether this node may serve the agent, and pass the result to `ChannelSession.on_admit_result`.

    `is_hello` is False if the agent sent a keepalive without a startup message (hello). That happens over UDP, where an
    agent does not notice that its node was restarted or replaced.
    """

    agent: Agent
    version: str | None
    is_hello: bool = True


@dataclass(frozen=True, slots=True)
class SendMessage:
    """Encrypt and send this message."""

    message: bytes


@dataclass(frozen=True, slots=True)
class SendClear:
    """Send this data to the peer without encryption."""

    data: bytes


@dataclass(frozen=True, slots=True)
class AnswerProbe:
    """Send this node's response to a probe that asks for the node's name (`wire.node_probe`)."""

    probe: bytes


@dataclass(frozen=True, slots=True)
class KeepaliveReceived:
    """Acknowledge and report an agent's keepalive.

    If the keepalive's text is unchanged, `keepalive` is the same object as last time.
    """

    agent: Agent
    keepalive: Keepalive


@dataclass(frozen=True, slots=True)
class RefusedVersion:
    """Reports that an agent's startup message was refused.

    `code` is 1 if the agent's version is too high, and 2 if the version is missing.
    """

    agent: Agent
    code: int


@dataclass(frozen=True, slots=True)
class AgentEnded:
    """The agent has announced its shutdown.

    A TCP connection stays in the connection table until it is closed. A UDP peer is removed now, and its next message
    causes a new `Bind`.
    """

    agent: Agent


@dataclass(frozen=True, slots=True)
class ReleasedElsewhere:
    """Another node serves this UDP agent.

    The I/O layer only removes the agent from the connection table, because UDP has no connection to close.
    """

    agent: Agent


@dataclass(frozen=True, slots=True)
class Answered:
    """The agent has responded to a request, or has acknowledged it over UDP."""

    agent: Agent
    counter: str
    body: bytes


@dataclass(frozen=True, slots=True)
class Deliver:
    """Pass these events to the event sink, in their order of arrival."""

    events: Arrivals


@dataclass(frozen=True, slots=True)
class ChannelLogLine:
    """Write this line to the node's log. Any text that came from the peer is already escaped."""

    level: int
    text: str


@dataclass(frozen=True, slots=True)
class InvalidEvent(ChannelLogLine):
    """A log line about a message that is neither a control message nor an event. The message counts as dropped."""


@dataclass(frozen=True, slots=True)
class DatagramsRefused:
    """Reports the number of UDP datagrams that the session has dropped."""

    count: int


@dataclass(frozen=True, slots=True)
class MoreWaiting:
    """More complete messages wait in the session. Stop reading, serve other peers first, then call `process_backlog`."""


@dataclass(frozen=True, slots=True)
class Close:
    """Close the connection."""


Effect = (
    FindAgent
    | ChallengeAgent
    | Bind
    | AdmitAgent
    | SendMessage
    | SendClear
    | AnswerProbe
    | KeepaliveReceived
    | RefusedVersion
    | AgentEnded
    | ReleasedElsewhere
    | Answered
    | Deliver
    | ChannelLogLine
    | DatagramsRefused
    | MoreWaiting
    | Close
)
