"""Answers one request from this node's history. Blocking; runs in a child of `search_process`.

Parts come newest first. A search that runs out of time or memory has therefore covered the newest records, and
reports how far it came.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from io import BytesIO
from pathlib import Path

import duckdb
from msgspec.structs import replace

from garrison.history.parts import HistoryPart, join_adjacent_parts
from garrison.history.reader import HistoryReader
from garrison.history.search.gather import CountResult, FindResult, ValuesResult
from garrison.history.search.lines import record_line
from garrison.history.search.messages import (
    MAX_ANSWER_BYTES,
    AlertFilter,
    CountAlerts,
    CountValues,
    ExportChunk,
    ExportRecords,
    FindAlerts,
    SearchReply,
)
from garrison.history.search.statement import export_statement, required_substrings
from garrison.history.segments import current_segments
from garrison.history.text import extract_address_words, extract_words

MAX_FAULTS = 10
"""Unreadable files that a reply names."""


@contextmanager
def _open_reader(logs: Path, wanted: AlertFilter) -> Iterator[HistoryReader]:
    """Return the reader of a filter's period, which includes `until`."""
    with HistoryReader(logs, wanted.kind, wanted.since, wanted.until + 0.001, wanted.owner) as reader:
        reader.narrow = partial(_filter_lines, required_substrings(wanted))
        yield reader


def _filter_lines(texts: list[bytes], block: bytes) -> bytes:
    for text in texts:
        if text not in block.lower():
            return b""
        block = b"".join([line for line in BytesIO(block) if text in line.lower()])
    return block


def _select_candidate_parts(reader: HistoryReader, wanted: AlertFilter) -> list[HistoryPart]:
    """Return the parts without the segments that lack a word of the filter."""
    words = extract_words(b"\n".join(required_substrings(wanted)))
    if wanted.kind == "events" and ":" not in wanted.address:
        words |= extract_address_words(wanted.address.encode())

    def may_match(part: HistoryPart) -> bool:
        known = reader.folder.words(part.segments[0]) if words and part.segments else None
        return known is None or all(word in known for word in words)

    return list(filter(may_match, reader.parts))


def search(logs: Path, request: FindAlerts | CountAlerts | CountValues) -> SearchReply:
    """Return the reply for as many records as the limits allow. The newest block or segment is always read."""
    wanted, deadline = request.filter, time.monotonic() + request.within_s
    result = _make_result(request)
    with _open_reader(logs, wanted) as reader:
        parts = sorted(
            _select_candidate_parts(reader, wanted), key=lambda part: (part.last_ms, part.begin), reverse=True
        )
        waiting, lacks_memory = [*parts[:1], *join_adjacent_parts(parts[1:])], False
        try:
            _read_parts(reader, waiting, result, deadline)
        except duckdb.InterruptException:
            pass  # `waiting` shows the rest
        except (duckdb.OutOfMemoryException, MemoryError):
            lacks_memory = True
        copied = current_segments(reader.folder.segments()) if wanted.owner else []
        return replace(
            result.answer(),
            reached=max(wanted.since + 0.001, min(wanted.until, waiting[0].last_ms / 1000))
            if waiting
            else wanted.since,
            lacks_memory=lacks_memory,
            damaged=reader.damaged
            + sum(segment.damaged for part in reader.parts for segment in part.segments),
            faults=tuple(reader.faults[:MAX_FAULTS]),
            copied_until_ms=max((segment.last_ms for segment in copied), default=0),
        )


def _make_result(request: FindAlerts | CountAlerts | CountValues) -> FindResult | CountResult | ValuesResult:
    if isinstance(request, FindAlerts):
        return FindResult(request)
    return CountResult(request) if isinstance(request, CountAlerts) else ValuesResult(request)


def _read_parts(
    reader: HistoryReader,
    waiting: list[HistoryPart],
    result: FindResult | CountResult | ValuesResult,
    deadline: float,
) -> None:
    """Move parts from `waiting` into the result until the deadline."""
    alarm = None
    try:
        while waiting:
            for part in reader.loaded(waiting[0]):
                if alarm is not None and time.monotonic() > deadline:
                    return
                result.take(part, reader.rows)
                if alarm is None:
                    alarm = threading.Timer(deadline - time.monotonic(), reader.engine.duck.interrupt)
                    alarm.start()
            del waiting[0]
    finally:
        if alarm is not None:
            alarm.cancel()
            alarm.join()


def export(logs: Path, request: ExportRecords) -> Iterator[ExportChunk]:
    """Yield the JSON lines of all matches in pieces, the oldest first. Empty pieces show that the search goes on."""
    wanted, statement = request.filter, export_statement(request.filter)
    waiting, sent_at = bytearray(), time.monotonic()
    with _open_reader(logs, wanted) as reader:
        for rows in reader.stream(_select_candidate_parts(reader, wanted), *statement):
            waiting += b"".join([record_line(text, wanted.kind).strip() + b"\n" for (text,) in rows])
            while len(waiting) >= MAX_ANSWER_BYTES or time.monotonic() - sent_at > request.within_s / 2:
                yield ExportChunk(data=bytes(waiting[:MAX_ANSWER_BYTES]))
                del waiting[:MAX_ANSWER_BYTES]
                sent_at = time.monotonic()
        yield ExportChunk(data=bytes(waiting), is_last=True, faults=tuple(reader.faults[:MAX_FAULTS]))
