"""The parameters of an alert search and their conversion to a filter. Pure."""

from __future__ import annotations

import ipaddress
from dataclasses import replace
from datetime import datetime

from garrison.api.http import formats
from garrison.api.http.errors import failure
from garrison.api.http.parameters import Parameter, Values
from garrison.core.times import parse_time
from garrison.history.search.messages import MAX_DEPTH, MAX_FIELDS, AlertFilter, exceeds_depth
from garrison.history.segments import Kind
from garrison.query import list_filter
from garrison.query.checks import parse_record_query
from garrison.query.syntax import FIELD, SEARCH, Condition

TEXT = formats.form("text", r"[^\x00]+", 1024)
FIELDS = formats.form("fields", rf"{FIELD}(?:,{FIELD}){{0,{MAX_FIELDS - 1}}}", 256)
LAST_DAY = "24h"
MAX_LEVEL = 16
"""The rule language fixes the highest level."""

QUERY = Parameter(name="q", form=formats.QUERY, default="", about="a query: name=lib* AND NOT size>=1000")
TIMES = (
    Parameter(
        name="since",
        form=formats.TIME,
        default=LAST_DAY,
        about="an ISO time, now, or how long ago: 15m, 24h, 7d",
    ),
    Parameter(name="until", form=formats.TIME, default="", about="the same; the default is now"),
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
    values: Values, readable: tuple[str, ...] | None, at: datetime, kind: Kind = "alerts"
) -> AlertFilter:
    """The filter of a call. Error 400 for invalid times, 1407 for an invalid query."""
    since = parameter_time(values.get("since", ""), "since", at)
    until = parameter_time(values.get("until", ""), "until", at)
    if until < since:
        raise failure(1307, f"since: it is later than 'until'; its default is {LAST_DAY} before now")
    return AlertFilter(
        since=since,
        until=until,
        kind=kind,
        address=parse_address(values["address"]),
        user=values["user"],
        min_level=values["level"],
        rule=values["rule"],
        rule_group=values["rule_group"],
        agent=values["agent"],
        text=values["text"],
        where=parse_query(values["q"]),
        readable=readable,
    )


def parse_address(text: str) -> str:
    """An address without blanks around it; error 1307 for any other text but an empty one."""
    address = text.strip().partition("%")[0]
    try:
        if text.strip():
            ipaddress.ip_address(address)
    except ValueError as error:
        raise failure(
            1307,
            "address: write one IP address, such as 192.0.2.7; for a network use the query related.ip=192.0.2.0/24",
        ) from error
    return address


def parameter_time(text: str, name: str, at: datetime) -> float:
    """Return the time in the parameter `name` as seconds since 1970; `at` for an empty text. Error 1412."""
    try:
        return parse_time(text or "now", at.timestamp())
    except ValueError as error:
        raise failure(1412, f"{name}: {error}") from error


def parse_query(text: str) -> Condition | None:
    """The conditions of a query with parentheses; it may name any member of an alert."""
    with list_filter.translate_query_errors(SEARCH):
        condition = parse_record_query(text) if text else None
    if exceeds_depth(condition, MAX_DEPTH):
        raise failure(1407, f"the query has more than {MAX_DEPTH} levels of conditions")
    return condition
