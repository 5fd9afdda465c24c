"""The JSON objects of groups. Source: docs/protocol/http-api.md 2.3."""

from __future__ import annotations

import hashlib
from typing import Any

from garrison.api.http import envelope
from garrison.api.ports import Api
from garrison.core.errors import Refused

Answer = dict[str, Any]

HASHES = "md5 sha1 sha224 sha256 sha384 sha512 blake2b blake2s sha3_224 sha3_256 sha3_384 sha3_512".split()


def digest(content: bytes | None, algorithm: str) -> str | None:
    """The digest of the content in hex."""
    if content is None:
        return None
    return hashlib.new(algorithm, content, usedforsecurity=False).hexdigest()


def group_item(api: Api, name: str, count: int, algorithm: str) -> Answer:
    """The JSON object of one group."""
    try:
        contents = api.groups.contents_of(name)
    except Refused:
        contents = {}
    return envelope.remove_nulls(
        {
            "name": name,
            "count": count,
            "mergedSum": digest(contents.get("merged.mg"), algorithm),
            "configSum": digest(contents.get("agent.conf"), algorithm),
        }
    )
