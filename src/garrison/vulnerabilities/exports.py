"""Findings in the forms of other programs: CSV, CycloneDX 1.6, and the events, documents and items of 4.x. Pure."""

from __future__ import annotations

import csv
import io
from collections.abc import Sequence
from datetime import datetime
from typing import Literal
from urllib.parse import quote

from garrison.core.rpc import Document, encode, to_json_values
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


def advisory_url(release: str, record: str, cve: str) -> str:
    """Return the address of the distribution's page about a finding."""
    return _REFERENCES.get(release.partition(":")[0], _SUSE).format(cve=quote(cve), record=quote(record, ":"))


def _non_empty_members(**members: object) -> Document:
    return {name: value for name, value in members.items() if value not in (None, "", {}, [])}


def _cvss_version(finding: HostFinding) -> str:
    return finding.vector[5:8] if finding.vector.startswith("CVSS:") else "2.0" if finding.vector else ""


def _format_condition(finding: HostFinding) -> str:
    return f"Package less than {finding.fixed_version}" if finding.fixed_version else "Package unfixed"


def _format_published_time(finding: HostFinding) -> str:
    return f"{finding.published}T00:00:00Z" if finding.published else ""


def to_csv(findings: Sequence[HostFinding]) -> bytes:
    """Return one row for each finding. A cell that a spreadsheet would run as a formula gets an apostrophe."""
    text = io.StringIO()
    writer = csv.writer(text)
    writer.writerow(_COLUMNS)
    for finding in findings:
        members = to_json_values(finding) | {"decision": finding.decision}
        writer.writerow(guard_cell(members[name]) for name in _COLUMNS)
    return text.getvalue().encode(errors="replace")


def _format_purl(finding: HostFinding) -> str:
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
    named = [(_format_purl(host_finding), host_finding) for host_finding in findings]
    vendor, _, version = exposure.release.partition(":")
    system = _non_empty_members(
        type="operating-system", name=_SYSTEM_NAMES.get(vendor, vendor), version=version
    )
    gaps = [{"name": "garrison:not_judged", "value": sentence} for sentence in exposure.not_judged]
    root = _non_empty_members(type="application", name=host, properties=gaps)
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"timestamp": to_json_values(at), "component": {"bom-ref": "host", **root}},
        "components": [
            {"bom-ref": "system", **system},
            *(_cyclonedx_package(purl, host_finding) for purl, host_finding in dict(named).items()),
        ],
        "dependencies": [
            {"ref": "host", "dependsOn": ["system"]},
            {"ref": "system", "dependsOn": list(dict(named))},
        ],
        "compositions": [{"aggregate": "incomplete", "dependencies": ["system"]}],
        "vulnerabilities": [_cyclonedx_entry(purl, host_finding) for purl, host_finding in named],
    }


def _cyclonedx_package(purl: str, finding: HostFinding) -> Document:
    source = _non_empty_members(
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
    return _non_empty_members(
        id=finding.cve,
        source={"name": finding.record, "url": finding.reference},
        ratings=[
            _non_empty_members(severity=severity, score=finding.cvss, method=method, vector=finding.vector)
        ],
        description=finding.title,
        detail=finding.reason,
        recommendation=finding.fixed_version and f"Update {finding.source} to {finding.fixed_version}.",
        published=_format_published_time(finding),
        analysis=finding.decision
        and {"state": _ANALYSIS[finding.decision.kind], "detail": finding.decision.reason},
        affects=[{"ref": purl}],
    )


def _stock_members(finding: HostFinding) -> Document:
    score = _non_empty_members(base=finding.cvss, version=_cvss_version(finding))
    return _non_empty_members(
        enumeration="CVE",
        classification=score and "CVSS",
        score=score,
        severity=finding.severity,
        reference=finding.reference,
    )


def to_alert_event(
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
    package = _non_empty_members(
        name=name,
        source=finding.source,
        version=finding.version,
        architecture=finding.architecture,
        condition=_format_condition(finding),
        binaries=list(binaries[:MAX_BINARIES]),
        binary_count=len(binaries) or None,
    )
    members = _non_empty_members(
        cve=finding.cve,
        status=status,
        title=f"{finding.cve} affects {name}" if is_active else f"{finding.cve} affecting {name} was solved",
        type="Packages",
        package=package,
        cvss=finding.vector and {f"cvss{_cvss_version(finding)[:1]}": {"base_score": finding.cvss}},
        rationale=finding.title,
        published=_format_published_time(finding),
        record=finding.record,
        reason=finding.reason if is_active else "",
        epss=finding.epss,
        kev=finding.kev,
        escalation=escalation,
        omitted=omitted or None,
    )
    return encode({"vulnerability": members | _stock_members(finding)}).decode()


def to_state_document(finding: HostFinding) -> Document:
    """Return the members `package` and `vulnerability` of a document in `wazuh-states-vulnerabilities-*`."""
    members = _non_empty_members(
        id=finding.cve,
        category="OS" if finding.format == "win" else "Packages",
        description=finding.title,
        detected_at=to_json_values(finding.since),
        published_at=_format_published_time(finding),
        scanner={"vendor": "Garrison", "source": finding.record, "condition": _format_condition(finding)},
        under_evaluation=finding.severity == "Untriaged",
    )
    package = _non_empty_members(
        name=finding.package, version=finding.version, architecture=finding.architecture, type=finding.format
    )
    return {"package": package, "vulnerability": members | _stock_members(finding)}


def to_legacy_api_item(finding: HostFinding) -> Document:
    """Return an item of `GET /vulnerability/{agent_id}` of 4.7, which writes 0 for an unknown score."""
    scores = {_cvss_version(finding)[:1]: finding.cvss}
    return _non_empty_members(
        cve=finding.cve,
        name=finding.package,
        version=finding.version,
        architecture=finding.architecture,
        type="OS" if finding.format == "win" else "PACKAGE",
        status="VALID",
        severity=finding.severity,
        cvss2_score=scores.get("2", 0),
        cvss3_score=scores.get("3", 0),
        detection_time=to_json_values(finding.since),
        title=f"{finding.cve} affects {finding.package}",
        condition=_format_condition(finding),
        published=to_json_values(finding.published),
        external_references=[finding.reference],
    )
