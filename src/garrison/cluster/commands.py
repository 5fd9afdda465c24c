"""The dependencies of all commands, and the way in which other nodes call a command.

Each command takes checked arguments and returns plain values. `Refused` carries the number and text that operators know.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from garrison.cluster.control.agents_serve import ConnectedAgents
from garrison.cluster.control.server import Command
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.fabric.client import EngineLink
from garrison.fabric.dispatcher import Dispatcher
from garrison.fabric.lease_store import Lease
from garrison.fabric.presence_store import Presence
from garrison.ground.errors import Refused
from garrison.registry.model import Agent
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import Registry
from garrison.shared.sync import SharedFiles


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandDependencies:
    """The parts of a node that commands use."""

    home: Home
    config: ManagerConfig
    host_name: str
    link: EngineLink
    dispatcher: Dispatcher
    lease: Lease
    presence: Presence
    registry: Registry
    status_table: AgentStatusTable
    shared: SharedFiles
    drains: DrainMarks
    known_nodes: KnownNodes
    members: Callable[[], tuple[str, ...]]
    """Returns the current addresses of the engine's members."""
    agents: ConnectedAgents | None
    reload: Callable[[], Awaitable[dict[str, Any]]]
    status: Callable[[], dict[str, Any]]
    end: Callable[[], None]

    def agent(self, identity: str) -> Agent:
        """Return the registered agent; `Refused` when there is none."""
        agent = self.registry.agent(identity)
        if agent is None:
            raise Refused("Agent does not exist", 1701)
        return agent


def as_call(command: Command) -> Callable[[bytes], Awaitable[bytes]]:
    """Return the command as other nodes call it: with a JSON object as question and JSON as answer."""

    async def answer(data: bytes) -> bytes:
        return json.dumps(await command(decode_object(data))).encode()

    return answer


def decode_object(data: bytes) -> dict[str, Any]:
    """Return the arguments in another node's question; `Refused` for anything but a JSON object."""
    try:
        given = json.loads(data)
    except (ValueError, RecursionError) as error:
        raise Refused("the question is not JSON", 1000) from error
    if not isinstance(given, dict):
        raise Refused("the question is not an object", 1000)
    return given
