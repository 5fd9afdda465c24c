"""Looks up agents in the cluster engine that are not yet in this node's in-memory table."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Awaitable, Callable
from functools import partial

from garrison.coordination.link import BucketEntry
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, CoordinationError, PeerError
from garrison.core.limits.rate import RateLimit
from garrison.registry import model
from garrison.registry.agent_table import AgentTable
from garrison.registry.model import Agent
from garrison.registry.sync import RegistrySync

NEGATIVE_CACHE_TTL_S = 1.0
"""Seconds for which an id or address that was not found is not looked up again."""

MAX_NEGATIVE_CACHE_ENTRIES = 4096
"""Maximum number of ids and addresses that are remembered as not found."""

MAX_LOOKUPS_PER_S = 500
"""Rate limit for lookups of unknown agents in the cluster engine, because any peer can cause them."""


class AgentLookup:
    """Looks up unknown agents in the cluster engine at a limited rate, because hostile peers may try one id after
    another.
    """

    def __init__(self, table: AgentTable, sync: RegistrySync, clock: Clock) -> None:
        self._table = table
        self._sync = sync
        self._clock = clock
        self._unknown: OrderedDict[str, float] = OrderedDict()
        self.limit = RateLimit(burst=MAX_LOOKUPS_PER_S, per_s=MAX_LOOKUPS_PER_S)
        self.failures = 0
        """Number of failed cluster engine lookups for agents that may have just enrolled at another node.

        Ids up to the highest known id are not counted, and neither are agents that the engine already reported as
        unknown. No node would accept those agents.
        """

    async def find(self, agent_id: str) -> Agent | None:
        """Return the agent with this id, from memory or the cluster engine; None if there is none.

        Raises `CoordinationError` if the engine is unavailable.
        """
        if (
            (agent := self._table.agent(agent_id)) is not None
            or not agent_id.isdecimal()
            or len(agent_id) > 8
        ):
            return agent
        is_old = int(agent_id) <= self._table.highest_id
        return await self._look_up_rate_limited(
            f"id:{agent_id}", partial(self._read_agent, agent_id), is_old_id=is_old
        )

    async def find_address(self, ip: str) -> Agent | None:
        """Return the agent registered with exactly this IP address, from memory or the cluster engine; None if there is
        none.

        Raises `CoordinationError` if the engine is unavailable.
        """
        return self._table.by_address(ip) or await self._look_up_rate_limited(
            f"ip:{ip}", partial(self._read_agent_by_address, ip)
        )

    async def find_agent_by_claim_key(self, claim_key: str) -> Agent | None:
        """Return the agent that holds the name or address reservation stored under `claim_key` in the cluster engine.

        Return None if no agent holds it, or if that agent is removed.
        """
        bucket = await self._sync.get_bucket()
        entry = await bucket.get(claim_key)
        if entry is None:
            return None
        record = await bucket.get(model.agent_key(model.decode_claim(entry.value).id))
        if record is None:
            return None
        agent = model.decode_agent(record.value, record.revision)
        if self._is_news(record, agent.id):
            self._table.apply_bucket_entry(record)
        return (
            agent
            if claim_key in model.list_name_and_address_claim_keys(agent) and not agent.removed
            else None
        )

    async def _look_up_rate_limited(
        self, cache_key: str, read_agent: Callable[[], Awaitable[Agent | None]], *, is_old_id: bool = False
    ) -> Agent | None:
        now, unknown_since = self._clock.monotonic(), self._unknown.get(cache_key)
        if unknown_since is not None and now - unknown_since < NEGATIVE_CACHE_TTL_S:
            return None
        if not self.limit.try_acquire("engine", now):
            raise ClusterUnavailable(f"more than {MAX_LOOKUPS_PER_S} agents are looked up in a second")
        try:
            self._sync.require_no_data_loss()
            agent = await read_agent()
        except CoordinationError:
            if not is_old_id and unknown_since is None:
                self.failures += 1
            raise
        if agent is None:
            self._add_to_negative_cache(cache_key)
        return agent

    async def _read_agent(self, agent_id: str) -> Agent | None:
        entry = await (await self._sync.get_bucket()).get(model.agent_key(agent_id))
        if entry is not None and self._is_news(entry, agent_id):
            self._table.apply_bucket_entry(entry)
        return self._table.agent(agent_id)

    def _is_news(self, record: BucketEntry, agent_id: str) -> bool:
        """Return False for a record that may come from an engine that went back. Only the watch may bring that one."""
        own = self._table.get_including_removed(agent_id)
        is_revoked = own is not None and own.removed and own.key.encode() in record.value
        return record.revision > self._sync.position and not is_revoked

    async def _read_agent_by_address(self, ip: str) -> Agent | None:
        claim = await (await self._sync.get_bucket()).get(model.address_claim_key(ip))
        try:
            return await self._read_agent(model.decode_claim(claim.value).id) if claim is not None else None
        except PeerError as error:
            raise CoordinationError(f"the entry of this address is damaged: {error.reason}") from error

    def _add_to_negative_cache(self, key: str) -> None:
        self._unknown[key] = self._clock.monotonic()
        self._unknown.move_to_end(key)
        while len(self._unknown) > MAX_NEGATIVE_CACHE_ENTRIES:
            self._unknown.popitem(last=False)
