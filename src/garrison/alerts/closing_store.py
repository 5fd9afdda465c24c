"""Signs and compresses the files of past days. Blocking; runs in a thread.

After a kill, either the plain file or the complete `.gz` exists, and the next run continues with that day.
"""

from __future__ import annotations

import gzip
import hashlib
import os
import shutil
from collections.abc import Callable, Iterable
from datetime import date
from pathlib import Path

from garrison.alerts.rotation import (
    ABSENT,
    COMPRESSED,
    MONTHS,
    DayEnd,
    FileDigests,
    OutputStream,
    find_unfinished_days,
    format_sum_file,
)
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

FILE_MODE = 0o640
COMPRESSION_LEVEL = 6


def close_days(
    logs: Path, streams: Iterable[OutputStream], today: date, *, sign: bool, compress: bool
) -> None:
    """Sign and compress all open days before `today`; raises `StoreError` at the first failure."""
    for stream in streams:
        for end in find_unfinished_days(
            stream, names_by_month(logs / stream.folder), today, sign=sign, compress=compress
        ):
            try:
                _close_day(logs, end)
            except OSError as error:
                raise StoreError(str(logs / end.sum_path), error.strerror or str(error)) from error


def _close_day(logs: Path, end: DayEnd) -> None:
    if end.sign:
        current = _compute_digests([logs / part.path for part in end.parts])
        chained = _compute_digests([logs / end.chained_path])
        path = logs / end.sum_path
        if not path.parent.is_dir():
            path.parent.mkdir(parents=True)
        write_atomic(path, format_sum_file(end, current, chained).encode(), FILE_MODE)
    if end.compress:
        for part in end.parts:
            _compress(logs / part.path)


def _compute_digests(paths: list[Path]) -> FileDigests:
    present = [path for path in paths if path.is_file()]
    if not present:
        return ABSENT
    # The format requires MD5 and SHA-1. Only SHA-256 is secure.
    sums = [hashlib.md5(usedforsecurity=False), hashlib.sha1(usedforsecurity=False), hashlib.sha256()]
    for path in present:
        with path.open("rb") as file:
            while block := file.read(1 << 20):
                for digest in sums:
                    digest.update(block)
    md5, sha1, sha256 = (digest.hexdigest() for digest in sums)
    return FileDigests(md5=md5, sha1=sha1, sha256=sha256)


def _compress(path: Path) -> None:
    target = path.with_name(path.name + COMPRESSED)
    temporary = path.with_name(f".{target.name}.tmp")
    try:
        with path.open("rb") as plain, temporary.open("wb") as raw:
            os.fchmod(raw.fileno(), FILE_MODE)
            with gzip.GzipFile(path.name, "wb", COMPRESSION_LEVEL, raw) as packed:
                shutil.copyfileobj(plain, packed, 1 << 20)
            raw.flush()
            os.fsync(raw.fileno())
        temporary.replace(target)
    except OSError:
        temporary.unlink(missing_ok=True)
        raise
    path.unlink()


def names_by_month(
    folder: Path, is_wanted: Callable[[tuple[int, int]], bool] = lambda month: True
) -> dict[tuple[int, int], list[str]]:
    """Return the file names of each wanted (year, month) below `folder`."""
    months: dict[tuple[int, int], list[str]] = {}
    if not folder.is_dir():
        return months
    for year in folder.iterdir():
        if not (year.name.isascii() and year.name.isdigit() and year.is_dir()):
            continue
        for number, name in enumerate(MONTHS, start=1):
            month = year / name
            if is_wanted((int(year.name), number)) and month.is_dir():
                months[int(year.name), number] = [path.name for path in month.iterdir()]
    return months
