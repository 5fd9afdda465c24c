"""The demo's step with three master-eligible nodes: the master and its disk are lost halfway through an attack. Another
node takes over, detects the attack, and finds every alert.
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

from garrison.demo.stage import TIMEOUT_S, DemoFailed, DemoStage

ADDRESSES = {"node-1": "127.0.1.231", "node-2": "127.0.1.232", "node-3": "127.0.1.233"}
AGENTS = ("agent-200", "agent-201", "agent-202", "agent-203", "agent-204")
AGENT = AGENTS[0]
"""Stays on a surviving node, and sends numbered lines before and after the failure."""

ATTACKER = "198.51.100.77"
FAILED_LOGIN = f"sshd[9]: Failed password for anna from {ATTACKER} port 4022 ssh2"
SPRAY_RULE = "204910"
"""The starter rule for one address that guesses passwords on five hosts."""

COPY_DELAY_S = 2.0
"""After this time an alert is on a second node, and a count outlives its node. Source: docs/reliability.md."""


@dataclass(slots=True)
class MasterFailoverDemo:
    """The master failover part of the demo. It runs a second cluster of three master-eligible nodes, and five agents."""

    stage: DemoStage
    garrison: tuple[str, ...]
    key: str
    password: str
    _lines: list[str] = field(default_factory=list)

    def run_failover_step(self) -> None:
        """Spray passwords over agents on three nodes, destroy the master halfway, and check that another node takes
        over, raises one alert, and loses nothing.
        """
        stage = self.stage
        stage.begin_step("The master and its disk die halfway through an attack")
        self._start_nodes()
        _, master = self._wait_for_agreed_master(list(ADDRESSES))
        others = [name for name in ADDRESSES if name != master]
        self._connect_agents([others[0], master, master, others[1], others[1]], master)
        self._append_log_lines(5)
        stage.print_text(f"{ATTACKER} tries one password on five hosts, which report to three nodes.")
        self._guess_passwords(AGENTS[:3])
        stage.wait_until("three failed logins", lambda: len(self._search_attack(others[0])) == 3)
        time.sleep(COPY_DELAY_S)
        took, survivor = self._destroy_master(master, others)
        stage.print_text(f"{survivor} was the master {took:.1f} s later. The attack goes on.")
        stage.run(self._tool_path(survivor, "cluster_control"), "-l")
        self._guess_passwords(AGENTS[3:])
        self._check_attack_is_detected(survivor)
        self._enroll_new_agent(survivor)
        self._append_log_lines(5)
        stage.wait_until(
            "every line is in the archives, once", lambda: self._read_archived_lines() == self._lines
        )
        stage.print_text(
            f"The {len(self._lines)} lines that an agent sent before and after the failure arrived, each once."
        )
        self._create_node_home(master)
        stage.run(self._tool_path(master, "garrison-control"), "start")
        stage.wait_until(
            f"{master} is back as a worker", lambda: self._find_agreed_master(list(ADDRESSES)) == survivor
        )
        stage.wait_until(
            "all members of the engine are up", lambda: self._is_cluster_status_healthy(survivor)
        )
        stage.print_text(f"{master} came back with an empty disk, and the cluster is healthy again.")
        stage.run(*self.garrison, "cluster", "status", "--home", self._home_folder(survivor))
        stage.run(*self.garrison, "cluster", "terms", "--home", self._home_folder(survivor))

    def stop_all(self) -> None:
        """Stop the nodes and the agents."""
        for name in (*AGENTS, *ADDRESSES):
            control = self._tool_path(name, "garrison-control")
            if control.exists():
                self.stage.run(control, "stop", show=False, expected_status=None)

    # -- the steps ----------------------------------------------------------------------------------------------------

    def _start_nodes(self) -> None:
        stage = self.stage
        stage.print_text(
            "A second cluster starts. Each of its three nodes can be the master, and they elect one."
        )
        for name in ADDRESSES:
            self._create_node_home(name)
        stage.run_in_parallel([(self._tool_path(name, "garrison-control"), "start") for name in ADDRESSES])
        stage.wait_until(
            "three nodes are in the list", lambda: len(self._read_cluster_control_rows("node-1")) == 3
        )
        stage.wait_until(
            "all members of the engine are up", lambda: self._is_cluster_status_healthy("node-1")
        )
        stage.run(self._tool_path("node-1", "cluster_control"), "-l")

    def _create_node_home(self, name: str) -> None:
        self.stage.run(
            *self.garrison, "init", "manager", "--home", self._home_folder(name), "--node-name", name,
            "--node-type", "master", "--bind", ADDRESSES[name], "--nodes", ",".join(ADDRESSES.values()),
            "--key", self.key, "--password", self.password, "--logall", show=name == "node-1",
        )  # fmt: skip

    def _connect_agents(self, first_nodes: list[str], master: str) -> None:
        """Start the agents. Each connects to its node in `first_nodes`, and knows the other nodes too."""
        commands: list[tuple[str | Path, ...]] = []
        for number, (name, first_node) in enumerate(zip(AGENTS, first_nodes, strict=True)):
            nodes = sorted(ADDRESSES, key=first_node.__ne__)
            managers = [word for node in nodes for word in ("--manager", ADDRESSES[node])]
            self._agent_log_path(name).touch()
            commands.append((
                *self.garrison, "init", "agent", "--home", self._home_folder(name), *managers, "--name", name,
                "--log", self._agent_log_path(name), "--local-ip", f"127.0.1.{200 + number}",
                "--enroll-manager", ADDRESSES[master], "--password", self.password,
                "--max-retries", "1", "--retry-interval", "1", "--notify-time", "2",
            ))  # fmt: skip
        self.stage.run_in_parallel(commands)
        self.stage.run_in_parallel([(self._tool_path(name, "garrison-control"), "start") for name in AGENTS])
        self.stage.wait_until(
            "five agents are active", lambda: self._list_active_agents(master) >= set(AGENTS)
        )

    def _guess_passwords(self, agents: tuple[str, ...]) -> None:
        for name in agents:
            with self._agent_log_path(name).open("a") as file:
                file.write(f"{time.strftime('%b %e %T')} {name} {FAILED_LOGIN}\n")

    def _check_attack_is_detected(self, node_name: str) -> None:
        """Wait for a complete search that finds five failed logins, and check that they raised one alert."""
        rule_ids: list[str] = []

        def finds_the_attack() -> bool:
            rule_ids[:] = self._search_attack(node_name)
            return SPRAY_RULE in rule_ids and len(rule_ids) > len(AGENTS)

        self.stage.wait_until("a complete search with five failed logins and their alert", finds_the_attack)
        if rule_ids.count(SPRAY_RULE) != 1 or len(rule_ids) != len(AGENTS) + 1:
            raise DemoFailed(f"the attack raised the rules {rule_ids}, not five failed logins and one alert")
        self.stage.run_and_show(*self._search_command(node_name))

    def _destroy_master(self, master: str, other_nodes: list[str]) -> tuple[float, str]:
        """Kill the master and its nats-server, and delete its home, to simulate the loss of a host.

        Return the failover time in seconds and the new master's name.
        """
        home = self._home_folder(master)
        pids = [
            int((home / path).read_text())
            for path in ("var/run/garrison-node.pid", "queue/engine/engine.pid")
        ]
        self.stage.print_text(
            f"$ kill -9 {pids[0]} {pids[1]}; rm -r {home.name}        # the master and its nats-server"
        )
        for pid in pids:
            os.kill(pid, signal.SIGKILL)

        def is_home_deleted() -> bool:
            shutil.rmtree(home, ignore_errors=True)  # the node's children may write a last file
            return not home.exists()

        took = self.stage.wait_until(f"{home} is deleted", is_home_deleted)
        election_took, survivor = self._wait_for_agreed_master(other_nodes)
        return took + election_took, survivor

    def _enroll_new_agent(self, new_master: str) -> None:
        """Enroll a new agent at the new master, and retry until the cluster engine is ready."""
        home, began = self._home_folder("agent-205"), time.monotonic()
        (home / "etc").mkdir(parents=True, exist_ok=True)
        command = [
            str(self._tool_path(AGENT, "agent-auth")), "-m", ADDRESSES[new_master], "-P", self.password,
            "-A", "agent-205",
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
        with self._agent_log_path(AGENT).open("a") as file:
            file.writelines(line + "\n" for line in new)

    # -- reading the cluster's state ----------------------------------------------------------------------------------

    def _home_folder(self, name: str) -> Path:
        return self.stage.folder / name

    def _tool_path(self, name: str, tool: str) -> Path:
        return self._home_folder(name) / "bin" / tool

    def _agent_log_path(self, agent: str) -> Path:
        return self.stage.folder / f"ssh-{agent.removeprefix('agent-')}.log"

    def _search_command(self, node_name: str) -> tuple[str | Path, ...]:
        return *self.garrison, "search", "--address", ATTACKER, "--home", self._home_folder(node_name)

    def _search_attack(self, node_name: str) -> list[str]:
        """Return the rule ids of the attacker's alerts; empty while the search is partial."""
        command = (*self._search_command(node_name), "--export", "jsonl")
        lines = self.stage.run(*command, show=False, expected_status=None).splitlines()
        return [json.loads(line)["rule"]["id"] for line in lines]

    def _is_cluster_status_healthy(self, node_name: str) -> bool:
        arguments = ("cluster", "status", "--home", self._home_folder(node_name))
        status = self.stage.run(*self.garrison, *arguments, show=False, expected_status=None)
        return status.partition("\n")[0].endswith(": healthy")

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

    def _list_active_agents(self, node_name: str) -> set[str]:
        return {row[1] for row in self._read_cluster_control_rows(node_name, "-a") if row[3] == "active"}

    def _read_archived_lines(self) -> list[str]:
        """Return the numbered log lines from the event archives of all three nodes, sorted in the order in
        which they were written.
        """
        archived_lines = []
        for name in ADDRESSES:
            path = self._home_folder(name) / "logs/archives/archives.json"
            whole = path.read_bytes().rpartition(b"\n")[0] if path.exists() else b""
            rows = (
                json.loads(line.decode("utf-8", "surrogateescape")) for line in whole.split(b"\n") if line
            )
            archived_lines += [row["full_log"] for row in rows if "Invalid user act" in row["full_log"]]
        return sorted(archived_lines)
