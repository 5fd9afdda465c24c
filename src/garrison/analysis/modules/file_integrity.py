"""Decodes file integrity events (queue 8): JSON becomes fields, a readable log and the object `syscheck`. Pure.

    {"type":"event","data":{"path":"/etc/x","type":"modified","mode":"realtime","attributes":{...},"old_attributes":{...}}}

Rules read the dynamic fields (`file`, `size_before`, ...); alerts contain `syscheck`. Start and end messages of a scan
are no events. The text format of agents before 3.11 is refused.
Source: docs/protocol/alerts.md 7.2.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from garrison.analysis.decoders.fields import add_named
from garrison.analysis.event import DecoderInfo, Event
from garrison.analysis.modules.module_json import (
    NoEvent,
    StateOnly,
    encode_text,
    is_object,
    member,
    members,
    read_object,
    text,
    texts,
)
from garrison.core.log import FOREIGN_BYTES, printable

MAX_PATH_BYTES = 756
"""Length of a path in the log, as in 4.x; longer ones lose their middle."""
_CUT = " [...] "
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
    """One attribute of a file: its JSON name, its field for rules, its name in `syscheck`, and its words in the log.

    `words` are the beginning and the middle of `Size changed from 'a' to 'b'`. A line end inside gives two lines.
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
"""In the order of the log."""

_SHOWN_ORDER = (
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
    """Fill the event. Raises `NoEvent` for start and end messages of a scan, and for invalid messages."""
    message = read_object(event)
    if member(message, "type") != "event":
        kind = text(member(message, "type"))
        raise StateOnly if kind in ("scan_start", "scan_end") else NoEvent(f"type {kind[:40]!r}")
    change = _Change(member(message, "data"))
    event.decoder = DecoderInfo(name=change.decoder_name())
    event.category = "ossec"
    for name, value in change.fields():
        if value:
            add_named(event, name, value)
    event.full_log = event.log = encode_text(change.log())
    event.size = len(event.log)
    event.extra = change.shown()


class _Change:
    """The content of one event."""

    def __init__(self, data: Any) -> None:
        if not is_object(data):
            raise NoEvent("no data")
        self._data = data
        self._new = member(data, "attributes")
        self._old = member(data, "old_attributes")
        self.path = self._member_text("path")
        self.change = self._member_text("type")
        self.kind = text(member(self._new, "type"))
        if not self.path or self.change not in _CHANGES or self.kind not in (FILE, KEY, VALUE, "registry"):
            raise NoEvent("no path, change or entry type")
        version = member(data, "version")
        is_indexed = isinstance(version, int | float) and version >= _INDEX_FROM_VERSION
        if is_indexed and self.kind in (KEY, VALUE) and not self._member_text("index"):
            raise NoEvent("a registry entry without its index")

    def _member_text(self, name: str) -> str:
        return text(member(self._data, name))

    def decoder_name(self) -> bytes:
        """Return the decoder's name that rules use."""
        if self.kind in (KEY, VALUE):
            return f"syscheck_{self.kind}_{self.change}".encode()
        return _FILE_DECODERS[self.change]

    def _old_and_new_values(self) -> Iterator[tuple[Attribute, str, str]]:
        """Yield (attribute, old text, new text) in the order of the log."""
        for attribute in ATTRIBUTES:
            yield (
                attribute,
                _attribute_text(self._old, attribute.name),
                _attribute_text(self._new, attribute.name),
            )

    # fields for rules

    def fields(self) -> Iterator[tuple[str, str]]:
        """Yield (name, value) of all dynamic fields, including empty ones."""
        yield "file", self.path
        yield "hard_links", ",".join(texts(member(self._data, "hard_links")))
        yield "mode", self._member_text("mode")
        for attribute, old, new in self._old_and_new_values():
            yield attribute.field, new
            yield f"{attribute.field}_before", old
        yield "changed_content", self._member_text("content_changes")
        yield "changed_fields", ",".join(texts(member(self._data, "changed_attributes")))
        audit = member(self._data, "audit")
        for names in _AUDIT.values():
            for name in names.values():
                yield name, text(member(audit, name))
        yield "tag", self._member_text("tags")
        yield "symbolic_path", text(member(self._new, "symlink_path"))
        yield "arch", self._member_text("arch")
        yield "value_name", self._member_text("value_name")
        yield "value_type", text(member(self._new, "value_type"))
        yield "hash_full_path", self._member_text("index")
        yield "entry_type", self.kind
        yield "event_type", self.change

    # -- the log

    def log(self) -> str:
        """Return the readable log; each line has its line end."""
        lines = [f"{self._format_title()} {self.change}"]
        if links := texts(member(self._data, "hard_links")):
            lines.append(f"Hard links: {_escape_line_ends(','.join(links))}")
        if mode := self._member_text("mode"):
            lines.append(f"Mode: {_escape_line_ends(mode)}")
        if changed := texts(member(self._data, "changed_attributes")):
            lines.append(f"Changed attributes: {_escape_line_ends(','.join(changed))}")
        if self.change == "modified":
            lines += [
                _format_difference(attribute, _escape_line_ends(old), _escape_line_ends(new))
                for attribute, old, new in self._old_and_new_values()
                if old and new and old != new
            ]
        return "\n".join(lines) + "\n"

    def _format_title(self) -> str:
        path, arch, value = map(
            _escape_line_ends,
            (_shorten_path(self.path), self._member_text("arch"), self._member_text("value_name")),
        )
        if self.kind == KEY:
            return f"Registry Key '{arch} {path}'"
        return f"Registry Value '{arch} {path}\\{value}'" if self.kind == VALUE else f"File '{path}'"

    # values for alerts

    def shown(self) -> dict[str, Any]:
        """Return the object `syscheck`."""
        data = self._data
        syscheck: dict[str, Any] = {
            "path": self.path,
            "hard_links": texts(member(data, "hard_links")),
            "mode": self._member_text("mode"),
            "symbolic_path": text(member(self._new, "symlink_path")),
            "arch": self._member_text("arch"),
            "value_name": self._member_text("value_name"),
            "value_type": text(member(self._new, "value_type")),
        }
        for name in _SHOWN_ORDER:
            syscheck.update(self._attribute_members(_BY_NAME[name]))
        syscheck |= {
            "diff": self._member_text("content_changes"),
            "tags": [tag for tag in self._member_text("tags").split(",") if tag],
            "changed_attributes": texts(member(data, "changed_attributes")),
            "event": self.change,
            "audit": self._audit_object(),
        }
        return {name: value for name, value in syscheck.items() if value}

    def _attribute_members(self, attribute: Attribute) -> Iterator[tuple[str, Any]]:
        old, new = _attribute_value(self._old, attribute.name), _attribute_value(self._new, attribute.name)
        name = attribute.shown
        if name == "perm" and is_object(member(self._new, "perm")):
            name = "win_perm"
        if old and old != new:
            yield f"{name}_before", old
        if new:
            yield f"{name}_after", new

    def _audit_object(self) -> dict[str, dict[str, str]]:
        audit = member(self._data, "audit")
        sections = {
            who: {name: value for name, key in names.items() if (value := text(member(audit, key)))}
            for who, names in _AUDIT.items()
        }
        return {who: values for who, values in sections.items() if values}


def _escape_line_ends(value: str) -> str:
    """Return an agent's value without line ends, because the log's lines are ours."""
    return printable(value, None, keeps=FOREIGN_BYTES)


def _format_difference(attribute: Attribute, old: str, new: str) -> str:
    before, after = attribute.words
    blank = "" if after.startswith((",", "\n")) else " "
    return f"{before} '{old}'{blank}{after} '{new}'"


def _shorten_path(path: str) -> str:
    raw = encode_text(path)
    if len(raw) <= MAX_PATH_BYTES:
        return path
    half = (MAX_PATH_BYTES - len(_CUT)) // 2
    return raw[:half].decode("utf-8", "ignore") + _CUT + raw[-half:].decode("utf-8", "ignore")


def _attribute_text(attributes: Any, name: str) -> str:
    """Return an attribute as one text."""
    value = member(attributes, name)
    return _permissions_text(value) if name == "perm" and is_object(value) else text(value)


def _attribute_value(attributes: Any, name: str) -> Any:
    """Return an attribute as `syscheck` shows it; empty if there is none."""
    value = member(attributes, name)
    if name == "perm" and is_object(value):
        return [_permission_object(entry) for _, entry in members(value) if is_object(entry)]
    if name == "attributes":
        return [word for word in text(value).split(", ") if word]
    if name == "mtime":
        return _format_local_time(value)
    if name == "inode":
        number = text(value)
        return int(number) if number.isascii() and number.isdecimal() and len(number) <= 20 else 0
    return text(value)


def _permission_object(entry: Any) -> dict[str, Any]:
    permission: dict[str, Any] = {"name": text(member(entry, "name"))}
    for right in ("allowed", "denied"):
        if words := [word.upper() for word in texts(member(entry, right))]:
            permission[right] = words
    return permission


def _permissions_text(value: Any) -> str:
    """Return `SYSTEM (allowed): READ_DATA|WRITE_DATA, Guests (denied): DELETE`."""
    parts = []
    for _, entry in members(value):
        if is_object(entry):
            permission = _permission_object(entry)
            parts += [
                f"{permission['name']} ({right}): {'|'.join(permission[right])}"
                for right in ("allowed", "denied")
                if right in permission
            ]
    return ", ".join(parts)


def _format_local_time(value: Any) -> str:
    seconds = text(value)
    if not seconds.isascii() or not seconds.isdecimal() or len(seconds) > 11 or not int(seconds):
        return ""
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(int(seconds)))
