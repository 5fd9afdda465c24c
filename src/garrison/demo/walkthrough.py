"""The steps of the demonstration: the commands that a new user would type, in this order."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import signal
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.ruleset_reader import load_folder
from garrison.analysis.run import Analyzer
from garrison.cluster.balance.proxy_conf import STREAM_MODULE
from garrison.demo.cluster_view import DemoClusterView, format_alert_line
from garrison.demo.hosts import DemoHosts
from garrison.demo.rehearsal import rehearse
from garrison.demo.sample import generate_ssh_lines
from garrison.demo.stage import DemoFailed, DemoStage
from garrison.demo.three_candidates import ThreeCandidates
from garrison.ruleset import FOLDER

MASTER, WORKER_1, WORKER_2, BALANCER = "127.0.1.200", "127.0.1.210", "127.0.1.220", "127.0.1.120"
AGENTS = ("127.0.1.100", "127.0.1.101", "127.0.1.102")
PASSWORD = "secret"
MAX_CONNECTIONS = 10
"""Connections of the agent through the balancer, after which the demo fails if all reached the master."""

GARRISON = (str(Path(sys.executable).parent / "garrison"),)
NGINX_ROOTS = (Path("/"), Path(sys.prefix, "nginx"))
"""An installed nginx, or the one that scripts/unpack-nginx has put into the virtual environment."""


@dataclass(slots=True)
class Walkthrough:
    """All steps. `log` is the file whose lines the first agent sends; None for generated lines."""

    stage: DemoStage
    log: Path | None = None
    feeds: Path | None = None
    is_kept: bool = False

    hosts: DemoHosts = field(init=False)
    candidates: ThreeCandidates = field(init=False)
    view: DemoClusterView = field(init=False)

    def __post_init__(self) -> None:
        self.hosts = DemoHosts(self.stage, GARRISON, self.feeds, is_live=self.is_kept)
        self.view = DemoClusterView(self.stage)
        self.candidates = ThreeCandidates(self.stage, GARRISON, secrets.token_hex(16), PASSWORD)

    def home(self, name: str) -> Path:
        """Return the home folder of a node or an agent."""
        return self.stage.folder / name

    @property
    def nginx(self) -> tuple[Path, Path] | None:
        """Return the paths of nginx and its stream module; None without them."""
        for root in NGINX_ROOTS:
            program, module = root / "usr/sbin/nginx", root / STREAM_MODULE.removeprefix("/")
            if program.exists() and module.exists():
                return program, module
        return None

    def play(self) -> None:
        """Run all steps."""
        self.stage.say(
            "Garrison demo: real managers and agents, as processes on this computer's loopback addresses."
        )
        self.stage.step("Three managers become one cluster")
        self.lay_out()
        self.start_nodes()
        self.enroll()
        self.ship()
        self.share()
        self.hosts.show_change()
        self.hosts.show_findings()
        self.lose_a_worker()
        self.balance()
        self.candidates.play()
        self.stage.step("A new rule is rehearsed on the events of this demonstration")
        rehearse(self.stage, GARRISON, self.home("master"), self.view.archived("agent-100"))
        self.stage.end_step()

    # -- the steps ----------------------------------------------------------------------------------------------------

    def lay_out(self) -> None:
        """Create a key, and a home folder for each of three nodes."""
        stage = self.stage
        stage.say("Each node gets a home folder, the cluster's key and the master's address.")
        openssl = shutil.which("openssl")
        key = stage.run(openssl, "rand", "-hex", "16").strip() if openssl else secrets.token_hex(16)
        for name, node, kind, address in (
            ("master", "master-node", "master", MASTER),
            ("worker-1", "worker-1", "worker", WORKER_1),
            ("worker-2", "worker-2", "worker", WORKER_2),
        ):
            stage.run(
                *GARRISON, "init", "manager", "--home", self.home(name), "--node-name", node, "--node-type", kind,
                "--bind", address, "--nodes", MASTER, "--key", key, "--password", PASSWORD, "--logall",
            )  # fmt: skip

    def start_nodes(self) -> None:
        """Start the nodes and show the cluster."""
        stage = self.stage
        stage.run(self._control_tool_path("master"), "start")
        stage.run_together([(self._control_tool_path(name), "start") for name in ("worker-1", "worker-2")])
        stage.wait("three nodes in the list", lambda: len(self.view.nodes()) == 3)
        stage.feature(self._tool_path("master", "cluster_control"), "-l")
        stage.run(self._tool_path("worker-1", "cluster_control"), "-i")
        stage.wait("the first users of the console", lambda: self.console() is not None)
        stage.detail(f"The web console shows the same, on any node: {self.console()}")

    def console(self) -> str | None:
        """Return the console's address and login; None before the cluster has its first users."""
        path = self.home("master") / "api/configuration/security/first-passwords.txt"
        words = path.read_text().splitlines() if path.exists() else []
        password = next((line.partition(": ")[2] for line in words if line.startswith("wazuh: ")), None)
        return f"https://{MASTER}:8443  user wazuh  password {password}" if password else None

    def enroll(self) -> None:
        """Enroll three agents, one by hand and two automatically. A new key works at all nodes at once."""
        stage = self.stage
        stage.step("Agents enroll at the master and connect to the workers")
        for number, managers in enumerate(self._servers_per_agent()):
            words = [word for manager in managers for word in ("--manager", manager)]
            stage.run(
                *GARRISON, "init", "agent", "--home", self.home(f"agent-{number}"), *words,
                "--name", f"agent-10{number}", "--log", self._source(number), "--local-ip", AGENTS[number],
                "--enroll-manager", MASTER, "--password", PASSWORD,
                "--max-retries", "1", "--retry-interval", "1", "--notify-time", "2",
                show=number == 0,
            )  # fmt: skip
            self.hosts.furnish(number, self.home(f"agent-{number}"))
        stage.run(self._tool_path("agent-0", "agent-auth"), "-m", MASTER, "-P", PASSWORD, "-A", "agent-100")
        stage.run(self._control_tool_path("agent-0"), "start")
        stage.run_together(
            [
                (self._control_tool_path(name), "start")
                for name in ("agent-1", *self._third_agent_if_no_balancer())
            ]
        )
        expected = 2 + len(self._third_agent_if_no_balancer())
        stage.wait("all agents are active", lambda: self.view.active() == expected)
        stage.feature(self._tool_path("master", "cluster_control"), "-a")
        stage.run(self._tool_path("master", "agent_control"), "-l")
        stage.detail("On a worker, the same tool names the master and ends with status 1:")
        stage.run(self._tool_path("worker-1", "agent_control"), "-l", expect=1)

    def ship(self) -> None:
        """Send log lines, and check that each arrives once and in order, with the expected alerts."""
        stage = self.stage
        stage.step("Log lines become alerts")
        lines = self._load_log_lines()
        stage.say(f"An SSH server under attack writes {len(lines)} lines into a log that agent-100 reads.")
        with self._source(0).open("ab") as file:
            file.writelines(line + b"\n" for line in lines)
        took = stage.wait(
            "every line is in the archives", lambda: len(self.view.archived("agent-100")) >= len(lines)
        )
        received = [line.encode("utf-8", "surrogateescape") for line in self.view.archived("agent-100")]
        if received != [line.decode("utf-8", "replace").encode() for line in lines]:
            raise DemoFailed("the archives do not hold every line once and in order")
        alerts = [
            alert
            for alert in self.view.alerts("worker-1")
            if alert["location"].endswith(self._source(0).name)
        ]
        expected = expected_rules(lines)
        rule_ids = [int(alert["rule"]["id"]) for alert in alerts]
        if rule_ids != expected:
            raise DemoFailed(f"the node's {len(alerts)} alerts differ from the expected {len(expected)}")
        worst = max(alerts, key=lambda alert: alert["rule"]["level"])
        stage.say(
            f"All arrived within {took:.1f} s, once and in order. They raised the {len(alerts)} expected alerts, such as:"
        )
        stage.say(format_alert_line(worst))
        stage.detail(json.dumps(worst, indent=2))

    def share(self) -> None:
        """Create a group on the master; its files reach the agent through its worker."""
        stage = self.stage
        stage.step("A group's files reach its agents through any node")
        stage.run(self._tool_path("master", "agent_groups"), "-a", "-g", "web", "-q")
        agent_conf = self.home("master") / "etc/shared/web/agent.conf"
        agent_conf.write_text(
            '<agent_config>\n  <labels>\n    <label key="tier">web</label>\n  </labels>\n</agent_config>\n'
        )
        stage.run(self._tool_path("master", "agent_groups"), "-a", "-i", "001", "-g", "web", "-q")
        received = self.home("agent-0") / "etc/shared/agent.conf"
        took = stage.wait(
            "the agent has the group's file",
            lambda: received.exists() and b"tier" in received.read_bytes(),
        )
        stage.say(
            f"The master put agent-100 into the new group web. The agent had the group's file {took:.1f} s later."
        )
        stage.run(self._tool_path("worker-2", "agent_groups"), "-s", "-i", "001")
        stage.run(self._tool_path("worker-2", "agent_groups"), "-l")

    def lose_a_worker(self) -> None:
        """Kill a worker; its agent moves to the other one and loses no event."""
        stage = self.stage
        stage.step("A worker dies, its agent moves on")
        pid = int((self.home("worker-1") / "var/run/garrison-node.pid").read_text())
        stage.say(f"$ kill -9 {pid}        # worker-1")
        os.kill(pid, signal.SIGKILL)
        before = len(self.view.archived("agent-100"))
        lines = [
            f"Dec 10 12:00:{number:02d} gate sshd[9]: Invalid user moved{number} from 203.0.113.9"
            for number in range(20)
        ]
        with self._source(0).open("a") as file:
            file.writelines(line + "\n" for line in lines)
        took = stage.wait(
            "agent-100 is active on worker-2", lambda: self.view.node_of("agent-100") == "worker-2"
        )
        stage.say(f"agent-100 was active on worker-2 {took:.1f} s later.")
        stage.run(self._tool_path("master", "cluster_control"), "-a")
        stage.wait(
            "the lines written meanwhile", lambda: len(self.view.archived("agent-100")) >= before + len(lines)
        )
        if self.view.archived("agent-100")[before:] != lines:
            raise DemoFailed("lines written while the worker was down were lost or doubled")
        stage.say(f"The {len(lines)} lines that its host logged meanwhile arrived, each once.")
        stage.run(self._control_tool_path("worker-1"), "start")
        stage.wait("worker-1 is back", lambda: len(self.view.nodes()) == 3)

    def balance(self) -> None:
        """Connect an agent through nginx, and stop its node; the agent moves to another one."""
        stage = self.stage
        stage.step("A load balancer in front")
        if self.nginx is None:
            stage.skip("it needs nginx with its stream module in /usr/sbin")
            return
        nginx, module = self.nginx
        folder = self.home("balancer")
        folder.mkdir(exist_ok=True)
        stage.say(
            "garrison balancer-config writes the configuration of nginx. agent-102 knows only nginx's address."
        )
        config = stage.run(
            *GARRISON, "balancer-config", "nginx", "--home", self.home("master"), "--bind", BALANCER,
            "--folder", folder, "--no-load-module",
        )  # fmt: skip
        (folder / "nginx.conf").write_text(config)
        stage.run(
            nginx, "-e", folder / "start.log", "-g", f'load_module "{module}";', "-c", folder / "nginx.conf"
        )
        stage.run(self._tool_path("agent-2", "agent-auth"), "-m", BALANCER, "-P", PASSWORD, "-A", "agent-102")
        node = self._connect_to_worker()
        stage.say(f"It enrolled through nginx, and reached {node}. Now that node stops.")
        stage.run(self._control_tool_path(node), "stop")
        took = stage.wait(
            "agent-102 is active elsewhere", lambda: self.view.node_of("agent-102") not in (node, "unknown")
        )
        stage.say(f"agent-102 was active on {self.view.node_of('agent-102')} {took:.1f} s later.")
        stage.run(self._tool_path("master", "cluster_control"), "-a")
        stage.run(self._control_tool_path(node), "start")

    def _connect_to_worker(self) -> str:
        """Start the agent behind the balancer until it reaches a worker, and return that. The only master must stay."""
        stage = self.stage
        for _ in range(MAX_CONNECTIONS):
            stage.run(self._control_tool_path("agent-2"), "start")
            stage.wait("agent-102 is active", lambda: self.view.node_of("agent-102") != "unknown")
            if (node := self.view.node_of("agent-102")) != "master-node":
                return node
            stage.detail(
                "nginx takes the nodes in turn, and began with the master. The agent connects again."
            )
            stage.run(self._control_tool_path("agent-2"), "stop", show=False)
            stage.wait("agent-102 has left", lambda: self.view.node_of("agent-102") == "unknown")
        raise DemoFailed("the balancer led every connection to the master")

    # -- paths and inputs ---------------------------------------------------------------------------------------------

    def _servers_per_agent(self) -> Iterator[tuple[str, ...]]:
        yield (WORKER_1, WORKER_2)
        yield (WORKER_2, WORKER_1)
        yield (BALANCER,) if self.nginx else (WORKER_1, WORKER_2)

    def _third_agent_if_no_balancer(self) -> tuple[str, ...]:
        """Return the third agent if it starts with the others because there is no balancer."""
        return () if self.nginx else ("agent-2",)

    def _tool_path(self, home: str, tool: str) -> Path:
        return self.home(home) / "bin" / tool

    def _control_tool_path(self, home: str) -> Path:
        return self._tool_path(home, "garrison-control")

    def _source(self, number: int) -> Path:
        path = self.stage.folder / f"ssh-{number}.log"
        path.touch()
        return path

    def _load_log_lines(self) -> list[bytes]:
        if self.log is not None:
            return [line for line in self.log.read_bytes().split(b"\n") if line]
        return [line.encode() for line in generate_ssh_lines()]

    # -- the end ------------------------------------------------------------------------------------------------------

    def end(self) -> None:
        """Stop all processes of the demonstration."""
        self.stop()
        self.candidates.end()

    def stop(self) -> None:
        """Stop the first cluster, its agents and the balancer."""
        pid_file = self.home("balancer") / "nginx.pid"
        if pid_file.exists():
            with_id = pid_file.read_text().strip()
            if with_id.isdigit():
                try:
                    os.kill(int(with_id), signal.SIGQUIT)
                except ProcessLookupError:
                    pass
        for name in ("agent-0", "agent-1", "agent-2", "worker-1", "worker-2", "master"):
            if self._control_tool_path(name).exists():
                self.stage.run(self._control_tool_path(name), "stop", show=False, expect=None)


def expected_rules(lines: list[bytes]) -> list[int]:
    """Return the ids of the starter ruleset's alerts for these lines, in order."""
    analyzer = Analyzer(compile_program(load_folder(FOLDER)), host_name=b"demo")
    rule_ids = []
    for line in lines:
        location = b"[001] (agent-100) any->/demo/ssh.log"
        verdict = analyzer.analyze(Arrival(queue="1", location=location, message=line, at=1e9))
        if verdict is not None and verdict.is_alert and verdict.rule is not None:
            rule_ids.append(verdict.rule.id)
    return rule_ids
