"""Groups signals into incidents, and joins groups when an attacker moves on. Pure.

A group begins with one host and one source address, and ends after a quiet hour. The result depends only on the state
and on the order of the calls, so a second node gets the same incidents from a snapshot and the later calls.

Only a strong alert, which is severe and rare, makes its host and its account leads to other groups. Weak
alerts follow leads but give none. Otherwise the ordinary logins of a site would chain all groups together.
Source: docs/incidents.md.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable, Iterator, Set

from msgspec import Struct, field

from garrison.incidents.grouping.baseline import ALL_SENDERS, HOUR_S, Baseline
from garrison.incidents.grouping.score import MIN_QUEUED_SCORE, score_activities, weigh_rule
from garrison.incidents.grouping.signals import Signal
from garrison.incidents.model import (
    MAX_ACCOUNTS,
    MAX_ACTIVITIES,
    MAX_COMPUTERS,
    Activity,
    Host,
    Incident,
    Link,
)

QUIET_S = HOUR_S
"""A group ends after this time without alerts."""
MAX_GROUP_AGE_S = 24 * HOUR_S
"""A group ends at this age even if its alerts go on, so that one incident does not collect a host's whole future."""
MIN_STRONG_LEVEL = 7
"""Lower levels are for the errors of users and programs. A strong alert must also be an incident by itself."""
WIDE_HOSTS = 10
"""A group on more hosts is a scan, a proxy or a service account. It grows only by its addresses."""
MAX_HOST_GROUPS = 500
"""Open groups of one host. Beyond it, the oldest one outside the queue ends."""
MAX_HOST_INCIDENTS = 10
"""Open incidents of one host. Further groups join its newest incident, so that a flood cannot fill the queue."""
MAX_SENDERS = 5_000
"""Hosts behind agent 000, whose names come from logs. Further ones count as one host without a name."""
MAX_SENDER_INCIDENTS = 100
"""Open incidents of all hosts behind agent 000. Further groups join the newest one."""
MAX_GROUPS = 50_000
"""Open groups of the site. Near it, half of them end: those outside the queue, of the agents that have the most."""
MAX_LINKS = 20
"""Reasons for joins that an incident keeps."""
MAX_GROUP_ACCOUNTS = 32
"""Accounts of one group that can lead to a join."""
MAX_STRONG_HOSTS = 100
"""Hosts of one group that can lead to a join."""
SWEEP_INTERVAL_S = 300
MIN_INDEXED_ACTIVITIES = 16
"""A shorter list of activities is searched without an index."""

_FORMER = "former "
"""The prefix of a key for the group that another one has displaced in an index."""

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
    sender_incidents: list[int] = []
    """The serials of the incidents that hosts behind agent 000 began."""
    last_serial: int = 0
    last_id: int = 0
    now: float = 0.0
    """The latest time that two alerts in a row have reached, because one alert may have a wrong time."""
    previous_at: float = 0.0
    swept_at: float = 0.0


class _ActivityIndex:
    """Finds the activities of one list by host, rule and address. The list may grow, but must not change otherwise."""

    def __init__(self, activities: list[Activity]) -> None:
        self.activities = activities
        self._by_key: dict[tuple[Host, str, str], Activity] = {}
        self._indexed_count = 0

    def find(self, host: Host, rule_id: str, address: str) -> Activity | None:
        for activity in self.activities[self._indexed_count :]:
            self._by_key.setdefault((activity.host, activity.rule_id, activity.address), activity)
        self._indexed_count = len(self.activities)
        return self._by_key.get((host, rule_id, address))


class Grouper:
    """Takes signals, and reports the incidents that changed."""

    def __init__(self, state: GrouperState | None = None) -> None:
        self.state = state or GrouperState()
        self._changed: dict[int, Incident] = {}
        self._indexes: dict[int, _ActivityIndex] = {}
        """By the serial of a group. They are no part of the state."""

    def take_changes(self) -> list[Incident]:
        """Return the incidents that changed since the last call. The grouper goes on changing these objects."""
        changed, self._changed = self._changed, {}
        return list(changed.values())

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
            is_sender = signal.host.agent_id == "000"
            baseline.observe(signal, state.senders if is_sender else len(baseline.sightings) - state.senders)
            if not baseline.is_routine_in_fleet(signal.rule_id):
                state.fleet_routine.discard(signal.rule_id)
                yield self._place(signal)
                continue
            if signal.rule_id not in state.fleet_routine:
                yield from self._begin_fleet_routine(signal.rule_id)
            yield self._place(signal) if signal.address and self._is_wanted(signal) else None

    def _place(self, signal: Signal) -> Group | None:
        state = self.state
        group = self._look_up(state.by_source.get(signal.host, {}), signal.address, signal)
        is_routine = state.baseline.is_routine_on_host(signal)
        if is_routine and not (group and group.incident.is_queued):
            return None
        group = group or self._begin_group(signal)
        activity = self._find_activity(group, signal.host, signal.rule_id, signal.address)
        has_news = activity is None or (activity.is_routine and not is_routine)
        if activity is None:
            if is_routine and len(group.incident.activities) >= MAX_ACTIVITIES:
                return None
            activity = _make_activity(signal, is_routine)
            group.incident.activities.append(activity)
        activity.is_routine &= is_routine
        _extend_activity(
            activity, signal.first_at, signal.last_at, signal.count, (signal.account,), (signal.computer,)
        )
        if not activity.is_routine:
            group.last_at = max(group.last_at, signal.last_at)
            group.touched_at = max(group.last_at, state.now)
            has_news |= _note_account(group, signal)
        if has_news:
            self._rescore(group)
            group = group if activity.is_routine else self._join_related(group, signal)
        self._publish(group)
        return group

    def record_verdict(self, rule_ids: Iterable[str], is_attack: bool, weight: int = 1) -> None:
        """Count an analyst's verdict for later scores of these rules. A weight of -1 takes a verdict back."""
        for rule_id in rule_ids:
            if counts := self.state.baseline.rules.get(rule_id):
                counts.true_verdicts = max(0, counts.true_verdicts + weight * is_attack)
                counts.false_verdicts = max(0, counts.false_verdicts + weight * (not is_attack))

    def merge(self, target: Incident, source: Incident, analyst: str) -> None:
        """Move the activities of `source` into `target`. Pass the stored form of both, because they may have ended."""
        open_groups = {group.incident.id: group for group in self.state.groups.values()}
        first, second = (
            open_groups.get(incident.id) or self._make_group(incident, incident.last_at)
            for incident in (target, source)
        )
        # The age of an old incident must not end an attack that goes on.
        first.began_at = second.began_at = max(first.began_at, second.began_at)
        self._publish(self._absorb(first, second, Link("analyst", analyst)))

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
            state.by_own_address.pop(signal.own_address, None)
            state.by_own_address[signal.own_address] = signal.host

    def _find_activity(self, group: Group, host: Host, rule_id: str, address: str) -> Activity | None:
        activities = group.incident.activities
        if len(activities) < MIN_INDEXED_ACTIVITIES:
            return group.incident.find_activity(host, rule_id, address)
        index = self._indexes.get(group.serial)
        # An incident that loses activities gets a new list.
        if index is None or index.activities is not activities:
            index = self._indexes[group.serial] = _ActivityIndex(activities)
        return index.find(host, rule_id, address)

    def _resolve(self, serial: int) -> Group | None:
        group = self.state.groups.get(serial)
        while group is not None and group.successor:
            group = self.state.groups.get(group.successor)
        return group

    def _find_open(self, serial: int, signal: Signal) -> Group | None:
        group = self._resolve(serial)
        if group is None or signal.first_at - group.last_at > QUIET_S:
            return None
        return group if -QUIET_S <= signal.last_at - group.began_at <= MAX_GROUP_AGE_S else None

    def _look_up(self, index: dict[str, int], key: str, signal: Signal) -> Group | None:
        """Return the group under `key` that is open at the signal's time."""
        if (serial := index.get(key)) and (group := self._find_open(serial, signal)):
            return group
        return self._find_open(serial, signal) if (serial := index.get(_FORMER + key)) else None

    def _enter(self, index: dict[str, int], key: str, group: Group, signal: Signal) -> None:
        """Put a group under `key`, and keep the latest group of another time beside it.

        Otherwise a backlog or a wrong clock would cut the present incident in two, with each of its alerts.
        """
        if key not in index:
            index[key] = group.serial
            return
        serials = [serial for serial in (index.pop(key), index.pop(_FORMER + key, 0)) if serial]
        others = (self._resolve(serial) for serial in serials if not self._find_open(serial, signal))
        if former := max(filter(None, others), key=lambda other: other.last_at, default=None):
            index[_FORMER + key] = former.serial
        index[key] = group.serial

    def _list_host_groups(self, host: Host, signal: Signal) -> list[Group]:
        groups = (self._find_open(serial, signal) for serial in self.state.by_source.get(host, {}).values())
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
        group = self._make_group(Incident(), signal.first_at)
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
            self.state.by_link.pop(f"address {address}", None)

    def _rescore(self, group: Group) -> None:
        incident = group.incident
        if len(incident.activities) > MAX_ACTIVITIES:
            _drop_least_activities(incident)
        # Most groups end with one activity, and need no reasons.
        if not incident.id and len(incident.activities) == 1:
            only = incident.activities[0]
            if weigh_rule(only.rule_id, only.level, self.state.baseline) < MIN_QUEUED_SCORE - 0.1:
                incident.is_queued = False
                return
        incident.score, incident.reasons = score_activities(incident.activities, self.state.baseline)
        incident.is_queued |= incident.score >= MIN_QUEUED_SCORE

    def _publish(self, group: Group) -> None:
        """Report an incident's change. A group gets its id only here, so that a join wastes none."""
        incident = group.incident
        if incident.is_queued and not incident.id:
            incident.id = self.state.last_id = self.state.last_id + 1
        if incident.id:
            self._changed[incident.id] = incident

    # -- joins

    def _join_related(self, group: Group, signal: Signal) -> Group:
        baseline, host, address = self.state.baseline, signal.host, signal.address
        is_strong = (
            signal.level >= MIN_STRONG_LEVEL
            and weigh_rule(signal.rule_id, signal.level, baseline) >= MIN_QUEUED_SCORE
        )
        if is_strong and host not in group.strong_hosts and len(group.strong_hosts) < MAX_STRONG_HOSTS:
            group.strong_hosts.append(host)
        if address and not baseline.is_usual_address(host, address):
            group = self._join_by_link(group, Link("address", address), signal, is_lead=True)
            if origin := self._find_origin(signal):
                group = self._join(origin, group, Link("movement", address))
        if self._is_telling_account(signal):
            group = self._join_by_link(group, Link("account", signal.account), signal, is_lead=is_strong)
        group = self._join_on_host(group, signal)
        is_new_incident = group.incident.is_queued and not group.incident.id
        return self._join_beyond_limit(group, signal) if is_new_incident else group

    def _is_wanted(self, signal: Signal) -> bool:
        """Return True if a remote alert of a common rule counts: the rule is young, or an incident leads to the alert."""
        state, address = self.state, signal.address
        if state.baseline.get_counts(signal.rule_id).host_hours <= WIDE_HOSTS:
            return True
        if (sources := state.by_source.get(signal.host)) and self._is_queued(sources.get(address), signal):
            return True
        if self._is_queued(state.by_link.get(f"address {address}"), signal):
            return True
        by_account = state.by_link.get(f"account {signal.account}")
        if by_account and self._is_telling_account(signal) and self._is_queued(by_account, signal):
            return True
        return self._find_origin(signal) is not None

    def _is_queued(self, serial: int | None, signal: Signal) -> bool:
        group = self._find_open(serial, signal) if serial else None
        return group is not None and group.incident.is_queued

    def _find_origin(self, signal: Signal) -> Group | None:
        """Return the incident of the host that has the signal's source address."""
        host = self.state.by_own_address.get(signal.address)
        return _find_strongest(self._list_host_groups(host, signal), host) if host else None

    def _is_telling_account(self, signal: Signal) -> bool:
        if not signal.account or signal.is_failed_login:
            return False
        name = signal.account.rpartition("\\")[2].lower()
        is_shared = name in _BUILT_IN_ACCOUNTS or name.endswith("$")
        return not is_shared and not self.state.baseline.is_usual_account(signal.host, signal.account)

    def _join_by_link(self, group: Group, link: Link, signal: Signal, *, is_lead: bool) -> Group:
        """Join the group to which this address or account leads. With `is_lead`, it then leads to the result."""
        key = f"{link.kind} {link.value}"
        if other := self._look_up(self.state.by_link, key, signal):
            group = self._join(other, group, link)
        if is_lead:
            self._enter(self.state.by_link, key, group, signal)
        return group

    def _join_on_host(self, group: Group, signal: Signal) -> Group:
        """Join the host's local activity with one remote source: the one with its account, or else the strongest.

        One source is enough, because the scanners of a web server have nothing to do with each other.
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
            if is_first_source or _shares_account(group, local, host):
                return self._join(local, group, link)
        return group

    def _join_beyond_limit(self, group: Group, signal: Signal) -> Group:
        """Join a new incident with the newest one, if its host or all senders together have too many."""
        state, others = self.state, self._list_host_groups(signal.host, signal)
        incidents = [other for other in others if other.incident.id]
        if len(incidents) < MAX_HOST_INCIDENTS:
            if signal.host.agent_id != "000":
                return group
            begun = (self._find_open(serial, signal) for serial in state.sender_incidents)
            incidents = list({other.serial: other for other in begun if other}.values())
            if len(incidents) < MAX_SENDER_INCIDENTS:
                state.sender_incidents.append(group.serial)
                return group
        newest = max(incidents, key=lambda other: other.incident.id)
        return self._absorb(newest, group, Link("host", signal.host.name))

    def _join(self, first: Group, second: Group, link: Link) -> Group:
        """Return the union of two groups. The older incident keeps its id, because analysts may know it.

        `second` stays apart if a group is too wide for this kind of link.
        """
        if first is second or (link.kind != "address" and (_is_wide(first) or _is_wide(second))):
            return second
        target, source = sorted(
            (first, second), key=lambda group: (not group.incident.id, group.incident.id, group.serial)
        )
        return self._absorb(target, source, link)

    def _absorb(self, target: Group, source: Group, link: Link) -> Group:
        incident, merged = target.incident, source.incident
        has_news = _has_new_rule(incident, merged)
        for activity in merged.activities:
            if same := self._find_activity(target, activity.host, activity.rule_id, activity.address):
                _extend_activity(
                    same,
                    activity.first_at,
                    activity.last_at,
                    activity.count,
                    activity.accounts,
                    activity.computers,
                )
                same.is_routine &= activity.is_routine
            else:
                incident.activities.append(activity)
        incident.unlisted_count += merged.unlisted_count
        incident.links = tuple(dict.fromkeys((*incident.links, *merged.links, link)))[:MAX_LINKS]
        target.accounts = list(dict.fromkeys(target.accounts + source.accounts))[:MAX_GROUP_ACCOUNTS]
        target.strong_hosts = list(dict.fromkeys(target.strong_hosts + source.strong_hosts))[
            :MAX_STRONG_HOSTS
        ]
        target.began_at, target.last_at = (
            min(target.began_at, source.began_at),
            max(target.last_at, source.last_at),
        )
        target.touched_at = max(target.last_at, self.state.now)
        source.successor, source.accounts = target.serial, []
        source.incident = Incident(id=merged.id, merged_into=incident.id)
        self._publish(source)
        if has_news or merged.is_queued > incident.is_queued or len(incident.activities) > MAX_ACTIVITIES:
            incident.is_queued |= merged.is_queued
            self._rescore(target)
        return target

    # -- routine and time

    def _begin_fleet_routine(self, rule_id: str) -> Iterator[None]:
        """Take the local activities of a rule that fires everywhere out of the groups."""
        self.state.fleet_routine.add(rule_id)
        for group in self.state.groups.values():
            incident = group.incident
            if _remove_routine(incident, rule_id):
                self._rescore(group)
                incident.is_queued = incident.score >= MIN_QUEUED_SCORE
                self._publish(group)
            yield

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
            group.touched_at = self.state.now - 2 * QUIET_S
        if groups:
            list(self._sweep())

    def _sweep(self) -> Iterator[None]:
        """Forget the groups that have ended, and all that leads to them."""
        state, groups = self.state, dict[int, Group]()
        self._indexes.clear()
        for serial, group in state.groups.items():
            if not group.successor and state.now - group.touched_at <= QUIET_S:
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
            if serial in groups and group.incident.unlisted_count:
                listed[serial] = _list_link_keys(group)
            yield

        def keep_open(index: dict[str, int], prefix: str = "") -> dict[str, int]:
            return {
                key: serials[serial]
                for key, serial in index.items()
                if serial in serials
                and (serials[serial] not in listed or prefix + key in listed[serials[serial]])
            }

        state.groups, state.by_link = groups, keep_open(state.by_link)
        by_source, state.by_source = state.by_source, {}
        for host, sources in by_source.items():
            if kept := keep_open(sources, "address "):
                state.by_source[host] = kept
            yield
        state.sender_incidents = [serials[serial] for serial in state.sender_incidents if serial in serials]
        latest = {host: address for address, host in state.by_own_address.items() if host in state.by_source}
        state.by_own_address = {address: host for host, address in latest.items()}
        state.senders = sum(host.agent_id == "000" for host in state.baseline.sightings)


def _list_link_keys(group: Group) -> set[str]:
    addresses = {f"address {activity.address}" for activity in group.incident.activities}
    return addresses | {f"account {account}" for account in group.accounts}


def _rank_groups(groups: Iterable[Group]) -> list[Group]:
    """Return the incidents first, then the strongest group of each agent, then the second of each, and so on."""
    counts: Counter[str] = Counter()
    ranks = []
    for group in sorted(groups, key=lambda group: (group.incident.score, group.last_at), reverse=True):
        agent_id = next((activity.host.agent_id for activity in group.incident.activities), "")
        counts[agent_id] += 1
        ranks.append((not group.incident.is_queued, counts[agent_id], group.serial, group))
    return [rank[-1] for rank in sorted(ranks)]


def _remove_routine(incident: Incident, rule_id: str) -> bool:
    """Take a rule's local activity out of an incident, and return True if it had any.

    The only activity of a host stays as routine, because an analyst may have seen the host, and rights depend on it.
    """
    kept = [activity for activity in incident.activities if activity.address or activity.rule_id != rule_id]
    if len(kept) == len(incident.activities):
        return False
    hosts = {activity.host for activity in kept}
    for activity in incident.activities:
        if incident.id and activity.host not in hosts:
            activity.is_routine = True
            kept.append(activity)
    incident.activities = kept
    return True


def _has_new_rule(incident: Incident, merged: Incident) -> bool:
    """Return True if `merged` has a rule that `incident` lacks, or has only as routine."""
    missing = {activity.rule_id for activity in merged.activities}
    for activity in incident.activities:
        if not missing:
            break
        if not activity.is_routine:
            missing.discard(activity.rule_id)
    return bool(missing)


def _find_strongest(groups: Iterable[Group], host: Host | None) -> Group | None:
    """Return the incident with the highest score among those with a strong alert on this host, or on any host."""
    strong = (
        group
        for group in groups
        if group.incident.is_queued and (host in group.strong_hosts if host else group.strong_hosts)
    )
    return max(strong, key=lambda group: group.incident.score, default=None)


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


def _make_activity(signal: Signal, is_routine: bool) -> Activity:
    return Activity(
        host=signal.host,
        rule_id=signal.rule_id,
        address=signal.address,
        level=signal.level,
        description=signal.description,
        techniques=signal.techniques,
        computers=(signal.computer,),
        first_at=signal.first_at,
        last_at=signal.last_at,
        is_routine=is_routine,
    )


def _extend_activity(
    activity: Activity,
    first_at: float,
    last_at: float,
    count: int,
    accounts: tuple[str, ...],
    computers: tuple[str, ...],
) -> None:
    activity.first_at, activity.last_at = min(activity.first_at, first_at), max(activity.last_at, last_at)
    activity.count += count
    if accounts != activity.accounts and any(accounts):
        activity.accounts = tuple(filter(None, dict.fromkeys(activity.accounts + accounts)))[:MAX_ACCOUNTS]
    if computers != activity.computers:
        activity.computers = tuple(dict.fromkeys(activity.computers + computers))[:MAX_COMPUTERS]


def _drop_least_activities(incident: Incident) -> None:
    """Free a tenth of the list. Keep one activity of each rule, then of each host, then the most severe and oldest."""
    rules: set[str] = set()
    hosts: set[Host] = set()
    ranks = []
    for index, activity in enumerate(incident.activities):
        is_repeat = (activity.rule_id in rules, activity.host in hosts)
        ranks.append((activity.is_routine, *is_repeat, -activity.level, index))
        rules.add(activity.rule_id)
        hosts.add(activity.host)
    dropped = {rank[-1] for rank in sorted(ranks)[MAX_ACTIVITIES * 9 // 10 :]}
    incident.unlisted_count += sum(incident.activities[index].count for index in dropped)
    incident.activities = [
        activity for index, activity in enumerate(incident.activities) if index not in dropped
    ]
