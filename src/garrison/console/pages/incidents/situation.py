"""The picture above the queue: the time of the user's last visit, the trend, and the pinned searches."""

from __future__ import annotations

import re

from msgspec.structs import replace

from garrison.console.alerts.bars import HistogramBars, build_bars, format_iso_time
from garrison.console.alerts.rows import build_equality_query
from garrison.console.languages import to_datetime
from garrison.console.visit import FormFields, PageData, Visit, content_sha256_hex
from garrison.core.severity import SEVERITIES
from garrison.web.answers.incidents import (
    SituationItem,
)
from garrison.web.answers.searches import ListedSearch

PAUSE_S = 1800
"""A visit ends when the browser has not shown the queue for this time."""
FIRST_VISIT_S = 86400
"""Without an earlier visit, the incidents of this time count as new."""


def note_visit(visit: Visit) -> str:
    """Return the end of the user's last visit in this browser as an ISO time, and remember the present one."""
    name, now = f"seen-{content_sha256_hex(visit.session.user.encode())[:8]}", int(visit.at.timestamp())
    times = re.fullmatch(r"([0-9]{1,10})-([0-9]{1,10})", visit.cookies.get(name))
    before, latest = map(int, times.groups()) if times else (now - FIRST_VISIT_S, now)
    before = latest if now - latest > PAUSE_S else before
    visit.cookies.set_preference(name, f"{before}-{now}")
    return format_iso_time(max(0, min(before, now)))


def build_trend(situation: SituationItem) -> HistogramBars:
    """Return the bars of the incidents that began in each period."""
    start = to_datetime(situation.trend_start)
    begin = start.timestamp() if start else 0
    bands = {severity: situation.trend[severity] for severity in SEVERITIES}
    return build_bars(bands, begin, situation.trend_step_s, begin)


def list_pins(saved: PageData, customer: str) -> list[ListedSearch]:
    """Return the user's own saved searches that are pinned. A `customer` narrows them, as it narrows the queue."""

    def narrow(query: FormFields) -> str:
        conditions = (
            query["q"] and f"({query['q']})",
            customer and build_equality_query("agent.customer", customer),
        )
        return query.with_changes(q=";".join(filter(None, conditions))) if customer else query.with_changes()

    searches: list[ListedSearch] = saved.value.affected_items if saved.value else []
    return [
        replace(search, query=narrow(FormFields(search.query)))
        for search in searches
        if search.is_own and search.is_pinned
    ]
