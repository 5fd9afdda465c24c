"""One table of the host, and the agent's side of its synchronization. Pure.

    agent:    5:fim_file:{…,"data":{"begin":…,"checksum":…,"end":…,"id":7},"type":"integrity_check_global"}
    manager:  #!-fim_file dbsync checksum_fail {"begin":…,"end":…,"id":7}      the agent sends a check for each half
    manager:  #!-fim_file dbsync no_data {"begin":…,"end":…,"id":7}            the agent sends the rows of the range

Source: docs/protocol/host-states.md 2.1, 2.3.
"""

from __future__ import annotations

import hashlib
import re
from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import msgspec

_REPLY = re.compile(rb"([a-z_]{1,60}) dbsync (checksum_fail|no_data) (\{.*)", re.DOTALL)


def compact_json(value: object) -> bytes:
    """JSON without blanks and with sorted names, as stock agents write and hash it."""
    return msgspec.json.encode(value, order="sorted")


def sha1_hex(data: bytes) -> str:
    """The protocol's checksum. It finds differences and protects nothing."""
    return hashlib.sha1(data, usedforsecurity=False).hexdigest()


def escape_invalid_utf8(text: str) -> str:
    r"""A text of the system with `\xNN` for each byte that is not UTF-8, because JSON cannot carry such bytes."""
    return text.encode("utf-8", "surrogateescape").decode("utf-8", "backslashreplace")


@dataclass(frozen=True, slots=True)
class ScannedRow:
    """One row. Its attributes stay encoded, because a table may hold 100,000 rows."""

    checksum: str
    encoded: bytes
    timestamp: int | str = ""
    """Unix time of the last change of a file; empty in the inventory."""

    @property
    def attributes(self) -> dict[str, Any]:
        """A new dictionary of the attributes, with the checksum."""
        return {**msgspec.json.decode(self.encoded), "checksum": self.checksum}


class RepliedRange(msgspec.Struct, frozen=True):
    """The keys from `begin` to `end`, both included, of the integrity check `id`."""

    begin: str
    end: str
    id: int


@dataclass(frozen=True, slots=True)
class ManagerSyncReply:
    """A manager's reply to an integrity check. `wants_rows` is True for `no_data`."""

    component: str
    wants_rows: bool
    keys: RepliedRange


def decode_reply(text: bytes) -> ManagerSyncReply | None:
    """The reply in a control message without its prefix `#!-`; None for any other text."""
    if (match := _REPLY.fullmatch(text)) is None:
        return None
    try:
        keys = msgspec.json.decode(match[3], type=RepliedRange)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None
    return ManagerSyncReply(match[1].decode(), match[2] == b"no_data", keys)


class ScannedTable:
    """The rows of one component by key. Keys are valid texts, so Python orders them as their UTF-8 bytes."""

    def __init__(self, component: str, place: str) -> None:
        self.component = component
        self._prefix = f"5:{place}:".encode()
        self._rows: dict[str, ScannedRow] = {}
        self._keys: list[str] = []
        self._check_id: int | None = None

    @property
    def rows(self) -> Mapping[str, ScannedRow]:
        return self._rows

    def put(self, key: str, row: ScannedRow) -> None:
        """Insert or replace a row."""
        if key not in self._rows:
            insort(self._keys, key)
        self._rows[key] = row

    def remove(self, key: str) -> ScannedRow:
        """Remove a row and return it. Raises `KeyError`."""
        row = self._rows.pop(key)
        del self._keys[bisect_left(self._keys, key)]
        return row

    def keys_between(self, begin: str, end: str) -> list[str]:
        """The keys of a range in order, both ends included."""
        return self._keys[bisect_left(self._keys, begin) : bisect_right(self._keys, end)]

    def check(self, check_id: int) -> bytes:
        """The message that begins a synchronization; `check_id` is the Unix time."""
        self._check_id = check_id
        if not self._keys:
            return self._encode_message("integrity_clear", {"id": check_id})
        return self._encode_message("integrity_check_global", self._describe_range(self._keys, check_id))

    def serve(self, reply: ManagerSyncReply, **added: str) -> Iterator[bytes]:
        """The messages that `reply` asks for; rows get the `added` attributes.

        Each row is read when the caller takes its message, so an old row never follows a newer event. Unlike stock
        agents, this one still serves the current check after a reply with an older id.
        """
        if self._check_id is None or reply.keys.id > self._check_id:
            return
        keys = self.keys_between(reply.keys.begin, reply.keys.end)
        if reply.wants_rows or len(keys) < 2:
            for key in keys:
                if (row := self._rows.get(key)) is not None:
                    data = {"attributes": row.attributes | added, "index": key, "timestamp": row.timestamp}
                    yield self._encode_message("state", data)
            return
        half = len(keys) // 2
        left, right = (
            self._describe_range(keys[:half], reply.keys.id),
            self._describe_range(keys[half:], reply.keys.id),
        )
        yield self._encode_message("integrity_check_left", {**left, "tail": keys[half]})
        yield self._encode_message("integrity_check_right", right)

    def _describe_range(self, keys: list[str], check_id: int) -> dict[str, object]:
        checksum = sha1_hex("".join(self._rows[key].checksum for key in keys).encode())
        return {"begin": keys[0], "end": keys[-1], "checksum": checksum, "id": check_id}

    def _encode_message(self, kind: str, data: Mapping[str, object]) -> bytes:
        return self._prefix + compact_json({"component": self.component, "data": data, "type": kind})
