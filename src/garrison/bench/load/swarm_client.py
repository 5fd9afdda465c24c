"""Thousands of simulated agents in one process, connected by a few tasks and driven by one timer.

    every 5 ms: due connections ──▶ connectors
                expired handshakes ──▶ closed
                due keepalives and events ──▶ sent

No agent has its own task or timer.
"""

from __future__ import annotations

import asyncio
import heapq
import socket
import time
from collections import deque
from dataclasses import dataclass

from garrison.bench.load.agent_client import AgentPhase, SimulatedAgent
from garrison.bench.load.lines import LOCATION, build_marked_line
from garrison.bench.load.sealing import select_agent_events
from garrison.bench.load.tally import LoadTally
from garrison.bench.plan import AGENTS_PER_SOURCE, count_due_events
from garrison.core.connect import connect_first, resolve
from garrison.core.tasks import TaskSet
from garrison.wire.client_keys import KeyEntry

TICK_S = 0.005
CONNECTORS = 32
"""Agents that connect at the same time."""
HELLO_TIMEOUT_S = 60.0
"""Time that a stock agent waits for the handshake."""

SHORT_LIFE_S = 1.0
MIN_PAUSE_S = 0.05
"""Minimum pause between two connections of an agent, so that the manager notices the end of the first."""

MAX_PREPARED_EVENTS = 40_000
SEND_BUFFER_BYTES = 64 * 1024
"""The kernel's send buffer of a connection."""

MAX_BEHIND_S = 0.2
"""Delay that is made up for by faster sending."""
IP_BIND_ADDRESS_NO_PORT = 24
"""Linux: choose the port when connecting, so that one address can use all its ports for each manager."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SwarmOptions:
    """The options of a swarm. Agents try the servers in turn; with `spreads`, they start at different ones."""

    run: str
    number: int
    first: int
    servers: tuple[tuple[str, int], ...]
    sources: tuple[str, ...]
    spreads: bool
    keepalive_s: float
    retry_s: float
    tries: int
    parallel: int
    fresh: bool
    """Encrypt every event separately."""


class SimulatedAgents:
    """All agents of one load process."""

    def __init__(self, orders: SwarmOptions, entries: list[KeyEntry], events: list[bytes]) -> None:
        self._orders = orders
        self._events = events
        counter = int(time.time()) % 2**31
        self.agents = [
            SimulatedAgent(self, entry, place, self._pick_first_server(place), counter)
            for place, entry in enumerate(entries)
        ]
        self.tally = LoadTally()
        self._ready: deque[SimulatedAgent] = deque()
        self._later: list[tuple[float, int]] = []
        self._hellos: deque[tuple[float, SimulatedAgent]] = deque()
        self._handshakes = 0
        self._starting = 0.0
        self._started = len(self.agents)
        self._starts_at = 0.0
        self._wakes: deque[asyncio.Future[None]] = deque()
        self._task_set = TaskSet("swarm")
        self._tick_handle: asyncio.TimerHandle | None = None
        self._next_sender = 0
        self._keepalive_place = 0.0
        self._flow_rate = self._mark_rate = 0.0
        self._flow_at = self._last_tick = self.now()
        self._flow_sent = self._marks_sent = 0
        self._is_ending = False

    def _pick_first_server(self, place: int) -> int:
        return (self._orders.first + place) % len(self._orders.servers) if self._orders.spreads else 0

    def now(self) -> float:
        """Return monotonic seconds, which are the same in all processes of this computer."""
        return time.monotonic()

    def pre_encrypt_events(self) -> None:
        """Encrypt the repeated events once; does nothing if every event is encrypted separately."""
        if self._orders.fresh or not self._events:
            return
        for agent in self.agents:
            agent.pre_encrypt_events(
                select_agent_events(self._events, agent.place, len(self.agents), MAX_PREPARED_EVENTS)
            )

    # -- life -----------------------------------------------------------------------------------------------------

    def begin(self, connects_per_s: float) -> None:
        """Connect all agents at this rate; 0: as fast as `parallel` allows."""
        if self._tick_handle is None:
            for _ in range(min(CONNECTORS, max(1, self._orders.parallel))):
                self._task_set.start(self._connect_in_turn(), name="connector")
            self._last_tick = self.now()
            self._tick()
        self._starting, self._started, self._starts_at = connects_per_s, 0, self.now()

    async def end(self) -> None:
        """Shut down every agent."""
        self._is_ending = True
        if self._tick_handle is not None:
            self._tick_handle.cancel()
        await self._task_set.end()
        for agent in self.agents:
            agent.end()
        for _ in range(200):
            if not any(agent.unsent_bytes for agent in self.agents):
                break
            await asyncio.sleep(0.01)
        for agent in self.agents:
            agent.close()

    def flow(self, events_per_s: float, marks_per_s: float) -> None:
        """Set the rates of events and marked lines."""
        self._flow_rate, self._mark_rate = events_per_s, marks_per_s
        self._flow_at, self._flow_sent, self._marks_sent = self.now(), 0, 0

    def snapshot(self) -> LoadTally:
        """Return the current counts. Called often, so unsent data is only counted if there were events."""
        if self.tally.events:
            self.tally.unsent_bytes = sum(agent.unsent_bytes for agent in self.agents)
        self.tally.cpu_s = time.process_time()
        return self.tally

    # -- the tick -------------------------------------------------------------------------------------------------

    def _tick(self) -> None:
        loop = asyncio.get_running_loop()
        self._tick_handle = loop.call_later(TICK_S, self._tick)
        now = self.now()
        passed, self._last_tick = min(1.0, now - self._last_tick), now
        self._start_due_agents(now)
        self._queue_due_retries(now)
        self._close_expired_handshakes(now)
        self._send_due_keepalives(now, passed)
        if self._flow_rate:
            self._send_events(now)
        if self._mark_rate:
            self._send_marks(now)

    def _start_due_agents(self, now: float) -> None:
        if self._started < len(self.agents):
            wanted = len(self.agents)
            if self._starting:
                wanted = min(wanted, int((now - self._starts_at) * self._starting) + 1)
            self._ready.extend(self.agents[self._started : wanted])
            self._started = max(self._started, wanted)
        self._wake_connect_tasks()

    def _wake_connect_tasks(self) -> None:
        free = self._orders.parallel - self._handshakes
        while self._wakes and free > 0 and self._ready:
            waiting = self._wakes.popleft()
            if not waiting.done():
                waiting.set_result(None)
                free -= 1

    def _queue_due_retries(self, now: float) -> None:
        while self._later and self._later[0][0] <= now:
            self._ready.append(self.agents[heapq.heappop(self._later)[1]])

    def _close_expired_handshakes(self, now: float) -> None:
        hellos = self._hellos
        while hellos and (hellos[0][1].phase is not AgentPhase.HELLO or hellos[0][0] <= now):
            _, agent = hellos.popleft()
            if agent.phase is AgentPhase.HELLO and now - agent.sent_at >= HELLO_TIMEOUT_S:
                agent.close()
                self.failed(agent, refused=False)

    def _send_due_keepalives(self, now: float, passed: float) -> None:
        if not self._orders.keepalive_s or not self.agents:
            return
        count = len(self.agents)
        first = int(self._keepalive_place)
        self._keepalive_place += min(count, count * passed / self._orders.keepalive_s)
        for place in range(first, int(self._keepalive_place)):
            agent = self.agents[place % count]
            if agent.phase is AgentPhase.UP and not agent.is_paused:
                self._send_keepalive(agent, now)
        self._keepalive_place %= count

    def _send_keepalive(self, agent: SimulatedAgent, now: float) -> None:
        if agent.waits_since is not None:
            self.tally.late += 1
        agent.send_keepalive(now, is_fresh=self._orders.fresh)
        self.tally.keepalives += 1

    def _send_events(self, now: float) -> None:
        rate, tally, agents = self._flow_rate, self.tally, self.agents
        due = count_due_events(
            (now - self._flow_at) * rate, self._flow_sent, max(1, int(rate * MAX_BEHIND_S))
        )
        ring, count, misses = self._next_sender, len(agents), 0
        while due > 0 and misses < count:
            agent = agents[ring]
            ring = ring + 1 if ring + 1 < count else 0
            if agent.phase is not AgentPhase.UP or agent.is_paused:
                misses += 1
                tally.slowed += agent.is_paused
                continue
            tally.event_bytes += agent.send_event() if agent.frames else self._encrypt_and_send_event(agent)
            tally.events += 1
            self._flow_sent += 1
            due -= 1
            misses = 0
        self._next_sender = ring
        self._flow_sent = max(self._flow_sent, int((now - self._flow_at - MAX_BEHIND_S) * rate))

    def _encrypt_and_send_event(self, agent: SimulatedAgent) -> int:
        event = self._events[(agent.place + agent.next_frame * len(self.agents)) % len(self._events)]
        agent.next_frame += 1
        agent.send(event)
        return len(event)

    def _send_marks(self, now: float) -> None:
        due = count_due_events(
            (now - self._flow_at) * self._mark_rate,
            self._marks_sent,
            max(1, int(self._mark_rate * MAX_BEHIND_S)),
        )
        stamp = time.strftime("%b %d %H:%M:%S")
        for _ in range(due):
            agent = self.agents[self.tally.marks * 7919 % len(self.agents)]
            self._marks_sent += 1
            if agent.phase is AgentPhase.UP and not agent.is_paused:
                line = build_marked_line(
                    self._orders.run, self._orders.number, self.tally.marks, self.now(), stamp
                )
                agent.send(b"1:" + LOCATION + b":" + line)
                self.tally.marks += 1
                self.tally.events += 1

    # -- connecting -----------------------------------------------------------------------------------------------

    async def _connect_in_turn(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            if not self._ready or self._handshakes >= self._orders.parallel:
                waiting = loop.create_future()
                self._wakes.append(waiting)
                await waiting
                continue
            agent = self._ready.popleft()
            if agent.phase is not AgentPhase.IDLE:
                continue
            agent.phase = AgentPhase.CONNECTING
            self._handshakes += 1
            await self._connect(loop, agent)

    async def _connect(self, loop: asyncio.AbstractEventLoop, agent: SimulatedAgent) -> None:
        address = self._orders.servers[agent.server]

        def prepare(sock: socket.socket) -> None:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BUFFER_BYTES)
            if self._orders.sources:
                sock.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
                sock.bind((self._orders.sources[agent.place // AGENTS_PER_SOURCE], 0))

        try:
            async with asyncio.timeout(HELLO_TIMEOUT_S):
                opened = await connect_first(await resolve(*address), prepare=prepare)
            await loop.create_connection(lambda: agent, sock=opened)
        except OSError:
            agent.phase = AgentPhase.IDLE
            self.failed(agent, refused=False)
            return
        self._hellos.append((self.now() + HELLO_TIMEOUT_S, agent))

    # -- events of agents ---------------------------------------------------------------------------------------------

    def up(self, agent: SimulatedAgent) -> None:
        now = self.now()
        self._handshakes -= 1
        self.tally.up += 1
        self.tally.connects += 1
        self.tally.hello.add(now - agent.sent_at)
        if self._orders.keepalive_s:
            self._send_keepalive(agent, now)
        self._wake_connect_tasks()

    def failed(self, agent: SimulatedAgent, *, refused: bool) -> None:
        self._handshakes -= 1
        if refused:
            self.tally.refused += 1
        else:
            self.tally.failed += 1
        agent.tries += 1
        if agent.tries >= self._orders.tries:
            agent.tries = 0
            agent.server = (agent.server + 1) % len(self._orders.servers)
        self._schedule_retry(agent, self._orders.retry_s)

    def lost(self, agent: SimulatedAgent, *, asked: bool) -> None:
        self.tally.up -= 1
        if self._is_ending:
            return
        if asked:
            self.tally.moved += 1
        else:
            self.tally.dropped += 1
        self._schedule_retry(
            agent, MIN_PAUSE_S if self.now() - agent.connected_at >= SHORT_LIFE_S else SHORT_LIFE_S
        )

    def _schedule_retry(self, agent: SimulatedAgent, after_s: float) -> None:
        if not self._is_ending:
            heapq.heappush(self._later, (self.now() + max(MIN_PAUSE_S, after_s), agent.place))

    def acked(self, seconds: float) -> None:
        self.tally.acks += 1
        self.tally.ack.add(seconds)
