"""Defines the kinds of host state that the API lists (packages, ports, files and others), with the SQL for each field.
Pure.

In this SQL, `r` is the row of one host and `c` is its shared content (see `hosts.schema`). `:at` is the requested point
in time.
Source: docs/protocol/host-states.md 4.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from garrison.hosts import tables
from garrison.hosts.schema import SECOND
from garrison.hosts.tables import HostTable
from garrison.query.checks import FieldKind
from garrison.query.list_filter import Fields

INVENTORY_READ = "syscollector:read"
SOLVED_AFTER_S = 86_400
"""A rootcheck finding counts as solved when no scan has reported it for this long.

The value is the same as in the Wazuh 4.x API.
"""


def sql_uses_only_shared_columns(sql: str) -> bool:
    """Return True if an SQL expression reads no per-host column (alias `r`).

    Such an expression depends only on the deduplicated columns that hosts share (alias `c`).
    """
    return re.search(r"\br\.", sql) is None


@dataclass(frozen=True, slots=True)
class HostField:
    """One API field of a host state, and its SQL.

    Dates are in Unix seconds. For a list field, the SQL reads `e`, each element of the JSON column `within`.
    """

    sql: str
    kind: FieldKind = FieldKind.TEXT
    zone: str = "+00:00"
    within: str = ""
    is_gauge: bool = False
    """True if a new value of this field does not count as a change of the host."""

    @property
    def output_sql(self) -> str:
        """The SQL that produces the field's value for an API response, with dates in ISO format."""
        if self.kind is FieldKind.DATE:
            return f"strftime('%Y-%m-%dT%H:%M:%S{self.zone}', {self.sql}, 'unixepoch')"
        return self.sql


def make_time_field(timestamp_sql: str) -> HostField:
    """Return an API date field for an SQL expression whose value is a timestamp in microseconds."""
    return HostField(f"({timestamp_sql} / {SECOND})", FieldKind.DATE, is_gauge=True)


SINCE = make_time_field("r.since")
AGENT = HostField("r.agent", FieldKind.NUMBER, is_gauge=True)


@dataclass(frozen=True)
class HostKind:
    """One kind of host state, such as packages or ports.

    The `identity` fields identify an item across changes, such as a package across upgrades. Searches match the first
    identity field.
    """

    name: str
    tables: tuple[HostTable, ...]
    identity: tuple[str, ...]
    fields: Mapping[str, HostField]
    action: str = INVENTORY_READ

    @cached_property
    def field_types(self) -> Fields:
        """The data type of each API field, by field name."""
        return {name: field.kind for name, field in self.fields.items()}

    def with_fields(self, **extra_fields: HostField) -> HostKind:
        """Return a copy of this kind of host state with `extra_fields` added.

        They replace existing fields of the same name.
        """
        return replace(self, fields={**self.fields, **extra_fields})


_VALID_IF_ABOVE = dict.fromkeys(
    "cpu_cores cpu_mhz ram_total ram_free ram_usage user_created user_last_login user_auth_failed_timestamp "
    "user_password_last_change user_password_expiration_date mtime timestamp".split(),
    0,
) | dict.fromkeys(
    "user_id user_group_id user_auth_failed_count user_password_inactive_days user_password_max_days_between_changes "
    "user_password_min_days_between_changes user_password_warning_days_before_expiration process_pid group_id "
    "service_frequency service_target_ephemeral_id service_exit_code service_win32_exit_code".split(),
    -1,
)
"""Maps numeric columns to a bound. A value at or below the bound means unknown, and is returned as NULL."""

_DATES = {"date", "mtime", "start_scan", "end_scan"}
_PREFIX = re.compile(
    "^(os|cpu|ram|local|remote|tx|rx|user|login|group|service|process|browser|package|file_hash|file|log_file"
    "|error_log_file|value)_"
)


def _make_api_fields_for_table(
    table: HostTable, *, excluded_columns: str = "", gauge_columns: str = "", **renamed: str
) -> dict[str, HostField]:
    """Return an API field for each column of the table.

    Unless `renamed` gives another name, a column such as `os_name` becomes `os.name`.
    """
    fields = {}
    for column, cell in table.columns.items():
        name = renamed.get(column) or _PREFIX.sub(r"\1.", column)
        sql = f'{"c" if column in table.shared else "r"}."{column}"'
        if column in _VALID_IF_ABOVE and cell is not str:
            sql = f"iif({sql} > {_VALID_IF_ABOVE[column]}, {sql}, NULL)"
        kind = FieldKind.DATE if name in _DATES else FieldKind.TEXT if cell is str else FieldKind.NUMBER
        if column not in excluded_columns.split():
            fields[name] = HostField(sql, kind, is_gauge=column in (*table.gauges, *gauge_columns.split()))
    return fields


def _build_last_scan_end_sql(table: HostTable) -> str:
    return f"(SELECT scan_end FROM host_tables WHERE agent = r.agent AND name = '{table.name}')"


def scan_time_field(table: HostTable) -> HostField:
    """Return the API date field that shows when a scan last confirmed a row.

    The store records only the time of the newest scan.
    """
    return make_time_field(
        f"max(r.since, coalesce(nullif(min({_build_last_scan_end_sql(table)}, :at), :at), 0))"
    )


def _make_host_state_kind(
    name: str, table: HostTable, identity: str, *, action: str = INVENTORY_READ, **options: str
) -> HostKind:
    return HostKind(
        name, (table,), tuple(identity.split()), _make_api_fields_for_table(table, **options), action
    )


def _make_null_as_empty_text_field(column: str) -> HostField:
    return HostField(f"coalesce(c.{column}, '')")


def _make_fim_files_kind() -> HostKind:
    hashes = {f"hash_{name}": name for name in ("md5", "sha1", "sha256")}
    fields = _make_api_fields_for_table(
        tables.FILES, path="file", user_name="uname", group_name="gname", timestamp="date", **hashes
    )
    fields["attributes"] = _make_null_as_empty_text_field("attributes")
    fields["changes"] = HostField("r.changes", FieldKind.NUMBER, is_gauge=True)
    return HostKind("files", tables.FIM_TABLES, ("file", "arch", "value.name"), fields, "syscheck:read")


def _make_sca_checks_kind() -> HostKind:
    types = "file directory registry command process numeric".split()
    cases = " ".join(f"WHEN '{name[0]}' THEN '{name}'" for name in types)
    more = {
        "reason": _make_null_as_empty_text_field("reason"),
        "compliance.key": HostField("e.key", within="c.compliance"),
        "compliance.value": HostField("e.atom", within="c.compliance"),
        "rules.type": HostField(f"CASE substr(e.atom, 1, 1) {cases} END", within="c.rules"),
        "rules.rule": HostField("e.atom", within="c.rules"),
    }
    kind = _make_host_state_kind(
        "checks",
        tables.SCA_CHECKS,
        "title policy_id id",
        action="sca:read",
        excluded_columns="compliance rules scan_id",
    )
    return kind.with_fields(**more)


def _make_sca_policies_kind() -> HostKind:
    names = {"passed": "pass", "failed": "fail", "start_time": "start_scan", "end_time": "end_scan"}
    kind = _make_host_state_kind(
        "policies",
        tables.SCA_POLICIES,
        "policy_id",
        action="sca:read",
        excluded_columns="file hash scan_id",
        **names,
    )
    return kind.with_fields(score=HostField("CAST(r.score AS INTEGER)", FieldKind.NUMBER))


def _make_rootcheck_kind() -> HostKind:
    last = f"min(r.date_last, :at / {SECOND})"
    is_solved = (
        f"{last} <= min({_build_last_scan_end_sql(tables.ROOTCHECK)}, :at) / {SECOND} - {SOLVED_AFTER_S}"
    )
    return _make_host_state_kind("rootcheck", tables.ROOTCHECK, "log", action="rootcheck:read").with_fields(
        date_first=replace(SINCE, zone="Z"),
        date_last=replace(SINCE, sql=last, zone="Z"),
        status=HostField(f"iif({is_solved}, 'solved', 'outstanding')", is_gauge=True),
    )


KINDS = {
    kind.name: kind
    for kind in (
        _make_host_state_kind(
            "os", tables.OSINFO, "os.name", excluded_columns="os_patch", os_release="os_release"
        ),
        _make_host_state_kind("hardware", tables.HWINFO, "cpu.name"),
        _make_host_state_kind(
            "packages", tables.PACKAGES, "name architecture format", groups="section"
        ).with_fields(
            format=_make_null_as_empty_text_field("format"),
            location=_make_null_as_empty_text_field("location"),
        ),
        _make_host_state_kind("hotfixes", tables.HOTFIXES, "hotfix"),
        _make_host_state_kind("processes", tables.PROCESSES, "name cmd argvs"),
        _make_host_state_kind(
            "ports",
            tables.PORTS,
            "local.port protocol local.ip",
            gauge_columns="inode pid",
            tx_queue="tx_queue",
            rx_queue="rx_queue",
        ),
        _make_host_state_kind("netiface", tables.NETWORK_IFACE, "name"),
        _make_host_state_kind("netproto", tables.NETWORK_PROTOCOL, "iface type", excluded_columns="metric"),
        _make_host_state_kind("netaddr", tables.NETWORK_ADDRESS, "address iface").with_fields(
            proto=HostField("iif(c.proto, 'ipv6', 'ipv4')")
        ),
        _make_host_state_kind(
            "users", tables.USERS, "user.name", gauge_columns="process_pid", process_pid="process_pid"
        ),
        _make_host_state_kind("groups", tables.GROUPS, "group.name"),
        _make_host_state_kind("services", tables.SERVICES, "service.id file.path"),
        _make_host_state_kind(
            "browser_extensions", tables.BROWSER_EXTENSIONS, "package.name browser.name browser.profile_path"
        ),
        _make_fim_files_kind(),
        _make_sca_policies_kind(),
        _make_sca_checks_kind(),
        _make_rootcheck_kind(),
        _make_host_state_kind(
            "ciscat",
            tables.CISCAT,
            "benchmark profile",
            action="ciscat:read",
            scan_id="scan.id",
            timestamp="scan.time",
        ),
    )
}
