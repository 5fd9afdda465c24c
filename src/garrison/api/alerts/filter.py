"""The parameters of an alert search and their conversion to a filter. Pure."""

from __future__ import annotations

import ipaddress
import re
from datetime import datetime
from typing import Annotated

from msgspec import Meta, Struct

from garrison.api.http import formats
from garrison.api.http.annotations import declare_parameters
from garrison.api.http.errors import build_api_error
from garrison.api.http.parameters import Parameter
from garrison.core.agent_scope import AgentScope
from garrison.core.times import parse_time
from garrison.core.windows_values import EVENT_DATA
from garrison.history.search.messages import MAX_DEPTH, MAX_FIELDS, AlertFilter, is_condition_nested_too_deep
from garrison.history.segments import Kind
from garrison.query import list_filter
from garrison.query.checks import parse_record_query
from garrison.query.syntax import FIELD, SEARCH, Condition

TEXT = formats.make_value_format("text", r"[^\x00]+", 1024)
_NAME = rf"(?:{re.escape(EVENT_DATA)}{FIELD}(?: [A-Za-z0-9_]+)+|{FIELD})"
"""Windows has names with blanks, such as `threat Name`. A search takes them without their blanks."""
FIELDS = formats.make_value_format("fields", rf"{_NAME}(?:,{_NAME}){{0,{MAX_FIELDS - 1}}}", 256)
COLUMNS = formats.make_value_format("fields", rf"{_NAME}(?:,{_NAME}){{0,31}}", 2048)
ORDER = formats.make_value_format("order", rf"-?{_NAME}", 256)
LAST_DAY = "24h"
MAX_LEVEL = 16
"""The highest rule level that Wazuh's rule language allows."""

NO_END = 9_999_999_998.0
"""The end of a period without `until`. It is not the present, because the clock of another node may be ahead."""
QUERY = Parameter(name="q", form=formats.QUERY, default="", about="a query: name=lib* AND NOT size>=1000")


class Period(Struct, frozen=True):
    """The period of a search."""

    since: Annotated[
        str, formats.TIME, Meta(description="an ISO time, now, or how long ago: 15m, 24h, 7d")
    ] = LAST_DAY
    until: Annotated[str, formats.TIME, Meta(description="the same; by default the period has no end")] = ""


class Filters(Struct, frozen=True, kw_only=True):
    """The conditions of a search."""

    level: Annotated[int, Meta(le=MAX_LEVEL, description="the lowest level")] = 0
    rule: Annotated[str, formats.NUMBERS, Meta(description="the id of a rule")] = ""
    rule_group: Annotated[str, TEXT, Meta(description="a group of rules")] = ""
    agent: Annotated[str, TEXT, Meta(description="the id or name of an agent")] = ""
    address: Annotated[str, TEXT, Meta(description="an IP address, as source or destination")] = ""
    user: Annotated[str, TEXT, Meta(description="a user name, as actor or target")] = ""
    node: Annotated[str, formats.NAMES, Meta(description="only alerts of this node")] = ""
    text: Annotated[str, TEXT, Meta(description="text in any part of the alert, in any letter case")] = ""
    q: Annotated[
        str,
        formats.QUERY,
        Meta(description="a query over any members: rule.level>=10 AND NOT data.srcip=10.0.0.0/8"),
    ] = ""


TIMES, FILTERS = declare_parameters(Period), declare_parameters(Filters)
FROM_NOW = Period("now")


def build_filter(
    filters: Filters,
    period: Period,
    scope: AgentScope | None,
    request_time: datetime,
    record_type: Kind = "alerts",
) -> AlertFilter:
    """Return the filter of a search.

    Raises an API error (HTTP 400) for invalid times, or 1407 for an invalid query.
    """
    since = parse_time_value(period.since, "since", request_time)
    until = parse_time_value(period.until, "until", request_time)
    if until < since:
        raise build_api_error(1307, f"since: it is later than 'until'; its default is {LAST_DAY} before now")
    return AlertFilter(
        since=since,
        until=until if period.until else NO_END,
        kind=record_type,
        address=parse_address(filters.address),
        user=filters.user,
        min_level=filters.level,
        rule=filters.rule,
        rule_group=filters.rule_group,
        agent=filters.agent,
        text=filters.text,
        where=parse_query(filters.q),
    ).restrict(scope)


def parse_address(text: str) -> str:
    """Validate the `address` search parameter, and return the IP address without surrounding whitespace or IPv6 zone.

    Blank text gives an empty string.

    Raises API error 1307 if the text is not a single IP address.
    """
    address = text.strip().partition("%")[0]
    try:
        if text.strip():
            ipaddress.ip_address(address)
    except ValueError as error:
        raise build_api_error(
            1307,
            "address: write one IP address, such as 192.0.2.7; for a network use the query related.ip=192.0.2.0/24",
        ) from error
    return address


def parse_time_value(text: str, parameter_name: str, request_time: datetime) -> float:
    """Parse the text of a time parameter into Unix seconds; an empty text means `request_time`.

    Raises API error 1412 if it is invalid.
    """
    try:
        return parse_time(text or "now", request_time.timestamp())
    except ValueError as error:
        raise build_api_error(1412, f"{parameter_name}: {error}") from error


def parse_query(text: str) -> Condition | None:
    """Parse the `q` parameter, which may name any alert field, into a condition tree; None if it is empty.

    Raises API error 1407 if it is nested too deeply.
    """
    with list_filter.translate_query_errors(SEARCH):
        condition = parse_record_query(text) if text else None
    if is_condition_nested_too_deep(condition, MAX_DEPTH):
        raise build_api_error(1407, f"the query has more than {MAX_DEPTH} levels of conditions")
    return condition
