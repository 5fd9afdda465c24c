"""The questions about jobs and their answers. Values only.

Requests, orders and reports may be longer than one message, so they travel in pieces:

    tool ─▶ its node     SendRequestChunk ..., StartJob, ShowJob ...
    node ─▶ each node    SendOrderChunk ..., RunJob, AskJobProgress ..., ReadJobReport ...
"""

from __future__ import annotations

import hashlib
from typing import Annotated, Literal

from msgspec import Meta

from garrison.core.errors import Refused
from garrison.core.rpc import (
    Acknowledged,
    ChunkRequest,
    Request,
    Sha256,
    SignedRequest,
    Via,
    encode,
    rpc,
    text_limit,
)
from garrison.history.rehearsal.changes import RehearsalResult
from garrison.history.rehearsal.hunt import HuntResult
from garrison.history.rehearsal.orders import JobHeader, JobId, JobOrder, JobRequest
from garrison.history.rehearsal.period import Amount, JobValue, Moment
from garrison.history.rehearsal.silence import SilenceResult

PIECE_BYTES = 256 << 10
"""One chunk of a job's input or report. In Base64 it must fit through the control socket."""
MAX_ORDER_BYTES = 32 << 20
"""The input of one job, which may hold a whole ruleset with its lists."""
MAX_REPORT_BYTES = 32 << 20
"""One node's report."""
MAX_NOTES = 20
"""Notes of one node."""
MAX_NOTE_CHARACTERS = 1_000
"""One error or remark of a job."""
UNKNOWN_JOB = 404

JobState = Literal["waiting", "running", "done", "stopped", "failed"]
JobResult = RehearsalResult | HuntResult | SilenceResult


class JobProgress(JobValue, frozen=True, kw_only=True):
    """A job on one node. It read `events` of about `total`, the oldest at `first_at`.

    `notes` are warnings, or the reasons of a failure. `has_gaps`: the history could not give all events of the period.
    """

    state: JobState
    events: Amount = 0
    total: Amount = 0
    first_at: Moment | None = None
    has_gaps: bool = False
    notes: Annotated[
        tuple[Annotated[str, text_limit(MAX_NOTE_CHARACTERS)], ...], Meta(max_length=MAX_NOTES)
    ] = ()
    report_bytes: Annotated[int, Meta(ge=0, le=MAX_REPORT_BYTES)] = 0
    report_sha256: Sha256 = ""

    @property
    def is_over(self) -> bool:
        """True if the state will not change any more."""
        return self.state not in ("waiting", "running")


class JobStatus(JobValue, frozen=True, kw_only=True):
    """A job in the whole cluster. A `partial` job has a result that lacks the events of some nodes or files.

    `result` is None while the job runs, and if no event was read. `over_limit` holds the ids of the rules that
    pass the job's `max_alerts_per_day`.
    """

    job: JobHeader
    state: Literal["running", "done", "partial", "stopped", "failed"]
    events: int
    total: int
    nodes: dict[str, JobProgress]
    result: JobResult | None = None
    over_limit: tuple[int, ...] = ()


class JobChunk(JobValue, frozen=True):
    """A piece of an encoded request or order. The node keeps it until `StartJob` or `RunJob` names the `upload`."""

    upload: JobId
    offset: Amount
    data: Annotated[bytes, Meta(max_length=PIECE_BYTES)]


@rpc("job_request_piece", Via.SOCKET)
class SendRequestChunk(Request[Acknowledged], frozen=True):
    """Store a piece of a `JobRequest`."""

    piece: JobChunk


@rpc("job_start", Via.SOCKET)
class StartJob(SignedRequest[JobHeader], frozen=True):
    """Start the uploaded `JobRequest` on all nodes."""

    upload: JobId


@rpc("job_show", Via.SOCKET)
class ShowJob(Request[JobStatus], frozen=True):
    """Return the progress of all nodes, and at the end the result. `stop` ends the job early."""

    job: JobId
    stop: bool = False


@rpc("job_list", Via.SOCKET)
class ListJobs(Request[list[JobHeader]], frozen=True):
    """Return the jobs that this node keeps, the newest first."""


@rpc("job_order_piece", Via.CALL)
class SendOrderChunk(Request[Acknowledged], frozen=True):
    """Store a piece of a `JobOrder`."""

    piece: JobChunk


@rpc("job_run", Via.CALL)
class RunJob(Request[Acknowledged], frozen=True):
    """Run the uploaded `JobOrder` on this node."""

    upload: JobId


@rpc("job_progress", Via.CALL)
class AskJobProgress(Request[JobProgress], frozen=True):
    """Return this node's progress. `stop` ends its part early."""

    job: JobId
    stop: bool = False


@rpc("job_report", Via.CALL)
class ReadJobReport(ChunkRequest[bytes], frozen=True):
    """Return a part of this node's encoded report; PIECE_BYTES without a length."""

    job: JobId
    offset: Amount


def split_into_chunks(value: JobRequest | JobOrder) -> list[JobChunk]:
    """Return the pieces of a value; its digest names the upload. `Refused` if it is too large."""
    data = encode(value)
    if len(data) > MAX_ORDER_BYTES:
        raise Refused(
            f"The job has {len(data):,} bytes in its encoded form; the limit is {MAX_ORDER_BYTES:,}", 1000
        )
    upload = hashlib.sha256(data).hexdigest()[:16]
    return [JobChunk(upload, at, data[at : at + PIECE_BYTES]) for at in range(0, len(data), PIECE_BYTES)]
