"""Follows a host's history across re-enrollments, and reports the periods for which there is no data.

A host that enrolls again gets a new id. The rows of its former id became invalid when that agent was removed, but stay
in the history.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from garrison.api.agents.items import NEVER, AgentRow
from garrison.api.http import formats
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.hosts.queries.kinds import INVENTORY_READ, HostKind
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import END_OF_TIME, SECOND, agent_id_to_number
from garrison.web.answers.hosts import HostGap, HostGapReason


class HostEnrollment(NamedTuple):
    """One of the agent ids that a host has had; a host gets a new id each time it enrolls.

    `last` is the last time at which the id's state rows were valid. For the current id, it is END_OF_TIME.
    """

    agent: int
    last: int


class HostState(NamedTuple):
    """Identifies an agent's stored state at the time `as_of`; None means now."""

    agent: int
    as_of: int | None


class HostHistory:
    """The state history of one host across re-enrollments.

    It covers the agent in `row` and earlier, removed agents of the same name. An earlier agent is included only if the
    caller may read its state `kinds`.
    """

    def __init__(
        self, call: Call, api: Api, hosts: HostReader, row: AgentRow, kinds: Iterable[HostKind]
    ) -> None:
        self._hosts = hosts
        self._row = row
        actions, current = {INVENTORY_READ, *(kind.action for kind in kinds)}, row.agent
        former = [
            agent_id_to_number(agent.id)
            for agent in api.agents.snapshot()
            if agent.removed
            and agent.name == current.name
            and (agent.added_at, int(agent.id)) < (current.added_at, int(current.id))
            if all(call.rights.allows(action, AgentRow(agent, NEVER).rbac_attributes()) for action in actions)
        ]
        ended = {
            agent: changed
            for agent, (rows, changed) in hosts.get_row_counts_and_change_times(former).items()
            if changed and not rows
        }
        self.enrollments = [
            HostEnrollment(agent, ended[agent] - 1) for agent in sorted(ended, key=ended.__getitem__)
        ]
        """The agent ids that this host has had, oldest first."""
        self.enrollments.append(HostEnrollment(row.host_number, END_OF_TIME))

    def _find_first_report_time(self, state_kind: HostKind, agent_id: int) -> int | None:
        moments = (self._hosts.first_report_time(table, agent_id) for table in state_kind.tables)
        report_times = [moment for moment in moments if moment is not None]
        return min(filter(None, report_times), default=0) if report_times else None

    def resolve_agent_id_at_time(self, state_kind: HostKind, as_of: int | None) -> HostState:
        """Return the agent id and time whose rows describe the host at `as_of`.

        After a re-enrollment, the former agent id applies until the new id has sent its first report.
        """
        *former, current = self.enrollments
        if as_of is None or not former:
            return HostState(current.agent, as_of)
        reporting = [
            (enrollment, first)
            for enrollment in self.enrollments
            if (first := self._find_first_report_time(state_kind, enrollment.agent))
        ]
        begun = [enrollment for enrollment, first in reporting if first <= as_of]
        agent, last = begun[-1] if begun else reporting[0][0] if reporting else current
        return HostState(agent, min(as_of, last))

    def list_unreported_state_kinds(
        self, state_kinds: Sequence[HostKind], as_of: int | None
    ) -> list[HostKind]:
        """Return the kinds of state (packages, ports ...) that the host had not yet reported at `as_of`."""
        firsts = (
            (kind, self._find_first_report_time(kind, self.resolve_agent_id_at_time(kind, as_of).agent))
            for kind in state_kinds
        )
        return [kind for kind, first in firsts if first is None or (as_of is not None and first > as_of)]

    def list_gaps_at(self, state_kinds: Sequence[HostKind], as_of: int | None) -> list[HostGap]:
        """Return the reasons why the host's state at `as_of` lacks rows, so that no empty list looks like a fact."""
        lacking = self.list_unreported_state_kinds(state_kinds, as_of)
        gaps = [self.describe_data_gap("no_data", lacking)] if lacking else []
        return [
            *gaps,
            *self.iter_data_gaps([kind for kind in state_kinds if kind not in lacking], None, as_of),
        ]

    def iter_data_gaps(
        self, state_kinds: Sequence[HostKind], start: int | None, end: int | None
    ) -> Iterator[HostGap]:
        """Yield the reasons why the host's data for a time range is incomplete: reporting began later, or a
        synchronization is running.

        If `start` is None, only running synchronizations are reported.
        """
        if start is not None and (later := self.list_unreported_state_kinds(state_kinds, start)):
            first = min(
                self._find_first_report_time(kind, self.resolve_agent_id_at_time(kind, start).agent) or 0
                for kind in later
            )
            yield self.describe_data_gap(
                "starts_later", later, formats.format_timestamp(first // SECOND) or ""
            )
        syncs = self._hosts.running_syncs([self.enrollments[-1].agent])
        tables = {sync.table for sync in syncs if end is None or sync.began <= end}
        if running := [kind for kind in state_kinds if tables.intersection(kind.tables)]:
            yield self.describe_data_gap("synchronizing", running)

    def describe_data_gap(
        self, reason: HostGapReason, state_kinds: Iterable[HostKind], since: str = ""
    ) -> HostGap:
        """Return the gap that says why some kinds of this host's data, such as packages or ports, are incomplete."""
        agent = self._row.agent
        return HostGap(agent.id, agent.name, reason, [kind.name for kind in state_kinds], since)
