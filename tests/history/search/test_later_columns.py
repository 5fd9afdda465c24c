"""The normalized fields are columns, also beside the records of release 0.5.0."""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import duckdb
import pytest

from garrison.core.ecs import FIELDS
from garrison.core.errors import Refused
from garrison.history.columns import IS_NORMALIZED, LATER_COLUMNS, build_shown_value_sql
from garrison.history.folder_store import SegmentFolder, compute_file_crc32
from garrison.history.merge_store import merge_segments
from garrison.history.reader import HistoryReader
from garrison.history.search.cluster_client import ClusterSearch
from garrison.history.search.export_client import export_matches
from garrison.history.search.match import build_record_predicate
from garrison.history.search.messages import FindAlerts, FoundAlerts
from garrison.history.search.scan import search_history
from garrison.history.search.values import get_field_texts
from garrison.history.segments import KINDS, Kind, select_active_segments
from garrison.query.checks import parse_record_query
from tests.history.search.written import NOON, alert, file_of, lines_of, wanted
from tests.history.written import arrived, seal_all, spool

BY_TYPE = {"address": "192.0.2.1", "number": "443", "time": "2026-11-24T10:00:00.123Z", "hashes": "a" * 32}
VALUES = {name: BY_TYPE.get(field.type, name) for name, field in FIELDS.items()}
LACK = "from 2026-11-25T12:00:00Z to 2026-11-25T12:00:00Z lack"


class LocalHistory:
    def __init__(self, logs: Path) -> None:
        self.logs = logs

    async def search_node(self, node: str, request: Any) -> Any:
        return search_history(self.logs, request)


def write(logs: Path, at: float, values: dict[str, str] | None) -> None:
    """Add an event and its alert. Without values, both have the form of release 0.5.0."""
    ecs = None if values is None else {name: value.encode() for name, value in values.items()}
    verdict = replace(alert(at, dynamic=[(b"win.eventdata.processId", b"0x1f4")]), ecs=ecs)
    verdict.event.program_name = b"sshd"
    spool(logs, [(arrived(verdict)[0], verdict)])
    with file_of(logs, "2026-11-25").open("ab") as file:
        file.write(lines_of([verdict])[:-2] + b',"GeoLocation":{"country_name":"Chile"}}\n')


def write_former_segment(logs: Path, kind: Kind) -> SegmentFolder:
    write(logs, NOON, None)
    seal_all(logs)
    folder, path = SegmentFolder(logs, kind), logs / "former.parquet"
    [segment] = folder.list_segments()
    later = ", ".join(f'"{name}"' for name in (*LATER_COLUMNS, IS_NORMALIZED))
    with duckdb.connect() as duck:
        duck.execute(f"COPY (SELECT * EXCLUDE ({later}) FROM '{folder.path / segment.path}') TO '{path}'")
    folder.remove(segment)
    folder.commit_segment_file(path, segment._replace(checksum=compute_file_crc32(path)))
    return folder


def count(logs: Path, kind: Kind, query: str, **filters: Any) -> tuple[int, str]:
    search = ClusterSearch(LocalHistory(logs), ["m1"], {})
    selected = wanted(kind=kind, where=parse_record_query(query), **filters)
    asyncio.run(search.search_all_nodes(FindAlerts(filter=selected, want=1, has_lines=False), FoundAlerts))
    return search.outcomes["m1"].matched, search.outcomes["m1"].fault


@pytest.mark.parametrize("kind", KINDS)
def test_each_normalized_field_is_a_column_and_a_member(tmp_path: Path, kind: Kind) -> None:
    write(tmp_path, NOON, VALUES)
    write(tmp_path, NOON + 1, {"event.dataset": "sshd"})
    seal_all(tmp_path)
    with HistoryReader(tmp_path, kind, 0, 1e11) as reader:
        [(full,), (empty,)] = reader.query("SELECT record FROM records")
    assert {name: "".join(get_field_texts(json.loads(full), name)) for name in FIELDS} == VALUES
    assert json.loads(empty)["normalized"] == {"event": {"dataset": "sshd"}}
    for record, query in (
        (full, ";".join(f"{name}={value}" for name, value in VALUES.items())),
        (full, "event.start<2026-11-25;data.srcip=203.0.113.9;predecoder.program_name=sshd"),
        (empty, "source.ip=null;source.port=null;event.start=null;normalized.event.dataset=sshd"),
    ):
        assert count(tmp_path, kind, query) == (1, "")
        assert build_record_predicate(parse_record_query(query))(json.loads(record))
    assert count(tmp_path, kind, "rule.level=3", user="user.name", address="192.0.2.1") == (1, "")


def test_an_alert_without_normalized_fields_has_those_of_the_usual_names(tmp_path: Path) -> None:
    write(tmp_path, NOON, None)
    with HistoryReader(tmp_path, "alerts", 0, 1e11) as reader:
        [(record, *row)] = reader.query(f"SELECT record, {', '.join(map(build_shown_value_sql, FIELDS))} FROM records")
    assert [get_field_texts(json.loads(record), name) for name in FIELDS] == [
        [str(value)] if value else [] for value in row
    ]
    assert count(tmp_path, "alerts", "process.pid=500;host.name=gate.example;process.name=sshd") == (1, "")
    assert LACK in count(tmp_path, "alerts", "event.outcome=failure")[1]


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_former_segments_are_searched_and_merged_and_name_their_period(tmp_path: Path, kind: Kind) -> None:
    folder = write_former_segment(tmp_path, kind)
    write(tmp_path, NOON + 5, VALUES)
    seal_all(tmp_path)
    for has_merged in (False, True):
        if has_merged:
            merge_segments(folder, select_active_segments(folder.list_segments()))
        assert len(folder.list_segments()) == 2 - has_merged
        assert count(tmp_path, kind, "predecoder.program_name=sshd") == (2, "")
        assert count(tmp_path, kind, "process.name=sshd") == (1, "")
        assert count(tmp_path, kind, "source.bytes>1", since=NOON + 1) == (1, "")
        matched, fault = count(tmp_path, kind, "source.bytes>1")
        assert matched == 1 and fault.startswith(f"{kind} {LACK} source.bytes")
        matched, fault = count(tmp_path, kind, "GeoLocation.country_name=Chile")
        assert (matched, LACK in fault) == ((2, False) if kind == "alerts" else (0, True))


def test_an_export_by_a_column_that_a_period_lacks_is_refused(tmp_path: Path) -> None:
    write(tmp_path, NOON, None)
    search = ClusterSearch(LocalHistory(tmp_path), ["m1"], {})
    selected = wanted(kind="events", where=parse_record_query("agent.customer=north"))

    async def begin_export() -> None:
        await anext(export_matches(search, selected, "jsonl", allow_partial=False))

    with pytest.raises(Refused, match=f"{LACK} agent.customer"):
        asyncio.run(begin_export())
