"""Keeps a node's table of agents in sync with the cluster engine, and protects it from an engine that lost its data.

The engine's table has an id (see `coordination.table_id`). If the id shows another history, the node keeps its own
agents and raises an alarm until the cluster is recovered. It does the same if the table went back in time (see
`coordination.timeline`).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from heapq import nlargest

from garrison.coordination.link import (
    TIMELINE_KEY,
    Bucket,
    BucketEnd,
    BucketEntry,
    CaughtUp,
    ClusterLink,
    Removed,
)
from garrison.coordination.table_id import (
    TableCopy,
    TableId,
    decode_table_id,
    get_or_create_table_id,
    is_mass_removal,
)
from garrison.coordination.timeline import Mark, Marks, advance_marks
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterDataLost, PeerError
from garrison.core.rpc import decode
from garrison.core.tasks import Stop, keep_bucket_watch_running, sleep_or_stop
from garrison.registry import memberships, model
from garrison.registry.agent_table import AgentTable
from garrison.registry.group_settings import SETTINGS_KEY, GroupSettings
from garrison.registry.keys_view import RegistryView
from garrison.registry.token import REVOKED_KEY, USED_KEY_PREFIX, TokenChanges

log = logging.getLogger(__name__)

TABLE_KEY = "table"
"""The bucket key under which the id of the agent table is stored. Earlier releases ignore it."""

MAX_COMPARED_RECORDS = 16
"""Maximum number of agent records that are compared to check that the cluster engine has the same table as this node."""

RECOVERY_CHECK_INTERVAL_S = 2.0
"""Seconds between checks for a recovery, after the cluster engine lost its agents."""

BLIND_COMPARISON_INTERVAL_S = 30.0
"""Seconds between a restricted node's comparisons with a table that went back. It cannot read the table's end."""


class RegistrySync:
    """Watches the NATS key-value bucket `agents`, and applies its changes to this node's table of agents."""

    def __init__(
        self,
        table: AgentTable,
        link: ClusterLink,
        clock: Clock,
        entropy: Entropy,
        on_edit: Callable[[], None],
        hold_revocations: Callable[[Bucket, tuple[int, int], TokenChanges], Awaitable[bool]],
    ) -> None:
        """Create the watcher. `on_edit` is called when the table id changes, so that the copy on disk is rewritten.

        `hold_revocations` is that of `rollback_store`.
        """
        self._hold_revocations = hold_revocations
        self._marks: Marks = ()
        self._fork: Mark | None = None
        """The mark from which the engine's table lacks changes of this node; None if it has them all."""
        self._compared_end: BucketEnd | None = None
        """The end of a table that went back, when it was last compared."""
        self._compared_at = 0.0
        self._tokens = TokenChanges()
        self._agents = table
        self._link = link
        self._clock = clock
        self._entropy = entropy
        self._on_edit = on_edit
        self._open_bucket: Bucket | None = None
        self.position = 0
        """The engine's revision up to which the agents in memory are complete."""
        self._table = TableId()
        """The id of the engine's table that the agents in memory come from; empty before there is one."""
        self._followed = TableId()
        """The id of the cluster engine's agent table that is currently being read.

        It is copied to `_table` once all records are read.
        """
        self.former: TableCopy | None = None
        """The id and revision of an agent table that this node followed before the cluster engine lost it.

        It is set only if this node had no agents, in which case no data loss alarm is raised.
        """
        self._has_all_pasts = True
        """False if the copy on disk lacks memberships, as after a crash. The whole bucket is then read."""
        self._is_detached = False
        self._missing: set[str] = set()
        """Agents that the cluster engine lacks without a deletion record.

        They are collected until the whole table is read.
        """
        self._retained: set[str] = set()
        """Missing agents that the engine probably lost. The node serves them until the cluster is recovered."""
        self._lacks_newest = False
        """True if the cluster engine lacks the agent with the highest id.

        An engine restored from an older disk would assign that id again.
        """
        self.is_loss_expected: Callable[[], bool] = lambda: False
        """Returns True while this node fills a new cluster engine, which suppresses the log's data loss alarm."""
        self.has_agents = asyncio.Event()
        self.caught_up = asyncio.Event()

    async def run(self, stop: Stop) -> None:
        """Apply the changes of the bucket `agents` to the local table until `stop`."""
        await keep_bucket_watch_running(self._clock, self._watch_agents_bucket, stop, name="registry")

    async def _watch_agents_bucket(self, stop: Stop) -> None:
        """Watch the NATS key-value bucket `agents` until `stop` is set.

        The watch restarts whenever the bucket's table id changes to that of an unrelated table.
        """
        while not stop.is_set():
            await self._follow_changes(await self.get_bucket(), stop)

    async def get_bucket(self) -> Bucket:
        """Return the NATS key-value bucket `agents`, opening it on first use."""
        if self._open_bucket is None:
            self._open_bucket = await self._link.open_bucket("agents")
        return self._open_bucket

    def get_seen_revocations(self) -> tuple[int, ...]:
        """Return the ids of the enrollment tokens that this node knows as revoked."""
        return self._tokens.revoked

    def load_local_copy(self, local_copy: RegistryView) -> None:
        """Fill the table of agents from the copy on disk, before the cluster engine is read."""
        for agent in local_copy.agents:
            self._agents.put_without_notifying(agent)
        self.position, self._table = local_copy.position, local_copy.table
        self._marks, self._tokens = local_copy.marks, local_copy.tokens
        self._agents.pasts.update(local_copy.pasts)
        self._agents.apply_group_settings(local_copy.group_settings, 0)
        self._has_all_pasts = local_copy.has_all_pasts
        if local_copy.agents:
            self.has_agents.set()

    def build_local_copy(self) -> RegistryView:
        """Return the content for the copy on disk."""
        origin = self.get_table_origin()
        return RegistryView(
            agents=self._agents.snapshot(),
            position=origin.position,
            table=origin.table,
            marks=origin.marks,
            tokens=self._tokens,
            pasts=dict(self._agents.pasts),
            group_settings=self._agents.group_settings,
            has_all_pasts=self._has_all_pasts,
        )

    def get_table_origin(self) -> TableCopy:
        """Return the table id and bucket revision that the agents in memory come from.

        The revision is 0 while the node is still reading a table with a different id.
        """
        position = self.position if self._followed.id in ("", self._table.id) else 0
        return TableCopy(self._table, position, self._marks, self._fork)

    def data_loss_alarm(self) -> str:
        """Return a warning if the cluster engine has lost agents that this node still knows, or "" if it has not.

        The warning names the recovery command.
        """
        count = self._agents.count()
        if self._fork is not None:
            return (
                "the cluster engine has older agents or enrollment tokens than this node, which keeps its own: "
                "run garrison cluster recover --dry-run, then garrison cluster recover"
            )
        if self._is_detached:
            return (
                f"the cluster engine lost the agents, and this node keeps the {count} that it knows: "
                "run garrison cluster recover --dry-run, then garrison cluster recover"
            )
        if self._retained:
            return (
                f"the cluster engine lacks {len(self._retained)} of the {count} agents that this node knows, and "
                "it keeps them: run garrison cluster recover, or with --accept-loss when they were removed on purpose"
            )
        return ""

    def count_agents_needing_recovery(self) -> int:
        """Return the number of agents that need recovery.

        If the cluster engine has lost agent data and could reassign agent ids, these are all agents that this node
        knows.

        Return 0 if there is no such loss.
        """
        return self._agents.count() if self._has_engine_lost_agent_data() else 0

    def _has_engine_lost_agent_data(self) -> bool:
        return self._is_detached or (self._lacks_newest and bool(self._retained))

    def require_no_data_loss(self) -> None:
        """Raise `ClusterDataLost` if the cluster engine has a different or older table of agents than this node."""
        if self._has_engine_lost_agent_data():
            raise ClusterDataLost(self.data_loss_alarm())

    async def _follow_changes(self, bucket: Bucket, stop: Stop) -> None:
        """Apply the bucket's changes to the local table until `stop`, or until the cluster engine has a different table
        id.
        """
        table = await self._read_table_id(bucket)
        marks = await self.get_table_origin().read_marks(bucket, table)
        if not await self._can_follow(table, marks, bucket):
            self._detach_from_engine()
            await sleep_or_stop(self._clock, RECOVERY_CHECK_INTERVAL_S, stop)
            return
        after = await self._attach_to_table(table, bucket)
        self._set_marks(marks)
        known_keys = [model.agent_key(agent.id) for agent in self._agents.snapshot()]
        known_keys += [SETTINGS_KEY] if self._agents.group_settings else []

        async def is_same_table() -> bool:
            return (
                (await self._read_table_id(bucket)).id == self._followed.id
                and self._continue_with(await self.get_table_origin().read_marks(bucket, self._followed))
                and await self._bucket_has_latest_change(bucket)
            )

        async for change in bucket.watch(stop, after, known_keys, is_same_table):
            if isinstance(change, CaughtUp):
                self._reconcile_missing_agents_after_catch_up()
                continue
            if change.key == TABLE_KEY:
                if isinstance(change, BucketEntry) and not self._apply_table_id(change):
                    return
            elif change.key == TIMELINE_KEY and isinstance(change, BucketEntry):
                if not self._continue_with(advance_marks(self._marks, change)):
                    return
            elif change.key == REVOKED_KEY or change.key.startswith(USED_KEY_PREFIX):
                self._apply_token_change(change)
            elif change.key == SETTINGS_KEY:
                self._apply_settings_change(change)
            elif change.key.startswith("agent."):
                self._apply_agent_record_change(change, change.key.removeprefix("agent."))
            elif change.key.startswith(memberships.KEY_PREFIX):
                self._apply_past_change(change, change.key.removeprefix(memberships.KEY_PREFIX))
            self.position = max(self.position, change.revision)

    async def _can_follow(self, table: TableId, marks: Marks, bucket: Bucket) -> bool:
        """Return True if the engine's table has all changes of the table in memory, or was recovered since."""
        origin = self.get_table_origin().compare(table, marks)
        if origin.fork is None:
            self._fork = None
            return await self._is_continuation_of_local_table(table, bucket)
        if not table.is_continuation_of(origin):
            end = await bucket.read_end()
            is_due = (
                end is None and self._clock.monotonic() >= self._compared_at + BLIND_COMPARISON_INTERVAL_S
            )
            if origin.fork == self._fork and end == self._compared_end and not is_due:
                return False
            self._compared_at = self._clock.monotonic()
            has_differences = await self._hold_revocations(
                bucket, table.locate_difference(origin), self._tokens
            )
            if has_differences or origin.fork == self._fork:  # a repeated removal does not end the alarm
                self._fork, self._compared_end = origin.fork, end
                return False
        self._fork, self.position = None, origin.fork.after
        return True

    def _continue_with(self, marks: Marks) -> bool:
        """Adopt the marks and return True, unless they show that the table went back."""
        if self.get_table_origin().compare(self._followed, marks).fork is not None:
            return False
        self._set_marks(marks)
        return True

    def _set_marks(self, marks: Marks) -> None:
        if marks != self._marks:
            self._marks = marks
            self._on_edit()

    def _apply_agent_record_change(self, change: BucketEntry | Removed, agent_id: str) -> None:
        if isinstance(change, Removed) and not change.revision:
            self._missing.add(agent_id)
            return
        self._missing.discard(agent_id)
        self._retained.discard(agent_id)
        if isinstance(change, BucketEntry):
            self._agents.apply_bucket_entry(change)
        else:
            self._agents.delete(agent_id)

    def _apply_token_change(self, change: BucketEntry | Removed) -> None:
        revoked, last_uses = self._tokens.revoked, dict(self._tokens.last_uses)
        if isinstance(change, Removed):
            last_uses.pop(change.key, None)
        elif change.key == REVOKED_KEY:
            with suppress(PeerError):  # the next revocation reports it
                revoked = decode(change.value, tuple[int, ...])
        else:
            last_uses[change.key] = change.revision
        self._tokens = TokenChanges(revoked, last_uses)
        self._on_edit()

    def _apply_settings_change(self, change: BucketEntry | Removed) -> None:
        if isinstance(change, Removed):
            if (
                self._table.id != self._followed.id
            ):  # else the entry may be lost, and a recovery needs this copy
                self._agents.apply_group_settings({}, change.revision)
            return
        try:
            self._agents.apply_group_settings(decode(change.value, dict[str, GroupSettings]), change.revision)
        except PeerError as error:
            log.error("The changed settings of the groups are ignored: %s", error.reason)

    def _apply_past_change(self, change: BucketEntry | Removed, agent_id: str) -> None:
        if isinstance(change, Removed):
            if change.revision:  # an entry that is merely missing may be lost
                self._agents.delete_past(agent_id)
        elif model.is_agent_id(agent_id):
            try:
                self._agents.apply_past(agent_id, memberships.decode_past(change.value))
            except PeerError as error:
                log.error("The former groups of agent %s are ignored: %s", agent_id, error.reason)

    async def _read_table_id(self, bucket: Bucket) -> TableId:
        try:
            return await get_or_create_table_id(bucket, TABLE_KEY, self._entropy)
        except PeerError as error:
            log.error("The id of the engine's table of agents is ignored: %s", error.reason)
            return TableId()

    async def _is_continuation_of_local_table(self, table: TableId, bucket: Bucket) -> bool:
        """Return True if the cluster engine's agent table is a continuation of the table in memory.

        Return False if the engine has lost those agents.

        A damaged copy has no table id. In that case, it is enough that one agent has the same key in the engine, or
        the same name and time of enrollment.
        """
        agents = self._agents.snapshot()
        if self._table.id and table.is_continuation_of(self.get_table_origin()):
            return True
        if not agents:
            self.former = self.get_table_origin() if self._table.id else None
            return True
        if self._table.id and table.id:
            return False
        for agent in nlargest(MAX_COMPARED_RECORDS, agents, key=lambda agent: agent.revision):
            entry = await bucket.get(model.agent_key(agent.id))
            stored = model.decode_agent(entry.value) if entry is not None else None
            if stored and (
                stored.key == agent.key or (stored.name, stored.added_at) == (agent.name, agent.added_at)
            ):
                return True
        return False

    async def _bucket_has_latest_change(self, bucket: Bucket) -> bool:
        """Return True if the bucket has the newest agent change that this node knows.

        False means that the cluster engine may have older data.
        """
        last = max(self._agents.snapshot(), key=lambda agent: agent.revision, default=None)
        if last is None or not last.revision:
            return True
        entry = await bucket.get(model.agent_key(last.id))
        return entry is not None and entry.revision >= last.revision

    def _detach_from_engine(self) -> None:
        """Stop following a cluster engine that lost the agents, and log an alarm.

        The agents in memory and on disk stay as they are.
        """
        if not self._is_detached:
            self._is_detached = True
            if not self.is_loss_expected():
                log.critical("%s", self.data_loss_alarm())
        self.caught_up.set()

    async def _attach_to_table(self, table: TableId, bucket: Bucket) -> int:
        """Start following the cluster engine's agent table, and return the bucket revision after which the watch
        resumes.

        A result of 0 means that the whole table must be read.
        """
        self._is_detached, self._missing, self._retained, self._followed = False, set(), set(), table
        if self._table.id in ("", table.id):
            self._table = table
            self.position = await self._find_common_revision(bucket)
        else:
            self.position = 0
        after = self.position if self._has_all_pasts else 0
        self._agents.reset_revisions(after)
        return after

    async def _find_common_revision(self, bucket: Bucket) -> int:
        """Return the revision up to which this node and the cluster engine have the same history; 0 if that is
        uncertain.

        The result is the revision of the newest agent record that is identical on both sides. An unrelated engine would
        not have the same agent key at the same revision.
        """
        whole = [agent for agent in self._agents.snapshot() if 0 < agent.revision <= self.position]
        for agent in nlargest(MAX_COMPARED_RECORDS, whole, key=lambda agent: agent.revision):
            entry = await bucket.get(model.agent_key(agent.id))
            if entry is not None and entry.revision == agent.revision:
                return agent.revision if model.decode_agent(entry.value) == agent else 0
        return 0

    def _reconcile_missing_agents_after_catch_up(self) -> None:
        is_recovered = self._table.id != self._followed.id
        ids = [agent.id for agent in self._agents.snapshot()]
        self._lacks_newest = max(ids, key=int, default="") in self._missing | self._retained
        if is_recovered or not (self._lacks_newest or is_mass_removal(len(self._missing), len(ids))):
            self._delete_agents(self._missing)
        elif self._missing:
            self._retained |= self._missing
            log.critical("%s", self.data_loss_alarm())
        self._missing = set()
        if is_recovered or not self._has_all_pasts:
            self._table, self._has_all_pasts = self._followed, True
            self._on_edit()
        self.has_agents.set()
        self.caught_up.set()

    def _delete_agents(self, agent_ids: set[str]) -> None:
        for identity in agent_ids:
            self._agents.delete(identity)

    def _apply_table_id(self, entry: BucketEntry) -> bool:
        """Adopt the table id in a bucket entry if that table is a continuation of the table that this node watches, as
        after a recovery.

        Return False if the entry names an unrelated table, and True otherwise.

        An entry that cannot be decoded is logged and ignored.
        """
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
            self._on_edit()
        self._followed = table
        self._delete_agents(self._retained)
        self._retained = set()
        return True
