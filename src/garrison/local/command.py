"""The command of a `<wodle name="command">`. It runs in the home folder without a shell, and each line is an event."""

from __future__ import annotations

import asyncio
import hashlib
import os
import signal
from contextlib import suppress
from pathlib import Path

from garrison.config.sections.local import CommandWodleConfig
from garrison.core.clock import Clock
from garrison.core.interpreter import find_interpreter_problem, find_program
from garrison.core.log import ProgramAdapter, printable
from garrison.core.process import close_pipes_and_wait, describe_exit_code, die_with_parent
from garrison.core.tasks import Stop
from garrison.local.events import MAX_EVENT_BYTES, LocalEvents
from garrison.local.schedule import run_on_schedule

CHUNK_BYTES = 65_536

LONG_RUN_S = 600.0
"""The node's status reports a command without `<timeout>` that has run for this time."""

log = ProgramAdapter(__name__, "wazuh-modulesd:command")


class ScheduledCommand:
    """Runs one command, and remembers the failure of its last run.

    No message repeats its arguments or its output, because they may hold secrets.
    """

    def __init__(self, config: CommandWodleConfig, home: Path, events: LocalEvents, clock: Clock) -> None:
        self._config = config
        self._home = home
        self._events = events
        self._clock = clock
        self._failure = ""
        self._running_since: float | None = None
        self.may_run_forever = False
        self.name = printable(config.tag or Path(config.words[0]).name, 60).replace(": ", " ")

    async def run(self, stop: Stop) -> None:
        """Run the command by its schedule until `stop` is set."""
        await run_on_schedule(self._clock, self._config.schedule, self.run_once, stop)

    async def run_once(self) -> bool:
        """Run the command now, and return True if it ends with status 0. Cancellation kills it with its children."""
        self._running_since = self._clock.monotonic()
        try:
            failure = await self._verify_and_execute()
        except OSError as error:
            failure = f"it cannot be started: {error.strerror or error}"
        finally:
            self._running_since = None
        failure = self.judge_output(failure)
        if failure and failure != self._failure:
            log.error("Command '%s' failed: %s.", self.name, failure)
        elif self._failure and not failure:
            log.info("Command '%s' works again.", self.name)
        self._failure = failure
        return not failure

    def problem(self) -> str:
        """Return a status message if the last run failed or the present one hangs; otherwise an empty string."""
        since = self._running_since
        if since is not None and not self._config.timeout_s and self._clock.monotonic() - since >= LONG_RUN_S:
            if self.may_run_forever:
                return ""
            return f"its command '{self.name}' does not end: set <timeout> in its <wodle>"
        return f"its command '{self.name}' failed: {self._failure}" if self._failure else ""

    async def take_lines(self, lines: list[bytes]) -> None:
        """Submit lines of the command's output as events."""
        await self._events.submit(f"command_{self._config.tag}", lines)

    def judge_output(self, failure: str) -> str:
        """Return the failure of the ended run, with all that its output adds. It is called once for each run."""
        return failure

    async def _verify_and_execute(self) -> str:
        """Return the reason of a failure, or an empty string. Raises `OSError`."""
        name = self._config.words[0]
        if (program := await asyncio.to_thread(find_program, name, self._home)) is None:
            return f"{printable(name)} is missing or not executable"
        if problem := await asyncio.to_thread(find_interpreter_problem, program, self._home):
            return problem
        if algorithm := await asyncio.to_thread(self._find_wrong_checksum, program):
            if not self._config.skip_verification:
                return f"{program} does not have the sum of <verify_{algorithm}>, so it is not run"
            log.warning("Command '%s' runs although its %s sum differs.", self.name, algorithm)
        return await self._execute(program)

    def _find_wrong_checksum(self, program: Path) -> str:
        config = self._config
        checksums = {"md5": config.verify_md5, "sha1": config.verify_sha1, "sha256": config.verify_sha256}
        for algorithm, expected in checksums.items():
            if expected:
                with program.open("rb") as file:
                    if hashlib.file_digest(file, algorithm).hexdigest() != expected.lower():
                        return algorithm
        return ""

    async def _execute(self, program: Path) -> str:
        config = self._config
        process = await asyncio.create_subprocess_exec(
            program,
            *config.words[1:],
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.DEVNULL if config.ignore_output else asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL if config.ignore_output else asyncio.subprocess.STDOUT,
            cwd=self._home,
            start_new_session=True,
            preexec_fn=die_with_parent(signal.SIGKILL),
        )
        status = None
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(config.timeout_s or None) as limit:
                    if process.stdout is not None:
                        await self._pass_on_lines(process.stdout, limit)
                    status = await process.wait()
        finally:
            if status is None:
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(process.pid, signal.SIGKILL)
                await close_pipes_and_wait(process)
        if status is None:
            return f"it was killed after its <timeout> of {config.timeout_s} s"
        return describe_exit_code(status) if status else ""

    async def _pass_on_lines(self, output: asyncio.StreamReader, limit: asyncio.Timeout) -> None:
        """Submit each line as it comes. The time for which the node has no room does not count for the timeout."""
        loop, rest = asyncio.get_running_loop(), b""
        while True:
            chunk = await output.read(CHUNK_BYTES)
            *lines, rest = (rest + (chunk or b"\n")).split(b"\n")
            rest = rest[:MAX_EVENT_BYTES]
            deadline, paused_at = limit.when(), loop.time()
            limit.reschedule(None)
            await self.take_lines([line for line in lines if line])
            limit.reschedule(None if deadline is None else deadline + loop.time() - paused_at)
            if deadline is not None and paused_at >= deadline:  # a command that prints without a pause
                raise TimeoutError
            if not chunk:
                return
