"""Runs `garrison` in forked processes. They skip the imports, so a command needs a tenth of the usual time.

    done = run_garrison(["cluster", "status"], {"GARRISON_HOME": str(home)})     # as subprocess.run with text
    node = Forked(["node", "--home", str(home)], out=log, err=log)               # as subprocess.Popen

All are forked from a server that has run `preloaded` once. `tests/cli`, the demo and the benchmarks
cover the normal start. `prepare` runs in the new process before the command.
"""

from __future__ import annotations

import multiprocessing
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

_SERVER = multiprocessing.get_context("forkserver")
_SERVER.set_forkserver_preload(["tests.support.forked", "tests.support.preloaded"])


def _live(
    words: list[str], out: str, err: str, variables: dict[str, str], prepare: Callable[[], None] | None
) -> None:
    """Run the command in the new process."""
    os.setsid()
    for number, path in ((1, out), (2, err)):
        file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        os.dup2(file, number)
        os.close(file)
    if prepare:
        prepare()
    os.environ.clear()
    os.environ.update(variables)
    sys.argv = ["garrison", *words]
    sys.orig_argv = [sys.executable, "-m", "garrison.cli.main", *words]  # a node that restarts runs this
    from garrison.cli.main import run

    run()


class Forked:
    """One `garrison WORDS`, with the members of `subprocess.Popen` that tests need. It ends with the tests at the latest."""

    def __init__(
        self,
        words: Sequence[str],
        *,
        out: Path,
        err: Path,
        env: Mapping[str, str] | None = None,
        prepare: Callable[[], None] | None = None,
    ) -> None:
        variables = {**os.environ, **(env or {})}
        self._words = list(words)
        self._process = _SERVER.Process(
            target=_live, args=(self._words, str(out), str(err), variables, prepare), daemon=True
        )
        self._process.start()
        assert self._process.pid is not None
        self.pid: int = self._process.pid

    def poll(self) -> int | None:
        """Its exit status, negative for a signal; None while it runs."""
        return self._process.exitcode

    def wait(self, timeout: float | None = None) -> int:
        self._process.join(timeout)
        if (status := self.poll()) is None:
            raise subprocess.TimeoutExpired(self._words, timeout or 0.0)
        return status

    def terminate(self) -> None:
        self._process.terminate()

    def kill(self) -> None:
        self._process.kill()


def run_garrison(
    words: Sequence[str],
    env: Mapping[str, str] | None = None,
    timeout: float = 120.0,
    prepare: Callable[[], None] | None = None,
) -> subprocess.CompletedProcess[str]:
    """Return the exit status and the output of `garrison WORDS`."""
    with tempfile.TemporaryDirectory(prefix="garrison-said-") as folder:
        out, err = Path(folder, "out"), Path(folder, "err")
        process = Forked(words, out=out, err=err, env=env, prepare=prepare)
        try:
            status = process.wait(timeout)
        finally:
            if process.poll() is None:
                process.kill()
        return subprocess.CompletedProcess(list(words), status, out.read_text(), err.read_text())
