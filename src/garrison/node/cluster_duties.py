"""The parts that carry out a node's duties in the cluster: members, joining, admission, draining and balancing."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from garrison.cluster.admission.plan import AdmissionLimits
from garrison.cluster.admission.service import Admission
from garrison.cluster.balance.commands import move_agents_off_node
from garrison.cluster.balance.load_report import LoadReport
from garrison.cluster.balance.service import Balancer, BalancerDependencies
from garrison.cluster.drain.commands import list_neighbors
from garrison.cluster.drain.service import Draining
from garrison.cluster.joining.origin_store import choose_engine_data
from garrison.cluster.joining.plan import Place, count_members
from garrison.cluster.joining.renaming import Renaming
from garrison.cluster.joining.service import Joining, JoiningDependencies
from garrison.cluster.members.service import Membership, MembershipDependencies, store_nodes
from garrison.cluster.network.own_entry_watch import OwnEntryWatch
from garrison.cluster.network.placement import Placement, resolve_placement
from garrison.cluster.settings.service import PushedConfig
from garrison.cluster.status.agent_watch import AgentWatch
from garrison.cluster.status.old_agents import OldAgents
from garrison.coordination.nats.conf import replicas
from garrison.coordination.peers_client import EnginePeers
from garrison.node.cluster_data import ClusterData
from garrison.node.context import NodeContext
from garrison.node.event_path import EventPath
from garrison.node.group_faults import GroupFaults


class ClusterDuties:
    """`restore_own` fills a new engine with this node's data. `admission` is None without a port for agents."""

    def __init__(
        self,
        context: NodeContext,
        data: ClusterData,
        events: EventPath,
        pushed: PushedConfig,
        restore_own: Callable[[], Awaitable[bool]],
    ) -> None:
        self._context = context
        self._data = data
        config, home, clock, agents = context.config, context.home, context.clock, events.agents
        pipeline = events.analysis.pipeline
        self.admission = self._make_admission(events)
        self.draining = Draining(
            data.drains,
            agents,
            clock,
            node_of=data.coordinator.other_node_of,
            neighbors=lambda: list_neighbors(data.presence.nodes(), data.drains.all(), context.node_name),
            set_draining=self.admission.set_draining
            if self.admission is not None
            else lambda is_draining: None,
            is_flushed=lambda: events.is_handed_on() and events.analysis.outputs.pending_bytes == 0,
        )
        self.membership = self._make_membership()
        self.joining = self._make_joining(pushed, restore_own)
        data.registry.sync.is_loss_expected = data.shared.is_loss_expected = self.joining.is_founding
        self.own_entry = OwnEntryWatch(
            data.placement,
            lambda: resolve_placement(context.config, home, context.entropy),
            clock,
            context.restart,
        )
        self.balancer = self._make_balancer(events)
        self.group_faults = GroupFaults(home, data.lease.is_held)
        self.load = LoadReport(
            data.presence,
            clock,
            agents=lambda: agents.connected() if agents is not None else 0,
            max_agents=lambda: agents.max_agents() if agents is not None else 0,
            events=lambda: pipeline.received,
        )
        self.agent_watch = AgentWatch(
            data.status_table,
            data.registry.agent,
            config.global_,
            clock,
            data.lease.is_held,
            pipeline.emit_internal_event,
        )
        self.old_agents = OldAgents(
            config.internal.monitord_delete_old_agents_min * 60.0,
            clock,
            statuses=data.status_table.all,
            agent_of=data.registry.agent,
            count=data.registry.count,
            remove=lambda identity: data.registry.remove(identity, config.auth.purge),
            is_master=data.lease.is_held,
            emit=pipeline.emit_internal_event,
        )

    def current_placement(self) -> Placement:
        """Return the placement with the members and the node's address as they are now."""
        placement, members = self.own_entry.placement, self.membership.current()
        own = placement.own if placement.own in members else None
        return replace(placement, members=members, own=own, address=self._data.presence.node_info().address)

    def _make_admission(self, events: EventPath) -> Admission | None:
        if events.agents is None:
            return None
        context, data, internal = self._context, self._data, self._context.config.internal
        limits = AdmissionLimits(
            low_disk_bytes=internal.garrison_low_disk_mb << 20,
            engine_away_s=float(internal.garrison_quorum_loss_timeout_s),
        )
        return Admission(
            events.agents,
            context.home.logs,
            limits,
            context.clock,
            outputs_work=events.analysis.outputs.healthy,
            engine_works=lambda: not data.is_cut_off(),
            publish=lambda reason: data.presence.change(closed=reason),
            failed_lookups=lambda: data.registry.lookup.failures,
            is_health_checked=lambda: events.enrollment is not None and events.enrollment.is_health_checked(),
        )

    def _make_membership(self) -> Membership:
        context, data = self._context, self._data
        deps = MembershipDependencies(
            link=data.link,
            lease=data.lease,
            presence=data.presence,
            cluster_keys=data.cluster_keys,
            peers=EnginePeers(context.node_name, context.clock, context.entropy, context.home.engine),
        )
        return Membership(deps, data.placement.members, context.clock, self._apply_members)

    async def _apply_members(self, wanted: tuple[str, ...]) -> None:
        """Apply a new list of members to the connection, the engine and `etc/ossec.conf`."""
        context, data = self._context, self._data
        addresses, own = data.placement.engine_addresses(wanted)
        data.link.set_members(addresses, own, replicas=replicas(wanted))
        if data.engine is not None and own is not None:
            data.engine.change_members(wanted)
        elif data.engine is not None:
            data.engine.retire()
        data.presence.change(is_member=own is not None)
        context.config = replace(context.config, cluster=replace(context.config.cluster, nodes=wanted))
        await store_nodes(context.home, wanted)

    def _make_joining(self, pushed: PushedConfig, restore_own: Callable[[], Awaitable[bool]]) -> Joining:
        context, data = self._context, self._data

        def place() -> Place:
            members = self.membership.current()
            return Place(
                node_name=context.node_name,
                members=members,
                own=data.placement.own if data.placement.own in members else None,
                authorities=data.cluster_keys.credentials.authority_digests,
            )

        def is_following() -> bool:
            has_data = data.registry.caught_up.is_set() and data.known_nodes.is_caught_up and pushed.is_known
            has_master = data.link.is_connected() and data.lease.holder() is not None
            return has_data and has_master and not (data.registry.alarm() or data.shared.alarm())

        def has_other_nodes() -> bool:
            nodes = (*data.known_nodes.all().values(), *data.presence.nodes())
            return any(not other.is_member or other.address != data.placement.address for other in nodes)

        deps = JoiningDependencies(
            link=data.link,
            make_link=data.make_link,
            place=place,
            has_other_nodes=has_other_nodes,
            has_seen_all_members=lambda: (
                data.known_nodes.is_caught_up
                and count_members(data.known_nodes.all().values()) >= len(self.membership.current())
            ),
            is_following=is_following,
            restore_own=restore_own,
            rename=Renaming(data.presence, data.known_nodes, data.drains, pushed, context.clock).step,
            restart=context.restart,
        )
        origin = context.origin
        if origin is not None and data.is_restricted:  # it may not write the entries of its former name
            origin = replace(origin, place=replace(origin.place, node_name=context.node_name))
        if origin is not None:
            origin = choose_engine_data(context.home, origin, place())
        is_candidate = context.config.cluster.node_type == "master"
        return Joining(context.home, origin, deps, context.clock, is_candidate=is_candidate)

    def _make_balancer(self, events: EventPath) -> Balancer:
        data = self._data
        deps = BalancerDependencies(
            lease=data.lease,
            presence=data.presence,
            marks=data.drains,
            status_table=data.status_table,
            members=self.membership.current,
            is_connected=data.link.is_connected,
            order=partial(move_agents_off_node, data.link, events.agents),
        )
        return Balancer(self._context.config.cluster.balance, deps, self._context.clock)
