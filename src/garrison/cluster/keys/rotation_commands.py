"""Commands that change the cluster's key on all nodes while they run; `cluster_keys` describes the three steps."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from typing import Any

from garrison.cluster.commands import CommandDependencies, as_call
from garrison.cluster.control import arguments
from garrison.cluster.control.arguments import Arguments
from garrison.cluster.control.master_only import MasterOnly
from garrison.cluster.control.server import Command
from garrison.cluster.keys.cluster_keys import ClusterKeys, is_key
from garrison.fabric.identity.restricted_node_store import RestrictedNodeStore
from garrison.fabric.presence_store import NodeInfo
from garrison.ground.clock import Clock
from garrison.ground.entropy import Entropy
from garrison.ground.errors import EngineAway, FabricError, Refused
from garrison.ground.log import ClusterAdapter

STEP_WITHIN_S = 10.0
"""Time for a node's answer to one step. Halved, a busy node stops the change; doubled, a node that is down delays it
for longer."""

ALL_WITHIN_S = 120.0
"""Time for the whole change. Halved, a large cluster needs the command twice; doubled, a tool waits for longer after a
failure."""

BACK_WITHIN_S = 30.0
"""Time for an engine member to restart. Halved, a slow disk stops the change; doubled, a failed member is reported
later."""

CHECK_EVERY_S = 0.25
"""Halved, waiting causes twice as many calls; doubled, each restart of a member takes slightly longer."""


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
        self._master = MasterOnly(deps.link, deps.lease, clock)

    def table(self) -> Mapping[str, Command]:
        """Return the commands for tools on this host, by name."""
        return {"rotate_key": self.rotate_key}

    def serve_nodes(self) -> None:
        """Register the commands that other nodes may call."""
        link = self._deps.link
        for name, command in (
            ("rotate_key", self._rotate_here),
            ("trust_key", self._trust),
            ("use_key", self._use),
            ("forget_key", self._forget),
        ):
            link.serve(name, as_call(command))

    async def rotate_key(self, given: Arguments) -> Any:
        """Give every node a new key, or finish an interrupted change.

        This node's engine member restarts during the change, and the answer may be lost. The master is then asked again
        with the same key, so that nothing changes twice.
        """
        request = {**given, "fresh": self._entropy.bytes(16).hex()}
        until = self._clock.monotonic() + ALL_WITHIN_S
        while True:
            try:
                return await self._master.do("rotate_key", request, self._rotate_here, ALL_WITHIN_S)
            except EngineAway:
                if self._clock.monotonic() >= until:
                    raise
            await self._clock.sleep(CHECK_EVERY_S)

    async def _rotate_here(self, given: Arguments) -> dict[str, Any]:
        self._master.require_master()
        fresh = arguments.text(given, "fresh", most=64, default="")
        if self._lock.locked() and fresh != self._under_way:
            raise Refused("The key is being changed right now", 1000)
        async with self._lock:
            self._under_way = fresh
            return await self._rotate(given)

    async def _rotate(self, given: Arguments) -> dict[str, Any]:
        if not self._deps.config.cluster.present or self._deps.config.cluster.disabled:
            raise Refused("This node is alone: there is no cluster whose key could change", 1000)
        is_forced = arguments.flag(given, "force")
        nodes = self._trusted_nodes(is_forced=is_forced)
        key = self._new_key(given)
        log.info("The cluster's key changes: %d nodes", len(nodes))
        await self._all_trust(nodes, key)
        late = await self._step("use_key", nodes, key)
        if late:
            raise Refused(
                f"Both keys are trusted now, but not every node shows the new one: {_reasons(late)}. "
                "Solve this and run the command again to continue",
                1000,
            )
        waiting = sorted({each.node for each in self._restricted_nodes.all() if each.role == "worker"})
        if waiting and not arguments.flag(given, "finish"):
            return {"nodes": [node_info.name for node_info in nodes], "finished": False, "waiting": waiting}
        late = await self._all_forget(nodes, key)
        if late:
            raise Refused(
                f"The new key is in use, but the old one is still accepted: {_reasons(late)}. Run the command again",
                1000,
            )
        log.info("The cluster's key has changed; the former one is no longer accepted")
        return {"nodes": [node_info.name for node_info in nodes], "finished": True, "waiting": waiting}

    def _trusted_nodes(self, *, is_forced: bool) -> list[NodeInfo]:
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
        restricted_nodes = {each.node for each in self._restricted_nodes.all() if each.role == "worker"}
        own = self._deps.link.node_name
        return sorted(
            (node_info for node_info in node_infos if node_info.name not in restricted_nodes),
            key=lambda node_info: node_info.name == own,
        )

    def _new_key(self, given: Arguments) -> str:
        """Return the new key: the given one, the one of an unfinished change, or a random one."""
        key = arguments.text(given, "key", most=64, default="")
        if key and not is_key(key):
            raise Refused("A key is 32 letters, digits and _: openssl rand -hex 16 makes one", 1000)
        pending = self._cluster_keys.pending()
        if pending is None:
            fresh = arguments.text(given, "fresh", most=64, default="")
            return key or (fresh if is_key(fresh) else self._entropy.bytes(16).hex())
        if key and key != pending:
            raise Refused(
                "Another change of the key is under way: run the command without --key to finish it", 1000
            )
        return pending

    async def _all_trust(self, nodes: list[NodeInfo], key: str) -> None:
        late = await self._step("trust_key", nodes, key)
        if not late:
            return
        if self._cluster_keys.key() != key:
            await self._step(
                "forget_key", [node_info for node_info in nodes if node_info.name not in late], key
            )
        raise Refused(
            f"Nothing was changed, because not every node could take the new key: {_reasons(late)}", 1000
        )

    async def _all_forget(self, nodes: list[NodeInfo], key: str) -> dict[str, str]:
        """Run the last step on one node after the other. Each engine member restarts, so the next one waits until it is
        back."""
        for node_info in nodes:
            if late := await self._step("forget_key", [node_info], key):
                return late
            is_own = (
                node_info.name == self._deps.link.node_name
            )  # the last node, because its answer leaves through its own member
            if node_info.is_member and not is_own and not await self._is_back(node_info.name, key):
                return {node_info.name: "its engine did not come back in time"}
        return {}

    async def _is_back(self, node: str, key: str) -> bool:
        """Return True when the node's member has restarted and has all its data."""
        question, until = json.dumps({"key": key}).encode(), self._clock.monotonic() + BACK_WITHIN_S
        while self._clock.monotonic() < until:
            try:
                answer = json.loads(await self._deps.link.call(node, "forget_key", question, STEP_WITHIN_S))
                streams = await self._deps.link.streams()
                if answer.get("settled") is not False and all(
                    each.keepers.get(node, True) for each in streams
                ):
                    return True
            except FabricError as error:
                log.debug("%s is not back yet: %s", node, error)
            await self._clock.sleep(CHECK_EVERY_S)
        return False

    async def _step(self, command: str, nodes: list[NodeInfo], key: str) -> dict[str, str]:
        """Run the command on the nodes; return node -> error for those that failed."""
        late = {}
        for node_info in nodes:
            try:
                await self._send_step(node_info.name, command, key)
            except (FabricError, Refused) as error:
                late[node_info.name] = error.message if isinstance(error, Refused) else str(error)
        return late

    async def _send_step(self, node: str, command: str, key: str) -> None:
        question = {"key": key}
        if node == self._deps.link.node_name:
            own = {"trust_key": self._trust, "use_key": self._use, "forget_key": self._forget}
            await own[command](question)
        else:
            await self._deps.link.call(node, command, json.dumps(question).encode(), STEP_WITHIN_S)

    # -- the steps on this node --------------------------------------------------------------------------------------

    async def _trust(self, given: Arguments) -> dict[str, str]:
        self._cluster_keys.trust(arguments.text(given, "key", most=64))
        return {}

    async def _use(self, given: Arguments) -> dict[str, str]:
        self._cluster_keys.use(arguments.text(given, "key", most=64))
        return {}

    async def _forget(self, given: Arguments) -> dict[str, bool]:
        self._cluster_keys.forget()
        return {"settled": self._cluster_keys.is_settled()}


def _reasons(late: Mapping[str, str]) -> str:
    return "; ".join(f"{node}: {why}" for node, why in sorted(late.items()))
