"""Counts how usual each rule, address and account is at this site. Pure.

The unit is the host-hour: one hour on one host. So a scan with 7,000 alerts counts once. Each host has its own bounded
table, so that a flood on one host cannot erase the knowledge about another. For the counts of the site, all hosts behind
agent 000 are one host, because one sender can invent any number of names.
"""

from __future__ import annotations

import math

from msgspec import Struct

from garrison.incidents.grouping.signals import Signal
from garrison.incidents.model import Host

HOUR_S = 3600
ROUTINE_HOURS = 3
"""Something is usual on a host after this many earlier hours with it. Two may still be the steps of one attack."""
MIN_FLEET_HOSTS = 3
"""A rule is routine for the whole site if it fires on this many hosts, and in half of all host-hours."""
PRIOR_HOST_HOURS = 100
"""The rarity assumes this many further host-hours, because a short history cannot prove that a rule is common."""
MEMORY_HOURS = 30 * 24
"""After each such period, the counts of the site halve. A host forgets what it has not seen for as long."""
MAX_HOST_ENTRIES = 2_000
"""Rules, addresses and accounts that one host remembers. Beyond it, the host forgets the half that it saw least."""
MAX_ENTRIES, MIN_HOST_ENTRIES = 1_000_000, 200
"""In a large site, the agents share MAX_ENTRIES equally, and so do the senders. Each keeps MIN_HOST_ENTRIES."""
MAX_RULES = 50_000
"""Rules with counts. Further rules always count as new."""

ALL_SENDERS = Host("000", "")


class Sightings(Struct, array_like=True, gc=False):
    """The number of hours in which a host saw something, and the latest of them."""

    hours: int = 0
    last_hour: int = -1


class RuleCounts(Struct, array_like=True, gc=False):
    """The history of one rule at the site."""

    host_hours: int = 0
    hosts: int = 0
    true_verdicts: int = 0
    false_verdicts: int = 0


class Baseline(Struct):
    """The knowledge about the site's usual alerts. It can be encoded as a whole."""

    host_hours: int = 0
    rules: dict[str, RuleCounts] = {}
    sightings: dict[Host, dict[str, Sightings]] = {}
    aged_hour: int = 0

    def observe(self, signal: Signal, host_count: int) -> None:
        """Count a signal. `host_count` is the number of senders if its host is one, and else that of agents."""
        hour = int(signal.last_at // HOUR_S)
        table = site = self._open_table(signal.host, hour, host_count)
        if signal.host.agent_id == ALL_SENDERS.agent_id:
            site = self._open_table(ALL_SENDERS, hour, host_count)
        rule_key = f"rule {signal.rule_id}"
        is_new_here = rule_key not in site
        if _count_hour(site, rule_key, hour):
            self.host_hours += _count_hour(site, "", hour)
            counts = self.rules.get(signal.rule_id) or RuleCounts()
            counts.host_hours += 1
            counts.hosts += is_new_here
            if len(self.rules) < MAX_RULES:
                self.rules[signal.rule_id] = counts
        _count_hour(table, f"activity {signal.rule_id} {signal.address}", hour)
        if signal.address:
            _count_hour(table, f"address {signal.address}", hour)
        if signal.account:
            _count_hour(table, f"account {signal.account}", hour)

    def _open_table(self, host: Host, hour: int, host_count: int) -> dict[str, Sightings]:
        """Return a host's table, within its limit. The rules of this hour stay, so that a flood counts them once."""
        table = self.sightings.get(host) or self.sightings.setdefault(host, {})
        if len(table) <= MIN_HOST_ENTRIES:
            return table
        share = max(MIN_HOST_ENTRIES, min(MAX_HOST_ENTRIES, MAX_ENTRIES // max(1, host_count)))
        limit = MAX_HOST_ENTRIES if host == ALL_SENDERS else share
        if len(table) > limit:

            def rank(key: str) -> tuple[bool, int, int]:
                seen = table[key]
                is_counted = seen.last_hour >= hour and (not key or key.startswith("rule "))
                return is_counted, seen.hours, seen.last_hour

            for key in sorted(table, key=rank)[: -limit // 2]:
                del table[key]
        return table

    def age(self, now: float, pause_s: float) -> None:
        """Let old knowledge fade, once in MEMORY_HOURS. `pause_s` is the time since the last call.

        A longer pause begins a new period, so that a wrong clock erases nothing.
        """
        hour = int(now // HOUR_S)
        if hour < self.aged_hour or pause_s >= MEMORY_HOURS * HOUR_S:
            self.aged_hour = hour
        if hour - self.aged_hour < MEMORY_HOURS:
            return
        self.aged_hour, self.host_hours = hour, self.host_hours // 2
        for counts in self.rules.values():
            counts.host_hours //= 2
        self.rules = {
            rule_id: counts
            for rule_id, counts in self.rules.items()
            if counts.host_hours or counts.true_verdicts or counts.false_verdicts
        }
        self.sightings = {
            host: recent
            for host, table in self.sightings.items()
            if (recent := {key: seen for key, seen in table.items() if hour - seen.last_hour < MEMORY_HOURS})
        }

    def get_counts(self, rule_id: str) -> RuleCounts:
        """Return the history of a rule; zeros for an unknown one."""
        return self.rules.get(rule_id) or RuleCounts()

    def measure_rarity(self, rule_id: str) -> float:
        """Return a rule's inverse frequency, from 0 (it fires in each host-hour) to 1 (it is new)."""
        total = self.host_hours + PRIOR_HOST_HOURS
        return max(0.0, 1 - math.log(max(1, self.get_counts(rule_id).host_hours)) / math.log(total))

    def is_routine_on_host(self, signal: Signal) -> bool:
        """Return True if this rule is usual on this host from this address, and was no part of a confirmed attack."""
        is_usual = self._is_usual(signal.host, f"activity {signal.rule_id} {signal.address}")
        return is_usual and not self._is_confirmed(signal.rule_id)

    def is_routine_in_fleet(self, rule_id: str) -> bool:
        """Return True if the rule fires on most hosts most of the time, and was no part of a confirmed attack."""
        counts = self.rules.get(rule_id)
        if counts is None or counts.hosts < MIN_FLEET_HOSTS or 2 * counts.host_hours < self.host_hours:
            return False
        return not self._is_confirmed(rule_id)

    def is_usual_address(self, host: Host, address: str) -> bool:
        """Return True if the host often sees this address, as it would see a proxy."""
        return self._is_usual(host, f"address {address}")

    def is_usual_account(self, host: Host, account: str) -> bool:
        """Return True if the host often sees this account."""
        return self._is_usual(host, f"account {account}")

    def _is_usual(self, host: Host, key: str) -> bool:
        seen = self.sightings.get(host, {}).get(key)
        return seen is not None and seen.hours > ROUTINE_HOURS

    def _is_confirmed(self, rule_id: str) -> bool:
        counts = self.rules.get(rule_id)
        return counts is not None and counts.true_verdicts > counts.false_verdicts


def _count_hour(table: dict[str, Sightings], key: str, hour: int) -> bool:
    """Count a sighting, and return True if it is the first one of its hour.

    A late alert of an earlier hour is not counted, because that hour may have been counted already.
    """
    seen = table.get(key) or table.setdefault(key, Sightings())
    if seen.last_hour == hour or seen.last_hour - MEMORY_HOURS < hour < seen.last_hour:
        return False
    seen.hours, seen.last_hour = seen.hours + 1, hour
    return True
