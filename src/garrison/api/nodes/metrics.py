"""A node's metrics in the text format of Prometheus. Pure.

    # HELP garrison_events_total Events by stage.
    # TYPE garrison_events_total counter
    garrison_events_total{stage="received"} 340.0

Label values are always escaped, although they come only from our code or from the operator.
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
from garrison.core.tally import DELAY_BUCKETS_S, RESPONSE_TIME_BUCKETS_S

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


def build_unlabeled_metric(name: str, help_text: str, value: float, metric_type: str = "gauge") -> Metric:
    """Build a Prometheus metric with one sample and no labels. The name of a counter must end in `_total`."""
    metric = Metric(name.removesuffix("_total"), help_text, metric_type)
    metric.add_sample(name, {}, value)
    return metric


def build_labeled_metric(
    label: str, name: str, help_text: str, values: Mapping[Any, float], metric_type: str = "gauge"
) -> Metric:
    """Build a Prometheus metric with one sample per entry of `values`, whose key becomes the value of `label`."""
    metric = Metric(name.removesuffix("_total"), help_text, metric_type)
    for key, value in values.items():
        metric.add_sample(name, {label: str(key)}, value)
    return metric


def build_histogram_metric(
    name: str, help_text: str, bounds: Sequence[float], counts: Sequence[int], total_s: float
) -> Metric:
    """Build a Prometheus histogram of durations.

    `counts` has one entry per bound, plus one for `+Inf`; `total_s` is the sum of all durations.
    """
    ends = [*(f"{bound:g}" for bound in bounds), "+Inf"]
    return HistogramMetricFamily(name, help_text, list(zip(ends, accumulate(counts), strict=True)), total_s)


def encode_metrics(metrics: Iterable[Metric]) -> bytes:
    """Encode the metrics in the Prometheus text format."""
    return generate_latest(SimpleNamespace(collect=lambda: metrics))


def build_node_metrics(report: MetricFigures) -> list[Metric]:
    """Build the Prometheus metrics from a node's response to `ShowMetrics`."""
    return [
        *_build_status_metrics(report),
        *_build_disk_and_memory_metrics(report),
        *_build_event_metrics(report),
        *_build_cluster_metrics(report),
        *_build_alert_output_metrics(report.status.outputs),
    ]


def _build_status_metrics(node_metrics: MetricFigures) -> list[Metric]:
    parts = {part.name: part.running for part in node_metrics.status.parts}
    return [
        build_labeled_metric(
            "version",
            "garrison_build_info",
            "The version of Garrison; always 1.",
            {node_metrics.status.version: 1},
        ),
        build_unlabeled_metric(
            "garrison_start_time_seconds",
            "Start of the node, in seconds since 1970.",
            node_metrics.started_at,
        ),
        build_unlabeled_metric(
            "garrison_accepting_agents",
            "Whether the node takes new connections of agents.",
            node_metrics.status.open,
        ),
        build_unlabeled_metric(
            "garrison_alarms", "Critical problems of this node.", len(node_metrics.status.alarms)
        ),
        build_unlabeled_metric(
            "garrison_ready", "Whether agents and tools are served.", node_metrics.status.ready
        ),
        build_unlabeled_metric(
            "garrison_connections", "Agents that are connected to this node.", node_metrics.status.agents
        ),
        build_unlabeled_metric(
            "garrison_waiting_agents", "Agents in the admission queue.", node_metrics.status.waiting
        ),
        build_unlabeled_metric("garrison_rules", "Rules that are in use.", node_metrics.status.rules),
        build_unlabeled_metric(
            "garrison_problems", "Problems of this node.", len(node_metrics.status.problems)
        ),
        build_labeled_metric("part", "garrison_part_running", "Whether a part of the node runs.", parts),
        build_labeled_metric(
            "level",
            "garrison_logged_total",
            "Warnings and errors in the node's log.",
            node_metrics.logged,
            "counter",
        ),
    ]


def _build_disk_and_memory_metrics(node_metrics: MetricFigures) -> list[Metric]:
    free = {folder: free for folder, (free, size) in node_metrics.disks.items() if size}
    sizes = {folder: node_metrics.disks[folder][1] for folder in free}
    return [
        build_labeled_metric(
            "folder", "garrison_disk_free_bytes", "Free space of the file system of a folder.", free
        ),
        build_labeled_metric(
            "folder", "garrison_disk_size_bytes", "Size of the file system of a folder.", sizes
        ),
        build_labeled_metric(
            "file",
            "garrison_certificate_end_timestamp_seconds",
            "Time at which a certificate of the node ends.",
            node_metrics.certificate_ends,
        ),
        build_labeled_metric(
            "process",
            "garrison_resident_memory_bytes",
            "Resident memory of the node and its children.",
            node_metrics.resident_bytes,
        ),
        build_labeled_metric(
            "kind",
            "garrison_host_memory_bytes",
            "Total and available memory of the host.",
            node_metrics.host_memory,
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
        build_labeled_metric(
            "stage",
            "garrison_events_total",
            "Events by stage: alerted and written are alerts.",
            stages,
            "counter",
        ),
        build_labeled_metric(
            "level", "garrison_alerts_total", "Alerts by the level of their rule.", levels, "counter"
        ),
        build_unlabeled_metric(
            "garrison_events_waiting", "Events in the queue of the analysis.", report.status.unjudged
        ),
        build_unlabeled_metric(
            "garrison_outputs_waiting_bytes",
            "Bytes that wait to be written to outputs.",
            report.waiting_bytes,
        ),
        build_histogram_metric(
            "garrison_alert_latency_seconds",
            "Time from an event's arrival until its alert is written.",
            DELAY_BUCKETS_S,
            alerts.waits,
            alerts.waited_s,
        ),
        build_unlabeled_metric(
            "garrison_failed_total", "Events that could not be analyzed.", report.status.failed, "counter"
        ),
        build_unlabeled_metric(
            "garrison_lost_total",
            "Events that were lost with a process that ended.",
            report.status.lost,
            "counter",
        ),
        build_labeled_metric(
            "kind",
            "garrison_dropped_total",
            "Things that were dropped, cut or refused at a limit.",
            report.status.dropped,
            "counter",
        ),
        build_unlabeled_metric(
            "garrison_budget_waits_total",
            "Times that a sender was over a budget.",
            report.status.budget_waits,
            "counter",
        ),
        build_unlabeled_metric(
            "garrison_unfinished_total", "Events that took too long.", report.status.unfinished, "counter"
        ),
        build_labeled_metric(
            "outcome",
            "garrison_responses_total",
            "Active responses ordered by rules, by outcome.",
            report.status.responses,
            "counter",
        ),
        build_labeled_metric(
            "reason",
            "garrison_host_drops_total",
            "Messages about hosts, answers to them, and alerts about vulnerabilities that were dropped.",
            report.status.host_drops,
            "counter",
        ),
        build_labeled_metric(
            "memory",
            "garrison_forgotten_total",
            "Entries that bounded memory dropped.",
            report.status.forgotten,
            "counter",
        ),
    ]


def _build_alert_output_metrics(outputs: Sequence[OutputStatus]) -> list[Metric]:
    def build_metric(name: str, help_text: str, get_value: Callable[[OutputStatus], float]) -> Metric:
        kind = "counter" if name.endswith("_total") else "gauge"
        return build_labeled_metric(
            "output",
            f"garrison_output_{name}",
            help_text,
            {output.name: get_value(output) for output in outputs},
            kind,
        )

    return [
        build_metric(
            "up", "Whether the last try of an output worked.", lambda output: output.state != "failing"
        ),
        build_metric(
            "lag_seconds", "Age of the oldest alert that is not delivered.", lambda output: output.lag_s
        ),
        build_metric(
            "lag_bytes",
            "Bytes of the alert files that an output has not delivered.",
            lambda output: output.lag_bytes,
        ),
        build_metric(
            "delivered_total", "Alerts that the destination accepted.", lambda output: output.delivered
        ),
        build_metric(
            "dead_letters_total",
            "Alerts that the destination refused permanently.",
            lambda output: output.refused,
        ),
        build_metric("failures_total", "Tries that failed and are repeated.", lambda output: output.failures),
    ]


def _build_cluster_metrics(report: MetricFigures) -> list[Metric]:
    return [
        build_labeled_metric(
            "status", "garrison_agents", "Agents of the cluster by state.", report.agents_by_status
        ),
        build_unlabeled_metric("garrison_master", "Whether this node is the master.", report.is_master),
        build_unlabeled_metric(
            "garrison_lease_changes_total",
            "Changes of the master that this node saw.",
            report.lease_changes,
            "counter",
        ),
        build_unlabeled_metric(
            "garrison_engine_connected",
            "Whether the node is connected to a member of the cluster engine.",
            report.status.engine == "connected",
        ),
        build_unlabeled_metric(
            "garrison_engine_takes_writes", "Whether the engine has a majority.", report.takes_writes
        ),
        build_labeled_metric(
            "member",
            "garrison_engine_lag",
            "Entries that a live member of the engine is behind.",
            report.engine_lag,
        ),
    ]


def build_api_metrics(
    responses_by_status: Mapping[int, int],
    duration_buckets: Sequence[int],
    total_duration_s: float,
    connections: int,
    failed_logins: int,
) -> list[Metric]:
    """Build the Prometheus metrics of the API server.

    `duration_buckets` holds the counts for the bounds in `RESPONSE_TIME_BUCKETS_S`.
    """
    by_status = dict(sorted(responses_by_status.items()))
    return [
        build_labeled_metric(
            "status", "garrison_api_answers_total", "Answers by status.", by_status, "counter"
        ),
        build_histogram_metric(
            "garrison_api_answer_seconds",
            "Time until an answer began.",
            RESPONSE_TIME_BUCKETS_S,
            duration_buckets,
            total_duration_s,
        ),
        build_unlabeled_metric("garrison_api_connections", "Connections to the API's port.", connections),
        build_unlabeled_metric(
            "garrison_api_failed_logins_total", "Log-ins that were refused.", failed_logins, "counter"
        ),
    ]
