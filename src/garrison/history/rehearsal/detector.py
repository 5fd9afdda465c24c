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

from garrison.analysis import native
from garrison.analysis.event import FROM_NETWORK, LOCAL_AGENT, OTLP_LOCATION, Arrival, Event
from garrison.analysis.program import Rule, find_shared_rules
from garrison.analysis.run import Analyzer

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
    """Its `core` gives all verdicts on an event, with the analyzer of each of its `Owners`.

    A `sender` that does not share evaluates all rules in one step, as a node with `garrison.shared_detection=0` does.
    """

    def __init__(self, sender: Analyzer, decisions: Analyzer, facts: Analyzer) -> None:
        self.analyzer = sender
        self.core = native.Detector(sender.core, decisions.state.memory, facts.core)
        self._counting = facts
        self._shared_ids = find_shared_rules(facts.program).keys() if facts.shares else ()

    def is_shared(self, rule_id: int) -> bool:
        """Return True if the rule's verdict stands beside the event's own one."""
        return rule_id in self._shared_ids

    def count_correlated_events(self, rule: Rule, event: Event) -> int:
        """Return the number of earlier events that a composite rule counts for the event that was evaluated last."""
        analyzer = self._counting if self.is_shared(rule.info.id) else self.analyzer
        return analyzer.core.count_earlier_events(rule.number, event)
