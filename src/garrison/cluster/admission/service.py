"""Checks this node every second, and opens or closes it to agents; see `plan`."""

from __future__ import annotations

import logging
import os
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from garrison.cluster.admission.plan import (
    AdmissionLimits,
    NodeCondition,
    Reason,
    find_reasons_to_close,
    may_close_for_lookup,
)
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, every

log = logging.getLogger(__name__)

CHECK_EVERY_S = 1.0


KEEPS_ITS_AGENTS = frozenset({Reason.DRAINING, Reason.FULL, Reason.CUT_OFF})
"""Reasons that only stop new agents. A drained node moves its agents in batches (see `garrison.cluster.drain`), and
the others keep them."""


class AdmittingServer(Protocol):
    """The agents' server, as far as admission controls it."""

    def hand_over(self, reason: str) -> None: ...

    def refuse_new_agents(self, reason: str) -> None: ...

    def take_agents(self, reason: str) -> None: ...

    def connected(self) -> int: ...

    def max_agents(self) -> int: ...


class Admission:
    """Opens and closes the agents' server as the condition of the node demands."""

    def __init__(
        self,
        server: AdmittingServer,
        logs: Path,
        limits: AdmissionLimits,
        clock: Clock,
        *,
        outputs_work: Callable[[], bool],
        engine_works: Callable[[], bool],
        publish: Callable[[str], None],
        failed_lookups: Callable[[], int] = lambda: 0,
        is_health_checked: Callable[[], bool] = lambda: False,
    ) -> None:
        """`publish` gets the reasons for the other nodes to see; an empty text when the node is open.

        `failed_lookups` counts the new agents that could not be looked up since the start. They close no port while
        `is_health_checked`, because that balancer passes a node that is cut off unless all nodes are.
        """
        self._server = server
        self._logs = logs
        self._limits = limits
        self._clock = clock
        self._outputs_work = outputs_work
        self._engine_works = engine_works
        self._publish = publish
        self._failed_lookups = failed_lookups
        self._is_health_checked = is_health_checked
        self._seen_failed_lookups = 0
        self._lookup_failed_at: float | None = None
        self._reasons: tuple[Reason, ...] = ()
        self._outputs_fail_since: float | None = None
        self._outputs_work_since: float | None = None
        self._engine_away_since: float | None = None
        self.is_draining = False

    def reasons(self) -> tuple[Reason, ...]:
        """Return why the node accepts no agents; empty when it does."""
        return self._reasons

    async def run(self, stop: Stop) -> None:
        """Run `check` periodically until `stop`."""
        await every(self._clock, CHECK_EVERY_S, self.check, stop, name="admission")

    async def check(self) -> None:
        """Check the node once."""
        self.update()

    def update(self) -> None:
        """Open or close the node at once, by its present condition."""
        before = self._reasons
        self._reasons = find_reasons_to_close(self._read_node_condition(), self._limits, before)
        for reason in self._reasons:
            if reason not in before:
                self._close_to_agents(reason)
        for reason in before:
            if reason not in self._reasons:
                self._server.take_agents(reason.value)
        if self._reasons != before:
            self._publish("; ".join(reason.value for reason in self._reasons))

    def _close_to_agents(self, reason: Reason) -> None:
        if reason in KEEPS_ITS_AGENTS:
            self._server.refuse_new_agents(reason.value)
        else:
            self._server.hand_over(reason.value)

    def set_draining(self, is_draining: bool) -> None:
        """Apply that this node is drained, or is no longer."""
        self.is_draining = is_draining
        self.update()

    def _read_node_condition(self) -> NodeCondition:
        now = self._clock.monotonic()
        if self._outputs_work():
            self._outputs_fail_since = None
            if self._outputs_work_since is None:
                self._outputs_work_since = now
        else:
            self._outputs_work_since = None
            if self._outputs_fail_since is None:
                self._outputs_fail_since = now
        seen_before, self._seen_failed_lookups = self._seen_failed_lookups, self._failed_lookups()
        if self._engine_works():
            self._engine_away_since = self._lookup_failed_at = None
        else:
            if self._engine_away_since is None:
                self._engine_away_since = now
            if (
                self._seen_failed_lookups > seen_before
                and not self._is_health_checked()
                and may_close_for_lookup(self._engine_away_since, self._lookup_failed_at, now)
            ):
                self._lookup_failed_at = now
        return NodeCondition(
            now=now,
            outputs_fail_since=self._outputs_fail_since,
            outputs_work_since=self._outputs_work_since,
            free_bytes=free_bytes(self._logs),
            is_draining=self.is_draining,
            agents=self._server.connected(),
            max_agents=self._server.max_agents(),
            engine_away_since=self._engine_away_since,
            lookup_failed_at=self._lookup_failed_at,
        )


def free_bytes(folder: Path) -> int | None:
    """Return the space that an ordinary user may still write to; None when it is unknown."""
    try:
        disk = os.statvfs(folder)
    except OSError as error:
        log.debug("the space under %s is not known: %s", folder, error)
        return None
    return disk.f_bavail * disk.f_frsize
