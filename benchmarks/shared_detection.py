"""Measures what the cluster's detection and its copies cost: real nodes with and without them, in one run.

    python -m benchmarks.shared_detection [--nodes 1 3 6] [--rate 2000] [--seconds 15] [--rounds 3]

1,000 agents send the stream `fleet` of the reference data to nodes with the starter rules. The figures are the CPU time
of all nodes with their engines, and the bytes on the loopback interface without the agents' own. Use an idle machine.
"""

from __future__ import annotations

import argparse
import ast
import asyncio
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import psutil

from garrison.analysis.event import Arrival
from garrison.bench.load.sealing import MessageEncryptor
from garrison.bench.usage_reader import read_total_cpu_s
from garrison.registry.model import Agent
from garrison.wire.event_line import extract_agent_id
from tests.support.cluster import Cluster, cluster
from tests.support.reference import ROOT

AGENTS, STEP_S, PACKET_BYTES = 1_000, 0.05, 2 * 52
"""PACKET_BYTES are the headers of one frame and of its acknowledgement."""
NO_COPIES = "<ossec_config><history><copies>no</copies></history></ossec_config>"


def read_fleet(count: int) -> list[Arrival]:
    """Return events of the stream `fleet`. Its script imports modules of an earlier release, which are left out."""
    script = ast.parse((ROOT / "tools/spikes/streams.py").read_text())
    script.body = [
        node for node in script.body if not getattr(node, "module", "").startswith(("garrison", "benchmarks"))
    ]
    names: dict[str, Any] = {"Arrival": Arrival}
    exec(compile(script, "streams.py", "exec"), names)
    names["SHARED"] = ROOT
    return list(names["fleet"](count))


def count_events(nodes: Cluster) -> int:
    """Return the events that all nodes have analyzed."""
    statuses = [nodes.ask(name, "status") for name in nodes.nodes]
    return sum(status["events"] - status["unjudged"] for status in statuses)


async def send_events(
    nodes: Cluster, agents: list[Agent], events: list[Arrival], rate: int
) -> tuple[float, float]:
    """Return the µs of CPU time and the bytes between nodes for one event. The first quarter only warms up."""
    addresses = [node.address for node in nodes.nodes.values()]
    senders = {}
    for number, agent in enumerate(agents):
        reader, writer = await asyncio.open_connection(addresses[number % len(addresses)], nodes.agent_port)
        sealer = MessageEncryptor(agent.entry, 1)
        writer.write(sealer.encrypt_and_frame(b'#!-agent startup {"version":"v4.14.7"}'))
        await reader.read(1024)
        senders[agent.id] = writer, sealer
    frames = []
    for event in events:
        writer, sealer = senders[extract_agent_id(event.location)]
        message = b"%b:%b:%b" % (event.queue.encode(), event.location.partition(b"->")[2], event.message)
        frames.append((writer, sealer.encrypt_and_frame(message)))
    pids = [node.process.pid for node in nodes.nodes.values() if node.process]
    readings = []
    for part in (frames[: len(frames) // 4], frames[len(frames) // 4 :]):
        expected, began, step = count_events(nodes) + len(part), time.monotonic(), int(rate * STEP_S)
        for first in range(0, len(part), step):
            for writer, frame in part[first : first + step]:
                writer.write(frame)
            await asyncio.sleep(max(0.0, began + (first + step) / rate - time.monotonic()))
        await asyncio.sleep(2.0)  # the last checkpoints and copies
        nodes.wait(lambda expected=expected: count_events(nodes) >= expected)
        readings.append((read_total_cpu_s(pids), psutil.net_io_counters(pernic=True)["lo"].bytes_sent))
    for name in nodes.nodes:
        for problem in nodes.ask(name, "status")["problems"]:
            print(f"  {name}: {problem}")
    for writer, _ in senders.values():
        writer.close()
    own_bytes = sum(len(frame) + PACKET_BYTES for _, frame in part)
    cpu_s, sent_bytes = (after - before for before, after in zip(*readings, strict=True))
    return 1e6 * cpu_s / len(part), (sent_bytes - own_bytes) / len(part)


def measure(node_count: int, is_sharing: bool, events: list[Arrival], rate: int) -> tuple[float, float]:
    """Return the figures of `send_events` for a new cluster."""
    agents = [Agent(id=f"{n:03d}", name=f"host-{n}", ip="any", key=f"{n:064x}") for n in range(1, AGENTS + 1)]
    options = {"garrison.admission_rate": 0, "garrison.shared_detection": int(is_sharing)}
    masters = 1 if node_count < 3 else 3
    with (
        tempfile.TemporaryDirectory() as folder,
        cluster(
            Path(folder), masters=masters, workers=node_count - masters, options=options, start=False
        ) as nodes,
    ):
        for node in () if is_sharing else nodes.nodes.values():
            with (node.home / "etc/ossec.conf").open("a") as file:
                file.write(NO_COPIES)
        nodes.start()
        keys = Path(folder) / "client.keys"
        keys.write_text("".join(f"{agent.id} {agent.name} any {agent.key}\n" for agent in agents))
        assert nodes.garrison("m1", "import-keys", str(keys)).returncode == 0
        return asyncio.run(send_events(nodes, agents, events, rate))


def main(arguments: Sequence[str] | None = None) -> int:
    """Print one row for each size of cluster."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.shared_detection", description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3, 6])
    parser.add_argument("--rate", type=int, default=2_000, help="events a second, in all")
    parser.add_argument("--seconds", type=int, default=15)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    events = read_fleet(options.rate * options.seconds * 4 // 3)
    print("nodes  µs alone  µs shared  ratio of each round  bytes alone  bytes shared")
    for count in options.nodes:
        rounds = [
            (*measure(count, False, events, options.rate), *measure(count, True, events, options.rate))
            for _ in range(options.rounds)
        ]
        alone_us, alone_bytes, shared_us, shared_bytes = map(statistics.median, zip(*rounds, strict=True))
        ratios = " ".join(f"{figures[2] / figures[0]:.2f}" for figures in rounds)
        print(
            f"{count:5}{alone_us:10.0f}{shared_us:11.0f}  {ratios:<19}{alone_bytes:13.0f}{shared_bytes:14.0f}"
        )
    return 0


if __name__ == "__main__":
    sys.exit(main())
