"""Versions of the pushed configuration in the engine. The newest version is in use. Pure.

    bucket `pushed`, key: the version's number, six digits
    {"text": "<alerts>...", "nodes": {"w1": "..."}, "who": "root@m1", "at": 1764093197.2, "message": "", "back_to": null}

Each version is complete: it has the text for all nodes and the texts for single nodes. A node therefore reads the
newest version only. The master stores a version in one step: it creates the next number, unless that exists.
"""

from __future__ import annotations

import difflib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Annotated

from msgspec import Meta

from garrison.config.pushed import MAX_BYTES, PushedLayer, format_origin
from garrison.coordination.records import Author, StoredName, decode_record, encode_record
from garrison.core.errors import PeerError
from garrison.core.rpc import text_limit

BUCKET = "pushed"
MAX_KEPT = 200
"""Stored versions."""

MAX_KEPT_BYTES = 4 << 20
"""Size of all stored versions."""

MAX_MESSAGE = 500
"""Characters of a message."""

MAX_NODES = 100
"""Nodes with a text of their own."""

MAX_TOGETHER = 4 * MAX_BYTES
"""Size of all texts of one version."""


PushedText = Annotated[str, text_limit(MAX_BYTES)]
VersionNumber = Annotated[int, Meta(ge=0, lt=10**9)]
_Reason = Annotated[str, Meta(max_length=1000)]


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfigVersion:
    """One version. `at` is seconds since 1970; `who` is an account and its node.

    `nodes` has the texts for single nodes, which override `text`. `back_to` is the restored version: 0 for the state
    before the first one, None for a new text.
    """

    number: int
    text: str
    who: Author
    at: float
    message: Annotated[str, Meta(max_length=MAX_MESSAGE)] = ""
    nodes: Annotated[Mapping[StoredName, str], Meta(max_length=MAX_NODES)] = field(default_factory=dict)
    back_to: Annotated[int, Meta(ge=0, lt=10**9)] | None = None


NOTHING = ConfigVersion(number=0, text="", who="", at=0.0)
"""The state before the first version; `rollback 0` restores it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfigCheckResult:
    """A node's check of a text: the faults, and the sections that need a restart."""

    faults: Annotated[tuple[_Reason, ...], Meta(max_length=50)]
    needs_restart: Annotated[tuple[Annotated[str, text_limit(60)], ...], Meta(max_length=20)] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class UsedVersion:
    """The version that a node uses, and why it does not use the newest; `refused` is empty when it does."""

    number: VersionNumber
    refused: _Reason = ""


def has_same_texts(one: ConfigVersion, other: ConfigVersion) -> bool:
    """Return True when both versions have the same texts."""
    return one.text == other.text and dict(one.nodes) == dict(other.nodes)


def with_text(base: ConfigVersion, text: str, nodes: Sequence[str]) -> ConfigVersion:
    """Return `base` with this text for all nodes, or for the named nodes alone. An empty text removes the former
    one."""
    if not nodes:
        return ConfigVersion(number=0, text=text, nodes=base.nodes, who="", at=0.0)
    kept = {node: had for node, had in base.nodes.items() if node not in nodes}
    added = dict.fromkeys(nodes, text) if text else {}
    return ConfigVersion(
        number=0, text=base.text, nodes=dict(sorted({**kept, **added}.items())), who="", at=0.0
    )


def layers_for(version: ConfigVersion, node: str) -> tuple[PushedLayer, ...]:
    """Return the texts that the node reads after its own file, in this order."""
    both = ((version.text, ""), (version.nodes.get(node, ""), node))
    return tuple(
        PushedLayer(text, format_origin(version.number, name)) for text, name in both if text.strip()
    )


def rollback_target(versions: Sequence[ConfigVersion]) -> int:
    """Return the version that `rollback` without a number restores. `versions` has the newest first.

    After a rollback this is the restored version itself, so that a repeated call changes nothing.
    """
    if versions and versions[0].back_to is not None:
        return versions[0].back_to
    return versions[1].number if len(versions) > 1 else 0


def versions_to_prune(versions: Sequence[ConfigVersion]) -> list[ConfigVersion]:
    """Return the versions beyond MAX_KEPT or MAX_KEPT_BYTES, but never the newest two. `versions` has the newest
    first."""
    total, prunable = 0, []
    for place, version in enumerate(versions):
        total += len(encode_version(version))
        if place >= 2 and (place >= MAX_KEPT or total > MAX_KEPT_BYTES):
            prunable.append(version)
    return prunable


def encode_version(version: ConfigVersion) -> bytes:
    """Return the text of the entry; its key is the number."""
    return encode_record(version, key="number")


def decode_version(key: str, text: bytes) -> ConfigVersion:
    """Return the version; `PeerError` for anything else. Unknown members are ignored."""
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
    """Return a unified difference of two versions, node by node; empty when they are equal."""
    names = ["", *sorted({*old.nodes, *new.nodes})]
    return "\n".join(line for name in names for line in _diff_node_text(old, new, name))


def _diff_node_text(old: ConfigVersion, new: ConfigVersion, node: str) -> list[str]:
    texts = [version.nodes.get(node, "") if node else version.text for version in (old, new)]
    names = [(f"version {version.number}" if version.number else "nothing") for version in (old, new)]
    titles = [f"{name} for {node}" if node else name for name in names]
    lines, after = texts[0].splitlines(), texts[1].splitlines()
    return list(difflib.unified_diff(lines, after, titles[0], titles[1], lineterm=""))
