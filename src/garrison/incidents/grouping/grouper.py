"""Groups signals into incidents, and joins groups when an attacker moves on. Pure.

A group begins with one host and one source address, and ends after a quiet hour. The result depends only on the state
and on the order of the calls, so a second node gets the same incidents from a snapshot and the later calls.

Only a strong alert, which is severe and rare, makes its host and its account leads to other groups. Weak
alerts follow leads but give none. Otherwise the ordinary logins of a site would chain all groups together.

Three kinds of groups only collect: a host's failed attempts from outside, a wave, and the overflow. They are found in
`pools`, give no leads and follow none. A severe alert always ends in a queued group. No group has two customers.

Repeats, routine and waves compare the topic: the rule with the alert's subject. An incident's `score` is renewed before
each step that could lower it, because the next score keeps its severity.
Source: docs/incidents.md.
"""

from __future__ import annotations

import re
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Set

from msgspec import Struct, field
from msgspec.structs import replace

from garrison.incidents.grouping.activities import (
    ActivityIndex,
    drop_least_activities,
    extend_activity,
    make_activity,
    take_activities,
)
from garrison.incidents.grouping.baseline import ALL_SENDERS, HOUR_S, ROUTINE_HOURS, Baseline
from garrison.incidents.grouping.score import (
    MIN_STRONG_LEVEL,
    find_entry,
    is_strong,
    is_worth_queue,
    score_incident,
)
from garrison.incidents.grouping.signals import Signal, scope_key
from garrison.incidents.model import (
    HIGH_URGENCY,
    MAX_ACTIVITIES,
    MIN_SEVERE_LEVEL,
    Activity,
    ActivityKey,
    Host,
    Incident,
    Kind,
    Link,
    Weight,
)

QUIET_S = HOUR_S
"""A group ends after this time without alerts."""
MAX_GROUP_AGE_S = 24 * HOUR_S
"""A group ends at this age even if its alerts go on, so that one incident does not collect a host's whole future."""
LIFETIMES_S: dict[Kind, tuple[int, int]] = {
    "": (QUIET_S, MAX_GROUP_AGE_S),
    "overflow": (QUIET_S, MAX_GROUP_AGE_S),
    "attempts": (MAX_GROUP_AGE_S, MAX_GROUP_AGE_S),
    "wave": (MAX_GROUP_AGE_S + HOUR_S, 7 * MAX_GROUP_AGE_S),
}
"""The quiet time and the age that end each kind of group. A wave outlasts the pause of a daily job."""
WAVE_GROUPS = 3
"""A rule that begins this many incidents within QUIET_S is a wave. It takes WIDE_HOSTS if they have further errors."""
MAX_QUIET_LEVEL, MIN_ERROR_LEVEL = 3, 5
MIN_SPRAY_LEVEL, SPRAY_TECHNIQUE = 10, "T1110.003"
WIDE_HOSTS = 10
"""A group on more hosts is a scan, a proxy or a service account. It grows only by its addresses."""
MAX_HOST_GROUPS = 500
"""Open groups of one host. Beyond it, the oldest one outside the queue ends."""
MAX_HOST_INCIDENTS, MAX_OPEN_INCIDENTS = 10, 100
"""Open incidents of one class, for one host and for one customer. Further groups join the overflow.

Severe, strong and other incidents and waves are separate classes, and so are the hosts behind agent 000.
"""
MAX_UNLISTED_ATTEMPTS = 20
"""Activities of a host's failed attempts while they are not in the queue, because each exposed host has them."""
MAX_SENDERS = 5_000
"""Hosts behind agent 000, whose names come from logs. Further ones count as one host without a name."""
MAX_GROUPS = 50_000
"""Open groups of the site. Near it, half of them end: those outside the queue, of the agents that have the most."""
MAX_GUESSES = 10_000
"""Addresses whose latest strong attempt is remembered. Beyond it, the older half is forgotten."""
MAX_LINKS = 20
"""Reasons for joins that an incident keeps."""
MAX_GROUP_ACCOUNTS = 32
"""Accounts of one group that can lead to a join."""
MAX_STRONG_HOSTS = 100
"""Hosts of one group that can lead to a join."""
SWEEP_INTERVAL_S = 300
RECOUNT_S = 10
"""A full class of incidents is counted again after this time, and not for each alert of a flood."""
MIN_INDEXED_ACTIVITIES = 16
"""A shorter list of activities is searched without an index."""

_FORMER = "former "
"""The prefix of a key for the group that another one has displaced in an index."""

_INSIDE = re.compile(
    r"(10|192\.168|172\.(1[6-9]|2\d|3[01])|169\.254|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.|f([cd]\w|e[89ab])\w:"
)
"""The start of a private, shared or link-local address."""
_NO_WEIGHT = Weight()

_BUILT_IN_ACCOUNTS = frozenset(
    {"-", "root", "admin", "administrator", "nobody", "system", "local service", "network service"}
    | {"anonymous logon", "www-data", "apache", "nginx", "ubuntu", "ec2-user"}
)
"""These accounts exist on many hosts without being one person."""


class Group(Struct, kw_only=True):
    """An open group of alerts, in the queue or not."""

    serial: int
    incident: Incident = field(default_factory=Incident)
    began_at: float
    last_at: float
    touched_at: float
    """The grouper's time at the last alert. It differs from `last_at` while a node delivers a backlog."""
    accounts: list[str] = []
    strong_hosts: list[Host] = []
    """The hosts with a strong alert."""
    successor: int = 0
    """The serial of the group that took over this one, or 0."""
    kept_count: int = 0
    """The number of activities after the list was last shortened."""
    is_edited: bool = False
    """True if an analyst has chosen activities for it, which no wave and no routine may take away."""
    apart: list[int] = []
    """The serials of the groups that an analyst has split from this one. They never join it again."""
    awaits_repeats: bool = False
    """True if one subject began the incident. Its repeats on the host return to it for MAX_GROUP_AGE_S."""


class Guess(Struct, array_like=True):
    """An address's latest failed attempt of a strong level, and the serial of the group that counts it, or 0."""

    signal: Signal
    serial: int


class GrouperState(Struct):
    """All that the grouper knows. Encode it as MessagePack for a snapshot."""

    baseline: Baseline = field(default_factory=Baseline)
    groups: dict[int, Group] = {}
    by_source: dict[Host, dict[str, int]] = {}
    """The serial of the group for each host and source address. Local activity has the address ""."""
    by_link: dict[str, int] = {}
    """The serial of the latest group for each unusual address, and for each account of a strong alert."""
    by_own_address: dict[str, Host] = {}
    fleet_routine: set[str] = set()
    senders: int = 0
    pools: dict[str, int] = {}
    """The serial of the collection for a host's attempts, a rule's wave, a wave's first hosts, and the overflow.

    It also has the groups that await repeats.
    """
    begun: dict[str, list[int]] = {}
    """The serials of the incidents that each rule began, and of those in each class with a limit."""
    full_at: dict[str, float] = {}
    """The time at which each class was last found full."""
    guesses: dict[str, Guess] = {}
    """They last for QUIET_S, so that neither routine nor a collection hides the attempts of an address that gets in."""
    last_serial: int = 0
    last_id: int = 0
    now: float = 0.0
    """The latest time that two alerts in a row have reached, because one alert may have a wrong time."""
    previous_at: float = 0.0
    swept_at: float = 0.0


class Grouper:
    """Takes signals, and reports the incidents that changed."""

    def __init__(self, state: GrouperState | None = None) -> None:
        self.state = state or GrouperState()
        self._changed: dict[int, Incident] = {}
        self._indexes: dict[int, ActivityIndex] = {}
        """By the serial of a group. They are no part of the state."""

    def take_changes(self) -> Iterator[Incident]:
        """Score and yield the incidents that changed since the last call. The grouper goes on changing these objects."""
        changed, self._changed = self._changed, {}
        for incident in changed.values():
            incident.score, incident.reasons = score_incident(incident)
            yield incident

    def add(self, signal: Signal) -> Group | None:
        """Count a signal, and return its group; None for routine that belongs to no incident."""
        return deque(self.add_in_steps([signal]), maxlen=1)[0]

    def add_in_steps(self, signals: Iterable[Signal]) -> Iterator[Group | None]:
        """Yield the result of `add` for each signal, and None in each pass over all groups. A caller may pause."""
        state, baseline = self.state, self.state.baseline
        for signal in signals:
            if self._advance(signal.last_at):
                yield from self._sweep()
            self._admit_host(signal)
            if not signal.outcome and _is_guessing(signal):
                signal.outcome = "failed"
            if _is_inside_spray(signal):
                signal.urgency = max(signal.urgency, HIGH_URGENCY)
            if signal.subject and not baseline.admit_subject(signal):
                if signal.level > MAX_QUIET_LEVEL or signal.urgency:
                    group: Group | None = self._collect_surplus(signal)
                    self._note_guess(signal, group)
                    yield group
                    continue
                # It would make no incident within the limit either, but it may be a step of one.
                signal = replace(signal, subject="")
            is_sender = signal.host.agent_id == "000"
            baseline.observe(signal, state.senders if is_sender else len(baseline.sightings) - state.senders)
            key = signal.scope_key(signal.topic)
            if signal.outcome == "entered" and (guess := self._take_guess(signal)):
                group = self._place_entry(signal, guess)
            elif _is_outside_attempt(signal) and not self._has_lead(signal):
                group = self._collect_attempt(signal)
            elif not baseline.is_widespread(signal):
                state.fleet_routine.discard(key)
                group = self._place(signal)
            elif baseline.is_confirmed(signal):
                group = self._place(signal)
            else:
                if key not in state.fleet_routine:
                    yield from self._begin_fleet_routine(signal)
                group = self._place_widespread(signal)
            self._note_guess(signal, group)
            yield group

    def _note_guess(self, signal: Signal, group: Group | None) -> None:
        if not (signal.outcome == "failed" and signal.address and signal.level >= MIN_STRONG_LEVEL):
            return
        state, key = self.state, _name_source(signal)
        state.guesses.pop(key, None)
        if len(state.guesses) >= MAX_GUESSES:
            state.guesses = dict(list(state.guesses.items())[MAX_GUESSES // 2 :])
        state.guesses[key] = Guess(signal, group.serial if group else 0)

    def _take_guess(self, entry: Signal) -> Guess | None:
        """Return and forget the attempt before this entry. A usual login, as through a proxy, has none."""
        state, key = self.state, _name_source(entry)
        guess = state.guesses.get(key)
        if guess is None or not guess.signal.first_at <= entry.last_at <= guess.signal.last_at + QUIET_S:
            return None
        is_new_account = entry.account and not state.baseline.is_usual_account(entry.host, entry.account)
        return (
            state.guesses.pop(key) if is_new_account or not state.baseline.is_routine_on_host(entry) else None
        )

    def _place_entry(self, entry: Signal, guess: Guess) -> Group | None:
        """Bring an entry and the attempts before it into one group, wherever these were counted."""
        attempt, holder = guess.signal, self._resolve(guess.serial)
        sources = self.state.by_source.get(entry.host, {})
        group = self._look_up(sources, entry.address, entry) or self._begin_group(entry)
        key = attempt.key
        if not guess.serial:
            self._count(group, attempt)
        elif holder and holder.incident.kind:
            if self._find_activity(holder, key) is None and holder.incident.unlisted_count >= attempt.count:
                holder.incident.unlisted_count -= attempt.count
                self._count(holder, attempt)
            self._take_source(holder, group, attempt)
        elif holder and (activity := self._find_activity(holder, key)):
            activity.is_routine = False
            self._publish(holder)
        return self._place(entry, is_news=True)

    def _place_widespread(self, signal: Signal) -> Group | None:
        if signal.address:
            is_young = self.state.baseline.get_counts(signal).host_hours <= WIDE_HOSTS
            if is_young or self._has_lead(signal) or self._has_attempts(signal):
                return self._place(signal)
        if self._must_be_listed(signal) or self._find_running_wave(signal):
            is_routine = not signal.is_always_listed and self.state.baseline.is_routine_on_host(signal)
            return None if is_routine else self._collect_repeat(signal)
        return None

    def _place(self, signal: Signal, *, is_news: bool = False) -> Group | None:
        state = self.state
        is_routine = not is_news and state.baseline.is_routine_on_host(signal)
        if signal.subject and (signal.is_always_listed or not is_routine) and self._resume_incident(signal):
            is_routine = False
        if is_routine and signal.is_always_listed:
            return self._collect_repeat(signal)
        group = self._look_up(state.by_source.get(signal.host, {}), signal.address, signal)
        if is_routine and not (group and group.incident.is_queued):
            return None
        if group is None and _is_housekeeping(signal):
            if not any(other.incident.is_queued for other in self._list_host_groups(signal.host, signal)):
                return None
        group = self._choose_part(group, signal) if group else self._begin_group(signal)
        key = signal.key
        known = self._find_activity(group, key)
        if known is None and is_routine and len(group.incident.activities) >= MAX_ACTIVITIES:
            return None
        has_news = known is None or (known.is_routine and not is_routine) or signal.level > known.level
        activity = self._count(group, signal, is_routine)
        if not activity.is_routine and (_note_account(group, signal) or has_news):
            group = self._join_related(group, signal, activity)
        elif not group.incident.is_queued and signal.outcome == "entered":
            self._take_attempts(group, signal)
        if group.incident.is_queued and not group.incident.id:
            group = self._admit(group, signal, activity)
            if signal.subject and not group.incident.kind:
                group.awaits_repeats, state.pools[_name_repeat(signal)] = True, group.serial
        elif not group.incident.id and (wave := self._find_running_wave(signal)):
            group = self._move(group, wave, key)
        return self._publish(group)

    def _resume_incident(self, signal: Signal) -> bool:
        """Make the incident that this activity began today the open group of its source. Return False without one."""
        earlier = self._resolve(self.state.pools.get(_name_repeat(signal), 0))
        if earlier is None or earlier.incident.kind or not earlier.incident.is_queued:
            return False
        if not (
            0 <= signal.last_at - earlier.began_at <= MAX_GROUP_AGE_S
            and self._find_activity(earlier, signal.key)
        ):
            return False
        sources = self.state.by_source.setdefault(signal.host, {})
        present = self._look_up(sources, signal.address, signal)
        if present and present.incident.id:
            return present is earlier
        self._touch(earlier, signal.last_at)
        if present:
            self._absorb(earlier, present, None)
        self._enter(sources, signal.address, earlier, signal)
        return True

    def _count(self, group: Group, signal: Signal, is_routine: bool = False) -> Activity:
        """Count a signal in a group, and return its activity."""
        if activity := self._find_activity(group, signal.key):
            extend_activity(activity, make_activity(signal, _NO_WEIGHT, is_routine))
        else:
            activity = make_activity(signal, self.state.baseline.weigh(signal), is_routine)
            group.incident.activities.append(activity)
        if not activity.is_routine:
            self._touch(group, signal.last_at)
        return activity

    def _touch(self, group: Group, at: float) -> None:
        group.last_at = max(group.last_at, at)
        group.touched_at = max(group.last_at, self.state.now)

    # -- the work of analysts. Pass the stored form of each incident, because its group may have ended.

    def merge(self, target: Incident, source: Incident, analyst: str) -> None:
        """Move the activities of `source` into `target`."""
        first, second = self._find_groups(target, source)
        # The age of an old incident must not end an attack that goes on.
        first.began_at = second.began_at = max(first.began_at, second.began_at)
        if first.incident.kind != second.incident.kind:
            first.incident.kind = ""
        self._publish(self._absorb(first, second, Link("analyst", analyst)))

    def add_alerts(self, target: Incident, signals: Iterable[Signal]) -> int:
        """Count alerts in an incident that does not cover them yet, and return its id. The id 0 begins a new one."""
        (group,) = self._find_groups(target)
        covered = {item.key: (item.first_at, item.last_at) for item in group.incident.activities}
        for signal in signals:
            first_at, last_at = covered.get(signal.key, (1, 0))
            if not first_at <= signal.first_at <= last_at:
                self._count(group, signal)
            if group.incident.kind == "attempts" and signal.outcome != "failed":
                group.incident.kind = ""
        group.incident.is_queued = group.is_edited = True
        return self._publish(group).incident.id

    def split(self, source: Incident, activity_ids: Set[str]) -> int:
        """Move these activities into a new incident, and return its id. Their further alerts follow them."""
        (group,) = self._find_groups(source)
        keys = {activity.key for activity in group.incident.activities if activity.id in activity_ids}
        part = self._make_group(Incident(is_queued=True, customer=source.customer), group.began_at)
        self._put(part, take_activities(group.incident, lambda activity: activity.key in keys))
        part.apart = [*group.apart, group.serial][-MAX_LINKS:]
        group.apart = [*group.apart, part.serial][-MAX_LINKS:]
        group.incident.links, group.is_edited, part.is_edited = (), True, True
        group.incident.score = 0.0
        kept = {(item.host, item.address) for item in group.incident.activities}
        for host, address in sorted({(host, address) for host, _, address in keys} - kept):
            self.state.by_source.setdefault(host, {})[address] = part.serial
        hosts, addresses = {host for host, _ in kept}, {address for _, address in kept}
        for address in sorted({address for _, _, address in keys if address} - addresses):
            self.state.by_link[scope_key(source.customer, f"address {address}")] = part.serial
        part.strong_hosts = [host for host in group.strong_hosts if host in part.incident.hosts]
        group.strong_hosts = [host for host in group.strong_hosts if host in hosts]
        self._publish(group)
        return self._publish(part).incident.id

    def _find_groups(self, *incidents: Incident) -> list[Group]:
        open_groups = {group.incident.id: group for group in self.state.groups.values() if group.incident.id}
        return [open_groups.get(item.id) or self._make_group(item, item.last_at) for item in incidents]

    def _choose_part(self, group: Group, signal: Signal) -> Group:
        """Return the part of a split group that has the signal's activity, or else the group."""
        for part in filter(None, (self._find_open(serial, signal) for serial in group.apart)):
            if self._find_activity(part, signal.key):
                return part
        return group

    def rewind(self, at: float) -> None:
        """Bring the grouper's time back to `at` after a clock was far ahead, because no group would end."""
        state = self.state
        if max(state.now, state.previous_at) > at + QUIET_S:
            state.now = state.swept_at = state.previous_at = at
            for group in state.groups.values():
                group.touched_at = min(group.touched_at, at)

    # -- groups

    def _admit_host(self, signal: Signal) -> None:
        state = self.state
        if signal.host.agent_id == "000" and signal.host not in state.baseline.sightings:
            if state.senders >= MAX_SENDERS:
                signal.host = ALL_SENDERS
            else:
                state.senders += 1
        if signal.own_address:
            key = signal.scope_key(signal.own_address)
            state.by_own_address.pop(key, None)
            state.by_own_address[key] = signal.host

    def _find_activity(self, group: Group, key: ActivityKey) -> Activity | None:
        activities = group.incident.activities
        if len(activities) < MIN_INDEXED_ACTIVITIES:
            return group.incident.find_activity(*key)
        index = self._indexes.get(group.serial)
        if index is None or index.activities is not activities:
            index = self._indexes[group.serial] = ActivityIndex(activities)
        return index.find(key)

    def _put(self, group: Group, activities: Iterable[Activity]) -> None:
        for activity in activities:
            if same := self._find_activity(group, activity.key):
                extend_activity(same, activity)
            else:
                group.incident.activities.append(activity)
            self._touch(group, activity.last_at)

    def _resolve(self, serial: int) -> Group | None:
        group = self.state.groups.get(serial)
        while group is not None and group.successor:
            group = self.state.groups.get(group.successor)
        return group

    def _find_open(self, serial: int, signal: Signal, kind: Kind = "") -> Group | None:
        group = self._resolve(serial)
        if group is None or group.incident.kind != kind or group.incident.customer != signal.customer:
            return None
        quiet_s, max_age_s = LIFETIMES_S[kind]
        is_open = (
            signal.first_at - group.last_at <= quiet_s
            and -quiet_s <= signal.last_at - group.began_at <= max_age_s
        )
        return group if is_open else None

    def _look_up(self, index: dict[str, int], key: str, signal: Signal, kind: Kind = "") -> Group | None:
        """Return the group under `key` that is open at the signal's time."""
        if (serial := index.get(key)) and (group := self._find_open(serial, signal, kind)):
            return group
        return self._find_open(serial, signal, kind) if (serial := index.get(_FORMER + key)) else None

    def _enter(self, index: dict[str, int], key: str, group: Group, signal: Signal) -> None:
        """Put a group under `key`, and keep the latest group of another time beside it.

        Otherwise a backlog or a wrong clock would cut the present incident in two, with each of its alerts.
        """
        if key not in index:
            index[key] = group.serial
            return
        serials = [serial for serial in (index.pop(key), index.pop(_FORMER + key, 0)) if serial]
        others = (
            self._resolve(serial)
            for serial in serials
            if not self._find_open(serial, signal, group.incident.kind)
        )
        if former := max(filter(None, others), key=lambda other: other.last_at, default=None):
            index[_FORMER + key] = former.serial
        index[key] = group.serial

    def _list_host_groups(self, host: Host, signal: Signal) -> list[Group]:
        return self._list_open(self.state.by_source.get(host, {}).values(), signal)

    def _list_open(self, serials: Iterable[int], signal: Signal, kind: Kind = "") -> list[Group]:
        groups = (self._find_open(serial, signal, kind) for serial in serials)
        return list({group.serial: group for group in groups if group}.values())

    def _make_group(self, incident: Incident, at: float) -> Group:
        state = self.state
        state.last_serial += 1
        group = Group(
            serial=state.last_serial, incident=incident, began_at=at, last_at=at, touched_at=state.now
        )
        state.groups[group.serial] = group
        return group

    def _begin_group(self, signal: Signal) -> Group:
        sources = self.state.by_source.setdefault(signal.host, {})
        while signal.address not in sources and len(sources) >= MAX_HOST_GROUPS:
            self._forget_oldest_source(sources)
        group = self._make_group(Incident(customer=signal.customer), signal.first_at)
        self._enter(sources, signal.address, group, signal)
        return group

    def _forget_oldest_source(self, sources: dict[str, int]) -> None:
        """Forget the oldest address, but not the first one of an incident."""
        groups, queued = self.state.groups, set[int]()
        for address, serial in sources.items():
            group = groups.get(serial)
            if address and (serial in queued or not (group and group.incident.is_queued)):
                break
            queued.add(serial)
        del sources[address]
        if group and not (group.successor or group.incident.id or group.incident.links):
            del groups[group.serial]
            self.state.by_link.pop(scope_key(group.incident.customer, f"address {address}"), None)

    def _publish(self, group: Group) -> Group:
        """Bound a group's list, report its change, and return it. Ids are given here, so that a join wastes none."""
        incident = group.incident
        if incident.is_queued and not incident.id:
            incident.id = self.state.last_id = self.state.last_id + 1
        limit = MAX_UNLISTED_ATTEMPTS if incident.kind == "attempts" and not incident.id else MAX_ACTIVITIES
        if len(incident.activities) > max(limit, group.kept_count * 11 // 10):
            drop_least_activities(incident, limit * 9 // 10)
            group.kept_count = len(incident.activities)
        if incident.id:
            self._changed[incident.id] = incident
        return group

    # -- collections

    def _find_pool(self, kind: Kind, name: str, signal: Signal) -> Group | None:
        return self._look_up(self.state.pools, signal.scope_key(f"{kind} {name}"), signal, kind)

    def _enter_pool(self, pool: Group, name: str, signal: Signal) -> Group:
        self._enter(self.state.pools, signal.scope_key(f"{pool.incident.kind} {name}"), pool, signal)
        return pool

    def _open_pool(self, kind: Kind, name: str, signal: Signal) -> Group:
        if pool := self._find_pool(kind, name, signal):
            return pool
        incident = Incident(kind=kind, customer=signal.customer, is_queued=kind != "attempts")
        return self._enter_pool(self._make_group(incident, signal.first_at), name, signal)

    def _collect_attempt(self, signal: Signal) -> Group:
        pool = self._open_pool("attempts", _name_host(signal.host), signal)
        activity = self._count(pool, signal)
        if not pool.incident.is_queued and is_worth_queue([activity]):
            # Each agent has one such incident at most, but a sender can invent hosts.
            pool.incident.is_queued = signal.host.agent_id != "000" or self._has_room(
                pool.serial, "attempts", signal
            )
        return self._publish(pool)

    def _collect_surplus(self, signal: Signal) -> Group:
        """Count a subject beyond its host's limit, as a new one without verdicts. The baseline does not learn it."""
        if _is_outside_attempt(signal) and not self._has_lead(signal):
            return self._collect_attempt(signal)
        pool = self._open_pool("overflow", "subjects", signal)
        activity = self._count(pool, signal)
        activity.is_surplus, activity.weight = True, Weight(importance_factor=signal.importance_factor)
        return self._publish(pool)

    def _has_attempts(self, signal: Signal) -> bool:
        """Return True if the signal tells that an address got in, whose failed attempts the host has collected."""
        pool = (
            self._find_pool("attempts", _name_host(signal.host), signal)
            if signal.outcome == "entered"
            else None
        )
        return pool is not None and any(item.address == signal.address for item in pool.incident.activities)

    def _take_attempts(self, group: Group, signal: Signal) -> None:
        """Move the failed attempts of the signal's address on its host into its group."""
        if pool := self._find_pool("attempts", _name_host(signal.host), signal):
            self._take_source(pool, group, signal)
        group.incident.is_queued = group.incident.is_queued or is_worth_queue(group.incident.activities)

    def _take_source(self, pool: Group, group: Group, signal: Signal) -> None:
        """Move the activities of the signal's host and address from a collection into a group."""
        source = signal.host, signal.address
        taken = take_activities(pool.incident, lambda item: (item.host, item.address) == source)
        if taken and not pool.incident.activities:
            # An analyst may know the collection, so its id and its work go on.
            if not group.incident.id:
                group.incident.id, group.incident.is_queued = pool.incident.id, pool.incident.is_queued
                pool.incident.id = 0
            pool.began_at = group.began_at
            self._absorb(group, pool, None)
        elif taken:
            self._publish(pool)
        self._put(group, taken)

    def _must_be_listed(self, signal: Signal) -> bool:
        """Return True if a widespread rule is no routine: it is severe, or an incident by itself and still young."""
        is_young = self.state.baseline.get_counts(signal).hours <= ROUTINE_HOURS
        return signal.is_always_listed or (is_young and signal.level > MIN_STRONG_LEVEL)

    def _find_running_wave(self, signal: Signal) -> Group | None:
        wave = (
            self._find_pool("wave", _name_rule(signal), signal) if signal.level >= MIN_STRONG_LEVEL else None
        )
        return (
            wave if wave and wave.incident.is_queued and signal.first_at - wave.last_at <= QUIET_S else None
        )

    def _open_wave(self, signal: Signal, hosts: Iterable[Host] = (), first: Group | None = None) -> Group:
        """Return the rule's wave, or the overflow. Rules that begin on the same hosts share one wave.

        A new wave takes the place of `first`, which has nothing but this rule, so that analysts keep its id.
        """
        if wave := self._find_pool("wave", _name_rule(signal), signal):
            wave.incident.is_queued = True
            return wave
        start = " ".join(sorted(map(_name_host, hosts))[:WAVE_GROUPS])
        wave = self._find_pool("wave", f"on {start}", signal) if start else None
        if wave is None or not wave.incident.is_queued or signal.first_at - wave.began_at > QUIET_S:
            if not self._has_room(first.serial if first else self.state.last_serial + 1, "wave", signal):
                return self._open_pool("overflow", "", signal)
            wave = first or self._make_group(Incident(customer=signal.customer), signal.first_at)
            _keep_severity(wave.incident, wave.incident)
            wave.incident.kind, wave.incident.is_queued = "wave", True
            if start:
                self._enter_pool(wave, f"on {start}", signal)
        return self._enter_pool(wave, _name_rule(signal), signal)

    def _collect_repeat(self, signal: Signal) -> Group:
        wave = self._open_wave(signal)
        self._count(wave, signal)
        return self._publish(wave)

    def _move(self, group: Group, pool: Group, key: ActivityKey) -> Group:
        """Move one activity from a group without an id into a collection, and return the collection."""
        self._put(pool, take_activities(group.incident, lambda activity: activity.key == key))
        group.incident.is_queued, group.strong_hosts = False, []
        if not group.incident.activities:
            group.successor = pool.serial
        return pool

    def _admit(self, group: Group, signal: Signal, activity: Activity) -> Group:
        """Return the place of a group that has just become worth the queue: itself, a wave, or the overflow."""
        incident = group.incident
        if _has_one_topic(group, signal.topic):
            key = signal.scope_key(f"rule {_name_rule(signal)}")
            begun = self._list_open(self.state.begun.get(key, ()), signal)
            if self._find_running_wave(signal) or not is_strong(activity):
                return self._move(group, self._open_wave(signal), activity.key)
            plain = [
                other for other in (*begun, group) if _has_one_topic(other, signal.topic, MIN_ERROR_LEVEL)
            ]
            if len(plain) >= WAVE_GROUPS or len(begun) >= WIDE_HOSTS:
                alike = [
                    other for other in begun if _has_one_topic(other, signal.topic) and not other.is_edited
                ]
                hosts = {signal.host, *(host for other in begun for host in other.strong_hosts)}
                wave = self._open_wave(signal, hosts, next(iter(alike), None))
                for other in alike:
                    if other is not wave and wave.incident.kind == "wave":
                        self._absorb(wave, other, None)
                return self._move(group, wave, activity.key)
            self.state.begun[key] = [*(other.serial for other in begun), group.serial]
        leading = max(incident.activities, key=lambda item: item.rank)
        if leading.is_urgent or find_entry(incident.activities):
            name = "severe"
        else:
            name = "strong" if is_strong(leading) and leading.outcome != "failed" else "other"
        if self._has_room(group.serial, name, signal):
            return group
        return self._absorb(self._open_pool("overflow", "", signal), group, None)

    def _has_room(self, serial: int, name: str, signal: Signal) -> bool:
        """Return True, and count the group `serial`, if the host and the customer have room in the class `name`."""
        kind: Kind = "wave" if name == "wave" else "attempts" if name == "attempts" else ""
        limits = {f"{name} {'senders' if signal.host.agent_id == '000' else 'agents'}": MAX_OPEN_INCIDENTS}
        if not kind:
            limits[f"{name} {_name_host(signal.host)}"] = MAX_HOST_INCIDENTS
        begun = {}
        for counted, limit in limits.items():
            serials = self.state.begun.get(key := signal.scope_key(counted), [])
            if len(serials) >= limit:
                if 0 <= signal.last_at - self.state.full_at.get(key, 0) < RECOUNT_S:
                    return False
                serials = [other.serial for other in self._list_open(serials, signal, kind)]
                if len(serials) >= limit:
                    self.state.full_at[key] = signal.last_at
                    return False
            begun[key] = [*serials, serial]
        self.state.begun |= begun
        return True

    # -- joins

    def _join_related(self, group: Group, signal: Signal, activity: Activity) -> Group:
        host, address, has_entered = signal.host, signal.address, False
        if address and signal.outcome == "entered":
            self._take_attempts(group, signal)
            has_entered = (
                find_entry([item for item in group.incident.activities if item.address == address])
                is not None
            )
        incident = group.incident
        # Failed attempts without an address would put the blame on the next colleague who logs in.
        is_anonymous = activity.outcome == "failed" and not address
        is_lead = (
            has_entered or activity.level >= MIN_SEVERE_LEVEL or (is_strong(activity) and not is_anonymous)
        )
        if is_lead and host not in group.strong_hosts and len(group.strong_hosts) < MAX_STRONG_HOSTS:
            group.strong_hosts.append(host)
        incident.is_queued = incident.is_queued or is_worth_queue(incident.activities)
        if address and not self.state.baseline.is_usual_address(host, address):
            is_telling = is_lead or signal.outcome != "failed"
            group = self._join_by_link(group, Link("address", address), signal, is_lead=is_telling)
            if origin := self._find_origin(signal):
                group = self._join(origin, group, Link("movement", address))
        if self._is_telling_account(signal):
            group = self._join_by_link(group, Link("account", signal.account), signal, is_lead=is_lead)
        if address and not signal.outcome and group.incident.is_queued:
            self._take_attempts(group, signal)
        return self._join_on_host(group, signal)

    def _has_lead(self, signal: Signal) -> bool:
        """Return True if an incident leads to this remote alert, by its address or its account."""
        state, address = self.state, signal.address
        if (sources := state.by_source.get(signal.host)) and self._is_queued(sources.get(address), signal):
            return True
        if self._is_queued(state.by_link.get(signal.scope_key(f"address {address}")), signal):
            return True
        by_account = state.by_link.get(signal.scope_key(f"account {signal.account}"))
        if by_account and self._is_telling_account(signal) and self._is_queued(by_account, signal):
            return True
        return self._find_origin(signal) is not None

    def _is_queued(self, serial: int | None, signal: Signal) -> bool:
        group = self._find_open(serial, signal) if serial else None
        return group is not None and group.incident.is_queued

    def _find_origin(self, signal: Signal) -> Group | None:
        """Return the incident of the host that has the signal's source address."""
        host = self.state.by_own_address.get(signal.scope_key(signal.address))
        return _find_strongest(self._list_host_groups(host, signal), host) if host else None

    def _is_telling_account(self, signal: Signal) -> bool:
        if not signal.account or signal.is_failed_login:
            return False
        name = signal.account.rpartition("\\")[2].lower()
        is_shared = name in _BUILT_IN_ACCOUNTS or name.endswith("$")
        return not is_shared and not self.state.baseline.is_usual_account(signal.host, signal.account)

    def _join_by_link(self, group: Group, link: Link, signal: Signal, *, is_lead: bool) -> Group:
        """Join the group to which this address or account leads. With `is_lead`, it then leads to the result."""
        key = signal.scope_key(f"{link.kind} {link.value}")
        if other := self._look_up(self.state.by_link, key, signal):
            group = self._join(other, group, link)
        if is_lead:
            self._enter(self.state.by_link, key, group, signal)
        return group

    def _join_on_host(self, group: Group, signal: Signal) -> Group:
        """Join the host's local activity with one remote source: the one with its account, or else the strongest.

        One source is enough, because the scanners of a web server have nothing to do with each other. Severe
        successes on one host do.
        """
        host, link = signal.host, Link("host", signal.host.name)
        if not signal.address:
            if not _has_remote_source(group, host):
                others = [other for other in self._list_host_groups(host, signal) if other is not group]
                shared = next((other for other in others if _shares_account(group, other, host)), None)
                own = _find_strongest(others, host)
                if partner := shared or own or (host in group.strong_hosts and _find_strongest(others, None)):
                    return self._join(partner, group, link)
        elif (local := self._look_up(self.state.by_source[host], "", signal)) and local is not group:
            is_first_source = host in group.strong_hosts and not _has_remote_source(local, host)
            are_severe = _has_severe_success(group, host) and _has_severe_success(local, host)
            if is_first_source or are_severe or _shares_account(group, local, host):
                return self._join(local, group, link)
        return group

    def _join(self, first: Group, second: Group, link: Link) -> Group:
        """Return the union of two groups. The older incident keeps its id, because analysts may know it.

        `second` stays apart if a group is too wide for this kind of link, or if an analyst has split the two.
        """
        if first is second or (link.kind != "address" and (_is_wide(first) or _is_wide(second))):
            return second
        if any(self._resolve(serial) is second for serial in first.apart):
            return second
        target, source = sorted(
            (first, second), key=lambda group: (not group.incident.id, group.incident.id, group.serial)
        )
        return self._absorb(target, source, link)

    def _absorb(self, target: Group, source: Group, link: Link | None) -> Group:
        incident, merged = target.incident, source.incident
        _keep_severity(incident, merged)
        self._put(target, merged.activities)
        incident.unlisted_count += merged.unlisted_count
        incident.has_unlisted_hosts |= merged.has_unlisted_hosts
        if link:
            incident.links = tuple(dict.fromkeys((*incident.links, *merged.links, link)))[:MAX_LINKS]
        target.awaits_repeats |= source.awaits_repeats
        target.is_edited |= source.is_edited
        target.apart = (target.apart + source.apart)[-MAX_LINKS:]
        target.accounts = list(dict.fromkeys(target.accounts + source.accounts))[:MAX_GROUP_ACCOUNTS]
        target.strong_hosts = list(dict.fromkeys(target.strong_hosts + source.strong_hosts))[
            :MAX_STRONG_HOSTS
        ]
        if not incident.kind:
            target.began_at = min(target.began_at, source.began_at)
        incident.is_queued = incident.is_queued or merged.is_queued or is_worth_queue(incident.activities)
        if merged.id:
            self._publish(target)  # the source needs its id
        source.successor, source.accounts = target.serial, []
        source.incident = Incident(id=merged.id, merged_into=incident.id, customer=merged.customer)
        self._publish(source)
        return target

    # -- routine and time

    def _begin_fleet_routine(self, signal: Signal) -> Iterator[None]:
        """Take the local activities of a rule that fires everywhere out of the groups, and into a wave if due."""
        topic, is_wave = signal.topic, self._must_be_listed(signal)
        self.state.fleet_routine.add(signal.scope_key(topic))

        def is_local(activity: Activity) -> bool:
            return activity.topic == topic and not activity.address

        groups = []
        for group in self.state.groups.values():
            incident = group.incident
            is_open = incident.customer == signal.customer and not (is_wave and incident.kind)
            if is_open and not group.is_edited and any(map(is_local, incident.activities)):
                groups.append(group)
            yield
        wave = None
        if is_wave and groups:
            hosts = {item.host for group in groups for item in group.incident.activities if is_local(item)}
            first = next(
                (group for group in groups if group.incident.id and _has_one_topic(group, topic)), None
            )
            wave = self._open_wave(signal, {signal.host, *hosts}, first)
        for group in groups:
            incident = group.incident
            if group is wave:
                continue
            if wave and incident.id and _has_one_topic(group, topic):
                self._absorb(wave, group, None)
                continue
            _keep_severity(incident, incident)
            taken = take_activities(incident, is_local)
            # The only activity of a host stays, because an analyst may have seen the host, and rights depend on it.
            hosts = {activity.host for activity in incident.activities}
            for activity in taken:
                if incident.id and activity.host not in hosts:
                    incident.activities.append(
                        replace(activity, is_routine=True, count=0 if wave else activity.count)
                    )
                if wave:
                    self._put(wave, [activity])
            incident.is_queued = incident.is_queued and is_worth_queue(incident.activities)
            if not incident.is_queued:
                if wave:
                    wave.incident.score = max(wave.incident.score, incident.score)
                incident.score = 0.0
            self._publish(group)
            yield
        if wave and wave.incident.activities:
            self._publish(wave)

    def _advance(self, at: float) -> bool:
        """Move the grouper's time, and return True if a sweep is due."""
        state = self.state
        if at > state.now and state.previous_at > state.now:
            state.now = min(at, state.previous_at)
        state.previous_at = at
        if state.now - state.swept_at < SWEEP_INTERVAL_S and len(state.groups) < MAX_GROUPS:
            return False
        state.baseline.age(state.now, state.now - state.swept_at)
        state.swept_at = state.now
        return True

    def drop_agents(self, agent_ids: Set[str]) -> None:
        """Forget the open groups in which one of these agents has a part."""
        groups = [
            group
            for group in self.state.groups.values()
            if any(host.agent_id in agent_ids for host in group.incident.hosts)
        ]
        for group in groups:
            group.touched_at = self.state.now - 2 * MAX_GROUP_AGE_S
        self.state.guesses = {
            key: guess
            for key, guess in self.state.guesses.items()
            if guess.signal.host.agent_id not in agent_ids
        }
        if groups:
            list(self._sweep())

    def _sweep(self) -> Iterator[None]:
        """Forget the groups that have ended, and all that leads to them."""
        state, groups = self.state, dict[int, Group]()
        self._indexes.clear()
        for serial, group in state.groups.items():
            kept_s = max(LIFETIMES_S[group.incident.kind][0], MAX_GROUP_AGE_S * group.awaits_repeats)
            if not group.successor and state.now - group.touched_at <= kept_s:
                groups[serial] = group
            yield
        if len(groups) > MAX_GROUPS * 3 // 4:
            for group in _rank_groups(groups.values())[MAX_GROUPS // 2 :]:
                del groups[group.serial]
        serials: dict[int, int] = {}
        # A flood can bring any number of addresses into one incident, so only its listed ones go on leading to it.
        listed: dict[int, set[str]] = {}
        for serial, group in state.groups.items():
            if (survivor := self._resolve(serial)) and survivor.serial in groups:
                serials[serial] = survivor.serial
            if serial in groups and group.incident.kind:
                listed[serial] = set()
            elif serial in groups and group.incident.unlisted_count:
                listed[serial] = _list_link_keys(group)
            yield

        def keep_open(index: dict[str, int], prefix: str = "") -> dict[str, int]:
            return {
                key: serials[serial]
                for key, serial in index.items()
                if serial in serials
                and (
                    serials[serial] not in listed
                    or (prefix + key).rpartition("/")[2] in listed[serials[serial]]
                )
            }

        state.groups, state.by_link = groups, keep_open(state.by_link)
        by_source, state.by_source = state.by_source, {}
        for host, sources in by_source.items():
            if kept := keep_open(sources, "address "):
                state.by_source[host] = kept
            yield
        state.pools = {key: serials[serial] for key, serial in state.pools.items() if serial in serials}
        state.guesses = {
            key: Guess(guess.signal, serials.get(guess.serial, guess.serial))
            for key, guess in state.guesses.items()
            if abs(state.now - guess.signal.last_at) <= QUIET_S
        }
        state.full_at, state.begun = (
            {},
            {
                key: kept_serials
                for key, begun in state.begun.items()
                if (kept_serials := [serials[serial] for serial in begun if serial in serials])
            },
        )
        state.fleet_routine = {
            key
            for key in state.fleet_routine
            if key in state.baseline.rules or key in state.baseline.subjects
        }
        latest = {host: address for address, host in state.by_own_address.items() if host in state.by_source}
        state.by_own_address = {address: host for host, address in latest.items()}
        state.senders = sum(host.agent_id == "000" for host in state.baseline.sightings)


def _list_link_keys(group: Group) -> set[str]:
    """Return the keys that lead to a group, after their last slash."""
    addresses = {f"address {activity.address}" for activity in group.incident.activities}
    return addresses | {f"account {account}".rpartition("/")[2] for account in group.accounts}


def _rank_groups(groups: Iterable[Group]) -> list[Group]:
    """Return the incidents first, then the strongest group of each agent, then the second of each, and so on."""
    counts: Counter[str] = Counter()
    ranks = []
    for group in sorted(groups, key=lambda group: (_get_top_points(group), group.last_at), reverse=True):
        agent_id = next((activity.host.agent_id for activity in group.incident.activities), "")
        counts[agent_id] += 1
        ranks.append((not group.incident.is_queued, counts[agent_id], group.serial, group))
    return [rank[-1] for rank in sorted(ranks)]


def _name_host(host: Host) -> str:
    return f"000:{host.name}" if host.agent_id == "000" else host.agent_id


def _name_source(signal: Signal) -> str:
    """Return the key of the signal's address. One from inside has a key for each host, because it may be a jump host."""
    host = _name_host(signal.host) if _INSIDE.match(signal.address) else ""
    return signal.scope_key(f"{host} {signal.address}")


def _name_rule(signal: Signal) -> str:
    """Return the name of the signal's wave. Senders have their own, because one of them can invent hosts."""
    return f"{signal.topic} of senders" if signal.host.agent_id == "000" else signal.topic


def _name_repeat(signal: Signal) -> str:
    return signal.scope_key(f"repeat {signal.topic} {signal.address} {_name_host(signal.host)}")


def _keep_severity(target: Incident, source: Incident) -> None:
    """Let the next score of `target` keep the present severity of `source`, if that is an incident."""
    if source.id:
        target.score = max(target.score, score_incident(source)[0])


def _is_inside_spray(signal: Signal) -> bool:
    """Return True for a spray from a private address, which shows that an attacker has a host already."""
    is_spray = signal.level >= MIN_SPRAY_LEVEL and SPRAY_TECHNIQUE in signal.techniques
    return is_spray and _INSIDE.match(signal.address) is not None


def _is_guessing(signal: Signal) -> bool:
    """Return True for a rule that reports brute force by its technique alone, as the stock rule 5703 does."""
    is_brute_force = bool(signal.techniques) and all(name.startswith("T1110") for name in signal.techniques)
    return is_brute_force and bool(signal.address) and signal.level < MIN_SEVERE_LEVEL


def _is_housekeeping(signal: Signal) -> bool:
    """Return True for an alert such as the start of an agent, which may belong to a story but begins none."""
    return signal.level <= MAX_QUIET_LEVEL and not (
        signal.address or signal.account or signal.techniques or signal.urgency
    )


def _is_outside_attempt(signal: Signal) -> bool:
    is_attempt = signal.outcome == "failed" and not signal.is_always_listed
    return is_attempt and bool(signal.address) and not _INSIDE.match(signal.address)


def _has_one_topic(group: Group, topic: str, level: int = MIN_STRONG_LEVEL) -> bool:
    """Return True if this topic, and no other one, reaches `level` in the group. Routine does not count."""
    activities = group.incident.activities
    return {item.topic for item in activities if item.level >= level and not item.is_routine} == {topic}


def _get_top_points(group: Group) -> float:
    return max((item.points for item in group.incident.activities if not item.is_routine), default=0.0)


def _find_strongest(groups: Iterable[Group], host: Host | None) -> Group | None:
    """Return the incident with the strongest rule among those with a strong alert on this host, or on any host."""
    strong = [
        group
        for group in groups
        if group.incident.is_queued and (host in group.strong_hosts if host else group.strong_hosts)
    ]
    return max(strong, key=_get_top_points) if strong[1:] else next(iter(strong), None)


def _is_wide(group: Group) -> bool:
    hosts = set()
    for activity in group.incident.activities:
        hosts.add(activity.host)
        if len(hosts) > WIDE_HOSTS:
            return True
    return False


def _shares_account(first: Group, second: Group, host: Host) -> bool:
    is_strong = host in first.strong_hosts or host in second.strong_hosts
    return is_strong and not set(first.accounts).isdisjoint(second.accounts)


def _has_severe_success(group: Group, host: Host) -> bool:
    return any(item.is_severe_success and item.host == host for item in group.incident.activities)


def _has_remote_source(group: Group, host: Host) -> bool:
    return any(activity.address and activity.host == host for activity in group.incident.activities)


def _note_account(group: Group, signal: Signal) -> bool:
    """Remember the signal's account, and return True if it is new. A guessed name of a failed login links nothing."""
    if not signal.account or signal.is_failed_login or signal.account in group.accounts:
        return False
    if len(group.accounts) >= MAX_GROUP_ACCOUNTS:
        return False
    group.accounts.append(signal.account)
    return True
