"""Questions that move the master's role or agents between nodes. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from garrison.cluster.audit.changes import AuditEntry
from garrison.cluster.rpc.agents import AgentId
from garrison.cluster.status.lost_agents import StrandedAgents
from garrison.coordination.lease import LEASE_S
from garrison.coordination.terms import MasterTerm
from garrison.core.rpc import ANSWER_WITHIN_S, Name, Request, Via, rpc

MASTER_ANSWERS_WITHIN_S = 15.0
"""Time for the master to store a change."""

HAND_OVER_WITHIN_S = LEASE_S
"""Time for the next master to take over."""

MAX_MOVED = 500
"""Agents of one call."""

MAX_REFUSED_S = 3600
"""Longest time that a node may refuse a moved agent."""


@rpc("terms", Via.SOCKET)
class ListTerms(Request[Sequence[MasterTerm]], frozen=True):
    """Return the last terms of masters, the newest first."""


class MasterChange(Struct, frozen=True):
    """The former and the present master; they are equal when nothing changed."""

    former: Name
    master: Name


@rpc("step_down", Via.SOCKET)
class StepDown(Request[MasterChange], frozen=True):
    """Make the master hand over, and answer when another node is the master."""

    former: Name | None = field(default=None, name="from")
    """The master that shall hand over. A repeated call after a lost answer therefore changes nothing."""


@rpc("step_down", Via.CALL, HAND_OVER_WITHIN_S + ANSWER_WITHIN_S)
class HandOverLease(StepDown, frozen=True):
    """The same question to the master, after the asked node has named it."""


@rpc("promote", Via.MASTER, HAND_OVER_WITHIN_S + ANSWER_WITHIN_S)
class PromoteNode(Request[MasterChange], frozen=True):
    """Make a candidate the master. Nothing changes when it is the master already."""

    node: Name


class DrainOutcome(Struct, frozen=True):
    """`was_drained` is the state of the node before the command."""

    node: Name
    was_drained: bool


@rpc("drain", Via.MASTER, MASTER_ANSWERS_WITHIN_S)
class DrainNode(Request[DrainOutcome], frozen=True):
    """Close a node to new agents and move its own away; without `force` the other nodes must have room for them."""

    node: Name
    force: bool = False


class UndrainOutcome(DrainOutcome, frozen=True):
    """A node that is not live takes agents from its next start on."""

    is_live: bool


@rpc("undrain", Via.MASTER, MASTER_ANSWERS_WITHIN_S)
class UndrainNode(Request[UndrainOutcome], frozen=True):
    """Open a node to agents again."""

    node: Name


DrainPhase = Literal["open", "draining", "drained"]


class DrainProgress(Struct, kw_only=True, frozen=True):
    """The progress of a drain.

    `strayed` has some of the agents that were not seen on another node for two minutes. `stranded` has all agents without
    a node, also those under way, once the node is drained.
    """

    node: Name = ""
    state: DrainPhase
    agents: int
    moved: int
    under_way: int
    strayed: tuple[Annotated[str, Meta(pattern=r"\A[0-9]{1,8}\Z")], ...]
    strayed_count: int
    stranded: StrandedAgents = StrandedAgents()
    is_master: bool = False


@rpc("drain_progress", Via.SOCKET)
class ShowDrain(Request[DrainProgress], frozen=True):
    """Return the progress of a drain, as the drained node reports it."""

    node: Name


@rpc("drain_progress", Via.CALL)
class ShowOwnDrain(Request[DrainProgress], frozen=True):
    """Return the progress of the asked node's drain."""


class LoadShare(Struct, frozen=True):
    """The load of one node."""

    agents: int
    events_per_s: float
    load: float


class PlannedShare(LoadShare, frozen=True):
    """The load of the node `name`, and the number of agents that it gives away next."""

    name: str
    gives: int


class RebalancePreview(Struct, kw_only=True, frozen=True):
    """The plan for now. `why_not` says why no agent may move; `pinned` agents came back after a move."""

    balanced: bool
    tolerance_percent: int
    nodes: Sequence[PlannedShare]
    why_not: str | None
    automatic: bool
    pinned: int
    running: bool = False


@rpc("rebalance", Via.MASTER)
class Rebalance(Request[RebalancePreview], frozen=True):
    """Start to move agents until the nodes are within `tolerance` percent. With `dry_run`, only return the plan."""

    dry_run: bool = False
    tolerance: Annotated[int, Meta(ge=1, le=100)] | None = None


class RebalanceProgress(Struct, kw_only=True, frozen=True):
    """The progress of requested balancing; `outcome` says how the last request ended."""

    running: bool
    outcome: str
    moved: int
    under_way: int
    pinned: int
    master: str = ""


@rpc("rebalance_progress", Via.MASTER)
class ShowRebalance(Request[RebalanceProgress], frozen=True):
    """Return the progress of the balancing that was requested."""


class MovedAgents(Struct, frozen=True):
    """The ids of the agents that were connected and were asked to leave."""

    moved: Sequence[str]


@rpc("move_agents", Via.CALL)
class MoveOwnAgents(Request[MovedAgents], frozen=True):
    """Ask agents to leave the asked node, and refuse them for some time."""

    ids: Annotated[Sequence[AgentId], Meta(max_length=MAX_MOVED)]
    refused_for_s: Annotated[int, Meta(ge=0, le=MAX_REFUSED_S)] = 0


class ListedDrain(Struct, frozen=True):
    """A drain that began at `at`. `progress` is None when the node does not answer."""

    node: str
    at: float
    forced: bool
    progress: DrainProgress | None


class PlannedMove(Struct, rename={"node": "from"}, frozen=True):
    """The number of agents that a node should give away."""

    node: str
    count: int


class BalanceReport(Struct, kw_only=True, frozen=True):
    """The load of each node, and the planned moves. `is_on` is True for automatic balancing."""

    is_on: bool
    tolerance_percent: int
    is_balanced: bool
    why_not: str | None
    shares: Mapping[str, LoadShare]
    plan: Sequence[PlannedMove]
    progress: RebalanceProgress


class FailoverReport(Struct, frozen=True):
    """Terms, drains, balance and events. A missing part is None, and `unknown` has the reason."""

    at: float
    master: str | None
    terms: Sequence[MasterTerm] | None
    drains: Sequence[ListedDrain] | None
    balance: BalanceReport | None
    events: Sequence[AuditEntry] | None
    unknown: Mapping[str, str]


@rpc("failover", Via.SOCKET)
class ShowFailover(Request[FailoverReport], frozen=True):
    """Return everything about moving masters and agents, even while a node is down."""
