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
    format_title,
    parse_severity,
)


def read_debian(document: Document) -> Iterator[SourceRecord]:
    """Yield one record for each pair of source package and CVE."""
    for package, entries in document.items():
        for cve, entry in entries.items():
            if CVE.fullmatch(cve):
                yield SourceRecord(None, _debian_facts(package, cve, entry))
            else:
                yield SourceRecord(None, [UnusedEntry("they name no CVE", cve)])


def _debian_facts(package: str, cve: str, entry: Document) -> Iterator[Fact]:
    if description := entry.get("description"):
        yield CveDetails(cve, format_title(description))
    for codename, state in entry["releases"].items():
        if number := CODENAMES["debian"].get(codename):
            statement = _debian_statement(cve, f"{package}/{cve}/{codename}", state)
            yield PackageStatement(f"debian:{number}", package, statement)
        elif codename != "sid":  # it has no number, so no host reports it
            yield UnusedEntry(UNKNOWN_RELEASE, codename)


def _debian_statement(cve: str, record: str, state: Document) -> AdvisoryStatement:
    urgency = state.get("urgency", "")
    match state:
        case {"status": "resolved", "fixed_version": "0"}:
            return AdvisoryStatement(cve, "not affected", record)
        case {"status": "resolved", "fixed_version": fixed}:
            return AdvisoryStatement(cve, "fixed", record, fixed, parse_severity(urgency))
        case {"status": "open"}:
            note = state.get("nodsa_reason") or ("no-dsa" if "nodsa" in state else "")
            note = urgency if urgency in ("unimportant", "end-of-life") else note
            return AdvisoryStatement(cve, "open", record, "", parse_severity(urgency), note)
    return AdvisoryStatement(cve, "unknown", record, note=state["status"])


def read_secdb(document: Document) -> Iterator[SourceRecord]:
    """Yield one record for each package of an Alpine repository."""
    for entry in document["packages"]:
        yield SourceRecord(None, _secfixes_facts(document["distroversion"], entry["pkg"]))


def _secfixes_facts(branch: str, package: Document) -> Iterator[Fact]:
    for version, lines in package["secfixes"].items():
        record = f"{branch}/{package['name']}/{version}"
        for cve in CVE.findall(" ".join(lines or ())):  # a line may hold several ids
            if version == "0":
                statement = AdvisoryStatement(cve, "not affected", record)
            else:
                statement = AdvisoryStatement(cve, "fixed", record, version)
            yield PackageStatement(f"alpine:{branch.removeprefix('v')}", package["name"], statement)


def read_apk_index(release: str, text: str) -> Iterator[SourceRecord]:
    """Yield one record with the origins (`o:`) of all packages (`P:`) in an APKINDEX."""
    entries = ({line[:1]: line[2:] for line in entry.splitlines()} for entry in text.split("\n\n"))
    yield SourceRecord(
        None,
        (
            PackageOrigin(release, index_entry["P"], index_entry["o"])
            for index_entry in entries
            if "o" in index_entry
        ),
    )
