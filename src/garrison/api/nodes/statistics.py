"""A node's hourly event and alert counts, and statistics in the format of the Wazuh 4.x daemons. Pure.

The last MAX_HOURS hours are kept in memory until the node stops. Alerts are not counted by rule, so the per-rule
`alerts` list of each hour is empty. Source: docs/protocol/http-api.md 2.5.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import Any

from garrison.cluster.rpc.nodes import OwnStatus
from garrison.ingest.traffic import AgentTraffic

MAX_HOURS = 24 * 15
"""Number of hourly event counts that are kept in memory. It covers each weekday twice, for the weekly averages."""

WEEKDAY_NAMES = ("Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat")


@dataclass(slots=True)
class HourStatistics:
    """The numbers of events and alerts in one hour."""

    events: int = 0
    alerts: int = 0


class HourlyStatistics:
    """Counts one node's events and alerts per UTC hour."""

    def __init__(self) -> None:
        self._hours: OrderedDict[tuple[date, int], HourStatistics] = OrderedDict()

    def _get_or_create_hourly_counts(self, timestamp: datetime) -> HourStatistics:
        key = (timestamp.astimezone(UTC).date(), timestamp.astimezone(UTC).hour)
        hour = self._hours.get(key)
        if hour is None:
            hour = self._hours[key] = HourStatistics()
            while len(self._hours) > MAX_HOURS:
                self._hours.popitem(last=False)
        return hour

    def add_counts(self, events: int, alerts: int, timestamp: datetime) -> None:
        """Add events and alerts to the counts of the hour that contains `timestamp`."""
        if events > 0 or alerts > 0:
            hour = self._get_or_create_hourly_counts(timestamp)
            hour.events += max(0, events)
            hour.alerts += max(0, alerts)

    def list_hourly_counts_for_day(self, day: date) -> list[dict[str, Any]]:
        """Return the event and alert counts of a day, with one item for each hour that has any."""
        return [
            {
                "hour": number,
                "totalAlerts": hour.alerts,
                "events": hour.events,
                "syscheck": 0,
                "firewall": 0,
                "alerts": [],
            }
            for (counted_day, number), hour in sorted(self._hours.items())
            if counted_day == day
        ]

    def compute_hourly_averages(self) -> dict[str, Any]:
        """Return the mean number of events for each hour of the day, and the number of days counted."""
        days = {day for day, _ in self._hours}
        return {
            "averages": [self._compute_mean_events(hour, None) for hour in range(24)],
            "interactions": len(days),
        }

    def compute_weekly_averages(self) -> list[dict[str, Any]]:
        """Return the mean number of events per hour for each day of the week, Sunday first."""
        weekdays = []
        for index, name in enumerate(WEEKDAY_NAMES):
            weekday = (index - 1) % 7
            days = {day for day, _ in self._hours if day.weekday() == weekday}
            hours = [self._compute_mean_events(hour, weekday) for hour in range(24)]
            weekdays.append({name: {"hours": hours, "interactions": len(days)}})
        return weekdays

    def _compute_mean_events(self, hour_of_day: int, weekday: int | None) -> int:
        events = [
            hour.events
            for (day, counted_hour), hour in self._hours.items()
            if counted_hour == hour_of_day and weekday in (None, day.weekday())
        ]
        return sum(events) // len(events) if events else 0


def build_remoted_stats(status: OwnStatus) -> dict[str, float]:
    """Build the statistics of `wazuh-remoted` in the deprecated format without nested objects.

    Values that Garrison does not count are 0.
    """
    names = (
        "queue_size total_queue_size tcp_sessions evt_count ctrl_msg_count discarded_count sent_bytes recv_bytes "
        "dequeued_after_close"
    )
    counted = {"tcp_sessions": status.agents, "evt_count": status.events}
    return {name: float(counted.get(name, 0)) for name in names.split()}


_QUEUES = (
    "syscheck syscollector rootcheck sca hostinfo winevt dbsync upgrade event rule_matching alerts firewall statistical "
    "archives"
)


def build_analysisd_stats(status: OwnStatus) -> dict[str, float]:
    """Build the statistics of `wazuh-analysisd` in the deprecated format without nested objects.

    Values that Garrison does not count are 0.
    """
    kinds = "syscheck syscollector rootcheck sca winevt other"
    stats = {"total_events_decoded": status.events, "dbsync_messages_dispatched": 0}
    stats |= {f"{kind}_events_decoded": 0 for kind in kinds.split()}
    stats |= {"other_events_decoded": status.events}
    stats |= {"events_processed": status.events, "events_received": status.events}
    stats |= {
        "events_dropped": status.lost,
        "alerts_written": status.alerts,
        "firewall_written": 0,
        "fts_written": 0,
    }
    for queue in _QUEUES.split():
        stats |= {f"{queue}_queue_usage": 0, f"{queue}_queue_size": 0}
    return {name: float(value) for name, value in stats.items()}


DAEMONS = ("wazuh-remoted", "wazuh-analysisd", "wazuh-db")
AGENT_DAEMONS = DAEMONS[:2]


def build_daemon_stats(status: OwnStatus, started_at: str, timestamp: str) -> list[dict[str, Any]]:
    """Build the statistics of `wazuh-remoted`, `wazuh-analysisd` and `wazuh-db` in the Wazuh 4.x format, from this
    node's counters.
    """
    events, alerts = status.events, status.alerts
    remoted = {
        "messages": {"received_breakdown": {"event": events}},
        "tcp_sessions": status.agents,
    }
    analysisd = {
        "events": {"processed": events, "received": events, "written_breakdown": {"alerts": alerts}},
        "queues": {"alerts": {"size": 0, "usage": 0}},
    }
    metrics: tuple[dict[str, Any], ...] = (remoted, analysisd, {"queries": {"received": 0}})
    return [
        {"name": name, "timestamp": timestamp, "uptime": started_at, "metrics": daemon_metrics}
        for name, daemon_metrics in zip(DAEMONS, metrics, strict=True)
    ]


def build_agent_daemon_stats(traffic: AgentTraffic) -> dict[str, dict[str, Any]]:
    """Build one agent's `wazuh-remoted` and `wazuh-analysisd` statistics from its message counts."""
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
