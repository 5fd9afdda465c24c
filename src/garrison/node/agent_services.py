"""The services for agents: the server of their connections, and enrollment."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from garrison.cluster.control.master_proxy import MasterProxy
from garrison.enrollment.server import MAX_CLIENTS, MAX_SILENT, EnrollmentDependencies, EnrollmentServer
from garrison.ingest.listener import max_connections
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.server import AgentServer
from garrison.pipeline.event_counts_store import FIRST_ACCEPTOR, SERVER
from garrison.processes.acceptor.client import AcceptorPool
from garrison.wire import node_probe

if TYPE_CHECKING:
    from garrison.node.assemble import Node


def make_agent_server(node: Node) -> AgentServer | AcceptorPool | None:
    """Return the agents' server in this process or in acceptor processes; None without a `<remote>` for agents."""
    remote = node.config.secure_remote
    if remote is None:
        return None
    pipeline = node.analysis.pipeline
    deps = AgentServerDependencies(
        keys=node.registry,
        bundles=node.shared,
        statuses=node.status_table,
        cluster=node.coordinator,
        events=pipeline,
        clock=node.clock,
        entropy=node.entropy,
        counter_file=node.home.sender_counter,
        count=partial(node.event_counts.note, SERVER),
        journal=node.event_journals.agents,
        after_written=pipeline.after_written,
        node_budget=node.event_budget,
        answer_probe=partial(_answer_probe, node),
    )
    options = replace(node.config.internal, garrison_max_agents=node.plan.max_agents)
    if not node.plan.acceptors:
        return AgentServer(remote, options, deps)
    return AcceptorPool(
        remote,
        options,
        deps,
        node.home,
        node.plan.acceptors,
        take=pipeline.offer_batch,
        has_room=pipeline.has_room,
        taken=lambda number: node.event_counts.read(FIRST_ACCEPTOR + number),
        recover=node.event_journals.recover,
        eps=node.config.global_.eps,
    )


async def _answer_probe(node: Node, probe: bytes) -> bytes:
    nonce = node.entropy.bytes(node_probe.NONCE_BYTES)
    return node_probe.encode_answer(probe, node.cluster_keys.key(), node.node_name, nonce)


def is_cut_off(node: Node) -> bool:
    """Return True while the node can neither look up nor enroll agents. It still serves the agents that it knows."""
    return node.presence.is_cut_off() or node.registry.kept() > 0


def make_enrollment(node: Node, master: MasterProxy | None) -> EnrollmentServer | None:
    """Return the enrollment server; None where enrollment is off. `master` enrolls agents for a restricted node."""
    auth, remote = node.config.auth, node.config.secure_remote
    if auth.disabled or not auth.remote_enrollment:
        return None
    deps = EnrollmentDependencies(
        root=node.home.root,
        registry=master or node.registry,
        group_exists=node.shared.group_exists,
        host_name=node.host_name,
        clock=node.clock,
        address=node.placement.address,
        proxies=remote.proxy_trusted if remote is not None and remote.proxy_protocol else (),
        may_make_password=lambda: node.lease.is_held() and node.shared.settled.is_set(),
        is_cut_off=partial(is_cut_off, node),
        takes_agents=lambda: node.agents is not None and node.agents.listening.is_set(),
    )
    connections = max_connections()
    return EnrollmentServer(
        auth,
        deps,
        max_silent=min(MAX_SILENT, connections // 6),
        max_clients=min(MAX_CLIENTS, connections // 3),
    )
