"""Logs of OTLP as events, and the answer that waits until they are written."""

from __future__ import annotations

import asyncio
import gzip
import json
from pathlib import Path
from typing import Any

import pytest
from opentelemetry.proto.collector.logs.v1 import logs_service_pb2 as service

from garrison.api.alerts.otlp import decode_logs, encode_response
from garrison.api.backend import ingest as ingest_answers_serve
from garrison.api.http.errors import ApiError
from garrison.api.rpc import IngestEvents
from garrison.core.errors import Refused
from garrison.core.tasks import start_task
from tests.pipeline.test_wal_replay import NodeRun, alerted, line
from tests.support.clock import FakeClock


def request(*bodies: dict[str, Any], host: str = "web") -> bytes:
    resource = {"attributes": [{"key": "host.name", "value": {"string_value": host}}]}
    group = {"resource": resource, "scope_logs": [{"log_records": [{"body": each} for each in bodies]}]}
    return service.ExportLogsServiceRequest(resource_logs=[group]).SerializeToString()


def test_otlp_string_body_becomes_the_event_and_host_name_cannot_spoof_an_agent() -> None:
    body = request({"string_value": "one\n"}, {"string_value": "x" * 70_000}, host="[001] (a) any->\n")
    assert decode_logs(gzip.compress(body), as_json=False) == ([("otlp/_001___a__any-__/-", "one")], 1)
    assert (
        service.ExportLogsServiceResponse.FromString(encode_response(1)).partial_success.rejected_log_records
        == 1
    )


def test_otlp_log_records_with_a_structured_body_are_converted_to_json_events() -> None:
    values = [{"int_value": 0}, {"bytes_value": b"a\xff"}, {"double_value": float("nan")}, {}]
    body = request({"kvlist_value": {"values": [{"key": "k", "value": {"array_value": {"values": values}}}]}})
    ((_, text),), _ = decode_logs(body, as_json=False)
    assert json.loads(text) == {
        "otlp": {"body": {"k": [0, "a\\xff", None, None]}, "resource": {"host.name": "web"}}
    }


def test_malformed_otlp_request_returns_400_and_oversized_request_returns_413() -> None:
    for body, status in (
        (b'{"resourceLogs":[]}', 400),
        (gzip.compress(request({}))[:-9], 400),
        (gzip.compress(bytes(5 << 20)), 413),
        (request(*[{}] * 10_001), 413),
        (request() * 10_001, 413),
        (request(*[{}] * 100, host="h" * 1_000_000), 413),
    ):
        with pytest.raises(ApiError) as caught:
            decode_logs(body, as_json=True)
        assert (caught.value.status, caught.value.code) == (status, 1012)


def test_a_retried_ingest_request_is_rejected_until_the_earlier_events_are_written_to_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def play() -> None:
        run = NodeRun(tmp_path)
        ingest = ingest_answers_serve.IngestHandlers(run, FakeClock())._ingest_events
        monkeypatch.setattr(ingest_answers_serve, "WRITE_TIMEOUT_S", 0)
        for reason in ("not written yet", "takes no events now"):
            with pytest.raises(Refused, match=reason):
                await ingest(IngestEvents([line(0).decode()]))
        monkeypatch.undo()
        await run.sink.flush()
        answer = start_task(ingest(IngestEvents([line(1).decode()])), name="upload")
        while not answer.done():
            await run.sink.flush()
        await answer

    asyncio.run(play())
    assert alerted(tmp_path) == [line(0), line(1)]
