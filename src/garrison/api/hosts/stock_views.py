"""The operations of 4.x on host states. Source: docs/protocol/http-api.md 2.10; docs/protocol/host-states.md 4."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import lru_cache

import msgspec

from garrison.api.agents.views import Answer, required_row, select_rows
from garrison.api.hosts.arguments import build_selection, parse_start_parameter, readable_agents
from garrison.api.hosts.pages import add_change_fields, build_changed_span, fetch_row_page
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import check_select
from garrison.api.http.parameters import Parameter, parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.core.rpc import Document
from garrison.hosts.queries.kinds import HostKind
from garrison.hosts.queries.rows import SelectedRows, require_retained
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import agent_number, format_agent_id, from_timestamp_us
from garrison.query.checks import parse_version
from garrison.query.syntax import DATABASE_LIST, Clause, Condition, OrCondition

HASHES = ("md5", "sha1", "sha256")
FIRST_WITH_SYNCHRONIZATION = (3, 12)
_SUMMARY = ("file", "date", "mtime")
_ALWAYS_NESTED = {"scan", "os", "ram", "cpu", "local", "remote", "tx", "rx", "value"}
_WindowsRights = dict[str, dict[str, str | list[str]]]
_NOT_ON_WINDOWS = ("sysname", "release", "os.codename", "os.platform")


@dataclass(frozen=True, slots=True)
class StockList:
    """One list of 4.x. `order` is its default sort, and `select` keeps the field `kept`."""

    kind: HostKind
    filters: tuple[Parameter, ...]
    order: str = "agent_id"
    kept: str = "agent_id"
    needs_agent: bool = False
    """True when an unknown agent is an error, and not a failed item."""


async def list_rows(listed: StockList, call: Call, api: Api) -> Answer:
    """List the rows of one agent or of many."""
    if listed.needs_agent:
        required_row(call, api, listed.kind.action, call["agent_id"])
    return await api.hosts.read(
        lambda hosts: _list_rows(listed, call, api, hosts), is_fleet="agents_list" in call.values
    )


def _list_rows(listed: StockList, call: Call, api: Api, hosts: HostReader) -> Answer:
    kind, failures, options = listed.kind, Failures(), parse_list_options(call.values)
    if (since := parse_start_parameter(call, "changes_since", "as_of")) is not None:
        require_retained(hosts, since)
        kind = add_change_fields(kind, since)
    selection = build_selection(call, kind, readable_agents(call, api, kind.action, failures), DATABASE_LIST)
    for name in (*(parameter.name for parameter in listed.filters), "policy_id"):
        if (value := call.values.get(name)) is not None and (
            condition := _build_filter_condition(name, str(value))
        ):
            selection.require(condition, call.at)
    rows = SelectedRows(hosts, selection)
    if since is not None:
        rows.span = build_changed_span(since)
    if call.values.get("summary"):
        check_select(options.select, {name: kind.types[name] for name in _SUMMARY})
        options = replace(options, select=options.select or _SUMMARY)
    is_kept = not options.distinct or listed.kept in call.values
    page = fetch_row_page(
        rows, options, listed.order, [listed.kept, "change", "change_time"] if is_kept else []
    )
    items = page.items if kind.name == "checks" else [_to_stock_item(item) for item in page.items]
    return envelope.list_result(items, failures, result_texts("items", "were returned"), page.total)


def _build_filter_condition(name: str, value: str) -> Condition | None:
    if name == "status" and value not in ("all", "outstanding", "solved"):
        raise failure(1603, f"'{value[:60]}' is not one of all, outstanding, solved")
    if name in ("status", "result") and value == "all":
        return None
    names = HASHES if name == "hash" else (name,)
    return OrCondition(parts=tuple(Clause(field=field_name, op="=", value=value) for field_name in names))


def _to_stock_item(item: Document) -> Document:
    """Return an item in the form of 4.x, where most dotted names nest only when two of them share a prefix."""
    if "agent_id" in item:
        item["agent_id"] = format_agent_id(item["agent_id"])
    if item.get("perm", "").startswith("{"):
        with suppress(msgspec.DecodeError):  # any other text stays a text
            item["perm"] = msgspec.json.decode(item["perm"], type=_WindowsRights)
    if "Windows" in item.get("os.name", ""):
        item = {name: value for name, value in item.items() if name not in _NOT_ON_WINDOWS}
    nested: Document = {}
    for (outer, inner), value in zip(_split_nested_names(tuple(item)), item.values(), strict=True):
        (nested.setdefault(outer, {}) if outer else nested)[inner] = value
    return nested


@lru_cache(maxsize=256)
def _split_nested_names(names: tuple[str, ...]) -> list[tuple[str, str]]:
    parts = [name.rpartition(".")[::2] for name in names]
    members = Counter(outer for outer, _ in parts)
    return [
        (outer, inner) if outer in _ALWAYS_NESTED or members[outer] > 1 else ("", name)
        for name, (outer, inner) in zip(names, parts, strict=True)
    ]


async def get_last_scan(kind: HostKind, zone: str, call: Call, api: Api) -> Answer:
    """Return the start and the end of the last scan; the end is null while a scan runs. Error 1701."""
    agent = agent_number(required_row(call, api, kind.action, call["agent_id"]).agent.id)
    facts = await api.hosts.read(lambda hosts: hosts.facts(kind.tables[0], agent))
    moments = {
        "start": facts.scan_start,
        "end": facts.scan_end if 0 < facts.scan_start <= facts.scan_end else 0,
    }
    item = {
        name: f"{from_timestamp_us(at):%Y-%m-%dT%H:%M:%S}{zone}" if at else None
        for name, at in moments.items()
    }
    return envelope.list_result([item], None, result_texts("scans", "were returned"))


async def clear_host_state(kind: HostKind, action: str, call: Call, api: Api) -> Answer:
    """End the present rows of agents; their history stays. Codes 1701, and for files 1015 and 1760."""
    given = [call["agent_id"]] if "agent_id" in call.values else call["agents_list"]
    is_for_all, failures, cleared = "all" in given, Failures(), []
    for row in await api.thread_pool(
        lambda: list(select_rows(call, api, action, () if is_for_all else given, failures))
    ):
        version = parse_version(row.status.version or "")
        if kind.name != "files" or (version is not None and version < FIRST_WITH_SYNCHRONIZATION):
            cleared.append(row.agent.id)
        elif not is_for_all:  # the agent would send its files again at the next integrity check
            failures.add(row.agent.id, 1015 if version is None else 1760)
    if cleared:
        await api.hosts.clear([agent_number(agent_id) for agent_id in cleared], kind.tables)
    return envelope.list_result(cleared, failures, result_texts("agents", "were cleared"))
