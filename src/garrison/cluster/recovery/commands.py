"""`garrison cluster recover`: restores an engine that lost its data from the best snapshot of a node."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Protocol

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.recovery.plan import (
    PushedCopy,
    Snapshot,
    build_restored_version,
    choose_restore_source,
    find_copies_of_lost_tables,
    has_data_lost_by_engine,
)
from garrison.cluster.recovery.stores import AGENTS, FILES, NEWER_USERS_KEY, PUSHED, STORES, USERS, DataStore
from garrison.cluster.rpc.recovery import (
    AcceptRemovals,
    ExportUsers,
    GiveUpUsers,
    ImportedUsers,
    ImportUsers,
    RecoverCluster,
    RecoveryOutcome,
    RestoreAgents,
    RestoredAgents,
    RestoredFiles,
    RestoreFiles,
    RestoreUsers,
    ShowOwnPushed,
    ShowOwnSnapshot,
    UsersExport,
)
from garrison.cluster.settings.service import PushedConfig
from garrison.cluster.settings.versions import BUCKET, encode_version
from garrison.coordination.dispatcher import Gathered, handler
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.table_id import TableCopy, renew_table
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import CoordinationError, GarrisonError, KeyTaken, Refused, StoreError
from garrison.core.rpc import Acknowledged
from garrison.filesync.manifest import COMPLETE
from garrison.registry.recovery_store import plan_from_bucket, restore_agents
from garrison.registry.sync import TABLE_KEY

TAKEN_WITHIN_S = 60.0
"""Time for all nodes to load the restored data."""

CHECK_EVERY_S = 0.5

MAX_LEFT = 1000
"""Agents that are named because they were not restored."""


class Users(Protocol):
    """The API's users on this node."""

    copy: TableCopy

    def alarm(self) -> str: ...

    async def is_in_engine(self) -> bool: ...

    async def restore(self) -> None: ...

    async def give_up(self) -> None: ...

    def export(self) -> bytes: ...

    async def import_saved(self, *, is_tried: bool, is_replacing: bool) -> ImportedUsers: ...


@dataclass(slots=True)
class _Recovery:
    """One run of the command, and its results so far."""

    asked: RecoverCluster
    snapshots: list[Snapshot]
    agents: RestoredAgents | None = None
    files: RestoredFiles | None = None

    def source(self, store: DataStore) -> str:
        """Return the name of the node that restores the store; empty when none does."""
        snapshot = choose_restore_source(store, self.snapshots)
        return snapshot.node if snapshot is not None else ""


class RecoveryCommands:
    """Leads a recovery on the asked node, and restores data on the nodes with the chosen snapshots."""

    def __init__(
        self,
        deps: CommandDependencies,
        pushed: PushedConfig,
        restricted_nodes: RestrictedNodeStore,
        clock: Clock,
        entropy: Entropy,
        users: Callable[[], Users | None],
        *,
        may_write: bool,
    ) -> None:
        """`users` returns None on a node without the API. `may_write` is False on a node with an issued identity."""
        self._users = users
        self._clock = clock
        self._pushed = pushed
        self._deps = deps
        self._ask = deps.dispatcher.ask
        self._restricted_nodes = restricted_nodes
        self._entropy = entropy
        self._may_write = may_write
        self._restored: Snapshot | None = None
        self.steps: dict[DataStore, Callable[[_Recovery], Awaitable[None]]] = {
            AGENTS: self._recover_agents,
            FILES: self._recover_files,
            USERS: self._recover_users,
            PUSHED: self._recover_pushed_config,
        }

    @handler
    async def _recover(self, request: RecoverCluster) -> RecoveryOutcome:
        if not self._may_write:
            raise Refused("This node has an issued identity: ask a node that holds the key", 4000)
        answers, silent = await self._gather_snapshots()
        recovery = _Recovery(request, list(answers.values()))
        await self._recover_stores(recovery)
        return RecoveryOutcome(
            snapshots=recovery.snapshots,
            silent=sorted(silent),
            agents_from=recovery.source(AGENTS),
            files_from=recovery.source(FILES),
            users_from=recovery.source(USERS),
            agents=recovery.agents,
            files=recovery.files,
            pushed=max((snapshot.pushed for snapshot in recovery.snapshots), default=0),
            late=[] if request.is_tried else await self._wait_for_nodes_to_load(),
        )

    async def _recover_stores(self, recovery: _Recovery) -> None:
        for store in STORES:
            if store.is_recovered:
                await self.steps[store](recovery)
        if not recovery.asked.is_tried:  # last, because the nodes give up their copies now
            for store, key in ((AGENTS, TABLE_KEY), (FILES, COMPLETE)):
                if lost := find_copies_of_lost_tables(store, recovery.snapshots):
                    await renew_table(
                        await self._deps.link.bucket(store.buckets[0]), key, lost, self._entropy
                    )

    async def restore_own(self) -> bool:
        """Fill a new engine with this node's copies alone. Return True once this node follows it in every store.

        The node's parts notice the engine's state one after the other, so the caller repeats this until it is True.
        """
        deps, users = self._deps, self._users()
        has_compared = deps.registry.caught_up.is_set() and self._pushed.is_known
        if not (has_compared and deps.shared.manifest.table and deps.shared.settled.is_set()):
            return False
        has_users = users is None or await users.is_in_engine()
        snapshot = await self._build_local_snapshot(ShowOwnSnapshot())
        if not has_data_lost_by_engine(snapshot):
            return has_users and deps.shared.planner.copy.table.id == deps.shared.manifest.table.id
        if snapshot != self._restored:  # else the parts have not read the restored tables yet
            await self._recover_stores(_Recovery(RecoverCluster(asked_by="founder"), [snapshot]))
            self._restored = snapshot
        return False

    async def _recover_agents(self, recovery: _Recovery) -> None:
        if (node := recovery.source(AGENTS)) and not recovery.asked.accept_loss:
            recovery.agents = await self._ask(node, RestoreAgents(recovery.asked.is_tried))

    async def _recover_files(self, recovery: _Recovery) -> None:
        if not recovery.asked.accept_loss:
            if node := recovery.source(FILES):
                recovery.files = await self._ask(node, RestoreFiles(recovery.asked.is_tried))
        elif not recovery.asked.is_tried:
            for snapshot in recovery.snapshots:
                if snapshot.files_alarm:
                    await self._ask(snapshot.node, AcceptRemovals())

    async def _recover_users(self, recovery: _Recovery) -> None:
        if recovery.asked.is_tried:
            return
        source = "" if recovery.asked.accept_loss else recovery.source(USERS)
        if source:
            await self._ask(source, RestoreUsers())
        for snapshot in recovery.snapshots:
            if snapshot.users_alarm and snapshot.node != source:
                await self._ask(snapshot.node, GiveUpUsers())
        if recovery.asked.accept_loss:  # the node with the newer copy may be gone for good
            bucket = await self._deps.link.bucket(USERS.buckets[0])
            if await bucket.get(NEWER_USERS_KEY) is not None:
                await bucket.put(NEWER_USERS_KEY, b"{}")

    async def _wait_for_nodes_to_load(self) -> list[str]:
        """Return the nodes that have not loaded the engine's data in time. Usually it takes two seconds."""
        until = self._clock.monotonic() + TAKEN_WITHIN_S
        while True:
            snapshots, _ = await self._gather_snapshots()
            late = sorted(name for name, snapshot in snapshots.items() if has_data_lost_by_engine(snapshot))
            if not late or self._clock.monotonic() >= until:
                return late
            await self._clock.sleep(CHECK_EVERY_S)

    async def _recover_pushed_config(self, recovery: _Recovery) -> None:
        """Restore the newest pushed configuration. An accepted loss gives the engine's version a higher number."""
        nodes = [snapshot.node for snapshot in recovery.snapshots if snapshot.pushed]
        if not nodes or recovery.asked.is_tried:
            return
        copies = [await self._ask(node, ShowOwnPushed()) for node in nodes]
        who = f"{recovery.asked.asked_by}@{self._deps.link.node_name}"
        version = build_restored_version(copies, who, self._clock.now().timestamp())
        if recovery.asked.accept_loss:
            kept = self._pushed.newest()
            version = replace(
                version,
                number=version.number + 1,
                text=kept.text,
                nodes=kept.nodes,
                message="the loss accepted",
            )
        bucket = await self._deps.link.bucket(BUCKET)
        with suppress(KeyTaken):  # the command was given twice
            await bucket.create(f"{version.number:06d}", encode_version(version))

    async def _gather_snapshots(self) -> Gathered[Snapshot]:
        """Return the snapshots of the live nodes.

        Nodes with an issued identity are not asked, because they may not provide the keys of other nodes' agents.
        """
        names = [
            node_info.name
            for node_info in self._deps.presence.nodes()
            if not self._restricted_nodes.of_node(node_info.name)
        ]
        return await self._deps.dispatcher.call_all(names, ShowOwnSnapshot())

    # -- on the node with the snapshot ----------------------------------------------------------------------------

    @handler
    async def _build_local_snapshot(self, request: ShowOwnSnapshot) -> Snapshot:
        registry, shared = self._deps.registry, self._deps.shared
        agents, users = registry.sync.copy(), self._users()
        copies = {
            AGENTS: agents,
            FILES: shared.planner.copy,
            USERS: users.copy if users is not None else None,
        }
        former = {AGENTS: registry.sync.former, FILES: shared.planner.former}
        return Snapshot(
            node=self._deps.link.node_name,
            agents=registry.count(),
            files=len(await shared.on_disk()),
            agents_table=agents.table.id,
            files_table=shared.planner.copy.table.id,
            position=agents.position,
            copies={store.name: copy for store, copy in copies.items() if copy is not None},
            former={store.name: copy for store, copy in former.items() if copy is not None},
            pushed=self._pushed.state().number if self._pushed.is_lost() else 0,
            agents_alarm=registry.alarm(),
            files_alarm=shared.alarm(),
            users_alarm=users.alarm() if users is not None else "",
        )

    @handler
    async def _get_local_pushed_config(self, request: ShowOwnPushed) -> PushedCopy:
        return await self._pushed.copy()

    @handler
    async def _restore_agents(self, request: RestoreAgents) -> RestoredAgents:
        try:
            bucket, records = await self._deps.link.bucket("agents"), self._deps.registry.records()
            plan = await (plan_from_bucket if request.is_tried else restore_agents)(
                bucket, records, self._deps.registry.sync.copy()
            )
        except CoordinationError as error:
            raise self._to_refusal(error) from error
        return RestoredAgents(
            restored=sum(not agent.removed for agent in plan.add),
            present=plan.present,
            removed=sum(not agent.removed for agent in plan.outdated),
            left=list(plan.left[:MAX_LEFT]),
            left_count=len(plan.left),
        )

    @handler
    async def _restore_files(self, request: RestoreFiles) -> RestoredFiles:
        try:
            return RestoredFiles(restored=await self._deps.shared.publish_all(is_tried=request.is_tried))
        except (CoordinationError, StoreError) as error:
            raise self._to_refusal(error) from error

    @handler
    async def _restore_users(self, request: RestoreUsers) -> Acknowledged:
        return await self._run_on_user_store(lambda users: users.restore())

    @handler
    async def _give_up_users(self, request: GiveUpUsers) -> Acknowledged:
        return await self._run_on_user_store(lambda users: users.give_up())

    @handler
    async def _export_users(self, request: ExportUsers) -> UsersExport:
        """A node without the API has no copy, so it reads the engine."""
        if (users := self._users()) is not None and (document := users.export()):
            return UsersExport(document.decode())
        if not self._may_write:
            raise Refused("This node has an issued identity: ask a node that holds the key", 4000)
        entry = await (await self._deps.link.bucket(USERS.buckets[0])).get("document")
        return UsersExport(entry.value.decode() if entry is not None else "")

    @handler
    async def _import_users(self, request: ImportUsers) -> ImportedUsers:
        if (users := self._users()) is None:
            raise Refused("This node has no API", 1000)
        try:
            return await users.import_saved(is_tried=request.is_tried, is_replacing=request.is_replacing)
        except (CoordinationError, StoreError) as error:
            raise self._to_refusal(error) from error

    async def _run_on_user_store(self, work: Callable[[Users], Awaitable[None]]) -> Acknowledged:
        try:
            if (users := self._users()) is not None:
                await work(users)
        except CoordinationError as error:
            raise self._to_refusal(error) from error
        return Acknowledged()

    def _to_refusal(self, error: GarrisonError) -> Refused:
        """Return a refusal, because only the text of a refusal reaches another node."""
        return Refused(f"{self._deps.link.node_name}: {error}: run the command again", 3018)

    @handler
    async def _accept_removals(self, request: AcceptRemovals) -> Acknowledged:
        if self._deps.lease.is_held():
            await self._deps.shared.accept_removals()
        return Acknowledged()
