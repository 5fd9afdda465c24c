"""Reads the changes of a host, and the differences between two moments or two hosts.

The rows of a first scan are no changes: they count as present from the start. Ports count while they listen.
"""

from __future__ import annotations

from collections.abc import Sequence

from garrison.api.hosts.past import HostState
from garrison.api.http import formats
from garrison.api.http.errors import failure
from garrison.core.rpc import Document
from garrison.hosts.queries.changes import RowVersion, build_timeline, diff_rows
from garrison.hosts.queries.kinds import SINCE, HostKind, is_shared
from garrison.hosts.queries.rows import (
    RowSpan,
    SelectedRows,
    build_item,
    item_sql,
    require_retained,
    valid_at,
)
from garrison.hosts.queries.selection import RowSelection
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import SECOND

MAX_COMPARED_ROWS = 20_000
"""Rows of one kind on each side."""


def _select_rows(hosts: HostReader, kind: HostKind, agent: int, as_of: int | None) -> SelectedRows:
    selection = RowSelection(kind.with_fields(since=SINCE), [agent], as_of)
    if kind.name == "ports":
        selection.require_listening()
    return SelectedRows(hosts, selection)


def _fetch_versions(rows: SelectedRows, span: RowSpan, newest: str = "r.since") -> list[RowVersion]:
    fields = rows.kind.fields
    item = f"json_array(r.key, r.since, r.until, {item_sql(fields)}) AS item, {newest} AS moment"
    records = rows.fetch(f"{rows.select(item, span)} ORDER BY moment DESC LIMIT {MAX_COMPARED_ROWS}")
    return [
        RowVersion(key, since, until, build_item(fields, values)) for key, since, until, values in records
    ]


def _fetch_all_versions(rows: SelectedRows, span: RowSpan) -> list[RowVersion]:
    if len(versions := _fetch_versions(rows, span)) == MAX_COMPARED_ROWS:
        raise failure(
            1405,
            f"at least {MAX_COMPARED_ROWS} {rows.kind.name} differ; choose other kinds or a shorter time",
        )
    return versions


def _began_after_sql(after: int) -> str:
    return f"r.since > {after:d} AND r.since <= :at AND NOT r.is_initial"


def _ended_after_sql(after: int) -> str:
    return f"r.until > {after:d} AND r.until <= :at"


def host_changes(
    hosts: HostReader, kinds: Sequence[HostKind], agent: int, after: int, until: int | None
) -> tuple[list[Document], bool]:
    """Return the changes in a time span, newest first, and False when older ones are missing. Error 1412."""
    timed_changes, start = list[tuple[int, Document]](), max(after, hosts.kept_since)
    for kind in kinds:
        rows = _select_rows(hosts, kind, agent, until)
        ended = _fetch_versions(rows, RowSpan("", _ended_after_sql(start)), "r.until")
        began = _fetch_versions(
            rows, RowSpan(_began_after_sql(start), f"{_began_after_sql(start)} AND r.until > {start:d}")
        )
        last = slice(MAX_COMPARED_ROWS - 1, None)
        start = max([start, *(row.until for row in ended[last]), *(row.since for row in began[last])])
        timed_changes += build_timeline(kind, ended, began)
    timed_changes.sort(key=lambda each: each[0], reverse=True)
    changes = [
        {"time": formats.format_timestamp(moment // SECOND)} | change
        for moment, change in timed_changes
        if moment > start
    ]
    return changes, start == after


def time_differences(
    hosts: HostReader, kind: HostKind, agent: int, after: int, until: int | None
) -> list[Document]:
    """Return the differences of a host between two moments. Errors 1405, 1412."""
    require_retained(hosts, after)
    rows = _select_rows(hosts, kind, agent, until)
    ended = RowSpan("", f"{_ended_after_sql(after)} AND (r.since <= {after:d} OR r.is_initial)")
    began = RowSpan(_began_after_sql(after), f"{_began_after_sql(after)} AND r.until > :at")
    return diff_rows(
        kind, _fetch_all_versions(rows, ended), _fetch_all_versions(rows, began), is_one_host=True
    )


def _fetch_differing_rows(rows: SelectedRows, peer: HostState) -> list[RowVersion]:
    """Return the rows, without those whose content the peer has too if that makes them equal."""
    span = rows.span
    if all(is_shared(rows.kind.fields[name].sql) for name in rows.kind.identity):
        common = " UNION ALL ".join(
            f"SELECT content FROM {{table}}_{side} o WHERE agent = {peer.agent:d} AND {times.replace('r.', 'o.')}"
            for side, times in valid_at(peer.as_of).sides()
        )
        span = span.where(f"r.content NOT IN ({common})")
    return _fetch_all_versions(rows, span)


def host_differences(hosts: HostReader, kind: HostKind, one: HostState, other: HostState) -> list[Document]:
    """Return the differences from one host to another. Errors 1405, 1412."""
    sides = (
        _fetch_differing_rows(_select_rows(hosts, kind, *own), peer)
        for own, peer in ((one, other), (other, one))
    )
    return diff_rows(kind, *sides, is_one_host=False)


def _first_scan_time(hosts: HostReader, kind: HostKind, agent: int) -> int | None:
    """Return the moment of the last row of an agent's first scan; None without such rows."""
    rows = _select_rows(hosts, kind, agent, None)
    moment = rows.one(
        f"SELECT max(since) FROM ({rows.select('r.since', RowSpan('r.is_initial', 'r.is_initial'))})"
    )
    return None if moment is None else int(moment)


def enrollment_differences(
    hosts: HostReader, kind: HostKind, before: HostState, after: HostState
) -> list[Document]:
    """Return the differences between two ids of one host. Each state has at least its first scan. Errors 1405, 1412."""
    one, other = (
        state
        if state.as_of is None
        else HostState(state.agent, max(state.as_of, _first_scan_time(hosts, kind, state.agent) or 0))
        for state in (before, after)
    )
    return host_differences(hosts, kind, one, other)


def enrollment_changes(
    hosts: HostReader, kinds: Sequence[HostKind], before: HostState, agent: int, after: int, until: int | None
) -> list[Document]:
    """Return the changes that the first scan of a host's new id `agent` shows, if it lies in the time span."""
    changes = list[Document]()
    for kind in kinds:
        moment = _first_scan_time(hosts, kind, agent)
        is_known = any(hosts.first_report(table, before.agent) is not None for table in kind.tables)
        if is_known and moment and after < moment <= (moment if until is None else until):
            time = {"time": formats.format_timestamp(moment // SECOND)}
            changes += [
                time | difference
                for difference in host_differences(hosts, kind, before, HostState(agent, moment))
            ]
    return sorted(changes, key=lambda change: change["time"], reverse=True)
