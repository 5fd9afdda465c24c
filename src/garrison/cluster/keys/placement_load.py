"""Loads the place of a node in its cluster from its configuration and its issued identity."""

from __future__ import annotations

import socket
from dataclasses import dataclass, replace

from garrison.config.home import Home
from garrison.config.model import ClusterConfig, ManagerConfig
from garrison.config.sections.cluster import EVERYWHERE, OWN_NODE
from garrison.fabric.engine.process_serve import own_member
from garrison.fabric.identity.bundle import MAX_BYTES, IdentityBundle, decode_bundle
from garrison.ground.entropy import Entropy
from garrison.ground.errors import ConfigError, Fault, PeerError

LOOPBACK = "127.0.0.1"
DOCUMENTATION_ADDRESS = "192.0.2.1"
"""An address that no host has. The route to it shows the address with which this host reaches other networks."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Placement:
    """The credentials of this node, the engine's members, and this node's own address among them.

    Either `key` or `bundle` is set. A node with the key is trusted with everything; `bundle` is an issued identity.
    """

    key: str
    bundle: IdentityBundle | None = None
    cluster: ClusterConfig
    members: tuple[str, ...]
    own: str | None
    address: str


def placement_of(config: ManagerConfig, home: Home, entropy: Entropy) -> Placement:
    """Return the placement. A node without a cluster is the only member of its own one, on loopback and with its own
    key."""
    cluster = config.cluster
    if cluster.present and not cluster.disabled:
        is_everywhere = cluster.bind_addr in EVERYWHERE
        cluster = replace(cluster, nodes=_named_nodes(cluster.nodes))
        own = own_member(cluster.nodes, cluster.bind_addr) if is_everywhere else _listed(cluster)
        address = own or (outward_address(cluster.nodes[0]) if is_everywhere else cluster.bind_addr)
        bundle = _read_bundle(home, cluster) if cluster.identity else None
        if bundle is not None and bundle.is_issued and own is not None:
            found, expected = f"{own} is listed in <nodes>", "members have the key or a master's identity"
            raise ConfigError([_fault(home, cluster, found, expected)])
        return Placement(
            key=cluster.key, bundle=bundle, cluster=cluster, members=cluster.nodes, own=own, address=address
        )
    return Placement(
        key=_own_key(home, entropy), cluster=cluster, members=(LOOPBACK,), own=LOOPBACK, address=LOOPBACK
    )


def _named_nodes(nodes: tuple[str, ...]) -> tuple[str, ...]:
    """Return the engine's members, with this node's address in place of the word for the own node."""
    if OWN_NODE not in nodes:
        return nodes
    own = outward_address(next((node for node in nodes if node != OWN_NODE), DOCUMENTATION_ADDRESS))
    return tuple(dict.fromkeys(own if node == OWN_NODE else node for node in nodes))


def _listed(cluster: ClusterConfig) -> str | None:
    """Return this node's entry of `<nodes>` when it listens on one address only."""
    return cluster.bind_addr if cluster.bind_addr in cluster.nodes else None


def _read_bundle(home: Home, cluster: ClusterConfig) -> IdentityBundle:
    """Return the identity that the configuration names; `ConfigError` when it belongs to another node."""
    path = home.root / str(cluster.identity)
    try:
        with path.open("rb") as file:
            bundle = decode_bundle(file.read(MAX_BYTES + 1))
    except OSError as error:
        expected = "garrison cluster issue makes one"
        raise ConfigError([_fault(home, cluster, error.strerror or str(error), expected)]) from error
    except PeerError as error:
        raise ConfigError(
            [_fault(home, cluster, error.reason, "garrison cluster issue makes one")]
        ) from error
    wanted = {"cluster": cluster.name, "node": cluster.node_name, "role": cluster.node_type}
    faults = [
        _fault(
            home, cluster, f"it is for the {what} '{found}'", f"the {what} '{wanted[what]}' of {home.conf}"
        )
        for what in wanted
        if (found := getattr(bundle, what)) != wanted[what]
    ]
    if faults:
        raise ConfigError(faults)
    return bundle


def _fault(home: Home, cluster: ClusterConfig, found: str, expected: str) -> Fault:
    return Fault(path=str(home.root / str(cluster.identity)), line=0, found=found, expected=expected)


def _own_key(home: Home, entropy: Entropy) -> str:
    path = home.engine / "lone.key"
    if not path.is_file():
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.touch(0o600)
        path.write_text(entropy.bytes(16).hex())
    return path.read_text().strip()


def outward_address(towards: str = DOCUMENTATION_ADDRESS) -> str:
    """Return the address with which this host reaches `towards`. No packet is sent."""
    try:
        found = socket.getaddrinfo(towards, 9, type=socket.SOCK_DGRAM)
        family, kind, protocol, _, address = found[0]
        with socket.socket(family, kind, protocol) as probe:
            probe.connect(address)
            return str(probe.getsockname()[0])
    except OSError:
        return LOOPBACK
