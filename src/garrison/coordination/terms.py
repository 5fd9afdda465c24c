"""The journal of the last terms of masters.

bucket `terms`, key: the term's number, six digits, value {"node", "since", "how", "former"}
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from garrison.coordination.link import ClusterLink
from garrison.coordination.records import StoredName, decode_record, encode_record
from garrison.core.errors import KeyTaken, PeerError

BUCKET = "terms"
MAX_KEPT = 200
"""Terms in the history of masters."""

How = Literal["free", "silence", "handed over"]


@dataclass(frozen=True, slots=True, kw_only=True)
class MasterTerm:
    """One term. `how` is the reason: the lease was free, its holder was silent for too long, or it was handed over.

    `since` is seconds since 1970. `former` is the holder before; empty when it is unknown.
    """

    number: int
    node: StoredName
    since: float
    how: How
    former: StoredName = ""


async def record_term(link: ClusterLink, node: str, since: float, how: How, former: str) -> MasterTerm:
    """Writes a new term under the next number, and deletes terms beyond MAX_KEPT."""
    bucket = await link.bucket(BUCKET)
    known = [int(entry.key) for entry in await bucket.entries() if entry.key.isdigit()]
    number = max(known, default=0) + 1
    while True:
        term = MasterTerm(number=number, node=node, since=since, how=how, former=former)
        try:
            await bucket.create(f"{number:06d}", encode_term(term))
            break
        except KeyTaken:
            number += 1
    for old in sorted(known)[: max(0, len(known) + 1 - MAX_KEPT)]:
        await bucket.delete(f"{old:06d}")
    return term


async def read_terms(link: ClusterLink) -> list[MasterTerm]:
    """All kept terms, the newest first."""
    entries = await (await link.bucket(BUCKET)).entries()
    terms = []
    for entry in entries:
        try:
            terms.append(decode_term(entry.key, entry.value))
        except PeerError:
            continue  # written by a newer version
    return sorted(terms, key=lambda term: -term.number)


def encode_term(term: MasterTerm) -> bytes:
    """The entry's text. The number is its key."""
    return encode_record(term, key="number")


def decode_term(key: str, text: bytes) -> MasterTerm:
    """The term; `PeerError` for anything else."""
    if not (key.isascii() and key.isdigit()):
        raise PeerError("a term without its number")
    return decode_record(text, MasterTerm, number=int(key))
