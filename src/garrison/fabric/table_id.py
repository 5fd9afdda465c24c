"""The id of a replicated table. It distinguishes a replaced engine from one that was only away.

Nodes keep copies of some tables on disk. Such a table has a random id, and each copy has the id of its table. An
engine that lost its data creates its tables again, with other ids. So an empty table never means "everything was
deleted".

    {"table": "5f0c1d...", "replaces": ["91ab42..."]}

`replaces` names lost tables whose content was restored into this one (`garrison cluster recover`). Copies of these
tables are out of date, and their nodes take over the table.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, replace

from garrison.fabric.link import Bucket, BucketEntry
from garrison.ground.entropy import Entropy
from garrison.ground.errors import EngineAway, KeyTaken, PeerError, Refused, WrongRevision
from garrison.ground.questions import Document, decode

MAX_REPLACED = 100
"""Halved: a node that was away for that many recoveries needs one of its own. Doubled: a slightly larger entry."""

MAX_REMOVED_SHARE = 0.1
"""Share of all items that may vanish together. Halved: more clean-ups need a confirmation. Doubled: more is lost before
the alarm."""

_ID = re.compile(r"[0-9a-f]{32}")


@dataclass(frozen=True, slots=True, kw_only=True)
class TableId:
    """`id` is empty for a table of an early version without ids."""

    id: str = ""
    replaces: tuple[str, ...] = ()

    def holds_for(self, snapshot: str) -> bool:
        """True when this table continues a copy of the table `snapshot`."""
        return snapshot == self.id or snapshot in self.replaces


def new_table_id(entropy: Entropy) -> TableId:
    """The id of a new table."""
    return TableId(id=entropy.bytes(16).hex())


def renewed(table: TableId, lost: set[str], entropy: Entropy) -> TableId:
    """A new id for the same table. The table then replaces copies of itself and of the `lost` tables."""
    known = dict.fromkeys([*table.replaces, *sorted(lost), table.id])
    return replace(
        new_table_id(entropy), replaces=tuple(each for each in known if _ID.fullmatch(each))[-MAX_REPLACED:]
    )


def encode_table_id(table: TableId) -> bytes:
    """The entry's text."""
    return json.dumps({"table": table.id, "replaces": list(table.replaces)}, separators=(",", ":")).encode()


def decode_table_id(text: bytes) -> TableId:
    """The id; empty for an object without one, `PeerError` for anything else."""
    values = decode(text, Document)
    found, replaced = values.get("table", ""), values.get("replaces", [])
    if not isinstance(replaced, list) or len(replaced) > MAX_REPLACED:
        raise PeerError("a table's id lists too many former ids")
    if not all(
        isinstance(each, str) and _ID.fullmatch(each) for each in [*([found] if found else []), *replaced]
    ):
        raise PeerError("a table's id is out of range")
    return TableId(id=found, replaces=tuple(replaced))


async def read_table_id(bucket: Bucket, key: str, entropy: Entropy) -> TableId:
    """The id of the table behind `bucket`, created when there is none. `FabricError` as the bucket raises it.

    A restricted node only reads: it gets an empty id until another node has created one.
    """
    entry = await bucket.get(key)
    if entry is None:
        table = new_table_id(entropy)
        try:
            await bucket.create(key, encode_table_id(table))
            return table
        except Refused:
            return TableId()
        except KeyTaken:
            entry = await bucket.get(key)
    return _decoded(entry)


def _decoded(entry: BucketEntry | None) -> TableId:
    return TableId() if entry is None else decode_table_id(entry.value)


async def renew_table(bucket: Bucket, key: str, lost: set[str], entropy: Entropy) -> None:
    """Marks copies of the `lost` tables as out of date, so that their nodes take over this table."""
    while True:
        entry = await bucket.get(key)
        if entry is None:
            raise EngineAway("no master has filled the cluster engine yet: run the command again in a minute")
        table = renewed(decode_table_id(entry.value), lost, entropy)
        try:
            await bucket.update(key, encode_table_id(table), entry.revision)
            return
        except WrongRevision:
            continue


def is_mass_removal(removed: int, known: int) -> bool:
    """True when a fault explains the removal of `removed` of `known` items better than an operator's order."""
    return removed > known * MAX_REMOVED_SHARE
