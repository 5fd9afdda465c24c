"""Journal entries for changes that people make through tools. Pure.

bucket `journal`, key: microseconds since 1970 and a random end, so that keys sort by time
{"at": 1764093197.2, "who": "root", "node": "m1", "kind": "group added", "about": "web"}
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Annotated, Literal

from msgspec import Meta

from garrison.coordination.records import StoredName, decode_record, encode_record

BUCKET = "journal"
MAX_KEPT = 1_000
"""Entries in the journal. An older one moves to the log of the node that records the next change."""

MAX_ABOUT = 300
"""Characters of a text."""

MAX_NAMED = 20
"""Agents of one entry that are named by id."""

Kind = Literal[
    "configuration pushed",
    "configuration rolled back",
    "group added",
    "group removed",
    "group assigned",
    "group unassigned",
    "agents taken over",
    "agent removed",
    "agents restarted",
    "agents reconnected",
    "response sent",
    "members changed",
    "file changed",
    "file removed",
    "node configured",
    "restart asked",
    "API security changed",
    "node drained",
    "node undrained",
    "node dismissed",
    "master changed",
    "agents rebalanced",
    "secret shown",
    "cluster recovered",
    "feed imported",
    "finding decided",
    "decision removed",
]

NODE_KINDS: frozenset[Kind] = frozenset(
    {
        "node drained",
        "node undrained",
        "node dismissed",
        "master changed",
        "agents rebalanced",
        "members changed",
        "restart asked",
    }
)
"""Changes of the master, of drains, and of the engine's members."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditEntry:
    """One change. `at` is seconds since 1970 by the clock of `node`; `who` is the account that used a tool there."""

    at: float
    who: StoredName
    node: StoredName
    kind: Kind
    about: Annotated[str, Meta(max_length=MAX_ABOUT)]


def make_entry_key(change: AuditEntry, end: bytes) -> str:
    """Return the key of the entry; `end` separates changes of the same moment."""
    return f"{int(change.at * 1e6):017d}-{end.hex()}"


def encode_change(change: AuditEntry) -> bytes:
    """Return the entry as text."""
    return encode_record(change)


def decode_change(text: bytes) -> AuditEntry:
    """Return the change; `PeerError` for anything else. Unknown members are ignored."""
    return decode_record(text, AuditEntry)


def find_excess_keys(keys: Iterable[str]) -> list[str]:
    """Return the oldest keys beyond MAX_KEPT."""
    return sorted(keys)[:-MAX_KEPT]


def describe_agent_change(ids: Sequence[str], what: str = "") -> str:
    """Return `agent 003: web`, or `agents 003, 004 and 35 more: web`."""
    shown = ", ".join(ids[:MAX_NAMED])
    if len(ids) > MAX_NAMED:
        shown += f" and {len(ids) - MAX_NAMED} more"
    return f"agent{'s' * (len(ids) > 1)} {shown}{': ' * bool(what)}{what}"[:MAX_ABOUT]
