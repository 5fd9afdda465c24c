"""Keeps a node's table of agents equal to the engine's, and protects it from an engine that lost its data.

The engine's table has an id (see `coordination.table_id`). If the id shows another history, the node keeps its own
agents and raises an alarm until the cluster is recovered.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from heapq import nlargest

from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink, Removed
from garrison.coordination.table_id import TableCopy, TableId, decode_table_id, is_mass_removal, read_table_id
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterDataLost, PeerError
from garrison.core.tasks import Stop, follow, pause
from garrison.registry import model
from garrison.registry.agent_table import AgentTable
from garrison.registry.keys_view import RegistryView

log = logging.getLogger(__name__)

TABLE_KEY = "table"
"""The key of the table's id in the bucket. Earlier versions ignore it."""

MAX_PROOFS = 16
"""Records that are compared to recognize the engine's table."""

LOOK_AGAIN_S = 2.0
"""Interval at which a node with a lost engine checks for a recovery."""


class RegistrySync:
    """Follows the bucket `agents`."""

    def __init__(
        self,
        table: AgentTable,
        link: ClusterLink,
        clock: Clock,
        entropy: Entropy,
        note_edit: Callable[[], None],
    ) -> None:
        """`note_edit` is called when the copy on disk names an old table id."""
        self._agents = table
        self._link = link
        self._clock = clock
        self._entropy = entropy
        self._note_edit = note_edit
        self._open_bucket: Bucket | None = None
        self.position = 0
        """The engine's revision up to which the agents in memory are complete."""
        self._table = TableId()
        """The id of the engine's table that the agents in memory come from; empty before there is one."""
        self._followed = TableId()
        """The id of the table that is being read. It becomes `_table` once the whole table was read."""
        self.former: TableCopy | None = None
        """The copy that this node had of a lost table, if it had no agents and so needed no alarm."""
        self._is_detached = False
        self._missing: set[str] = set()
        """Agents that the engine lacks without a deletion record, until the whole table was read."""
        self._kept: set[str] = set()
        """Missing agents that the engine probably lost. The node serves them until the cluster is recovered."""
        self._lacks_newest = False
        """True when the highest id is among them. An engine from an older copy of its disk would give it away again."""
        self.is_loss_expected: Callable[[], bool] = lambda: False
        """True while this node fills a new engine, so that the log has no alarm."""
        self.has_agents = asyncio.Event()
        self.caught_up = asyncio.Event()

    async def run(self, stop: Stop) -> None:
        """Applies the engine's changes until `stop`."""
        await follow(self._clock, self._watch_table, stop, name="registry")

    async def _watch_table(self, stop: Stop) -> None:
        """Watches again at once when another table replaces the followed one."""
        while not stop.is_set():
            await self._follow_changes(await self.bucket(), stop)

    async def bucket(self) -> Bucket:
        """The bucket `agents`."""
        if self._open_bucket is None:
            self._open_bucket = await self._link.bucket("agents")
        return self._open_bucket

    def use_view(self, view: RegistryView) -> None:
        """Starts from the copy on disk."""
        for agent in view.agents:
            self._agents.remember(agent)
        self.position, self._table = view.position, view.table
        if view.agents:
            self.has_agents.set()

    def copy(self) -> TableCopy:
        """The origin of the agents in memory. Its position is unknown while another table is being read."""
        return TableCopy(self._table, self.position if self._followed.id in ("", self._table.id) else 0)

    def alarm(self) -> str:
        """The reason why this node keeps its own agents, and the remedy; empty while it follows the engine."""
        count = self._agents.count()
        if self._is_detached:
            return (
                f"the cluster engine lost the agents, and this node keeps the {count} that it knows: "
                "run garrison cluster recover --dry-run, then garrison cluster recover"
            )
        if self._kept:
            return (
                f"the cluster engine lacks {len(self._kept)} of the {count} agents that this node knows, and "
                "it keeps them: run garrison cluster recover, or with --accept-loss when they were removed on purpose"
            )
        return ""

    def kept(self) -> int:
        """The number of agents of this node while the engine would give their ids to others; else 0."""
        return self._agents.count() if self._is_ahead() else 0

    def _is_ahead(self) -> bool:
        return self._is_detached or (self._lacks_newest and bool(self._kept))

    def require_attached(self) -> None:
        """Raises `ClusterDataLost` while the engine has another table than this node, or an older one."""
        if self._is_ahead():
            raise ClusterDataLost(self.alarm())

    async def _follow_changes(self, bucket: Bucket, stop: Stop) -> None:
        """Applies the table's changes until `stop`, or until the engine has another table."""
        table = await self._read_table_id(bucket)
        if not await self._is_table_continuous(table, bucket):
            self._detach()
            await pause(self._clock, LOOK_AGAIN_S, stop)
            return
        after = await self._attach(table, bucket)
        known = [model.agent_key(agent.id) for agent in self._agents.snapshot()]

        async def is_same() -> bool:
            return (
                await self._read_table_id(bucket)
            ).id == self._followed.id and await self._has_last_change(bucket)

        async for change in bucket.watch(stop, after, known, is_same):
            if isinstance(change, CaughtUp):
                self._end_catching_up()
                continue
            if change.key == TABLE_KEY:
                if isinstance(change, BucketEntry) and not self._apply_table_id(change):
                    return
            elif change.key.startswith("agent."):
                self._apply_change(change, change.key.removeprefix("agent."))
            self.position = max(self.position, change.revision)

    def _apply_change(self, change: BucketEntry | Removed, identity: str) -> None:
        if isinstance(change, Removed) and not change.revision:
            self._missing.add(identity)
            return
        self._missing.discard(identity)
        self._kept.discard(identity)
        if isinstance(change, BucketEntry):
            self._agents.apply_bucket_entry(change)
        else:
            self._agents.drop(identity)

    async def _read_table_id(self, bucket: Bucket) -> TableId:
        try:
            return await read_table_id(bucket, TABLE_KEY, self._entropy)
        except PeerError as error:
            log.error("The id of the engine's table of agents is ignored: %s", error.reason)
            return TableId()

    async def _is_table_continuous(self, table: TableId, bucket: Bucket) -> bool:
        """True when the engine's table continues the agents in memory; False when the engine lost them.

        Copies of an early version have no table id. One agent with the same key in the engine proves such a copy.
        """
        agents = self._agents.snapshot()
        if self._table.id and table.is_continuation_of(self.copy()):
            return True
        if not agents:
            self.former = self.copy() if self._table.id else None
            return True
        if self._table.id and table.id:
            return False
        for agent in nlargest(MAX_PROOFS, agents, key=lambda agent: agent.revision):
            entry = await bucket.get(model.agent_key(agent.id))
            if entry is not None and model.decode_agent(entry.value).key == agent.key:
                return True
        return False

    async def _has_last_change(self, bucket: Bucket) -> bool:
        """False when the engine may be older than this node's agents. Their revisions then have to be proven again."""
        last = max(self._agents.snapshot(), key=lambda agent: agent.revision, default=None)
        if last is None or not last.revision:
            return True
        entry = await bucket.get(model.agent_key(last.id))
        return entry is not None and entry.revision >= last.revision

    def _detach(self) -> None:
        """Keeps the agents as they are, in memory and on disk."""
        if not self._is_detached:
            self._is_detached = True
            if not self.is_loss_expected():
                log.critical("%s", self.alarm())
        self.caught_up.set()

    async def _attach(self, table: TableId, bucket: Bucket) -> int:
        """The revision up to which memory has the whole table; 0 to read all of it."""
        self._is_detached, self._missing, self._kept, self._followed = False, set(), set(), table
        if self._table.id in ("", table.id):
            self._table = table
            self.position = await self._find_common_revision(bucket)
        else:
            self.position = 0
        self._agents.forget_revisions(self.position)
        return self.position

    async def _find_common_revision(self, bucket: Bucket) -> int:
        """The revision up to which this node and the engine have the same history; 0 when this is not certain.

        The newest unchanged record proves it, because no other engine has the same key at the same revision by chance.
        """
        whole = [agent for agent in self._agents.snapshot() if 0 < agent.revision <= self.position]
        for agent in nlargest(MAX_PROOFS, whole, key=lambda agent: agent.revision):
            entry = await bucket.get(model.agent_key(agent.id))
            if entry is not None and entry.revision == agent.revision:
                return agent.revision if model.decode_agent(entry.value) == agent else 0
        return 0

    def _end_catching_up(self) -> None:
        is_recovered = self._table.id != self._followed.id
        ids = [agent.id for agent in self._agents.snapshot()]
        self._lacks_newest = max(ids, key=int, default="") in self._missing | self._kept
        if is_recovered or not (self._lacks_newest or is_mass_removal(len(self._missing), len(ids))):
            self._drop_all(self._missing)
        elif self._missing:
            self._kept |= self._missing
            log.critical("%s", self.alarm())
        self._missing = set()
        if is_recovered:
            self._table = self._followed
            self._note_edit()
        self.has_agents.set()
        self.caught_up.set()

    def _drop_all(self, identities: set[str]) -> None:
        for identity in identities:
            self._agents.drop(identity)

    def _apply_table_id(self, entry: BucketEntry) -> bool:
        """False when the engine has another table. A new id that replaces the followed one means a recovery."""
        try:
            table = decode_table_id(entry.value)
        except PeerError as error:
            log.error("The id of the engine's table of agents is ignored: %s", error.reason)
            return True
        if table.id == self._followed.id:
            return True
        if not table.is_continuation_of(TableCopy(self._followed)):
            return False
        if self._table.id == self._followed.id:
            self._table = table
            self._note_edit()
        self._followed = table
        self._drop_all(self._kept)
        self._kept = set()
        return True
