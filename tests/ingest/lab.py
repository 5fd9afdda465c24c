"""Registered agents, and test doubles for the parts of a node that the server uses. They record each call."""

from __future__ import annotations

import asyncio
import hashlib
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from garrison.analysis.event import Arrival
from garrison.analysis.native import Arrivals
from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.errors import ClusterUnavailable
from garrison.core.limits.budget import Budget
from garrison.core.tasks import Stop, start_task
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.server import AgentServer
from garrison.ingest.wal import WriteAheadLog
from garrison.registry.model import Agent
from garrison.wire import agent_message, node_probe
from tests.support.clock import FakeClock, SeededEntropy
from tests.support.peers.stock_agent import StockAgent
from tests.support.ports import free_port

CLUSTER_KEY = "k" * 32
WEB = Agent(id="001", name="web01", ip="any", key="a" * 64, groups=("web",))
DB = Agent(id="002", name="db01", ip="any", key="b" * 64)
BY_ADDRESS = Agent(id="003", name="fixed", ip="127.0.0.1", key="c" * 64, groups=("web",))
LATE = Agent(id="777", name="late", ip="any", key="d" * 64, groups=("web",))


@dataclass
class Bundle:
    data: bytes

    async def read(self) -> bytes:
        return self.data

    @property
    def md5(self) -> str:
        return hashlib.md5(self.data, usedforsecurity=False).hexdigest()


class Node:
    """Test doubles for the parts of a node. They record each call."""

    def __init__(
        self,
        tmp_path: Path,
        options: InternalOptions | None = None,
        journal: WriteAheadLog | None = None,
        node_budget: Budget | None = None,
        **config: Any,
    ) -> None:
        self.known = {agent.id: agent for agent in (WEB, DB, BY_ADDRESS)}
        self.in_engine = {LATE.id: LATE}
        self.clock = FakeClock()
        self.events: list[Arrival] = []
        self.statuses: list[tuple[Any, ...]] = []
        self.lost: list[str] = []
        self.sent_away: list[str] = []
        self.bundles: dict[tuple[str, ...], Bundle] = {}
        self.may = True
        self.is_cut_off = False
        self.knows_what_was_said = True
        self.assigned: list[str] = []
        self.asked: list[str] = []
        self.keep_events, self.count = True, 0
        self.free = asyncio.Event()
        self.free.set()
        self.config = RemoteConfig(**{"local_ip": "127.0.0.1", "port": free_port(), **config})
        self.unwritten: list[Callable[[], None]] = []
        deps = AgentServerDependencies(
            keys=self, bundles=self, statuses=self, cluster=self, events=self,
            clock=self.clock, entropy=SeededEntropy(), counter_file=tmp_path / "rids/sender_counter",
            journal=journal, after_written=self.unwritten.append, node_budget=node_budget or Budget(),
            answer_probe=self.answer_probe,
        )  # fmt: skip
        usual = InternalOptions(
            remoted_response_timeout_s=5, garrison_admit_per_s=0, garrison_agent_kb_per_s=0
        )
        self.server = AgentServer(self.config, options or usual, deps)

    async def answer_probe(self, probe: bytes) -> bytes:
        return node_probe.encode_probe_response(probe, CLUSTER_KEY, "node01", bytes(node_probe.NONCE_BYTES))

    def agent(self, agent_id: str) -> Agent | None:
        return self.known.get(agent_id)

    def by_address(self, ip: str) -> Agent | None:
        return next((agent for agent in self.known.values() if agent.ip == ip), None)

    async def find(self, agent_id: str) -> Agent | None:
        await asyncio.sleep(0)
        if self.is_cut_off:
            raise ClusterUnavailable("no member is reachable")
        return self.in_engine.get(agent_id)

    async def find_address(self, ip: str) -> Agent | None:
        return None

    def get_bundle(self, groups: tuple[str, ...]) -> Bundle | None:
        return self.bundles.get(groups)

    def record_startup(self, *words: Any) -> None:
        self.statuses.append(("startup", words[0], words[2]))

    def record_refusal(self, *words: Any) -> None:
        self.statuses.append(("refusal", *words))

    def record_keepalive(self, agent_id: str, session: str, keepalive: Any, *, synced: bool) -> None:
        self.statuses.append(("keepalive", agent_id, synced))

    def record_seen(self, seen: Sequence[tuple[str, str]]) -> Sequence[str]:
        ids = [identity for identity, _ in seen]
        self.statuses += [("seen", identity) for identity in ids]
        return () if self.knows_what_was_said else ids

    def record_shutdown(self, agent_id: str, session: str) -> None:
        self.statuses.append(("shutdown", agent_id))

    def record_sent_away(self, agent_id: str, session: str) -> None:
        self.sent_away.append(agent_id)

    def record_lost(self, agent_id: str, session: str) -> None:
        self.lost.append(agent_id)

    async def can_serve_agent(self, agent_id: str) -> bool:
        self.asked.append(agent_id)
        return self.may

    async def assign_default_group(self, agent_id: str) -> None:
        self.assigned.append(agent_id)

    def submit_events(self, batch: Arrivals) -> bool:
        self.count += len(batch)
        if self.keep_events:
            self.events += batch.to_list()
        return self.free.is_set()

    def write(self) -> None:
        """Report all events so far as written."""
        while self.unwritten:
            self.unwritten.pop(0)()

    async def wait_for_room(self) -> None:
        await self.free.wait()

    @property
    def port(self) -> int:
        return self.config.port


@asynccontextmanager
async def running(node: Node) -> AsyncIterator[Node]:
    stop = Stop()
    task = start_task(node.server.run(stop), name="server")
    await asyncio.wait_for(node.server.listening.wait(), 60)
    try:
        yield node
    finally:
        stop.set()
        await asyncio.wait_for(task, 60)


def scene(coroutine: Any) -> None:
    asyncio.run(coroutine)


class UdpAgent:
    """A stock agent that speaks UDP."""

    def __init__(self, agent: Agent, port: int, address: str = "127.0.0.1") -> None:
        self._agent = StockAgent(agent)
        self._key = agent_message.derive_channel_key(agent.entry)
        self._sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._sock.setblocking(False)
        self._sock.connect((address, port))

    def send(self, *messages: bytes) -> None:
        for message in messages:
            self._sock.send(self._agent.seal(message))

    def send_after(self, header: bytes, message: bytes) -> None:
        self._sock.send(header + self._agent.seal(message))

    def send_raw(self, data: bytes) -> None:
        self._sock.send(data)

    async def receive_raw(self, within_s: float = 30.0) -> bytes:
        loop = asyncio.get_running_loop()
        return await asyncio.wait_for(loop.sock_recv(self._sock, 70000), within_s)

    async def receive(self, within_s: float = 30.0) -> bytes:
        return agent_message.decrypt_envelope(await self.receive_raw(within_s), self._key).message

    def close(self) -> None:
        self._sock.close()
