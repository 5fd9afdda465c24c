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

from garrison.analysis.decoders.cjson import Members as Members

MAX_DEPTH: Final = 1_000
"""Maximum JSON nesting depth, as in Wazuh 4.x. Deeper JSON is rejected."""
MAX_NUMBER_BYTES: Final = 63
"""Maximum length of a number's text in a decoded field, as in Wazuh 4.x."""
_MAX_INT, _MIN_INT = 2_147_483_647, -2_147_483_648
"""The range of an `int` in C, which cJSON uses for whole numbers."""

_SPACE: Final = re.compile(rb"[\x00-\x20]*")
_NUMBER: Final = re.compile(rb"(?:-?[0-9]++(?:\.[0-9]*+)?|-\.[0-9]++)(?:[eE][+-]?[0-9]++)?")
_STRING: Final = re.compile(rb'"([^"\\]*+(?>(?:\\.[^"\\]*+)*))"', re.DOTALL)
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


class NotJson(ValueError):
    """The text does not begin with a JSON value."""


class Number(float):
    """A number with its `text` as written."""

    text = ""


def parse(text: bytes) -> Any:
    """Parse the JSON value at the start of `text`, ignoring anything after it. Raises `NotJson`."""
    return _JsonParser(text).parse_first_value()


class _JsonParser:
    """A tolerant JSON parser that uses an explicit stack, so that deep nesting causes no recursion."""

    def __init__(self, text: bytes) -> None:
        self._text = text
        self._offset = 3 if text.startswith(b"\xef\xbb\xbf") else 0
        self._replaced = 0

    def parse_first_value(self) -> Any:
        root: list[Any] = []
        stack: list[Any] = [root]
        self._parse_value(root, stack)
        while len(stack) > 1:
            if len(stack) > MAX_DEPTH + 1:
                raise NotJson("too many nested levels")
            self._parse_next_member_or_close(stack)
        if self._replaced and isinstance(root[0], Members):
            root[0].replaced = self._replaced
        return root[0]

    def _skip_whitespace(self) -> int:
        match = _SPACE.match(self._text, self._offset)
        self._offset = match.end() if match else self._offset
        return self._text[self._offset] if self._offset < len(self._text) else -1

    def _parse_next_member_or_close(self, stack: list[Any]) -> None:
        """Parse one more member of the innermost open object or array, or its end."""
        inner = stack[-1]
        is_object = isinstance(inner, Members)
        byte = self._skip_whitespace()
        if byte == (0x7D if is_object else 0x5D):
            self._offset += 1
            stack.pop()
            return
        if inner:
            if byte != 0x2C:
                raise NotJson("expected ',' or an end")
            self._offset += 1
            self._skip_whitespace()
        if is_object:
            name = self._parse_string()
            if self._skip_whitespace() != 0x3A:
                raise NotJson("expected ':'")
            self._offset += 1
            slot: list[Any] = []
            self._parse_value(slot, stack)
            inner.append((name, slot[0]))
        else:
            self._parse_value(inner, stack)

    def _parse_value(self, target: list[Any], stack: list[Any]) -> None:
        """Parse the next JSON value and append it to `target`.

        An object or array is appended empty and pushed on `stack`, to be filled later.
        """
        byte = self._skip_whitespace()
        text = self._text
        if byte == 0x22:
            target.append(self._parse_string())
        elif byte == 0x7B:
            self._offset += 1
            target.append(Members())
            stack.append(target[-1])
        elif byte == 0x5B:
            self._offset += 1
            target.append([])
            stack.append(target[-1])
        elif text.startswith(b"true", self._offset):
            self._append_literal(target, True, 4)
        elif text.startswith(b"false", self._offset):
            self._append_literal(target, False, 5)
        elif text.startswith(b"null", self._offset):
            self._append_literal(target, None, 4)
        else:
            self._parse_number(target)

    def _append_literal(self, target: list[Any], value: bool | None, length: int) -> None:
        target.append(value)
        self._offset += length

    def _parse_number(self, target: list[Any]) -> None:
        match = _NUMBER.match(self._text, self._offset)
        if match is None:
            raise NotJson("expected a value")
        number = Number(match[0])
        number.text = match[0].decode()
        target.append(number)
        self._offset = match.end()

    def _parse_string(self) -> str:
        match = _STRING.match(self._text, self._offset)
        if match is None:
            raise NotJson("expected a string")
        self._offset = match.end()
        raw = match[1]
        if ord("\\") in raw:
            raw, replaced = _unescape_json_string(raw)
            self._replaced += replaced
        if 0 in raw:
            raw, replaced = replace_nuls(raw)
            self._replaced += replaced
        return raw.decode("utf-8", "surrogateescape")


def replace_nuls(raw: bytes) -> tuple[bytes, int]:
    """Strip NUL bytes from both ends of the text, and replace each inner run of NULs with U+FFFD.

    Returns the new text and the number of replacements.
    """
    return _NULS.subn(_REPLACEMENT, raw.strip(b"\0"))


def _unescape_json_string(raw: bytes) -> tuple[bytes, int]:
    """Resolve the backslash escapes of a JSON string. Returns the text and the number of invalid escapes in it."""
    chunks: list[bytes] = []
    position = replaced = high = 0
    for match in _ESCAPE.finditer(raw):
        between, code = raw[position : match.start()], match[1]
        position = match.end()
        number = int(code[1:], 16) if len(code) == 5 else -1
        if high:
            if not between and 0xDC00 <= number <= 0xDFFF:
                chunks.append(chr(0x10000 + ((high - 0xD800) << 10) + (number - 0xDC00)).encode())
                high = 0
                continue
            chunks.append(_REPLACEMENT)
            replaced, high = replaced + 1, 0
        chunks.append(between)
        if 0xD800 <= number <= 0xDBFF:
            high = number
        elif 0xDC00 <= number <= 0xDFFF:
            chunks.append(_REPLACEMENT)
            replaced += 1
        elif number >= 0:
            chunks.append(chr(number).encode())
        elif code in _PLAIN_ESCAPES:
            chunks.append(_PLAIN_ESCAPES[code])
        else:
            chunks.append(match[0])
            replaced += 1
    if high:
        chunks.append(_REPLACEMENT)
        replaced += 1
    chunks.append(raw[position:])
    return b"".join(chunks), replaced


def format_field_number(value: float) -> str:
    """Format a JSON number as a field value: a plain integer if it is whole and fits in 32 bits, otherwise with six
    decimals.
    """
    if (
        value == value
        and abs(value) != float("inf")
        and value == int(value)
        and _MIN_INT <= value <= _MAX_INT
    ):
        return str(int(value))
    return f"{float(value):f}"[:MAX_NUMBER_BYTES]


def format_array(value: list[Any]) -> str:
    """Format a JSON array as the text that rules match against, in cJSON's pretty-printed style.

    Elements are separated by `, `, and nested objects span several lines.
    """
    return _format_value(value, is_compact=False)


_PREFORMATTED: Final = -1
_EPSILON: Final = 2.0**-52


def _format_value(value: Any, *, is_compact: bool) -> str:
    """Format a JSON value like cJSON does, using an explicit stack instead of recursion.

    A stack entry with the depth _PREFORMATTED is finished text.
    """
    chunks: list[str] = []
    stack: list[tuple[Any, int]] = [(value, 0)]
    while stack:
        item, depth = stack.pop()
        if depth == _PREFORMATTED:
            chunks.append(item)
        elif isinstance(item, (dict, Members)):
            _push_object_tokens(item, depth, is_compact, stack)
        elif isinstance(item, list):
            stack.append(("]", _PREFORMATTED))
            comma = ("," if is_compact else ", ", _PREFORMATTED)
            for index in range(len(item) - 1, -1, -1):
                stack.append((item[index], depth + 1))
                if index:
                    stack.append(comma)
            stack.append(("[", _PREFORMATTED))
        else:
            chunks.append(_format_scalar(item))
    return "".join(chunks)


def _push_object_tokens(
    item: Members | dict[str, Any], depth: int, is_compact: bool, stack: list[tuple[Any, int]]
) -> None:
    """Push a JSON object's punctuation, keys and values on the formatting stack in reverse order, so that its opening
    brace is popped first.
    """
    members = item if isinstance(item, Members) else list(item.items())
    tabs = "" if is_compact else "\t" * (depth + 1)
    line, colon = ("", ":") if is_compact else ("\n", ":\t")
    stack.append((f"{line if members else ''}{tabs[1:]}}}", _PREFORMATTED))
    for index in range(len(members) - 1, -1, -1):
        name, member = members[index]
        stack.append((member, depth + 1))
        stack.append((f"{',' + line if index else ''}{tabs}{quote_string(name)}{colon}", _PREFORMATTED))
    stack.append(("{" + line, _PREFORMATTED))


def _format_scalar(value: Any) -> str:
    if isinstance(value, str):
        return quote_string(value)
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    return _format_json_number(float(value))


def quote_string(text: str) -> str:
    """Return the text as a JSON string."""
    return '"' + _TO_ESCAPE.sub(_escape_matched_character, text) + '"'


def _escape_matched_character(match: re.Match[str]) -> str:
    code = ord(match[0])
    return _PRINTED.get(code) or f"\\u{code:04x}"


def _format_json_number(value: float) -> str:
    if value != value or abs(value) == float("inf"):
        return "null"
    if value == int(value) and abs(value) <= _MAX_INT:
        return str(int(value)) if value or str(value)[0] != "-" else "-0"
    short = f"{value:.15g}"
    is_close = abs(float(short) - value) <= abs(value) * _EPSILON  # cJSON accepts an error in the last bit
    return short if is_close else f"{value:.17g}"
