"""Runs active responses: starts the program, sends it the order over its pipes, and reverts the response after its
timeout.

    program "add" ──▶ its keys ──▶ "continue", or "abort" when the same response is active ──timeout──▶ program "delete"

A program that does not end within PROGRAM_TIMEOUT_S is killed.
Source: spec/agent-channel.md 7.2.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections import OrderedDict
from collections.abc import Callable
from pathlib import Path

from garrison.agent.commands import AgentLogLine
from garrison.agent.responses import (
    ResponseEntry,
    ResponseRequest,
    candidates,
    decode_keys,
    decode_order,
    decode_table,
    program_input,
)
from garrison.ground.clock import Clock
from garrison.ground.log import printable
from garrison.ground.tasks import Stop, TaskSet, pause

MAX_ACTIVE_RESPONSES = 256
"""Half as many refuse orders sooner during an attack from many addresses; twice as many may start more processes at
once."""

MAX_OFFENDERS = 4_096
"""Remembered offenders. Half as many forget repeated ones sooner; twice as many take more memory."""

PROGRAM_TIMEOUT_S = 60
"""Halving it may kill a slow program before it is done; doubling it keeps hanging programs for longer."""

KEYS_TIMEOUT_S = 5.0
"""A program that sends no keys within this time counts as one without keys. Halving it may misjudge a program on a busy
host; doubling it delays those programs."""

REVERT_S = 2.0
"""Time for reverting responses when the agent ends. Halving it may leave blocked addresses behind; doubling it delays a
restart."""

MAX_LINE_BYTES = 65536
"""Halving it may cut the keys of a long alert; doubling it lets a faulty program take more memory."""
EXECD = "wazuh-execd"


class Responder:
    """Runs the active responses of one process."""

    def __init__(
        self, home: Path, clock: Clock, log: Callable[[AgentLogLine], None], restart: Callable[[], None]
    ) -> None:
        self._bin = home / "active-response" / "bin"
        self._table = home / "etc" / "shared" / "ar.conf"
        self._clock = clock
        self._write = log
        self._restart = restart
        self._task_set = TaskSet("responses")
        self._active: dict[tuple[str, tuple[str, ...]], float] = {}
        self._ending = Stop()
        self._tasks: set[asyncio.Task[None]] = set()
        self.is_enabled = True
        self.repeated_min: tuple[int, ...] = ()
        """Timeouts in minutes for repeated offenders; the last one counts for all further offenses."""
        self._offenses: OrderedDict[tuple[str, tuple[str, ...]], int] = OrderedDict()

    def respond(self, payload: bytes) -> None:
        """Run an order of the manager in the background."""
        if not self.is_enabled:
            return
        order = decode_order(payload)
        if order is None:
            self._log("ERROR", "(1315): Invalid JSON message: an active response without version or command.")
            return
        if order.is_restart:
            self._log("INFO", "Restart ordered by the manager.")
            self._restart()
            return
        entry = self._choose(order)
        if entry is None:
            return
        if len(self._task_set) >= MAX_ACTIVE_RESPONSES:
            self._log("WARNING", "Too many active responses are running. Order refused.")
            return
        task = self._task_set.start(self._carry_out(order, entry), name=entry.name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def end(self) -> None:
        """Revert all active responses now, within REVERT_S, because nobody would revert them later."""
        self._ending.set()
        if self._active:
            self._log("INFO", "(1314): Shutdown received. Deleting responses.")
            await asyncio.wait(self._tasks, timeout=REVERT_S)
        await self._task_set.end()

    def _choose(self, order: ResponseRequest) -> ResponseEntry | None:
        try:
            table = decode_table(self._table.read_text("utf-8", "replace"))
        except OSError:
            table = []
        entries = candidates(order, table)
        if not entries:
            self._log("ERROR", f"(1311): Invalid command name '{printable(order.command)}' provided.")
            return None
        for entry in entries:
            path = self._bin / entry.executable
            if path.is_file() and os.access(path, os.X_OK):
                return entry
        names = ", ".join(f"'active-response/bin/{entry.executable}'" for entry in entries)
        self._log("WARNING", f"Active response command not present: {names}. Order refused.")
        return None

    async def _carry_out(self, order: ResponseRequest, entry: ResponseEntry) -> None:
        program = f"active-response/bin/{entry.executable}"
        keys = await self._run(order, entry, "add", program)
        if keys is None or entry.timeout_s <= 0:
            return
        key = (entry.name, keys)
        timeout_s = self._timeout(entry, key)
        self._active[key] = self._clock.monotonic() + timeout_s
        try:
            await pause(self._clock, timeout_s, self._ending)
        finally:
            self._active.pop(key, None)
        await self._run(order, entry, "delete", program)

    def _timeout(self, entry: ResponseEntry, key: tuple[str, tuple[str, ...]]) -> int:
        """Seconds until the response is reverted; repeated offenders get the configured longer timeouts."""
        if not self.repeated_min or not key[1]:
            return entry.timeout_s
        before = self._offenses.pop(key, 0)
        self._offenses[key] = before + 1
        if len(self._offenses) > MAX_OFFENDERS:
            self._offenses.popitem(last=False)
        return 60 * self.repeated_min[min(before, len(self.repeated_min)) - 1] if before else entry.timeout_s

    async def _run(
        self, order: ResponseRequest, entry: ResponseEntry, command: str, program: str
    ) -> tuple[str, ...] | None:
        """The keys of the response; None when the program did not carry it out."""
        path = self._bin / entry.executable
        try:
            process = await asyncio.create_subprocess_exec(
                path,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.DEVNULL,
                cwd=self._bin.parent.parent,
                limit=MAX_LINE_BYTES,
            )
        except OSError as error:
            self._log("ERROR", f"(1312): Error executing '{program}': {error.strerror}")
            return None
        try:
            async with asyncio.timeout(PROGRAM_TIMEOUT_S):
                return await self._talk(process, order, entry, command, program)
        except TimeoutError:
            self._log("WARNING", f"'{program}' did not end within {PROGRAM_TIMEOUT_S} s. Killing it.")
            return None
        finally:
            with contextlib.suppress(ProcessLookupError):
                if process.returncode is None:
                    process.kill()
            await process.wait()

    async def _talk(
        self,
        process: asyncio.subprocess.Process,
        order: ResponseRequest,
        entry: ResponseEntry,
        command: str,
        program: str,
    ) -> tuple[str, ...] | None:
        assert process.stdin is not None and process.stdout is not None
        carried_out: tuple[str, ...] | None = ()
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            process.stdin.write(program_input(order, command, program))
            await process.stdin.drain()
            keys = decode_keys(await _one_line(process.stdout)) if command == "add" else None
            if keys is not None:
                is_known = (entry.name, keys) in self._active
                verdict = "abort" if is_known else "continue"
                process.stdin.write(program_input(order, verdict, program))
                await process.stdin.drain()
                carried_out = None if is_known else keys
            process.stdin.close()
        await process.wait()
        return carried_out

    def _log(self, level: str, text: str) -> None:
        self._write(AgentLogLine(level, text, EXECD))


async def _one_line(stream: asyncio.StreamReader) -> bytes:
    try:
        return await asyncio.wait_for(stream.readline(), KEYS_TIMEOUT_S)
    except ValueError:
        return b""  # a line above the limit holds no keys
    except TimeoutError:
        return b""  # the program may read its input to the end first, so the caller closes it
