"""Plays a transcript on a simulated cluster of three candidates, m1 to m3. m1 begins as the master.

    # A comment.
    > kill m1               a step: a method of `Story`, with `-` for `_`, and its arguments
    > masters
    none                    the output of the step above

Time is virtual. The simulation checks its invariants during the whole story, such as "one master at most".
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path

from garrison.cluster.keys.cluster_keys import ClusterKeys
from garrison.cluster.keys.rotation_commands import RotationCommands
from garrison.cluster.network.placement import Placement
from garrison.core.errors import GarrisonError
from garrison.registry.model import Agent
from tests.simulation.agents import ModelAgent
from tests.simulation.host import NodeClasses, SimNode
from tests.simulation.world import Plan, World
from tests.support.clock import SeededEntropy

OLD_KEY = "old_" * 8


def play(transcript: str, folder: Path, seed: int) -> str:
    """Return the transcript with the output that its steps give now."""
    story = Story(folder, seed)
    lines: list[str] = []

    async def steps() -> None:
        await story.begin()
        for line in transcript.splitlines():
            if not line or line[0] in "#>":
                lines.append(line)
            if line.startswith(">"):
                step, *words = line[1:].split()
                lines.extend(await getattr(story, step.replace("-", "_"))(*words) or ())

    story.world.run(steps())
    return "\n".join(lines) + "\n"


class Story:
    """The steps of a transcript. Each returns its lines of output, if it has any."""

    def __init__(self, folder: Path, seed: int) -> None:
        self._free_bytes: dict[Path, int] = {}
        self._keys: dict[str, ClusterKeys] = {}
        node_classes = NodeClasses(
            patches={"garrison.cluster.admission.service:get_free_disk_bytes": self._free_bytes.get}
        )
        self.world = World(seed, Plan(workers=0, agents=0, balances=False), folder, node_classes)

    async def begin(self) -> None:
        for name in self.world.hosts:
            await self.start(name)
            await asyncio.sleep(15)

    def _node(self, name: str) -> SimNode:
        node = self.world.node(name)
        assert node is not None, f"{name} does not run"
        return node

    def _running(self) -> list[SimNode]:
        return [node for node in self.world.live() if not node.owner.is_frozen]

    # -- actions --------------------------------------------------------------------------------------------------

    async def wait(self, duration: str) -> None:
        await asyncio.sleep(float(duration.removesuffix("s")))

    async def start(self, name: str) -> None:
        """Start a node. It also gets the commands for key rotation, which random worlds leave out."""
        self.world.start(name)
        node, entropy = self._node(name), SeededEntropy(1)
        if not node.home.conf.exists():
            node.home.conf.write_text(f"<key>{OLD_KEY}</key>")
        key = node.home.conf.read_text().removeprefix("<key>").removesuffix("</key>")
        cluster, address = replace(node.config.cluster, name="story"), node.presence.node_info().address
        placement = Placement(key=key, cluster=cluster, members=cluster.nodes, own=address, address=address)
        keys = self._keys[name] = ClusterKeys(node.home, placement, entropy, lambda: None)
        node.dispatcher.add(RotationCommands(node.deps, keys, node.restricted_nodes, node.clock, entropy))
        self.world.loop.spawn(node.owner, node.restricted_nodes.run(node.stop), name="identities")

    async def agent(self, name: str, *servers: str) -> None:
        """Start an agent with this list of servers, and give it time to enroll and connect."""
        world = self.world
        agent = ModelAgent(world, name, f"10.1.0.{len(world.agents) + 1}", list(servers), world.random)
        agent.original = next((each for each in world.agents if name == f"copy-of-{each.name}"), None)
        world.agents.append(agent)
        world.loop.spawn(agent.owner, agent.run(), name=name)
        await asyncio.sleep(6)

    async def enroll(self, name: str, server: str, source: str = "10.2.0.1") -> list[str]:
        outcome = await self.world.enroll(server, name, source)
        return ["enrolled" if isinstance(outcome, Agent) else _shown(outcome)]

    async def on(self, server: str, command: str, *pairs: str) -> list[str]:
        """Send a command with NAME=VALUE arguments to a node, as a tool on its host does."""
        return [_shown(await self.world.tool(server, command, **dict(pair.split("=") for pair in pairs)))]

    # -- faults ---------------------------------------------------------------------------------------------------

    async def kill(self, name: str) -> None:
        """Kill the node's process; its engine member keeps running."""
        self.world.kill(name)

    async def power_off(self, name: str) -> None:
        """End the node and its engine member without closing their connections."""
        self.world.kill(name, with_engine=True, is_silent=True)

    async def freeze(self, name: str) -> None:
        self.world.loop.freeze(self._node(name).owner)

    async def thaw(self, name: str) -> None:
        self.world.loop.thaw(self._node(name).owner)

    async def cut_off(self, *hosts: str) -> None:
        self.world.network.split((), hosts)
        self.world.hub.changed()

    async def heal(self) -> None:
        await self.cut_off()

    async def free_disk(self, name: str, size: str) -> None:
        self._free_bytes[self.world.hosts[name].root] = int(size.removesuffix("M")) << 20

    async def shift_clock(self, name: str, duration: str) -> None:
        self.world.hosts[name].clock.skew_s += float(duration.removesuffix("s"))

    async def lose_answer(self, name: str) -> None:
        """Lose the engine's answer to the next agent record that the node writes."""
        hub = self.world.hub
        former = hub.on_write

        def on_write(node: str, table: str, key: str, value: bytes | None) -> None:
            if node == name and key.startswith("agent."):
                hub.network.loses_next, hub.on_write = True, former

        hub.on_write = on_write

    # -- observations ---------------------------------------------------------------------------------------------

    async def masters(self) -> list[str]:
        """Show the nodes that act as the master."""
        return [node.node_name for node in self._running() if node.lease.is_held()] or ["none"]

    async def agents(self) -> list[str]:
        """Show each agent's connection, as the agent sees it."""
        return [f"{agent.name}: {agent.at or 'not connected'}" for agent in self.world.agents]

    async def registry(self) -> list[str]:
        """Show the names in `etc/client.keys` of each node."""
        return [
            f"{node.node_name}: {' '.join(sorted(node.home.client_keys.read_text().split()[1::4]))}"
            for node in self._running()
        ]

    async def states(self, name: str) -> list[str]:
        """Show each agent's state, as the node sees it."""
        table = self._node(name).status_table
        statuses = {each.name: table.get(each.agent.id) for each in self.world.agents if each.agent}
        return [f"{agent}: {status.state} on {status.node}" for agent, status in statuses.items() if status]

    async def admission(self, name: str) -> list[str]:
        return [f"closed: {reason.value}" for reason in self._node(name).admission.refusal_reasons()] or [
            "open"
        ]

    async def keys(self) -> list[str]:
        return [
            f"{name}: {keys.active_key()}{' (accepts two keys)' if keys.pending_key() else ''}"
            for name, keys in self._keys.items()
        ]


def _shown(outcome: object) -> str:
    if isinstance(outcome, GarrisonError):
        return f"error: {outcome}"
    return "no answer" if outcome is None else "done"
