"""Alerts in ECS and OCSF."""

from __future__ import annotations

from typing import Any

import orjson
import pytest

from garrison.outputs.alert import decode_alert
from garrison.outputs.schemas import in_schema
from tests.outputs.lab import NOW, Alert, alert


def converted(fields: Alert, schema: str) -> Any:
    found = decode_alert(orjson.dumps(fields), "n1-7", 0)
    assert found is not None
    return orjson.loads(in_schema([found], schema)[0].line)


def test_ecs_has_only_valid_addresses_and_ports() -> None:
    fields = alert(1, data={"srcip": "::1", "srcport": "99999", "srcuser": "a", "dstip": "db.example"})
    event = converted(fields, "ecs")
    assert event["source"] == {"ip": "::1", "address": "::1", "user": {"name": "a"}}
    assert event["destination"] == {"address": "db.example"}
    assert event["event"] == {"kind": "alert", "id": "n1-7", "severity": 5, "original": "Invalid user u1"}
    assert event["garrison"] == fields and "file" not in event


@pytest.mark.parametrize(("level", "severity"), [(3, 1), (4, 2), (11, 3), (12, 4), (16, 5)])
def test_ocsf(level: int, severity: int) -> None:
    finding = converted(alert(1, level=level), "ocsf")
    assert (finding["severity_id"], finding["time"]) == (severity, NOW.timestamp() * 1000)
    assert finding["evidences"] == [{"src_endpoint": {"ip": "203.0.113.9", "port": 4022}}]
    assert finding["unmapped"] == alert(1, level=level)
