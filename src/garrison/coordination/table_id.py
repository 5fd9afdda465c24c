"""Random ids of replicated tables.

They distinguish a cluster engine that lost its data from one that was only unavailable.

Nodes keep copies of some tables on disk. Such a table has a random id, and each copy has the id of its table. An
engine that lost its data creates its tables again, with other ids. So an empty table never means "everything was
deleted".

    {"table": "5f0c1d...", "replaces": ["91ab42..."], "positions": {"91ab42...": 812}, "restored_at": 40}

`replaces` names lost tables whose content was restored into this one (`garrison cluster recover`). `positions` says
how new the restored copies were. Nodes with such a copy, or an older one, adopt the table's content. A node with a newer
copy keeps it and raises an alarm, so that the order in which nodes return never decides which data survives.

A table that went back in time keeps its id, and `timeline` finds the fork. After the recovery, `positions` has the
restored revision under the id of the fork's mark.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Annotated

from msgspec import Meta

from garrison.coordination.link import Bucket, BucketEntry
from garrison.coordination.timeline import Mark, Marks, find_fork, read_marks
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, KeyTaken, PeerError, Refused, WrongRevision
from garrison.core.rpc import Count, Document, decode, validate_and_convert

MAX_REPLACED = 100
"""Number of former ids that a table remembers. A node that missed more recoveries needs a separate recovery."""

MAX_REMOVED_SHARE = 0.1
"""Largest fraction of all items that may be removed at once without counting as a mass removal."""

_ID = re.compile(r"[0-9a-f]{32}")


_Id = Annotated[str, Meta(max_length=32)]
_Positions = Annotated[Mapping[_Id, Count], Meta(max_length=MAX_REPLACED)]


@dataclass(frozen=True, slots=True, kw_only=True)
class TableId:
    """The identity and restore history of a replicated table.

    `id` is empty for a table created by an early version without ids.
    """

    id: _Id = ""
    replaces: Annotated[tuple[_Id, ...], Meta(max_length=MAX_REPLACED)] = ()
    positions: _Positions = field(default_factory=dict)
    """Maps the id of each lost table to its last revision that was restored."""
    restored_at: Count = 0
    """The revision of this table at the end of the restore. Entries with higher revisions were changed since."""

    def is_continuation_of(self, copy: TableCopy) -> bool:
        """Return True if this replicated table is at least as new as a node's on-disk `copy`.

        That is the case if the copy was made from this table, or from a lost table that this one replaces.
        """
        if copy.fork is not None:
            return copy.position <= self.positions.get(copy.fork.id, 0)
        if copy.table.id == self.id:
            return True
        if copy.position and copy.table.id in self.positions:
            return copy.position <= self.positions[copy.table.id]
        return copy.table.id in self.replaces

    def is_behind(self, copy: TableCopy) -> bool:
        """Return True if this replicated table was restored from data that is older than a node's on-disk `copy`."""
        lineage = {copy.table.id, *copy.table.replaces, *copy.table.positions}
        return (
            bool(copy.position)
            and not self.is_continuation_of(copy)
            and (copy.fork is not None or not lineage.isdisjoint(self.positions))
        )

    def locate_difference(self, copy: TableCopy) -> tuple[int, int]:
        """Return the last common revision, in the numbers of a `copy` that this table is behind and in its own."""
        if copy.fork is not None and copy.fork.id not in self.positions:
            return copy.fork.after, copy.fork.after
        return self.positions.get(copy.fork.id if copy.fork else copy.table.id, 0), self.restored_at


@dataclass(frozen=True, slots=True)
class TableCopy:
    """Describes a node's on-disk copy of a replicated table.

    `table` identifies the source table, and `position` is the last revision copied (0 if unknown).
    """

    table: TableId = field(default_factory=TableId)
    position: Count = 0
    marks: Marks = ()
    """The marks of the table's timeline that the copy has seen."""
    fork: Mark | None = None
    """The mark at which the engine's table left the history of this copy, if it did."""

    def compare(self, table: TableId, marks: Marks) -> TableCopy:
        """Return this copy with the fork of a table that has these marks, or without one."""
        fork = find_fork(marks, self.marks, self.position, is_same_table=table.id == self.table.id)
        return replace(self, fork=fork)

    async def read_marks(self, bucket: Bucket, table: TableId) -> Marks:
        """Return the marks of the table in `bucket`, for `compare`. Raises `CoordinationError`."""
        return await read_marks(bucket, self.marks, self.position, is_same_table=table.id == self.table.id)

    def is_newer_than(self, other: TableCopy) -> bool:
        """Return True if this on-disk copy has changes that `other` lacks.

        Both must be copies of the same replicated table or of its successors; otherwise the result is False.
        """
        if self.table.id == other.table.id:
            return self.position > other.position
        return self.table.is_continuation_of(other)


def new_table_id(entropy: Entropy) -> TableId:
    """Return a random ID for a new replicated table."""
    return TableId(id=entropy.bytes(16).hex())


def renew_table_id(table: TableId, lost_copies: Iterable[TableCopy], entropy: Entropy) -> TableId:
    """Return a new random ID for a restored replicated table.

    The `replaces` field of the result lists the table's former IDs and the IDs of `lost_copies`, so that nodes treat
    such copies as outdated.
    """
    replaces, positions = list(table.replaces), dict(table.positions)
    for copy in lost_copies:
        replaces += [*copy.table.replaces, copy.table.id]
        branch = copy.fork.id if copy.fork else copy.table.id
        for name, position in (*copy.table.positions.items(), (branch, copy.position)):
            if position and name != table.id:
                positions[name] = max(position, positions.get(name, 0))
    former_ids = [name for name in dict.fromkeys([*positions, *replaces, table.id]) if _ID.fullmatch(name)]
    former_ids = former_ids[-MAX_REPLACED:]
    return replace(
        new_table_id(entropy),
        replaces=tuple(former_ids),
        positions={name: positions[name] for name in former_ids if name in positions},
    )


def new_id_for_table_restored_from_copy(copy: TableCopy, entropy: Entropy) -> TableId:
    """Return a new ID for a replicated table that the master restores from its own on-disk copy.

    Other nodes may have newer copies.

    The lost table's ID is left out of `replaces`.
    """
    table = renew_table_id(TableId(), [copy], entropy)
    return replace(table, replaces=tuple(name for name in table.replaces if name != copy.table.id))


def encode_table_id(table: TableId) -> bytes:
    """Encode the table id as the JSON value of a bucket entry."""
    values: Document = {"table": table.id, "replaces": list(table.replaces)}
    if table.positions:
        values |= {"positions": dict(table.positions), "restored_at": table.restored_at}
    return json.dumps(values, separators=(",", ":")).encode()


def decode_table_id(text: bytes) -> TableId:
    """Decode a table id from JSON. An object without an id gives an empty id. Raises `PeerError` for invalid input."""
    values = decode(text, Document)
    raw_id, replaced = values.get("table", ""), values.get("replaces", [])
    if not isinstance(replaced, list) or len(replaced) > MAX_REPLACED:
        raise PeerError("a table's id lists too many former ids")
    if not all(
        isinstance(candidate_id, str) and _ID.fullmatch(candidate_id)
        for candidate_id in [*([raw_id] if raw_id else []), *replaced]
    ):
        raise PeerError("a table's id is out of range")
    fields: Document = {**values, "id": raw_id}
    return validate_and_convert(fields, TableId)


async def get_or_create_table_id(bucket: Bucket, key: str, entropy: Entropy) -> TableId:
    """Return the table id stored under `key`, and create it if there is none. The bucket may raise `CoordinationError`.

    A restricted node may not create the id. It gets an empty id until another node has created one.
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
    return _table_id_from_entry(entry)


async def get_stored_table_id(bucket: Bucket, key: str) -> TableId:
    """Return the table id stored under `key`, or an empty id if there is none."""
    return _table_id_from_entry(await bucket.get(key))


def _table_id_from_entry(entry: BucketEntry | None) -> TableId:
    return TableId() if entry is None else decode_table_id(entry.value)


async def supersede_table_copies(
    bucket: Bucket, key: str, lost_copies: Sequence[TableCopy], entropy: Entropy
) -> None:
    """Store a new ID for a replicated table that marks `lost_copies` as outdated.

    The nodes that hold those on-disk copies then adopt the table's current content.
    """
    while True:
        entry = await bucket.get(key)
        if entry is None:
            raise ClusterUnavailable(
                "no master has filled the cluster engine yet: run the command again in a minute"
            )
        table = renew_table_id(decode_table_id(entry.value), lost_copies, entropy)
        try:
            # returns the table's last revision
            revision = await bucket.update(key, entry.value, entry.revision)
            await bucket.update(key, encode_table_id(replace(table, restored_at=revision)), revision)
            return
        except WrongRevision:
            continue


def is_mass_removal(removed_count: int, total_count: int) -> bool:
    """Return True if so many items were removed at once that a failure is more likely than an operator's command."""
    return removed_count > total_count * MAX_REMOVED_SHARE
