"""Writes a node's agents back into an engine that lost them. It can be repeated after an interruption."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from garrison.coordination.link import MAX_TOGETHER, Bucket, BucketWrite
from garrison.coordination.table_id import TableCopy, stored_table_id
from garrison.core.errors import ClusterUnavailable, Conflict, PeerError
from garrison.registry import model
from garrison.registry.importing import DEFAULT_GROUPS
from garrison.registry.model import Agent, NameClaim
from garrison.registry.sync import TABLE_KEY
from garrison.wire.address import is_single

log = logging.getLogger(__name__)


MAX_TRIES = 5
"""Attempts at one write that collides with enrollments."""

AGENTS_AT_ONCE = MAX_TOGETHER // 3
"""Each agent needs a record and at most two claims."""


# Plans which agents of a node's copy return to an engine that lost them.
#
# An agent that the engine has with the same key needs no change. Some hosts may have enrolled again since the loss.
# Such a host uses its new key, so its former agent returns as a removed agent, and the id stays taken. If the host got
# the id of another agent, that agent gets its id back, and the host has to enroll once more.


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryPlan:
    """The steps: `add` creates records with their claims, `change` replaces records, `drop` deletes agents first.

    `left` names each host that enrolled again, and the consequence. `present` is the number of unchanged agents.
    """

    add: tuple[Agent, ...] = ()
    change: tuple[Agent, ...] = ()
    drop: tuple[Agent, ...] = ()
    outdated: tuple[Agent, ...] = ()
    """Agents from an older copy that the newer copy has removed. They are deleted before all other steps."""
    present: int = 0
    left: tuple[str, ...] = ()


def plan_recovery(snapshot: Iterable[Agent], engine: Iterable[Agent]) -> RecoveryPlan:
    """The plan that restores the agents of `snapshot`. After it was carried out, the next plan is empty."""
    former = {agent.id: agent for agent in snapshot}
    there = {agent.id: agent for agent in engine}
    newer = [
        agent
        for agent in there.values()
        if not agent.removed and not _has_same_key(former.get(agent.id), agent)
    ]
    names = {agent.name: agent for agent in newer}
    addresses = {agent.ip: agent for agent in newer if is_single(agent.ip)}
    add, change, drop, left, present = [], [], [], [], 0
    for agent in former.values():
        known = there.get(agent.id)
        if known is not None and _has_same_key(agent, known):
            present += 1
            if known.groups in ((), DEFAULT_GROUPS) and agent.groups not in ((), known.groups):
                change.append(replace(known, groups=agent.groups))
            continue
        if known is not None:
            drop.append(known)
            if not known.removed:
                left.append(f"'{known.name}' got id {known.id} of '{agent.name}' and has to enroll once more")
        taken = None if agent.removed else names.get(agent.name) or addresses.get(agent.ip)
        if taken is not None:
            groups = ", ".join(agent.groups)
            left.append(
                f"'{agent.name}' enrolled anew: its former agent {agent.id} (groups {groups}) is removed"
            )
        add.append(agent if taken is None else replace(agent, removed=True))
    return RecoveryPlan(
        add=tuple(add), change=tuple(change), drop=tuple(drop), present=present, left=tuple(left)
    )


def plan_update(
    snapshot: Iterable[Agent], engine: Iterable[Agent], known_until: int, restored_at: int
) -> RecoveryPlan:
    """The plan for an engine that was restored from an older copy than `snapshot`.

    The older copy had the snapshot's revisions up to `known_until`. The engine's revisions above `restored_at` are
    changes since that restore, and they stay.
    """
    newer = {agent.id: agent for agent in snapshot}
    outdated, regrouped, remaining = [], [], {}
    for agent in engine:
        wanted = newer.get(agent.id)
        if agent.revision <= restored_at and wanted != agent:
            if wanted is None or wanted.entry != agent.entry:
                outdated.append(agent)
                continue
            regrouped.append(replace(agent, groups=wanted.groups))
        remaining[agent.id] = agent
    restored = [
        agent
        for agent in newer.values()
        if agent.revision > known_until or _has_same_key(remaining.get(agent.id), agent)
    ]
    plan = plan_recovery(restored, remaining.values())
    return replace(plan, outdated=tuple(outdated), change=tuple(regrouped))


def _has_same_key(one: Agent | None, other: Agent) -> bool:
    return one is not None and one.key == other.key


async def plan_from_bucket(bucket: Bucket, snapshot: Sequence[Agent], copy: TableCopy) -> RecoveryPlan:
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


async def restore_agents(bucket: Bucket, snapshot: Sequence[Agent], copy: TableCopy) -> RecoveryPlan:
    """The plan that was carried out; `ClusterUnavailable` when the engine did not take all of it."""
    first = await plan_from_bucket(bucket, snapshot, copy)
    plan, tries = first, 0
    while True:
        try:
            await _execute_plan(bucket, plan)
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
        plan = await plan_from_bucket(bucket, snapshot, copy)


async def _execute_plan(bucket: Bucket, plan: RecoveryPlan) -> None:
    """Deletes agents last, because a repeated try must still see which hosts enrolled again."""
    taken = {agent.id for agent in plan.drop}
    for agent in plan.outdated:
        await bucket.write(await _deletion_writes(bucket, agent))
    for agent in plan.change:
        await bucket.write([_record_write(agent, agent.revision)])
    await _add_agents(bucket, [agent for agent in plan.add if agent.id not in taken])
    for agent in plan.drop:
        await bucket.write(await _deletion_writes(bucket, agent))
    await _add_agents(bucket, [agent for agent in plan.add if agent.id in taken])


async def _add_agents(bucket: Bucket, agents: Sequence[Agent]) -> None:
    for first in range(0, len(agents), AGENTS_AT_ONCE):
        writes: list[BucketWrite] = []
        for agent in agents[first : first + AGENTS_AT_ONCE]:
            writes += [_record_write(agent, 0), *_claim_writes(agent)]
        await bucket.write(writes)


async def _deletion_writes(bucket: Bucket, agent: Agent) -> list[BucketWrite]:
    """The writes that delete the record and its claims."""
    writes = [BucketWrite(key=model.agent_key(agent.id), value=None, revision=agent.revision)]
    for key in model.claim_keys(agent):
        entry = await bucket.get(key)
        if entry is not None and model.decode_claim(entry.value).id == agent.id:
            writes.append(BucketWrite(key=key, value=None, revision=entry.revision))
    return writes


def _record_write(agent: Agent, revision: int) -> BucketWrite:
    return BucketWrite(key=model.agent_key(agent.id), value=model.encode_agent(agent), revision=revision)


def _claim_writes(agent: Agent) -> list[BucketWrite]:
    if agent.removed:
        return []
    claim = model.encode_claim(NameClaim(id=agent.id, at=agent.added_at))
    return [BucketWrite(key=key, value=claim, revision=0) for key in model.claim_keys(agent)]
