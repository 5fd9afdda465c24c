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
"""Size in stock managers."""

MAX_PATH_BYTES = 200
"""Limit of agents."""

AGENT_CONF = "agent.conf"

_HEADER = re.compile(rb"!(\d{1,10}) ([^\n]+)")


def exclusion_reason(path: str, content: bytes) -> str:
    """The reason why a bundle cannot contain the file; empty when it can.

    Agents stop reading a bundle at a NUL byte. They refuse all of it for one name that leads out of their folder.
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
    """The bundle of `files` in their order, without those that have an `exclusion_reason`."""
    parts = [f"#{tag}\n".encode()]
    for path, content in files:
        if not exclusion_reason(path, content):
            parts += [f"!{len(content)} {path}\n".encode(), content]
    return b"".join(parts)


def decode_bundle(data: bytes) -> list[tuple[str, bytes]]:
    """(path, content) of every file. Raises `PeerError` for a damaged bundle or a path that leaves its folder."""
    files: list[tuple[str, bytes]] = []
    place = 0
    while place < len(data):
        end = data.find(b"\n", place)
        line = data[place:] if end < 0 else data[place:end]
        place = len(data) if end < 0 else end + 1
        if not line.startswith(b"!"):
            continue
        header = _HEADER.fullmatch(line)
        if header is None:
            raise PeerError("bundle with a damaged header")
        size = int(header[1])
        if size > len(data) - place:
            raise PeerError("bundle is cut off")
        files.append((_validate_path(header[2]), data[place : place + size]))
        place += size
    return files


def _validate_path(raw: bytes) -> str:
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
    """The hash of a comma-separated list of groups: eight characters."""
    return hashlib.sha256(groups.encode()).hexdigest()[:8]


def merge_groups(folders: Sequence[tuple[str, Mapping[str, bytes]]]) -> dict[str, bytes]:
    """The files of several groups. All agent.conf are joined; of other files the last group's counts."""
    merged: dict[str, bytes] = {}
    for group, files in folders:
        for path, content in files.items():
            if path == AGENT_CONF:
                piece = f"<!-- Source file: {group}/{AGENT_CONF} -->\n".encode() + content
                merged[path] = merged.get(path, b"") + piece
            else:
                merged[path] = content
    return merged


def bundle_chunks(data: bytes) -> list[bytes]:
    """`data` in pieces of at most 900 bytes. None of them begins like a control message."""
    chunks: list[bytes] = []
    place = 0
    while place < len(data):
        end = min(place + CHUNK_BYTES, len(data))
        while end < len(data) and data[end : end + len(PREFIX)] == PREFIX:
            end -= 1
        chunks.append(data[place:end])
        place = end
    return chunks
