"""Loads the ruleset again when its files change, and saves the memory of the analysis.

    files change ──▶ compile in a thread ──▶ copy the memory ──▶ replace the analyzer between two events

The old ruleset analyzes events until the new one is compiled, so no event waits or is lost. `analysis.state` defines the
memory that the new analyzer gets. The part that survives a restart is written once a second and at the end.
"""

from __future__ import annotations

import asyncio
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping

from garrison.analysis.memory_store import MemoryStore
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer, build_form
from garrison.analysis.state import State, new_state, transfer_state
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.core.clock import Clock
from garrison.core.errors import RuleError, StoreError
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import Stop, Wakeup, every
from garrison.hosts.previous_state import StoredStates
from garrison.hosts.schema import store_path
from garrison.pipeline.gaps import (
    left_out_problems,
    memory_eviction_problems,
    output_problems,
    response_problems,
)
from garrison.pipeline.ruleset_store import LAST_GOOD, RulesetStore

log = ProgramAdapter(__name__, "wazuh-analysisd")

SAVE_EVERY_S = 1.0
"""Time between two saves of the analysis's memory. A killed process forgets what came later."""
LOG_CUTS_EVERY_S = 60.0
"""The log names the senders that lost memory at most this often."""


class FollowedRuleset(ABC):
    """A ruleset that is loaded again when its files change, with the last `config` that worked."""

    def __init__(self, config: ManagerConfig) -> None:
        self.config = config
        self._changed = Wakeup()

    def files_changed(self) -> None:
        """Make `follow` load the ruleset again."""
        self._changed.set()

    async def follow(self, stop: Stop) -> None:
        """Load the ruleset each time its files change, until `stop`."""
        while await self._changed.wait(stop):
            try:
                await self.reload(self.config)
            except Exception:
                self._changed.set()  # the new files are not loaded yet
                raise

    @abstractmethod
    async def reload(self, config: ManagerConfig) -> bool:
        """Load the ruleset; return True when it is in use."""


class RulesetReloader(FollowedRuleset):
    """The analyzer of one node. `swap` gets each new one."""

    def __init__(self, home: Home, config: ManagerConfig, host_name: str) -> None:
        super().__init__(config)
        self._host_name = host_name.encode()
        self._ruleset = RulesetStore(home.root, home.queue / LAST_GOOD)
        self._memory = MemoryStore(home.queue)
        self._turn = asyncio.Lock()
        self._memory_fault = ""
        self.program = self._ruleset.first(config)
        state = new_state(self.program, _memory_bytes(config))
        self._memory.load(state, time.time())
        self._check_ruleset(config)
        self._logged_cut_at = self._next_log_at = 0.0
        state.modules.former = StoredStates(store_path(home.root))
        self.analyzer = self._make_analyzer(self.program, state)
        self.swap: Callable[[Analyzer], None] = lambda analyzer: None
        log.info("Ruleset loaded: %d rules; the analysis is %s", self.program.rule_count, build_form())

    def _make_analyzer(self, program: Program, state: State) -> Analyzer:
        return Analyzer(program, host_name=self._host_name, state=state)

    def _check_ruleset(self, config: ManagerConfig) -> None:
        responses = config.responding.responses
        self._ruleset_problems = (
            *left_out_problems(self.program),
            *response_problems(self.program, responses),
            *output_problems(self.program, config.outputs),
        )
        for problem in self._ruleset_problems:
            log.warning("%s", problem)

    @property
    def fault(self) -> str:
        """The problem with the ruleset or with saving the memory, for operators; empty when there is none."""
        return self._ruleset.fault or self._memory_fault

    @property
    def faults(self) -> tuple[str, ...]:
        """The errors of the ruleset's files, one line each."""
        return self._ruleset.faults

    @property
    def is_judging(self) -> bool:
        """False when the ruleset is broken and no rule is left."""
        return bool(self.program.rules) or not self._ruleset.fault

    @property
    def rules(self) -> int:
        """Number of loaded rules."""
        return self.program.rule_count

    def forgotten(self) -> Mapping[str, int]:
        """Number of entries that the full memory dropped, by kind."""
        return self.analyzer.state.forgotten()

    def problems(self, at: float) -> tuple[str, ...]:
        """Return the gaps in detection, each as "fault: remedy". `at` is the time in seconds since 1970."""
        return (*self._ruleset_problems, *memory_eviction_problems(self.analyzer.state.table.cuts(), at))

    # -- reloading

    async def reload(self, config: ManagerConfig) -> bool:
        """Loads the ruleset. False when it is broken: the old one then stays in use.

        Later changes of files are loaded with the same `config`.
        """
        async with self._turn:
            try:
                program = await asyncio.to_thread(self._ruleset.load, config)
            except RuleError:
                log.error("The ruleset on disk is not used; the one that was loaded before stays in use")
                self._check_ruleset(config)
                return False
            self.config = config
            state = transfer_state(self.analyzer.state, self.program, program, _memory_bytes(config))
            self.program = program
            self.analyzer = self._make_analyzer(program, state)
            self.swap(self.analyzer)
            self._check_ruleset(config)
        log.info("Ruleset reloaded: %d rules", program.rule_count)
        return True

    # -- the saved memory

    async def keep(self, clock: Clock, stop: Stop) -> None:
        """Saves new memory until `stop`, and once more at the end."""

        async def save_and_report() -> None:
            self._log_memory_evictions(clock.monotonic())
            await self.save()

        await every(clock, SAVE_EVERY_S, save_and_report, stop, name="memory")
        await self.save()

    def _log_memory_evictions(self, now: float) -> None:
        if now < self._next_log_at:
            return
        cuts = [cut for cut in self.analyzer.state.table.cuts() if cut.at > self._logged_cut_at]
        if cuts:
            self._logged_cut_at, self._next_log_at = max(cut.at for cut in cuts), now + LOG_CUTS_EVERY_S
            for problem in memory_eviction_problems(cuts, self._logged_cut_at):
                log.warning("%s", problem)

    async def save(self) -> None:
        """Saves new memory. The first failure is logged."""
        state = self.analyzer.state
        lines, differences = state.first_seen.take_changes(), state.differences.take_changes()
        if not lines and not differences:
            return
        try:
            await asyncio.to_thread(self._memory.save, lines, differences)
            if self._memory.is_overgrown:
                await asyncio.to_thread(self._memory.rewrite, state.first_seen.all_lines())
        except StoreError as error:
            if not self._memory_fault:
                log.error(
                    "The memory of the analysis cannot be written, and a restart will lose it: %s", error
                )
            self._memory_fault = f"the memory of the analysis cannot be written: {error}"
        else:
            self._memory_fault = ""


def _memory_bytes(config: ManagerConfig) -> int:
    return config.internal.garrison_detection_memory_mb << 20
