"""Checks reports of restricted nodes about agents against the engine's status. Pure.

    engine: 017 is active on m1, epoch 4      w1 reports: active on w1, epoch 5       m1 must release the agent first
    engine: 017 is disconnected, epoch 4      w1 reports: active on w1, epoch 9e15    refused: the epoch jumps
    engine: 017 is disconnected, epoch 4      w1 reports: disconnected for two days   refused: it never had the agent

Such a node may be stolen. It knows the agents' keys, so nothing proves that an agent is connected to it. But it
cannot take an agent from a node that hears the agent, and its reports end with its identity.
"""

from __future__ import annotations

from msgspec.structs import replace

from garrison.core.errors import Refused
from garrison.registry.statuses.model import AgentStatus, is_same_session, status_after_disconnect

MAX_EPOCH_STEP = 10_000
"""Connections of an agent that its node could not report."""

MAX_HONEST_EPOCH = 1 << 32
"""The highest epoch that connections can reach. A higher epoch was invented."""


def validate_claim(before: AgentStatus | None, claim: AgentStatus, now: float) -> AgentStatus:
    """The claim with corrected times; `Refused` when it cannot be true.

    `now` is seconds since 1970. The correction keeps a wrong clock of the other node out of all decisions.
    """
    known = before or AgentStatus(id=claim.id)
    if before is not None and is_same_session(before, claim):
        if claim.epoch != before.epoch:
            raise Refused(f"the session of agent {claim.id} has another epoch", 4000)
    elif not claim.is_live:
        raise Refused(f"agent {claim.id} was not connected to {claim.node}", 4000)
    elif not known.epoch < claim.epoch <= known.epoch + MAX_EPOCH_STEP:
        raise Refused(f"a new session of agent {claim.id} follows epoch {known.epoch}", 4000)
    ended_at = 0.0 if claim.is_live else known.disconnected_at or now
    return replace(
        claim,
        since=min(claim.since, now),
        last_keepalive=max(known.last_keepalive, min(claim.last_keepalive, now)),
        disconnected_at=ended_at,
    )


def former_holder(before: AgentStatus | None, claim: AgentStatus) -> str:
    """The node that has the agent according to the engine, if it is another one; else empty."""
    return before.node if before is not None and before.is_live and before.node != claim.node else ""


def status_after_revocation(status: AgentStatus, code: int, at: float) -> AgentStatus:
    """The status after its node was revoked: disconnected, with an epoch that later reports can exceed."""
    epoch = status.epoch if status.epoch <= MAX_HONEST_EPOCH else 1
    return replace(status_after_disconnect(status, code, at), epoch=epoch)
