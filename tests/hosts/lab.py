"""A real store of host states, filled through the messages of agents. A node on the same folder serves its rows."""

from __future__ import annotations

import hashlib
import json
from contextlib import AbstractContextManager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Self

from garrison.hosts import tables
from garrison.hosts.reader import HostReader, read_hosts
from garrison.hosts.schema import store_path, to_timestamp_us
from garrison.hosts.store.batch import BatchOutcome, HostBatch
from garrison.hosts.store.store import HostWriter
from garrison.hosts.store.upkeep_store import open_store
from garrison.hosts.tables import HostTable
from garrison.wire.event_line import decode_event

START = datetime(2026, 12, 1, tzinfo=UTC)


def line(head: str, **members: Any) -> bytes:
    """Return a message; `head` is its queue and location."""
    return f"{head}:{json.dumps(members, ensure_ascii=False)}".encode("utf-8", "surrogateescape")


def row_event(table: HostTable, *, is_deleted: bool = False, **cells: Any) -> bytes:
    """Return the message with which an agent reports a row. Only inventory and FIM rows can be deleted."""
    cells.setdefault("checksum", hashlib.sha1(ascii(cells).encode()).hexdigest())
    if table in tables.INVENTORY_TABLES:
        operation = "DELETED" if is_deleted else "INSERTED"
        return line("d:syscollector", type=f"dbsync_{table.name}", operation=operation, data=cells)
    if table in tables.FIM_TABLES:
        data = {name: cells.pop(name) for name in (*table.identity, "timestamp") if name in cells}
        if table in (tables.REGISTRY_KEYS, tables.REGISTRY_VALUES):
            data["index"] = hashlib.sha1(
                ascii([data.get(name) for name in table.identity]).encode()
            ).hexdigest()
        data |= {
            "type": "deleted" if is_deleted else "added",
            "attributes": {"type": table.name[:-1]} | cells,
        }
        return line("8:syscheck", type="event", data=data)
    assert not is_deleted
    scan = cells.pop("scan_id", 1)
    if table is tables.SCA_CHECKS:
        return line(
            "p:sca", type="check", id=scan, policy="Policy", policy_id=cells.pop("policy_id"), check=cells
        )
    if table is tables.SCA_POLICIES:
        return line("p:sca", type="summary", scan_id=scan, **cells)
    if table is tables.CISCAT:
        return line("e:wodle_cis-cat", type="scan_info", scan_id=scan, cis=cells)
    return f"9:rootcheck:{cells['log']}".encode()


class HostLab:
    """The store of the home folder `root`. Time never goes back, and each message takes one microsecond."""

    def __init__(self, root: Path) -> None:
        self.path = store_path(root)
        self.db = open_store(self.path)
        self.writer = HostWriter(self.db)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.db.close()

    def apply(self, at: datetime | None = None, **members: Any) -> BatchOutcome:
        """Apply a `HostBatch` with these members, such as `erased=[1]`."""
        before = self.writer.position
        moment = to_timestamp_us(at) if at else before.moment or to_timestamp_us(START)
        outcome = self.writer.apply_batch(HostBatch("lab", before.sequence + 1, moment, **members))
        self.writer.commit("lab", before.sequence + 1)
        return outcome

    def send(self, agent: int, *messages: bytes, at: datetime | None = None) -> BatchOutcome:
        """Apply messages in the form `QUEUE:LOCATION:TEXT`."""
        return self.apply(
            at, messages=[(agent, queue, text) for queue, _, text in map(decode_event, messages)]
        )

    def put(self, agent: int, table: HostTable, at: datetime | None = None, **cells: Any) -> None:
        """Insert or replace a row."""
        assert self.send(agent, row_event(table, **cells), at=at).faults == {}

    def delete(self, agent: int, table: HostTable, at: datetime | None = None, **cells: Any) -> None:
        """Delete the row with these values of `table.identity`."""
        self.put(agent, table, at, is_deleted=True, **cells)

    def read(self) -> AbstractContextManager[HostReader]:
        """Return a reader."""
        return read_hosts(self.path)

    def column(self, agent: int, table: HostTable, name: str) -> list[Any]:
        """Return one column of a host's present rows, in the order of their keys."""
        with self.read() as hosts:
            return [row.cells[name] for row in sorted(hosts.iter_rows(table, [agent]))]


def damage_table(lab: HostLab, name: str) -> None:
    """Overwrite the first page of one SQL table with zeros, as a faulty disk may."""
    (page,) = lab.db.execute("SELECT rootpage FROM sqlite_schema WHERE name = ?", (name,)).fetchone()
    lab.db.close()
    with lab.path.open("r+b") as file:
        file.seek((page - 1) * 4096)
        file.write(bytes(4096))
