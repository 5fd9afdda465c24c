"""The rows about several analyzers. They compare two forms of the checkout, because the baseline has only one."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass

import psutil

from benchmarks.release.builds import Build
from benchmarks.release.node import MeasuredNode, run_node
from benchmarks.release.rows import Setup
from benchmarks.release.streams import Stream
from benchmarks.release.table import Line
from garrison.bench.usage import compute_usage_between_readings
from garrison.core.tasks import start_task

FIRST_RATE, EXCESS = 40_000, 1.8
"""Events a second for one analyzer. Several get EXCESS times its result, because the sender shares their cores."""

WARM_UP_S, FLOOD_S = 15.0, 30.0
"""The first is long enough for a node to start one more analyzer."""


@dataclass(frozen=True, slots=True)
class Flood:
    """A node at its limit: its events a second, the µs of an event in all processes and in the main one."""

    rate: float
    total_us: float
    main_us: float
    analyzers: int


async def pause_sealing(node: MeasuredNode) -> None:
    """Keep the processes of the history suspended until this task is cancelled."""
    paused: set[psutil.Process] = set()
    try:
        while True:
            for pid, reading in (await asyncio.to_thread(node.run.read_process_usage)).items():
                with suppress(psutil.NoSuchProcess):
                    if ".history." in reading.name and (process := psutil.Process(pid)) not in paused:
                        process.suspend()
                        paused.add(process)
            await asyncio.sleep(0.5)
    finally:
        for process in paused:
            with suppress(psutil.NoSuchProcess):
                process.resume()


async def flood(build: Build, stream: Stream, rate: float, seconds: float, *settings: str) -> Flood:
    """Send a node more prepared frames than it can analyze, with its sealing paused."""
    async with run_node(build, stream, marks_per_s=0.0, settings=settings) as node:
        run = node.run
        await node.connect_agents()
        await run.follower.stop()  # reading the alerts would take a part of the cores
        pausing = start_task(pause_sealing(node), name="sealing")
        try:
            await run.set_event_rate(rate)
            await asyncio.sleep(WARM_UP_S)
            first, before, began = (
                await run.fetch_received_event_count(),
                run.read_process_usage(),
                time.monotonic(),
            )
            await asyncio.sleep(seconds)
            last, after = await run.fetch_received_event_count(), run.read_process_usage()
            elapsed_s = time.monotonic() - began
            await run.set_event_rate(0.0)
        finally:
            pausing.cancel()
        assert first is not None and last is not None and node.local.process is not None
        usages, per_event = compute_usage_between_readings(before, after), 1e6 / (last - first)
        return Flood(
            (last - first) / elapsed_s,
            per_event * sum(usage.cpu_s for usage in usages),
            per_event * sum(usage.cpu_s for usage in usages if usage.pid == node.local.process.pid),
            1 + sum(".analyzer." in usage.name for usage in usages),
        )


async def measure_analyzers(setup: Setup) -> AsyncIterator[Line]:
    """Yield the gain of a second analyzer, and the part of an event's CPU time that stays in the main process."""
    build, seconds = setup.builds[1], FLOOD_S * setup.scale
    for name in setup.streams:
        stream, label = setup.get_stream(name), f"{name}"
        one = await flood(build, stream, FIRST_RATE, seconds, "garrison.analyzers=0")
        some = await flood(build, stream, EXCESS * one.rate, seconds)
        note = f"one analyzer; {some.analyzers} without a setting"
        yield Line(f"{label}: events a second", one.rate, some.rate, 1.6, is_more_better=True, note=note)
        for acceptors, goal in ((0, None), (1, 0.1)):
            split = await flood(
                build,
                stream,
                EXCESS * one.rate,
                seconds,
                "garrison.analyzers=2",
                f"garrison.acceptors={acceptors}",
            )
            text = f"  µs of an event, with {acceptors} acceptors"
            yield Line(text, split.total_us, split.main_us, goal, note="all processes; the main process")
