"""merged.mg: the bundle of all files of a group for its agents. Pure.

    "#" TAG "\\n"                                 TAG: the group's name, or the hash of a list of groups
    repeat: "!" SIZE " " PATH "\\n" CONTENT       exactly SIZE bytes

Source: docs/protocol/agent-channel.md 6.2, 6.4, 6.5.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Mapping, Sequence

from garrison.core.errors import PeerError
from garrison.wire.control import PREFIX

CHUNK_BYTES = 900
"""Size of the chunks in which a bundle is sent to an agent, as in stock Wazuh managers."""

MAX_PATH_BYTES = 200
"""Maximum length of a file path in a bundle that agents accept."""

AGENT_CONF = "agent.conf"

_HEADER = re.compile(rb"!(\d{1,10}) ([^\n]+)")


def exclusion_reason(path: str, content: bytes) -> str:
    """Return the reason why a file cannot be put into a `merged.mg` bundle; an empty string if it can.

    Agents stop reading a bundle at a NUL byte. They refuse the whole bundle if one path points outside their shared
    folder.
    """
    if path.rpartition("/")[2].startswith((".", "merged.mg")):
        return "hidden files and bundles are not sent"
    if len(path.encode()) > MAX_PATH_BYTES:
        return f"its path is longer than {MAX_PATH_BYTES} bytes"
    if ".." in path or "\\" in path or not path.isprintable():
        return "agents refuse its name"
    if b"\0" in content:
        return "it has NUL bytes, which agents cannot read"
    return ""


def encode_bundle(tag: str, files: Iterable[tuple[str, bytes]]) -> bytes:
    """Pack the (path, content) pairs into a `merged.mg` bundle, in their order, skipping files that have an
    `exclusion_reason`.
    """
    parts = [f"#{tag}\n".encode()]
    for path, content in files:
        if not exclusion_reason(path, content):
            parts += [f"!{len(content)} {path}\n".encode(), content]
    return b"".join(parts)


def decode_bundle(data: bytes) -> list[tuple[str, bytes]]:
    """Unpack a `merged.mg` bundle into (path, content) pairs.

    Raises `PeerError` for a damaged bundle or a path that leaves its folder.
    """
    files: list[tuple[str, bytes]] = []
    offset = 0
    while offset < len(data):
        end = data.find(b"\n", offset)
        line = data[offset:] if end < 0 else data[offset:end]
        offset = len(data) if end < 0 else end + 1
        if not line.startswith(b"!"):
            continue
        header = _HEADER.fullmatch(line)
        if header is None:
            raise PeerError("bundle with a damaged header")
        size = int(header[1])
        if size > len(data) - offset:
            raise PeerError("bundle is cut off")
        files.append((_decode_safe_bundle_path(header[2]), data[offset : offset + size]))
        offset += size
    return files


def _decode_safe_bundle_path(raw: bytes) -> str:
    try:
        path = raw.decode()
    except UnicodeDecodeError as error:
        raise PeerError("bundle with an unreadable path") from error
    parts = path.split("/")
    if (
        any(part in ("", ".", "..") for part in parts)
        or "\0" in path
        or "\\" in path
        or len(raw) > MAX_PATH_BYTES
    ):
        raise PeerError("bundle with a path that leaves its folder")
    return path


def group_hash(groups: str) -> str:
    """Return the eight-character hash of a comma-separated list of agent groups."""
    return hashlib.sha256(groups.encode()).hexdigest()[:8]


def merge_group_files(folders: Sequence[tuple[str, Mapping[str, bytes]]]) -> dict[str, bytes]:
    """Merge the shared files of several agent groups.

    All `agent.conf` files are concatenated; for other files, the last group wins.
    """
    merged: dict[str, bytes] = {}
    for group, files in folders:
        for path, content in files.items():
            if path == AGENT_CONF:
                section = f"<!-- Source file: {group}/{AGENT_CONF} -->\n".encode() + content
                merged[path] = merged.get(path, b"") + section
            else:
                merged[path] = content
    return merged


def split_bundle_into_chunks(data: bytes) -> list[bytes]:
    """Split a bundle into chunks of at most 900 bytes, so that no chunk begins like a control message."""
    chunks: list[bytes] = []
    offset = 0
    while offset < len(data):
        end = min(offset + CHUNK_BYTES, len(data))
        while end < len(data) and data[end : end + len(PREFIX)] == PREFIX:
            end -= 1
        chunks.append(data[offset:end])
        offset = end
    return chunks
