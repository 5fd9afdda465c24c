"""Judges installed packages by a feed. Pure, except that the feed reads its file."""

from __future__ import annotations

from bisect import bisect_left
from functools import cached_property
from itertools import takewhile

from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.feeds.microsoft import WINDOWS_VERSION
from garrison.vulnerabilities.feeds.model import SOURCE_RPM, AdvisoryStatement, release_package_format
from garrison.vulnerabilities.verdicts.streams import StreamGuide
from garrison.vulnerabilities.verdicts.subject import (
    HostPlatform,
    InstalledPackage,
    find_third_party_marker,
    idle_kernel_reason,
    is_kernel_package,
    make_subject,
)
from garrison.vulnerabilities.verdicts.weighing import (
    ComparedVersion,
    PackageVerdict,
    decide_verdict,
    no_data_verdict,
)
from garrison.wire.package_versions import UnorderedVersion, version_key


class PackageCase:
    """One installed package and the feed's statements about it."""

    def __init__(self, feed: FeedFile, platform: HostPlatform, package: InstalledPackage) -> None:
        self._feed = feed
        self._platform = platform
        self._package = package
        self._format = release_package_format(platform.release)
        self.subject = make_subject(platform.release, package)
        self.source = self.subject.source or feed.origin(platform.release, package.name)
        index = feed.index(self.subject.release)
        names = [self.source]
        if self._format == "rpm":
            names = [
                package.name,
                *(SOURCE_RPM + name for name in dict.fromkeys((package.name, self.source))),
            ]
        self._entries = [index[name] for name in names if name in index]
        self.depends_on_kernel = bool(self._entries) and is_kernel_package(self.subject, package.name)
        """True if another running kernel can change the verdicts."""

    @property
    def is_left_out(self) -> bool:
        """True if the sources had too many statements about the package, so that any CVE may concern it."""
        return not all(entry.span for entry in self._entries)

    @cached_property
    def _version_or_verdict(self) -> ComparedVersion | PackageVerdict:
        """The version to compare, or the verdict that holds for all CVEs."""
        package, version = self._package, self.subject.version
        if mark := find_third_party_marker(self.subject, package.vendor):
            return no_data_verdict(
                f"{package.name} {package.version}", f"{mark!r} shows that another vendor built it"
            )
        if self.depends_on_kernel and (reason := idle_kernel_reason(self._platform, package)):
            return PackageVerdict("not affected", reason)
        if self.is_left_out:
            return no_data_verdict(package.name, "the sources have too many records about it")
        is_whole = (
            WINDOWS_VERSION.fullmatch(version)
            if self._format == "win"
            else self._format != "rpm" or "-" in version
        )
        try:
            key = version_key(self._format, version)
        except UnorderedVersion as error:
            return no_data_verdict(package.name, str(error))
        if not is_whole:
            return no_data_verdict(package.name, f"version {version} lacks the number of its update")
        name = self.source if self._format in ("deb", "apk") else package.name
        is_backport = self.subject.release != self._platform.release
        return ComparedVersion(f"The backport of {name}" if is_backport else name, version, key, self._format)

    @cached_property
    def _statement_blocks(self) -> list[list[AdvisoryStatement]]:
        return [self._feed.statements(entry) for entry in self._entries]

    @cached_property
    def _stream_guide(self) -> StreamGuide:
        return StreamGuide([statement for block in self._statement_blocks for statement in block])

    @property
    def comparison(self) -> tuple[object, ...]:
        """Equal for packages with equal verdicts, such as the binary packages of one source."""
        return (self._version_or_verdict, self._package.stream, *self._entries) if self._entries else ()

    def obstacle(self) -> str:
        """Return why the package cannot be judged although the feed knows its name, or an empty text."""
        verdict = self._version_or_verdict if self._entries else None
        return verdict.reason if isinstance(verdict, PackageVerdict) and verdict.verdict == "no data" else ""

    def statements(self, cve: str) -> list[AdvisoryStatement]:
        """Return the statements about a CVE. A statement about a binary rpm hides all about its source."""
        for block in self._statement_blocks:
            rest = (block[at] for at in range(bisect_left(block, cve, key=lambda each: each.cve), len(block)))
            if matches := list(takewhile(lambda each: each.cve == cve, rest)):
                return matches
        return []

    def verdict(self, cve: str) -> PackageVerdict:
        """Return the verdict about one CVE."""
        if not self._feed.covers(self.subject.release):
            return no_data_verdict(self._package.name, f"the feed has no records of {self.subject.release}")
        if isinstance(self._version_or_verdict, PackageVerdict):
            return self._version_or_verdict
        if not (statements := self.statements(cve)):
            return PackageVerdict(
                "no data", f"No record of {self.subject.release} names {cve} for {self.source}."
            )
        if self._format == "rpm":
            statements = self._stream_guide.select(statements, self._package)
        return decide_verdict(statements, self._version_or_verdict)

    def affected(self) -> list[PackageVerdict]:
        """Return all verdicts `affected`, sorted by CVE."""
        if not self._entries or isinstance(self._version_or_verdict, PackageVerdict):
            return []
        key = self._version_or_verdict.key
        if all(key >= entry.safe_from for entry in self._entries):
            return []
        suspects = {
            statement.cve
            for block in self._statement_blocks
            for statement in block
            if statement.key > key or statement.state == "open"
        }
        return [verdict for cve in sorted(suspects) if (verdict := self.verdict(cve)).verdict == "affected"]
