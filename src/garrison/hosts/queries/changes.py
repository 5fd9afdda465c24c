"""Turns rows that ended and rows that began into changes as an operator sees them. Pure.

An agent reports an upgrade as a new row and a deleted one, because the version is a part of the key. Here the two
are one change. A server that listens again after its restart is no change.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from garrison.core.rpc import Document
from garrison.hosts.queries.kinds import HostKind, is_shared
from garrison.hosts.schema import SECOND

MAX_REPLACEMENT_S = 900
"""Time between the two messages of one change; a scan sends ten messages a second."""


class RowVersion(NamedTuple):
    """An item with the store's key, and the moments at which it began and ended."""

    key: int
    since: int
    until: int
    item: Document


def compared_fields(kind: HostKind, *, is_one_host: bool) -> list[str]:
    """Return the fields whose difference is a change. Inodes, process ids and times always differ between hosts."""
    return [
        name
        for name, host_field in kind.fields.items()
        if not host_field.is_gauge and (is_one_host or is_shared(host_field.sql) or name in kind.identity)
    ]


def _get_field_values(item: Document, names: Sequence[str]) -> tuple[object, ...]:
    return tuple(map(item.get, names))


def _format_label(kind: HostKind, item: Document) -> str:
    if kind.name == "ports":
        address = item.get("local.ip", "")
        return f"{item.get('protocol', '')} {f'[{address}]' if ':' in address else address}:{item.get('local.port', '')}"
    return "\\".join(item[name] for name in (kind.identity[0], "value.name") if name in item)


def _describe_change(
    kind: HostKind, compared: Sequence[str], before: Document | None, after: Document | None
) -> Document:
    fields = [name for name in compared if before.get(name) != after.get(name)] if before and after else []
    return {
        "kind": kind.name,
        "change": "added" if before is None else "removed" if after is None else "changed",
        "name": _format_label(kind, after or before or {}),
        "fields": fields,
        "before": before,
        "after": after,
    }


def diff_rows(
    kind: HostKind, before: Iterable[RowVersion], after: Iterable[RowVersion], *, is_one_host: bool
) -> list[Document]:
    """Return the changes from one set of rows to another, by name."""
    compared = compared_fields(kind, is_one_host=is_one_host)
    sides = [{_get_field_values(row.item, compared): row.item for row in rows} for rows in (before, after)]
    things: dict[object, tuple[list[Document], list[Document]]] = defaultdict(lambda: ([], []))
    for place, side in enumerate(sides):
        for values, item in side.items():
            if values not in sides[1 - place]:
                things[_get_field_values(item, kind.identity)][place].append(item)
    changes = (
        _describe_change(kind, compared, *pair) for both in things.values() for pair in zip_longest(*both)
    )
    return sorted(changes, key=lambda change: change["name"])


def build_timeline(
    kind: HostKind, ended: Iterable[RowVersion], began: Iterable[RowVersion]
) -> Iterator[tuple[int, Document]]:
    """Yield the changes of one host with their moments, in no order."""
    compared = compared_fields(kind, is_one_host=True)
    for moment, before, after in _find_replacements(kind, ended, began):
        change = _describe_change(
            kind, compared, before.item if before else None, after.item if after else None
        )
        if change["fields"] or change["change"] != "changed":
            yield moment, change


_Replacement = tuple[int, RowVersion | None, RowVersion | None]


def _find_replacements(
    kind: HostKind, ended: Iterable[RowVersion], began: Iterable[RowVersion]
) -> Iterator[_Replacement]:
    old, new = {(row.until, row.key): row for row in ended}, {(row.since, row.key): row for row in began}
    waiting: dict[object, list[_Replacement]] = defaultdict(list)
    for place in sorted({*old, *new}):
        moment, before, after = place[0], old.get(place), new.get(place)
        if before and after:
            yield moment, before, after
            continue
        halves = waiting[_get_field_values((before or new[place]).item, kind.identity)]
        first, second = (before or halves[-1][1], after or halves[-1][2]) if halves else (None, None)
        if first and second and _is_replaced(first, second):
            yield halves.pop()[0], first, second
        else:
            halves.append((moment, before, after))
    for halves in waiting.values():
        yield from halves


def _is_replaced(before: RowVersion, after: RowVersion) -> bool:
    is_near = abs(before.until - after.since) <= MAX_REPLACEMENT_S * SECOND
    return is_near and before.key != after.key and before.since < after.since and before.until < after.until
