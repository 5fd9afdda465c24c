"""Keeps revocations in force while the bucket `agents` is older than a node's copy (see `coordination.timeline`).

A removal counts on whichever side of the fork it was made. All other differences wait for `garrison cluster recover`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from garrison.coordination.kept_mirror import exchange_deletions
from garrison.coordination.link import Bucket, BucketEntry
from garrison.core.agent_scope import END_MS
from garrison.core.errors import Conflict, PeerError, Refused
from garrison.core.rpc import encode
from garrison.registry import memberships, model
from garrison.registry.agent_table import AgentTable
from garrison.registry.group_settings import SETTINGS_KEY
from garrison.registry.memberships import Past
from garrison.registry.model import Agent
from garrison.registry.record_store import build_removal_writes
from garrison.registry.recovery_store import decode_agent_entries, plan_update_after_restore
from garrison.registry.token import TokenChanges, used_key
from garrison.registry.token_store import TokenStore

log = logging.getLogger(__name__)


async def hold_revocations(
    table: AgentTable, tokens: TokenStore, bucket: Bucket, common: tuple[int, int], changes: TokenChanges
) -> bool:
    """Repeat each side's removals on the other side. Return True if the bucket lacked any change of `table`.

    `common` is the last revision that both have, in the numbers of the copy and of the bucket. Raises
    `CoordinationError`.
    """
    known_until, common_until = common
    entries = await bucket.list_entries()
    stored = {agent.id: agent for agent in await asyncio.to_thread(decode_agent_entries, entries)}
    for entry in entries:
        if entry.revision > common_until and entry.key.startswith(memberships.KEY_PREFIX):
            own = table.get_including_removed(entry.key.removeprefix(memberships.KEY_PREFIX))
            with suppress(PeerError):  # the watch logs a damaged entry
                if own and own.id not in stored and _has_ended(own, memberships.decode_past(entry.value)):
                    table.delete(own.id)
    may_write = await bucket.read_end() is not None  # a restricted node only reads
    lost = [own for own in table.snapshot() if own.id not in stored or stored[own.id].key != own.key]
    ended = await exchange_deletions(bucket, _name_lost_removals(table, lost, entries) if may_write else ())
    for own in lost:
        if not own.removed and f"{own.id}@{int(own.added_at * 1000)}" in ended:
            table.apply_local_write(replace(own, removed=True, revision=own.revision + 1))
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
        plan_update_after_restore, table.snapshot(), stored.values(), known_until, common_until
    )
    has_differences = bool(plan.add or plan.change or plan.outdated) or _lacks_settings(
        table, entries, common_until
    )
    if not may_write:
        return bool(revived) or has_differences
    revived = [agent for agent in revived if await _was_added_until(bucket, agent, common_until)]
    for agent in revived:
        with suppress(Conflict):  # the other write causes another comparison
            await bucket.write(await build_removal_writes(bucket, agent, purge=False))
            log.warning(
                "Agent %s is removed again, because the cluster engine had lost its removal", agent.id
            )
    has_older_tokens = await _hold_token_changes(tokens, changes, known_until)
    return bool(revived or has_older_tokens or has_differences)


def _lacks_settings(table: AgentTable, entries: Iterable[BucketEntry], common_until: int) -> bool:
    """Return True if the bucket has lost a change of the groups' settings."""
    entry = next((entry for entry in entries if entry.key == SETTINGS_KEY), None)
    if entry is None:
        return bool(table.group_settings)
    return entry.revision <= common_until and entry.value != encode(table.group_settings)


def _name_lost_removals(
    table: AgentTable, lost: Iterable[Agent], entries: Iterable[BucketEntry]
) -> list[str]:
    """Return the removed agents that the bucket lacks, oldest first, for the nodes that have missed their removal.

    Their ids may be in use again, so each name also has the time at which the agent was added.
    """
    ended = [(int(own.added_at * 1000), own.id) for own in lost if own.removed]
    values = {entry.key: entry.value for entry in entries}
    for agent_id, past in table.pasts.items():  # a purged agent began with one of these memberships
        if encode(past) != values.get(memberships.past_key(agent_id)):
            heir = table.get_including_removed(agent_id)
            heir_ms = int(heir.added_at * 1000) if heir else END_MS
            ended += [(membership.since_ms, agent_id) for membership in past if membership.since_ms < heir_ms]
    return [f"{agent_id}@{at_ms}" for at_ms, agent_id in sorted(ended)]


async def _was_added_until(bucket: Bucket, agent: Agent, revision: int) -> bool:
    """Return False for an agent that somebody added after `revision`. Only that writes the claim of its name anew."""
    if agent.revision <= revision:
        return True
    claim = await bucket.get(model.name_claim_key(agent.name))
    return claim is None or claim.revision <= revision


async def _hold_token_changes(tokens: TokenStore, changes: TokenChanges, known_until: int) -> bool:
    """End the tokens whose revocation or uses the bucket lacks, and return True if there were any."""
    has_any = False
    for token in (stored.token for stored in await tokens.read_stored()):
        if token.id in changes.revoked:
            has_any = True
            with suppress(Refused):  # another node has just repeated this revocation
                await tokens.revoke(token.id)
        elif changes.last_uses.get(used_key(token.id), 0) > known_until and not token.is_used_up:
            has_any = True
            with suppress(Conflict):  # the other write causes another comparison
                await tokens.use_up(token.id)
                log.warning(
                    "The enrollment token %d ends, because the cluster engine lost uses of it", token.id
                )
    return has_any


def _has_ended(agent: Agent, past: Past) -> bool:
    """Return True if a membership in `past` ended after the agent was added, which without a record means a purge."""
    return bool(past) and past[-1].until_ms > int(agent.added_at * 1000)
