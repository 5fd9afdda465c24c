"""The jobs of one node. Each runs in a child process, which the node can stop and which frees all its memory."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable
from dataclasses import dataclass, field

from msgspec.structs import replace

from garrison.coordination.dispatcher import handler
from garrison.coordination.transfer import TransferStore
from garrison.core.clock import Clock
from garrison.core.errors import GarrisonError, Refused
from garrison.core.process import ChildProcess, spawn
from garrison.core.rpc import Acknowledged, T, decode, decode_request, encode
from garrison.core.tasks import Stop, TaskSet, pause
from garrison.history.rehearsal.orders import JobHeader, JobOrder, ProcessOrder
from garrison.history.rehearsal.rpc import (
    MAX_ORDER_BYTES,
    MAX_REPORT_BYTES,
    PIECE_BYTES,
    UNKNOWN_JOB,
    AskJobProgress,
    JobChunk,
    JobProgress,
    JobStatus,
    ListJobs,
    ReadJobReport,
    RunJob,
    SendOrderChunk,
    SendRequestChunk,
)
from garrison.history.rehearsal.status import make_failed_progress

MAX_RUNNING = 2
"""Jobs that run on one node at the same time."""
MAX_OPEN = 4
"""Jobs that run or wait, and open uploads."""
MAX_KEPT = 12
"""Jobs whose reports a node keeps."""
KEEP_S = 86_400.0
"""Age at which a job is forgotten."""
MAX_RUN_S = 12 * 3_600.0
"""Time after which a node stops a job."""
STOP_WITHIN_S = 15.0
"""Time for a stopped process to report."""
UPLOAD_IDLE_S = 120.0
"""Time without a chunk after which a node drops the upload of a job. The job then fails on that node."""

MODULE = "garrison.history.rehearsal.job_process"


@dataclass(slots=True)
class KeptJob:
    """A job on this node. `cluster_jobs` keeps its knowledge of the other nodes in the last four members."""

    header: JobHeader
    began: float
    progress: JobProgress = field(default_factory=lambda: JobProgress(state="waiting"))
    report: bytes = b""
    stop: Stop = field(default_factory=Stop)
    task: asyncio.Task[None] | None = None
    nodes: dict[str, JobProgress] = field(default_factory=dict)
    silent_since: dict[str, float] = field(default_factory=dict)
    final: JobStatus | None = None
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class NodeJobs:
    """Runs orders and keeps their reports in memory. `prepare` adds the node's ruleset to an order, and may block."""

    def __init__(self, prepare: Callable[[JobOrder], ProcessOrder], clock: Clock) -> None:
        self._prepare = prepare
        self._clock = clock
        self._jobs: dict[str, KeptJob] = {}
        self._uploads = TransferStore(
            "The upload of the job",
            clock,
            max_items=MAX_OPEN,
            max_bytes=MAX_ORDER_BYTES,
            idle_s=UPLOAD_IDLE_S,
        )
        self._slots = asyncio.Semaphore(MAX_RUNNING)
        self._tasks = TaskSet("jobs")

    async def run(self, stop: Stop) -> None:
        """Forget old jobs and uploads until `stop`, then end all processes."""
        self._tasks.start(self._uploads.run(stop), name="uploads")
        try:
            while await pause(self._clock, UPLOAD_IDLE_S, stop):
                now = self._clock.monotonic()
                self._jobs = {
                    name: job
                    for name, job in self._jobs.items()
                    if now - job.began < KEEP_S or not job.progress.is_over
                }
        finally:
            await self._tasks.end()

    def find(self, job: str) -> KeptJob:
        """Return a job by its id; `Refused` for an unknown one."""
        if job not in self._jobs:
            raise Refused(
                f"The node does not know job {job}: the job is too old, or the node was down", UNKNOWN_JOB
            )
        return self._jobs[job]

    async def uploaded(self, upload: str, kind: type[T]) -> T:
        """Return the value in an upload; `Refused` for an unknown, damaged or invalid one."""
        return await asyncio.to_thread(decode_request, await self._uploads.uploaded(upload), kind)

    @handler
    async def _receive_request_chunk(self, request: SendRequestChunk) -> Acknowledged:
        return self._store_chunk(request.piece)

    @handler
    async def _receive_job_chunk(self, request: SendOrderChunk) -> Acknowledged:
        return self._store_chunk(request.piece)

    def _store_chunk(self, piece: JobChunk) -> Acknowledged:
        self._uploads.write(piece.upload, piece.offset, piece.data)
        return Acknowledged()

    @handler
    async def start_uploaded_job(self, request: RunJob) -> Acknowledged:
        """Begin the order of another node."""
        self.begin(await self.uploaded(request.upload, JobOrder))
        return Acknowledged()

    def begin(self, order: JobOrder) -> KeptJob:
        """Return the job of an order, which runs as soon as a slot is free. `Refused` if too many jobs are open."""
        if order.header.id in self._jobs:
            return self._jobs[order.header.id]
        unfinished = [name for name, job in self._jobs.items() if not job.progress.is_over]
        if len(unfinished) >= MAX_OPEN:
            raise Refused(f"{MAX_OPEN} jobs are not finished yet: wait, or stop one with garrison jobs", 1000)
        if len(self._jobs) >= MAX_KEPT:
            del self._jobs[next(name for name in self._jobs if name not in unfinished)]
        job = self._jobs[order.header.id] = KeptJob(order.header, self._clock.monotonic())
        job.task = self._tasks.start(self._run_job(job, order), name=order.header.id)
        return job

    @handler
    async def list_jobs(self, request: ListJobs) -> list[JobHeader]:
        """Return the headers, the newest first."""
        return [job.header for job in reversed(self._jobs.values())]

    @handler
    async def progress(self, request: AskJobProgress) -> JobProgress:
        """Return the job's progress on this node."""
        job = self.find(request.job)
        if request.stop:
            job.stop.set()
            if job.progress.state == "waiting" and job.task is not None:
                job.task.cancel()
                job.progress = JobProgress(state="stopped")
        return job.progress

    @handler
    async def read_report_chunk(self, request: ReadJobReport) -> bytes:
        """Return a piece of the job's report."""
        return self.find(request.job).report[
            request.offset : request.offset + (request.length or PIECE_BYTES)
        ]

    async def _run_job(self, job: KeptJob, order: JobOrder) -> None:
        reason = "the job ended with an internal error: see logs/ossec.log"
        try:
            async with self._slots:
                job.progress = JobProgress(state="running")
                await self._run_process(job, await asyncio.to_thread(lambda: encode(self._prepare(order))))
        except ChildProcessError as error:
            reason = f"the process of the job gave no report: {error}"
        except (GarrisonError, OSError) as error:
            reason = str(error)
        finally:
            if not job.progress.is_over:
                job.progress = (
                    replace(job.progress, state="stopped")
                    if job.stop.is_set()
                    else make_failed_progress(reason)
                )

    async def _run_process(self, job: KeptJob, order: bytes) -> None:
        """Follow the job's process until its report. `job_process` describes its messages."""
        child = await spawn(MODULE, max_reply_bytes=MAX_REPORT_BYTES)
        watch = self._tasks.start(self._end_in_time(job, child), name="limit")
        try:
            child.channel.send(order)
            while not (progress := decode(await child.receive(), JobProgress)).is_over:
                job.progress = progress
            job.report = await child.receive()
            job.progress = progress
        finally:
            watch.cancel()
            await child.end()

    async def _end_in_time(self, job: KeptJob, child: ChildProcess) -> None:
        await pause(self._clock, MAX_RUN_S, job.stop)
        child.send_signal(signal.SIGTERM)
        await child.wait(kill_after_s=STOP_WITHIN_S)
