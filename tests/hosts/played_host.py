"""A host with files that answers a manager as an agent does."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from garrison.agent.inventory.tables import ScannedInventoryTable, index_rows_by_key
from garrison.agent.states.table import ScannedRow, ScannedTable, compact_json, decode_sync_reply, sha1_hex
from garrison.hosts.reader import read_hosts
from garrison.hosts.tables import FILES
from tests.hosts.lab import START, HostLab, row_event


class PlayedHost:
    """The agent `number`. `rows_sent` counts the rows that managers have requested."""

    def __init__(self, number: int, files: int) -> None:
        self.number = number
        self.table = ScannedTable("fim_file", "fim_file")
        self.rows_sent = self._checks = 0
        for place in range(files):
            self.write(f"/etc/{place}", place)

    def write(self, path: str, size: int) -> bytes:
        """Change a file, and return the event."""
        checksum = sha1_hex(f"{self.number}:{path}:{size}".encode())
        self.table.put(path, ScannedRow(checksum, compact_json({"type": "file", "size": size}), 1))
        return row_event(FILES, path=path, size=size, checksum=checksum)

    def remove(self, path: str) -> bytes:
        """Delete a file, and return the event."""
        self.table.remove(path)
        return row_event(FILES, is_deleted=True, path=path)

    def check(self) -> bytes:
        """Return the next integrity check."""
        self._checks += 1
        return self.table.start_integrity_check(self._checks)

    def answer(self, control: bytes) -> list[bytes]:
        """Return the messages that a manager's answer asks for."""
        reply = decode_sync_reply(control.removeprefix(b"#!-"))
        assert reply is not None, control
        messages = list(self.table.encode_requested_rows_or_checksums(reply))
        self.rows_sent += sum(b'"state"' in each for each in messages)
        return messages

    def is_stored(self, path: Path) -> bool:
        """Return True when the store at `path` has exactly the host's keys and checksums."""
        with read_hosts(path) as hosts:
            stored = {row.key: row.checksum for row in hosts.iter_rows(FILES, [self.number])}
        return stored == {key: row.checksum for key, row in self.table.rows.items()}


def started_table(name: str, rows: list[dict]) -> ScannedInventoryTable:
    """Return a table of the inventory as an agent has it after its start."""
    table = ScannedInventoryTable(name)
    assert list(table.apply_scan(index_rows_by_key(name, rows), START)) == []
    return table


def synchronizing(lab: HostLab, agent: int, table: ScannedTable, *first: bytes) -> Iterator[None]:
    """Play a synchronization from a global check or from the messages `first`. Yield after each message."""
    waiting = list(first or [table.start_integrity_check(1)])
    while waiting:
        for _, answer in lab.send(agent, waiting.pop(0)).answers:
            waiting += table.encode_requested_rows_or_checksums(
                decode_sync_reply(answer.removeprefix(b"#!-"))
            )
        yield


def synchronize(lab: HostLab, agent: int, name: str, rows: list[dict]) -> None:
    """Play a whole synchronization after the start of an agent."""
    list(synchronizing(lab, agent, started_table(name, rows)))
