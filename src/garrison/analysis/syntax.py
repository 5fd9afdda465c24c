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
"""These four are bounds of the dialect itself. Smaller: stock files are refused; larger: files do not load elsewhere."""
MAX_SHOWN = 10
"""Known variables in a message."""

_NAME = re.compile(rb"[^\s/>=<]*")
_BLANKS = re.compile(rb"\s*")
_COMMENT_END = re.compile(rb"-->|!>")
_VARIABLE_NAME_END = re.compile(rb"[$.|, ]|\Z")


class Spot(NamedTuple):
    """A position in a file. Lines and columns (in bytes) count from 1; 0 means unknown."""

    line: int
    column: int = 0


@dataclass(slots=True, eq=False)
class RuleElementNode:
    """One element. `spot` is the position of its tag; names keep their letter case."""

    name: str
    spot: Spot
    attributes: list[tuple[str, bytes]] = field(default_factory=list)
    text: bytes = b""
    children: list[RuleElementNode] = field(default_factory=list)

    @property
    def line(self) -> int:
        """The line of the tag."""
        return self.spot.line

    def attribute(self, name: str) -> bytes | None:
        """Return the value of attribute `name` in any letter case; None if it is absent."""
        for own, value in self.attributes:
            if own.lower() == name:
                return value
        return None


def read_elements(text: bytes, path: str) -> list[RuleElementNode]:
    """Return the root elements of a file, with variables replaced and their definitions removed.

    Raises `RuleError` with the first syntax error, or with all errors of variables.
    """
    roots = _DialectReader(text, path).read()
    variables = _Variables(path)
    roots = variables.apply(roots)
    if variables.faults:
        raise RuleError(variables.faults)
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
        pieces: list[list[bytes]] = []
        at = 0
        while (tag := text.find(b"<", at)) >= 0:
            if text.startswith(b"<!", tag):
                if pieces:
                    pieces[-1].append(text[at:tag])
                at = self._skip_comment(tag)
                continue
            if self._is_escaped(tag, at):
                if pieces:
                    pieces[-1].append(text[at : tag + 1])
                at = tag + 1
                continue
            if text.startswith(b"</", tag):
                at = self._read_end_tag(tag, at, open_elements, pieces)
                continue
            element, at, is_closed = self._read_start_tag(tag)
            (open_elements[-1].children if open_elements else roots).append(element)
            if pieces:
                pieces[-1].clear()
            if not is_closed:
                open_elements.append(element)
                pieces.append([])
                if len(open_elements) > MAX_DEPTH:
                    raise self._make_error(tag, "elements nested too deep", f"at most {MAX_DEPTH} levels")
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

    def _skip_comment(self, tag: int) -> int:
        match = _COMMENT_END.search(self._text, tag + 2)
        if match is None and self._text.startswith(b"<![CDATA[", tag):
            raise self._make_error(
                tag, "CDATA sections are not supported", "write plain text, with \\< for a literal '<'"
            )
        if match is None:
            raise self._make_error(tag, "a comment is never closed", "expected '-->'")
        return match.end()

    def _is_escaped(self, tag: int, start: int) -> bool:
        backslashes = 0
        while tag - backslashes > start and self._text[tag - backslashes - 1] == 0x5C:
            backslashes += 1
        return backslashes % 2 == 1

    def _read_end_tag(
        self, tag: int, at: int, open_elements: list[RuleElementNode], pieces: list[list[bytes]]
    ) -> int:
        end = self._text.find(b">", tag)
        if end < 0:
            raise self._make_error(tag, "an end tag is never closed", "expected '>'")
        name = self._text[tag + 2 : end].strip().decode("utf-8", "replace")
        if not open_elements:
            raise self._make_error(tag, f"</{name}> closes no element", "remove it")
        element = open_elements.pop()
        if element.name != name:
            raise self._make_error(
                tag, f"</{name}> while <{element.name}> is open", f"expected </{element.name}>"
            )
        own = pieces.pop()
        own.append(self._text[at:tag])
        element.text = b"".join(own)
        if len(element.text) > MAX_TEXT_BYTES:
            raise self._make_error(
                tag, f"the content of <{name}> is too long", f"at most {MAX_TEXT_BYTES} bytes"
            )
        return end + 1

    def _read_start_tag(self, tag: int) -> tuple[RuleElementNode, int, bool]:
        """Return (element, position after its tag, True for `<x/>`)."""
        name = _NAME.match(self._text, tag + 1)
        if name and name[0].startswith(b"?"):
            raise self._make_error(
                tag, f"<{printable(name[0], 20)} ...?> is not supported", "remove this line"
            )
        if not name or not name[0]:
            raise self._make_error(tag, "'<' without an element name", "write \\< for a literal '<'")
        element = RuleElementNode(name[0].decode("utf-8", "replace"), self._line_and_column(tag))
        at = name.end()
        while True:
            at = self._skip_blanks(at)
            here = self._text[at : at + 1]
            if here == b">":
                return element, at + 1, False
            if here == b"/" and self._text[at + 1 : at + 2] == b">":
                return element, at + 2, True
            at = self._read_attribute(at, element)

    def _read_attribute(self, at: int, element: RuleElementNode) -> int:
        name = _NAME.match(self._text, at)
        end = name.end() if name else at
        if not name or not name[0] or self._text[end : end + 1] != b"=":
            raise self._make_error(at, f"bad attribute in <{element.name}>", 'expected name="value"')
        word = name[0].decode("utf-8", "replace")
        start = self._skip_blanks(end + 1)
        quote = self._text[start : start + 1]
        stop = self._text.find(quote, start + 1) if quote in (b'"', b"'") else -1
        if stop < 0:
            raise self._make_error(
                at, f"attribute {word} of <{element.name}> has no quoted value", "put the value in quotes"
            )
        value = self._text[start + 1 : stop]
        if b">" in value:
            raise self._make_error(at, f"'>' in the value of attribute {word}", "remove the '>'")
        if any(own == word for own, _ in element.attributes):
            raise self._make_error(at, f"attribute {word} twice in <{element.name}>", "each attribute once")
        if len(value) > MAX_TEXT_BYTES or len(element.attributes) >= MAX_ATTRIBUTES:
            raise self._make_error(
                at,
                f"the attributes of <{element.name}> are too long or too many",
                f"at most {MAX_ATTRIBUTES} attributes of {MAX_TEXT_BYTES} bytes",
            )
        element.attributes.append((word, value))
        return stop + 1

    def _skip_blanks(self, at: int) -> int:
        match = _BLANKS.match(self._text, at)
        return match.end() if match else at

    def _line_and_column(self, offset: int) -> Spot:
        before = bisect_right(self._newlines, offset - 1)
        return Spot(before + 1, offset - (self._newlines[before - 1] if before else -1))

    def _make_error(self, offset: int, found: str, expected: str) -> RuleError:
        return RuleError([self._make_diagnostic(self._line_and_column(offset), found, expected)])

    def _make_diagnostic(self, spot: Spot, found: str, expected: str) -> Diagnostic:
        return Diagnostic(path=self._path, line=spot.line, column=spot.column, found=found, expected=expected)


class _Variables:
    """Replaces `$X` by the value of an earlier `<var name="X">value</var>`."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._values: dict[bytes, bytes] = {}
        self.faults: list[Diagnostic] = []

    def apply(self, roots: list[RuleElementNode]) -> list[RuleElementNode]:
        """Return `roots` with variables replaced and definitions removed, at any depth."""
        whole = RuleElementNode("", Spot(0), children=roots)
        waiting = [whole]
        while waiting:
            element = waiting.pop()
            if element.name.lower() == "var":
                self._define(element)
                continue
            if self._values:
                element.attributes = [(n, self._substitute(v, element.spot)) for n, v in element.attributes]
                element.text = self._substitute(element.text, element.spot)
            waiting.extend(reversed(element.children))
            if any(child.name.lower() == "var" for child in element.children):
                element.children = [child for child in element.children if child.name.lower() != "var"]
        return whole.children

    def _define(self, element: RuleElementNode) -> None:
        if len(element.attributes) != 1 or element.attributes[0][0].lower() != "name":
            self._add_diagnostic(
                element.spot, "<var> without a name", 'expected <var name="X"> without other attributes'
            )
            return
        name = element.attributes[0][1]
        if len(name) > MAX_VARIABLE_NAME_BYTES:
            self._add_diagnostic(element.spot, "the name of a <var> is too long", "at most 255 bytes")
            return
        self._values[name.lower()] = element.text

    def _substitute(self, text: bytes, spot: Spot) -> bytes:
        if len(text) <= 2 or b"$" not in text:
            return text
        pieces: list[bytes] = []
        at = added = 0
        while (dollar := text.find(b"$", at)) >= 0:
            pieces.append(text[at:dollar])
            match = _VARIABLE_NAME_END.search(text, dollar + 1)
            end = match.start() if match else len(text)
            name = text[dollar + 1 : end]
            if not name or name.startswith(b"("):
                pieces.append(text[dollar : dollar + 1])
                at = dollar + 1
                continue
            value = self._values.get(name.lower())
            if value is None:
                shown = printable(name, 80)
                known = ", ".join(
                    f"${printable(variable, 80)}" for variable in sorted(self._values)[:MAX_SHOWN]
                )
                self._add_diagnostic(
                    spot, f"unknown variable ${shown}", f"variables defined above it: {known or 'none'}"
                )
            pieces.append(value or b"")
            added += len(value or b"")
            if added > MAX_TEXT_BYTES:
                self._add_diagnostic(
                    spot,
                    "this text is too long after variables are replaced",
                    f"at most {MAX_TEXT_BYTES} bytes from variables",
                )
                return b""
            at = end
        return b"".join([*pieces, text[at:]])

    def _add_diagnostic(self, spot: Spot, found: str, expected: str) -> None:
        self.faults.append(
            Diagnostic(path=self._path, line=spot.line, column=spot.column, found=found, expected=expected)
        )
