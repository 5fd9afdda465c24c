"""The manifest: the periods for which each history should have records. It reveals the gaps after a disk is lost. Pure.

    bucket `histories`, key: the history's key
    {"key": "m2-9f3c1a2b4d5e6f70", "node": "m2", "alerts_since": 1764090000, "events_since": 1764090000, "until": 0}

The master writes it. When a node has refilled itself, its former entry shrinks to the missing periods, or is deleted.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from garrison.config.model import HistoryConfig
from garrison.coordination.identity.copy_map import CopyMap, Fate
from garrison.coordination.identity.history_info import FOREVER, CopyInfo, HistoryKey, NodeName, UnixTime
from garrison.coordination.identity.node_info import NodeInfo
from garrison.history.search.coverage import MAX_CLOCK_OFFSET_S, CopySource, Coverage, Gap

MAX_ENTRIES = 4_000
"""Maximum number of histories in the manifest. The loss of a further one is noticed only if it has a copy, and
the status says so."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ManifestEntry:
    """The expected periods of one history. A `since` of FOREVER expects no record of that kind."""

    key: HistoryKey
    node: NodeName
    alerts_since: UnixTime
    events_since: UnixTime
    until: UnixTime = 0
    """The time at which the history ended at the latest; 0 while its node runs."""


def get_history_start(node: NodeInfo) -> int:
    """Return the time from which a node's history may have records."""
    return min(max(node.history_since, 0), FOREVER) or node.history.created_at


def _subtract_copies(entry: ManifestEntry, copies: Iterable[CopyInfo]) -> ManifestEntry:
    """Return the entry without the periods that the copies have."""
    for copy in copies:
        if copy.has_past:
            entry = replace(
                entry,
                alerts_since=max(entry.alerts_since, FOREVER if copy.is_complete else copy.until),
                events_since=max(entry.events_since, copy.events_until),
            )
    return entry


def plan_manifest(
    stored: Mapping[str, ManifestEntry],
    cluster: CopyMap,
    config: HistoryConfig,
    at: int,
    age_at: int | None = None,
) -> dict[str, ManifestEntry]:
    """Return the entries that the manifest should have now.

    A copy without an entry gets one, so the manifest is rebuilt after the engine lost its data. Ages count against
    `age_at`, by default `at`.
    """
    entries, expired_at = (
        dict(stored),
        (at if age_at is None else age_at) - max(config.alerts.max_age_s, config.events.max_age_s),
    )
    for name, node in cluster.live.items():
        key, since = cluster.keys[name], get_history_start(node)
        if key and (key in entries or len(entries) < MAX_ENTRIES):
            events_since = since if node.history.keeps_events else FOREVER
            entries[key] = ManifestEntry(key=key, node=name, alerts_since=since, events_since=events_since)
    announced = [*(copies.values() for copies in cluster.copies.values()), *cluster.absorbed.values()]
    for copy in (copy for copies in announced for copy in copies):
        if copy.key not in entries and copy.until > expired_at:
            entries[copy.key] = ManifestEntry(
                key=copy.key,
                node=copy.node,
                alerts_since=copy.since,
                events_since=copy.since,
                until=min(copy.until + 1, FOREVER) if copy.is_complete else 0,
            )
    planned = {}
    for key, entry in entries.items():
        fate = cluster.get_fate(key, entry.node)
        if fate is Fate.DOWN:
            entry = replace(entry, until=int(cluster.nodes[entry.node].left_at))
        elif fate not in (Fate.LIVE, Fate.UNKNOWN):
            entry = replace(_subtract_copies(entry, cluster.absorbed.get(key, ())), until=entry.until or at)
        if entry.until:
            entry = replace(
                entry, until=max([entry.until, *(copy.seen_at for copy in cluster.list_known_copies(key))])
            )
        if min(entry.alerts_since, entry.events_since) < FOREVER and not 0 < entry.until < expired_at:
            planned[key] = entry
    return planned


def list_unlisted_nodes(planned: Mapping[str, ManifestEntry], cluster: CopyMap) -> list[str]:
    """Return the live nodes whose history is not in the manifest, because it has MAX_ENTRIES."""
    return sorted(name for name in cluster.live if cluster.keys[name] and cluster.keys[name] not in planned)


def find_gaps(
    entries: Mapping[str, ManifestEntry], cluster: CopyMap, config: HistoryConfig, at: int
) -> list[Gap]:
    """Return the periods whose records no live node has, unless the retention has passed them."""
    gaps = [
        Gap(name, "events", since, until)
        for name, node in sorted(cluster.nodes.items())
        for since, until in node.history.event_gaps
        if until > at - config.events.max_age_s
    ]
    for key, entry in sorted(entries.items()):
        if cluster.get_fate(key, entry.node) in (Fate.REFILLING, Fate.FORMER, Fate.ABSORBED):
            missing = _subtract_copies(entry, cluster.copies.get(key, {}).values())
            if missing.alerts_since <= entry.until > at - config.alerts.max_age_s:
                gaps.append(Gap(entry.node, "alerts", missing.alerts_since, entry.until))
            if missing.events_since <= entry.until > at - config.events.max_age_s:
                gaps.append(Gap(entry.node, "events", missing.events_since, entry.until))
    return gaps


def plan_coverage(cluster: CopyMap, gaps: Iterable[Gap], *, is_cut_off: bool, at: float = 0.0) -> Coverage:
    """Return the copies that a search may read, and the records that it cannot find.

    A node that is cut off trusts no copy to be complete, because it cannot know which nodes still run.
    `at` is its own time.
    """
    sources, refilling = [], set()
    for key in sorted(cluster.copies):
        if (best := cluster.find_best_copy(key)) is None:
            continue
        holder, copy = best
        fate = cluster.get_fate(key, copy.node)
        if fate is Fate.REFILLING:
            refilling.add(copy.node)
        elif fate in (Fate.LIVE, Fate.DOWN, Fate.FORMER):
            copy = replace(copy, is_complete=copy.is_complete and not is_cut_off)
            sources.append(CopySource(holder, copy, is_former=fate is Fate.FORMER))
    unchecked = {
        name
        for name, node in cluster.live.items()
        if (
            runs := {copy.compared_run for copy in cluster.copies.get(cluster.keys[name], {}).values()} - {""}
        )
        and node.instance not in runs
        and node.history.wants_copy
    }
    offsets = {
        name: node.refreshed_at - at
        for name, node in cluster.live.items()
        if at and not is_cut_off and node.refreshed_at and abs(node.refreshed_at - at) > MAX_CLOCK_OFFSET_S
    }
    losses = [
        Gap(copy.node, "alerts", copy.lost_since, copy.lost_until, holder)
        for copies in cluster.copies.values()
        for holder, copy in copies.items()
        if copy.lost_until
    ]
    instances = {name: node.instance for name, node in cluster.live.items()}
    return Coverage(
        tuple(sources),
        (*gaps, *losses),
        tuple(sorted(refilling)),
        tuple(sorted(unchecked)),
        offsets,
        at,
        instances,
    )
