"""Writes a node's agents back into an engine that lost them. It can be repeated after an interruption."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence

from garrison.coordination.link import MAX_TOGETHER, Bucket, BucketWrite
from garrison.coordination.table_id import TableCopy, stored_table_id
from garrison.core.errors import ClusterUnavailable, Conflict, PeerError
from garrison.registry import model
from garrison.registry.model import Agent, NameClaim
from garrison.registry.recovery import RecoveryPlan, plan_recovery, plan_update
from garrison.registry.sync import TABLE_KEY

log = logging.getLogger(__name__)

MAX_TRIES = 5
"""Attempts at one write that collides with enrollments."""

AGENTS_AT_ONCE = MAX_TOGETHER // 3
"""Each agent needs a record and at most two claims."""


async def plan_from(bucket: Bucket, snapshot: Sequence[Agent], copy: TableCopy) -> RecoveryPlan:
    """The plan for the engine's present agents. `copy` is the origin of `snapshot`."""
    entries = [entry for entry in await bucket.entries() if entry.key.startswith("agent.")]
    table = await stored_table_id(bucket, TABLE_KEY)
    present = []
    for entry in entries:
        try:
            present.append(model.decode_agent(entry.value, entry.revision))
        except PeerError as error:
            log.error("A record of the registry is ignored: %s", error.reason)
    if table.is_behind(copy):
        known_until = table.positions.get(copy.table.id, 0)
        return await asyncio.to_thread(plan_update, snapshot, present, known_until, table.restored_at)
    return await asyncio.to_thread(plan_recovery, snapshot, present)


async def write_back(bucket: Bucket, snapshot: Sequence[Agent], copy: TableCopy) -> RecoveryPlan:
    """The plan that was carried out; `ClusterUnavailable` when the engine did not take all of it."""
    first = await plan_from(bucket, snapshot, copy)
    plan, tries = first, 0
    while True:
        try:
            await _carry_out(bucket, plan)
            return first
        except (
            Conflict,
            ClusterUnavailable,
        ) as error:  # another write came between, or an answer was lost: compare again
            tries += 1
            if tries == MAX_TRIES:
                raise ClusterUnavailable(
                    f"the agents are not all restored yet, run the command again: {error}"
                ) from error
            log.info("Restoring agents continues: %s", error)
            await asyncio.sleep(0)
        plan = await plan_from(bucket, snapshot, copy)


async def _carry_out(bucket: Bucket, plan: RecoveryPlan) -> None:
    """Deletes agents last, because a repeated try must still see which hosts enrolled again."""
    taken = {agent.id for agent in plan.drop}
    for agent in plan.outdated:
        await bucket.write(await _without(bucket, agent))
    for agent in plan.change:
        await bucket.write([_record(agent, agent.revision)])
    await _add(bucket, [agent for agent in plan.add if agent.id not in taken])
    for agent in plan.drop:
        await bucket.write(await _without(bucket, agent))
    await _add(bucket, [agent for agent in plan.add if agent.id in taken])


async def _add(bucket: Bucket, agents: Sequence[Agent]) -> None:
    for first in range(0, len(agents), AGENTS_AT_ONCE):
        writes: list[BucketWrite] = []
        for agent in agents[first : first + AGENTS_AT_ONCE]:
            writes += [_record(agent, 0), *_claims(agent)]
        await bucket.write(writes)


async def _without(bucket: Bucket, agent: Agent) -> list[BucketWrite]:
    """The writes that delete the record and its claims."""
    writes = [BucketWrite(key=model.agent_key(agent.id), value=None, revision=agent.revision)]
    for key in model.claims_of(agent):
        entry = await bucket.get(key)
        if entry is not None and model.decode_claim(entry.value).id == agent.id:
            writes.append(BucketWrite(key=key, value=None, revision=entry.revision))
    return writes


def _record(agent: Agent, revision: int) -> BucketWrite:
    return BucketWrite(key=model.agent_key(agent.id), value=model.encode_agent(agent), revision=revision)


def _claims(agent: Agent) -> list[BucketWrite]:
    if agent.removed:
        return []
    claim = model.encode_claim(NameClaim(id=agent.id, at=agent.added_at))
    return [BucketWrite(key=key, value=claim, revision=0) for key in model.claims_of(agent)]
