"""Questions about registered agents, and orders to connected ones. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta, Struct, field

from garrison.core.errors import Refused
from garrison.core.rpc import Acknowledged, Document, PlainNames, Request, Via, rpc, text_limit
from garrison.ingest.ports import AgentTraffic

REQUEST_WITHIN_S = 70.0
"""Time for an agent's answer that another node passes on."""

MAX_ORDERED_AGENTS = 100_000
"""Agents of one order."""

MAX_IN_A_CALL = 500
"""Agents of one order between nodes."""


AgentId = Annotated[str, text_limit(8)]
"""An id as a person typed it; `normalize_agent_id` returns its usual form."""
Seconds = Annotated[int, Meta(ge=0, le=10**9)]


def normalize_agent_id(text: str) -> str:
    """Return the id with at least three digits; `Refused` with the stock tools' text when it is no number."""
    if not (text.isascii() and text.isdigit()):
        raise Refused(f"invalid literal for int() with base 10: '{text}'")
    return text.zfill(3)


class ListedAgent(Struct, frozen=True):
    """One row of the agent list."""

    id: str
    name: str
    ip: str
    status: str
    version: str | None
    node: str | None


@rpc("agents", Via.SOCKET)
class ListAgents(Request[Sequence[ListedAgent]], frozen=True):
    """Return the agents on one of `nodes` with one of `statuses`; an empty list does not filter."""

    nodes: PlainNames = ()
    statuses: PlainNames = ()


class AgentDetails(ListedAgent, frozen=True):
    """All known details of one agent. `last_keep_alive` is seconds since 1970."""

    os: str | None = None
    config_sum: str | None = None
    merged_sum: str | None = None
    last_keep_alive: int | None = None
    groups: Sequence[str] = ()
    synced: bool = True


@rpc("agent", Via.SOCKET)
class ShowAgent(Request[AgentDetails], frozen=True):
    """Return one agent, or the manager as agent 000."""

    id: AgentId


class KeyLine(Struct, frozen=True):
    """A line of `client.keys`."""

    line: str


@rpc("agent_line", Via.SOCKET)
class ShowKeyLine(Request[KeyLine], frozen=True):
    """Return the agent's key."""

    id: AgentId


class ReplaceAfter(Struct, frozen=True):
    """The times after which a new agent may replace an old one; None stands for the configured time."""

    disconnected_time_s: Seconds | None = None
    after_registration_time_s: Seconds | None = None


class AddedAgent(Struct, frozen=True):
    """The id and the key of a new agent."""

    id: str
    key: str


@rpc("add_agent", Via.SOCKET)
class AddAgent(Request[AddedAgent], frozen=True):
    """Register an agent. Without `force` it replaces no other agent."""

    name: Annotated[str, text_limit(256)]
    ip: Annotated[str, text_limit(80)] = "any"
    id: AgentId | None = None
    key: Annotated[str, text_limit(128)] | None = None
    force: ReplaceAfter | None = None


@rpc("remove_agent", Via.SOCKET)
class RemoveAgent(Request[Acknowledged], frozen=True):
    """Remove an agent; with `purge` also its entry in `client.keys`."""

    id: AgentId
    purge: bool = False


class OrderOutcome(Struct, frozen=True):
    """The ids of the agents that an order reached, and of those that it missed."""

    reached: Sequence[str]
    missed: Sequence[str]


class OrderToAgents(Request[OrderOutcome], kw_only=True, frozen=True):
    """An order without an answer of the agent. `id` is one agent or `all`; `ids` replaces it with many agents."""

    id: AgentId = ""
    ids: Annotated[Sequence[AgentId], Meta(max_length=MAX_ORDERED_AGENTS)] | None = None


@rpc("restart_agent", Via.SOCKET)
class RestartAgents(OrderToAgents, frozen=True):
    """Restart agents."""


@rpc("scan_agent", Via.SOCKET)
class ScanAgents(OrderToAgents, frozen=True):
    """Start a file integrity scan on agents."""


@rpc("reconnect_agent", Via.SOCKET)
class ReconnectAgents(OrderToAgents, frozen=True):
    """Make agents connect anew."""


@rpc("respond", Via.SOCKET)
class BlockAddress(OrderToAgents, frozen=True):
    """Run a configured active response against an IP address."""

    response: Annotated[str, text_limit(128)]
    ip: Annotated[str, text_limit(80)]


@rpc("order_response", Via.SOCKET)
class OrderResponse(OrderToAgents, frozen=True):
    """Run a response of `ar.conf`, or a script as `!name`, with the caller's arguments and alert."""

    response: Annotated[str, text_limit(255)]
    arguments: Sequence[str] = ()
    alert: Document = field(default_factory=dict)


class ListedResponse(Struct, frozen=True):
    """One line of `ar.conf`."""

    name: str
    command: str


@rpc("responses", Via.SOCKET)
class ListResponses(Request[Sequence[ListedResponse]], frozen=True):
    """Return the configured active responses."""


class RelayedReply(Struct, frozen=True):
    """An agent's answer to a request, unchanged."""

    answer: str


@rpc("request_agent", Via.SOCKET)
class AskAgent(Request[RelayedReply], frozen=True):
    """Send a request to the module `target` of an agent on any node."""

    id: AgentId
    target: Annotated[str, text_limit(64)]
    payload: Annotated[str, text_limit(60_000)]


@rpc("send_request", Via.CALL, REQUEST_WITHIN_S)
class AskOwnAgent(AskAgent, frozen=True):
    """Send the request to an agent that is connected to the asked node."""


@rpc("agent_traffic", Via.SOCKET)
class ShowAgentTraffic(Request[AgentTraffic], frozen=True):
    """Return the numbers of messages on the present connection of an agent, on any node."""

    id: AgentId


@rpc("own_agent_traffic", Via.CALL)
class ShowOwnAgentTraffic(ShowAgentTraffic, frozen=True):
    """Return the same for an agent that is connected to the asked node."""


class SentToAgents(Struct, frozen=True):
    """The ids of the agents that a message was sent to."""

    sent: Sequence[str]


@rpc("send_controls", Via.CALL)
class SendToOwnAgents(Request[SentToAgents], frozen=True):
    """Send a control message, as Latin-1 text, to agents that are connected to the asked node."""

    ids: Annotated[Sequence[AgentId], Meta(max_length=MAX_IN_A_CALL)]
    message: Annotated[str, text_limit(60_000)]


class ReleaseOutcome(Struct, frozen=True):
    """`free` is True when the agent has no fresh connection to the asked node."""

    free: bool


@rpc("release", Via.CALL)
class ReleaseAgent(Request[ReleaseOutcome], frozen=True):
    """Return whether another node may take the agent."""

    id: AgentId
