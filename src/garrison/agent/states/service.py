"""Starts, replaces and ends the scanning modules, and passes the manager's orders to them.

A module is imported only when it is configured. It keeps its tables while its own options stay the same.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from garrison.agent.commands import AgentLogLine
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.sources.shared import LogWriter
from garrison.agent.states.scan_module import ScanDependencies, ScanModule
from garrison.config.model import AgentConfig, InternalOptions
from garrison.config.sections.scans import ScaConfig, SyscheckConfig, SyscollectorConfig
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, TaskSet, keep_running

ModuleConfig = SyscollectorConfig | SyscheckConfig | ScaConfig


@dataclass(frozen=True, slots=True)
class _RunningModule:
    options: tuple[ModuleConfig, InternalOptions]
    module: ScanModule
    task: asyncio.Task[None]


class ScanModules:
    """The modules of one run of the agent."""

    def __init__(
        self,
        home: Path,
        clock: Clock,
        log: LogWriter,
        offer: Callable[[QueuedEvent], bool],
        room: Callable[[], int],
    ) -> None:
        self._deps = ScanDependencies(home=home, clock=clock, log=log, offer=offer, room=room)
        self._tasks = TaskSet("scans")
        self._running: dict[str, _RunningModule] = {}
        self._reported_off: set[str] = set()

    def configure(self, config: AgentConfig) -> None:
        """Run the modules that `config` switches on."""
        self._deps.max_eps = max(1, config.client_buffer.events_per_second // 4)
        scans = config.scans
        wanted: dict[str, ModuleConfig | None] = {
            "syscollector": scans.syscollector,
            "syscheck": scans.syscheck,
            "sca": scans.sca,
        }
        for name, own in wanted.items():
            old = self._running.get(name)
            if old is not None:
                if old.options == (own, config.internal):
                    continue
                self._running.pop(name).task.cancel()
            if own is not None and not own.disabled:
                module = _make_module(own, config.internal, self._deps)
                task = self._tasks.start(self._run(name, module, old.task if old else None), name=name)
                self._running[name] = _RunningModule((own, config.internal), module, task)

    async def _run(self, name: str, module: ScanModule, replaced: asyncio.Task[None] | None) -> None:
        if replaced is not None:
            await asyncio.wait({replaced})  # it may still remove its audit rules
        await keep_running(self._deps.clock, module.run, Stop(), name=name, on_failure=self._report_failure)

    def _report_failure(self, name: str, error: Exception) -> None:
        self._deps.log(AgentLogLine("ERROR", f"The module {name} failed and starts again: {error!r}"))

    def order(self, text: bytes) -> None:
        """Pass a control message, without its prefix, to its module."""
        name = next(
            (module_name for module_name in ("syscollector", "sca") if text.startswith(module_name.encode())),
            "syscheck",
        )
        if name in self._running:
            self._running[name].module.order(text)
        elif name not in self._reported_off:
            self._reported_off.add(name)
            self._deps.log(
                AgentLogLine(
                    "INFO", f"The manager sent an order for {name}, which is switched off. Ignoring."
                )
            )

    def shared_files_changed(self) -> None:
        """Assess the host again, because the manager may have changed a policy."""
        if "sca" in self._running:
            self._running["sca"].module.wake()

    async def end(self) -> None:
        """End all modules."""
        await self._tasks.end()


def _make_module(config: ModuleConfig, internal: InternalOptions, deps: ScanDependencies) -> ScanModule:
    match config:
        case SyscollectorConfig():
            from garrison.agent.inventory.scanner import InventoryScanner

            return InventoryScanner(config, deps)
        case SyscheckConfig():
            from garrison.agent.integrity.scanner import IntegrityScanner

            return IntegrityScanner(config, deps)
        case ScaConfig():
            from garrison.agent.assessment.scanner import AssessmentScanner

            return AssessmentScanner(config, internal, deps)
