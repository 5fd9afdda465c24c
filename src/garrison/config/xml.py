r"""`ossec.conf` as elements with line numbers. Pure.

The file is XML with several root elements, so the parser (expat) gets one more root around them. The same reader checks
files and uses them (security classes T11).

Existing files contain three things that strict XML forbids, and they are accepted: `--` inside a comment, a plain `&`
as in `a && b`, and `\<` for a plain `<` in queries of the Windows event channel. Document types, entities, CDATA and
processing instructions are refused, because they can expand or hide content.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any
from xml.parsers import expat
from xml.sax.saxutils import escape, quoteattr

from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.log import printable

MAX_BYTES = 1024 * 1024
"""One configuration file. This and the next limits bound the cost of a hostile file."""

MAX_DEPTH = 32

MAX_ELEMENTS = 20_000

MAX_ATTRIBUTES = 48

_DECLARATION = re.compile(r"\s{0,1000}<\?xml[^>]{0,1000}\?>")
_BARE_AMPERSAND = re.compile(r"&(?!#?[0-9A-Za-z_.:-]{1,64};)")
_TEXT_BRACKET = re.compile(r"(?<!\\)((?:\\\\)*\\)<")
"""A `<` behind an odd number of backslashes. The backslash stays, because the reader of the query removes it."""

_ROOT = "configuration-of-garrison"


@dataclass(slots=True)
class XmlElement:
    """One element. `text` is `raw` without blanks at its ends; `line` is its first line."""

    name: str
    line: int
    attributes: dict[str, str] = field(default_factory=dict)
    children: list[XmlElement] = field(default_factory=list)
    raw: str = ""
    text: str = ""

    def named(self, name: str) -> list[XmlElement]:
        """The children of that name, in order."""
        return [child for child in self.children if child.name == name]

    def leaves(self) -> Iterator[XmlElement]:
        """The options that are set: this element and those below it that hold only text."""
        if not self.children and self.text:
            yield self
        for child in self.children:
            yield from child.leaves()


class _Refused(Exception):
    """Raised inside the callbacks of expat with the two parts of a message: what was found, and what would be right."""


class _Builder:
    def __init__(self, parser: Any) -> None:
        self._parser = parser
        self._texts: list[list[str]] = []
        self._count = 0
        self.open: list[XmlElement] = []
        self.root: XmlElement | None = None

    def start(self, name: str, attributes: dict[str, str]) -> None:
        element = XmlElement(name, self._parser.CurrentLineNumber, attributes)
        if self.open:
            self.open[-1].children.append(element)
        else:
            self.root = element
        self.open.append(element)
        self._texts.append([])
        self._count += 1
        if len(self.open) > MAX_DEPTH:
            raise _Refused("elements are nested too deeply", f"at most {MAX_DEPTH - 1} levels are allowed")
        if self._count > MAX_ELEMENTS:
            raise _Refused("the file has too many elements", f"at most {MAX_ELEMENTS - 1} are allowed")
        if len(attributes) > MAX_ATTRIBUTES:
            raise _Refused(
                f"<{printable(name, 60)}> has too many attributes", f"at most {MAX_ATTRIBUTES} are allowed"
            )

    def end(self, name: str) -> None:
        element = self.open.pop()
        element.raw = "".join(self._texts.pop())
        element.text = element.raw.strip()

    def data(self, text: str) -> None:
        self._texts[-1].append(text)

    def refuse_instruction(self, *_: object) -> None:
        raise _Refused("<?...?> is not allowed here", "remove it")


def decode_xml(text: str, path: str) -> XmlElement:
    """An element whose children are the root elements of `text`. Raises `ConfigError` with the line of an error."""
    if len(text) > MAX_BYTES:
        raise _make_config_error(path, 0, "the file is too large", f"at most {MAX_BYTES} bytes are allowed")
    text = _BARE_AMPERSAND.sub("&amp;", _without_comments(_without_declaration(text), path))
    text = _TEXT_BRACKET.sub(r"\1&lt;", text)
    parser = expat.ParserCreate("utf-8")
    builder = _Builder(parser)
    parser.buffer_text = True
    parser.StartElementHandler = builder.start
    parser.EndElementHandler = builder.end
    parser.CharacterDataHandler = builder.data
    parser.ProcessingInstructionHandler = builder.refuse_instruction
    try:
        parser.Parse(f"<{_ROOT}>{text}</{_ROOT}>".encode("utf-8", "surrogatepass"), True)
    except _Refused as refusal:
        raise _make_config_error(path, parser.CurrentLineNumber, *refusal.args) from None
    except expat.ExpatError as error:
        reason = expat.ErrorString(error.code)
        expected = _suggest_fix(reason, builder.open, text)
        raise _make_config_error(path, error.lineno, f"invalid XML: {reason}", expected) from None
    assert builder.root is not None
    return builder.root


def _without_declaration(text: str) -> str:
    """`text` without byte-order mark and `<?xml ...?>`; line numbers stay the same."""
    text = text.removeprefix("\ufeff")
    match = _DECLARATION.match(text)
    return "\n" * match.group().count("\n") + text[match.end() :] if match else text


def _without_comments(text: str, path: str) -> str:
    """`text` without its comments; line numbers stay the same. Every other `<!` is refused."""
    parts, at = [], 0
    while (start := text.find("<!", at)) >= 0:
        line = text.count("\n", 0, start) + 1 if not text.startswith("<!--", start) else 0
        if line:
            raise _make_config_error(
                path, line, *_explain_refused_declaration(text[start : start + 9].upper())
            )
        end = text.find("-->", start + 4)
        if end < 0:
            line = text.count("\n", 0, start) + 1
            raise _make_config_error(path, line, "the comment that begins here has no end", "end it with -->")
        parts += [text[at:start], "\n" * text.count("\n", start, end)]
        at = end + 3
    return "".join([*parts, text[at:]])


def _explain_refused_declaration(begin: str) -> tuple[str, str]:
    if begin.startswith("<!DOCTYPE"):
        return "<!DOCTYPE> is not allowed here", "remove it"
    if begin.startswith("<!ENTITY"):
        return "<!ENTITY> is not allowed here", "write the value itself instead of the entity"
    if begin.startswith("<![CDATA["):
        return "CDATA is not allowed here", "write plain text, with &lt; for <"
    return "'<!' begins no comment here", "write comments as <!-- text -->"


def _suggest_fix(found: str, still_open: list[XmlElement], text: str) -> str:
    if "mismatched" in found:
        if len(still_open) > 1:
            element = still_open[-1]
            if f"\\&lt;/{element.name}>" in text:
                return f"remove the backslash before </{element.name}>, because it turns the tag into text"
            return f"first close <{printable(element.name, 60)}> of line {element.line}"
        return "remove this closing tag, because no element is open"
    if "entity" in found:
        return "use only &lt; &gt; &amp; &quot; and &apos;"
    if "invalid token" in found:
        return "write &lt; for a plain '<', and put the values of attributes in quotes"
    return ""


def _make_config_error(path: str, line: int, found: str, expected: str) -> ConfigError:
    return ConfigError([Diagnostic(path=path, line=line, found=found, expected=expected)])


def encode_element(element: XmlElement, indent: str = "") -> str:
    """The element as text for `decode_xml`, with one line for each option."""
    attributes = "".join(f" {name}={quoteattr(value)}" for name, value in element.attributes.items())
    head = f"{indent}<{element.name}{attributes}>"
    if not element.children:
        return f"{head}{escape(element.text)}</{element.name}>"
    inside = "\n".join(encode_element(child, indent + "  ") for child in element.children)
    return f"{head}\n{inside}\n{indent}</{element.name}>"
