"""The results of the operations on the states of hosts. Pure.

A row is a plain object, because its kind and `select` choose its members. docs/hosts.md lists them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Generic, Literal, TypeVar

from msgspec import Struct

from garrison.core.rpc import Document
from garrison.web.answers.results import Listed

T = TypeVar("T")

HOSTS = "/x/v1/hosts"

HostGapReason = Literal["no_data", "starts_later", "synchronizing"]


class HostGap(Struct, frozen=True, omit_defaults=True):
    """A reason why a host's data of these `kinds` is incomplete. With `starts_later`, `since` is its first report."""

    agent_id: str
    agent_name: str
    reason: HostGapReason
    kinds: Sequence[str]
    since: str = ""


class HostRows(Listed[Document], frozen=True, kw_only=True):
    """A page of one host's rows of one kind."""

    gaps: Sequence[HostGap] = ()


class FleetRows(Listed[Document], frozen=True, kw_only=True):
    """A page of rows, each with its `agent_id` and `agent_name`. `total_hosts` counts the hosts that match."""

    total_hosts: int


class ExampleHost(Struct, frozen=True):
    """One of the hosts that have a value."""

    id: str
    name: str


class HostValue(Struct, frozen=True):
    """The values of the counted fields, and the number of hosts with them. That is an upper bound unless `is_exact`."""

    values: Document
    hosts: int
    is_exact: bool
    agents: Sequence[ExampleHost]


class HostValues(Listed[HostValue], frozen=True, kw_only=True):
    """A page of values. `total_hosts` counts the hosts that report this kind."""

    total_hosts: int


class HostSummary(Struct, frozen=True, kw_only=True):
    """The system, the hardware and the assessments of a host. `os` and `hardware` are null if it has not reported them.

    `counts` has the number of rows for each kind that the caller may read. `gaps` names the kinds without a report.
    """

    agent_id: str
    agent_name: str
    os: Document | None
    hardware: Document | None
    policies: Sequence[Document]
    counts: dict[str, int]
    gaps: Sequence[HostGap] = ()


class HostChange(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One change of a host, or one difference, which has no `time`. `fields` differ between `before` and `after`."""

    time: str = ""
    kind: str
    change: Literal["added", "removed", "changed"]
    name: str
    fields: Sequence[str]
    before: Document | None
    after: Document | None


class HostDifferences(Listed[HostChange], frozen=True, kw_only=True):
    """A page of the differences between two moments or two hosts."""

    gaps: Sequence[HostGap] = ()


class HostChanges(HostDifferences, frozen=True, kw_only=True):
    """A page of a host's changes, newest first. The oldest changes are missing unless `is_complete`."""

    is_complete: bool = True


class MomentList(Struct, Generic[T], frozen=True):
    """The newest items, and the number of all. That number is too low unless `is_complete`."""

    items: Sequence[T]
    total: int
    is_complete: bool = True


class HostMoment(Struct, frozen=True, kw_only=True):
    """The processes, listening ports and logged-in users at one time, and the changes of files in the hour before."""

    agent_id: str
    agent_name: str
    at: str
    processes: MomentList[Document]
    ports: MomentList[Document]
    users: MomentList[Document]
    files: MomentList[HostChange]
    gaps: Sequence[HostGap] = ()
