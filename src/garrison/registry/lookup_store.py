"""Finds agents in the engine that this node's memory does not know yet."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Awaitable, Callable
from functools import partial

from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, CoordinationError, PeerError
from garrison.core.limits.rate import RateLimit
from garrison.registry import model
from garrison.registry.agent_table import AgentTable
from garrison.registry.model import Agent
from garrison.registry.sync import RegistrySync

UNKNOWN_FOR_S = 1.0
"""Time for which an unknown id is not asked for again."""

MAX_UNKNOWN = 4096
"""Unknown ids in memory."""

LOOKUPS_PER_S = 500
"""Lookups of unknown ids in the engine, which any peer can cause."""


class AgentLookup:
    """Asks the engine at a limited rate, because hostile peers may try one id after the other."""

    def __init__(self, table: AgentTable, sync: RegistrySync, clock: Clock) -> None:
        self._table = table
        self._sync = sync
        self._clock = clock
        self._unknown: OrderedDict[str, float] = OrderedDict()
        self.limit = RateLimit(burst=LOOKUPS_PER_S, per_s=LOOKUPS_PER_S)
        self.failures = 0
        """The number of lookups that the engine did not answer, for agents that may have enrolled at another node since.

        An old id does not count, nor an agent that the engine has called unknown, because no node would take them.
        """

    async def find(self, identity: str) -> Agent | None:
        """The live agent of that id; None when there is none. `CoordinationError` when the engine cannot be asked now."""
        if (
            (agent := self._table.agent(identity)) is not None
            or not identity.isdecimal()
            or len(identity) > 8
        ):
            return agent
        is_old = int(identity) <= self._table.highest_id
        return await self._look_up(f"id:{identity}", partial(self._read_agent, identity), is_old=is_old)

    async def find_address(self, ip: str) -> Agent | None:
        """The live agent with exactly this single address; otherwise as `find`."""
        return self._table.by_address(ip) or await self._look_up(f"ip:{ip}", partial(self._read_address, ip))

    async def claimant(self, claim_key: str) -> Agent | None:
        """The live agent that holds a name or an address according to the engine."""
        bucket = await self._sync.bucket()
        entry = await bucket.get(claim_key)
        if entry is None:
            return None
        record = await bucket.get(model.agent_key(model.decode_claim(entry.value).id))
        if record is None:
            return None
        self._table.apply_bucket_entry(record)
        agent = model.decode_agent(record.value, record.revision)
        return agent if claim_key in model.claim_keys(agent) and not agent.removed else None

    async def _look_up(
        self, key: str, read: Callable[[], Awaitable[Agent | None]], *, is_old: bool = False
    ) -> Agent | None:
        now, unknown_since = self._clock.monotonic(), self._unknown.get(key)
        if unknown_since is not None and now - unknown_since < UNKNOWN_FOR_S:
            return None
        if not self.limit.allows("engine", now):
            raise ClusterUnavailable(f"more than {LOOKUPS_PER_S} agents are looked up in a second")
        try:
            self._sync.require_attached()
            agent = await read()
        except CoordinationError:
            if not is_old and unknown_since is None:
                self.failures += 1
            raise
        if agent is None:
            self._remember_unknown(key)
        return agent

    async def _read_agent(self, identity: str) -> Agent | None:
        entry = await (await self._sync.bucket()).get(model.agent_key(identity))
        if entry is not None:
            self._table.apply_bucket_entry(entry)
        return self._table.agent(identity)

    async def _read_address(self, ip: str) -> Agent | None:
        claim = await (await self._sync.bucket()).get(model.address_key(ip))
        try:
            return await self._read_agent(model.decode_claim(claim.value).id) if claim is not None else None
        except PeerError as error:
            raise CoordinationError(f"the entry of this address is damaged: {error.reason}") from error

    def _remember_unknown(self, key: str) -> None:
        self._unknown[key] = self._clock.monotonic()
        self._unknown.move_to_end(key)
        while len(self._unknown) > MAX_UNKNOWN:
            self._unknown.popitem(last=False)
