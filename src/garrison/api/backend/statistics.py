"""Answers with the node's statistics: events and alerts by hour, figures of the daemons, and metrics."""

from __future__ import annotations

from datetime import date

from garrison.api.backend.dependencies import AnswerDependencies, items_answer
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


class StatisticsAnswers:
    """Questions about the node's figures. `sample` counts events between two questions."""

    def __init__(self, deps: AnswerDependencies) -> None:
        self._deps = deps
        self._started = deps.clock.now().strftime(TIME_FORMAT)
        self._events = self._alerts = 0

    async def sample(self) -> None:
        """Add the events and alerts since the last sample to the present hour."""
        status = self._deps.status()
        events, alerts = status.events, status.alerts
        self._deps.hours.note(events - self._events, alerts - self._alerts, self._deps.clock.now())
        self._events, self._alerts = events, alerts

    @handler
    async def _get_daemon_stats(self, request: ShowDaemonFigures) -> ItemList:
        at = self._deps.clock.now().strftime(TIME_FORMAT)
        wanted = request.daemons_list or statistics.DAEMONS
        stats_by_daemon = {
            daemon["name"]: daemon
            for daemon in statistics.daemon_stats(self._deps.status(), self._started, at)
        }
        return items_answer([stats_by_daemon[name] for name in wanted if name in stats_by_daemon])

    @handler
    async def _get_day_stats(self, request: ShowDayFigures) -> ItemList:
        await self.sample()
        text = request.date
        try:
            day = date.fromisoformat(text) if text else self._deps.clock.now().date()
        except ValueError as error:
            raise Refused(f"'{text}' is no date", 1412) from error
        hours = self._deps.hours.of_day(day)
        if not hours:
            raise Refused("there are no statistics for that day", 1308)
        return items_answer(hours)

    @handler
    async def _get_hourly_means(self, request: ShowHourlyMeans) -> ItemList:
        await self.sample()
        return items_answer([self._deps.hours.hourly()])

    @handler
    async def _get_weekly_means(self, request: ShowWeeklyMeans) -> ItemList:
        await self.sample()
        return items_answer(self._deps.hours.weekly())

    @handler
    async def _get_analysisd_stats(self, request: ShowAnalysisFigures) -> ItemList:
        return items_answer([statistics.analysisd_stats(self._deps.status())])

    @handler
    async def _get_remoted_stats(self, request: ShowChannelFigures) -> ItemList:
        return items_answer([statistics.remoted_stats(self._deps.status())])

    @handler
    async def _get_metrics(self, request: ShowMetrics) -> MetricFigures:
        return await self._deps.figures()
