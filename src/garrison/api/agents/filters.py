"""Query parameters that filter agent lists, and their predicates. Pure. Source: docs/protocol/http-api.md 2.2."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from typing import Any

from garrison.api.agents.items import NOT_SYNCED, SHAPE, STATES, SYNCED, AgentRow, field_getter
from garrison.api.http import formats
from garrison.api.http.listing import filter_by_field, filter_items
from garrison.api.http.parameters import Parameter, Values
from garrison.core.times import parse_duration
from garrison.query.checks import parse_version
from garrison.query.networks import is_in_network, is_network


def _define_exact_match_parameter(name: str, value_format: formats.ValueFormat) -> Parameter:
    return Parameter(name=name, form=value_format, about=f"only agents with this {name}")


FILTERS = (
    *(
        _define_exact_match_parameter(name, formats.ALPHANUMERIC)
        for name in ("os.platform", "os.version", "manager", "version")
    ),
    _define_exact_match_parameter("os.name", formats.SYMBOLS),  # for example Debian GNU/Linux
    _define_exact_match_parameter("group", formats.GROUP),
    _define_exact_match_parameter("node_name", formats.NAMES),
    *(_define_exact_match_parameter(name, formats.ALPHANUMERIC) for name in ("name", "ip", "registerIP")),
)
"""The exact-match query parameters that every agent list accepts."""


STATUS = Parameter(name="status", choices=STATES, is_list=True, about="only agents of these states")


OLDER_THAN = Parameter(name="older_than", form=formats.TIMEFRAME, about="last keepalive longer ago than this")


CONFIG_STATUS = Parameter(name="group_config_status", choices=(SYNCED, NOT_SYNCED))


def filter_agent_rows(rows: Sequence[AgentRow], values: Values, request_time: datetime) -> Sequence[AgentRow]:
    """Return the agent rows that pass the filter parameters in `values`."""
    for name, test in _iter_field_predicates(values):
        rows = filter_by_field(rows, name, test, SHAPE)
    is_old = _make_older_than_predicate(values, request_time)
    return rows if is_old is None else filter_items(rows, map(is_old, rows))


def build_row_predicate(values: Values, request_time: datetime) -> Callable[[AgentRow], bool] | None:
    """Return a predicate that tests one agent row against the filter parameters in `values`; None if no filter is set."""
    tests: list[Callable[[AgentRow], bool]] = [
        _make_agent_field_predicate(name, test) for name, test in _iter_field_predicates(values)
    ]
    if (is_old := _make_older_than_predicate(values, request_time)) is not None:
        tests.append(is_old)
    return (lambda row: all(test(row) for test in tests)) if tests else None


def _make_agent_field_predicate(
    field_name: str, value_predicate: Callable[[Any], bool]
) -> Callable[[AgentRow], bool]:
    get = field_getter(field_name)
    return lambda row: value_predicate(get(row))


def _iter_field_predicates(values: Values) -> Iterator[tuple[str, Callable[[Any], bool]]]:
    """Yield (field name, predicate) for each filter parameter set in `values`."""
    states = values.get("status") or ()
    if states and "all" not in states:
        yield "status", states.__contains__
    if config_status := values.get("group_config_status"):
        yield "group_config_status", config_status.__eq__
    for parameter in FILTERS:
        if (text := values.get(parameter.name)) is not None:
            yield parameter.name, _make_field_equality_predicate(parameter.name, text)


def _make_older_than_predicate(
    query_parameters: Values, request_time: datetime
) -> Callable[[AgentRow], bool] | None:
    older = query_parameters.get("older_than")
    if not older or not (seconds := parse_duration(older)):
        return None
    limit = request_time.timestamp() - seconds
    return lambda row: _last_seen_timestamp(row) < limit


def _last_seen_timestamp(row: AgentRow) -> float:
    if row.is_manager:
        return float("inf")
    if row.state == "never_connected":
        return row.agent.added_at
    return row.status.last_keepalive


def _make_field_equality_predicate(field_name: str, expected_value: str) -> Callable[[Any], bool]:
    if field_name == "group":
        return lambda value: expected_value in (value or ())
    if field_name == "version" and (wanted_version := parse_version(expected_value)) is not None:
        return lambda value: parse_version(value or "") == wanted_version
    if (
        field_name in ("ip", "registerIP")
        and ":" in expected_value
        and "/" not in expected_value
        and is_network(expected_value)
    ):
        return lambda value: is_in_network(value, expected_value)
    return lambda value: bool(value == expected_value)
