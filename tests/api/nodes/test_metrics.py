"""The Prometheus text: names, labels, histograms; and the dashboard that uses them."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path
from typing import Any

from garrison.api.nodes.metrics import Metric, build_histogram_metric, encode_metrics
from garrison.core.tally import DELAY_BUCKETS_S
from tests.support.api.node import api_node
from tests.support.dashboard import asked_series, given_series, queries

REPORT: dict[str, Any] = {
    "status": {
        "events": 9,
        "unjudged": 2,
        "parts": [{"name": 'a"b\n', "running": True}],
        "forgotten": {"windows": 0},
        "responses": {"sent": 4, "missed": 1},
    },
    "alerts": {
        "levels": [{5: 3, 12: 1}.get(level, 0) for level in range(17)],
        "waits": [*({0.05: 2, 1.0: 1}.get(bound, 0) for bound in DELAY_BUCKETS_S), 1],
    },
    "engine_lag": {"m1": 0},
    "agents_by_status": {"active": 7},
    "logged": {"error": 1},
}


def test_metrics_are_served_only_to_localhost_or_authorized_callers(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.answers["metrics"] = REPORT
            local = await node.raw("GET", "/metrics", address="127.0.0.1")
            assert local.content_type.startswith("text/plain; version=0.0.4")
            _is_right(local.body.decode())
            assert (await node.raw("GET", "/metrics")).status == 401
            await node.call("GET", "/metrics")
            assert (
                await node.log_in("wazuh", node.words["wazuh"], method="GET", path="/metrics")
            ).status == 200
            assert (await node.log_in("wazuh", "wrong", method="GET", path="/metrics")).status == 401
            forwarded = await node.raw("GET", "/agents", address="127.0.0.1")
            assert forwarded.status == 401

    asyncio.run(work())


def _is_right(text: str) -> None:
    for line in (
        'garrison_agents{status="active"} 7',
        'garrison_part_running{part="a\\"b\\n"} 1',
        'garrison_events_total{stage="received"} 9',
        'garrison_events_total{stage="judged"} 7',
        'garrison_alerts_total{level="12"} 1',
        'garrison_responses_total{outcome="missed"} 1',
        'garrison_alert_latency_seconds_bucket{le="1"} 3',
        'garrison_alert_latency_seconds_bucket{le="+Inf"} 4',
        "garrison_alert_latency_seconds_count 4",
        'garrison_api_answers_total{status="200"} 1',
    ):
        assert f"{line}.0" in text.splitlines(), line
    for line in text.splitlines():
        assert re.fullmatch(r'# (HELP|TYPE) .+|[a-z_]+(\{[a-z]+="(\\.|[^"\\\n])*"\})? -?[0-9.e+-]+', line), (
            line
        )
    assert len(queries()) > 20 and asked_series() <= given_series(text)


def test_histogram_buckets_are_cumulative() -> None:
    found = build_histogram_metric("x", "y", (0.1, 2.0), [1, 0, 2], 7.5)
    assert isinstance(found, Metric) and encode_metrics([found]).decode().splitlines()[1:] == [
        "# TYPE x histogram",
        'x_bucket{le="0.1"} 1.0',
        'x_bucket{le="2"} 1.0',
        'x_bucket{le="+Inf"} 3.0',
        "x_count 3.0",
        "x_sum 7.5",
    ]
