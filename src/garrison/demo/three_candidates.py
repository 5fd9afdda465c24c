"""The step with three candidates: the master is killed, another node takes over, and no event is lost."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass, field
from pathlib import Path

from garrison.demo.stage import TIMEOUT_S, DemoStage

ADDRESSES = {"node-1": "127.0.1.231", "node-2": "127.0.1.232", "node-3": "127.0.1.233"}
AGENT = "agent-200"


@dataclass(slots=True)
class ThreeCandidates:
    """Three nodes that can each become the master, and one agent."""

    stage: DemoStage
    garrison: tuple[str, ...]
    key: str
    password: str
    _lines: list[str] = field(default_factory=list)

    def play(self) -> None:
        """Run the step."""
        stage = self.stage
        stage.step("The master dies, another node takes over")
        self._start_nodes()
        _, master = self._wait_for_agreed_master(list(ADDRESSES))
        others = [name for name in ADDRESSES if name != master]
        self._connect_agent(others, master)
        self._append_log_lines(5)
        took, survivor = self._kill_master(master, others)
        stage.say(f"{survivor} was the master {took:.1f} s later.")
        stage.feature(self._tool_path(survivor, "cluster_control"), "-l")
        self._enroll_again(survivor)
        self._append_log_lines(5)
        stage.wait("every line is in the archives, once", lambda: self._read_archived_lines() == self._lines)
        stage.say(
            f"The {len(self._lines)} lines that an agent sent before and after the failure arrived, each once."
        )
        stage.run(self._tool_path(master, "garrison-control"), "start")
        stage.wait(
            f"{master} is back as a worker", lambda: self._find_agreed_master(list(ADDRESSES)) == survivor
        )
        stage.wait("all members of the engine are up", lambda: self._is_healthy(survivor))
        stage.run(*self.garrison, "cluster", "status", "--home", self._home(survivor))
        stage.run(*self.garrison, "cluster", "terms", "--home", self._home(survivor))

    def end(self) -> None:
        """Stop the nodes and the agent."""
        for name in (AGENT, *ADDRESSES):
            control = self._tool_path(name, "garrison-control")
            if control.exists():
                self.stage.run(control, "stop", show=False, expect=None)

    # -- the steps ----------------------------------------------------------------------------------------------------

    def _start_nodes(self) -> None:
        stage = self.stage
        stage.say("A second cluster starts. Each of its three nodes can be the master, and they elect one.")
        for name, address in ADDRESSES.items():
            stage.run(
                *self.garrison, "init", "manager", "--home", self._home(name), "--node-name", name,
                "--node-type", "master", "--bind", address, "--nodes", ",".join(ADDRESSES.values()),
                "--key", self.key, "--password", self.password, "--logall", show=name == "node-1",
            )  # fmt: skip
        stage.run_together([(self._tool_path(name, "garrison-control"), "start") for name in ADDRESSES])
        stage.wait("three nodes are in the list", lambda: len(self._read_cluster_control_rows("node-1")) == 3)
        stage.wait("all members of the engine are up", lambda: self._is_healthy("node-1"))
        stage.run(self._tool_path("node-1", "cluster_control"), "-l")

    def _connect_agent(self, others: list[str], master: str) -> None:
        stage, managers = self.stage, [ADDRESSES[name] for name in (*others, master)]
        source = self._source()
        source.touch()
        words = [word for manager in managers for word in ("--manager", manager)]
        stage.run(
            *self.garrison, "init", "agent", "--home", self._home(AGENT), *words, "--name", AGENT,
            "--log", source, "--local-ip", "127.0.1.200", "--enroll-manager", ADDRESSES[master],
            "--password", self.password, "--max-retries", "1", "--retry-interval", "1", "--notify-time", "2",
            show=False,
        )  # fmt: skip
        stage.run(
            self._tool_path(AGENT, "agent-auth"), "-m", ADDRESSES[master], "-P", self.password, "-A", AGENT
        )
        stage.run(self._tool_path(AGENT, "garrison-control"), "start")
        stage.wait(f"{AGENT} is active", lambda: self._is_active(others[0]))

    def _kill_master(self, master: str, others: list[str]) -> tuple[float, str]:
        """Kill node and engine member, as when a host fails; return the seconds until the next master, and its name."""
        home = self._home(master)
        pids = [
            int((home / path).read_text())
            for path in ("var/run/garrison-node.pid", "queue/engine/engine.pid")
        ]
        self.stage.say(f"$ kill -9 {pids[0]} {pids[1]}        # the master, {master}, and its nats-server")
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        return self._wait_for_agreed_master(others)

    def _enroll_again(self, survivor: str) -> None:
        """Enroll a new agent at the new master, and repeat this while the engine is not ready."""
        home, began = self._home("agent-201"), time.monotonic()
        (home / "etc").mkdir(parents=True, exist_ok=True)
        command = [
            str(self._tool_path(AGENT, "agent-auth")), "-m", ADDRESSES[survivor], "-P", self.password, "-A", "agent-201",
        ]  # fmt: skip

        def enrolls() -> bool:
            variables = {**os.environ, "GARRISON_HOME": str(home)}
            done = subprocess.run(command, capture_output=True, timeout=TIMEOUT_S, check=False, env=variables)
            return done.returncode == 0

        shutil.copy(self._home(AGENT) / "etc/ossec.conf", home / "etc/ossec.conf")
        self.stage.wait("a new agent is enrolled", enrolls)
        self.stage.say(f"A new agent enrolled at {survivor} within {time.monotonic() - began:.1f} s.")

    def _append_log_lines(self, count: int) -> None:
        first = len(self._lines)
        new = [
            f"Dec 10 13:00:{number:02d} gate sshd[9]: Invalid user act{number} from 203.0.113.9"
            for number in range(first, first + count)
        ]
        self._lines += new
        with self._source().open("a") as file:
            file.writelines(line + "\n" for line in new)

    # -- reading the cluster's state ----------------------------------------------------------------------------------

    def _home(self, name: str) -> Path:
        return self.stage.folder / name

    def _tool_path(self, name: str, tool: str) -> Path:
        return self._home(name) / "bin" / tool

    def _source(self) -> Path:
        return self.stage.folder / "ssh-200.log"

    def _is_healthy(self, name: str) -> bool:
        words = ("cluster", "status", "--home", self._home(name))
        return "needs attention" not in self.stage.run(*self.garrison, *words, show=False, expect=None)

    def _read_cluster_control_rows(self, name: str, *words: str) -> list[list[str]]:
        output = self.stage.run(
            self._tool_path(name, "cluster_control"), *(words or ("-l",)), show=False, expect=None
        )
        return [line.split() for line in output.splitlines()[1:]]

    def _wait_for_agreed_master(self, names: list[str]) -> tuple[float, str]:
        """Wait until all of `names` report the same master among them; return the seconds and its name."""
        masters: list[str] = []

        def is_one() -> bool:
            masters[:] = [name for name in names if name == self._find_agreed_master(names)]
            return bool(masters)

        took = self.stage.wait(f"a master among {', '.join(names)}", is_one)
        return took, masters[0]

    def _find_agreed_master(self, names: list[str]) -> str | None:
        """Return the master if all of `names` report the same one."""
        reported_masters = {
            next((row[0] for row in self._read_cluster_control_rows(name) if row[1] == "master"), None)
            for name in names
        }
        return reported_masters.pop() if len(reported_masters) == 1 else None

    def _is_active(self, at: str) -> bool:
        return any(
            row[1] == AGENT and row[3] == "active" for row in self._read_cluster_control_rows(at, "-a")
        )

    def _read_archived_lines(self) -> list[str]:
        """Return the agent's lines from the archives of all nodes, in order of their numbers."""
        archived_lines = []
        for name in ADDRESSES:
            path = self._home(name) / "logs/archives/archives.json"
            whole = path.read_bytes().rpartition(b"\n")[0] if path.exists() else b""
            rows = (
                json.loads(line.decode("utf-8", "surrogateescape")) for line in whole.split(b"\n") if line
            )
            archived_lines += [
                row["full_log"] for row in rows if row["location"].endswith(self._source().name)
            ]
        return sorted(archived_lines)
