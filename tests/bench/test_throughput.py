"""The evaluation of rates: held rates, lost events and the figures of a run."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path

import pytest

from garrison.bench.options import BenchmarkOptions
from garrison.bench.plan import LoadLimits
from garrison.bench.result import parse_result
from garrison.bench.run import BenchmarkRun
from garrison.bench.scenarios.throughput import RateStep, record_throughput_summary
from garrison.bench.table import format_result
from garrison.bench.tools_client import ANALYSISD_STATE_FILE, fetch_received_event_count


def step(wished: float, **changes: object) -> RateStep:
    usual: dict[str, object] = {
        "wished": wished, "sent": wished, "alerts": wished / 2, "marks_sent": 100, "marks_found": 100,
        "received": int(wished * 10), "events": int(wished * 10), "drained_s": 0.1, "median_s": 0.02, "p99_s": 0.05,
        "max_s": 0.06, "cpu_s": wished / 1000, "slowed": 0, "wall_s": 10.0,
    }  # fmt: skip
    return RateStep(**(usual | changes))  # type: ignore[arg-type]


def run(tmp_path: Path) -> BenchmarkRun:
    options = BenchmarkOptions(scenario="throughput", agents=10, seconds=10.0)
    return BenchmarkRun(
        options=options, targets=(), limits=LoadLimits(files=1000, ports=20000, cores=2), folder=tmp_path
    )


def test_a_rate_counts_as_sustained_only_if_events_are_sent_on_time_and_processed_quickly() -> None:
    assert step(1000).is_sustained
    assert not step(1000, sent=900.0).is_sustained
    assert not step(1000, drained_s=5.0).is_sustained
    assert not step(1000, p99_s=5.0).is_sustained
    assert not step(1000, marks_found=0, p99_s=0.0).is_sustained


def test_lost_events_equal_sent_events_minus_the_managers_received_count() -> None:
    assert step(1000, received=9990).lost_events == 10
    assert step(1000, received=10_005).lost_events == 0


@pytest.mark.parametrize(("received", "marks_found"), [(None, 100), (None, 97), (10_000, 97)])
def test_event_loss_is_unknown_if_the_received_count_is_missing_or_inconsistent(
    tmp_path: Path, received: int | None, marks_found: int
) -> None:
    made, uncounted = run(tmp_path), step(2000, events=10_000, received=received, marks_found=marks_found)
    record_throughput_summary(made, [step(1000), uncounted])
    assert uncounted.to_result_row()["lost"] == "unknown"
    assert re.search(r"events lost +unknown", format_result(parse_result(made.result.to_json(), "x")))
    assert any("at least 3 events" in problem for problem in made.result.problems) is (marks_found < 100)


@pytest.mark.parametrize(("dropped", "accepted"), [("events_dropped='30'\n", 70), ("", None)])
def test_events_dropped_by_a_wazuh_manager_are_not_counted_as_received(
    tmp_path: Path, dropped: str, accepted: int | None
) -> None:
    (tmp_path / ANALYSISD_STATE_FILE).parent.mkdir(parents=True)
    (tmp_path / ANALYSISD_STATE_FILE).write_text(f"events_received='100'\n{dropped}")
    assert asyncio.run(fetch_received_event_count(tmp_path)) == accepted


def test_throughput_metrics_are_computed_from_the_highest_sustained_rate(tmp_path: Path) -> None:
    made = run(tmp_path)
    record_throughput_summary(
        made, [step(1000), step(2000, p99_s=0.07), step(2400), step(4000, sent=3000.0, drained_s=9.0)]
    )
    figures = {name: figure.value for name, figure in made.result.figures.items()}
    assert figures["throughput: highest rate held"] == 2400
    assert figures["throughput: events per CPU second"] == 10_000
    assert figures["throughput: line to alert at 80 %, 99 %"] == 0.05
    assert figures["beyond: sent"] == 3000
    assert made.result.problems == []


def test_the_benchmark_reports_problems_if_events_are_lost_and_no_event_rate_is_sustained(
    tmp_path: Path,
) -> None:
    made = run(tmp_path)
    record_throughput_summary(made, [step(1000, drained_s=9.0, received=9000)])
    assert made.result.problems == [
        "not even 1,000 events/s were held",
        "1000 events were sent and are not known to have been analyzed",
    ]
