"""The record of an agent in the NATS key-value bucket `agents`, and the claims that reserve its name and address. Pure.

    agent.<id>        the agent's record
    ~name.<name>      the claim of a name: the id that holds it
    ~address.<ip>     the claim of a single address

The bucket also has the entries of `memberships` and `token`.

No node watches the claims, because the records hold the same data.

Decoding is strict: each declared member must have its declared type. Unknown members are ignored, so that a newer
node may add some.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import msgspec
import orjson

from garrison.coordination.link import UNWATCHED_PREFIX
from garrison.core.decoding import convert, guard_depth, load_json
from garrison.core.errors import PeerError
from garrison.registry.source import Source
from garrison.wire.address import is_single_host
from garrison.wire.client_keys import KeyEntry

_ID = re.compile(r"\d{1,8}")
_LINE_ENDS = re.compile(r"[\n\r\0]")
_MAX_FIELD_CHARS = 70_000
"""Maximum length of a text field in a record."""


def is_agent_id(text: str) -> bool:
    """Return True if an agent can have this id. Zero names the manager, and longer numbers name the hosts of nodes."""
    return _ID.fullmatch(text) is not None and int(text) > 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Agent:
    """A registered agent. `added_at` is seconds since 1970.

    `revision` is the record's revision in the cluster engine, 0 for an agent from the copy on disk. `member_since` is the
    Unix time from which the agent has had its groups. It is 0 for an imported agent.

    An entry with `source` stands for senders without an agent. No port accepts its key.
    """

    id: str
    name: str
    ip: str
    key: str = field(repr=False)
    groups: tuple[str, ...] = ()
    added_at: float = 0.0
    removed: bool = False
    source: Source | None = None
    revision: int = field(default=0, compare=False)
    member_since: float = field(default=0.0, compare=False)

    @property
    def entry(self) -> KeyEntry:
        """The agent as an entry of `client.keys`. The name of a removed agent begins with `!`."""
        return KeyEntry(
            id=self.id, name=f"!{self.name}" if self.removed else self.name, ip=self.ip, key=self.key
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class NameClaim:
    """The reservation of a name or address for the agent `id`, made at the Unix time `at`.

    In a name claim, `offered_to` is the IP address that sent the enrollment request. It is cleared once the agent has
    received its key. The id of an enrollment token follows the address.
    """

    id: str
    at: float
    offered_to: str = ""


def agent_key(agent_id: str) -> str:
    """Return the key of an agent's record in the NATS key-value bucket."""
    return f"agent.{agent_id}"


def name_claim_key(name: str) -> str:
    """Return the bucket key under which an agent name is reserved."""
    return f"{UNWATCHED_PREFIX}name.{name}"


def address_claim_key(ip: str) -> str:
    """Return the bucket key under which an agent's IP address is reserved."""
    return f"{UNWATCHED_PREFIX}address.{ip}"


def list_name_and_address_claim_keys(agent: Agent) -> list[str]:
    """Return the bucket keys that reserve an agent's name and, if it has a single IP address, that address.

    A source reserves its claim instead of an address.
    """
    if agent.source is not None:
        return [name_claim_key(agent.name), agent.source.claim_key]
    return [name_claim_key(agent.name), *([address_claim_key(agent.ip)] if is_single_host(agent.ip) else [])]


def encode_agent(agent: Agent) -> bytes:
    """Encode an agent as the JSON record that is stored in the bucket."""
    fields = {
        "id": agent.id,
        "name": agent.name,
        "ip": agent.ip,
        "key": agent.key,
        "groups": list(agent.groups),
        "added_at": agent.added_at,
        "removed": agent.removed,
    }
    if agent.member_since:
        fields["member_since"] = agent.member_since
    if agent.source is not None:
        fields["source"] = msgspec.to_builtins(agent.source)
    return _encode_json(fields)


class _Record(msgspec.Struct):
    """The usual JSON form of an agent record, for fast decoding. `_decode_agent_slow_path` reads all other forms."""

    id: str
    name: str
    ip: str
    key: str
    groups: tuple[str, ...]
    added_at: float
    removed: bool
    member_since: float = 0.0
    source: Source | None = None


_decode_record = guard_depth(msgspec.json.Decoder(_Record).decode)


def decode_agent(text: bytes, revision: int = 0) -> Agent:
    """Decode an agent from its JSON record. Raises `PeerError` if a field is missing or has the wrong type."""
    if b"\\" in text or len(text) > _MAX_FIELD_CHARS:
        return _decode_agent_slow_path(text, revision)
    try:
        record = _decode_record(text)
    except ValueError:
        return _decode_agent_slow_path(text, revision)
    if not _ID.fullmatch(record.id):
        raise PeerError("agent record with an invalid id")
    # A text without a backslash has no line break in any member.
    return Agent(
        id=record.id,
        name=record.name,
        ip=record.ip,
        key=record.key,
        groups=record.groups,
        added_at=record.added_at,
        removed=record.removed,
        member_since=record.member_since,
        source=record.source,
        revision=revision,
    )


def _decode_agent_slow_path(text: bytes, revision: int) -> Agent:
    fields = _parse_json_object(text)
    identity = _require_text_field(fields, "id")
    if not _ID.fullmatch(identity):
        raise PeerError("agent record with an invalid id")
    groups = fields.get("groups")
    if not isinstance(groups, list) or not all(isinstance(group, str) for group in groups):
        raise PeerError("agent record without groups")
    try:
        source = convert(fields.get("source"), Source | None)
    except (msgspec.ValidationError, UnicodeError) as error:
        raise PeerError("agent record with an invalid source") from error
    return Agent(
        id=identity,
        name=_require_text_field(fields, "name"),
        ip=_require_text_field(fields, "ip"),
        key=_require_text_field(fields, "key"),
        groups=tuple(groups),
        added_at=_require_number_field(fields, "added_at"),
        removed=fields.get("removed") is True,
        source=source,
        member_since=_require_number_field(fields, "member_since") if "member_since" in fields else 0.0,
        revision=revision,
    )


def encode_claim(claim: NameClaim) -> bytes:
    """Encode the reservation of an agent's name or address as JSON."""
    fields = {"id": claim.id, "at": claim.at, "offered_to": claim.offered_to}
    return _encode_json(fields)


def decode_claim(text: bytes) -> NameClaim:
    """Decode the reservation of an agent's name or address.

    Raises `PeerError` if a field is missing or has the wrong type.
    """
    fields = _parse_json_object(text)
    return NameClaim(
        id=_require_text_field(fields, "id"),
        at=_require_number_field(fields, "at"),
        offered_to=_require_text_field(fields, "offered_to"),
    )


def _encode_json(fields: Mapping[str, Any]) -> bytes:
    try:
        return orjson.dumps(fields)
    except TypeError:  # a name that no UTF-8 text can hold
        return json.dumps(fields, separators=(",", ":")).encode()


def _parse_json_object(text: bytes) -> Mapping[str, Any]:
    try:
        fields = _parse_json(text)
    except ValueError as error:
        raise PeerError("record is not JSON") from error
    if not isinstance(fields, dict):
        raise PeerError("record is not an object")
    return fields


def _parse_json(text: bytes) -> Any:
    try:
        return orjson.loads(text)
    except ValueError:
        return load_json(text)


def _require_text_field(fields: Mapping[str, Any], name: str) -> str:
    value = fields.get(name)
    if not isinstance(value, str) or len(value) > _MAX_FIELD_CHARS or _LINE_ENDS.search(value):
        raise PeerError(f"record without a text '{name}'")
    return value


def _require_number_field(fields: Mapping[str, Any], name: str) -> float:
    value = fields.get(name)
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise PeerError(f"record without a number '{name}'")
    return float(value)
