"""Plans which agents of a node's copy return to an engine that lost them. Pure.

An agent that the engine has with the same key needs no change. Some hosts may have enrolled again since the loss.
Such a host uses its new key, so its former agent returns as a removed agent, and the id stays taken. If the host got
the id of another agent, that agent gets its id back, and the host has to enroll once more.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from garrison.registry.importing import DEFAULT_GROUPS
from garrison.registry.model import Agent
from garrison.wire.address import is_single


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
        agent for agent in there.values() if not agent.removed and not _is_same(former.get(agent.id), agent)
    ]
    names = {agent.name: agent for agent in newer}
    addresses = {agent.ip: agent for agent in newer if is_single(agent.ip)}
    add, change, drop, left, present = [], [], [], [], 0
    for agent in former.values():
        known = there.get(agent.id)
        if known is not None and _is_same(agent, known):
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
        if agent.revision > known_until or _is_same(remaining.get(agent.id), agent)
    ]
    plan = plan_recovery(restored, remaining.values())
    return replace(plan, outdated=tuple(outdated), change=tuple(regrouped))


def _is_same(one: Agent | None, other: Agent) -> bool:
    return one is not None and one.key == other.key
