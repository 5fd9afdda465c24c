"""The node under test and its five agents, with 500 numbered lines a second on their way."""

from __future__ import annotations

import contextlib
import gzip
import re
import signal
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from garrison.cluster.control.client import send_raw_command
from garrison.core.errors import GarrisonError
from tests.chaos.stage import GARRISON, KEY, Machine
from tests.losses.disk import LoopDisk
from tests.network.hosts import Loopback, end, must
from tests.support.cluster import end_engine
from tests.support.ports import free_ports
from tests.support.wait import poll

AGENTS = 5
LINES_PER_S = 500
LINE = re.compile(rb"agent (\w+) line (\d+) \.")
OUTPUTS = ("archives", "alerts")
RULE = """<group name="losses,"><rule id="100900" level="3"><program_name>losses</program_name>
<description>A numbered line</description></rule></group>
"""

Line = tuple[str, int]


class Reader:
    """The numbered lines in the files of one output on all nodes, each read once, also after its day was compressed."""

    def __init__(self, folder: Path, output: str) -> None:
        self._folder, self._output = folder, output
        self._read: Counter[str] = Counter()
        self.seen: Counter[Line] = Counter()

    def look(self) -> None:
        """Count the lines that were added since the last call."""
        for content in self.read_new():
            self.seen.update((line[1].decode(), int(line[2])) for line in LINE.finditer(content))

    def read_new(self) -> Iterator[bytes]:
        """Yield the whole lines that each file has gained since the last call."""
        for path in sorted(self._folder.glob(f"m*/logs/{self._output}/2*/*/*.json*")):
            name = str(path).removesuffix(".gz")
            with (
                contextlib.suppress(OSError),
                gzip.open(path) if path.suffix == ".gz" else path.open("rb") as file,
            ):
                file.seek(self._read[name])
                content = file.read()
                whole = content[: content.rfind(b"\n") + 1]
                self._read[name] += len(whole)
                yield whole


@dataclass
class Site:
    """The node and its agents. `options` are internal options of all, such as `garrison.analyzers`."""

    folder: Path
    options: dict[str, int]
    protocol: str = "tcp"
    has_worker: bool = False
    """Adds a second node, which the agents try first."""
    agent_count: int = AGENTS
    written: dict[str, int] = field(default_factory=dict)
    """How many lines each agent's log holds."""
    disk: LoopDisk | None = None
    why_no_disk: str = ""

    def build(self) -> None:
        """Create the home folders without starting a process."""
        hosts = Loopback()
        addresses = {name: hosts.add(name) for name in ("m1", "m2")[: 1 + self.has_worker]}
        address, home = addresses["m1"], self.folder / "m1"
        port, engine_port, agent_port, enroll_port = free_ports(4)
        self.agent_port = agent_port
        self.nodes = []
        for name, own in addresses.items():
            place = self.folder / name
            must(
                *GARRISON, "init", "manager", "--home", str(place), "--node-name", name, "--bind", own,
                "--node-type", "master" if name == "m1" else "worker", "--nodes", address,
                "--key", KEY, "--no-password", "--logall", "--port", str(port), "--engine-port", str(engine_port),
                "--agent-port", str(agent_port), "--enroll-port", str(enroll_port),
                "--api-port", "off", "--console-port", "off",
            )  # fmt: skip
            self._configure(place)
            self.nodes.append(Machine(name, own, place, [*GARRISON, "node", "--home", str(place)]))
        (home / "etc/rules/losses.xml").write_text(RULE)
        try:
            self.disk = LoopDisk(home / "logs", self.folder / "logs.img")
        except (OSError, subprocess.SubprocessError) as error:
            self.why_no_disk = str(error)
        self.node, self._words = self.nodes[0], self.nodes[0].words
        self.readers = {name: Reader(self.folder, name) for name in OUTPUTS}
        self.agents = {}
        for number in range(self.agent_count):
            name, log = f"a{number + 1}", self.folder / f"a{number + 1}.log"
            must(
                *GARRISON, "init", "agent", "--home", str(self.folder / name), "--name", name, "--log", str(log),
                "--enroll-port", str(enroll_port), *(f"--manager={each.address}:{agent_port}" for each in self.nodes[::-1]),
                "--max-retries", "2", "--retry-interval", "1", "--notify-time", "5",
            )  # fmt: skip
            self._configure(self.folder / name)
            log.touch()
            self.written[name] = 0
            words = [*GARRISON, "agent", "--home", str(self.folder / name)]
            self.agents[name] = Machine(name, address, self.folder / name, words)
        self._told_earlier = 0
        self._stopped = threading.Event()
        self._writer = threading.Thread(target=self._write_lines, daemon=True)

    def _configure(self, home: Path) -> None:
        with (home / "etc/local_internal_options.conf").open("a") as file:
            file.writelines(f"{name}={value}\n" for name, value in self.options.items())
        conf = home / "etc/ossec.conf"
        conf.write_text(
            conf.read_text().replace("<protocol>tcp</protocol>", f"<protocol>{self.protocol}</protocol>")
        )

    # -- start and stop

    def start(self) -> None:
        """Start the node and the agents, and begin to write lines."""
        for node in self.nodes:
            self.start_ready(node)
        for agent in self.agents.values():
            agent.start()
        self.until_well()
        self._writer.start()

    def start_ready(self, node: Machine) -> None:
        """Start a node, and wait until its ports are open."""
        node.start()
        self.until(lambda: (self.status(node) or {}).get("ready"), 120, "the node is ready")

    def start_node(self, zone: str = "") -> None:
        """Starts the node, in a time zone of its own if one is given."""
        self.node.words = ["env", f"TZ={zone}", *self._words] if zone else self._words
        self.node.start()

    def stop_node(self) -> None:
        """Stop the node cleanly."""
        assert self.node.process is not None
        self._told_earlier = self.told()
        with contextlib.suppress(ProcessLookupError):
            self.node.signal(signal.SIGTERM)
        self.node.process.wait(120)

    def kill_node(self) -> None:
        """Kill the node with SIGKILL, and start it again."""
        self._told_earlier = self.told()
        self.node.kill()
        self.start_node()

    def stop_lines(self) -> None:
        """The logs of the agents stop growing."""
        self._stopped.set()
        self._writer.join()

    def close(self) -> None:
        """End all processes; only the folder remains."""
        self._stopped.set()
        for machine in (*self.agents.values(), *self.nodes[::-1]):
            if machine.process is not None:
                end(machine.process)
        end_engine(self.node.home)
        if self.disk is not None:
            self.disk.close()

    def _write_lines(self) -> None:
        """Append the lines that are due to each agent's log."""
        logs = {name: (self.folder / f"{name}.log").open("a", buffering=1) for name in self.agents}
        began = time.monotonic()
        while not self._stopped.wait(0.01):
            due = int((time.monotonic() - began) * LINES_PER_S / AGENTS)
            stamp = time.strftime("%b %d %H:%M:%S")
            for name, log in logs.items():
                first = self.written[name]
                log.writelines(f"{stamp} h losses[1]: agent {name} line {n} .\n" for n in range(first, due))
                self.written[name] = max(first, due)

    # -- state

    def ask(self, command: str, node: Machine | None = None) -> dict[str, Any] | None:
        """The node's answer; None while it gives none."""
        try:
            return dict(send_raw_command((node or self.node).home, command, {}, timeout_s=30.0))
        except GarrisonError:
            return None

    def status(self, node: Machine | None = None) -> dict[str, Any] | None:
        """Return the node's status."""
        return self.ask("status", node)

    def told(self) -> int:
        """Return the number of events that the node reports as lost."""
        return self._told_earlier + int((self.status() or {"lost": 0})["lost"])

    def until(self, condition: Callable[[], Any], within_s: float, what: str) -> None:
        """Returns once `condition` is true."""
        poll(condition, within_s, what, self.node.said)

    def until_caught_up(self) -> None:
        """Lines arrive within a second of their writing."""

        def is_caught_up() -> bool:
            newest = [(agent, count - LINES_PER_S // AGENTS) for agent, count in self.written.items()]
            for reader in self.readers.values():
                reader.look()
            return all(reader.seen[line] for reader in self.readers.values() for line in newest)

        self.until(is_caught_up, 180, "the agents have caught up")

    def until_well(self) -> None:
        """The node serves all agents."""

        def is_well() -> bool:
            status = self.status()
            return (
                status is not None
                and status["open"]
                and status["engine"] == "connected"
                and status["agents"]
                + sum((self.status(each) or {}).get("agents", 0) for each in self.nodes[1:])
                == len(self.agents)
            )

        self.until(is_well, 180, "all agents are served")
