"""The table of watched files, and the events of their changes. Pure.

    8:syscheck:{"data":{"attributes":{…},"changed_attributes":["size"],"mode":"realtime","path":"/etc/a",…},"type":"event"}

Sources: docs/protocol/host-states.md 1.2; docs/protocol/alerts.md 7.2.
"""

from __future__ import annotations

import difflib
import zlib
from collections.abc import Mapping
from dataclasses import dataclass

from garrison.agent.states.table import ScannedRow, ScannedTable, compact_json, sha1_hex

MAX_COPIES_BYTES = 32 << 20
"""Compressed copies for `report_changes`, in memory."""

MAX_DIFF_CHARS = 6000
"""The difference of one file. With escapes, it must fit into one message."""

MAX_COMPARED_LINES = 300
"""Lines between the first and the last change that are compared one by one."""

EMPTY_ATTRIBUTES: dict[str, str | int] = {
    "size": 0, "perm": "", "attributes": "", "uid": "", "gid": "", "user_name": "", "group_name": "", "mtime": 0,
    "inode": "0", "hash_md5": "", "hash_sha1": "", "hash_sha256": "",
}  # fmt: skip
"""The values of attributes that are not checked, in the order of the row checksum."""


@dataclass(frozen=True, slots=True)
class ExaminedFile:
    """The checked attributes of a file. `content` is set for text files with `report_changes`."""

    attributes: Mapping[str, str | int]
    content: bytes | None = None
    is_too_large: bool = False
    """True when the file lacks its hashes because of its size."""


def file_row(attributes: Mapping[str, str | int], unix_time: int) -> ScannedRow:
    """The row of a file with these checked attributes."""
    values = {**EMPTY_ATTRIBUTES, **attributes}
    checksum = sha1_hex(":".join(str(values[name]) for name in EMPTY_ATTRIBUTES).encode())
    return ScannedRow(checksum, compact_json({**values, "type": "file"}), unix_time)


def differs_in_common_checks(before: ScannedRow, after: ScannedRow) -> bool:
    """True when an attribute differs that both rows have a value for."""
    old, new = before.attributes, after.attributes
    return any(
        old[name] != new[name] and empty not in (old[name], new[name])
        for name, empty in EMPTY_ATTRIBUTES.items()
    )


def syscheck_message(kind: str, data: Mapping[str, object]) -> bytes:
    """A message of the kind `event`, `scan_start` or `scan_end`."""
    return b"8:syscheck:" + compact_json({"type": kind, "data": data})


class WatchedFileTable(ScannedTable):
    """The component `fim_file`; keys are paths."""

    def __init__(self) -> None:
        super().__init__("fim_file", "fim_file")
        self._copies: dict[str, bytes] = {}
        self._copies_bytes = 0

    def keys_below(self, path: str) -> list[str]:
        """The key `path` if it exists, and the keys in that folder at any depth."""
        folder = path.rstrip("/") + "/"
        inside = [key for key in self.keys_between(folder, folder[:-1] + "0") if key.startswith(folder)]
        return [path, *inside] if path in self.rows else inside

    def change(self, path: str, found: ExaminedFile | None, unix_time: int) -> dict[str, object] | None:
        """Store the state of a file, or None for a missing one. Return the data of its event; None if it is unchanged."""
        old = self.rows.get(path)
        data: dict[str, object] = {"path": path, "timestamp": unix_time, "version": 2}
        if found is None:
            self._replace_copy(path, None)
            return data | {"type": "deleted", "attributes": self.remove(path).attributes} if old else None
        row = file_row(found.attributes, unix_time)
        if old is not None and old.checksum == row.checksum:
            if path not in self._copies:  # the row comes from the saved baseline
                self._replace_copy(path, found.content)
            return None
        self.put(path, row)
        copy = self._replace_copy(path, found.content)
        data["attributes"] = {**found.attributes, "type": "file", "checksum": row.checksum}
        if old is None:
            return data | {"type": "added"}
        if copy is not None and found.content is not None and copy != found.content:
            data["content_changes"] = normal_diff(copy, found.content)
        before = old.attributes
        changed = [name for name, value in found.attributes.items() if before[name] != value]
        return data | {
            "type": "modified",
            "old_attributes": {name: before[name] for name in (*found.attributes, "type", "checksum")},
            "changed_attributes": [
                "permission" if name == "perm" else name.removeprefix("hash_") for name in changed
            ],
        }

    @property
    def has_room_for_copies(self) -> bool:
        """False when further files get no diff."""
        return self._copies_bytes < MAX_COPIES_BYTES

    def _replace_copy(self, path: str, content: bytes | None) -> bytes | None:
        old = self._copies.pop(path, b"")
        self._copies_bytes -= len(old)
        if content is not None and self.has_room_for_copies:
            self._copies[path] = zlib.compress(content, 1)
            self._copies_bytes += len(self._copies[path])
        return zlib.decompress(old) if old else None


def normal_diff(before: bytes, after: bytes) -> str:
    """The changed lines in the default format of diff(1), cut at MAX_DIFF_CHARS."""
    old, new = before.splitlines(), after.splitlines()
    skipped = next(
        (at for at, (a, b) in enumerate(zip(old, new, strict=False)) if a != b), min(len(old), len(new))
    )
    old, new = old[skipped:], new[skipped:]
    while old and new and old[-1] == new[-1]:
        del old[-1], new[-1]
    hunks = [(0, len(old), 0, len(new))]
    if max(len(old), len(new)) <= MAX_COMPARED_LINES:
        hunks = [
            opcode[1:]
            for opcode in difflib.SequenceMatcher(None, old, new).get_opcodes()
            if opcode[0] != "equal"
        ]

    def span(begin: int, end: int) -> bytes:
        return b"%d,%d" % (skipped + begin + 1, skipped + end) if end - begin > 1 else b"%d" % (skipped + end)

    lines = []
    for old_begin, old_end, new_begin, new_end in hunks:
        letter = b"a" if old_begin == old_end else b"d" if new_begin == new_end else b"c"
        lines.append(span(old_begin, old_end) + letter + span(new_begin, new_end))
        lines += [b"< " + line for line in old[old_begin:old_end]] + [b"---"] * (letter == b"c")
        lines += [b"> " + line for line in new[new_begin:new_end]]
    text = b"\n".join([*lines, b""]).decode("utf-8", "replace")
    return text if len(text) <= MAX_DIFF_CHARS else text[:MAX_DIFF_CHARS] + "\nMore changes..."
