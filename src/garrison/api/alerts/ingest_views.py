"""API endpoints that accept logs from other systems, through `POST /events` or OTLP, and pass them to this node's
analysis.

Source: docs/protocol/http-api.md 2.12.
"""

from __future__ import annotations

import re
import sys
from typing import Any

from garrison.api.http.envelope import ApiReply, Failures, build_list_response, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.parameters import BodyMember, flag_parameter
from garrison.api.http.routes import Body, Call, Route, route
from garrison.api.ports import Api
from garrison.api.rpc import MAX_EVENT_BYTES, MAX_EVENTS, MAX_OTLP_BYTES, IngestEvents, IngestLogs
from garrison.core.errors import Refused

PROTOBUF = "application/x-protobuf"

_SURROGATE = re.compile(r"[\ud800-\udfff]")  # JSON can escape half of a pair, which UTF-8 cannot hold


def ingest_route() -> Route:
    """Return the route `POST /events`.

    Its schema does not limit the event length, so that one oversized event does not fail the whole request.
    """
    events = BodyMember(
        name="events", kind="strings", required=True, min_items=1, max_items=MAX_EVENTS, maximum=sys.maxsize
    )
    return route(
        "POST /events",
        "event:ingest",
        "send logs to the analysis",
        ingest_events,
        body=Body(members=(events,)),
    )


async def ingest_events(call: Call, api: Api) -> dict[str, Any]:
    """Pass the posted events to the analysis, and return the accepted ones.

    Each failed item names an event by its zero-based position.
    """
    call.rights.require_permission("event:ingest")
    accepted, failures = [], Failures()
    for position, event in enumerate(call.body["events"]):
        if not _SURROGATE.search(event) and 0 < len(event.encode()) <= MAX_EVENT_BYTES:
            accepted.append(event)
        else:
            failures.add(str(position), 1012, f"an event has 1 to {MAX_EVENT_BYTES} bytes of UTF-8")
    if accepted:
        await api.cluster.call_node(api.cluster.name, IngestEvents(accepted))
    return build_list_response(
        accepted, failures, build_list_response_messages("events", "were passed to the analysis")
    )


def otlp_route() -> Route:
    """Return the route that receives OTLP logs.

    It accepts HTTP Basic authentication, because exporters cannot renew a token.
    """
    return route(
        "POST /x/v1/otlp/logs",
        "event:ingest",
        "send logs of OpenTelemetry to the analysis",
        ingest_otlp,
        query=[
            flag_parameter(
                "as_json", description="analyze each record with its attributes, instead of its text alone"
            )
        ],
        body=Body(content_type=PROTOBUF, required=False, max_bytes=MAX_OTLP_BYTES),
        content_types=(PROTOBUF,),
        takes_basic=True,
    )


async def ingest_otlp(call: Call, api: Api) -> ApiReply:
    """Pass the logs of an OTLP request to the analysis, and respond once they are written.

    If the node cannot accept the logs, the response has status 503, which makes exporters retry.
    """
    call.rights.require_permission("event:ingest")

    def decode_logs_and_build_response() -> tuple[IngestLogs, bytes]:
        from garrison.api.alerts import otlp  # most nodes never need protobuf

        logs, rejected = otlp.decode_logs(call.body, as_json=call["as_json"])
        return IngestLogs(logs), otlp.encode_response(rejected)

    request, response = await api.thread_pool(decode_logs_and_build_response)
    try:
        await api.cluster.call_node(api.cluster.name, request)
    except Refused as error:
        raise build_api_error(6005, error.message, status=503, Retry_After="5") from error
    return ApiReply(200, response, PROTOBUF)
