"""Converts alerts of Falco and results of osquery to records that Sigma rules can match. Pure.

    {"rule":"A","priority":"Notice","output_fields":{"evt.type":"execve","proc.cmdline":"id -u"}}
        ->  falco with rule=A, proc.cmdline=id -u, and linux/process_creation with CommandLine=id -u

The reader uses the fields of the JSON decoder, so other logs cost it only a few lookups.
Source: Falco's "Supported fields"; osquery's "Logging" and the schema of its process tables.
"""

from __future__ import annotations

from garrison.analysis.event import Event
from tests.oracle.sigma.record import WHOLE_TEXT, RecordReader, SigmaRecord, normalize_field_name

_FALCO, _OSQUERY, _PROCESS = "falco", "osquery", "linux/process_creation"

_FALCO_PROCESS = {
    b"image": b"proc.exepath",
    b"commandline": b"proc.cmdline",
    b"currentdirectory": b"proc.cwd",
    b"user": b"user.name",
    b"processid": b"proc.pid",
    b"parentimage": b"proc.pexepath",
    b"parentcommandline": b"proc.pcmdline",
}
_OSQUERY_PROCESS = {
    b"image": b"path",
    b"commandline": b"cmdline",
    b"currentdirectory": b"cwd",
    b"user": b"username",
    b"processid": b"pid",
    b"parentimage": b"parentpath",
    b"parentcommandline": b"parentcmdline",
}

_Values = dict[bytes, bytes]


def _convert_sensor_event_to_sigma(event: Event) -> list[SigmaRecord]:
    fields = event.by_name
    if b"rule" in fields and b"priority" in fields:
        values = _collect_fields(event, b"", b"output_fields.")
        records = [SigmaRecord((_FALCO,), values)]
        if values.get(b"evt.type") in (b"execve", b"execveat"):
            records.append(_build_process_record(values, _FALCO_PROCESS))
        return records
    if b"calendartime" in fields or b"osquery.calendartime" in fields:
        values = _collect_fields(event, b"osquery.", b"columns.")
        records = [SigmaRecord((_OSQUERY,), values)]
        is_added = event.static.get("action", fields.get(b"osquery.action")) == b"added"
        if is_added and b"cmdline" in values and values.get(b"path", b"").startswith(b"/"):
            records.append(_build_process_record(values, _OSQUERY_PROCESS))
        return records
    return []


def _collect_fields(event: Event, wrapper: bytes, inner: bytes) -> _Values:
    """Return the event's fields without the prefix `wrapper`.

    Fields below `inner` also get their short name, unless the event itself has a field of that name.
    """
    values = {name.encode(): value for name, value in event.static.items()}
    short_values = {}
    for wrapped_name, value in event.by_name.items():
        name = wrapped_name.removeprefix(wrapper)
        if value != b"null":
            values[normalize_field_name(name)] = value
            short_values[normalize_field_name(name.removeprefix(inner))] = value
    return short_values | values | {WHOLE_TEXT: event.log}


def _build_process_record(values: _Values, names: dict[bytes, bytes]) -> SigmaRecord:
    process = {sigma_name: values[name] for sigma_name, name in names.items() if name in values}
    return SigmaRecord((_PROCESS,), process, tuple(name for name in names if name not in process))


READER = RecordReader(_convert_sensor_event_to_sigma, dict.fromkeys((_FALCO, _OSQUERY, _PROCESS)))
