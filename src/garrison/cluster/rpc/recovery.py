"""Questions for backups, imports, and the recovery of an engine that lost its data. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct

from garrison.cluster.recovery.plan import PushedCopy, Snapshot
from garrison.core.errors import Diagnostic
from garrison.core.rpc import Acknowledged, Request, SignedRequest, Via, rpc

WRITTEN_WITHIN_S = 300.0
"""Time to write the data back; 100,000 agents take about a minute."""


class RegistryExport(Struct, frozen=True):
    """`client.keys`, and the groups of every agent by id."""

    cluster: str
    node: str
    client_keys: str
    groups: Mapping[str, Sequence[str]]


@rpc("export_registry", Via.SOCKET)
class ExportRegistry(Request[RegistryExport], frozen=True):
    """Return all agents as of one moment."""


class ImportOutcome(Struct, frozen=True):
    """The numbers of agents, and the first of `fault_count` faults."""

    added: int
    present: int
    regrouped: int
    faults: Sequence[Diagnostic]
    fault_count: int


@rpc("take_over", Via.SOCKET)
class ImportAgents(Request[ImportOutcome], frozen=True):
    """Import the agents in `queue/takeover`, and remove that folder. With `is_tried`, only return the plan."""

    is_tried: bool = False


class UsersExport(Struct, frozen=True):
    """The API's users, roles, policies and rules as one JSON text; empty when the cluster has none."""

    document: str


@rpc("export_users", Via.SOCKET)
class ExportUsers(Request[UsersExport], frozen=True):
    """Return the API's users, without the key of the tokens."""


class ImportedUsers(Struct, frozen=True):
    """The numbers of imported users and roles; both are 0 when nothing was imported."""

    users: int = 0
    roles: int = 0
    kept: Sequence[str] = ()
    """Built-in users that were changed in this cluster, and that stay as they are."""
    differences: Sequence[str] = ()
    """The cluster has users of its own, and these items differ."""


@rpc("import_users", Via.SOCKET)
class ImportUsers(SignedRequest[ImportedUsers], frozen=True):
    """Import the users in `queue/restored-users.json`. `is_replacing` also replaces users that the cluster has."""

    is_tried: bool = False
    is_replacing: bool = False


class RestoredAgents(Struct, frozen=True):
    """The numbers of agents. `left` describes the first of `left_count` agents that were not restored."""

    restored: int
    present: int
    left: Sequence[str]
    left_count: int
    removed: int = 0
    """Agents that an older copy had brought back."""


class RestoredFiles(Struct, frozen=True):
    """The number of shared files."""

    restored: int


class RecoveryOutcome(Struct, kw_only=True, frozen=True):
    """The nodes' snapshots, and the node that each part came from; an empty name means that nothing was missing."""

    snapshots: Sequence[Snapshot]
    silent: Sequence[str]
    agents_from: str
    files_from: str
    users_from: str
    agents: RestoredAgents | None
    files: RestoredFiles | None
    pushed: int
    """The restored version of the pushed configuration."""
    late: Sequence[str]
    """The nodes that have not loaded the restored data yet."""


@rpc("recover", Via.SOCKET)
class RecoverCluster(SignedRequest[RecoveryOutcome], frozen=True):
    """Restore the engine's data, or nothing with `accept_loss`; every node then loads it. `is_tried` changes nothing."""

    is_tried: bool = False
    accept_loss: bool = False


@rpc("own_snapshot", Via.CALL)
class ShowOwnSnapshot(Request[Snapshot], frozen=True):
    """Describe the data on the asked node's disk."""


@rpc("own_pushed", Via.CALL)
class ShowOwnPushed(Request[PushedCopy], frozen=True):
    """Return the pushed configuration on the asked node's disk."""


@rpc("restore_agents", Via.CALL, WRITTEN_WITHIN_S)
class RestoreAgents(Request[RestoredAgents], frozen=True):
    """Write the asked node's agents to the engine."""

    is_tried: bool = False


@rpc("restore_files", Via.CALL, WRITTEN_WITHIN_S)
class RestoreFiles(Request[RestoredFiles], frozen=True):
    """Write the asked node's shared files to the engine."""

    is_tried: bool = False


@rpc("restore_users", Via.CALL, WRITTEN_WITHIN_S)
class RestoreUsers(Request[Acknowledged], frozen=True):
    """Write the asked node's users of the API to the engine."""


@rpc("give_up_users", Via.CALL, WRITTEN_WITHIN_S)
class GiveUpUsers(Request[Acknowledged], frozen=True):
    """Replace the asked node's users of the API with those of the engine."""


@rpc("accept_removals", Via.CALL, WRITTEN_WITHIN_S)
class AcceptRemovals(Request[Acknowledged], frozen=True):
    """Let the master accept the removal of shared files that it held back."""
