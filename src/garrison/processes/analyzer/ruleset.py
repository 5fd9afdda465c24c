"""The main process's proxy for the ruleset in the analyzer process.

The proxy offers the same methods as `RulesetReloader`, and replaces it when the analysis runs in a child process.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import replace

from garrison.config.model import ManagerConfig
from garrison.core.clock import Clock
from garrison.core.tasks import Stop
from garrison.pipeline.ruleset_reloader import AutoReloadedRuleset
from garrison.processes.control_link import ControlLink, ProcessUnavailable
from garrison.processes.messages import AnalyzerFigures, Reload, Reloaded

log = logging.getLogger(__name__)


class AnalyzerRuleset(AutoReloadedRuleset):
    """Proxy for the ruleset in the analyzer process.

    `link` returns the link to the current analyzer, and `metrics` returns its latest metrics.

    The next analyzer starts with `config`.
    """

    def __init__(
        self,
        config: ManagerConfig,
        link: Callable[[], ControlLink | None],
        metrics: Callable[[], AnalyzerFigures],
    ) -> None:
        super().__init__(strip_secrets(config))
        self._link = link
        self._metrics = metrics

    @property
    def rule_count(self) -> int:
        """Number of rules that the analyzer process has loaded."""
        return self._metrics().rules

    @property
    def error_message(self) -> str:
        """A status message saying that the analyzer's ruleset is broken or that its detection memory cannot be saved.

        Empty if there is no such problem.
        """
        return self._metrics().fault

    @property
    def ruleset_errors(self) -> tuple[str, ...]:
        """The errors in the ruleset's files, one line each."""
        return self._metrics().faults

    @property
    def has_usable_rules(self) -> bool:
        """False if the ruleset is broken and the analyzer has no rule left to evaluate."""
        return self._metrics().is_judging

    def eviction_counts(self) -> Mapping[str, int]:
        """Return the number of entries, by kind, that the analyzer evicted from its full correlation state."""
        return self._metrics().forgotten

    def list_detection_gaps(self, timestamp: float) -> tuple[str, ...]:
        """Return the gaps in detection that the analyzer last reported.

        The time argument is ignored, because the analyzer uses its own clock.
        """
        return self._metrics().problems

    async def reload(self, config: ManagerConfig) -> bool:
        """Make the analyzer reload its ruleset, and return True if it uses the new one.

        An analyzer that is down loads the ruleset at its next start.
        """
        link, config = self._link(), strip_secrets(config)
        if link is None:
            self.config = config
            return False
        try:
            response = await link.request(Reload(config))
        except ProcessUnavailable as error:
            log.warning("The ruleset is loaded when the analyzer is back: %s", error)
            self.config = config
            return False
        if not isinstance(response, Reloaded) or not response.ok:
            return False
        self.config = config
        return True

    async def save_memory_periodically(self, clock: Clock, stop: Stop) -> None:
        """Only wait for `stop`, because the analyzer process saves its correlation state itself."""
        await stop.wait()


def strip_secrets(config: ManagerConfig) -> ManagerConfig:
    """Return the configuration without the cluster key and without the outputs, which hold secrets.

    An analyzer needs neither.
    """
    return replace(config, cluster=replace(config.cluster, key=""), outputs=())
