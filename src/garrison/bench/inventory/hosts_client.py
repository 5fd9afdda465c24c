"""Measures running managers with a few connected hosts: first scans, a move, and the messages of a quiet fleet."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable, Sequence
from itertools import cycle

from garrison.agent.states.table import compact_json
from garrison.bench.inventory.similar_hosts import CHECKS, DAILY_MESSAGES, ModelScan, SimilarHost
from garrison.bench.load.sealing import Sealer
from garrison.bench.options import BenchmarkTarget
from garrison.bench.run import BenchmarkRun
from garrison.core.connect import open_stream
from garrison.core.errors import Refused
from garrison.core.tasks import run_all
from garrison.wire import agent_message, control
from garrison.wire.client_keys import KeyEntry, decode_key_file

MAX_HOSTS = 10
ANSWER_WITHIN_S = 120.0
MAX_ROUNDS = 30
"""Rounds of one synchronization."""

_RANGE = {"begin": "a", "end": "b", "checksum": "0" * 40, "id": 2}
_LAST_CHECK = b"5:syscollector:" + compact_json(
    {"component": "syscollector_hotfixes", "type": "integrity_check_right", "data": _RANGE}
)
"""This check always gets an answer, after those to all earlier ones."""


class ConnectedHost:
    """A host and its agent's connection."""

    def __init__(self, host: SimilarHost, key: KeyEntry) -> None:
        self.host = host
        self._sealer = Sealer(key, int(time.time()))
        self._reader: asyncio.StreamReader
        self._writer: asyncio.StreamWriter | None = None

    async def connect(self, target: BenchmarkTarget) -> None:
        """Leave the present manager, and connect to `target`."""
        for _ in range(MAX_ROUNDS):
            self.close()
            self._reader, self._writer = await open_stream(*target.place)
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
        """Send messages without waiting."""
        assert self._writer is not None
        self._writer.write(b"".join(map(self._sealer.frame, messages)))

    async def synchronize(self) -> int:
        """Check all tables; return the number of messages that the manager asked for."""
        messages, asked = self.host.checks(), 0
        for _ in range(MAX_ROUNDS):
            self.send([*messages, _LAST_CHECK])
            messages = []
            while b"syscollector_hotfixes" not in (answer := await self._receive()):
                messages += self.host.answer(answer)
            if not messages:
                return asked
            asked += len(messages)
        raise Refused("inventory: the synchronization does not end")

    async def _receive(self) -> bytes:
        async with asyncio.timeout(ANSWER_WITHIN_S):
            envelope = await self._reader.readexactly(
                int.from_bytes(await self._reader.readexactly(4), "little")
            )
        return agent_message.open_envelope(envelope, self._sealer.key).message

    def close(self) -> None:
        """Close the connection."""
        if self._writer is not None:
            self._writer.close()


async def measure_managers(run: BenchmarkRun, scan: ModelScan) -> None:
    """Note the figures of the run's managers. CPU times are sums over all their processes."""
    count, note = min(run.options.agents, MAX_HOSTS), run.result.note
    if run.options.keys is None:
        await run.start_workers(agents=1)
        await run.enroll(count, 1, places=run.targets[:1])
    if len(keys := decode_key_file(run.keys.read_text()).entries[:count]) < count:
        raise Refused(f"inventory: only {len(keys)} of {count} agents have a key")
    hosts = [ConnectedHost(SimilarHost(scan, number), key) for number, key in enumerate(keys)]
    try:
        before = run.cpu_until_now()
        for connected_host in hosts:
            await connected_host.connect(run.targets[0])
            connected_host.send(connected_host.host.assessment())
        rows = await _synchronize(hosts) + count * CHECKS
        note(
            "managers: CPU for a row of a first scan",
            (run.cpu_until_now() - before) / rows * 1e6,
            "µs",
            "less",
        )
        for connected_host in hosts:
            await connected_host.connect(run.targets[-1])
        place = "at another node" if len(run.targets) > 1 else "after a new connection"
        note(f"managers: messages sent again {place}", await _synchronize(hosts), "", "less")
        for name, agents in (("without messages", 0), ("a quiet day", run.options.agents)):
            note(
                f"managers: {name}",
                await _measure_idle_cpu_percent(run, hosts, agents),
                "% of a core",
                "less",
            )
        if await _synchronize(hosts):
            run.result.problems.append("the managers have lost changes of the quiet day")
    except (EOFError, TimeoutError) as error:
        raise Refused("inventory: the manager does not answer integrity checks") from error
    finally:
        for connected_host in hosts:
            connected_host.close()


async def _synchronize(hosts: Sequence[ConnectedHost]) -> int:
    return sum(await run_all(*(host.synchronize() for host in hosts), name="bench.host"))


async def _measure_idle_cpu_percent(run: BenchmarkRun, hosts: Sequence[ConnectedHost], agents: int) -> float:
    """Return the percent of a core for the messages of `agents` quiet agents, which the few hosts send in turn."""
    per_s, sent = agents * DAILY_MESSAGES / 86400, 0
    groups = (
        (connected_host, group)
        for connected_host in cycle(hosts)
        for group in connected_host.host.build_quiet_hour_messages()
    )
    before, began = run.usage(), run.now()
    while (elapsed := run.now() - began) < run.options.seconds:
        while sent < elapsed * per_s:
            connected_host, group = next(groups)
            connected_host.send(group)
            sent += len(group)
        await run.sleep(0.02)
    return run.record_usage(before, run.usage(), elapsed) / elapsed * 100
