"""Decides whether a node accepts agents, and for which reasons it does not. Pure.

A node that cannot work closes its port. A refused agent keeps its events and connects to another node; an agent on a
node with a full disk loses them. The thresholds have hysteresis, so that a node at a limit does not flap between open
and closed.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum

FAULTY_AFTER_S = 5.0
"""How long writing alerts may fail before the node sends its agents to other nodes."""

HEALTHY_AFTER_S = 3.0
"""How long writing alerts must succeed before the node accepts agents again."""

REOPEN_DISK_FACTOR = 2
"""A node that stopped accepting agents for lack of disk space resumes when its free space reaches this multiple of
`low_disk_bytes`.
"""


REOPEN_FREE_SHARE = 50
"""A node at its agent limit accepts agents again when 1/REOPEN_FREE_SHARE of its agent slots are free."""

CUT_OFF_CLOSED_S = 15.0
"""How long a node keeps its agent port closed after it failed to look up an agent while cut off from the cluster.

The agent retries after 10 s by default, and a load balancer passes a refused connection to another node.
"""

CUT_OFF_OPEN_S = 20.0
"""Minimum time for which a node that is cut off from the cluster keeps its agent port open before closing it.

Known agents can thus connect even if all nodes are cut off.

The value is longer than a Garrison agent's failover time. It is also longer than one `retry_interval` plus nginx's
`fail_timeout`.
"""


class Reason(Enum):
    """Why a node accepts no agents. Operators read the text; the part after the colon is the remedy."""

    OUTPUTS = "alerts cannot be written: look at the disk under logs/ and at its rights"
    DISK = "the disk under logs/ is almost full: make room there"
    FULL = "it serves as many agents as it may: add a node, or raise garrison.max_agents and the limit of open files"
    DRAINING = "this node is drained: garrison cluster undrain opens it again"
    ENGINE = "the cluster engine is away for too long: look at the network and at the engine members"
    CUT_OFF = "it is cut off and cannot look up new agents: look at the network and at the engine members"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeCondition:
    """The measurements that decide whether a node accepts agents. Times are seconds of its monotonic clock."""

    now: float
    outputs_fail_since: float | None = None
    outputs_work_since: float | None = None
    free_bytes: int | None = None
    """Free space on the disk of `logs/`; None when it is unknown."""
    is_draining: bool = False
    agents: int = 0
    max_agents: int = 0
    """Maximum number of connected agents; 0 means no limit."""
    engine_away_since: float | None = None
    lookup_failed_at: float | None = None
    """The time of the last failed agent lookup that made this node close its agent port while cut off from the cluster.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class AdmissionLimits:
    """The configured thresholds at which a node stops accepting agents.

    If `engine_away_s` is 0, a node keeps its agents during a cluster engine outage.
    """

    low_disk_bytes: int = 64 << 20
    engine_away_s: float = 0.0


def find_reasons_to_refuse_agents(
    condition: NodeCondition, limits: AdmissionLimits, previous_reasons: Collection[Reason]
) -> tuple[Reason, ...]:
    """Return the reasons why the node must refuse agents now.

    `previous_reasons` come from the last check. They provide hysteresis, so that the node does not keep switching near
    a limit.
    """
    checks = (
        (Reason.OUTPUTS, _is_alert_writing_failing(condition, Reason.OUTPUTS in previous_reasons)),
        (Reason.DISK, _is_disk_low(condition, limits, Reason.DISK in previous_reasons)),
        (Reason.FULL, _is_at_agent_limit(condition, Reason.FULL in previous_reasons)),
        (Reason.DRAINING, condition.is_draining),
        (Reason.ENGINE, _is_engine_down_too_long(condition, limits)),
        (Reason.CUT_OFF, _is_cut_off_with_recent_failed_lookup(condition)),
    )
    return tuple(reason for reason, applies in checks if applies)


def _is_alert_writing_failing(condition: NodeCondition, was_closed: bool) -> bool:
    if condition.outputs_fail_since is not None:
        return was_closed or condition.now - condition.outputs_fail_since >= FAULTY_AFTER_S
    worked_s = (
        condition.now - condition.outputs_work_since
        if condition.outputs_work_since is not None
        else HEALTHY_AFTER_S
    )
    return was_closed and worked_s < HEALTHY_AFTER_S


def _is_disk_low(condition: NodeCondition, limits: AdmissionLimits, was_closed: bool) -> bool:
    if condition.free_bytes is None or not limits.low_disk_bytes:
        return False
    return condition.free_bytes < limits.low_disk_bytes * (REOPEN_DISK_FACTOR if was_closed else 1)


def _is_at_agent_limit(condition: NodeCondition, was_closed: bool) -> bool:
    if not condition.max_agents:
        return False
    free = condition.max_agents - condition.agents
    return free < max(1, condition.max_agents // REOPEN_FREE_SHARE) if was_closed else free <= 0


def _is_engine_down_too_long(condition: NodeCondition, limits: AdmissionLimits) -> bool:
    if condition.engine_away_since is None or not limits.engine_away_s:
        return False
    return condition.now - condition.engine_away_since >= limits.engine_away_s


def _is_cut_off_with_recent_failed_lookup(condition: NodeCondition) -> bool:
    if condition.engine_away_since is None or condition.lookup_failed_at is None:
        return False
    return condition.now - condition.lookup_failed_at < CUT_OFF_CLOSED_S


def may_close_port_after_failed_lookup(cut_off_at: float, last_closed_at: float | None, now: float) -> bool:
    """Return True if a node that is cut off from the cluster may close its agent port because it could not look up an
    agent.

    The port must stay open for at least `CUT_OFF_OPEN_S` first, so that known agents can still connect. They may have
    no other node, because the same outage may have stopped the others, and this node cannot check that. Without this
    delay, anybody could keep the port closed by causing failed lookups.
    """
    open_since = cut_off_at if last_closed_at is None else last_closed_at + CUT_OFF_CLOSED_S
    return now - open_since >= CUT_OFF_OPEN_S
