"""Decodes Windows event channel events (queue f): XML inside JSON becomes the JSON that existing rules expect. Pure.

    {"Message":"An account ...","Event":"<Event ...><System>...</System><EventData>...</EventData></Event>"}
        ->  {"win":{"system":{"providerName":...,"eventID":"4625",...},"eventdata":{"targetUserName":"eve",...}}}

The converted JSON becomes the event's log, and its members become the fields. The values have the escaped form of
`core.windows_values`, so the reader of the XML resolves no entity. The XML comes from an agent, so the nesting depth
and the element count are limited. Source: docs/protocol/alerts.md 7.6.
"""

from __future__ import annotations

import re
from typing import Final

from garrison.analysis.event import DecoderInfo
from garrison.analysis.modules.module_json import NoEvent, encode_text, get_member, parse_json_object
from garrison.analysis.program import DecoderNode
from garrison.core.windows_values import escape_xml_text
from tests.oracle.analysis import cjson
from tests.oracle.analysis.fields import Event
from tests.oracle.analysis.plugins import decode_json
from tests.oracle.analysis.windows_audit import CATEGORIES, CHANGES, SUBCATEGORIES

MAX_LEVELS: Final = 16
MAX_ELEMENTS: Final = 2_000
"""Maximum number of XML elements in a Windows event. MAX_LEVELS limits the nesting; real events have 4 levels."""

INFO = DecoderInfo(name=b"windows_eventchannel")
_NODE = DecoderNode(info=INFO, written_name=INFO.name)

ATTRIBUTES: Final = {
    "Provider": {"Name": "providerName", "Guid": "providerGuid", "EventSourceName": "eventSourceName"},
    "TimeCreated": {"SystemTime": "systemTime"},
    "Execution": {"ProcessID": "processID", "ThreadID": "threadID"},
}
"""The field names for the attributes of the elements in `System`."""
_DROPPED = frozenset({"Correlation", "Security"})
_KEPT_IF_EMPTY = frozenset({"Channel", "Level", "Keywords"})
_LEVELS = {"1": "CRITICAL", "2": "ERROR", "3": "WARNING", "4": "INFORMATION", "5": "VERBOSE"}
_AUDIT_FAILURE, _AUDIT_SUCCESS = 0x10000000000000, 0x20000000000000
_EMPTY_VALUES = frozenset({"", "-", "(NULL)"})

_TAG = re.compile(r"""<(/?)([^\W\d][^ \t-\r<>/]*+)((?>(?:[^<>'"]++|'[^<']*+'|"[^<"]*+")*))>""")
"""No part reads beyond the next `<`, so the search takes linear time. Any other `<` is text."""
_ATTRIBUTE = re.compile(r"""(?<!\S)([^\s=]++)\s*+=\s*+('[^']*+'|"[^"]*+")""", re.ASCII)
_RARE_CONTROL = re.compile(r"[\x00-\x07\x0b\x0e-\x1f]")

Fields = list[tuple[str, str]]
"""Names and values in the order of the XML. A name may repeat."""


class XmlElement:
    """An element with its `text` as written. Only the text behind the last child counts."""

    def __init__(self, tag: str, attribute_text: str) -> None:
        self.tag = tag
        self.attribute_text = attribute_text
        self.text = ""
        self.children: list[XmlElement] = []

    def list_attributes(self) -> Fields:
        """Return the names and the values of the attributes, as written."""
        return [(name, value[1:-1]) for name, value in _ATTRIBUTE.findall(self.attribute_text)]


def decode(event: Event) -> None:
    """Decode a Windows event channel message into `win.*` fields, and replace the event's log with their JSON.

    Raises `NoEvent` for an invalid message.
    """
    message = parse_json_object(event)
    xml, message_text = get_member(message, "Event"), get_member(message, "Message")
    if not isinstance(xml, str):
        raise NoEvent("no Event")
    sections, dashed_names = read_sections(xml)
    if isinstance(message_text, str):
        text = _RARE_CONTROL.sub(lambda match: escape_xml_text(match[0]), message_text)
        sections[0][1].append(("message", f'"{text}"'))
    log = encode_text('{"win":{' + ",".join([_format_section(*section) for section in sections]) + "}}")
    event.timestamp = event.program_name = None
    event.decoder, event.category = INFO, "ossec"
    event.full_log = event.log = log
    event.size = len(log)
    event.dashed_names = tuple([encode_text(name) for name in dashed_names])
    decode_json(event, log, _NODE)


def _format_section(name: str, fields: Fields) -> str:
    members = [f"{cjson.quote_string(field)}:{cjson.quote_string(value)}" for field, value in fields]
    return f"{cjson.quote_string(name)}:{{{','.join(members)}}}"


def read_sections(xml: str) -> tuple[list[tuple[str, Fields]], list[str]]:
    """Return the members of the object `win`, with `system` first, and the names of the values that are `-`.

    All sections but `System` and `EventData` share one object, which is named after their last child. Raises `NoEvent`.
    """
    system: Fields = []
    data: list[tuple[str, XmlElement]] = []
    others: list[tuple[str, XmlElement]] = []
    other_name = ""
    for section in _parse_xml(xml).children:
        for element in section.children:
            if section.tag == "System":
                system += _read_system_element(element)
            elif section.tag == "EventData":
                data.append((_name_data_element(element), element))
            else:
                other_name = _to_field_name(element.tag)
                others += [(_to_field_name(child.tag), child) for child in element.children]
    system_values = dict(system)
    if "level" in system_values and "keywords" in system_values:
        system.append(("severityValue", _name_severity(system_values["level"], system_values["keywords"])))
    sections = [("system", system)]
    if data_fields := _complete_event_data(_read_values(data)):
        sections.append(("eventdata", data_fields))
    if other_name:
        sections.append((other_name, _read_values(others)))
    return sections, [name for name, element in data + others if name and element.text == "-"]


def _parse_xml(xml: str) -> XmlElement:
    """Return the root element. Raises `NoEvent` if the XML is invalid or too large."""
    open_elements, count, text_start = [XmlElement("", "")], 0, 0
    for tag in _TAG.finditer(xml):
        parent = open_elements[-1]
        if tag[1]:
            if tag[2] != parent.tag:
                raise NoEvent("XML: an end tag does not fit")
            open_elements.pop().text = xml[text_start : tag.start()]
        else:
            count += 1
            if count > MAX_ELEMENTS or len(open_elements) > MAX_LEVELS:
                raise NoEvent("XML with too many elements or levels")
            parent.children.append(XmlElement(tag[2], tag[3]))
            if not tag[3].endswith("/"):
                open_elements.append(parent.children[-1])
        text_start = tag.end()
    if not count or len(open_elements) > 1:
        raise NoEvent("XML: the event is missing or has no end")
    return open_elements[0].children[0]


def _to_field_name(name: str) -> str:
    first = name[:1]
    return escape_xml_text((first.lower() if first.isascii() else first) + name[1:])


def _read_system_element(element: XmlElement) -> Fields:
    tag = element.tag
    if tag in ATTRIBUTES:
        names, attributes = ATTRIBUTES[tag], element.list_attributes()
        return [(names[name], escape_xml_text(value)) for name, value in attributes if name in names]
    if tag in _DROPPED or not (element.text or tag in _KEPT_IF_EMPTY):
        return []
    return [(_to_field_name(tag), escape_xml_text(element.text))]


def _name_severity(level: str, keywords: str) -> str:
    """Return the severity, such as `ERROR`. For level 0, the bit mask `keywords` tells the result of an audit."""
    if level not in ("0", ""):
        return _LEVELS.get(level, "UNKNOWN")
    digits = re.fullmatch(r"\s*(?:0[xX])?\+?([0-9A-Fa-f]+)\s*", keywords[:20], re.ASCII)
    bits = int(digits[1], 16) if digits else 0
    if bits & _AUDIT_FAILURE:
        return "AUDIT_FAILURE"
    return "AUDIT_SUCCESS" if bits & _AUDIT_SUCCESS else "UNKNOWN"


def _name_data_element(element: XmlElement) -> str:
    """Return the field name of an element of `EventData`, or "" for a value without a name."""
    if element.tag != "Data":
        return _to_field_name(element.tag)
    attributes = element.list_attributes()
    return _to_field_name(dict(attributes).get("Name", attributes[0][1])) if attributes else ""


def _read_values(elements: list[tuple[str, XmlElement]]) -> Fields:
    return [
        (name, escape_xml_text(element.text.rstrip(" ") or " "))
        for name, element in elements
        if element.text not in _EMPTY_VALUES
    ]


def _complete_event_data(values: Fields) -> Fields:
    """Return the named values, then the words for the codes of an audit policy, then the values without a name."""
    fields = [(f"{name}Id" if name == "auditPolicyChanges" else name, text) for name, text in values if name]
    codes = dict(values)
    if "subcategoryId" in codes and (category := CATEGORIES.get(codes.get("categoryId", ""))):
        fields.append(("category", category))
        if subcategory := SUBCATEGORIES.get((codes["categoryId"], codes["subcategoryId"])):
            fields.append(("subcategory", subcategory))
    changes = re.split(r"[,\s]", codes.get("auditPolicyChanges", ""), flags=re.ASCII)
    if words := [CHANGES[code] for code in changes if code in CHANGES]:
        fields.append(("auditPolicyChanges", ", ".join(words)))
    if unnamed := [text for name, text in values if not name]:
        fields.append(("data", ", ".join(unnamed)))
    return fields
