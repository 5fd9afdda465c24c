"""Starts, controls and stops the load processes."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable, Mapping
from typing import Any

from garrison.bench.load.tally import LoadTally, sum_tallies
from garrison.core.errors import GarrisonError
from garrison.core.process import ChildProcess, spawn

MAX_RESPONSE_BYTES = 16 * 1024 * 1024
END_TIMEOUT_S = 10.0


class WorkerFailed(GarrisonError):
    """A load process ended or reported an error."""


class Worker:
    """The handle of one load-generating child process, which executes one command at a time."""

    def __init__(self, process: ChildProcess) -> None:
        self._process = process
        self._lock = asyncio.Lock()

    @property
    def pid(self) -> int:
        """The process id."""
        return self._process.pid

    async def send_command(self, command_name: str, timeout_s: float, **arguments: Any) -> dict[str, Any]:
        """Send a command to the load process and return its response. Raise `WorkerFailed` on a timeout or an error."""
        try:
            async with self._lock, asyncio.timeout(timeout_s):
                self._process.channel.send(json.dumps({"order": command_name, **arguments}).encode())
                encoded_response = await self._process.receive()
        except TimeoutError:
            raise WorkerFailed(
                f"load process {self.pid} did not {command_name} within {timeout_s:g} s"
            ) from None
        except ChildProcessError as error:
            raise WorkerFailed(f"load process {self.pid} has ended: {error}") from error
        response: dict[str, Any] = json.loads(encoded_response)
        if "error" in response:
            raise WorkerFailed(f"load process {self.pid}: {response['error']}")
        return response

    async def stop(self) -> None:
        """Stop the load process by closing its command channel.

        Kill the process if it does not exit within `END_TIMEOUT_S`.
        """
        await self._process.shut_down(END_TIMEOUT_S)


class WorkerPool:
    """The pool of load-generating child processes."""

    def __init__(self) -> None:
        self.workers: list[Worker] = []

    async def start(self, process_count: int) -> None:
        """Start load processes until the pool has `process_count` of them."""
        for _ in range(process_count - len(self.workers)):
            process = await spawn("garrison.bench.load.process", max_reply_bytes=MAX_RESPONSE_BYTES)
            self.workers.append(Worker(process))

    async def send_command_to_each(
        self, command_name: str, arguments_per_worker: Iterable[Mapping[str, Any]], timeout_s: float = 60.0
    ) -> list[dict[str, Any]]:
        """Send a command to the load processes in parallel, each with its own arguments, and return their responses."""
        pairs = zip(self.workers, arguments_per_worker, strict=False)
        return await asyncio.gather(
            *(worker.send_command(command_name, timeout_s, **arguments) for worker, arguments in pairs)
        )

    async def broadcast_command(
        self, command_name: str, timeout_s: float = 60.0, **arguments: Any
    ) -> list[dict[str, Any]]:
        """Send the same command to all load processes, and return their responses."""
        return await asyncio.gather(
            *(worker.send_command(command_name, timeout_s, **arguments) for worker in self.workers)
        )

    async def read_counters(self) -> LoadTally:
        """Return the current counters, summed over all load processes."""
        return sum_tallies(map(LoadTally.from_json, await self.broadcast_command("read")))

    async def stop(self) -> None:
        """Stop all processes."""
        await asyncio.gather(*(worker.stop() for worker in self.workers))
        self.workers = []
