"""Commands that issue, list and revoke node identities, which are certificates used instead of the cluster key.

Also the commands through which nodes with such a certificate enroll agents.

Source of the choice: docs/decisions/013-issued-identities.md.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.keys.cluster_keys import ClusterKeys
from garrison.cluster.rpc.agents import normalize_agent_id
from garrison.cluster.rpc.members import (
    AssignForWorker,
    ConfirmForWorker,
    EnrolledRecord,
    EnrollForWorker,
    EnrollWithTokenForWorker,
    IssuedIdentity,
    IssueIdentity,
    ListIdentities,
    RevokedIdentities,
    RevokeIdentities,
)
from garrison.config.sections.checks import is_ip_or_host_name
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.bundle import encode_bundle
from garrison.coordination.identity.certificates import issue_node_certificate
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.identity.restricted_nodes import (
    MAX_ISSUED,
    RestrictedNode,
    engine_user_name,
    is_valid_certificate_node_name,
)
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError, Refused
from garrison.core.log import ClusterAdapter
from garrison.core.rpc import Acknowledged
from garrison.registry.enrollment_store import NewAgent
from garrison.registry.token import TOKEN_REQUIRED
from garrison.wire.address import parse_registered_address
from garrison.wire.names import MAX_GROUPS, is_valid_agent_name

ROLES = ("worker", "master")
MAX_ADDRESSES = 16
"""Maximum number of addresses in one issued node identity."""


log = ClusterAdapter("Identity", "Main")


class IdentityCommands:
    """Issues certificates to nodes that must not hold the cluster key, and enrolls agents on behalf of those nodes."""

    def __init__(
        self,
        deps: CommandDependencies,
        restricted_nodes: RestrictedNodeStore,
        cluster_keys: ClusterKeys,
        clock: Clock,
        entropy: Entropy,
        choose_initial_groups: Callable[[str | None], tuple[str, ...]],
    ) -> None:
        """Set up the handlers. `choose_initial_groups` returns the groups for an agent that has none, given the MD5
        checksum of its shared files.
        """
        self._choose_initial_groups = choose_initial_groups
        self._deps = deps
        self._restricted_nodes = restricted_nodes
        self._cluster_keys = cluster_keys
        self._clock = clock
        self._entropy = entropy

    # -- identities --------------------------------------------------------------------------------------------------

    @handler
    async def _issue_node_certificate(self, request: IssueIdentity) -> IssuedIdentity:
        authorities = self._cluster_keys.credentials.authorities
        if authorities is None or not self._deps.config.cluster.present:
            raise Refused(
                "This node does not hold the cluster's key: issue identities on a node whose <cluster> has <key>",
                4000,
            )
        node, role = request.node, request.role
        addresses = list(request.addresses)
        self._validate_certificate_request(node, role, addresses)
        before = self._restricted_nodes.list_node_identities(node)
        if before and not request.replace:
            raise Refused(
                f"{node} has an identity already: give --replace to revoke it and issue a new one", 1000
            )
        if len(self._restricted_nodes.list_identities()) >= MAX_ISSUED:
            raise Refused(f"{MAX_ISSUED} identities are valid now: revoke those that are not needed", 1000)
        identity = RestrictedNode(
            id=self._entropy.bytes(8).hex(),
            node=node,
            role=role,
            issued_at=self._clock.now().timestamp(),
            by=self._deps.link.node_name,
        )
        if role == "master":
            leaf = issue_node_certificate(authorities.nodes, node, role, addresses, self._entropy)
        else:
            leaf = issue_node_certificate(
                authorities.issued, node, role, [], self._entropy, user=engine_user_name(identity.id)
            )
        await self._restricted_nodes.add(identity)
        for old in before:
            await self._restricted_nodes.revoke(old.id)
        log.info("Issued the identity %s to %s (%s)", identity.id, node, role)
        return IssuedIdentity(id=identity.id, bundle=encode_bundle(authorities, leaf).decode())

    def _validate_certificate_request(self, node: str, role: str, addresses: Sequence[str]) -> None:
        if not is_valid_certificate_node_name(node):
            raise Refused("The node's name has 1 to 64 letters, digits, '_' and '-'", 1000)
        if role not in ROLES:
            raise Refused("The role is worker or master", 1000)
        if role == "master" and not addresses:
            raise Refused(
                "A master's identity names the addresses at which others reach it: --address ADDRESS", 1000
            )
        if len(addresses) > MAX_ADDRESSES or not all(is_ip_or_host_name(address) for address in addresses):
            raise Refused("An address is not one that other nodes could reach", 1000)

    @handler
    async def _list_issued_node_certificates(self, request: ListIdentities) -> Sequence[RestrictedNode]:
        return self._restricted_nodes.list_identities()

    @handler
    async def _revoke_node_certificates(self, request: RevokeIdentities) -> RevokedIdentities:
        node = request.node
        if self._deps.link.node_name == node or self._cluster_keys.credentials.authorities is None:
            raise Refused("Revoke identities on a node that holds the cluster's key", 4000)
        identities = self._restricted_nodes.list_node_identities(node)
        if any(identity.role == "master" for identity in identities):
            raise Refused(
                f"{node} has a master's identity, which is trusted as the key itself is: "
                "only a new key excludes it",
                4000,
            )
        for identity in identities:
            await self._restricted_nodes.revoke(identity.id)
            log.info("Revoked the identity %s of %s", identity.id, node)
        if identities:
            await self._deps.status_table.corrector.disconnect_agents_of_node(node)
        return RevokedIdentities(revoked=[identity.id for identity in identities])

    # -- commands for nodes with an issued identity ---------

    @handler
    async def _enroll_agent_for_restricted_node(self, request: EnrollForWorker) -> EnrolledRecord:
        if self._deps.config.auth.require_token or self._deps.requires_token():
            raise Refused(TOKEN_REQUIRED)
        return await self._enroll_agent(request, None)

    @handler
    async def _enroll_with_token_for_restricted_node(
        self, request: EnrollWithTokenForWorker
    ) -> EnrolledRecord:
        return await self._enroll_agent(request.agent, request.token)

    async def _enroll_agent(self, request: EnrollForWorker, token: str | None) -> EnrolledRecord:
        agent = await self._deps.registry.enroll(self._build_new_agent(request, token))
        return EnrolledRecord(agent.id, agent.name, agent.ip, agent.key, agent.groups, agent.added_at)

    def _build_new_agent(self, request: EnrollForWorker, token: str | None) -> NewAgent:
        name, groups, group_exists = request.name, request.groups, self._deps.shared.group_exists
        if not is_valid_agent_name(name):
            raise Refused(f"Invalid agent name: {name}", 9005)
        if len(groups) > MAX_GROUPS or (token is None and not all(map(group_exists, groups))):
            raise Refused("Invalid group", 1710)
        try:
            ip = parse_registered_address(request.ip)
        except PeerError as error:
            raise Refused("Invalid IP", 9006) from error
        return NewAgent(
            name=name,
            ip=ip,
            groups=tuple(groups),
            key_hash=request.key_hash,
            source=request.source,
            force=self._deps.config.auth.force,
            reserved_name=self._deps.host_name,
            token=token,
            group_exists=group_exists,
        )

    @handler
    async def _record_agent_key_delivered(self, request: ConfirmForWorker) -> Acknowledged:
        await self._deps.registry.confirm_key_delivery(normalize_agent_id(request.id))
        return Acknowledged()

    @handler
    async def _assign_initial_groups(self, request: AssignForWorker) -> Acknowledged:
        await self._deps.registry.assign_groups_if_ungrouped(
            normalize_agent_id(request.id), self._choose_initial_groups(request.merged_sum or None)
        )
        return Acknowledged()
