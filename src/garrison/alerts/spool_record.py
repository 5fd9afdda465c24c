"""One record of the history spool: a batch of analyzed events, which the core encodes and reads. Pure.

    #2 TIME_MS SEQUENCE COUNT STAND_IN CHECKSUM BODY \\n

`SEQUENCE` is the number of the first event, and the others count on from it. No record refers to another one.

`BODY` is MessagePack: `[times_us, short texts, messages, fields]`. The short texts are those of each event in turn:

    [origin, agent id, agent name, path]      as MessagePack of its own
    [rule, description, queue, program, decoder, parent]      likewise; `rule` is nil or [id, level, groups, techniques]
    the host name, the FIELD_COLUMNS, and the texts with hashes

The messages and the JSON of the decoded fields are each `[levels, data]`. `levels` has a digit for each event: `1` with
a text, and `0` without. `data` has each text behind its length (u32).

The body's line ends are replaced by the byte `STAND_IN`, which it does not contain otherwise. If there is no such byte,
`STAND_IN` is 0 and the body is Base64. So a record is one line: a reader finds the next record after a torn one, and no
log can pose as a record.

`CHECKSUM` is the CRC-32 of the body and then of the head before it, so that one process can encode a batch and another
can number it.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from typing import Any, NamedTuple

from garrison.alerts.json_text import encode_json
from garrison.alerts.stored_text import encode_log_text

AGE_FIELD = "garrison.age_ms"
"""The decoded field that holds the age of a late event. It is no column, so that all releases read the same files."""

_WINDOWS = "win.eventdata"
FIELD_COLUMNS = {
    column: tuple(names.split())
    for column, names in {
        "source.ip": f"srcip src_ip {_WINDOWS}.ipAddress {_WINDOWS}.sourceIp aws.sourceIPAddress",
        "destination.ip": f"dstip dest_ip {_WINDOWS}.destinationIp",
        "source.user.name": f"srcuser {_WINDOWS}.subjectUserName",
        "user.name": f"dstuser {_WINDOWS}.targetUserName {_WINDOWS}.user aws.userIdentity.userName",
        "file.path": f"syscheck.path file audit.file.name {_WINDOWS}.targetFilename",
    }.items()
}
"""Maps each column to its decoded fields. The column holds the first field that an event has."""
HASH_FIELDS = ("syscheck.md5_after", "syscheck.sha1_after", "syscheck.sha256_after", f"{_WINDOWS}.hashes")
"""The decoded fields whose hashes are collected in the column `related.hash`."""

_HASH_PLACE = len(FIELD_COLUMNS)
_PLACES = {
    name: place for place, names in enumerate((*FIELD_COLUMNS.values(), HASH_FIELDS)) for name in names
}
_NAMES, _get_rank = frozenset(_PLACES), {name: rank for rank, name in enumerate(_PLACES)}.__getitem__


class SpoolBatch(NamedTuple):
    """An encoded batch of events that has no sequence numbers yet."""

    first_ms: int
    events: int
    stand_in: int
    body_checksum: int
    body: bytes


def format_spool_record(batch: SpoolBatch, sequence: int) -> bytes:
    """Return the record of a batch whose first event gets the number `sequence`."""
    head = b"#2 %d %d %d %d " % (max(0, batch.first_ms), sequence, batch.events, batch.stand_in)
    return b"".join((head, b"%08x " % zlib.crc32(head, batch.body_checksum), batch.body, b"\n"))


def pick_column_values(fields: Mapping[str, Any]) -> list[bytes | None]:
    """Return the values of FIELD_COLUMNS, and then the texts with hashes, from fields by their dotted names.

    A value that is no text counts as its JSON.
    """
    values: list[Any] = [None] * (_HASH_PLACE + 1)
    for name in sorted(_NAMES.intersection(fields), key=_get_rank):
        if (value := fields[name]) is None:
            continue
        if not isinstance(value, bytes):
            value = encode_log_text(value) if isinstance(value, str) else encode_json(value)
        place = _PLACES[name]
        if values[place] is None:
            values[place] = value
        elif place == _HASH_PLACE:
            values[place] += b" " + value
    return values
