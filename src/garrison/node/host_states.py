"""Connects the host states and their vulnerabilities to the other parts of a node."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from garrison.cluster.control.delivery_client import Delivery
from garrison.core.rpc import Document
from garrison.hosts.replication.service import HostDependencies, HostStates
from garrison.hosts.schema import agent_number
from garrison.hosts.store.batch import QUEUES
from garrison.outputs.states.ports import StateSources
from garrison.pipeline.event_batch import Event
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.exports import state_document
from garrison.vulnerabilities.folder_store import VulnerabilityFolder
from garrison.vulnerabilities.rpc import FindingFilter, ListFindings
from garrison.vulnerabilities.service import VulnerabilityService
from garrison.wire.event_line import agent_in
from garrison.wire.response_order import REFUSAL_LOCATION

if TYPE_CHECKING:
    from garrison.node.assemble import Node


def make_host_states(node: Node) -> HostStates:
    """Return the host states, which see the events on their way to the analysis."""
    registry, delivery = node.registry, Delivery(node.link, node.status_table, node.agents)

    def peers() -> list[str]:
        names = (each.name for each in node.presence.nodes() if each.name != node.node_name)
        is_known = node.restricted_nodes.is_caught_up
        return [name for name in names if is_known and not node.restricted_nodes.of_node(name)]

    async def send(agent: str, message: bytes) -> None:
        if node.agents is None or not await node.agents.order(agent, message):
            await delivery.send([agent], message)

    def session_of(agent: str) -> str:
        status = node.status_table.get(agent)
        return status.session if status and status.is_live and not status.lost_at else ""

    def may_delete() -> bool:
        is_complete = registry.caught_up.is_set() and not (registry.alarm() or registry.suspended())
        return is_complete and node.lease.is_held()

    def take(events: Iterable[Event]) -> None:
        for event in events:
            if event[0] in QUEUES and (agent := agent_in(event[1])):
                hosts.take(agent, event[0], event[2], event[3])
            elif event[1].endswith(REFUSAL_LOCATION) and (agent := agent_in(event[1])):
                node.responding.note_refusal(agent, event[2])

    deps = HostDependencies(
        link=node.link,
        clock=node.clock,
        entropy=node.entropy,
        peers=peers,
        send=send,
        node_of=lambda agent: status.node if (status := node.status_table.get(agent)) else "",
        is_registered=lambda agent: registry.agent(agent) is not None,
        is_reserved=lambda agent: (record := registry.record(agent)) is not None and record.removed,
        session_of=session_of,
        may_delete=may_delete,
    )
    hosts = HostStates(node.home.root, node.config.history.hosts_max_age_s, deps)
    node.analysis.pipeline.observe = take
    registry.on_change(lambda agent: hosts.remove(agent.id) if agent.removed else None)
    if node.gateway is not None:
        node.gateway.take_host_states = hosts.take_restricted
    return hosts


def make_vulnerabilities(node: Node) -> VulnerabilityService:
    """Return the service, and answer its questions from now on."""
    return VulnerabilityService(
        VulnerabilityDependencies(
            folder=VulnerabilityFolder(node.home.root),
            config=node.config.feeds,
            clock=node.clock,
            entropy=node.entropy,
            link=node.link,
            dispatcher=node.dispatcher,
            shared=node.shared,
            registry=node.registry,
            analysis=node.analysis.pipeline,
            is_restricted=node.is_restricted,
            is_master=node.lease.is_held,
            hosts_moment=lambda: node.hosts.moment,
            run_noted=lambda question, who: node.journal.run(question, who),
        )
    )


def state_sources(node: Node) -> StateSources:
    """Return the sources of `wazuh-states-*`. Without a cluster, the host's name stands for it, as in 4.x."""

    def agent_cells(identity: str) -> dict[str, str | None]:
        agent, status = node.registry.agent(identity), node.status_table.get(identity)
        return {
            "agent_name": agent.name if agent else None,
            "agent_version": (status.version or "").rpartition(" ")[2] if status else None,
            "agent_host_ip": status.address if status else None,
        }

    async def revisions() -> dict[str, str] | None:
        if not node.vulnerabilities.has_feed:
            return None
        return await node.vulnerabilities.revisions()

    async def findings(identity: str) -> Iterable[Document]:
        page = await node.vulnerabilities.ask(ListFindings(FindingFilter(agents=[agent_number(identity)])))
        return map(state_document, page.items)

    cluster = node.config.cluster
    return StateSources(
        cluster=cluster.name if cluster.present and not cluster.disabled else node.host_name,
        is_sender=lambda: node.is_ready and node.lease.is_held(),
        agent_cells=agent_cells,
        finding_revisions=revisions,
        findings=findings,
    )
