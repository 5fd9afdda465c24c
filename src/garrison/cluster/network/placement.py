"""Loads the place of a node in its cluster: its credentials, its own entry of `<nodes>`, and its addresses.

The own entry is the one that `<advertised_addr>` names, or else the one that leads to an interface of this host. A
candidate that finds none asks who answers at each entry, which finds an address that a router forwards to it.
Source: docs/decisions/042-the-own-entry.md.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from garrison.cluster.network.host_addresses import LOOPBACK, load_host_view, outward_address, run_in_parallel
from garrison.cluster.network.own_entry import HostView, local_entries
from garrison.config.home import Home
from garrison.config.model import EVERYWHERE, OWN_NODE, ClusterConfig, ManagerConfig
from garrison.config.sections.checks import is_address
from garrison.coordination.identity.bundle import MAX_BYTES, IdentityBundle, decode_bundle
from garrison.coordination.identity.certificates import (
    IdentityFiles,
    derive_authorities,
    issue_leaf,
    write_identity,
)
from garrison.coordination.nats.probe_client import Prober, Reach
from garrison.coordination.nats.server import has_replicated_data
from garrison.core.entropy import Entropy
from garrison.core.errors import ConfigError, Diagnostic, PeerError
from garrison.core.listener import wildcard_address


@dataclass(frozen=True, slots=True, kw_only=True)
class Placement:
    """The credentials of this node, the engine's members, and this node's own entry among them.

    Either `key` or `bundle` is set. A node with the key is trusted with everything; `bundle` is an issued identity.
    """

    key: str
    bundle: IdentityBundle | None = None
    cluster: ClusterConfig
    members: tuple[str, ...]
    own: str | None
    address: str
    """The address that this node announces."""
    listens_on: str = LOOPBACK
    """The address of its engine member; 0.0.0.0 for all addresses, those of IPv6 too."""
    follows_route: bool = False
    """True when `address` is a guess, which the address of the connection to the engine replaces."""
    is_own_forwarded: bool = False
    """True when only `<advertised_addr>` says that the own entry is this host."""
    unanswered: tuple[str, ...] = ()
    """The entries that may be this candidate or former member, which found no own one: no other node answers there."""
    is_final: bool = True
    """False while a later search may find the own entry."""

    @property
    def doubt(self) -> str:
        """Why it is unclear whether this node is a member, as "fault: remedy"; empty when it is clear."""
        if not self.unanswered:
            return ""
        return (
            f"no entry of <nodes> is this host ({self.address}), and no node answers at {', '.join(self.unanswered)}: "
            f"if that is this host, correct line {self.cluster.line_of('nodes')} of etc/ossec.conf on all nodes, "
            "or behind NAT name the entry in <advertised_addr>"
        )

    def engine_addresses(self, members: tuple[str, ...]) -> tuple[tuple[str, ...], str | None]:
        """Return the addresses at which this node reaches `members`, and that of its own member among them.

        The own member is reached inside the host, because its entry may be the address of a router.
        """
        local = LOOPBACK if self.listens_on in EVERYWHERE else self.listens_on
        addresses = tuple(local if member == self.own else member for member in members)
        return addresses, local if self.own in members else None


def resolve_placement(config: ManagerConfig, home: Home, entropy: Entropy) -> Placement:
    """Return the placement; `ConfigError` names the line that contradicts this host. May block for some seconds.

    A node without a cluster is the only member of its own one, on loopback and with its own key.
    """
    cluster = config.cluster
    if not cluster.present or cluster.disabled:
        key = _load_or_create_standalone_key(home, entropy)
        return Placement(key=key, cluster=cluster, members=(LOOPBACK,), own=LOOPBACK, address=LOOPBACK)
    placement = resolve_placement_locally(cluster, home)
    if placement.is_own_forwarded:
        _require_unique_address(placement, home, entropy)
    return _place_by_asking(placement, entropy) if placement.unanswered else placement


def resolve_placement_locally(cluster: ClusterConfig, home: Home) -> Placement:
    """Return the placement of a node in a cluster as far as this host knows it, without asking any other."""
    named = [entry for entry in cluster.nodes if entry != OWN_NODE]
    view = load_host_view([*named, cluster.bind_addr, *filter(None, [cluster.advertised_addr])])
    listens_on = _resolve_listen_address(cluster, home, view)
    stated = cluster.advertised_addr or (None if listens_on in EVERYWHERE else listens_on)
    targets = [address for entry in named for address in view.resolved[entry]]
    address = stated or outward_address(sorted(targets, key=lambda target: ":" in target))  # IPv4 first
    members = tuple(dict.fromkeys(address if entry == OWN_NODE else entry for entry in cluster.nodes))
    own = address if OWN_NODE in cluster.nodes else _find_own_entry(cluster, home, listens_on, view)
    bundle = _read_identity_bundle(home, cluster) if cluster.identity else None
    is_restricted = bundle is not None and bundle.is_issued
    if is_restricted and own is not None:
        message, expected = f"{own} is listed in <nodes>", "members have the key or a master's identity"
        raise ConfigError([_make_identity_diagnostic(home, cluster, message, expected)])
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
        is_own_forwarded=own in view.resolved and not view.is_local(str(own)),
        unanswered=members if is_in_doubt else (),
        is_final=own is not None or is_restricted or (not is_in_doubt and all(map(is_address, members))),
    )


def _resolve_listen_address(cluster: ClusterConfig, home: Home, view: HostView) -> str:
    """A worker may have the `<bind_addr>` of its master, because 4.x reads the option on the master only."""
    bind = cluster.bind_addr
    if bind not in EVERYWHERE and view.is_local(bind):
        return bind
    if bind in EVERYWHERE or cluster.node_type == "worker":
        return EVERYWHERE[0]
    message = f"<bind_addr> {bind} is no address of this host"
    raise _make_config_error(
        home, cluster, "bind_addr", message, "write one of its addresses, or 0.0.0.0 for all"
    )


def _find_own_entry(cluster: ClusterConfig, home: Home, listens_on: str, view: HostView) -> str | None:
    entries, advertised = local_entries(cluster.nodes, listens_on, view), cluster.advertised_addr
    if advertised is not None:
        named = [entry for entry in cluster.nodes if view.are_same(entry, advertised)]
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
    distant = [entry for entry in cluster.nodes if view.resolved[entry] and not view.is_local(entry)]
    if entries and distant and listens_on not in EVERYWHERE and view.is_loopback(listens_on):
        message = f"<bind_addr> {listens_on} is on loopback, where {distant[0]} cannot reach it"
        raise _make_config_error(home, cluster, "bind_addr", message, "write 0.0.0.0 for all addresses")
    return entries[0] if entries else None


def _make_config_error(
    home: Home, cluster: ClusterConfig, option: str, found: str, expected: str
) -> ConfigError:
    fault = Diagnostic(path=str(home.conf), line=cluster.line_of(option), found=found, expected=expected)
    return ConfigError([fault])


def _require_unique_address(placement: Placement, home: Home, entropy: Entropy) -> None:
    """A node that has the `<advertised_addr>` of another one would start a second engine under the same entry."""
    cluster = placement.cluster
    with temporary_identity(placement, entropy) as files:
        other = Prober(files).probe_engine(placement.address, cluster.port).node
    if other not in ("", cluster.node_name):
        message = f"<advertised_addr> is {placement.address}, but the node {other} answers there"
        raise _make_config_error(
            home, cluster, "advertised_addr", message, "write this host's address, or remove it"
        )


def _place_by_asking(placement: Placement, entropy: Entropy) -> Placement:
    """Listen on the engine's port under a random name, and ask every entry for its name."""
    cluster, token = placement.cluster, entropy.bytes(16).hex()
    with temporary_identity(placement, entropy) as files:
        prober = Prober(files)
    with prober.answering_probes(stand_in_address(placement), cluster.port, token) as is_standing_in:
        probes = run_in_parallel(lambda entry: prober.probe_engine(entry, cluster.port), placement.members)
    own_name = token if is_standing_in else cluster.node_name  # then this node's engine runs already
    if own := next((entry for entry, probe in probes.items() if probe.node == own_name), None):
        return replace(placement, own=own, address=own, follows_route=False, unanswered=(), is_final=True)
    unanswered = [
        entry for entry, probe in probes.items() if not probe.node and probe.reach is not Reach.OTHER_KEY
    ]
    return replace(placement, unanswered=tuple(unanswered), is_final=not unanswered)


def stand_in_address(placement: Placement) -> str:
    """Return the address on which a stand-in for this node's engine listens."""
    return wildcard_address(ipv6=True) if placement.listens_on in EVERYWHERE else placement.listens_on


@contextmanager
def temporary_identity(placement: Placement, entropy: Entropy) -> Iterator[IdentityFiles]:
    """Yield the files of this node's identity. They lie outside of the home, where a node may run."""
    cluster, bundle = placement.cluster, placement.bundle
    if bundle is not None:
        identity = bundle.authority_pem, bundle.issued_pem, bundle.leaf
    else:
        both = derive_authorities(placement.key, cluster.name)
        leaf = issue_leaf(both.nodes, cluster.node_name, cluster.node_type, (), entropy)
        identity = both.nodes.pem(), both.issued.pem(), leaf
    with tempfile.TemporaryDirectory(prefix="garrison-probe.") as folder:
        yield write_identity(Path(folder), *identity)


def _read_identity_bundle(home: Home, cluster: ClusterConfig) -> IdentityBundle:
    """Return the identity that the configuration names; `ConfigError` when it belongs to another node."""
    path = home.root / str(cluster.identity)
    try:
        with path.open("rb") as file:
            bundle = decode_bundle(file.read(MAX_BYTES + 1))
    except OSError as error:
        expected = "garrison cluster issue makes one"
        raise ConfigError(
            [_make_identity_diagnostic(home, cluster, error.strerror or str(error), expected)]
        ) from error
    except PeerError as error:
        raise ConfigError(
            [_make_identity_diagnostic(home, cluster, error.reason, "garrison cluster issue makes one")]
        ) from error
    wanted = {"cluster": cluster.name, "node": cluster.node_name, "role": cluster.node_type}
    faults = [
        _make_identity_diagnostic(
            home, cluster, f"it is for the {what} '{actual}'", f"the {what} '{wanted[what]}' of {home.conf}"
        )
        for what in wanted
        if (actual := getattr(bundle, what)) != wanted[what]
    ]
    if faults:
        raise ConfigError(faults)
    return bundle


def _make_identity_diagnostic(home: Home, cluster: ClusterConfig, found: str, expected: str) -> Diagnostic:
    return Diagnostic(path=str(home.root / str(cluster.identity)), line=0, found=found, expected=expected)


def _load_or_create_standalone_key(home: Home, entropy: Entropy) -> str:
    path = home.engine / "lone.key"
    if not path.is_file():
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.touch(0o600)
        path.write_text(entropy.bytes(16).hex())
    return path.read_text().strip()
