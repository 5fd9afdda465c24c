"""Decodes Windows event channel events (queue f): XML inside JSON becomes the JSON that existing rules expect. Pure.

    {"Message":"An account ...","Event":"<Event ...><System>...</System><EventData>...</EventData></Event>"}
        ->  {"win":{"system":{"providerName":...,"eventID":"4625",...},"eventdata":{"targetUserName":"eve",...}}}

This JSON becomes the event's log; its members become the fields. The XML comes from a peer, so document types and
entities are refused, and levels and elements are bounded.
Source: docs/protocol/alerts.md 7.6.
"""

from __future__ import annotations

import re
import sys
from typing import Final
from xml.etree.ElementTree import Element, TreeBuilder
from xml.parsers import expat

import orjson

from garrison.analysis.decoders import cjson
from garrison.analysis.decoders.fields import add_members
from garrison.analysis.decoders.plugins import decode_json
from garrison.analysis.event import DecoderInfo, Event
from garrison.analysis.modules.module_json import NoEvent, encode_text, member, read_object
from garrison.analysis.modules.windows_audit import CATEGORIES, CHANGES, SUBCATEGORIES
from garrison.analysis.program import DecoderNode

MAX_LEVELS: Final = 16
MAX_ELEMENTS: Final = 2_000
"""Real events have 4 levels."""

INFO = DecoderInfo(name=b"windows_eventchannel")
_NODE = DecoderNode(info=INFO, written_name=INFO.name)

_ATTRIBUTES = {
    "Provider": {"Name": "providerName", "Guid": "providerGuid", "EventSourceName": "eventSourceName"},
    "TimeCreated": {"SystemTime": "systemTime"},
    "Execution": {"ProcessID": "processID", "ThreadID": "threadID"},
}
_DROPPED = frozenset({"Correlation", "Security"})
_LEVELS = {"1": "CRITICAL", "2": "ERROR", "3": "WARNING", "4": "INFORMATION", "5": "VERBOSE"}
_AUDIT_FAILURE, _AUDIT_SUCCESS = 0x10000000000000, 0x20000000000000
_NOTHING = frozenset({"", "-", "(NULL)"})
_NOT_IN_XML = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
"""Characters that XML 1.0 forbids."""
_REFERENCE = re.compile(r"&#(?:x([0-9a-fA-F]{1,6})|(\d{1,7}));")
_BARE = re.compile(r"&(?!(?:amp|lt|gt|quot|apos|#\d{1,7}|#x[0-9a-fA-F]{1,6});)|<(?![A-Za-z_/!?])")
"""An unescaped `&` or `<` inside text."""

Sections = dict[str, dict[str, str]]


def decode(event: Event) -> None:
    """Fill the event. Raises `NoEvent` if the message is none."""
    message = read_object(event)
    xml, message_text = member(message, "Event"), member(message, "Message")
    if not isinstance(xml, str):
        raise NoEvent("no Event")
    sections, replaced = read_sections(xml, message_text if isinstance(message_text, str) else None)
    event.replaced += replaced
    event.timestamp = event.program_name = None
    event.decoder, event.category = INFO, "ossec"
    try:
        log = orjson.dumps({"win": sections})
    except TypeError:  # the message text is not valid UTF-8
        log = encode_text(cjson.format_compact({"win": sections}))
        decode_json(event, log, _NODE)
    else:
        for name, section in sections.items():
            add_members(event, f"win.{name}.", section)
    event.full_log = event.log = log
    event.size = len(log)


def read_sections(xml: str, message: str | None) -> tuple[Sections, int]:
    """Return the object `win` of an event and the number of replaced characters. Raises `NoEvent`."""
    root, replaced = _read_xml(xml)
    return _win_object(root, message), replaced


def _read_xml(text: str) -> tuple[Element, int]:
    """Return the root element and the number of replaced characters. Raises `NoEvent` for invalid or too large XML.

    Windows writes some characters that XML forbids. Such events are repaired and parsed again.
    """
    try:
        return _parse_tree(text.encode()), 0
    except (expat.ExpatError, UnicodeEncodeError):
        text = _BARE.sub(lambda found: "&amp;" if found[0] == "&" else "&lt;", text)
        repaired, replaced = _NOT_IN_XML.subn("\ufffd", _REFERENCE.sub(_replace_forbidden_reference, text))
    try:
        return _parse_tree(repaired.encode()), replaced
    except expat.ExpatError as error:
        raise NoEvent(f"XML: {error}") from error


def _replace_forbidden_reference(reference: re.Match[str]) -> str:
    """Return the reference unchanged, or the character itself if XML forbids it."""
    code = int(reference[1], 16) if reference[1] else int(reference[2])
    if code > sys.maxunicode:
        return "\uffff"
    return chr(code) if _NOT_IN_XML.match(chr(code)) else reference[0]


def _parse_tree(text: bytes) -> Element:
    """Return the tree, with all text of an element in `text`. The handlers are C code, and ignore namespaces."""
    builder = TreeBuilder()
    parser = expat.ParserCreate()
    parser.buffer_text = True
    parser.StartElementHandler = builder.start
    parser.EndElementHandler = builder.end
    parser.CharacterDataHandler = builder.data
    parser.StartDoctypeDeclHandler = _refuse_document_type
    parser.Parse(text, True)
    root = builder.close()
    parents, count = [root], 1
    for level in range(1, MAX_LEVELS + 1):
        count += sum(map(len, parents))
        if count > MAX_ELEMENTS or level == MAX_LEVELS:
            raise NoEvent("XML with too many elements or levels")
        if level > 2:  # the text of the root and of its sections is not used
            for parent in parents:
                parent.text = "".join([parent.text or "", *[child.tail or "" for child in parent]])
        parents = [child for parent in parents for child in filter(len, parent)]
        if not parents:
            break
    return root


def _refuse_document_type(*given: object) -> None:
    raise NoEvent("XML with a document type")


def _win_object(root: Element, message: str | None) -> Sections:
    shown: Sections = {}
    for section in root:
        if section.tag == "System":
            shown["system"] = _read_system_section(section, message)
        elif section.tag == "EventData":
            shown["eventdata"] = _read_event_data(section)
        else:
            _add_other_section(section, shown)
    return {name: value for name, value in shown.items() if value}


def _lower_first(name: str) -> str:
    """Return the name with a lower-case first letter."""
    return name[:1].lower() + name[1:]


_SYSTEM_NAMES: Final = {
    name: _lower_first(name)
    for name in "EventID Version Level Task Opcode Keywords EventRecordID Channel Computer".split()
}


def _read_system_section(section: Element, message: str | None) -> dict[str, str]:
    shown: dict[str, str] = {}
    for element in section:
        tag = element.tag
        if tag in _ATTRIBUTES:
            for attribute, name in _ATTRIBUTES[tag].items():
                if value := element.get(attribute):
                    shown[name] = value
        elif tag not in _DROPPED and (text := element.text):
            shown[_SYSTEM_NAMES.get(tag) or _lower_first(tag)] = text
    if "level" in shown and "keywords" in shown:
        shown["severityValue"] = severity_name(shown["level"], shown["keywords"])
    if message is not None:
        shown["message"] = f'"{message}"'
    return shown


def severity_name(level: str, keywords: str) -> str:
    """Return the name of a level. For level 0, two bits of the keywords decide."""
    if level != "0":
        return _LEVELS.get(level, "UNKNOWN")
    try:
        bits = int(keywords[:20], 16)
    except ValueError:
        return "UNKNOWN"
    if bits & _AUDIT_FAILURE:
        return "AUDIT_FAILURE"
    return "AUDIT_SUCCESS" if bits & _AUDIT_SUCCESS else "UNKNOWN"


def _read_event_data(section: Element) -> dict[str, str]:
    shown: dict[str, str] = {}
    unnamed: list[str] = []
    for element in section:
        value = (element.text or "").rstrip()
        if value in _NOTHING:
            continue
        if element.tag != "Data":
            shown[_lower_first(element.tag)] = value
        elif name := element.get("Name"):
            shown[_lower_first(name)] = value
        else:
            unnamed.append(value)
    _add_policy_names(shown)
    if unnamed:
        shown["data"] = ", ".join(unnamed)
    return shown


def _add_policy_names(shown: dict[str, str]) -> None:
    """Add the names of an audit policy's codes."""
    category = CATEGORIES.get(shown.get("categoryId", ""))
    if category:
        shown["category"] = category
    subcategory = SUBCATEGORIES.get(shown.get("subcategoryId", ""))
    if subcategory:
        shown["subcategory"] = subcategory
    if raw := shown.pop("auditPolicyChanges", None):
        shown["auditPolicyChangesId"] = raw
        words = [CHANGES[word] for word in raw.replace(",", " ").split() if word in CHANGES]
        if words:
            shown["auditPolicyChanges"] = ", ".join(words)


def _add_other_section(section: Element, shown: Sections) -> None:
    """Add `UserData` and similar sections: objects named after their inner elements."""
    for element in section:
        if len(element):
            inner = {_lower_first(child.tag): (child.text or "").rstrip() for child in element}
            shown[_lower_first(element.tag)] = {name: value for name, value in inner.items() if value}
        elif element.text and element.text.strip():
            own = shown.setdefault(_lower_first(section.tag), {})
            own[_lower_first(element.tag)] = element.text.rstrip()
