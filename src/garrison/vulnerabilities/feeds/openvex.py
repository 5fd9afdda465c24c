"""Reader for Ubuntu's OpenVEX documents, which alone say "not affected" and "under investigation". Pure."""

from __future__ import annotations

from collections.abc import Iterator

from packageurl import PackageURL

from garrison.ground.questions import Document
from garrison.vulnerabilities.feeds.model import (
    CVE,
    AdvisoryState,
    AdvisoryStatement,
    Fact,
    PackageStatement,
    SourceRecord,
    day_of,
)

UBUNTU_RELEASES = {
    "trusty": "14.04", "xenial": "16.04", "bionic": "18.04", "focal": "20.04", "jammy": "22.04", "noble": "24.04",
    "oracular": "24.10", "plucky": "25.04", "questing": "25.10", "resolute": "26.04",
}  # fmt: skip
_STATES: dict[str, AdvisoryState] = {
    "fixed": "fixed",
    "affected": "open",
    "not_affected": "not affected",
    "under_investigation": "unknown",
}


def read_openvex(document: Document) -> Iterator[SourceRecord]:
    """Yield the document as one record. Canonical puts the head into `metadata`, unlike the specification."""
    head = document.get("metadata", document)
    facts = (fact for statement in document["statements"] for fact in _facts(statement))
    yield SourceRecord(day_of(head.get("last_updated") or head.get("timestamp")), facts)


def _facts(statement: Document) -> Iterator[Fact]:
    cve, state = statement["vulnerability"]["name"], _STATES[statement["status"]]
    note = (
        "under investigation" if state == "unknown" else statement.get("justification", "").replace("_", " ")
    )
    for product in statement["products"] if CVE.fullmatch(cve) else ():
        if "arch=source" not in product["@id"]:
            continue
        package = PackageURL.from_string(product["@id"]).to_dict()
        pocket = package["qualifiers"].get("distro", "")  # such as jammy, esm-apps/jammy or trusty/esm
        branch = "fips" if "fips" in pocket else "pro" if "/" in pocket else ""
        fixed = (package["version"] or "") if state == "fixed" else ""
        # The OSV record has the same fixes and open states, and the priority too.
        is_fallback = state in ("fixed", "open")
        said = AdvisoryStatement(cve, state, f"vex/{cve}", fixed, "", note, branch, is_fallback=is_fallback)
        for codename in UBUNTU_RELEASES.keys() & pocket.split("/"):
            yield PackageStatement(f"ubuntu:{UBUNTU_RELEASES[codename]}", package["name"], said)
