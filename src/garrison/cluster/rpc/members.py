"""Questions about the engine's members, the cluster's key, and restricted nodes. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta, Struct, field

from garrison.cluster.members.plan import MemberPlan
from garrison.cluster.rpc.agents import AgentId
from garrison.cluster.rpc.failover import MASTER_ANSWERS_WITHIN_S
from garrison.coordination.identity.restricted_nodes import RestrictedNode
from garrison.coordination.nats.conf import MAX_MEMBERS
from garrison.core.rpc import (
    Acknowledged,
    Name,
    PlainNames,
    Request,
    SignedRequest,
    Via,
    rpc,
    text_limit,
)

STEP_WITHIN_S = 10.0
"""Time for one step of a key rotation."""

ROTATED_WITHIN_S = 120.0
"""Time for the whole rotation."""

ENROLLED_WITHIN_S = 8.0
"""Time for the master's answer."""


_Hosts = Annotated[
    tuple[Annotated[str, Meta(min_length=1, max_length=253)], ...], Meta(max_length=MAX_MEMBERS)
]
_Key = Annotated[str, text_limit(64)]
_Line = Annotated[str, Meta(pattern=r"\A[^\r\n]*\Z")]


@rpc("plan_members", Via.MASTER, MASTER_ANSWERS_WITHIN_S)
class PlanMembers(Request[MemberPlan], frozen=True):
    """Return the result of a change without making it. `join` has addresses, `leave` names or addresses."""

    join: _Hosts = ()
    leave: _Hosts = ()


@rpc("change_members", Via.MASTER, MASTER_ANSWERS_WITHIN_S)
class ChangeMembers(SignedRequest[MemberPlan], frozen=True):
    """Make that change. A repeated call changes nothing."""

    asked_by: Name = field(default="?", name="who")
    join: _Hosts = ()
    leave: _Hosts = ()


class MemberProgress(Struct, frozen=True):
    """The members' addresses, the number of checks since the last change, and the fault of the master's own list."""

    members: Sequence[str]
    waits: str | None
    """Why the engine has not applied the list yet; empty when it has, None before the first check."""
    looks: int
    fault: str


@rpc("members", Via.MASTER, MASTER_ANSWERS_WITHIN_S)
class ShowMembers(Request[MemberProgress], frozen=True):
    """Return the members, and the progress of their last change."""


@rpc("dismiss", Via.SOCKET)
class DismissNode(Request[Acknowledged], frozen=True):
    """Remove a node that is gone for good, so that searches and the status no longer expect it."""

    node: Name


class RotationOutcome(Struct, frozen=True):
    """The nodes with the new key. The restricted nodes in `waiting` still depend on the former key."""

    nodes: Sequence[str]
    finished: bool
    waiting: Sequence[str]


@rpc("rotate_key", Via.SOCKET)
class RotateKey(Request[RotationOutcome], frozen=True):
    """Give every node a new key, or finish an interrupted change. Without `key` it is a random one."""

    key: _Key = ""
    finish: bool = False
    force: bool = False


@rpc("rotate_key", Via.CALL, ROTATED_WITHIN_S)
class LeadRotation(RotateKey, frozen=True):
    """The same question to the master. `fresh` is the random key, so that a repeated call changes nothing twice."""

    fresh: _Key = ""


@rpc("trust_key", Via.CALL, STEP_WITHIN_S)
class TrustKey(Request[Acknowledged], frozen=True):
    """Step 1: accept the new key beside the present one."""

    key: _Key


@rpc("use_key", Via.CALL, STEP_WITHIN_S)
class UseKey(Request[Acknowledged], frozen=True):
    """Step 2: connect with the new key."""

    key: _Key


class KeyForgotten(Struct, frozen=True):
    """`settled` is False while the node's engine member restarts."""

    settled: bool = True


@rpc("forget_key", Via.CALL, STEP_WITHIN_S)
class ForgetKey(Request[KeyForgotten], frozen=True):
    """Step 3: accept only the key in use."""


class IssuedIdentity(Struct, frozen=True):
    """The id of a new identity, and the text of its file."""

    id: str
    bundle: str


@rpc("issue", Via.SOCKET)
class IssueIdentity(Request[IssuedIdentity], frozen=True):
    """Issue an identity. With `replace`, revoke the former identities of the node."""

    node: Name
    role: Annotated[str, text_limit(16)]
    addresses: PlainNames = ()
    replace: bool = False


@rpc("identities", Via.SOCKET)
class ListIdentities(Request[Sequence[RestrictedNode]], frozen=True):
    """Return the valid identities."""


class RevokedIdentities(Struct, frozen=True):
    """The ids of the revoked identities."""

    revoked: Sequence[str]


@rpc("revoke", Via.SOCKET)
class RevokeIdentities(Request[RevokedIdentities], frozen=True):
    """Revoke all identities of a node, and discard the agents' statuses that it reported."""

    node: Name


class EnrolledRecord(Struct, frozen=True):
    """The registry's record of a new agent."""

    id: Annotated[str, Meta(pattern=r"\A[0-9]{1,8}\Z")]
    name: _Line
    ip: _Line
    key: _Line
    groups: tuple[str, ...]
    added_at: float


@rpc("enroll_for", Via.CALL, ENROLLED_WITHIN_S)
class EnrollForWorker(Request[EnrolledRecord], frozen=True):
    """Enroll an agent by the master's configuration, because that of a restricted node is not trusted."""

    name: Name
    ip: Annotated[str, text_limit(80)]
    source: Annotated[str, text_limit(80)]
    groups: PlainNames = ()
    key_hash: Annotated[str, Meta(max_length=128)] | None = None


@rpc("confirm_for", Via.CALL, ENROLLED_WITHIN_S)
class ConfirmForWorker(Request[Acknowledged], frozen=True):
    """Record that the agent of a restricted node got its key."""

    id: AgentId


@rpc("default_group_for", Via.CALL, ENROLLED_WITHIN_S)
class AssignForWorker(Request[Acknowledged], frozen=True):
    """Give the agent of a restricted node its first groups. `merged_sum` is the MD5 sum of its files."""

    id: AgentId
    merged_sum: Annotated[str, text_limit(64)] | None = None
