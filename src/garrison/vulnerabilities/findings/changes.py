"""Finds new and solved findings by comparing two positions. The history has both, so any node can continue the work."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from itertools import islice

from garrison.hosts.schema import agent_text
from garrison.hosts.tables import OSINFO, PACKAGES
from garrison.vulnerabilities.exports import alert_event
from garrison.vulnerabilities.findings.fleet import DecisionBook
from garrison.vulnerabilities.findings.host import HostDossier
from garrison.vulnerabilities.findings.judged import HostScan, JudgedHost, JudgedPackage
from garrison.vulnerabilities.findings.messages import AlertCursor, FindingEvents

MAX_BATCH = 1000
"""Hosts or events of one step. Halved, the cursor is written twice as often. Doubled, questions wait longer, and a
master that dies repeats more alerts."""
MAX_HOST_ALERTS = 500
"""New, and solved, findings of one host and change. Halved, a monthly update is not reported in full. Doubled, one
message of an agent can raise twice as many alerts."""
MAX_FIRST_ALERTS = 20
"""Alerts for the findings that a host had before anybody looked. Halved, an exploited one may raise none. Doubled, the
first feed of a large fleet buries other alerts."""


def _only_in(host: JudgedHost | None, other: JudgedHost | None) -> list[tuple[JudgedPackage, str]]:
    """Return the findings that `other` lacks, the worst first. An update that keeps a CVE keeps its finding."""
    others = other.packages if other else ()
    unchanged = {each.digest for each in others}
    changed = [each for each in (host.packages if host else ()) if each.digest not in unchanged]
    lineages = defaultdict(list)
    for each in others if changed else ():
        lineages[each.lineage].append(each.flaws)
    found = [(each, cve) for each in changed for cve in set(each.flaws).difference(*lineages[each.lineage])]
    return sorted(found, key=lambda pair: pair[0].flaws[pair[1]].risk, reverse=True)


class FindingComparison:
    """Compares the hosts between the two positions of a cursor. `before` is None for the first feed."""

    def __init__(
        self, before: HostScan | None, after: HostScan, book: DecisionBook, cursor: AlertCursor
    ) -> None:
        assert cursor.target
        self._before = before
        self._after = after
        self._book = book
        self._done, self._target, self._last_agent = cursor.done, cursor.target, cursor.last_agent

    def step(self) -> FindingEvents:
        """Return the events of the next hosts."""
        since = self._done.moment if self._done.feed == self._target.feed else 0
        changed = self._after.hosts.changed_tables((OSINFO, PACKAGES), since)
        agents = sorted({each.agent for each in changed if each.agent > self._last_agent})
        updated = {each.agent for each in changed if each.changed > self._done.moment}
        events: list[tuple[str, str]] = []
        for count, agent in enumerate(agents, 1):
            events += [(agent_text(agent), text) for text in self._events(agent, agent in updated)]
            if max(count, len(events)) >= MAX_BATCH:
                return FindingEvents(events, AlertCursor(self._done, self._target, agent), count)
        return FindingEvents(events, AlertCursor(self._target), len(agents))

    def _events(self, agent: int, is_updated: bool) -> Iterator[str]:
        if self._before and not is_updated:
            old, new = self._after.difference(self._before, agent, self._target.moment)
        else:
            old = self._before.host(agent, self._done.moment) if self._before else None
            new = self._after.host(agent, self._target.moment)
        if new is None:
            return
        if added := [pair for pair in _only_in(new, old) if not self._book.of_finding(agent, *pair)]:
            dossier = HostDossier(self._after, self._book, agent, self._target.moment)
            was_judged = old and self._before and self._before.judge.feed.covers(old.platform.release)
            first = 0
            for pair in added[: MAX_HOST_ALERTS if was_judged else MAX_FIRST_ALERTS]:
                since, is_first_scan = dossier.since(*pair)
                is_first = is_first_scan and since > self._done.moment
                first += is_first
                if not is_first or first <= MAX_FIRST_ALERTS:
                    yield alert_event(dossier.finding(*pair), "Active")
        if self._before and (solved := _only_in(old, new)):
            unjudged = {each.name for each in new.packages if each.obstacle}  # no verdict is not a fix
            dossier = HostDossier(self._before, self._book, agent, self._done.moment)
            for pair in islice(
                (pair for pair in solved if unjudged.isdisjoint(("", pair[0].name))), MAX_HOST_ALERTS
            ):
                yield alert_event(dossier.finding(*pair), "Solved")
