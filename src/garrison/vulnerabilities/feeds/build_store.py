"""Builds the vulnerability feed file from a folder of advisory sources.

A temporary database sorts the statements, so memory use stays small.
"""

from __future__ import annotations

import sqlite3
import tempfile
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import closing
from datetime import UTC, date, datetime
from functools import lru_cache
from itertools import groupby, islice
from operator import itemgetter
from pathlib import Path

import msgspec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from msgspec.structs import astuple, replace

from garrison.core.log import join_first
from garrison.vulnerabilities.feeds.file_store import (
    MAX_VERSION_KEY,
    FeedContents,
    FeedWriter,
    IndexEntry,
    Span,
    cve_shard_name,
)
from garrison.vulnerabilities.feeds.model import (
    SOURCES,
    VEX_RECORD,
    AdvisoryStatement,
    CveDetails,
    FeedError,
    FeedSummary,
    PackageOrigin,
    PackageStatement,
    SourceRecord,
    SourceSummary,
    UnusedEntry,
    release_family,
    release_package_format,
)
from garrison.vulnerabilities.feeds.selection import is_release_needed
from garrison.vulnerabilities.feeds.sources import read_source_files
from garrison.wire.package_versions import UnorderedVersion, version_sort_key

MAX_STATEMENTS = 100_000
"""Maximum number of advisory statements about one package of one release."""

MAX_EXAMPLES = 8
"""Maximum number of examples that a warning about unused advisory entries lists.

The warning still gives the total count.
"""

_TRACKERS = {"debian": "the JSON of the security tracker", "alpine": "the files of secdb"}

_MALFORMED = (LookupError, TypeError, AttributeError, ValueError, RecursionError, msgspec.MsgspecError)
"""The exceptions that a malformed record raises, because the readers assume the documented format."""

_encode = msgspec.msgpack.encode
_decode_statement = msgspec.msgpack.Decoder(AdvisoryStatement).decode
_decode_details = msgspec.msgpack.Decoder(CveDetails).decode


def build_feed(
    folder: Path,
    out: Path,
    key: Ed25519PrivateKey,
    built_at: datetime,
    warn: Callable[[str], None],
    source_names: Sequence[str] = SOURCES,
    releases: Collection[str] = (),
    required: Collection[str] = (),
) -> FeedSummary:
    """Build a signed vulnerability feed file from the advisories in `folder`, and return its summary.

    `warn` is called for each skipped file, record or package, and for each kind of unused entry.
    If `releases` are given, the feed holds only the statements that their hosts need.

    Raises FeedError for a damaged file, a folder without records, or a `required` source without records. An existing
    file at `out` then stays as it is.
    """
    with (
        tempfile.TemporaryDirectory(dir=out.parent, prefix=".feed-") as scratch,
        closing(sqlite3.connect(Path(scratch, "facts"))) as database,
    ):
        try:
            sorter = _AdvisorySorter(database, warn, releases)
            sources = [sorter.read_source(name, folder / name) for name in sorted(source_names)]
            summary = FeedSummary(
                built_at, tuple(source_summary for source_summary in sources if source_summary.records)
            )
            if not summary.sources:
                raise FeedError(f"{folder} has no records. It needs folders named {', '.join(source_names)}.")
            if empty := sorted(set(required) - {source.name for source in summary.sources}):
                raise FeedError(
                    f"{folder} has no records of {', '.join(empty)}, so {out} is not written: see --source"
                )
            with Path(scratch, "feed").open("wb") as file:
                writer = FeedWriter(file)
                writer.finish_and_sign(sorter.write(writer, summary), key)
        except sqlite3.OperationalError as error:
            raise FeedError(f"The records cannot be sorted in {out.parent}: {error}") from error
        Path(scratch, "feed").replace(out)
    return summary


class _AdvisorySorter:
    """Collects advisory data source by source in a temporary database, and writes it to the feed sorted by package."""

    def __init__(
        self, database: sqlite3.Connection, warn: Callable[[str], None], releases: Collection[str]
    ) -> None:
        self._releases = releases
        self._database = database
        self._warn = warn
        self._origins: dict[tuple[str, str], Counter[str]] = defaultdict(Counter)
        self._cves: set[str] = set()
        self._unused: dict[str, Counter[str]] = defaultdict(Counter)
        self._inexact: Counter[str] = Counter()
        self._sources_with_statements: set[str] = set()
        database.executescript("""
            PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF;
            CREATE TABLE statements (release, package, body);
            CREATE TABLE details (cve, rank, day, body);
        """)

    def read_source(self, name: str, folder: Path) -> SourceSummary:
        days: Counter[date | None] = Counter()
        for path, documents in read_source_files(name, folder):
            before, written = days.total(), datetime.fromtimestamp(path.stat().st_mtime, UTC).date()
            undated = written if name in ("debian", "alpine") else date.min  # the trackers have no dates
            for location, records in documents:
                try:
                    for record in records:
                        if (is_sound := self._add_record(name, location, record)) is not None:
                            days[(record.changed or undated) if is_sound else None] += 1
                except _MALFORMED as error:
                    raise FeedError(f"{location} does not have the form of its source: {error!r}") from error
            if days.total() == before:
                self._warn(f"{path} is not used: it has no record in a format that feeds are built from")
        for reason, examples in sorted(self._unused.items()):
            self._warn(
                f"{name}: {examples.total()} entries are not used, because {reason}: {_format_common_examples(examples)}"
            )
        self._unused.clear()
        skipped = days.pop(None, 0)
        if days and name in _TRACKERS and name not in self._sources_with_statements:
            self._warn(
                f"{name}: no host can be judged, because OSV gives only scores. Add {_TRACKERS[name]}."
            )
        return SourceSummary(name, max(filter(None, days), default=date.min), days.total(), skipped)

    def _add_record(self, source: str, location: str, record: SourceRecord) -> bool | None:
        """Store a source record's statements and CVE details in the database.

        Return True if stored, False if malformed, and None if it has only unused entries.
        """
        statements, details, kinds = [], [], set()
        try:
            for fact in record.facts:
                kinds.add(type(fact))
                if isinstance(fact, UnusedEntry):
                    self._unused[fact.reason][str(fact.example)[:200]] += 1
                elif isinstance(fact, PackageStatement):
                    _decode_statement(body := _encode(fact.statement))
                    statements.append((fact.release, str(fact.package), body))
                elif isinstance(fact, PackageOrigin):
                    self._origins[release_family(fact.release), str(fact.binary)][fact.source] += 1
                else:
                    _decode_details(body := _encode(fact))
                    details.append((fact.cve, SOURCES.index(source), str(record.changed or ""), body))
        except _MALFORMED as error:
            self._warn(f"{location}: a malformed record is left out: {error!r}")
            return False
        needed = (row for row in statements if is_release_needed(row[0], self._releases))
        self._database.executemany("INSERT INTO statements VALUES (?, ?, ?)", needed)
        self._database.executemany("INSERT INTO details VALUES (?, ?, ?, ?)", details)
        if statements:
            self._sources_with_statements.add(source)
        return None if kinds == {UnusedEntry} else True

    def write(self, writer: FeedWriter, summary: FeedSummary) -> FeedContents:
        indexes = {}
        rows = self._database.execute("SELECT * FROM statements ORDER BY release, package")
        for release, of_release in groupby(rows, itemgetter(0)):
            index = {}
            for package, of_package in groupby(of_release, itemgetter(1)):
                try:
                    index[package] = self._write_package_statements(
                        writer, release_package_format(release), map(itemgetter(2), of_package)
                    )
                except FeedError as error:
                    self._warn(f"{package} of {release} cannot be judged: {error}")
                    index[package] = IndexEntry(None, MAX_VERSION_KEY)
            indexes[release] = writer.add_block(index)
        for release in sorted(set(self._releases) - {"windows:", *indexes}):
            self._warn(f"some hosts cannot be judged, because the sources have no records of {release}")
        if self._inexact:
            self._warn(
                f"ubuntu: {self._inexact.total()} fixes give no verdict about older versions, because only VEX has them."
                f" Add the OSV records of: {_format_common_examples(self._inexact)}"
            )
        families: dict[str, dict[str, str]] = defaultdict(dict)
        needed = set(map(release_family, self._releases))
        for (family, binary), sources in sorted(self._origins.items()):
            if binary not in sources and is_release_needed(family, needed):
                families[family][binary] = sources.most_common(1)[0][0]
        origins = {family: writer.add_block(names) for family, names in families.items()}
        return FeedContents(summary, indexes, origins, self._write_cve_details(writer))

    def _write_package_statements(
        self, writer: FeedWriter, package_format: str, rows: Iterable[bytes]
    ) -> IndexEntry:
        bodies = list(islice(rows, MAX_STATEMENTS + 1))
        if len(bodies) > MAX_STATEMENTS:
            raise FeedError(f"the sources have more than {MAX_STATEMENTS} statements about it")
        statements = sorted(
            (_with_fixed_version_sort_key(package_format, _decode_statement(body)) for body in set(bodies)),
            key=astuple,
        )
        self._cves.update(statement.cve for statement in statements)
        bounded = {statement.cve for statement in statements if statement.is_upper_bound}
        if bounded:
            exact = (statement.cve for statement in statements if not statement.record.startswith(VEX_RECORD))
            self._inexact.update(bounded.difference(exact))
        safe_from = max(
            MAX_VERSION_KEY if statement.state == "open" else statement.key for statement in statements
        )
        return IndexEntry(writer.add_block(statements), safe_from)

    def _write_cve_details(self, writer: FeedWriter) -> dict[str, Span]:
        shards: dict[str, dict[str, CveDetails]] = defaultdict(dict)
        rows = self._database.execute("SELECT cve, body FROM details ORDER BY cve, rank, day DESC")
        for cve, of_cve in groupby(rows, itemgetter(0)):
            if cve in self._cves:
                members = zip(*(astuple(_decode_details(body)) for _, body in of_cve), strict=True)
                merged_values = [
                    next((candidate for candidate in values if candidate not in (None, "")), values[0])
                    for values in members
                ]
                shards[cve_shard_name(cve)][cve] = CveDetails(*merged_values)
        return {name: writer.add_block(shard) for name, shard in shards.items()}


def _format_common_examples(examples: Counter[str]) -> str:
    """Format the most common examples as a comma-separated list, followed by the number of the others."""
    return join_first([name for name, _ in examples.most_common()], MAX_EXAMPLES)


_version_key = lru_cache(maxsize=4096)(version_sort_key)


def _with_fixed_version_sort_key(package_format: str, statement: AdvisoryStatement) -> AdvisoryStatement:
    if statement.state != "fixed":
        return statement
    try:
        return replace(statement, key=_version_key(package_format, statement.fixed))
    except UnorderedVersion as error:
        note = str(error)[:400] if statement.fixed else "it names a fix without the package's version"
        return replace(statement, state="unknown", fixed="", note=note)
