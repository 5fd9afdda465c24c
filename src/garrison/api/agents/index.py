"""An in-memory index of all agents, with which the API filters, sorts and pages large agent lists quickly. Pure.

    place      0        1        2        3
    agents   [000]    [001]    [002]    [003]     by id, the manager first
    traits     a        b        b        c       shared values: state, node, groups, version, system

Traits are a combination of field values that many agents share. A few hundred combinations cover a hundred thousand
agents, so a query on a shared field is evaluated once per combination. The node keeps one index and updates the agents
that changed. The index holds no keepalive times: they are read for the agents of a page, or for all agents when a list
is sorted by time.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import compress, repeat
from operator import attrgetter, contains, or_
from typing import Any, overload

from garrison.api.agents.items import (
    DATES,
    FIELDS,
    MANAGER_ID,
    NEVER,
    AgentRow,
    field_getter,
    looks_like_date_part,
    make_date_search_predicate,
    shared_search_text,
    truncate_to_whole_seconds,
    unique_search_text,
)
from garrison.api.http.listing import ItemTable, ValueCache, sort_indexes
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus

StatusLookup = Callable[[str], AgentStatus | None]

_AGENT_FIELDS: Mapping[str, Callable[[Agent], Any]] = {
    "id": attrgetter("id"),
    "name": attrgetter("name"),
    "registerIP": attrgetter("ip"),
    "dateAdd": lambda agent: truncate_to_whole_seconds(agent.added_at),
}
_TIME_FIELDS: Mapping[str, Callable[[AgentStatus], Any]] = {
    "lastKeepAlive": lambda status: truncate_to_whole_seconds(status.last_keepalive),
    "disconnection_time": lambda status: truncate_to_whole_seconds(status.disconnected_at),
}
PER_AGENT_FIELDS = frozenset({*_AGENT_FIELDS, *_TIME_FIELDS, "ip", "os.uname"})
"""Fields that differ from agent to agent."""
SHARED_FIELDS = frozenset(FIELDS) - PER_AGENT_FIELDS
MAX_INCREMENTAL_UPDATES = 5000
"""Maximum number of changed agents applied to the index incrementally; for more, a rebuild is faster."""
MAX_UNUSED_TRAITS = 10_000
"""Number of unused `AgentTraits` objects above which the agent index is rebuilt."""


_SHARED_VALUES = attrgetter(
    "state",
    "status_code",
    "group_synced",
    "node",
    "version",
    "config_sum",
    "merged_sum",
    "os_name",
    "os_version",
    "os_platform",
    "os_codename",
    "os_major",
    "os_minor",
    "os_arch",
    "os_build",
)


class AgentTraits:
    """A combination of field values (state, node, groups, version, OS) that several agents share.

    `agent` and `status` belong to one of these agents.
    """

    __slots__ = ("agent", "status")

    def __init__(self, agent: Agent, status: AgentStatus) -> None:
        self.agent = agent
        self.status = status


@dataclass(frozen=True, slots=True)
class AgentIndex:
    """An immutable index of all agents, for API listings.

    `texts` holds the searchable fields specific to each agent, such as name and address, in lower case.
    """

    agents: Sequence[Agent]
    traits: Sequence[AgentTraits]
    texts: Sequence[str]
    manager: AgentStatus
    known: dict[Any, AgentTraits] = field(repr=False)
    """All `AgentTraits` objects by their values, including those that no agent uses any more."""
    orders: dict[tuple[str, bool], Sequence[int]] = field(default_factory=dict, repr=False)
    """Cached sort orders of all agents, keyed by (field name, is_descending).

    The cache is valid until an agent is added, changed or removed.
    """

    @property
    def needs_rebuild(self) -> bool:
        """True if the index should be rebuilt to free memory, because it caches too many field value combinations
        (`AgentTraits`) that no agent has any more.
        """
        return len(self.known) > len(self.agents) + MAX_UNUSED_TRAITS


def _agent_id_sort_key(agent: Agent) -> tuple[int, str]:
    return int(agent.id), agent.id


def _bisect_agents_by_id(agents: Sequence[Agent], agent_id: str) -> int:
    return bisect_left(agents, (int(agent_id), agent_id), key=_agent_id_sort_key)


def build_agent_index(manager: AgentRow, agents: Iterable[Agent], get_status: StatusLookup) -> AgentIndex:
    """Build the agent index from the manager and all `agents` that are not removed, in any order.

    Sources are left out, because stock clients would count them as agents that never connected.
    """
    live = [
        manager.agent,
        *sorted(
            (agent for agent in agents if not agent.removed and agent.source is None), key=_agent_id_sort_key
        ),
    ]
    traits_cache: dict[Any, AgentTraits] = {}
    statuses = [manager.status, *(get_status(agent.id) or NEVER for agent in live[1:])]
    traits = [
        _get_or_create_shared_field_values(traits_cache, agent, status)
        for agent, status in zip(live, statuses, strict=True)
    ]
    texts = [unique_search_text(agent, status) for agent, status in zip(live, statuses, strict=True)]
    return AgentIndex(live, traits, texts, manager.status, traits_cache)


def build_updated_agent_index(
    index: AgentIndex,
    changed_ids: Iterable[str],
    get_agent: Callable[[str], Agent | None],
    get_status: StatusLookup,
) -> AgentIndex:
    """Return a copy of the agent index with the current registration and status of the agents in `changed_ids`."""
    agents, traits, texts, is_same = list(index.agents), list(index.traits), list(index.texts), True
    for agent_id in changed_ids:
        position, agent = _bisect_agents_by_id(agents, agent_id), get_agent(agent_id)
        is_indexed = position < len(agents) and agents[position].id == agent_id
        if agent is None or agent.source is not None:
            if is_indexed:
                is_same = False
                del agents[position], traits[position], texts[position]
            continue
        status = get_status(agent_id) or NEVER
        is_same = is_same and is_indexed and agents[position] is agent
        where = slice(position, position + is_indexed)
        agents[where] = [agent]
        traits[where] = [_get_or_create_shared_field_values(index.known, agent, status)]
        texts[where] = [unique_search_text(agent, status)]
    return AgentIndex(agents, traits, texts, index.manager, index.known, index.orders if is_same else {})


def _get_or_create_shared_field_values(
    traits_cache: dict[Any, AgentTraits], agent: Agent, status: AgentStatus
) -> AgentTraits:
    key = (agent.groups, _SHARED_VALUES(status))
    traits = traits_cache.get(key)
    if traits is None:
        traits = traits_cache[key] = AgentTraits(agent, status)
    return traits


class AgentRowTable(ItemTable[AgentRow]):
    """An ordered selection of agents from the agent index, each with its current status.

    `host_of` maps the name of a cluster node to its host name.
    """

    def __init__(
        self,
        index: AgentIndex,
        positions: Sequence[int],
        status_of: StatusLookup,
        host_of: Callable[[str], str],
        mask_sum: Callable[[str], str] = str,
        *,
        is_by_id: bool = True,
    ) -> None:
        self._agent_index = index
        self._positions = positions
        self._status_of = status_of
        self._host_of = host_of
        self._mask_sum = mask_sum
        self._is_by_id = is_by_id
        self._counts: Counter[AgentTraits] | None = None

    def __len__(self) -> int:
        return len(self._positions)

    @overload
    def __getitem__(self, key: int) -> AgentRow: ...

    @overload
    def __getitem__(self, key: slice) -> AgentRowTable: ...

    def __getitem__(self, key: int | slice) -> AgentRow | AgentRowTable:
        if isinstance(key, slice):
            return self.select_positions(self._positions[key])
        agent = self._agent_index.agents[self._positions[key]]
        status = self._get_status(agent)
        return AgentRow(agent, status, self._host_of(status.node) if status.node else "", self._mask_sum)

    def __iter__(self) -> Iterator[AgentRow]:
        hosts = ValueCache(lambda node: self._host_of(node) if node else "")
        for agent in self._pick_values_at_selected_positions(self._agent_index.agents):
            status = self._get_status(agent)
            yield AgentRow(agent, status, hosts[status.node], self._mask_sum)

    def select_positions(self, positions: Sequence[int], *, is_by_id: bool | None = None) -> AgentRowTable:
        """Return the rows at the given positions of the same agent index.

        `is_by_id` states whether the new rows are sorted by agent id; by default, they inherit that flag from this table.
        """
        is_by_id = self._is_by_id if is_by_id is None else is_by_id
        return AgentRowTable(
            self._agent_index, positions, self._status_of, self._host_of, self._mask_sum, is_by_id=is_by_id
        )

    def _get_status(self, agent: Agent) -> AgentStatus:
        return self._agent_index.manager if agent.id == MANAGER_ID else self._status_of(agent.id) or NEVER

    def _pick_values_at_selected_positions(self, values_of_all_agents: Sequence[Any]) -> Iterable[Any]:
        places = self._positions
        if isinstance(places, range) and places.step == 1:
            return values_of_all_agents[places.start : places.stop]
        return map(values_of_all_agents.__getitem__, places)

    def _build_row_for_shared_field_values(self, traits: AgentTraits) -> AgentRow:
        node = traits.status.node
        return AgentRow(traits.agent, traits.status, self._host_of(node) if node else "", self._mask_sum)

    def _map_rows_cached_by_shared_fields(self, compute: Callable[[AgentRow], Any]) -> Iterator[Any]:
        """Yield `compute(row)` for each agent, calling it only once for all agents with the same shared field values."""
        computed = ValueCache(lambda shared: compute(self._build_row_for_shared_field_values(shared)))
        return map(computed.__getitem__, self._pick_values_at_selected_positions(self._agent_index.traits))

    def iter_field_values(self, field_name: str) -> Iterator[Any]:
        """Yield each agent's value of one API field, in comparable form: dates as Unix seconds, and groups as a tuple."""
        if (of_agent := _AGENT_FIELDS.get(field_name)) is not None:
            return map(of_agent, self._pick_values_at_selected_positions(self._agent_index.agents))
        if (of_time := _TIME_FIELDS.get(field_name)) is not None:
            return map(
                of_time,
                map(self._get_status, self._pick_values_at_selected_positions(self._agent_index.agents)),
            )
        return (
            self._map_rows_cached_by_shared_fields(field_getter(field_name))
            if field_name in SHARED_FIELDS
            else map(field_getter(field_name), self)
        )

    def filter_by_mask(self, mask: Iterable[object]) -> AgentRowTable:
        """Return the rows whose element in `mask` is true."""
        return self.select_positions(list(compress(self._positions, mask)))

    def filter_by_predicate(self, field_name: str, predicate: Callable[[Any], bool]) -> AgentRowTable:
        """Return the rows whose value of `field_name` satisfies `predicate`."""
        if field_name in SHARED_FIELDS:
            get = field_getter(field_name)
            return self.filter_by_mask(
                self._map_rows_cached_by_shared_fields(lambda row: predicate(get(row)))
            )
        return self.filter_by_mask(map(predicate, self.iter_field_values(field_name)))

    def build_text_search_mask(self, search_text: str) -> Iterable[bool]:
        """Yield for each row whether any of its fields contains the lower-case `search_text`."""
        unshared_matches = map(
            contains, self._pick_values_at_selected_positions(self._agent_index.texts), repeat(search_text)
        )
        matches = map(
            or_,
            unshared_matches,
            self._map_rows_cached_by_shared_fields(lambda row: search_text in shared_search_text(row)),
        )
        if not looks_like_date_part(search_text):
            return matches
        is_dated = make_date_search_predicate(search_text)
        for name in DATES:
            seconds = [int(timestamp or 0) for timestamp in self.iter_field_values(name)]
            matches = map(or_, matches, map(set(filter(is_dated, set(seconds))).__contains__, seconds))
        return matches

    def sort_by_field(self, field_name: str, *, is_descending: bool) -> AgentRowTable:
        """Return the rows sorted by a field. The sort is stable."""
        if field_name in _AGENT_FIELDS and self._is_by_id:
            order = self._sort_positions_using_cache(field_name, is_descending)
        else:
            order = list(
                map(self._positions.__getitem__, self._compute_sorted_row_indexes(field_name, is_descending))
            )
        return self.select_positions(order, is_by_id=False)

    def _compute_sorted_row_indexes(self, field_name: str, is_descending: bool) -> list[int]:
        return sort_indexes(
            list(self.iter_field_values(field_name)), FIELDS[field_name], is_descending=is_descending
        )

    def _sort_positions_using_cache(self, field_name: str, is_descending: bool) -> list[int]:
        """Return the positions of these rows sorted by a field, using a cached sort order of all agents."""
        orders, whole = self._agent_index.orders, range(len(self._agent_index.agents))
        if (field_name, is_descending) not in orders:
            orders[field_name, is_descending] = self.select_positions(whole)._compute_sorted_row_indexes(
                field_name, is_descending
            )
        chosen = bytearray(len(whole))
        for position in self._positions:
            chosen[position] = 1
        order = orders[field_name, is_descending]
        return list(compress(order, map(chosen.__getitem__, order)))

    def count_by_values(self, field_names: Sequence[str]) -> Counter[tuple[Any, ...]]:
        """Return the number of agents for each combination of values of the given fields.

        Dates appear as Unix seconds, and groups as a tuple.
        """
        if not SHARED_FIELDS.issuperset(field_names):
            return Counter(zip(*(self.iter_field_values(name) for name in field_names), strict=True))
        counts, gets = Counter[tuple[Any, ...]](), [field_getter(name) for name in field_names]
        if self._counts is None:
            self._counts = Counter(self._pick_values_at_selected_positions(self._agent_index.traits))
        for shared, count in self._counts.items():
            row = self._build_row_for_shared_field_values(shared)
            counts[tuple(get(row) for get in gets)] += count
        return counts
