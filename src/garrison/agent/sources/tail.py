"""Splits a growing log file into lines, and represents the read position in it. Pure.

A line ends with `\\n`; `\\r` stays, and empty lines count. A line with a NUL byte is dropped. An incomplete last line
waits for its newline. A line is cut at MAX_LINE_BYTES. Each line has the offset behind its newline, so that reading can
continue there after the line was sent.

    offset 0          position             read
    |  sent           |  read, not sent    |  not read yet
Source: docs/protocol/agent-channel.md 8.4.
"""

from __future__ import annotations

import codecs
import hashlib
import json
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import PurePath
from typing import NamedTuple

from garrison.core.decoding import load_json

MAX_LINE_BYTES = 65278
"""Maximum length of a log line or event text that fits into one agent message."""

MAX_FILES = 1000
"""Maximum number of log files that one agent follows, as in Wazuh agents."""

SAMPLE_CHARS = 64
"""How many characters of an overlong log line are quoted in the error message."""

HEAD_BYTES = 256
"""How many leading bytes fingerprint a log file, to tell it apart from another file that reuses its inode."""

PartialLines = tuple[bytes, ...]
"""The lines of a container that have begun before an offset, and that end after it."""


@dataclass(slots=True)
class LogLine:
    """One log line without its newline.

    `end` is the file offset just after the line. `was_cut` is True if the line was too long and was truncated.
    """

    text: bytes
    end: int
    was_cut: bool = False


class LineSplitter:
    """Splits file content into lines. It holds at most one incomplete line of MAX_LINE_BYTES + 1 bytes."""

    def __init__(self, offset: int) -> None:
        self._offset = offset
        self._partial = bytearray()
        self.dropped = 0
        """Number of lines dropped because they contain a NUL byte."""

    @property
    def offset(self) -> int:
        """File offset of the next byte to feed."""
        return self._offset

    @property
    def has_partial_line(self) -> bool:
        """True if an incomplete line is waiting for its newline."""
        return bool(self._partial)

    def feed(self, data: bytes) -> list[LogLine]:
        """Add the next chunk of file content, and return the lines that it completes."""
        *texts, rest = data.split(b"\n")
        lines: list[LogLine] = []
        end = self._offset
        for text in texts:
            end += len(text) + 1
            if self._partial or len(text) > MAX_LINE_BYTES:
                self._append_to_partial_line(text)
                lines.append(self._pop_buffered_line(end))
            else:
                lines.append(LogLine(text, end))
        self._append_to_partial_line(rest)
        self._offset += len(data)
        return self._drop_lines_with_nul(lines)

    def finish(self) -> list[LogLine]:
        """Return the final line of a file that will not grow any more, even though it lacks a newline."""
        if not self._partial:
            return []
        return self._drop_lines_with_nul([self._pop_buffered_line(self._offset)])

    def _drop_lines_with_nul(self, lines: list[LogLine]) -> list[LogLine]:
        texts = [line for line in lines if 0 not in line.text]
        self.dropped += len(lines) - len(texts)
        return texts

    def _append_to_partial_line(self, chunk: bytes) -> None:
        left = MAX_LINE_BYTES + 1 - len(self._partial)
        self._partial += chunk[:left]

    def _pop_buffered_line(self, end: int) -> LogLine:
        was_cut = len(self._partial) > MAX_LINE_BYTES
        line = LogLine(bytes(self._partial[:MAX_LINE_BYTES]), end, was_cut)
        self._partial.clear()
        return line


def format_line_too_long_error(path: str, line: LogLine) -> str:
    """Return the error message for a log line that was too long.

    As in Wazuh agents, the message shows a fixed length and not the line's real length.
    """
    sample = line.text[:SAMPLE_CHARS].decode("utf-8", "replace")
    return f"Large message size from file '{path}' (length = {MAX_LINE_BYTES + 1}): '{sample}'..."


@dataclass(frozen=True, slots=True, kw_only=True)
class Position:
    """The offset up to which a log file has been sent.

    The inode and a hash of the first bytes identify the file across rotations. If `path` is a symbolic link, `target`
    is the file that it points to.
    """

    path: str
    device: int
    inode: int
    offset: int
    head_bytes: int
    head_sha1: str
    target: str = ""
    partial_lines: PartialLines = ()


class FilePattern(NamedTuple):
    """The `<location>` and `<exclude>` patterns that select a log source's files."""

    location: str
    exclude: str


def make_read_position(
    path: str, device: int, inode: int, offset: int, head: bytes, target: str = ""
) -> Position:
    """Build a read position at `offset`, with a fingerprint of the file's first bytes (`head`).

    Only bytes before `offset` are used.
    """
    fingerprint_bytes = head[: min(HEAD_BYTES, offset)]
    return Position(
        path=path,
        device=device,
        inode=inode,
        offset=offset,
        head_bytes=len(fingerprint_bytes),
        head_sha1=hashlib.sha1(fingerprint_bytes, usedforsecurity=False).hexdigest(),
        target=target,
    )


def is_utf8_text(head: bytes) -> bool:
    """Return True if `head`, the first bytes of a file, is UTF-8 text. The last character may be incomplete."""
    try:
        codecs.getincrementaldecoder("utf-8")().decode(head)
    except UnicodeDecodeError:
        return False
    return b"\0" not in head


def is_same_log_file(saved_position: Position, *, device: int, inode: int, size: int, head: bytes) -> bool:
    """Return True if a file is the one that `saved_position` refers to, and has not been truncated or rewritten.

    `head` holds the file's first bytes.
    """
    if (saved_position.device, saved_position.inode) != (device, inode) or size < saved_position.offset:
        return False
    fingerprint_bytes = head[: saved_position.head_bytes]
    return hashlib.sha1(fingerprint_bytes, usedforsecurity=False).hexdigest() == saved_position.head_sha1


def encode_positions(positions: Iterable[Position]) -> bytes:
    """Encode read positions as the JSON of queue/logcollector/positions.json, preserving their order."""
    entries = [
        {
            "path": position.path,
            "device": position.device,
            "inode": position.inode,
            "offset": position.offset,
            "head_bytes": position.head_bytes,
            "head_sha1": position.head_sha1,
            "target": position.target,
            **(
                {"partial_lines": lines}
                if (lines := [line.decode("latin-1") for line in position.partial_lines])
                else {}
            ),
        }
        for position in positions
    ]
    return json.dumps({"version": 1, "files": entries}, indent=1).encode()


def decode_positions(text: bytes) -> list[Position]:
    """Decode read positions from the JSON of positions.json. Raises ValueError if it is invalid."""
    value = load_json(text)
    if not isinstance(value, dict) or value.get("version") != 1 or not isinstance(value.get("files"), list):
        raise ValueError("it holds no list of positions")
    return [_decode_position(entry) for entry in value["files"]]


def _decode_position(entry: object) -> Position:
    if not isinstance(entry, dict):
        raise ValueError("a position is not an object")
    numbers = {name: entry.get(name) for name in ("device", "inode", "offset", "head_bytes")}
    if not all(type(number) is int and number >= 0 for number in numbers.values()):
        raise ValueError("a position holds a wrong number")
    path, head_sha1, target = entry.get("path"), entry.get("head_sha1"), entry.get("target", "")
    if not (isinstance(path, str) and isinstance(head_sha1, str) and isinstance(target, str)):
        raise ValueError("a position holds a wrong text")
    lines = entry.get("partial_lines", [])
    if not isinstance(lines, list) or not all(isinstance(line, str) for line in lines):
        raise ValueError("a position holds a wrong partial line")
    return Position(
        path=path,
        head_sha1=head_sha1,
        target=target,
        partial_lines=tuple(line.encode("latin-1") for line in lines),
        **{k: int(str(v)) for k, v in numbers.items()},
    )


_DIRECTIVE = re.compile(r"%[A-Za-z%]")
_ROTATED = re.compile(r"[._-][0-9][0-9T._:-]*")
_MAGIC = re.compile(r"[*?\[]")


def expand_date(pattern: str, local_time: time.struct_time) -> str:
    """Replace the strftime directives in `pattern` (`%Y`, `%m`, `%d`, …) with the values of `local_time`."""
    return _DIRECTIVE.sub(lambda match: time.strftime(match[0], local_time), pattern)


def matches_on_any_date(pattern: str, path: str) -> bool:
    """Return True if `path` matches `pattern` when its strftime directives are treated as wildcards."""
    return PurePath(path).match(re.sub(r"\*+", "*", _DIRECTIVE.sub("*", pattern)))


def is_rotated_log_file_name(name: str, base_name: str) -> bool:
    """Return True if `name` is `base_name` plus a number or date, such as `app.log.2` or `app.log-20260105`."""
    return name.startswith(base_name) and _ROTATED.fullmatch(name, len(base_name)) is not None


def is_glob(pattern: str) -> bool:
    """Return True if `pattern` contains a wildcard."""
    return _MAGIC.search(pattern) is not None
