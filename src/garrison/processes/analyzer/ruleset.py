"""The ruleset of the analyzer process. It has the methods of a `RulesetReloader`, which it replaces."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import replace

from garrison.config.model import ManagerConfig
from garrison.core.clock import Clock
from garrison.core.tasks import Stop
from garrison.pipeline.ruleset_reloader import FollowedRuleset
from garrison.processes.control_link import ControlLink, ProcessUnavailable
from garrison.processes.messages import AnalyzerFigures, Reload, Reloaded

log = logging.getLogger(__name__)


class AnalyzerRuleset(FollowedRuleset):
    """`link` returns the link to the current analyzer, and `figures` returns its last figures.

    The next analyzer starts with `config`.
    """

    def __init__(
        self,
        config: ManagerConfig,
        link: Callable[[], ControlLink | None],
        figures: Callable[[], AnalyzerFigures],
    ) -> None:
        super().__init__(strip_secrets(config))
        self._link = link
        self._figures = figures

    @property
    def rules(self) -> int:
        """See `RulesetReloader`."""
        return self._figures().rules

    @property
    def fault(self) -> str:
        """See `RulesetReloader`."""
        return self._figures().fault

    @property
    def faults(self) -> tuple[str, ...]:
        """See `RulesetReloader`."""
        return self._figures().faults

    @property
    def is_judging(self) -> bool:
        """See `RulesetReloader`."""
        return self._figures().is_judging

    def forgotten(self) -> Mapping[str, int]:
        """See `RulesetReloader`."""
        return self._figures().forgotten

    def problems(self, at: float) -> tuple[str, ...]:
        """See `RulesetReloader`. The analyzer has its own time."""
        return self._figures().problems

    async def reload(self, config: ManagerConfig) -> bool:
        """True when the analyzer uses the new ruleset. An analyzer that is away loads it when it starts."""
        link, config = self._link(), strip_secrets(config)
        if link is None:
            self.config = config
            return False
        try:
            answer = await link.ask(Reload(config))
        except ProcessUnavailable as error:
            log.warning("The ruleset is loaded when the analyzer is back: %s", error)
            self.config = config
            return False
        if not isinstance(answer, Reloaded) or not answer.ok:
            return False
        self.config = config
        return True

    async def keep(self, clock: Clock, stop: Stop) -> None:
        """Does nothing until `stop`, because the analyzer saves its own memory."""
        await stop.wait()


def strip_secrets(config: ManagerConfig) -> ManagerConfig:
    """The configuration without the cluster's key and the outputs with their secrets, which an analyzer does not need."""
    return replace(config, cluster=replace(config.cluster, key=""), outputs=())
