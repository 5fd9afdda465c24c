"""Enrolls an agent: replaces the former holder of its name or address where that is allowed, and finds a free id."""

from __future__ import annotations

import logging
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Protocol

from garrison.config.model import ForceConfig
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import Conflict, Refused
from garrison.registry import model
from garrison.registry.agent_table import AgentTable
from garrison.registry.ids import IdAllocator
from garrison.registry.lookup_store import AgentLookup
from garrison.registry.model import Agent
from garrison.registry.record_store import RecordStore
from garrison.registry.statuses.model import AgentStatus
from garrison.wire.address import is_single
from garrison.wire.client_keys import next_id

log = logging.getLogger(__name__)


MAX_ID_TRIES = 10_000
"""Ids that one enrollment tries."""

MAX_OFFERS = 4096
"""Enrolled agents in memory whose key may not have arrived."""

DEFAULT_FORCE = ForceConfig()


# Decides if a new agent may replace the agent that has its name or address.
#
# Source: docs/protocol/agent-channel.md 2.6.


@dataclass(frozen=True, slots=True)
class NameHolder:
    """The agent that has the name or address. `status` is None when it is unknown."""

    agent: Agent
    status: AgentStatus | None


def why_not_replace(standing: NameHolder, force: ForceConfig, key_hash: str | None, now: float) -> str | None:
    """The reason why the holder stays, as text for the manager's log; None when it may be replaced.

    `now` is seconds since 1970. `key_hash` is the hash that the new agent sent as K.
    """
    agent, status = standing.agent, standing.status
    who = f"Agent '{agent.id}'"
    if not force.enabled:
        return f"{who} won't be removed because the force option is disabled."
    if status is None:
        return f"{who} can't be replaced since it is not disconnected."
    if force.disconnected_time_enabled and status.state != "never_connected":
        if status.state != "disconnected" or status.disconnected_at == 0:
            return f"{who} can't be replaced since it is not disconnected."
        if now - status.disconnected_at < force.disconnected_time_s:
            return f"{who} has not been disconnected long enough to be replaced."
    if force.after_registration_time_s and now - agent.added_at < force.after_registration_time_s:
        return f"{who} doesn't comply with the registration time to be removed."
    if force.key_mismatch and key_hash is not None and key_hash.lower() == agent.entry.hash():
        return f"{who} key already exists on the manager."
    return None


@dataclass(frozen=True, slots=True, kw_only=True)
class NewAgent:
    """A checked request for a new agent.

    `source` is the address of the requester. `reserved_name` is the host's own name, which no agent may take. Only tools
    set `id` and `key`.
    """

    name: str
    ip: str = "any"
    groups: tuple[str, ...] = ()
    key_hash: str | None = None
    source: str = ""
    force: ForceConfig = DEFAULT_FORCE
    reserved_name: str | None = None
    id: str | None = None
    key: str | None = field(default=None, repr=False)


class DuplicateAgent(Refused):
    """The name or address belongs to an agent that stays. `reason` is for the manager's log."""

    def __init__(self, message: str, code: int, reason: str) -> None:
        super().__init__(message, code)
        self.reason = reason


class DuplicateId(Refused):
    """Another agent has the id."""


class StatusLookup(Protocol):
    """Returns the status of an agent; None for an agent that never connected."""

    def __call__(self, identity: str) -> AgentStatus | None: ...


class EnrollmentStore:
    """Enrollments at this node."""

    def __init__(
        self,
        table: AgentTable,
        lookup: AgentLookup,
        records: RecordStore,
        clock: Clock,
        entropy: Entropy,
        status_of: StatusLookup,
        turn: Callable[[], tuple[int, int]],
    ) -> None:
        """`turn` returns this node's place among the live nodes, from 0, and their number."""
        self._table = table
        self._lookup = lookup
        self._records = records
        self._clock = clock
        self._entropy = entropy
        self._status_of = status_of
        self._turn = turn
        self._ids = IdAllocator()
        self._offers: OrderedDict[str, int] = OrderedDict()
        """Agent id -> revision of its name claim, until the agent has its key."""

    async def enroll(self, order: NewAgent) -> Agent:
        """See `Registry.enroll`."""
        now = self._clock.now().timestamp()
        holder = await self._holder_of_address(order)
        if holder is not None:
            if await self._is_repeated(holder, order):
                return holder
            await self._replace(holder, order, now, f"Duplicate IP: {order.ip}", 9007)
        if order.name == order.reserved_name:
            raise Refused(f"Invalid agent name: {order.name}", 9005)
        holder = self._table.by_name(order.name)
        if holder is None:
            try:
                return await self._create_agent(order, now)
            except DuplicateAgent:
                holder = await self._lookup.claimant(model.name_key(order.name))
                if holder is None:
                    raise
        if await self._is_repeated(holder, order):
            return holder
        await self._replace(holder, order, now, f"Duplicate agent name: {order.name}", 9008)
        return await self._create_agent(order, now)

    async def confirm_delivery(self, agent: Agent) -> None:
        """See `Registry.confirm_delivery`."""
        if not (revision := self._offers.pop(agent.id, 0)):
            if (claim := await self._records.name_claim(agent)) is None:
                return
            revision = claim.revision
        await self._records.end_offer(agent, revision)

    async def _holder_of_address(self, order: NewAgent) -> Agent | None:
        if order.ip == "any":
            return None
        if not is_single(order.ip):
            return next((agent for agent in self._table.agents() if agent.ip == order.ip), None)
        return self._table.by_address(order.ip) or await self._lookup.claimant(model.address_key(order.ip))

    async def _is_repeated(self, holder: Agent, order: NewAgent) -> bool:
        """True when an earlier request with the same content created `holder`, and its answer may have been lost."""
        status = self._status_of(holder.id)
        never_seen = status is None or status.state == "never_connected"
        same = holder.name == order.name and holder.ip == order.ip and holder.groups == order.groups
        if not (same and never_seen and order.source):
            return False
        claim = await self._records.name_claim(holder)
        return claim is not None and model.decode_claim(claim.value).offered_to == order.source

    async def _replace(self, holder: Agent, order: NewAgent, now: float, text: str, code: int) -> None:
        status = self._status_of(holder.id) or AgentStatus(id=holder.id)
        reason = why_not_replace(NameHolder(holder, status), order.force, order.key_hash, now)
        if reason is not None:
            raise DuplicateAgent(text, code, reason)
        log.info("Duplicate name. Removing old agent '%s' (id '%s').", holder.name, holder.id)
        await self._records.remove(holder.id, purge=False)

    async def _create_agent(self, order: NewAgent, now: float) -> Agent:
        agent = Agent(
            id=order.id or "",
            name=order.name,
            ip=order.ip,
            key=order.key or self._entropy.bytes(32).hex(),
            groups=order.groups,
            added_at=now,
        )
        if order.id is None:
            return await self._add_with_next_id(agent, order.source)
        return await self._add_and_track_offer(agent, order.source)

    async def _add_with_next_id(self, agent: Agent, source: str) -> Agent:
        number = self._ids.take(self._table.highest_id, self._clock.monotonic())
        try:
            for _ in range(MAX_ID_TRIES):
                try:
                    return await self._add_and_track_offer(replace(agent, id=next_id(number - 1)), source)
                except DuplicateId:
                    number = self._ids.allocate_after_conflict(number, self._table.highest_id, *self._turn())
            raise Refused("Internal error", 9001)
        except Refused:
            self._ids.give_back(number)
            raise

    async def _add_and_track_offer(self, agent: Agent, source: str) -> Agent:
        agent, revision = await add_agent(self._records, agent, source)
        if source:
            self._offers[agent.id] = revision
            if len(self._offers) > MAX_OFFERS:
                self._offers.popitem(last=False)
        return agent


async def add_agent(records: RecordStore, agent: Agent, source: str = "") -> tuple[Agent, int]:
    """As `RecordStore.add`, with `DuplicateAgent` or `DuplicateId` in place of `Conflict`."""
    try:
        return await records.add(agent, source)
    except Conflict as conflict:
        if model.name_key(agent.name) in conflict.keys:
            text, code = f"Duplicate agent name: {agent.name}", 9008
        elif is_single(agent.ip) and model.address_key(agent.ip) in conflict.keys:
            text, code = f"Duplicate IP: {agent.ip}", 9007
        else:
            raise DuplicateId("Duplicate ID", 9012) from None
        raise DuplicateAgent(text, code, "another node has just enrolled it") from None
