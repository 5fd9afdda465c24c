"""The input of a job, from the request of a tool to the order for a process. Values only."""

from __future__ import annotations

import re
from typing import Annotated, Literal

from msgspec import Meta

from garrison.analysis.source import Source
from garrison.core.log import printable
from garrison.core.rpc import text_limit
from garrison.history.rehearsal.period import JobValue, Moment, ReplayPeriod

MAX_FILES = 2_000
"""Changed files of a rehearsal."""
MAX_INDICATORS = 100_000
"""Indicators of one hunt."""

JobKind = Literal["rehearsal", "hunt", "quiet"]
JobId = Annotated[str, Meta(pattern=r"\A[0-9a-f]{16}\Z")]

_PATH = re.compile(r"(?:etc|ruleset)/(?:rules|decoders|lists)(?:/[^/.][^/]{0,254}){1,8}")


class RehearsalTask(JobValue, frozen=True, kw_only=True, tag="rehearsal"):
    """Changed files by their path in a home folder; None removes a file. The paths are names only and never opened."""

    files: Annotated[dict[str, bytes | None], Meta(min_length=1, max_length=MAX_FILES)]

    def __post_init__(self) -> None:
        for path in self.files:
            if not (path.isprintable() and _PATH.fullmatch(path)):
                raise ValueError(f"'{printable(path, 60)}' is not in etc/rules, etc/decoders or etc/lists")


class HuntTask(JobValue, frozen=True, kw_only=True, tag="hunt"):
    """Indicators as `read_indicators` returns them."""

    indicators: Annotated[
        tuple[Annotated[str, Meta(pattern=r"\A[a-z0-9_.:/-]{2,253}\Z")], ...],
        Meta(min_length=1, max_length=MAX_INDICATORS),
    ]


class QuietTask(JobValue, frozen=True, kw_only=True, tag="quiet"):
    """A check for silence."""


JobTask = RehearsalTask | HuntTask | QuietTask


class JobRequest(JobValue, frozen=True, kw_only=True):
    """The request of a tool or of the API. Without a `group`, the job reads the events of all senders."""

    task: JobTask
    period: ReplayPeriod
    group: Annotated[str, text_limit(255)] = ""
    max_alerts_per_day: Annotated[int, Meta(ge=0, le=1 << 48)] | None = None


class JobHeader(JobValue, frozen=True, kw_only=True):
    """The description of a job that each of its `nodes` keeps. `about` names the files, or counts the indicators."""

    id: JobId
    kind: JobKind
    about: str
    period: ReplayPeriod
    group: str
    max_alerts_per_day: int | None
    started_at: Moment
    started_by: str
    nodes: tuple[str, ...]


class JobOrder(JobValue, frozen=True, kw_only=True):
    """The order for one node. `agents` are the ids in the job's group; None stands for all senders."""

    header: JobHeader
    task: JobTask
    agents: tuple[str, ...] | None


class ProcessOrder(JobValue, frozen=True, kw_only=True):
    """The input of a job's process: the order, and the node's own settings."""

    order: JobOrder
    ruleset: Source
    logs: str
    host_name: str
    memory_bytes: int


def describe_task(task: JobTask) -> tuple[JobKind, str]:
    """Return the `kind` and `about` of a header."""
    if isinstance(task, RehearsalTask):
        return "rehearsal", printable(", ".join(task.files))
    return ("hunt", f"{len(task.indicators):,} indicators") if isinstance(task, HuntTask) else ("quiet", "")
