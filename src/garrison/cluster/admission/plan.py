"""Decides whether a node accepts agents, and for which reasons it does not. Pure.

A node that cannot work closes its port. A refused agent keeps its events and connects to another node; an agent on a
node with a full disk loses them. Each reason begins and ends at different limits, so that a node at a limit does not
open and close all the time.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum

FAULTY_AFTER_S = 5.0
"""Time that the outputs may fail before agents are sent away."""

HEALTHY_AFTER_S = 3.0
"""Time that the outputs must work before the node accepts agents again."""

REOPEN_DISK_FACTOR = 2
"""A node with a full disk opens again when this many times the limit is free."""


REOPEN_FREE_SHARE = 50
"""A full node opens again when one in this many places is free."""

CUT_OFF_CLOSED_S = 15.0
"""A node that is cut off closes its port for this time after an agent that it could not look up. The agent tries again
after 10 s by default, and a balancer passes a refused connection to another node."""

CUT_OFF_OPEN_S = 20.0
"""The port stays open for this time before each closing, so that known agents get in also when all nodes are cut off.
It is longer than the failover of a Garrison agent, and than one `retry_interval` and nginx's `fail_timeout` together."""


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
    """Measurements of the node. Times are seconds of its monotonic clock."""

    now: float
    outputs_fail_since: float | None = None
    outputs_work_since: float | None = None
    free_bytes: int | None = None
    """Free space on the disk of `logs/`; None when it is unknown."""
    is_draining: bool = False
    agents: int = 0
    max_agents: int = 0
    """0 means no limit."""
    engine_away_since: float | None = None
    lookup_failed_at: float | None = None
    """The failed lookup that began the last closing for `Reason.CUT_OFF`; see `may_close_for_lookup`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AdmissionLimits:
    """Limits from the configuration. With `engine_away_s` 0, a node without the engine keeps its agents."""

    low_disk_bytes: int = 64 << 20
    engine_away_s: float = 0.0


def find_reasons_to_close(
    condition: NodeCondition, limits: AdmissionLimits, before: Collection[Reason]
) -> tuple[Reason, ...]:
    """Return the reasons that hold now. `before` are the reasons of the last check, because each ends at another
    limit."""
    held = (
        (Reason.OUTPUTS, _are_outputs_failing(condition, Reason.OUTPUTS in before)),
        (Reason.DISK, _is_disk_low(condition, limits, Reason.DISK in before)),
        (Reason.FULL, _is_full(condition, Reason.FULL in before)),
        (Reason.DRAINING, condition.is_draining),
        (Reason.ENGINE, _is_engine_down_too_long(condition, limits)),
        (Reason.CUT_OFF, _is_cut_off(condition)),
    )
    return tuple(reason for reason, holds in held if holds)


def _are_outputs_failing(condition: NodeCondition, was_closed: bool) -> bool:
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


def _is_full(condition: NodeCondition, was_closed: bool) -> bool:
    if not condition.max_agents:
        return False
    free = condition.max_agents - condition.agents
    return free < max(1, condition.max_agents // REOPEN_FREE_SHARE) if was_closed else free <= 0


def _is_engine_down_too_long(condition: NodeCondition, limits: AdmissionLimits) -> bool:
    if condition.engine_away_since is None or not limits.engine_away_s:
        return False
    return condition.now - condition.engine_away_since >= limits.engine_away_s


def _is_cut_off(condition: NodeCondition) -> bool:
    if condition.engine_away_since is None or condition.lookup_failed_at is None:
        return False
    return condition.now - condition.lookup_failed_at < CUT_OFF_CLOSED_S


def may_close_for_lookup(cut_off_at: float, last_closed_at: float | None, now: float) -> bool:
    """Return True when a failed lookup may close the port of a node that is cut off.

    Anybody can cause a failed lookup, and the node cannot tell whether the others still work. Known agents therefore come
    first: the fault that cut this node off may have ended their own node, so they arrive at the beginning.
    """
    open_since = cut_off_at if last_closed_at is None else last_closed_at + CUT_OFF_CLOSED_S
    return now - open_since >= CUT_OFF_OPEN_S
