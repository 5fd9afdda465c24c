"""The numbers of findings by day, from the history of the hosts."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache

from garrison.hosts.schema import SECOND, time_of
from garrison.vulnerabilities.findings.fleet import FleetIndex
from garrison.vulnerabilities.findings.judged import HostScan, JudgedHost
from garrison.vulnerabilities.findings.views import packed, unpacked
from garrison.vulnerabilities.reports import FindingTrend, TrendDay

DAY = 86400 * SECOND
_DAYS_WITH_CHANGES = " UNION ".join(
    f"SELECT {column} / {DAY} FROM {table}_{part} WHERE agent = ?1 AND {column} >= ?2"
    for table in ("osinfo", "packages")
    for part, column in (("now", "since"), ("past", "since"), ("past", "until"))
)


class TrendCounter:
    """Counts by one feed. `days` are days since 1970, and the last one is today. Past days are counted once."""

    def __init__(self, days: range) -> None:
        self.days = days
        self._past: dict[int, list[int]] = {}

    def count(
        self, scan: HostScan, index: FleetIndex, agents: Sequence[int] | None, has_time: Callable[[], bool]
    ) -> FindingTrend:
        """Return the trend of the present hosts. The past of further hosts is read only while `has_time`."""
        of_package = cache(lambda package: packed(package.counts))

        def of_host(host: JudgedHost | None) -> int:
            return sum(map(of_package, host.packages)) if host else 0

        chosen, series = index.chosen(agents), [[0] * len(self.days)]
        for agent in chosen:
            today = of_host(index.hosts[agent])
            if agent not in self._past and has_time():
                changed = {
                    day for (day,) in scan.hosts.db.execute(_DAYS_WITH_CHANGES, (agent, self.days[0] * DAY))
                }
                backward = [today]
                for day in self.days[:0:-1]:
                    backward.append(
                        of_host(scan.host(agent, day * DAY - 1)) if day in changed else backward[-1]
                    )
                self._past[agent] = backward[:0:-1]
            if agent in self._past:
                series.append([*self._past[agent], today])
        days = [
            TrendDay(day=time_of(day * DAY).date(), **unpacked(sum(counts)))
            for day, *counts in zip(self.days, *series, strict=True)
            if (day + 1) * DAY > scan.hosts.kept_since
        ]
        return FindingTrend(days, len(chosen) + 1 - len(series))
