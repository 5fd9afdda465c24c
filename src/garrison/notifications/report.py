"""The weekly report: incidents, time to close, vulnerabilities and silent hosts, as text and as HTML.

A part that fails says so, and the others still go. A customer's report names no reason, because it may name a node or
a foreign host.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from html import escape
from statistics import median
from typing import NamedTuple

from garrison.coordination.dispatcher import Dispatcher
from garrison.core.errors import GarrisonError
from garrison.core.log import printable
from garrison.core.severity import SEVERITIES
from garrison.core.times import format_utc_time
from garrison.hosts.schema import agent_id_to_number
from garrison.incidents.rpc import MAX_LISTED, IncidentSummary, ListIncidents
from garrison.outputs.alert import Notice
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.store import Registry
from garrison.vulnerabilities.rpc import FindingFilter, ListCves, ShowExposure

MAX_ROWS = 10
"""Incidents, CVEs and hosts that a part names. It counts the others."""
MAX_PAGES = 50
PART_TIMEOUT_S = 15.0


@dataclass(frozen=True, slots=True)
class ReportSources:
    """The parts of the master from which a report is made."""

    dispatcher: Dispatcher
    registry: Registry
    get_status: Callable[[str], AgentStatus | None]


class Line(NamedTuple):
    """A sentence of the report, with the path of its page in the console."""

    text: str
    path: str = ""


class Part(NamedTuple):
    """A section of the report. Each of `gaps` says why it is partial."""

    title: str
    lines: Sequence[Line]
    gaps: Sequence[str] = ()


async def build_report(
    sources: ReportSources, customer: str | None, since: float, until: float, url: str
) -> Notice:
    """Return the report about a customer, about the site's own hosts for "", or about all for None."""
    registry = sources.registry
    agents = [agent for agent in registry.agents() if customer in (None, registry.get_customer(agent.id))]
    incidents, vulnerabilities = await asyncio.gather(
        _try(_describe_incidents(sources, customer, since), "Incidents", "Time to close"),
        _try(_describe_vulnerabilities(sources, None if customer is None else agents), "Vulnerabilities"),
    )
    parts = [*incidents, *vulnerabilities, _describe_silent_hosts(sources, agents)]
    if customer:
        is_known = customer in registry.list_customers()
        reason = "ask your provider" if is_known else "the group is no customer"
        parts = [part._replace(gaps=[reason] if part.gaps or not is_known else []) for part in parts]
    whose = "all hosts" if customer is None else customer or "the site's own hosts"
    period = f"From {format_utc_time(since)} to {format_utc_time(until)}."
    return _render(f"Weekly report for {whose}", period, parts, url)


async def _try(work: Awaitable[list[Part]], *titles: str) -> list[Part]:
    try:
        async with asyncio.timeout(PART_TIMEOUT_S):
            return await work
    except (GarrisonError, TimeoutError) as error:
        return [Part(title, [Line("Unknown.")], [str(error) or "no answer in time"]) for title in titles]


async def _describe_incidents(sources: ReportSources, customer: str | None, since: float) -> list[Part]:
    rows: dict[int, IncidentSummary] = {}
    gaps: dict[str, None] = {}
    for offset in range(0, MAX_PAGES * MAX_LISTED, MAX_LISTED):
        request = ListIncidents(customer=customer, sort="id", offset=offset, limit=MAX_LISTED)
        page = await sources.dispatcher.call_master(request)
        rows |= {row.id: row for row in page.items}
        gaps |= dict.fromkeys(page.gaps)
        if offset + MAX_LISTED >= page.total:
            break
    else:
        gaps[f"only the newest {len(rows)} incidents are counted"] = None
    opened = [row for row in rows.values() if row.opened_at >= since]
    unclosed = [row for row in rows.values() if row.work.status != "closed"]
    top = sorted(
        (row for row in rows.values() if row.opened_at >= since or row.work.status != "closed"),
        key=lambda row: (-SEVERITIES.index(row.severity), -row.score, row.id),
    )
    lines = [
        Line(f"Opened: {_count_severities(opened)}."),
        Line(f"Still open: {_count_severities(unclosed)}."),
    ]
    lines += [
        Line(f"#{row.id}, {row.severity}, {row.work.status}: {row.title}", f"/incidents/{row.id}")
        for row in top[:MAX_ROWS]
    ]
    closed = [row for row in rows.values() if row.work.status == "closed" and row.work.changed_at >= since]
    times = [Line(f"Closed: {len(closed)}.")]
    for severity in reversed(SEVERITIES):
        if hours := [
            max(0, row.work.changed_at - row.opened_at) / 3600 for row in closed if row.severity == severity
        ]:
            times.append(
                Line(f"{len(hours)} {severity}: median {median(hours):.1f} h, longest {max(hours):.1f} h.")
            )
    return [Part("Incidents", lines, list(gaps)), Part("Time to close", times, list(gaps))]


def _count_severities(rows: Iterable[IncidentSummary]) -> str:
    counts = Counter(row.severity for row in rows)
    return f"{counts.total()} ({', '.join(f'{counts[name]} {name}' for name in reversed(SEVERITIES))})"


async def _describe_vulnerabilities(sources: ReportSources, agents: Sequence[Agent] | None) -> list[Part]:
    numbers = None if agents is None else [agent_id_to_number(agent.id) for agent in agents]
    wanted = FindingFilter(agents=numbers, limit=MAX_ROWS)
    sums = await sources.dispatcher.execute_command(ShowExposure(wanted))
    if sums.feed_built is None:
        return [Part("Vulnerabilities", [Line("Unknown.")], ["the cluster has no feed"])]
    cves = await sources.dispatcher.execute_command(ListCves(wanted))
    total = (
        f"Open findings: {sums.findings} ({sums.critical} critical, {sums.high} high, {sums.exploited} exploited, "
        f"{sums.fixable} with a fix), on {sums.hosts_affected} of {sums.hosts} hosts with an inventory. "
        f"The feed is of {sums.feed_built:%Y-%m-%d}."
    )
    lines = [Line(total, "/vulnerabilities")]
    lines += [Line(f"{cve.cve}, {cve.severity}, hosts: {cve.hosts}") for cve in cves.items]
    gaps = [f"the feed does not cover {sums.hosts_not_judged} hosts"] * bool(sums.hosts_not_judged)
    gaps += [f"{sums.hosts_without_inventory} hosts have no inventory"] * bool(sums.hosts_without_inventory)
    return [Part("Vulnerabilities", lines, gaps)]


def _describe_silent_hosts(sources: ReportSources, agents: Sequence[Agent]) -> Part:
    hosts = [(agent, sources.get_status(agent.id)) for agent in agents if agent.source is None]
    silent = sorted(
        (
            (status.last_keepalive if status else 0.0, agent.name, agent.id)
            for agent, status in hosts
            if not (status and status.is_live)
        ),
        reverse=True,
    )
    lines = [Line(f"Not connected: {len(silent)} of {len(hosts)} agents.")]
    lines += [
        Line(
            f"{name}: {f'last heard {format_utc_time(at)}' if at else 'never connected'}",
            f"/agents/{agent_id}",
        )
        for at, name, agent_id in silent[:MAX_ROWS]
    ]
    if count := len(agents) - len(hosts):
        lines.append(Line(f"Log sources without an agent are not checked here: {count}.", "/sources"))
    return Part("Silent hosts", lines)


def _render(title: str, period: str, parts: Sequence[Part], url: str) -> Notice:
    texts, html = [title, period], [f"<h1>{escape(title)}</h1>", f"<p>{escape(period)}</p>"]
    for part in parts:
        gaps = [Line(f"This part is partial: {gap}.") for gap in part.gaps[:MAX_ROWS]]
        texts += ["", part.title]
        html.append(f"<h2>{part.title}</h2><ul>")
        for line in (*gaps, *part.lines):
            text, link = printable(line.text, 300), line.path and url + line.path
            texts.append(f"* {text}" + f"\n  {link}" * bool(link))
            html.append(
                f'<li><a href="{escape(link)}">{escape(text)}</a></li>'
                if link
                else f"<li>{escape(text)}</li>"
            )
        html.append("</ul>")
    page = '<!DOCTYPE html><html lang="en"><body>\n' + "\n".join(html) + "\n</body></html>"
    return Notice(title, "\n".join(texts), f"{url}/incidents", html=page)
