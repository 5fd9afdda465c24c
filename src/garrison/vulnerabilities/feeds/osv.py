"""Reader for the OSV records of Ubuntu, AlmaLinux and Rocky Linux. Pure. Source: ossf.github.io/osv-schema.

Records of Debian and Alpine give only titles and scores, because they are copies of those distributions' trackers.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from garrison.ground.questions import Document
from garrison.vulnerabilities.feeds.model import (
    CVE,
    SOURCE_RPM,
    AdvisoryState,
    AdvisoryStatement,
    CveDetails,
    Fact,
    PackageOrigin,
    PackageStatement,
    Severity,
    SourceRecord,
    day_of,
    is_module_build,
    severity_of,
    title_of,
)
from garrison.vulnerabilities.feeds.scores import base_score

_UBUNTU = re.compile(r"Ubuntu:(.*?)(\d\d\.\d\d).*")
_ENTERPRISE = re.compile(r"(AlmaLinux|Rocky)(?: Linux)?:(\d+)")


def read_osv(document: Document) -> Iterator[SourceRecord]:
    """Yield the record, unless it is withdrawn or describes a live patch, whose version no agent reports."""
    if not document.get("withdrawn") and not document["id"].startswith("LSN-"):
        yield SourceRecord(day_of(document.get("modified") or document.get("published")), _facts(document))


def _facts(record: Document) -> Iterator[Fact]:
    cves = _cves(record)
    if CVE.search(record["id"]):
        vector = min(
            (each["score"] for each in record.get("severity", ()) if "CVSS" in each["type"]), default=""
        )
        title = title_of(record.get("details", ""))
        yield CveDetails(cves[0], title, day_of(record.get("published")), base_score(vector), vector)
    for affected in record.get("affected") or ():
        ecosystem = affected["package"]["ecosystem"]
        if found := _UBUNTU.fullmatch(ecosystem):
            branch = "fips" if "FIPS" in found[1] else "pro" if "Pro" in found[1] else ""
            yield from _ubuntu_facts(record, affected, cves, f"ubuntu:{found[2]}", branch)
        elif found := _ENTERPRISE.fullmatch(ecosystem):
            yield from _enterprise_facts(record, affected, cves, f"{found[1].lower()}:{found[2]}")
    if record["id"].startswith("ALSA-"):
        yield from _origins(record)


def _cves(record: Document) -> list[str]:
    """The publishers disagree about the member that names the CVEs. Some records have them only in their links."""
    links = [each["url"] for each in record.get("references") or ()]
    if record["id"].startswith("ALSA-"):  # `related` may lack some of the CVEs that the advisory links to
        named = [each for member in ("upstream", "aliases", "related") for each in record.get(member) or ()]
        return sorted(set(CVE.findall(" ".join(named + links))))
    for names in (
        [record["id"]],
        record.get("upstream"),
        record.get("aliases"),
        record.get("related"),
        links,
    ):
        if cves := CVE.findall(" ".join(names or ())):
            return sorted(set(cves))
    return []


def _ranges(affected: Document) -> Iterator[tuple[AdvisoryState, str, str]]:
    """Yield state, fixed version and note. The three distributions begin every range at 0."""
    for each in affected.get("ranges", ()):
        match each["events"]:
            case [{"introduced": "0"}]:
                yield "open", "", ""
            case [{"introduced": "0"}, {"fixed": fixed}]:
                yield "fixed", fixed, ""
            case _:
                yield "unknown", "", "its range of versions has an unsupported form"


def _priority(entry: Document) -> Severity:
    return max((severity_of(each["score"]) for each in entry.get("severity", ())), default=severity_of(""))


def _ubuntu_facts(
    record: Document, affected: Document, cves: list[str], release: str, branch: str
) -> Iterator[Fact]:
    own = affected.get("ecosystem_specific", {}).get("ubuntu_priority", "")
    severities = dict.fromkeys(cves, severity_of(own) or _priority(record))
    if listed := affected.get("database_specific", {}).get(
        "cves_map"
    ):  # a notice fixes other CVEs in each release
        severities = {each["id"]: _priority(each) for each in listed["cves"]}
    is_notice = record["id"].startswith("USN-")
    for state, fixed, note in _ranges(affected):
        for cve, severity in severities.items():
            statement = AdvisoryStatement(
                cve, state, record["id"], fixed, severity, note, branch, is_fallback=is_notice
            )
            yield PackageStatement(release, affected["package"]["name"], statement)


def _summary(record: Document) -> tuple[Severity, str]:
    """Return severity and subject of a summary such as `Important: nodejs:20 security update`."""
    found = re.match(r"(\w+): +([^\s/,]+)", record.get("summary", ""))
    return (severity_of(found[1]), found[2]) if found else ("", "")


def _enterprise_facts(record: Document, affected: Document, cves: list[str], release: str) -> Iterator[Fact]:
    severity, subject = _summary(record)
    branch = "cloud" if record["id"].startswith("RXSA-") else ""  # the kernels of Rocky's cloud group
    name = (SOURCE_RPM if release.startswith("rocky") else "") + affected["package"]["name"]
    for state, fixed, note in _ranges(affected):
        stream = (subject if ":" in subject else "?") if is_module_build(fixed) else ""
        for cve in cves:
            statement = AdvisoryStatement(cve, state, record["id"], fixed, severity, note, branch, stream)
            yield PackageStatement(release, name, statement)


def _origins(record: Document) -> Iterator[Fact]:
    """A package with the version of the advisory's subject was built from that source package."""
    source = _summary(record)[1].partition(":")[0]
    builds = [(each["package"], fixed) for each in record["affected"] for _, fixed, _ in _ranges(each)]
    own = {fixed for package, fixed in builds if package["name"] == source}
    is_one_build = len({fixed for _, fixed in builds}) == 1
    for package, fixed in builds:
        if source and (fixed in own or is_one_build):
            yield PackageOrigin(package["ecosystem"].lower(), package["name"], source)
