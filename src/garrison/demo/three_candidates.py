"""The demo's failover step with three master-eligible nodes: the master is killed, another node takes over, and no
event is lost.
"""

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
class MasterFailoverDemo:
    """The master failover part of the demo. It runs a second cluster of three master-eligible nodes, and one agent."""

    stage: DemoStage
    garrison: tuple[str, ...]
    key: str
    password: str
    _lines: list[str] = field(default_factory=list)

    def run_failover_step(self) -> None:
        """Start three nodes and an agent, kill the master, and check that another node takes over without losing
        events.
        """
        stage = self.stage
        stage.begin_step("The master dies, another node takes over")
        self._start_nodes()
        _, master = self._wait_for_agreed_master(list(ADDRESSES))
        others = [name for name in ADDRESSES if name != master]
        self._connect_agent(others, master)
        self._append_log_lines(5)
        took, survivor = self._kill_master(master, others)
        stage.print_text(f"{survivor} was the master {took:.1f} s later.")
        stage.run_and_show(self._tool_path(survivor, "cluster_control"), "-l")
        self._enroll_new_agent(survivor)
        self._append_log_lines(5)
        stage.wait_until(
            "every line is in the archives, once", lambda: self._read_archived_lines() == self._lines
        )
        stage.print_text(
            f"The {len(self._lines)} lines that an agent sent before and after the failure arrived, each once."
        )
        stage.run(self._tool_path(master, "garrison-control"), "start")
        stage.wait_until(
            f"{master} is back as a worker", lambda: self._find_agreed_master(list(ADDRESSES)) == survivor
        )
        stage.wait_until(
            "all members of the engine are up", lambda: self._is_cluster_status_healthy(survivor)
        )
        stage.run(*self.garrison, "cluster", "status", "--home", self._home_folder(survivor))
        stage.run(*self.garrison, "cluster", "terms", "--home", self._home_folder(survivor))

    def stop_all(self) -> None:
        """Stop the nodes and the agent."""
        for name in (AGENT, *ADDRESSES):
            control = self._tool_path(name, "garrison-control")
            if control.exists():
                self.stage.run(control, "stop", show=False, expected_status=None)

    # -- the steps ----------------------------------------------------------------------------------------------------

    def _start_nodes(self) -> None:
        stage = self.stage
        stage.print_text(
            "A second cluster starts. Each of its three nodes can be the master, and they elect one."
        )
        for name, address in ADDRESSES.items():
            stage.run(
                *self.garrison, "init", "manager", "--home", self._home_folder(name), "--node-name", name,
                "--node-type", "master", "--bind", address, "--nodes", ",".join(ADDRESSES.values()),
                "--key", self.key, "--password", self.password, "--logall", show=name == "node-1",
            )  # fmt: skip
        stage.run_in_parallel([(self._tool_path(name, "garrison-control"), "start") for name in ADDRESSES])
        stage.wait_until(
            "three nodes are in the list", lambda: len(self._read_cluster_control_rows("node-1")) == 3
        )
        stage.wait_until(
            "all members of the engine are up", lambda: self._is_cluster_status_healthy("node-1")
        )
        stage.run(self._tool_path("node-1", "cluster_control"), "-l")

    def _connect_agent(self, other_nodes: list[str], master: str) -> None:
        stage, managers = self.stage, [ADDRESSES[name] for name in (*other_nodes, master)]
        source = self._agent_log_path()
        source.touch()
        manager_options = [word for manager in managers for word in ("--manager", manager)]
        stage.run(
            *self.garrison, "init", "agent", "--home", self._home_folder(AGENT), *manager_options, "--name", AGENT,
            "--log", source, "--local-ip", "127.0.1.200", "--enroll-manager", ADDRESSES[master],
            "--password", self.password, "--max-retries", "1", "--retry-interval", "1", "--notify-time", "2",
            show=False,
        )  # fmt: skip
        stage.run(
            self._tool_path(AGENT, "agent-auth"), "-m", ADDRESSES[master], "-P", self.password, "-A", AGENT
        )
        stage.run(self._tool_path(AGENT, "garrison-control"), "start")
        stage.wait_until(f"{AGENT} is active", lambda: self._is_agent_active(other_nodes[0]))

    def _kill_master(self, master: str, other_nodes: list[str]) -> tuple[float, str]:
        """Kill the master and its nats-server to simulate a host failure.

        Return the failover time in seconds and the new master's name.
        """
        home = self._home_folder(master)
        pids = [
            int((home / path).read_text())
            for path in ("var/run/garrison-node.pid", "queue/engine/engine.pid")
        ]
        self.stage.print_text(
            f"$ kill -9 {pids[0]} {pids[1]}        # the master, {master}, and its nats-server"
        )
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        return self._wait_for_agreed_master(other_nodes)

    def _enroll_new_agent(self, new_master: str) -> None:
        """Enroll a new agent at the new master, and retry until the cluster engine is ready."""
        home, began = self._home_folder("agent-201"), time.monotonic()
        (home / "etc").mkdir(parents=True, exist_ok=True)
        command = [
            str(self._tool_path(AGENT, "agent-auth")), "-m", ADDRESSES[new_master], "-P", self.password,
            "-A", "agent-201",
        ]  # fmt: skip

        def try_enroll() -> bool:
            variables = {**os.environ, "GARRISON_HOME": str(home)}
            result = subprocess.run(
                command, capture_output=True, timeout=TIMEOUT_S, check=False, env=variables
            )
            return result.returncode == 0

        shutil.copy(self._home_folder(AGENT) / "etc/ossec.conf", home / "etc/ossec.conf")
        self.stage.wait_until("a new agent is enrolled", try_enroll)
        self.stage.print_text(
            f"A new agent enrolled at {new_master} within {time.monotonic() - began:.1f} s."
        )

    def _append_log_lines(self, count: int) -> None:
        first = len(self._lines)
        new = [
            f"Dec 10 13:00:{number:02d} gate sshd[9]: Invalid user act{number} from 203.0.113.9"
            for number in range(first, first + count)
        ]
        self._lines += new
        with self._agent_log_path().open("a") as file:
            file.writelines(line + "\n" for line in new)

    # -- reading the cluster's state ----------------------------------------------------------------------------------

    def _home_folder(self, name: str) -> Path:
        return self.stage.folder / name

    def _tool_path(self, name: str, tool: str) -> Path:
        return self._home_folder(name) / "bin" / tool

    def _agent_log_path(self) -> Path:
        return self.stage.folder / "ssh-200.log"

    def _is_cluster_status_healthy(self, node_name: str) -> bool:
        arguments = ("cluster", "status", "--home", self._home_folder(node_name))
        return "needs attention" not in self.stage.run(
            *self.garrison, *arguments, show=False, expected_status=None
        )

    def _read_cluster_control_rows(self, node_name: str, *arguments: str) -> list[list[str]]:
        output = self.stage.run(
            self._tool_path(node_name, "cluster_control"),
            *(arguments or ("-l",)),
            show=False,
            expected_status=None,
        )
        return [line.split() for line in output.splitlines()[1:]]

    def _wait_for_agreed_master(self, node_names: list[str]) -> tuple[float, str]:
        """Wait until all named nodes agree on a master among them. Return the seconds waited and the master's name."""
        masters: list[str] = []

        def has_agreed_master() -> bool:
            masters[:] = [name for name in node_names if name == self._find_agreed_master(node_names)]
            return bool(masters)

        took = self.stage.wait_until(f"a master among {', '.join(node_names)}", has_agreed_master)
        return took, masters[0]

    def _find_agreed_master(self, node_names: list[str]) -> str | None:
        """Return the master's name if all named nodes report the same master, else None."""
        reported_masters = {
            next((row[0] for row in self._read_cluster_control_rows(name) if row[1] == "master"), None)
            for name in node_names
        }
        return reported_masters.pop() if len(reported_masters) == 1 else None

    def _is_agent_active(self, node_name: str) -> bool:
        return any(
            row[1] == AGENT and row[3] == "active" for row in self._read_cluster_control_rows(node_name, "-a")
        )

    def _read_archived_lines(self) -> list[str]:
        """Return the log lines of the demo agent from the event archives of all three nodes, sorted in the order in
        which they were written.
        """
        archived_lines = []
        for name in ADDRESSES:
            path = self._home_folder(name) / "logs/archives/archives.json"
            whole = path.read_bytes().rpartition(b"\n")[0] if path.exists() else b""
            rows = (
                json.loads(line.decode("utf-8", "surrogateescape")) for line in whole.split(b"\n") if line
            )
            archived_lines += [
                row["full_log"] for row in rows if row["location"].endswith(self._agent_log_path().name)
            ]
        return sorted(archived_lines)
