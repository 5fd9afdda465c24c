"""This node's engine member, its connection to the cluster, and its entry in the list of nodes."""

from __future__ import annotations

import time

from garrison.cluster.keys.cluster_keys import Credentials
from garrison.cluster.network.placement import Placement
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.coordination.client import EngineLink
from garrison.coordination.gateway.client import GatewayLink
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.conf import EngineSettings, inbox_subject, replicas
from garrison.coordination.nats.program import find_server
from garrison.coordination.nats.server import NatsServer
from garrison.core import version
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy


def make_engine(
    config: ManagerConfig,
    home: Home,
    placement: Placement,
    credentials: Credentials,
    clock: Clock,
    entropy: Entropy,
) -> NatsServer | None:
    """Return the engine member of this node; None on a node that is not a member."""
    cluster = config.cluster
    if placement.own is None:
        return None
    settings = EngineSettings(
        cluster_name=cluster.name,
        node_name=cluster.node_name,
        bind_address=placement.listens_on,
        own=placement.own,
        port=cluster.port,
        engine_port=cluster.engine_port,
        members=placement.members,
        folder=home.engine,
        log_path=home.engine_log,
    )
    program = find_server(cluster.engine_path)
    return NatsServer(settings, credentials.files, clock=clock, entropy=entropy, program=program)


def make_link(
    config: ManagerConfig, placement: Placement, credentials: Credentials, clock: Clock, entropy: Entropy
) -> EngineLink:
    """Return the connection to the engine. A node with an issued identity goes through a gateway."""
    name, is_issued = config.cluster.node_name, credentials.is_issued
    addresses, own = placement.engine_addresses(placement.members)
    return (GatewayLink if is_issued else EngineLink)(
        name,
        addresses,
        config.cluster.port,
        credentials.files,
        replicas=replicas(placement.members),
        clock=clock,
        entropy=entropy,
        inbox=inbox_subject(name) if is_issued else None,
        own=own,
    )


def make_node_info(
    config: ManagerConfig, digest: str, placement: Placement, instance: str, host_name: str
) -> NodeInfo:
    """Return the entry that the other nodes see. `digest` is that of the configuration."""
    remote = config.secure_remote
    can_enroll = not config.auth.disabled and config.auth.remote_enrollment
    return NodeInfo(
        name=config.cluster.node_name,
        instance=instance,
        type=config.cluster.node_type,
        version=version.PROTOCOL,
        address=placement.address,
        joined_at=time.time(),
        agent_port=config.agent_port,
        enroll_port=config.auth.port,
        can_enroll=can_enroll,
        answers_checks=can_enroll,
        takes_udp=remote is not None and "udp" in remote.protocols,
        is_member=placement.own is not None,
        protocol=version.NODE_PROTOCOL,
        config_digest=digest,
        host_name=host_name[:128],
    )
