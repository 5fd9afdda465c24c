"""Writes agent records, and the claims that reserve their names and addresses, to the cluster engine.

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
"""Maximum number of attempts to update an agent record that other nodes change concurrently."""


class AgentRecordStore:
    """Writes agent records to the NATS key-value bucket `agents`.

    Each written agent is in the local table when the method returns.
    """

    def __init__(self, table: AgentTable, sync: RegistrySync, clock: Clock, gather_s: float) -> None:
        """Create the store. `gather_s` is the pause in which writes are collected into one batch (see `WriteBatcher`)."""
        self._table = table
        self._sync = sync
        self._batcher = WriteBatcher(sync.get_bucket, clock, gather_s)

    async def close(self) -> None:
        """Cancel all pending writes to the bucket. Their callers get `ClusterUnavailable`."""
        await self._batcher.close()

    async def add(self, agent: Agent, source: str) -> tuple[Agent, int]:
        """Write a new agent and the claims that reserve its name and address.

        Return the agent and the revision of its name claim.

        Raises `Conflict` if its id, name or address is taken.

        `source` is the address that sent the enrollment request; see `NameClaim.offered_to`.
        """
        claim = NameClaim(id=agent.id, at=agent.added_at, offered_to=source)
        record = BucketWrite(key=model.agent_key(agent.id), value=model.encode_agent(agent), revision=0)
        claims = [
            BucketWrite(key=key, value=model.encode_claim(claim), revision=0)
            for key in model.list_name_and_address_claim_keys(agent)
            if not agent.removed
        ]
        revisions = await self._batcher.write([record, *claims])
        agent = replace(agent, revision=revisions[0])
        self._table.apply_local_write(agent)
        return agent, revisions[1] if claims else 0

    async def read_name_claim(self, agent: Agent) -> BucketEntry | None:
        """Return the bucket entry that reserves the agent's name; None if it is missing or belongs to another agent."""
        entry = await (await self._sync.get_bucket()).get(model.name_claim_key(agent.name))
        return entry if entry is not None and model.decode_claim(entry.value).id == agent.id else None

    async def mark_key_delivered(self, agent: Agent, revision: int) -> None:
        """Record in the bucket that the agent has received its key.

        This clears the requester's address in the agent's name claim. `revision` is the expected current revision of
        that claim.
        """
        claim = model.encode_claim(NameClaim(id=agent.id, at=agent.added_at))
        await self._batcher.write(
            [BucketWrite(key=model.name_claim_key(agent.name), value=claim, revision=revision)]
        )

    async def is_registered(self, agent: Agent) -> bool:
        """Return True if the cluster has an agent with the same id, name, address and key."""
        if (
            cached := self._table.get_including_removed(agent.id)
        ) is not None and cached.entry == agent.entry:
            return True
        entry = await (await self._sync.get_bucket()).get(model.agent_key(agent.id))
        return entry is not None and model.decode_agent(entry.value).entry == agent.entry

    async def remove(self, agent_id: str, purge: bool) -> Agent:
        """Remove an agent, free its name and address, and return it.

        Its id stays reserved unless `purge` is set. Raises `Refused` if it does not exist.
        """
        self._sync.require_no_data_loss()
        bucket = await self._sync.get_bucket()
        for _ in range(MAX_CHANGE_TRIES):
            agent = await _require_registered_agent(bucket, agent_id)
            removed = replace(agent, removed=True)
            text = None if purge else model.encode_agent(removed)
            writes = [BucketWrite(key=model.agent_key(agent_id), value=text, revision=agent.revision)]
            for key in model.list_name_and_address_claim_keys(agent):
                entry = await bucket.get(key)
                if entry is not None and model.decode_claim(entry.value).id == agent_id:
                    writes.append(BucketWrite(key=key, value=None, revision=entry.revision))
            try:
                revisions = await self._batcher.write(writes)
            except Conflict:
                continue
            if purge:
                self._table.delete(agent_id)
                return agent
            removed = replace(removed, revision=revisions[0])
            self._table.apply_local_write(removed)
            return removed
        raise _concurrent_change_error(agent_id)

    async def update_agent(
        self, agent_id: str, change: Callable[[Agent], Agent], cached: Agent | None = None
    ) -> Agent:
        """Apply `change` to an agent's record with compare-and-swap, and return the updated agent.

        Retry if another node changed the record meanwhile.

        If `cached` is given, the first attempt starts from that copy of the record, which saves a read while the copy
        is current.
        """
        self._sync.require_no_data_loss()
        bucket = await self._sync.get_bucket()
        for _ in range(MAX_CHANGE_TRIES):
            before = (
                cached
                if cached is not None and cached.revision
                else await _require_registered_agent(bucket, agent_id)
            )
            cached = None
            after = change(before)
            if after == before:
                return before
            write = BucketWrite(
                key=model.agent_key(agent_id), value=model.encode_agent(after), revision=before.revision
            )
            try:
                (revision,) = await self._batcher.write([write])
            except Conflict:
                continue
            after = replace(after, revision=revision)
            self._table.apply_local_write(after)
            return after
        raise _concurrent_change_error(agent_id)


async def _require_registered_agent(bucket: Bucket, agent_id: str) -> Agent:
    entry = await bucket.get(model.agent_key(agent_id))
    agent = model.decode_agent(entry.value, entry.revision) if entry is not None else None
    if agent is None or agent.removed:
        raise Refused("Agent does not exist", 1701)
    return agent


def _concurrent_change_error(agent_id: str) -> Refused:
    return Refused(f"agent {agent_id} is being changed by others; try again", 9001)
