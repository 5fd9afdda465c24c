"""Keeps revocations in force while the bucket `agents` is older than a node's copy (see `coordination.timeline`).

A removal counts on whichever side of the fork it was made. All other differences wait for `garrison cluster recover`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from garrison.coordination.link import Bucket
from garrison.core.errors import Conflict, PeerError
from garrison.registry import memberships
from garrison.registry.agent_table import AgentTable
from garrison.registry.memberships import Past
from garrison.registry.model import Agent
from garrison.registry.record_store import build_removal_writes
from garrison.registry.recovery_store import decode_agent_entries, plan_update_after_restore
from garrison.registry.token_store import TokenStore

log = logging.getLogger(__name__)


async def hold_revocations(
    table: AgentTable, tokens: TokenStore, bucket: Bucket, common_until: int, revoked_tokens: Collection[int]
) -> bool:
    """Repeat each side's removals on the other side. Return True if the bucket lacked any change of `table`.

    `common_until` is the last revision that both have. Raises `CoordinationError`.
    """
    entries = await bucket.list_entries()
    stored = {agent.id: agent for agent in await asyncio.to_thread(decode_agent_entries, entries)}
    for entry in entries:
        if entry.revision > common_until and entry.key.startswith(memberships.KEY_PREFIX):
            own = table.get_including_removed(entry.key.removeprefix(memberships.KEY_PREFIX))
            with suppress(PeerError):  # the watch logs a damaged entry
                if own and own.id not in stored and _has_ended(own, memberships.decode_past(entry.value)):
                    table.delete(own.id)
    revived = []
    for agent in stored.values():
        own = table.get_including_removed(agent.id)
        is_same = own is not None and own.key == agent.key
        if agent.removed:
            if own and is_same and not own.removed and agent.revision > common_until:
                table.apply_local_write(replace(own, removed=True, revision=own.revision + 1))
        elif own.removed if own and is_same else _has_ended(agent, table.pasts.get(agent.id, ())):
            revived.append(agent)
    plan = await asyncio.to_thread(
        plan_update_after_restore, table.snapshot(), stored.values(), common_until, common_until
    )
    if await bucket.read_end() is None:  # a restricted node only reads
        return bool(revived or plan.add or plan.change or plan.outdated)
    for agent in revived:
        with suppress(Conflict):  # the other write causes another comparison
            await bucket.write(await build_removal_writes(bucket, agent, purge=False))
            log.warning(
                "Agent %s is removed again, because the cluster engine had lost its removal", agent.id
            )
    revived_tokens = [token.id for token in await tokens.list_tokens() if token.id in revoked_tokens]
    for token_id in revived_tokens:
        await tokens.revoke(token_id)
    return bool(revived or revived_tokens or plan.add or plan.change or plan.outdated)


def _has_ended(agent: Agent, past: Past) -> bool:
    """Return True if the agent's present membership has ended in `past`, which without a record means a purge."""
    return bool(past) and past[-1].until_ms > round(max(agent.added_at, agent.member_since) * 1000)
