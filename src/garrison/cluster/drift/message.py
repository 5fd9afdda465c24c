"""Encodes a node's settings as plain values, and decodes them strictly. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from garrison.cluster.drift.compare import NodeSettings
from garrison.config.settings import MAX_PATH, MAX_SETTINGS, MAX_VALUE, Setting
from garrison.ground.errors import PeerError

MAX_FILES = 8
"""Configuration files of one node. Halved, a node with pushed versions cannot answer; doubled, a faulty node can send
more."""

MAX_LISTED_FILES = 5_000
"""Shared files with a digest of their own. Halved, differences in large clusters are not located; doubled, the answer
may be too long."""

MAX_ANSWER_BYTES = 900_000
"""Size of one answer, a little below the limit of a call. Halved, nodes with many settings cannot answer; doubled, the
call fails."""

MAX_TEXT = 1_000
MAX_UNAPPLIED = 50
"""Halved, the report of a node with many faults is refused; doubled, a hostile node can send more text."""


def encode_settings(settings: NodeSettings) -> dict[str, Any]:
    """Return the settings as plain values."""
    return {
        "node": settings.node,
        "files": [
            [name, [[each.path, each.value, each.line] for each in found]] for name, found in settings.files
        ],
        "unapplied": list(settings.unapplied),
        "shared": dict(settings.shared),
        "own": dict(settings.own),
        "version": settings.version,
        "refused": settings.refused,
    }


def decode_settings(values: object, node: str) -> NodeSettings:
    """Return the settings that `node` sent; `PeerError` for another shape, or for the name of another node."""
    if not isinstance(values, dict) or values.get("node") != node:
        raise PeerError("settings without their node")
    rows, version = values.get("files"), values.get("version", 0)
    if not isinstance(rows, list) or len(rows) > MAX_FILES:
        raise PeerError("settings without files")
    if type(version) is not int or not 0 <= version < 10**9:
        raise PeerError("settings without a version")
    return NodeSettings(
        node=node,
        files=tuple(_file(row) for row in rows),
        unapplied=_texts(values.get("unapplied", []), MAX_UNAPPLIED),
        shared=_digests(values.get("shared", {})),
        own=_digests(values.get("own", {})),
        version=version,
        refused=_text(values.get("refused", ""), MAX_TEXT),
    )


def _file(row: object) -> tuple[str, tuple[Setting, ...]]:
    if not isinstance(row, list) or len(row) != 2 or not isinstance(row[1], list):
        raise PeerError("a file of settings of another shape")
    if len(row[1]) > MAX_SETTINGS:
        raise PeerError("a file of too many settings")
    return _text(row[0], 200), tuple(_setting(each) for each in row[1])


def _setting(row: object) -> Setting:
    if not isinstance(row, list) or len(row) != 3:
        raise PeerError("a setting of another shape")
    path, value, line = row
    if type(line) is not int or not 0 <= line < 1 << 31:
        raise PeerError("a setting without its line")
    return Setting(path=_text(path, MAX_PATH), value=_text(value, MAX_VALUE), line=line)


def _text(value: object, most: int) -> str:
    if not isinstance(value, str) or len(value) > most:
        raise PeerError("a text of another type, or too long")
    return value


def _texts(values: object, most: int) -> tuple[str, ...]:
    if not isinstance(values, list) or len(values) > most:
        raise PeerError("a list of another type, or too long")
    return tuple(_text(value, MAX_TEXT) for value in values)


def _digests(values: object) -> Mapping[str, str]:
    if not isinstance(values, dict) or len(values) > MAX_LISTED_FILES:
        raise PeerError("files of another shape, or too many")
    return {_text(path, 1_000): _text(digest, 64) for path, digest in values.items()}
