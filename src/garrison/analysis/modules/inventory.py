"""Decodes inventory events (queue d): the change of one row in the agent's inventory. Pure.

    {"type":"dbsync_ports","operation":"INSERTED","data":{"local_port":4444,"protocol":"tcp",...}}

The known columns of a table become fields with the table's prefix, in a fixed order; other columns are ignored.
Source: docs/protocol/alerts.md 7.5.
"""

from __future__ import annotations

from typing import Any

from garrison.analysis.decoders.cjson import format_field_number
from garrison.analysis.decoders.fields import add_text_field
from garrison.analysis.event import DecoderInfo, Event
from garrison.analysis.modules.module_json import (
    NoEvent,
    StateOnly,
    as_text,
    get_member,
    is_object,
    iter_members,
    parse_json_object,
)

LOCATION = b"syscollector"
OPERATIONS = ("INSERTED", "MODIFIED", "DELETED")
MAX_COLUMNS = 100
"""Maximum number of columns read from a row of an inventory table that has no fixed column list."""


def _map_columns_to_fields(field_names: str, **columns_by_field: str) -> tuple[tuple[str, str], ...]:
    """Return an (inventory column, event field) pair for each of the space-separated `field_names`.

    `columns_by_field` maps a field to its column where the names differ.
    """
    return tuple(
        (columns_by_field.get(field_name, field_name), field_name) for field_name in field_names.split()
    )


TABLES: dict[str, tuple[str, tuple[tuple[str, str], ...]]] = {
    "ports": (
        "port.",
        _map_columns_to_fields("protocol local_ip local_port remote_ip remote_port "
 "tx_queue rx_queue inode state pid process"),
    ),
    "packages": (
        "program.",
        _map_columns_to_fields(
            "format name priority section size vendor install_time version architecture multiarch source description "
            "location",
            section="groups",
        ),
    ),
    "osinfo": (
        "os.",
        _map_columns_to_fields(
            "hostname architecture name version codename major minor patch build platform sysname release os_release "
            "display_version",
            name="os_name", version="os_version", codename="os_codename", major="os_major", minor="os_minor",
            patch="os_patch", build="os_build", platform="os_platform", display_version="os_display_version",
        ),
    ),
    "hwinfo": (
        "hardware.",
        _map_columns_to_fields("serial cpu_name cpu_cores cpu_mhz ram_total ram_free ram_usage", serial="board_serial"),
    ),
    "processes": (
        "process.",
        _map_columns_to_fields(
            "pid name state ppid utime stime cmd args euser ruser suser egroup rgroup sgroup fgroup priority nice size "
            "vm_size resident share start_time pgrp session nlwp tgid tty processor",
            args="argvs",
        ),
    ),
    "network_iface": (
        "netinfo.iface.",
        _map_columns_to_fields(
            "name adapter type state mtu mac tx_packets rx_packets tx_bytes rx_bytes tx_errors rx_errors tx_dropped "
            "rx_dropped"
        ),
    ),
    "network_protocol": ("netinfo.proto.", _map_columns_to_fields("iface type gateway dhcp metric")),
    "network_address": ("netinfo.addr.", _map_columns_to_fields("iface proto address netmask broadcast")),
    "hotfixes": ("", _map_columns_to_fields("hotfix")),
    "groups": (
        "group.",
        _map_columns_to_fields(
            "group_id group_name group_description group_id_signed group_uuid group_is_hidden group_users"
        ),
    ),
}  # fmt: skip

OPEN_TABLES = {"users": "user.", "services": "service.", "browser_extensions": "browser_extension."}
"""Field name prefixes of the inventory tables that have no fixed column list; all their columns become fields."""

_NOT_SHOWN = frozenset({"scan_time", "checksum", "item_id"})
_LEGACY_SCAN_TYPES = frozenset({"port", "program", "process", "network", "hotfix", "hardware", "OS"})
"""Types of the full-scan inventory messages that agents before 4.2 send."""
_PROTOCOLS = {"0": "ipv4", "1": "ipv6"}


def decode(event: Event) -> None:
    """Decode a syscollector inventory change into the event's fields.

    Raises `NoEvent` if the message is not a valid row change.
    """
    if event.location.rpartition(b"->")[2] != LOCATION:
        raise NoEvent("not from the inventory module")
    message = parse_json_object(event)
    kind, operation = as_text(get_member(message, "type")), as_text(get_member(message, "operation"))
    table = kind.removeprefix("dbsync_")
    if table == kind or operation not in OPERATIONS:
        if kind.removesuffix("_end") in _LEGACY_SCAN_TYPES:
            raise StateOnly
        raise NoEvent(f"type {kind[:40]!r}, operation {operation[:40]!r}")
    row = get_member(message, "data")
    if not is_object(row):
        raise NoEvent("no row")
    event.decoder = DecoderInfo(name=b"syscollector")
    event.category = "ossec"
    add_text_field(event, "type", kind)
    for name, value in _convert_row_to_event_fields(table, row):
        if value:
            add_text_field(event, name, value)
    add_text_field(event, "operation_type", operation)


def _convert_row_to_event_fields(table: str, row: Any) -> list[tuple[str, str]]:
    if table in OPEN_TABLES:
        prefix = OPEN_TABLES[table]
        columns = [(name, value) for name, value in iter_members(row) if name not in _NOT_SHOWN]
        return [(prefix + name, _format_value(value)) for name, value in columns[:MAX_COLUMNS]]
    if table not in TABLES:
        raise NoEvent(f"table {table[:40]!r}")
    prefix, names = TABLES[table]
    return [
        (prefix + name, _translate_ip_protocol_code(table, name, _read_column_as_text(row, column, name)))
        for column, name in names
    ]


def _format_value(value: Any) -> str:
    """Return a column's value as text. Fractions and numbers beyond 32 bits have six decimals, as in Wazuh 4.x."""
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return format_field_number(value) if is_number else as_text(value)


def _read_column_as_text(row: Any, column: str, field_name: str) -> str:
    value = _format_value(get_member(row, column))
    if not value and field_name == "release":
        value = as_text(get_member(row, "release_version"))
    return value


def _translate_ip_protocol_code(table: str, field_name: str, value: str) -> str:
    return _PROTOCOLS.get(value, value) if table == "network_address" and field_name == "proto" else value
