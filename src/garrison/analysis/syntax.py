r"""Parser for the XML dialect of ruleset files, and their variables. Pure: bytes in, elements out.

    <var name="PORT">22</var>
    <group name="sshd,"> <!-- text around comments joins --> <rule id="1"> <match>a\<b $PORT</match> </rule> </group>

A file may have several root elements. There are no entities, text is not trimmed, `\<` stays two bytes, and comments
run from `<!` to `-->` or `!>`. An element with children keeps only the text after its last child.
Source: docs/protocol/rules.md 1.4.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from dataclasses import dataclass, field
from typing import NamedTuple

from garrison.core.errors import Diagnostic, RuleError
from garrison.core.log import printable

MAX_TEXT_BYTES = 20_480
MAX_DEPTH = 1_024
MAX_ATTRIBUTES = 48
MAX_VARIABLE_NAME_BYTES = 255
"""Maximum length of a `<var>` name.

This limit and the three above match Wazuh's XML dialect, so that the same files load in both.
"""
MAX_EXPANDED_BYTES = 1024 * 1024
"""The text that variables add to one file."""
MAX_LISTED_VARIABLES = 10
"""Maximum number of defined variables listed in an "unknown variable" error."""

_NAME = re.compile(rb"[^\s/>=<]*")
_BLANKS = re.compile(rb"\s*")
_COMMENT_END = re.compile(rb"-->|!>")
_USUAL_ATTRIBUTE = re.compile(rb' ([^=]+)="([^"]*)"')
_USUAL_TAG = re.compile(
    rb'<([A-Za-z_]{1,40}+)((?: [A-Za-z_]{1,40}="[^"<>]{0,2000}+"){0,8}+)>(?:([^<]{0,2000}+)(?<!\\)</\1>)?'
)
"""A start tag of the usual form, far below all limits. The text and the end tag follow if nothing else is inside."""
_VARIABLE_NAME_END = re.compile(rb"[$.|, ]|\Z")


class Spot(NamedTuple):
    """A position in a file. Lines and columns (in bytes) count from 1; 0 means unknown."""

    line: int
    column: int = 0


@dataclass(slots=True, eq=False)
class RuleElementNode:
    """One XML element of a ruleset file. `spot` is the position of its start tag; names keep their letter case."""

    name: str
    spot: Spot
    attributes: list[tuple[str, bytes]] = field(default_factory=list)
    text: bytes = b""
    children: list[RuleElementNode] = field(default_factory=list)

    @property
    def line(self) -> int:
        """The line number of the element's start tag."""
        return self.spot.line

    def get_attribute(self, name: str) -> bytes | None:
        """Return the value of attribute `name` in any letter case; None if it is absent."""
        for attribute_name, value in self.attributes:
            if attribute_name.lower() == name:
                return value
        return None


def read_elements(text: bytes, path: str) -> list[RuleElementNode]:
    """Parse a ruleset XML file and return its root elements.

    `$NAME` variables are substituted, and the `<var>` elements are removed.

    Raises `RuleError` for the first syntax error, or with all errors in the use of variables.
    """
    roots = _DialectReader(text, path).read()
    if b"<var" not in text.lower():
        return roots
    variables = _Variables(path)
    roots = variables.expand(roots)
    if variables.diagnostics:
        raise RuleError(variables.diagnostics)
    return roots


class _DialectReader:
    def __init__(self, text: bytes, path: str) -> None:
        self._text = text
        self._path = path
        self._newlines = [match.start() for match in re.finditer(rb"\n", text)]

    def read(self) -> list[RuleElementNode]:
        text = self._text
        roots: list[RuleElementNode] = []
        open_elements: list[RuleElementNode] = []
        text_parts: list[list[bytes]] = []
        position = 0
        while (tag_start := text.find(b"<", position)) >= 0:
            mark = text[tag_start + 1 : tag_start + 2]
            if mark == b"!":
                if text_parts:
                    text_parts[-1].append(text[position:tag_start])
                position = self._skip_comment(tag_start)
                continue
            if text[tag_start - 1] == 0x5C and self._is_tag_start_escaped(tag_start, position):
                if text_parts:
                    text_parts[-1].append(text[position : tag_start + 1])
                position = tag_start + 1
                continue
            if mark == b"/":
                position = self._read_end_tag(tag_start, position, open_elements, text_parts)
                continue
            usual = self._read_usual_tag(tag_start) if len(open_elements) < MAX_DEPTH else None
            element, position, is_closed = usual or self._read_start_tag(tag_start)
            (open_elements[-1].children if open_elements else roots).append(element)
            if text_parts:
                text_parts[-1].clear()
            if not is_closed:
                open_elements.append(element)
                text_parts.append([])
                if len(open_elements) > MAX_DEPTH:
                    raise self._make_error(
                        tag_start, "elements nested too deep", f"at most {MAX_DEPTH} levels"
                    )
        if open_elements:
            name = open_elements[-1].name
            raise RuleError(
                [
                    self._make_diagnostic(
                        open_elements[-1].spot, f"<{name}> is never closed", f"expected </{name}>"
                    )
                ]
            )
        return roots

    def _read_usual_tag(self, tag_start: int) -> tuple[RuleElementNode, int, bool] | None:
        """Return the result of `_read_start_tag` by a shortcut, or None for an unusual form or an error.

        An element that holds only plain text is read whole, and counts as closed.
        """
        match = _USUAL_TAG.match(self._text, tag_start)
        if match is None:
            return None
        name, listed, text = match.groups()
        attributes = (
            [(key.decode(), value) for key, value in _USUAL_ATTRIBUTE.findall(listed)] if listed else []
        )
        if len(attributes) > 1 and len(dict(attributes)) < len(attributes):
            return None
        element = RuleElementNode(
            name.decode(), self._line_and_column(tag_start), attributes, text or b"", []
        )
        return element, match.end(), text is not None

    def _skip_comment(self, tag_start: int) -> int:
        match = _COMMENT_END.search(self._text, tag_start + 2)
        if match is None and self._text.startswith(b"<![CDATA[", tag_start):
            raise self._make_error(
                tag_start, "CDATA sections are not supported", "write plain text, with \\< for a literal '<'"
            )
        if match is None:
            raise self._make_error(tag_start, "a comment is never closed", "expected '-->'")
        return match.end()

    def _is_tag_start_escaped(self, tag_start: int, text_start: int) -> bool:
        backslashes = 0
        while tag_start - backslashes > text_start and self._text[tag_start - backslashes - 1] == 0x5C:
            backslashes += 1
        return backslashes % 2 == 1

    def _read_end_tag(
        self,
        tag_start: int,
        text_start: int,
        open_elements: list[RuleElementNode],
        text_parts: list[list[bytes]],
    ) -> int:
        end = self._text.find(b">", tag_start)
        if end < 0:
            raise self._make_error(tag_start, "an end tag is never closed", "expected '>'")
        name = self._text[tag_start + 2 : end].strip().decode("utf-8", "replace")
        if not open_elements:
            raise self._make_error(tag_start, f"</{name}> closes no element", "remove it")
        element = open_elements.pop()
        if element.name != name:
            raise self._make_error(
                tag_start, f"</{name}> while <{element.name}> is open", f"expected </{element.name}>"
            )
        element_parts = text_parts.pop()
        element_parts.append(self._text[text_start:tag_start])
        element.text = b"".join(element_parts)
        if len(element.text) > MAX_TEXT_BYTES:
            raise self._make_error(
                tag_start, f"the content of <{name}> is too long", f"at most {MAX_TEXT_BYTES} bytes"
            )
        return end + 1

    def _read_start_tag(self, tag_start: int) -> tuple[RuleElementNode, int, bool]:
        """Parse an XML start tag and return (element, offset after the tag, True if it is self-closing)."""
        name = _NAME.match(self._text, tag_start + 1)
        if name and name[0].startswith(b"?"):
            raise self._make_error(
                tag_start, f"<{printable(name[0], 20)} ...?> is not supported", "remove this line"
            )
        if not name or not name[0]:
            raise self._make_error(tag_start, "'<' without an element name", "write \\< for a literal '<'")
        element = RuleElementNode(name[0].decode("utf-8", "replace"), self._line_and_column(tag_start))
        position = name.end()
        while True:
            position = self._skip_blanks(position)
            here = self._text[position : position + 1]
            if here == b">":
                return element, position + 1, False
            if here == b"/" and self._text[position + 1 : position + 2] == b">":
                return element, position + 2, True
            position = self._read_attribute(position, element)

    def _read_attribute(self, position: int, element: RuleElementNode) -> int:
        name = _NAME.match(self._text, position)
        end = name.end() if name else position
        if not name or not name[0] or self._text[end : end + 1] != b"=":
            raise self._make_error(position, f"bad attribute in <{element.name}>", 'expected name="value"')
        attribute_name = name[0].decode("utf-8", "replace")
        start = self._skip_blanks(end + 1)
        quote = self._text[start : start + 1]
        stop = self._text.find(quote, start + 1) if quote in (b'"', b"'") else -1
        if stop < 0:
            raise self._make_error(
                position,
                f"attribute {attribute_name} of <{element.name}> has no quoted value",
                "put the value in quotes",
            )
        value = self._text[start + 1 : stop]
        if b">" in value:
            raise self._make_error(
                position, f"'>' in the value of attribute {attribute_name}", "remove the '>'"
            )
        if any(existing_name == attribute_name for existing_name, _ in element.attributes):
            raise self._make_error(
                position, f"attribute {attribute_name} twice in <{element.name}>", "each attribute once"
            )
        if len(value) > MAX_TEXT_BYTES or len(element.attributes) >= MAX_ATTRIBUTES:
            raise self._make_error(
                position,
                f"the attributes of <{element.name}> are too long or too many",
                f"at most {MAX_ATTRIBUTES} attributes of {MAX_TEXT_BYTES} bytes",
            )
        element.attributes.append((attribute_name, value))
        return stop + 1

    def _skip_blanks(self, position: int) -> int:
        match = _BLANKS.match(self._text, position)
        return match.end() if match else position

    def _line_and_column(self, offset: int) -> Spot:
        before = bisect_right(self._newlines, offset - 1)
        return Spot(before + 1, offset - (self._newlines[before - 1] if before else -1))

    def _make_error(self, offset: int, problem: str, expected: str) -> RuleError:
        return RuleError([self._make_diagnostic(self._line_and_column(offset), problem, expected)])

    def _make_diagnostic(self, location: Spot, problem: str, expected: str) -> Diagnostic:
        return Diagnostic(
            path=self._path, line=location.line, column=location.column, found=problem, expected=expected
        )


class _Variables:
    """Replaces `$X` by the value of an earlier `<var name="X">value</var>`."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._values: dict[bytes, bytes] = {}
        self._added_bytes = 0
        self.diagnostics: list[Diagnostic] = []

    def expand(self, roots: list[RuleElementNode]) -> list[RuleElementNode]:
        """Substitute the `$NAME` variables in the XML trees `roots`, remove all `<var>` elements, and return the
        remaining roots.
        """
        whole = RuleElementNode("", Spot(0), children=roots)
        pending = [whole]
        while pending and self._added_bytes <= MAX_EXPANDED_BYTES:
            element = pending.pop()
            if element.name.lower() == "var":
                self._record_variable_definition(element)
                continue
            if self._values:
                element.attributes = [(n, self._substitute(v, element.spot)) for n, v in element.attributes]
                element.text = self._substitute(element.text, element.spot)
            pending.extend(reversed(element.children))
            if any(child.name.lower() == "var" for child in element.children):
                element.children = [child for child in element.children if child.name.lower() != "var"]
        return whole.children

    def _record_variable_definition(self, var_element: RuleElementNode) -> None:
        if len(var_element.attributes) != 1 or var_element.attributes[0][0].lower() != "name":
            self._add_diagnostic(
                var_element.spot, "<var> without a name", 'expected <var name="X"> without other attributes'
            )
            return
        name = var_element.attributes[0][1]
        if len(name) > MAX_VARIABLE_NAME_BYTES:
            self._add_diagnostic(var_element.spot, "the name of a <var> is too long", "at most 255 bytes")
            return
        self._values[name.lower()] = var_element.text

    def _substitute(self, text: bytes, location: Spot) -> bytes:
        if len(text) <= 2 or b"$" not in text:
            return text
        parts: list[bytes] = []
        position = added = 0
        while (dollar := text.find(b"$", position)) >= 0:
            parts.append(text[position:dollar])
            match = _VARIABLE_NAME_END.search(text, dollar + 1)
            end = match.start() if match else len(text)
            name = text[dollar + 1 : end]
            if not name or name.startswith(b"("):
                parts.append(text[dollar : dollar + 1])
                position = dollar + 1
                continue
            value = self._values.get(name.lower())
            if value is None:
                shown = printable(name, 80)
                defined_names = ", ".join(
                    f"${printable(variable, 80)}" for variable in sorted(self._values)[:MAX_LISTED_VARIABLES]
                )
                self._add_diagnostic(
                    location,
                    f"unknown variable ${shown}",
                    f"variables defined above it: {defined_names or 'none'}",
                )
            parts.append(value or b"")
            added += len(value or b"")
            if added > MAX_TEXT_BYTES:
                self._add_diagnostic(
                    location,
                    "this text is too long after variables are replaced",
                    f"at most {MAX_TEXT_BYTES} bytes from variables",
                )
                return b""
            position = end
        self._added_bytes += added
        if self._added_bytes > MAX_EXPANDED_BYTES >= self._added_bytes - added:
            expected = f"at most {MAX_EXPANDED_BYTES} bytes; use a <list> for long sets of values"
            self._add_diagnostic(location, "variables add too much text to this file", expected)
        return b"".join([*parts, text[position:]])

    def _add_diagnostic(self, location: Spot, problem: str, expected: str) -> None:
        self.diagnostics.append(
            Diagnostic(
                path=self._path, line=location.line, column=location.column, found=problem, expected=expected
            )
        )
