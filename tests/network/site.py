"""An operator's site: hosts on one bridge, each with a manager, an agent or a balancer, run by the real commands.

    master = site.manager("m1", "--nodes", "192.0.2.1")  # the Nth host has 192.0.2.N, and all ports are the defaults
    worker = site.manager("w1", "--node-type", "worker", "--nodes", "192.0.2.1")
    site.start(master, worker)
    agent = site.agent("a1", worker.address)
    site.start(agent)
    worker.switch_off()
    site.wait(lambda: master.has_alert(mark), within_s=15, what="the alert")

`site.network` has the faults of links. `site.host(NAME, ADDRESS, ...)` before `site.manager(NAME)` chooses addresses.
"""

from __future__ import annotations

import contextlib
import ipaddress
import itertools
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from garrison.cli.cluster.wait import wait_for_sync
from garrison.cli.target.client import LocalTarget
from garrison.cluster.control.client import send_raw_command
from tests.network.hosts import Namespaces, must
from tests.support.forked import Forked, run_garrison
from tests.support.wait import poll

KEY = "0123456789abcdef0123456789abcdef"
GARRISON = (sys.executable, "-m", "garrison.cli.main")
POLL_S = 0.25
NGINX_STREAM_MODULE = "/usr/lib/nginx/modules/ngx_stream_module.so"

_attackers = itertools.cycle(ipaddress.ip_network("198.51.100.0/24").hosts())
"""The starter rule alerts once for each source address."""


@dataclass
class Host:
    """One host with its home folder, and its main process while that runs."""

    network: Namespaces
    name: str
    address: str
    home: Path
    command: tuple[str, ...] = ()
    process: subprocess.Popen[bytes] | Forked | None = None

    def run(self, *words: str, timeout_s: float = 120.0) -> subprocess.CompletedProcess[str]:
        """Run a command on this host, with its home in GARRISON_HOME."""
        return subprocess.run(
            self.network.words(self.name, *words), capture_output=True, text=True, timeout=timeout_s,
            check=False, env={**os.environ, "GARRISON_HOME": str(self.home)},
        )  # fmt: skip

    def garrison(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run `garrison WORDS` on this host."""
        return run_garrison(
            words, {"GARRISON_HOME": str(self.home)}, prepare=self.network.make_mover(self.name)
        )

    def tool(self, name: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run a tool of the home's `bin/`, such as `cluster_control`."""
        return self.run(str(self.home / "bin" / name), *words)

    def configure(self, section: str, **values: str) -> None:
        """Replace the contents of elements in the first `<section>` of `ossec.conf`; missing ones are added."""
        path = self.home / "etc/ossec.conf"
        text = path.read_text()
        start, stop = text.index(f"<{section}>"), text.index(f"</{section}>")
        block = text[start:stop]
        for element, value in values.items():
            line = f"<{element}>{value}</{element}>"
            block, count = re.subn(rf"<{element}>.*?</{element}>", line, block, count=1, flags=re.DOTALL)
            block += "" if count else f"  {line}\n  "
        path.write_text(text[:start] + block + text[stop:])

    def start(self) -> None:
        """Start the main process; it is not ready yet when this returns."""
        path = self.home / "terminal.log"
        if self.command[: len(GARRISON)] == GARRISON:
            move = self.network.make_mover(self.name)
            self.process = Forked(self.command[len(GARRISON) :], out=path, err=path, prepare=move)
            return
        with path.open("ab") as terminal:
            words = self.network.words(self.name, *self.command)
            self.process = subprocess.Popen(words, stdout=terminal, stderr=terminal, start_new_session=True)

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def stop(self) -> None:
        """Stop the main process in order, and wait for its end."""
        assert self.process is not None
        self.process.terminate()
        self.process.wait(90)

    def signal_all(self, number: int) -> None:
        """Send a signal to every process of this host."""
        for pid in self.network.pids(self.name):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def kill(self) -> None:
        """Kill every process of this host. Its kernel lives, so peers get a reset."""
        self.signal_all(signal.SIGKILL)
        if self.process is not None:
            self.process.kill()
            self.process.wait(10)

    def freeze(self) -> None:
        """Stop every process of this host. Its kernel still accepts connections and data."""
        self.signal_all(signal.SIGSTOP)

    def thaw(self) -> None:
        self.signal_all(signal.SIGCONT)

    def switch_off(self) -> None:
        """Cut the power: the host sends nothing more, not even a reset."""
        self.network.cable(self.name, is_in=False)
        self.kill()

    def switch_on(self) -> None:
        """Undo `switch_off`, and start the main process."""
        self.network.cable(self.name, is_in=True)
        self.start()

    def log(self) -> str:
        """All that the main process has printed."""
        path = self.home / "terminal.log"
        return path.read_text(errors="replace") if path.exists() else ""

    # A manager

    def ask(self, command: str, **arguments: Any) -> Any:
        """The data of the node's answer, as tools get it."""
        return send_raw_command(self.home, command, arguments, timeout_s=30.0)

    def is_ready(self) -> bool:
        """True once the node serves agents and tools. Fails if the node has ended."""
        assert self.is_running, f"{self.name} ended:\n{self.log()[-3000:]}"
        return bool(self.ask("status")["ready"])

    def nodes(self) -> dict[str, dict[str, Any]]:
        """The live nodes that this node sees, by name."""
        return {row["name"]: row for row in self.ask("nodes", names=[])}

    def active_agents(self) -> dict[str, str]:
        """The node of each active agent, by the agent's name, as this node sees it."""
        rows = self.ask("agents", nodes=[], statuses=[])
        return {row["name"]: row["node"] for row in rows if row["status"] == "active" and row["id"] != "000"}

    def has_alert(self, mark: str) -> bool:
        """True when this node has written an alert that contains `mark`."""
        path = self.home / "logs/alerts/alerts.json"
        return path.exists() and mark in path.read_text(errors="replace")

    # An agent

    def write_attack(self) -> str:
        """Append a line that raises an alert to the agent's log, and return the mark for `has_alert`."""
        mark = f"user{time.monotonic_ns()}"
        line = (
            f"Jan  5 10:00:00 {self.name} sshd[77]: Invalid user {mark} from {next(_attackers)} port 4711\n"
        )
        with (self.home / "auth.log").open("a") as file:
            file.write(line)
        return mark


@dataclass
class Site:
    """The hosts of one test."""

    folder: Path
    network: Namespaces
    hosts: dict[str, Host] = field(default_factory=dict)

    def host(self, name: str, *addresses: str) -> Host:
        """Return the host; a new name adds one, with `addresses` or with the next of 192.0.2.0/24."""
        if name not in self.hosts:
            address = self.network.add(name, *addresses)
            self.hosts[name] = Host(self.network, name, address, self.folder / name)
        return self.hosts[name]

    def manager(self, name: str, *options: str) -> Host:
        """Create a node by `garrison init manager OPTIONS`, without starting it.

        Unless `options` say otherwise, it has the host's name, the cluster key `KEY` and no enrollment password.
        """
        host = self.host(name)
        proof = () if {"--key", "--identity"} & set(options) else ("--key", KEY)
        password = () if "--password" in options else ("--no-password",)
        self._create(host, "manager", "--node-name", name, *proof, *password, *options)
        host.command = (*GARRISON, "node", "--home", str(host.home))
        return host

    def agent(self, name: str, *managers: str, options: tuple[str, ...] = ()) -> Host:
        """Create an agent with one `<server>` for each of `managers`, without starting it."""
        host = self.host(name)
        servers = [word for manager in managers for word in ("--manager", manager)]
        self._create(host, "agent", "--name", name, "--log", str(host.home / "auth.log"), *servers, *options)
        (host.home / "auth.log").touch()
        host.command = (*GARRISON, "agent", "--home", str(host.home))
        return host

    def nginx(self, name: str, configuration: str) -> Host:
        """Start a real nginx with this whole `nginx.conf`, whose pid file and log must lie in the host's home."""
        host = self._balancer(name, configuration)
        words = ("nginx", "-p", str(host.home), "-e", "stderr", "-c", str(host.home / "balancer.conf"))
        must(*self.network.words(name, *words, "-t"))
        host.command = (*words, "-g", "daemon off;")
        host.start()
        return host

    def nginx_with_stream(self, name: str, block: str, workers: int = 1) -> Host:
        """Start a real nginx whose `stream { }` holds `block`, as an operator writes it by hand."""
        head = f"load_module {NGINX_STREAM_MODULE};\npid nginx.pid;\nerror_log stderr info;\n"
        return self.nginx(name, f"{head}worker_processes {workers};\nevents {{}}\nstream {{\n{block}\n}}\n")

    def haproxy(self, name: str, configuration: str) -> Host:
        """Start a real HAProxy with this whole configuration."""
        host = self._balancer(name, configuration)
        words = ("haproxy", "-f", str(host.home / "balancer.conf"))
        must(*self.network.words(name, *words, "-c"))
        host.command = (*words, "-db")
        host.start()
        return host

    def generated_balancer(self, node: Host, kind: str, *options: str) -> Host:
        """Start the balancer `lb` with the output of `garrison balancer-config KIND OPTIONS` on `node`."""
        done = node.garrison("balancer-config", kind, "--folder", str(self.host("lb").home), *options)
        assert done.returncode == 0, done.stderr
        return (self.nginx if kind == "nginx" else self.haproxy)("lb", done.stdout)

    def start(self, *hosts: Host) -> None:
        """Start the hosts' processes, and wait until each manager among them is ready."""
        for host in hosts:
            host.start()
        for host in hosts:
            if "node" in host.command:
                self.wait(host.is_ready, within_s=120, what=f"{host.name} is ready")

    def wait_for_cluster(self, *managers: Host, within_s: float = 120.0) -> Host:
        """Return the master, once these nodes are in sync as `garrison cluster wait` sees it."""
        target = LocalTarget(managers[0].home)
        self.wait(lambda: wait_for_sync(target, 10, len(managers)), within_s, "all nodes in sync")
        return next(manager for manager in managers if manager.ask("role")["type"] == "master")

    def wait_until_healthy(self, *managers: Host, within_s: float = 60.0) -> None:
        """Wait until `garrison cluster status` ends with 0 on each of these nodes."""
        for manager in managers:
            deadline = time.monotonic() + within_s
            while (status := manager.garrison("cluster", "status")).returncode:
                assert time.monotonic() < deadline, (
                    f"{manager.name}:\n{status.stdout}{status.stderr}{self._logs()}"
                )
                time.sleep(4 * POLL_S)

    def wait(self, condition: Callable[[], Any], within_s: float = 60.0, what: str = "") -> Any:
        """Do what `poll` does, and fail with the end of each log."""
        return poll(condition, within_s, what, self._logs)

    def watch(self, condition: Callable[[], Any], for_s: float, what: str) -> None:
        """Fail if `condition` becomes false during the next `for_s` seconds."""
        deadline = time.monotonic() + for_s
        while time.monotonic() < deadline:
            assert condition(), f"did not hold for {for_s:g} s: {what}\n{self._logs()}"
            time.sleep(POLL_S)

    def close(self) -> None:
        """End all processes and remove the namespaces."""
        for host in self.hosts.values():
            host.kill()
        self.network.close()

    def _create(self, host: Host, kind: str, *options: str) -> None:
        done = host.garrison("init", kind, "--home", str(host.home), *options)
        assert done.returncode == 0, done.stdout + done.stderr

    def _balancer(self, name: str, configuration: str) -> Host:
        host = self.host(name)
        host.home.mkdir(exist_ok=True)
        (host.home / "balancer.conf").write_text(configuration)
        return host

    def _logs(self) -> str:
        return "\n".join(f"--- {host.name}\n{host.log()[-2500:]}" for host in self.hosts.values())
