"""The past of a host across its enrollments, and the parts of it for which there is no data.

A host that enrolls again gets a new id. The rows of its former id ended at the removal, and stay in the history.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from garrison.api.agents.items import NEVER, AgentRow
from garrison.api.http import formats
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.core.rpc import Document
from garrison.hosts.queries.kinds import INVENTORY_READ, HostKind
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import END_OF_TIME, SECOND, agent_number


class HostEnrollment(NamedTuple):
    """One id of a host. `last` is the last moment of its rows; END_OF_TIME for the id that the call names."""

    agent: int
    last: int


class HostState(NamedTuple):
    """The rows of an agent at a moment; None means now."""

    agent: int
    as_of: int | None


class HostPast:
    """The agent `row`, and the removed agents of its name on which the caller may read the `kinds`."""

    def __init__(
        self, call: Call, api: Api, hosts: HostReader, row: AgentRow, kinds: Iterable[HostKind]
    ) -> None:
        self._hosts = hosts
        self._row = row
        actions, own = {INVENTORY_READ, *(kind.action for kind in kinds)}, row.agent
        former = [
            agent_number(agent.id)
            for agent in api.agents.snapshot()
            if agent.removed
            and agent.name == own.name
            and (agent.added_at, int(agent.id)) < (own.added_at, int(own.id))
            if all(call.rights.allows(action, AgentRow(agent, NEVER).facts()) for action in actions)
        ]
        ended = {
            agent: changed for agent, (rows, changed) in hosts.sizes(former).items() if changed and not rows
        }
        self.enrollments = [
            HostEnrollment(agent, ended[agent] - 1) for agent in sorted(ended, key=ended.__getitem__)
        ]
        """Oldest first."""
        self.enrollments.append(HostEnrollment(agent_number(own.id), END_OF_TIME))

    def _find_first_report_time(self, kind: HostKind, agent: int) -> int | None:
        moments = (self._hosts.first_report(table, agent) for table in kind.tables)
        known = [moment for moment in moments if moment is not None]
        return min(filter(None, known), default=0) if known else None

    def state(self, kind: HostKind, as_of: int | None) -> HostState:
        """Return the rows that describe the host at a moment. A former id counts until the next one has reported."""
        *former, own = self.enrollments
        if as_of is None or not former:
            return HostState(own.agent, as_of)
        reporting = [
            (enrollment, first)
            for enrollment in self.enrollments
            if (first := self._find_first_report_time(kind, enrollment.agent))
        ]
        begun = [enrollment for enrollment, first in reporting if first <= as_of]
        agent, last = begun[-1] if begun else reporting[0][0] if reporting else own
        return HostState(agent, min(as_of, last))

    def unknown(self, kinds: Sequence[HostKind], as_of: int | None) -> list[HostKind]:
        """Return the kinds that the host had not reported by a moment."""
        firsts = ((kind, self._find_first_report_time(kind, self.state(kind, as_of).agent)) for kind in kinds)
        return [kind for kind, first in firsts if first is None or (as_of is not None and first > as_of)]

    def gaps(self, kinds: Sequence[HostKind], start: int | None, end: int | None) -> Iterator[Document]:
        """Yield the reasons why an answer about these known kinds is partial. `start` is None if the caller gave none."""
        if start is not None and (later := self.unknown(kinds, start)):
            first = min(
                self._find_first_report_time(kind, self.state(kind, start).agent) or 0 for kind in later
            )
            yield self.gap("starts_later", later) | {"since": formats.format_timestamp(first // SECOND)}
        syncs = self._hosts.running_syncs([self.enrollments[-1].agent])
        tables = {sync.table for sync in syncs if end is None or sync.began <= end}
        if running := [kind for kind in kinds if tables.intersection(kind.tables)]:
            yield self.gap("synchronizing", running)

    def gap(self, reason: str, kinds: Iterable[HostKind]) -> Document:
        """Return an item of `gaps`."""
        agent = self._row.agent
        return {
            "agent_id": agent.id,
            "agent_name": agent.name,
            "reason": reason,
            "kinds": [kind.name for kind in kinds],
        }
