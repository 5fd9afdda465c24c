"""The page with all about one address, domain, URL, user, hash, host or file. The search box leads here.

A plain word can name a host and a user, so the page searches each reading, and shows those that match.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from msgspec.structs import asdict

from garrison.console.agents.item import fill_missing_agent_fields
from garrison.console.alerts.bars import HistogramBars, build_histogram_bars
from garrison.console.alerts.evidence import Evidence
from garrison.console.alerts.rows import build_equality_query
from garrison.console.entities import MAX_ENTITY_CHARS, Entity, list_readings
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.pages.alerts import BARS_BY_PERIOD, PLAIN_COLUMNS, describe_top_rule, fetch_evidence
from garrison.console.pages.hosts.kinds import KINDS
from garrison.console.pages.indicators import fetch_customers
from garrison.console.ports import ApiFault
from garrison.console.visit import FormFields, PageData, Visit, encode_query
from garrison.core.tasks import run_concurrently
from garrison.web.answers.alerts import (
    ALERTS,
    CountRow,
    CountTable,
    Histogram,
    RecordPage,
    list_faults,
)
from garrison.web.answers.hosts import HOSTS, FleetRows
from garrison.web.answers.incidents import (
    INCIDENTS,
    IncidentQueue,
)
from garrison.web.answers.indicators import INDICATORS, Lookup

PERIODS = ("24h", "7d", "30d", "90d", "365d")
DEFAULT_PERIOD = "7d"
ROWS = 10
"""Rows of each table. The page says how many more there are."""
MAX_COUNTED_HOSTS = 1_000
"""With more hosts, the page marks its figures as too low."""

_INCIDENT_FILTERS = {"address": "address", "user": "account", "host": "host"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Sightings:
    """The alerts or the events about an entity. `query` opens them in the list, and `hosts` has the API's groups."""

    query: FormFields
    hosts: Sequence[CountRow] = ()
    bars: HistogramBars | None = None
    rules: Sequence[Mapping[str, Any]] = ()
    gaps: Sequence[tuple[str, str]] = ()
    """The nodes whose records are missing, each with the reason."""
    hints: Sequence[str] = ()
    fault: ApiFault | None = None
    is_partial: bool = False

    @property
    def count(self) -> int:
        """The number of records."""
        return sum(host.count for host in self.hosts)


@dataclass(frozen=True, slots=True, kw_only=True)
class EntityReport:
    """All that the cluster knows about one entity. `states` has the answers about the hosts' states by their kind."""

    entity: Entity
    alerts: Sightings
    events: Sightings
    newest: Sequence[Evidence]
    states: Mapping[str, PageData]
    state_links: Mapping[str, str]
    incidents: PageData | None

    @property
    def hosts(self) -> list[dict[str, Any]]:
        """The hosts that have alerts or events, those with the most alerts first."""
        hosts: dict[str, dict[str, Any]] = {}
        for kind, sightings in (("alerts", self.alerts), ("events", self.events)):
            for group in sightings.hosts:
                agent_id, name = group.values
                host = hosts.setdefault(
                    agent_id, {**asdict(group), "id": agent_id, "name": name, "alerts": 0, "events": 0}
                )
                host[kind] += group.count
                host["first"], host["last"] = (
                    min(host["first"], group.first),
                    max(host["last"], group.last),
                )
        return sorted(hosts.values(), key=lambda host: (-host["alerts"], -host["events"], host["name"]))

    @property
    def is_known(self) -> bool:
        """True if anything matches."""
        has_incidents = self.incidents and self.incidents.value and self.incidents.value.total_affected_items
        has_states = any(part.value and part.value.total_affected_items for part in self.states.values())
        return bool(self.hosts or has_incidents or has_states)


def routes() -> list[PageRoute]:
    """Return the route of `/find`."""
    return [page_route("GET /find", find_entity)]


async def find_entity(visit: Visit) -> Page:
    """Show the agents, and each kind of entity, that the text `q` names."""
    text, since = (
        visit.query["q"],
        visit.query["since"] if visit.query["since"] in PERIODS else DEFAULT_PERIOD,
    )
    values: dict[str, Any] = {"text": text, "since": since, "query": visit.query}
    if not text or len(text) > MAX_ENTITY_CHARS or "\0" in text:
        return Page("find.html", {**values, "reports": None, "max_chars": MAX_ENTITY_CHARS})
    readings = list_readings(text)
    agents = await _fetch_agents(visit, readings[0])
    # One reading after the other, because a node runs only two searches at once.
    reports: list[EntityReport] = []
    for entity in readings:
        # A domain is searched as a text, which would find the records of a host or a user of this name again.
        if entity.kind != "domain" or not any(report.is_known for report in reports):
            reports.append(await _fetch_report(visit, entity, since))
    subject, lookup = readings[-1], None
    if subject.kind not in ("file", "host", "user"):
        lookup = await visit.try_get_as(Lookup, f"{INDICATORS}/lookup", value=subject.value)
        if len(reports) < len(readings) and not (lookup.value and lookup.value.indicators):
            lookup = None
    mentions = None
    if readings[0].kind not in ("hash", "network", "domain", "url"):
        mentions = await visit.try_get_as(RecordPage, ALERTS, text=readings[0].value, since=since, limit=1)
    return Page(
        "find.html",
        {
            **values,
            "reports": reports,
            "agents": agents,
            "agent_rows": list(map(fill_missing_agent_fields, agents.value["affected_items"]))
            if agents.value
            else [],
            "subject": subject,
            "hunted": _choose_hunted_value(subject),
            "lookup": lookup,
            "customers": await fetch_customers(visit) if lookup else [],
            "mentions": mentions,
            "kinds": KINDS,
            "columns": PLAIN_COLUMNS,
            "as_of": "",
            "max_rows": ROWS,
        },
    )


def _choose_hunted_value(entity: Entity) -> str:
    """Return the value that a hunt takes, which is the host for a URL."""
    host = re.match(r"https?://(?:[^/?#]*@)?(?:\[([^\]]*)|([^/:?#]*))", entity.value)
    return (host[1] or host[2] or "") if host else entity.value


async def _fetch_agents(visit: Visit, entity: Entity) -> PageData:
    """Fetch the agents that have this address or id, or this text in their name."""
    if entity.kind == "address":
        return await visit.try_get("/agents", q=f"ip={entity.value}", limit=ROWS)
    if entity.kind != "host":
        return PageData()
    by_id = f",id={int(entity.value)}" if re.fullmatch("[0-9]{1,8}", entity.value) else ""
    return await visit.try_get("/agents", q=f"name~{entity.value}{by_id}", sort="name", limit=ROWS)


async def _fetch_report(visit: Visit, entity: Entity, since: str) -> EntityReport:
    alerts, events = await run_concurrently(
        *(_fetch_sightings(visit, entity, kind, since) for kind in ("alerts", "events")), name="console.find"
    )
    newest = PageData()
    if alerts.count:
        newest = await visit.try_get_as(
            RecordPage, ALERTS, **_build_filters(entity, "alerts"), since=since, limit=ROWS
        )
    searches = {
        kind: match
        for kind, match in _list_state_searches(entity).items()
        if visit.session.is_action_allowed("syscheck:read" if kind == "files" else "syscollector:read")
    }
    states = await run_concurrently(
        *(
            visit.try_get_as(FleetRows, HOSTS, kind=kind, match=match, limit=ROWS)
            for kind, match in searches.items()
        ),
        name="console.part",
    )
    return EntityReport(
        entity=entity,
        alerts=alerts,
        events=events,
        newest=await fetch_evidence(visit, newest.value.affected_items if newest.value else []),
        states=dict(zip(searches, states, strict=True)),
        state_links={
            kind: f"/hosts?{encode_query({'kind': kind, 'match': match})}" for kind, match in searches.items()
        },
        incidents=await _fetch_incidents(visit, entity),
    )


async def _fetch_incidents(visit: Visit, entity: Entity) -> PageData | None:
    """Fetch the incidents about an address, a user or a host. Incidents know no other kinds."""
    name = _INCIDENT_FILTERS.get(entity.kind)
    return (
        await visit.try_get_as(IncidentQueue, INCIDENTS, **{name: entity.value}, limit=ROWS) if name else None
    )


async def _fetch_sightings(visit: Visit, entity: Entity, kind: str, since: str) -> Sightings:
    filters: dict[str, Any] = {**_build_filters(entity, kind), "since": since}
    query = FormFields(encode_query({"kind": "events" if kind == "events" else None, **filters}))
    counted = await visit.try_get_as(
        CountTable, f"/x/v1/{kind}/count", **filters, by="agent.id,agent.name", limit=MAX_COUNTED_HOSTS
    )
    if counted.fault:
        return Sightings(query=query, fault=counted.fault, is_partial=True)
    table: CountTable = counted.value
    charted = PageData()
    if table.groups:
        charted = await visit.try_get_as(
            Histogram, f"/x/v1/{kind}/histogram", **filters, buckets=BARS_BY_PERIOD[since]
        )
    histogram: Histogram | None = charted.value
    gaps = dict(list_faults(histogram.nodes if histogram else {}) + list_faults(table.nodes))
    return Sightings(
        query=query,
        hosts=table.groups,
        bars=build_histogram_bars(histogram) if histogram else None,
        rules=[
            describe_top_rule(rule) | {"link": query.with_changes(rule=rule.id)}
            for rule in (histogram.rules if histogram else ())
        ],
        gaps=list(gaps.items()),
        # The hints about absent fields concern the query, which the user did not write.
        hints=[hint for hint in table.hints if "has a value in the field" not in hint],
        fault=charted.fault,
        is_partial=bool(gaps) or table.has_more or not table.is_exact,
    )


def _build_filters(entity: Entity, kind: str) -> dict[str, Any]:
    """Return the parameters that select the alerts or events about an entity."""
    value = entity.value
    match entity.kind:
        case "address" | "user":
            return {entity.kind: value}
        case "network":
            return {"q": f"related.ip={value}"}
        case "hash" if kind == "alerts":
            return {"text": value}
        case "domain" | "url":
            return {"text": value}
        case "hash":
            return {"q": f"related.hash={value},full_log~{value},event.decoded~{value}"}
        case "file":
            return {"q": build_equality_query("file.path", value)}
    by_id = [f"agent.id={value.zfill(3)}"] if re.fullmatch("[0-9]{1,8}", value) else []
    by_name = [build_equality_query(name, value) for name in ("agent.name", "host.hostname")]
    computer = build_equality_query("data.win.system.computer", value)
    forwarded = f"(decoder.name=windows_eventchannel;{computer})"  # the column saves reading other records
    return {"q": ",".join([*by_name, *by_id, forwarded])}


def _list_state_searches(entity: Entity) -> dict[str, str]:
    """Return the searched term for each kind of host state that can hold the entity."""
    if (
        "*" in entity.value
    ):  # that search reads it as a wildcard, and would name hosts with other accounts or files
        return {}
    match entity.kind:
        case "address" | "network":
            return {"netaddr": entity.value}
        case "hash" | "file":
            return {"files": entity.value}
        case "user":
            return {"users": entity.value.rpartition("\\")[2] or entity.value}
    return {}
