"""Changes of many agents in one call: some run in parallel, and the journal gets one entry for all."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager

from garrison.api.agents.items import AgentRow
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.cluster.audit.changes import Kind, describe_agent_change
from garrison.core.batches import batched
from garrison.core.tasks import run_all

MAX_AT_ONCE = 50
"""Agents changed in parallel."""


@asynccontextmanager
async def record_changed_agents(call: Call, api: Api, kind: Kind, what: str = "") -> AsyncIterator[list[str]]:
    """Collect the ids of changed agents and record them in the journal, even when the call ends early."""
    done: list[str] = []
    try:
        yield done
    finally:
        if done:
            await api.cluster.note(kind, describe_agent_change(sorted(done, key=int), what), call.who)


async def change_each(rows: Iterable[AgentRow], change: Callable[[AgentRow], Awaitable[None]]) -> None:
    """Call `change` for every row, up to `MAX_AT_ONCE` in parallel."""

    async def once(row: AgentRow) -> None:
        await change(row)

    for some in batched(rows, MAX_AT_ONCE):
        await run_all(*(once(row) for row in some), name="api.change")
