"""`garrison cluster recover`: restores an engine that lost its data from the best snapshot of a node."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from typing import Protocol

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.questions.recovery import (
    AcceptRemovals,
    GiveUpUsers,
    RecoverCluster,
    RecoveryOutcome,
    RestoreAgents,
    RestoredAgents,
    RestoredFiles,
    RestoreFiles,
    RestoreUsers,
    ShowOwnPushed,
    ShowOwnSnapshot,
)
from garrison.cluster.recovery.plan import (
    PushedCopy,
    Snapshot,
    is_alarmed,
    restored_version,
    source_of_agents,
    source_of_files,
    source_of_users,
)
from garrison.cluster.settings.serve import PushedConfig
from garrison.cluster.settings.versions import BUCKET, encode_version
from garrison.fabric.dispatcher import Gathered, handler
from garrison.fabric.identity.restricted_node_store import RestrictedNodeStore
from garrison.fabric.table_id import renew_table
from garrison.ground.clock import Clock
from garrison.ground.entropy import Entropy
from garrison.ground.errors import FabricError, GarrisonError, KeyTaken, Refused, StoreError
from garrison.ground.questions import Acknowledged
from garrison.registry.recovery_store import plan_from, write_back
from garrison.registry.sync import TABLE_KEY
from garrison.shared.manifest import COMPLETE

TAKEN_WITHIN_S = 60.0
"""Time for all nodes to load the restored data. Halved, busy nodes are reported as late; doubled, the command waits for
longer."""

CHECK_EVERY_S = 0.5
"""Halved, waiting causes twice as many calls; doubled, the command ends slightly later."""

MAX_LEFT = 1000
"""Agents that are named because they were not restored. Halved, more must be searched by hand; doubled, the answer is
longer."""


class Users(Protocol):
    """The API's users on this node."""

    def alarm(self) -> str: ...

    async def restore(self) -> None: ...

    async def give_up(self) -> None: ...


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

    @handler
    async def _recover(self, asked: RecoverCluster) -> RecoveryOutcome:
        is_tried, is_accepted = asked.is_tried, asked.accept_loss
        if not self._may_write:
            raise Refused("This node has an issued identity: ask a node that holds the key", 4000)
        found, silent = await self._snapshots()
        snapshots = list(found.values())
        agents_from = source_of_agents(snapshots)
        files_from = source_of_files(snapshots, agents_from)
        users_from = source_of_users(snapshots, agents_from)
        agents = files = None
        if not is_accepted:
            if agents_from is not None:
                agents = await self._ask(agents_from.node, RestoreAgents(is_tried))
            if files_from is not None:
                files = await self._ask(files_from.node, RestoreFiles(is_tried))
        elif not is_tried:
            for each in snapshots:
                if each.files_alarm:
                    await self._ask(each.node, AcceptRemovals())
        if not is_tried:
            who = f"{asked.asked_by}@{self._deps.link.node_name}"
            if users_from is not None and not is_accepted:
                await self._ask(users_from.node, RestoreUsers())
            for each in snapshots:
                if each.users_alarm and (is_accepted or each != users_from):
                    await self._ask(each.node, GiveUpUsers())
            await self._restore_pushed([each.node for each in snapshots if each.pushed], who, is_accepted)
            await self._renew(snapshots)
        return RecoveryOutcome(
            snapshots=snapshots,
            silent=sorted(silent),
            agents_from=agents_from.node if agents_from is not None else "",
            files_from=files_from.node if files_from is not None else "",
            users_from=users_from.node if users_from is not None else "",
            agents=agents,
            files=files,
            pushed=max((each.pushed for each in snapshots), default=0),
            late=[] if is_tried else await self._wait(),
        )

    async def _wait(self) -> list[str]:
        """Return the nodes that have not loaded the engine's data in time. Usually it takes two seconds."""
        until = self._clock.monotonic() + TAKEN_WITHIN_S
        while True:
            found, _ = await self._snapshots()
            late = sorted(name for name, each in found.items() if is_alarmed(each))
            if not late or self._clock.monotonic() >= until:
                return late
            await self._clock.sleep(CHECK_EVERY_S)

    async def _restore_pushed(self, nodes: list[str], who: str, is_accepted: bool) -> None:
        """Restore the pushed configuration of `nodes` in the engine; with `is_accepted`, store an empty version."""
        if not nodes:
            return
        copies = [await self._ask(node, ShowOwnPushed()) for node in nodes]
        version = restored_version(copies, who, self._clock.now().timestamp())
        if is_accepted:
            version = replace(
                version, number=version.number + 1, text="", nodes={}, message="the loss accepted"
            )
        bucket = await self._deps.link.bucket(BUCKET)
        with suppress(KeyTaken):  # the command was given twice
            await bucket.create(f"{version.number:06d}", encode_version(version))

    async def _renew(self, snapshots: list[Snapshot]) -> None:
        lost_agents = {each.agents_table for each in snapshots if each.agents_alarm}
        lost_files = {each.files_table for each in snapshots if each.files_alarm}
        for lost, bucket, key in ((lost_agents, "agents", TABLE_KEY), (lost_files, "manifest", COMPLETE)):
            if lost:
                await renew_table(await self._deps.link.bucket(bucket), key, lost, self._entropy)

    async def _snapshots(self) -> Gathered[Snapshot]:
        """Return the snapshots of the live nodes.

        Nodes with an issued identity are not asked, because they may not provide the keys of other nodes' agents.
        """
        names = [
            node_info.name
            for node_info in self._deps.presence.nodes()
            if not self._restricted_nodes.of_node(node_info.name)
        ]
        return await self._deps.dispatcher.ask_all(names, ShowOwnSnapshot())

    # -- on the node with the snapshot ----------------------------------------------------------------------------

    @handler
    async def _own_snapshot(self, asked: ShowOwnSnapshot) -> Snapshot:
        registry, shared = self._deps.registry, self._deps.shared
        table, position = registry.snapshot_id()
        users = self._users()
        return Snapshot(
            node=self._deps.link.node_name,
            agents=registry.count(),
            files=len(await shared.on_disk()),
            agents_table=table,
            files_table=shared.snapshot_id(),
            position=position,
            pushed=self._pushed.state().number if self._pushed.is_lost() else 0,
            agents_alarm=registry.alarm(),
            files_alarm=shared.alarm(),
            users_alarm=users.alarm() if users is not None else "",
        )

    @handler
    async def _own_pushed(self, asked: ShowOwnPushed) -> PushedCopy:
        return await self._pushed.copy()

    @handler
    async def _restore_agents(self, asked: RestoreAgents) -> RestoredAgents:
        try:
            bucket, records = await self._deps.link.bucket("agents"), self._deps.registry.records()
            plan = await (plan_from if asked.is_tried else write_back)(bucket, records)
        except FabricError as error:
            raise self._failed(error) from error
        return RestoredAgents(
            restored=sum(not agent.removed for agent in plan.add),
            present=plan.present,
            left=list(plan.left[:MAX_LEFT]),
            left_count=len(plan.left),
        )

    @handler
    async def _restore_files(self, asked: RestoreFiles) -> RestoredFiles:
        try:
            return RestoredFiles(restored=await self._deps.shared.publish_all(is_tried=asked.is_tried))
        except (FabricError, StoreError) as error:
            raise self._failed(error) from error

    @handler
    async def _restore_users(self, asked: RestoreUsers) -> Acknowledged:
        return await self._with_users(lambda users: users.restore())

    @handler
    async def _give_up_users(self, asked: GiveUpUsers) -> Acknowledged:
        return await self._with_users(lambda users: users.give_up())

    async def _with_users(self, work: Callable[[Users], Awaitable[None]]) -> Acknowledged:
        try:
            if (users := self._users()) is not None:
                await work(users)
        except FabricError as error:
            raise self._failed(error) from error
        return Acknowledged()

    def _failed(self, error: GarrisonError) -> Refused:
        """Return a refusal, because only the text of a refusal reaches another node."""
        return Refused(f"{self._deps.link.node_name}: {error}: run the command again", 3018)

    @handler
    async def _accept_removals(self, asked: AcceptRemovals) -> Acknowledged:
        if self._deps.lease.is_held():
            await self._deps.shared.accept_removals()
        return Acknowledged()
