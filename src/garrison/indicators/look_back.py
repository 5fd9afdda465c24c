"""Searches the stored events and the hosts' files for the values that feeds have gained. Only the master does this.

    additions of a head ─▶ all nodes match them ─▶ plan ─▶ job on all nodes, and files ─▶ alerts ─▶ outcome

The plan and the outcome are saved in the cluster. A new master runs an open plan again. If its predecessor died between
the alerts and the outcome, the repeated alerts have the same keys.

A look back that could not read a node stays unfinished. It runs again when that node returns, and leaves out the hits
that have their alert. Source: docs/indicators.md.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from garrison.analysis.event import AgentProfile, Verdict
from garrison.analysis.feed_reader import read_segment
from garrison.analysis.native import CandidateFinder, IndicatorFeed, Intel
from garrison.analysis.roster import build_roster
from garrison.core.errors import GarrisonError, StoreError
from garrison.core.log import printable
from garrison.core.tasks import Stop, sleep_or_stop, wait_for_first
from garrison.core.times import DAY_S
from garrison.history.rehearsal.orders import FeedTask, NewValues, ValueFile
from garrison.history.rehearsal.past_hits import HitCounts, PastHit
from garrison.history.rehearsal.period import ReplayPeriod
from garrison.hosts.schema import store_path
from garrison.indicators import rpc
from garrison.indicators.dependencies import IndicatorDependencies
from garrison.indicators.model import Addition, FeedHead, LookBackPlan, LookBackState, UnfinishedLookBack
from garrison.indicators.past_alerts import build_past_alert, build_summary, find_file_hits, identify_hit
from garrison.registry.memberships import find_tenure
from garrison.web.answers.indicators import MAX_NOTES, LookBack

PERIOD_S = 30 * DAY_S
CHECK_INTERVAL_S, RETRY_DELAY_S = 1.0, 10.0
SETTLE_S = 2.0
"""Time for the last events before a value's arrival to reach the history."""
MAX_ARRIVAL_WAIT_S = 120.0
"""Time after which a look back begins although a running node does not match the values yet."""
TIMEOUT_S = 13 * 3_600.0
"""Each node ends its part before this time."""
MAX_RESUME_DELAY_S = 6 * 3_600.0
"""The pause before a running node is read again doubles from RETRY_DELAY_S up to this time."""
MAX_REPORTED = 20_000
"""The alerts that a feed remembers while a node is unread. Older ones come again when the node returns."""

log = logging.getLogger(__name__)


class LookBacks:
    """Runs one look back at a time, each for all values that a feed has gained since its last one."""

    def __init__(self, deps: IndicatorDependencies) -> None:
        self._deps = deps
        self._store = deps.store
        self._finished: dict[str, tuple[int, int, set[str]]] = {}
        """The `created` and `revision` of each head that has nothing to search while these nodes are down."""
        self._waits_since: dict[str, float] = {}
        self._backoffs: dict[tuple[str, str], tuple[float, float]] = {}
        """The earliest time of the next try, and the pause after it, by feed and unread node."""

    async def run(self, stop: Stop) -> None:
        """Look back for each addition while this node is the master, until `stop` is set."""
        pause_s = CHECK_INTERVAL_S
        while await sleep_or_stop(self._deps.clock, pause_s, stop):
            if self._deps.is_master():
                check = await wait_for_first(self.check_feeds(), self._wait_for_end_of_term(stop))
                pause_s = CHECK_INTERVAL_S if check.result() else RETRY_DELAY_S

    async def _wait_for_end_of_term(self, stop: Stop) -> None:
        while self._deps.is_master() and await sleep_or_stop(self._deps.clock, CHECK_INTERVAL_S, stop):
            pass

    async def check_feeds(self) -> bool:
        """Run the look backs that are due. Return False if one must be tried again."""
        is_clean = True
        for name in self._store.list_names():
            try:
                head, absent = self._store.read_head(name), set(self._deps.list_absent_nodes())
                if head and self._finished.get(name) != (head.created, head.revision, absent):
                    await self._check_feed(name, head, absent)
            except GarrisonError as error:  # the feed's status shows the values that wait
                log.info("The look back for the indicator feed %s waits: %s", printable(name), error)
                is_clean = False
        return is_clean

    async def _check_feed(self, name: str, head: FeedHead, absent: set[str]) -> None:
        self._finished.pop(name, None)
        state = await self._store.read_look_back(name, head)
        if state.plan is None:
            if not state.list_waiting(head) and head.dropped_revision <= state.revision:
                if state.unfinished and (returned := set(state.unfinished.nodes) - absent):
                    await self._resume_if_due(name, head, state, returned)
                else:
                    self._finished[name] = head.created, head.revision, absent
                    self._backoffs = {key: times for key, times in self._backoffs.items() if key[0] != name}
                return
            if (plan := await self._make_plan(name, head)) is None:
                return
            await self._store.save_look_back(name, state := replace(state, plan=plan))
        assert state.plan is not None
        await self._look_back(name, head, state, state.plan)

    async def _resume_if_due(
        self, name: str, head: FeedHead, state: LookBackState, returned: set[str]
    ) -> None:
        """Search again for the unread nodes that run or were dismissed, unless each has a backoff."""
        now = self._deps.clock.monotonic()
        backoffs = {(name, node): self._backoffs.get((name, node), (now, RETRY_DELAY_S)) for node in returned}
        is_due = any(due_at <= now for due_at, _ in backoffs.values())
        if is_due and (plan := await self._make_plan(name, head)):
            await self._look_back(name, head, state, plan)
            for key, (_, pause_s) in backoffs.items():
                self._backoffs[key] = (
                    self._deps.clock.monotonic() + pause_s,
                    min(2 * pause_s, MAX_RESUME_DELAY_S),
                )

    async def _make_plan(self, name: str, head: FeedHead) -> LookBackPlan | None:
        """Return the plan for the head's additions; None while a running node does not match them yet."""
        deps = self._deps
        reports, failures = await deps.dispatcher.call_nodes_concurrently(
            deps.list_live_nodes(), rpc.ListArrivals(name)
        )
        is_behind = bool(failures) or any(max(times, default=0) < head.revision for times in reports.values())
        now = deps.clock.monotonic()
        if is_behind and now - self._waits_since.setdefault(name, now) < MAX_ARRIVAL_WAIT_S:
            return None
        self._waits_since.pop(name, None)
        arrivals = {
            addition.revision: {
                node: min(later)
                for node, times in reports.items()
                if (later := [at for revision, at in times.items() if revision >= addition.revision])
            }
            for addition in head.additions
        }
        await deps.clock.sleep(SETTLE_S)
        return LookBackPlan(revision=head.revision, at=deps.clock.now().timestamp(), arrivals=arrivals)

    async def _look_back(self, name: str, head: FeedHead, state: LookBackState, plan: LookBackPlan) -> None:
        """Search for the waiting additions, or without an open plan for the unfinished ones, and save the outcome."""
        deps, is_resumed = self._deps, state.plan is None
        await self._store.require_current_files(name)
        if self._store.read_head(name) != head:
            return
        former = state.unfinished or UnfinishedLookBack(after=state.revision, plan=plan)
        arrivals = {key: times | former.plan.arrivals.get(key, {}) for key, times in plan.arrivals.items()}
        plan = replace(plan, arrivals=arrivals)
        after, began_at = (former.after, former.plan.at) if is_resumed else (state.revision, plan.at)
        additions = [item for item in head.additions if after < item.revision <= plan.revision]
        values = tuple(
            NewValues(
                files=tuple(
                    ValueFile(digest=part.digest, size_bytes=part.size_bytes) for part in item.segments
                ),
                arrivals=plan.arrivals.get(item.revision, {}),
            )
            for item in additions
        )
        period = ReplayPeriod(since=began_at - PERIOD_S, until=plan.at)
        result = await deps.run_job(FeedTask(feed=name, values=values), period, TIMEOUT_S)
        file_hits, notes = await asyncio.to_thread(
            self._search_files, name, head.customer, () if is_resumed else additions, plan
        )
        if head.dropped_revision > after:
            cause = "too often while a node was unread" if is_resumed else "faster than the look backs ran"
            notes.append(f"the feed changed {cause}, so some new values were not searched")
        hits = [*(hit for report in result.reports.values() for hit in report.hits), *file_hits]
        at, identity = deps.clock.now().timestamp(), (name, head.created, plan.revision)
        alerts, rest = await asyncio.to_thread(self._build_alerts, identity, hits, at)
        outcome = LookBack(
            at=at,
            values=sum(item.count for item in additions),
            events=result.events,
            hits=len(alerts) + len(rest),
            alerts=len(alerts),
            notes=[*notes, *result.gaps][:MAX_NOTES],
        )
        # A node that does not match the values yet will have further events that only a look back can find.
        unread = result.unread_nodes.union(
            node for node in deps.list_live_nodes() for item in values if node not in item.arrivals
        )
        unread = unread.intersection(former.nodes) if is_resumed else unread.union(former.nodes)
        known = set(former.reported if is_resumed else ())
        verdicts = [alert for key, alert in alerts.items() if key not in known]
        if (rest or outcome.notes) and not (is_resumed and unread):
            verdicts.append(build_summary(name, outcome, rest, (*identity, *["resumed"] * is_resumed)))
        present = self._store.read_head(name)
        if present and present.created == head.created:
            deps.dispatcher.require_master()
            await deps.write_alerts(verdicts)
        unfinished = UnfinishedLookBack(
            after=former.after,
            plan=replace(plan, at=former.plan.at),
            nodes=tuple(sorted(unread)),
            reported=tuple(dict.fromkeys([*former.reported, *alerts]))[-MAX_REPORTED:],
        )
        done = LookBackState(
            created=head.created,
            revision=plan.revision,
            last=outcome,
            unfinished=unfinished if unread else None,
        )
        await self._store.save_look_back(name, done)

    def _search_files(
        self, name: str, customer: str, additions: Sequence[Addition], plan: LookBackPlan
    ) -> tuple[list[PastHit], list[str]]:
        deps, hits, notes = self._deps, list[PastHit](), list[str]()
        try:
            for addition in additions:
                texts = [read_segment(self._store.folder(name), part) for part in addition.segments]
                if (finder := CandidateFinder(texts)).has_hashes:
                    until = max(plan.arrivals.get(addition.revision, {}).values(), default=plan.at)
                    (intel := Intel()).set_feeds([IndicatorFeed(name, texts, customer=customer)])
                    found, is_whole = find_file_hits(
                        store_path(self._store.root),
                        finder,
                        deps.make_analyzer(intel, None),
                        deps.locate_host,
                        deps.list_tenures,
                        until,
                    )
                    hits += found
                    notes += [] if is_whole else ["too many files are listed, so only some were judged"]
        except StoreError as error:
            notes.append(f"the files of the hosts were not searched: {printable(str(error), 200)}")
        return hits, notes

    def _build_alerts(
        self, identity: object, reported: Sequence[PastHit], at: float
    ) -> tuple[dict[str, Verdict], list[PastHit]]:
        """Return the alerts by the identity of their hits, and the hits without one."""
        deps, alerts, rest = self._deps, {}, []
        counts = HitCounts(deps.list_tenures, max_hits=len(reported))
        for hit in reported:
            counts.add(hit)
        hits = counts.list_hits()
        unsampled = Counter((counts.find_customer(hit), hit.key.value) for hit in hits if not hit.sample)
        for hit in hits:
            if hit.sample:
                tenure = find_tenure(deps.list_tenures(hit.key.sender), hit.sample.at)
                profiles = {hit.key.sender: AgentProfile(tenure.customer.encode())}
                analyzer = deps.make_analyzer(
                    deps.intel, build_roster(profiles) if tenure.has_ended else None
                )
                more_hits = unsampled[tenure.customer, hit.key.value]
                if alert := build_past_alert(analyzer, hit, tenure, more_hits, identity, at):
                    alerts[identify_hit(hit, tenure.customer)] = alert
                    continue
            rest.append(hit)
        return alerts, rest
