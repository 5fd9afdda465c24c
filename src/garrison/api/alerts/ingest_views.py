"""`POST /events` and OTLP: logs of other systems enter the called node's analysis.

Source: docs/protocol/http-api.md 2.12.
"""

from __future__ import annotations

import re
import sys
from typing import Any

from garrison.api.http.envelope import ApiReply, Failures, list_result, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.parameters import BodyMember, flag_parameter
from garrison.api.http.routes import Body, Call, Route, route
from garrison.api.ports import Api
from garrison.api.rpc import MAX_EVENT_BYTES, MAX_EVENTS, MAX_OTLP_BYTES, IngestEvents, IngestLogs
from garrison.core.errors import Refused

PROTOBUF = "application/x-protobuf"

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
    call.rights.require("event:ingest")
    taken, failures = [], Failures()
    for position, event in enumerate(call.body["events"]):
        if not _SURROGATE.search(event) and 0 < len(event.encode()) <= MAX_EVENT_BYTES:
            taken.append(event)
        else:
            failures.add(str(position), 1012, f"an event has 1 to {MAX_EVENT_BYTES} bytes of UTF-8")
    if taken:
        await api.cluster.ask(api.cluster.name, IngestEvents(taken))
    return list_result(taken, failures, result_texts("events", "were passed to the analysis"))


def otlp_route() -> Route:
    """The operation. It takes HTTP Basic, because exporters cannot renew a token."""
    return route(
        "POST /x/v1/otlp/logs",
        "event:ingest",
        "send logs of OpenTelemetry to the analysis",
        ingest_otlp,
        query=[
            flag_parameter(
                "as_json", about="analyze each record with its attributes, instead of its text alone"
            )
        ],
        body=Body(content_type=PROTOBUF, required=False, max_bytes=MAX_OTLP_BYTES),
        content_types=(PROTOBUF,),
        takes_basic=True,
    )


async def ingest_otlp(call: Call, api: Api) -> ApiReply:
    """The answer of OTLP, once the logs are written. Exporters repeat a request after the status 503."""
    call.rights.require("event:ingest")

    def decode() -> tuple[IngestLogs, bytes]:
        from garrison.api.alerts import otlp  # most nodes never need protobuf

        logs, rejected = otlp.decode_logs(call.body, as_json=call["as_json"])
        return IngestLogs(logs), otlp.encode_response(rejected)

    question, answer = await api.thread_pool(decode)
    try:
        await api.cluster.ask(api.cluster.name, question)
    except Refused as error:
        raise failure(6005, error.message, status=503, Retry_After="5") from error
    return ApiReply(200, answer, PROTOBUF)
