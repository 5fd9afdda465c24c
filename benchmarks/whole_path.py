"""Measures an event from its sealed frame to its alert in the file: one process, without the network.

    python -m benchmarks.whole_path [--reference DIR] [--agents 1000] [--rounds 5] [--profile]

The agents' port, the analysis and the outputs are those of a node; sockets are played, each event is a read of its own.
The parts are measured by themselves, so that what lies between them is seen. CPU-seconds; the median counts.
"""

from __future__ import annotations

import argparse
import asyncio
import cProfile
import gc
import pstats
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, cast

import uvloop

from benchmarks.analysis import CONTEXT, choose_queue, read_streams
from garrison.alerts.sink import AlertSink, SinkPlan
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer, get_build_variant
from garrison.bench.load.sealing import MessageEncryptor
from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.clock import SystemClock
from garrison.core.entropy import SystemEntropy
from garrison.core.garbage import reduce_gc_frequency
from garrison.core.tasks import Stop, start_task
from garrison.ingest.intake import READ_BATCH_S
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.server import AgentServer
from garrison.ingest.tcp_peer import TcpPeer
from garrison.pipeline.events import EventPipeline
from garrison.registry.model import Agent
from garrison.wire.event_line import format_agent_location
from tests.support.reference import load_full_ruleset

READS_A_TURN = 32
"""Connections with data in each turn of the event loop."""

REPEATED = 4
"""Repetitions of the mixed corpus in one round, because the corpus is short."""


class Quiet:
    """Stands in for the parts of a node that handle no events."""

    def __init__(self, count: int) -> None:
        agents = (Agent(id=f"{n:03d}", name=f"host-{n}", ip="any", key="k" * 64) for n in range(1, count + 1))
        self.agents = {agent.id: agent for agent in agents}

    def agent(self, identity: str) -> Agent | None:
        return self.agents.get(identity)

    def get_bundle(self, groups: tuple[str, ...]) -> None:
        return None

    async def can_serve_agent(self, identity: str) -> bool:
        return True

    def record_startup(self, *words: object) -> None: ...


class Wire:
    """A transport that takes everything."""

    def get_extra_info(self, name: str) -> tuple[str, int] | None:
        return ("127.0.0.1", 1) if name == "peername" else None

    def is_closing(self) -> bool:
        return False

    def get_write_buffer_size(self) -> int:
        return 0

    def write(self, data: bytes) -> None: ...
    def close(self) -> None: ...
    def abort(self) -> None: ...
    def pause_reading(self) -> None: ...
    def resume_reading(self) -> None: ...


async def measure(program: Program, logs: list[bytes], agents: int, rounds: int, *, profiles: bool) -> None:
    """Prints what an event costs; with `profiles`, also where."""
    with tempfile.TemporaryDirectory() as folder:
        clock = SystemClock()
        outputs = AlertSink(Path(folder) / "logs", SinkPlan(), CONTEXT, clock)
        analyzer = Analyzer(program, host_name=b"manager")
        pipeline = EventPipeline(analyzer, outputs, time.time)
        rest: Any = Quiet(agents)
        deps = AgentServerDependencies(
            keys=rest, bundles=rest, statuses=rest, cluster=rest, events=pipeline, clock=clock,
            entropy=SystemEntropy(), counter_file=Path(folder) / "rids/sender_counter",
        )  # fmt: skip
        server = AgentServer(RemoteConfig(), InternalOptions(garrison_admit_per_s=0), deps)
        stop = Stop()
        writing = start_task(outputs.run(stop), name="outputs")
        reads = await _connected(server, list(rest.agents.values()), logs)
        gc.collect()
        gc.freeze()
        reduce_gc_frequency()

        async def whole() -> None:
            for number, (peer, frame) in enumerate(reads):
                peer.data_received(frame)
                if number % READS_A_TURN == 0:
                    await asyncio.sleep(0)
            await asyncio.sleep(2 * READ_BATCH_S)
            await outputs.flush()

        await whole()
        seconds = []
        for _ in range(rounds):
            before = time.process_time()
            await whole()
            seconds.append(time.process_time() - before)
        us, minimum = (1e6 * each / len(reads) for each in (statistics.median(seconds), min(seconds)))
        print(
            f"whole path: {us:.1f} us an event, {1e6 / us:,.0f} events a CPU-second; at least {minimum:.1f} us"
        )
        _alone(analyzer, outputs, logs, rounds)
        if profiles:
            watch = cProfile.Profile(time.process_time)
            watch.enable()
            await whole()
            watch.disable()
            pstats.Stats(watch).sort_stats("tottime").print_stats(45)
        stop.set()
        await writing


def _alone(analyzer: Analyzer, outputs: AlertSink, logs: list[bytes], rounds: int) -> None:
    """The analysis without and with the outputs' `write`."""
    arrivals = [
        Arrival(
            queue=choose_queue(log),
            location=format_agent_location("001", "host-1", "any", b"/var/log/x"),
            message=log,
            at=time.time(),
        )
        for log in logs
    ]
    judged, written = [], []
    for _ in range(rounds):
        before = time.process_time()
        verdicts = [analyzer.analyze(arrival) for arrival in arrivals]
        judged.append(time.process_time() - before)
        before = time.process_time()
        outputs.write([(verdict, b"") for verdict in verdicts if verdict is not None])
        written.append(time.process_time() - before)
    for name, seconds in (("analysis", judged), ("outputs' write", written)):
        print(f"  {name}: {1e6 * min(seconds) / len(logs):.1f} us")


async def _connected(
    server: AgentServer, agents: list[Agent], logs: list[bytes]
) -> list[tuple[TcpPeer, bytes]]:
    """Connect all agents, and return their frames in the order of sending."""
    peers = []
    for agent in agents:
        peer, sealer = TcpPeer(server.driver), MessageEncryptor(agent.entry, 1)
        peer.connection_made(cast(asyncio.Transport, Wire()))
        peer.data_received(sealer.encrypt_and_frame(b'#!-agent startup {"version":"v4.14.7"}'))
        peers.append((peer, sealer))
    await asyncio.sleep(0.05)
    assert all(peer.session.is_greeted for peer, _ in peers)
    return [
        (
            peers[number % len(peers)][0],
            peers[number % len(peers)][1].encrypt_and_frame(choose_queue(log).encode() + b":/var/log/x:" + log),
        )
        for number, log in enumerate(logs)
    ]


def main(arguments: Sequence[str] | None = None) -> int:
    """Measures the mixed corpus."""
    parser = argparse.ArgumentParser(prog="benchmarks.whole_path", description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--reference", type=Path, default=Path("../shared"), help="folder of the reference data"
    )
    parser.add_argument("--agents", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--profile", action="store_true")
    wanted = parser.parse_args(arguments)
    program = compile_program(load_full_ruleset(wanted.reference))
    print(f"the analysis is {get_build_variant()}")
    logs = read_streams(wanted.reference, program)[0][1] * REPEATED
    uvloop.run(measure(program, logs, wanted.agents, wanted.rounds, profiles=wanted.profile))
    return 0


if __name__ == "__main__":
    sys.exit(main())
