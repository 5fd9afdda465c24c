"""Helpers for API calls that change many agents.

The changes run concurrently, and the audit journal gets a single entry for the whole call.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager

from garrison.api.agents.items import AgentRow
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.cluster.audit.changes import Kind, describe_agent_change
from garrison.core.batches import batched
from garrison.core.tasks import run_concurrently

MAX_CONCURRENT_CHANGES = 50
"""Maximum number of agents that one API call changes concurrently."""


@asynccontextmanager
async def audit_changed_agents(
    call: Call, api: Api, audit_event_type: Kind, detail: str = ""
) -> AsyncIterator[list[str]]:
    """Yield a list to which the caller appends the ids of the agents that it changed.

    On exit, even after an error, record these ids in the audit journal.
    """
    changed_ids: list[str] = []
    try:
        yield changed_ids
    finally:
        if changed_ids:
            await api.cluster.record_change(
                audit_event_type,
                describe_agent_change(sorted(changed_ids, key=int), detail),
                call.caller_name,
            )


async def change_agents_concurrently(
    rows: Iterable[AgentRow], change_agent: Callable[[AgentRow], Awaitable[None]]
) -> None:
    """Await `change_agent` for every agent row, up to `MAX_CONCURRENT_CHANGES` at a time."""

    async def apply_to_row(row: AgentRow) -> None:
        await change_agent(row)

    for batch in batched(rows, MAX_CONCURRENT_CHANGES):
        await run_concurrently(*(apply_to_row(row) for row in batch), name="api.change")
