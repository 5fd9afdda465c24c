"""Pages of host states: rows, their changes since a moment, and values by their number of hosts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from garrison.api.http.errors import failure
from garrison.api.http.listing import MAX_OFFSET, ListOptions, ListPage, check_select, parse_sort_fields
from garrison.hosts.queries.kinds import HostField, HostKind, is_shared, time_field
from garrison.hosts.queries.rows import RowSpan, SelectedRows, build_item, item_sql
from garrison.hosts.tables import FILES, FIM_TABLES

MAX_COUNTED_ROWS = 300_000
"""Rows that are read to count the hosts of values."""

MIN_EXACT_HOSTS = 20
"""Counts below this are always exact."""

MAX_EXAMPLES = 3
"""Hosts that are named for a value."""

_AGENTS_KEY = "(SELECT text FROM row_keys WHERE id = r.key)"
"""The last sort key. It is equal on all nodes, so a client may fetch each page from another one."""


def _build_limit_clause(options: ListOptions) -> str:
    if options.offset >= MAX_OFFSET:
        raise failure(2003, "the offset is out of range")
    return f"LIMIT {options.limit:d} OFFSET {options.offset:d}"


def select_fields(kind: HostKind, select: Sequence[str], kept: Sequence[str] = ()) -> dict[str, HostField]:
    """Return the fields that `select` or `kept` name, or all without `select`. Error 1724."""
    check_select(select, kind.types)
    wanted = {*select, *kept}
    return {
        name: field
        for name, field in kind.fields.items()
        if not select or {name, name.partition(".")[0]} & wanted
    }


def fetch_row_page(
    rows: SelectedRows, options: ListOptions, order: str, kept: Sequence[str] = ()
) -> ListPage:
    """Return a page of items. `order` is the default sort; `select` keeps the fields `kept`. Errors 1403, 1724, 2003."""
    kind, sort = rows.kind, options.sort or order
    fields = select_fields(kind, options.select, kept)
    names = dict.fromkeys(parse_sort_fields(sort, kind.types, order))
    keys = "".join(f", {_build_sort_expression(kind, name)} AS o{place}" for place, name in enumerate(names))
    terms = [f"o{place} {'DESC' * sort.startswith('-')}" for place in range(len(names))]
    if options.distinct and options.select:
        statement = f"SELECT * FROM ({_build_join_statement(rows, fields, keys)}) GROUP BY item"
        total, ties = rows.one(f"SELECT count(*) FROM ({statement})"), "item"
    else:
        total, span, end = rows.count(), rows.span, options.offset + options.limit
        ties = "place" if "agent_id" in names else "host, place"
        if sort == "agent_id" and total > end:  # an index finds the page's last agent without reading rows
            last = rows.one(f"{rows.select('r.agent AS host')} ORDER BY host LIMIT 1 OFFSET {end:d}")
            span = span.where(f"r.agent <= {last:d}")
        statement = rows.select(
            f"{item_sql(fields)} AS item, r.agent AS host, {_AGENTS_KEY} AS place {keys}", span
        )
    page_rows = rows.fetch(f"{statement} ORDER BY {', '.join(terms)}, {ties} {_build_limit_clause(options)}")
    return ListPage([build_item(fields, row) for row in page_rows], total)


def _build_sort_expression(kind: HostKind, name: str) -> str:
    field = kind.fields[name]
    if field.within:
        return f"(SELECT min({field.sql}) FROM json_each({field.within}) e)"
    return field.sql if name in ("file", "agent_id") else f"{field.sql} COLLATE NOCASE"


def _build_join_statement(rows: SelectedRows, fields: Mapping[str, HostField], more: str) -> str:
    """Return a statement for the rows, once for each element of their lists.

    As in 4.x, only the lists of assessments keep the rows in which a field has no value.
    """
    lists = {field.within: f"e{place}" for place, field in enumerate(fields.values()) if field.within}
    flat = {
        name: HostField(field.sql.replace("e.", f"{lists[field.within]}.")) if field.within else field
        for name, field in fields.items()
    }
    known = " AND ".join(f"{field.sql} != ''" for field in flat.values())
    span = rows.span if rows.kind.name in ("policies", "checks") else rows.span.where(known)
    joined = " ".join(f"LEFT JOIN json_each({text}) {alias}" for text, alias in lists.items())
    return rows.select(f"{item_sql(flat)} AS item {more}", span, joined)


def _build_exists_condition(side: str, times: str) -> str:
    return f"EXISTS (SELECT 1 FROM {{table}}_{side} o WHERE o.agent = r.agent AND o.key = r.key AND {times})"


def add_change_fields(kind: HostKind, since: int) -> HostKind:
    """Return the list with the fields `change` and `change_time`, for rows of `build_changed_span`."""
    existed = f"r.changes > 1 AND {_build_exists_condition('past', f'o.until > {since:d} AND o.since <= {since:d}')}"
    is_removed = f"r.since <= {since:d}"
    return kind.with_fields(
        change=HostField(
            f"CASE WHEN {is_removed} THEN 'removed' WHEN {existed} THEN 'changed' ELSE 'added' END"
        ),
        change_time=time_field(f"iif({is_removed}, r.until, r.since)"),
    )


def build_changed_span(since: int) -> RowSpan:
    """Return the span of the rows at `:at` that began after `since`, and of the rows at `since` whose key is gone."""
    began = f"r.since > {since:d} AND r.since <= :at"
    remains = (
        f"{_build_exists_condition('now', 'o.since <= :at')} OR "
        f"{_build_exists_condition('past', 'o.until > :at AND o.since <= :at')}"
    )
    removed = f"r.since <= {since:d} AND r.until <= :at AND NOT ({remains})"
    return RowSpan(began, f"r.until > {since:d} AND ({began} AND r.until > :at OR {removed})")


def fetch_value_page(
    rows: SelectedRows, by: Sequence[str], options: ListOptions, *, is_rare_first: bool
) -> ListPage:
    """Return a page of `{values, hosts, is_exact, agents}` for each combination of the fields. Errors 1724, 2003.

    `agents` has the numbers of a few of the hosts. Without `is_exact`, `hosts` is an upper bound.
    """
    fields = select_fields(rows.kind, by)
    value = item_sql(fields)
    is_large = is_shared(value) and min(rows.held(), rows.count_unfiltered()) > MAX_COUNTED_ROWS
    if is_large and rows.kind.tables != FIM_TABLES:
        counted = _build_capped_count_statement(rows, value)
    elif is_large and rows.is_held:  # no index leads from the content of a file to its hosts
        exact = f"bound = 1 OR {'file' in fields:d} AND is_file"
        counted = (
            f"SELECT value, bound AS hosts, {exact} AS is_exact, '' AS agents FROM "
            f"({_build_values_statement(rows, value)})"
        )
    else:
        holders = rows.select(f"{value} AS value, r.agent")
        counted = (
            "SELECT value, count(DISTINCT agent) AS hosts, 1 AS is_exact, group_concat(DISTINCT agent) AS agents "
            f"FROM ({holders}) GROUP BY value"
        )
    item = (
        f"json_array(json(value), hosts, is_exact, substr(agents, 1, {11 * MAX_EXAMPLES}), count(*) OVER ())"
    )
    order = f"hosts {'ASC' if is_rare_first else 'DESC'}, value"
    page_rows = rows.fetch(
        f"SELECT {item} AS item FROM ({counted}) ORDER BY {order} {_build_limit_clause(options)}"
    )
    items = [
        {
            "values": build_item(fields, values),
            "hosts": hosts,
            "is_exact": bool(is_exact),
            "agents": sorted(int(agent) for agent in agents.split(",")[:MAX_EXAMPLES] if agent),
        }
        for values, hosts, is_exact, agents, _ in page_rows
    ]
    return ListPage(items, page_rows[0][-1] if page_rows else rows.one(f"SELECT count(*) FROM ({counted})"))


def _build_values_statement(rows: SelectedRows, value: str) -> str:
    """Return a statement for each value with the `ids` of its contents, and an upper `bound` of its hosts."""
    where = f"{rows.shared} AND held > 0" if rows.selection.as_of is None else rows.shared
    contents = " UNION ALL ".join(
        f"SELECT {value} AS value, content, held, {table is FILES:d} AS is_file FROM {table.name}_content c WHERE {where}"
        for table in rows.kind.tables
    )
    hosts = rows.count_reporting()
    bound = f"min(sum(held), {hosts})" if rows.is_held else hosts
    return (
        f"SELECT value, json_group_array(content) AS ids, {bound} AS bound, min(is_file) AS is_file "
        f"FROM ({contents}) GROUP BY value"
    )


def _build_capped_count_statement(rows: SelectedRows, value: str) -> str:
    """Return a statement that stops counting the hosts of a common value, and takes their upper bound instead."""
    values, name = _build_values_statement(rows, value), rows.kind.tables[0].name
    # The index has only the agent. A test of times or own columns reads the row too, which takes six times as long.
    budget = MAX_COUNTED_ROWS if rows.selection.as_of is None and rows.own == "1" else MAX_COUNTED_ROWS // 6
    most = max(MIN_EXACT_HOSTS, budget // rows.one(f"SELECT count(*) FROM ({values})"))
    holders = " UNION ALL ".join(
        f"SELECT r.agent FROM json_each(ids) i CROSS JOIN {name}_content c ON c.content = i.value "
        f"CROSS JOIN {name}_{side} r ON r.content = c.content WHERE {times} AND +{rows.of_agents} AND {rows.own}"
        for side, times in rows.span.sides()
    )
    agents = f"SELECT group_concat(agent) FROM (SELECT DISTINCT agent FROM ({holders}) LIMIT {most})"
    host_count_sql = "json_array_length('[' || agents || ']')"
    return (
        f"WITH sampled AS MATERIALIZED (SELECT value, bound, ({agents}) AS agents FROM ({values})) "
        f"SELECT value, iif({host_count_sql} < {most}, {host_count_sql}, bound) AS hosts, "
        f"{host_count_sql} < {most} AS is_exact, agents "
        "FROM sampled WHERE agents IS NOT NULL"
    )
