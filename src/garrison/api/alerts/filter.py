"""The parameters of an alert search and their conversion to a filter. Pure."""

from __future__ import annotations

import ipaddress
from dataclasses import replace
from datetime import datetime

from garrison.api.http import formats
from garrison.api.http.errors import build_api_error
from garrison.api.http.parameters import Parameter, Values
from garrison.core.agent_scope import AgentScope
from garrison.core.times import parse_time
from garrison.history.search.messages import MAX_DEPTH, MAX_FIELDS, AlertFilter, is_condition_nested_too_deep
from garrison.history.segments import Kind
from garrison.query import list_filter
from garrison.query.checks import parse_record_query
from garrison.query.syntax import FIELD, SEARCH, Condition

TEXT = formats.make_value_format("text", r"[^\x00]+", 1024)
FIELDS = formats.make_value_format("fields", rf"{FIELD}(?:,{FIELD}){{0,{MAX_FIELDS - 1}}}", 256)
COLUMNS = formats.make_value_format("fields", rf"{FIELD}(?:,{FIELD}){{0,31}}", 2048)
ORDER = formats.make_value_format("order", rf"-?{FIELD}", 256)
LAST_DAY = "24h"
MAX_LEVEL = 16
"""The highest rule level that Wazuh's rule language allows."""

NO_END = 9_999_999_998.0
"""The end of a period without `until`. It is not the present, because the clock of another node may be ahead."""
QUERY = Parameter(name="q", form=formats.QUERY, default="", about="a query: name=lib* AND NOT size>=1000")
TIMES = (
    Parameter(
        name="since",
        form=formats.TIME,
        default=LAST_DAY,
        about="an ISO time, now, or how long ago: 15m, 24h, 7d",
    ),
    Parameter(
        name="until", form=formats.TIME, default="", about="the same; by default the period has no end"
    ),
)
FILTERS = (
    Parameter(name="level", default=0, maximum=MAX_LEVEL, about="the lowest level"),
    Parameter(name="rule", form=formats.NUMBERS, default="", about="the id of a rule"),
    Parameter(name="rule_group", form=TEXT, default="", about="a group of rules"),
    Parameter(name="agent", form=TEXT, default="", about="the id or name of an agent"),
    Parameter(name="address", form=TEXT, default="", about="an IP address, as source or destination"),
    Parameter(name="user", form=TEXT, default="", about="a user name, as actor or target"),
    Parameter(name="node", form=formats.NAMES, default="", about="only alerts of this node"),
    Parameter(name="text", form=TEXT, default="", about="text in any part of the alert, in any letter case"),
    replace(QUERY, about="a query over any members: rule.level>=10 AND NOT data.srcip=10.0.0.0/8"),
)


def build_filter(
    query_parameters: Values,
    scope: AgentScope | None,
    request_time: datetime,
    record_type: Kind = "alerts",
) -> AlertFilter:
    """Build an alert search filter from the request's query parameters.

    Raises an API error (HTTP 400) for invalid times, or 1407 for an invalid query.
    """
    since = parse_time_value(query_parameters.get("since", ""), "since", request_time)
    end = query_parameters.get("until", "")
    until = parse_time_value(end, "until", request_time)
    if until < since:
        raise build_api_error(1307, f"since: it is later than 'until'; its default is {LAST_DAY} before now")
    return AlertFilter(
        since=since,
        until=until if end else NO_END,
        kind=record_type,
        address=parse_address(query_parameters["address"]),
        user=query_parameters["user"],
        min_level=query_parameters["level"],
        rule=query_parameters["rule"],
        rule_group=query_parameters["rule_group"],
        agent=query_parameters["agent"],
        text=query_parameters["text"],
        where=parse_query(query_parameters["q"]),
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
