r"""Parses one decoder file into decoder nodes and collects all errors. Pure.

    <decoder name="sshd-failed"> <parent>sshd</parent> <prematch>^Failed </prematch>
      <regex offset="after_prematch">^(\S+) for (\S+) from (\S+) port </regex> <order>id,user,srcip</order> </decoder>

Source: docs/protocol/decoding.md 4.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from garrison.analysis.event import DecoderInfo
from garrison.analysis.fault_report import (
    CATEGORIES,
    LANGUAGES,
    DiagnosticReport,
    get_pattern_language,
    printable_excerpt,
)
from garrison.analysis.patterns import OSMATCH, OSREGEX, PCRE2, Pattern, compile_pattern
from garrison.analysis.program import (
    AFTER_PARENT,
    AFTER_PREMATCH,
    AFTER_REGEX,
    PLUGINS,
    DecoderNode,
    FirstSeen,
    OrderWord,
)
from garrison.analysis.syntax import RuleElementNode, read_elements
from garrison.core.errors import RuleError
from garrison.core.osregex import BadOsRegex

MAX_PATTERN_BYTES = 1_023
MAX_ORDER_WORDS = 256
"""Maximum number of field names in a decoder's `<order>`, as in Wazuh.

A lower limit would reject stock decoders; a higher one would accept decoders that Wazuh rejects.
"""

ELEMENTS = (
    "accumulate fts ftscomment json_array_structure json_null_field order parent plugin_decoder prematch program_name "
    "regex type use_own_name"
).split()
"""The names of all elements inside a decoder. Only `type` must be written in lower case."""

STATIC_WORDS = {
    b"srcuser": "srcuser",
    b"dstuser": "dstuser",
    b"user": "dstuser",
    b"srcip": "srcip",
    b"dstip": "dstip",
    b"srcport": "srcport",
    b"dstport": "dstport",
    b"protocol": "protocol",
    b"action": "action",
    b"id": "id",
    b"url": "url",
    b"data": "data",
    b"extra_data": "extra_data",
    b"status": "status",
    b"system_name": "system_name",
}
FIRST_SEEN_WORDS = {
    b"name": "name",
    b"srcuser": "srcuser",
    b"dstuser": "dstuser",
    b"user": "dstuser",
    b"srcip": "srcip",
    b"dstip": "dstip",
    b"id": "id",
    b"location": "location",
    b"data": "data",
    b"extra_data": "data",
    b"system_name": "system_name",
}
_OFFSETS = (AFTER_PARENT, AFTER_PREMATCH, AFTER_REGEX)
_COMMA = re.compile(rb"(?<!\\),")


@dataclass(slots=True)
class _Text:
    """A decoder pattern that is being assembled from repeated XML elements.

    The last element determines the regex type.
    """

    pieces: list[bytes] = field(default_factory=list)
    language: str = OSREGEX
    offset: str | None = None
    line: int = 0


@dataclass(slots=True)
class DecoderText:
    """One parsed `<decoder>` XML element with its source location.

    `node` is the compiled decoder that goes into the decoder tree.
    """

    name: bytes
    line: int
    path: str
    parent: bytes | None = None
    uses_own_name: bool = False
    node: DecoderNode | None = None


def parse_decoder_file(text: bytes, report: DiagnosticReport) -> list[DecoderText]:
    """Parse a decoder XML file and return its valid decoders in order. Errors and warnings go to `report`."""
    try:
        elements = read_elements(text, report.path)
    except RuleError as error:
        report.faults.extend(error.faults)
        return []
    decoders = []
    for element in elements:
        if element.name.lower() == "var":
            continue
        if element.name.lower() != "decoder":
            report.error(element.line, f"<{element.name}> in a decoder file", "expected <decoder> or <var>")
            continue
        before = len(report.faults)
        decoder = _DecoderReader(element, report).read()
        if not any(not diagnostic.is_warning for diagnostic in report.faults[before:]):
            decoders.append(decoder)
    return decoders


class _DecoderReader:
    def __init__(self, element: RuleElementNode, report: DiagnosticReport) -> None:
        self._element = element
        self._report = report
        self._texts: dict[str, _Text] = {}
        self._parent: bytes | None = None
        self._order: bytes | None = None
        self._plugin: str | None = None
        self._plugin_offset: str | None = None
        self._category = "syslog"
        self._first_seen: list[tuple[bytes, int, bool]] = []
        self._comment: bytes | None = None
        self._accumulates = self._uses_own_name = self._discards_null = self._joins_arrays = False

    def read(self) -> DecoderText:
        element = self._element
        name = self._read_name()
        self._report.about = f"decoder {printable_excerpt(name)}" if name else ""
        if not element.children:
            self._report_error(
                element.line, "a <decoder> without content", "add <prematch>, <program_name> or <parent>"
            )
        for child in element.children:
            self._read_option(child)
        self._report_invalid_option_combinations()
        decoder = DecoderText(name, element.line, self._report.path, self._parent, self._uses_own_name)
        decoder.node = self._build_node(name)
        self._report.about = ""
        return decoder

    def _report_error(self, line: int, problem: str, hint: str = "") -> None:
        self._report.error(line, problem, hint)

    def _read_name(self) -> bytes:
        attributes = self._element.attributes
        if not attributes or attributes[0][0].lower() != "name":
            self._report_error(
                self._element.line, "a <decoder> without a name", 'expected <decoder name="...">'
            )
            return b""
        for extra, _ in attributes[1:]:
            if extra.lower() != "status" or len(attributes) > 2:
                self._report_error(
                    self._element.line, f"attribute {extra} of <decoder>", "only name and status are allowed"
                )
        return attributes[0][1]

    def _read_option(self, option_element: RuleElementNode) -> None:
        option = option_element.name.lower()
        if option not in ELEMENTS or (option == "type" and option_element.name != option):
            self._report_error(option_element.line, f"unknown element <{option_element.name}> in a decoder")
        elif option == "type":
            self._category = option_element.text.decode("latin-1")
            if self._category not in CATEGORIES:
                self._report_error(
                    option_element.line,
                    f"unknown type {printable_excerpt(option_element.text)!r}",
                    f"use one of {', '.join(CATEGORIES)}",
                )
        elif option in ("program_name", "prematch", "regex"):
            self._read_pattern_element(option, option_element)
        elif option == "parent":
            self._parent = self._append_repeated_element_text(self._parent, option_element)
        elif option == "order":
            self._order = option_element.text
        elif option == "plugin_decoder":
            self._read_plugin_option(option_element)
        elif option == "fts":
            self._first_seen.append((option_element.text, option_element.line, self._order is not None))
        elif option == "ftscomment":
            self._comment = self._append_repeated_element_text(self._comment, option_element)
        elif option == "accumulate":
            self._accumulates = True
        elif option == "use_own_name":
            self._uses_own_name = self._uses_own_name or option_element.text == b"true"
        else:
            self._read_json_option(option, option_element)

    def _append_repeated_element_text(
        self, previous_text: bytes | None, option_element: RuleElementNode
    ) -> bytes:
        """Append the element's text to the text of earlier elements with the same name, and report an error if the
        result is too long.
        """
        text = (previous_text or b"") + option_element.text
        if len(text) > MAX_PATTERN_BYTES:
            self._report_error(
                option_element.line,
                f"<{option_element.name}> is too long",
                f"at most {MAX_PATTERN_BYTES} bytes in all",
            )
        return text

    def _read_pattern_element(self, tag_name: str, option_element: RuleElementNode) -> None:
        is_first = tag_name not in self._texts
        text = self._texts.setdefault(tag_name, _Text(line=option_element.line))
        text.pieces.append(option_element.text)
        default, allowed = (OSMATCH, LANGUAGES) if tag_name == "program_name" else (OSREGEX, (OSREGEX, PCRE2))
        text.language = get_pattern_language(option_element, default, allowed, self._report)
        offset = option_element.get_attribute("offset")
        if offset is None or tag_name == "program_name":
            return
        if not is_first:
            self._report_error(
                option_element.line,
                f"offset on a later <{option_element.name}>",
                "only the first one may have it",
            )
            return
        offset_keyword = offset.lower().decode("latin-1")
        if tag_name == "prematch" and offset_keyword in (AFTER_PREMATCH, AFTER_REGEX):
            self._report_error(
                option_element.line, f"offset {offset_keyword} of <prematch>", "only after_parent is allowed"
            )
        elif offset_keyword not in _OFFSETS:
            self._report.warn(
                option_element.line,
                f"unknown offset {printable_excerpt(offset)!r}",
                f"use one of {', '.join(_OFFSETS)}",
            )
        else:
            text.offset = offset_keyword

    def _read_plugin_option(self, child: RuleElementNode) -> None:
        self._plugin = child.text.decode("latin-1")
        if self._plugin not in PLUGINS:
            self._report_error(
                child.line,
                f"unknown plugin {printable_excerpt(child.text)!r}",
                f"use one of {', '.join(PLUGINS)}",
            )
        offset = child.get_attribute("offset")
        if offset is not None:
            offset_keyword = offset.lower().decode("latin-1")
            self._plugin_offset = offset_keyword
            if offset_keyword not in _OFFSETS:
                self._report_error(
                    child.line,
                    f"unknown offset {printable_excerpt(offset)!r}",
                    f"use one of {', '.join(_OFFSETS)}",
                )

    def _read_json_option(self, option: str, child: RuleElementNode) -> None:
        keyword = child.text.lower()
        if option == "json_null_field":
            self._discards_null = keyword == b"discard"
            if keyword not in (b"string", b"discard"):
                self._report.warn(
                    child.line,
                    f"unknown {option} {printable_excerpt(child.text)!r}",
                    "use string or discard; string is assumed",
                )
        else:
            self._joins_arrays = keyword == b"csv"
            if keyword not in (b"array", b"csv"):
                self._report.warn(
                    child.line,
                    f"unknown {option} {printable_excerpt(child.text)!r}",
                    "use array or csv; array is assumed",
                )

    def _report_invalid_option_combinations(self) -> None:
        line = self._element.line
        texts = self._texts
        has_parent = self._parent is not None
        if not has_parent and "prematch" not in texts and "program_name" not in texts:
            self._report_error(
                line, "a decoder without a condition", "add <parent>, <prematch> or <program_name>"
            )
        if ("regex" in texts) != (self._order is not None):
            self._report_error(
                line, "<regex> without <order> or <order> without <regex>", "add the missing one"
            )
        if self._plugin is not None and ("regex" in texts or self._order is not None):
            self._report_error(line, "<plugin_decoder> beside <regex> or <order>", "use only one of them")
        offsets = [text.offset for text in texts.values()] + [self._plugin_offset]
        if AFTER_PARENT in offsets and not has_parent:
            self._report_error(line, "offset after_parent without <parent>")
        regex = texts.get("regex")
        if regex is not None and regex.offset == AFTER_PREMATCH:
            if not has_parent:
                regex.offset = AFTER_PARENT
            elif "prematch" not in texts:
                self._report_error(line, "offset after_prematch without <prematch>")
        if regex is not None and regex.offset == AFTER_REGEX and not has_parent:
            self._report_error(line, "offset after_regex without <parent>")
        if self._plugin_offset == AFTER_PREMATCH and "prematch" not in texts:
            self._report_error(line, "plugin offset after_prematch without <prematch>")

    def _build_node(self, name: bytes) -> DecoderNode:
        order = self._parse_order_field_names()
        regex = self._texts.get("regex")
        prematch = self._texts.get("prematch")
        return DecoderNode(
            info=DecoderInfo(
                name=name, parent=self._parent, accumulates=self._accumulates, fts_comment=self._comment
            ),
            written_name=name,
            path=self._report.path,
            line=self._element.line,
            category=self._category,
            program_name=self._compile_pattern("program_name"),
            prematch=self._compile_pattern("prematch"),
            prematch_is_after_parent=prematch is not None and prematch.offset == AFTER_PARENT,
            regex=self._compile_pattern("regex"),
            regex_offset=regex.offset if regex else None,
            order=order,
            plugin=self._plugin,
            plugin_offset=self._plugin_offset,
            first_seen=self._parse_fts_fields(order),
            discards_null=self._discards_null,
            joins_arrays=self._joins_arrays,
        )

    def _compile_pattern(self, option: str) -> Pattern | None:
        text = self._texts.get(option)
        if text is None:
            return None
        source = b"".join(text.pieces)
        if len(source) > MAX_PATTERN_BYTES:
            self._report_error(
                text.line, f"<{option}> is too long", f"at most {MAX_PATTERN_BYTES} bytes in all"
            )
            return None
        try:
            return compile_pattern(source, text.language)
        except BadOsRegex as error:
            self._report_error(
                text.line, f"<{option}> does not compile: {error}", f"its type is {text.language}"
            )
            return None

    def _parse_order_field_names(self) -> tuple[OrderWord, ...]:
        if self._order is None:
            return ()
        words = [_normalize_field_name(item) for item in _COMMA.split(self._order)]
        if len(words) > MAX_ORDER_WORDS:
            self._report_error(self._element.line, "too many words in <order>", f"at most {MAX_ORDER_WORDS}")
        if not all(words):
            self._report_error(
                self._element.line, "an empty word in <order>", "separate the names by single commas"
            )
        return tuple(OrderWord(STATIC_WORDS.get(word), word) for word in words)

    def _parse_fts_fields(self, order: tuple[OrderWord, ...]) -> FirstSeen | None:
        words: set[str] = set()
        marked: set[bytes] = set()
        for text, line, is_after_order in self._first_seen:
            marked.clear()  # static fields of several elements add up, dynamic ones do not
            for item in _COMMA.split(text):
                word = _normalize_field_name(item)
                if not word:
                    self._report_error(line, "an empty word in <fts>", "separate the names by single commas")
                elif word in FIRST_SEEN_WORDS:
                    words.add(FIRST_SEEN_WORDS[word])
                elif is_after_order:
                    if not any(o.static is None and o.name.lower() == word.lower() for o in order):
                        self._report_error(
                            line,
                            f"{printable_excerpt(word)!r} in <fts>",
                            "use a field of this decoder's <order>",
                        )
                    marked.add(word.lower())
        if not words and not marked:
            return None
        if "regex" not in self._texts:
            self._report_error(self._element.line, "<fts> without <regex>")
        dynamic = tuple(o.name for o in order if o.static is None and o.name.lower() in marked)
        return FirstSeen(words=frozenset(words), dynamic=dynamic)


def _normalize_field_name(list_item: bytes) -> bytes:
    r"""Normalize one item of an `<order>` or `<fts>` list: strip leading blanks, cut at the next blank, and unescape
    commas.
    """
    return list_item.lstrip(b" ").partition(b" ")[0].replace(b"\\,", b",")
