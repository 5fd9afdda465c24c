"""Rebuilds the agent's message from a stored Windows event. Pure.

    {"win":{"system":{...},"eventdata":{...}}}   ->   {"Message":"...","Event":"<Event>...</Event>"}

Alerts and archives keep only the first form. The second one passes the decoder of live events, so the log test and
the check before a migration need no decoder of their own. The values that the decoder has dropped stay lost.
"""

from __future__ import annotations

import html
import json
import re
from collections.abc import Callable, Iterator
from typing import Any

from garrison.analysis.decoders import cjson
from garrison.analysis.modules.module_json import encode_text, get_member, is_object, iter_members
from garrison.core.windows_values import may_be_escaped, restore_xml_text

ATTRIBUTES = {
    "Provider": {"Name": "providerName", "Guid": "providerGuid", "EventSourceName": "eventSourceName"},
    "TimeCreated": {"SystemTime": "systemTime"},
    "Execution": {"ProcessID": "processID", "ThreadID": "threadID"},
}
"""The fields that the core's decoder makes of the attributes of the elements in `System`."""

_ATTRIBUTES_BY_FIELD = {
    field: (tag, attribute) for tag, fields in ATTRIBUTES.items() for attribute, field in fields.items()
}
_STORED_START = re.compile(rb'\s*\{\s*"win"\s*:')
_MESSAGE = re.compile(rb'\{(?:"Message": ?"(?:[^"\\]|\\.)*+", ?)?"Event": ?"<Event\b')


def is_agent_message(log: bytes) -> bool:
    """Return True if `log` looks like an agent's message from the Windows event channel."""
    return _MESSAGE.match(log) is not None


def to_agent_message(log: bytes) -> bytes:
    """Return the message for a stored Windows event, and any other log as it is."""
    return rebuild_agent_message(log) or log


def rebuild_agent_message(log: bytes) -> bytes | None:
    """Return a message that gives the stored event `log`, or None if `log` is no such event.

    The event may also have plain values, as a person types them.
    """
    try:
        win = get_member(cjson.parse(log), "win") if _STORED_START.match(log) else None
    except cjson.NotJson:
        return None
    if not is_object(get_member(win, "system")):
        return None
    sections = {name: list(_iter_texts(section)) for name, section in iter_members(win)}
    is_escaped = may_be_escaped({name: dict(fields) for name, fields in sections.items()})
    to_xml: Callable[[str], str] = restore_xml_text if is_escaped else lambda text: html.escape(text, False)
    xml, message = "", {}
    for section, fields in sections.items():
        values = [(name, to_xml(text)) for name, text in fields]
        if section == "system":
            xml += f"<System>{''.join(_iter_system_elements(values))}</System>"
            if (text := dict(fields).get("message")) is not None:
                message["Message"] = text[1:-1] if re.fullmatch('(?s)".*"', text) else text
        elif section == "eventdata":
            xml += f"<EventData>{''.join(_iter_data_elements(values))}</EventData>"
        else:
            inner = "".join(f"<{name}>{text}</{name}>" for name, text in values)
            xml += f"<UserData><{section}>{inner}</{section}></UserData>"
    return encode_text(json.dumps(message | {"Event": f"<Event>{xml}</Event>"}, ensure_ascii=False))


def _iter_texts(section: Any) -> Iterator[tuple[str, str]]:
    for name, value in iter_members(section):
        yield name, value if isinstance(value, str) else cjson.format_compact(value)


def _iter_system_elements(values: list[tuple[str, str]]) -> Iterator[str]:
    derived = {"message", "severityValue"} if {"level", "keywords"} <= dict(values).keys() else {"message"}
    for name, text in values:
        if name in _ATTRIBUTES_BY_FIELD:
            yield "<{} {}='{}'/>".format(*_ATTRIBUTES_BY_FIELD[name], text)
        elif name not in derived:
            yield "<{0}>{1}</{0}>".format(name[:1].upper() + name[1:], text)


def _iter_data_elements(values: list[tuple[str, str]]) -> Iterator[str]:
    """Yield the elements of all values but those that the decoder derives from the codes of an audit policy."""
    names = {name for name, _ in values}
    derived = {"category", "subcategory"} if {"categoryId", "subcategoryId"} <= names else set()
    if "auditPolicyChangesId" in names:
        derived.add("auditPolicyChanges")
    for name, text in values:
        if name not in derived:
            own_name = "auditPolicyChanges" if name == "auditPolicyChangesId" else restore_xml_text(name)
            yield f"<Data Name='{own_name}'>{text}</Data>"
