"""Events and alerts of a node by hour, and the figures of the 4.x daemons. Pure.

The last MAX_HOURS hours are kept in memory until the node stops. Alerts are not counted by rule, so `alerts` of an hour
is empty. Source: docs/protocol/http-api.md 2.5.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import Any

from garrison.cluster.rpc.nodes import OwnStatus
from garrison.ingest.ports import AgentTraffic

MAX_HOURS = 24 * 15
"""Hours of counts: two of each weekday for the weekly means."""

DAYS = ("Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat")


@dataclass(slots=True)
class HourStatistics:
    """The counts of one hour."""

    events: int = 0
    alerts: int = 0


class NodeHours:
    """The hourly counts of one node, in UTC."""

    def __init__(self) -> None:
        self._hours: OrderedDict[tuple[date, int], HourStatistics] = OrderedDict()

    def _get_or_create_hour(self, at: datetime) -> HourStatistics:
        key = (at.astimezone(UTC).date(), at.astimezone(UTC).hour)
        hour = self._hours.get(key)
        if hour is None:
            hour = self._hours[key] = HourStatistics()
            while len(self._hours) > MAX_HOURS:
                self._hours.popitem(last=False)
        return hour

    def note(self, events: int, alerts: int, at: datetime) -> None:
        """Add events and alerts to the present hour."""
        if events > 0 or alerts > 0:
            hour = self._get_or_create_hour(at)
            hour.events += max(0, events)
            hour.alerts += max(0, alerts)

    def of_day(self, day: date) -> list[dict[str, Any]]:
        """One item for each hour that has counts."""
        return [
            {
                "hour": number,
                "totalAlerts": hour.alerts,
                "events": hour.events,
                "syscheck": 0,
                "firewall": 0,
                "alerts": [],
            }
            for (of_day, number), hour in sorted(self._hours.items())
            if of_day == day
        ]

    def hourly(self) -> dict[str, Any]:
        """The mean number of events by hour of the day, and the number of days."""
        days = {day for day, _ in self._hours}
        return {
            "averages": [self._compute_mean_events(hour, None) for hour in range(24)],
            "interactions": len(days),
        }

    def weekly(self) -> list[dict[str, Any]]:
        """The same for each day of the week, Sunday first."""
        weekdays = []
        for place, name in enumerate(DAYS):
            weekday = (place - 1) % 7
            days = {day for day, _ in self._hours if day.weekday() == weekday}
            hours = [self._compute_mean_events(hour, weekday) for hour in range(24)]
            weekdays.append({name: {"hours": hours, "interactions": len(days)}})
        return weekdays

    def _compute_mean_events(self, number: int, weekday: int | None) -> int:
        events = [
            hour.events
            for (day, of_day), hour in self._hours.items()
            if of_day == number and weekday in (None, day.weekday())
        ]
        return sum(events) // len(events) if events else 0


def remoted_stats(figures: OwnStatus) -> dict[str, float]:
    """The deprecated flat figures of the agents' port; figures that are not counted are 0."""
    names = (
        "queue_size total_queue_size tcp_sessions evt_count ctrl_msg_count discarded_count sent_bytes recv_bytes "
        "dequeued_after_close"
    )
    known = {"tcp_sessions": figures.agents, "evt_count": figures.events}
    return {name: float(known.get(name, 0)) for name in names.split()}


_QUEUES = (
    "syscheck syscollector rootcheck sca hostinfo winevt dbsync upgrade event rule_matching alerts firewall statistical "
    "archives"
)


def analysisd_stats(figures: OwnStatus) -> dict[str, float]:
    """The deprecated flat figures of the analysis; figures that are not counted are 0."""
    kinds = "syscheck syscollector rootcheck sca winevt other"
    stats = {"total_events_decoded": figures.events, "dbsync_messages_dispatched": 0}
    stats |= {f"{kind}_events_decoded": 0 for kind in kinds.split()}
    stats |= {"other_events_decoded": figures.events}
    stats |= {"events_processed": figures.events, "events_received": figures.events}
    stats |= {
        "events_dropped": figures.lost,
        "alerts_written": figures.alerts,
        "firewall_written": 0,
        "fts_written": 0,
    }
    for queue in _QUEUES.split():
        stats |= {f"{queue}_queue_usage": 0, f"{queue}_queue_size": 0}
    return {name: float(value) for name, value in stats.items()}


DAEMONS = ("wazuh-remoted", "wazuh-analysisd", "wazuh-db")
AGENT_DAEMONS = DAEMONS[:2]


def daemon_stats(figures: OwnStatus, started: str, at: str) -> list[dict[str, Any]]:
    """The figures of the 4.x daemons, as far as this node counts them."""
    events, alerts = figures.events, figures.alerts
    remoted = {
        "messages": {"received_breakdown": {"event": events}},
        "tcp_sessions": figures.agents,
    }
    analysisd = {
        "events": {"processed": events, "received": events, "written_breakdown": {"alerts": alerts}},
        "queues": {"alerts": {"size": 0, "usage": 0}},
    }
    metrics: tuple[dict[str, Any], ...] = (remoted, analysisd, {"queries": {"received": 0}})
    return [
        {"name": name, "timestamp": at, "uptime": started, "metrics": daemon_metrics}
        for name, daemon_metrics in zip(DAEMONS, metrics, strict=True)
    ]


def agent_metrics(traffic: AgentTraffic) -> dict[str, dict[str, Any]]:
    """The share of one agent in the figures of each of AGENT_DAEMONS, as far as a node counts it."""
    control = {
        "keepalive": traffic.keepalive,
        "request": traffic.request,
        "shutdown": traffic.shutdown,
        "startup": traffic.startup,
    }
    received = {"control": sum(control.values()), "control_breakdown": control, "event": traffic.event}
    return {
        "wazuh-remoted": {"messages": {"received_breakdown": received}},
        "wazuh-analysisd": {"events": {"processed": traffic.event}},
    }
