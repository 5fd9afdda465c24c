"""Decodes file integrity events (queue 8) from JSON into rule fields, a readable log text and the alert's `syscheck`
object. Pure.

    {"type":"event","data":{"path":"/etc/x","type":"modified","mode":"realtime","attributes":{...},"old_attributes":{...}}}

Rules read this JSON (`event.log`) and the dynamic fields (`file`, `size_before`, ...). Only outputs show the readable
text (`event.full_log`) and `syscheck`. Start and end messages of a scan are not analyzed as events. The text format of
agents before 3.11 is refused.
Source: docs/protocol/alerts.md 7.2.
"""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from garrison.analysis.decoders import cjson
from garrison.analysis.decoders.fields import add_text_field
from garrison.analysis.event import DecoderInfo, Event
from garrison.analysis.modules.module_json import (
    NoEvent,
    StateOnly,
    as_text,
    encode_text,
    get_member,
    is_object,
    iter_members,
    list_strings_in_array,
    parse_json_object,
)
from garrison.core.log import FOREIGN_BYTES, printable

MAX_PATH_BYTES = 756
"""Maximum length of a path in the log text, as in Wazuh 4.x. Longer paths are shortened in the middle."""
MAX_PERMISSIONS_BYTES = 255
"""Maximum length of the log text's line on permissions, as in Wazuh 4.x. A longer one only says that they changed."""
_CUT = b" [...] "
_ACL_ENTRY = re.compile(r" \((allowed|denied)\): ?([^,]*)(?:, ?|$)")
_KEPT_CHARS = FOREIGN_BYTES | {"\t"}
_INDEX_FROM_VERSION = 3.0

FILE, KEY, VALUE = "file", "registry_key", "registry_value"
_CHANGES = ("added", "modified", "deleted")
_FILE_DECODERS = {
    "added": b"syscheck_new_entry",
    "modified": b"syscheck_integrity_changed",
    "deleted": b"syscheck_deleted",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Attribute:
    """A monitored file attribute, with its names in the agent's JSON (`name`), in rules (`field`) and in alerts
    (`shown`).

    `words` holds the two phrases of a log line such as `Size changed from 'a' to 'b'`. They may contain a line break.
    """

    name: str
    field: str
    shown: str
    words: tuple[str, str]


ATTRIBUTES = (
    Attribute(name="size", field="size", shown="size", words=("Size changed from", "to")),
    Attribute(name="perm", field="perm", shown="perm", words=("Permissions changed from", "to")),
    Attribute(name="uid", field="uid", shown="uid", words=("Ownership was", ", now it is")),
    Attribute(name="user_name", field="uname", shown="uname", words=("User name was", ", now it is")),
    Attribute(name="gid", field="gid", shown="gid", words=("Group ownership was", ", now it is")),
    Attribute(name="group_name", field="gname", shown="gname", words=("Group name was", ", now it is")),
    Attribute(
        name="mtime", field="mtime", shown="mtime", words=("Old modification time was:", ", now it is")
    ),
    Attribute(name="inode", field="inode", shown="inode", words=("Old inode was:", ", now it is")),
    Attribute(name="hash_md5", field="md5", shown="md5", words=("Old md5sum was:", "\nNew md5sum is :")),
    Attribute(name="hash_sha1", field="sha1", shown="sha1", words=("Old sha1sum was:", "\nNew sha1sum is :")),
    Attribute(
        name="hash_sha256",
        field="sha256",
        shown="sha256",
        words=("Old sha256sum was:", "\nNew sha256sum is :"),
    ),
    Attribute(
        name="attributes",
        field="win_attributes",
        shown="attrs",
        words=("Old attributes were:", "\nNow they are"),
    ),
)
"""All monitored file attributes, in the order in which the log text lists their changes."""

_SYSCHECK_ORDER = (
    "size perm uid gid hash_md5 hash_sha1 hash_sha256 attributes user_name group_name mtime inode".split()
)
_BY_NAME = {attribute.name: attribute for attribute in ATTRIBUTES}

_AUDIT = {
    "user": {"id": "user_id", "name": "user_name"},
    "process": {
        "id": "process_id",
        "name": "process_name",
        "cwd": "cwd",
        "parent_name": "parent_name",
        "parent_cwd": "parent_cwd",
        "ppid": "ppid",
    },
    "group": {"id": "group_id", "name": "group_name"},
    "login_user": {"id": "audit_uid", "name": "audit_name"},
    "effective_user": {"id": "effective_uid", "name": "effective_name"},
}


def decode(event: Event) -> None:
    """Decode a file integrity message into the event's fields, log text and `syscheck` object.

    Raises `NoEvent` for scan start and end messages, and for invalid messages.
    """
    message = parse_json_object(event)
    if get_member(message, "type") != "event":
        kind = as_text(get_member(message, "type"))
        raise StateOnly if kind in ("scan_start", "scan_end") else NoEvent(f"type {kind[:40]!r}")
    change = _FileChange(get_member(message, "data"))
    event.decoder = DecoderInfo(name=change.decoder_name())
    event.category = "ossec"
    for name, value in change.iter_rule_fields():
        if value or name in change.empty_members:
            add_text_field(event, name, value)
    event.full_log = encode_text(change.format_log())
    event.extra = change.build_syscheck_object()


class _FileChange:
    """One added, modified or deleted file or registry entry, as reported by a file integrity event."""

    def __init__(self, data: Any) -> None:
        if not is_object(data):
            raise NoEvent("no data")
        self._data = data
        self._new = get_member(data, "attributes")
        self._old = get_member(data, "old_attributes")
        self.path = self._get_json_member_text("path")
        self.change = self._get_json_member_text("type")
        self.kind = as_text(get_member(self._new, "type"))
        self.empty_members = [name for name in ("mode", "arch", "value_name") if get_member(data, name) == ""]
        """These members stay although they are empty, such as the name of a registry key's default value."""
        if not self.path or self.change not in _CHANGES or self.kind not in (FILE, KEY, VALUE, "registry"):
            raise NoEvent("no path, change or entry type")
        version = get_member(data, "version")
        is_indexed = isinstance(version, int | float) and version >= _INDEX_FROM_VERSION
        if is_indexed and self.kind in (KEY, VALUE) and not self._get_json_member_text("index"):
            raise NoEvent("a registry entry without its index")

    def _get_json_member_text(self, member_name: str) -> str:
        return as_text(get_member(self._data, member_name))

    def _get_value_type(self) -> str:
        """Return the type of a registry value. After a change it is the old one, as in Wazuh 4.x."""
        return as_text(get_member(self._old, "value_type")) or as_text(get_member(self._new, "value_type"))

    def decoder_name(self) -> bytes:
        """Return the name of the syscheck decoder for this change, such as `syscheck_deleted`.

        Rules select events by this name.
        """
        if self.kind in (KEY, VALUE):
            return f"syscheck_{self.kind}_{self.change}".encode()
        return _FILE_DECODERS[self.change]

    def _iter_old_and_new_attribute_values(self) -> Iterator[tuple[Attribute, str, str]]:
        """Yield (attribute, old value, new value) for every monitored file attribute, in the order of `ATTRIBUTES`."""
        for attribute in ATTRIBUTES:
            yield (
                attribute,
                _format_attribute_as_text(self._old, attribute.name),
                _format_attribute_as_text(self._new, attribute.name),
            )

    # fields for rules

    def iter_rule_fields(self) -> Iterator[tuple[str, str]]:
        """Yield the (name, value) pairs of the dynamic fields that rules can match for this file change, including
        empty values.
        """
        yield "file", self.path
        links = get_member(self._data, "hard_links")
        yield "hard_links", cjson.format_compact(links) if isinstance(links, list) else ""
        yield "mode", self._get_json_member_text("mode")
        for attribute, old, new in self._iter_old_and_new_attribute_values():
            yield attribute.field, new
            yield f"{attribute.field}_before", old
        yield "changed_content", self._get_json_member_text("content_changes")
        yield "changed_fields", ",".join(list_strings_in_array(get_member(self._data, "changed_attributes")))
        audit = get_member(self._data, "audit")
        for names in _AUDIT.values():
            for name in names.values():
                yield name, as_text(get_member(audit, name))
        yield "tag", self._get_json_member_text("tags")
        yield "symbolic_path", as_text(get_member(self._new, "symlink_path"))
        yield "arch", self._get_json_member_text("arch")
        yield "value_name", self._get_json_member_text("value_name")
        yield "value_type", self._get_value_type()
        yield "hash_full_path", self._get_json_member_text("index")
        yield "entry_type", self.kind
        yield "event_type", self.change

    # -- the log

    def format_log(self) -> str:
        """Return the multi-line, human-readable description of the change. Every line ends with a newline."""
        lines = [f"{self._format_file_or_registry_label()} {self.change}"]
        if links := list_strings_in_array(get_member(self._data, "hard_links")):
            lines.append(f"Hard links: {_escape_line_ends(','.join(links))}")
        if mode := self._get_json_member_text("mode"):
            lines.append(f"Mode: {_escape_line_ends(mode)}")
        if changed := list_strings_in_array(get_member(self._data, "changed_attributes")):
            lines.append(f"Changed attributes: {_escape_line_ends(','.join(changed))}")
        if self.change == "modified":
            lines += [
                _format_attribute_change(attribute, _escape_line_ends(old), _escape_line_ends(new))
                for attribute, old, new in self._iter_old_and_new_attribute_values()
                if old != new
            ]
        return "\n".join(lines) + "\n"

    def _format_file_or_registry_label(self) -> str:
        path, arch, value = (
            encode_text(self._get_json_member_text(name)) for name in ("path", "arch", "value_name")
        )
        if self.kind == KEY:
            title, whole = "Registry Key", b"%b %b" % (arch, path)
            short = b"%b %b" % (arch, path[:713] + _CUT + path[-24:])
        elif self.kind == VALUE:
            title, whole = "Registry Value", b"%b %b\\%b" % (arch, path, value)
            short = b"%b %b\\%b" % (arch, path[: max(751 - len(value), 0)] + _CUT, value)
        else:
            title, whole, short = "File", path, path[:719] + _CUT + path[-30:]
        if len(whole) <= MAX_PATH_BYTES:
            return f"{title} '{_escape_line_ends(whole.decode('utf-8', 'surrogateescape'))}'"
        return f"{title} '{_escape_line_ends(short[:MAX_PATH_BYTES].decode('utf-8', 'ignore'))}'"

    # values for alerts

    def build_syscheck_object(self) -> dict[str, Any]:
        """Return the `syscheck` object of the alert for this change, without empty members."""
        data = self._data
        syscheck: dict[str, Any] = {
            "path": self.path,
            "hard_links": list_strings_in_array(get_member(data, "hard_links")),
            "mode": self._get_json_member_text("mode"),
            "symbolic_path": as_text(get_member(self._new, "symlink_path")),
            "arch": self._get_json_member_text("arch"),
            "value_name": self._get_json_member_text("value_name"),
            "value_type": self._get_value_type(),
        }
        for name in _SYSCHECK_ORDER:
            syscheck.update(self._iter_before_and_after_alert_fields(_BY_NAME[name]))
        syscheck |= {
            "diff": self._get_json_member_text("content_changes"),
            "tags": [tag for tag in self._get_json_member_text("tags").split(",") if tag],
            "changed_attributes": list_strings_in_array(get_member(data, "changed_attributes")),
            "event": self.change,
            "audit": self._build_whodata_audit_object(),
        }
        return {name: value for name, value in syscheck.items() if value or name in self.empty_members}

    def _iter_before_and_after_alert_fields(self, attribute: Attribute) -> Iterator[tuple[str, Any]]:
        old, new = (
            _convert_attribute_for_alert(self._old, attribute.name),
            _convert_attribute_for_alert(self._new, attribute.name),
        )
        for moment, value in (("before", old if old != new else ""), ("after", new)):
            if value:
                is_acl = attribute.name == "perm" and isinstance(value, list)
                yield f"{'win_perm' if is_acl else attribute.shown}_{moment}", value

    def _build_whodata_audit_object(self) -> dict[str, dict[str, str]]:
        audit = get_member(self._data, "audit")
        sections = {
            section: {
                name: value for name, key in names.items() if (value := as_text(get_member(audit, key)))
            }
            for section, names in _AUDIT.items()
        }
        return {section: values for section, values in sections.items() if values}


def _escape_line_ends(value: str) -> str:
    """Escape line breaks in a value from an agent, so that the agent cannot inject lines into the log text."""
    return printable(value, None, allowed_chars=_KEPT_CHARS)


def _format_attribute_change(attribute: Attribute, old: str, new: str) -> str:
    before, after = attribute.words
    blank = "" if after.startswith((",", "\n")) else " "
    line = f"{before} '{old}'{blank}{after} '{new}'"
    is_too_long = attribute.name == "perm" and len(encode_text(line)) > MAX_PERMISSIONS_BYTES
    return "Permissions changed." if is_too_long else line


def _format_attribute_as_text(attributes: Any, attribute_name: str) -> str:
    """Return the value of a file attribute as one string; Windows permissions are formatted as a list."""
    value = get_member(attributes, attribute_name)
    return (
        _format_windows_permissions(value)
        if attribute_name == "perm" and is_object(value)
        else as_text(value)
    )


def _convert_attribute_for_alert(attributes: Any, attribute_name: str) -> Any:
    """Return the value of a file attribute in the format of the alert's `syscheck` object; empty if the attribute is
    missing.
    """
    value = get_member(attributes, attribute_name)
    if attribute_name == "perm":
        text = _format_attribute_as_text(attributes, attribute_name)
        return (_parse_windows_permissions(text) if "|" in text else None) or text
    if attribute_name == "attributes":
        return [word for word in as_text(value).split(", ") if word]
    if attribute_name == "mtime":
        return _format_local_time(value)
    if attribute_name == "inode":
        number = as_text(value)
        return int(number) if number.isascii() and number.isdecimal() and len(number) <= 20 else 0
    return as_text(value)


def _parse_windows_permissions(text: str) -> list[dict[str, Any]]:
    """Return one object for each account in the text of Windows permissions, with `name`, `allowed` and `denied`."""
    accounts: dict[str, dict[str, Any]] = {}
    start = 0
    for entry in _ACL_ENTRY.finditer(text):
        name, start = text[start : entry.start()], entry.end()
        rights = accounts.setdefault(name, {"name": name}).setdefault(entry[1], [])
        rights += [right for right in entry[2].upper().split("|") if right]
    return list(accounts.values())


def _format_windows_permissions(acl: Any) -> str:
    """Format Windows permissions as text, for example `SYSTEM (allowed): READ_DATA|WRITE_DATA, Guests (denied):
    DELETE`. An account without a name has its SID.
    """
    parts = []
    for sid, entry in iter_members(acl):
        name = get_member(entry, "name")
        for kind in ("allowed", "denied"):
            rights = get_member(entry, kind)
            if rights is not None:
                words = "|".join(list_strings_in_array(rights)).upper()
                parts.append(f"{name if isinstance(name, str) else sid} ({kind}): {words}")
    return ", ".join(parts)


def _format_local_time(epoch_seconds: Any) -> str:
    seconds = as_text(epoch_seconds)
    if not seconds.isascii() or not seconds.isdecimal() or len(seconds) > 11:
        return ""
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(int(seconds)))
