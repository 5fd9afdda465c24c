"""Names the files of an output, decides when a new one begins, and plans the end of a day. Pure.

    logs/alerts/alerts.json                              hard link to the current file
    logs/alerts/2026/Nov/ossec-alerts-25.json            the day's first file
    logs/alerts/2026/Nov/ossec-alerts-25-001.json        the next one, after `rotate_interval` or `max_output_size`
    logs/alerts/2026/Nov/ossec-alerts-24.json.sum        digests of a past day, chained with the day before
    logs/alerts/2026/Nov/ossec-alerts-24.json.gz         the compressed files of a past day

Paths here are relative to `logs/`. Source: docs/protocol/alerts.md 4.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import date, timedelta

MINUTE_S = 60
MIN_INTERVAL_S = 10 * MINUTE_S
"""Default of `Rotation.min_interval_s`, which explains it."""
COMPRESSED = ".gz"
SIGNED = ".sum"

# English month names, because strftime's %b depends on the locale.
MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputStream:
    """One output. `link` in `folder` is always a link to the current file."""

    folder: str
    stem: str
    suffix: str
    link: str

    @property
    def link_path(self) -> str:
        return f"{self.folder}/{self.link}"


ALERTS_JSON = OutputStream(folder="alerts", stem="ossec-alerts", suffix=".json", link="alerts.json")
ALERTS_TEXT = OutputStream(folder="alerts", stem="ossec-alerts", suffix=".log", link="alerts.log")
ARCHIVES_JSON = OutputStream(folder="archives", stem="ossec-archive", suffix=".json", link="archives.json")
ARCHIVES_TEXT = OutputStream(folder="archives", stem="ossec-archive", suffix=".log", link="archives.log")
FIREWALL_TEXT = OutputStream(folder="firewall", stem="ossec-firewall", suffix=".log", link="firewall.log")
EVENT_SPOOL = OutputStream(folder="history/spool", stem="events", suffix=".json", link="events.json")


@dataclass(frozen=True, slots=True, kw_only=True)
class DayFile:
    """One file of a stream; `part` 0 is the first file of the day."""

    stream: OutputStream
    day: date
    part: int = 0

    @property
    def folder(self) -> str:
        return _day_folder(self.stream, self.day)

    @property
    def name(self) -> str:
        part = f"-{self.part:03d}" if self.part else ""
        return f"{self.stream.stem}-{self.day.day:02d}{part}{self.stream.suffix}"

    @property
    def path(self) -> str:
        return f"{self.folder}/{self.name}"

    def next_part(self) -> DayFile:
        """Return the next file of the same day."""
        return DayFile(stream=self.stream, day=self.day, part=self.part + 1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Rotation:
    """The conditions for a new file before midnight; 0 disables one.

    A file larger than `max_bytes` is still used for `min_interval_s`, so that many alerts do not create many files.
    Half of it allows twice as many files; twice lets each file grow larger.
    """

    interval_s: float = 0
    max_bytes: int = 0
    min_interval_s: float = MIN_INTERVAL_S


def choose_next_file(
    current: DayFile, *, today: date, open_for_s: float, size_bytes: int, rotation: Rotation
) -> DayFile | None:
    """Return the file for the next record; None if it is `current`."""
    if today != current.day:
        return DayFile(stream=current.stream, day=today)
    if size_bytes == 0:
        return None
    is_full = 0 < rotation.max_bytes <= size_bytes and open_for_s >= rotation.min_interval_s
    is_old = 0 < rotation.interval_s <= open_for_s
    return current.next_part() if is_full or is_old else None


def choose_resume_file(
    stream: OutputStream, day: date, sizes: Mapping[str, int], rotation: Rotation
) -> DayFile:
    """Return the file to continue after a restart; `sizes` has the size of each file in the day's folder.

    This is the last file, or a new one if the last is too large or already compressed.
    """
    parts: dict[int, int] = {}
    for name, size in sizes.items():
        if (parsed_name := decode_name(stream, name)) is not None and parsed_name.day == day.day:
            is_closed = parsed_name.is_compressed or 0 < rotation.max_bytes <= size
            parts[parsed_name.part] = max(parts.get(parsed_name.part, 0), parsed_name.part + is_closed)
    last = parts[max(parts)] if parts else 0
    return DayFile(stream=stream, day=day, part=last)


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundName:
    """The decoded name of a file in a month's folder."""

    day: int
    part: int
    is_compressed: bool
    is_sum: bool


def decode_name(stream: OutputStream, name: str) -> FoundName | None:
    """Return the parts of `name`; None if it is not a file of `stream`."""
    pattern = rf"{re.escape(stream.stem)}-(\d\d)(?:-(\d{{3,6}}))?{re.escape(stream.suffix)}(\.gz|\.sum)?"
    match = re.fullmatch(pattern, name, re.ASCII)
    if match is None or (match[3] == SIGNED and match[2]):
        return None
    return FoundName(
        day=int(match[1]),
        part=int(match[2] or 0),
        is_compressed=match[3] == COMPRESSED,
        is_sum=match[3] == SIGNED,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class DayEnd:
    """The work at the end of one day of one stream: sign first, then compress."""

    stream: OutputStream
    day: date
    parts: tuple[DayFile, ...]
    sign: bool
    compress: bool

    @property
    def sum_path(self) -> str:
        return sum_path(self.stream, self.day)

    @property
    def chained_path(self) -> str:
        return sum_path(self.stream, self.day - timedelta(days=1))


def sum_path(stream: OutputStream, day: date) -> str:
    """Return the path of the digests of `day`."""
    return DayFile(stream=stream, day=day).path + SIGNED


def find_unfinished_days(
    stream: OutputStream,
    months: Mapping[tuple[int, int], Iterable[str]],
    today: date,
    *,
    sign: bool,
    compress: bool,
) -> list[DayEnd]:
    """Return the unfinished days before `today`, oldest first; `months` has file names by (year, month).

    A day is unfinished while it has an uncompressed file. Yesterday is also unfinished without a signature, even without
    a file, because the chain of digests needs every day.
    """
    plain: dict[date, list[int]] = {}
    signed: set[date] = set()
    for (year, month), names in months.items():
        for name in names:
            if (parsed_name := decode_name(stream, name)) is None:
                continue
            try:
                day = date(year, month, parsed_name.day)
            except ValueError:
                continue
            if parsed_name.is_sum:
                signed.add(day)
            elif not parsed_name.is_compressed:
                plain.setdefault(day, []).append(parsed_name.part)
    yesterday = today - timedelta(days=1)
    days = {day for day in plain if day < today and (compress or (sign and day not in signed))}
    if sign and yesterday not in signed:
        days.add(yesterday)
    return [
        DayEnd(
            stream=stream,
            day=day,
            parts=tuple(DayFile(stream=stream, day=day, part=part) for part in sorted(plain.get(day, ()))),
            sign=sign and day not in signed,
            compress=compress,
        )
        for day in sorted(days)
    ]


@dataclass(frozen=True, slots=True, kw_only=True)
class FileDigests:
    """The hexadecimal digests of one file."""

    md5: str = "none"
    sha1: str = "none"
    sha256: str = "none"


ABSENT = FileDigests()


def format_sum_file(end: DayEnd, current: FileDigests, chained: FileDigests) -> str:
    """Return the content of a `.sum` file: the digests of the day's files, and of the previous `.sum` file."""
    own = "logs/" + DayFile(stream=end.stream, day=end.day).path.removesuffix(end.stream.suffix)
    return (
        f"Current checksum:\n{_digest_lines(own, current)}\nChained checksum:\n"
        f"{_digest_lines('logs/' + end.chained_path, chained)}\n"
    )


def _digest_lines(path: str, digests: FileDigests) -> str:
    return (
        f"MD5  ({path}) = {digests.md5}\nSHA1 ({path}) = {digests.sha1}\nSHA256 ({path}) = {digests.sha256}\n"
    )


def _day_folder(stream: OutputStream, day: date) -> str:
    return f"{stream.folder}/{day.year:04d}/{MONTHS[day.month - 1]}"
