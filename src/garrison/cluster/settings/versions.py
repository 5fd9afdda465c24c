"""Versions of the pushed configuration in the engine. The newest version is in use. Pure.

    bucket `pushed`, key: the version's number, six digits
    {"text": "<alerts>...", "nodes": {"w1": "..."}, "who": "root@m1", "at": 1764093197.2, "message": "", "back_to": null}

Each version is complete: it has the text for all nodes and the texts for single nodes. A node therefore reads the
newest version only. The master stores a version atomically by creating the key with the next number, which fails if
that key exists.
"""

from __future__ import annotations

import difflib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Annotated

from msgspec import Meta

from garrison.config.pushed import MAX_BYTES, PushedLayer, format_pushed_config_label
from garrison.coordination.records import Author, StoredName, decode_record, encode_record
from garrison.core.errors import PeerError
from garrison.core.rpc import max_length_constraint

BUCKET = "pushed"
MAX_STORED_VERSIONS = 200
"""Maximum number of pushed configuration versions to retain."""

MAX_STORED_BYTES = 4 << 20
"""Maximum total size of the retained configuration versions."""

MAX_MESSAGE_CHARS = 500
"""Maximum length of the message that describes a configuration push."""

MAX_NODES = 100
"""Maximum number of nodes with node-specific pushed configuration."""

MAX_VERSION_BYTES = 4 * MAX_BYTES
"""Maximum size of one encoded configuration version, including all node-specific texts."""


PushedText = Annotated[str, max_length_constraint(MAX_BYTES)]
VersionNumber = Annotated[int, Meta(ge=0, lt=10**9)]
_Reason = Annotated[str, Meta(max_length=1000)]


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfigVersion:
    """One version of the pushed configuration. `at` is its Unix time; `who` is its author, as `account@node`.

    `text` applies to all nodes, and `nodes` holds node-specific overrides. If a rollback created this version,
    `back_to` is the number of the restored version (0 means no pushed configuration). Otherwise `back_to` is None.
    """

    number: int
    text: str
    who: Author
    at: float
    message: Annotated[str, Meta(max_length=MAX_MESSAGE_CHARS)] = ""
    nodes: Annotated[Mapping[StoredName, str], Meta(max_length=MAX_NODES)] = field(default_factory=dict)
    back_to: Annotated[int, Meta(ge=0, lt=10**9)] | None = None
    is_recovery: bool = False
    """True if `garrison cluster recover` made this version. It replaces the nodes' copies of lost versions."""


EMPTY_VERSION = ConfigVersion(number=0, text="", who="", at=0.0)
"""The empty configuration version that precedes the first push; `rollback 0` restores it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfigCheckResult:
    """The result of validating a pushed configuration on one node: the errors, and the sections that need a restart."""

    faults: Annotated[tuple[_Reason, ...], Meta(max_length=50)]
    needs_restart: Annotated[tuple[Annotated[str, max_length_constraint(60)], ...], Meta(max_length=20)] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class UsedVersion:
    """The number of the pushed configuration version that a node uses.

    If the node rejected the newest version, `refused` holds the reason.
    """

    number: VersionNumber
    refused: _Reason = ""


def have_same_config_content(first: ConfigVersion, second: ConfigVersion) -> bool:
    """Return True if two configuration versions have the same cluster-wide text and the same node-specific texts."""
    return first.text == second.text and dict(first.nodes) == dict(second.nodes)


def replace_config_text(base: ConfigVersion, text: str, nodes: Sequence[str]) -> ConfigVersion:
    """Return a copy of the configuration version `base` with new text for all nodes, or only for `nodes`.

    Empty text removes the existing text.
    """
    if not nodes:
        return ConfigVersion(number=0, text=text, nodes=base.nodes, who="", at=0.0)
    other_nodes = {node: node_text for node, node_text in base.nodes.items() if node not in nodes}
    added = dict.fromkeys(nodes, text) if text else {}
    return ConfigVersion(
        number=0, text=base.text, nodes=dict(sorted({**other_nodes, **added}.items())), who="", at=0.0
    )


def list_node_config_layers(version: ConfigVersion, node: str) -> tuple[PushedLayer, ...]:
    """Return the pushed configuration texts that a node applies on top of its own file: the cluster-wide text, then its
    node-specific text.
    """
    both = ((version.text, ""), (version.nodes.get(node, ""), node))
    return tuple(
        PushedLayer(text, format_pushed_config_label(version.number, name))
        for text, name in both
        if text.strip()
    )


def find_rollback_target(versions: Sequence[ConfigVersion]) -> int:
    """Return the number of the configuration version that `rollback` restores by default.

    `versions` must be sorted newest first.

    The target is normally the second newest version. If a rollback created the newest version, the target is the same
    as for that rollback, so repeating the command changes nothing.
    """
    if versions and versions[0].back_to is not None:
        return versions[0].back_to
    return versions[1].number if len(versions) > 1 else 0


def find_versions_to_prune(versions: Sequence[ConfigVersion]) -> list[ConfigVersion]:
    """Return the configuration versions beyond MAX_STORED_VERSIONS or MAX_STORED_BYTES, but never the newest two.

    `versions` must be sorted newest first.
    """
    total, prunable = 0, []
    for index, version in enumerate(versions):
        total += len(encode_version(version))
        if index >= 2 and (index >= MAX_STORED_VERSIONS or total > MAX_STORED_BYTES):
            prunable.append(version)
    return prunable


def encode_version(version: ConfigVersion) -> bytes:
    """Encode a configuration version as JSON, without its number, which is the bucket key."""
    return encode_record(version, key_field="number")


def decode_version(key: str, text: bytes) -> ConfigVersion:
    """Decode a stored configuration version, ignoring unknown fields. Raises `PeerError` if it is invalid."""
    if not key.isascii() or not key.isdigit() or len(key) > 9 or int(key) == 0:
        raise PeerError("a version without its number")
    version = decode_record(text, ConfigVersion, number=int(key))
    if any(
        len(config_text.encode("utf-8", "surrogatepass")) > MAX_BYTES
        for config_text in (version.text, *version.nodes.values())
    ):
        raise PeerError("a version with a text that is too long")
    return version


def diff_versions(old: ConfigVersion, new: ConfigVersion) -> str:
    """Return a unified diff of two configuration versions, node by node; empty if they are equal."""
    names = ["", *sorted({*old.nodes, *new.nodes})]
    return "\n".join(line for name in names for line in _diff_config_text_of_node(old, new, name))


def _diff_config_text_of_node(old: ConfigVersion, new: ConfigVersion, node: str) -> list[str]:
    texts = [version.nodes.get(node, "") if node else version.text for version in (old, new)]
    names = [(f"version {version.number}" if version.number else "nothing") for version in (old, new)]
    titles = [f"{name} for {node}" if node else name for name in names]
    lines, after = texts[0].splitlines(), texts[1].splitlines()
    return list(difflib.unified_diff(lines, after, titles[0], titles[1], lineterm=""))
