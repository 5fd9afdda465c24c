"""Real manager nodes as processes, for tests of whole commands.

    with cluster(tmp_path, masters=3) as nodes:
        nodes.wait(lambda: len(nodes.ask("n1", "nodes", {"names": []})) == 3)
        nodes.garrison("n2", "cluster", "step-down")
        nodes["n1"].kill()

Each node has an address of its own in 127.0.0.0/8 and ports that were free; what runs at the end is ended by its id.
"""

from __future__ import annotations

import os
import selectors
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from garrison.cli.cluster.wait import wait_for_sync
from garrison.cli.target.client import LocalTarget
from garrison.cluster.control.client import NotRunning, send_raw_command
from garrison.config.template import IDENTITY
from garrison.core.errors import GarrisonError, Refused
from tests.support.forked import Forked, run_garrison
from tests.support.ports import free_ports, is_listening
from tests.support.wait import MAX_PAUSE_S, is_temporary, poll

KEY = "0123456789abcdef0123456789abcdef"
FORM = os.environ.get("GARRISON_TEST_OPTIONS", "")
"""Internal options for all nodes of a test run, such as `garrison.event_journal=2 garrison.analyzers=1`."""
GARRISON = (sys.executable, "-m", "garrison.cli.main")
ANSWER_WITHIN_S = 60.0
ENDS_WITHIN_S = 90.0
"""A node needs up to forty seconds to stop when no other node takes over its agents."""


def end_engine(home: Path) -> None:
    """Kill the engine that outlives its killed node, and return when it has ended.

    Left alone, it stops in order, and writes into the home meanwhile. A process of another home is never killed.
    """
    with suppress(OSError, ValueError), ExitStack() as stack:
        pid = int((home / "queue/engine/engine.pid").read_text())
        process = os.pidfd_open(pid)
        stack.callback(os.close, process)
        if os.fsencode(home) in Path(f"/proc/{pid}/cmdline").read_bytes():
            signal.pidfd_send_signal(process, signal.SIGKILL)
            with selectors.DefaultSelector() as selector:
                selector.register(process, selectors.EVENT_READ)
                assert selector.select(ENDS_WITHIN_S), f"the engine of {home} did not end"


@dataclass
class NodeProcess:
    """One node: its home and, while it runs, its process."""

    name: str
    address: str
    home: Path
    process: subprocess.Popen[bytes] | Forked | None = None
    program: tuple[str, ...] = GARRISON
    """The node's command: `garrison` or a test double."""

    def start(self) -> None:
        """Runs the node; it is not ready yet when this returns."""
        path = self.home / "terminal.log"
        if self.program == GARRISON:
            self.process = Forked(["node", "--home", str(self.home)], out=path, err=path)
            return
        words = path.open("ab")
        self.process = subprocess.Popen(
            [*self.program, "node", "--home", str(self.home)],
            stdout=words,
            stderr=words,
            start_new_session=True,
        )
        words.close()

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def signal(self, number: int) -> None:
        """Sends a signal to the node's process alone."""
        assert self.process is not None
        os.kill(self.process.pid, number)

    def kill(self) -> None:
        """Kill the node with SIGKILL."""
        self.signal(signal.SIGKILL)
        self._reap()

    def destroy(self) -> None:
        """Kill the node and its engine, and delete its home."""
        self.kill()
        end_engine(self.home)
        deadline = time.monotonic() + ENDS_WITHIN_S
        while self.home.exists():  # a child that the kernel has not ended yet may still write
            assert time.monotonic() < deadline, f"{self.home} cannot be deleted"
            shutil.rmtree(self.home, ignore_errors=True)

    def stop(self) -> None:
        """Stop the node with SIGTERM, if it runs."""
        if self.is_running:
            self.signal(signal.SIGTERM)
            self._reap()

    def _reap(self) -> None:
        assert self.process is not None
        try:
            self.process.wait(ENDS_WITHIN_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait(10)
            raise AssertionError(f"{self.name} did not end:\n{self.log()[-3000:]}") from None

    def can_serve_http(self) -> bool:
        """Return False for a restricted worker and for a node without `api.yaml`, which serve no API or console."""
        return (self.home / "api/configuration/api.yaml").exists() and not (self.home / IDENTITY).exists()

    def log(self) -> str:
        """Return the node's log."""
        path = self.home / "terminal.log"
        return path.read_text(errors="replace") if path.exists() else ""


@dataclass
class Cluster:
    """Nodes by name. `members` are the addresses under <nodes>."""

    folder: Path
    members: tuple[str, ...]
    port: int
    engine_port: int
    agent_port: int
    enroll_port: int
    nodes: dict[str, NodeProcess] = field(default_factory=dict)
    options: dict[str, int] = field(default_factory=dict)
    """Internal options of every node, such as `garrison.analyzers`."""
    api_port: str = "off"
    console_port: str = "off"
    program: tuple[str, ...] = GARRISON
    """The command that creates and runs new nodes."""

    def __getitem__(self, name: str) -> NodeProcess:
        return self.nodes[name]

    def add(
        self, name: str, address: str, kind: str, *more: str, members: tuple[str, ...] | None = None
    ) -> NodeProcess:
        """Create a node's home folder without starting it. It gets the cluster key unless `more` has `--identity`."""
        home = self.folder / name
        proof = () if "--identity" in more else ("--key", KEY)
        secret = () if "--password" in more else ("--no-password",)
        words = [
            "init", "manager", "--home", str(home), "--node-name", name, "--node-type", kind,
            "--bind", address, "--nodes", ",".join(members or self.members),
            "--port", str(self.port), "--engine-port", str(self.engine_port),
            "--agent-port", str(self.agent_port), "--enroll-port", str(self.enroll_port),
            "--api-port", self.api_port, "--console-port", self.console_port, *proof, *secret, *more,
        ]  # fmt: skip
        if self.program == GARRISON:
            done = run_garrison(words)
        else:
            done = subprocess.run([*self.program, *words], capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stdout + done.stderr
        with (home / "etc/local_internal_options.conf").open("a") as file:
            # Most tests count their own events and alerts.
            quiet = {"garrison.start_alert": 0}
            file.writelines(f"{name}={value}\n" for name, value in (quiet | self.options).items())
        if self.api_port != "off":
            # Tests poll the API, so they would reach the rate limit.
            with (home / "api/configuration/api.yaml").open("a") as file:
                file.write("access:\n  max_request_per_minute: 0\n")
        node = self.nodes[name] = NodeProcess(name, address, home, program=self.program)
        return node

    def start(self, *names: str, in_sync: bool = True) -> None:
        """Start these nodes, or all, and wait until each is ready and known to the nodes that it sees.

        If all nodes run then, also wait as `garrison cluster wait` does. Turn `in_sync` off for a cluster that cannot
        get there, or to test the moments before.
        """
        wanted = [self.nodes[name] for name in names or self.nodes]
        for node in wanted:
            node.start()
        for node in wanted:
            self.wait(lambda node=node: self.is_ready(node.name), what=f"{node.name} ready")
        if in_sync and all(node.is_running and node.program == GARRISON for node in self.nodes.values()):
            self.wait_for_sync()
        elif len(self.nodes) > 1:
            self.wait(
                lambda: self._are_known(names or self.nodes), what="the other nodes know the started ones"
            )

    def wait_for_sync(self) -> None:
        """Wait until all running nodes agree on the master, and have read all tables up to now."""
        running = [node for node in self.nodes.values() if node.is_running]
        self.wait(
            lambda: wait_for_sync(LocalTarget(running[0].home), 10, len(running)), what="all nodes in sync"
        )

    def _are_known(self, names: Iterable[str]) -> bool:
        """Return False while a node sees another one that has not read its announcement yet."""
        seen: dict[str, set[str]] = {}
        for name, node in self.nodes.items():
            if node.is_running:
                with suppress(GarrisonError):  # a test may have frozen the node, or taken its majority
                    rows = send_raw_command(node.home, "nodes", {"names": []}, timeout_s=3.0)
                    seen[name] = {row["name"] for row in rows}
        started = [name for name in names if name in seen.get(name, ())]  # a test may have renamed the node
        return all(name in seen[other] for name in started for other in seen[name] & seen.keys())

    def is_ready(self, name: str) -> bool:
        """True once the node says so. The previous release says it before its API and its console listen."""
        node = self.nodes[name]
        assert node.process is None or node.process.poll() is None, f"{name} ended:\n{node.log()[-3000:]}"
        try:
            is_ready = self.ask(name, "status")["ready"]
        except GarrisonError:
            return False
        is_early = node.program != GARRISON and node.can_serve_http()
        ports = (self.api_port, self.console_port) if is_early else ()
        return is_ready and all(is_listening(node.address, int(port)) for port in ports if port != "off")

    def ask(self, name: str, command: str, arguments: dict[str, Any] | None = None) -> Any:
        """The data of the node's answer, as tools get it."""
        return send_raw_command(self.nodes[name].home, command, arguments, timeout_s=ANSWER_WITHIN_S)

    def change(self, name: str, command: str, arguments: dict[str, Any]) -> Any:
        """Send a command that writes to the engine, and repeat it during an election.

        Return None when the first answer was lost and the repeated command shows that the change was made.
        """
        was_lost = False

        def answer() -> tuple[Any] | None:
            nonlocal was_lost
            try:
                return (self.ask(name, command, arguments),)
            except Refused as refusal:
                if is_temporary(refusal):
                    was_lost = True
                    raise
                if was_lost:
                    return (None,)
                raise

        return self.wait(answer, what=f"{command} {arguments} at {name}")[0]

    def garrison(self, name: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run `garrison WORDS` with this node's home, and repeat it after a temporary failure."""
        deadline = time.monotonic() + ANSWER_WITHIN_S
        while True:
            done = self.try_garrison(name, *words)
            if done.returncode != os.EX_TEMPFAIL or time.monotonic() > deadline:
                return done
            time.sleep(MAX_PAUSE_S)

    def try_garrison(self, name: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run `garrison WORDS` once."""
        return run_garrison(words, {"GARRISON_HOME": str(self.nodes[name].home)})

    def promote(self, name: str) -> None:
        """Make `name` the master, and wait until all running nodes agree."""

        def is_master() -> bool:
            found = self.master()
            return found == name or (
                found is not None and self.try_garrison(found, "cluster", "promote", name).returncode == 0
            )

        self.wait(is_master, what=f"{name} is promoted")
        self.wait(lambda: self.master() == name, what=f"{name} is the master")

    def tool(self, name: str, tool: str, *words: str) -> subprocess.CompletedProcess[str]:
        """A tool of the node's `bin/`."""
        home = self.nodes[name].home
        variables = {**os.environ, "GARRISON_HOME": str(home)}
        return subprocess.run(
            [str(home / "bin" / tool), *words],
            capture_output=True, text=True, timeout=120, check=False, env=variables,
        )  # fmt: skip

    def master(self) -> str | None:
        """Return the master; None until all running nodes agree and see each other."""
        return self.master_of(self.nodes)

    def master_of(self, names: Iterable[str]) -> str | None:
        """Return the master on which these nodes agree."""
        seen: dict[str, dict[str, str]] = {}
        for name in names:
            node = self.nodes[name]
            if not node.is_running:
                continue
            try:
                rows = self.ask(name, "nodes", {"names": []})
            except (NotRunning, Refused):
                continue
            seen[name] = {row["name"]: row["type"] for row in rows}
        if not all(seen.keys() <= others.keys() for others in seen.values()):
            return None
        found = {
            next((name for name, kind in rows.items() if kind == "master"), None) for rows in seen.values()
        }
        return found.pop() if len(found) == 1 else None

    def wait(self, condition: Callable[[], Any], within_s: float = 60.0, what: str = "") -> Any:
        """Do what `poll` does, and fail with the end of each log."""
        return poll(condition, within_s, what, self._read_logs)

    def _read_logs(self) -> str:
        return "\n".join(f"--- {node.name}\n{node.log()[-1500:]}" for node in self.nodes.values())


@contextmanager
def cluster(
    folder: Path,
    *,
    masters: int = 1,
    workers: int = 0,
    start: bool = True,
    options: dict[str, int] | None = None,
    has_api: bool = False,
    has_console: bool = False,
    program: tuple[str, ...] = GARRISON,
) -> Iterator[Cluster]:
    """`masters` candidates m1, m2, ... that are the engine's members, and `workers` w1, w2, ...; all ready unless
    `start` is False. With `has_api` each serves the API at its address,
    with `has_console` the console too."""
    block = f"127.{64 + os.getpid() % 128}.{time.monotonic_ns() // 1000 % 250 + 1}"
    members = tuple(f"{block}.{number + 1}" for number in range(masters))
    port, engine_port, agent_port, enroll_port, api_port, console_port = free_ports(6)
    nodes = Cluster(folder, members, port, engine_port, agent_port, enroll_port, options=options or {})
    nodes.program = program
    nodes.api_port = str(api_port) if has_api or has_console else "off"
    nodes.console_port = str(console_port) if has_console else "off"
    nodes.options = {
        name: int(value) for name, _, value in (each.partition("=") for each in FORM.split())
    } | nodes.options
    try:
        for number, address in enumerate(members):
            nodes.add(f"m{number + 1}", address, "master")
        for number in range(workers):
            nodes.add(f"w{number + 1}", f"{block}.{100 + number}", "worker")
        if start:
            nodes.start()
        yield nodes
    finally:
        for node in reversed(nodes.nodes.values()):
            node.stop()
