"""Keeps checking whether an entry of `<nodes>` refers to this host, if none did when the node started.

A headless service of Kubernetes publishes the name of a pod some seconds after its start, and an interface may get its
address late. The node restarts as a member when its entry appears.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from garrison.cluster.network.placement import Placement
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, sleep_or_stop

log = logging.getLogger(__name__)

FIRST_PAUSE_S = 2.0
MAX_PAUSE_S = 20.0
"""Maximum pause between two searches for this host in `<nodes>`.

A late member joins at most this long after its name resolves.
"""


class OwnEntryWatch:
    """Periodically checks whether an address in `<nodes>` now refers to this host.

    If so, it restarts the node as a cluster engine member.

    `resolve_placement` is the blocking function that performs one check, and `placement` holds its latest result.
    """

    def __init__(
        self,
        placement: Placement,
        resolve_placement: Callable[[], Placement],
        clock: Clock,
        restart_node: Callable[[], None],
    ) -> None:
        self.placement = placement
        self._search = resolve_placement
        self._clock = clock
        self._restart = restart_node

    async def run(self, stop: Stop) -> None:
        """Retry finding this host's entry in `<nodes>` with exponential backoff, until it is certain whether there is
        one, or `stop` is set.

        Restart the node as a cluster engine member if an entry is found.
        """
        pause_s = FIRST_PAUSE_S
        if self.placement.membership_problem:
            log.error("%s", self.placement.membership_problem)
        while not self.placement.is_final and await sleep_or_stop(self._clock, pause_s, stop):
            self.placement = await asyncio.to_thread(self._search)
            if self.placement.own is not None:
                log.warning(
                    "%s under <nodes> is this host now: the node restarts as a member", self.placement.own
                )
                self._restart()
            pause_s = min(pause_s * 2, MAX_PAUSE_S)
