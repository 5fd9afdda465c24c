"""The registry: all agents of the cluster, as one node sees and changes them.

The authoritative state is the bucket `agents` in the cluster engine. Each node keeps all agents in memory and a copy on
its disk, and serves them while the engine is unavailable.

    agent_table       the agents in memory
    sync              follows the engine
    rollback_store    keeps revocations while the engine is older than the copy
    view_store        the copy on disk
    lookup_store      asks the engine for agents that memory does not know yet
    record_store      writes to the engine
    enrollment_store  enrolls new agents
    group_settings_store   customers and importance
    source_router     finds the source of a sender without an agent
    token_store       enrollment tokens
    import_store      adds the agents of a key file

`enroll` returns after a majority of the engine's members has the agent. The other nodes have it within milliseconds.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

from garrison.config.home import Home
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterDataLost, CoordinationError, Diagnostic, Refused
from garrison.core.tasks import Stop, TaskSet, run_with_restart_on_error
from garrison.registry.agent_table import AgentTable
from garrison.registry.enrollment_store import EnrollmentStore, NewAgent, StatusLookup
from garrison.registry.group_settings import NO_SETTINGS, GroupSettings, SettingsByGroup, find_customer
from garrison.registry.group_settings_store import change_settings, require_possible_customer
from garrison.registry.import_store import ImportStore
from garrison.registry.importing import DEFAULT_GROUPS, Groups, ImportPlan, highest_agent_id, plan_import
from garrison.registry.lookup_store import AgentLookup
from garrison.registry.membership_store import restore_pasts
from garrison.registry.memberships import SavedMemberships
from garrison.registry.model import Agent
from garrison.registry.record_store import AgentRecordStore
from garrison.registry.rollback_store import hold_revocations
from garrison.registry.source_router import SourceRouter
from garrison.registry.sync import RegistrySync
from garrison.registry.token_store import TokenStore
from garrison.registry.view_store import LocalCopyStore

log = logging.getLogger(__name__)

WRITE_BATCH_DELAY_S = 0.04
"""Pause between two writes of a node, so that many enrollments share one commit."""


class Registry(AgentTable):
    """The table of all registered agents, which `run` keeps in sync with the cluster engine.

    It also enrolls, changes and removes agents.
    """

    def __init__(
        self,
        link: ClusterLink,
        home: Home,
        clock: Clock,
        entropy: Entropy,
        status_of: StatusLookup = lambda identity: None,
        node_position: Callable[[], tuple[int, int]] = lambda: (0, 1),
        gather_s: float = 0.0,
        enrollment_block_reason: Callable[[], str] = lambda: "",
    ) -> None:
        """Create the registry. `node_position` returns this node's index among the live nodes, and their number.

        `gather_s` is the pause in which writes are batched. `enrollment_block_reason` returns the reason why no agent
        may enroll now, or an empty string.
        """
        self._clock = clock
        self.local_copy = LocalCopyStore(home, clock, lambda: self.sync.build_local_copy())
        super().__init__(self.local_copy.is_stale.set)
        self.tokens = TokenStore(
            lambda: self.sync.get_bucket(),
            lambda: self.sync.get_seen_revocations(),
            clock,
            entropy,
        )
        self.sync: RegistrySync = RegistrySync(
            self,
            link,
            clock,
            entropy,
            self.local_copy.is_stale.set,
            partial(hold_revocations, self, self.tokens),
        )
        self.lookup = AgentLookup(self, self.sync, clock)
        self.record_store = AgentRecordStore(self, self.sync, clock, gather_s)
        self._enrollments = EnrollmentStore(
            self, self.lookup, self.record_store, self.tokens, clock, entropy, status_of, node_position
        )
        self._imports = ImportStore(self, self.record_store, clock)
        self.router = SourceRouter(self, link.node_name, clock)
        self.enrollment_block_reason = enrollment_block_reason
        self.caught_up = self.sync.caught_up

    async def run(self, stop: Stop) -> None:
        """Load the registry's local copy from disk, then apply the cluster engine's changes to it until `stop` is set."""
        view = await self.local_copy.load()
        if view is not None:
            self.sync.load_local_copy(view)
            if not self.local_copy.is_key_file_wrong:
                self.local_copy.is_stale.clear()
        task_set = TaskSet("registry")
        task_set.start(
            run_with_restart_on_error(self._clock, self.local_copy.run, stop, name="key file"), name="view"
        )
        try:
            await self.sync.run(stop)
        finally:
            await self.record_store.close()
            await task_set.cancel_all()
            # A recovery compares positions, and they also grow by entries that are no agents.
            if self.local_copy.is_stale.is_set() or self.sync.position > self.local_copy.saved_position:
                await self.local_copy.save()

    async def wait_until_loaded(self) -> None:
        """Wait until the agents are loaded, from the cluster engine or from the copy on disk."""
        await self.sync.has_agents.wait()

    @property
    def is_loaded(self) -> bool:
        """True once the agents are loaded, from the cluster engine or from the copy on disk."""
        return self.sync.has_agents.is_set()

    @property
    def preexisting_keys_backup(self) -> Path | None:
        """Path of the backup of a `client.keys` that existed before the node's first start; None if there was none."""
        return self.local_copy.preexisting_keys_backup

    def data_loss_alarm(self) -> str:
        """Return a warning if the cluster engine has lost agents that this node still knows, or "" if it has not.

        The warning names the recovery command.
        """
        return self.sync.data_loss_alarm()

    def count_agents_needing_recovery(self) -> int:
        """Return the number of agents that need recovery.

        If the cluster engine has lost agent data and could reassign agent ids, these are all agents that this node
        knows.

        Return 0 if there is no such loss.
        """
        return self.sync.count_agents_needing_recovery()

    async def find(self, agent_id: str) -> Agent | None:
        """Return the agent with this id, from memory or the cluster engine; None if there is none."""
        return await self.lookup.find(agent_id)

    async def find_address(self, ip: str) -> Agent | None:
        """Return the agent registered with exactly this IP address, from memory or the cluster engine; None if there is
        none.
        """
        return await self.lookup.find_address(ip)

    async def enroll(self, new_agent: NewAgent) -> Agent:
        """Register a new agent in the cluster, and return it. Raises `ClusterUnavailable` or `Refused`.

        Sections 2.3 and 2.9 of docs/protocol/agent-channel.md list the refusal messages and codes.

        A repeated request from the same address gets the same agent, until the agent has confirmed its key.
        """
        self.sync.require_no_data_loss()
        if reason := self.enrollment_block_reason():
            raise ClusterDataLost(reason)
        return await self._enrollments.enroll(new_agent)

    async def confirm_key_delivery(self, agent_id: str) -> None:
        """Record that the agent has received its key, so that a repeated enrollment request no longer gets that key.

        Does nothing while the cluster engine is unavailable.
        """
        if (agent := self.agent(agent_id)) is None:
            return
        try:
            self.sync.require_no_data_loss()
            await self._enrollments.confirm_key_delivery(agent)
        except CoordinationError as error:
            log.debug("delivery to agent %s not noted: %s", agent_id, error)

    async def remove(self, agent_id: str, purge: bool) -> Agent:
        """Remove an agent and return it.

        Its id stays reserved unless `purge` is set. Raises `Refused` (error 1701) if there is no such agent.
        """
        return await self.record_store.remove(agent_id, purge)

    async def change_groups(
        self, agent_id: str, change: Callable[[tuple[str, ...]], tuple[str, ...]]
    ) -> Agent:
        """Replace an agent's groups with those that `change` returns, and return the updated agent.

        Exceptions from `change` propagate to the caller.

        `change` receives the agent's current groups from the cluster engine. It is called again if another node changes
        the agent meanwhile, so that no update is lost.
        """
        return await self.record_store.update_agent(
            agent_id, lambda record: replace(record, groups=change(record.groups))
        )

    async def change_group_settings(
        self, group: str, change: Callable[[GroupSettings], GroupSettings | None]
    ) -> GroupSettings:
        """Replace a group's settings with the result of `change`, and return them. None drops them.

        Raises `Refused` if the group cannot become a customer.
        """

        def change_group(before: SettingsByGroup) -> SettingsByGroup:
            former = before.get(group, NO_SETTINGS)
            if (settings := change(former)) is None:
                return {name: kept for name, kept in before.items() if name != group}
            if settings.is_customer and not former.is_customer:
                require_possible_customer(group, before, self.snapshot())
            return {**before, group: settings}

        self.sync.require_no_data_loss()
        stored, revision = await change_settings(await self.sync.get_bucket(), change_group)
        self.apply_group_settings(stored, revision)
        return stored.get(group, NO_SETTINGS)

    async def assign_groups_if_ungrouped(self, agent_id: str, groups: tuple[str, ...]) -> None:
        """Assign these groups to an agent, but only if it has no group yet.

        The groups may be guessed from the agent's report, so `default` takes the place of a customer's groups.
        """
        cached = self.agent(agent_id)
        if cached is not None and not cached.groups:
            if groups != DEFAULT_GROUPS and find_customer(
                await self.record_store.read_group_settings(), groups
            ):
                groups = DEFAULT_GROUPS
            await self.record_store.update_agent(
                agent_id,
                lambda record: replace(record, groups=record.groups or groups),
                cached,
                is_first=True,
            )

    async def import_keys(
        self,
        text: str,
        path: str,
        groups: Groups | None = None,
        *,
        dry_run: bool = False,
        saved: SavedMemberships | None = None,
    ) -> ImportPlan:
        """Add the agents of a `client.keys` file, with their `groups`, to the registry.

        Return the plan, with a diagnostic for each refused line.

        `dry_run` returns the plan and writes nothing. `saved` has the memberships of a backup.
        """
        registered = {agent.id: agent for agent in self.snapshot()}
        settings, faults = await self._import_group_settings(saved.settings if saved else {}, path, dry_run)
        plan = await asyncio.to_thread(
            plan_import, text, registered, self._clock.now().timestamp(), path, groups, saved, settings
        )
        plan = replace(plan, faults=(*faults, *plan.faults))
        if dry_run:
            return plan
        self.sync.require_no_data_loss()
        await restore_pasts(await self.sync.get_bucket(), plan.pasts)
        done = await self._imports.apply_plan(plan, path)
        self.highest_id = max(self.highest_id, highest_agent_id(plan.add))
        return done

    async def _import_group_settings(
        self, saved: SettingsByGroup, path: str, dry_run: bool
    ) -> tuple[SettingsByGroup, list[Diagnostic]]:
        """Add a backup's settings for groups that have none. Return all settings, and a diagnostic for each refusal."""
        faults: dict[str, Diagnostic] = {}

        def add_saved(before: SettingsByGroup) -> SettingsByGroup:
            after, agents = dict(before), self.snapshot()
            for group, settings in saved.items():
                try:
                    if settings.is_customer and group not in before:
                        require_possible_customer(group, after, agents)
                    after.setdefault(group, settings)
                except Refused as error:
                    expected = f"the settings of {group} are left out"
                    faults[group] = Diagnostic(path=path, line=0, found=error.message, expected=expected)
            return after

        if dry_run or not saved:
            return add_saved(self.group_settings), list(faults.values())
        self.sync.require_no_data_loss()
        stored, revision = await change_settings(await self.sync.get_bucket(), add_saved)
        self.apply_group_settings(stored, revision)
        return stored, list(faults.values())
