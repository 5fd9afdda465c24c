"""The process that turns JSON lines into CSV or Parquet: `python -m garrison.history.search.export_process FORMAT LOGS
FOLDER`.

For each block, the parent sends two frames: a node name and that node's JSON lines. The process responds with one chunk
of the file. An empty node name ends the input; the process then sends the remaining chunks and an empty frame. Parquet
data is buffered in FOLDER until the input ends, because a Parquet file has its index at the end.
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
from garrison.core.spreadsheet import escape_csv_formula
from garrison.history.columns import COALESCED_COLUMNS, COPIED_COLUMNS
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.search.messages import MAX_REPLY_LINES_BYTES
from garrison.history.text import from_duckdb_text

MAX_FREE_SHARE = 0.25
"""Fraction of the free disk space that the temporary Parquet parts may use. The final file needs as much again."""
_CSV_COLUMNS = ("node", *COPIED_COLUMNS, *COALESCED_COLUMNS, "related.hash", "event.original")


def _load_json_line_blocks(database: HistoryDatabase, parent: ParentChannel) -> Iterator[str]:
    """Load each block of JSON lines from the parent process into the database, and yield the name of the block's node."""
    while node := parent.receive():
        # exported events have the form of alerts
        database.load_scratch_table("alerts", parent.receive())
        yield node.decode()


def _format_csv_cell(value: object) -> object:
    """Format a value as a CSV cell: join lists with commas, and escape text that a spreadsheet would run as a formula."""
    text = ",".join(map(str, value)) if isinstance(value, list) else value
    return escape_csv_formula(text) if isinstance(text, str) else text


def _generate_csv(database: HistoryDatabase, select_sql: str, nodes: Iterator[str]) -> Iterator[bytes]:
    """Run `select_sql` on each block of records that is loaded into the database, and yield the rows as CSV bytes.

    The output starts with a UTF-8 byte order mark, for spreadsheets, and a header row.
    """
    head = codecs.BOM_UTF8 + ",".join(("timestamp", *_CSV_COLUMNS)).encode() + b"\r\n"
    columns = ", ".join(f'"{name}"' for name in _CSV_COLUMNS)
    time = """strftime(make_timestamp(epoch_us("@timestamp")), '%Y-%m-%dT%H:%M:%S.%gZ')"""
    sql = f"SELECT {time}, {columns} FROM ({select_sql})"
    for node in nodes:
        text = io.StringIO()
        csv.writer(text).writerows(
            map(_format_csv_cell, row) for row in database.duck.execute(sql, [node]).fetchall()
        )
        yield head + from_duckdb_text(text.getvalue()).decode("utf-8", "replace").encode()
        head = b""
    if head:
        yield head


def _generate_parquet(
    database: HistoryDatabase, select_sql: str, nodes: Iterator[str], temp_folder: Path
) -> Iterator[bytes]:
    files: list[Path] = []
    remaining_bytes = shutil.disk_usage(temp_folder).free * MAX_FREE_SHARE

    def write_parquet_file(sql: str, sql_parameter: object) -> Path:
        files.append(temp_folder.resolve() / f"{len(files)}.part")
        target = str(files[-1]).replace("'", "''")
        database.duck.execute(
            f"COPY ({sql}) TO '{target}' (FORMAT parquet, COMPRESSION zstd, ROW_GROUP_SIZE 16384)",
            [sql_parameter],
        )
        return files[-1]

    for node in nodes:
        remaining_bytes -= write_parquet_file(select_sql, node).stat().st_size
        if remaining_bytes < 0:
            sys.exit("An export as Parquet is too large for the free disk space: choose CSV or JSON lines.")
        yield b""
    whole = (
        write_parquet_file(f"FROM {PARQUET}", escape_glob_paths(files))
        if files
        else write_parquet_file(select_sql, "")
    )
    with whole.open("rb") as file:
        while chunk := file.read(MAX_REPLY_LINES_BYTES):
            yield chunk


def main(file_format: str, logs: str, folder: str) -> None:
    """Convert the JSON lines from the parent process to CSV or Parquet, and send the file back in chunks."""
    parent = begin_child()
    engine = HistoryDatabase(Path(logs))
    engine.load_scratch_table("alerts", b"")
    select = (
        f"""SELECT ? AS node, *, record ->> '$.full_log' AS "event.original" FROM {engine.scratch_table}"""
    )
    nodes = _load_json_line_blocks(engine, parent)
    chunks = (
        _generate_csv(engine, select, nodes)
        if file_format == "csv"
        else _generate_parquet(engine, select, nodes, Path(folder))
    )
    for chunk in chunks:
        parent.send(chunk)
    parent.send(b"")


if __name__ == "__main__":
    main(*sys.argv[1:])
