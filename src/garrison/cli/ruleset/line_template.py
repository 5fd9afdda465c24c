r"""Finds the fixed text and the fields in sample lines of one kind of message. Pure.

    login of user ana failed from 203.0.113.9      ->   ^login of user (\S+) failed from ([0-9A-Fa-f.:]+)\s*$
    login of user ben failed from 2001:db8::7           dstuser, srcip

Words that differ between the lines become fields. Addresses, numbers and the word after "user" are always fields.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import count, pairwise

from garrison.analysis.rules.conditions import is_address

MAX_TOKENS = 400
"""Words and signs of a line."""

_TOKEN = re.compile(
    r"\d{4}[-/]\d\d[-/]\d\d[T ][\d:.,]*\d(?:Z|[+-][\d:]{4,5})?"  # a timestamp
    r"|[0-9A-Fa-f]{0,4}:[0-9A-Fa-f]{0,4}:[0-9A-Fa-f:]*[0-9A-Fa-f]"  # an IPv6 address or a time
    r"|[\w/]+(?:[.@-][\w/]+)*|."
)
_LAST_WORD = re.compile(r"([A-Za-z_]+)[ =:'\"<\[(]*$")
_USER_WORDS = ("user", "username", "account")
_NAME_AFTER = {**dict.fromkeys((*_USER_WORDS, "for", "as"), "dstuser"), "by": "srcuser", "port": "srcport"}
_HEADER_FIELDS = ("hostname", "location", "program_name")
_DESTINATION_WORDS = ("to", "on", "dst", "dest", "dstip", "server")


@dataclass(frozen=True, slots=True)
class LineTemplate:
    """A PCRE2 pattern with one group for each of `fields`, which maps names to their value in each line."""

    pattern: str
    fields: dict[str, list[str]]
    description: str


def escape_pattern(text: str) -> str:
    """Return a pattern for exactly this text that is safe inside the XML dialect, which has no entities."""
    text = re.sub(r"[\\^$.|?*+()\[\]{}]", r"\\\g<0>", text)
    return re.sub(r"[<\x00-\x1f]", lambda found: f"\\x{ord(found[0]):02x}", text)


def find_template(lines: Sequence[str]) -> LineTemplate | None:
    """Return the template that matches all lines; None if they share no word. Raises `ValueError` for long lines."""
    rows = [["", *_TOKEN.findall(line.rstrip()), ""] for line in lines]
    for number, row in enumerate(rows, 1):
        if len(row) - 2 > MAX_TOKENS:
            raise ValueError(
                f"sample {number} has more than {MAX_TOKENS} words and signs; write its rule by hand"
            )
    anchors = _find_fixed_tokens(rows)
    if not any(len(rows[0][places[0]]) > 1 for places in anchors):
        return None
    pattern, description = "^", ""
    fields: dict[str, list[str]] = {}
    for starts, ends in pairwise(anchors):
        values = ["".join(row[start + 1 : end]) for row, start, end in zip(rows, starts, ends, strict=True)]
        if any(values):
            name = _guess_field_name(description, values, fields)
            fields[name] = values
            pattern += f"({_choose_value_pattern(values)})"
            description += f"$({name})"
        word = rows[0][ends[0]]
        pattern += escape_pattern(word)
        description += re.sub(r"[<>$\\\x00-\x1f]", " ", word)
    return LineTemplate(pattern + r"\s*$", fields, description.strip())


def _find_fixed_tokens(rows: list[list[str]]) -> list[list[int]]:
    """Return the fixed tokens in order, each as its position in every row. Rows begin and end with an empty token."""
    first = rows[0][1:-1]
    positions: dict[int, list[int]] = {
        place: [] for place in range(len(first)) if not _is_variable_token(first, place)
    }
    for row in rows:
        for block in SequenceMatcher(None, first, row[1:-1], autojunk=False).get_matching_blocks():
            for step in range(block.size):
                if block.a + step in positions:
                    positions[block.a + step].append(block.b + step + 1)
    shared = [places for places in positions.values() if len(places) == len(rows)]
    return [[0] * len(rows), *shared, [len(row) - 1 for row in rows]]


def _is_variable_token(tokens: list[str], place: int) -> bool:
    token = tokens[place]
    follows_user = (
        token[0].isalpha() and _find_last_word("".join(tokens[max(0, place - 4) : place])) in _USER_WORDS
    )
    return follows_user or token[0].isdigit() or is_address(token.encode())


def _find_last_word(text: str) -> str:
    match = _LAST_WORD.search(text)
    return match[1].lower() if match else ""


def _guess_field_name(before: str, values: list[str], taken: dict[str, list[str]]) -> str:
    word = _find_last_word(before)
    if all(is_address(value.encode()) for value in values):
        name = "dstip" if word in _DESTINATION_WORDS or "srcip" in taken else "srcip"
    elif side := re.search(r"\$\((src|dst)ip\)(?:\]?:| port )$", before):
        name = f"{side[1]}port"
    elif word in ("for", "as", "by") and values[0][:1].isdigit():
        name = "value"
    else:
        name = _NAME_AFTER.get(word) or (word if word and before.rstrip("'\"").endswith("=") else "value")
    if name in _HEADER_FIELDS:
        name = f"log_{name}"
    return name if name not in taken else next(f"{name}{n}" for n in count(2) if f"{name}{n}" not in taken)


def _choose_value_pattern(values: list[str]) -> str:
    if all(is_address(value.encode()) for value in values):
        return "[0-9A-Fa-f.:]+"
    for pattern in (r"\d+", r"\S+"):
        if all(re.fullmatch(pattern, value, re.ASCII) for value in values):
            return pattern
    return ".*"
