"""Converts Linux audit log events to records that Sigma rules can match. Pure.

    type=SYSCALL msg=audit(1.0:7): ... exe="/usr/bin/id" type=EXECVE msg=audit(1.0:7): argc=2 a0="id" a1=612062
        ->  linux/auditd twice, and linux/process_creation with Image=/usr/bin/id, CommandLine=id a b

With the log format `audit`, agents join all audit records of one event into one log. If a program was started through a
link, `Image` holds both paths. Events of laurel become such records first, and also have `ParentImage`.
Source: the Linux audit field dictionary.
"""

from __future__ import annotations

import posixpath
import re

from garrison.analysis.event import Event
from tests.oracle.sigma.laurel import convert_laurel_event
from tests.oracle.sigma.record import (
    SEPARATOR,
    WHOLE_TEXT,
    RecordReader,
    SigmaRecord,
    normalize_field_name,
)

_AUDITD, _PROCESS, _FILE = "linux/auditd", "linux/process_creation", "linux/file_event"

_HEAD = re.compile(rb"(?:node=\S++ )?type=\S++ msg=audit\(")
_NEXT_RECORD = re.compile(rb"\s(?=type=\S++ msg=audit\()")
_PAIR = re.compile(rb"""(?<![^\s\x1d'])([\w\[\]-]++)=(?:"([^"]*+)"|([^\s\x1d']*+))""")
_HEX = re.compile(rb"(?:[0-9A-F]{2})+")
_ARGUMENT = re.compile(rb"(a\d++)(?:\[\d++\])?")
_EXECVE = re.compile(rb"(?:^|(?<!\S)type=)EXECVE (.*?)(?= type=|$)", re.DOTALL)
_ARGUMENT_PAIR = re.compile(rb"""(?<!\S)(a\d+)(?:\[\d+\])?=(?:"([^"]*)"|((?:[0-9A-F]{2})+)(?![^\s\x1d']))""")
_ENCODED = frozenset(b"acct cmd comm cwd data exe key name parent_exe path proctitle".split())
_UNLOGGED = (b"parentimage", b"parentcommandline", b"parentuser")

_Values = dict[bytes, bytes]


def _convert_audit_event_to_sigma(event: Event) -> list[SigmaRecord]:
    # The log is still laurel's JSON if a decoder of another ruleset has read it.
    log = event.log if _HEAD.match(event.log) else b"id" in event.by_name and convert_laurel_event(event.log)
    if not log:
        return []
    parts = [_parse_fields(text) for text in _NEXT_RECORD.split(log) if not text.startswith(b"node=")]
    by_type = {values.get(b"type"): values for values in parts}
    call, folder = by_type.get(b"SYSCALL", {}), by_type.get(b"CWD", {}).get(b"cwd", b"")
    process = {
        b"image": call.get(b"exe", b""),
        b"currentdirectory": folder,
        b"user": b"root" if call.get(b"uid") == b"0" else call.get(b"uid", b""),
        b"logonid": call.get(b"auid", b""),
        b"processid": call.get(b"pid", b""),
        b"parentprocessid": call.get(b"ppid", b""),
    }
    if b"parentexe" in call:
        process[b"parentimage"] = call[b"parentexe"]
    records = [SigmaRecord((_AUDITD,), values) for values in parts]
    if arguments := _parse_arguments(log):
        # Without the record SYSCALL only the command's name is known. Rules expect a slash in front of it.
        image = process[b"image"] or posixpath.join(b"/", arguments[0])
        if (started_as := _find_invoked_program_path(parts, folder)) and started_as != image:
            image += SEPARATOR + started_as
        unlogged = tuple(name for name in _UNLOGGED if name not in process)
        records.append(
            SigmaRecord(
                (_PROCESS,), process | {b"image": image, b"commandline": b" ".join(arguments)}, unlogged
            )
        )
    for values in parts:
        if values.get(b"nametype") == b"CREATE" and b"name" in values:
            path = posixpath.normpath(posixpath.join(folder, values[b"name"]))
            records.append(SigmaRecord((_FILE,), process | {b"targetfilename": path}))
    for record in records:
        record.values[b"computer"] = event.hostname
    return records


def _parse_arguments(log: bytes) -> list[bytes]:
    arguments: _Values = {}
    for record in _EXECVE.findall(log):
        for name, quoted, digits in _ARGUMENT_PAIR.findall(record):
            part = quoted or bytes.fromhex(digits.decode()).replace(SEPARATOR, b" ")
            arguments[name] = arguments.get(name, b"") + part
    return list(arguments.values())


def _parse_fields(text: bytes) -> _Values:
    """Parse the `key=value` fields of one Linux audit record.

    In an enriched audit log, a field can have two values, such as `uid=0` and `UID="root"`.
    """
    fields: dict[bytes, list[bytes]] = {WHOLE_TEXT: [text]}
    is_execve = text.startswith(b"type=EXECVE ")
    for name, quoted, bare in _PAIR.findall(text):
        value = quoted or bare
        if (name in _ENCODED or (is_execve and _ARGUMENT.fullmatch(name))) and _HEX.fullmatch(bare):
            value = bytes.fromhex(bare.decode()).replace(SEPARATOR, b" ")
            fields[WHOLE_TEXT].append(value)
        fields.setdefault(normalize_field_name(name.partition(b"[")[0]), []).append(value)
    return {key: (b"" if is_execve and key else SEPARATOR).join(values) for key, values in fields.items()}


def _find_invoked_program_path(audit_records: list[_Values], working_dir: bytes) -> bytes:
    """Return the path by which a program was started, taken from the first PATH audit record.

    The path may name a symbolic link or a script.
    """
    for values in audit_records:
        if (
            values.get(b"type") == b"PATH"
            and values.get(b"item") == b"0"
            and values.get(b"name", b"(null)") != b"(null)"
        ):
            path = posixpath.join(working_dir or b"/", values[b"name"])
            # A path with `..` could begin or end like that of a program which a rule's filter trusts.
            return b"/" + posixpath.basename(path) if b"/../" in path else posixpath.normpath(path)
    return b""


READER = RecordReader(_convert_audit_event_to_sigma, dict.fromkeys((_AUDITD, _PROCESS, _FILE)))
