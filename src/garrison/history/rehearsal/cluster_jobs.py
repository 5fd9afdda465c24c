"""Starts a job on all nodes, and collects their progress and reports.

No node leads a job. Each one knows the others from the header, so any of them can show or stop it.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence

from garrison.coordination.dispatcher import Dispatcher, gather_answers, handler
from garrison.coordination.transfer import Chunk, Transfer
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import Refused
from garrison.core.log import printable
from garrison.history.rehearsal.node_jobs import KeptJob, NodeJobs
from garrison.history.rehearsal.orders import JobHeader, JobOrder, JobRequest, describe_task
from garrison.history.rehearsal.rpc import (
    PIECE_BYTES,
    AskJobProgress,
    JobChunk,
    JobProgress,
    JobStatus,
    ReadJobReport,
    RunJob,
    SendOrderChunk,
    ShowJob,
    StartJob,
    split_into_chunks,
)
from garrison.history.rehearsal.status import final_status, make_failed_progress, running_status
from garrison.registry.model import Agent

log = logging.getLogger(__name__)

MAX_SILENCE_S = 30.0
"""Time without an answer after which a node counts as failed."""


class ClusterJobs:
    """The jobs for tools and the API. `nodes` returns this node first, then all others, also those that are down."""

    def __init__(
        self,
        own: NodeJobs,
        dispatcher: Dispatcher,
        clock: Clock,
        entropy: Entropy,
        *,
        nodes: Callable[[], Sequence[str]],
        agents: Callable[[], Iterable[Agent]],
    ) -> None:
        self._own = own
        self._dispatcher = dispatcher
        self._clock = clock
        self._entropy = entropy
        self._nodes = nodes
        self._agents = agents

    @handler
    async def start(self, question: StartJob) -> JobHeader:
        """Return the header of the new job. `Refused` for an invalid request, or if this node has too many jobs."""
        request = await self._own.uploaded(question.upload, JobRequest)
        kind, about = describe_task(request.task)
        header = JobHeader(
            id=self._entropy.bytes(8).hex(),
            kind=kind,
            about=about,
            period=request.period,
            group=request.group,
            max_alerts_per_day=request.max_alerts_per_day,
            started_at=self._clock.now().timestamp(),
            started_by=question.asked_by,
            nodes=tuple(self._nodes()),
        )
        order = JobOrder(header=header, task=request.task, agents=self._list_group_agent_ids(request.group))
        pieces = await asyncio.to_thread(split_into_chunks, order)
        job = self._own.begin(order)
        log.info("%s started job %s (%s).", printable(question.asked_by), header.id, kind)
        async with job.lock:
            sent = await gather_answers({node: self._send_job(node, pieces) for node in header.nodes[1:]})
            job.nodes |= {node: make_failed_progress(str(error)) for node, error in sent.failures.items()}
        return header

    def _list_group_agent_ids(self, group: str) -> tuple[str, ...] | None:
        if not group:
            return None
        if members := tuple(agent.id for agent in self._agents() if group in agent.groups):
            return members
        raise Refused(f"No agent is in the group '{printable(group)}'", 1000)

    async def _send_job(self, node: str, pieces: Sequence[JobChunk]) -> None:
        upload, order = pieces[0].upload, b"".join(piece.data for piece in pieces)

        async def move(offset: int, length: int, timeout_s: float) -> Chunk:
            data = order[offset : offset + length]
            await self._dispatcher.ask(node, SendOrderChunk(JobChunk(upload, offset, data)), timeout_s)
            return Chunk(data, len(order))

        await self._dispatcher.transfers.run(
            Transfer(
                name=f"a job to {node}",
                peer=node,
                move=move,
                max_bytes=len(order),
                max_chunk_bytes=PIECE_BYTES,
            )
        )
        await self._dispatcher.ask(node, RunJob(upload))

    @handler
    async def show(self, request: ShowJob) -> JobStatus:
        """Return the job's status. The first call after the end merges the reports, and later calls repeat its answer."""
        job = self._own.find(request.job)
        if request.stop:
            job.stop.set()
        async with job.lock:
            if job.final is None:
                nodes = await self._poll_progress(job)
                if not all(node_progress.is_over for node_progress in nodes.values()):
                    return running_status(job.header, nodes)
                job.final = await self._merge_reports(job.header, nodes)
            return job.final

    async def _poll_progress(self, job: KeptJob) -> dict[str, JobProgress]:
        """Ask the nodes that are not finished. A stop is repeated, because a node may have missed it."""
        known = dict.fromkeys(job.header.nodes, JobProgress(state="waiting")) | job.nodes
        unfinished = [node for node, progress in known.items() if not progress.is_over]
        answers, failures = await self._dispatcher.call_all(
            unfinished, AskJobProgress(job.header.id, job.stop.is_set())
        )
        now = self._clock.monotonic()
        job.silent_since = {node: job.silent_since.get(node, now) for node in failures}
        job.nodes = known | answers
        for node, error in failures.items():
            if isinstance(error, Refused) or now - job.silent_since[node] >= MAX_SILENCE_S:
                job.nodes[node] = make_failed_progress(str(error))
        return job.nodes

    async def _merge_reports(self, header: JobHeader, nodes: dict[str, JobProgress]) -> JobStatus:
        reports, failures = await gather_answers(
            {
                node: self._report(node, header.id, progress)
                for node, progress in nodes.items()
                if progress.report_bytes
            }
        )
        nodes = nodes | {node: make_failed_progress(str(error)) for node, error in failures.items()}
        names = {"000": "manager"} | {agent.id: agent.name for agent in self._agents()}
        return await asyncio.to_thread(final_status, header, nodes, reports, names)

    async def _report(self, node: str, job: str, progress: JobProgress) -> bytes:
        size = progress.report_bytes

        async def move(offset: int, length: int, timeout_s: float) -> Chunk:
            return Chunk(
                await self._dispatcher.ask(node, ReadJobReport(job, offset, length=length), timeout_s), size
            )

        return await self._dispatcher.transfers.read(
            Transfer(
                name=f"the report of {node}",
                peer=node,
                move=move,
                max_bytes=size,
                sha256=progress.report_sha256,
                max_chunk_bytes=PIECE_BYTES,
            )
        )
