"""The parts of a node that connect it to the cluster, and hold the cluster's data."""

from __future__ import annotations

from typing import Any

from garrison.cluster.admission.enrollment import find_enrollment_block_reason
from garrison.cluster.blocks.table import merge_encoded_parts
from garrison.cluster.control.master_proxy import MasterProxy
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.keys.cluster_keys import ClusterKeys
from garrison.cluster.keys.worker_claims import WorkerClaimValidator
from garrison.cluster.network.own_entry import choose_announced_address
from garrison.cluster.network.placement import resolve_placement
from garrison.cluster.recovery import stores
from garrison.cluster.recovery.lost_tokens import LostTokens
from garrison.cluster.recovery.stores import IDENTITIES, INCIDENT_WORK, DataStore
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.coordination.client import EngineLink
from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.gateway.server import Gateway
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.identity.server_certificate_store import ServerCertificates
from garrison.coordination.kept_mirror import KeptMirror
from garrison.coordination.kept_values import KeptValues, Merge, ReturningValues
from garrison.coordination.lease import Lease
from garrison.coordination.nats.server import NatsServer
from garrison.coordination.presence import Presence
from garrison.filesync.sync import SharedFiles
from garrison.filesync.versions import merge_encoded_versions
from garrison.incidents.live.work_store import follow_saved_changes
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.node.context import NodeContext
from garrison.node.engine_connection import make_link, make_nats_server, make_node_info
from garrison.notifications.settings import merge_entries
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import WRITE_BATCH_DELAY_S, Registry
from garrison.upgrades.lost_tasks import LostTasks

LEADER_STREAMS = ("lease", "nodes", "agents", "manifest", "status")
"""The JetStream streams whose leader is moved to the master, because the master writes to them most."""

KEPT_BUCKETS: dict[DataStore, Merge] = {
    stores.NOTIFICATIONS: merge_entries,
    stores.BLOCKS: lambda key, lost, present, base: merge_encoded_parts(lost, present),
    stores.DRAINS: lambda key, lost, present, base: present,
    stores.FEED_KEYS: lambda key, lost, present, base: present if key.startswith("secret/") else lost,
    # A position that was made after the loss skips the time before it.
    stores.COLLECTORS: lambda key, lost, present, base: lost,
    stores.SEARCH_CHECKS: lambda key, lost, present, base: lost,
    stores.FINDING_CURSOR: lambda key, lost, present, base: lost,
    stores.HISTORIES: lambda key, lost, present, base: lost,
    stores.JOURNAL: lambda key, lost, present, base: present,
    stores.UPGRADES: lambda key, lost, present, base: present,
    stores.VERSIONS: lambda key, lost, present, base: merge_encoded_versions(lost, present),
}
"""The small buckets that each trusted node copies, with the result for an entry that was lost and written again."""

_COPY_BY_FATE: dict[str, type[KeptValues]] = {"": KeptValues, "returns": ReturningValues, "alarm": LostTasks}


class ClusterData:
    """This node's NATS server, its connection to the cluster, and its local copies of the cluster's tables."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        config, home, clock, entropy = context.config, context.home, context.clock, context.entropy
        self.placement = resolve_placement(config, home, entropy)
        self.cluster_keys = ClusterKeys(home, self.placement, entropy, lambda: self.engine)
        names = (self.placement.address, context.host_name)
        self.certificates = ServerCertificates(
            context.home, self.cluster_keys.get_authority_secret, context.clock, names
        )
        self.engine: NatsServer | None = make_nats_server(
            config, home, self.placement, self.cluster_keys.credentials, clock, entropy
        )
        self.link = link = self.make_link()
        if self.engine is not None:
            self.engine.ask_if_storing_stopped = link.has_own_member_stopped_storing
        admit = self.engine.set_allowed_nodes if self.engine is not None else lambda restricted_nodes: None
        self.restricted_nodes = RestrictedNodeStore(link, clock, admit, home.identities)
        self.incident_work = follow_saved_changes(link, clock, home.incident_work)
        self.kept_values = {
            store: _COPY_BY_FATE[store.after_loss](
                link,
                clock,
                store.buckets[0],
                merge,
                has_bucket=link.has_bucket,
                path=home.kept_buckets / f"{store.buckets[0]}.json",
                title=store.name,
            )
            for store, merge in KEPT_BUCKETS.items()
        }
        self.kept_mirrors: dict[DataStore, KeptMirror[Any] | KeptValues] = (
            {}
            if self.is_restricted
            else {
                IDENTITIES: self.restricted_nodes.mirror,
                INCIDENT_WORK: self.incident_work,
                **{store: kept for store, kept in self.kept_values.items() if store.after_loss != "returns"},
            }
        )
        """The copies of single entries whose loss waits for `garrison cluster recover`."""
        self.presence = self._make_presence()
        self.status_table = AgentStatusTable(
            link, context.node_name, clock, self.restricted_nodes.is_restricted
        )
        self.registry: Registry = Registry(
            link,
            home,
            clock,
            entropy,
            self.status_table.get,
            self.presence.rank_and_node_count,
            WRITE_BATCH_DELAY_S,
            lambda: find_enrollment_block_reason(self.presence, self.restricted_nodes, self.registry),
        )
        self.status_table.is_removed = self.registry.is_removed
        self.lost_tokens = LostTokens(self.registry.tokens, clock, home.kept_buckets / "token-ids.json")
        self.lease = self._make_master_lease()
        self.dispatcher = Dispatcher(link, self.lease, clock)
        quiet_s = float(config.internal.remoted_shared_reload_s)
        self.shared = SharedFiles(
            link, home.root, clock, self.lease.is_held, entropy, quiet_s, self.lease.may_become_master_again
        )
        self.known_nodes = KnownNodes(link, self.presence, clock, home.known_nodes, self.lease.is_held)
        self.drains = DrainMarks(link, clock, home.drain_mark)
        self.master_proxy = MasterProxy(self.dispatcher) if self.is_restricted else None
        self.coordinator = AgentCoordinator(
            link,
            self.presence,
            self.registry,
            self.status_table,
            self.shared,
            self.restricted_nodes,
            clock,
            master=self.master_proxy,
            guesses_groups=bool(config.internal.remoted_guess_agent_group),
        )
        self.gateway = None if self.is_restricted else self._make_restricted_worker_gateway()

    @property
    def is_restricted(self) -> bool:
        """True if this node is a restricted worker.

        Such a node has a certificate instead of the cluster key, and reaches NATS JetStream only through a gateway.
        """
        return self.cluster_keys.credentials.is_issued

    def find_serving_node(self, agent_id: str) -> str:
        """Return the node of an agent's last connection, or the one that a source names; "" if there is none."""
        if (node := self.registry.get_source_node(agent_id)) is not None:
            return node
        return status.node if (status := self.status_table.get(agent_id)) else ""

    def is_cut_off_from_cluster(self) -> bool:
        """Return True while this node can neither look up nor enroll agents in the cluster.

        The node still serves the agents that it already knows.
        """
        return self.presence.is_cut_off_from_cluster() or self.registry.count_agents_needing_recovery() > 0

    def list_clock_offsets(self) -> list[tuple[float, bool]]:
        """Return how far the clock of each other trusted node is ahead, and whether that node trusts its clock."""
        if self.presence.is_cut_off_from_cluster():
            return []
        at = self._context.clock.now().timestamp()
        return [
            (node.refreshed_at - at, node.trusts_clock)
            for node in self.presence.list_live_nodes()
            if node.name != self._context.node_name and not self.restricted_nodes.is_restricted(node.name)
        ]

    def make_link(self) -> EngineLink:
        """Return a new connection to the cluster engine (NATS). The connection is not started yet."""
        context = self._context
        return make_link(
            context.config, self.placement, self.cluster_keys.credentials, context.clock, context.entropy
        )

    def _make_presence(self) -> Presence:
        context, placement = self._context, self.placement
        node_info = make_node_info(
            context.config, context.loaded.digest, placement, context.instance, context.host_name
        )
        presence = Presence(self.link, context.clock, node_info)
        if placement.follows_route:
            self.link.on_local_address = lambda address: presence.update_node_info(
                address=choose_announced_address(context.config, placement.address, address)
            )
        return presence

    def _make_master_lease(self) -> Lease:
        """Return the lease that elects the master.

        If clustering is disabled, this node is always a candidate for master.
        """
        context, cluster = self._context, self._context.config.cluster
        # The first master publishes its files and has the first passwords, so the operator must know which node it will
        # be.
        gives_way = (
            self.placement.own != self.placement.members[0] and not context.home.registry_view.exists()
        )
        return Lease(
            self.link,
            context.clock,
            context.instance,
            is_candidate=cluster.node_type == "master" or cluster.disabled,
            stream_leaders=LEADER_STREAMS,
            defers_first_term=gives_way,
        )

    def _make_restricted_worker_gateway(self) -> Gateway:
        clock = self._context.clock
        claims = WorkerClaimValidator(
            self.link,
            clock,
            self.restricted_nodes,
            is_node_live=self.presence.is_live,
            release_local_agent=self.coordinator.release_agent,
        )
        gateway = Gateway(self.link, clock, self._context.entropy, claims.validate_status)
        self.link.set_gateway_handler(gateway.handle_request)
        return gateway
