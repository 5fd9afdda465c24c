"""The protocols through which the API uses its node: the node implements them, tests replace them."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, TypeVar

from garrison.api.agents.index import AgentIndex
from garrison.api.http.settings import ApiSettings
from garrison.api.ruleset.items import RulesetFile
from garrison.api.ruleset.store import Kind
from garrison.api.security.accounts import Accounts
from garrison.cluster.audit.changes import Kind as Noted
from garrison.config.home import Home
from garrison.coordination.dispatcher import Gathered
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.clock import Clock
from garrison.core.errors import Diagnostic
from garrison.core.rpc import A, Request
from garrison.history.search.cluster_client import SearchPort
from garrison.history.search.live import ListenerBuffer
from garrison.hosts.reader import HostReader
from garrison.hosts.tables import HostTable
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus

T = TypeVar("T")


class AgentsPort(Protocol):
    """The agents, read from this node's memory."""

    def agent(self, identity: str) -> Agent | None:
        """The live agent with that id."""
        ...

    def record(self, identity: str) -> Agent | None:
        """The agent with that id, also a removed one that was not purged."""
        ...

    def snapshot(self) -> list[Agent]:
        """All agents, including those removed ones, in no order. Any thread may call it."""
        ...

    def index(self) -> AgentIndex:
        """An index of all live agents for listings. Call it in `ThreadPoolPort`, because it may take long; any thread may
        call it."""
        ...

    def status(self, identity: str) -> AgentStatus | None:
        """The agent's connection status; None when it never connected."""
        ...


class Groups(Protocol):
    """The groups and their files on this node."""

    def groups(self) -> list[str]:
        """The names of all groups, sorted."""
        ...

    def group_exists(self, name: str) -> bool:
        """True when the group has a folder on this node."""
        ...

    def contents_of(self, group: str) -> dict[str, bytes]:
        """File -> content, including the bundle (`merged.mg`) and `ar.conf`. Error 1710."""
        ...


class ClusterPort(Protocol):
    """The nodes of the cluster, queries to them, and commands that change them."""

    name: str
    host_name: str
    cluster_name: str
    is_cluster: bool

    def host_of(self, node: str) -> str:
        """The host name of a node; the node's own name when the host name is not known."""
        ...

    def nodes(self) -> Sequence[NodeInfo]:
        """The live nodes: the master first, then the workers in the order of joining. `type` is the present role."""
        ...

    def absent(self) -> Sequence[NodeInfo]:
        """The nodes that belong to the cluster but are down or unreachable."""
        ...

    async def ask(self, node: str, request: Request[A]) -> A:
        """Return the answer of `node`, which may be this one. Errors: `Refused`, `NodeUnavailable`,
        `CoordinationError`."""
        ...

    async def call_all(self, nodes: Sequence[str], request: Request[A]) -> Gathered[A]:
        """Ask several nodes at once."""
        ...

    async def do(self, request: Request[A], who: str, *, is_noted: bool = True) -> A:
        """Run a command of the tools, and record its change in the journal under `who`.

        A caller that repeats one order for many agents passes `is_noted=False` and records it once with `note`.
        """
        ...

    async def note(self, kind: Noted, about: str, who: str) -> None:
        """Record a change in the journal."""
        ...

    async def faults_with(self, path: str, content: bytes) -> Sequence[Diagnostic]:
        """The faults that the ruleset would have with this content of the file, in the file itself and elsewhere."""
        ...

    async def try_with(
        self, path: str, content: bytes, logs: Sequence[Mapping[str, Any]]
    ) -> tuple[Sequence[Diagnostic], Sequence[Mapping[str, Any]]]:
        """The same faults, and the log test's replies to `logs`. There are no replies when the ruleset does not load."""
        ...

    async def versions(self, path: str) -> Sequence[Mapping[str, Any]]:
        """The present and former versions of a shared file, newest first: digest, size, at, who, node, present.

        `Refused` 1006.
        """
        ...

    async def version(self, path: str, digest: str) -> bytes:
        """The content of one version of the file. `Refused` 1006."""
        ...

    async def change_file(
        self, path: str, content: bytes | None, who: str, wanted: Sequence[str] = ()
    ) -> None:
        """Write a shared file on the master, or delete it (None); it is checked first and then published to all
        nodes.

        `Refused` 412 when the present file does not match `wanted`: see `filesync.precondition`.
        """
        ...


class Ruleset(Protocol):
    """The files of rules, decoders and lists on this node."""

    async def files(self, kind: Kind) -> list[RulesetFile]:
        """All files of the kind."""
        ...

    async def items(self, kind: Kind) -> list[dict[str, Any]]:
        """The rules, decoders or lists in these files."""
        ...

    async def sigma_rules(self) -> list[dict[str, Any]]:
        """The rules in the sets of Sigma rules."""
        ...

    def folders(self, kind: Kind) -> list[str]:
        """The configured folders."""
        ...

    def folder_exists(self, folder: str) -> bool:
        """True when the folder exists."""
        ...


class AlertListener(Protocol):
    """Receives alerts as any node writes them."""

    buffer: ListenerBuffer
    """Alerts that were received and not read yet; bounded."""
    is_over: bool
    """True when the node stops."""

    async def wait(self, within_s: float) -> None:
        """Return when alerts have arrived, when `is_over` is set, or after `within_s` seconds."""
        ...

    def leave(self) -> None:
        """Stop receiving and drop the buffer."""
        ...


class AlertStreamPort(Protocol):
    """The live stream of alerts from all nodes."""

    def listen(self, min_level: int) -> AlertListener:
        """Receive alerts of at least that level from now on. `Refused` when there are too many listeners."""
        ...


class HostStatesPort(Protocol):
    """This node's copy of the states of all hosts."""

    async def read(self, work: Callable[[HostReader], T], *, is_fleet: bool = False) -> T:
        """Run `work` in a thread. Work on the fleet never delays work on one host. Error 1405, `StoreError`."""
        ...

    @property
    def clear(self) -> Callable[[Sequence[int], Sequence[HostTable]], Awaitable[None]]:
        """Ends the present rows of these agents in these tables, on all nodes."""
        ...


class ThreadPoolPort(Protocol):
    """Runs long work over many agents outside of the event loop."""

    async def __call__(self, work: Callable[[], T]) -> T:
        """Run `work` in a thread and return its result. It may only read values."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Api:
    """Everything that the handlers of one node's API use."""

    home: Home
    settings: ApiSettings
    clock: Clock
    accounts: Accounts
    agents: AgentsPort
    groups: Groups
    cluster: ClusterPort
    ruleset: Ruleset
    alerts: SearchPort
    hosts: HostStatesPort
    stream: AlertStreamPort
    thread_pool: ThreadPoolPort
