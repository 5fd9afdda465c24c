"""Reads the story of an incident from the history, the host states, the findings and the list of active responses.

The sources run concurrently, each bounded by the incident's hosts and period and by the caller's rights. A source that
is missing, cut, forbidden or failed adds a gap, and the others still answer.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Container, Iterable, Sequence
from typing import NamedTuple

from msgspec import ValidationError
from msgspec.structs import replace

from garrison.api.agents.items import MANAGER_ID, NEVER, AgentRow, build_manager_row
from garrison.api.agents.views import get_agent_rbac_attributes
from garrison.api.alerts.views import build_cluster_search
from garrison.api.hosts.changes_reader import list_host_changes
from garrison.api.http.routes import Call
from garrison.api.incidents import conditions
from garrison.api.incidents.conditions import (
    MAX_EXAMPLES,
    find_host,
    get_text,
    match_all,
    match_any,
    match_hosts,
)
from garrison.api.incidents.items import build_host_item, format_moment
from garrison.api.incidents.process_tree import ProcessRecord, ProcessTree
from garrison.api.ports import Api
from garrison.api.vulnerabilities.views import call_local_node
from garrison.cluster.rpc.agents import ListResponses
from garrison.core.agent_scope import AgentScope
from garrison.core.blocks import DEFAULT_TIMEOUT_S, READY_BLOCKS
from garrison.core.decoding import convert
from garrison.core.errors import GarrisonError
from garrison.core.log import printable
from garrison.core.rpc import Document
from garrison.core.tasks import run_concurrently
from garrison.history.search.lines import parse_shown_alert
from garrison.history.search.merge import add_node_name
from garrison.history.search.messages import AlertFilter
from garrison.history.segments import Kind
from garrison.hosts.queries.kinds import INVENTORY_READ, KINDS
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import SECOND, agent_id_to_number
from garrison.incidents.grouping.signals import collect_signals
from garrison.incidents.model import Activity, ActivityKey, Host, Incident
from garrison.query.syntax import Condition
from garrison.registry.group_settings import find_customer
from garrison.vulnerabilities.rpc import FindingFilter, ListExposedHosts, ListFindings
from garrison.web.answers.incidents import (
    AlertsEntry,
    ChangeEntry,
    DetailItem,
    GapReason,
    HostItem,
    ListingItem,
    LoginEntry,
    ProcessItem,
    ResponseItem,
    Source,
    Story,
    StoryGap,
    TimelineEntry,
    VulnerabilityItem,
)
from garrison.wire.blocks import name_subject_kind

LEAD_S, TRAIL_S = 900, 3600
"""The period before the first and after the last alert. Agents scan their inventory once an hour by default."""
SOURCE_TIMEOUT_S = 8.0
"""A slower source is named as failed, before the API's default time limit ends the whole call."""
CLOCK_SLACK_S = 120
"""A second search for examples looks this far, because the master corrects the times of a node with a wrong clock."""
MAX_HOSTS = 20
"""Hosts whose logins, changes, processes and vulnerabilities are read."""
MAX_EXAMPLED_ACTIVITIES = 50
"""Activities that get examples, the most severe ones first."""
MAX_RECORDS = 200
"""Alerts or events of one search."""
MAX_SEARCHES = 3
"""Searches for examples, and for processes. Only a search that leaves something open leads to another one."""
MAX_CHANGES, MAX_PROCESSES, MAX_VULNERABILITIES, MAX_LISTINGS = 300, 300, 50, 50

CHANGED_SUBJECTS = ("files", "packages", "users", "groups", "ports", "services")


class _Record(NamedTuple):
    host: Host
    at: float
    line: bytes
    fields: Document


class StoryReader:
    """Reads the story of one incident for one caller. `scope` has the caller's agents, or None for all."""

    def __init__(self, call: Call, api: Api, incident: Incident, scope: AgentScope | None) -> None:
        self._call, self._api, self._scope = call, api, scope
        self._incident = incident
        self._all_hosts = incident.hosts
        self._hosts = self._all_hosts[:MAX_HOSTS]
        self._since = max(0.0, incident.first_at - LEAD_S)
        self._until = max(incident.last_at, min(incident.last_at + TRAIL_S, call.at.timestamp()))
        self._examples: dict[int, list[_Record]] = {}
        """The examples by the index of their activity."""
        self._listings: list[ListingItem] = []
        self._entries: list[TimelineEntry] = []
        self._tree = ProcessTree(())
        self._vulnerabilities: list[VulnerabilityItem] = []
        self._responses: list[ResponseItem] = []
        self._gaps: list[StoryGap] = []

    async def read_story(self, detail: DetailItem) -> Story:
        """Return the story. An incident without activities, such as a merged one, has an empty story."""
        if self._hosts:
            await run_concurrently(
                self._read_examples_and_processes(),
                self._read_source("logins", self._read_logins),
                self._read_source("changes", self._read_changes),
                self._read_source("vulnerabilities", self._read_vulnerabilities),
                self._read_source("responses", self._read_responses),
                name="story",
            )
        if further := self._all_hosts[MAX_HOSTS:]:
            sources: tuple[Source, ...] = ("logins", "changes", "processes", "vulnerabilities")
            for source in sources:
                self._add_gap(source, "cut", f"Only the first {MAX_HOSTS} hosts were read.", further)
        processes = self._list_processes()
        return Story(
            incident=detail,
            since=format_moment(self._since),
            until=format_moment(self._until) if self._hosts else "",
            listings=self._listings,
            timeline=sorted(
                [*self._list_activity_entries(detail), *self._entries], key=lambda entry: entry.at
            ),
            processes=processes,
            vulnerabilities=self._vulnerabilities,
            responses=self._responses,
            gaps=sorted(self._gaps, key=lambda gap: gap.source),
        )

    async def _read_source(
        self, source: Source, read: Callable[[], Awaitable[None]], share: float = 1.0
    ) -> None:
        try:
            async with asyncio.timeout(SOURCE_TIMEOUT_S * share):
                await read()
        except TimeoutError:
            self._add_gap(source, "failed", "The source did not answer in time.")
        except GarrisonError as error:
            self._add_gap(source, "failed", printable(str(error), 300))

    def _add_gap(self, source: Source, reason: GapReason, text: str, hosts: Iterable[Host] = ()) -> None:
        gap = StoryGap(source, reason, text, list(dict.fromkeys(host.name for host in hosts)))
        if gap not in self._gaps:
            self._gaps.append(gap)

    def _select_permitted_hosts(self, source: Source, action: str, hosts: Sequence[Host]) -> list[Host]:
        """Return the hosts on which the caller has a right. The others become a gap."""
        permitted = [
            host
            for host in hosts
            if self._call.rights.allows(action, get_agent_rbac_attributes(self._api, host.agent_id))
        ]
        if denied := sorted(set(hosts).difference(permitted)):
            self._add_gap(source, "forbidden", f"You lack the right {action}.", denied)
        return permitted

    # -- the history --------------------------------------------------------------------------------------------------

    async def _search(
        self,
        source: Source,
        where: Condition,
        since: float,
        until: float,
        kind: Kind = "alerts",
        group: str = "",
    ) -> tuple[list[_Record], bool]:
        """Return the newest matches in the order of their arrival, and True if there are more."""
        search = build_cluster_search(self._api)
        wanted = AlertFilter(since=since, until=until, kind=kind, where=where, rule_group=group).restrict(
            self._scope
        )
        page, total = await search.fetch_page(wanted, 0, MAX_RECORDS)
        for error in search.list_errors():
            self._add_gap(source, "failed", error)
        records = []
        for row in reversed(page):
            fields = parse_shown_alert(line := row.hit.line or b"")
            if fields is not None and (host := find_host(fields, self._all_hosts)):
                records.append(_Record(host, row.hit.at_ms / 1000, line, add_node_name(row.node, fields)))
        return records, total > len(page)

    async def _read_examples_and_processes(self) -> None:
        await self._read_source("alerts", self._read_examples, 0.6)
        await self._read_source("listings", self._read_listings, 0.2)
        await self._read_source("processes", self._read_processes, 0.4)

    async def _read_examples(self) -> None:
        activities = self._incident.activities
        ranked = sorted(range(len(activities)), key=lambda index: activities[index].rank, reverse=True)
        lacking, slack_s = ranked[:MAX_EXAMPLED_ACTIVITIES], 0
        if len(ranked) > len(lacking) or self._incident.unlisted_count:
            self._add_gap("alerts", "cut", f"Only the {len(lacking)} most severe activities have examples.")
        for _ in range(MAX_SEARCHES):
            sought = [activities[index] for index in lacking]
            hosts = match_hosts(activity.host for activity in sought)
            records, is_cut = await self._search(
                "alerts",
                match_all(
                    hosts, match_any(conditions.match_examples(activity, slack_s) for activity in sought)
                ),
                max(0, min(activity.first_at for activity in sought) - slack_s),
                max(activity.last_at for activity in sought) + slack_s,
            )
            self._examples |= _assign_examples(records, {index: activities[index] for index in lacking})
            lacking = [index for index in lacking if index not in self._examples]
            if not lacking or (slack_s and not is_cut):
                break
            slack_s = slack_s if is_cut else CLOCK_SLACK_S
        if lacking:
            text = "The history gave no alert for some activities."
            self._add_gap(
                "alerts", "cut" if is_cut else "missing", text, (activities[i].host for i in lacking)
            )

    async def _read_listings(self) -> None:
        """Collect the hits of the examples. One activity of the layer `intel` can have many values, so read it whole."""
        activities = self._incident.activities
        ranked = sorted(self._examples.items(), key=lambda pair: -activities[pair[0]].level)
        records = [record for _, examples in ranked for record in examples]
        self._keep_listings(records)  # they stay if the search fails
        longer = [
            activities[index]
            for index, examples in ranked
            if activities[index].count > len(examples)
            and get_text(examples[0].fields, "rule.layer") == "intel"
        ]
        if not longer:
            return
        where = match_any(conditions.match_examples(activity, CLOCK_SLACK_S) for activity in longer)
        further, is_cut = await self._search("listings", where, self._since, self._until + CLOCK_SLACK_S)
        if is_cut:
            self._add_gap("listings", "cut", "There are more listed values.")
        own = {activity.key for activity in longer}
        self._keep_listings([*records, *(record for record in further if _identify_activity(record, own))])

    def _keep_listings(self, records: Iterable[_Record]) -> None:
        hits = {(hit.observed.lower(), hit.feed): hit for record in records for hit in _read_hits(record)}
        self._listings = list(hits.values())[:MAX_LISTINGS]
        if len(hits) > MAX_LISTINGS:
            self._add_gap("listings", "cut", "There are more listed values.")

    def _list_activity_entries(self, detail: DetailItem) -> list[TimelineEntry]:
        entries: list[TimelineEntry] = []
        activities = self._incident.activities
        by_time = sorted(range(len(activities)), key=lambda index: activities[index].first_at)
        for index, item in zip(by_time, detail.activities, strict=True):
            examples = [record.fields for record in self._examples.get(index, ())]
            entries.append(AlertsEntry(at=item.first_at, host=item.host, activity=item, examples=examples))
        return entries

    async def _read_logins(self) -> None:
        records, is_cut = await self._search(
            "logins", match_hosts(self._hosts), self._since, self._until, group="authentication_success"
        )
        if is_cut:
            self._add_gap("logins", "cut", f"Only the newest {MAX_RECORDS} logins were read.")
        logins: dict[tuple[Host, str, str], LoginEntry] = {}
        listed = {item.key: item for item in self._incident.activities}
        for record in records:
            activity = listed.get(identity) if (identity := _identify_activity(record, listed)) else None
            if activity is not None and activity.first_at <= record.at <= activity.last_at:
                continue
            user = get_text(record.fields, "user.name") or get_text(record.fields, "source.user.name")
            address, at = get_text(record.fields, "source.ip"), format_moment(record.at)
            login = logins.get(key := (record.host, user, address)) or LoginEntry(
                at=at,
                host=build_host_item(record.host),
                user=user,
                address=address,
                description=get_text(record.fields, "rule.description"),
                rule_id=get_text(record.fields, "rule.id"),
                count=0,
                last_at=at,
            )
            logins[key] = replace(login, count=login.count + 1, last_at=at)
        self._entries += logins.values()

    async def _read_processes(self) -> None:
        """Build the tree from the examples, then add events. On a busy host, further searches ask for the ancestors."""
        known = [
            ProcessRecord(record.host, record.at, record.fields, self._incident.activities[index].rule_id)
            for index, records in self._examples.items()
            for record in records
        ]
        self._tree = ProcessTree(known)
        if not (hosts := self._tree.list_hosts()[:MAX_HOSTS]):
            if not known or any(gap.source == "alerts" and gap.reason == "failed" for gap in self._gaps):
                self._add_gap(
                    "processes", "missing", "The tree is unknown, because examples of the alerts are missing."
                )
            else:
                self._add_gap(
                    "processes", "missing", "No example names a process. This needs Sysmon or auditd."
                )
            return
        where, until, asked = match_hosts(hosts), self._until, set[tuple[Host, int]]()
        for _ in range(MAX_SEARCHES):
            condition = match_all(where, conditions.match_process_records())
            events, is_cut = await self._search("processes", condition, self._since, until, "events")
            known += [ProcessRecord(event.host, event.at, event.fields) for event in events]
            self._tree = ProcessTree(known)
            if not (asked or is_cut):
                if silent := [host for host in hosts if all(event.host != host for event in events)]:
                    self._add_gap("processes", "missing", "The history has no events of processes.", silent)
                return
            self._add_gap("processes", "cut", "There are too many processes, so some relatives are missing.")
            ends = [end for end in self._tree.list_open_ends() if end not in asked][:MAX_HOSTS]
            if not ends:
                return
            asked.update(ends)
            where, until = match_any(conditions.match_process(*end) for end in ends), self._incident.last_at

    def _list_processes(self) -> list[ProcessItem]:
        if len(processes := self._tree.list_items()) > MAX_PROCESSES:
            self._add_gap("processes", "cut", f"Only the first {MAX_PROCESSES} processes are listed.")
        return processes[:MAX_PROCESSES]

    # -- the states of the hosts --------------------------------------------------------------------------------------

    def _find_host_number(self, host: Host) -> int | None:
        """Return the number of a host in the host states; None for a syslog sender or a purged agent."""
        cluster = self._api.cluster
        if host.agent_id == MANAGER_ID:
            nodes = (node.name for node in cluster.list_live_nodes())
            node = next((node for node in nodes if cluster.get_host_name(node) == host.name), None)
            return build_manager_row(host.name, node).host_number if node else None
        agent = self._api.agents.get_agent_including_removed(host.agent_id)
        return AgentRow(agent, NEVER).host_number if agent else None

    async def _read_changes(self) -> None:
        actions = dict.fromkeys(KINDS[subject].action for subject in CHANGED_SUBJECTS)
        permitted = {
            action: self._select_permitted_hosts("changes", action, self._hosts) for action in actions
        }
        numbers = {host: self._find_host_number(host) for host in self._hosts}
        subjects = {
            host: [subject for subject in CHANGED_SUBJECTS if host in permitted[KINDS[subject].action]]
            for host in self._hosts
        }
        period = round(self._since * SECOND), round(self._until * SECOND)
        reads = await self._api.hosts.read(
            lambda store: {
                host: _read_host_changes(store, host, numbers[host], subjects[host], *period)
                for host in self._hosts
            }
        )
        for unreported in dict.fromkeys(read.unreported for read in reads.values() if read.unreported):
            hosts = [host for host, read in reads.items() if read.unreported == unreported]
            text, names = f"There is no report of {', '.join(unreported)}.", [host.name for host in hosts]
            self._gaps.append(StoryGap("changes", "missing", text, names, unreported))
        if incomplete := [host for host, read in reads.items() if not read.is_complete]:
            self._add_gap("changes", "cut", "The oldest changes of the period are missing.", incomplete)
        changes = [change for read in reads.values() for change in read.changes]
        if len(changes) > MAX_CHANGES:
            self._add_gap("changes", "cut", f"Only {MAX_CHANGES} of {len(changes)} changes are listed.")
        changes.sort(key=lambda change: (change.subject in ("files", "packages"), change.at))
        self._entries += changes[:MAX_CHANGES]

    def _leave_out_moved_hosts(self, source: Source, hosts: Sequence[Host]) -> list[Host]:
        """Return the hosts that the incident's customer still has, because the present of the others is not its own."""
        agents, customer = self._api.agents, self._incident.customer
        moved = [
            host
            for host in hosts
            if (entry := agents.get_agent(host.agent_id))
            and customer not in ("", find_customer(agents.get_group_settings(), entry.groups))
        ]
        if moved:
            self._add_gap(source, "missing", "These hosts have another owner now.", moved)
        return [host for host in hosts if host not in moved]

    async def _read_vulnerabilities(self) -> None:
        permitted = self._select_permitted_hosts("vulnerabilities", INVENTORY_READ, self._hosts)
        if not (permitted := self._leave_out_moved_hosts("vulnerabilities", permitted)):
            return
        hosts = {number: host for host in permitted if (number := self._find_host_number(host)) is not None}
        judged = await call_local_node(self._api, ListExposedHosts(FindingFilter(agents=list(hosts))))
        judged_hosts = [hosts.get(agent_id_to_number(exposure.agent)) for exposure in judged.items]
        if unjudged := [host for host in permitted if host not in judged_hosts]:
            self._add_gap("vulnerabilities", "missing", "There is no feed, or no inventory.", unjudged)
        if judged.hosts_not_judged:
            self._add_gap("vulnerabilities", "missing", "The feed does not cover the system of every host.")
        if not any(exposure.exploited for exposure in judged.items):
            return
        wanted = FindingFilter(agents=list(hosts), exploited=True, limit=MAX_VULNERABILITIES)
        page = await call_local_node(self._api, ListFindings(wanted))
        if page.total > len(page.items):
            self._add_gap(
                "vulnerabilities", "cut", f"Only {len(page.items)} of {page.total} findings are listed."
            )
        self._vulnerabilities = [
            VulnerabilityItem(
                host=build_host_item(hosts[agent_id_to_number(finding.agent)]),
                cve=finding.cve,
                title=finding.title,
                severity=finding.severity,
                package=finding.package,
                version=finding.version,
                fixed_version=finding.fixed_version,
            )
            for finding in page.items
        ]

    async def _read_responses(self) -> None:
        def runs_agent(host: Host) -> bool:
            entry = self._api.agents.get_agent(host.agent_id)
            return host.agent_id != MANAGER_ID and not (entry and entry.source)

        agents = list(filter(runs_agent, self._all_hosts))
        if others := [host for host in self._all_hosts if not runs_agent(host)]:
            self._add_gap("responses", "missing", "Only agents run responses.", others)
        agents = self._leave_out_moved_hosts("responses", agents)
        if not (hosts := self._select_permitted_hosts("responses", "active-response:command", agents)):
            return
        configured = await call_local_node(self._api, ListResponses())
        commands = {row.name: row.command for row in configured if not row.name.startswith("restart-")}
        commands[READY_BLOCKS[DEFAULT_TIMEOUT_S]] = "firewall-drop"
        # An order goes to an id, which another machine may have now. So the offer has each id's present name.
        names = {host.agent_id: host.name for host in hosts}
        items = [
            HostItem(agent_id, agent.name if (agent := self._api.agents.get_agent(agent_id)) else name)
            for agent_id, name in names.items()
        ]
        self._responses = [
            ResponseItem(name, command, name_subject_kind(command), items)
            for name, command in commands.items()
        ]


def _read_hits(record: _Record) -> list[ListingItem]:
    try:
        return convert(record.fields.get("indicators", []), list[ListingItem])
    except ValidationError:  # an imported alert can have any member of this name
        return []


def _identify_activity(record: _Record, keys: Container[ActivityKey]) -> ActivityKey | None:
    """Return the one of `keys` under which an alert is counted. Activities of release 0.5.0 have no subject."""
    signals, _ = collect_signals([record.line])
    own = (key for item in signals for key in (item.key, (item.host, item.rule_id, item.address)))
    return next((key for key in own if key in keys), None)


def _assign_examples(records: Iterable[_Record], activities: dict[int, Activity]) -> dict[int, list[_Record]]:
    """Return the first alerts and the last one for each activity that has some."""
    indexes = {activity.key: index for index, activity in activities.items()}
    examples: dict[int, list[_Record]] = {}
    for record in records:
        if key := _identify_activity(record, indexes):
            examples.setdefault(indexes[key], [])[MAX_EXAMPLES - 1 :] = [record]
    return examples


class _HostChanges(NamedTuple):
    changes: list[ChangeEntry]
    unreported: tuple[str, ...]
    is_complete: bool


def _read_host_changes(
    store: HostReader, host: Host, number: int | None, subjects: Sequence[str], since_us: int, until_us: int
) -> _HostChanges:
    reported = [
        KINDS[subject]
        for subject in subjects
        if number is not None
        and any(
            (first := store.first_report_time(table, number)) is not None and first <= until_us
            for table in KINDS[subject].tables
        )
    ]
    unreported = tuple(subject for subject in subjects if KINDS[subject] not in reported)
    if number is None or not reported:
        return _HostChanges([], unreported, True)
    if until_us < store.kept_since:
        return _HostChanges([], unreported, False)
    changes, is_complete = list_host_changes(store, reported, number, since_us, until_us)
    entries = [
        ChangeEntry(
            at=change.time.replace("+00:00", "Z"),
            host=build_host_item(host),
            subject=change.kind,
            change=change.change,
            name=change.name,
            fields=change.fields,
            before=change.before,
            after=change.after,
        )
        for change in reversed(changes)
    ]
    return _HostChanges(entries, unreported, is_complete)
