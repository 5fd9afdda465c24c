"""Handles API requests for the node's statistics: events and alerts by hour, daemon counters, and metrics."""

from __future__ import annotations

from datetime import date

from garrison.api.backend.dependencies import HandlerDependencies, build_item_list
from garrison.api.nodes import statistics
from garrison.api.rpc import (
    ItemList,
    MetricFigures,
    ShowAnalysisFigures,
    ShowChannelFigures,
    ShowDaemonFigures,
    ShowDayFigures,
    ShowHourlyMeans,
    ShowMetrics,
    ShowWeeklyMeans,
)
from garrison.coordination.dispatcher import handler
from garrison.core.errors import Refused

TIME_FORMAT = "%Y-%m-%dT%H:%M:%S+00:00"


class StatisticsHandlers:
    """Handlers for API requests about this node's statistics.

    `update_hourly_counts` also runs periodically between requests.
    """

    def __init__(self, deps: HandlerDependencies) -> None:
        self._deps = deps
        self._started = deps.clock.now().strftime(TIME_FORMAT)
        self._events = self._alerts = 0

    async def update_hourly_counts(self) -> None:
        """Add the numbers of events and alerts since the last call to the current hour's statistics."""
        status = self._deps.status()
        events, alerts = status.events, status.alerts
        self._deps.hours.add_counts(events - self._events, alerts - self._alerts, self._deps.clock.now())
        self._events, self._alerts = events, alerts

    @handler
    async def _get_daemon_stats(self, request: ShowDaemonFigures) -> ItemList:
        timestamp = self._deps.clock.now().strftime(TIME_FORMAT)
        daemon_names = request.daemons_list or statistics.DAEMONS
        stats_by_daemon = {
            daemon["name"]: daemon
            for daemon in statistics.build_daemon_stats(self._deps.status(), self._started, timestamp)
        }
        return build_item_list([stats_by_daemon[name] for name in daemon_names if name in stats_by_daemon])

    @handler
    async def _get_hourly_counts_for_day(self, request: ShowDayFigures) -> ItemList:
        await self.update_hourly_counts()
        text = request.date
        try:
            day = date.fromisoformat(text) if text else self._deps.clock.now().date()
        except ValueError as error:
            raise Refused(f"'{text}' is no date", 1412) from error
        hours = self._deps.hours.list_hourly_counts_for_day(day)
        if not hours:
            raise Refused("there are no statistics for that day", 1308)
        return build_item_list(hours)

    @handler
    async def _get_average_counts_by_hour(self, request: ShowHourlyMeans) -> ItemList:
        await self.update_hourly_counts()
        return build_item_list([self._deps.hours.compute_hourly_averages()])

    @handler
    async def _get_average_counts_by_weekday(self, request: ShowWeeklyMeans) -> ItemList:
        await self.update_hourly_counts()
        return build_item_list(self._deps.hours.compute_weekly_averages())

    @handler
    async def _get_analysisd_stats(self, request: ShowAnalysisFigures) -> ItemList:
        return build_item_list([statistics.build_analysisd_stats(self._deps.status())])

    @handler
    async def _get_remoted_stats(self, request: ShowChannelFigures) -> ItemList:
        return build_item_list([statistics.build_remoted_stats(self._deps.status())])

    @handler
    async def _get_metrics(self, request: ShowMetrics) -> MetricFigures:
        return await self._deps.figures()
