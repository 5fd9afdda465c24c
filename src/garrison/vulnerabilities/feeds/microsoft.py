"""Reader for the CVE records (JSON 5) in which Microsoft names the fixed builds of Windows. Pure.

A version is `10.0.BUILD.REVISION`. The build identifies the release, and each update raises the revision.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from garrison.core.rpc import Document
from garrison.vulnerabilities.feeds.model import (
    UNKNOWN_RELEASE,
    AdvisoryStatement,
    CveDetails,
    Fact,
    PackageStatement,
    SourceRecord,
    UnusedEntry,
    parse_day,
    shorten_to_title_line,
)

WINDOWS = "windows"
"""The package name that the feed uses for the Windows operating system itself."""

WINDOWS_VERSION = re.compile(r"([0-9]+\.[0-9])\.([0-9]{4,5})\.+([0-9]+)")
"""Matches a Windows version.

It allows repeated dots, because Microsoft wrote `10.0.20348..2762` in the records of October 2024.
"""

_PRODUCT = re.compile(r"windows ((?:server|7|8\.1|10|11)\b.*?)(?: for .*| \(.*)?")
_BUILDS = {
    "10 version 1507": "10240", "10 version 1607": "14393", "10 version 1809": "17763", "10 version 1909": "18363",
    "10 version 2004": "19041", "10 version 20h2": "19042", "10 version 21h1": "19043", "10 version 21h2": "19044",
    "10 version 22h2": "19045", "11 version 21h2": "22000", "11 version 22h2": "22621", "11 version 22h3": "22631",
    "11 version 23h2": "22631", "11 version 24h2": "26100", "11 version 25h2": "26200", "server 2016": "14393",
    "server 2019": "17763", "server 2022": "20348", "server 2025": "26100",
}  # fmt: skip
_SAME_UPDATES = ({"19041", "19042", "19043", "19044", "19045"}, {"22621", "22631"}, {"26100", "26200"})
"""Groups of Windows builds that share their updates and revisions. A record may name any build of a group."""


def format_windows_release_name(product: str, build: str) -> str:
    """Return the feed's name for a Windows release, such as `windows:server-20348`.

    Servers and desktops share builds, but not all vulnerabilities.
    """
    return f"windows:{'server' if 'server' in product.lower() else 'desktop'}-{build}"


def read_cve_record(document: Document) -> Iterator[SourceRecord]:
    """Yield a source record for a CVE JSON 5 document, if Microsoft published it."""
    head = document["cveMetadata"]
    if head["state"] == "PUBLISHED" and head.get("assignerShortName") == "microsoft":
        yield SourceRecord(
            parse_day(head.get("dateUpdated")), _extract_advisory_data(head, document["containers"]["cna"])
        )


def _extract_advisory_data(cve_metadata: Document, cna_container: Document) -> Iterator[Fact]:
    scores = [metric["cvssV3_1"] for metric in cna_container.get("metrics", ()) if "cvssV3_1" in metric]
    score, vector = (scores[0]["baseScore"], scores[0]["vectorString"]) if scores else (None, "")
    yield CveDetails(
        cve_metadata["cveId"],
        shorten_to_title_line(cna_container.get("title", "")),
        parse_day(cve_metadata.get("datePublished")),
        score,
        vector,
    )
    for affected in cna_container["affected"]:
        if product := _PRODUCT.fullmatch(affected.get("product", "").lower()):
            for version in affected.get("versions", ()):
                if version["status"] == "affected":
                    yield from _extract_fix_statements(
                        cve_metadata["cveId"], product[1], version.get("lessThan", "")
                    )


def _extract_fix_statements(cve: str, product: str, less_than: str) -> Iterator[Fact]:
    named = WINDOWS_VERSION.fullmatch(less_than)
    if build := _BUILDS.get(product, named[2] if named else ""):
        statement = AdvisoryStatement(cve, "unknown", cve, note="it names no build of this release")
        if named and any({build, named[2]} <= builds for builds in ({build}, *_SAME_UPDATES)):
            statement = AdvisoryStatement(cve, "fixed", cve, f"{named[1]}.{build}.{named[3]}")
        yield PackageStatement(format_windows_release_name(product, build), WINDOWS, statement)
    else:
        yield UnusedEntry(UNKNOWN_RELEASE, f"windows {product}")
