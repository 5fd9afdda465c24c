"""The registry: all agents of the cluster, as one node sees and changes them.

The truth is the bucket `agents` in the cluster engine. Each node keeps all agents in memory and a copy on its disk, and
serves them while the engine is away.

    agent_table       the agents in memory
    sync              follows the engine
    view_store        the copy on disk
    lookup_store      asks the engine for agents that memory does not know yet
    record_store      writes to the engine
    enrollment_store  enrolls new agents
    import_store      adds the agents of a key file

`enroll` returns after a majority of the engine's members has the agent. The other nodes have it within milliseconds.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from garrison.config.home import Home
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterDataLost, CoordinationError
from garrison.core.tasks import Stop, TaskSet, keep_running
from garrison.registry.agent_table import AgentTable
from garrison.registry.enrollment_store import EnrollmentStore, NewAgent, StatusLookup
from garrison.registry.import_store import ImportStore
from garrison.registry.importing import Groups, ImportPlan, highest_agent_id, plan_import
from garrison.registry.keys_view import RegistryView
from garrison.registry.lookup_store import AgentLookup
from garrison.registry.model import Agent
from garrison.registry.record_store import RecordStore
from garrison.registry.sync import RegistrySync
from garrison.registry.view_store import ViewStore

log = logging.getLogger(__name__)

GATHER_S = 0.04
"""Pause between two writes of a node, so that many enrollments share one commit."""


class Registry(AgentTable):
    """The table of agents, kept equal to the engine's by `run`."""

    def __init__(
        self,
        link: ClusterLink,
        home: Home,
        clock: Clock,
        entropy: Entropy,
        status_of: StatusLookup = lambda identity: None,
        turn: Callable[[], tuple[int, int]] = lambda: (0, 1),
        gather_s: float = 0.0,
    ) -> None:
        """`turn` as in `EnrollmentStore`, `gather_s` as in `WriteBatcher`."""
        self._clock = clock
        self.view = ViewStore(home, clock, self._current_view)
        super().__init__(self.view.is_old.set)
        self.sync = RegistrySync(self, link, clock, entropy, self.view.is_old.set)
        self.lookup = AgentLookup(self, self.sync, clock)
        self.record_store = RecordStore(self, self.sync, clock, gather_s)
        self._enrollments = EnrollmentStore(
            self, self.lookup, self.record_store, clock, entropy, status_of, turn
        )
        self._imports = ImportStore(self.record_store, clock)
        self.suspended: Callable[[], str] = lambda: ""
        """Returns the reason why no agent may enroll now; empty when agents may."""
        self.caught_up = self.sync.caught_up

    async def run(self, stop: Stop) -> None:
        """Follows the engine and keeps the copy on disk until `stop`."""
        view = await self.view.load()
        if view is not None:
            self.sync.use_view(view)
            self.view.is_old.clear()
        task_set = TaskSet("registry")
        task_set.start(keep_running(self._clock, self.view.run, stop, name="key file"), name="view")
        try:
            await self.sync.run(stop)
        finally:
            await self.record_store.end()
            await task_set.end()
            if self.view.is_old.is_set():
                await self.view.save()

    def _current_view(self) -> RegistryView:
        copy = self.sync.copy()
        return RegistryView(agents=self.snapshot(), position=copy.position, table=copy.table)

    async def ready(self) -> None:
        """Waits until the table has the agents of the engine or of the copy on disk."""
        await self.sync.has_agents.wait()

    @property
    def has_view(self) -> bool:
        """True once there are agents to serve, from the engine or from the copy on disk."""
        return self.sync.has_agents.is_set()

    @property
    def found_keys(self) -> Path | None:
        """See `ViewStore.found_keys`."""
        return self.view.found_keys

    def alarm(self) -> str:
        """See `RegistrySync.alarm`."""
        return self.sync.alarm()

    def kept(self) -> int:
        """See `RegistrySync.kept`."""
        return self.sync.kept()

    async def find(self, identity: str) -> Agent | None:
        """See `AgentLookup.find`."""
        return await self.lookup.find(identity)

    async def find_address(self, ip: str) -> Agent | None:
        """See `AgentLookup.find_address`."""
        return await self.lookup.find_address(ip)

    async def enroll(self, order: NewAgent) -> Agent:
        """The new agent. `ClusterUnavailable`, or `Refused`.

        The texts and codes of a refusal are those of docs/protocol/agent-channel.md 2.3, 2.9.

        A repeated request from the same address gets the same agent, until the agent has confirmed its key.
        """
        self.sync.require_attached()
        if reason := self.suspended():
            raise ClusterDataLost(reason)
        return await self._enrollments.enroll(order)

    async def confirm_delivery(self, identity: str) -> None:
        """Notes that the agent has its key: a repeated request does not get it any more.

        Does nothing while the engine is away.
        """
        if (agent := self.agent(identity)) is None:
            return
        try:
            self.sync.require_attached()
            await self._enrollments.confirm_delivery(agent)
        except CoordinationError as error:
            log.debug("delivery to agent %s not noted: %s", identity, error)

    async def remove(self, identity: str, purge: bool) -> Agent:
        """The removed agent. Its id stays taken unless `purge` is set. `Refused` 1701 when there is no such agent."""
        return await self.record_store.remove(identity, purge)

    async def change_groups(
        self, identity: str, change: Callable[[tuple[str, ...]], tuple[str, ...]]
    ) -> Agent:
        """The agent with the groups that `change` returns. Errors of `change` pass through.

        `change` gets the engine's present groups. It runs again when another node changed them meanwhile, so that no
        change is lost.
        """
        return await self.record_store.change(
            identity, lambda record: replace(record, groups=change(record.groups))
        )

    async def assign_groups(self, identity: str, groups: tuple[str, ...]) -> None:
        """Gives these groups to an agent without any."""
        known = self.agent(identity)
        if known is not None and not known.groups:
            await self.record_store.change(
                identity, lambda record: replace(record, groups=record.groups or groups), known
            )

    async def import_keys(
        self, text: str, path: str, groups: Groups | None = None, *, is_tried: bool = False
    ) -> ImportPlan:
        """Adds the agents of a key file with their `groups`; see `plan_import` and `ImportStore`.

        `is_tried` returns the plan and writes nothing.
        """
        known = {agent.id: agent for agent in self.snapshot()}
        plan = await asyncio.to_thread(plan_import, text, known, self._clock.now().timestamp(), path, groups)
        if is_tried:
            return plan
        self.sync.require_attached()
        done = await self._imports.carry_out(plan, path)
        self.highest_id = max(self.highest_id, highest_agent_id(plan.add))
        return done
