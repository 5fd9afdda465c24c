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
"""The placeholder for a text column whose value is not available on the host."""

MAX_TEXT_CHARS = 4096
"""Maximum length of one inventory column, so that a row fits into one message.

A longer text is cut and ends with `...`.
"""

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
"""The key columns of each inventory table, in the order of the integrity checks.

A key of several columns is sent as their hash, `item_id`.
"""


def format_scan_time(scan_time: datetime) -> str:
    """Format a UTC time as `YYYY/MM/DD HH:MM:SS` for the `scan_time` field of inventory events."""
    return scan_time.strftime("%Y/%m/%d %H:%M:%S")


def _truncate_text(text: str) -> str:
    return text if len(text) <= MAX_TEXT_CHARS else text[: MAX_TEXT_CHARS - 3] + "..."


def index_rows_by_key(table_name: str, raw_rows: Iterable[Columns]) -> dict[str, ScannedRow]:
    """Return an inventory table's rows by key, each with its checksum.

    Empty strings count toward the checksum but are omitted from the row.
    """
    rows = {}
    for raw in raw_rows:
        columns = {
            name: _truncate_text(escape_invalid_utf8(value)) if isinstance(value, str) else value
            for name, value in raw.items()
        }
        sent = {name: value for name, value in columns.items() if value != ""}
        key = "".join(str(columns.get(name, "")) for name in KEY_COLUMNS[table_name])
        if len(KEY_COLUMNS[table_name]) > 1:
            sent["item_id"] = key = sha1_hex(key.encode())
        rows[key] = ScannedRow(sha1_hex(compact_json(columns)), compact_json(sent))
    return rows


class ScannedInventoryTable(ScannedTable):
    """The agent's copy of one inventory table, such as `packages`.

    The first scan only fills the table and sets `is_scanned`. Later scans produce change events.
    """

    def __init__(self, name: str) -> None:
        super().__init__(f"syscollector_{name}", "syscollector")
        self.name = name
        self.is_scanned = False

    def apply_scan(self, rows: Mapping[str, ScannedRow], scan_time: datetime) -> Iterator[bytes]:
        """Update the table to match `rows`, yielding an INSERTED, MODIFIED or DELETED event for each change.

        Changes are applied lazily, as the caller iterates.
        """
        for key, row in rows.items():
            if (old := self.rows.get(key)) != row:
                self.put(key, row)
                if self.is_scanned:
                    yield self._encode_event("INSERTED" if old is None else "MODIFIED", row, scan_time)
        for key in [key for key in self.rows if key not in rows]:
            yield self._encode_event("DELETED", self.remove(key), scan_time)
        self.is_scanned = True

    def _encode_event(self, operation: str, row: ScannedRow, scan_time: datetime) -> bytes:
        data = row.attributes | {"scan_time": format_scan_time(scan_time)}
        return b"d:syscollector:" + compact_json(
            {"data": data, "operation": operation, "type": f"dbsync_{self.name}"}
        )
