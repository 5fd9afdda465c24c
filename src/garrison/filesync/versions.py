"""The versions of shared files: former contents with their author and time. Pure.

    bucket `versions`, key: the file's path
    [{"digest": "9f86d0...", "size": 812, "at": 1764093197.2, "who": "api:ops", "node": "m1"}, ...]     the oldest first

The manifest's entry has the same fields for the current content. It becomes a version when another entry replaces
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
from garrison.core.rpc import Document, decode, validate_and_convert
from garrison.filesync.manifest import SharedItem

BUCKET = "versions"
MAX_VERSIONS_PER_FILE = 20
"""Maximum number of former versions stored for one file."""
MAX_VERSIONS_BYTES = 64 * 1024 * 1024
"""Maximum total size of one file's former versions. The newest former version is stored regardless of its size."""
MAX_DELETED_FILES = 200
"""Maximum number of deleted files whose versions are retained for restoring."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeStamp:
    """The author of a version, the node, and the time in seconds since 1970."""

    at: float = 0.0
    who: StoredName = ""
    node: StoredName = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class FileVersion:
    """One version of a shared file: its digest and size, and who changed it when."""

    item: SharedItem
    stamp: ChangeStamp


def encode_version(version: FileVersion) -> bytes:
    """Encode a file version as a JSON manifest entry with digest, size, time, author and node."""
    return json.dumps(_version_to_dict(version), separators=(",", ":")).encode()


def decode_version(value: bytes) -> FileVersion:
    """Decode a manifest entry into a file version; missing author and time stay empty.

    Raises `PeerError` if it is invalid.
    """
    return _version_from_dict(decode(value, Document))


def encode_versions(versions: Iterable[FileVersion]) -> bytes:
    """Encode a file's version history as the JSON value for the bucket `versions`."""
    return json.dumps([_version_to_dict(version) for version in versions], separators=(",", ":")).encode()


def decode_versions(value: bytes) -> tuple[FileVersion, ...]:
    """Decode a file's version history, oldest first. Raises `PeerError` if it is invalid."""
    documents = decode(value, list[Document])
    if len(documents) > 10 * MAX_VERSIONS_PER_FILE:
        raise PeerError("versions are not a short list")
    return tuple(map(_version_from_dict, documents))


def _version_to_dict(version: FileVersion) -> dict[str, Any]:
    return {**asdict(version.item), **asdict(version.stamp)}


def _version_from_dict(values: Document) -> FileVersion:
    return FileVersion(
        item=validate_and_convert(values, SharedItem), stamp=validate_and_convert(values, ChangeStamp)
    )


def append_version(versions: Sequence[FileVersion], new_version: FileVersion) -> tuple[FileVersion, ...]:
    """Return a file's version history with `new_version` appended.

    The oldest versions are dropped if the history exceeds its count or size limit.
    """
    newest_first: list[FileVersion] = []
    size = 0
    for version in reversed([*versions, new_version]):
        size += version.item.size
        if len(newest_first) == MAX_VERSIONS_PER_FILE or (newest_first and size > MAX_VERSIONS_BYTES):
            break
        newest_first.append(version)
    return tuple(reversed(newest_first))


def merge_encoded_versions(older: bytes, newer: bytes) -> bytes:
    """Return a history with the versions of both. Raises `PeerError`."""
    versions = list(dict.fromkeys((*decode_versions(older), *decode_versions(newer))))
    return encode_versions(versions[-MAX_VERSIONS_PER_FILE:])


def find_deleted_files_to_forget(
    versions_by_path: Mapping[str, Sequence[FileVersion]], existing_paths: Iterable[str]
) -> list[str]:
    """Return the paths of the deleted files whose version history should be dropped.

    Only the MAX_DELETED_FILES most recently changed deleted files keep their history.
    """
    deleted_paths = sorted(
        set(versions_by_path) - set(existing_paths),
        key=lambda path: _last_change_time(versions_by_path[path]),
        reverse=True,
    )
    return deleted_paths[MAX_DELETED_FILES:]


def _last_change_time(versions: Sequence[FileVersion]) -> float:
    return versions[-1].stamp.at if versions else 0.0
