"""Lines of a growing file, and the position in it. Pure.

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

MAX_LINE_BYTES = 65278
"""The longest text that fits into one message."""

MAX_FILES = 1000
"""Followed files of one agent, as in stock agents."""

SAMPLE_CHARS = 64
"""Length of the sample in the log of a line that is too long."""

HEAD_BYTES = 256
"""The first bytes of a file, which distinguish it from another one with the same inode."""


@dataclass(frozen=True, slots=True)
class LogLine:
    """One line without its newline; `end` is the file offset behind it. `was_cut` marks a line that was too long."""

    text: bytes
    end: int
    was_cut: bool = False


class Splitter:
    """Splits file content into lines. It holds at most one incomplete line of MAX_LINE_BYTES + 1 bytes."""

    def __init__(self, offset: int) -> None:
        self._offset = offset
        self._partial = bytearray()
        self.dropped = 0
        """Number of lines with a NUL byte."""

    @property
    def offset(self) -> int:
        """File offset of the next byte to feed."""
        return self._offset

    @property
    def holds_partial(self) -> bool:
        """True when it holds a line without a newline."""
        return bool(self._partial)

    def feed(self, data: bytes) -> list[LogLine]:
        """The lines that are complete with `data`, the content at `offset`."""
        lines: list[LogLine] = []
        start = 0
        while (newline := data.find(b"\n", start)) >= 0:
            self._append_partial(data[start:newline])
            lines.append(self._complete_line(self._offset + newline + 1))
            start = newline + 1
        self._append_partial(data[start:])
        self._offset += len(data)
        return self._without_binary(lines)

    def finish(self) -> list[LogLine]:
        """The last line of a file that will not grow any more, even without its newline."""
        if not self._partial:
            return []
        return self._without_binary([self._complete_line(self._offset)])

    def _without_binary(self, lines: list[LogLine]) -> list[LogLine]:
        texts = [line for line in lines if b"\0" not in line.text]
        self.dropped += len(lines) - len(texts)
        return texts

    def _append_partial(self, piece: bytes) -> None:
        left = MAX_LINE_BYTES + 1 - len(self._partial)
        self._partial += piece[:left]

    def _complete_line(self, end: int) -> LogLine:
        was_cut = len(self._partial) > MAX_LINE_BYTES
        line = LogLine(bytes(self._partial[:MAX_LINE_BYTES]), end, was_cut)
        self._partial.clear()
        return line


def too_long_text(path: str, line: LogLine) -> str:
    """Log text for a line that was cut. The length in it is the one that stock agents report."""
    sample = line.text[:SAMPLE_CHARS].decode("utf-8", "replace")
    return f"Large message size from file '{path}' (length = {MAX_LINE_BYTES + 1}): '{sample}'..."


@dataclass(frozen=True, slots=True, kw_only=True)
class Position:
    """The position up to which a file was sent. Inode and first bytes identify the file, so that a rotation is
    noticed. `target` is the file behind `path` if that is a symbolic link."""

    path: str
    device: int
    inode: int
    offset: int
    head_bytes: int
    head_sha1: str
    target: str = ""


class FilePattern(NamedTuple):
    """`<location>` and `<exclude>` of a source."""

    location: str
    exclude: str


def make_position(path: str, device: int, inode: int, offset: int, head: bytes, target: str = "") -> Position:
    """The position `offset` in `path`. `head` holds the first bytes; only those before `offset` are used."""
    known = head[: min(HEAD_BYTES, offset)]
    return Position(
        path=path,
        device=device,
        inode=inode,
        offset=offset,
        head_bytes=len(known),
        head_sha1=hashlib.sha1(known, usedforsecurity=False).hexdigest(),
        target=target,
    )


def is_text(head: bytes) -> bool:
    """True when a file that begins with `head` holds UTF-8 text. Its last character may be cut."""
    try:
        codecs.getincrementaldecoder("utf-8")().decode(head)
    except UnicodeDecodeError:
        return False
    return b"\0" not in head


def is_continued_by(saved: Position, *, device: int, inode: int, size: int, head: bytes) -> bool:
    """True when the file is the one of `saved`, grown or unchanged."""
    if (saved.device, saved.inode) != (device, inode) or size < saved.offset:
        return False
    known = head[: saved.head_bytes]
    return hashlib.sha1(known, usedforsecurity=False).hexdigest() == saved.head_sha1


def encode_positions(positions: Iterable[Position]) -> bytes:
    """The text of queue/logcollector/positions.json; positions stay in their order."""
    entries = [
        {
            "path": one.path,
            "device": one.device,
            "inode": one.inode,
            "offset": one.offset,
            "head_bytes": one.head_bytes,
            "head_sha1": one.head_sha1,
            "target": one.target,
        }
        for one in positions
    ]
    return json.dumps({"version": 1, "files": entries}, indent=1).encode()


def decode_positions(text: bytes) -> list[Position]:
    """The positions in a text of `encode_positions`. Raises ValueError for another text."""
    value = json.loads(text)
    if not isinstance(value, dict) or value.get("version") != 1 or not isinstance(value.get("files"), list):
        raise ValueError("it holds no list of positions")
    return [_decode_entry(entry) for entry in value["files"]]


def _decode_entry(entry: object) -> Position:
    if not isinstance(entry, dict):
        raise ValueError("a position is not an object")
    numbers = {name: entry.get(name) for name in ("device", "inode", "offset", "head_bytes")}
    if not all(type(number) is int and number >= 0 for number in numbers.values()):
        raise ValueError("a position holds a wrong number")
    path, head_sha1, target = entry.get("path"), entry.get("head_sha1"), entry.get("target", "")
    if not (isinstance(path, str) and isinstance(head_sha1, str) and isinstance(target, str)):
        raise ValueError("a position holds a wrong text")
    return Position(
        path=path, head_sha1=head_sha1, target=target, **{k: int(str(v)) for k, v in numbers.items()}
    )


_DIRECTIVE = re.compile(r"%[A-Za-z%]")
_ROTATED = re.compile(r"[._-][0-9][0-9T._:-]*")
_MAGIC = re.compile(r"[*?\[]")


def expand_date(pattern: str, local_time: time.struct_time) -> str:
    """`pattern` with the values of `local_time` for its strftime directives (`%Y`, `%m`, `%d`, …)."""
    return _DIRECTIVE.sub(lambda match: time.strftime(match[0], local_time), pattern)


def could_match(pattern: str, path: str) -> bool:
    """True when `pattern` names `path` at some date."""
    return PurePath(path).match(re.sub(r"\*+", "*", _DIRECTIVE.sub("*", pattern)))


def is_rotated_name(name: str, of: str) -> bool:
    """True when `name` is the file name `of` with a number or a date, such as `app.log.2` or `app.log-20260105`."""
    return name.startswith(of) and _ROTATED.fullmatch(name, len(of)) is not None


def is_glob(pattern: str) -> bool:
    """True when `pattern` can match several files."""
    return _MAGIC.search(pattern) is not None
