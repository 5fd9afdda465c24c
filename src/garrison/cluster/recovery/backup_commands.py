"""Commands that export the registry for a backup, and import agents of another manager."""

from __future__ import annotations

import asyncio
import logging

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.recovery import ExportRegistry, ImportAgents, ImportOutcome, RegistryExport
from garrison.coordination.dispatcher import handler
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, Refused, StoreError
from garrison.core.tasks import Stop, pause
from garrison.registry.importing import ImportPlan
from garrison.registry.keys_view import client_keys_text
from garrison.registry.takeover_store import Takeover, drop_takeover, keys_text, load_takeover

log = logging.getLogger(__name__)

MAX_FAULTS = 1000
"""Faults that one answer and one log name; the rest is a count."""

RETRY_S = 5.0


class BackupCommands:
    """Exports agents with their groups, and imports them."""

    def __init__(self, deps: CommandDependencies, clock: Clock, *, may_write: bool) -> None:
        """`may_write` is False on a node with an issued identity, because it cannot add agents."""
        self._deps = deps
        self._may_write = may_write
        self._clock = clock
        self._lock = asyncio.Lock()
        self.fault = ""
        """Why agents that wait for import are not imported yet."""
        self.left = ""
        """A note about a key file whose agents the cluster does not know."""

    def problems(self) -> list[str]:
        """Return the faults for `garrison cluster status`."""
        return [text for text in (self.fault, self.left) if text]

    @handler
    async def _export_registry(self, request: ExportRegistry) -> RegistryExport:
        agents = self._deps.registry.records()
        cluster = self._deps.config.cluster
        return RegistryExport(
            cluster=cluster.name,
            node=self._deps.link.node_name,
            client_keys=client_keys_text(agents),
            groups={agent.id: list(agent.groups) for agent in agents if agent.groups and not agent.removed},
        )

    @handler
    async def _handle_import_request(self, request: ImportAgents) -> ImportOutcome:
        is_tried = request.is_tried
        async with self._lock:
            takeover = await asyncio.to_thread(load_takeover, self._deps.home)
            if takeover is None:
                raise Refused(f"No agents wait in {self._deps.home.takeover}", 1000)
            try:
                plan = await self._import_keys(takeover, is_tried=is_tried)
            finally:
                await asyncio.to_thread(drop_takeover, self._deps.home)
        return ImportOutcome(
            added=len(plan.live),
            present=plan.present,
            regrouped=len(plan.regroup),
            faults=plan.faults[:MAX_FAULTS],
            fault_count=len(plan.faults),
        )

    async def import_pending_agents(self, stop: Stop) -> None:
        """Import agents that were there before the start. Return when they are in the registry, or at `stop`.

        The agents' ports open afterwards, because an agent with an unknown key would enroll again.
        """
        while self._may_write and not stop.is_set():
            try:
                async with self._lock:
                    await self._import_staged_agents()
                    await self._import_existing_key_file()
                self.fault = ""
                return
            except (CoordinationError, StoreError) as error:
                self.fault = f"agents of another key file are not taken over yet: {error}"
                log.error("%s; the agents' ports stay closed until then", self.fault)
                await pause(self._clock, RETRY_S, stop)

    async def _import_staged_agents(self) -> None:
        takeover = await asyncio.to_thread(load_takeover, self._deps.home)
        if takeover is not None:
            _log_import_result(await self._import_keys(takeover, is_tried=False))
            await asyncio.to_thread(drop_takeover, self._deps.home)

    async def _import_existing_key_file(self) -> None:
        """Import a key file from before the first start into a new cluster.

        An existing cluster may have removed some of these agents on purpose, so there the operator decides.
        """
        path, is_new = self._deps.registry.found_keys, not self._deps.registry.records()
        if path is None:
            return
        takeover = Takeover(keys=keys_text(await asyncio.to_thread(path.read_bytes)), groups={})
        plan = await self._import_keys(takeover, is_tried=not is_new)
        if is_new:
            _log_import_result(plan)
            if not plan.faults:
                await asyncio.to_thread(path.unlink, missing_ok=True)
        elif plan.live:
            self.left = (
                f"{path} holds {len(plan.live)} agents that this cluster does not know: garrison import-keys "
                f"{path} takes them over; remove the file if they are not wanted"
            )
            log.warning("%s", self.left)

    async def _import_keys(self, takeover: Takeover, *, is_tried: bool) -> ImportPlan:
        return await self._deps.registry.import_keys(
            takeover.keys, "client.keys", takeover.groups, is_tried=is_tried
        )


def _log_import_result(plan: ImportPlan) -> None:
    log.info("Took over %d agents; %d were registered already.", len(plan.live), plan.present)
    for fault in plan.faults[:MAX_FAULTS]:
        log.warning("%s", fault)
    if len(plan.faults) > MAX_FAULTS:
        log.warning("%d further lines of the key file were not taken.", len(plan.faults) - MAX_FAULTS)
