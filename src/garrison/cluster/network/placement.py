"""Determines a node's placement in its cluster: its credentials, which entry of `<nodes>` refers to it, and its
addresses.

This node's entry is the one that matches `<advertised_addr>`, or else the one that resolves to a local interface. A
master candidate that finds no such entry connects to every entry to see whether it reaches itself, as it does behind
NAT.
Source: docs/decisions/042-the-own-entry.md.
"""

from __future__ import annotations

import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from garrison.cluster.network.host_addresses import (
    LOOPBACK,
    find_outbound_source_address,
    resolve_interfaces_and_host_names,
    run_in_parallel,
)
from garrison.cluster.network.own_entry import HostView, find_node_entries_of_this_host
from garrison.config.home import Home
from garrison.config.model import OWN_NODE, WILDCARD_ADDRESSES, ClusterConfig, ManagerConfig
from garrison.config.sections.checks import is_ip_address
from garrison.coordination.identity.bundle import MAX_BYTES, IdentityBundle, decode_bundle
from garrison.coordination.identity.certificates import (
    IdentityFiles,
    derive_authorities,
    issue_node_certificate,
    write_identity_files,
)
from garrison.coordination.nats.probe_client import Prober, Reach
from garrison.coordination.nats.server import has_replicated_data
from garrison.core.entropy import Entropy
from garrison.core.errors import ConfigError, Diagnostic, PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.listener import wildcard_address


@dataclass(frozen=True, slots=True, kw_only=True)
class Placement:
    """This node's credentials, the addresses of the cluster engine's members, and which of them (`own`) is this node.

    A node has either `key`, the cluster key that grants full trust, or `bundle`, a certificate issued to it instead of
    the key.
    """

    key: str
    bundle: IdentityBundle | None = None
    cluster: ClusterConfig
    members: tuple[str, ...]
    own: str | None
    address: str
    """The address that this node announces."""
    listens_on: str = LOOPBACK
    """The address on which this node's cluster engine member listens; 0.0.0.0 means all IPv4 and IPv6 addresses."""
    follows_route: bool = False
    """True if `address` is only a guess, to be replaced by the source address of the cluster engine connection."""
    is_own_forwarded: bool = False
    """True if this node's `<nodes>` entry is not a local address and is known only from `<advertised_addr>`, as behind
    NAT.
    """
    unanswered: tuple[str, ...] = ()
    """The `<nodes>` entries at which no other node responds, and which may therefore be this host.

    Set only for a candidate or former member that found no entry for itself.
    """
    is_final: bool = True
    """False while a later search may still find this host in `<nodes>`."""

    @property
    def membership_problem(self) -> str:
        """A "problem: remedy" message if the node cannot tell whether it is listed in `<nodes>`; otherwise an empty
        string.
        """
        if not self.unanswered:
            return ""
        return (
            f"no entry of <nodes> is this host ({self.address}), and no node answers at {', '.join(self.unanswered)}: "
            f"if that is this host, correct line {self.cluster.get_line_number('nodes')} of etc/ossec.conf on all nodes, "
            "or behind NAT name the entry in <advertised_addr>"
        )

    def engine_addresses(self, members: tuple[str, ...]) -> tuple[tuple[str, ...], str | None]:
        """Return two values: the addresses for connecting to the NATS servers of `members`, and the address of this
        node's own NATS server.

        The second is None if this node is not a member.

        This node's own server is reached at a local address, because its `<nodes>` entry may be the address of a NAT
        router.
        """
        local = LOOPBACK if self.listens_on in WILDCARD_ADDRESSES else self.listens_on
        addresses = tuple(local if member == self.own else member for member in members)
        return addresses, local if self.own in members else None


def resolve_placement(config: ManagerConfig, home: Home, entropy: Entropy) -> Placement:
    """Determine this node's addresses and cluster engine membership, probing other hosts for some seconds if needed.

    Raises `ConfigError` if `<cluster>` contradicts this host.

    A standalone node forms a single-member cluster on loopback, with a generated key.
    """
    cluster = config.cluster
    if not cluster.present or cluster.disabled:
        key = _load_or_create_standalone_key(home, entropy)
        return Placement(key=key, cluster=cluster, members=(LOOPBACK,), own=LOOPBACK, address=LOOPBACK)
    placement = resolve_placement_locally(cluster, home)
    if placement.is_own_forwarded:
        _require_advertised_address_unused(placement, home, entropy)
    return _resolve_placement_by_probing(placement, entropy) if placement.unanswered else placement


def resolve_placement_locally(cluster: ClusterConfig, home: Home) -> Placement:
    """Determine this node's addresses and cluster engine membership from its configuration, interfaces and DNS, without
    contacting other nodes.
    """
    named = [entry for entry in cluster.nodes if entry != OWN_NODE]
    host_view = resolve_interfaces_and_host_names(
        [*named, cluster.bind_addr, *filter(None, [cluster.advertised_addr])]
    )
    listens_on = _resolve_listen_address(cluster, home, host_view)
    stated = cluster.advertised_addr or (None if listens_on in WILDCARD_ADDRESSES else listens_on)
    targets = [address for entry in named for address in host_view.resolved[entry]]
    address = stated or find_outbound_source_address(
        sorted(targets, key=lambda target: ":" in target)
    )  # IPv4 first
    members = tuple(dict.fromkeys(address if entry == OWN_NODE else entry for entry in cluster.nodes))
    own = (
        address
        if OWN_NODE in cluster.nodes
        else _find_local_nodes_entry(cluster, home, listens_on, host_view)
    )
    bundle = _read_identity_bundle(home, cluster) if cluster.identity else None
    is_restricted = bundle is not None and bundle.is_issued
    if is_restricted and own is not None:
        message, expected = f"{own} is listed in <nodes>", "members have the key or a master's identity"
        raise ConfigError([_make_identity_file_diagnostic(home, cluster, message, expected)])
    if members == (own,) and cluster.node_type == "worker":
        message = f"the only entry of <nodes>, {own}, is this worker itself"
        expected = (
            "write the master's address there, and see that no name or <advertised_addr> makes it this host"
        )
        raise _make_config_error(home, cluster, "nodes", message, expected)
    was_member = len(members) > 1 and not is_restricted and has_replicated_data(home.engine)
    is_in_doubt = own is None and (cluster.node_type == "master" or was_member)
    return Placement(
        key=cluster.key,
        bundle=bundle,
        cluster=replace(cluster, nodes=members),
        members=members,
        own=own,
        address=own or address,
        listens_on=listens_on,
        follows_route=own is None and stated is None,
        is_own_forwarded=own in host_view.resolved and not host_view.is_local(str(own)),
        unanswered=members if is_in_doubt else (),
        is_final=own is not None or is_restricted or (not is_in_doubt and all(map(is_ip_address, members))),
    )


def _resolve_listen_address(cluster: ClusterConfig, home: Home, host_view: HostView) -> str:
    """Return the address on which the cluster engine listens.

    A worker whose `<bind_addr>` is not local listens on all addresses, because Wazuh 4.x reads that option only on the
    master.
    """
    bind = cluster.bind_addr
    if bind not in WILDCARD_ADDRESSES and host_view.is_local(bind):
        return bind
    if bind in WILDCARD_ADDRESSES or cluster.node_type == "worker":
        return WILDCARD_ADDRESSES[0]
    message = f"<bind_addr> {bind} is no address of this host"
    raise _make_config_error(
        home, cluster, "bind_addr", message, "write one of its addresses, or 0.0.0.0 for all"
    )


def _find_local_nodes_entry(
    cluster: ClusterConfig, home: Home, listen_address: str, host_view: HostView
) -> str | None:
    entries, advertised = (
        find_node_entries_of_this_host(cluster.nodes, listen_address, host_view),
        cluster.advertised_addr,
    )
    if advertised is not None:
        named = [entry for entry in cluster.nodes if host_view.is_same_host(entry, advertised)]
        if entries and not named:
            message = f"<advertised_addr> is {advertised}, but <nodes> lists this host as {entries[0]}"
            raise _make_config_error(
                home, cluster, "nodes", message, f"write {advertised} there on all nodes"
            )
        entries = named
    if len(entries) > 1:
        message = f"{' and '.join(entries)} under <nodes> are all this host"
        expected = "list each host once; for several nodes on one host, give each its <bind_addr>"
        raise _make_config_error(home, cluster, "nodes", message, expected)
    distant = [
        entry for entry in cluster.nodes if host_view.resolved[entry] and not host_view.is_local(entry)
    ]
    if (
        entries
        and distant
        and listen_address not in WILDCARD_ADDRESSES
        and host_view.is_loopback(listen_address)
    ):
        message = f"<bind_addr> {listen_address} is on loopback, where {distant[0]} cannot reach it"
        raise _make_config_error(home, cluster, "bind_addr", message, "write 0.0.0.0 for all addresses")
    return entries[0] if entries else None


def _make_config_error(
    home: Home, cluster: ClusterConfig, option: str, message: str, expected: str
) -> ConfigError:
    diagnostic = Diagnostic(
        path=str(home.conf), line=cluster.get_line_number(option), found=message, expected=expected
    )
    return ConfigError([diagnostic])


def _require_advertised_address_unused(placement: Placement, home: Home, entropy: Entropy) -> None:
    """Raise `ConfigError` if another node responds at this node's `<advertised_addr>`.

    Two NATS servers would otherwise share one address in `<nodes>`.
    """
    cluster = placement.cluster
    with temporary_tls_certificate_files(placement, entropy) as files:
        other = Prober(files).probe_engine(placement.address, cluster.port).node
    if other not in ("", cluster.node_name):
        message = f"<advertised_addr> is {placement.address}, but the node {other} answers there"
        raise _make_config_error(
            home, cluster, "advertised_addr", message, "write this host's address, or remove it"
        )


def _resolve_placement_by_probing(placement: Placement, entropy: Entropy) -> Placement:
    """Find this host's `<nodes>` entry when the host is behind NAT.

    A temporary server with a random name listens on the cluster port, and the entry at which that name responds is this
    host's.
    """
    cluster, token = placement.cluster, entropy.bytes(16).hex()
    with temporary_tls_certificate_files(placement, entropy) as files:
        prober = Prober(files)
    with prober.serve_probes(get_probe_listener_address(placement), cluster.port, token) as is_standing_in:
        probes = run_in_parallel(lambda entry: prober.probe_engine(entry, cluster.port), placement.members)
    own_name = token if is_standing_in else cluster.node_name  # then this node's engine runs already
    if own := next((entry for entry, probe in probes.items() if probe.node == own_name), None):
        return replace(placement, own=own, address=own, follows_route=False, unanswered=(), is_final=True)
    unanswered = [
        entry for entry, probe in probes.items() if not probe.node and probe.reach is not Reach.OTHER_KEY
    ]
    return replace(placement, unanswered=tuple(unanswered), is_final=not unanswered)


def get_probe_listener_address(placement: Placement) -> str:
    """Return the listen address for the temporary server that responds to probes while this node's cluster engine is
    not running.
    """
    return wildcard_address(ipv6=True) if placement.listens_on in WILDCARD_ADDRESSES else placement.listens_on


@contextmanager
def temporary_tls_certificate_files(placement: Placement, entropy: Entropy) -> Iterator[IdentityFiles]:
    """Write this node's TLS certificate files to a temporary folder and yield their paths.

    The files of a node that is already running stay untouched.
    """
    cluster, bundle = placement.cluster, placement.bundle
    if bundle is not None:
        identity = bundle.authority_pem, bundle.issued_pem, bundle.leaf
    else:
        both = derive_authorities(placement.key, cluster.name)
        leaf = issue_node_certificate(both.nodes, cluster.node_name, cluster.node_type, (), entropy)
        identity = both.nodes.certificate_pem(), both.issued.certificate_pem(), leaf
    with tempfile.TemporaryDirectory(prefix="garrison-probe.") as folder:
        yield write_identity_files(Path(folder), *identity)


def _read_identity_bundle(home: Home, cluster: ClusterConfig) -> IdentityBundle:
    """Read the issued identity file that `<cluster>` names.

    Raises `ConfigError` if it is unreadable or was issued for another cluster, node or role.
    """
    path = home.root / str(cluster.identity)
    try:
        with path.open("rb") as file:
            bundle = decode_bundle(file.read(MAX_BYTES + 1))
    except OSError as error:
        expected = "garrison cluster issue makes one"
        raise ConfigError(
            [_make_identity_file_diagnostic(home, cluster, error.strerror or str(error), expected)]
        ) from error
    except PeerError as error:
        raise ConfigError(
            [_make_identity_file_diagnostic(home, cluster, error.reason, "garrison cluster issue makes one")]
        ) from error
    configured = {"cluster": cluster.name, "node": cluster.node_name, "role": cluster.node_type}
    diagnostics = [
        _make_identity_file_diagnostic(
            home,
            cluster,
            f"it is for the {attribute} '{actual}'",
            f"the {attribute} '{configured[attribute]}' of {home.conf}",
        )
        for attribute in configured
        if (actual := getattr(bundle, attribute)) != configured[attribute]
    ]
    if diagnostics:
        raise ConfigError(diagnostics)
    return bundle


def _make_identity_file_diagnostic(
    home: Home, cluster: ClusterConfig, message: str, expected: str
) -> Diagnostic:
    return Diagnostic(path=str(home.root / str(cluster.identity)), line=0, found=message, expected=expected)


def _load_or_create_standalone_key(home: Home, entropy: Entropy) -> str:
    path = home.engine / "lone.key"
    if not path.is_file():
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomic(path, entropy.bytes(16).hex().encode(), 0o600)
    key = path.read_text("ascii", "replace").strip()
    if not re.fullmatch("[0-9a-f]{32}", key):
        raise StoreError(str(path), "the key is damaged: put the file back, or delete it to get a new key")
    return key
