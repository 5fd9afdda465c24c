"""`garrison history`: shows the files of this node's history, and imports alerts and copies. The node may run
meanwhile."""

from __future__ import annotations

import argparse
import os
import sys
import time
from collections.abc import Iterable
from pathlib import Path

from garrison.cli.terminal.output import add_json_option, format_table, print_error
from garrison.cluster.control.client import add_home_option, find_home, print_json
from garrison.config.home import Home
from garrison.config.model import HistoryConfig
from garrison.config.reader import load_manager
from garrison.core.errors import GarrisonError, Refused
from garrison.core.times import time_text
from garrison.history.folder_store import all_folders
from garrison.history.import_store import find_importable_files, import_file
from garrison.history.segments import Segment, current_segments


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the commands of `garrison history`."""
    actions = parser.add_subparsers(dest="action", required=True, metavar="COMMAND")
    status = actions.add_parser("status", help="show the sealed files of this node, and its copies")
    add_json_option(status)
    add_home_option(status)
    taking = actions.add_parser(
        "import", help="add alerts.json files, or the copy of a history; nothing is added twice"
    )
    taking.add_argument(
        "paths",
        nargs="*",
        type=Path,
        metavar="PATH",
        help="a file, or a folder such as /var/ossec/logs/alerts",
    )
    taking.add_argument(
        "--from-bucket", metavar="NODE", help="add the history of NODE from the bucket in <history><s3>"
    )
    add_home_option(taking)


def run(options: argparse.Namespace) -> int:
    """Return 0 when all was done, 1 when some files were not imported, 2 after another error."""
    home = Home(find_home(options.home))
    try:
        config = load_manager(home).config.history
        return (
            _import_history(home.logs, config, options)
            if options.action == "import"
            else _print_status(home.logs, as_json=options.json)
        )
    except (GarrisonError, OSError) as error:
        print_error(error)
        return 2


def _print_status(logs: Path, *, as_json: bool) -> int:
    rows, items = [], []
    for folder in all_folders(logs):
        files = current_segments(folder.segments())
        times = [
            time_text(at)
            for segment in files
            if segment.records
            for at in (segment.first_ms, segment.last_ms)
        ]
        records, size = sum(segment.records for segment in files), sum(map(folder.size_of, files))
        first, last = min(times, default=None), max(times, default=None)
        items.append(
            {
                "copy_of": folder.owner or None,
                "kind": folder.kind,
                "first": first,
                "last": last,
                "records": records,
                "files": len(files),
                "bytes": size,
            }
        )
        owner = f"copy of {folder.owner}" if folder.owner else "this node"
        rows.append(
            [
                owner,
                folder.kind,
                first or "-",
                last or "-",
                f"{records:,}",
                str(len(files)),
                f"{size / 1e6:,.1f} MB",
            ]
        )
    if as_json:
        print_json(items)
    else:
        print(format_table(["history", "kind", "from", "sealed until", "records", "files", "size"], rows))
    return 0


def _import_history(logs: Path, config: HistoryConfig, options: argparse.Namespace) -> int:
    if not (options.paths or options.from_bucket):
        raise Refused("name a file or a folder, or use --from-bucket")
    if logs.stat().st_uid != os.geteuid():
        raise Refused(f"run the import as the owner of {logs}, so that the node can read the new files")
    sources = {
        str(file): import_file(logs, file) for path in options.paths for file in find_importable_files(path)
    }
    if options.from_bucket:
        if config.bucket is None:
            raise Refused("--from-bucket needs <history><s3> in etc/ossec.conf")
        from garrison.history.copies.bucket_client import download

        sources[config.bucket.url] = download(logs, config.bucket, options.from_bucket)
    horizon_ms = (time.time() - config.alerts.max_age_s) * 1000
    return max(_import_and_report(name, segments, horizon_ms) for name, segments in sources.items())


def _import_and_report(name: str, importing: Iterable[Segment], horizon_ms: float) -> int:
    """Import one source, print its result, and return its exit status."""
    records = damaged = old = status = 0
    try:
        for imported in importing:
            records, damaged = records + imported.records, damaged + imported.damaged
            old += imported.records * (imported.last_ms < horizon_ms)
    except (GarrisonError, OSError, MemoryError) as error:
        print_error(error)
        status = 1
    print(
        f"{name}: {records:,} new records" + (f", {damaged:,} damaged lines" if damaged else ""), flush=True
    )
    if old:
        print(
            f"WARNING: {old:,} records are older than <history><alerts><max_age>: raise it to keep them",
            file=sys.stderr,
        )
    return status
