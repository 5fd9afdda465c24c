"""The versions of shared files: former contents with their author and time. Pure.

    bucket `versions`, key: the file's path
    [{"digest": "9f86d0...", "size": 812, "at": 1764093197.2, "who": "api:ops", "node": "m1"}, ...]     the oldest first

The manifest's entry has the same members for the present content. It becomes a version when another entry replaces
it. `who` is empty for a file that was edited on the disk of `node`. The file store keeps each content while a version
or the manifest refers to it.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from garrison.coordination.records import StoredName
from garrison.core.errors import PeerError
from garrison.core.rpc import Document, convert, decode
from garrison.filesync.manifest import SharedItem

BUCKET = "versions"
MAX_KEPT = 20
"""Former contents of one file."""
MAX_KEPT_BYTES = 64 * 1024 * 1024
"""Size of all former contents of one file; the last one is kept whatever its size."""
MAX_GONE = 200
"""Deleted files that can still be restored."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeStamp:
    """The author of a version, the node, and the time in seconds since 1970."""

    at: float = 0.0
    who: StoredName = ""
    node: StoredName = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileVersion:
    """One content of a file."""

    item: SharedItem
    stamp: ChangeStamp


def encode_version(version: FileVersion) -> bytes:
    """The manifest's entry: the members that `manifest.decode_item` reads, and the stamp."""
    return json.dumps(_version_to_dict(version), separators=(",", ":")).encode()


def decode_version(value: bytes) -> FileVersion:
    """The version of a manifest's entry; `PeerError` for anything else. The stamp is empty when the entry has none."""
    return _version_from_dict(decode(value, Document))


def encode_versions(versions: Iterable[FileVersion]) -> bytes:
    """The entry in the bucket `versions`."""
    return json.dumps([_version_to_dict(version) for version in versions], separators=(",", ":")).encode()


def decode_versions(value: bytes) -> tuple[FileVersion, ...]:
    """The versions of an entry, the oldest first; `PeerError` for anything else."""
    documents = decode(value, list[Document])
    if len(documents) > 10 * MAX_KEPT:
        raise PeerError("versions are not a short list")
    return tuple(map(_version_from_dict, documents))


def _version_to_dict(version: FileVersion) -> dict[str, Any]:
    return {**asdict(version.item), **asdict(version.stamp)}


def _version_from_dict(values: Document) -> FileVersion:
    return FileVersion(item=convert(values, SharedItem), stamp=convert(values, ChangeStamp))


def append_version(kept: Sequence[FileVersion], former: FileVersion) -> tuple[FileVersion, ...]:
    """The versions including `former`, without the oldest ones beyond the limits."""
    newest_first: list[FileVersion] = []
    size = 0
    for version in reversed([*kept, former]):
        size += version.item.size
        if len(newest_first) == MAX_KEPT or (newest_first and size > MAX_KEPT_BYTES):
            break
        newest_first.append(version)
    return tuple(reversed(newest_first))


def paths_to_prune(versions: Mapping[str, Sequence[FileVersion]], present: Iterable[str]) -> list[str]:
    """The deleted files whose versions are deleted: the oldest ones beyond MAX_GONE."""
    gone = sorted(
        set(versions) - set(present), key=lambda path: _last_change_time(versions[path]), reverse=True
    )
    return gone[MAX_GONE:]


def _last_change_time(versions: Sequence[FileVersion]) -> float:
    return versions[-1].stamp.at if versions else 0.0
