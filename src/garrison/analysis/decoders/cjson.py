r"""Tolerant JSON parser for logs, compatible with the one that existing rules rely on. Pure.

It reads one value at the start of a text and ignores the rest. Bytes up to 0x20 count as white space. Control bytes and
invalid UTF-8 inside strings stay, and members with equal names are all kept. One bad character must not cost an event
its fields: half a surrogate pair and `\u0000` become U+FFFD, and an unknown escape stays as written. `Members.replaced`
of the root counts these characters. Source: docs/protocol/decoding.md 5.1.

Values: `Members` for objects, list, str (invalid UTF-8 as `surrogateescape`), int, float, bool, None.
"""

from __future__ import annotations

import re
from typing import Any, Final

import orjson

from garrison.analysis.decoders.members import Members as Members

MAX_DEPTH: Final = 1_000
"""Nested levels, as in 4.x: deeper JSON is refused."""
MAX_NUMBER_BYTES: Final = 63
"""Longest number in a field, as in 4.x."""
_MAX_INT, _MIN_INT = 2_147_483_647, -2_147_483_648
"""The range of an `int` in C, which cJSON uses for whole numbers."""

_SPACE: Final = re.compile(rb"[\x00-\x20]*")
_NUMBER: Final = re.compile(rb"(?:-?[0-9]++(?:\.[0-9]*+)?|-\.[0-9]++)(?:[eE][+-]?[0-9]++)?")
_STRING: Final = re.compile(rb'"([^"\\]*+(?:\\.[^"\\]*+)*+)"', re.DOTALL)
_ESCAPE: Final = re.compile(rb"\\(u[0-9a-fA-F]{4}|.?)", re.DOTALL)
_PLAIN_ESCAPES: Final = {
    b"b": b"\b",
    b"f": b"\f",
    b"n": b"\n",
    b"r": b"\r",
    b"t": b"\t",
    b'"': b'"',
    b"\\": b"\\",
    b"/": b"/",
}
_REPLACEMENT: Final = "\ufffd".encode()
_NULS: Final = re.compile(rb"\0+")
_PRINTED: Final = {8: "\\b", 9: "\\t", 10: "\\n", 12: "\\f", 13: "\\r", 34: '\\"', 92: "\\\\"}
_TO_ESCAPE: Final = re.compile(r'[\x00-\x1f"\\]')
_MINUS_ZERO: Final = re.compile(rb"[\x00-\x20\[,:]-0[eE,\]}\x00-\x20]")
"""orjson reads -0 as the integer 0, so the sign would be lost."""
_BEFORE_NUMBER: Final = b" [,:\n\t\r"
_LOOSE_COLON: Final = re.compile(rb'"[\x00-\x20]+:')


class NotJson(ValueError):
    """The text does not begin with a JSON value."""


def parse(text: bytes) -> Any:
    """Return the value at the start of `text`. Raises `NotJson`."""
    return _JsonParser(text).value_at_start()


def error_position(text: bytes) -> int:
    """Return the index of the byte at which parsing stopped."""
    parser = _JsonParser(text)
    try:
        parser.value_at_start()
    except NotJson:
        pass
    return parser.place


def parse_quickly(text: bytes) -> Any:
    """Return the same value by orjson if possible, with plain dicts for objects.

    orjson loses members with equal names; a round trip or a count of the names detects this. Such texts go to the
    tolerant parser.
    """
    try:
        value = orjson.loads(text)
    except ValueError:
        return parse(text)
    if not _round_trips(value, text):
        if count_names(value) != text.count(b'":') or _has_loose_colon(text) or _has_minus_zero(text):
            return parse(text)
        if len(text) > MAX_DEPTH and text.count(b"[") + text.count(b"{") > MAX_DEPTH:
            return parse(text)
    return parse(text) if ord("\\") in text and text.find(b"\\u0000") >= 0 else value


def _round_trips(value: Any, text: bytes) -> bool:
    """Return True if the value gives the same text again, as compact logs do. This proves that nothing was lost."""
    try:
        return orjson.dumps(value) == text
    except TypeError:  # over 255 levels
        return False


def _has_loose_colon(text: bytes) -> bool:
    """Find white space between a name and its colon. Plain searches come first, because they are ten times faster."""
    if ord("\n") in text or ord("\t") in text or ord("\r") in text or text.find(b" :") >= 0:
        return _LOOSE_COLON.search(text) is not None
    return False


def _has_minus_zero(text: bytes) -> bool:
    """Find a number that begins with -0. Dates contain `-0` too, but after a digit."""
    place = text.find(b"-0")
    while place >= 0:
        if place and text[place - 1] in _BEFORE_NUMBER:
            return _MINUS_ZERO.search(text) is not None
        place = text.find(b"-0", place + 2)
    return False


def count_names(value: Any) -> int:
    """Return the number of members of all objects in `value`."""
    count = 0
    waiting = [value]
    for item in waiting:
        if type(item) is dict:
            count += len(item)
            for part in item.values():
                kind = type(part)
                if kind is dict or kind is list:
                    waiting.append(part)
        elif type(item) is list:
            for part in item:
                kind = type(part)
                if kind is dict or kind is list:
                    waiting.append(part)
    return count


class _JsonParser:
    """A parser with its own stack, so that deep nesting causes no recursion."""

    def __init__(self, text: bytes) -> None:
        self._text = text
        self._at = 3 if text.startswith(b"\xef\xbb\xbf") else 0
        self._replaced = 0

    @property
    def place(self) -> int:
        """The current position in the text."""
        return self._at

    def value_at_start(self) -> Any:
        root: list[Any] = []
        waiting: list[Any] = [root]
        self._parse_value(root, waiting)
        while len(waiting) > 1:
            if len(waiting) > MAX_DEPTH + 1:
                raise NotJson("too many nested levels")
            self._parse_next_member(waiting)
        if self._replaced and isinstance(root[0], Members):
            root[0].replaced = self._replaced
        return root[0]

    def _skip_whitespace(self) -> int:
        match = _SPACE.match(self._text, self._at)
        self._at = match.end() if match else self._at
        return self._text[self._at] if self._at < len(self._text) else -1

    def _parse_next_member(self, waiting: list[Any]) -> None:
        """Parse one more member of the innermost open object or array, or its end."""
        inner = waiting[-1]
        is_object = isinstance(inner, Members)
        byte = self._skip_whitespace()
        if byte == (0x7D if is_object else 0x5D):
            self._at += 1
            waiting.pop()
            return
        if inner:
            if byte != 0x2C:
                raise NotJson("expected ',' or an end")
            self._at += 1
            self._skip_whitespace()
        if is_object:
            name = self._parse_string()
            if self._skip_whitespace() != 0x3A:
                raise NotJson("expected ':'")
            self._at += 1
            slot: list[Any] = []
            self._parse_value(slot, waiting)
            inner.append((name, slot[0]))
        else:
            self._parse_value(inner, waiting)

    def _parse_value(self, into: list[Any], waiting: list[Any]) -> None:
        """Append the next value to `into`. Objects and arrays are appended empty and put on `waiting`."""
        byte = self._skip_whitespace()
        text = self._text
        if byte == 0x22:
            into.append(self._parse_string())
        elif byte == 0x7B:
            self._at += 1
            into.append(Members())
            waiting.append(into[-1])
        elif byte == 0x5B:
            self._at += 1
            into.append([])
            waiting.append(into[-1])
        elif text.startswith(b"true", self._at):
            self._append_literal(into, True, 4)
        elif text.startswith(b"false", self._at):
            self._append_literal(into, False, 5)
        elif text.startswith(b"null", self._at):
            self._append_literal(into, None, 4)
        else:
            self._parse_number(into)

    def _append_literal(self, into: list[Any], value: bool | None, length: int) -> None:
        into.append(value)
        self._at += length

    def _parse_number(self, into: list[Any]) -> None:
        match = _NUMBER.match(self._text, self._at)
        if match is None:
            raise NotJson("expected a value")
        into.append(float(match[0]))
        self._at = match.end()

    def _parse_string(self) -> str:
        match = _STRING.match(self._text, self._at)
        if match is None:
            raise NotJson("expected a string")
        self._at = match.end()
        raw = match[1]
        if ord("\\") in raw:
            raw, replaced = _unescape(raw)
            self._replaced += replaced
        if 0 in raw:
            raw, replaced = replace_nuls(raw)
            self._replaced += replaced
        return raw.decode("utf-8", "surrogateescape")


def replace_nuls(raw: bytes) -> tuple[bytes, int]:
    """Return the text without NUL bytes, and the number of replacements. Outer NULs are removed, inner ones become
    U+FFFD.
    """
    return _NULS.subn(_REPLACEMENT, raw.strip(b"\0"))


def _unescape(raw: bytes) -> tuple[bytes, int]:
    """Return the unescaped text, and the number of characters that had to be replaced."""
    pieces: list[bytes] = []
    at = replaced = high = 0
    for match in _ESCAPE.finditer(raw):
        between, code = raw[at : match.start()], match[1]
        at = match.end()
        number = int(code[1:], 16) if len(code) == 5 else -1
        if high:
            if not between and 0xDC00 <= number <= 0xDFFF:
                pieces.append(chr(0x10000 + ((high - 0xD800) << 10) + (number - 0xDC00)).encode())
                high = 0
                continue
            pieces.append(_REPLACEMENT)
            replaced, high = replaced + 1, 0
        pieces.append(between)
        if 0xD800 <= number <= 0xDBFF:
            high = number
        elif 0xDC00 <= number <= 0xDFFF:
            pieces.append(_REPLACEMENT)
            replaced += 1
        elif number >= 0:
            pieces.append(chr(number).encode())
        elif code in _PLAIN_ESCAPES:
            pieces.append(_PLAIN_ESCAPES[code])
        else:
            pieces.append(match[0])
            replaced += 1
    if high:
        pieces.append(_REPLACEMENT)
        replaced += 1
    pieces.append(raw[at:])
    return b"".join(pieces), replaced


def format_number(value: float) -> str:
    """Return the text of a number in a field: a plain integer within 32 bits, else six decimals."""
    if (
        value == value
        and abs(value) != float("inf")
        and value == int(value)
        and _MIN_INT <= value <= _MAX_INT
    ):
        return str(int(value))
    return f"{float(value):f}"[:MAX_NUMBER_BYTES]


def format_array(value: list[Any]) -> str:
    """Return the text of an array as rules see it: `[1, "a", {`, with objects over several lines."""
    return _format_value(value, is_compact=False)


def format_compact(value: Any) -> str:
    """Return the text of any value without white space."""
    return _format_value(value, is_compact=True)


_AS_IT_IS: Final = -1


def _format_value(value: Any, *, is_compact: bool) -> str:
    """Print with an own stack, as the parser does. The depth _AS_IT_IS marks finished text."""
    pieces: list[str] = []
    waiting: list[tuple[Any, int]] = [(value, 0)]
    while waiting:
        item, depth = waiting.pop()
        if depth == _AS_IT_IS:
            pieces.append(item)
        elif isinstance(item, (dict, Members)):
            _push_object(item, depth, is_compact, waiting)
        elif isinstance(item, list):
            waiting.append(("]", _AS_IT_IS))
            comma = ("," if is_compact else ", ", _AS_IT_IS)
            for place in range(len(item) - 1, -1, -1):
                waiting.append((item[place], depth + 1))
                if place:
                    waiting.append(comma)
            waiting.append(("[", _AS_IT_IS))
        else:
            pieces.append(_format_scalar(item))
    return "".join(pieces)


def _push_object(
    item: Members | dict[str, Any], depth: int, is_compact: bool, waiting: list[tuple[Any, int]]
) -> None:
    """Put an object on `waiting`, its beginning on top."""
    members = item if isinstance(item, Members) else list(item.items())
    tabs = "" if is_compact else "\t" * (depth + 1)
    line, colon = ("", ":") if is_compact else ("\n", ":\t")
    waiting.append((f"{line if members else ''}{tabs[1:]}}}", _AS_IT_IS))
    for place in range(len(members) - 1, -1, -1):
        name, member = members[place]
        waiting.append((member, depth + 1))
        waiting.append((f"{',' + line if place else ''}{tabs}{_quote_string(name)}{colon}", _AS_IT_IS))
    waiting.append(("{" + line, _AS_IT_IS))


def _format_scalar(value: Any) -> str:
    if isinstance(value, str):
        return _quote_string(value)
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    return _format_number(float(value))


def _quote_string(text: str) -> str:
    try:
        return orjson.dumps(text).decode()
    except TypeError:  # invalid UTF-8
        return '"' + _TO_ESCAPE.sub(_escape_match, text) + '"'


def _escape_match(found: re.Match[str]) -> str:
    code = ord(found[0])
    return _PRINTED.get(code) or f"\\u{code:04x}"


def _format_number(value: float) -> str:
    if value != value or abs(value) == float("inf"):
        return "null"
    if value == int(value) and abs(value) <= _MAX_INT:
        return str(int(value)) if value or str(value)[0] != "-" else "-0"
    short = f"{value:.15g}"
    return short if float(short) == value else f"{value:.17g}"
