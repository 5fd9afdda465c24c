"""Runs one node's history jobs.

Each job runs in a child process, which the node can stop and which frees all its memory on exit.
"""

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
from garrison.core.tasks import Stop, TaskSet, sleep_or_stop
from garrison.history.rehearsal.orders import JobHeader, JobOrder, ProcessOrder
from garrison.history.rehearsal.rpc import (
    JOB_CHUNK_BYTES,
    MAX_ORDER_BYTES,
    MAX_REPORT_BYTES,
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
"""Maximum number of unfinished (running or waiting) jobs, and of open uploads."""
MAX_RETAINED_JOBS = 12
"""Maximum number of jobs whose reports a node retains."""
JOB_RETENTION_S = 86_400.0
"""Age at which a finished job and its report are dropped."""
MAX_RUN_S = 12 * 3_600.0
"""Time after which a node stops a job."""
STOP_TIMEOUT_S = 15.0
"""Time that a stopped job process gets to send its report before it is killed."""
UPLOAD_IDLE_S = 120.0
"""Time without a chunk after which a node drops the upload of a job. The job then fails on that node."""

MODULE = "garrison.history.rehearsal.job_process"


@dataclass(slots=True)
class LocalJob:
    """The state of a history job on this node.

    The module `cluster_jobs` uses `nodes`, `silent_since`, `final` and `lock` to track the job across all nodes.
    """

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
    """Runs this node's history jobs, and keeps their reports in memory.

    The `prepare` callback builds the child process's input from a job description and this node's ruleset. It runs in a
    thread.
    """

    def __init__(self, prepare: Callable[[JobOrder], ProcessOrder], clock: Clock) -> None:
        self._prepare = prepare
        self._clock = clock
        self._jobs: dict[str, LocalJob] = {}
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
        """Periodically drop old jobs and uploads until `stop` is set, then stop all job processes."""
        self._tasks.start(self._uploads.run(stop), name="uploads")
        try:
            while await sleep_or_stop(self._clock, UPLOAD_IDLE_S, stop):
                now = self._clock.monotonic()
                self._jobs = {
                    name: job
                    for name, job in self._jobs.items()
                    if now - job.began < JOB_RETENTION_S or not job.progress.is_finished
                }
        finally:
            await self._tasks.cancel_all()

    def get_job(self, job_id: str) -> LocalJob:
        """Return the job with this id. Raises `Refused` if it is unknown."""
        if job_id not in self._jobs:
            raise Refused(
                f"The node does not know job {job_id}: the job is too old, or the node was down", UNKNOWN_JOB
            )
        return self._jobs[job_id]

    async def decode_upload(self, upload_id: str, target_type: type[T]) -> T:
        """Decode a finished upload into `target_type`. Raises `Refused` if the upload is unknown, damaged or invalid."""
        return await asyncio.to_thread(
            decode_request, await self._uploads.get_finished_upload(upload_id), target_type
        )

    @handler
    async def _receive_job_request_chunk(self, request: SendRequestChunk) -> Acknowledged:
        return self._store_job_upload_chunk(request.piece)

    @handler
    async def _receive_job_order_chunk(self, request: SendOrderChunk) -> Acknowledged:
        return self._store_job_upload_chunk(request.piece)

    def _store_job_upload_chunk(self, chunk: JobChunk) -> Acknowledged:
        self._uploads.write(chunk.upload, chunk.offset, chunk.data)
        return Acknowledged()

    @handler
    async def start_uploaded_job(self, request: RunJob) -> Acknowledged:
        """Start a history job on this node, from the job description that another node has uploaded."""
        self.submit_job(await self.decode_upload(request.upload, JobOrder))
        return Acknowledged()

    def submit_job(self, job_order: JobOrder) -> LocalJob:
        """Queue a history job on this node and return its state.

        The job starts once fewer than MAX_RUNNING jobs are running.

        Raises `Refused` if too many jobs are unfinished.
        """
        if job_order.header.id in self._jobs:
            return self._jobs[job_order.header.id]
        unfinished = [name for name, job in self._jobs.items() if not job.progress.is_finished]
        if len(unfinished) >= MAX_OPEN:
            raise Refused(f"{MAX_OPEN} jobs are not finished yet: wait, or stop one with garrison jobs", 1000)
        if len(self._jobs) >= MAX_RETAINED_JOBS:
            del self._jobs[next(name for name in self._jobs if name not in unfinished)]
        job = self._jobs[job_order.header.id] = LocalJob(job_order.header, self._clock.monotonic())
        job.task = self._tasks.start(self._run_job(job, job_order), name=job_order.header.id)
        return job

    @handler
    async def list_jobs(self, request: ListJobs) -> list[JobHeader]:
        """Return the headers of this node's jobs, newest first."""
        return [job.header for job in reversed(self._jobs.values())]

    @handler
    async def get_job_progress(self, request: AskJobProgress) -> JobProgress:
        """Return the job's progress on this node, and stop the job if the request asks for that."""
        job = self.get_job(request.job)
        if request.stop:
            job.stop.set()
            if job.progress.state == "waiting" and job.task is not None:
                job.task.cancel()
                job.progress = JobProgress(state="stopped")
        return job.progress

    @handler
    async def read_report_chunk(self, request: ReadJobReport) -> bytes:
        """Return one chunk of the job's encoded report."""
        return self.get_job(request.job).report[
            request.offset : request.offset + (request.length or JOB_CHUNK_BYTES)
        ]

    async def _run_job(self, job: LocalJob, job_order: JobOrder) -> None:
        reason = "the job ended with an internal error: see logs/ossec.log"
        try:
            async with self._slots:
                job.progress = JobProgress(state="running")
                await self._run_job_child_process(
                    job, await asyncio.to_thread(lambda: encode(self._prepare(job_order)))
                )
        except ChildProcessError as error:
            reason = f"the process of the job gave no report: {error}"
        except (GarrisonError, OSError) as error:
            reason = str(error)
        finally:
            if not job.progress.is_finished:
                job.progress = (
                    replace(job.progress, state="stopped")
                    if job.stop.is_set()
                    else make_failed_progress(reason)
                )

    async def _run_job_child_process(self, job: LocalJob, encoded_job_input: bytes) -> None:
        """Start the job's child process, track its progress, and receive its report.

        The module `job_process` documents the messages that the two processes exchange.
        """
        child = await spawn(MODULE, max_reply_bytes=MAX_REPORT_BYTES)
        watch = self._tasks.start(self._terminate_on_stop_or_timeout(job, child), name="limit")
        try:
            child.channel.send(encoded_job_input)
            while not (progress := decode(await child.receive(), JobProgress)).is_finished:
                job.progress = progress
            job.report = await child.receive()
            job.progress = progress
        finally:
            watch.cancel()
            await child.shut_down()

    async def _terminate_on_stop_or_timeout(self, job: LocalJob, child: ChildProcess) -> None:
        await sleep_or_stop(self._clock, MAX_RUN_S, job.stop)
        child.send_signal(signal.SIGTERM)
        await child.wait(kill_after_s=STOP_TIMEOUT_S)
