"""`garrison vulnerabilities`: lists, explains and exports vulnerability findings, and records triage decisions, through
the REST API.
"""

from __future__ import annotations

import argparse
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any, get_args

from garrison.cli.agents import resolve_agent_id
from garrison.cli.target.client import CommandTarget, QueryValues
from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.output import add_json_option, print_table
from garrison.cli.vulnerabilities import judge
from garrison.cluster.control.client import print_json
from garrison.core.clock import SystemClock
from garrison.core.errors import PeerError, Refused
from garrison.core.log import printable
from garrison.core.rpc import Document, decode, to_json_values
from garrison.vulnerabilities import exports
from garrison.vulnerabilities.decisions import FindingDecision, Justification, to_openvex
from garrison.vulnerabilities.reports import (
    CveExplanation,
    ExplainedPackage,
    HostExposure,
    HostFinding,
    OpenVexImport,
    VulnerabilityFeedStatus,
)
from garrison.vulnerabilities.rpc import MAX_ITEMS
from garrison.web.answers.results import Listed
from garrison.web.answers.vulnerabilities import VulnerabilityPage

API_ROOT = "/x/v1/vulnerabilities"
_COLUMNS = {
    "": "cve severity cvss epss kev hosts hosts_with_fix packages",
    "/findings": "cve severity epss kev agent_name package version fixed_version since",
    "/hosts": "agent agent_name release findings exploited critical high fixable not_judged",
    "/updates": "source release version hosts findings exploited worst_cve",
    "/decisions": "id cve package agent_name group kind until who reason",
}
_HOST_HELP = "an agent's id or name"
_PAGE_SIZE = 5000


# Findings as text for a terminal.


def format_cve_explanation(host: str, explanation: CveExplanation) -> Iterator[str]:
    """Yield text lines that explain a CVE verdict for a host, from installed packages to advisory records.

    Packages with identical evidence are grouped.
    """
    risk = [
        explanation.severity,
        explanation.cvss is not None and f"CVSS {explanation.cvss}",
        explanation.epss is not None and f"EPSS {explanation.epss:.1%}",
        explanation.kev and f"exploited (in KEV since {explanation.kev})",
    ]
    yield f"{explanation.cve} on {host}: {explanation.verdict}"
    if explanation.title:
        yield f"  about      {explanation.title}"
    yield f"  risk       {', '.join(risk_factor for risk_factor in risk if risk_factor)}"
    yield f"  host       {explanation.release}" + (
        f", running kernel {explanation.kernel}" if explanation.kernel else ""
    )
    yield f"  feed       built {explanation.feed_built:%Y-%m-%d %H:%M} UTC"
    chains = defaultdict(list)
    for package in explanation.packages:
        chains[tuple(_format_package_verdict_evidence(package))].append(
            f"  installed  {package.package} {package.version}"
        )
    for chain, packages in chains.items():
        yield from ("", *packages, *chain)
    if not chains:
        yield f"  verdict    {explanation.reason}"


def _format_package_verdict_evidence(package: ExplainedPackage) -> Iterator[str]:
    yield f"  source     {package.source} {package.source_version} of {package.release}"
    for record in package.records:
        remarks = ", ".join(
            filter(None, (record.channel, record.note, "" if record.decides else "does not decide"))
        )
        state = f"fixed in {record.fixed_version}" if record.fixed_version else record.state
        yield f"  record     {record.record}: {state}" + (f" ({remarks})" if remarks else "")
    yield f"  verdict    {package.verdict}: {package.reason}"
    if finding := package.finding:
        yield f"  since      {finding.since:%Y-%m-%d}" + (
            " or earlier (first scan)" if finding.since_first_scan else ""
        )
        yield from (f"  location   {location}" for location in finding.locations)
        yield f"  advisory   {finding.reference}"
        if finding.decision:
            yield f"  decision   {finding.decision} ({finding.decision.who})"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the commands of `garrison vulnerabilities`."""
    actions = parser.add_subparsers(dest="action", required=True, metavar="COMMAND")
    lists = [
        actions.add_parser("list", help="list the CVEs of the fleet, or the findings of a host or a CVE"),
        actions.add_parser("hosts", help="list hosts, the most exposed first"),
        actions.add_parser("updates", help="list the package updates that close the most findings"),
    ]
    for subparser in lists:
        _add_finding_filter_options(subparser)
    explain = actions.add_parser("explain", help="show the whole chain behind a verdict")
    export = actions.add_parser("export", help="print a host's findings as CSV or CycloneDX")
    for subparser in (explain, export):
        subparser.add_argument("host", metavar="HOST", help=_HOST_HELP)
    explain.add_argument("cve", metavar="CVE", type=str.upper, help="such as CVE-2024-6387")
    export.add_argument(
        "--format", choices=("csv", "cyclonedx"), default="csv", help="(default: %(default)s)"
    )
    for subparser in (*lists, explain, export):
        subparser.add_argument("--as-of", metavar="TIME", help="a past time, such as 2026-11-30 or 7d")
        subparser.add_argument(
            "--knowledge", choices=("today", "then"), help="judge by today's feed (default) or by that time's"
        )
    _add_triage_decision_options(actions.add_parser("decide", help="close findings with a reason"))
    decision_actions = actions.add_parser(
        "decisions", help="list, remove, export or import decisions"
    ).add_mutually_exclusive_group()
    decision_actions.add_argument("--remove", metavar="ID", help="remove this decision")
    decision_actions.add_argument(
        "--openvex", action="store_true", help="print the valid decisions as OpenVEX"
    )
    decision_actions.add_argument(
        "--import", dest="file", type=Path, metavar="FILE", help="add the decisions of an OpenVEX file"
    )
    for subparser in actions.choices.values():
        add_json_option(subparser)
        add_target_options(subparser)
    judge.add_arguments(actions.add_parser("judge", help="judge rows of package and CVE, without a node"))


def _add_finding_filter_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("host", nargs="?", metavar="HOST", help=_HOST_HELP)
    parser.add_argument("--group", help="only hosts of this group")
    parser.add_argument("--cve", type=str.upper, help="only this CVE")
    parser.add_argument("--package", help="only this binary or source package")
    parser.add_argument("--severity", type=str.lower, help="only these, such as critical,high")
    parser.add_argument("--exploited", action="store_true", help="only CVEs in CISA's catalog")
    parser.add_argument("--fixable", action="store_true", help="only findings with a fixed version")
    parser.add_argument("--state", choices=("open", "decided", "all"), help="(default: open)")
    parser.add_argument("--limit", type=int, default=50, metavar="N", help="rows (default: %(default)s)")


def _add_triage_decision_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("cve", metavar="CVE", type=str.upper, help="such as CVE-2024-6387")
    parser.add_argument("kind", choices=("accepted", "not-affected", "false"), help="the decision")
    parser.add_argument("--reason", required=True, help="one sentence for the journal")
    parser.add_argument("--until", metavar="DAY", help="the last valid day; accepted needs one")
    parser.add_argument("--package", help="only this binary or source package")
    parser.add_argument("--justification", choices=get_args(Justification)[1:], help="the label for OpenVEX")
    scope = parser.add_mutually_exclusive_group(required=True)
    scope.add_argument("--host", help=_HOST_HELP)
    scope.add_argument("--group", help="all hosts of this group")
    scope.add_argument("--fleet", action="store_true", help="all hosts")


def run(options: argparse.Namespace) -> int:
    """Run a `garrison vulnerabilities` subcommand. Return 1 if the result is partial, and else 0, also with findings."""
    if options.action == "judge":
        return judge.run(options)
    target = create_target_node_client(options)
    if options.action == "decisions":
        _run_triage_decisions_command(target, options)
        return 0
    agent = None if options.host is None else resolve_agent_id(target, options.host)
    if options.action == "decide":
        _submit_triage_decision(target, agent, options)
        return 0
    if not target.call_api("GET", f"{API_ROOT}/feeds", response_type=VulnerabilityFeedStatus).built:
        raise Refused("The cluster has no feed. Run garrison feeds build, then garrison feeds import FILE.")
    time_query = {"as_of": options.as_of, "knowledge": options.knowledge, "wait_for_complete": True}
    if options.action == "explain":
        explanation = target.call_api(
            "GET", f"{API_ROOT}/hosts/{agent}/cves/{options.cve}", time_query, response_type=CveExplanation
        )
        _print_json_or_lines(options, explanation, *format_cve_explanation(options.host, explanation))
        return 0
    query = {**time_query, "agents_list": agent}
    exposure = (
        _fetch_summary_and_warn_if_incomplete(target, query, options.host)
        if agent and options.action != "hosts"
        else None
    )
    is_partial = exposure is not None and bool(exposure.not_judged)
    if options.action != "export" or exposure is None:
        return int(not _list_findings(target, query, options) or is_partial)
    findings = _fetch_all_result_pages(target, "/findings", {**query, "state": "all"}, Listed[HostFinding])
    if options.format == "csv" and not options.json:
        sys.stdout.write(exports.to_csv(findings).decode())
    else:
        print_json(exports.to_cyclonedx(findings, options.host, exposure, SystemClock().now()))
    return int(is_partial)


def _print_json_or_lines(options: argparse.Namespace, value: object, *lines: str) -> None:
    if options.json:
        print_json(to_json_values(value))
    else:
        print(*(printable(line, None) for line in lines), sep="\n")


def _fetch_summary_and_warn_if_incomplete(
    target: CommandTarget, query: QueryValues, host: str
) -> HostExposure:
    """Return a host's vulnerability summary, and print the parts of the host that could not be evaluated.

    Without that warning, an empty finding list would look like a clean host.
    """
    page = target.call_api("GET", f"{API_ROOT}/hosts", query, response_type=Listed[HostExposure])
    if not page.affected_items:
        raise Refused(
            f"{host}: "
            + (
                page.failed_items[0].error.message
                if page.failed_items
                else "no inventory is known for that time"
            )
        )
    for line in page.affected_items[0].not_judged:
        print(printable(line, None), file=sys.stderr)
    exposure: HostExposure = page.affected_items[0]
    return exposure


def _fetch_all_result_pages(
    target: CommandTarget, api_path: str, query: QueryValues, page_type: object
) -> list[Any]:
    items: list[Any] = []
    for offset in range(0, MAX_ITEMS, _PAGE_SIZE):
        page = target.call_api(
            "GET",
            API_ROOT + api_path,
            {**query, "offset": offset, "limit": _PAGE_SIZE},
            response_type=page_type,
        )
        items += page.affected_items
        if len(items) >= page.total_affected_items:
            return items
    raise Refused(f"the export has more than {MAX_ITEMS} rows")


def _print_results_as_table_or_json(
    api_path: str, items: list[Document], options: argparse.Namespace
) -> None:
    if options.json:
        print_json(items)
        return
    columns = _COLUMNS[api_path].split()
    rows = (
        [" ".join(cell) if isinstance(cell, list) else cell for cell in map(row.get, columns)]
        for row in items
    )
    print_table([name.replace("agent_name", "host").replace("_", " ") for name in columns], rows)


def _list_findings(target: CommandTarget, query: QueryValues, options: argparse.Namespace) -> bool:
    """Print the findings, and return False if the answer lacks some hosts."""
    path = (
        f"/{options.action}"
        if options.action != "list"
        else "/findings"
        if options.host or options.cve
        else ""
    )
    filters = {
        "group": options.group, "cve": options.cve, "package": options.package, "severity": options.severity,
        "exploited": options.exploited, "fixable": options.fixable, "state": options.state, "limit": options.limit,
    }  # fmt: skip
    page = target.call_api(
        "GET", API_ROOT + path, {**query, **filters}, response_type=VulnerabilityPage[Document]
    )
    _print_results_as_table_or_json(path, page.affected_items, options)
    if page.total_affected_items > len(page.affected_items):
        print(f"{len(page.affected_items)} of {page.total_affected_items}; see --limit", file=sys.stderr)
    # The rows of `hosts` have their own reasons, and those of one host are printed already.
    if page.hosts_not_judged and not options.host and options.action != "hosts":
        print(
            f"The feed does not cover {page.hosts_not_judged} of {page.hosts} hosts: see garrison vulnerabilities hosts",
            file=sys.stderr,
        )
    if missing := page.hosts_without_inventory:
        print(f"No inventory is known of {missing} of {page.hosts + missing} hosts.", file=sys.stderr)
    for failure in page.failed_items:
        print(f"WARNING: {printable(failure.error.message, None)}", file=sys.stderr)
    return not page.failed_items


def _submit_triage_decision(target: CommandTarget, agent_id: str | None, options: argparse.Namespace) -> None:
    decision_fields = {
        "cve": options.cve, "kind": options.kind.replace("-", "_"), "reason": options.reason, "until": options.until,
        "agent": agent_id, "group": options.group, "package": options.package, "justification": options.justification,
    }  # fmt: skip
    body = {name: value for name, value in decision_fields.items() if value is not None}
    decision = target.call_api("POST", f"{API_ROOT}/decisions", body=body, response_type=FindingDecision)
    _print_json_or_lines(options, decision, f"Decision {decision.id}: {decision}")


def _run_triage_decisions_command(target: CommandTarget, options: argparse.Namespace) -> None:
    if options.remove:
        removed = target.call_api(
            "DELETE", f"{API_ROOT}/decisions/{options.remove}", response_type=FindingDecision
        )
        _print_json_or_lines(options, removed, f"Removed: {removed}")
    elif options.file:
        try:
            document = decode(options.file.read_bytes(), Document)
        except PeerError as error:
            raise Refused(f"{options.file}: {error.reason}") from error
        counts = target.call_api("POST", f"{API_ROOT}/openvex", body=document, response_type=OpenVexImport)
        _print_json_or_lines(
            options, counts, f"Decisions added: {counts.added}. Statements left out: {counts.left_out}."
        )
    elif options.openvex:
        now, decisions = (
            SystemClock().now(),
            _fetch_all_result_pages(target, "/decisions", {}, Listed[FindingDecision]),
        )
        print_json(
            to_openvex([decision for decision in decisions if decision.is_valid_at(now)], "Garrison", now)
        )
    else:
        _print_results_as_table_or_json(
            "/decisions", _fetch_all_result_pages(target, "/decisions", {}, Listed[Document]), options
        )
