"""Writes the records and claims of agents to the engine.

Each write names the revision that it replaces, so that concurrent changes of two nodes are never lost. The record and its
claims are written together: all of them, or none. So each id, name and address has one agent in the whole cluster.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from garrison.coordination.link import Bucket, BucketEntry, BucketWrite
from garrison.coordination.write_batcher import WriteBatcher
from garrison.core.clock import Clock
from garrison.core.errors import Conflict, Refused
from garrison.registry import model
from garrison.registry.agent_table import AgentTable
from garrison.registry.model import Agent, NameClaim
from garrison.registry.sync import RegistrySync

MAX_CHANGE_TRIES = 20
"""Tries to change a record that other nodes change too."""


class RecordStore:
    """The write side of the bucket `agents`. Each written agent is in the table when the method returns."""

    def __init__(self, table: AgentTable, sync: RegistrySync, clock: Clock, gather_s: float) -> None:
        """`gather_s` as in `WriteBatcher`."""
        self._table = table
        self._sync = sync
        self._batcher = WriteBatcher(sync.bucket, clock, gather_s)

    async def end(self) -> None:
        """Ends all writes that are under way."""
        await self._batcher.end()

    async def add(self, agent: Agent, source: str) -> tuple[Agent, int]:
        """The written agent and the revision of its name claim. `Conflict` when its id or a claim is taken.

        `source` is the address that asked for the agent; see `NameClaim.offered_to`.
        """
        claim = NameClaim(id=agent.id, at=agent.added_at, offered_to=source)
        record = BucketWrite(key=model.agent_key(agent.id), value=model.encode_agent(agent), revision=0)
        claims = [
            BucketWrite(key=key, value=model.encode_claim(claim), revision=0)
            for key in model.claim_keys(agent)
            if not agent.removed
        ]
        revisions = await self._batcher.write([record, *claims])
        agent = replace(agent, revision=revisions[0])
        self._table.apply_local_write(agent)
        return agent, revisions[1] if claims else 0

    async def name_claim(self, agent: Agent) -> BucketEntry | None:
        """The claim of the agent's name."""
        entry = await (await self._sync.bucket()).get(model.name_key(agent.name))
        return entry if entry is not None and model.decode_claim(entry.value).id == agent.id else None

    async def end_offer(self, agent: Agent, revision: int) -> None:
        """Removes the address from the name claim with this revision, because the agent has its key."""
        claim = model.encode_claim(NameClaim(id=agent.id, at=agent.added_at))
        await self._batcher.write(
            [BucketWrite(key=model.name_key(agent.name), value=claim, revision=revision)]
        )

    async def has(self, agent: Agent) -> bool:
        """True when the cluster has exactly this agent."""
        if (known := self._table.record(agent.id)) is not None and known.entry == agent.entry:
            return True
        entry = await (await self._sync.bucket()).get(model.agent_key(agent.id))
        return entry is not None and model.decode_agent(entry.value).entry == agent.entry

    async def remove(self, identity: str, purge: bool) -> Agent:
        """See `Registry.remove`."""
        self._sync.require_attached()
        bucket = await self._sync.bucket()
        for _ in range(MAX_CHANGE_TRIES):
            agent = await _read_live_agent(bucket, identity)
            removed = replace(agent, removed=True)
            text = None if purge else model.encode_agent(removed)
            writes = [BucketWrite(key=model.agent_key(identity), value=text, revision=agent.revision)]
            for key in model.claim_keys(agent):
                entry = await bucket.get(key)
                if entry is not None and model.decode_claim(entry.value).id == identity:
                    writes.append(BucketWrite(key=key, value=None, revision=entry.revision))
            try:
                revisions = await self._batcher.write(writes)
            except Conflict:
                continue
            if purge:
                self._table.drop(identity)
                return agent
            removed = replace(removed, revision=revisions[0])
            self._table.apply_local_write(removed)
            return removed
        raise _concurrent_change_error(identity)

    async def change(
        self, identity: str, change: Callable[[Agent], Agent], known: Agent | None = None
    ) -> Agent:
        """The agent after `change`, which runs again when another node changed the record meanwhile.

        `known` is tried first. It saves a read when the engine still has the same record.
        """
        self._sync.require_attached()
        bucket = await self._sync.bucket()
        for _ in range(MAX_CHANGE_TRIES):
            before = (
                known if known is not None and known.revision else await _read_live_agent(bucket, identity)
            )
            known = None
            after = change(before)
            if after == before:
                return before
            write = BucketWrite(
                key=model.agent_key(identity), value=model.encode_agent(after), revision=before.revision
            )
            try:
                (revision,) = await self._batcher.write([write])
            except Conflict:
                continue
            after = replace(after, revision=revision)
            self._table.apply_local_write(after)
            return after
        raise _concurrent_change_error(identity)


async def _read_live_agent(bucket: Bucket, identity: str) -> Agent:
    entry = await bucket.get(model.agent_key(identity))
    agent = model.decode_agent(entry.value, entry.revision) if entry is not None else None
    if agent is None or agent.removed:
        raise Refused("Agent does not exist", 1701)
    return agent


def _concurrent_change_error(identity: str) -> Refused:
    return Refused(f"agent {identity} is being changed by others; try again", 9001)
