"""Model agents: each enrolls, keeps its connection by the rules of stock agents, and goes round its list of servers.

It begins with the first server of its list; after so many failed attempts it takes the next one. A lost connection, the
end of the stream, a keepalive without an answer and `force_reconnect` lead back to the current one.
Source: docs/protocol/agent-channel.md 4.4.
"""

from __future__ import annotations

import asyncio
import random
from collections import deque
from typing import TYPE_CHECKING

from garrison.core.errors import GarrisonError
from garrison.registry.model import Agent
from garrison.wire import agent_message, control
from garrison.wire.agent_frame import FrameReader, encode_frame
from garrison.wire.agent_message import CipherMethod
from garrison.wire.counters import Counters
from tests.simulation.loop import Owner
from tests.simulation.pipes import End
from tests.support.peers.stock_agent import UNAME

if TYPE_CHECKING:
    from tests.simulation.world import World

NOTIFY_S = 5.0
SILENCE_S = 15.0
TRIES = 3
RETRY_S = 1.5


class AgentSide(asyncio.Protocol):
    """The agent's end of a connection: frames in, messages out."""

    def __init__(self, agent: Agent, at: float) -> None:
        """Counters of a later connection are higher; `at` is its time."""
        self._key = agent_message.derive_channel_key(agent.entry)
        self._id = agent.id
        self._counters = Counters(int(at * 1000), 0)
        self._frames = FrameReader()
        self.inbox: deque[bytes] = deque()
        self.news = asyncio.Event()
        self.is_lost = False
        self.end: End | None = None

    def data_received(self, data: bytes) -> None:
        for envelope in self._frames.feed(data):
            self.inbox.append(agent_message.decrypt_envelope(envelope, self._key).message)
        self.news.set()

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, error: Exception | None) -> None:
        self.is_lost = True
        self.news.set()

    def send(self, message: bytes) -> None:
        assert self.end is not None
        self._counters = self._counters.next()
        sealed = agent_message.encrypt_envelope(
            message, self._key, CipherMethod.AES, self._counters, 7, prefix=self._id
        )
        self.end.write(encode_frame(sealed))

    async def receive(self, within_s: float) -> bytes | None:
        """Return the next message; None at the end of the connection or after `within_s`."""
        try:
            async with asyncio.timeout(within_s):
                while not self.inbox:
                    if self.is_lost:
                        return None
                    self.news.clear()
                    await self.news.wait()
        except TimeoutError:
            return None
        return self.inbox.popleft()


class ModelAgent:
    """One host with one agent. `source` is its address, from which it also enrolls."""

    def __init__(
        self, world: World, name: str, source: str, servers: list[str], random_: random.Random
    ) -> None:
        self.world = world
        self.name = name
        self.source = source
        self.servers = servers
        self.random = random_
        self.owner = Owner(name)
        self.agent: Agent | None = None
        self.refused = ""
        """Set when the agent can never enroll, because another host has its name."""
        self.side: AgentSide | None = None
        self.at: str | None = None
        """The node to which the agent believes it is connected."""
        self.original: ModelAgent | None = None
        """The agent whose key this host has too, as after copying a disk."""

    async def run(self) -> None:
        """Run the agent until it is killed."""
        while self.agent is None:
            if self.original is not None:
                self.agent = self.original.agent
            else:
                await self._enroll()
            await asyncio.sleep(0.5 + self.random.random() * 3.0)
            if self.refused:
                return
        place = 0
        while True:
            for _ in range(TRIES):
                if await self._session(self.servers[place]):
                    break
                await asyncio.sleep(RETRY_S)
            else:
                place = (place + 1) % len(self.servers)

    async def _enroll(self) -> None:
        server = self.random.choice(self.servers)
        outcome = await self.world.enroll(server, self.name, self.source)
        if isinstance(outcome, Agent):
            self.agent = outcome
        elif (
            isinstance(outcome, GarrisonError)
            and "Duplicate" in str(outcome)
            and self.world.is_shared(self.name)
        ):
            self.refused = str(outcome) if self.world.has_owner(self.name, self.source) else ""

    async def _session(self, server: str) -> bool:
        """One connection from its beginning to its end; True when the agent was let in."""
        assert self.agent is not None
        side = self.side = AgentSide(self.agent, asyncio.get_running_loop().time())
        if not await self.world.connect(self, server, side):
            return False
        assert side.end is not None
        side.send(control.encode_startup("v4.14.7"))
        if await side.receive(10.0) != control.ACK:
            side.end.close()
            return False
        self.at = server
        try:
            await self._stay(side)
        finally:
            self.at = None
            side.end.close()
        return True

    async def _stay(self, side: AgentSide) -> None:
        loop = asyncio.get_running_loop()
        heard_at = loop.time()
        while not side.is_lost and loop.time() - heard_at < SILENCE_S:
            side.send(f'#!-{UNAME}\nx merged.mg\n#"_agent_ip":10.0.0.9\n'.encode())
            until = loop.time() + NOTIFY_S
            while not side.is_lost and loop.time() < until:
                message = await side.receive(until - loop.time())
                if message is None:
                    continue
                heard_at = loop.time()
                if message == control.FORCE_RECONNECT:
                    return
