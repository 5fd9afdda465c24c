"""Generates nearly identical synthetic hosts from an inventory scan of this machine.

Each host has as many rows as a recorded Debian 12 host (docs/protocol/host-states.md 6). The scan's rows are truncated
or repeated to reach these counts. Hosts differ in every inode and process id, in the version of 2 % of their packages,
and in the content of 0.5 % of their files.
"""

from __future__ import annotations

import hashlib
import stat
from collections.abc import Iterable, Iterator
from itertools import cycle, islice
from pathlib import Path
from random import Random

from garrison.agent.assessment.report import encode_sca_message
from garrison.agent.inventory.software import read_packages
from garrison.agent.inventory.system import read_processes
from garrison.agent.inventory.tables import KEY_COLUMNS, Columns, ScannedInventoryTable, index_rows_by_key
from garrison.agent.states.table import (
    ScannedRow,
    ScannedTable,
    compact_json,
    decode_sync_reply,
    escape_invalid_utf8,
    sha1_hex,
)
from garrison.core.errors import Refused

PACKAGES, FILES, PROCESSES, CHECKS = 966, 2677, 185, 207
ROWS = PACKAGES + FILES + PROCESSES + CHECKS
DAILY_MESSAGES = 1620
_SCAN_TIME, _UNIX_TIME = "2026/12/18 16:00:05", 1_797_608_818


def _repeat_rows_until_count_reached(
    rows: Iterable[Columns], count: int, unique_column: str
) -> list[Columns]:
    if not (samples := list(islice(rows, count))):
        raise Refused("inventory: this machine shows no packages, files or processes to make hosts from")
    repeated = enumerate(islice(cycle(samples), count))
    return [
        row if index < len(samples) else row | {unique_column: f"{row[unique_column]}{index}"}
        for index, row in repeated
    ]


def _compute_file_hash_columns(text: str) -> Columns:
    return {
        f"hash_{name}": hashlib.new(name, text.encode()).hexdigest() for name in ("md5", "sha1", "sha256")
    }


def _scan_local_files() -> Iterator[Columns]:
    """Yield a file-integrity row for each path under /etc, /usr/bin and /usr/sbin.

    The hashes are computed from the paths, so no file content is read.
    """
    owner: Columns = {"type": "file", "uid": "0", "gid": "0", "user_name": "root", "group_name": "root"}
    for path in (entry for top in ("/etc", "/usr/bin", "/usr/sbin") for entry in Path(top).rglob("*")):
        status, text = path.lstat(), escape_invalid_utf8(str(path))
        metadata: Columns = {"size": status.st_size, "mtime": int(status.st_mtime), "attributes": ""}
        yield {
            "path": text,
            "perm": stat.filemode(status.st_mode)[1:],
            **owner,
            **metadata,
            **_compute_file_hash_columns(text),
        }


class ModelScan:
    """A scan of this machine's packages, files and processes, which is the template for all simulated hosts."""

    def __init__(self) -> None:
        self.packages = _repeat_rows_until_count_reached(
            read_packages(Path("/"), lambda cut: None), PACKAGES, "name"
        )
        self.files = _repeat_rows_until_count_reached(_scan_local_files(), FILES, "path")
        self.processes = _repeat_rows_until_count_reached(read_processes(), PROCESSES, "name")


class SyntheticHost:
    """A simulated host that produces its agent's inventory synchronization messages.

    The same `number` always gives the same host.
    """

    def __init__(self, scan: ModelScan, number: int) -> None:
        self._scan, self._random = scan, (random := Random(number))
        self._files = ScannedTable("fim_file", "fim_file")
        self._inventory = {name: ScannedInventoryTable(name) for name in KEY_COLUMNS}
        self._packages = [
            self._store_inventory_row(
                "packages", row | {"version": f"{row['version']}~1"} if random.random() < 0.02 else row
            )
            for row in scan.packages
        ]
        self._pid = random.randrange(1_000_000)
        self._processes = [self._store_process_row_with_new_pid(row) for row in scan.processes]
        for row in scan.files:
            self._store_file_integrity_row(
                row | _compute_file_hash_columns(str(random.random())) if random.random() < 0.005 else row
            )

    def build_integrity_checks(self) -> list[bytes]:
        """Return one integrity check message for the file table and for each inventory table."""
        return [table.start_integrity_check(1) for table in (self._files, *self._inventory.values())]

    def respond_to_sync_request(self, control_message: bytes) -> Iterator[bytes]:
        """Yield the inventory or file-integrity messages that the manager requests in `control_message`."""
        if (reply := decode_sync_reply(control_message.removeprefix(b"#!-"))) is None:
            return
        if (table := self._inventory.get(reply.component.removeprefix("syscollector_"))) is not None:
            yield from table.encode_requested_rows_or_checksums(reply, scan_time=_SCAN_TIME)
        else:
            yield from self._files.encode_requested_rows_or_checksums(reply)

    def generate_sca_messages(self) -> Iterator[bytes]:
        """Yield the SCA check results of one policy, with texts as long as those recorded from a real agent."""
        for number in range(CHECKS):
            texts = dict.fromkeys(
                ("description", "rationale", "remediation"), f"Text of check {number}. " * 28
            )
            result = "failed" if self._random.random() < 0.4 else "passed"
            check = {
                "id": number,
                "title": f"Check {number}",
                "result": result,
                "rules": ["f:/etc/fstab"],
                **texts,
            }
            yield encode_sca_message(
                "check", id=_UNIX_TIME, policy="Benchmark", policy_id="bench", check=check
            )

    def generate_daily_changes(self, day: int) -> Iterator[bytes]:
        """Yield the host's change events for one day: one package upgrade, five modified files and five restarted
        processes.
        """
        row = self._scan.packages[day]
        yield self._build_inventory_change_event(
            "packages",
            "INSERTED",
            self._store_inventory_row("packages", row | {"version": f"{row['version']}+1"}),
        )
        yield self._build_inventory_change_event("packages", "DELETED", self._packages[day])
        for row in self._scan.files[5 * day : 5 * day + 5]:
            attributes = self._store_file_integrity_row(
                row | _compute_file_hash_columns(f"{row['path']}+1")
            ).attributes
            data = {
                "path": row["path"],
                "type": "modified",
                "timestamp": _UNIX_TIME,
                "attributes": attributes,
            }
            yield b"8:syscheck:" + compact_json({"type": "event", "data": data})
        for index in self._random.sample(range(PROCESSES), 5):
            yield self._build_inventory_change_event("processes", "DELETED", self._processes[index])
            self._processes[index] = self._store_process_row_with_new_pid(self._scan.processes[index])
            yield self._build_inventory_change_event("processes", "INSERTED", self._processes[index])

    def build_idle_agent_hourly_messages(self) -> list[list[bytes]]:
        """Return the messages that an idle agent sends in one hour.

        Each inner list is a batch of messages that are sent together.
        """
        scan = []
        for key in self._processes[:42]:
            row = self._inventory["processes"].rows[key].attributes
            del row["checksum"]
            self._store_inventory_row("processes", row | {"utime": row["utime"] + 1})
            scan.append(self._build_inventory_change_event("processes", "MODIFIED", key))
        file_check, *inventory_checks = self.build_integrity_checks()
        return [scan + inventory_checks, *[[file_check]] * 12]

    def _store_inventory_row(self, table: str, columns: Columns) -> str:
        ((key, row),) = index_rows_by_key(table, [columns]).items()
        self._inventory[table].put(key, row)
        return key

    def _store_process_row_with_new_pid(self, row: Columns) -> str:
        self._pid += self._random.randrange(1, 50)
        return self._store_inventory_row("processes", row | {"pid": str(self._pid), "tgid": self._pid})

    def _store_file_integrity_row(self, row: Columns) -> ScannedRow:
        row = row | {"inode": str(self._random.randrange(4_000_000))}
        path, encoded = str(row.pop("path")), compact_json(row)
        self._files.put(path, ScannedRow(sha1_hex(encoded), encoded, _UNIX_TIME))
        return self._files.rows[path]

    def _build_inventory_change_event(self, table_name: str, operation: str, row_key: str) -> bytes:
        table = self._inventory[table_name]
        row = table.remove(row_key) if operation == "DELETED" else table.rows[row_key]
        data = row.attributes | {"scan_time": _SCAN_TIME}
        return b"d:syscollector:" + compact_json(
            {"data": data, "operation": operation, "type": f"dbsync_{table_name}"}
        )
