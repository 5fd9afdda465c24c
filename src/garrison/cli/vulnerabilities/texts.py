"""Findings as text for a terminal. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from garrison.vulnerabilities.reports import CveExplanation, ExplainedPackage


def explanation_lines(host: str, found: CveExplanation) -> Iterator[str]:
    """Yield the chain from the installed packages to the verdict. Packages with the same chain share it."""
    risk = [
        found.severity,
        found.cvss is not None and f"CVSS {found.cvss}",
        found.epss is not None and f"EPSS {found.epss:.1%}",
        found.kev and f"exploited (in KEV since {found.kev})",
    ]
    yield f"{found.cve} on {host}: {found.verdict}"
    if found.title:
        yield f"  about      {found.title}"
    yield f"  risk       {', '.join(each for each in risk if each)}"
    yield f"  host       {found.release}" + (f", running kernel {found.kernel}" if found.kernel else "")
    yield f"  feed       built {found.feed_built:%Y-%m-%d %H:%M} UTC"
    chains = defaultdict(list)
    for each in found.packages:
        chains[tuple(_chain(each))].append(f"  installed  {each.package} {each.version}")
    for chain, packages in chains.items():
        yield from ("", *packages, *chain)
    if not chains:
        yield f"  verdict    {found.reason}"


def _chain(package: ExplainedPackage) -> Iterator[str]:
    yield f"  source     {package.source} {package.source_version} of {package.release}"
    for each in package.records:
        remarks = ", ".join(
            filter(None, (each.channel, each.note, "" if each.decides else "does not decide"))
        )
        state = f"fixed in {each.fixed_version}" if each.fixed_version else each.state
        yield f"  record     {each.record}: {state}" + (f" ({remarks})" if remarks else "")
    yield f"  verdict    {package.verdict}: {package.reason}"
    if finding := package.finding:
        yield f"  since      {finding.since:%Y-%m-%d}" + (
            " or earlier (first scan)" if finding.since_first_scan else ""
        )
        yield f"  advisory   {finding.reference}"
        if finding.decision:
            yield f"  decision   {finding.decision} ({finding.decision.who})"
