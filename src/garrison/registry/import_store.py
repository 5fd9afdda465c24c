"""Adds the agents of an existing key file to the registry."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace

from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, Diagnostic, Refused
from garrison.registry.enrollment_store import add_agent
from garrison.registry.importing import DEFAULT_GROUPS, ImportPlan
from garrison.registry.model import Agent
from garrison.registry.record_store import RecordStore

MAX_IMPORTED_AT_ONCE = 400
"""Agents that are written concurrently."""

IMPORT_WAITS_S = 30.0
"""Time for which an import waits for an engine without an answer."""


class ImportStore:
    """Carries out the plan of `importing.plan_import`. Repeating an import adds nothing twice."""

    def __init__(self, records: RecordStore, clock: Clock) -> None:
        self._records = records
        self._clock = clock

    async def carry_out(self, plan: ImportPlan, path: str) -> ImportPlan:
        """The plan with a fault for each refused agent. `ClusterUnavailable` when the engine stays away; added agents
        stay."""
        refused: list[Diagnostic] = []
        for first in range(0, len(plan.add), MAX_IMPORTED_AT_ONCE):
            refused += await self._add_with_retries(plan.add[first : first + MAX_IMPORTED_AT_ONCE], path)
        for identity, wanted in plan.regroup:
            await self._records.change(identity, _with_first_groups(wanted))
        return replace(plan, faults=(*plan.faults, *refused))

    async def _add_with_retries(self, agents: Sequence[Agent], path: str) -> list[Diagnostic]:
        """Adds some agents and returns a fault for each refused agent.

        After a lost answer, or when another node imports the same file, some agents may be written already. The next try
        adds only the others.
        """
        until, is_sure = self._clock.monotonic() + IMPORT_WAITS_S, True
        left, blocked = agents, len(agents) + 1
        while True:
            try:
                if not is_sure:
                    left = [agent for agent in agents if not await self._records.has(agent)]
                refused = await self._add_agents(left)
            except ClusterUnavailable:
                if self._clock.monotonic() >= until:
                    raise
                await self._clock.sleep(1.0)
                is_sure = False
                continue
            if not refused or len(refused) >= blocked:
                return [
                    Diagnostic(
                        path=path, line=0, found=f"agent {agent.id} '{agent.name}'", expected=str(error)
                    )
                    for agent, error in refused
                ]
            blocked, is_sure = len(refused), False

    async def _add_agents(self, agents: Sequence[Agent]) -> list[tuple[Agent, Refused]]:
        """Adds agents concurrently and returns the refused ones. Raises the first other failure."""
        refused = []
        adding = (add_agent(self._records, agent) for agent in agents)
        outcomes = await asyncio.gather(*adding, return_exceptions=True)
        for agent, outcome in zip(agents, outcomes, strict=True):
            if isinstance(outcome, Refused):
                refused.append((agent, outcome))
            elif isinstance(outcome, BaseException):
                raise outcome
        return refused


def _with_first_groups(wanted: tuple[str, ...]) -> Callable[[Agent], Agent]:
    """A change that sets the groups of an agent without groups of its own."""
    return lambda agent: replace(agent, groups=wanted) if agent.groups in ((), DEFAULT_GROUPS) else agent
