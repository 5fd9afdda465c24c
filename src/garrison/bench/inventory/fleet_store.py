"""Measures the store of host states alone: CPU time for a row, disk for a host, and two questions.

The first hosts go through the writer, message by message. The others are SQL copies of them, because 10,000 hosts have
40 million rows. All times are CPU time of this process.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from itertools import chain, zip_longest
from pathlib import Path
from statistics import median

from garrison.bench.inventory.similar_hosts import DAILY_MESSAGES, ROWS, ModelScan, SimilarHost
from garrison.bench.result import Result
from garrison.core.batches import batched
from garrison.hosts.reader import HostReader, read_hosts
from garrison.hosts.schema import SECOND
from garrison.hosts.store.batch import HostBatch
from garrison.hosts.store.store import HostWriter
from garrison.hosts.store.upkeep_store import open_store
from garrison.hosts.tables import PACKAGES, TABLES
from garrison.wire.package_versions import rpm_key

MAX_WRITTEN = 50
DAYS, DAY = 30, 86400 * SECOND
BUSY_BATCH, QUIET_BATCH = 500, 47
"""Messages in a transaction: a full entry of the log, and a quarter of a second of 10,000 quiet agents."""


class MeasuredFleet:
    """A new store at `path`, which begins DAYS days ago."""

    def __init__(self, path: Path, result: Result) -> None:
        self._path, self._result = path, result
        self._db = open_store(path)
        self._writer = HostWriter(self._db)
        self._moment = self._began = int(time.time()) * SECOND - (DAYS + 1) * DAY
        self._cpu_s, self._messages = 0.0, 0

    def measure(self, scan: ModelScan, agents: int) -> None:
        """Fill the store, note all figures, and close it."""
        hosts, note = (
            [SimilarHost(scan, number) for number in range(min(agents, MAX_WRITTEN))],
            self._result.note,
        )
        with closing(self._db):
            self._play_first_scans(hosts[:1], 0)
            first_bytes = self._size_bytes()
            self._play_first_scans(hosts[1:], 1)
            note(
                "store: CPU for a row of a first scan", self._measure_cpu_per_message_s() * 1e6, "µs", "less"
            )
            for day in range(DAYS):
                self._moment += DAY
                self._apply_messages(
                    (agent, message) for agent, host in enumerate(hosts) for message in host.changes(day)
                )
            note("store: CPU for a change", self._measure_cpu_per_message_s() * 1e6, "µs", "less")
            further_bytes = (self._size_bytes() - first_bytes) / max(1, len(hosts) - 1)
            note(f"store: disk for each further host, {DAYS} days", further_bytes / 1e6, "MB", "less")
            self._apply_messages(
                (agent, message) for agent, host in enumerate(hosts) for message in host.checks()
            )
            self._measure_cpu_per_message_s()
            self._copy_host_rows(len(hosts), agents)
            note(f"store: disk for {agents} hosts", self._size_bytes() / 1e6, "MB", "less")
            hours = [list(chain(*host.build_quiet_hour_messages())) for host in hosts]
            sample = range(0, agents, max(1, agents // 500))
            if self._apply_messages(
                ((agent, message) for agent in sample for message in hours[agent % len(hosts)]), QUIET_BATCH
            ):
                self._result.problems.append("the store differs from its hosts")
            note(
                "store: a quiet day",
                self._measure_cpu_per_message_s() * agents * DAILY_MESSAGES / 864,
                "% of a core",
                "less",
            )
        package = scan.packages[DAYS]
        name, bound = str(package["name"]), rpm_key(f"{package['version']}+1")
        self._time_query(
            "hosts with a package below a version",
            agents,
            lambda found: _count_hosts_with_older_package(found, name, bound),
        )
        self._time_query(
            f"one host {DAYS} days ago", ROWS, lambda found: _count_rows(found, self._began + DAY // 2)
        )

    def _play_first_scans(self, hosts: Sequence[SimilarHost], first: int) -> None:
        """Play first scans side by side: each agent sends ten rows in its turn."""
        scans = []
        for agent, host in enumerate(hosts, first):
            answers = self._apply_messages((agent, check) for check in host.checks())
            scans.append(batched(chain(*map(host.answer, answers), host.assessment()), 10))
        turns = zip_longest(*scans)
        self._apply_messages(
            (agent, row) for turn in turns for agent, rows in enumerate(turn, first) for row in rows or ()
        )

    def _apply_messages(self, messages: Iterable[tuple[int, bytes]], size: int = BUSY_BATCH) -> list[bytes]:
        answers: list[bytes] = []
        for some in batched(messages, size):
            number = self._writer.position.sequence + 1
            texts = [(agent, chr(message[0]), message.split(b":", 2)[2]) for agent, message in some]
            began = time.process_time()
            outcome = self._writer.apply(HostBatch("bench", number, self._moment, texts))
            self._writer.commit("bench", number)
            self._cpu_s += time.process_time() - began
            self._messages += len(texts)
            answers += (answer for _, answer in outcome.answers)
            self._result.problems += outcome.faults.values()
        return answers

    def _measure_cpu_per_message_s(self) -> float:
        """Return the CPU time for each message since the last call."""
        cost_s, self._cpu_s, self._messages = self._cpu_s / self._messages, 0.0, 0
        return cost_s

    def _size_bytes(self) -> int:
        return int(
            self._db.execute(
                "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
            ).fetchone()[0]
        )

    def _copy_host_rows(self, written: int, agents: int) -> None:
        db = self._db
        for name in (
            "budgets",
            "host_tables",
            *(f"{table}_{part}" for table in TABLES for part in ("now", "past")),
        ):
            columns = [column for (column,) in db.execute("SELECT name FROM pragma_table_info(?)", (name,))]
            values = ", ".join("agent + ?1" if column == "agent" else f'"{column}"' for column in columns)
            rounds = [(first, min(written, agents - first)) for first in range(written, agents, written)]
            db.executemany(f"INSERT INTO {name} SELECT {values} FROM {name} WHERE agent < ?2", rounds)
        for table in TABLES:
            db.execute(f"UPDATE {table}_content SET held = held * ? / ?", (agents, written))

    def _time_query(self, name: str, expected: int, count: Callable[[HostReader], int]) -> None:
        times = []
        for _ in range(3):
            began = time.process_time()
            with read_hosts(self._path) as hosts:
                row_count = count(hosts)
            times.append(time.process_time() - began)
        self._result.note(f"store: {name}", median(times), "s", "less")
        if row_count != expected:
            self._result.problems.append(f"{name}: {row_count} rows instead of {expected}")


def _count_hosts_with_older_package(hosts: HostReader, name: str, bound: bytes) -> int:
    older = [
        content.id
        for content in hosts.contents(PACKAGES, name=name)
        if rpm_key(str(content.cells["version"])) < bound
    ]
    return len({holder.agent for holder in hosts.holders(PACKAGES, older)})


def _count_rows(hosts: HostReader, as_of: int) -> int:
    return sum(len(list(hosts.rows(table, [0], as_of))) for table in TABLES.values())
