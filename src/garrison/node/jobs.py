"""Connects rehearsals, hunts and checks for silence to the node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from garrison.history.rehearsal.cluster_jobs import ClusterJobs
from garrison.history.rehearsal.node_jobs import NodeJobs
from garrison.history.rehearsal.orders import JobOrder, ProcessOrder
from garrison.node.config_reload import read_ruleset

if TYPE_CHECKING:
    from garrison.node.assemble import Node


def make_jobs(node: Node) -> NodeJobs:
    """Return the node's jobs, and answer all questions about jobs from now on."""

    def prepare(order: JobOrder) -> ProcessOrder:
        return ProcessOrder(
            order=order,
            ruleset=read_ruleset(node.home),
            logs=str(node.home.logs),
            host_name=node.host_name,
            memory_bytes=node.config.internal.garrison_detection_memory_mb << 20,
        )

    def nodes() -> list[str]:
        names = {each.name for each in node.presence.nodes()} | {
            each.name for each in node.known_nodes.absent()
        }
        return [node.node_name, *sorted(names - {node.node_name})]

    jobs = NodeJobs(prepare, node.clock)
    cluster = ClusterJobs(
        jobs, node.dispatcher, node.clock, node.entropy, nodes=nodes, agents=node.registry.agents
    )
    node.dispatcher.add(jobs, cluster)
    return jobs
