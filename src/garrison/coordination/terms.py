"""Records the history of master terms: which node became master, when and how.

bucket `terms`, key: the term's number, six digits, value {"node", "since", "how", "former"}
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Literal

from garrison.coordination.link import ClusterLink
from garrison.coordination.records import StoredName, decode_record, encode_record
from garrison.core.errors import KeyTaken, PeerError

BUCKET = "terms"
MAX_STORED_TERMS = 200
"""Maximum number of master terms retained in the history."""

How = Literal["free", "silence", "handed over"]


@dataclass(frozen=True, slots=True, kw_only=True)
class MasterTerm:
    """One period in which a node was master.

    `how` says why it began: the lease was free, its holder fell silent, or it was handed over.

    `since` is seconds since 1970. `former` is the previous master; empty if unknown.
    """

    number: int
    node: StoredName
    since: float
    how: How
    former: StoredName = ""


async def record_master_term(
    link: ClusterLink, node: str, since: float, reason: How, former_master: str
) -> None:
    """Store a master term under the next number, once, and delete the oldest terms beyond MAX_STORED_TERMS."""
    bucket = await link.open_bucket(BUCKET)
    entries = await bucket.list_entries()
    value = encode_term(MasterTerm(number=0, node=node, since=since, how=reason, former=former_master))
    if any(entry.value == value for entry in entries):  # the response to an earlier try was lost
        return
    term_numbers = [int(entry.key) for entry in entries if entry.key.isdigit()]
    number = max(term_numbers, default=0) + 1
    while True:
        try:
            await bucket.create(f"{number:06d}", value)
            break
        except KeyTaken:
            number += 1
    for old in sorted(term_numbers)[: max(0, len(term_numbers) + 1 - MAX_STORED_TERMS)]:
        await bucket.delete(f"{old:06d}")


async def read_master_term_history(link: ClusterLink) -> list[MasterTerm]:
    """Return all stored master terms, newest first."""
    entries = await (await link.open_bucket(BUCKET)).list_entries()
    terms = []
    for entry in entries:
        try:
            terms.append(decode_term(entry.key, entry.value))
        except PeerError:
            continue  # written by a newer version
    terms.sort(key=lambda term: -term.number)
    # A short term may be stored after its successor. The times alone prove nothing, because clocks differ.
    for index in range(len(terms) - 1):
        late, successor = terms[index : index + 2]
        before = [term.node for term in terms[index + 2 : index + 3]]
        if successor.former == late.node and late.node not in before and late.since < successor.since:
            terms[index : index + 2] = (
                replace(successor, number=late.number),
                replace(late, number=successor.number),
            )
    return terms


def encode_term(term: MasterTerm) -> bytes:
    """Encode a master term as JSON, without its number, which is the entry's key."""
    return encode_record(term, key_field="number")


def decode_term(key: str, text: bytes) -> MasterTerm:
    """Decode a master term from a bucket entry's key and value. Raises `PeerError` if either is invalid."""
    if not (key.isascii() and key.isdigit()):
        raise PeerError("a term without its number")
    return decode_record(text, MasterTerm, number=int(key))
