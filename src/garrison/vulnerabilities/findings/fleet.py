"""The findings of all hosts, as one set of hosts for each distinct package.

Ten thousand hosts have millions of findings, and none of them is stored. A set of hosts is an integer with one bit for
each host, so a filter is an AND and a count is `bit_count`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from garrison.hosts.schema import agent_number
from garrison.hosts.tables import OSINFO, PACKAGES
from garrison.vulnerabilities.decisions import FindingDecision
from garrison.vulnerabilities.findings.judged import HostScan, JudgedHost, JudgedPackage, PackageFlaw
from garrison.vulnerabilities.rpc import FindingFilter


class DecisionBook:
    """The valid decisions by CVE. `groups` has the members of each group that a decision names."""

    def __init__(self, decisions: Iterable[FindingDecision], groups: Mapping[str, frozenset[int]]) -> None:
        self._groups = groups
        self.by_cve: dict[str, list[FindingDecision]] = {}
        for decision in sorted(
            decisions, key=lambda decision: (not decision.agent, not decision.group, not decision.package)
        ):
            self.by_cve.setdefault(decision.cve, []).append(decision)

    def about(self, package: JudgedPackage, cve: str) -> list[FindingDecision]:
        """Return the decisions about a flaw, the narrowest first."""
        names, versions = ("", package.name, package.source), ("", package.version)
        return [
            decision
            for decision in self.by_cve.get(cve, ())
            if (scope := decision.packages).name in names
            and decision.version in versions
            and scope.covers(package.release, package.architecture)
        ]

    def agents(self, decision: FindingDecision) -> frozenset[int] | None:
        """Return the agents of a decision; None for all."""
        if decision.agent:
            return frozenset([agent_number(decision.agent)])
        return self._groups.get(decision.group, frozenset()) if decision.group else None

    def find_decision(self, agent: int, package: JudgedPackage, cve: str) -> FindingDecision | None:
        """Return the narrowest decision about a finding."""
        for decision in self.about(package, cve):
            if (agents := self.agents(decision)) is None or agent in agents:
                return decision
        return None


class SharedFlaw(NamedTuple):
    """A flaw of a package, and the set of hosts that have it."""

    package: JudgedPackage
    flaw: PackageFlaw
    hosts: int


class FleetIndex:
    """The verdicts about hosts at one moment, or now for `as_of` None. `changed` has each host's last change."""

    def __init__(self, as_of: int | None) -> None:
        self.as_of = as_of
        self.hosts: dict[int, JudgedHost] = {}
        self.changed: dict[int, int] = {}
        self._holders: dict[JudgedPackage, int] = defaultdict(int)
        self._agents: list[int] = []
        self._bits: dict[int, int] = {}

    def update(self, scan: HostScan, agents: Sequence[int] | None) -> None:
        """Judge each of these hosts that changed since it was last judged."""
        tables = (OSINFO, PACKAGES)
        if agents is None:
            changed = dict.fromkeys(self.changed, 0)  # a restored store may lack a host
            changed |= {
                table_facts.agent: table_facts.changed for table_facts in scan.hosts.changed_tables(tables, 0)
            }
        else:
            changed = {
                agent: max(scan.hosts.facts(table, agent).changed for table in tables) for agent in agents
            }
        for agent, moment in sorted(changed.items()):
            if self.changed.get(agent, 0) != moment:
                self._replace(agent, scan.host(agent, self.as_of))
                self.changed[agent] = moment

    def _replace(self, agent: int, host: JudgedHost | None) -> None:
        if agent not in self._bits:
            self._bits[agent] = len(self._agents)
            self._agents.append(agent)
        bit, before = 1 << self._bits[agent], self.hosts.pop(agent, None)
        for package in set(before.packages if before else ()) ^ set(host.packages if host else ()):
            self._holders[package] ^= bit
            if not self._holders[package]:
                del self._holders[package]
        if host:
            self.hosts[agent] = host

    def chosen(self, agents: Iterable[int] | None) -> list[int]:
        """Return the known hosts among the agents, sorted."""
        return sorted(self.hosts if agents is None else self.hosts.keys() & agents)

    def agents_in(self, hosts: int) -> Iterator[int]:
        """Yield the agents of a set, in no order."""
        digits, at = bin(hosts)[:1:-1], -1
        while (at := digits.find("1", at + 1)) >= 0:
            yield self._agents[at]

    def _to_bitset(self, agents: Iterable[int] | None) -> int:
        return -1 if agents is None else sum(1 << self._bits[agent] for agent in self._bits.keys() & agents)

    def flaws(self, wanted: FindingFilter, book: DecisionBook) -> Iterator[SharedFlaw]:
        """Yield the wanted findings, package by package."""
        visible, search = self._to_bitset(wanted.agents), wanted.search.lower()
        scopes = {decision.scope: decision for decisions in book.by_cve.values() for decision in decisions}
        sets = {scope: self._to_bitset(book.agents(decision)) for scope, decision in scopes.items()}
        for package, holders in self._holders.items():
            if not (holders := holders & visible) or wanted.package not in ("", package.name, package.source):
                continue
            is_found = search in f"{package.name} {package.source}".lower()
            for cve in package.flaws.keys() & {wanted.cve} if wanted.cve else package.flaws:
                flaw, decided = package.flaws[cve], 0
                if not _matches_filter(flaw, wanted) or not (
                    is_found or search in f"{cve} {flaw.details.title}".lower()
                ):
                    continue
                for decision in (
                    book.about(package, cve) if cve in book.by_cve and wanted.state != "all" else ()
                ):
                    decided |= sets[decision.scope]
                # Flaws without a decision share one integer.
                hosts = (
                    holders & decided
                    if wanted.state == "decided"
                    else holders & ~decided
                    if decided
                    else holders
                )
                if hosts:
                    yield SharedFlaw(package, flaw, hosts)


def _matches_filter(flaw: PackageFlaw, wanted: FindingFilter) -> bool:
    return (
        (not wanted.severity or flaw.severity.lower() in wanted.severity)
        and (not wanted.exploited or flaw.details.kev is not None)
        and (not wanted.fixable or bool(flaw.statement.fixed))
    )
