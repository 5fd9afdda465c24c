r"""Reads and prints JSON as cJSON does, for the modules that Python decodes. The core has the tolerant parser. Pure.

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

from garrison.analysis import native

MAX_DEPTH: Final = 1_000
"""Maximum JSON nesting depth, as in Wazuh 4.x. Deeper JSON is rejected."""
MAX_NUMBER_BYTES: Final = 63
"""Maximum length of a number's text in a decoded field, as in Wazuh 4.x."""
_MAX_INT = 2_147_483_647
"""The largest `int` in C, which cJSON uses for whole numbers."""

_PRINTED: Final = {8: "\\b", 9: "\\t", 10: "\\n", 12: "\\f", 13: "\\r", 34: '\\"', 92: "\\\\"}
_TO_ESCAPE: Final = re.compile(r'[\x00-\x1f"\\]')
_MINUS_ZERO: Final = re.compile(rb"[\x00-\x20\[,:]-0[eE,\]}\x00-\x20]")
"""Matches the number -0, which orjson would read as the integer 0 and so lose its sign."""
_BEFORE_NUMBER: Final = b" [,:\n\t\r"
_LOOSE_COLON: Final = re.compile(rb'"[\x00-\x20]+:')


class NotJson(ValueError):
    """The text does not begin with a JSON value."""


class Members(list[tuple[str, Any]]):
    """The (key, value) pairs of a JSON object in their original order, including duplicate keys.

    On the root object, `replaced` is the number of invalid characters that the parser replaced in the whole text.
    """

    replaced = 0


def parse(text: bytes) -> Any:
    """Parse the JSON value at the start of `text`, ignoring anything after it. Raises `NotJson`."""
    try:
        value, replaced, _ = native.parse_json(text, Members)
    except ValueError as error:
        raise NotJson(error.args[0]) from None
    if replaced and isinstance(value, Members):
        value.replaced = replaced
    return value


def find_stop_position(text: bytes) -> int:
    """Return the byte index at which JSON parsing of `text` stops: at the first error, or after the first value."""
    try:
        return native.parse_json(text, Members)[2]
    except ValueError as error:
        return int(error.args[1])


def parse_with_fast_path(text: bytes) -> Any:
    """Parse a JSON log quickly with orjson, and fall back to the tolerant parser whenever the results could differ.

    On the fast path, objects are plain dicts.

    For example, orjson drops duplicate keys. Re-encoding the value or counting its keys detects that loss.
    """
    try:
        value = orjson.loads(text)
    except ValueError:
        return parse(text)
    if not _reencodes_to_same_json(value, text):
        if (
            count_object_keys(value) != text.count(b'":')
            or _has_space_before_colon(text)
            or _has_minus_zero(text)
        ):
            return parse(text)
        if len(text) > MAX_DEPTH and text.count(b"[") + text.count(b"{") > MAX_DEPTH:
            return parse(text)
    return parse(text) if ord("\\") in text and text.find(b"\\u0000") >= 0 else value


def _reencodes_to_same_json(value: Any, text: bytes) -> bool:
    """Return True if re-encoding `value` reproduces `text` exactly, which proves that parsing lost nothing."""
    try:
        return orjson.dumps(value) == text
    except TypeError:  # over 255 levels
        return False


def _has_space_before_colon(text: bytes) -> bool:
    """Return True if the JSON text has whitespace between a key and its colon.

    Plain searches come first, because they are ten times faster than the regex.
    """
    if ord("\n") in text or ord("\t") in text or ord("\r") in text or text.find(b" :") >= 0:
        return _LOOSE_COLON.search(text) is not None
    return False


def _has_minus_zero(text: bytes) -> bool:
    """Return True if the JSON text contains the number -0. The `-0` inside dates does not count."""
    position = text.find(b"-0")
    while position >= 0:
        if position and text[position - 1] in _BEFORE_NUMBER:
            return _MINUS_ZERO.search(text) is not None
        position = text.find(b"-0", position + 2)
    return False


def count_object_keys(value: Any) -> int:
    """Return the total number of keys in all JSON objects nested in `value`."""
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


def format_field_number(value: float) -> str:
    """Return a number as the value of a field: a whole one that fits into 32 bits as it is, else with six decimals."""
    is_whole = -_MAX_INT - 1 <= value <= _MAX_INT and value == int(value)
    return str(int(value)) if is_whole else f"{float(value):f}"[:MAX_NUMBER_BYTES]


def format_array(value: list[Any]) -> str:
    """Format a JSON array as the text that rules match against, in cJSON's pretty-printed style.

    Elements are separated by `, `, and nested objects span several lines.
    """
    return _format_value(value, is_compact=False)


def format_compact(value: Any) -> str:
    """Format a JSON value without any whitespace between tokens."""
    return _format_value(value, is_compact=True)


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
    try:
        return orjson.dumps(text).decode()
    except TypeError:  # invalid UTF-8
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
