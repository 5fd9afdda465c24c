"""The copies that a search may read, and the periods for which no node has the records. Pure."""

from __future__ import annotations

from collections.abc import Collection

from msgspec import Struct

from garrison.coordination.identity.history_info import CopyInfo
from garrison.core.times import format_iso_time
from garrison.history.search.messages import AlertFilter
from garrison.history.segments import Kind

MAX_CLOCK_OFFSET_S = 30.0
"""A node whose entry is this far from the present has another time. An entry itself is up to ten seconds old."""
JUST_STARTED = "it has just started, and may lack records of its copy: try again in some seconds"
_UNSEEN = "the asked node does not see the cluster yet, and may miss a restart: try again in some seconds"
_NO_NODE_LIST = "it does not know the other nodes until it reaches the cluster engine"
TEMPORARY_REASONS = (JUST_STARTED, _UNSEEN)


class Gap(Struct, frozen=True):
    """A period for which the alerts or events of `node` are lost, in seconds since 1970."""

    node: str
    kind: Kind
    since: int
    until: int
    holder: str = ""
    """The node that still has these records in a copy, and returns them."""

    def affects(self, period: AlertFilter) -> bool:
        """Return True if a search for this kind and period may miss records."""
        return period.kind == self.kind and period.since < self.until + 1 and period.until >= self.since

    def describe(self) -> str:
        """Return the kind and the period, such as `alerts from … to …`."""
        return (
            f"{self.kind} from {format_iso_time(self.since * 1000)} to {format_iso_time(self.until * 1000)}"
        )


class CopySource(Struct, frozen=True):
    """The best copy of one history.

    Every search reads the copy of a former history. Other copies stand in for a node that does not answer.
    """

    holder: str
    copy: CopyInfo
    is_former: bool = False

    def covers(self, period: AlertFilter) -> bool:
        """Return True if the copy has all records of this kind and period."""
        copy = self.copy
        if period.kind == "events":
            has_end, pruned_until = period.until < copy.events_until, copy.events_pruned_until
        else:
            has_end = period.until < copy.until or (copy.has_newest_alerts and not copy.may_run)
            pruned_until = copy.alerts_pruned_until
        return copy.has_past and has_end and not 0 < pruned_until >= period.since

    def get_end_time(self, kind: Kind) -> int:
        """Return the time up to which the copy has alerts or events."""
        return self.copy.until if kind == "alerts" else min(self.copy.until, self.copy.events_until)


class Coverage(Struct, frozen=True):
    """The copies and gaps of a cluster. `refilling` names the nodes that still fetch their former history.

    `unchecked` names those whose holder has not compared their files since their start.
    """

    sources: tuple[CopySource, ...] = ()
    gaps: tuple[Gap, ...] = ()
    refilling: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    offsets_s: dict[str, float] = {}
    """How far the clock of each node with another time is ahead of `at`, the time of the asked node."""
    at: float = 0.0
    runs: dict[str, str] = {}
    """The `instance` of each live node. The other members say nothing about a later one."""
    without_node_list: tuple[str, ...] = ()
    """The asked node, if it does not know which other nodes exist."""
    unseen: tuple[str, ...] = ()
    """The other live nodes, while the asked node is cut off. Its entries of them may be those of an earlier run."""

    def list_started_nodes(self, earlier: Coverage) -> list[tuple[str, str]]:
        """Return each node that has started since `earlier`, with the reason why it may lack records."""
        return [(node, JUST_STARTED) for node, run in self.runs.items() if earlier.runs.get(node) != run]

    def list_unsettled_nodes(self) -> set[str]:
        """Return the running nodes that may still regain records."""
        returning = (gap.node for gap in self.gaps if gap.holder)
        return {*self.refilling, *self.unchecked, *self.without_node_list, *self.unseen, *returning}

    def list_missing(
        self, kind: Kind, since: float, until: float, failed: Collection[str] = ()
    ) -> list[tuple[str, str]]:
        """Return each node of which no answer has all records of this period, with the reason.

        `failed` names the nodes that have not answered, so that no answer of theirs is in doubt.
        """
        period = AlertFilter(kind=kind, since=since, until=until)
        reaches_present = until >= self.at - 2 * MAX_CLOCK_OFFSET_S
        return [
            *(
                (
                    node,
                    f"its clock is {abs(offset_s):.0f} s {'ahead' if offset_s > 0 else 'behind'}, "
                    "so this period misses some of its records",
                )
                for node, offset_s in self.offsets_s.items()
                if reaches_present and (self.at + offset_s > until or (offset_s < 0 < since))
            ),
            *((node, "it has not refilled its history yet: try again later") for node in self.refilling),
            *((node, JUST_STARTED) for node in self.unchecked),
            *((node, _NO_NODE_LIST) for node in self.without_node_list),
            *((node, _UNSEEN) for node in self.unseen if node not in failed),
            *(
                (gap.node, f"no running node has its {gap.describe()}")
                for gap in self.gaps
                if gap.affects(period) and not gap.holder
            ),
            *(
                (gap.node, f"it has lost {gap.describe()}, and {gap.holder} has not returned them yet")
                for gap in self.gaps
                if gap.affects(period) and gap.holder
            ),
        ]


NO_COPIES = Coverage()
