"""An index of all agents that makes a page of a list cheap, however many agents there are. Pure.

    place      0        1        2        3
    agents   [000]    [001]    [002]    [003]     by id, the manager first
    traits     a        b        b        c       shared values: state, node, groups, version, system

A few hundred different traits cover a hundred thousand agents. A question about a shared field is therefore computed once
for each of them. The node keeps one index and updates the agents that changed. The index holds no keepalive times: they
are read for the agents of a page, or for all agents when a list is sorted by time.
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
    date_test,
    field_getter,
    is_of_date,
    own_search_text,
    shared_search_text,
    whole_seconds,
)
from garrison.api.http.listing import ItemTable, ValueCache, sort_indexes
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus

StatusLookup = Callable[[str], AgentStatus | None]

_AGENT_FIELDS: Mapping[str, Callable[[Agent], Any]] = {
    "id": attrgetter("id"),
    "name": attrgetter("name"),
    "registerIP": attrgetter("ip"),
    "dateAdd": lambda agent: whole_seconds(agent.added_at),
}
_TIME_FIELDS: Mapping[str, Callable[[AgentStatus], Any]] = {
    "lastKeepAlive": lambda status: whole_seconds(status.last_keepalive),
    "disconnection_time": lambda status: whole_seconds(status.disconnected_at),
}
OWN_FIELDS = frozenset({*_AGENT_FIELDS, *_TIME_FIELDS, "ip", "os.uname"})
"""Fields that differ from agent to agent."""
SHARED_FIELDS = frozenset(FIELDS) - OWN_FIELDS
MAX_UPDATED = 5000
"""With more changed agents, a rebuild of the index is faster than an update."""
MAX_UNUSED_TRAITS = 10_000
"""With more unused values, the index is rebuilt."""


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
    """The values that several agents share. `agent` and `status` belong to one of these agents."""

    __slots__ = ("agent", "status")

    def __init__(self, agent: Agent, status: AgentStatus) -> None:
        self.agent = agent
        self.status = status


@dataclass(frozen=True, slots=True)
class AgentIndex:
    """An immutable index of all agents. `texts` holds the searchable text of each agent alone, in lower case."""

    agents: Sequence[Agent]
    traits: Sequence[AgentTraits]
    texts: Sequence[str]
    manager: AgentStatus
    known: dict[Any, AgentTraits] = field(repr=False)
    """All shared traits by their values, including those that no agent has any more."""
    orders: dict[tuple[str, bool], Sequence[int]] = field(default_factory=dict, repr=False)
    """Indexes sorted by a field of the registry; valid until an agent is added, changed or removed."""

    @property
    def needs_rebuild(self) -> bool:
        """True when `known` holds many unused traits, so that a rebuild saves memory."""
        return len(self.known) > len(self.agents) + MAX_UNUSED_TRAITS


def _sort_key(agent: Agent) -> tuple[int, str]:
    return int(agent.id), agent.id


def _find_position(agents: Sequence[Agent], identity: str) -> int:
    return bisect_left(agents, (int(identity), identity), key=_sort_key)


def agent_index_of(manager: AgentRow, agents: Iterable[Agent], status_of: StatusLookup) -> AgentIndex:
    """Build the index of the live agents among `agents`, in any order."""
    live = [manager.agent, *sorted((agent for agent in agents if not agent.removed), key=_sort_key)]
    known: dict[Any, AgentTraits] = {}
    statuses = [manager.status, *(status_of(agent.id) or NEVER for agent in live[1:])]
    traits = [_shared_traits(known, agent, status) for agent, status in zip(live, statuses, strict=True)]
    texts = [own_search_text(agent, status) for agent, status in zip(live, statuses, strict=True)]
    return AgentIndex(live, traits, texts, manager.status, known)


def updated_index(
    index: AgentIndex, ids: Iterable[str], agent_of: Callable[[str], Agent | None], status_of: StatusLookup
) -> AgentIndex:
    """The index after the status or registration of these agents changed."""
    agents, traits, texts, is_same = list(index.agents), list(index.traits), list(index.texts), True
    for identity in ids:
        place, agent = _find_position(agents, identity), agent_of(identity)
        stands = place < len(agents) and agents[place].id == identity
        if agent is None:
            if stands:
                is_same = False
                del agents[place], traits[place], texts[place]
            continue
        status = status_of(identity) or NEVER
        is_same = is_same and stands and agents[place] is agent
        where = slice(place, place + stands)
        agents[where] = [agent]
        traits[where] = [_shared_traits(index.known, agent, status)]
        texts[where] = [own_search_text(agent, status)]
    return AgentIndex(agents, traits, texts, index.manager, index.known, index.orders if is_same else {})


def _shared_traits(known: dict[Any, AgentTraits], agent: Agent, status: AgentStatus) -> AgentTraits:
    key = (agent.groups, _SHARED_VALUES(status))
    traits = known.get(key)
    if traits is None:
        traits = known[key] = AgentTraits(agent, status)
    return traits


class IndexRows(ItemTable[AgentRow]):
    """Some agents of an index in some order, each with its present status. `host_of` returns the host name of a node."""

    def __init__(
        self,
        index: AgentIndex,
        places: Sequence[int],
        status_of: StatusLookup,
        host_of: Callable[[str], str],
        *,
        is_by_id: bool = True,
    ) -> None:
        self._agent_index = index
        self._places = places
        self._status_of = status_of
        self._host_of = host_of
        self._is_by_id = is_by_id
        self._counts: Counter[AgentTraits] | None = None

    def __len__(self) -> int:
        return len(self._places)

    @overload
    def __getitem__(self, which: int) -> AgentRow: ...

    @overload
    def __getitem__(self, which: slice) -> IndexRows: ...

    def __getitem__(self, which: int | slice) -> AgentRow | IndexRows:
        if isinstance(which, slice):
            return self.at(self._places[which])
        agent = self._agent_index.agents[self._places[which]]
        status = self._status(agent)
        return AgentRow(agent, status, self._host_of(status.node) if status.node else "")

    def __iter__(self) -> Iterator[AgentRow]:
        hosts = ValueCache(lambda node: self._host_of(node) if node else "")
        for agent in self._select_column(self._agent_index.agents):
            status = self._status(agent)
            yield AgentRow(agent, status, hosts[status.node])

    def at(self, places: Sequence[int], *, is_by_id: bool | None = None) -> IndexRows:
        """Other rows of the same index. By default they count as sorted by id if these rows are."""
        is_by_id = self._is_by_id if is_by_id is None else is_by_id
        return IndexRows(self._agent_index, places, self._status_of, self._host_of, is_by_id=is_by_id)

    def _status(self, agent: Agent) -> AgentStatus:
        return self._agent_index.manager if agent.id == MANAGER_ID else self._status_of(agent.id) or NEVER

    def _select_column(self, column: Sequence[Any]) -> Iterable[Any]:
        places = self._places
        if isinstance(places, range) and places.step == 1:
            return column[places.start : places.stop]
        return map(column.__getitem__, places)

    def _sample_row(self, shared: AgentTraits) -> AgentRow:
        node = shared.status.node
        return AgentRow(shared.agent, shared.status, self._host_of(node) if node else "")

    def _compute_by_traits(self, compute: Callable[[AgentRow], Any]) -> Iterator[Any]:
        """Compute a value from the traits of each agent, once for all agents that share them."""
        computed = ValueCache(lambda shared: compute(self._sample_row(shared)))
        return map(computed.__getitem__, self._select_column(self._agent_index.traits))

    def values(self, name: str) -> Iterator[Any]:
        """The field of each agent, ready to be compared: see `items.field_getter`."""
        if (of_agent := _AGENT_FIELDS.get(name)) is not None:
            return map(of_agent, self._select_column(self._agent_index.agents))
        if (of_time := _TIME_FIELDS.get(name)) is not None:
            return map(of_time, map(self._status, self._select_column(self._agent_index.agents)))
        return (
            self._compute_by_traits(field_getter(name))
            if name in SHARED_FIELDS
            else map(field_getter(name), self)
        )

    def pick(self, chosen: Iterable[object]) -> IndexRows:
        """The rows for which `chosen` is true."""
        return self.at(list(compress(self._places, chosen)))

    def where(self, name: str, test: Callable[[Any], bool]) -> IndexRows:
        """The rows whose field passes the test."""
        if name in SHARED_FIELDS:
            get = field_getter(name)
            return self.pick(self._compute_by_traits(lambda row: test(get(row))))
        return self.pick(map(test, self.values(name)))

    def holding(self, wanted: str) -> Iterable[bool]:
        """For each row, whether some field contains the text, which is in lower case."""
        own = map(contains, self._select_column(self._agent_index.texts), repeat(wanted))
        matches = map(or_, own, self._compute_by_traits(lambda row: wanted in shared_search_text(row)))
        if not is_of_date(wanted):
            return matches
        is_dated = date_test(wanted)
        for name in DATES:
            seconds = [int(at or 0) for at in self.values(name)]
            matches = map(or_, matches, map(set(filter(is_dated, set(seconds))).__contains__, seconds))
        return matches

    def by(self, name: str, *, is_down: bool) -> IndexRows:
        """The rows sorted by a field; equal ones keep their order."""
        if name in _AGENT_FIELDS and self._is_by_id:
            order = self._stored_order(name, is_down)
        else:
            order = list(map(self._places.__getitem__, self._sort_order(name, is_down)))
        return self.at(order, is_by_id=False)

    def _sort_order(self, name: str, is_down: bool) -> list[int]:
        return sort_indexes(list(self.values(name)), FIELDS[name], is_down=is_down)

    def _stored_order(self, name: str, is_down: bool) -> list[int]:
        """Sort by the stored order of all agents, which is computed once."""
        orders, whole = self._agent_index.orders, range(len(self._agent_index.agents))
        if (name, is_down) not in orders:
            orders[name, is_down] = self.at(whole)._sort_order(name, is_down)
        chosen = bytearray(len(whole))
        for place in self._places:
            chosen[place] = 1
        order = orders[name, is_down]
        return list(compress(order, map(chosen.__getitem__, order)))

    def tally(self, names: Sequence[str]) -> Counter[tuple[Any, ...]]:
        """Count the agents by each combination of the fields, with the values of `items.field_getter`."""
        if not SHARED_FIELDS.issuperset(names):
            return Counter(zip(*(self.values(name) for name in names), strict=True))
        counts, gets = Counter[tuple[Any, ...]](), [field_getter(name) for name in names]
        if self._counts is None:
            self._counts = Counter(self._select_column(self._agent_index.traits))
        for shared, count in self._counts.items():
            row = self._sample_row(shared)
            counts[tuple(get(row) for get in gets)] += count
        return counts
