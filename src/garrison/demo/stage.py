"""Runs the commands of the demonstration. It prints the featured ones with their output, and on request all.

Every wait has a time limit, and every started process is stopped by its id.
"""

from __future__ import annotations

import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

TIMEOUT_S = 120.0
"""Limit of each wait, far above the usual time."""


class DemoFailed(Exception):
    """A step of the demonstration failed; the text has the details."""


@dataclass(slots=True)
class DemoStage:
    """Runs commands, prints text and measures the steps."""

    folder: Path
    is_verbose: bool = False
    skipped: list[str] = field(default_factory=list)
    """Title and reason of each step that could not run."""
    timings: list[tuple[str, float]] = field(default_factory=list)
    _step: str = ""
    _began: float = 0.0

    def step(self, title: str) -> None:
        """Start a new step, and end the previous one."""
        self.end_step()
        self._step, self._began = title, time.monotonic()
        self.say(f"\n{self._bold(f'== {len(self.timings) + 1}. {title}')}")

    def end_step(self) -> None:
        """End the current step and record its duration."""
        if self._step:
            self.timings.append((self._step, time.monotonic() - self._began))
            self._step = ""

    def say(self, text: str) -> None:
        """Print one or more lines."""
        print(text, flush=True)

    def detail(self, text: str) -> None:
        """Print lines that only the verbose form has."""
        if self.is_verbose:
            self.say(text)

    def skip(self, reason: str) -> None:
        """Record that the current step cannot run."""
        self.say(f"Skipped: {reason}.")
        self.skipped.append(f'"{self._step}" ({reason})')

    def _bold(self, text: str) -> str:
        return f"\033[1m{text}\033[0m" if sys.stdout.isatty() else text

    def run(self, *words: str | Path, expect: int | None = 0, show: bool = True) -> str:
        """Return a command's standard output; raises `DemoFailed` unless its status is `expect`.

        With `show`, the verbose form prints the command and its output.
        """
        done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        output = done.stdout + done.stderr
        if expect is not None and done.returncode != expect:
            raise DemoFailed(
                f"{self._shown(words)} ended with status {done.returncode}, not {expect}:\n{output}"
            )
        if show and self.is_verbose:
            self._print_command(words, output)
        return done.stdout

    def feature(self, *words: str | Path, until: str = "") -> None:
        """Print a command and its output in the short form too. Repeat it until the output contains `until`."""
        self._print_command(words, self._wait_for_output(until, words))

    def run_until(self, expected: str, *words: str | Path) -> str:
        """Repeat a command until its output contains `expected`, and return that output; raises `DemoFailed`."""
        output = self._wait_for_output(expected, words)
        if self.is_verbose:
            self._print_command(words, output)
        return output

    def _wait_for_output(self, expected: str, words: Sequence[str | Path]) -> str:
        output = ""

        def has_expected() -> bool:
            nonlocal output
            output = self.run(*words, show=False)
            return expected in output

        self.wait(f"'{expected}' in the output of {self._shown(words)}", has_expected)
        return output

    def run_together(self, commands: Sequence[Sequence[str | Path]]) -> None:
        """Run commands in parallel, as in several terminals; raises `DemoFailed`."""
        running = [
            subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            for words in commands
        ]
        for words, process in zip(commands, running, strict=True):
            output, _ = process.communicate(timeout=TIMEOUT_S)
            if process.returncode != 0:
                raise DemoFailed(f"{self._shown(words)} ended with status {process.returncode}:\n{output}")
            if self.is_verbose:
                self._print_command(words, output)

    def _print_command(self, words: Sequence[str | Path], output: str) -> None:
        self.say(f"{self._bold(f'$ {self._shown(words)}')}\n{output}".rstrip())

    def _shown(self, command: Sequence[str | Path]) -> str:
        """Return the command as typed in the folder where the demonstration was started."""
        here = f"{Path.cwd()}/"
        return shlex.join(str(word).removeprefix(here) for word in command)

    def wait(self, what: str, condition: Callable[[], bool]) -> float:
        """Wait until `condition` is true and return the seconds; raises `DemoFailed` after TIMEOUT_S."""
        began = time.monotonic()
        while not condition():
            if time.monotonic() - began > TIMEOUT_S:
                raise DemoFailed(f"not within {TIMEOUT_S:g} s: {what}")
            time.sleep(0.1)
        return time.monotonic() - began
