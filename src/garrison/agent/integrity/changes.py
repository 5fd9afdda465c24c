"""Tracks the state of monitored files, and builds the FIM events for their changes. Pure.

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
"""Memory limit for the compressed file copies from which `report_changes` computes diffs."""

MAX_DIFF_CHARS = 6000
"""Maximum length of one file's diff, so that it fits into one message even after escaping."""

MAX_COMPARED_LINES = 300
"""Maximum number of lines in a changed region that are diffed line by line. A larger region becomes a single hunk."""

EMPTY_ATTRIBUTES: dict[str, str | int] = {
    "size": 0, "perm": "", "attributes": "", "uid": "", "gid": "", "user_name": "", "group_name": "", "mtime": 0,
    "inode": "0", "hash_md5": "", "hash_sha1": "", "hash_sha256": "",
}  # fmt: skip
"""Placeholder values for file attributes that are not monitored, in the order in which the row checksum uses them."""


@dataclass(frozen=True, slots=True)
class ExaminedFile:
    """The checked attributes of a file. `content` is set for text files with `report_changes`."""

    attributes: Mapping[str, str | int]
    content: bytes | None = None
    is_too_large: bool = False
    """True if the file was too large to be hashed."""


def build_file_row(attributes: Mapping[str, str | int], unix_time: int) -> ScannedRow:
    """Build a file's row for the FIM table, with its checksum, from the monitored attributes."""
    values = {**EMPTY_ATTRIBUTES, **attributes}
    checksum = sha1_hex(":".join(str(values[name]) for name in EMPTY_ATTRIBUTES).encode())
    return ScannedRow(checksum, compact_json({**values, "type": "file"}), unix_time)


def rows_differ_in_common_attributes(before: ScannedRow, after: ScannedRow) -> bool:
    """Return True if two file rows differ in an attribute for which both have a value."""
    old, new = before.attributes, after.attributes
    return any(
        old[name] != new[name] and empty not in (old[name], new[name])
        for name, empty in EMPTY_ATTRIBUTES.items()
    )


def encode_syscheck_message(message_type: str, data: Mapping[str, object]) -> bytes:
    """Encode a FIM message of the type `event`, `scan_start` or `scan_end` for the manager."""
    return b"8:syscheck:" + compact_json({"type": message_type, "data": data})


class WatchedFileTable(ScannedTable):
    """The state of all monitored files, keyed by path.

    It is synchronized with the manager as the component `fim_file`.
    """

    def __init__(self) -> None:
        super().__init__("fim_file", "fim_file")
        self._copies: dict[str, bytes] = {}
        self._copies_bytes = 0

    def list_paths_under(self, path: str) -> list[str]:
        """Return the tracked paths that equal `path` or lie below it at any depth."""
        folder = path.rstrip("/") + "/"
        inside = [key for key in self.keys_between(folder, folder[:-1] + "0") if key.startswith(folder)]
        return [path, *inside] if path in self.rows else inside

    def record_file_state(
        self, path: str, examined_file: ExaminedFile | None, unix_time: int
    ) -> dict[str, object] | None:
        """Record a monitored file's current state, and return the data for its FIM event.

        Returns None if the file is unchanged. `examined_file` is None if the file no longer exists.
        """
        old = self.rows.get(path)
        data: dict[str, object] = {"path": path, "timestamp": unix_time, "version": 2}
        if examined_file is None:
            self._replace_content_copy(path, None)
            return data | {"type": "deleted", "attributes": self.remove(path).attributes} if old else None
        row = build_file_row(examined_file.attributes, unix_time)
        if old is not None and old.checksum == row.checksum:
            if path not in self._copies:  # the row comes from the saved baseline
                self._replace_content_copy(path, examined_file.content)
            return None
        self.put(path, row)
        copy = self._replace_content_copy(path, examined_file.content)
        data["attributes"] = {**examined_file.attributes, "type": "file", "checksum": row.checksum}
        if old is None:
            return data | {"type": "added"}
        if copy is not None and examined_file.content is not None and copy != examined_file.content:
            data["content_changes"] = format_normal_diff(copy, examined_file.content)
        before = old.attributes
        changed = [name for name, value in examined_file.attributes.items() if before[name] != value]
        return data | {
            "type": "modified",
            "old_attributes": {
                name: before[name] for name in (*examined_file.attributes, "type", "checksum")
            },
            "changed_attributes": [
                "permission" if name == "perm" else name.removeprefix("hash_") for name in changed
            ],
        }

    @property
    def has_memory_for_content_copies(self) -> bool:
        """True while memory remains for the file copies from which diffs are computed."""
        return self._copies_bytes < MAX_COPIES_BYTES

    def _replace_content_copy(self, path: str, content: bytes | None) -> bytes | None:
        old = self._copies.pop(path, b"")
        self._copies_bytes -= len(old)
        if content is not None and self.has_memory_for_content_copies:
            self._copies[path] = zlib.compress(content, 1)
            self._copies_bytes += len(self._copies[path])
        return zlib.decompress(old) if old else None


def format_normal_diff(before: bytes, after: bytes) -> str:
    """Return the changed lines in the default format of diff(1), truncated at MAX_DIFF_CHARS."""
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

    def format_line_range(begin: int, end: int) -> bytes:
        return b"%d,%d" % (skipped + begin + 1, skipped + end) if end - begin > 1 else b"%d" % (skipped + end)

    lines = []
    for old_begin, old_end, new_begin, new_end in hunks:
        letter = b"a" if old_begin == old_end else b"d" if new_begin == new_end else b"c"
        lines.append(format_line_range(old_begin, old_end) + letter + format_line_range(new_begin, new_end))
        lines += [b"< " + line for line in old[old_begin:old_end]] + [b"---"] * (letter == b"c")
        lines += [b"> " + line for line in new[new_begin:new_end]]
    text = b"\n".join([*lines, b""]).decode("utf-8", "replace")
    return text if len(text) <= MAX_DIFF_CHARS else text[:MAX_DIFF_CHARS] + "\nMore changes..."
