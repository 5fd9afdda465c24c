"""Reads the messages in which agents of 4.1 to 4.14 report the state of their hosts. Pure.

    5 synchronization   8 file integrity   9 rootcheck   d inventory   e CIS-CAT   p configuration assessment

If a protocol has no row checksums, each row gets its scan id as its checksum. Stale rows can then be identified when
the scan ends. Source: docs/protocol/host-states.md 1, 2.1, 5.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterator, Mapping

from garrison.core.errors import PeerError
from garrison.hosts import tables
from garrison.hosts.schema import SECOND
from garrison.hosts.store.reports import (
    HostReport,
    Members,
    PolicyCheck,
    RangeCheck,
    RowDeletion,
    RowReport,
    ScanMark,
    TableSweep,
    encode_row_key,
    make_row_report,
    parse_json_object,
    require_object_field,
    require_text_field,
    to_compact_json,
)
from garrison.hosts.tables import HostTable

MAX_ADDRESSES = 2048
"""Maximum number of addresses of one interface in a message from a 4.1 agent.

A message with more is refused, and the status names the agent.
"""
MAX_POLICY_ID = 256
"""Maximum length of an SCA policy id, in characters."""

COMPONENTS = {f"syscollector_{table.name}": table for table in tables.INVENTORY_TABLES} | {
    "fim_file": tables.FILES,
    "fim_registry_key": tables.REGISTRY_KEYS,
    "fim_registry_value": tables.REGISTRY_VALUES,
    "fim_registry": tables.OLD_REGISTRY,
    "syscheck": tables.FILES,
}
_EVENT_TABLES = {f"dbsync_{table.name}": table for table in tables.INVENTORY_TABLES}
_CHECKS = ("integrity_check_global", "integrity_check_left", "integrity_check_right")
_IN_WHOLE_ROWS = {tables.OSINFO: "architecture", tables.HWINFO: "cpu_cores", tables.PROCESSES: "ppid"} | {
    table: "item_id" for table in tables.INVENTORY_TABLES if len(table.identity) > 1
}
"""For each table, a field that every complete row has.

A `MODIFIED` event without this field lists only the changed columns.
"""

_NETWORK = (tables.NETWORK_IFACE, tables.NETWORK_PROTOCOL, tables.NETWORK_ADDRESS)
_OLD_LISTS = {"port": tables.PORTS, "program": tables.PACKAGES, "process": tables.PROCESSES}
_OLD_ENDS = {f"{kind}_end": (table,) for kind, table in _OLD_LISTS.items()} | {
    "hotfix_end": (tables.HOTFIXES,),
    "network_end": _NETWORK,
}
_OLD_NAMES = {"group": "groups", "multi-arch": "multiarch"}
_ROOTCHECK_MARK = re.compile(rb"(Starting|Ending) (rootcheck|syscheck) scan\.")
_STANDARD = re.compile(r"\{(PCI_DSS|CIS): ([^{}]*)\}")


def parse_host_reports(queue_id: str, text: bytes, timestamp_us: int) -> list[HostReport]:
    """Parse an agent's host state message into reports such as changed rows, deletions and integrity checks.

    `timestamp_us` is the arrival time. Raises `PeerError` if the message is invalid.
    """
    if queue_id == "9":
        return _parse_rootcheck(text, timestamp_us)
    message = parse_json_object(text)
    return _READERS[queue_id](require_text_field(message, "type"), message)


def compute_inventory_row_key(table: HostTable, json_fields: Members) -> str:
    """Return the key that an agent gives to a row of its inventory."""
    if len(table.identity) == 1:
        return require_text_field(json_fields, table.identity[0], "")
    if "item_id" in json_fields:
        return require_text_field(json_fields, "item_id")
    joined = "".join(require_text_field(json_fields, name, "") for name in table.identity)
    return hashlib.sha1(encode_row_key(joined), usedforsecurity=False).hexdigest()


def _parse_sync_message(message_type: str, message: Members) -> list[HostReport]:
    component, data = require_text_field(message, "component"), require_object_field(message, "data")
    if (table := COMPONENTS.get(component)) is None:
        raise PeerError(f"the component {component[:40]!r} is unknown")
    if message_type == "state":
        members = require_object_field(data, "attributes")
        if table in tables.FIM_TABLES:
            return [_parse_fim_row(table, data, members, is_event=False)]
        return [
            make_row_report(
                table, require_text_field(data, "index"), require_text_field(members, "checksum"), members
            )
        ]
    if message_type == "integrity_clear":
        return [TableSweep(table)]
    if message_type not in _CHECKS:
        raise PeerError(f"the type {message_type[:40]!r} is unknown")
    begin, end = (
        encode_row_key(require_text_field(data, "begin")),
        encode_row_key(require_text_field(data, "end")),
    )
    if type(number := data.get("id")) is not int or begin > end:
        raise PeerError("an integrity check has no id or no range")
    tail = encode_row_key(require_text_field(data, "tail")) if message_type == _CHECKS[1] else None
    check = RangeCheck(
        table,
        component,
        number,
        message_type == _CHECKS[0],
        begin,
        end,
        tail,
        require_text_field(data, "checksum"),
    )
    if check.is_global and table is tables.REGISTRY_KEYS:  # the agent may have been older than 4.6 before
        return [TableSweep(tables.OLD_REGISTRY), check]
    return [check]


def _parse_fim_row(table: HostTable, data: Members, attributes: Members, is_event: bool) -> RowReport:
    if table is tables.FILES:
        key = attributes["path"] = require_text_field(data, "index" if "index" in data else "path")
    else:
        attributes.update({name: data.get(name) for name in table.identity})
        key = (
            _build_legacy_registry_row_key(data, attributes)
            if table is tables.OLD_REGISTRY
            else require_text_field(data, "index")
        )
    if isinstance(attributes.get("perm"), dict):
        attributes["perm"] = to_compact_json(attributes["perm"])
    attributes["timestamp"] = data.get("timestamp")
    attributes["attributes"] = attributes.get("attributes") or None
    return make_row_report(table, key, require_text_field(attributes, "checksum", ""), attributes, is_event)


def _build_legacy_registry_row_key(data: Members, attributes: Members) -> str:
    if "arch" not in data:
        return require_text_field(data, "path")
    names = ("path", "value_name") if attributes.get("type") == "registry_value" else ("path",)
    escaped = (require_text_field(data, name, "").replace("\\", "\\\\").replace(":", "\\:") for name in names)
    return f"{require_text_field(data, 'arch')} {':'.join(escaped)}"


def _parse_file_event(message_type: str, message: Members) -> list[HostReport]:
    if message_type in ("scan_start", "scan_end"):
        return [ScanMark(tables.FILES, message_type == "scan_end")]
    data = require_object_field(message, "data")
    members = require_object_field(data, "attributes")
    entry, table = require_text_field(members, "type"), tables.FILES
    if entry in ("registry_key", "registry_value"):
        table = COMPONENTS[f"fim_{entry}" if "index" in data else "fim_registry"]
    row = _parse_fim_row(table, data, members, is_event=True)
    return [RowDeletion(table, row.key) if data.get("type") == "deleted" else row]


def _parse_inventory_event(message_type: str, message: Members) -> list[HostReport]:
    if (table := _EVENT_TABLES.get(message_type)) is None:
        return list(_parse_legacy_inventory(message_type, message))
    members, operation = require_object_field(message, "data"), require_text_field(message, "operation")
    key = compute_inventory_row_key(table, members)
    if operation == "DELETED":
        return [RowDeletion(table, encode_row_key(key))]
    if operation not in ("INSERTED", "MODIFIED"):
        raise PeerError(f"the operation {operation[:40]!r} is unknown")
    row = make_row_report(table, key, require_text_field(members, "checksum", ""), members, is_event=True)
    row.is_partial = operation == "MODIFIED" and _IN_WHOLE_ROWS.get(table, "checksum") not in members
    return [row]


def _parse_legacy_inventory(message_type: str, message: Members) -> Iterator[HostReport]:
    """Parse an inventory message of an agent before 4.2, which sends all rows in every scan."""
    scan = require_text_field(message, "ID", "")
    ended: tuple[HostTable, ...] = _OLD_ENDS.get(message_type, ())
    if message_type in _OLD_LISTS:
        yield _parse_legacy_row(_OLD_LISTS[message_type], scan, require_object_field(message, message_type))
    elif message_type == "hotfix":
        yield _parse_legacy_row(tables.HOTFIXES, scan, message)
    elif message_type == "network":
        yield from _parse_legacy_interface(scan, require_object_field(message, "iface"))
    elif message_type in ("OS", "hardware"):
        ended = (tables.OSINFO if message_type == "OS" else tables.HWINFO,)
        yield _parse_legacy_row(ended[0], scan, require_object_field(message, "inventory"))
    elif not ended:
        raise PeerError(f"the type {message_type[:40]!r} is unknown")
    for table in ended:
        yield TableSweep(table, lambda key, checksum: checksum == scan)


def _parse_legacy_row(table: HostTable, scan_id: str, fields: Members) -> RowReport:
    members = {_OLD_NAMES.get(name, name.lower()): value for name, value in fields.items()}
    if isinstance(members.get("argvs"), list):
        members["argvs"] = " ".join(_require_text_list(members, "argvs"))
    return make_row_report(table, compute_inventory_row_key(table, members), scan_id, members)


def _parse_legacy_interface(scan_id: str, interface: Members) -> Iterator[RowReport]:
    yield _parse_legacy_row(tables.NETWORK_IFACE, scan_id, interface)
    name = require_text_field(interface, "name")
    for proto, family in enumerate(("IPv4", "IPv6")):
        if family not in interface:
            continue
        settings = require_object_field(interface, family)
        yield _parse_legacy_row(
            tables.NETWORK_PROTOCOL, scan_id, settings | {"iface": name, "type": family.lower()}
        )
        lists = {
            column: _require_text_list(settings, column) for column in ("address", "netmask", "broadcast")
        }
        if len(lists["address"]) > MAX_ADDRESSES:
            raise PeerError(f"an interface has more than {MAX_ADDRESSES} addresses")
        for place in range(len(lists["address"])):
            cells = {column: values[place] for column, values in lists.items() if place < len(values)}
            yield _parse_legacy_row(tables.NETWORK_ADDRESS, scan_id, {"iface": name, "proto": proto, **cells})


def _require_text_list(json_object: Members, field_name: str) -> list[str]:
    texts = json_object.get(field_name, [])
    if not isinstance(texts, list) or not all(isinstance(element, str) for element in texts):
        raise PeerError(f"'{field_name}' is not a list of texts")
    return texts


def _parse_sca_message(message_type: str, message: Members) -> list[HostReport]:
    """Parse an SCA message into host reports. The row key of a check is `POLICY/ID`."""
    if message_type == "policies":
        policy_keys = {encode_row_key(policy_id) for policy_id in _require_text_list(message, "policies")}
        return [
            TableSweep(tables.SCA_POLICIES, lambda key, _: key in policy_keys),
            TableSweep(tables.SCA_CHECKS, lambda key, _: key.rpartition(b"/")[0] in policy_keys),
        ]
    policy, scan = (
        require_text_field(message, "policy_id"),
        require_text_field(message, "id" if message_type == "check" else "scan_id"),
    )
    if not policy.isprintable() or len(policy) > MAX_POLICY_ID:
        raise PeerError("'policy_id' is too long or not printable")
    if message_type == "check":
        check = require_object_field(message, "check")
        if type(check.get("id")) is not int:
            raise PeerError("'check.id' is not a number")
        check["rules"] = to_compact_json(_require_text_list(check, "rules"))
        check["compliance"] = (
            to_compact_json(require_object_field(check, "compliance")) if "compliance" in check else None
        )
        check.update(policy_id=policy, scan_id=scan, result=check.get("result") or tables.NOT_APPLICABLE)
        return [make_row_report(tables.SCA_CHECKS, f"{policy}/{check['id']}", scan, check)]
    if message_type == "summary":
        return [make_row_report(tables.SCA_POLICIES, policy, "", message), PolicyCheck(policy)]
    if message_type != "dump_end":
        raise PeerError(f"the type {message_type[:40]!r} is unknown")
    policy_key = encode_row_key(policy)
    sweep = TableSweep(
        tables.SCA_CHECKS, lambda key, checksum: checksum == scan or key.rpartition(b"/")[0] != policy_key
    )
    return [sweep, PolicyCheck(policy)]


def _parse_ciscat(message_type: str, message: Members) -> list[HostReport]:
    if message_type != "scan_info":
        return []
    members = require_object_field(message, "cis")
    members.update(scan_id=message.get("scan_id"), score=re.split(r"[.%]", str(members.get("score")))[0])
    return [make_row_report(tables.CISCAT, compute_inventory_row_key(tables.CISCAT, members), "", members)]


def _parse_rootcheck(text: bytes, timestamp_us: int) -> list[HostReport]:
    if mark := _ROOTCHECK_MARK.fullmatch(text):
        return [ScanMark(tables.ROOTCHECK, mark[1] == b"Ending")] if mark[2] == b"rootcheck" else []
    log = text.decode("utf-8", "surrogateescape")
    members: Members = {name.lower(): value for name, value in _STANDARD.findall(log)}
    return [
        make_row_report(
            tables.ROOTCHECK, log, "", members | {"log": log, "date_last": timestamp_us // SECOND}
        )
    ]


_READERS: Mapping[str, Callable[[str, Members], list[HostReport]]] = {
    "5": _parse_sync_message,
    "8": _parse_file_event,
    "d": _parse_inventory_event,
    "e": _parse_ciscat,
    "p": _parse_sca_message,
}
