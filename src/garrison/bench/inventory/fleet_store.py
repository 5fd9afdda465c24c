"""Benchmarks the host state store in isolation: CPU time per row, disk space per host, and the duration of two queries.

The first hosts are written message by message. The remaining hosts are copied from them with SQL, because writing the
40 million rows of 10,000 hosts would be too slow. All times are CPU time of this process.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from itertools import chain, zip_longest
from pathlib import Path
from statistics import median

from garrison.bench.inventory.similar_hosts import DAILY_MESSAGES, ROWS, ModelScan, SyntheticHost
from garrison.bench.result import Result
from garrison.core.batches import batched
from garrison.hosts.reader import HostReader, read_hosts
from garrison.hosts.schema import SECOND
from garrison.hosts.store.batch import HostBatch
from garrison.hosts.store.store import HostWriter
from garrison.hosts.store.upkeep_store import open_store
from garrison.hosts.tables import PACKAGES, TABLES
from garrison.wire.package_versions import rpm_sort_key

MAX_WRITTEN_HOSTS = 50
DAYS, DAY = 30, 86400 * SECOND
BUSY_BATCH, QUIET_BATCH = 500, 47
"""The number of messages per transaction. `BUSY_BATCH` is one full entry of the host log; `QUIET_BATCH` is what 10,000
idle agents send in a quarter of a second.
"""


class HostStoreBenchmark:
    """Benchmarks a new host state store at `path`, whose simulated history covers the last `DAYS` days."""

    def __init__(self, path: Path, result: Result) -> None:
        self._path, self._result = path, result
        self._db = open_store(path)
        self._writer = HostWriter(self._db)
        self._simulated_time = self._history_start = int(time.time()) * SECOND - (DAYS + 1) * DAY
        self._cpu_s, self._messages = 0.0, 0

    def fill_store_and_measure(self, template_scan: ModelScan, agent_count: int) -> None:
        """Fill the host state store with simulated hosts, close it, and record the CPU, disk and query measurements in
        the result.
        """
        hosts, record = (
            [SyntheticHost(template_scan, number) for number in range(min(agent_count, MAX_WRITTEN_HOSTS))],
            self._result.record_measurement,
        )
        with closing(self._db):
            self._write_initial_inventory_scans(hosts[:1], 0)
            first_bytes = self._database_size_bytes()
            self._write_initial_inventory_scans(hosts[1:], 1)
            record(
                "store: CPU for a row of a first scan", self._measure_cpu_per_message_s() * 1e6, "µs", "less"
            )
            for day in range(DAYS):
                self._simulated_time += DAY
                self._write_agent_messages_to_store(
                    (agent, message)
                    for agent, host in enumerate(hosts)
                    for message in host.generate_daily_changes(day)
                )
            record("store: CPU for a change", self._measure_cpu_per_message_s() * 1e6, "µs", "less")
            further_bytes = (self._database_size_bytes() - first_bytes) / max(1, len(hosts) - 1)
            record(f"store: disk for each further host, {DAYS} days", further_bytes / 1e6, "MB", "less")
            self._write_agent_messages_to_store(
                (agent, message)
                for agent, host in enumerate(hosts)
                for message in host.build_integrity_checks()
            )
            self._measure_cpu_per_message_s()
            self._fill_store_with_copied_hosts(len(hosts), agent_count)
            record(f"store: disk for {agent_count} hosts", self._database_size_bytes() / 1e6, "MB", "less")
            hours = [list(chain(*host.build_idle_agent_hourly_messages())) for host in hosts]
            sample = range(0, agent_count, max(1, agent_count // 500))
            if self._write_agent_messages_to_store(
                ((agent, message) for agent in sample for message in hours[agent % len(hosts)]), QUIET_BATCH
            ):
                self._result.problems.append("the store differs from its hosts")
            record(
                "store: a quiet day",
                self._measure_cpu_per_message_s() * agent_count * DAILY_MESSAGES / 864,
                "% of a core",
                "less",
            )
        package = template_scan.packages[DAYS]
        name, bound = str(package["name"]), rpm_sort_key(f"{package['version']}+1")
        self._time_query(
            "hosts with a package below a version",
            agent_count,
            lambda reader: _count_hosts_with_older_package(reader, name, bound),
        )
        self._time_query(
            f"one host {DAYS} days ago",
            ROWS,
            lambda reader: _count_rows_of_first_host(reader, self._history_start + DAY // 2),
        )

    def _write_initial_inventory_scans(self, hosts: Sequence[SyntheticHost], first_agent: int) -> None:
        """Write the hosts' first inventory scans to the store, interleaved: each agent sends ten rows at a time."""
        scans = []
        for agent, host in enumerate(hosts, first_agent):
            responses = self._write_agent_messages_to_store(
                (agent, check) for check in host.build_integrity_checks()
            )
            scans.append(
                batched(
                    chain(*map(host.respond_to_sync_request, responses), host.generate_sca_messages()), 10
                )
            )
        rounds = zip_longest(*scans)
        self._write_agent_messages_to_store(
            (agent, row)
            for round_rows in rounds
            for agent, rows in enumerate(round_rows, first_agent)
            for row in rows or ()
        )

    def _write_agent_messages_to_store(
        self, messages: Iterable[tuple[int, bytes]], batch_size: int = BUSY_BATCH
    ) -> list[bytes]:
        answers: list[bytes] = []
        for batch in batched(messages, batch_size):
            number = self._writer.position.sequence + 1
            texts = [(agent, chr(message[0]), message.split(b":", 2)[2]) for agent, message in batch]
            started_at = time.process_time()
            outcome = self._writer.apply_batch(HostBatch("bench", number, self._simulated_time, texts))
            self._writer.commit("bench", number)
            self._cpu_s += time.process_time() - started_at
            self._messages += len(texts)
            answers += (answer for _, answer in outcome.answers)
            self._result.problems += outcome.faults.values()
        return answers

    def _measure_cpu_per_message_s(self) -> float:
        """Return the average CPU seconds per message written since the last call, and reset the counters."""
        cost_s, self._cpu_s, self._messages = self._cpu_s / self._messages, 0.0, 0
        return cost_s

    def _database_size_bytes(self) -> int:
        return int(
            self._db.execute(
                "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
            ).fetchone()[0]
        )

    def _fill_store_with_copied_hosts(self, written_hosts: int, total_hosts: int) -> None:
        db = self._db
        for name in (
            "budgets",
            "host_tables",
            *(f"{table}_{part}" for table in TABLES for part in ("now", "past")),
        ):
            columns = [column for (column,) in db.execute("SELECT name FROM pragma_table_info(?)", (name,))]
            values = ", ".join("agent + ?1" if column == "agent" else f'"{column}"' for column in columns)
            rounds = [
                (first, min(written_hosts, total_hosts - first))
                for first in range(written_hosts, total_hosts, written_hosts)
            ]
            db.executemany(f"INSERT INTO {name} SELECT {values} FROM {name} WHERE agent < ?2", rounds)
        for table in TABLES:
            db.execute(f"UPDATE {table}_content SET held = held * ? / ?", (total_hosts, written_hosts))

    def _time_query(self, name: str, expected_rows: int, run_query: Callable[[HostReader], int]) -> None:
        times = []
        for _ in range(3):
            started_at = time.process_time()
            with read_hosts(self._path) as hosts:
                row_count = run_query(hosts)
            times.append(time.process_time() - started_at)
        self._result.record_measurement(f"store: {name}", median(times), "s", "less")
        if row_count != expected_rows:
            self._result.problems.append(f"{name}: {row_count} rows instead of {expected_rows}")


def _count_hosts_with_older_package(hosts: HostReader, package_name: str, version_key: bytes) -> int:
    older = [
        content.id
        for content in hosts.iter_shared_row_contents(PACKAGES, name=package_name)
        if rpm_sort_key(str(content.cells["version"])) < version_key
    ]
    return len({holder.agent for holder in hosts.find_hosts_with_contents(PACKAGES, older)})


def _count_rows_of_first_host(hosts: HostReader, as_of: int) -> int:
    return sum(len(list(hosts.iter_rows(table, [0], as_of))) for table in TABLES.values())
