"""The agents whose past a user may read, each for all time or for some periods. Pure.

Source: docs/decisions/064-enrollment-tokens-and-memberships.md.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Annotated

from msgspec import Meta, Struct

END_MS = 10**15 - 1
"""The end of a period that still lasts."""

Milliseconds = Annotated[int, Meta(ge=0, le=END_MS)]


class AgentPeriod(Struct, frozen=True, array_like=True, omit_defaults=True):
    """A part of one agent's past, in milliseconds since 1970. It includes `since_ms` and excludes `until_ms`."""

    agent_id: Annotated[str, Meta(pattern=r"\A[0-9]{1,8}\Z")]
    since_ms: Milliseconds
    until_ms: Milliseconds = END_MS

    def covers(self, first_ms: int, last_ms: int) -> bool:
        """Return True if both times lie within the period."""
        return self.since_ms <= first_ms and last_ms < self.until_ms


class AgentScope:
    """The agents in `ids` for all time, and further agents during their `periods`."""

    def __init__(self, ids: Iterable[str], periods: Iterable[AgentPeriod] = ()) -> None:
        self.ids = frozenset(ids)
        self.periods = tuple(periods)
        self._periods_by_agent: dict[str, list[AgentPeriod]] = {}
        for period in self.periods:
            self._periods_by_agent.setdefault(period.agent_id, []).append(period)

    def covers(self, agent_id: str, first_ms: int, last_ms: int) -> bool:
        """Return True if the scope has the agent from the first to the last time, without a break."""
        return agent_id in self.ids or any(
            period.covers(first_ms, last_ms) for period in self._periods_by_agent.get(agent_id, ())
        )

    def keep_agents(self, agent_ids: Collection[str]) -> AgentScope:
        """Return the part of the scope that concerns these agents."""
        kept = frozenset(agent_ids)
        return AgentScope(self.ids & kept, (period for period in self.periods if period.agent_id in kept))

    def simplify(self, first_ms: int, last_ms: int) -> AgentScope:
        """Return a scope that is equal between these two times, with as few periods as possible."""
        ids, periods = set(self.ids), []
        for period in self.periods:
            if period.covers(first_ms, last_ms):
                ids.add(period.agent_id)
            elif period.since_ms <= last_ms and first_ms < period.until_ms:
                periods.append(period)
        return AgentScope(ids, periods)
