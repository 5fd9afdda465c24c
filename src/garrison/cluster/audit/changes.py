"""The entries of the audit journal, which records the changes that operators make through tools. Pure.

bucket `journal`, key: microseconds since 1970 and a random suffix, so that keys sort by time
{"at": 1764093197.2, "who": "root", "node": "m1", "kind": "group added", "about": "web"}
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Annotated, Literal

from msgspec import Meta

from garrison.coordination.records import StoredName, decode_record, encode_record
from garrison.core.log import join_first

BUCKET = "journal"
MAX_JOURNAL_ENTRIES = 1_000
"""Maximum number of entries in the audit journal.

When the journal is full, the node that adds an entry soon deletes the oldest entries and writes them to its log.
"""

MAX_DESCRIPTION_CHARS = 300
"""Maximum length of an audit entry's description."""

MAX_LISTED_AGENTS = 20
"""Maximum number of agent ids that one audit entry lists."""

Kind = Literal[
    "configuration pushed",
    "configuration rolled back",
    "group added",
    "group removed",
    "group settings changed",
    "group assigned",
    "group unassigned",
    "source claimed",
    "agents taken over",
    "agent removed",
    "enrollment token created",
    "enrollment token revoked",
    "agents restarted",
    "agents reconnected",
    "response sent",
    "block lifted",
    "host isolated",
    "isolation lifted",
    "members changed",
    "file changed",
    "silence added",
    "silence removed",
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
    "indicator feed changed",
    "indicator feed removed",
    "indicator added",
    "indicator removed",
    "upgrade ordered",
    "upgrade cancelled",
    "package imported",
    "incident changed",
    "incidents merged",
    "notification changed",
    "notification removed",
    "notification tested",
    "search alert changed",
    "identity issued",
    "identity revoked",
    "cluster key changed",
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
"""The kinds of audit entries that concern nodes, such as drains, master changes and changes of the cluster engine's
members.
"""

EVENT_KINDS: frozenset[Kind] = frozenset(
    {
        "API security changed",
        "secret shown",
        "node configured",
        "configuration pushed",
        "configuration rolled back",
        "enrollment token created",
        "enrollment token revoked",
        "identity issued",
        "identity revoked",
        "cluster key changed",
        "members changed",
        "node dismissed",
        "cluster recovered",
        "agents taken over",
        "agent removed",
        "response sent",
        "block lifted",
        "host isolated",
        "isolation lifted",
        "package imported",
        "upgrade ordered",
        "feed imported",
        "finding decided",
        "indicator feed changed",
        "indicator feed removed",
        "indicator removed",
        "notification changed",
        "notification removed",
    }
)
"""The kinds of entries that also become audit events. `pipeline.ruleset_audit` reports rule files and silences."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditEntry:
    """One change in the audit journal.

    `at` is the Unix time on `node`; `who` is the account that made the change there.
    """

    at: float
    who: StoredName
    node: StoredName
    kind: Kind
    about: Annotated[str, Meta(max_length=MAX_DESCRIPTION_CHARS)]


def make_audit_entry_key(audit_entry: AuditEntry, suffix: bytes) -> str:
    """Return the time-sortable bucket key of an audit entry. `suffix` distinguishes entries with the same timestamp."""
    return f"{int(audit_entry.at * 1e6):017d}-{suffix.hex()}"


def encode_audit_entry(audit_entry: AuditEntry) -> bytes:
    """Encode an audit entry as JSON for the key-value bucket."""
    return encode_record(audit_entry)


def decode_audit_entry(text: bytes) -> AuditEntry:
    """Decode a stored audit entry, ignoring unknown fields. Raises `PeerError` if it is invalid."""
    return decode_record(text, AuditEntry)


def find_oldest_keys_over_limit(keys: Iterable[str]) -> list[str]:
    """Return the keys of the oldest audit entries that exceed MAX_JOURNAL_ENTRIES."""
    return sorted(keys)[:-MAX_JOURNAL_ENTRIES]


def describe_agent_change(agent_ids: Sequence[str], detail: str = "") -> str:
    """Format the description of an audit entry about agents, such as `agent 003: web` or `agents 003, 004 and 35 more:
    web`.
    """
    shown = join_first(agent_ids, MAX_LISTED_AGENTS)
    return f"agent{'s' * (len(agent_ids) > 1)} {shown}{': ' * bool(detail)}{detail}"[:MAX_DESCRIPTION_CHARS]
