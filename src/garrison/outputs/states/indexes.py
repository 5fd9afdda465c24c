"""Defines the fields of the `wazuh-states-*` indexes, and converts inventory rows to index documents. Pure.

Field names and types come from Wazuh 4.14's index templates, which refuse every other field. Agents send the values, so
a value that does not fit its type is left out.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, NamedTuple

from garrison.hosts import tables
from garrison.hosts.tables import Cell, HostTable

StateDocument = dict[str, Any]


def _normalize_time(value: Any) -> str | None:
    """Convert Unix seconds, or a UTC time such as `2026/11/05 10:00:00`, to ISO 8601.

    Return None for 0 or -1, which agents send to mean "never".
    """
    try:
        at = datetime.fromtimestamp(float(value), UTC)
    except ValueError:
        at = datetime.fromisoformat(str(value).replace("/", "-"))
        at = at.astimezone(UTC) if at.tzinfo else at.replace(tzinfo=UTC)
    return f"{at:%Y-%m-%dT%H:%M:%S}.000Z" if at.timestamp() > 0 else None


def _make_integer_converter(
    bits: int, *, factor: int = 1, is_signed: bool = True
) -> Callable[[Any], int | None]:
    valid = range(-(1 << bits) if is_signed else 0, 1 << bits)
    return lambda value: number if (number := int(value) * factor) in valid else None


def _parse_ip_addresses(value: Any) -> str | list[str]:
    addresses = [
        str(ipaddress.ip_address(address.strip().partition("%")[0])) for address in str(value).split(",")
    ]
    return addresses if len(addresses) > 1 else addresses[0]


_KINDS: dict[str, tuple[str, Callable[[Any], Any]]] = {
    "": ("keyword", str),
    "commas": ("keyword", lambda value: value.split(",")),
    "colons": ("keyword", lambda value: value.split(":")),
    "words": ("keyword", str.split),
    "family": ("keyword", lambda value: "IPv6" if value else "IPv4"),
    "count": ("long", lambda value: len(value.split())),
    "long": ("long", _make_integer_converter(63)),
    "unsigned": ("long", _make_integer_converter(63, is_signed=False)),
    "kib": ("long", _make_integer_converter(63, factor=1024)),
    "integer": ("integer", _make_integer_converter(31)),
    "short": ("short", _make_integer_converter(15)),
    "percent": ("float", lambda value: value / 100 if 0 <= value <= 100 else None),
    "flag": ("boolean", lambda value: value in (1, "enabled")),
    "time": ("date", _normalize_time),
    "ip": ("ip", _parse_ip_addresses),
}
"""Maps each kind of field to its mapping type in the index and the function that converts a column value."""


class StateField(NamedTuple):
    """A field of an index, such as `package.size`, and the column that fills it."""

    name: str
    column: str
    kind: str


def _parse_field_specs(text: str) -> tuple[StateField, ...]:
    """Parse space-separated index field definitions of the form `NAME=COLUMN:KIND`.

    If COLUMN is omitted, it is NAME with each dot replaced by `_`.
    """
    fields = []
    for word in text.split():
        names, _, kind = word.partition(":")
        name, _, column = names.partition("=")
        fields.append(StateField(name, column or name.replace(".", "_"), kind))
    return tuple(fields)


_AGENT = "agent.id agent.name agent.version wazuh.cluster.name wazuh.schema.version"

_INVENTORY = {
    ("system", tables.OSINFO): """
        host.architecture=architecture host.hostname=hostname host.os.name=os_name host.os.version=os_version
        host.os.codename=os_codename host.os.platform=os_platform host.os.kernel.name=sysname
        host.os.kernel.release=release host.os.kernel.version=version""",
    ("hardware", tables.HWINFO): """
        host.serial_number=board_serial host.cpu.name=cpu_name host.cpu.cores=cpu_cores:short
        host.cpu.speed=cpu_mhz:long host.memory.total=ram_total:kib host.memory.free=ram_free:kib
        host.memory.used=ram_used:kib host.memory.usage=ram_usage:percent""",
    ("packages", tables.PACKAGES): """
        package.name=name package.version=version package.architecture=architecture package.type=format
        package.path=location package.vendor=vendor package.description=description package.size=size:long
        package.installed=install_time:time""",
    ("hotfixes", tables.HOTFIXES): "package.hotfix.name=hotfix",
    ("processes", tables.PROCESSES): """
        process.pid=pid:long process.parent.pid=ppid:long process.name=name process.command_line=cmd
        process.args=argvs:words process.args_count=argvs:count process.start=start_time:time""",
    ("ports", tables.PORTS): """
        network.transport=protocol source.ip=local_ip:ip source.port=local_port:long destination.ip=remote_ip:ip
        destination.port=remote_port:long interface.state=state file.inode=inode process.name=process
        process.pid=pid:long host.network.egress.queue=tx_queue:long host.network.ingress.queue=rx_queue:long""",
    ("interfaces", tables.NETWORK_IFACE): """
        interface.name=name interface.alias=adapter interface.type=type interface.state=state interface.mtu=mtu:long
        host.mac=mac host.network.egress.bytes=tx_bytes:long host.network.egress.packets=tx_packets:long
        host.network.egress.errors=tx_errors:long host.network.egress.drops=tx_dropped:long
        host.network.ingress.bytes=rx_bytes:long host.network.ingress.packets=rx_packets:long
        host.network.ingress.errors=rx_errors:long host.network.ingress.drops=rx_dropped:long""",
    ("protocols", tables.NETWORK_PROTOCOL): """
        interface.name=iface network.type=type network.gateway=gateway:ip network.dhcp=dhcp:flag
        network.metric=metric:long""",
    ("networks", tables.NETWORK_ADDRESS): """
        interface.name=iface network.type=proto:family network.ip=address:ip network.netmask=netmask:ip
        network.broadcast=broadcast:ip""",
    ("users", tables.USERS): """
        user.name user.full_name user.home user.id user.uid_signed:long user.uuid user.shell user.type
        user.groups:colons user.roles:commas user.group.id:unsigned user.group.id_signed:long user.is_hidden:flag
        user.is_remote:flag user.created:time user.last_login:time user.password.status user.password.hash_algorithm
        user.password.last_change:time user.password.expiration_date:time user.password.inactive_days:integer
        user.password.max_days_between_changes:integer user.password.min_days_between_changes:integer
        user.password.warning_days_before_expiration:integer user.auth_failures.count=user_auth_failed_count:integer
        user.auth_failures.timestamp=user_auth_failed_timestamp:time process.pid:long host.ip:ip login.status:flag
        login.tty login.type""",
    ("groups", tables.GROUPS): """
        group.name group.id:unsigned group.id_signed:long group.is_hidden:flag group.description group.uuid
        group.users:colons""",
    ("services", tables.SERVICES): """
        service.id service.name service.description service.type service.state service.sub_state service.enabled
        service.start_type service.restart service.address service.following service.object_path
        service.frequency:long service.inetd_compatibility:flag service.exit_code:integer
        service.win32_exit_code:integer service.starts.on_mount:flag service.starts.on_path_modified:commas
        service.starts.on_not_empty_directory:commas service.target.type service.target.address
        service.target.ephemeral_id process.pid:long process.executable process.args:commas process.user.name
        process.group.name process.working_directory process.root_directory file.path log.file.path
        error.log.file.path""",
    ("browser-extensions", tables.BROWSER_EXTENSIONS): """
        browser.name browser.profile.name browser.profile.path browser.profile.referenced:flag user.id package.name
        package.version package.id package.description package.vendor package.build_version package.reference
        package.type package.path package.permissions:commas package.installed:time package.enabled:flag
        package.visible:flag package.autoupdate:flag package.persistent:flag package.from_webstore:flag
        file.hash.sha256""",
}


class StateIndex(NamedTuple):
    """The definition of the index `wazuh-states-NAME-CLUSTER`.

    The rows of `table` fill its `fields`; `more` has the mapping types of all other fields.
    """

    name: str
    table: HostTable
    schema_version: str
    fields: tuple[StateField, ...]
    more: Mapping[str, str] = {}

    def build_document(self, cells: Mapping[str, Cell]) -> StateDocument:
        """Convert a host state row to an index document.

        `cells` holds the row's columns and the metadata columns whose names begin with `agent_` or `wazuh_`.
        """
        cells = {**cells, **_compute_derived_columns(cells), "wazuh_schema_version": self.schema_version}
        document: StateDocument = {}
        for name, column, kind in self.fields:
            if (cell := cells.get(column)) in (None, "", " "):
                continue
            with suppress(ValueError, OverflowError, OSError):
                if (value := _KINDS[kind][1](cell)) is not None:
                    *parents, last = name.split(".")
                    place = document
                    for parent in parents:
                        place = place.setdefault(parent, {})
                    place[last] = value
        return document

    def build_index_template(self) -> StateDocument:
        """Return a legacy index template with the lowest order, so that Wazuh's own template overrides it."""
        types = {field.name: _KINDS[field.kind][0] for field in self.fields} | dict(self.more)
        keyword = {"type": "keyword", "ignore_above": 1024}
        properties = {name: keyword if kind == "keyword" else {"type": kind} for name, kind in types.items()}
        return {
            "index_patterns": [f"wazuh-states-{self.name}-*"],
            "order": -1,
            "settings": {"auto_expand_replicas": "0-1"},
            "mappings": {"dynamic": False, "properties": properties},
        }


def _compute_derived_columns(cells: Mapping[str, Cell]) -> dict[str, Cell]:
    match cells:
        case {"ram_total": int(total), "ram_free": int(free)}:
            return {"ram_used": max(0, total - free)}
        case {"os_name": str(name), "os_version": str(version)}:
            return {"os_full": f"{name} {version}"}
    return {}


INVENTORY_INDEXES = tuple(
    StateIndex(f"inventory-{name}", table, "1.0", _parse_field_specs(f"{_AGENT} agent.host.ip:ip {text}"))
    for (name, table), text in _INVENTORY.items()
)

_FINDING_TYPES = {
    "keyword": "id category classification description enumeration reference severity score.version scanner.vendor "
    "scanner.source scanner.condition scanner.reference",
    "date": "detected_at published_at",
    "float": "score.base",
    "boolean": "under_evaluation",
}
VULNERABILITY_INDEX = StateIndex(
    "vulnerabilities",
    tables.OSINFO,
    "1.0.0",
    _parse_field_specs(f"""{_AGENT} host.os.full=os_full
        host.os.name=os_name host.os.version=os_version host.os.kernel=release
        host.os.platform=os_platform host.os.type=os_platform"""),
    {f"vulnerability.{name}": kind for kind, names in _FINDING_TYPES.items() for name in names.split()}
    | {f"package.{name}": "keyword" for name in ("name", "version", "architecture", "type")},
)
