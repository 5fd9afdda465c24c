"""Runs active responses: starts the program, sends it the order over its pipes, and reverts the response after its
timeout.

    program "add" ──▶ its keys ──▶ "continue", or "abort" when the same response is active ──timeout──▶ program "delete"

Orders wait in a queue for a free program. A program that does not end within PROGRAM_TIMEOUT_S is killed.
Source: docs/protocol/agent-channel.md 7.2.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections import OrderedDict, deque
from collections.abc import Callable
from pathlib import Path

from garrison.agent.commands import AgentLogLine
from garrison.agent.response_store import MAX_TIMED_RESPONSES, ResponseStore, TimedResponse
from garrison.agent.responses import (
    ResponseEntry,
    ResponseRequest,
    decode_keys,
    decode_order,
    decode_table,
    find_candidates,
    is_listed_executable,
    program_input,
)
from garrison.core.clock import Clock
from garrison.core.log import printable
from garrison.core.tasks import TaskSet, first_of

MAX_PROGRAMS = 64
"""Programs that run at once for orders, and as many for timeouts. Further ones wait."""

MAX_WAITING_BYTES = 32 << 20
"""Orders that wait for a free program. Further orders are refused, and the manager is told."""

MAX_OFFENDERS = 200_000
"""Remembered offenders. The oldest one then counts as a first offender again, and the log says so once."""

PROGRAM_TIMEOUT_S = 60
"""Time after which the program of a response is killed."""

KEYS_TIMEOUT_S = 5.0
"""A program that sends no keys within this time counts as one without keys."""

REVERT_S = 2.0
"""Time for reverting responses when the agent ends. The others stay active until their timeout after the next start."""

CLOCK_CHECK_S = 60.0
"""Timeouts are Unix times, so a step of the clock is noticed within this time."""

MAX_LINE_BYTES = 65536
"""One line from the program of a response."""
EXECD = "wazuh-execd"

_KeysAnswer = Callable[[tuple[str, ...] | None], bytes]


class Responder:
    """Runs the active responses of one process. Call `start` first.

    `refuse` gets the command and the reason for each order that is not carried out, or not reverted.
    """

    def __init__(
        self,
        home: Path,
        clock: Clock,
        log: Callable[[AgentLogLine], None],
        restart: Callable[[], None],
        refuse: Callable[[str, str], None],
    ) -> None:
        self._home = home
        self._clock = clock
        self._write = log
        self._restart = restart
        self._refuse = refuse
        self._store = ResponseStore(home / "queue/active-responses.db", lambda text: self._log("ERROR", text))
        self._task_set = TaskSet("responses")
        self._waiting: deque[tuple[ResponseRequest, ResponseEntry, int]] = deque()
        self._waiting_bytes = 0
        self._workers = 0
        self._unfinished: set[int] = set()
        """Ids of the timed responses whose program runs now."""
        self._reverting = 0
        self._changed = asyncio.Event()
        self._is_ending = False
        self._timer: asyncio.Task[None] | None = None
        self.is_enabled = True
        self.repeated_min: tuple[int, ...] = ()
        """Timeouts in minutes for repeated offenders; the last one counts for all further offenses."""
        self._offenses: OrderedDict[int, int] = OrderedDict()
        self._has_forgotten = False

    @property
    def active(self) -> int:
        """The number of responses that wait for their timeout."""
        return len(self._store)

    def start(self) -> None:
        """Revert responses at their timeouts from now on, including those of the last run."""
        self._timer = self._task_set.start(self._revert_due(), name="timeouts")

    def respond(self, payload: bytes) -> None:
        """Run an order of the manager in the background."""
        order = decode_order(payload)
        if order is None:
            self._log("ERROR", "(1315): Invalid JSON message: an active response without version or command.")
            self._refuse("", "the order is invalid")
        elif not self.is_enabled:
            self._refuse(order.command, "active responses are switched off")
        elif order.is_restart:
            self._log("INFO", "Restart ordered by the manager.")
            self._restart()
        elif self._waiting_bytes >= MAX_WAITING_BYTES:
            self._report_failure(order.command, "too many orders wait")
        elif (entry := self._find_entry(order)) is not None:
            self._waiting.append((order, entry, len(payload)))
            self._waiting_bytes += len(payload)
            if self._workers < MAX_PROGRAMS:
                self._workers += 1
                self._task_set.start(self._process_queue(), name="orders")

    def refuse_waiting(self) -> None:
        """Refuse the orders that no program has taken, because the process ends."""
        while self._waiting:
            self._refuse(self._waiting.popleft()[0].command, "the process ended first")
        self._waiting_bytes = 0

    async def end(self) -> None:
        """Revert the active responses now, within REVERT_S, because the process may never start again."""
        self.refuse_waiting()
        self._is_ending = True
        self._changed.set()
        try:
            if self.active and self._timer is not None:
                self._log("INFO", "(1314): Shutdown received. Deleting responses.")
                await asyncio.wait({self._timer}, timeout=REVERT_S)
            await self._task_set.end()
            if self.active:
                self._log("WARNING", f"{self.active} responses stay active. The next start reverts them.")
        finally:
            self._store.close()

    def _find_entry(self, order: ResponseRequest) -> ResponseEntry | None:
        try:
            table = decode_table((self._home / "etc/shared/ar.conf").read_text("utf-8", "replace"))
        except OSError:
            table = []
        entries = find_candidates(order, table)
        if not entries:
            self._log("ERROR", f"(1311): Invalid command name '{printable(order.command)}' provided.")
            self._refuse(order.command, "ar.conf does not name it")
            return None
        for entry in entries:
            path = self._home / _program_path(entry.executable)
            if path.is_file() and os.access(path, os.X_OK):
                return entry
        names = ", ".join(f"'{_program_path(entry.executable)}'" for entry in entries)
        self._log("WARNING", f"Active response command not present: {names}. Order refused.")
        self._refuse(order.command, "its program is missing")
        return None

    async def _process_queue(self) -> None:
        try:
            while self._waiting:
                order, entry, size = self._waiting.popleft()
                self._waiting_bytes -= size
                if entry.timeout_s and self.active >= MAX_TIMED_RESPONSES:
                    self._report_failure(
                        entry.name, f"{MAX_TIMED_RESPONSES} responses wait for their timeout"
                    )
                else:
                    await self._execute_response(order, entry)
        finally:
            self._workers -= 1

    async def _execute_response(self, order: ResponseRequest, entry: ResponseEntry) -> None:
        program, stored = _program_path(entry.executable), 0

        def decide(keys: tuple[str, ...] | None) -> bytes:
            """Return the answer to the program's keys. The timeout is on the disk before the program acts."""
            nonlocal stored
            if keys is not None and self._store.has(entry.name, keys):
                return program_input(order, "abort", program)
            if entry.timeout_s:
                due = self._clock.now().timestamp() + self._choose_timeout_s(entry, keys or ())
                undo = program_input(order, "delete", program)
                stored = self._store.add(entry.name, keys or (), due, entry.executable, undo)
                self._unfinished.add(stored)
            return b"" if keys is None else program_input(order, "continue", program)

        try:
            if fault := await self._run(program, program_input(order, "add", program), decide):
                if stored:
                    self._store.note_failure(stored)
                self._report_failure(entry.name, fault)
        finally:
            self._unfinished.discard(stored)
            self._changed.set()

    def _choose_timeout_s(self, entry: ResponseEntry, keys: tuple[str, ...]) -> int:
        """Seconds until the response is reverted; repeated offenders get the configured longer timeouts."""
        if not self.repeated_min or not keys:
            return entry.timeout_s
        before = self._offenses.pop(offender := hash((entry.name, keys)), 0)
        self._offenses[offender] = before + 1
        if len(self._offenses) > MAX_OFFENDERS:
            self._offenses.popitem(last=False)
            if not self._has_forgotten:
                self._log(
                    "WARNING", f"More than {MAX_OFFENDERS} offenders are known. The oldest are forgotten."
                )
            self._has_forgotten = True
        return 60 * self.repeated_min[min(before, len(self.repeated_min)) - 1] if before else entry.timeout_s

    async def _revert_due(self) -> None:
        while self.active or not self._is_ending:
            self._changed.clear()
            response = self._store.earliest(self._unfinished) if self._reverting < MAX_PROGRAMS else None
            if response is None:
                await self._changed.wait()
            elif (wait_s := response.due - self._clock.now().timestamp()) > 0 and not self._is_ending:
                await first_of(self._changed.wait(), self._clock.sleep(min(wait_s, CLOCK_CHECK_S)))
            else:
                self._reverting += 1
                self._unfinished.add(response.id)
                self._task_set.start(self._revert(response), name="revert")

    async def _revert(self, response: TimedResponse) -> None:
        fault = "its program has an invalid name"
        if is_listed_executable(response.executable):
            fault = await self._run(_program_path(response.executable), response.input, None)
        if fault:
            self._report_failure(response.name, f"it was not reverted: {fault}")
        self._store.remove(response)
        self._reverting -= 1
        self._unfinished.discard(response.id)
        self._changed.set()

    async def _run(self, program: str, line: bytes, decide: _KeysAnswer | None) -> str:
        """Run a program with its first `line`. Return why it failed, or an empty text."""
        try:
            process = await asyncio.create_subprocess_exec(
                program,  # relative, because scripts log their own path for a stock decoder
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.DEVNULL,
                cwd=self._home,
                limit=MAX_LINE_BYTES,
            )
        except OSError as error:
            self._log("ERROR", f"(1312): Error executing '{program}': {error.strerror}")
            return "its program cannot be started"
        try:
            async with asyncio.timeout(PROGRAM_TIMEOUT_S):
                await _exchange_messages(process, line, decide)
                return f"its program ended with status {status}" if (status := await process.wait()) else ""
        except TimeoutError:
            return f"its program did not end within {PROGRAM_TIMEOUT_S} s and was killed"
        finally:
            with contextlib.suppress(ProcessLookupError):
                if process.returncode is None:
                    process.kill()
            await process.wait()

    def _report_failure(self, command: str, reason: str) -> None:
        self._log("WARNING", f"Active response '{printable(command)}' failed: {reason}.")
        self._refuse(command, reason)

    def _log(self, level: str, text: str) -> None:
        self._write(AgentLogLine(level, text, EXECD))


def _program_path(executable: str) -> str:
    return f"active-response/bin/{executable}"


async def _exchange_messages(
    process: asyncio.subprocess.Process, line: bytes, decide: _KeysAnswer | None
) -> None:
    assert process.stdin is not None and process.stdout is not None
    process.stdin.write(line)
    if decide is not None:
        answer = decide(decode_keys(await _read_line(process.stdout)))
        if answer and not process.stdin.is_closing():
            process.stdin.write(answer)
    process.stdin.close()


async def _read_line(stream: asyncio.StreamReader) -> bytes:
    try:
        return await asyncio.wait_for(stream.readline(), KEYS_TIMEOUT_S)
    except ValueError:
        return b""  # a line above the limit holds no keys
    except TimeoutError:
        return b""  # the program may read its input to the end first, so the caller closes it
