"""Keeps looking for the own entry of `<nodes>` on a node that found none at its start.

A headless service of Kubernetes publishes the name of a pod some seconds after its start, and an interface may get its
address late. The node restarts as a member when its entry appears.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from garrison.cluster.network.placement import Placement
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, pause

log = logging.getLogger(__name__)

FIRST_PAUSE_S = 2.0
MAX_PAUSE_S = 20.0
"""Pause between two searches, at first and at most. A late member joins at most this long after its name appears."""


class OwnEntryWatch:
    """Repeats `search`, which may block, while the placement is not final. `placement` is the last one found."""

    def __init__(
        self, placement: Placement, search: Callable[[], Placement], clock: Clock, restart: Callable[[], None]
    ) -> None:
        self.placement = placement
        self._search = search
        self._clock = clock
        self._restart = restart

    async def run(self, stop: Stop) -> None:
        """Search until `stop`, or until the placement is final."""
        pause_s = FIRST_PAUSE_S
        if self.placement.doubt:
            log.error("%s", self.placement.doubt)
        while not self.placement.is_final and await pause(self._clock, pause_s, stop):
            self.placement = await asyncio.to_thread(self._search)
            if self.placement.own is not None:
                log.warning(
                    "%s under <nodes> is this host now: the node restarts as a member", self.placement.own
                )
                self._restart()
            pause_s = min(pause_s * 2, MAX_PAUSE_S)
