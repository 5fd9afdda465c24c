"""The facts that a feed holds, in one form for all sources. Pure.

A release is named `debian:12`, `ubuntu:22.04`, `redhat:9`, `alpine:3.22`, `sles:15.5` or `windows:server-20348`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import date, datetime
from functools import lru_cache
from typing import Annotated, Literal, NamedTuple

from msgspec import Meta, Struct

from garrison.core.errors import Refused

SOURCES = ("redhat", "microsoft", "ubuntu", "debian", "alpine", "suse", "almalinux", "rocky", "kev", "epss")
"""The first source that has a title or a score for a CVE gives it."""

CVE = re.compile(r"CVE-[0-9]{4}-[0-9]{4,12}")
SOURCE_RPM = "src:"
"""Marks the name of a source rpm. Most rpm advisories name binary packages, and all others name source packages."""

VEX_RECORD = "vex/"
"""Begins the name of a record of Ubuntu's VEX."""

CODENAMES = {
    "debian": {"jessie": "8", "stretch": "9", "buster": "10", "bullseye": "11", "bookworm": "12", "trixie": "13",
               "forky": "14", "duke": "15"},
    "ubuntu": {"precise": "12.04", "trusty": "14.04", "xenial": "16.04", "bionic": "18.04", "focal": "20.04",
               "jammy": "22.04", "kinetic": "22.10", "lunar": "23.04", "mantic": "23.10", "noble": "24.04",
               "oracular": "24.10", "plucky": "25.04", "questing": "25.10", "resolute": "26.04"},
}  # fmt: skip
UNKNOWN_RELEASE = "this version of Garrison does not know their release"

Severity = Literal["", "Low", "Medium", "High", "Critical"]
AdvisoryState = Literal["fixed", "open", "not affected", "unknown"]
ShortText = Annotated[str, Meta(max_length=400)]

_SEVERITIES: dict[str, Severity] = {
    "unimportant": "Low",
    "negligible": "Low",
    "low": "Low",
    "medium": "Medium",
    "moderate": "Medium",
    "high": "High",
    "important": "High",
    "critical": "Critical",
}


class FeedError(Refused):
    """A source or a feed file cannot be used. The message names the place."""

    def __init__(self, message: str) -> None:
        super().__init__(message, 1307)


class AdvisoryStatement(Struct, frozen=True, array_like=True, omit_defaults=True, gc=False):
    """The statement of one record about one package of one release, and one CVE."""

    cve: ShortText
    state: AdvisoryState
    record: ShortText
    fixed: ShortText = ""
    severity: Severity = ""
    note: ShortText = ""
    """The source's word for the state, such as `postponed`."""
    branch: ShortText = ""
    """The update channel, if it is not the main one: `pro`, `fips`, `cloud`, or a minor release such as `9.2`."""
    stream: ShortText = ""
    """The rpm module stream, such as `nodejs:20`; `?` for a module that the record does not name."""
    is_fallback: bool = False
    """True for a notice that counts only while the distribution has no record of the CVE itself."""
    key: bytes = b""
    """The sort key of `fixed`."""

    @property
    def is_upper_bound(self) -> bool:
        """True if `fixed` only has the fix, which may be older. Ubuntu's VEX names the newest build of a release."""
        return self.state == "fixed" and self.record.startswith(VEX_RECORD)


class CveDetails(Struct, frozen=True, array_like=True, gc=False):
    """The facts about a CVE that are equal for all packages. `kev` is the day on which CISA listed it as exploited."""

    cve: ShortText
    title: ShortText = ""
    published: date | None = None
    cvss: Annotated[float, Meta(ge=0, le=10)] | None = None
    vector: ShortText = ""
    epss: Annotated[float, Meta(ge=0, le=1)] | None = None
    kev: date | None = None


class PackageStatement(NamedTuple):
    """A statement and its subject."""

    release: str
    package: str
    statement: AdvisoryStatement


class PackageOrigin(NamedTuple):
    """The source package of a binary package. Agents do not report it for rpm and apk."""

    release: str
    binary: str
    source: str


class UnusedEntry(NamedTuple):
    """A part of a source that gives no fact. The build counts each `reason`, and names some examples."""

    reason: str
    example: str


Fact = PackageStatement | PackageOrigin | CveDetails | UnusedEntry


class SourceRecord(NamedTuple):
    """One record of a source. `changed` is None if the format has no date."""

    changed: date | None
    facts: Iterable[Fact]


class SourceSummary(Struct, frozen=True):
    """The date of a source's newest record, and the numbers of records that were read and that were malformed."""

    name: Annotated[str, Meta(pattern=r"\A[a-z]{1,32}\Z")]
    date: date
    records: int
    skipped: int = 0


class FeedSummary(Struct, frozen=True):
    """The time at which a feed was built, and its sources."""

    built: Annotated[datetime, Meta(tz=True)]
    sources: Annotated[tuple[SourceSummary, ...], Meta(max_length=64)]


def check_signer(signer: str, trusted: str) -> None:
    """Raise FeedError if another key is trusted. `trusted` is empty before the first import."""
    if trusted not in ("", signer):
        raise FeedError(
            f"The feed is signed by {signer}, not by {trusted}. If you trust the new key, name it with --signer."
        )


def parse_severity(word: str) -> Severity:
    """Return the severity for a distribution's own word, or an empty text."""
    return _SEVERITIES.get(word.lower().rstrip("*"), "")


def parse_day(text: str | None) -> date | None:
    """Return the day of an ISO time. Raises ValueError."""
    return date.fromisoformat(text[:10]) if text else None


def format_title(text: str) -> str:
    """Return a description as one line of at most 300 characters."""
    line = " ".join(text[:1000].split())
    return line if len(line) <= 300 else line[:297] + "..."


@lru_cache(maxsize=256)
def release_package_format(release: str) -> str:
    """Return the package format of a release, as the inventory names it."""
    formats = {"debian": "deb", "ubuntu": "deb", "alpine": "apk", "windows": "win"}
    return formats.get(release.partition(":")[0], "rpm")


@lru_cache(maxsize=256)
def release_family(release: str) -> str:
    """Return one name for the releases that are built from the same source packages."""
    return re.sub(r"^(almalinux|rocky):", "redhat:", release)


def is_module_build(version: str) -> bool:
    """Return whether an rpm was built for a module stream."""
    return ".module+" in version or ".module_" in version
