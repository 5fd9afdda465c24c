"""Starts, controls and stops the load processes."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable, Mapping
from typing import Any

from garrison.bench.load.tally import LoadTally, sum_tallies
from garrison.core.errors import GarrisonError
from garrison.core.process import ChildProcess, spawn

MAX_ANSWER_BYTES = 16 * 1024 * 1024
END_TIMEOUT_S = 10.0


class WorkerFailed(GarrisonError):
    """A load process ended or reported an error."""


class Worker:
    """One load process. It carries out one command at a time."""

    def __init__(self, process: ChildProcess) -> None:
        self._process = process
        self._lock = asyncio.Lock()

    @property
    def pid(self) -> int:
        """The process id."""
        return self._process.pid

    async def order(self, name: str, within_s: float, **words: Any) -> dict[str, Any]:
        """Send a command and return its answer; raises `WorkerFailed` after a timeout or an error."""
        try:
            async with self._lock, asyncio.timeout(within_s):
                self._process.channel.send(json.dumps({"order": name, **words}).encode())
                answer = await self._process.receive()
        except TimeoutError:
            raise WorkerFailed(f"load process {self.pid} did not {name} within {within_s:g} s") from None
        except ChildProcessError as error:
            raise WorkerFailed(f"load process {self.pid} has ended: {error}") from error
        response: dict[str, Any] = json.loads(answer)
        if "error" in response:
            raise WorkerFailed(f"load process {self.pid}: {response['error']}")
        return response

    async def end(self) -> None:
        """Close the channel, which ends the process; kill it after a timeout."""
        await self._process.end(END_TIMEOUT_S)


class WorkerPool:
    """All load processes."""

    def __init__(self) -> None:
        self.workers: list[Worker] = []

    async def start(self, count: int) -> None:
        """Start processes until there are `count`."""
        for _ in range(count - len(self.workers)):
            process = await spawn("garrison.bench.load.process", max_reply_bytes=MAX_ANSWER_BYTES)
            self.workers.append(Worker(process))

    async def each(
        self, name: str, words: Iterable[Mapping[str, Any]], within_s: float = 60.0
    ) -> list[dict[str, Any]]:
        """Send each process its own command in parallel; return the answers."""
        pairs = zip(self.workers, words, strict=False)
        return await asyncio.gather(*(worker.order(name, within_s, **given) for worker, given in pairs))

    async def all(self, name: str, within_s: float = 60.0, **words: Any) -> list[dict[str, Any]]:
        """Send all processes the same command; return the answers."""
        return await asyncio.gather(*(worker.order(name, within_s, **words) for worker in self.workers))

    async def read(self) -> LoadTally:
        """Return the sum of the current counts."""
        return sum_tallies(map(LoadTally.from_json, await self.all("read")))

    async def end(self) -> None:
        """Stop all processes."""
        await asyncio.gather(*(worker.end() for worker in self.workers))
        self.workers = []
