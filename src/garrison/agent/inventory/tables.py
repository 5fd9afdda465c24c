"""The tables of the inventory: keys, checksums, and the events of a scan. Pure.

    d:syscollector:{"data":{…,"checksum":…,"item_id":…,"scan_time":…},"operation":"INSERTED","type":"dbsync_packages"}

Source: docs/protocol/host-states.md 1.1.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime

from garrison.agent.states.table import ScannedRow, ScannedTable, compact_json, escape_invalid_utf8, sha1_hex

Columns = dict[str, str | int | float]

UNKNOWN = " "
"""The value of a text column that the host does not tell."""

MAX_TEXT_CHARS = 4096
"""Length of one column, so that a row fits into one message. A longer text ends with `...`."""

KEY_COLUMNS = {
    "hwinfo": ("board_serial",),
    "osinfo": ("os_name",),
    "network_iface": ("name", "adapter", "type"),
    "network_protocol": ("iface", "type"),
    "network_address": ("iface", "proto", "address"),
    "packages": ("name", "version", "architecture", "format", "location"),
    "hotfixes": ("hotfix",),
    "ports": ("inode", "protocol", "local_ip", "local_port"),
    "processes": ("pid",),
    "groups": ("group_name",),
    "users": ("user_name",),
    "services": ("service_id", "file_path"),
    "browser_extensions": tuple(
        "browser_name user_id browser_profile_path package_name package_version".split()
    ),
}
"""The tables in the order of their integrity checks. A key of several columns travels as their hash, `item_id`."""


def format_scan_time(at: datetime) -> str:
    """The text for a moment in UTC."""
    return at.strftime("%Y/%m/%d %H:%M:%S")


def _truncate_text(text: str) -> str:
    return text if len(text) <= MAX_TEXT_CHARS else text[: MAX_TEXT_CHARS - 3] + "..."


def keyed_rows(table: str, found: Iterable[Columns]) -> dict[str, ScannedRow]:
    """The rows by key. Empty texts count for the checksum and are left out of the row."""
    rows = {}
    for raw in found:
        columns = {
            name: _truncate_text(escape_invalid_utf8(value)) if isinstance(value, str) else value
            for name, value in raw.items()
        }
        sent = {name: value for name, value in columns.items() if value != ""}
        key = "".join(str(columns.get(name, "")) for name in KEY_COLUMNS[table])
        if len(KEY_COLUMNS[table]) > 1:
            sent["item_id"] = key = sha1_hex(key.encode())
        rows[key] = ScannedRow(sha1_hex(compact_json(columns)), compact_json(sent))
    return rows


class ScannedInventoryTable(ScannedTable):
    """One of KEY_COLUMNS. `is_scanned` is False until the first scan, which sends no events."""

    def __init__(self, name: str) -> None:
        super().__init__(f"syscollector_{name}", "syscollector")
        self.name = name
        self.is_scanned = False

    def apply_scan(self, rows: Mapping[str, ScannedRow], at: datetime) -> Iterator[bytes]:
        """The events that make the table equal to `rows`. Each change happens when the caller takes its event."""
        for key, row in rows.items():
            if (old := self.rows.get(key)) != row:
                self.put(key, row)
                if self.is_scanned:
                    yield self._encode_event("INSERTED" if old is None else "MODIFIED", row, at)
        for key in [key for key in self.rows if key not in rows]:
            yield self._encode_event("DELETED", self.remove(key), at)
        self.is_scanned = True

    def _encode_event(self, operation: str, row: ScannedRow, at: datetime) -> bytes:
        data = row.attributes | {"scan_time": format_scan_time(at)}
        return b"d:syscollector:" + compact_json(
            {"data": data, "operation": operation, "type": f"dbsync_{self.name}"}
        )
