"""Reader for Ubuntu's OpenVEX documents, its only source for the states "not affected" and "under investigation".

Pure.
"""

from __future__ import annotations

from collections.abc import Iterator

from packageurl import PackageURL

from garrison.core.rpc import Document
from garrison.vulnerabilities.feeds.model import (
    CODENAMES,
    CVE,
    UNKNOWN_RELEASE,
    VEX_RECORD,
    AdvisoryState,
    AdvisoryStatement,
    Fact,
    PackageStatement,
    SourceRecord,
    UnusedEntry,
    parse_day,
)

_STATES: dict[str, AdvisoryState] = {
    "fixed": "fixed",
    "affected": "open",
    "not_affected": "not affected",
    "under_investigation": "unknown",
}


def read_openvex(document: Document) -> Iterator[SourceRecord]:
    """Yield one source record for an OpenVEX document.

    Canonical puts the header fields into `metadata`, unlike the specification.
    """
    head = document.get("metadata", document)
    facts = (fact for statement in document["statements"] for fact in _extract_advisory_data(statement))
    yield SourceRecord(parse_day(head.get("last_updated") or head.get("timestamp")), facts)


def _extract_advisory_data(statement: Document) -> Iterator[Fact]:
    cve, state = statement["vulnerability"]["name"], _STATES[statement["status"]]
    note = (
        "under investigation" if state == "unknown" else statement.get("justification", "").replace("_", " ")
    )
    if not CVE.fullmatch(cve):
        yield UnusedEntry("they are VEX statements about a notice, which OSV has too", cve)
        return
    for product in statement["products"]:
        if "arch=source" not in product["@id"]:
            continue
        package = PackageURL.from_string(product["@id"]).to_dict()
        pocket = package["qualifiers"].get("distro", "")  # such as jammy, esm-apps/jammy or trusty/esm
        branch = "fips" if "fips" in pocket else "pro" if "/" in pocket else ""
        fixed = (package["version"] or "") if state == "fixed" else ""
        # The OSV record has the exact fixes, the same open states, and the priority too.
        is_fallback = state in ("fixed", "open")
        advisory_statement = AdvisoryStatement(
            cve, state, VEX_RECORD + cve, fixed, "", note, branch, is_fallback=is_fallback
        )
        numbers = [
            CODENAMES["ubuntu"][codename] for codename in pocket.split("/") if codename in CODENAMES["ubuntu"]
        ]
        if numbers:
            yield PackageStatement(f"ubuntu:{numbers[0]}", package["name"], advisory_statement)
        else:
            yield UnusedEntry(UNKNOWN_RELEASE, pocket)
