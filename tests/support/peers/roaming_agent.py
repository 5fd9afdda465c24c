"""A crowd of stock agents with server lists, for tests of whole clusters: each fails over as a stock agent does.

It begins with the first address of its list; after so many failed attempts it takes the next one. A lost connection, the
end of the stream and `force_reconnect` lead back to the *current* address. Lines that it has not sent wait.
Source: docs/protocol/agent-channel.md 4.4.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

from garrison.core.tasks import Stop, start_task
from garrison.registry.model import Agent
from garrison.wire import control
from tests.support.peers.stock_agent import StockAgent

Address = tuple[str, int]

GREETED_WITHIN_S = 20.0
ENDS_WITHIN_S = 90.0
"""An agent that greets a hanging node ends only after its own timeout."""


class RoamingAgent:
    """An agent that sends numbered lines. Without `knows_reconnect` it behaves like a version before 4.3."""

    def __init__(
        self,
        agent: Agent,
        servers: Sequence[Address],
        line: Callable[[Agent, int], bytes],
        *,
        tries: int = 3,
        retry_s: float = 0.05,
        send_every_s: float = 0.05,
        knows_reconnect: bool = True,
    ) -> None:
        self.agent = agent
        self.sent = 0
        self.at: Address | None = None
        """Where it is connected."""
        self.refusals: list[str] = []
        self.orders = 0
        self._servers = servers
        self._line = line
        self._tries = tries
        self._retry_s = retry_s
        self._send_every_s = send_every_s
        self._knows_reconnect = knows_reconnect
        self._index = 0

    async def run(self, stop: Stop) -> None:
        """Run the agent until `stop`."""
        while not stop.is_set():
            for _ in range(self._tries):
                if stop.is_set():
                    return
                if (stock := await self._connect(self._servers[self._index])) is not None:
                    break
                await asyncio.sleep(self._retry_s)
            else:
                self._index = (self._index + 1) % len(self._servers)
                continue
            self.at = self._servers[self._index]
            try:
                await self._stay(stock, stop)
            finally:
                self.at = None
                stock.close()

    async def _connect(self, server: Address) -> StockAgent | None:
        stock = StockAgent(self.agent)
        try:
            await stock.connect(server[1], server[0])
            answer = await stock.hello(within_s=GREETED_WITHIN_S)
        except (OSError, TimeoutError):
            return None
        if answer == control.ACK:
            return stock
        if answer.startswith(b"#!-err "):
            self.refusals.append(answer.decode())
        stock.close()
        return None

    async def _stay(self, stock: StockAgent, stop: Stop) -> None:
        stock.keepalive()
        reading = start_task(self._read(stock), name="read")
        try:
            while not stop.is_set() and not reading.done():
                stock.send(self._line(self.agent, self.sent))
                self.sent += 1
                await asyncio.wait({reading}, timeout=self._send_every_s)
            with contextlib.suppress(OSError):
                await stock.writer.drain()
        finally:
            reading.cancel()
            await asyncio.gather(reading, return_exceptions=True)

    async def _read(self, stock: StockAgent) -> None:
        """Returns when the agent is to connect anew."""
        while True:
            message = await stock.receive(within_s=600.0)
            if message == b"":
                return
            if message == control.FORCE_RECONNECT:
                self.orders += 1
                if self._knows_reconnect:
                    return


@asynccontextmanager
async def roaming(agents: Sequence[RoamingAgent]) -> AsyncIterator[Stop]:
    """Run the agents until the block ends."""
    stop = Stop()
    tasks = [start_task(agent.run(stop), name=agent.agent.id) for agent in agents]
    try:
        yield stop
    finally:
        stop.set()
        await asyncio.wait_for(asyncio.gather(*tasks), ENDS_WITHIN_S)
