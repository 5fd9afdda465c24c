"""The spool gives back each event of each whole record, and counts the others."""

from __future__ import annotations

import json
import zlib
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from garrison.alerts.spool_record import format_spool_record
from garrison.analysis.native import MAX_RECORD_EVENTS
from garrison.history.database import HistoryDatabase
from garrison.history.reader import HistoryReader
from garrison.history.source_logs import list_log_paths
from garrison.history.text import from_duckdb_text
from tests.history.search.written import CONTEXT, NOON, alert
from tests.history.written import arrived, seal_all, spool
from tests.support.records import encode_spool


def record_of(*logs: bytes, sequence: int = 1) -> bytes:
    [batch] = encode_spool([arrived(alert(NOON, log=log)) for log in logs], CONTEXT)
    return format_spool_record(batch, sequence)


def read_rows(logs: Path, columns: str) -> list[Any]:
    with HistoryReader(logs, "events", 0, 1e11) as reader:
        return list(reader.query(f"SELECT {columns} FROM records"))


@pytest.mark.long
def test_a_record_that_is_cut_or_changed_at_any_byte_costs_only_its_own_events(tmp_path: Path) -> None:
    inner = b"\n" + record_of(b"forged")
    first, middle, last = record_of(b"a"), record_of(inner, b"c", sequence=2), record_of(b"d", sequence=4)
    cut = [middle[:size] + b"\n" for size in range(len(middle) - 1)]
    changed = [
        middle[:place] + bytes([middle[place] ^ 1]) + middle[place + 1 :] for place in range(len(middle) - 1)
    ]
    with closing(HistoryDatabase(tmp_path)) as database:
        sql = f'SELECT "event.original", "event.sequence" FROM {database.scratch_table}'
        for damaged in cut + changed:
            assert database.load_scratch_table("events", first + damaged + last)[1]
            assert database.duck.execute(sql).fetchall() == [("a", 1), ("d", 4)]
        assert database.load_scratch_table("events", cut[-1]) == (0, 2)


def test_a_forged_record_with_a_right_checksum_is_damaged_or_readable(tmp_path: Path) -> None:
    [batch] = encode_spool([arrived(alert(NOON, log=log)) for log in (b"one", b"two")], CONTEXT)
    bodies = [
        batch.body[:place] + byte + batch.body[place + 1 :]
        for place in range(len(batch.body))
        for byte in (b"", b"\0", b"\xc0", b"\xdd")
    ]
    records = [
        format_spool_record(batch._replace(body=body, body_checksum=zlib.crc32(body)), 1) for body in bodies
    ]
    spool(tmp_path, [arrived(alert(NOON))])
    [(_, path)] = list_log_paths(tmp_path, "events")
    path.write_bytes(b"".join(records))
    [segment] = seal_all(tmp_path)
    assert segment.records and segment.damaged and segment.records + segment.damaged == 2 * len(records)
    assert len(read_rows(tmp_path, '* EXCLUDE ("@timestamp", record)')) == segment.records


def test_the_events_of_a_torn_record_are_reported_before_and_after_sealing(tmp_path: Path) -> None:
    spool(tmp_path, [arrived(alert(NOON))])
    [(_, path)] = list_log_paths(tmp_path, "events")
    path.write_bytes(path.read_bytes() + record_of(b"a", b"b", b"c")[:-9] + b"\n" + record_of(b"d"))
    with HistoryReader(tmp_path, "events", NOON, NOON + 1) as reader:
        assert (reader.count_records(), reader.damaged_lines) == (2, 3)
    assert [(segment.records, segment.damaged) for segment in seal_all(tmp_path)] == [(2, 3)]


def test_a_log_with_every_byte_is_read_back(tmp_path: Path) -> None:
    spool(tmp_path, [arrived(alert(NOON, log=bytes(range(256))))])
    seal_all(tmp_path)
    assert [from_duckdb_text(log) for (log,) in read_rows(tmp_path, '"event.original"')] == [
        bytes(range(256))
    ]


@pytest.mark.parametrize(("count", "size"), [(MAX_RECORD_EVENTS + 1, 1), (100, 60_000)])
def test_a_large_batch_becomes_several_records_with_all_events(count: int, size: int) -> None:
    batches = encode_spool([arrived(alert(NOON, log=b"x" * size))] * count, CONTEXT)
    assert len(batches) > 1 and sum(batch.events for batch in batches) == count


@pytest.mark.long
def test_an_event_whose_field_names_take_megabytes_is_kept_with_its_small_fields(tmp_path: Path) -> None:
    dynamic = [(b"\1" * 50_000 + b".%d" % number, b"1") for number in range(255)] + [
        (b"file", b"/etc/shadow")
    ]
    arrival, verdict = arrived(alert(NOON, log=b"huge", static={}, dynamic=dynamic))
    spool(tmp_path, [(arrival._replace(age_s=2.0), verdict), arrived(alert(NOON, log=b"next"))])
    assert [(segment.records, segment.damaged) for segment in seal_all(tmp_path)] == [(2, 0)]
    (log, fields), _ = read_rows(tmp_path, '"event.original", fields')
    assert (log, json.loads(fields)) == (
        "huge",
        {"file": "/etc/shadow", "garrison.age_ms": "2000", "garrison.omitted_fields": "255"},
    )


def test_decoded_fields_keep_their_first_value_and_any_characters(tmp_path: Path) -> None:
    dynamic = [
        (b"file", b'a\x7f"\\'),
        (b"file", b"second"),
        (b"srcip", b"second"),
        (b'%b"', b"%s\n"),
        (b"e", b""),
    ]
    spool(tmp_path, [arrived(alert(NOON, static={"srcip": b"::1"}, dynamic=dynamic))] * 2)
    expected = {"srcip": "::1", "file": 'a\x7f"\\', '%b"': "%s\n", "e": ""}
    rows = read_rows(tmp_path, 'fields, "source.ip", "file.path"')
    assert [(json.loads(fields), *rest) for fields, *rest in rows] == [(expected, "::1", 'a\x7f"\\')] * 2
