"""Finds new, worse and solved findings by comparing two positions.

The history has both, so any node can continue the work.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Literal, NamedTuple

from garrison.hosts.schema import format_agent_id
from garrison.hosts.tables import JUDGED_TABLES
from garrison.vulnerabilities.exports import to_alert_event
from garrison.vulnerabilities.findings.fleet import DecisionBook
from garrison.vulnerabilities.findings.host import HostDossier
from garrison.vulnerabilities.findings.judged import HostScan, JudgedHost, JudgedPackage, PackageFlaw
from garrison.vulnerabilities.findings.messages import AlertCursor, FindingEvents

MAX_BATCH = 1000
"""Hosts or events of one step."""
MAX_HOST_ALERTS = 500
"""New or worse, and solved, findings of one host and change, the worst first. The last alert counts the others in
`omitted`, and the node logs and counts them."""
MAX_FIRST_ALERTS = 20
"""Alerts for the findings that a host had before anybody looked, the worst first. The last alert counts the others in
`omitted`."""


class _Change(NamedTuple):
    """One CVE of one source package, with its installed binary packages. `reason` is empty unless it got worse."""

    cve: str
    packages: list[JudgedPackage]
    reason: str

    @property
    def package(self) -> JudgedPackage:
        """The package that the alert names."""
        return min(self.packages, key=lambda each: (each.name != each.source, each.name, each.version))


def _escalation_reason(flaw: PackageFlaw, former: Sequence[PackageFlaw]) -> str:
    if flaw.details.kev and not any(former_flaw.details.kev for former_flaw in former):
        return "exploited"
    return (
        "critical"
        if flaw.severity == "Critical" and all(former_flaw.severity != "Critical" for former_flaw in former)
        else ""
    )


def _find_changes(
    host: JudgedHost | None, other: JudgedHost | None, is_wanted: Callable[[JudgedPackage, str], bool]
) -> list[_Change]:
    """Return the findings that `other` lacks or has in a milder form, the worst first.

    An update that keeps a CVE keeps its finding, and so does another binary package of the same source.
    """
    others = other.packages if other else ()
    unchanged = {judged_package.digest for judged_package in others}
    changed = [
        judged_package
        for judged_package in (host.packages if host else ())
        if judged_package.digest not in unchanged
    ]
    relatives = defaultdict(list)
    for package in others if changed else ():
        for name in package.lineages:
            relatives[name].append(package.flaws)
    changes: dict[tuple[str, str], _Change] = {}
    for package in changed:
        related = [flaws for name in package.lineages for flaws in relatives[name]]
        for cve, flaw in package.flaws.items():
            former = [flaws[cve] for flaws in related if cve in flaws]
            reason = _escalation_reason(flaw, former) if former else ""
            if (reason or not former) and is_wanted(package, cve):
                changes.setdefault((package.lineages[0], cve), _Change(cve, [], reason)).packages.append(
                    package
                )
    return sorted(changes.values(), key=lambda change: change.package.flaws[change.cve].risk, reverse=True)


def _make_alert_events(
    dossier: HostDossier, changes: Sequence[_Change], status: Literal["Active", "Solved"], total: int
) -> list[str]:
    """Return the events of the first changes of `total` ones."""
    return [
        to_alert_event(
            dossier.finding(change.package, change.cve),
            status,
            binaries=sorted({package.name for package in change.packages}),
            escalation=change.reason,
            omitted=total - len(changes) if change is changes[-1] else 0,
        )
        for change in changes
    ]


class FindingComparison:
    """Compares the hosts between the two positions of a cursor. `before` is None for the first feed.

    During a synchronization, a host counts with the rows that it had before.
    """

    def __init__(
        self, before: HostScan | None, after: HostScan, book: DecisionBook, cursor: AlertCursor
    ) -> None:
        assert cursor.target
        self._before = before
        self._after = after
        self._book = book
        self._done, self._target, self._last_agent = cursor.done, cursor.target, cursor.last_agent
        self._omitted: dict[str, int] = defaultdict(int)

    def step(self) -> FindingEvents:
        """Return the events of the next hosts."""
        hosts, done, target = self._after.hosts, self._done, self._target
        is_same_feed = done.feed == target.feed
        changed = hosts.changed_tables(JUDGED_TABLES, done.moment if is_same_feed else 0)
        synchronized = hosts.synchronized(done.moment)
        agents = sorted(
            agent
            for agent in synchronized.union(table_facts.agent for table_facts in changed)
            if agent > self._last_agent
        )
        updated = {table_facts.agent for table_facts in changed if table_facts.changed > done.moment}
        events: list[tuple[str, str]] = []
        count = 0
        for agent in agents:
            start, end = done.moment, target.moment
            if agent in synchronized:
                start, end = hosts.settled(agent, start), hosts.settled(agent, end)
                if start == end and is_same_feed:
                    continue
            is_updated = start != end if agent in synchronized else agent in updated
            events += [
                (format_agent_id(agent), text)
                for text in self._make_host_events(agent, start, end, is_updated)
            ]
            count += 1
            if max(count, len(events)) >= MAX_BATCH:
                return FindingEvents(events, AlertCursor(done, target, agent), count, self._omitted)
        return FindingEvents(events, AlertCursor(target), count, self._omitted)

    def _make_host_events(self, agent: int, start: int, end: int, is_updated: bool) -> list[str]:
        before, after = self._before, self._after
        if before and not is_updated and not after.differs(before, agent, end):
            return []
        old, new = before.host(agent, start) if before else None, after.host(agent, end)
        if new is None:
            return []
        events = []
        if added := _find_changes(
            new, old, lambda package, cve: not self._book.find_decision(agent, package, cve)
        ):
            dossier = HostDossier(after, self._book, agent, end)
            was_judged = bool(old and before and before.judge.feed.covers(old.platform.release))
            chosen = (
                self._limit_first_scan_changes(dossier, added, start)
                if was_judged
                else added[:MAX_FIRST_ALERTS]
            )
            events += _make_alert_events(
                dossier, self._limit_host_changes(agent, chosen), "Active", len(added)
            )
        unjudged = {
            judged_package.name for judged_package in new.packages if judged_package.obstacle
        }  # no verdict is not a fix
        gone = _find_changes(old, new, lambda package, _: unjudged.isdisjoint(("", package.name)))
        if before and (solved := [change for change in gone if not change.reason]):
            dossier = HostDossier(before, self._book, agent, start)
            events += _make_alert_events(
                dossier, self._limit_host_changes(agent, solved), "Solved", len(solved)
            )
        return events

    def _limit_first_scan_changes(
        self, dossier: HostDossier, changes: list[_Change], start: int
    ) -> list[_Change]:
        """Return the changes with at most MAX_FIRST_ALERTS of those that the host's first scan brought."""
        chosen, first = [], 0
        for change in changes:
            since, is_first_scan = dossier.since(change.package, change.cve)
            is_first = is_first_scan and since > start
            first += is_first
            if not is_first or first <= MAX_FIRST_ALERTS:
                chosen.append(change)
        return chosen

    def _limit_host_changes(self, agent: int, changes: list[_Change]) -> list[_Change]:
        if len(changes) > MAX_HOST_ALERTS:
            self._omitted[format_agent_id(agent)] += len(changes) - MAX_HOST_ALERTS
        return changes[:MAX_HOST_ALERTS]
