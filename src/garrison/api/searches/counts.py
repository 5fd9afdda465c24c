"""Reads the question of a saved search, and counts its matches in one period. Source: docs/notifications.md."""

from __future__ import annotations

import hashlib
from collections import Counter, defaultdict
from datetime import datetime
from functools import partial
from typing import NamedTuple
from urllib.parse import parse_qsl

from msgspec.structs import replace

from garrison.access.model import Security, token_to_user
from garrison.access.rights import Rights
from garrison.api.agents.items import MANAGER_ID
from garrison.api.alerts.filter import FIELDS, FILTERS, FROM_NOW, Filters, build_filter, parse_query
from garrison.api.alerts.scope import find_scope
from garrison.api.alerts.views import build_cluster_search
from garrison.api.http.errors import build_api_error
from garrison.api.http.parameters import Parameter, parse_query_parameters
from garrison.api.ports import Api
from garrison.api.searches.store import UserSearches
from garrison.core.agent_scope import AgentPeriod
from garrison.core.log import printable
from garrison.history.search.merge import merge_value_counts
from garrison.history.search.messages import MAX_FIELDS, AlertFilter, CountedValues, CountValues
from garrison.registry.group_settings import find_customer
from garrison.registry.memberships import Tenures, find_tenure, list_memberships, list_tenures
from garrison.web.answers.notifications import SearchAlert

LOCATION = "garrison-search"
RAISE = "incident:update"
"""The right that the owner needs on each counted host, besides `agent:read`."""
MAX_ROUNDS = 3
"""Counts in one check. Each one after a cut answer leaves out the customers that are decided, and the noisiest."""

_PARAMETERS = (*FILTERS, Parameter(name="by", form=FIELDS, default=""))
_VIEW_PARTS = ("since", "until", "from", "to", "live", "sort", "column", "offset", "read")
"""The parts that choose only the period, which the alert replaces, or the look of the list."""


class Question(NamedTuple):
    """A saved search without its period. The matches are counted apart for each value of the fields `by`."""

    wanted: AlertFilter
    node: str
    by: tuple[str, ...]


class Group(NamedTuple):
    """The matches of one customer that have these values of the question's fields."""

    customer: str
    values: tuple[str, ...]

    @property
    def key(self) -> str:
        """A short text, because a log chooses the values."""
        digest = hashlib.sha256(ascii(self.values).encode()).hexdigest()[:16]
        return f"{self.customer}/{digest}" if self.values else self.customer


class Counted(NamedTuple):
    """The matches by host of each group that has reached the count, the gaps, and the nodes that have one."""

    reached: dict[Group, Counter[str]]
    gaps: list[str]
    partial_nodes: set[str]


class _Row(NamedTuple):
    """The matches of one host. If it has left the customer of the first one, `moved_ms` is its last move."""

    group: Group
    agent_id: str
    matches: int
    moved_ms: int


def find_owner_rights(security: Security, owner: UserSearches, now: float) -> Rights | None:
    """Return the present rights of a local user or named token; None for any other owner."""
    user, token = security.users.get(owner.owner_id), security.tokens.get(owner.owner_id)
    if user is not None and user.name == owner.owner:
        is_locked = security.describe_second_factor(user) == "missing"
        return Rights([], "white") if is_locked else security.rights_for_roles(user.roles)
    if token is not None and token_to_user(token).name == owner.owner and not token.is_expired(now):
        return Rights(security.rights_for_roles(token.roles).policies, "white")
    return None


def parse_saved_query(query: str, at: datetime) -> Question:
    """Return the question of a console's query string. Raises an API error for a part that an alert cannot keep."""
    fields = {name: value.strip() for name, value in parse_qsl(query, keep_blank_values=True)}
    if (kind := fields.pop("kind", "")) not in ("", "alerts", "events"):
        raise build_api_error(1307, "kind: an alert counts alerts or events")
    pairs = [(name, value) for name, value in fields.items() if value and name not in _VIEW_PARTS]
    if unknown := dict(pairs).keys() - {parameter.name for parameter in _PARAMETERS}:
        raise build_api_error(
            1307, f"an alert cannot keep the part {printable(min(unknown), 60)} of this search"
        )
    values = parse_query_parameters(_PARAMETERS, pairs)
    by = tuple(dict.fromkeys(filter(None, values.pop("by").replace(" ", "").split(","))))
    if len({*by, "agent.id"}) > MAX_FIELDS:
        raise build_api_error(1307, f"an alert counts by at most {MAX_FIELDS - 1} fields beside agent.id")
    parse_query(values["q"])  # alone first, so that it cannot close the bracket
    values["q"] = f"({values['q']}) AND " * bool(values["q"]) + f"NOT location={LOCATION}"
    is_events = kind == "events" and fields.get("live") != "yes"
    wanted = build_filter(Filters(**values), FROM_NOW, None, at, "events" if is_events else "alerts")
    return Question(wanted, values["node"], by)


async def count_matches(
    api: Api, rights: Rights, question: Question, alert: SearchAlert, until: float
) -> Counted:
    """Count the period that ends at `until`. Raises `GarrisonError` if no node answers."""
    wanted = replace(question.wanted, since=until - alert.period_s, until=until - 0.001)
    wanted = wanted.restrict(await find_scope(rights, api, ("agent:read", RAISE)))
    fields, result = tuple(dict.fromkeys((*question.by, "agent.id"))), Counted({}, [], set())

    async def read_rows(selected: AlertFilter) -> tuple[list[_Row], bool]:
        """Return the matches of each host that is still registered, and whether none are cut."""
        cluster = build_cluster_search(api, question.node)
        replies = (
            await cluster.search_all_nodes(CountValues(filter=selected, by=fields), CountedValues)
        ).values()
        result.gaps.extend(cluster.list_errors())
        result.partial_nodes.update(node for node, outcome in cluster.outcomes.items() if outcome.fault)
        rows = []
        for row in merge_value_counts(row for reply in replies for row in reply.groups):
            agent_id = row.values[fields.index("agent.id")]
            if (tenures := _list_tenures(api, agent_id)) is not None:
                tenure = find_tenure(tenures, row.first_ms / 1000)
                moved_ms = max(item.until_ms for item in tenures if item.has_ended) if tenure.has_ended else 0
                rows.append(
                    _Row(
                        Group(tenure.customer, row.values[: len(question.by)]), agent_id, row.count, moved_ms
                    )
                )
        return rows, all(reply.is_exact and not reply.has_more for reply in replies)

    for _ in range(MAX_ROUNDS):
        found, is_whole = await read_rows(wanted)
        if moves := {row.agent_id: row.moved_ms for row in found if row.moved_ms}:
            later, is_later_whole = await read_rows(_select_since_moves(wanted, moves))
            found, is_whole = found + later, is_whole and is_later_whole
        counts, rows, former = defaultdict[Group, Counter[str]](Counter), Counter[str](), Counter[Group]()
        for row in found:
            if row.moved_ms:  # an alert on this host would reach its new customer
                former[row.group] += row.matches
            else:
                counts[row.group][row.agent_id] = row.matches
                rows[row.group.customer] += 1
        if any(
            0 < alert.count - counts.get(group, Counter()).total() <= more for group, more in former.items()
        ):
            result.gaps.append("a host changed its customer, and its earlier matches do not count")
        for group, hosts in counts.items():
            if hosts.total() >= alert.count:
                if not question.by or any(group.values):
                    result.reached[group] = hosts
                elif not any(any(other.values) for other in counts):
                    result.gaps.append(f"no match has a value in {', '.join(question.by)}")
        if is_whole:
            return result
        left_out = {group.customer for group in result.reached if not question.by}
        if left_out.isdisjoint(rows):
            left_out = {customer for customer, _ in rows.most_common(1)}
            result.gaps.append("too many hosts or values have matches")
        wanted = await api.thread_pool(partial(_leave_out, api, wanted, left_out))
    result.gaps.append("too many hosts or values have matches")
    return result


def _leave_out(api: Api, wanted: AlertFilter, customers: set[str]) -> AlertFilter:
    settings, agents = api.agents.get_group_settings(), api.agents.snapshot()
    owners = {MANAGER_ID: ""} | {agent.id: find_customer(settings, agent.groups) for agent in agents}
    ids = owners if wanted.readable is None else wanted.readable
    return replace(wanted, readable=tuple(item for item in ids if owners.get(item, "") not in customers))


def _select_since_moves(wanted: AlertFilter, moves: dict[str, int]) -> AlertFilter:
    """Return the part of `wanted` that has these hosts from their move on."""
    always = moves.keys() if wanted.readable is None else moves.keys() & wanted.readable
    periods = (
        replace(period, since_ms=max(period.since_ms, moves[period.agent_id]))
        for period in (*wanted.periods, *(AgentPeriod(agent_id, 0) for agent_id in always))
        if period.agent_id in moves and period.until_ms > moves[period.agent_id]
    )
    return replace(wanted, readable=(), periods=tuple(periods))


def _list_tenures(api: Api, agent_id: str) -> Tenures | None:
    """Return the customers that a host has had; None if it is gone."""
    if agent_id == MANAGER_ID:
        return ()
    if (agent := api.agents.get_agent(agent_id)) is None:
        return None
    past = list_memberships(agent, api.agents.get_pasts().get(agent_id, ()))
    return list_tenures(past, api.agents.get_group_settings())
