"""Jobs on two nodes with an engine in memory: large orders, stops, limits, and nodes or processes that fail."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.lease import Lease
from garrison.core import process
from garrison.core.clock import SystemClock
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import Refused
from garrison.core.tasks import Stop
from garrison.history.rehearsal import cluster_jobs, node_jobs
from garrison.history.rehearsal.hunt import HuntResult
from garrison.history.rehearsal.orders import (
    FeedTask,
    HuntTask,
    JobOrder,
    JobRequest,
    JobTask,
    ProcessOrder,
    QuietTask,
    RehearsalTask,
)
from garrison.history.rehearsal.rpc import (
    JOB_CHUNK_BYTES,
    JobChunk,
    JobStatus,
    ListJobs,
    SendRequestChunk,
    ShowJob,
    StartJob,
    split_job_input_into_chunks,
)
from garrison.history.search.coverage import Coverage, Gap
from garrison.registry.model import Agent
from tests.history.rehearsal.past import (
    LOCAL,
    PERIOD,
    SPRAY_RULE,
    count_alerts,
    event,
    order_of,
    process_order,
    remember,
    rule_file,
)
from tests.support.memory_coordination import Hub

AGENT = Agent(id="001", name="host-1", ip="any", key="k" * 64, groups=("web",), added_at=0.0)
SPRAY = RehearsalTask(files={LOCAL: rule_file(SPRAY_RULE)})


def on_nodes(
    folder: Path,
    work: Callable[[Hub, Dispatcher, Dispatcher], Awaitable[None]],
    coverage: Callable[[], Coverage] = Coverage,
    **settings_of_b: Any,
) -> None:
    def prepare(name: str, order: JobOrder) -> ProcessOrder:
        return replace(process_order(folder / name, order), **(settings_of_b if name == "b" else {}))

    async def run() -> None:
        hub, clock, stop, nodes = Hub(), SystemClock(), Stop(), []
        async with asyncio.TaskGroup() as tasks:
            for names in ("ab", "ba"):
                link = hub.link(names[0])
                node = Dispatcher(link, Lease(link, clock, names, is_candidate=False), clock)
                jobs = node_jobs.NodeJobs(partial(prepare, names[0]), folder / names[0] / "jobs", clock)
                node.add(
                    jobs,
                    cluster_jobs.ClusterJobs(
                        jobs,
                        node,
                        clock,
                        SystemEntropy(),
                        nodes=partial(list, names),
                        agents=lambda: [AGENT],
                        restricted_agents=lambda node: None,
                        uname=lambda agent_id: None,
                        coverage=coverage,
                    ),
                )
                tasks.create_task(jobs.run(stop))
                nodes.append(node)
            await work(hub, *nodes)
            stop.set()

    asyncio.run(run())


async def start(node: Dispatcher, task: JobTask | None = None, group: str = "") -> str:
    pieces = split_job_input_into_chunks(JobRequest(task=task or QuietTask(), period=PERIOD, group=group))
    for piece in pieces:
        await node.execute_command(SendRequestChunk(piece))
    return (await node.execute_command(StartJob(pieces[0].upload))).id


async def end(node: Dispatcher, job: str, *, stop: bool = False) -> JobStatus:
    async with asyncio.timeout(280):
        while (status := await node.execute_command(ShowJob(job, stop))).state == "running":  # noqa: ASYNC110  tools poll too
            await asyncio.sleep(0.05)
    return status


@pytest.mark.long
@pytest.mark.timeout(300)
def test_large_job_and_report_are_sent_in_chunks_and_readable_from_another_node(tmp_path: Path) -> None:
    names = tuple(f"n{number}.{'x' * 60}.{'y' * 60}.example" for number in range(2_100))
    remember(tmp_path / "a", [event(1, name) for name in names[:600]])
    remember(tmp_path / "b", [event(1, names[-1]), event(2, names[-2], agent=2)])

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        status = await end(b, await start(a, HuntTask(indicators=names), "web"))
        assert status.state == "done" and status.nodes["a"].report_bytes > JOB_CHUNK_BYTES
        assert isinstance(status.result, HuntResult)
        assert {each.indicator for each in status.result.sightings} == {*names[:600], names[-1]}

    on_nodes(tmp_path, work)


def test_new_jobs_are_rejected_while_too_many_are_unfinished_and_accepted_once_those_stop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(process, "python_command", lambda *_: ("sleep", "300"))

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        jobs = [await start(a) for _ in range(node_jobs.MAX_OPEN)]
        with pytest.raises(Refused, match="not finished yet"):
            await start(b)
        assert (await a.execute_command(ShowJob(jobs[-1]))).nodes["b"].state == "waiting"
        for job in reversed(jobs):
            assert [each.state for each in (await end(b, job, stop=True)).nodes.values()] == ["stopped"] * 2
        await start(b)  # ends with its node

    on_nodes(tmp_path, work)


def test_job_status_reports_failure_for_an_unreachable_node_and_a_crashed_process(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(process, "python_command", lambda *_: ("false",))

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        job = await start(a)
        hub.cut("b")
        assert not (await a.execute_command(ShowJob(job))).nodes["b"].is_finished, (
            "a short absence is no failure"
        )
        monkeypatch.setattr(cluster_jobs, "MAX_SILENCE_S", 0.0)
        status = await end(a, job)
        assert status.state == status.nodes["b"].state == "failed"
        assert "ended with status 1" in status.nodes["a"].notes[0]
        for _ in range(node_jobs.MAX_RETAINED_JOBS):
            await end(a, await start(a))
        with pytest.raises(Refused, match="too old"):
            await a.execute_command(ShowJob(job))

    on_nodes(tmp_path, work)


def test_invalid_job_requests_are_rejected(tmp_path: Path) -> None:
    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        with pytest.raises(Refused, match="No agent is in the group 'db'"):
            await start(a, group="db")
        data = b'{"task":{"type":"rehearsal","files":{"../x":""}}}'
        for upload, reason in (
            (sha256(data).hexdigest()[:16], "is not in etc/rules"),
            ("0" * 16, "wrong checksum"),
        ):
            await a.execute_command(SendRequestChunk(JobChunk(upload, 0, data)))
            with pytest.raises(Refused, match=reason):
                await a.execute_command(StartJob(upload))
        with pytest.raises(Refused, match="does not continue"):
            await a.execute_command(SendRequestChunk(JobChunk("0" * 16, 1 << 40, b"x")))

    on_nodes(tmp_path, work)


def remember_spray(folder: Path) -> None:
    remember(folder / "a", [event(1), event(3, agent=3), event(4, "v1 opened")])
    remember(folder / "b", [event(2, agent=2), event(5, "v1 opened")])


@pytest.mark.long
def test_any_node_shows_the_counts_across_nodes_and_no_spool_stays(tmp_path: Path) -> None:
    remember_spray(tmp_path)

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        status = await end(b, await start(a, SPRAY))
        assert (status.state, status.events, status.total) == ("done", 5, 5)
        assert count_alerts(status) == {11: 3, 102: 1}
        assert not list(tmp_path.glob("?/jobs/*"))

    on_nodes(tmp_path, work)


@pytest.mark.long_table
@pytest.mark.parametrize(
    ("settings", "state", "alerts", "note"),
    [
        ({"shares_detection": False}, "done", {11: 3}, ""),
        ({"ignores_each_agent": True}, "partial", {11: 3, 102: 1}, "Node b has another ruleset"),
    ],
)
def test_a_node_that_counts_differently_makes_the_result_partial_unless_it_detects_alone_by_its_settings(
    tmp_path: Path, settings: dict[str, Any], state: str, alerts: dict[int, int], note: str
) -> None:
    remember_spray(tmp_path)

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        status = await end(a, await start(a, SPRAY))
        assert (status.state, count_alerts(status)) == (state, alerts)
        assert "".join(status.nodes["a"].notes).startswith(note)

    on_nodes(tmp_path, work, **settings)


@pytest.mark.long
def test_a_spool_that_cannot_be_fetched_makes_the_result_partial(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    remember_spray(tmp_path)
    monkeypatch.setattr(cluster_jobs, "find_spool_room", lambda folder, node_count: 0)

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        status = await end(a, await start(a, SPRAY))
        assert (status.state, status.events, count_alerts(status)) == ("partial", 4, {11: 2})
        assert "lacks 1 events" in status.nodes["a"].notes[0] and "has no room" in status.nodes["a"].notes[1]

    on_nodes(tmp_path, work)


@pytest.mark.long_table
@pytest.mark.parametrize(("replay_s", "state", "events"), [(280.0, "done", 5), (0.0, "stopped", 2)])
def test_a_stop_before_the_replay_of_the_spools_leaves_it_a_short_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, replay_s: float, state: str, events: int
) -> None:
    remember_spray(tmp_path)
    wait_for_other_nodes = cluster_jobs.ClusterJobs.wait_for_other_nodes

    async def wait_and_stop(collector: cluster_jobs.ClusterJobs, job: node_jobs.LocalJob) -> None:
        await wait_for_other_nodes(collector, job)
        job.stop.set()

    monkeypatch.setattr(cluster_jobs.ClusterJobs, "wait_for_other_nodes", wait_and_stop)
    monkeypatch.setattr(node_jobs, "STOPPED_REPLAY_S", replay_s)

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        status = await end(b, await start(a, SPRAY))
        assert (status.state, status.events, status.total) == (state, events, 5)

    on_nodes(tmp_path, work)


@pytest.mark.long
def test_a_job_names_the_alerts_that_were_missing_at_its_start(tmp_path: Path) -> None:
    remember_spray(tmp_path)
    gaps = [Gap("b", "alerts", int(PERIOD.since), int(PERIOD.until), holder="a")]

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        job = await start(a)
        gaps.clear()
        status = await end(a, job)
        assert status.state == "partial" and "not read: alerts of b: it has lost" in str(
            status.nodes["a"].notes
        )

    on_nodes(tmp_path, work, lambda: Coverage(gaps=tuple(gaps)))


@pytest.mark.long
def test_a_job_is_partial_at_a_node_that_does_not_see_the_cluster(tmp_path: Path) -> None:
    remember_spray(tmp_path)

    async def work(hub: Hub, a: Dispatcher, b: Dispatcher) -> None:
        status = await end(a, await start(a, SPRAY))
        assert status.state == "partial"
        assert "events of b: the asked node does not see the cluster" in str(status.nodes["a"].notes)

    on_nodes(tmp_path, work, lambda: Coverage(unseen=("b",)))


def test_the_jobs_of_feeds_take_no_place_of_an_operators_job(tmp_path: Path) -> None:
    async def run() -> None:
        jobs, stop = node_jobs.NodeJobs(partial(process_order, tmp_path), tmp_path, SystemClock()), Stop()

        def submit(task: JobTask | FeedTask, number: int) -> None:
            order = order_of(task, "a")
            jobs.submit_job(replace(order, header=replace(order.header, id=f"{number:016}")))

        for number in range(node_jobs.MAX_RETAINED_JOBS):  # each ends the one before
            submit(FeedTask(feed="list", values=()), 100 + number)
        for number in range(node_jobs.MAX_OPEN):
            submit(QuietTask(), number)
        submit(FeedTask(feed="list", values=(), max_reading_s=1.0), 200)
        assert [job.kind for job in await jobs.list_jobs(ListJobs())] == ["quiet"] * node_jobs.MAX_OPEN
        stop.set()
        await jobs.run(stop)

    asyncio.run(run())
