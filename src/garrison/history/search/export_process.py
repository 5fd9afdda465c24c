"""The process that turns JSON lines into CSV or Parquet: `python -m garrison.history.search.export_process FORMAT LOGS
FOLDER`.

It reads two frames, the name of a node and its lines, and answers with one frame of the file. After an empty
name it sends the rest of the file and an empty frame. Parquet has its index at the end, so its parts wait in FOLDER
until then.
"""

from __future__ import annotations

import codecs
import csv
import io
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

from garrison.core.process import ParentChannel, begin_child
from garrison.core.spreadsheet import guard_cell
from garrison.history.columns import CHOSEN, COPIED, build_parse_sql
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.search.messages import MAX_ANSWER_BYTES
from garrison.history.text import from_engine_text

MAX_FREE_SHARE = 0.25
"""The share of the free disk space for the parts; the whole file needs as much again."""
_CSV_COLUMNS = ("node", *COPIED, *CHOSEN, "related.hash", "event.original")


def _load_blocks(engine: HistoryDatabase, parent: ParentChannel) -> Iterator[str]:
    """Give each block of the input to the engine, and yield the name of its node."""
    while node := parent.receive():
        engine.clear()
        engine.add(parent.receive())
        yield node.decode()


def _format_cell(value: object) -> object:
    """Return a value for CSV. A spreadsheet must not run the text of a log as a formula."""
    text = ",".join(map(str, value)) if isinstance(value, list) else value
    return guard_cell(text) if isinstance(text, str) else text


def _as_csv(engine: HistoryDatabase, select: str, nodes: Iterator[str]) -> Iterator[bytes]:
    """Yield the rows of each block. The byte order mark tells spreadsheets that the file is UTF-8."""
    head = codecs.BOM_UTF8 + ",".join(("timestamp", *_CSV_COLUMNS)).encode() + b"\r\n"
    columns = ", ".join(f'"{name}"' for name in _CSV_COLUMNS)
    time = """strftime(make_timestamp(epoch_us("@timestamp")), '%Y-%m-%dT%H:%M:%S.%gZ')"""
    sql = f"SELECT {time}, {columns} FROM ({select})"
    for node in nodes:
        text = io.StringIO()
        csv.writer(text).writerows(
            map(_format_cell, row) for row in engine.duck.execute(sql, [node]).fetchall()
        )
        yield head + from_engine_text(text.getvalue()).decode("utf-8", "replace").encode()
        head = b""
    if head:
        yield head


def _as_parquet(engine: HistoryDatabase, select: str, nodes: Iterator[str], folder: Path) -> Iterator[bytes]:
    files: list[Path] = []
    room = shutil.disk_usage(folder).free * MAX_FREE_SHARE

    def write(sql: str, value: object) -> Path:
        files.append(folder.resolve() / f"{len(files)}.part")
        target = str(files[-1]).replace("'", "''")
        engine.duck.execute(
            f"COPY ({sql}) TO '{target}' (FORMAT parquet, COMPRESSION zstd, ROW_GROUP_SIZE 16384)", [value]
        )
        return files[-1]

    for node in nodes:
        room -= write(select, node).stat().st_size
        if room < 0:
            sys.exit("An export as Parquet is too large for the free disk space: choose CSV or JSON lines.")
        yield b""
    whole = write(f"FROM {PARQUET}", escape_glob_paths(files)) if files else write(select, "")
    with whole.open("rb") as file:
        while piece := file.read(MAX_ANSWER_BYTES):
            yield piece


def main(form: str, logs: str, folder: str) -> None:
    """Convert the parent's blocks."""
    parent = begin_child()
    engine = HistoryDatabase(Path(logs))
    lines = build_parse_sql("alerts", engine.lines_path)  # exported events have the form of alerts
    select = f"""SELECT ? AS node, *, record ->> '$.full_log' AS "event.original" FROM ({lines})"""
    nodes = _load_blocks(engine, parent)
    chunks = (
        _as_csv(engine, select, nodes) if form == "csv" else _as_parquet(engine, select, nodes, Path(folder))
    )
    for chunk in chunks:
        parent.send(chunk)
    parent.send(b"")


if __name__ == "__main__":
    main(*sys.argv[1:])
