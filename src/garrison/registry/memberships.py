"""The former groups of each agent id, which decide who may read its past alerts. Pure.

    past.<id>    [[since_ms, until_ms, ["web"]], ...]     the ended memberships, oldest first

The present membership is not in this entry: the agent's record has its groups and its start.
The entry is apart from the record, so that it outlives a purge.

Source: docs/decisions/064-enrollment-tokens-and-memberships.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Annotated

from msgspec import Meta, Struct

from garrison.core.agent_scope import END_MS, Milliseconds
from garrison.core.rpc import decode
from garrison.registry.group_settings import GroupSettings, SettingsByGroup, find_customer
from garrison.registry.model import Agent
from garrison.registry.source import Source

KEY_PREFIX = "past."

MAX_MEMBERSHIPS = 100
"""Ended memberships of one id. The oldest ones are joined into a period that no group may read."""

MAX_PURGED_AGENTS = 100_000
"""Purged agents whose memberships are kept. Beyond it, groups lose the alerts of those that were purged first."""

_AgentId = Annotated[str, Meta(pattern=r"\A[0-9]{1,8}\Z")]


class Membership(Struct, frozen=True, array_like=True):
    """The groups of an agent from `since_ms` until just before `until_ms`. `groups` is None if they are forgotten."""

    since_ms: Milliseconds
    until_ms: Milliseconds
    groups: tuple[str, ...] | None


Past = tuple[Membership, ...]
"""The ended memberships of one agent id, oldest first and without overlaps."""


class Tenure(Struct, frozen=True, array_like=True):
    """A host belonged to `customer` until just before `until_ms`. The name is empty for the site."""

    until_ms: Milliseconds
    customer: str

    @property
    def has_ended(self) -> bool:
        return self.until_ms < END_MS


Tenures = tuple[Tenure, ...]
"""The tenures of one agent id, oldest first. It belongs to the site after the last one."""


class SavedMemberships(Struct, frozen=True):
    """The memberships in a backup: the ended ones, and the Unix time at which each present one began.

    `settings` are those of the groups. A key file also lacks the claims in `sources`, and the times of enrollment.
    """

    ended: dict[_AgentId, Past] = {}
    member_since: dict[_AgentId, Annotated[float, Meta(ge=0, le=1e11)]] = {}
    settings: dict[str, GroupSettings] = {}
    sources: dict[_AgentId, Source] = {}
    added_at: dict[_AgentId, Annotated[float, Meta(ge=0, le=1e11)]] = {}


def past_key(agent_id: str) -> str:
    """Return the bucket key of an agent id's ended memberships."""
    return f"{KEY_PREFIX}{agent_id}"


def decode_past(text: bytes) -> Past:
    """Decode the ended memberships of one id. Raises `PeerError` if they are invalid."""
    return merge_pasts(decode(text, tuple[Membership, ...]), ())


def list_memberships(agent: Agent | None, past: Past) -> Past:
    """Return all memberships of an id. The last one lasts if the id has a record, even that of a removed agent."""
    if agent is None or (agent.removed and not agent.groups):
        return past
    return (*past, Membership(_get_present_start_ms(agent, past), END_MS, agent.groups))


def list_tenures(memberships: Past, settings: SettingsByGroup) -> Tenures:
    """Return the customers that an id has had. Forgotten groups count as the site."""
    tenures: list[Tenure] = []
    for item in memberships:
        customer = find_customer(settings, item.groups or ())
        if tenures and tenures[-1].customer == customer:
            tenures.pop()
        tenures.append(Tenure(item.until_ms, customer))
    if tenures and not tenures[-1].customer:
        tenures.pop()
    return tuple(tenures)


def find_tenure(tenures: Tenures, at: float) -> Tenure:
    """Return the tenure at a Unix time."""
    return next((item for item in tenures if round(at * 1000) < item.until_ms), Tenure(END_MS, ""))


def end_present_membership(agent: Agent, past: Past, now: float) -> Past:
    """Return the past with the agent's present membership, which ends at the Unix time `now`."""
    since_ms = _get_present_start_ms(agent, past)
    return merge_pasts((*past, Membership(since_ms, max(since_ms + 1, int(now * 1000)), agent.groups)), ())


def _get_present_start_ms(agent: Agent, past: Past) -> int:
    return max(int(agent.member_since * 1000), past[-1].until_ms if past else 0)


def merge_pasts(preferred: Past, other: Past) -> Past:
    """Return the memberships of `preferred`, and those of `other` that overlap none of them."""
    added = (
        entry
        for entry in other
        if all(entry.until_ms <= kept.since_ms or kept.until_ms <= entry.since_ms for kept in preferred)
    )
    merged = sorted((*preferred, *added), key=lambda entry: entry.since_ms)
    if len(merged) > MAX_MEMBERSHIPS:
        forgotten = len(merged) - MAX_MEMBERSHIPS + 1
        merged[:forgotten] = [Membership(merged[0].since_ms, merged[forgotten - 1].until_ms, None)]
    return tuple(merged)


def save_memberships(
    agents: Iterable[Agent], pasts: Mapping[str, Past], now: float, settings: SettingsByGroup | None = None
) -> SavedMemberships:
    """Return the memberships for a backup. Those of removed agents end, because a backup lacks their groups."""
    ended, member_since, sources, added_at = dict(pasts), {}, {}, {}
    for agent in agents:
        added_at[agent.id] = agent.added_at
        if not agent.removed:
            member_since[agent.id] = agent.member_since
            if agent.source is not None:
                sources[agent.id] = agent.source
        elif agent.groups:
            ended[agent.id] = end_present_membership(agent, pasts.get(agent.id, ()), now)
    return SavedMemberships(ended, member_since, dict(settings or {}), sources, added_at)
