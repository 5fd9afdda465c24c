"""Findings in the forms of other programs: CSV, CycloneDX 1.6, and the events, documents and items of 4.x. Pure."""

from __future__ import annotations

import csv
import io
from collections.abc import Sequence
from datetime import datetime
from typing import Literal
from urllib.parse import quote

from garrison.core.rpc import Document, encode, plain
from garrison.core.spreadsheet import guard_cell
from garrison.vulnerabilities.reports import HostExposure, HostFinding

MAX_BINARIES = 20
"""Binary packages that an alert names. `binary_count` counts all."""

_REFERENCES = {
    "debian": "https://security-tracker.debian.org/tracker/{cve}",
    "ubuntu": "https://ubuntu.com/security/{cve}",
    "redhat": "https://access.redhat.com/security/cve/{cve}",
    "almalinux": "https://osv.dev/vulnerability/{record}",
    "rocky": "https://errata.rockylinux.org/{record}",
    "alpine": "https://security.alpinelinux.org/vuln/{cve}",
    "windows": "https://msrc.microsoft.com/update-guide/vulnerability/{cve}",
}
_SUSE = "https://www.suse.com/security/cve/{cve}"
_COLUMNS = "cve package version architecture fixed_version severity cvss epss kev since record reason decision".split()
_ANALYSIS = {"accepted": "exploitable", "not_affected": "not_affected", "false": "false_positive"}
_SYSTEM_NAMES = {"almalinux": "alma"}
_NAMESPACES = _SYSTEM_NAMES | {"sles": "suse", "opensuse-leap": "opensuse", "opensuse-tumbleweed": "opensuse"}
"""Trivy skips a package whose purl has another namespace than these."""
_METHODS = {"2.0": "CVSSv2", "3.0": "CVSSv3", "3.1": "CVSSv31", "4.0": "CVSSv4"}


def reference_of(release: str, record: str, cve: str) -> str:
    """Return the address of the distribution's page about a finding."""
    return _REFERENCES.get(release.partition(":")[0], _SUSE).format(cve=quote(cve), record=quote(record, ":"))


def _known(**members: object) -> Document:
    return {name: value for name, value in members.items() if value not in (None, "", {}, [])}


def _cvss_version(finding: HostFinding) -> str:
    return finding.vector[5:8] if finding.vector.startswith("CVSS:") else "2.0" if finding.vector else ""


def _condition(finding: HostFinding) -> str:
    return f"Package less than {finding.fixed_version}" if finding.fixed_version else "Package unfixed"


def _midnight(finding: HostFinding) -> str:
    return f"{finding.published}T00:00:00Z" if finding.published else ""


def to_csv(findings: Sequence[HostFinding]) -> bytes:
    """Return one row for each finding. A cell that a spreadsheet would run as a formula gets an apostrophe."""
    text = io.StringIO()
    writer = csv.writer(text)
    writer.writerow(_COLUMNS)
    for finding in findings:
        members = plain(finding) | {"decision": finding.decision}
        writer.writerow(guard_cell(members[name]) for name in _COLUMNS)
    return text.getvalue().encode(errors="replace")


def _purl(finding: HostFinding) -> str:
    from packageurl import PackageURL

    version, qualifiers = (
        finding.version,
        {"arch": finding.architecture, "distro": finding.release.replace(":", "-")},
    )
    if finding.format == "rpm":
        qualifiers["epoch"], _, version = version.rpartition(":")
    kind, vendor = "generic" if finding.format == "win" else finding.format, finding.release.partition(":")[0]
    return PackageURL(
        kind, _NAMESPACES.get(vendor, vendor), finding.package.strip("/ ") or "unnamed", version, qualifiers
    ).to_string()


def to_cyclonedx(
    findings: Sequence[HostFinding], host: str, exposure: HostExposure, at: datetime
) -> Document:
    """Return a vulnerability disclosure report. Its packages are the affected ones only, so it is marked incomplete.

    Trivy needs an `application` as the root, the operating system as the parent of the packages, and its own properties
    for their sources.
    """
    named = [(_purl(each), each) for each in findings]
    vendor, _, version = exposure.release.partition(":")
    system = _known(type="operating-system", name=_SYSTEM_NAMES.get(vendor, vendor), version=version)
    gaps = [{"name": "garrison:not_judged", "value": sentence} for sentence in exposure.not_judged]
    root = _known(type="application", name=host, properties=gaps)
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"timestamp": plain(at), "component": {"bom-ref": "host", **root}},
        "components": [
            {"bom-ref": "system", **system},
            *(_cyclonedx_package(purl, each) for purl, each in dict(named).items()),
        ],
        "dependencies": [
            {"ref": "host", "dependsOn": ["system"]},
            {"ref": "system", "dependsOn": list(dict(named))},
        ],
        "compositions": [{"aggregate": "incomplete", "dependencies": ["system"]}],
        "vulnerabilities": [_cyclonedx_entry(purl, each) for purl, each in named],
    }


def _cyclonedx_package(purl: str, finding: HostFinding) -> Document:
    source = _known(
        SrcName=finding.source, SrcVersion=finding.source_version if finding.format == "deb" else ""
    )
    return {
        "type": "library",
        "bom-ref": purl,
        "purl": purl,
        "name": finding.package,
        "version": finding.version,
        "properties": [
            {"name": f"aquasecurity:trivy:{name}", "value": value} for name, value in source.items()
        ],
    }


def _cyclonedx_entry(purl: str, finding: HostFinding) -> Document:
    severity, method = (
        finding.severity.lower().replace("untriaged", "unknown"),
        _METHODS.get(_cvss_version(finding)),
    )
    return _known(
        id=finding.cve,
        source={"name": finding.record, "url": finding.reference},
        ratings=[_known(severity=severity, score=finding.cvss, method=method, vector=finding.vector)],
        description=finding.title,
        detail=finding.reason,
        recommendation=finding.fixed_version and f"Update {finding.source} to {finding.fixed_version}.",
        published=_midnight(finding),
        analysis=finding.decision
        and {"state": _ANALYSIS[finding.decision.kind], "detail": finding.decision.reason},
        affects=[{"ref": purl}],
    )


def _stock_members(finding: HostFinding) -> Document:
    score = _known(base=finding.cvss, version=_cvss_version(finding))
    return _known(
        enumeration="CVE",
        classification=score and "CVSS",
        score=score,
        severity=finding.severity,
        reference=finding.reference,
    )


def alert_event(
    finding: HostFinding,
    status: Literal["Active", "Solved"],
    *,
    binaries: Sequence[str] = (),
    escalation: str = "",
    omitted: int = 0,
) -> str:
    """Return the JSON log that the rules 23501 to 23506 expect.

    `record`, `reason`, `epss` and `kev` are our own, and so are the keyword arguments: the affected packages of the
    source, `critical` or `exploited` for a known finding that got worse, and the number of findings without an alert.
    """
    is_active, name = status == "Active", finding.package
    package = _known(
        name=name,
        source=finding.source,
        version=finding.version,
        architecture=finding.architecture,
        condition=_condition(finding),
        binaries=list(binaries[:MAX_BINARIES]),
        binary_count=len(binaries) or None,
    )
    members = _known(
        cve=finding.cve,
        status=status,
        title=f"{finding.cve} affects {name}" if is_active else f"{finding.cve} affecting {name} was solved",
        type="Packages",
        package=package,
        cvss=finding.vector and {f"cvss{_cvss_version(finding)[:1]}": {"base_score": finding.cvss}},
        rationale=finding.title,
        published=_midnight(finding),
        record=finding.record,
        reason=finding.reason if is_active else "",
        epss=finding.epss,
        kev=finding.kev,
        escalation=escalation,
        omitted=omitted or None,
    )
    return encode({"vulnerability": members | _stock_members(finding)}).decode()


def state_document(finding: HostFinding) -> Document:
    """Return the members `package` and `vulnerability` of a document in `wazuh-states-vulnerabilities-*`."""
    members = _known(
        id=finding.cve,
        category="OS" if finding.format == "win" else "Packages",
        description=finding.title,
        detected_at=plain(finding.since),
        published_at=_midnight(finding),
        scanner={"vendor": "Garrison", "source": finding.record, "condition": _condition(finding)},
        under_evaluation=finding.severity == "Untriaged",
    )
    package = _known(
        name=finding.package, version=finding.version, architecture=finding.architecture, type=finding.format
    )
    return {"package": package, "vulnerability": members | _stock_members(finding)}


def former_item(finding: HostFinding) -> Document:
    """Return an item of `GET /vulnerability/{agent_id}` of 4.7, which writes 0 for an unknown score."""
    scores = {_cvss_version(finding)[:1]: finding.cvss}
    return _known(
        cve=finding.cve,
        name=finding.package,
        version=finding.version,
        architecture=finding.architecture,
        type="OS" if finding.format == "win" else "PACKAGE",
        status="VALID",
        severity=finding.severity,
        cvss2_score=scores.get("2", 0),
        cvss3_score=scores.get("3", 0),
        detection_time=plain(finding.since),
        title=f"{finding.cve} affects {finding.package}",
        condition=_condition(finding),
        published=plain(finding.published),
        external_references=[finding.reference],
    )
