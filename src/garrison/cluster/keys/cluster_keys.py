"""A node's TLS credentials, and rotation of the cluster key while the node runs.

    queue/engine/also-trusted.key    the inactive key during a rotation, as "new KEY" or "old KEY"

A rotation has three steps, and every node finishes one before the next begins. `trust_key`: nodes accept both keys and
present the old one. `switch_to_key`: they present the new key and write it to `etc/ossec.conf`. `forget_inactive_key`:
they accept only the new key, and close connections that use the old one.

Each node therefore accepts the key of every other node at any moment. A node that restarts during the change continues
where it was. Between `switch_to_key` and `forget_inactive_key`, a node also presents the new CA certificate,
cross-signed by the old CA. Nodes whose certificate was issued under the old key can then still verify that node.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from garrison.cluster.network.placement import Placement
from garrison.config.home import Home
from garrison.coordination.identity.certificates import (
    Authorities,
    IdentityFiles,
    certificate_digests,
    cross_sign_authority,
    derive_authorities,
    issue_node_certificate,
    write_identity_files,
)
from garrison.core.entropy import Entropy
from garrison.core.errors import Refused, StoreError
from garrison.core.files import write_atomic

log = logging.getLogger(__name__)

_KEY = re.compile(r"[A-Za-z0-9_]{32}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Credentials:
    """A node's TLS credentials.

    `authorities` holds the certificate authorities derived from the cluster key. It is None on a node without that key,
    which cannot issue node certificates.
    """

    files: IdentityFiles
    authorities: Authorities | None
    is_issued: bool
    """True if the node has an issued worker identity, and so reaches the cluster engine only through a gateway."""
    authority_digests: frozenset[str]
    """Digests of the CA certificates, which identify the cluster's key and name without revealing the key."""


def is_valid_cluster_key(text: str) -> bool:
    """Return True if the text is a valid cluster key: 32 letters, digits or underscores (docs/protocol/manager-tools.md
    1.1).
    """
    return _KEY.fullmatch(text) is not None


class EngineCredentials(Protocol):
    """The methods of this node's cluster engine server (NATS) that a key rotation uses."""

    def reload(self) -> None:
        """Make the cluster engine reload its TLS credentials without closing connections."""
        ...

    def schedule_restart(self) -> None:
        """Schedule a restart of the local cluster engine server, so that every connection must authenticate again."""
        ...

    def is_restart_complete(self) -> bool:
        """Return True unless a requested restart of the cluster engine server is still pending."""
        ...


class ClusterKeys:
    """Holds a node's cluster key, or the certificate that was issued to it instead of the key.

    Also performs this node's steps of a key rotation.

    `get_engine_server` returns this node's NATS server, or None if the node runs none.
    """

    def __init__(
        self,
        home: Home,
        placement: Placement,
        entropy: Entropy,
        get_engine_server: Callable[[], EngineCredentials | None],
    ) -> None:
        self._home = home
        self._placement = placement
        self._entropy = entropy
        self._member = get_engine_server
        self._key = placement.key
        self._other_key: str | None = None
        self._other_is_new = False
        if placement.bundle is None:
            self._load_inactive_key_file()
        self.credentials = self._generate_tls_credentials()

    def pending_key(self) -> str | None:
        """Return the new cluster key during a rotation, or None if no rotation is in progress."""
        if self._other_key is None:
            return None
        return self._other_key if self._other_is_new else self._key

    def active_key(self) -> str:
        """Return the cluster key that this node authenticates with.

        The result is empty if the node uses an issued certificate instead of the key.
        """
        return self._key

    def get_authority_secret(self) -> bytes:
        """Return the secret of the ports' authority. A node without the cluster key has an authority of its own."""
        bundle = self._placement.bundle
        return bundle.leaf.key_pem if bundle else f"{self._key} {self._placement.cluster.name}".encode()

    def trust_key(self, key: str) -> None:
        """Also accept nodes that authenticate with `key` (step 1 of a key rotation). The call is idempotent."""
        self._validate_rotation_key(key)
        if key in (self._key, self._other_key):
            return
        if self._other_key is not None:
            raise Refused(
                "This node is in the middle of another change of the key: finish that one first", 1000
            )
        self._apply_active_and_inactive_keys(self._key, key, is_inactive_key_new=True)

    def switch_to_key(self, key: str) -> None:
        """Start authenticating with the already trusted `key`, and still accept the former key (step 2 of a key
        rotation).
        """
        self._validate_rotation_key(key)
        if key == self._key:
            return
        if key != self._other_key:
            raise Refused("This node does not accept that key yet", 1000)
        # Both keys are written, because the configuration may have either one after a crash.
        self._write_inactive_key_file(f"old {self._key}\nnew {key}\n")
        self._replace_key_in_config(self._key, key)
        self._apply_active_and_inactive_keys(key, self._key, is_inactive_key_new=False)
        log.info("This node uses the cluster's new key")

    def forget_inactive_key(self) -> None:
        """Accept only the active cluster key from now on (step 3 of a key rotation).

        Connections that still use the former key are closed by a scheduled restart of the local cluster engine server.
        """
        if self._other_key is None:
            return
        is_former = not self._other_is_new
        self._apply_active_and_inactive_keys(self._key, None)
        if is_former and (member := self._member()) is not None:
            member.schedule_restart()

    def are_old_connections_closed(self) -> bool:
        """Return True if no connection still uses a cluster key that this node has stopped accepting."""
        member = self._member()
        return member is None or member.is_restart_complete()

    def _validate_rotation_key(self, key: str) -> None:
        if self._placement.bundle is not None:
            raise Refused("This node has an issued identity and no key: issue it a new identity", 1000)
        if not is_valid_cluster_key(key):
            raise Refused("A key is 32 letters, digits and _", 1000)

    def _apply_active_and_inactive_keys(
        self, active_key: str, inactive_key: str | None, *, is_inactive_key_new: bool = False
    ) -> None:
        if inactive_key is None:
            self._inactive_key_path.unlink(missing_ok=True)
        else:
            self._write_inactive_key_file(f"{'new' if is_inactive_key_new else 'old'} {inactive_key}\n")
        self._key, self._other_key, self._other_is_new = active_key, inactive_key, is_inactive_key_new
        self.credentials = self._generate_tls_credentials()
        if (member := self._member()) is not None:
            member.reload()

    @property
    def _inactive_key_path(self) -> Path:
        return self._home.engine / "also-trusted.key"

    def _write_inactive_key_file(self, text: str) -> None:
        write_atomic(self._inactive_key_path, text.encode(), 0o600)

    def _load_inactive_key_file(self) -> None:
        path = self._inactive_key_path
        if not path.is_file():
            return
        try:
            lines = path.read_text("ascii").splitlines() or [""]
        except (OSError, UnicodeDecodeError) as error:
            raise StoreError(str(path), "the other key cannot be read") from error
        for age, _, key in (line.strip().partition(" ") for line in lines):
            if age not in ("new", "old") or not is_valid_cluster_key(key):
                raise StoreError(
                    str(path), "it does not hold a key: move it away if no change of the key is under way"
                )
            if key != self._key:
                self._other_key, self._other_is_new = key, age == "new"

    def _generate_tls_credentials(self) -> Credentials:
        placement, folder = self._placement, self._home.engine / "tls"
        if (bundle := placement.bundle) is not None:
            files = write_identity_files(folder, bundle.authority_pem, bundle.issued_pem, bundle.leaf)
            return Credentials(
                files=files,
                authorities=None,
                is_issued=bundle.is_issued,
                authority_digests=certificate_digests(bundle.authority_pem),
            )
        cluster = placement.cluster
        both = derive_authorities(self._key, cluster.name)
        nodes, issued = both.nodes.certificate_pem(), both.issued.certificate_pem()
        leaf = issue_node_certificate(
            both.nodes, cluster.node_name, cluster.node_type, [placement.address], self._entropy
        )
        if self._other_key is not None:
            other = derive_authorities(self._other_key, cluster.name)
            nodes, issued = nodes + other.nodes.certificate_pem(), issued + other.issued.certificate_pem()
            if not self._other_is_new:
                shown = leaf.certificate_pem + cross_sign_authority(both.nodes, other.nodes)
                leaf = replace(leaf, certificate_pem=shown)
        files = write_identity_files(folder, nodes, issued, leaf)
        return Credentials(
            files=files, authorities=both, is_issued=False, authority_digests=certificate_digests(nodes)
        )

    def _replace_key_in_config(self, old_key: str, new_key: str) -> None:
        """Replace the cluster key in `etc/ossec.conf`, and leave the rest of the file unchanged.

        Raises `Refused` if the file does not contain `old_key`.
        """
        path = self._home.conf
        try:
            text = path.read_text("utf-8")
        except OSError as error:
            raise StoreError(str(path), error.strerror or str(error)) from error
        changed, count = re.subn(rf"(<key>){re.escape(old_key)}(</key>)", rf"\g<1>{new_key}\g<2>", text)
        if count == 0:
            raise Refused(
                f"{path} does not hold the present key: it was edited since this node was started", 1000
            )
        write_atomic(path, changed.encode(), path.stat().st_mode & 0o777)
