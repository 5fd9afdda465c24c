"""The filters of lists of agents. Pure. Source: docs/protocol/http-api.md 2.2."""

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


def _filter_parameter(name: str, form: formats.ValueFormat) -> Parameter:
    return Parameter(name=name, form=form, about=f"only agents with this {name}")


FILTERS = (
    *(
        _filter_parameter(name, formats.ALPHANUMERIC)
        for name in ("os.platform", "os.version", "manager", "version")
    ),
    _filter_parameter("os.name", formats.SYMBOLS),  # for example Debian GNU/Linux
    _filter_parameter("group", formats.GROUP),
    _filter_parameter("node_name", formats.NAMES),
    *(_filter_parameter(name, formats.ALPHANUMERIC) for name in ("name", "ip", "registerIP")),
)
"""The filters of every list of agents; they match exactly."""


STATUS = Parameter(name="status", choices=STATES, is_list=True, about="only agents of these states")


OLDER_THAN = Parameter(name="older_than", form=formats.TIMEFRAME, about="last keepalive longer ago than this")


CONFIG_STATUS = Parameter(name="group_config_status", choices=(SYNCED, NOT_SYNCED))


def filtered_rows(rows: Sequence[AgentRow], values: Values, at: datetime) -> Sequence[AgentRow]:
    """The rows that pass the filters among `values`."""
    for name, test in _field_tests(values):
        rows = filter_by_field(rows, name, test, SHAPE)
    is_old = _make_older_than_test(values, at)
    return rows if is_old is None else filter_items(rows, map(is_old, rows))


def row_filter(values: Values, at: datetime) -> Callable[[AgentRow], bool] | None:
    """The same test for one agent; None without filters."""
    tests: list[Callable[[AgentRow], bool]] = [
        _make_row_test(name, test) for name, test in _field_tests(values)
    ]
    if (is_old := _make_older_than_test(values, at)) is not None:
        tests.append(is_old)
    return (lambda row: all(test(row) for test in tests)) if tests else None


def _make_row_test(name: str, test: Callable[[Any], bool]) -> Callable[[AgentRow], bool]:
    get = field_getter(name)
    return lambda row: test(get(row))


def _field_tests(values: Values) -> Iterator[tuple[str, Callable[[Any], bool]]]:
    """Each filtered field with its test."""
    states = values.get("status") or ()
    if states and "all" not in states:
        yield "status", states.__contains__
    if wanted := values.get("group_config_status"):
        yield "group_config_status", wanted.__eq__
    for parameter in FILTERS:
        if (text := values.get(parameter.name)) is not None:
            yield parameter.name, _make_equality_test(parameter.name, text)


def _make_older_than_test(values: Values, at: datetime) -> Callable[[AgentRow], bool] | None:
    older = values.get("older_than")
    if not older or not (seconds := parse_duration(older)):
        return None
    limit = at.timestamp() - seconds
    return lambda row: _last_seen(row) < limit


def _last_seen(row: AgentRow) -> float:
    if row.is_manager:
        return float("inf")
    if row.state == "never_connected":
        return row.agent.added_at
    return row.status.last_keepalive


def _make_equality_test(name: str, text: str) -> Callable[[Any], bool]:
    if name == "group":
        return lambda found: text in (found or ())
    if name == "version" and (wanted := parse_version(text)) is not None:
        return lambda found: parse_version(found or "") == wanted
    if name in ("ip", "registerIP") and ":" in text and "/" not in text and is_network(text):
        return lambda found: is_in_network(found, text)
    return lambda found: bool(found == text)
