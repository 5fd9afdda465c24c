"""Readers for Debian's security tracker and for Alpine's secdb and package index. Pure.

Both trackers write the fixed version `0` for a package that was never affected.
"""

from __future__ import annotations

from collections.abc import Iterator

from garrison.core.rpc import Document
from garrison.vulnerabilities.feeds.model import (
    CODENAMES,
    CVE,
    UNKNOWN_RELEASE,
    AdvisoryStatement,
    CveDetails,
    Fact,
    PackageOrigin,
    PackageStatement,
    SourceRecord,
    UnusedEntry,
    parse_severity,
    shorten_to_title_line,
)


def read_debian_tracker(document: Document) -> Iterator[SourceRecord]:
    """Yield one source record for each pair of source package and CVE in the JSON of Debian's security tracker."""
    for package, entries in document.items():
        for cve, entry in entries.items():
            if CVE.fullmatch(cve):
                yield SourceRecord(None, _extract_debian_advisory_data(package, cve, entry))
            else:
                yield SourceRecord(None, [UnusedEntry("they name no CVE", cve)])


def _extract_debian_advisory_data(package: str, cve: str, entry: Document) -> Iterator[Fact]:
    if description := entry.get("description"):
        yield CveDetails(cve, shorten_to_title_line(description))
    for codename, state in entry["releases"].items():
        if number := CODENAMES["debian"].get(codename):
            statement = _build_debian_advisory_statement(cve, f"{package}/{cve}/{codename}", state)
            yield PackageStatement(f"debian:{number}", package, statement)
        elif codename != "sid":  # it has no number, so no host reports it
            yield UnusedEntry(UNKNOWN_RELEASE, codename)


def _build_debian_advisory_statement(cve: str, record_id: str, release_entry: Document) -> AdvisoryStatement:
    urgency = release_entry.get("urgency", "")
    match release_entry:
        case {"status": "resolved", "fixed_version": "0"}:
            return AdvisoryStatement(cve, "not affected", record_id)
        case {"status": "resolved", "fixed_version": fixed}:
            return AdvisoryStatement(cve, "fixed", record_id, fixed, parse_severity(urgency))
        case {"status": "open"}:
            note = release_entry.get("nodsa_reason") or ("no-dsa" if "nodsa" in release_entry else "")
            note = urgency if urgency in ("unimportant", "end-of-life") else note
            return AdvisoryStatement(cve, "open", record_id, "", parse_severity(urgency), note)
    return AdvisoryStatement(cve, "unknown", record_id, note=release_entry["status"])


def read_alpine_secdb(document: Document) -> Iterator[SourceRecord]:
    """Yield one record for each package of an Alpine repository."""
    for entry in document["packages"]:
        yield SourceRecord(None, _extract_alpine_statements(document["distroversion"], entry["pkg"]))


def _extract_alpine_statements(branch: str, package: Document) -> Iterator[Fact]:
    for version, lines in package["secfixes"].items():
        record = f"{branch}/{package['name']}/{version}"
        for cve in CVE.findall(" ".join(lines or ())):  # a line may hold several ids
            if version == "0":
                statement = AdvisoryStatement(cve, "not affected", record)
            else:
                statement = AdvisoryStatement(cve, "fixed", record, version)
            yield PackageStatement(f"alpine:{branch.removeprefix('v')}", package["name"], statement)


def read_apk_index(release: str, text: str) -> Iterator[SourceRecord]:
    """Yield one source record that maps each package (`P:`) in an Alpine APKINDEX to its source package (`o:`)."""
    entries = ({line[:1]: line[2:] for line in entry.splitlines()} for entry in text.split("\n\n"))
    yield SourceRecord(
        None,
        (
            PackageOrigin(release, index_entry["P"], index_entry["o"])
            for index_entry in entries
            if "o" in index_entry
        ),
    )
