"""The credentials of a node, and the change of the cluster's key while the node runs.

    queue/engine/also-trusted.key    the other key during a change, as "new KEY" or "old KEY"

A change has three steps, and every node finishes one before the next begins. `trust`: nodes accept both keys and show
the old one. `use`: they show the new key and write it to `etc/ossec.conf`. `forget`: they accept only the new key, and
close connections that use the old one.

Each node therefore accepts the key of every other node at any moment. A node that restarts during the change continues
where it was. Between `use` and `forget`, a node also shows the new authority signed by the old one, so that nodes with
an older issued identity accept it.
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
    issue_leaf,
    write_identity,
)
from garrison.core.entropy import Entropy
from garrison.core.errors import Refused, StoreError
from garrison.core.files import write_atomic

log = logging.getLogger(__name__)

_KEY = re.compile(r"[A-Za-z0-9_]{32}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Credentials:
    """The credentials of a node. `authorities` is set when it has the cluster's key, so that it can issue
    identities."""

    files: IdentityFiles
    authorities: Authorities | None
    is_issued: bool
    """True for a worker's identity: the node reaches the engine through a gateway only."""
    authority_digests: frozenset[str]
    """Identify the cluster's key and name without revealing the key."""


def is_valid_cluster_key(text: str) -> bool:
    """Return True for a text that can be a cluster's key (docs/protocol/manager-tools.md 1.1)."""
    return _KEY.fullmatch(text) is not None


class EngineCredentials(Protocol):
    """This node's engine member, as far as a change of the key uses it."""

    def reload(self) -> None:
        """Read the credentials again, and keep all connections."""
        ...

    def renew(self) -> None:
        """Restart soon, so that every connection is checked again."""
        ...

    def is_renewed(self) -> bool:
        """Return False until the restart is done."""
        ...


class ClusterKeys:
    """The key or the issued identity of one node. `member` returns this node's engine member, if it has one."""

    def __init__(
        self,
        home: Home,
        placement: Placement,
        entropy: Entropy,
        member: Callable[[], EngineCredentials | None],
    ) -> None:
        self._home = home
        self._placement = placement
        self._entropy = entropy
        self._member = member
        self._key = placement.key
        self._other_key: str | None = None
        self._other_is_new = False
        if placement.bundle is None:
            self._load_other_key()
        self.credentials = self._make_credentials()

    def pending(self) -> str | None:
        """Return the new key during a change; None when no change is under way."""
        if self._other_key is None:
            return None
        return self._other_key if self._other_is_new else self._key

    def key(self) -> str:
        """Return the key that this node shows; empty for a node with an issued identity."""
        return self._key

    def trust(self, key: str) -> None:
        """Accept nodes with `key` too. A repeated call changes nothing."""
        self._require_key(key)
        if key in (self._key, self._other_key):
            return
        if self._other_key is not None:
            raise Refused(
                "This node is in the middle of another change of the key: finish that one first", 1000
            )
        self._set_keys(self._key, key, is_new=True)

    def use(self, key: str) -> None:
        """Show `key`, which this node accepts already, and still accept the former one."""
        self._require_key(key)
        if key == self._key:
            return
        if key != self._other_key:
            raise Refused("This node does not accept that key yet", 1000)
        # Both keys are written, because the configuration may have either one after a crash.
        self._write_other_key(f"old {self._key}\nnew {key}\n")
        self._write_conf(self._key, key)
        self._set_keys(key, self._key, is_new=False)
        log.info("This node uses the cluster's new key")

    def forget(self) -> None:
        """Accept only the key that this node shows, and soon close connections that use the former one."""
        if self._other_key is None:
            return
        is_former = not self._other_is_new
        self._set_keys(self._key, None)
        if is_former and (member := self._member()) is not None:
            member.renew()

    def is_settled(self) -> bool:
        """Return True when no connection uses a forgotten key."""
        member = self._member()
        return member is None or member.is_renewed()

    def _require_key(self, key: str) -> None:
        if self._placement.bundle is not None:
            raise Refused("This node has an issued identity and no key: issue it a new identity", 1000)
        if not is_valid_cluster_key(key):
            raise Refused("A key is 32 letters, digits and _", 1000)

    def _set_keys(self, key: str, other_key: str | None, *, is_new: bool = False) -> None:
        if other_key is None:
            self._other_key_path.unlink(missing_ok=True)
        else:
            self._write_other_key(f"{'new' if is_new else 'old'} {other_key}\n")
        self._key, self._other_key, self._other_is_new = key, other_key, is_new
        self.credentials = self._make_credentials()
        if (member := self._member()) is not None:
            member.reload()

    @property
    def _other_key_path(self) -> Path:
        return self._home.engine / "also-trusted.key"

    def _write_other_key(self, text: str) -> None:
        write_atomic(self._other_key_path, text.encode(), 0o600)

    def _load_other_key(self) -> None:
        path = self._other_key_path
        if not path.is_file():
            return
        try:
            lines = path.read_text("ascii").splitlines()
        except (OSError, UnicodeDecodeError) as error:
            raise StoreError(str(path), "the other key cannot be read") from error
        for age, _, key in (line.strip().partition(" ") for line in lines):
            if age not in ("new", "old") or not is_valid_cluster_key(key):
                raise StoreError(
                    str(path), "it does not hold a key: move it away if no change of the key is under way"
                )
            if key != self._key:
                self._other_key, self._other_is_new = key, age == "new"

    def _make_credentials(self) -> Credentials:
        placement, folder = self._placement, self._home.engine / "tls"
        if (bundle := placement.bundle) is not None:
            files = write_identity(folder, bundle.authority_pem, bundle.issued_pem, bundle.leaf)
            return Credentials(
                files=files,
                authorities=None,
                is_issued=bundle.is_issued,
                authority_digests=certificate_digests(bundle.authority_pem),
            )
        cluster = placement.cluster
        both = derive_authorities(self._key, cluster.name)
        nodes, issued = both.nodes.pem(), both.issued.pem()
        leaf = issue_leaf(
            both.nodes, cluster.node_name, cluster.node_type, [placement.address], self._entropy
        )
        if self._other_key is not None:
            other = derive_authorities(self._other_key, cluster.name)
            nodes, issued = nodes + other.nodes.pem(), issued + other.issued.pem()
            if not self._other_is_new:
                shown = leaf.certificate_pem + cross_sign_authority(both.nodes, other.nodes)
                leaf = replace(leaf, certificate_pem=shown)
        files = write_identity(folder, nodes, issued, leaf)
        return Credentials(
            files=files, authorities=both, is_issued=False, authority_digests=certificate_digests(nodes)
        )

    def _write_conf(self, old: str, new: str) -> None:
        """Replace the key in `etc/ossec.conf` and nothing else."""
        path = self._home.conf
        try:
            text = path.read_text("utf-8")
        except OSError as error:
            raise StoreError(str(path), error.strerror or str(error)) from error
        changed, count = re.subn(rf"(<key>){re.escape(old)}(</key>)", rf"\g<1>{new}\g<2>", text)
        if count == 0:
            raise Refused(
                f"{path} does not hold the present key: it was edited since this node was started", 1000
            )
        write_atomic(path, changed.encode(), path.stat().st_mode & 0o777)
