"""Starts a history job (rehearsal, hunt or silence check) on all nodes, and collects their progress and reports.

Each node knows the others from the header, so any of them can show or stop a job. The node that starts a rehearsal is
its collector: it fetches the events that need the memory of detection, and its report includes their counts.

The history of a node that is down, and a former history, is read from its copy, as a further part of the job.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from garrison.analysis.event import Arrival
from garrison.coordination.dispatcher import Dispatcher, gather_responses, handler
from garrison.coordination.transfer import Chunk, Transfer
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import GarrisonError, Refused, StoreError
from garrison.core.log import printable
from garrison.core.rpc import decode
from garrison.core.times import format_utc_time
from garrison.history.rehearsal.detector import find_owners
from garrison.history.rehearsal.node_jobs import MAX_COPIES, MAX_RUN_S, STOP_TIMEOUT_S, LocalJob, NodeJobs
from garrison.history.rehearsal.orders import (
    FEED_JOB_KINDS,
    FeedTask,
    JobCopy,
    JobHeader,
    JobKind,
    JobOrder,
    JobRequest,
    JobTask,
    SpoolSource,
    describe_job_task,
)
from garrison.history.rehearsal.past_hits import NodeHits, PastHit
from garrison.history.rehearsal.period import ReplayPeriod
from garrison.history.rehearsal.rpc import (
    JOB_CHUNK_BYTES,
    UNKNOWN_JOB,
    AskJobProgress,
    DeleteJobSpool,
    JobChunk,
    JobProgress,
    JobStatus,
    ReadJobReport,
    ReadJobSpool,
    RunJob,
    SendOrderChunk,
    ShowJob,
    SpoolSummary,
    StartJob,
    split_job_input_into_chunks,
)
from garrison.history.rehearsal.spool_store import find_spool_room
from garrison.history.rehearsal.status import (
    add_gaps,
    build_final_status,
    build_running_status,
    make_failed_progress,
)
from garrison.history.search.coverage import CopySource, Coverage
from garrison.history.search.messages import AlertFilter
from garrison.history.segments import Kind
from garrison.registry.model import Agent

log = logging.getLogger(__name__)

MAX_SILENCE_S = 30.0
"""Time without a response after which a node counts as failed."""
POLL_INTERVAL_S = 0.5
"""Time between two questions of a collector about the other nodes' progress."""
FEED_POLL_INTERVAL_S = 0.2
"""The same for the job of a feed, for which an update may wait."""


class FeedJobResult(NamedTuple):
    """The reports of a `FeedTask` by the name of their part, the events that were read, and a note on each gap.

    A later job may find further events of the `unread_nodes`.
    """

    reports: dict[str, NodeHits]
    events: int
    gaps: list[str]
    unread_nodes: frozenset[str] = frozenset()


def _list_read_kinds(job_kind: JobKind) -> tuple[Kind, ...]:
    return ("events", "alerts") if job_kind in ("hunt", "quiet") else ("events",)


def _note_unread(kind: Kind, node: str, reason: str) -> str:
    return f"not read: {kind} of {printable(node)}: {reason}"


def _list_missing(coverage: Coverage, job_kind: JobKind, period: ReplayPeriod) -> list[str]:
    """Return a note for each history that lacks records which the job reads. One reason makes one note."""
    notes: dict[tuple[str, str], str] = {}
    for kind in _list_read_kinds(job_kind):
        for node, reason in coverage.list_missing(kind, period.since, period.until):
            notes.setdefault((node, reason), _note_unread(kind, node, reason))
    return list(notes.values())


def _describe_gap(source: CopySource, job_kind: JobKind, period: ReplayPeriod) -> str:
    """Return a note if a copy lacks records that the job reads, or an empty text. A former history has its own gaps."""
    for kind in () if source.is_former else _list_read_kinds(job_kind):
        if not source.covers(AlertFilter(kind=kind, since=period.since, until=period.until)):
            end = source.get_end_time(kind)
            held = f"its {kind} until {format_utc_time(end)} at most" if end else f"none of its {kind}"
            return _note_unread(
                kind, source.copy.node, f"it is down, and the copy at {source.holder} has {held}"
            )
    return ""


class ClusterJobs:
    """Starts and monitors cluster-wide history jobs for tools and the API.

    The `nodes` callback must return this node's name first, then the names of all other nodes, including those that are
    down. `restricted_agents` returns the agents of a restricted node, and None for a trusted node. `uname` returns
    the description of an agent's system.
    """

    def __init__(
        self,
        local_jobs: NodeJobs,
        dispatcher: Dispatcher,
        clock: Clock,
        entropy: Entropy,
        *,
        nodes: Callable[[], Sequence[str]],
        agents: Callable[[], Iterable[Agent]],
        restricted_agents: Callable[[str], Iterable[Agent] | None],
        uname: Callable[[str], str | None],
        coverage: Callable[[], Coverage] = Coverage,
        is_live: Callable[[str], bool] = lambda node: True,
    ) -> None:
        self._coverage, self._is_live = coverage, is_live
        self._local_jobs = local_jobs
        self._dispatcher = dispatcher
        self._clock = clock
        self._entropy = entropy
        self._nodes = nodes
        self._agents, self._uname = agents, uname
        self._restricted_agents = restricted_agents

    @handler
    async def start_job(self, start_request: StartJob) -> JobHeader:
        """Start a history job on all nodes from an uploaded `JobRequest`, and return the job's metadata (`JobHeader`).

        Raises `Refused` if the request is invalid or this node has too many jobs.
        """
        job_request = await self._local_jobs.decode_upload(start_request.upload, JobRequest)
        order = self._make_order(job_request.task, job_request.period, start_request.asked_by)
        header = replace(
            order.header, group=job_request.group, max_alerts_per_day=job_request.max_alerts_per_day
        )
        order = replace(order, header=header, agents=self._list_group_agent_ids(job_request.group))
        job = await self._start_on_all_nodes(order)
        log.info("%s started job %s (%s).", printable(start_request.asked_by), header.id, header.kind)
        return job.header

    def _make_order(self, task: JobTask | FeedTask, period: ReplayPeriod, asked_by: str) -> JobOrder:
        kind, about = describe_job_task(task)
        sources = self._choose_copies(period.since)
        gaps = _list_missing(self._coverage(), kind, period)
        for number, source in enumerate(sources.values()):
            if number >= MAX_COPIES:
                reason = f"a job reads {MAX_COPIES} copies at most, and garrison search reads this one"
                gaps.append(_note_unread("events", source.copy.node, reason))
            elif gap := _describe_gap(source, kind, period):
                gaps.append(gap)
        copies = {
            name: JobCopy(
                id=self._entropy.bytes(8).hex(),
                node=source.copy.node,
                holder=source.holder,
                key=source.copy.key,
            )
            for name, source in list(sources.items())[:MAX_COPIES]
        }
        replaced = {copy.node for name, copy in copies.items() if not sources[name].is_former}
        header = JobHeader(
            id=self._entropy.bytes(8).hex(),
            kind=kind,
            about=about,
            period=period,
            group="",
            max_alerts_per_day=None,
            started_at=self._clock.now().timestamp(),
            started_by=asked_by,
            nodes=(*(node for node in self._nodes() if node not in replaced), *copies),
            copies=copies,
            gaps=tuple(gaps),
        )
        has_collector = kind == "rehearsal" and len(header.nodes) > 1
        return JobOrder(header=header, task=task, agents=None, has_collector=has_collector)

    async def _start_on_all_nodes(self, order: JobOrder, timeout_s: float | None = None) -> LocalJob:
        """With `timeout_s`, the job does not wait for a node that is down, and only that long for another one."""
        header, copies = order.header, order.header.copies
        chunks = await asyncio.to_thread(split_job_input_into_chunks, order)
        job = self._local_jobs.submit_job(order, self if order.has_collector else None)

        async def start_part(name: str) -> None:
            part = chunks
            if name in copies:
                part = await asyncio.to_thread(split_job_input_into_chunks, replace(order, copy=copies[name]))
            node = header.locate(name)[0]
            if timeout_s is not None and not self._is_live(node):
                raise Refused("it is down, and no node has a copy of its history", 1000)
            try:
                async with asyncio.timeout(timeout_s):
                    await self._upload_and_start_job_on_node(node, part)
            except TimeoutError:
                raise Refused("it did not take the job in time", 1000) from None

        async with job.lock:
            sent = await gather_responses({name: start_part(name) for name in header.nodes[1:]})
            job.nodes |= {node: make_failed_progress(str(error)) for node, error in sent.failures.items()}
        return job

    async def run_feed_job(self, task: FeedTask, period: ReplayPeriod, timeout_s: float) -> FeedJobResult:
        """Return the hits of all nodes. A node that needs more than `timeout_s` leaves a gap.

        Raises `Refused` if the job cannot start.
        """
        deadline = asyncio.get_running_loop().time() + timeout_s
        unsettled = self._coverage().list_unsettled_nodes()
        job = await self._start_on_all_nodes(self._make_order(task, period, "master"), timeout_s / 2)
        header = job.header
        with suppress(TimeoutError):
            async with asyncio.timeout_at(deadline):
                while not all(part.is_finished for part in (await self._poll_progress(job)).values()):
                    await self._clock.sleep(FEED_POLL_INTERVAL_S)
        reports, nodes = await self._fetch_reports(header, job.nodes)
        result = FeedJobResult({}, sum(part.events for part in nodes.values()), [])
        for name in header.nodes:
            part = nodes.get(name, JobProgress(state="waiting"))
            notes = list(part.notes if part.has_gaps or part.state == "failed" else ())
            if part.state not in ("done", "failed"):
                notes.append("it did not finish in time")
            try:
                if name in reports:
                    result.reports[name] = await self._decode_hits(header, name, reports[name], notes)
            except GarrisonError as error:
                notes.append(f"its report is not usable: {error}")
            result.gaps.extend(printable(f"{name}: {note}", 300) for note in notes)
        result.gaps.extend(
            dict.fromkeys([*header.gaps, *_list_missing(self._coverage(), header.kind, period)])
        )
        read = {name for name in result.reports if nodes[name].state == "done"}
        unread = {*self._nodes()} - read | {header.locate(name)[0] for name in {*header.nodes} - read}
        return result._replace(
            unread_nodes=frozenset(unread | unsettled | self._coverage().list_unsettled_nodes())
        )

    async def _decode_hits(self, header: JobHeader, name: str, encoded: bytes, notes: list[str]) -> NodeHits:
        """Return a report. A restricted node may speak only of its own agents, of syslog senders and of itself."""
        report = await asyncio.to_thread(decode, encoded, NodeHits)
        node = header.copies[name].node if name in header.copies else name
        if (agents := self._restricted_agents(node)) is None:
            return report
        own_agents = {agent.id: f"[{agent.id}] ({agent.name})".encode() for agent in agents}
        origins, other_nodes = set(own_agents.values()), set(self._nodes()) - {node}

        def is_allowed(hit: PastHit) -> bool:
            sender, sample = hit.key.sender, hit.sample
            if sender in other_nodes or (sender.isdigit() and sender not in own_agents):
                return False
            return (
                sample is None
                or find_owners(Arrival(sample.queue, sample.location, b"", 0), node, origins)[1]
            )

        hits = tuple(filter(is_allowed, report.hits))
        if len(hits) < len(report.hits):
            notes.append("it is restricted, so its hits of agents that it does not serve now are left out")
        return replace(report, hits=hits)

    def _choose_copies(self, since: float) -> dict[str, CopySource]:
        """Return the copies with records since this time that no running node has, by their name in a job."""
        chosen: dict[str, CopySource] = {}
        for source in self._coverage().sources:
            node = source.copy.node
            if source.copy.until >= since if source.is_former else not self._is_live(node):
                name = f"{node} ({'former history' if source.is_former else 'copy'} at {source.holder})"
                chosen[f"{source.copy.key} at {source.holder}" if name in chosen else name] = source
        return chosen

    def _list_group_agent_ids(self, group: str) -> tuple[str, ...] | None:
        if not group:
            return None
        if members := tuple(agent.id for agent in self._agents() if group in agent.groups):
            return members
        raise Refused(f"No agent is in the group '{printable(group)}'", 1000)

    async def _upload_and_start_job_on_node(self, node: str, chunks: Sequence[JobChunk]) -> None:
        upload, order = chunks[0].upload, b"".join(chunk.data for chunk in chunks)

        async def send_chunk(offset: int, length: int, timeout_s: float) -> Chunk:
            data = order[offset : offset + length]
            await self._dispatcher.send_request(
                node, SendOrderChunk(JobChunk(upload, offset, data)), timeout_s
            )
            return Chunk(data, len(order))

        await self._dispatcher.transfers.run(
            Transfer(
                name=f"a job to {node}",
                peer=node,
                move=send_chunk,
                max_bytes=len(order),
                max_chunk_bytes=JOB_CHUNK_BYTES,
            )
        )
        await self._dispatcher.send_request(node, RunJob(upload))

    @handler
    async def get_job_status(self, request: ShowJob) -> JobStatus:
        """Return the job's cluster-wide status.

        The first call after the job ends merges the nodes' reports; later calls return that cached result.
        """
        job = self._local_jobs.get_job(request.job)
        if job.header.kind in FEED_JOB_KINDS:
            raise Refused("This job belongs to a feed: see garrison indicators show", UNKNOWN_JOB)
        if request.stop:
            job.stop.set()
        async with job.lock:
            if job.final is None:
                nodes = await self._poll_progress(job)
                if not all(node_progress.is_finished for node_progress in nodes.values()):
                    return build_running_status(job.header, nodes)
                job.final = await self._merge_reports(job.header, nodes)
            return job.final

    async def _poll_progress(self, job: LocalJob) -> dict[str, JobProgress]:
        """Request the job's progress from the unfinished nodes.

        A stop request is repeated each time, because a node may have missed it.
        """
        last_progress = dict.fromkeys(job.header.nodes, JobProgress(state="waiting")) | job.nodes
        unfinished = [node for node, progress in last_progress.items() if not progress.is_finished]
        places = {name: job.header.locate(name) for name in unfinished}
        responses, failures = await gather_responses(
            {
                name: self._dispatcher.send_request(node, AskJobProgress(part_id, job.stop.is_set()))
                for name, (node, part_id) in places.items()
            }
        )
        now = self._clock.monotonic()
        job.silent_since = {node: job.silent_since.get(node, now) for node in failures}
        job.nodes = last_progress | responses
        for node, error in failures.items():
            if isinstance(error, Refused) or now - job.silent_since[node] >= MAX_SILENCE_S:
                job.nodes[node] = make_failed_progress(str(error))
        return job.nodes

    async def wait_for_other_nodes(self, job: LocalJob) -> None:
        """Return when the other nodes have finished their part, or when they have had more time than they may use."""
        deadline = job.began + 2 * MAX_RUN_S  # a node may first wait for the end of another job
        while (now := self._clock.monotonic()) < deadline:
            if job.stop.is_set():
                deadline = min(deadline, now + STOP_TIMEOUT_S)
            async with job.lock:
                nodes = await self._poll_progress(job)
            if all(nodes[node].is_finished for node in job.header.nodes[1:]):
                return
            await self._clock.sleep(POLL_INTERVAL_S)

    async def fetch_spools(
        self, job: LocalJob, own: SpoolSummary, folder: Path
    ) -> tuple[list[SpoolSource], list[str]]:
        """Copy the other nodes' spools into `folder`. Return them, and a note on each node that counts differently."""
        sources, gaps = [], []
        for number, node in enumerate(job.header.nodes[1:]):
            progress, name = job.nodes.get(node, JobProgress(state="waiting")), printable(node)
            if not progress.is_finished:
                gaps.append(f"Node {name} did not finish in time: the counts across agents lack its events.")
            elif progress.spool is not None and progress.spool.size_bytes:
                if progress.spool.settings != own.settings:
                    gaps.append(
                        f"Node {name} has another ruleset or other options of detection: "
                        f"its events that need the memory were replayed with those of {job.header.nodes[0]}."
                    )
                try:
                    sources.append(
                        await self._fetch_spool(job.header, node, progress.spool, folder / str(number))
                    )
                except (GarrisonError, OSError) as error:
                    gaps.append(f"not read: the events of {name} that need the memory of detection: {error}")
                with suppress(GarrisonError):  # the node then deletes the spool with the job
                    holder, part_id = job.header.locate(node)
                    await self._dispatcher.send_request(holder, DeleteJobSpool(part_id))
        return sources, gaps

    async def _fetch_spool(
        self, header: JobHeader, node: str, spool: SpoolSummary, path: Path
    ) -> SpoolSource:
        holder, part_id = header.locate(node)
        agents = self._restricted_agents(header.copies[node].node if node in header.copies else node)
        own_agents = None if agents is None else tuple(f"[{agent.id}] ({agent.name})" for agent in agents)
        if spool.size_bytes > await asyncio.to_thread(find_spool_room, path.parent, len(header.nodes)):
            raise StoreError(str(path.parent), f"has no room for {spool.size_bytes:,} bytes")

        async def fetch_chunk(offset: int, length: int, timeout_s: float) -> Chunk:
            request = ReadJobSpool(part_id, offset, length=length)
            return Chunk(await self._dispatcher.send_request(holder, request, timeout_s), spool.size_bytes)

        transfer = Transfer(
            name=f"the events of {node}",
            peer=holder,
            move=fetch_chunk,
            max_bytes=spool.size_bytes,
            sha256=spool.sha256,
            max_chunk_bytes=JOB_CHUNK_BYTES,
        )
        with await asyncio.to_thread(path.open, "wb") as file:
            await self._dispatcher.transfers.run(transfer, lambda data: asyncio.to_thread(file.write, data))
        return SpoolSource(node=node, host_name=spool.host_name, path=str(path), own_agents=own_agents)

    async def _fetch_reports(
        self, header: JobHeader, nodes: dict[str, JobProgress]
    ) -> tuple[dict[str, bytes], dict[str, JobProgress]]:
        """Return the reports, and the progress in which a node without its report has failed."""
        reports, failures = await gather_responses(
            {
                node: self._fetch_report(*header.locate(node), progress)
                for node, progress in nodes.items()
                if progress.report_bytes
            }
        )
        return reports, nodes | {node: make_failed_progress(str(error)) for node, error in failures.items()}

    async def _merge_reports(self, header: JobHeader, nodes: dict[str, JobProgress]) -> JobStatus:
        reports, nodes = await self._fetch_reports(header, nodes)
        missing = _list_missing(self._coverage(), header.kind, header.period)
        if notes := list(dict.fromkeys([*header.gaps, *missing])):
            nodes[header.nodes[0]] = add_gaps(nodes[header.nodes[0]], notes)
        names = {"000": "manager"} | {agent.id: agent.name for agent in self._agents()}
        systems = {
            agent.id: self._uname(agent.id) or ""
            for agent in (self._agents() if header.kind == "quiet" else ())
        }
        return await asyncio.to_thread(build_final_status, header, nodes, reports, names, systems)

    async def _fetch_report(self, node: str, job_id: str, progress: JobProgress) -> bytes:
        size = progress.report_bytes

        async def fetch_chunk(offset: int, length: int, timeout_s: float) -> Chunk:
            return Chunk(
                await self._dispatcher.send_request(
                    node, ReadJobReport(job_id, offset, length=length), timeout_s
                ),
                size,
            )

        return await self._dispatcher.transfers.download(
            Transfer(
                name=f"the report of {node}",
                peer=node,
                move=fetch_chunk,
                max_bytes=size,
                sha256=progress.report_sha256,
                max_chunk_bytes=JOB_CHUNK_BYTES,
            )
        )
