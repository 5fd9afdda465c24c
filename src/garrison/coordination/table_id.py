"""The id of a replicated table. It distinguishes a replaced engine from one that was only away.

Nodes keep copies of some tables on disk. Such a table has a random id, and each copy has the id of its table. An
engine that lost its data creates its tables again, with other ids. So an empty table never means "everything was
deleted".

    {"table": "5f0c1d...", "replaces": ["91ab42..."], "positions": {"91ab42...": 812}, "restored_at": 40}

`replaces` names lost tables whose content was restored into this one (`garrison cluster recover`). `positions` says
how new the restored copies were. Nodes with such a copy, or an older one, take over the table. A node with a newer
copy keeps it and raises an alarm, so that the order in which nodes return never decides which data survives.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Annotated

from msgspec import Meta

from garrison.coordination.link import Bucket, BucketEntry
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, KeyTaken, PeerError, Refused, WrongRevision
from garrison.core.rpc import Count, Document, convert, decode

MAX_REPLACED = 100
"""Former ids that a table remembers. A node that missed more recoveries needs one of its own."""

MAX_REMOVED_SHARE = 0.1
"""Share of all items that may vanish together."""

_ID = re.compile(r"[0-9a-f]{32}")


_Id = Annotated[str, Meta(max_length=32)]
_Positions = Annotated[Mapping[_Id, Count], Meta(max_length=MAX_REPLACED)]


@dataclass(frozen=True, slots=True, kw_only=True)
class TableId:
    """`id` is empty for a table of an early version without ids."""

    id: _Id = ""
    replaces: Annotated[tuple[_Id, ...], Meta(max_length=MAX_REPLACED)] = ()
    positions: _Positions = field(default_factory=dict)
    """The id of a lost table -> the last revision of it that was restored."""
    restored_at: Count = 0
    """The revision of this table at the end of the restore. Entries with higher revisions were changed since."""

    def is_continuation_of(self, copy: TableCopy) -> bool:
        """True when this table continues the copy, so that the copy has nothing newer."""
        if copy.table.id == self.id:
            return True
        if copy.position and copy.table.id in self.positions:
            return copy.position <= self.positions[copy.table.id]
        return copy.table.id in self.replaces

    def is_behind(self, copy: TableCopy) -> bool:
        """True when this table was restored from an older state of the same data than the copy has."""
        lineage = {copy.table.id, *copy.table.replaces, *copy.table.positions}
        return (
            bool(copy.position)
            and not self.is_continuation_of(copy)
            and not lineage.isdisjoint(self.positions)
        )


@dataclass(frozen=True, slots=True)
class TableCopy:
    """The origin of a copy on a node's disk: its table, and the last revision that it has; 0 when that is unknown."""

    table: TableId = field(default_factory=TableId)
    position: Count = 0

    def is_newer_than(self, other: TableCopy) -> bool:
        """True when both are copies of the same data, and this one has changes that the other one lacks."""
        if self.table.id == other.table.id:
            return self.position > other.position
        return self.table.is_continuation_of(other)


def new_table_id(entropy: Entropy) -> TableId:
    """The id of a new table."""
    return TableId(id=entropy.bytes(16).hex())


def renew_table_id(table: TableId, lost: Iterable[TableCopy], entropy: Entropy) -> TableId:
    """A new id for the same table. The table then replaces copies of itself, and the `lost` copies and older ones."""
    replaces, positions = list(table.replaces), dict(table.positions)
    for copy in lost:
        replaces += [*copy.table.replaces, copy.table.id]
        for name, position in (*copy.table.positions.items(), (copy.table.id, copy.position)):
            if position and name != table.id:
                positions[name] = max(position, positions.get(name, 0))
    known = [name for name in dict.fromkeys([*positions, *replaces, table.id]) if _ID.fullmatch(name)]
    known = known[-MAX_REPLACED:]
    return replace(
        new_table_id(entropy),
        replaces=tuple(known),
        positions={name: positions[name] for name in known if name in positions},
    )


def table_id_from_copy(copy: TableCopy, entropy: Entropy) -> TableId:
    """The id of a table that a master fills from its own copy, without knowing whether other nodes have newer ones.

    The copy's table is not in `replaces`, because a node of 0.3.0 would then give up a newer copy.
    """
    table = renew_table_id(TableId(), [copy], entropy)
    return replace(table, replaces=tuple(name for name in table.replaces if name != copy.table.id))


def encode_table_id(table: TableId) -> bytes:
    """The entry's text."""
    values: Document = {"table": table.id, "replaces": list(table.replaces)}
    if table.positions:
        values |= {"positions": dict(table.positions), "restored_at": table.restored_at}
    return json.dumps(values, separators=(",", ":")).encode()


def decode_table_id(text: bytes) -> TableId:
    """The id; empty for an object without one, `PeerError` for anything else."""
    values = decode(text, Document)
    raw_id, replaced = values.get("table", ""), values.get("replaces", [])
    if not isinstance(replaced, list) or len(replaced) > MAX_REPLACED:
        raise PeerError("a table's id lists too many former ids")
    if not all(
        isinstance(candidate_id, str) and _ID.fullmatch(candidate_id)
        for candidate_id in [*([raw_id] if raw_id else []), *replaced]
    ):
        raise PeerError("a table's id is out of range")
    members: Document = {**values, "id": raw_id}
    return convert(members, TableId)


async def read_table_id(bucket: Bucket, key: str, entropy: Entropy) -> TableId:
    """The id of the table behind `bucket`, created when there is none. `CoordinationError` as the bucket raises it.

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
    return _decode_entry(entry)


async def stored_table_id(bucket: Bucket, key: str) -> TableId:
    """The id of the table behind `bucket`; empty when there is none."""
    return _decode_entry(await bucket.get(key))


def _decode_entry(entry: BucketEntry | None) -> TableId:
    return TableId() if entry is None else decode_table_id(entry.value)


async def renew_table(bucket: Bucket, key: str, lost: Sequence[TableCopy], entropy: Entropy) -> None:
    """Marks the `lost` copies as out of date, so that their nodes take over this table."""
    while True:
        entry = await bucket.get(key)
        if entry is None:
            raise ClusterUnavailable(
                "no master has filled the cluster engine yet: run the command again in a minute"
            )
        table = renew_table_id(decode_table_id(entry.value), lost, entropy)
        try:
            # learns the table's last revision
            revision = await bucket.update(key, entry.value, entry.revision)
            await bucket.update(key, encode_table_id(replace(table, restored_at=revision)), revision)
            return
        except WrongRevision:
            continue


def is_mass_removal(removed: int, known: int) -> bool:
    """True when a fault explains the removal of `removed` of `known` items better than an operator's order."""
    return removed > known * MAX_REMOVED_SHARE
