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
    GZIP_SUFFIX,
    MONTHS,
    DayEnd,
    FileDigests,
    OutputStream,
    find_days_to_sign_or_compress,
    format_sum_file,
)
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

FILE_MODE = 0o640
COMPRESSION_LEVEL = 6


def sign_and_compress_past_days(
    logs_folder: Path, streams: Iterable[OutputStream], today: date, *, sign: bool, compress: bool
) -> None:
    """Write a checksum file for each day before `today` that lacks one, and gzip the output files of those past days.

    `sign` and `compress` enable the two steps.

    Raises `StoreError` at the first failure.
    """
    for stream in streams:
        for day_end in find_days_to_sign_or_compress(
            stream, list_file_names_by_month(logs_folder / stream.folder), today, sign=sign, compress=compress
        ):
            try:
                _sign_and_compress_day(logs_folder, day_end)
            except OSError as error:
                raise StoreError(str(logs_folder / day_end.sum_path), error.strerror or str(error)) from error


def _sign_and_compress_day(logs_folder: Path, day_end: DayEnd) -> None:
    if day_end.sign:
        current = _compute_digests([logs_folder / part.path for part in day_end.parts])
        chained = _compute_digests([logs_folder / day_end.previous_sum_path])
        path = logs_folder / day_end.sum_path
        if not path.parent.is_dir():
            path.parent.mkdir(parents=True)
        write_atomic(path, format_sum_file(day_end, current, chained).encode(), FILE_MODE)
    if day_end.compress:
        for part in day_end.parts:
            _gzip_file(logs_folder / part.path)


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


def _gzip_file(path: Path) -> None:
    target = path.with_name(path.name + GZIP_SUFFIX)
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


def list_file_names_by_month(
    folder: Path, include_month: Callable[[tuple[int, int]], bool] = lambda month: True
) -> dict[tuple[int, int], list[str]]:
    """List the file names in each `YEAR/Mon` subfolder of `folder`, keyed by (year, month).

    Months that `include_month` rejects are skipped.
    """
    months: dict[tuple[int, int], list[str]] = {}
    if not folder.is_dir():
        return months
    for year in folder.iterdir():
        if not (year.name.isascii() and year.name.isdigit() and year.is_dir()):
            continue
        for number, name in enumerate(MONTHS, start=1):
            month = year / name
            if include_month((int(year.name), number)) and month.is_dir():
                months[int(year.name), number] = [path.name for path in month.iterdir()]
    return months
