"""The operations under /syscollector, /syscheck, /rootcheck, /sca, /ciscat and /experimental.

Source: docs/protocol/http-api.md 2.10, 3; docs/protocol/host-states.md 4.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from garrison.api.agents.command_views import start_scan
from garrison.api.agents.routes import AGENT, AGENTS, AGENTS_OR_ALL
from garrison.api.alerts.filter import TEXT
from garrison.api.hosts.arguments import AS_OF, time_parameter
from garrison.api.hosts.stock_views import HASHES, StockList, clear_host_state, get_last_scan, list_rows
from garrison.api.http import formats
from garrison.api.http.parameters import Parameter, flag_parameter, list_parameters
from garrison.api.http.routes import Route, route
from garrison.hosts.queries import kinds
from garrison.hosts.queries.kinds import KINDS, HostField, HostKind
from garrison.hosts.schema import CHECKSUM
from garrison.query.checks import FieldKind

_INVENTORY = {
    "os": "os.name architecture os.version version release",
    "hardware": "ram.free ram.total cpu.cores cpu.mhz cpu.name board_serial",
    "packages": "vendor name architecture format version",
    "hotfixes": "hotfix",
    "processes": "pid state ppid egroup euser fgroup name nlwp pgrp priority rgroup ruser sgroup suser",
    "ports": "pid protocol local.ip local.port remote.ip tx_queue state process",
    "netaddr": "iface proto address broadcast netmask",
    "netproto": "iface type gateway dhcp",
    "netiface": "name adapter type state mtu mac tx.packets rx.packets tx.bytes rx.bytes tx.errors rx.errors "
    "tx.dropped rx.dropped",
}
"""The filters of each list."""
_SINCE_4_14 = ("users", "groups", "services", "browser_extensions")
_CHECKS = (
    "title description rationale remediation command reason file process directory registry references "
    "result condition"
)
_CHOICES = {
    ("netproto", "dhcp"): ("enabled", "disabled", "unknown", "BOOTP"),
    ("files", "type"): ("file", "registry_key", "registry_value"),
    ("files", "arch"): ("[x32]", "[x64]"),
}
_HASH = formats.form("hash", "|".join(f"[0-9a-fA-F]{{{size}}}" for size in (32, 40, 56, 64, 96, 128)), 128)
_NUMBER = formats.form("numbers", r"[0-9]+(?:\.[0-9]+)?", 32)
_TEXT = formats.form("text", TEXT.pattern.pattern, 16_384)  # a filter may be the whole remedy of a check
_POLICY = Parameter(name="policy_id", form=formats.ALPHANUMERIC, required=True)
_CHANGES_SINCE = time_parameter(
    "changes_since", "only rows that were added, changed or removed after this time"
)


def _build_filter_parameters(kind: HostKind, names: str) -> tuple[Parameter, ...]:
    parameters = []
    for name in names.split():
        is_number = name == "pid" or kind.types.get(name) is FieldKind.NUMBER
        form = _HASH if name in (*HASHES, "hash") else _NUMBER if is_number else _TEXT
        parameters.append(Parameter(name=name, form=form, choices=_CHOICES.get((kind.name, name), ())))
    return tuple(parameters)


def _build_inventory_list(name: str) -> StockList:
    kind, scan_prefix = KINDS[name], "scan_" if name == "hotfixes" else "scan."
    more = {f"{scan_prefix}id": HostField("CAST(0 AS INTEGER)", FieldKind.NUMBER)}
    if name not in ("netaddr", "netproto"):
        more[f"{scan_prefix}time"] = kinds.scan_time_field(kind.tables[0])
    if name in _SINCE_4_14:
        more["checksum"] = HostField(CHECKSUM.replace("own_", "r.own_").replace("first_", "c.first_"))
    order = "agent_id,iface,proto" if name == "netaddr" else "agent_id"
    return StockList(
        kind.with_fields(**more, agent_id=kinds.AGENT),
        _build_filter_parameters(kind, _INVENTORY.get(name, "")),
        order,
    )


def _build_list_route(path: str, listed: StockList, *more: Parameter) -> Route:
    named = [parameter for parameter in (AGENT, _POLICY) if f"{{{parameter.name}}}" in path]
    return route(
        f"GET {path}",
        listed.kind.action,
        f"{listed.kind.name} of {'an agent' if named else 'many agents'}",
        partial(list_rows, listed),
        path=named,
        query=[*list_parameters(), *listed.filters, AS_OF, _CHANGES_SINCE, *more],
        is_experimental=not named,
    )


def stock_host_routes() -> Iterator[Route]:
    """All operations of 4.x on host states."""
    for name in (*_INVENTORY, *_SINCE_4_14):
        listed = _build_inventory_list(name)
        yield _build_list_route(f"/syscollector/{{agent_id}}/{name}", listed)
        if name in _INVENTORY:
            yield _build_list_route(f"/experimental/syscollector/{name}", listed, AGENTS)
    ciscat = KINDS["ciscat"].with_fields(agent_id=kinds.AGENT)
    listed = StockList(
        ciscat, _build_filter_parameters(ciscat, "benchmark profile pass fail error notchecked unknown score")
    )
    yield _build_list_route("/ciscat/{agent_id}/results", listed)
    yield _build_list_route("/experimental/ciscat/results", listed, AGENTS)
    policies, checks, files, findings = (KINDS[name] for name in ("policies", "checks", "files", "rootcheck"))
    listed = StockList(
        policies, _build_filter_parameters(policies, "name description references"), "-policy_id", "policy_id"
    )
    yield _build_list_route("/sca/{agent_id}", listed)
    listed = StockList(checks, _build_filter_parameters(checks, _CHECKS), "id", "id")
    yield _build_list_route("/sca/{agent_id}/checks/{policy_id}", listed)
    filters = _build_filter_parameters(files, "file type arch value.name value.type md5 sha1 sha256 hash")
    listed = StockList(files, filters, "mtime", "file", needs_agent=True)
    yield _build_list_route(
        "/syscheck/{agent_id}", listed, flag_parameter("summary", about="only file, date and mtime")
    )
    listed = StockList(
        findings, _build_filter_parameters(findings, "status pci_dss cis"), "-date_last", "", needs_agent=True
    )
    yield _build_list_route("/rootcheck/{agent_id}", listed)
    yield from _build_scan_routes("syscheck", files, "+00:00")
    yield from _build_scan_routes("rootcheck", findings, "Z")


def _build_scan_routes(module: str, kind: HostKind, zone: str) -> list[Route]:
    one, run, delete = f"/{module}/{{agent_id}}", f"{module}:run", f"{module}:clear"
    times, clearing = partial(get_last_scan, kind, zone), partial(clear_host_state, kind, delete)
    return [
        route(f"PUT /{module}", run, "start a scan", partial(start_scan, run), query=[AGENTS]),
        route(f"GET {one}/last_scan", kind.action, "times of the last scan", times, path=[AGENT]),
        route(f"DELETE {one}", delete, "clear the results of an agent", clearing, path=[AGENT]),
        route(
            f"DELETE /experimental/{module}",
            delete,
            "clear the results of many agents",
            clearing,
            query=[AGENTS_OR_ALL],
            is_experimental=True,
        ),
    ]
