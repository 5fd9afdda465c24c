"""Evaluates past events with one ruleset as the live cluster does, but in one process and without waiting. Pure.

    event ─▶ local rules ─▶ its own verdicts
                  └─ facts ─▶ shared rules ─▶ further verdicts

A live cluster divides the memory of detection between owners. Here each owner is an analyzer: one for the whole
cluster, and one for each node that keeps a part to itself.
Source: docs/decisions/029-rehearsals.md, 052-one-detection-for-the-cluster.md.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Literal, NamedTuple

from garrison.analysis.event import FROM_NETWORK, LOCAL_AGENT, OTLP_LOCATION, Arrival, Event, Verdict
from garrison.analysis.memory_table import Key
from garrison.analysis.program import Rule
from garrison.analysis.run import Analyzer, DecodedEvent
from garrison.analysis.sharing import SharingAnalyzer, Suspended

CLUSTER = ""
"""The owner that is no single node."""

MemoryAccess = Literal["open", "refused", "counted"]
"""An evaluation may use the memory, must stop where it needs it, or has an event that the memory has counted before."""


class Owners(NamedTuple):
    """The nodes whose memory one event uses. CLUSTER stands for the memory of all nodes."""

    sender: str = CLUSTER
    """Owns the windows, throttles and `check_diff` logs of the event's sender."""
    decisions: str = CLUSTER
    """Decides `ignore` and `if_fts`."""
    facts: str = CLUSTER
    """Counts for the shared rules."""


_ALL_SHARED = Owners()


def find_owners(arrival: Arrival, node: str, own_agents: Collection[bytes] | None) -> tuple[Owners, bool]:
    """Return the owners for an event of `node`, and False if that node may not speak for the event's agent.

    `own_agents` is None for a trusted node. A restricted node has the text `[id] (name)` of each of its agents there.
    """
    agent, location = LOCAL_AGENT, arrival.location
    if location.startswith(b"["):
        agent, _, rest = location[1:].partition(b"]")
        location = rest[1:]
    if own_agents is not None:
        if b"".join(arrival.location.partition(b")")[:2]) in own_agents:
            return Owners(decisions=node), True
        return Owners(node, node, node), agent == LOCAL_AGENT
    is_own_host = (
        agent == LOCAL_AGENT and arrival.queue != FROM_NETWORK and not location.startswith(OTLP_LOCATION)
    )
    return Owners(sender=node) if is_own_host else _ALL_SHARED, True


class Detector:
    """Gives all verdicts on an event, with the analyzer of each of its `Owners`. It is its own `MemoryGate`.

    A plain `Analyzer` as `sender` evaluates all rules in one step, as a node with `garrison.shared_detection=0` does.
    """

    def __init__(self, sender: Analyzer, decisions: Analyzer, facts: Analyzer) -> None:
        self.analyzer = sender
        self._sharing = sender if isinstance(sender, SharingAnalyzer) else None
        self._decisions = decisions.state
        self._counting = facts if isinstance(facts, SharingAnalyzer) else None
        self._access: MemoryAccess = "open"

    def detect(self, decoded: DecodedEvent, access: MemoryAccess) -> list[Verdict] | None:
        """Return the verdict of the rule tree, followed by the further verdicts on the event.

        Return None if the event needs the memory and the access is refused. The memory is unchanged then.
        """
        sharing, self._access = self._sharing, access
        try:
            verdict = (
                self.analyzer.apply_rules(decoded)
                if sharing is None
                else sharing.evaluate(decoded, self, None)
            )
        except Suspended:
            return None
        verdicts = [verdict, *verdict.further]
        if sharing is not None and sharing.facts and self._counting is not None and access != "counted":
            if access == "refused":
                return None
            for fact in sharing.facts:
                fact.event.mark = 0  # the marks of local rules do not hold for shared ones
                if (added := self._counting.count_fact(fact)) is not None:
                    verdicts.append(added)
        return verdicts

    def is_shared(self, rule_id: int) -> bool:
        """Return True if the rule's verdict stands beside the event's own one."""
        return self._counting is not None and rule_id in self._counting.shared_nodes

    def count_correlated_events(self, rule: Rule, event: Event) -> int:
        """Return the number of earlier events that a composite rule counts for the event that was evaluated last."""
        windows = self.analyzer.state.earlier
        if self._counting is not None and self.is_shared(rule.info.id):
            windows = self._counting.get_shared_windows()
        assert rule.search is not None
        return windows.count_correlated_events(rule.search, rule.info.level, event)

    # -- the gate of the analyzer: see `MemoryGate`

    def open_memory(self, event: Event) -> bool:
        """Return False if the memory has counted the event before. Raises `Suspended` if the access is refused."""
        if self._access == "refused":
            raise Suspended
        return self._access == "open"

    def is_first_seen(self, event: Event, line: bytes) -> bool:
        """Return True if no earlier event had this `if_fts` line."""
        return self._decisions.first_seen.add(line, event.sender_id(), event.at)

    def starts_ignore_period(self, event: Event, key: Key, period_s: int) -> bool:
        """Return True if no `ignore` period of this key runs. One begins now then."""
        periods = self._decisions.ignore_periods
        if periods.find_start(key, period_s, event.read_at) is not None:
            return False
        periods.start(key, period_s, event.sender_id(), event.read_at, age_s=event.age_s)
        return True
