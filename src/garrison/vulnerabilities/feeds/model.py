"""The advisory data that a vulnerability feed holds, in one form for all sources. Pure.

A release is named `debian:12`, `ubuntu:22.04`, `redhat:9`, `alpine:3.22`, `sles:15.5` or `windows:server-20348`.
The ecosystems `pypi` and `npm` count as releases too.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import date, datetime
from functools import lru_cache
from typing import Annotated, Literal, NamedTuple

from msgspec import Meta, Struct

from garrison.core.errors import Refused
from garrison.wire.package_versions import version_sort_key

SOURCES = (
    "redhat",
    "microsoft",
    "ubuntu",
    "debian",
    "alpine",
    "suse",
    "almalinux",
    "rocky",
    "amazon",
    "pypi",
    "npm",
    "kev",
    "epss",
)
"""The advisory sources, by priority. A CVE's title and scores come from the first source that has them."""

ECOSYSTEMS = {"pypi": "PyPI", "npm": "npm"}
"""The package formats that belong to no operating system, with their names in OSV. Each is a source and a release."""

CVE = re.compile(r"CVE-[0-9]{4}-[0-9]{4,12}")
SOURCE_RPM = "src:"
"""The prefix that marks the name of a source rpm.

Most rpm advisories name binary packages, and all other advisories name source packages.
"""

RPM_KERNEL = re.compile(
    r"kernel(?!-s?rpm-macros|-firmware)[0-9.]*(-.+)?|((python3?-|lib)?perf|bpftool)[0-9.]*|rtla|rv"
)
"""Matches the names of the rpms that are built from a kernel's source."""

VERSION_LINE = "line "
"""The prefix of a branch that holds only the versions with the following numbers, as in `line 6.12`."""

VEX_RECORD = "vex/"
"""The prefix of the names of records that come from Ubuntu's VEX documents."""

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
    """An advisory source or a feed file cannot be used. The message names the file or record."""

    def __init__(self, message: str) -> None:
        super().__init__(message, 1307)


class AdvisoryStatement(Struct, frozen=True, array_like=True, omit_defaults=True, gc=False):
    """An advisory's statement about how one CVE affects one package of one release."""

    cve: ShortText
    """The CVE, or the id of a PyPI or npm record that names none."""
    state: AdvisoryState
    record: ShortText
    fixed: ShortText = ""
    severity: Severity = ""
    note: ShortText = ""
    """The source's own term for the state, such as `postponed`."""
    branch: ShortText = ""
    """The update channel, if it is not the main one: `pro`, `fips`, `cloud`, `9.2` or `line 6.12`."""
    stream: ShortText = ""
    """The rpm module stream, such as `nodejs:20`; `?` for a module that the record does not name."""
    is_fallback: bool = False
    """True if the statement comes from a security notice.

    It is used only while the distribution has no record of its own for the CVE.
    """
    key: bytes = b""
    """The sort key of the version `fixed`."""
    introduced: ShortText = ""
    """The first affected version of a PyPI or npm package."""
    last_affected: ShortText = ""

    @property
    def is_upper_bound(self) -> bool:
        """True if `fixed` is a version that contains the fix, but maybe not the first such version.

        This applies to Ubuntu's VEX data, which names a release's newest build instead of the first fixed build.
        """
        return self.state == "fixed" and self.record.startswith(VEX_RECORD)


class CveDetails(Struct, frozen=True, array_like=True, gc=False):
    """The title, dates and scores of a CVE, which are the same for all packages.

    `kev` is the day on which CISA listed it as exploited.
    """

    cve: ShortText
    title: ShortText = ""
    published: date | None = None
    cvss: Annotated[float, Meta(ge=0, le=10)] | None = None
    vector: ShortText = ""
    epss: Annotated[float, Meta(ge=0, le=1)] | None = None
    kev: date | None = None


class PackageStatement(NamedTuple):
    """An advisory statement, with the release and package that it is about."""

    release: str
    package: str
    statement: AdvisoryStatement


class PackageOrigin(NamedTuple):
    """The source package of a binary package. Agents do not report it for rpm and apk."""

    release: str
    binary: str
    source: str


class UnusedEntry(NamedTuple):
    """An entry of an advisory source that the feed cannot use.

    The feed build counts each `reason`, and names some examples.
    """

    reason: str
    example: str


Fact = PackageStatement | PackageOrigin | CveDetails | UnusedEntry


class SourceRecord(NamedTuple):
    """One record of an advisory source, with the data extracted from it. `changed` is None if the format has no date."""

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


def require_trusted_signer(signer: str, trusted_signer: str) -> None:
    """Raise `FeedError` if the signing key of a feed is not the trusted key.

    An empty `trusted_signer`, as before the first import, accepts any key.
    """
    if trusted_signer not in ("", signer):
        raise FeedError(
            f"The feed is signed by {signer}, not by {trusted_signer}. If you trust the new key, name it with --signer."
        )


def parse_severity(rating: str) -> Severity:
    """Map a distribution's severity term, such as `important`, to a common severity.

    Return an empty string for an unknown term.
    """
    return _SEVERITIES.get(rating.lower().rstrip("*"), "")


def parse_day(text: str | None) -> date | None:
    """Return the date of an ISO timestamp, or None for an empty value. Raises `ValueError`."""
    return date.fromisoformat(text[:10]) if text else None


def shorten_to_title_line(text: str) -> str:
    """Return a description as one line of at most 300 characters."""
    line = " ".join(text[:1000].split())
    return line if len(line) <= 300 else line[:297] + "..."


@lru_cache(maxsize=256)
def release_package_format(release: str) -> str:
    """Return the package format of a release: `deb`, `rpm`, `apk`, `win`, `pypi` or `npm`."""
    if release in ECOSYSTEMS:
        return release
    formats = {"debian": "deb", "ubuntu": "deb", "alpine": "apk", "windows": "win"}
    return formats.get(release.partition(":")[0], "rpm")


@lru_cache(maxsize=256)
def release_family(release: str) -> str:
    """Return the upstream release from whose source packages `release` is built.

    For example, `rocky:9` and `almalinux:9` give `redhat:9`. Any other release is returned unchanged.
    """
    return re.sub(r"^(almalinux|rocky):", "redhat:", release)


def normalize_package_name(ecosystem: str, name: str) -> str:
    """Return the name under which the feed lists a PyPI or npm package. Source: PEP 503."""
    return re.sub(r"[-_.]+", "-", name).lower() if ecosystem == "pypi" else name


def is_module_build(version: str) -> bool:
    """Return whether an rpm was built for a module stream."""
    return ".module+" in version or ".module_" in version


class VersionInterval(NamedTuple):
    """Affected versions from `introduced` up to `fixed` (excluded) or `last_affected` (included).

    An empty member sets no bound.
    """

    introduced: str = ""
    fixed: str = ""
    last_affected: str = ""


def is_in_interval(ecosystem: str, key: bytes, interval: VersionInterval) -> bool:
    """Return True if the version with this sort key lies in the interval. Raises `UnorderedVersion`."""
    lowest, fixed, last = (bound and version_sort_key(ecosystem, bound) for bound in interval)
    return not ((lowest and key < lowest) or (fixed and key >= fixed) or (last and key > last))
