"""Counts the matches of saved searches, and raises their alerts as events. Source: docs/notifications.md.

    bucket `search_alerts`    key: the id of a search    value: `Progress`

A node claims a check by compare-and-set, so only one makes it. The master goes first, and another node with an API
takes the checks that it leaves. The progress is stored after the alerts are on disk.

A period that lacks the records of a node is counted again when that node runs. No group has two alerts whose periods
overlap, so that count repeats none.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from garrison.api.agents.items import MANAGER_ID
from garrison.api.ports import Api
from garrison.api.rpc import ListSearchAlerts
from garrison.api.searches.counts import (
    LOCATION,
    RAISE,
    Counted,
    count_matches,
    find_owner_rights,
    parse_saved_query,
)
from garrison.api.searches.store import FOLDER, SavedSearch, UserSearches, read_all_searches
from garrison.coordination.dispatcher import handler
from garrison.coordination.link import Bucket, BucketEntry, BucketWrite, ClusterLink
from garrison.core.errors import Conflict, CoordinationError, GarrisonError, PeerError, Refused
from garrison.core.log import join_first, printable
from garrison.core.rpc import Document, decode, encode
from garrison.core.tasks import Stop, run_periodically
from garrison.core.times import DAY_S, format_iso_time
from garrison.registry.group_settings import NO_SETTINGS
from garrison.web.answers.notifications import SearchAlert, SearchAlertState

log = logging.getLogger(__name__)

BUCKET = "search_alerts"

MAX_USER_ALERTS, MAX_ALERTS = 10, 50
"""Searches with an alert, of one user and of the cluster. A further one is refused."""
TICK_S = 5.0
MIN_STEP_S, STEPS = 60, 12
"""A search is checked so many times in its period, but at most once in this time."""
SETTLE_S = 10
"""The newest records are left to the next check, because they may not be on disk yet."""
CHECK_TIMEOUT_S, CLAIM_S = 45, 90
"""The time for one check, and the time after which another node repeats it."""
MAX_CATCH_UP_S = DAY_S
MAX_GROUP_ALERTS = 20
"""Alerts of one check for one customer, those with the most matches. They name the number of the other groups."""
MAX_RAISED = 5_000
"""Alerts that a search remembers. An older one may come a second time."""
RECOUNT_DELAY_S, MAX_RECOUNTS = 15, 40
"""The periods that a running node still lacks are counted again so often. Then their gap is taken as lasting."""
PROBLEM_REPEAT_S = DAY_S
"""A search reports a problem at once, and then once in this time. A new problem waits for an hour after the last."""
GAP_SHOWN_S = 7 * DAY_S
"""A lasting gap stays in the state of its search for this time after its last report."""


class EventSink(Protocol):
    """The way into this node's analysis."""

    async def submit_with_ids(self, location: str, texts: Sequence[tuple[bytes, bytes]]) -> None: ...

    async def wait_until_written(self) -> None: ...


class Missed(Struct, frozen=True):
    """The periods that end from `first` to `last` lack the records of a node."""

    first: float
    last: float
    due_at: float = 0.0
    tries: int = 0


class LastingGap(Struct, frozen=True):
    """Recounts have given up on periods from `since` to `until`. `reason` is that of the latest one."""

    since: float
    until: float
    reason: str
    reported_at: float

    def describe(self) -> str:
        """Return the text for the owner of the search."""
        since, until = format_iso_time(self.since * 1000), format_iso_time(self.until * 1000)
        return f"counts between {since} and {until} stay partial: {self.reason}"


class Progress(Struct):
    """The state of one search. `raised` has the group's key and the end of the period of each recent alert."""

    checked_until: float
    due_at: float
    problem: str = ""
    reported_at: float = 0.0
    raised: list[tuple[str, float]] = []
    missed: dict[str, Missed] = {}
    raised_at: dict[str, float] = {}
    """The form of `raised` that release 0.5.0 knows. Remove in 0.7.0."""
    gap: LastingGap | None = None

    def describe_problem(self) -> str:
        """Return why the search may miss an alert; an empty text if it misses none."""
        waiting = bool(self.missed) * f"it waits for the records of {join_first([*self.missed], 10)}"
        return "; ".join(filter(None, (self.problem or waiting, self.gap.describe() if self.gap else "")))

    def forget_old_alerts(self, period_s: int) -> None:
        """Drop the alerts whose period no further count can overlap."""
        oldest = min([self.checked_until, *(item.first for item in self.missed.values())]) - period_s
        self.raised = [(key, at) for key, at in self.raised if at > oldest][-MAX_RAISED:]
        self.raised_at = {key: at for key, at in sorted(self.raised) if "/" not in key}


def _find_step_s(alert: SearchAlert) -> int:
    return max(MIN_STEP_S, alert.period_s // STEPS)


class SearchWatch:
    """Checks one search at a time, so that the users keep the other search process of each node."""

    def __init__(self, api: Api, link: ClusterLink, events: EventSink, is_master: Callable[[], bool]) -> None:
        self._api, self._link, self._events, self._is_master = api, link, events, is_master
        self._may_have_progress = self._has_unwritten_events = False
        self._damage_reported_at = 0.0

    async def run(self, stop: Stop) -> None:
        """Check the searches that are due, until `stop` is set."""
        await run_periodically(self._api.clock, TICK_S, self.check_due_searches, stop, name="search alerts")

    @handler
    async def _list_states(self, request: ListSearchAlerts) -> list[SearchAlertState]:
        entries = await (await self._link.open_bucket(BUCKET)).list_entries()
        states = {entry.key: self._decode(entry) for entry in entries}
        return [
            SearchAlertState(key, int(item.checked_until), item.describe_problem())
            for key, item in states.items()
        ]

    def _now(self) -> float:
        return self._api.clock.now().timestamp()

    def _decode(self, entry: BucketEntry | None) -> Progress:
        with suppress(PeerError):
            if entry is not None and (progress := decode(entry.value, Progress)).due_at < self._now() + DAY_S:
                return replace(progress, raised=progress.raised or [*progress.raised_at.items()])
        return Progress(0.0, 0.0)

    async def check_due_searches(self) -> None:
        """Make the checks that are due. Without the cluster engine they wait, and catch up later."""
        api = self._api
        users, damaged = await api.thread_pool(partial(read_all_searches, api.home.root))
        if damaged and self._is_master() and self._now() - self._damage_reported_at >= PROBLEM_REPEAT_S:
            self._damage_reported_at = self._now()
            details = {
                "title": "of an unknown user",
                "problem": f"{damaged} files in {FOLDER} cannot be read",
            }
            await self._submit(MANAGER_ID, f"{self._now()} damaged", details)
        watched = {
            user.make_search_id(search): (user, search)
            for user in users
            for search in user.searches
            if search.alert
        }
        if not (watched or self._may_have_progress) or not api.accounts.store.ready.is_set():
            return
        try:
            bucket = await self._link.open_bucket(BUCKET)
            entries = {entry.key: entry for entry in await bucket.list_entries()}
            # The searches of a damaged file keep their progress, so that they catch up after its repair.
            for key in entries.keys() - watched.keys() if self._is_master() and not damaged else ():
                await bucket.delete(key)
            self._may_have_progress = bool(watched or damaged)
            for key, (user, search) in watched.items():
                with suppress(Conflict):  # another node came first
                    await self._check_if_due(bucket, key, entries.get(key), user, search)
        except CoordinationError as error:
            log.debug("The saved searches wait for the cluster engine: %s", error)

    async def _check_if_due(
        self, bucket: Bucket, key: str, entry: BucketEntry | None, user: UserSearches, search: SavedSearch
    ) -> None:
        assert search.alert is not None
        progress, now = self._decode(entry), self._now()
        due_at = now if self._is_master() else now - CLAIM_S
        is_due = not entry or progress.due_at <= due_at
        down = {node.name for node in self._api.cluster.list_offline_nodes()}
        returned = [
            node for node, item in progress.missed.items() if node not in down and item.due_at <= due_at
        ]
        if not (is_due or returned):
            return
        progress.checked_until = progress.checked_until or int(now) - SETTLE_S - _find_step_s(search.alert)
        missed = {node: replace(item, due_at=now + CLAIM_S) for node, item in progress.missed.items()}
        claim = encode(replace(progress, due_at=max(progress.due_at, now + CLAIM_S), missed=missed))
        (revision,) = await bucket.write(
            [BucketWrite(key=key, value=claim, revision=entry.revision if entry else 0)]
        )
        if is_due:
            await self._check_next_period(user, search, progress, now)
        else:
            await self._recount(
                user, search, progress, min(returned, key=lambda node: progress.missed[node].due_at)
            )
        if self._has_unwritten_events:
            await self._events.wait_until_written()
            self._has_unwritten_events = False
        progress.forget_old_alerts(search.alert.period_s)
        await bucket.write([BucketWrite(key=key, value=encode(progress), revision=revision)])

    async def _check_next_period(
        self, user: UserSearches, search: SavedSearch, progress: Progress, now: float
    ) -> None:
        assert search.alert is not None
        end, period_s, step_s = int(now) - SETTLE_S, search.alert.period_s, _find_step_s(search.alert)
        start = max(progress.checked_until, end - MAX_CATCH_UP_S)
        problems = [f"it was not checked until {format_iso_time(start * 1000)}"] * (
            start > progress.checked_until
        )
        # Whole steps let a repeat after a failover count the same period. A backlog takes larger ones.
        until = min(end, start + (max(step_s, period_s // 2) if end - start > 2 * period_s else step_s))
        try:
            counted = await self._count_and_raise(user, search, progress, until)
        except (GarrisonError, TimeoutError) as error:
            problems.append(f"it failed: {str(error) or 'no answer in time'}")
            progress.checked_until, progress.due_at = start, now + step_s
        else:
            problems += [f"it was partial: {gap}" for gap in counted.gaps[:1]]
            progress.checked_until, progress.due_at = until, until + step_s + SETTLE_S
            for node in counted.partial_nodes:
                progress.missed[node] = replace(
                    progress.missed.get(node, Missed(until, until, now)), last=until
                )
        problem = printable("; ".join(problems), 300)
        if problem and now - progress.reported_at >= (PROBLEM_REPEAT_S if progress.problem else 3600):
            await self._report_problem(user, search, f"{until} problem", problem)
            progress.reported_at = now
        progress.problem = problem
        if progress.gap and now - progress.gap.reported_at >= GAP_SHOWN_S:
            progress.gap = None

    async def _report_problem(
        self, user: UserSearches, search: SavedSearch, identity: str, problem: str
    ) -> None:
        assert search.alert is not None
        key = user.make_search_id(search)
        details = {"id": key, "title": search.alert.title, "owner": user.owner, "problem": problem}
        await self._submit(MANAGER_ID, f"{key} {identity}", details)

    async def _note_lasting_gap(
        self, user: UserSearches, search: SavedSearch, progress: Progress, until: float, reason: str
    ) -> None:
        """Note that the period which ends at `until` stays partial. Adjacent periods share one report a day."""
        assert search.alert is not None
        gap = LastingGap(until - search.alert.period_s, until, printable(reason, 300), self._now())
        known = progress.gap or gap
        if known is gap or gap.since > known.until or gap.reported_at - known.reported_at >= PROBLEM_REPEAT_S:
            await self._report_problem(user, search, f"{until} gap", gap.describe())
        else:
            gap = replace(gap, reported_at=known.reported_at)
        progress.gap = replace(gap, since=min(known.since, gap.since), until=max(known.until, until))

    async def _recount(self, user: UserSearches, search: SavedSearch, progress: Progress, node: str) -> None:
        """Count the oldest period again that lacked the records of `node`."""
        assert search.alert is not None
        missed, counted = progress.missed.pop(node), None
        with suppress(GarrisonError, TimeoutError):  # the next check reports a failure that lasts
            counted = await self._count_and_raise(user, search, progress, missed.first)
        down = {item.name for item in self._api.cluster.list_offline_nodes()}
        if counted is None or (counted.partial_nodes - down and missed.tries < MAX_RECOUNTS):
            progress.missed[node] = replace(
                missed, due_at=self._now() + RECOUNT_DELAY_S, tries=missed.tries + 1
            )
            return
        if lasting := [gap for gap in counted.gaps if gap.partition(":")[0] not in down]:
            await self._note_lasting_gap(user, search, progress, missed.first, lasting[0])
        if missed.first < missed.last:
            tries = missed.tries if counted.partial_nodes - down else 0
            first = min(missed.last, missed.first + _find_step_s(search.alert))
            progress.missed[node] = replace(missed, first=first, due_at=self._now(), tries=tries)
        elif (
            not counted.gaps
            and missed.last == progress.checked_until
            and progress.problem.startswith("it was partial")
        ):
            progress.problem = ""
        # In a rolling restart, the next node is down by now.
        for other in counted.partial_nodes & down:
            known = progress.missed.get(other, Missed(missed.first, missed.first))
            progress.missed[other] = Missed(
                min(known.first, missed.first), max(known.last, missed.first), self._now()
            )

    async def _count_and_raise(
        self, user: UserSearches, search: SavedSearch, progress: Progress, until: float
    ) -> Counted:
        """Raise the alerts of the period that ends at `until`, and note them in `progress`.

        A customer reads its alerts, so they have neither the name, the query nor the owner of the search.
        """
        api, alert, key = self._api, search.alert, user.make_search_id(search)
        assert alert is not None
        rights = find_owner_rights(api.accounts.store.current_security(), user, self._now())
        if rights is None or not all(map(rights.allows_on_any_resource, ("agent:read", RAISE))):
            raise Refused(f"its owner is gone, or lacks agent:read or {RAISE}")
        question = parse_saved_query(search.query, api.clock.now())
        async with asyncio.timeout(CHECK_TIMEOUT_S):
            counted = await count_matches(api, rights, question, alert, until)
        quiet = {name for name, at in progress.raised if abs(until - at) < alert.period_s}
        news = {group: hosts for group, hosts in counted.reached.items() if group.key not in quiet}
        due, done = Counter(group.customer for group in news), Counter[str]()
        is_limited = not rights.allows_on_all_resources("agent:read", "agent:id")
        for group, hosts in sorted(news.items(), key=lambda item: -item[1].total()):
            done[group.customer] += 1
            if done[group.customer] > MAX_GROUP_ALERTS:
                counted.gaps.append(
                    f"more than {MAX_GROUP_ALERTS} values of one customer have reached the count"
                )
                continue
            details: Document = {
                "id": key,
                "title": alert.title + f": {printable(', '.join(group.values), 100)}" * bool(group.values),
                "severity": alert.severity,
                "count": hosts.total(),
                "hosts": len(hosts),
                "since": format_iso_time((until - alert.period_s) * 1000),
                "until": format_iso_time(until * 1000),
                "is_partial": bool(counted.gaps),
            }
            if question.by:
                more_groups = max(0, due[group.customer] - MAX_GROUP_ALERTS)
                details |= {"by": question.by, "values": group.values, "more_groups": more_groups}
            if (
                is_limited
                and not api.agents.get_group_settings().get(group.customer, NO_SETTINGS).pages_provider
            ):
                details["audience"] = "customer"
            await self._submit(
                hosts.most_common(1)[0][0], " ".join([f"{key} {until}", *group.values]), details
            )
            progress.raised.append((group.key, until))
        return counted

    async def _submit(self, agent_id: str, identity: str, details: Document) -> None:
        digest = hashlib.sha256(f"{agent_id} {identity}".encode()).hexdigest()[:24]
        text, self._has_unwritten_events = encode({"saved_search": details}), True
        await self._events.submit_with_ids(
            f"[{agent_id}] () any->{LOCATION}", [(f"000-{digest}".encode(), text)]
        )
