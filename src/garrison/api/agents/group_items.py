"""Builds the JSON objects that describe agent groups in API responses. Source: docs/protocol/http-api.md 2.3."""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Callable
from functools import cache
from typing import Any

from garrison.api.http import envelope
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.core.errors import Refused

Answer = dict[str, Any]

HASHES = "md5 sha1 sha224 sha256 sha384 sha512 blake2b blake2s sha3_224 sha3_256 sha3_384 sha3_512".split()


def make_sum_mask(call: Call, api: Api) -> Callable[[str], str]:
    """Return the function that turns the hash of a group's file into the one that the caller may see.

    A true hash beside the masked file would let a reader guess the secrets offline. So only those who may change all
    groups get it. Others get a keyed hash of the same length, which stays equal for equal files on all nodes.
    """
    if call.rights.allows_on_all_resources("group:update_config", "group:id"):
        return str
    derive_key = cache(lambda: api.accounts.store.token_key_pair().derive_secret("sums of group files"))
    return cache(lambda digest: hmac.new(derive_key(), digest.encode(), "sha512").hexdigest()[: len(digest)])


def hex_digest(content: bytes | None, algorithm: str, mask: Callable[[str], str]) -> str | None:
    """Return the hexadecimal hash of `content` as `mask` shows it; None if `content` is None."""
    if content is None:
        return None
    return mask(hashlib.new(algorithm, content, usedforsecurity=False).hexdigest())


def build_group_json(
    api: Api, group_name: str, agent_count: int, hash_algorithm: str, mask: Callable[[str], str]
) -> Answer:
    """Return the JSON object of an agent group: its name, agent count, and the hashes of `merged.mg` and `agent.conf`."""
    try:
        contents = api.groups.read_group_files(group_name)
    except Refused:
        contents = {}
    return envelope.remove_nulls(
        {
            "name": group_name,
            "count": agent_count,
            "mergedSum": hex_digest(contents.get("merged.mg"), hash_algorithm, mask),
            "configSum": hex_digest(contents.get("agent.conf"), hash_algorithm, mask),
        }
    )
