"""Benchmarks inventory synchronization on running managers with a few hosts: first scans, a move to another node, and
the traffic of an idle fleet.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Sequence
from itertools import cycle

from garrison.agent.states.table import compact_json
from garrison.bench.inventory.similar_hosts import CHECKS, DAILY_MESSAGES, ModelScan, SyntheticHost
from garrison.bench.load.sealing import MessageEncryptor
from garrison.bench.options import BenchmarkTarget
from garrison.bench.run import BenchmarkRun
from garrison.core.connect import open_stream
from garrison.core.errors import Refused
from garrison.core.tasks import run_concurrently
from garrison.wire import agent_message, control
from garrison.wire.client_keys import KeyEntry, decode_key_file

MAX_HOSTS = 10
RESPONSE_TIMEOUT_S = 120.0
MAX_ROUNDS = 30
"""Maximum number of attempts to connect a host. It also limits the request rounds of one inventory synchronization."""

_RANGE = {"begin": "a", "end": "b", "checksum": "0" * 40, "id": 2}
_SENTINEL_CHECK = b"5:syscollector:" + compact_json(
    {"component": "syscollector_hotfixes", "type": "integrity_check_right", "data": _RANGE}
)
"""An integrity check that the manager always responds to.

Its response marks the end of the responses to all earlier checks.
"""


class ConnectedHost:
    """A simulated host together with its agent's connection to a manager."""

    def __init__(self, host: SyntheticHost, key: KeyEntry) -> None:
        self.host = host
        self._sealer = MessageEncryptor(key, int(time.time()))
        self._reader: asyncio.StreamReader
        self._writer: asyncio.StreamWriter | None = None

    async def connect(self, target: BenchmarkTarget) -> None:
        """Close the current connection, if any, and connect to the manager `target`."""
        for _ in range(MAX_ROUNDS):
            self.close()
            self._reader, self._writer = await open_stream(*target.agent_endpoint)
            self.send([control.encode_startup("v4.14.0")])
            try:
                await self._receive()
                return
            except (
                EOFError,
                ConnectionError,
            ):
                # the manager does not know the key yet, or has the old connection
                await asyncio.sleep(0.5)
        raise Refused(f"inventory: {target.address} does not accept an agent")

    def send(self, messages: Iterable[bytes]) -> None:
        """Encrypt agent messages and write them to the manager connection, without waiting for a response."""
        assert self._writer is not None
        self._writer.write(b"".join(map(self._sealer.encrypt_and_frame, messages)))

    async def synchronize_inventory(self) -> int:
        """Run integrity checks of all inventory tables until the manager is in sync.

        Return the number of messages that the manager requested.
        """
        messages, requested_count = self.host.build_integrity_checks(), 0
        for _ in range(MAX_ROUNDS):
            self.send([*messages, _SENTINEL_CHECK])
            messages = []
            while b"syscollector_hotfixes" not in (response := await self._receive()):
                messages += self.host.respond_to_sync_request(response)
            if not messages:
                return requested_count
            requested_count += len(messages)
        raise Refused("inventory: the synchronization does not end")

    async def _receive(self) -> bytes:
        async with asyncio.timeout(RESPONSE_TIMEOUT_S):
            envelope = await self._reader.readexactly(
                int.from_bytes(await self._reader.readexactly(4), "little")
            )
        return agent_message.decrypt_envelope(envelope, self._sealer.key).message

    def close(self) -> None:
        """Close the connection."""
        if self._writer is not None:
            self._writer.close()


async def benchmark_inventory_sync(run: BenchmarkRun, template_scan: ModelScan) -> None:
    """Benchmark inventory synchronization against the run's managers, and record the measurements.

    CPU times are summed over all manager processes.
    """
    count, record = min(run.options.agents, MAX_HOSTS), run.result.record_measurement
    if run.options.keys is None:
        await run.start_load_processes(agent_count=1)
        await run.enroll_agents(count, 1, managers=run.targets[:1])
    if len(keys := decode_key_file(run.keys_path.read_text()).entries[:count]) < count:
        raise Refused(f"inventory: only {len(keys)} of {count} agents have a key")
    hosts = [ConnectedHost(SyntheticHost(template_scan, number), key) for number, key in enumerate(keys)]
    try:
        before = run.read_total_cpu_s()
        for connected_host in hosts:
            await connected_host.connect(run.targets[0])
            connected_host.send(connected_host.host.generate_sca_messages())
        rows = await _synchronize_hosts(hosts) + count * CHECKS
        record(
            "managers: CPU for a row of a first scan",
            (run.read_total_cpu_s() - before) / rows * 1e6,
            "µs",
            "less",
        )
        for connected_host in hosts:
            await connected_host.connect(run.targets[-1])
        label = "at another node" if len(run.targets) > 1 else "after a new connection"
        record(f"managers: messages sent again {label}", await _synchronize_hosts(hosts), "", "less")
        for name, agents in (("without messages", 0), ("a quiet day", run.options.agents)):
            record(
                f"managers: {name}",
                await _measure_idle_cpu_percent(run, hosts, agents),
                "% of a core",
                "less",
            )
        if await _synchronize_hosts(hosts):
            run.result.problems.append("the managers have lost changes of the quiet day")
    except (EOFError, TimeoutError) as error:
        raise Refused("inventory: the manager does not answer integrity checks") from error
    finally:
        for connected_host in hosts:
            connected_host.close()


async def _synchronize_hosts(hosts: Sequence[ConnectedHost]) -> int:
    return sum(await run_concurrently(*(host.synchronize_inventory() for host in hosts), name="bench.host"))


async def _measure_idle_cpu_percent(
    run: BenchmarkRun, hosts: Sequence[ConnectedHost], agent_count: int
) -> float:
    """Return the managers' CPU use, in percent of a core, while `hosts` send the traffic of `agent_count` idle agents."""
    per_s, sent = agent_count * DAILY_MESSAGES / 86400, 0
    groups = (
        (connected_host, group)
        for connected_host in cycle(hosts)
        for group in connected_host.host.build_idle_agent_hourly_messages()
    )
    before, started_at = run.read_process_usage(), run.now()
    while (elapsed := run.now() - started_at) < run.options.seconds:
        while sent < elapsed * per_s:
            connected_host, group = next(groups)
            connected_host.send(group)
            sent += len(group)
        await run.sleep(0.02)
    return run.record_cpu_and_memory_usage(before, run.read_process_usage(), elapsed) / elapsed * 100
