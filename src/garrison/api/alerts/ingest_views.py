"""`POST /events`: logs of other systems enter the analysis of the called node. Source: spec/api.md, POST /events."""

from __future__ import annotations

import re
import sys
from typing import Any

from garrison.api.http.envelope import Failures, list_result, result_texts
from garrison.api.http.parameters import BodyMember
from garrison.api.http.routes import Body, Call, Route, route
from garrison.api.ports import Api
from garrison.api.questions import MAX_EVENT_BYTES, MAX_EVENTS, IngestEvents

_SURROGATE = re.compile(r"[\ud800-\udfff]")  # JSON can escape half of a pair, which UTF-8 cannot hold


def ingest_route() -> Route:
    """The operation. Its body allows texts of any length, because a long event fails alone."""
    events = BodyMember(
        name="events", kind="strings", required=True, min_items=1, max_items=MAX_EVENTS, maximum=sys.maxsize
    )
    return route(
        "POST /events", "event:ingest", "send logs to the analysis", ingest, body=Body(members=(events,))
    )


async def ingest(call: Call, api: Api) -> dict[str, Any]:
    """The events that the analysis took. A failed item names the event's position, counted from 0."""
    call.rights.demand("event:ingest")
    taken, failures = [], Failures()
    for position, event in enumerate(call.body["events"]):
        if not _SURROGATE.search(event) and 0 < len(event.encode()) <= MAX_EVENT_BYTES:
            taken.append(event)
        else:
            failures.add(str(position), 1012, f"an event has 1 to {MAX_EVENT_BYTES} bytes of UTF-8")
    if taken:
        await api.cluster.ask(api.cluster.name, IngestEvents(taken))
    return list_result(taken, failures, result_texts("events", "were passed to the analysis"))
