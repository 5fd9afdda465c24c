"""The tables of host states with their columns. Pure.

Columns have the names that agents send. Each column is one of three kinds:

    shared   equal on many hosts; each combination is stored once, as a content
    own      stored for each host
    gauge    stored for each host and overwritten: a new value, such as the CPU time of a process, is no change

Source: docs/protocol/host-states.md 1, 4.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property

Cell = str | int | float | None
"""A value of its column's type, as the agent sent it. Absent values and empty texts are None."""

ColumnTypes = Mapping[str, type]


@dataclass(frozen=True, eq=False)
class HostTable:
    """The definition of one host state table.

    The `identity` columns identify a row within its host; the `searched` columns have an index.
    """

    name: str
    identity: tuple[str, ...]
    shared: ColumnTypes
    own: ColumnTypes
    gauges: ColumnTypes
    searched: tuple[str, ...]

    @cached_property
    def columns(self) -> ColumnTypes:
        """The type (`str`, `int` or `float`) of every column, in the order: shared columns, per-host columns, gauges."""
        return {**self.shared, **self.own, **self.gauges}


TABLES: dict[str, HostTable] = {}


def _parse_columns(text: str) -> ColumnTypes:
    """Parse a column list such as `name count:i share:r` into types: no suffix is `str`, `:i` is `int`, `:r` is
    `float`.
    """
    words = (word.partition(":") for word in text.split())
    return {name: {"": str, "i": int, "r": float}[kind] for name, _, kind in words}


def _define_table(
    name: str, identity: str, shared: str, *, per_host: str = "", gauges: str = "", searched: str = ""
) -> HostTable:
    kinds = _parse_columns(shared), _parse_columns(per_host), _parse_columns(gauges)
    TABLES[name] = HostTable(name, tuple(identity.split()), *kinds, tuple(searched.split()))
    return TABLES[name]


OSINFO = _define_table(
    "osinfo",
    "os_name",
    "os_name architecture os_version os_codename os_major os_minor os_patch os_build os_platform sysname release "
    "version os_release os_display_version",
    per_host="hostname",
)
HWINFO = _define_table(
    "hwinfo",
    "board_serial",
    "cpu_name cpu_cores:i ram_total:i",
    per_host="board_serial",
    gauges="cpu_mhz:r ram_free:i ram_usage:i",
)
PACKAGES = _define_table(
    "packages",
    "name version architecture format location",
    "name version architecture format location vendor groups description priority multiarch source size:i",
    per_host="install_time",
    searched="name",
)
HOTFIXES = _define_table("hotfixes", "hotfix", "hotfix")
PROCESSES = _define_table(
    "processes",
    "pid",
    "name cmd argvs euser ruser suser egroup rgroup sgroup fgroup",
    per_host="pid ppid:i start_time:i pgrp:i session:i tgid:i tty:i",
    gauges="state utime:i stime:i priority:i nice:i size:i share:i vm_size:i resident:i nlwp:i processor:i",
    searched="name",
)
PORTS = _define_table(
    "ports",
    "inode protocol local_ip local_port",
    "protocol local_port:i state process",
    per_host="local_ip remote_ip remote_port:i inode:i pid:i",
    gauges="tx_queue:i rx_queue:i",
    searched="local_port",
)
NETWORK_IFACE = _define_table(
    "network_iface",
    "name adapter type",
    "name adapter type state mtu:i",
    per_host="mac",
    gauges="tx_packets:i tx_bytes:i tx_errors:i tx_dropped:i rx_packets:i rx_bytes:i rx_errors:i rx_dropped:i",
)
NETWORK_PROTOCOL = _define_table("network_protocol", "iface type", "iface type gateway dhcp metric")
NETWORK_ADDRESS = _define_table(
    "network_address", "iface proto address", "iface proto:i address netmask broadcast"
)
USERS = _define_table(
    "users",
    "user_name",
    "user_name user_full_name user_home user_uuid user_groups user_roles user_shell user_type "
    "user_password_hash_algorithm user_password_status user_id:i user_uid_signed:i user_group_id:i "
    "user_group_id_signed:i user_is_hidden:i user_is_remote:i user_password_expiration_date:i "
    "user_password_inactive_days:i user_password_max_days_between_changes:i "
    "user_password_min_days_between_changes:i user_password_warning_days_before_expiration:i",
    per_host="user_created:r user_password_last_change:r user_last_login:i user_auth_failed_count:i "
    "user_auth_failed_timestamp:r process_pid:i login_status:i host_ip login_tty login_type",
    searched="user_name",
)
GROUPS = _define_table(
    "groups",
    "group_name",
    "group_name group_id:i group_id_signed:i group_is_hidden:i group_description group_uuid group_users",
)
SERVICES = _define_table(
    "services",
    "service_id file_path",
    "service_id file_path service_name service_description service_type service_state service_sub_state "
    "service_enabled service_start_type service_restart service_starts_on_path_modified "
    "service_starts_on_not_empty_directory service_address service_following service_object_path "
    "service_target_type service_target_address service_frequency:i service_starts_on_mount:i "
    "service_inetd_compatibility:i service_exit_code:i service_win32_exit_code:i process_executable process_args "
    "process_user_name process_group_name process_working_directory process_root_directory log_file_path "
    "error_log_file_path",
    gauges="process_pid:i service_target_ephemeral_id:i",
)
BROWSER_EXTENSIONS = _define_table(
    "browser_extensions",
    "browser_name user_id browser_profile_path package_name package_version",
    "browser_name package_name package_version package_id package_description package_vendor package_build_version "
    "package_reference package_permissions package_type package_enabled:i package_visible:i package_autoupdate:i "
    "package_persistent:i package_from_webstore:i file_hash_sha256",
    per_host="user_id browser_profile_path browser_profile_name browser_profile_referenced:i package_path "
    "package_installed",
)
INVENTORY_TABLES = tuple(TABLES.values())
VULNERABILITY_INPUT_TABLES = OSINFO, PACKAGES
"""The tables that vulnerability detection evaluates."""

FIM_TABLES = FILES, REGISTRY_KEYS, REGISTRY_VALUES, OLD_REGISTRY = tuple(
    _define_table(
        name,
        "path arch value_name",
        "path arch value_name type value_type size:i perm uid gid user_name group_name hash_md5 hash_sha1 "
        "hash_sha256 attributes",
        per_host="inode:i mtime:i",
        gauges="timestamp:i",
        searched="path",
    )
    for name in ("files", "registry_keys", "registry_values", "old_registry")
)
"""The tables of file integrity monitoring.

Agents before 4.6 have registry keys and values in `old_registry`. On Windows, `perm` is the JSON text of an object.
"""

SCA_POLICIES = _define_table(
    "sca_policies",
    "policy_id",
    "policy_id name file description references hash_file",
    per_host="passed:i failed:i invalid:i total_checks:i score:r hash",
    gauges="scan_id:i start_time:i end_time:i",
)
SCA_CHECKS = _define_table(
    "sca_checks",
    "policy_id id",
    "policy_id id:i title description rationale remediation references condition file process directory registry "
    "command compliance rules result reason",
    gauges="scan_id:i",
)
"""The table of SCA check results.

`compliance` and `rules` are JSON texts. `result` is `passed`, `failed` or `not applicable`.
"""

NOT_APPLICABLE = "not applicable"

ROOTCHECK = _define_table("rootcheck", "log", "log pci_dss cis", gauges="date_last:i")
"""The table of rootcheck findings.

A row's `since` is the time at which the finding was first seen. `date_last` is in Unix seconds.
"""

CISCAT = _define_table(
    "ciscat",
    "benchmark profile",
    "benchmark profile",
    per_host="pass:i fail:i error:i notchecked:i unknown:i score:i",
    gauges="scan_id:i timestamp",
)
