"""Waits until a name under `<nodes>` resolves to this host.

A member finds itself among `<nodes>` when it starts. A headless service of Kubernetes publishes the name of a pod some
seconds later, so the node starts as a worker. This part checks the names again, and restarts the node as a member.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence

from garrison.config.sections.checks import is_address
from garrison.ground.clock import Clock
from garrison.ground.tasks import Stop, pause

log = logging.getLogger(__name__)

FIRST_PAUSE_S = 2.0
MAX_PAUSE_S = 20.0
"""Pause between two checks, at first and at most. Halved, the name servers get twice as many questions; doubled, the
cluster lacks this member for longer."""


class OwnAddressWatch:
    """Restarts the node when `find` returns its entry of `<nodes>`. `find` returns None for no entry, and may block."""

    def __init__(
        self,
        nodes: Sequence[str],
        find: Callable[[], str | None],
        clock: Clock,
        restart: Callable[[], None],
    ) -> None:
        self._may_resolve = not all(is_address(node) for node in nodes)
        self._find = find
        self._clock = clock
        self._restart = restart

    async def run(self, stop: Stop) -> None:
        """Check periodically until `stop` or until a name resolves to this host. Return at once when `<nodes>` has only
        addresses."""
        pause_s = FIRST_PAUSE_S
        while self._may_resolve and await pause(self._clock, pause_s, stop):
            if (own := await asyncio.to_thread(self._find)) is not None:
                log.warning("%s under <nodes> now resolves to this host: the node restarts as a member", own)
                self._restart()
                return
            pause_s = min(pause_s * 2, MAX_PAUSE_S)
