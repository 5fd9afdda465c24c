"""Decides from the load how many analyzer processes a node needs, and which share of the agents each gets. Pure.

A load is the CPU time of a process's event loop in one second, so 1.0 is a whole core.
"""

from __future__ import annotations

from collections.abc import Sequence

from garrison.correlation.messages import MAIN

HIGH_LOAD, HIGH_LOAD_S = 0.9, 5.0
"""A node adds an analyzer when one that has agents is this busy for this long."""

MIN_ANALYSIS_LOAD = 0.15
"""With less CPU time for events, the main process is busy with other work, which no analyzer can take."""

LOW_LOAD, LOW_LOAD_S = 0.6, 120.0
"""A node ends an analyzer when the others would stay below this load, for this long."""

OWN_WORK, OWN_WORK_WITH_ACCEPTORS = 0.25, 0.1
"""The part of an event's CPU time that stays in the main process."""

NO_OWN_AGENTS = 0.5
"""With this part, the main process keeps no agents, also beside a single analyzer."""


class AnalyzerScaler:
    """`count` is the wanted number of analyzer processes, from 0 to `max_count`."""

    def __init__(self, max_count: int) -> None:
        self._max_count = max_count
        self._high_since: float | None = None
        self._low_since: float | None = None
        self.count = 0

    def update(self, now: float, main_load: float, analysis_load: float, loads: Sequence[float]) -> None:
        """Adjust `count`. `analysis_load` is the part of `main_load` for events; `loads` are those of the processes."""
        is_settled = len(loads) == self.count
        own_load = main_load if analysis_load >= MIN_ANALYSIS_LOAD else 0.0
        total_load = main_load + sum(loads)
        # Syslog or a single agent can fill one analyzer, and further ones would stay idle.
        has_use = self.count < self._max_count and total_load >= LOW_LOAD * (self.count + 1)
        is_high = is_settled and has_use and max([own_load, *loads]) >= HIGH_LOAD
        is_low = total_load < LOW_LOAD * self.count
        self._high_since = (now if self._high_since is None else self._high_since) if is_high else None
        self._low_since = (now if self._low_since is None else self._low_since) if is_low else None
        if self._high_since is not None and now - self._high_since >= HIGH_LOAD_S:
            self.count, self._high_since = self.count + 1, None
        elif self._low_since is not None and now - self._low_since >= LOW_LOAD_S:
            self.count, self._low_since = self.count - 1, None


def plan_shares(numbers: Sequence[int], own_work: float) -> dict[int, float]:
    """Return the share of the agents for MAIN and for each analyzer process, so that all are equally busy."""
    if not numbers:
        return {MAIN: 1.0}
    own = max(0.0, (1 - own_work * (len(numbers) + 1)) / ((1 - own_work) * (len(numbers) + 1)))
    return {MAIN: own} | dict.fromkeys(numbers, (1 - own) / len(numbers))
