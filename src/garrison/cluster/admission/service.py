"""Checks this node's health every second, and opens or closes its agent port as the `plan` module decides."""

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
    find_reasons_to_refuse_agents,
    may_close_port_after_failed_lookup,
)
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, run_periodically

log = logging.getLogger(__name__)

CHECK_INTERVAL_S = 1.0


REASONS_KEEPING_AGENTS = frozenset({Reason.DRAINING, Reason.FULL, Reason.CUT_OFF})
"""The reasons for which a node refuses new agents but does not disconnect the connected ones.

A drained node moves its agents separately, in batches (see `garrison.cluster.drain`).
"""


class AdmittingServer(Protocol):
    """The methods of the agent server that admission control uses."""

    def hand_over_all_agents(self, reason: str) -> None: ...

    def refuse_new_agents(self, reason: str) -> None: ...

    def resume_accepting(self, reason: str) -> None: ...

    def count_connected_agents(self) -> int: ...

    def max_agents(self) -> int: ...


class Admission:
    """Admission control: makes the agent server accept or refuse agents, depending on the node's health and capacity."""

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
        """Set up admission control.

        `publish` announces to the other nodes why this node refuses agents; an empty string means that it accepts them.

        `failed_lookups` returns how many lookups of new agents have failed since the start. Failed lookups do not close
        the port while `is_health_checked` returns True. A load balancer with health checks already skips a cut-off
        node, unless all nodes are cut off.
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

    def refusal_reasons(self) -> tuple[Reason, ...]:
        """Return the reasons why this node currently refuses agents. The tuple is empty if the node accepts agents."""
        return self._reasons

    async def run(self, stop: Stop) -> None:
        """Check every second whether the node should accept agents, until `stop` is set."""
        await run_periodically(
            self._clock, CHECK_INTERVAL_S, self.run_admission_check, stop, name="admission"
        )

    async def run_admission_check(self) -> None:
        """Run one periodic admission check: start or stop accepting agents, depending on the node's current condition."""
        self.update_agent_acceptance()

    def update_agent_acceptance(self) -> None:
        """Measure the node's condition now, start or stop accepting agents accordingly, and publish any change."""
        before = self._reasons
        self._reasons = find_reasons_to_refuse_agents(self._read_node_condition(), self._limits, before)
        for reason in self._reasons:
            if reason not in before:
                self._stop_accepting_agents(reason)
        for reason in before:
            if reason not in self._reasons:
                self._server.resume_accepting(reason.value)
        if self._reasons != before:
            self._publish("; ".join(reason.value for reason in self._reasons))

    def _stop_accepting_agents(self, reason: Reason) -> None:
        if reason in REASONS_KEEPING_AGENTS:
            self._server.refuse_new_agents(reason.value)
        else:
            self._server.hand_over_all_agents(reason.value)

    def set_draining(self, is_draining: bool) -> None:
        """Mark this node as draining or not, and update at once whether it accepts agents."""
        self.is_draining = is_draining
        self.update_agent_acceptance()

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
                and may_close_port_after_failed_lookup(self._engine_away_since, self._lookup_failed_at, now)
            ):
                self._lookup_failed_at = now
        return NodeCondition(
            now=now,
            outputs_fail_since=self._outputs_fail_since,
            outputs_work_since=self._outputs_work_since,
            free_bytes=get_free_disk_bytes(self._logs),
            is_draining=self.is_draining,
            agents=self._server.count_connected_agents(),
            max_agents=self._server.max_agents(),
            engine_away_since=self._engine_away_since,
            lookup_failed_at=self._lookup_failed_at,
        )


def get_free_disk_bytes(folder: Path) -> int | None:
    """Return the free disk space under `folder` that a non-root user may use, or None if it is unknown."""
    try:
        disk = os.statvfs(folder)
    except OSError as error:
        log.debug("the space under %s is not known: %s", folder, error)
        return None
    return disk.f_bavail * disk.f_frsize
