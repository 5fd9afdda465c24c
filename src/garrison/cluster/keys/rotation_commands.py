"""Commands that change the cluster's key on all nodes while they run; `cluster_keys` describes the three steps."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.keys.cluster_keys import ClusterKeys, is_valid_cluster_key
from garrison.cluster.rpc.members import (
    ROTATED_WITHIN_S,
    ForgetKey,
    KeyForgotten,
    LeadRotation,
    RotateKey,
    RotationOutcome,
    TrustKey,
    UseKey,
)
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, CoordinationError, Refused
from garrison.core.log import ClusterAdapter
from garrison.core.rpc import Acknowledged, Request

BACK_WITHIN_S = 30.0
"""Time for an engine member to restart."""

CHECK_EVERY_S = 0.25


log = ClusterAdapter("Key", "Main")


class RotationCommands:
    """Changes the key: the master leads, and each node carries out its steps."""

    def __init__(
        self,
        deps: CommandDependencies,
        cluster_keys: ClusterKeys,
        restricted_nodes: RestrictedNodeStore,
        clock: Clock,
        entropy: Entropy,
    ) -> None:
        self._deps = deps
        self._cluster_keys = cluster_keys
        self._restricted_nodes = restricted_nodes
        self._clock = clock
        self._entropy = entropy
        self._lock = asyncio.Lock()
        self._under_way = ""

    @handler
    async def _rotate_key(self, asked: RotateKey) -> RotationOutcome:
        """Ask the master again after a lost answer, because this node's engine member restarts during the change."""
        request = LeadRotation(asked.key, asked.finish, asked.force, self._entropy.bytes(16).hex())
        until = self._clock.monotonic() + ROTATED_WITHIN_S
        while True:
            try:
                return await self._deps.dispatcher.call_master(request)
            except ClusterUnavailable:
                if self._clock.monotonic() >= until:
                    raise
            await self._clock.sleep(CHECK_EVERY_S)

    @handler
    async def _lead_rotation(self, request: LeadRotation) -> RotationOutcome:
        self._deps.dispatcher.require_master()
        if self._lock.locked() and request.fresh != self._under_way:
            raise Refused("The key is being changed right now", 1000)
        async with self._lock:
            self._under_way = request.fresh
            return await self._run_rotation_steps(request)

    async def _run_rotation_steps(self, request: LeadRotation) -> RotationOutcome:
        if not self._deps.config.cluster.present or self._deps.config.cluster.disabled:
            raise Refused("This node is alone: there is no cluster whose key could change", 1000)
        nodes = self._list_nodes_with_key(is_forced=request.force)
        key = self._choose_new_key(request)
        log.info("The cluster's key changes: %d nodes", len(nodes))
        await self._trust_key_on_all_nodes(nodes, key)
        late = await self._run_step_on_nodes(UseKey(key), nodes)
        if late:
            raise Refused(
                f"Both keys are trusted now, but not every node uses the new one: {_format_node_errors(late)}. "
                "Solve this and run the command again to continue",
                1000,
            )
        waiting = sorted(
            {identity.node for identity in self._restricted_nodes.all() if identity.role == "worker"}
        )
        if waiting and not request.finish:
            return RotationOutcome([node_info.name for node_info in nodes], finished=False, waiting=waiting)
        late = await self._forget_old_key_on_all_nodes(nodes)
        if late:
            raise Refused(
                f"The new key is in use, but the old one is still accepted: "
                f"{_format_node_errors(late)}. Run the command again",
                1000,
            )
        log.info("The cluster's key has changed; the former one is no longer accepted")
        return RotationOutcome([node_info.name for node_info in nodes], finished=True, waiting=waiting)

    def _list_nodes_with_key(self, *, is_forced: bool) -> list[NodeInfo]:
        """Return the live nodes that have the key, this one last; `Refused` while a member is down, unless forced."""
        node_infos = self._deps.presence.nodes()
        live = {node_info.address for node_info in node_infos if node_info.is_member}
        away = [address for address in self._deps.members() if address not in live]
        if away and not is_forced:
            raise Refused(
                f"No node is live at {', '.join(away)}: a node that misses the change needs the new key by hand. "
                "Start it first, or give --force",
                1000,
            )
        if not self._restricted_nodes.is_caught_up:
            raise Refused("The identities are not known here yet, and their nodes must not get the key", 1000)
        restricted_nodes = {
            identity.node for identity in self._restricted_nodes.all() if identity.role == "worker"
        }
        own = self._deps.link.node_name
        return sorted(
            (node_info for node_info in node_infos if node_info.name not in restricted_nodes),
            key=lambda node_info: node_info.name == own,
        )

    def _choose_new_key(self, request: LeadRotation) -> str:
        """Return the new key: the given one, the one of an unfinished change, or a random one."""
        key = request.key
        if key and not is_valid_cluster_key(key):
            raise Refused("A key is 32 letters, digits and _: openssl rand -hex 16 makes one", 1000)
        pending = self._cluster_keys.pending()
        if pending is None:
            return key or (
                request.fresh if is_valid_cluster_key(request.fresh) else self._entropy.bytes(16).hex()
            )
        if key and key != pending:
            raise Refused(
                "Another change of the key is under way: run the command without --key to finish it", 1000
            )
        return pending

    async def _trust_key_on_all_nodes(self, nodes: list[NodeInfo], key: str) -> None:
        late = await self._run_step_on_nodes(TrustKey(key), nodes)
        if not late:
            return
        if self._cluster_keys.key() != key:
            await self._run_step_on_nodes(
                ForgetKey(), [node_info for node_info in nodes if node_info.name not in late]
            )
        raise Refused(
            f"Nothing was changed, because not every node could take the new key: {_format_node_errors(late)}",
            1000,
        )

    async def _forget_old_key_on_all_nodes(self, nodes: list[NodeInfo]) -> dict[str, str]:
        """Run the last step on one node after the other. Each engine member restarts, so the next one waits until it is
        back."""
        for node_info in nodes:
            if late := await self._run_step_on_nodes(ForgetKey(), [node_info]):
                return late
            # the last node, because its answer leaves through its own member
            is_own = node_info.name == self._deps.link.node_name
            if (
                node_info.is_member
                and not is_own
                and not await self._has_restarted_and_synced(node_info.name)
            ):
                return {node_info.name: "its engine did not come back in time"}
        return {}

    async def _has_restarted_and_synced(self, node: str) -> bool:
        """Return True when the node's member has restarted and has all its data."""
        until = self._clock.monotonic() + BACK_WITHIN_S
        while self._clock.monotonic() < until:
            try:
                answer = await self._deps.dispatcher.ask(node, ForgetKey())
                streams = await self._deps.link.streams()
                if answer.settled and all(stream.keepers.get(node, True) for stream in streams):
                    return True
            except CoordinationError as error:
                log.debug("%s is not back yet: %s", node, error)
            await self._clock.sleep(CHECK_EVERY_S)
        return False

    async def _run_step_on_nodes(self, step: Request[Any], nodes: list[NodeInfo]) -> dict[str, str]:
        """Run the step on the nodes; return node -> error for those that failed."""
        late = {}
        for node_info in nodes:
            try:
                await self._deps.dispatcher.ask(node_info.name, step)
            except (CoordinationError, Refused) as error:
                late[node_info.name] = str(error)
        return late

    # -- the steps on this node --------------------------------------------------------------------------------------

    @handler
    async def _trust_key(self, request: TrustKey) -> Acknowledged:
        self._cluster_keys.trust(request.key)
        return Acknowledged()

    @handler
    async def _use_key(self, request: UseKey) -> Acknowledged:
        self._cluster_keys.use(request.key)
        return Acknowledged()

    @handler
    async def _forget_old_key(self, request: ForgetKey) -> KeyForgotten:
        self._cluster_keys.forget()
        return KeyForgotten(settled=self._cluster_keys.is_settled())


def _format_node_errors(late: Mapping[str, str]) -> str:
    return "; ".join(f"{node}: {why}" for node, why in sorted(late.items()))
