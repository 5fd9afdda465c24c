"""Runs the commands of the demonstration, and prints each with its output.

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

MAX_LINES_SHOWN = 40
TIMEOUT_S = 120.0
"""Limit of each wait, far above the usual time."""


class DemoFailed(Exception):
    """A step of the demonstration failed; the text has the details."""


@dataclass(slots=True)
class DemoStage:
    """Runs commands, prints text and measures the steps."""

    folder: Path
    quiet: bool = False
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

    def _bold(self, text: str) -> str:
        return f"\033[1m{text}\033[0m" if sys.stdout.isatty() else text

    def run(self, *words: str | Path, expect: int | None = 0, show: bool = True) -> str:
        """Run a command and print it with its output; raises `DemoFailed` unless it returns status `expect`."""
        command = [str(word) for word in words]
        if show:
            self.say(self._bold(f"$ {self._shown(command)}"))
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        output = done.stdout + done.stderr
        if show and output:
            lines = output.rstrip("\n").split("\n")
            self.say("\n".join(lines[:MAX_LINES_SHOWN]))
            if len(lines) > MAX_LINES_SHOWN:
                self.say(f"... {len(lines) - MAX_LINES_SHOWN} more lines")
        if expect is not None and done.returncode != expect:
            raise DemoFailed(
                f"{self._shown(command)} ended with status {done.returncode}, not {expect}:\n{output}"
            )
        return done.stdout

    def run_until(self, expected: str, *words: str | Path) -> None:
        """Repeat a command until its output holds `expected`, and print the last run; raises `DemoFailed`."""
        outputs: list[str] = []

        def has_answer() -> bool:
            outputs.append(self.run(*words, show=False))
            return expected in outputs[-1]

        self.say(self._bold(f"$ {self._shown([str(word) for word in words])}"))
        self.wait(f"'{expected}' in the output", has_answer)
        self.say(outputs[-1].rstrip("\n"))

    def run_together(self, commands: Sequence[Sequence[str | Path]]) -> None:
        """Run commands in parallel, as in several terminals, and print each with its output."""
        running = [
            subprocess.Popen(
                [str(word) for word in words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
            )
            for words in commands
        ]
        for words, process in zip(commands, running, strict=True):
            output, _ = process.communicate(timeout=TIMEOUT_S)
            self.say(self._bold(f"$ {self._shown([str(word) for word in words])}"))
            self.say(output.rstrip("\n"))
            if process.returncode != 0:
                raise DemoFailed(f"{words[0]} ended with status {process.returncode}")

    def _shown(self, command: Sequence[str]) -> str:
        """Return the command as typed in the folder where the demonstration was started."""
        here = f"{Path.cwd()}/"
        return shlex.join(word.removeprefix(here) for word in command)

    def wait(self, what: str, condition: Callable[[], bool]) -> float:
        """Wait until `condition` is true and return the seconds; raises `DemoFailed` after TIMEOUT_S."""
        began = time.monotonic()
        while not condition():
            if time.monotonic() - began > TIMEOUT_S:
                raise DemoFailed(f"not within {TIMEOUT_S:g} s: {what}")
            time.sleep(0.05)
        return time.monotonic() - began
