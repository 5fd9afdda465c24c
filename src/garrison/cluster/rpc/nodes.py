"""Questions about the asked node, and about the list of nodes. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated

from msgspec import Meta, Struct, field

from garrison.cluster.balance.proxy_conf import BalancedNode
from garrison.cluster.status.report import OutputStatus
from garrison.core.rpc import PlainNames, Request, Via, rpc

_IsoTime = Annotated[str, Meta(pattern=r"\A[ -~]{0,40}\Z")]


class NodeRole(Struct, frozen=True):
    """A node's name and present type, and the number of nodes that may become the master."""

    node: str
    type: str
    master_address: str
    candidates: int
    cluster_enabled: bool


@rpc("role", Via.SOCKET)
class ShowRole(Request[NodeRole], frozen=True):
    """Return the role of the asked node."""


class PartStatus(Struct, frozen=True):
    """A part of a node, under the name of its 4.x daemon."""

    name: str
    running: bool


class ProcessStatus(Struct, kw_only=True, frozen=True):
    """A child process of a node. `pid` is None while it is restarted."""

    name: str
    pid: int | None
    open: bool
    agents: int
    starts: int
    events: int
    dropped: int


class OwnStatus(Struct, kw_only=True, frozen=True):
    """A node's parts, its counters since the start, and its problems."""

    node: str
    version: str
    ready: bool
    awaits: Sequence[str]
    """The engine members that a new node waits for."""
    engine: str
    open: bool
    closed: Sequence[str]
    """The reasons why the node takes no agents."""
    parts: Sequence[PartStatus]
    problems: Sequence[str]
    alarms: Sequence[str]
    """The problems that are critical."""
    agents: int
    max_agents: int = field(name="most_agents")
    waiting: int
    delayed: int
    events: int
    alerts: int
    unjudged: int
    failed: int
    unfinished: int
    rules: int
    responses: Mapping[str, int]
    forgotten: Mapping[str, int]
    processes: Sequence[ProcessStatus]
    outputs: Sequence[OutputStatus] = ()
    notices: Sequence[str] = ()
    """Facts that an operator should know, and that are no problems."""
    refusal: str = ""
    """The reason why the node cannot join its cluster, with the remedy."""
    start_fault: str = ""
    """The refusal of a node that finds neither its own entry nor a master. It does not count as started."""
    lost: int
    host_drops: Mapping[str, int] = {}
    """Messages about hosts, answers to them, and alerts about vulnerabilities that were dropped, by reason."""
    dropped: Mapping[str, int] = {}
    """Things that the node dropped, cut or refused at a limit, by kind."""
    budget_waits: int = 0


@rpc("status", Via.SOCKET)
class ShowOwnStatus(Request[OwnStatus], frozen=True):
    """Return the status of the asked node."""


class ReloadOutcome(Struct, frozen=True):
    """The reloaded sections, those that need a restart, and the faults of the ruleset."""

    reloaded: Sequence[str]
    needs_restart: Sequence[str]
    faults: Sequence[str] = ()


@rpc("reload", Via.SOCKET)
class ReloadNode(Request[ReloadOutcome], frozen=True):
    """Apply the changed configuration."""


class ListedNode(Struct, frozen=True):
    """One row of the node list; `type` is the present role."""

    name: str
    type: str
    version: str
    address: str


@rpc("nodes", Via.SOCKET)
class ListNodes(Request[Sequence[ListedNode]], frozen=True):
    """Return all live nodes, or those with these names."""

    names: PlainNames = ()


@rpc("balanced_nodes", Via.SOCKET)
class ListBalancedNodes(Request[Sequence[BalancedNode]], frozen=True):
    """Return the nodes for a load balancer: workers first, nodes that are down last."""


class SyncPeriod(Struct, frozen=True):
    """One round over the shared files: its ISO times, and the numbers of updated, created and deleted files."""

    start: _IsoTime
    end: _IsoTime
    duration_s: float = 0.0
    shared: int = 0
    missing: int = 0
    extra: int = 0


class FileHealth(Struct, frozen=True):
    """A node's last check and last change of the shared files; None before the first one."""

    integrity_check: SyncPeriod | None = None
    integrity_sync: SyncPeriod | None = None


@rpc("own_health", Via.CALL)
class ShowFileHealth(Request[FileHealth], frozen=True):
    """Return the part of a node's health that only the node itself knows."""


class NodeHealth(ListedNode, frozen=True):
    """The health of one node."""

    active_agents: int
    last_keep_alive: str | None
    integrity_check: SyncPeriod | None
    integrity_sync: SyncPeriod | None


class HealthReport(Struct, frozen=True):
    """The cluster's name, and the health of its nodes."""

    cluster: str
    nodes: Sequence[NodeHealth]


@rpc("health", Via.SOCKET)
class ShowHealth(Request[HealthReport], frozen=True):
    """Return the health of all live nodes, or of `nodes`."""

    nodes: PlainNames = ()
