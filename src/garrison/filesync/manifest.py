"""The manifest of shared files, and the plan for the differences between it and a disk. Pure.

The manifest in the engine maps each path to the SHA-256 of its content. Each node compares three states for every
path:

    base     the last state that disk and manifest had in common (kept over restarts)
    local    the present state of its disk
    truth    the present state of the manifest

If the master's local file differs from the base, somebody edited it there, and the master publishes it. In all other
cases the node writes the manifest's file to its disk. An engine that lost its data has an empty manifest. That never
means "delete": the master publishes all its files, and the other nodes wait for them.

Both sides check each path against the catalogue, so that no other file is ever read or written (security class T3).
"""

from __future__ import annotations

import json
import re
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass
from typing import Annotated, Any

from msgspec import Meta

from garrison.coordination.records import decode_record
from garrison.coordination.table_id import TableCopy, TableId, decode_table_id, encode_table_id
from garrison.core.errors import PeerError

FOLDERS = {
    "etc/shared": "groups",
    "etc/rules": "rules",
    "etc/decoders": "decoders",
    "etc/lists": "lists",
    "etc/vulnerabilities": "vulnerabilities",
}
"""Folder below the home -> the kind of change that listeners receive."""

FILES = {"etc/authd.pass": "password"}

FEED = "etc/vulnerabilities/feed.json"
"""Names the parts of the vulnerability feed."""

COMPLETE = "complete"
"""The key of the table's id. It exists once a master has published all its files."""

_TABLE, _ORIGIN = "table", "origin"
"""Members of the base on disk: the table's id, and the whole `TableCopy`. They are no valid paths, so earlier versions
ignore them."""

MAX_PATH_BYTES = 400
MAX_PART_BYTES = 200
"""Length of one folder or file name. The disk allows 255, and a file that is being written has a longer name."""

MAX_FILE_BYTES = 32 * 1024 * 1024
"""A larger file is not shared, and the status names it."""

_PART = re.compile(
    r"[A-Za-z0-9_@+=,:;!()\[\]{}~#%$&'^ \u0080-\U0010ffff-]"
    r"[A-Za-z0-9_.@+=,:;!()\[\]{}~#%$&'^ \u0080-\U0010ffff-]{0,199}"
)
_GENERATED = re.compile(r"merged\.mg.*|.*\.(swp|swx|tmp|cdb)|.*~")


@dataclass(frozen=True, slots=True, kw_only=True)
class SharedItem:
    """One shared file as content: SHA-256 in hex and size in bytes."""

    digest: Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
    size: Annotated[int, Meta(ge=0, le=MAX_FILE_BYTES)]


@dataclass(frozen=True, slots=True)
class PublishFile:
    """Publishes a newer file of the master's disk."""

    path: str


@dataclass(frozen=True, slots=True)
class WithdrawFile:
    """Deletes a file from the manifest, because it is gone from the master's disk."""

    path: str


@dataclass(frozen=True, slots=True)
class WriteFile:
    """Writes the manifest's file to this disk. `edited` is true when this replaces an edit on this disk."""

    path: str
    item: SharedItem
    edited: bool


@dataclass(frozen=True, slots=True)
class DeleteFile:
    """Deletes a file from this disk that is not in the manifest. `edited` is true when it was created here."""

    path: str
    edited: bool


Step = PublishFile | WithdrawFile | WriteFile | DeleteFile
Tree = Mapping[str, SharedItem]


def shared_file_kind(path: str) -> str | None:
    """The kind in FOLDERS or FILES for a path that may be shared; None for any other.

    Such a path is relative, below a folder of the catalogue, and has printable parts that do not begin with a dot.
    Generated bundles and temporary files of editors are not shared.
    """
    if path in FILES:
        return FILES[path]
    for folder, kind in FOLDERS.items():
        if path.startswith(folder + "/") and _is_valid_relative_path(path[len(folder) + 1 :]):
            return kind
    return None


def _is_valid_relative_path(rest: str) -> bool:
    if len(rest.encode("utf-8", "surrogatepass")) > MAX_PATH_BYTES:
        return False
    parts = rest.split("/")
    is_named_well = rest.isprintable() and all(
        _PART.fullmatch(part) and len(part.encode()) <= MAX_PART_BYTES for part in parts
    )
    return is_named_well and not _GENERATED.fullmatch(parts[-1])


def is_feed_part(path: str) -> bool:
    """True for a part of the vulnerability feed. Parts are large and change daily, so they have no versions."""
    return shared_file_kind(path) == "vulnerabilities" and path.endswith(".part")


def is_generated(path: str) -> bool:
    """True for a hidden file, a bundle, or a temporary file: other nodes do not need it."""
    parts = path.split("/")
    return any(part.startswith(".") for part in parts) or _GENERATED.fullmatch(parts[-1]) is not None


def plan_sync_steps(
    base: Tree, local: Tree, truth: Tree, *, is_master: bool, is_complete: bool
) -> list[Step]:
    """The steps that make disk and manifest equal, sorted by path.

    `is_complete` is False before a master has published all its files. Until then a master publishes all it has, and
    no node deletes anything.
    """
    steps: list[Step] = []
    for path in sorted({*local, *truth, *base}):
        here, there = local.get(path), truth.get(path)
        if here != there:
            choose = _plan_step if is_complete else _plan_initial_step
            step = choose(path, base.get(path), here, there, is_master)
            if step is not None:
                steps.append(step)
    return steps


def _plan_step(
    path: str, base: SharedItem | None, here: SharedItem | None, there: SharedItem | None, is_master: bool
) -> Step | None:
    edited_here = here != base
    if is_master and edited_here and (base is not None or there is None):
        return PublishFile(path) if here is not None else WithdrawFile(path)
    if there is not None:
        return WriteFile(path, there, edited=base is not None and edited_here)
    return DeleteFile(path, edited=edited_here)


def _plan_initial_step(
    path: str, base: SharedItem | None, here: SharedItem | None, there: SharedItem | None, is_master: bool
) -> Step | None:
    """The step while the manifest is not complete: files are only added or published."""
    if is_master and here is not None and (base is not None or there is None):
        return PublishFile(path)
    return WriteFile(path, there, edited=False) if there is not None else None


def only_adds(steps: Iterable[Step], local: Container[str]) -> bool:
    """True when no step deletes or replaces one of the `local` paths, or a file of the truth."""
    return all(
        isinstance(step, PublishFile) or (isinstance(step, WriteFile) and step.path not in local)
        for step in steps
    )


def find_identical_files(local: Tree, truth: Tree) -> dict[str, SharedItem]:
    """The files that are equal on disk and in the manifest: the next base."""
    return {path: item for path, item in truth.items() if local.get(path) == item}


def decode_item(value: bytes) -> SharedItem:
    """The item of a manifest entry; `PeerError` for anything else."""
    return decode_record(value, SharedItem)


def encode_base(tree: Tree, copy: TableCopy) -> bytes:
    """The base and its origin, as text for this node's disk."""
    rows: dict[str, list[str | int]] = {path: [item.digest, item.size] for path, item in sorted(tree.items())}
    if copy.table.id:
        rows |= {_TABLE: [copy.table.id, 0], _ORIGIN: [encode_table_id(copy.table).decode(), copy.position]}
    return json.dumps(rows).encode()


def decode_base(text: bytes) -> tuple[dict[str, SharedItem], TableCopy]:
    """The base and its origin; empty for a damaged text, after which the node compares all files again."""
    try:
        fields: Any = json.loads(text)
        tree = {
            path: SharedItem(digest=str(digest), size=int(size))
            for path, (digest, size) in fields.items()
            if shared_file_kind(path)
        }
        if _ORIGIN in fields:
            table, position = fields[_ORIGIN]
            return tree, TableCopy(decode_table_id(table.encode()), int(position))
        return tree, TableCopy(TableId(id=str(fields.get(_TABLE, [""])[0])))
    except (ValueError, TypeError, AttributeError, IndexError, PeerError):
        return {}, TableCopy()
