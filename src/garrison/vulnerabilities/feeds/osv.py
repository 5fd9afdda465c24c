"""Reader for the OSV records of Ubuntu, AlmaLinux and Rocky Linux. Pure. Source: ossf.github.io/osv-schema.

Records of Debian and Alpine give only titles and scores, because they are copies of those distributions' trackers.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from msgspec.structs import replace

from garrison.core.rpc import Document
from garrison.vulnerabilities.feeds.model import (
    CVE,
    SOURCE_RPM,
    UNKNOWN_RELEASE,
    AdvisoryState,
    AdvisoryStatement,
    CveDetails,
    Fact,
    PackageOrigin,
    PackageStatement,
    Severity,
    SourceRecord,
    UnusedEntry,
    day_of,
    is_module_build,
    severity_of,
    title_of,
)
from garrison.vulnerabilities.feeds.scores import base_score

_UBUNTU = re.compile(r"Ubuntu:(.*?)(\d\d\.\d\d).*")
_ENTERPRISE = re.compile(r"(AlmaLinux|Rocky)(?: Linux)?:(\d+)")
_REJECTED = re.compile(r"\W*reject", re.IGNORECASE)
_LISTED_CVES = re.compile(rf"\((?:{CVE.pattern}[, ]*)+\)")


def read_osv(document: Document) -> Iterator[SourceRecord]:
    """Yield the record. No agent reports the version of a live patch."""
    name, facts = document["id"], _facts(document)
    if name.startswith("LSN-"):
        facts = iter([UnusedEntry("they describe live patches", name)])
    elif document.get("withdrawn"):
        facts = _remaining_facts(document)
    yield SourceRecord(day_of(document.get("modified") or document.get("published")), facts)


def _remaining_facts(record: Document) -> Iterator[Fact]:
    """Ubuntu also withdraws the record of a valid CVE, whose fixes stay true. Any other record overrides them."""
    is_valid = record["id"].startswith("UBUNTU-CVE-") and not _REJECTED.match(record.get("details", ""))
    facts = list(_facts(record)) if is_valid else []
    fixes = [fact for fact in facts if isinstance(fact, PackageStatement) and fact.statement.state == "fixed"]
    if not fixes:
        yield UnusedEntry("they are withdrawn", record["id"])
        return
    yield from (fact for fact in facts if not isinstance(fact, PackageStatement))
    yield from (fix._replace(statement=replace(fix.statement, is_fallback=True)) for fix in fixes)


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
        elif not ecosystem.startswith(("Debian", "Alpine")):
            yield UnusedEntry(UNKNOWN_RELEASE, ecosystem)
    if not cves and not record["id"].startswith(("DSA-", "DLA-")):
        yield UnusedEntry("they name no CVE", record["id"])
    if record["id"].startswith("ALSA-"):
        yield from _origins(record)


def _cves(record: Document) -> list[str]:
    """The publishers disagree about the member that names the CVEs. Some have them only in links or text."""
    links = [each["url"] for each in record.get("references") or ()]
    if record["id"].startswith("ALSA-"):  # `related` may lack some of the CVEs that the advisory links to
        named = [each for member in ("upstream", "aliases", "related") for each in record.get(member) or ()]
        return sorted(set(CVE.findall(" ".join(named + links)))) or _cves_in_text(record)
    for names in (
        [record["id"]],
        record.get("upstream"),
        record.get("aliases"),
        record.get("related"),
        links,
    ):
        if cves := CVE.findall(" ".join(names or ())):
            return sorted(set(cves))
    return _cves_in_text(record)


def _cves_in_text(record: Document) -> list[str]:
    """An advisory ends the title of each fix with its CVE in brackets. A title may mention another CVE."""
    text = f"{record.get('summary') or ''} {record.get('details') or ''}"
    return sorted(set(CVE.findall(" ".join(_LISTED_CVES.findall(text)) or text)))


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
        if cves and not severities:
            yield UnusedEntry("they name no CVE", record["id"])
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
