"""The tools of a scenario: load processes, the managers' alert files and resource use, and time.

A scenario decides the order of events and evaluates them; these tools and the clients reach processes and files.
"""

from __future__ import annotations

import asyncio
import json
import os
import platform
import secrets
import shlex
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path

from garrison.bench import tools_client
from garrison.bench.alert_follower import AlertFollower
from garrison.bench.histogram import Histogram, merge_histograms
from garrison.bench.load.lines import generate_sample_lines
from garrison.bench.load.tally import LoadTally
from garrison.bench.load.worker_pool_client import WorkerPool
from garrison.bench.options import BenchmarkOptions, BenchmarkTarget
from garrison.bench.own_nodes import OwnNodes, wait_until_ready
from garrison.bench.plan import SOURCES, AgentSlice, LoadLimits, distribute_agents, is_loopback
from garrison.bench.result import Result
from garrison.bench.usage import UsageReading, compute_usage, cpu_seconds
from garrison.bench.usage_reader import cpu_until_now, find_pids_of_home, read_usage
from garrison.core.errors import Refused

IMPORT_FROM = 500
"""More agents than this are imported into our own nodes as a key file."""

CONNECT_TIMEOUT_S = 3600.0


# Generates alerts of the hours before a run, so that a console has data to search.

SPAN_S = 23 * 3600.0
"""All alerts must stay within the last day while a run lasts."""
MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
RULES = (
    (5501, 3, "PAM: Login session opened.", ["pam", "syslog", "authentication_success"]),
    (5710, 5, "sshd: Attempt to login using a non-existent user", ["syslog", "sshd", "invalid_login"]),
    (31101, 5, "Web server 400 error code.", ["web", "accesslog", "attack"]),
    (5712, 10, "sshd: brute force trying to get access to the system.", ["syslog", "sshd"]),
    (40112, 12, "Multiple authentication failures followed by a success.", ["syslog", "attacks"]),
)


def past_alerts_path(now: datetime) -> str:
    """Return the file's path below `logs/alerts`: the last part of the day, which the node itself never reaches."""
    return f"{now:%Y}/{MONTHS[now.month - 1]}/ossec-alerts-{now:%d}-999.json"


def generate_past_alerts(count: int, now: float, agents: int) -> Iterator[bytes]:
    """Yield `count` lines, distributed over the time before `now` (seconds since 1970), the oldest first."""
    logs = generate_sample_lines()
    for number in range(count):
        at = now - SPAN_S + SPAN_S * number / count
        identity = number * 7919 % agents + 1
        rule, level, description, groups = RULES[0 if number % 4 else number // 4 % len(RULES)]
        stamp = datetime.fromtimestamp(at, UTC)
        alert = {
            "timestamp": f"{stamp:%Y-%m-%dT%H:%M:%S}.{stamp.microsecond // 1000:03d}+0000",
            "rule": {"level": level, "description": description, "id": str(rule), "firedtimes": 1, "groups": groups},
            "agent": {"id": f"{identity:03d}", "name": f"bench-{identity:06d}", "ip": "192.0.2.1"},
            "manager": {"name": "bench"},
            "id": f"{int(at)}.{number * 600}",
            "full_log": logs[number % len(logs)].decode(),
            "decoder": {"name": "sshd"},
            "location": "/var/log/auth.log",
        }  # fmt: skip
        yield json.dumps(alert, separators=(",", ":")).encode() + b"\n"


@dataclass(frozen=True, slots=True, kw_only=True)
class Enrolled:
    """The result of a number of enrollments."""

    count: int
    seconds: float
    reasons: dict[str, int]
    took: Histogram
    usable: dict[str, Histogram]


@dataclass(slots=True, kw_only=True)
class BenchmarkRun:
    """One benchmark while it runs."""

    options: BenchmarkOptions
    targets: tuple[BenchmarkTarget, ...]
    limits: LoadLimits
    folder: Path
    own: OwnNodes | None = None
    say: Callable[[str], None] = lambda text: print(text, file=sys.stderr, flush=True)
    token: str = field(default_factory=lambda: secrets.token_hex(3))
    worker_pool: WorkerPool = field(default_factory=WorkerPool)
    result: Result = field(init=False)
    follower: AlertFollower = field(init=False)
    slices: tuple[AgentSlice, ...] = ()
    _enrolled: int = 0

    def __post_init__(self) -> None:
        options = {
            name: value for name, value in asdict(self.options).items() if name not in ("password", "login")
        }
        machine = {
            "cores": os.cpu_count(),
            "memory_mb": os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") >> 20,
            "python": platform.python_version(),
            "files": self.limits.files,
        }
        self.result = Result(
            scenario=self.options.scenario,
            wish=options,
            machine=machine,
            at=datetime.now(UTC).isoformat(timespec="seconds"),
        )
        self.use_targets(self.targets)

    def use_targets(self, targets: tuple[BenchmarkTarget, ...]) -> None:
        """Measure these managers, and read their alert files from the current end."""
        self.targets = targets
        self.follower = AlertFollower(
            self.token, [target.alerts for target in targets if target.alerts is not None]
        )

    @property
    def keys(self) -> Path:
        """The file with the agents' keys."""
        return self.options.keys or self.folder / "client.keys"

    @property
    def sees_alerts(self) -> bool:
        """True when at least one alert file can be read."""
        return any(target.alerts is not None for target in self.targets)

    @property
    def agent_count(self) -> int:
        """The number of agents in all load processes."""
        return sum(agent_slice.count for agent_slice in self.slices)

    # -- time -----------------------------------------------------------------------------------------------------

    def now(self) -> float:
        """Return monotonic seconds."""
        return time.monotonic()

    async def sleep(self, seconds: float) -> None:
        """Wait for `seconds`."""
        await asyncio.sleep(seconds)

    async def until(
        self, holds: Callable[[], Awaitable[bool]], within_s: float, every_s: float = 0.1
    ) -> bool:
        """Wait until `holds` returns True; return False after `within_s`."""
        deadline = time.monotonic() + within_s
        while not await holds():
            if time.monotonic() > deadline:
                return False
            await asyncio.sleep(every_s)
        return True

    # -- agents ---------------------------------------------------------------------------------------------------

    async def start_workers(self, *, events_per_s: float = 0.0, agents: int | None = None) -> None:
        """Start the load processes."""
        managers = [target.address for target in self.targets]
        count = self.options.agents if agents is None else agents
        self.slices = distribute_agents(
            count, self.limits, managers, events_per_s=events_per_s, processes=self.options.processes
        )
        await self.worker_pool.start(len(self.slices))

    async def get_keys(self) -> None:
        """Get a key for every agent: from the given file, by import into our own nodes, or by enrollment."""
        options = self.options
        if options.keys is not None:
            return
        if self.own is not None and options.agents > IMPORT_FROM:
            self.say(f"{options.agents} agents are registered at the first node ...")
            path = write_keys(self.keys, self.token, options.agents)
            took = await tools_client.import_keys(self.own.nodes[0].home, path)
            self.result.note("agents registered by import", options.agents / took, "1/s", "more")
            return
        self.say(f"{options.agents} agents are enrolled at {self.targets[0].address} ...")
        done = await self.enroll(options.agents, options.clients, places=self.targets[:1])
        if done.count < options.agents:
            worst = max(done.reasons, key=lambda reason: done.reasons[reason], default="no reason given")
            raise Refused(
                f"only {done.count} of {options.agents} agents could be enrolled at {self.targets[0].address}:"
                f"{self.targets[0].enroll_port}: {worst}"
            )

    async def enroll(
        self,
        count: int,
        clients: int,
        *,
        places: tuple[BenchmarkTarget, ...],
        check_at: tuple[BenchmarkTarget, ...] = (),
    ) -> Enrolled:
        """Enroll `count` new agents, `clients` at a time in all processes, and write their keys to `keys`."""
        workers = len(self.worker_pool.workers)
        first = self._enrolled
        self._enrolled += count
        orders = [
            {
                "servers": [list(place.enroll_endpoint) for place in places],
                "sources": self._pick_enroll_source_addresses(number),
                "prefix": f"bench-{self.token}-",
                "first": first + number * count // workers,
                "last": first + (number + 1) * count // workers,
                "parallel": max(1, -(-clients // workers)),
                "password": self.options.password,
                "check_at": [list(place.place) for place in check_at],
                "keys": str(self.folder / f"keys.{number}"),
            }
            for number in range(workers)
        ]
        began = time.monotonic()
        answers = await self.worker_pool.each("enroll", orders, within_s=CONNECT_TIMEOUT_S)
        seconds = time.monotonic() - began
        self._gather_keys(workers)
        reasons: dict[str, int] = {}
        usable: dict[str, list[Histogram]] = {}
        for answer in answers:
            for text, times in answer["reasons"].items():
                reasons[text] = reasons.get(text, 0) + times
            for name, histogram_json in answer["usable"].items():
                usable.setdefault(name, []).append(Histogram.from_json(histogram_json))
        return Enrolled(
            count=sum(answer["enrolled"] for answer in answers),
            seconds=seconds,
            reasons=reasons,
            took=merge_histograms(Histogram.from_json(answer["took"]) for answer in answers),
            usable={name: merge_histograms(parts) for name, parts in usable.items()},
        )

    def _pick_enroll_source_addresses(self, number: int) -> list[str]:
        """Return enough source addresses that no port of one is used again soon."""
        if not all(is_loopback(target.address) for target in self.targets):
            return []
        return [str(SOURCES + 65536 + number * 256 + place) for place in range(200)]

    def _gather_keys(self, workers: int) -> None:
        parts = [self.folder / f"keys.{number}" for number in range(workers)]
        text = "".join(path.read_text() for path in parts if path.is_file())
        descriptor = os.open(self.folder / "client.keys", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "w") as file:
            file.write(text)

    async def set_up(self, *, spreads: bool = False) -> None:
        """Send each load process its agents, and let it encrypt their events."""
        options = self.options
        orders = [
            {
                "run": self.token,
                "number": agent_slice.number,
                "first": agent_slice.first,
                "count": agent_slice.count,
                "keys": str(self.keys),
                "log": str(options.log) if options.log else "",
                "servers": [list(target.place) for target in self.targets],
                "sources": list(agent_slice.sources),
                "spreads": spreads,
                "keepalive_s": options.keepalive_s,
                "retry_s": options.retry_s,
                "tries": options.tries,
                "parallel": max(1, options.parallel // len(self.slices)),
                "fresh": options.fresh,
            }
            for agent_slice in self.slices
        ]
        answers = await self.worker_pool.each("set_up", orders, within_s=600.0)
        if (key_count := sum(answer["agents"] for answer in answers)) < self.agent_count:
            raise Refused(
                f"{self.keys} holds keys of {key_count} agents, fewer than --agents {options.agents}"
            )

    async def connect(self, within_s: float) -> tuple[float, LoadTally]:
        """Connect all agents; return the seconds and the counts. Some agents may be missing after `within_s`."""
        began = time.monotonic()
        await self.worker_pool.all(
            "connect", per_s=self.options.connect_per_s / max(1, len(self.worker_pool.workers))
        )
        tally, reported_at = await self.worker_pool.read(), began
        while tally.up < self.agent_count and time.monotonic() - began < within_s:
            await asyncio.sleep(0.1)
            tally = await self.worker_pool.read()
            if time.monotonic() - reported_at >= 5.0:
                reported_at = time.monotonic()
                self.say(f"  {tally.up} of {self.agent_count} agents are connected")
        return time.monotonic() - began, tally

    async def flow(self, events_per_s: float) -> None:
        """Set the rate of events, including the marked lines of the options."""
        workers = len(self.worker_pool.workers)
        marks = self.options.marks_per_s if events_per_s and self.sees_alerts else 0.0
        rest = max(0.0, events_per_s - marks)
        await self.worker_pool.all("flow", events_per_s=rest / workers, marks_per_s=marks / workers)

    # -- managers -------------------------------------------------------------------------------------------------

    def _find_root_pids(self) -> set[int]:
        roots: set[int] = set()
        for target in self.targets:
            roots |= set(target.pids)
            if target.home is not None:
                roots |= find_pids_of_home(target.home)
        return roots

    def usage(self) -> dict[int, UsageReading]:
        """Return the resource use of every process of the managers."""
        return read_usage(self._find_root_pids())

    def cpu_until_now(self) -> float:
        """Return the managers' CPU seconds, including ended processes. Faster than `usage`."""
        return cpu_until_now(self._find_root_pids())

    def record_usage(
        self, before: dict[int, UsageReading], after: dict[int, UsageReading], seconds: float
    ) -> float:
        """Add the processes to the result; return the CPU seconds of all of them."""
        uses = compute_usage(before, after)
        self.result.processes = [
            {
                "name": use.name,
                "pid": use.pid,
                "cpu_s": round(use.cpu_s, 3),
                "cores": round(use.cpu_s / seconds, 4) if seconds else 0.0,
                "pss_bytes": use.pss_bytes,
            }
            for use in uses
        ]
        return cpu_seconds(uses)

    async def events_received(self) -> int | None:
        """Return the number of events that all managers have received; None if one does not report it."""
        total = 0
        for target in self.targets:
            count = await tools_client.events_received(target.home) if target.home is not None else None
            if count is None:
                return None
            total += count
        return total

    def write_past_alerts(self) -> None:
        """Write alerts of the last day to the files of our first node."""
        assert self.own is not None
        if self.options.alerts:
            now = datetime.now().astimezone()
            path = self.own.nodes[0].home / "logs/alerts" / past_alerts_path(now)
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("wb") as file:
                file.writelines(
                    generate_past_alerts(self.options.alerts, now.timestamp(), self.options.agents)
                )

    async def kill_chosen_node(self) -> str:
        """Kill the node in the options; return a description."""
        options = self.options
        if options.kill_pids:
            for pid in options.kill_pids:
                os.kill(pid, signal.SIGKILL)
            return f"kill -9 {' '.join(map(str, options.kill_pids))}"
        if options.kill_command is not None:
            process = await asyncio.create_subprocess_exec(*shlex.split(options.kill_command))
            if await process.wait() != 0:
                raise Refused(f"--kill-command ended with status {process.returncode}")
            return options.kill_command
        if self.own is None:
            raise Refused("no process to kill: give --kill-pid or --kill-command")
        self.own.nodes[-1].kill()
        return f"kill -9 of {self.own.nodes[-1].name} and its engine member"

    async def restart_own(self) -> float:
        """Restart our first node with all its data; return the seconds until it accepts agents."""
        assert self.own is not None
        node = self.own.nodes[0]
        await asyncio.to_thread(node.stop)
        began = time.monotonic()
        node.start()
        await wait_until_ready(node)
        took = time.monotonic() - began
        first = replace(self.targets[0], pids=(node.pid,))
        self.targets = (first, *self.targets[1:])
        return took


def write_keys(path: Path, token: str, count: int) -> Path:
    """Write a key file for `count` new agents, readable only by its owner."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(descriptor, "w") as file:
        for number in range(1, count + 1):
            file.write(f"{number:03d} bench-{token}-{number:06d} any {secrets.token_hex(32)}\n")
    return path
