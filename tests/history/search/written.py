"""Writes alert files with the node's own code, and searches them with the real engine."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.alerts.rotation import ALERTS_JSON, DayFile
from garrison.analysis.event import Verdict
from garrison.history.search.messages import (
    AlertFilter,
    CountAlerts,
    CountedAlerts,
    FindAlerts,
    FoundAlerts,
    decode_reply,
    encode_request,
)
from garrison.history.search.service import SearchService
from tests.alerts.samples import event, rule, verdict

NOON = datetime(2026, 11, 25, 12, 0, tzinfo=UTC).timestamp()
CONTEXT = Context(manager_name="gate.example", cluster_name="lab", node_name="m1")


def alert(
    at: float,
    *,
    log: bytes = b"hello",
    level: int = 3,
    rule_id: int = 5710,
    groups: bytes = b"syslog,sshd,",
    agent: int = 0,
    **fields: Any,
) -> Verdict:
    """Return one alert; an `agent` other than 0 is called web-N."""
    subject = event(
        at=at,
        full_log=log,
        agent_id=b"%03d" % agent,
        location=b"(web-%d) 192.0.2.9->/var/log/auth.log" % agent if agent else b"/var/log/auth.log",
        **fields,
    )
    subject.hostname = b"web-%d" % agent if agent else b"gate"
    rule_info = replace(rule(level=level, groups=groups), id=rule_id)
    return replace(verdict(subject, level=level), rule=rule_info)


def lines_of(alerts: Iterable[Verdict]) -> bytes:
    """Return the lines that the node writes for them."""
    lines, offset, found = RecordFormatter(SinkPlan(), CONTEXT), 0, []
    for each in alerts:
        line = lines.format_alert(each, f"{int(each.event.at)}.{offset}")
        offset += len(line)
        found.append(line)
    return b"".join(found)


def file_of(logs: Path, day: str, part: int = 0) -> Path:
    """Return the day's file below `logs`, and create its folder."""
    path = logs / DayFile(stream=ALERTS_JSON, day=datetime.fromisoformat(day).date(), part=part).path
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def wanted(since: float = NOON - 3600, until: float = NOON + 3600, **more: Any) -> AlertFilter:
    """Return a filter around noon."""
    return AlertFilter(since=since, until=until, **more)


async def _answer(logs: Path, request: FindAlerts | CountAlerts) -> bytes:
    searches = SearchService(logs)
    try:
        return await searches.run_encoded_request(encode_request(request))
    finally:
        await searches.shut_down()


def find(
    logs: Path, filter: AlertFilter | None = None, *, want: int = 50, within_s: float = 30, **more: Any
) -> FoundAlerts:
    """The real engine's answer."""
    request = FindAlerts(filter=filter or wanted(), want=want, within_s=within_s, **more)
    return decode_reply(asyncio.run(_answer(logs, request)), FoundAlerts)


def tally(
    logs: Path, filter: AlertFilter | None = None, *, step_s: float = 600, buckets: int = 12
) -> CountedAlerts:
    """The real engine's answer."""
    request = CountAlerts(filter=filter or wanted(), step_s=step_s, buckets=buckets, within_s=30)
    return decode_reply(asyncio.run(_answer(logs, request)), CountedAlerts)


FOUR = [
    alert(NOON, log=b'say "hi"'),
    alert(NOON + 1, log=b"login failed", level=5, rule_id=5711, agent=2),
    alert(NOON + 2, log=b"login", level=7, rule_id=5712, agent=3),
    alert(NOON + 3, log=b"it 'Failed' again", level=12, rule_id=5713, agent=4, groups=b"web,"),
]
"""Four alerts that differ in every member that filters use."""
