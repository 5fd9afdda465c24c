"""Questions about the state of the whole cluster: problems, figures by the minute, and the journal. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated

from msgspec import Meta, Struct

from garrison.cluster.audit.changes import AuditEntry
from garrison.cluster.status.health import ClusterView, Problem
from garrison.cluster.status.history import MAX_MINUTES, ClusterMinutes
from garrison.cluster.status.report import NodeReport
from garrison.core.rpc import Document, Request, Via, rpc

REPORT_WITHIN_S = 2.0
"""Time for a node's report."""


Minutes = Annotated[int, Meta(ge=1, le=MAX_MINUTES)]


class AgentsByNode(Struct, frozen=True):
    """The number of registered agents, and node -> state -> agents. The state `lost` has no connection."""

    known: int
    by_node: Mapping[str, Mapping[str, int]]


class ShownProblem(Struct, frozen=True):
    """A problem with its severity as a word, and its remedy."""

    severity: str
    node: str
    what: str
    do: str

    @classmethod
    def of(cls, problem: Problem) -> ShownProblem:
        """Return the form of `problem` that tools get."""
        return cls(problem.severity.name.lower(), problem.node, problem.what, problem.do)


class ClusterStatus(Struct, frozen=True):
    """The cluster as one node sees it at `at`, seconds since 1970."""

    at: float
    view: ClusterView
    agents: AgentsByNode
    problems: Sequence[ShownProblem]
    exit_status: int


@rpc("cluster_status", Via.SOCKET)
class ShowClusterStatus(Request[ClusterStatus], frozen=True):
    """Return the status within a few seconds, even when nodes do not answer."""


@rpc("own_report", Via.CALL, REPORT_WITHIN_S)
class ShowOwnReport(Request[NodeReport], frozen=True):
    """Return the asked node's part of the status."""


class ClockReading(Struct, frozen=True):
    """Seconds since 1970."""

    at: float


@rpc("clock", Via.CALL, REPORT_WITHIN_S)
class ReadClock(Request[ClockReading], frozen=True):
    """Return the time of the asked node."""


@rpc("history", Via.SOCKET)
class ShowMinutes(Request[ClusterMinutes], frozen=True):
    """Return the last complete minutes of every live node."""

    minutes: Minutes = 60


@rpc("own_history", Via.CALL, REPORT_WITHIN_S)
class ShowOwnMinutes(Request[Document], frozen=True):
    """Return the asked node's series from the minute `first` on, by name; `decode_series` reads the known ones."""

    first: Annotated[int, Meta(ge=0, le=10**9)] = 0
    count: Minutes = 60


@rpc("journal", Via.SOCKET)
class ListChanges(Request[Sequence[AuditEntry]], frozen=True):
    """Return the recorded changes, the newest first."""
