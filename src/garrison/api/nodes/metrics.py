"""A node's metrics in the text format of Prometheus. Pure.

    # HELP garrison_events_total Events by stage.
    # TYPE garrison_events_total counter
    garrison_events_total{stage="received"} 340.0

Label values come from our code or from the operator, and are escaped all the same.
Source: docs/protocol/http-api.md 2.15.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import accumulate
from types import SimpleNamespace
from typing import Any

from prometheus_client import Metric as Metric
from prometheus_client import generate_latest
from prometheus_client.core import HistogramMetricFamily

from garrison.api.rpc import MetricFigures
from garrison.cluster.status.report import OutputStatus
from garrison.core.tally import BOUNDS_S

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

ANSWER_BOUNDS_S = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0)
"""Upper bounds of the buckets of answer times. Fewer make percentiles coarser; more add series."""


def unlabeled_metric(name: str, about: str, value: float, kind: str = "gauge") -> Metric:
    """A metric without labels. The name of a counter must end in `_total`."""
    metric = Metric(name.removesuffix("_total"), about, kind)
    metric.add_sample(name, {}, value)
    return metric


def labeled_metric(
    label: str, name: str, about: str, values: Mapping[Any, float], kind: str = "gauge"
) -> Metric:
    """A metric with one value for each value of a label."""
    metric = Metric(name.removesuffix("_total"), about, kind)
    for key, value in values.items():
        metric.add_sample(name, {label: str(key)}, value)
    return metric


def histogram_metric(
    name: str, about: str, bounds: Sequence[float], counts: Sequence[int], total: float
) -> Metric:
    """A histogram of times. `counts` has one more place than `bounds` for longer times; `total` is the sum of all
    times."""
    ends = [*(f"{bound:g}" for bound in bounds), "+Inf"]
    return HistogramMetricFamily(name, about, list(zip(ends, accumulate(counts), strict=True)), total)


def encode_metrics(metrics: Iterable[Metric]) -> bytes:
    """The Prometheus text of all metrics."""
    return generate_latest(SimpleNamespace(collect=lambda: metrics))


def node_metrics(report: MetricFigures) -> list[Metric]:
    """The metrics in a node's answer to `ShowMetrics`."""
    return [
        *_build_status_metrics(report),
        *_build_resource_metrics(report),
        *_build_event_metrics(report),
        *_build_cluster_metrics(report),
        *_build_output_metrics(report.status.outputs),
    ]


def _build_status_metrics(report: MetricFigures) -> list[Metric]:
    parts = {part.name: part.running for part in report.status.parts}
    return [
        labeled_metric(
            "version", "garrison_build_info", "The version of Garrison; always 1.", {report.status.version: 1}
        ),
        unlabeled_metric(
            "garrison_start_time_seconds", "Start of the node, in seconds since 1970.", report.started_at
        ),
        unlabeled_metric(
            "garrison_accepting_agents",
            "Whether the node takes new connections of agents.",
            report.status.open,
        ),
        unlabeled_metric("garrison_alarms", "Critical problems of this node.", len(report.status.alarms)),
        unlabeled_metric("garrison_ready", "Whether agents and tools are served.", report.status.ready),
        unlabeled_metric(
            "garrison_connections", "Agents that are connected to this node.", report.status.agents
        ),
        unlabeled_metric("garrison_waiting_agents", "Agents in the admission queue.", report.status.waiting),
        unlabeled_metric("garrison_rules", "Rules that are in use.", report.status.rules),
        unlabeled_metric("garrison_problems", "Problems of this node.", len(report.status.problems)),
        labeled_metric("part", "garrison_part_running", "Whether a part of the node runs.", parts),
        labeled_metric(
            "level",
            "garrison_logged_total",
            "Warnings and errors in the node's log.",
            report.logged,
            "counter",
        ),
    ]


def _build_resource_metrics(report: MetricFigures) -> list[Metric]:
    free = {folder: free for folder, (free, size) in report.disks.items() if size}
    sizes = {folder: report.disks[folder][1] for folder in free}
    return [
        labeled_metric(
            "folder", "garrison_disk_free_bytes", "Free space of the file system of a folder.", free
        ),
        labeled_metric("folder", "garrison_disk_size_bytes", "Size of the file system of a folder.", sizes),
        labeled_metric(
            "process",
            "garrison_resident_memory_bytes",
            "Resident memory of the node and its children.",
            report.resident_bytes,
        ),
        labeled_metric(
            "kind",
            "garrison_host_memory_bytes",
            "Total and available memory of the host.",
            report.host_memory,
        ),
    ]


def _build_event_metrics(report: MetricFigures) -> list[Metric]:
    events, alerts = report.status.events, report.alerts
    levels = {level: count for level, count in enumerate(alerts.levels) if level}
    stages = {
        "received": events,
        "judged": events - report.status.unjudged,
        "alerted": sum(levels.values()),
        "written": sum(alerts.waits),
    }
    return [
        labeled_metric(
            "stage",
            "garrison_events_total",
            "Events by stage: alerted and written are alerts.",
            stages,
            "counter",
        ),
        labeled_metric(
            "level", "garrison_alerts_total", "Alerts by the level of their rule.", levels, "counter"
        ),
        unlabeled_metric(
            "garrison_events_waiting", "Events in the queue of the analysis.", report.status.unjudged
        ),
        unlabeled_metric(
            "garrison_outputs_waiting_bytes",
            "Bytes that wait to be written to outputs.",
            report.waiting_bytes,
        ),
        histogram_metric(
            "garrison_alert_latency_seconds",
            "Time from an event's arrival until its alert is written.",
            BOUNDS_S,
            alerts.waits,
            alerts.waited_s,
        ),
        unlabeled_metric(
            "garrison_failed_total", "Events that could not be analyzed.", report.status.failed, "counter"
        ),
        unlabeled_metric(
            "garrison_lost_total",
            "Events that were lost with a process that ended.",
            report.status.lost,
            "counter",
        ),
        labeled_metric(
            "kind",
            "garrison_dropped_total",
            "Things that were dropped, cut or refused at a limit.",
            report.status.dropped,
            "counter",
        ),
        unlabeled_metric(
            "garrison_budget_waits_total",
            "Times that a sender was over a budget.",
            report.status.budget_waits,
            "counter",
        ),
        unlabeled_metric(
            "garrison_unfinished_total", "Events that took too long.", report.status.unfinished, "counter"
        ),
        labeled_metric(
            "outcome",
            "garrison_responses_total",
            "Active responses ordered by rules, by outcome.",
            report.status.responses,
            "counter",
        ),
        labeled_metric(
            "reason",
            "garrison_host_drops_total",
            "Messages about hosts, answers to them, and alerts about vulnerabilities that were dropped.",
            report.status.host_drops,
            "counter",
        ),
        labeled_metric(
            "memory",
            "garrison_forgotten_total",
            "Entries that bounded memory dropped.",
            report.status.forgotten,
            "counter",
        ),
    ]


def _build_output_metrics(outputs: Sequence[OutputStatus]) -> list[Metric]:
    def metric(name: str, about: str, read: Callable[[OutputStatus], float]) -> Metric:
        kind = "counter" if name.endswith("_total") else "gauge"
        return labeled_metric(
            "output",
            f"garrison_output_{name}",
            about,
            {output.name: read(output) for output in outputs},
            kind,
        )

    return [
        metric("up", "Whether the last try of an output worked.", lambda output: output.state != "failing"),
        metric("lag_seconds", "Age of the oldest alert that is not delivered.", lambda output: output.lag_s),
        metric(
            "lag_bytes",
            "Bytes of the alert files that an output has not delivered.",
            lambda output: output.lag_bytes,
        ),
        metric("delivered_total", "Alerts that the destination accepted.", lambda output: output.delivered),
        metric(
            "dead_letters_total",
            "Alerts that the destination refused permanently.",
            lambda output: output.refused,
        ),
        metric("failures_total", "Tries that failed and are repeated.", lambda output: output.failures),
    ]


def _build_cluster_metrics(report: MetricFigures) -> list[Metric]:
    return [
        labeled_metric(
            "status", "garrison_agents", "Agents of the cluster by state.", report.agents_by_status
        ),
        unlabeled_metric("garrison_master", "Whether this node is the master.", report.is_master),
        unlabeled_metric(
            "garrison_lease_changes_total",
            "Changes of the master that this node saw.",
            report.lease_changes,
            "counter",
        ),
        unlabeled_metric(
            "garrison_engine_connected",
            "Whether the node is connected to a member of the cluster engine.",
            report.status.engine == "connected",
        ),
        unlabeled_metric(
            "garrison_engine_takes_writes", "Whether the engine has a majority.", report.takes_writes
        ),
        labeled_metric(
            "member",
            "garrison_engine_lag",
            "Entries that a live member of the engine is behind.",
            report.engine_lag,
        ),
    ]


def api_metrics(
    answers: Mapping[int, int], times: Sequence[int], seconds: float, connections: int, failed_logins: int
) -> list[Metric]:
    """The metrics of the API itself; `times` are counts for the buckets of ANSWER_BOUNDS_S."""
    by_status = dict(sorted(answers.items()))
    return [
        labeled_metric("status", "garrison_api_answers_total", "Answers by status.", by_status, "counter"),
        histogram_metric(
            "garrison_api_answer_seconds", "Time until an answer began.", ANSWER_BOUNDS_S, times, seconds
        ),
        unlabeled_metric("garrison_api_connections", "Connections to the API's port.", connections),
        unlabeled_metric(
            "garrison_api_failed_logins_total", "Log-ins that were refused.", failed_logins, "counter"
        ),
    ]
