"""Builds the JSON objects that describe agent groups in API responses. Source: docs/protocol/http-api.md 2.3."""

from __future__ import annotations

import hashlib
from typing import Any

from garrison.api.http import envelope
from garrison.api.ports import Api
from garrison.core.errors import Refused

Answer = dict[str, Any]

HASHES = "md5 sha1 sha224 sha256 sha384 sha512 blake2b blake2s sha3_224 sha3_256 sha3_384 sha3_512".split()


def hex_digest(content: bytes | None, algorithm: str) -> str | None:
    """Return the hexadecimal hash of `content` with the given algorithm; None if `content` is None."""
    if content is None:
        return None
    return hashlib.new(algorithm, content, usedforsecurity=False).hexdigest()


def build_group_json(api: Api, group_name: str, agent_count: int, hash_algorithm: str) -> Answer:
    """Return the JSON object of an agent group: its name, agent count, and the hashes of `merged.mg` and `agent.conf`."""
    try:
        contents = api.groups.read_group_files(group_name)
    except Refused:
        contents = {}
    return envelope.remove_nulls(
        {
            "name": group_name,
            "count": agent_count,
            "mergedSum": hex_digest(contents.get("merged.mg"), hash_algorithm),
            "configSum": hex_digest(contents.get("agent.conf"), hash_algorithm),
        }
    )
