"""Request and response types for cluster engine membership, cluster key rotation and issued node identities. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta, Struct, field

from garrison.cluster.members.plan import MemberPlan
from garrison.cluster.rpc.agents import AgentId
from garrison.cluster.rpc.failover import MASTER_RESPONSE_TIMEOUT_S
from garrison.coordination.identity.restricted_nodes import RestrictedNode
from garrison.coordination.nats.conf import MAX_MEMBERS
from garrison.core.rpc import (
    Acknowledged,
    Name,
    PlainNames,
    Request,
    SignedRequest,
    Via,
    max_length_constraint,
    rpc,
)

ROTATION_STEP_TIMEOUT_S = 10.0
"""Time for one step of a key rotation."""

ROTATION_TIMEOUT_S = 120.0
"""Timeout for a complete rotation of the cluster key."""

ENROLL_TIMEOUT_S = 8.0
"""Timeout for the master's response to an enrollment request that a restricted node forwards."""


_Hosts = Annotated[
    tuple[Annotated[str, Meta(min_length=1, max_length=253)], ...], Meta(max_length=MAX_MEMBERS)
]
_Key = Annotated[str, max_length_constraint(64)]
_Line = Annotated[str, Meta(pattern=r"\A[^\r\n]*\Z")]


@rpc("plan_members", Via.MASTER, MASTER_RESPONSE_TIMEOUT_S)
class PlanMembers(Request[MemberPlan], frozen=True):
    """Preview a change of the cluster engine's members without applying it.

    `join` holds addresses, and `leave` holds names or addresses.
    """

    join: _Hosts = ()
    leave: _Hosts = ()


@rpc("change_members", Via.MASTER, MASTER_RESPONSE_TIMEOUT_S)
class ChangeMembers(SignedRequest[MemberPlan], frozen=True):
    """Add or remove cluster engine members. The request is idempotent."""

    asked_by: Name = field(default="?", name="who")
    join: _Hosts = ()
    leave: _Hosts = ()


class MemberProgress(Struct, frozen=True):
    """The progress of a change of the cluster engine's members.

    `looks` counts the checks since the change; `fault` is any problem with the master's own member list.
    """

    members: Sequence[str]
    waits: str | None
    """Why the cluster engine does not match the member list yet; empty if it matches, None before the first check."""
    looks: int
    fault: str


@rpc("members", Via.MASTER, MASTER_RESPONSE_TIMEOUT_S)
class ShowMembers(Request[MemberProgress], frozen=True):
    """Return the cluster engine's members and the progress of the last membership change."""


@rpc("dismiss", Via.SOCKET)
class DismissNode(Request[Acknowledged], frozen=True):
    """Request to remove a permanently stopped node from the list of known nodes.

    Searches and status reports then no longer expect a response from that node.
    """

    node: Name


class RotationOutcome(Struct, frozen=True):
    """The result of a cluster key rotation.

    `nodes` have the new key; the restricted nodes in `waiting` still depend on the former key.
    """

    nodes: Sequence[str]
    finished: bool
    waiting: Sequence[str]


@rpc("rotate_key", Via.SOCKET)
class RotateKey(Request[RotationOutcome], frozen=True):
    """Rotate the cluster key on every node, or finish an interrupted rotation.

    Without `key`, a random key is generated.
    """

    key: _Key = ""
    finish: bool = False
    force: bool = False


@rpc("rotate_key", Via.CALL, ROTATION_TIMEOUT_S)
class LeadRotation(RotateKey, frozen=True):
    """A key rotation request as forwarded to the master.

    `fresh` is a random key that the caller generated. It is used if `key` is empty, so a retried request rotates to the
    same key.
    """

    fresh: _Key = ""


@rpc("trust_key", Via.CALL, ROTATION_STEP_TIMEOUT_S)
class TrustKey(Request[Acknowledged], frozen=True):
    """Step 1 of a key rotation: accept the new cluster key in addition to the current key."""

    key: _Key


@rpc("use_key", Via.CALL, ROTATION_STEP_TIMEOUT_S)
class UseKey(Request[Acknowledged], frozen=True):
    """Step 2 of a key rotation: authenticate with the new cluster key."""

    key: _Key


class KeyForgotten(Struct, frozen=True):
    """The response to `ForgetKey`. `settled` is False while the node's cluster engine member restarts."""

    settled: bool = True


@rpc("forget_key", Via.CALL, ROTATION_STEP_TIMEOUT_S)
class ForgetKey(Request[KeyForgotten], frozen=True):
    """Step 3 of a key rotation: accept only the cluster key that is in use."""


class IssuedIdentity(Struct, frozen=True):
    """A newly issued node identity: its id, and the text of its certificate bundle file."""

    id: str
    bundle: str


@rpc("issue", Via.SOCKET)
class IssueIdentity(Request[IssuedIdentity], frozen=True):
    """Issue a certificate identity that lets a node join without the cluster key.

    With `replace`, revoke the node's earlier identities.
    """

    node: Name
    role: Annotated[str, max_length_constraint(16)]
    addresses: PlainNames = ()
    replace: bool = False


@rpc("identities", Via.SOCKET)
class ListIdentities(Request[Sequence[RestrictedNode]], frozen=True):
    """Return the issued node identities that have not been revoked."""


class RevokedIdentities(Struct, frozen=True):
    """The ids of the revoked identities."""

    revoked: Sequence[str]


@rpc("revoke", Via.SOCKET)
class RevokeIdentities(Request[RevokedIdentities], frozen=True):
    """Request to revoke all certificates issued to a node, and to discard the agent statuses that this node reported."""

    node: Name


class EnrolledRecord(Struct, frozen=True):
    """The registry's record of a new agent."""

    id: Annotated[str, Meta(pattern=r"\A[0-9]{1,8}\Z")]
    name: _Line
    ip: _Line
    key: _Line
    groups: tuple[str, ...]
    added_at: float


@rpc("enroll_for", Via.CALL, ENROLL_TIMEOUT_S)
class EnrollForWorker(Request[EnrolledRecord], frozen=True):
    """Enroll an agent on behalf of a restricted node.

    The master's configuration applies, because the restricted node's is not trusted.
    """

    name: Name
    ip: Annotated[str, max_length_constraint(80)]
    source: Annotated[str, max_length_constraint(80)]
    groups: PlainNames = ()
    key_hash: Annotated[str, Meta(max_length=128)] | None = None


@rpc("enroll_with_token_for", Via.CALL, ENROLL_TIMEOUT_S)
class EnrollWithTokenForWorker(Request[EnrolledRecord], frozen=True):
    """The same with an enrollment token."""

    agent: EnrollForWorker
    token: Annotated[str, max_length_constraint(128)]


@rpc("confirm_for", Via.CALL, ENROLL_TIMEOUT_S)
class ConfirmForWorker(Request[Acknowledged], frozen=True):
    """Request from a restricted node (one without the cluster key) to record that a newly enrolled agent has received
    its key.
    """

    id: AgentId


@rpc("default_group_for", Via.CALL, ENROLL_TIMEOUT_S)
class AssignForWorker(Request[Acknowledged], frozen=True):
    """Assign initial groups to an agent on behalf of a restricted node.

    `merged_sum` is the MD5 checksum of the agent's shared files.
    """

    id: AgentId
    merged_sum: Annotated[str, max_length_constraint(64)] | None = None
