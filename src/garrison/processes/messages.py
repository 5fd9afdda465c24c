"""The messages between the processes of one node. Pure.

Each frame of a stream (see `core.frames`) contains one message in msgpack: an array whose first member names the type.
`AskChild` and its answer have the same number. Decoding is strict: undeclared types and members are refused.

    hub ──▶ child    BeginAcceptor or BeginAnalyzer, then orders, questions and answers
    child ──▶ hub    Opened or ChildFailed, figures, reports, questions and answers
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Any

import msgspec
from msgspec import Meta, Struct

from garrison.alerts.response import ResponseOrder as ResponseOrder
from garrison.config.model import EpsLimit, InternalOptions, ManagerConfig, RemoteConfig
from garrison.core.errors import PeerError
from garrison.core.tally import AlertCounts
from garrison.history.search.live import AlertBatch
from garrison.ingest.ports import AgentTraffic, IntakeReport
from garrison.registry.model import Agent
from garrison.wire.counters import Counters
from garrison.wire.keepalive import Keepalive

MAX_UNCHANGED = 500
"""Agents in one message."""

Id = Annotated[str, Meta(min_length=1, max_length=8)]
Text = Annotated[str, Meta(max_length=4096)]
Count = Annotated[int, Meta(ge=0)]


class Message(Struct, frozen=True, array_like=True, forbid_unknown_fields=True, tag=True):
    """A message between two processes."""


# -- questions of acceptors, and the hub's answers


class LookUpAgent(Message, frozen=True):
    """Find the agent with this id or registered address. Answer: `LookedUpAgent`."""

    identity: Text | None
    address: Text | None


class LookedUpAgent(Message, frozen=True):
    """The agent or None, its last counters, and the checksum of its groups' bundle."""

    agent: Agent | None
    pair: Counters | None
    bundle_md5: Text | None


class Claim(Message, frozen=True):
    """Let this process serve the agent. Answer: `Claimed`."""

    identity: Id


class Claimed(Message, frozen=True):
    """The result of `AgentClaims.claim`."""

    why_not: Text | None


class MayTake(Message, frozen=True):
    """Ask whether the agent may connect here. Answer: False while another node has a fresh connection of it."""

    identity: Id


class AskProbeAnswer(Message, frozen=True):
    """Ask for the node's answer to a probe, because only the hub has the cluster's key. Answer: bytes."""

    probe: bytes


class PingHub(Message, frozen=True):
    """Ask whether the hub still works. Answer: True."""


class AssignDefaultGroup(Message, frozen=True):
    """Put the agent into `default` unless it has a group. Answer: True."""

    identity: Id


class ReadBundle(Message, frozen=True):
    """Read a part of the groups' bundle from `offset` on. Answer: bytes, or None when the bundle has changed."""

    groups: tuple[Text, ...]
    md5: Text
    offset: Count


# -- questions of the hub to acceptors


class Release(Message, frozen=True):
    """Release the agent for another process or node. Answer: as of `AgentHandover.release`."""

    identity: Id


class SendControl(Message, frozen=True):
    """Send a control message to the agent. Answer: True when it was sent."""

    identity: Id
    message: bytes


class RequestFromAgent(Message, frozen=True):
    """Send a request to the agent. Answer: the agent's answer as bytes."""

    identity: Id
    target: Text
    payload: bytes | None


class ReadLastCounters(Message, frozen=True):
    """Read the agent's last counters. Answer: `LastCounters`."""

    identity: Id


class LastCounters(Message, frozen=True):
    """The agent's last counters; None when there are none."""

    pair: Counters | None


class ReadTraffic(Message, frozen=True):
    """Read the numbers of the agent's messages. Answer: `CountedTraffic`."""

    identity: Id


class CountedTraffic(Message, frozen=True):
    """The result of `AgentServer.traffic`."""

    traffic: AgentTraffic | None


# -- reports of acceptors


class AgentStarted(Message, frozen=True):
    """An agent connected."""

    identity: Id
    session: Text
    version: Text | None


class HelloRefused(Message, frozen=True):
    """An agent was refused because of its version."""

    identity: Id
    code: int


class AgentKeepalive(Message, frozen=True):
    """An agent sent a new keepalive."""

    identity: Id
    session: Text
    keepalive: Keepalive
    synced: bool


class UnchangedAgents(Message, frozen=True):
    """Agents that repeated their last keepalive: (id, session)."""

    rows: Annotated[tuple[tuple[Id, Text], ...], Meta(max_length=MAX_UNCHANGED)]


class AgentStopped(Message, frozen=True):
    """An agent stopped."""

    identity: Id
    session: Text


class AgentLost(Message, frozen=True):
    """The connection of a running agent ended."""

    identity: Id
    session: Text


class AgentSentAway(Message, frozen=True):
    """The connection of an agent that was asked to move ended."""

    identity: Id
    session: Text


class AgentLeft(Message, frozen=True):
    """The agent has no connection in this process now. `offered` counts the events sent since the start."""

    identity: Id
    pair: Counters | None
    offered: Count
    departing: Count


class ChildReady(Message, frozen=True):
    """The process is ready, or its ports are closed."""

    is_open: bool


class ChildFailed(Message, frozen=True):
    """The child cannot work with its configuration. `reason` is for the operator."""

    reason: Text


class AcceptorFigures(Message, frozen=True):
    """The state of an acceptor. `delayed`, `offered` and `dropped` count since its start."""

    max_agents: Count
    waiting: Count
    delayed: Count
    departing: Count
    offered: Count
    dropped: Count
    report: IntakeReport = IntakeReport()


# -- orders for acceptors


class BeginAcceptor(Message, frozen=True):
    """The first message to an acceptor. Acceptors are numbered from 0."""

    number: Annotated[int, Meta(ge=0, le=63)]
    name: Text
    home: Text
    remote: RemoteConfig
    options: InternalOptions
    shut: tuple[Text, ...]
    """The reasons why no new agents are taken. The reasons in `handed_over` also hand over connected agents."""
    handed_over: tuple[Text, ...]
    eps: EpsLimit = EpsLimit()
    acceptors: Count = 1
    """Each acceptor has an equal share of the limit `eps`."""


class HandOver(Message, frozen=True):
    """Call `AgentServer.hand_over`."""

    reason: Text


class RefuseNewAgents(Message, frozen=True):
    """Call `AgentServer.refuse_new_agents`."""

    reason: Text


class TakeAgents(Message, frozen=True):
    """Call `AgentServer.take_agents`."""

    reason: Text


class MoveAgents(Message, frozen=True):
    """Call `AgentServer.move`."""

    identity: Id
    refused_for_s: float


class AgentChanged(Message, frozen=True):
    """The agent has a new record in the registry."""

    agent: Agent


class RepeatKeepalive(Message, frozen=True):
    """Report the agent's next keepalive as a whole."""

    identity: Id


class ServedElsewhere(Message, frozen=True):
    """Call `AgentServer.served_elsewhere`."""

    identity: Id
    node: Text


class BundleChanged(Message, frozen=True):
    """The groups' bundle has this checksum now; None when there is no bundle."""

    groups: tuple[Text, ...]
    md5: Text | None


class EndChild(Message, frozen=True):
    """Finish the work in progress and end."""


# -- the analyzer


class BeginAnalyzer(Message, frozen=True):
    """The first message to an analyzer."""

    home: Text
    host_name: Text
    config: ManagerConfig


class Reload(Message, frozen=True):
    """Load the ruleset again with this configuration. Answer: `Reloaded`."""

    config: ManagerConfig


class Reloaded(Message, frozen=True):
    """The result of `Reload`: False when the ruleset is broken."""

    ok: bool


class AgentDescription(Message, frozen=True):
    """The facts about an agent that its alerts contain."""

    identity: Id
    address: str | None
    labels: str | None


class AgentRemoved(Message, frozen=True):
    """The agent was removed."""

    identity: Id


class ResponseOrdered(Message, frozen=True):
    """Carry out this active response, which a rule ordered."""

    order: ResponseOrder


class RequestResults(Message, frozen=True):
    """Ask the agent for all results of a policy of its configuration assessment."""

    agent: Id
    policy: Annotated[str, Meta(max_length=128)]
    is_first: bool


class AnalyzerFigures(Message, frozen=True):
    """The state of the analyzer. It counts since its start. `written` counts the events whose results are in files."""

    received: Count
    written: Count
    alerts: Count
    counts: AlertCounts
    failed: Count
    unfinished: Count
    rules: Count
    pending_bytes: Count
    forgotten: dict[str, int]
    is_judging: bool
    has_room: bool
    is_healthy: bool
    reason: str
    fault: str
    faults: tuple[str, ...]
    dropped_responses: Count = 0
    problems: tuple[str, ...] = ()


class WatchAlerts(Message, frozen=True):
    """Copy alerts of at least this level to the hub from now on; None stops."""

    min_level: Annotated[int, Meta(ge=0, le=99)] | None


class Alerts(Message, frozen=True):
    """Copies of written alerts."""

    batch: AlertBatch


class TakeAllEvents(Message, frozen=True):
    """The node ends: accept all events in progress, also when the outputs are full."""


class EventsWritten(Message, frozen=True):
    """The first `count` events of the process's stream are analyzed, and their records are in files."""

    count: Count


# -- the streams

Request = (
    LookUpAgent
    | Claim
    | MayTake
    | AskProbeAnswer
    | PingHub
    | AssignDefaultGroup
    | ReadBundle
    | Release
    | SendControl
    | RequestFromAgent
    | ReadLastCounters
    | ReadTraffic
    | Reload
)
Value = LookedUpAgent | Claimed | LastCounters | CountedTraffic | Reloaded | bool | bytes | None


class AskChild(Message, frozen=True):
    """A question. `ChildAnswer` or `NoAnswer` with the same number follows."""

    number: Count
    question: Request


class ChildAnswer(Message, frozen=True):
    """The answer to a question."""

    number: Count
    value: Value


class NoAnswer(Message, frozen=True):
    """The question cannot be answered. `reason` is for the log."""

    number: Count
    reason: Text


Exchange = AskChild | ChildAnswer | NoAnswer
Report = AgentStarted | HelloRefused | AgentKeepalive | AgentStopped | AgentLost | AgentSentAway
ToAcceptor = (
    Exchange
    | BeginAcceptor
    | EventsWritten
    | HandOver
    | RefuseNewAgents
    | TakeAgents
    | MoveAgents
    | AgentChanged
    | RepeatKeepalive
    | ServedElsewhere
    | BundleChanged
    | EndChild
)
FromAcceptor = Exchange | Report | UnchangedAgents | AgentLeft | ChildReady | ChildFailed | AcceptorFigures
ToAnalyzer = (
    Exchange | BeginAnalyzer | AgentDescription | AgentRemoved | WatchAlerts | TakeAllEvents | EndChild
)
FromAnalyzer = (
    Exchange
    | ChildReady
    | ChildFailed
    | AnalyzerFigures
    | Alerts
    | ResponseOrdered
    | RequestResults
    | EventsWritten
)

_encode = msgspec.msgpack.Encoder().encode
_DECODERS = {
    union: msgspec.msgpack.Decoder(union).decode
    for union in (ToAcceptor, FromAcceptor, ToAnalyzer, FromAnalyzer)
}


def encode_message(message: Message) -> bytes:
    """Encodes a message as the content of a frame."""
    return _encode(message)


def message_decoder(union: Any) -> Callable[[bytes], Any]:
    """Returns a function that decodes messages of one of the unions above; it raises `PeerError` for other data."""
    decode = _DECODERS[union]

    def decoded(content: bytes) -> Any:
        try:
            return decode(content)
        except (msgspec.MsgspecError, RecursionError, ValueError) as error:
            raise PeerError(f"not a message between processes: {error}") from error

    return decoded
