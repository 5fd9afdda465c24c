"""Reads the messages in which agents of 4.1 to 4.14 report the state of their hosts. Pure.

    5 synchronization   8 file integrity   9 rootcheck   d inventory   e CIS-CAT   p configuration assessment

Rows of a protocol without checksums get their scan's id as their checksum, so that the end of the scan finds the old
ones. Source: docs/protocol/host-states.md 1, 2.1, 5.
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
    require_object,
    require_text,
    to_compact_json,
)
from garrison.hosts.tables import HostTable

MAX_ADDRESSES = 2048
"""Addresses of one interface in a message of 4.1. A message with more is refused, and the status names the agent."""
MAX_POLICY_ID = 256
"""Characters of a policy's id."""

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
"""A `MODIFIED` without this member is taken as a list of the changed columns."""

_NETWORK = (tables.NETWORK_IFACE, tables.NETWORK_PROTOCOL, tables.NETWORK_ADDRESS)
_OLD_LISTS = {"port": tables.PORTS, "program": tables.PACKAGES, "process": tables.PROCESSES}
_OLD_ENDS = {f"{kind}_end": (table,) for kind, table in _OLD_LISTS.items()} | {
    "hotfix_end": (tables.HOTFIXES,),
    "network_end": _NETWORK,
}
_OLD_NAMES = {"group": "groups", "multi-arch": "multiarch"}
_ROOTCHECK_MARK = re.compile(rb"(Starting|Ending) (rootcheck|syscheck) scan\.")
_STANDARD = re.compile(r"\{(PCI_DSS|CIS): ([^{}]*)\}")


def read_reports(queue: str, text: bytes, moment: int) -> list[HostReport]:
    """Return the facts in a message that arrived at `moment`; `PeerError` says why it cannot be read."""
    if queue == "9":
        return _parse_rootcheck(text, moment)
    message = parse_json_object(text)
    return _READERS[queue](require_text(message, "type"), message)


def inventory_key(table: HostTable, members: Members) -> str:
    """Return the key that an agent gives to a row of its inventory."""
    if len(table.identity) == 1:
        return require_text(members, table.identity[0], "")
    if "item_id" in members:
        return require_text(members, "item_id")
    joined = "".join(require_text(members, name, "") for name in table.identity)
    return hashlib.sha1(encode_row_key(joined), usedforsecurity=False).hexdigest()


def _parse_sync_message(kind: str, message: Members) -> list[HostReport]:
    component, data = require_text(message, "component"), require_object(message, "data")
    if (table := COMPONENTS.get(component)) is None:
        raise PeerError(f"the component {component[:40]!r} is unknown")
    if kind == "state":
        members = require_object(data, "attributes")
        if table in tables.FIM_TABLES:
            return [_parse_fim_row(table, data, members, is_event=False)]
        return [
            make_row_report(table, require_text(data, "index"), require_text(members, "checksum"), members)
        ]
    if kind == "integrity_clear":
        return [TableSweep(table)]
    if kind not in _CHECKS:
        raise PeerError(f"the type {kind[:40]!r} is unknown")
    begin, end = encode_row_key(require_text(data, "begin")), encode_row_key(require_text(data, "end"))
    if type(number := data.get("id")) is not int or begin > end:
        raise PeerError("an integrity check has no id or no range")
    tail = encode_row_key(require_text(data, "tail")) if kind == _CHECKS[1] else None
    check = RangeCheck(
        table, component, number, kind == _CHECKS[0], begin, end, tail, require_text(data, "checksum")
    )
    if check.is_global and table is tables.REGISTRY_KEYS:  # the agent may have been older than 4.6 before
        return [TableSweep(tables.OLD_REGISTRY), check]
    return [check]


def _parse_fim_row(table: HostTable, data: Members, members: Members, is_event: bool) -> RowReport:
    if table is tables.FILES:
        key = members["path"] = require_text(data, "index" if "index" in data else "path")
    else:
        members.update({name: data.get(name) for name in table.identity})
        key = (
            _old_registry_key(data, members) if table is tables.OLD_REGISTRY else require_text(data, "index")
        )
    if isinstance(members.get("perm"), dict):
        members["perm"] = to_compact_json(members["perm"])
    members["timestamp"] = data.get("timestamp")
    members["attributes"] = members.get("attributes") or None
    return make_row_report(table, key, require_text(members, "checksum", ""), members, is_event)


def _old_registry_key(data: Members, members: Members) -> str:
    if "arch" not in data:
        return require_text(data, "path")
    names = ("path", "value_name") if members.get("type") == "registry_value" else ("path",)
    escaped = (require_text(data, name, "").replace("\\", "\\\\").replace(":", "\\:") for name in names)
    return f"{require_text(data, 'arch')} {':'.join(escaped)}"


def _parse_file_event(kind: str, message: Members) -> list[HostReport]:
    if kind in ("scan_start", "scan_end"):
        return [ScanMark(tables.FILES, kind == "scan_end")]
    data = require_object(message, "data")
    members = require_object(data, "attributes")
    entry, table = require_text(members, "type"), tables.FILES
    if entry in ("registry_key", "registry_value"):
        table = COMPONENTS[f"fim_{entry}" if "index" in data else "fim_registry"]
    row = _parse_fim_row(table, data, members, is_event=True)
    return [RowDeletion(table, row.key) if data.get("type") == "deleted" else row]


def _parse_inventory_event(kind: str, message: Members) -> list[HostReport]:
    if (table := _EVENT_TABLES.get(kind)) is None:
        return list(_parse_legacy_inventory(kind, message))
    members, operation = require_object(message, "data"), require_text(message, "operation")
    key = inventory_key(table, members)
    if operation == "DELETED":
        return [RowDeletion(table, encode_row_key(key))]
    if operation not in ("INSERTED", "MODIFIED"):
        raise PeerError(f"the operation {operation[:40]!r} is unknown")
    row = make_row_report(table, key, require_text(members, "checksum", ""), members, is_event=True)
    row.is_partial = operation == "MODIFIED" and _IN_WHOLE_ROWS.get(table, "checksum") not in members
    return [row]


def _parse_legacy_inventory(kind: str, message: Members) -> Iterator[HostReport]:
    """An agent before 4.2 sends all rows in every scan."""
    scan = require_text(message, "ID", "")
    ended: tuple[HostTable, ...] = _OLD_ENDS.get(kind, ())
    if kind in _OLD_LISTS:
        yield _parse_legacy_row(_OLD_LISTS[kind], scan, require_object(message, kind))
    elif kind == "hotfix":
        yield _parse_legacy_row(tables.HOTFIXES, scan, message)
    elif kind == "network":
        yield from _parse_legacy_interface(scan, require_object(message, "iface"))
    elif kind in ("OS", "hardware"):
        ended = (tables.OSINFO if kind == "OS" else tables.HWINFO,)
        yield _parse_legacy_row(ended[0], scan, require_object(message, "inventory"))
    elif not ended:
        raise PeerError(f"the type {kind[:40]!r} is unknown")
    for table in ended:
        yield TableSweep(table, lambda key, checksum: checksum == scan)


def _parse_legacy_row(table: HostTable, scan: str, given: Members) -> RowReport:
    members = {_OLD_NAMES.get(name, name.lower()): value for name, value in given.items()}
    if isinstance(members.get("argvs"), list):
        members["argvs"] = " ".join(_require_text_list(members, "argvs"))
    return make_row_report(table, inventory_key(table, members), scan, members)


def _parse_legacy_interface(scan: str, interface: Members) -> Iterator[RowReport]:
    yield _parse_legacy_row(tables.NETWORK_IFACE, scan, interface)
    name = require_text(interface, "name")
    for proto, family in enumerate(("IPv4", "IPv6")):
        if family not in interface:
            continue
        settings = require_object(interface, family)
        yield _parse_legacy_row(
            tables.NETWORK_PROTOCOL, scan, settings | {"iface": name, "type": family.lower()}
        )
        lists = {
            column: _require_text_list(settings, column) for column in ("address", "netmask", "broadcast")
        }
        if len(lists["address"]) > MAX_ADDRESSES:
            raise PeerError(f"an interface has more than {MAX_ADDRESSES} addresses")
        for place in range(len(lists["address"])):
            cells = {column: values[place] for column, values in lists.items() if place < len(values)}
            yield _parse_legacy_row(tables.NETWORK_ADDRESS, scan, {"iface": name, "proto": proto, **cells})


def _require_text_list(members: Members, name: str) -> list[str]:
    texts = members.get(name, [])
    if not isinstance(texts, list) or not all(isinstance(element, str) for element in texts):
        raise PeerError(f"'{name}' is not a list of texts")
    return texts


def _parse_assessment(kind: str, message: Members) -> list[HostReport]:
    """The key of a check is `POLICY/ID`."""
    if kind == "policies":
        kept = {encode_row_key(policy_id) for policy_id in _require_text_list(message, "policies")}
        return [
            TableSweep(tables.SCA_POLICIES, lambda key, _: key in kept),
            TableSweep(tables.SCA_CHECKS, lambda key, _: key.rpartition(b"/")[0] in kept),
        ]
    policy, scan = (
        require_text(message, "policy_id"),
        require_text(message, "id" if kind == "check" else "scan_id"),
    )
    if not policy.isprintable() or len(policy) > MAX_POLICY_ID:
        raise PeerError("'policy_id' is too long or not printable")
    if kind == "check":
        check = require_object(message, "check")
        if type(check.get("id")) is not int:
            raise PeerError("'check.id' is not a number")
        check["rules"] = to_compact_json(_require_text_list(check, "rules"))
        check["compliance"] = (
            to_compact_json(require_object(check, "compliance")) if "compliance" in check else None
        )
        check.update(policy_id=policy, scan_id=scan, result=check.get("result") or tables.NOT_APPLICABLE)
        return [make_row_report(tables.SCA_CHECKS, f"{policy}/{check['id']}", scan, check)]
    if kind == "summary":
        return [make_row_report(tables.SCA_POLICIES, policy, "", message), PolicyCheck(policy)]
    if kind != "dump_end":
        raise PeerError(f"the type {kind[:40]!r} is unknown")
    own = encode_row_key(policy)
    sweep = TableSweep(tables.SCA_CHECKS, lambda key, of: of == scan or key.rpartition(b"/")[0] != own)
    return [sweep, PolicyCheck(policy)]


def _parse_ciscat(kind: str, message: Members) -> list[HostReport]:
    if kind != "scan_info":
        return []
    members = require_object(message, "cis")
    members.update(scan_id=message.get("scan_id"), score=re.split(r"[.%]", str(members.get("score")))[0])
    return [make_row_report(tables.CISCAT, inventory_key(tables.CISCAT, members), "", members)]


def _parse_rootcheck(text: bytes, moment: int) -> list[HostReport]:
    if mark := _ROOTCHECK_MARK.fullmatch(text):
        return [ScanMark(tables.ROOTCHECK, mark[1] == b"Ending")] if mark[2] == b"rootcheck" else []
    log = text.decode("utf-8", "surrogateescape")
    members: Members = {name.lower(): value for name, value in _STANDARD.findall(log)}
    return [make_row_report(tables.ROOTCHECK, log, "", members | {"log": log, "date_last": moment // SECOND})]


_READERS: Mapping[str, Callable[[str, Members], list[HostReport]]] = {
    "5": _parse_sync_message,
    "8": _parse_file_event,
    "d": _parse_inventory_event,
    "e": _parse_ciscat,
    "p": _parse_assessment,
}
