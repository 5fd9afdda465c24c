"""One record of the history spool: a batch of analyzed events, which the core encodes and reads. Pure.

    #2 TIME_MS SEQUENCE COUNT STAND_IN CHECKSUM BODY \\n

`SEQUENCE` is the number of the first event, and the others count on from it. No record refers to another one.

`BODY` is MessagePack: `[times_us, short texts, messages, fields]`. The short texts are those of each event in turn:

    [origin, agent id, agent name, path]      as MessagePack of its own
    [rule, description, queue, program, decoder, parent]      likewise; `rule` is nil or [id, level, groups, techniques]
    the header's host, source.ip, destination.ip, source.user.name, user.name, file.path, related.hash

The second text goes on behind its array: `event.start` in milliseconds or nil, and then a tag and a text for each
further column that has a value. Release 0.5.0 ignores that part, so each release reads the spool of the other.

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
from typing import NamedTuple

AGE_FIELD = "garrison.age_ms"
"""The decoded field that holds the age of a late event. It is no column, so that all releases read the same files."""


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
