"""Data types for the input of a history job, from a tool's request to the order for the child process."""

from __future__ import annotations

import re
from typing import Annotated, Literal

from msgspec import Meta, field

from garrison.analysis.event import AgentProfile
from garrison.analysis.source import Source
from garrison.coordination.identity.history_info import HistoryKey
from garrison.core.log import printable
from garrison.core.rpc import max_length_constraint
from garrison.history.rehearsal.period import JobValue, Moment, ReplayPeriod
from garrison.registry.memberships import Tenures

MAX_FILES = 2_000
"""Maximum number of changed files in one rehearsal (rule backtest)."""
MAX_INDICATORS = 100_000
"""Maximum number of indicators in one hunt."""

JobKind = Literal["rehearsal", "hunt", "quiet", "look back", "feed rehearsal"]
FEED_JOB_KINDS = ("look back", "feed rehearsal")
"""The master starts these jobs for the indicator feeds. They have their own places on a node, and no list shows them."""
JobId = Annotated[str, Meta(pattern=r"\A[0-9a-f]{16}\Z")]

_PATH = re.compile(r"(?:etc|ruleset)/(?:rules|decoders|lists)(?:/[^/.][^/]{0,254}){1,8}")


class RehearsalTask(JobValue, frozen=True, kw_only=True, tag="rehearsal"):
    """The input of a rule backtest: the new content of each changed ruleset file, by path.

    A content of None means that the file is removed.

    The paths are only names and are never opened.
    """

    files: Annotated[dict[str, bytes | None], Meta(min_length=1, max_length=MAX_FILES)]

    def __post_init__(self) -> None:
        for path in self.files:
            if not (path.isprintable() and _PATH.fullmatch(path)):
                raise ValueError(f"'{printable(path, 60)}' is not in etc/rules, etc/decoders or etc/lists")


class HuntTask(JobValue, frozen=True, kw_only=True, tag="hunt"):
    """The indicators of compromise to search for, normalized by `parse_indicators`."""

    indicators: Annotated[
        tuple[Annotated[str, Meta(pattern=r"\A([a-z0-9_.:/-]{2,253}|\*://[!-~]{1,2048})\Z")], ...],
        Meta(min_length=1, max_length=MAX_INDICATORS),
    ]


class QuietTask(JobValue, frozen=True, kw_only=True, tag="quiet"):
    """A job that checks for log sources that went silent."""


class ValueFile(JobValue, frozen=True, kw_only=True):
    """A segment of a feed. An unpublished one comes with its compressed `frame`, and each node has the others."""

    digest: Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
    size_bytes: Annotated[int, Meta(ge=0, le=32 << 20)]
    frame: bytes = b""


class NewValues(JobValue, frozen=True, kw_only=True):
    """The values that one update added. A node in `arrivals` matched them live from that time on."""

    files: Annotated[tuple[ValueFile, ...], Meta(max_length=MAX_FILES)]
    arrivals: dict[str, Moment] = field(default_factory=dict)


class FeedTask(JobValue, frozen=True, kw_only=True, tag="feed"):
    """A job that weighs past events with the new values of a feed. Only its rehearsal has `max_reading_s`."""

    feed: Annotated[str, Meta(pattern=r"\A[a-z0-9][a-z0-9_-]{0,63}\Z")]
    values: Annotated[tuple[NewValues, ...], Meta(max_length=100)]
    max_reading_s: float | None = None


JobTask = RehearsalTask | HuntTask | QuietTask


class JobRequest(JobValue, frozen=True, kw_only=True):
    """A request from a tool or the API to start a history job.

    Without a `group`, the job reads the events of all senders.
    """

    task: JobTask
    period: ReplayPeriod
    group: Annotated[str, max_length_constraint(255)] = ""
    max_alerts_per_day: Annotated[int, Meta(ge=0, le=1 << 48)] | None = None


class JobCopy(JobValue, frozen=True, kw_only=True):
    """The part of a job that reads the copy `key` of `node`. It runs on the `holder` under its own `id`."""

    id: JobId
    node: str
    holder: str
    key: HistoryKey


class JobHeader(JobValue, frozen=True, kw_only=True):
    """The metadata of a job, stored on each of its `nodes`.

    `about` names the changed files, or gives the number of indicators. Some names in `nodes` may stand for
    `copies`.
    """

    id: JobId
    kind: JobKind
    about: str
    period: ReplayPeriod
    group: str
    max_alerts_per_day: int | None
    started_at: Moment
    started_by: str
    nodes: tuple[str, ...]
    copies: dict[str, JobCopy] = field(default_factory=dict)
    gaps: tuple[str, ...] = ()
    """A note for each history that lacked records of the period at the start. They may return too late for the job."""

    def locate(self, name: str) -> tuple[str, str]:
        """Return the node that runs the part with this name in `nodes`, and the id that the part has there."""
        copy = self.copies.get(name)
        return (copy.holder, copy.id) if copy else (name, self.id)


class JobOrder(JobValue, frozen=True, kw_only=True):
    """The description of a history job that is sent to each node: its metadata, its task and the agents to include.

    `agents` are the agent ids in the job's group; None stands for all senders. With `has_collector`, the first of
    the header's nodes replays the spools of all nodes.
    """

    header: JobHeader
    task: JobTask | FeedTask
    agents: tuple[str, ...] | None
    has_collector: bool = False
    copy: JobCopy | None = None
    """The copy that is read in place of the node's own history."""


class SpoolSource(JobValue, frozen=True, kw_only=True):
    """One node's spool on the collector's disk.

    `own_agents` is None for a trusted node. For a restricted node it has `[id] (name)` of each agent that it serves.
    """

    node: str
    host_name: str
    path: str
    own_agents: tuple[str, ...] | None = None


class ProcessOrder(JobValue, frozen=True, kw_only=True):
    """The input of a history job's child process: the job description, plus this node's ruleset and settings.

    With `spools`, the process replays those in place of the history, and adds the counts to `earlier_report`.
    """

    order: JobOrder
    ruleset: Source
    logs: str
    host_name: str
    memory_bytes: int
    shares_detection: bool = True
    ignores_each_agent: bool = False
    profiles: dict[str, AgentProfile] = field(default_factory=dict)
    """The present profiles by agent id."""
    tenures: dict[str, Tenures] = field(default_factory=dict)
    """For the job of a feed, the customers that each agent has had."""
    keeps_events: bool = True
    home: str = ""
    """The folder with the feeds and the databases of places."""
    node: str = ""
    spool_path: str = ""
    spools: tuple[SpoolSource, ...] = ()
    earlier_report: bytes = b""


def describe_job_task(task: JobTask | FeedTask) -> tuple[JobKind, str]:
    """Return the job's kind and a short description of its input, for the job header."""
    if isinstance(task, RehearsalTask):
        return "rehearsal", printable(", ".join(task.files))
    if isinstance(task, FeedTask):
        return "look back" if task.max_reading_s is None else "feed rehearsal", task.feed
    return ("hunt", f"{len(task.indicators):,} indicators") if isinstance(task, HuntTask) else ("quiet", "")
