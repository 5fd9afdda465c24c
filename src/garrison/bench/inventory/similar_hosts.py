"""Similar hosts, made from a scan of this machine.

Each has the numbers of rows of a recorded Debian 12 (docs/protocol/host-states.md 6); the scan is cut or repeated to
reach them. Hosts differ in every inode and process id, in the version of 2 % of their packages, and in the content of
0.5 % of their files.
"""

from __future__ import annotations

import hashlib
import stat
from collections.abc import Iterable, Iterator
from itertools import cycle, islice
from pathlib import Path
from random import Random

from garrison.agent.assessment.report import sca_message
from garrison.agent.inventory.software import read_packages
from garrison.agent.inventory.system import read_processes
from garrison.agent.inventory.tables import KEY_COLUMNS, Columns, ScannedInventoryTable, keyed_rows
from garrison.agent.states.table import (
    ScannedRow,
    ScannedTable,
    compact_json,
    decode_reply,
    escape_invalid_utf8,
    sha1_hex,
)
from garrison.core.errors import Refused

PACKAGES, FILES, PROCESSES, CHECKS = 966, 2677, 185, 207
ROWS = PACKAGES + FILES + PROCESSES + CHECKS
DAILY_MESSAGES = 1620
_SCAN_TIME, _UNIX_TIME = "2026/12/18 16:00:05", 1_797_608_818


def _repeat_rows(rows: Iterable[Columns], count: int, column: str) -> list[Columns]:
    if not (samples := list(islice(rows, count))):
        raise Refused("inventory: this machine shows no packages, files or processes to make hosts from")
    repeated = enumerate(islice(cycle(samples), count))
    return [
        row if place < len(samples) else row | {column: f"{row[column]}{place}"} for place, row in repeated
    ]


def _compute_hashes(text: str) -> Columns:
    return {
        f"hash_{name}": hashlib.new(name, text.encode()).hexdigest() for name in ("md5", "sha1", "sha256")
    }


def _read_files() -> Iterator[Columns]:
    """The hashes are those of the paths, so that no file is read."""
    owner: Columns = {"type": "file", "uid": "0", "gid": "0", "user_name": "root", "group_name": "root"}
    for path in (entry for top in ("/etc", "/usr/bin", "/usr/sbin") for entry in Path(top).rglob("*")):
        status, text = path.lstat(), escape_invalid_utf8(str(path))
        facts: Columns = {"size": status.st_size, "mtime": int(status.st_mtime), "attributes": ""}
        yield {
            "path": text,
            "perm": stat.filemode(status.st_mode)[1:],
            **owner,
            **facts,
            **_compute_hashes(text),
        }


class ModelScan:
    """The rows that all hosts start from."""

    def __init__(self) -> None:
        self.packages = _repeat_rows(read_packages(Path("/"), lambda cut: None), PACKAGES, "name")
        self.files = _repeat_rows(_read_files(), FILES, "path")
        self.processes = _repeat_rows(read_processes(), PROCESSES, "name")


class SimilarHost:
    """One host and its agent's side of the synchronization. The same `number` gives the same host."""

    def __init__(self, scan: ModelScan, number: int) -> None:
        self._scan, self._random = scan, (random := Random(number))
        self._files = ScannedTable("fim_file", "fim_file")
        self._inventory = {name: ScannedInventoryTable(name) for name in KEY_COLUMNS}
        self._packages = [
            self._put_row(
                "packages", row | {"version": f"{row['version']}~1"} if random.random() < 0.02 else row
            )
            for row in scan.packages
        ]
        self._pid = random.randrange(1_000_000)
        self._processes = [self._add_process(row) for row in scan.processes]
        for row in scan.files:
            self._write(row | _compute_hashes(str(random.random())) if random.random() < 0.005 else row)

    def checks(self) -> list[bytes]:
        """Return an integrity check of each table."""
        return [table.check(1) for table in (self._files, *self._inventory.values())]

    def answer(self, control: bytes) -> Iterator[bytes]:
        """Yield the messages that a manager's control message asks for."""
        if (reply := decode_reply(control.removeprefix(b"#!-"))) is None:
            return
        if (table := self._inventory.get(reply.component.removeprefix("syscollector_"))) is not None:
            yield from table.serve(reply, scan_time=_SCAN_TIME)
        else:
            yield from self._files.serve(reply)

    def assessment(self) -> Iterator[bytes]:
        """Yield the checks of a policy, with texts as long as the recorded ones."""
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
            yield sca_message("check", id=_UNIX_TIME, policy="Benchmark", policy_id="bench", check=check)

    def changes(self, day: int) -> Iterator[bytes]:
        """Yield the events of a day: all hosts upgrade one package and five files, and each restarts five processes."""
        row = self._scan.packages[day]
        yield self._build_event(
            "packages", "INSERTED", self._put_row("packages", row | {"version": f"{row['version']}+1"})
        )
        yield self._build_event("packages", "DELETED", self._packages[day])
        for row in self._scan.files[5 * day : 5 * day + 5]:
            attributes = self._write(row | _compute_hashes(f"{row['path']}+1")).attributes
            data = {
                "path": row["path"],
                "type": "modified",
                "timestamp": _UNIX_TIME,
                "attributes": attributes,
            }
            yield b"8:syscheck:" + compact_json({"type": "event", "data": data})
        for place in self._random.sample(range(PROCESSES), 5):
            yield self._build_event("processes", "DELETED", self._processes[place])
            self._processes[place] = self._add_process(self._scan.processes[place])
            yield self._build_event("processes", "INSERTED", self._processes[place])

    def build_quiet_hour_messages(self) -> list[list[bytes]]:
        """Return the messages of a quiet hour, in the groups that an agent sends together."""
        scan = []
        for key in self._processes[:42]:
            row = self._inventory["processes"].rows[key].attributes
            del row["checksum"]
            self._put_row("processes", row | {"utime": row["utime"] + 1})
            scan.append(self._build_event("processes", "MODIFIED", key))
        of_files, *of_inventory = self.checks()
        return [scan + of_inventory, *[[of_files]] * 12]

    def _put_row(self, table: str, columns: Columns) -> str:
        ((key, row),) = keyed_rows(table, [columns]).items()
        self._inventory[table].put(key, row)
        return key

    def _add_process(self, row: Columns) -> str:
        self._pid += self._random.randrange(1, 50)
        return self._put_row("processes", row | {"pid": str(self._pid), "tgid": self._pid})

    def _write(self, row: Columns) -> ScannedRow:
        row = row | {"inode": str(self._random.randrange(4_000_000))}
        path, encoded = str(row.pop("path")), compact_json(row)
        self._files.put(path, ScannedRow(sha1_hex(encoded), encoded, _UNIX_TIME))
        return self._files.rows[path]

    def _build_event(self, name: str, operation: str, key: str) -> bytes:
        table = self._inventory[name]
        row = table.remove(key) if operation == "DELETED" else table.rows[key]
        data = row.attributes | {"scan_time": _SCAN_TIME}
        return b"d:syscollector:" + compact_json(
            {"data": data, "operation": operation, "type": f"dbsync_{name}"}
        )
