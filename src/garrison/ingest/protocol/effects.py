"""The effects of a session, which its driver carries out in order. Pure values.

FindAgent  Bind  AdmitAgent        questions: the session waits for `known`, `bound` or `greeted`
ChallengeAgent                     the session waits for `challenge`, then for the agent's answer
MoreWaiting                        messages are left: the driver calls `process_backlog` later
SendMessage  SendClear  Close      the connection
All others                         the content of a message
"""

from __future__ import annotations

from dataclasses import dataclass

from garrison.ingest.ports import AgentEvent
from garrison.registry.model import Agent
from garrison.wire.keepalive import Keepalive


@dataclass(frozen=True, slots=True)
class FindAgent:
    """Find the agent with this id or this registered address, and answer with `known`."""

    identity: str | None = None
    address: str | None = None


@dataclass(frozen=True, slots=True)
class ChallengeAgent:
    """The data may be a replay of the agent's traffic. Answer with `challenge` and a random number."""


@dataclass(frozen=True, slots=True)
class Bind:
    """The peer has the agent's key. Make this its one connection, and answer with `bound`."""

    agent: Agent


@dataclass(frozen=True, slots=True)
class AdmitAgent:
    """The agent wants to be served here. Answer with `greeted`.

    `is_hello` is false for a keepalive without a hello. Over UDP an agent does not notice that its node was restarted or
    replaced.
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
    """Send this without encryption."""

    data: bytes


@dataclass(frozen=True, slots=True)
class AnswerProbe:
    """Send this node's answer to a probe; see `wire.node_probe`."""

    probe: bytes


@dataclass(frozen=True, slots=True)
class KeepaliveReceived:
    """Answer and report a keepalive. A keepalive with the same text as the last one is the same object."""

    agent: Agent
    keepalive: Keepalive


@dataclass(frozen=True, slots=True)
class RefusedVersion:
    """A hello was refused because its version is too high (`code` 1) or missing (2)."""

    agent: Agent
    code: int


@dataclass(frozen=True, slots=True)
class AgentEnded:
    """The agent stops. Over TCP its connection stays in the table until it is closed. Over UDP its place is free now, and
    a later message asks for `Bind` again."""

    agent: Agent


@dataclass(frozen=True, slots=True)
class ReleasedElsewhere:
    """Another node serves this UDP agent. Free its place here, because there is no connection to close."""

    agent: Agent


@dataclass(frozen=True, slots=True)
class Answered:
    """The agent answered a request, or acknowledged it over UDP."""

    agent: Agent
    counter: str
    body: bytes


@dataclass(slots=True, init=False)
class Deliver:
    """Events, in the order in which they came."""

    events: tuple[AgentEvent, ...]

    def __init__(self, events: tuple[AgentEvent, ...]) -> None:
        self.events = events


@dataclass(frozen=True, slots=True)
class ChannelLogLine:
    """A line for the log. Text of the peer is escaped in it."""

    level: int
    text: str


@dataclass(frozen=True, slots=True)
class InvalidEvent(ChannelLogLine):
    """The line about a message that is neither a control message nor an event. It counts as a loss."""


@dataclass(frozen=True, slots=True)
class DatagramsRefused:
    """Count datagrams that the session has dropped."""

    count: int


@dataclass(frozen=True, slots=True)
class MoreWaiting:
    """Complete messages are left. Stop reading, let other peers have their turn, then call `process_backlog`."""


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
