"""`client.keys`: the registered agents and their keys, one line for each. Pure.

    001 web01 any 7f1c...64 hex...7e6f        ID NAME IP KEY, one space between fields
    003 !old-agent any 1111...                a removed entry: `!` or `#` in front of the name
    # comment                                 lines that begin with `#` or a blank are ignored

Source: docs/protocol/agent-channel.md 2.4, 2.7.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from garrison.core.errors import Diagnostic

MAX_LINE_BYTES = 2047
"""Maximum length of a line in `client.keys`, as in stock Wazuh agents and managers."""

_LINE = re.compile(r"(?P<id>\S+) (?P<name>\S+) (?P<ip>\S+) (?P<key>.+)")
_LEADING_DIGITS = re.compile(r"\d+")


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyEntry:
    """One agent's entry in `client.keys`. `ip` is `any`, an address or a network; `key` is the text in the file."""

    id: str
    name: str
    ip: str
    key: str = field(repr=False)

    def format_line(self) -> str:
        """Return the entry as a line of `client.keys`, without the newline."""
        return f"{self.id} {self.name} {self.ip} {self.key}"

    def key_hash(self) -> str:
        """Return the hex SHA-1 of id, name and key, which an agent with this key sends as `K:` when it enrolls."""
        text = f"{self.id}{self.name}{self.key}".encode()
        return hashlib.sha1(text, usedforsecurity=False).hexdigest()


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyFile:
    """A parsed `client.keys`: its active and removed entries in order, the highest id, and a diagnostic for each
    invalid line.
    """

    entries: tuple[KeyEntry, ...]
    removed: tuple[KeyEntry, ...]
    highest_id: int
    faults: tuple[Diagnostic, ...]


def decode_key_line(line: str) -> KeyEntry | None:
    """Parse one line of `client.keys`; return None if it is invalid.

    The name of a removed agent keeps its leading `!` or `#`.
    """
    match = _LINE.fullmatch(line)
    if match is None or not match["id"].isascii() or not match["id"].isdigit() or len(line) > MAX_LINE_BYTES:
        return None
    return KeyEntry(id=match["id"], name=match["name"], ip=match["ip"], key=match["key"])


def iter_key_lines(text: str) -> Iterator[tuple[int, str]]:
    """Yield the number and text of each line of `client.keys`, skipping comments and empty lines, and stripping a
    trailing CR.
    """
    for number, line in enumerate(text.split("\n"), 1):
        line = line.removesuffix("\r")
        if line and line[0] not in "# ":
            yield number, line


def decode_key_file(text: str, path: str = "client.keys") -> KeyFile:
    """Parse the text of `client.keys` into its entries, with a diagnostic for each invalid line."""
    entries: list[KeyEntry] = []
    removed: list[KeyEntry] = []
    diagnostics: list[Diagnostic] = []
    highest = 0
    for number, line in iter_key_lines(text):
        if (digits := _LEADING_DIGITS.match(line)) and len(digits.group()) <= 8:
            highest = max(highest, int(digits.group()))
        entry = decode_key_line(line)
        if entry is None:
            diagnostics.append(
                Diagnostic(
                    path=path,
                    line=number,
                    found="invalid line",
                    expected="expected ID NAME IP KEY with one space between them",
                )
            )
        else:
            (removed if entry.name[0] in "!#" else entries).append(entry)
    return KeyFile(
        entries=tuple(entries), removed=tuple(removed), highest_id=highest, faults=tuple(diagnostics)
    )


def encode_key_file(entries: Iterable[KeyEntry], removed: Iterable[KeyEntry] = ()) -> str:
    """Return the text of `client.keys`: the active entries, then the removed ones."""
    return "".join(f"{entry.format_line()}\n" for entry in (*entries, *removed))


def next_agent_id(highest_id: int) -> str:
    """Return the agent id after `highest_id`, padded with zeros to at least three digits."""
    return f"{highest_id + 1:03d}"
