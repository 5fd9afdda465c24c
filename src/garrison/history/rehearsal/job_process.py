"""The child process that runs one history job (rehearsal, hunt or silence check).

It reads the node's history at low priority, and changes nothing.

    in     one `ProcessOrder`
    out    `JobProgress` from time to time; the report follows the last one

After SIGTERM it reports on the events that it has read.
"""

from __future__ import annotations

import hashlib
import resource
import signal
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path

import duckdb

from garrison.analysis.compile import compile_skipping_broken_files
from garrison.analysis.event import Arrival
from garrison.analysis.source import apply_ruleset_file_changes
from garrison.core.errors import GarrisonError, RuleError
from garrison.core.garbage import gc_disabled, reduce_gc_frequency
from garrison.core.process import begin_child, lower_priority_after_cpu_time
from garrison.core.rpc import decode, encode
from garrison.history.reader import HistoryReader
from garrison.history.rehearsal.activity import ACTIVITY_SQL, ActivityCounts
from garrison.history.rehearsal.changes import NodeChanges
from garrison.history.rehearsal.hunt import HuntResult, IndicatorHunt
from garrison.history.rehearsal.orders import HuntTask, ProcessOrder, RehearsalTask
from garrison.history.rehearsal.replay import RulesetReplay, find_ineffective_change_warnings
from garrison.history.rehearsal.rpc import MAX_REPORT_BYTES, JobProgress, JobState
from garrison.history.rehearsal.silence import NodeActivity
from garrison.history.rehearsal.status import make_failed_progress, truncate_messages
from garrison.history.segments import Kind
from garrison.history.text import from_duckdb_text

NORMAL_PRIORITY_CPU_S = 1.5
"""CPU time that the job may use before its priority is lowered."""
BATCH_EVENTS = 500
"""Number of events processed in one batch."""
PROGRESS_INTERVAL_S = 0.25
"""Time between two progress reports to the node."""

_ALERT_TEXTS_SQL = """
SELECT "agent.id", format('[{}] ({}) {}', "agent.id", coalesce("agent.name", ''), coalesce("log.file.path", '')),
    concat_ws(' ', log, list_string_agg(list_filter(decoded, lambda x: NOT contains(lower(log), lower(x))))),
    at_ms / 1000
FROM (
    SELECT *, coalesce("event.original", record) AS log, list_concat("related.ip", "related.hash") AS decoded
    FROM records
)
"""
"""SQL for the searchable text of each alert.

Decoded addresses and hashes are appended if the log text lacks them, as in the alert about an added file.
"""


class HistoryJob:
    """Runs one rehearsal, hunt or silence check over this node's history.

    Blocking. Calls `on_progress` while the job runs.
    """

    def __init__(self, process_order: ProcessOrder, on_progress: Callable[[JobProgress], object]) -> None:
        self._process_order = process_order
        self._period, self._agents = process_order.order.header.period, process_order.order.agents
        self._on_progress = on_progress
        self._progress_reported_at = 0.0
        self._events = self._total = 0
        self._first_at: float | None = None
        self._warnings: list[str] = []
        self._gaps: list[str] = []
        self._is_stopped = False

    def stop(self) -> None:
        """Stop the job after the current batch of events."""
        self._is_stopped = True

    def run(self) -> tuple[JobProgress, bytes]:
        """Run the job, and return its final progress and its encoded report. The report is empty after a failure."""
        task = self._process_order.order.task
        try:
            if isinstance(task, RehearsalTask):
                job_result: object = self._run_rehearsal(task)
            else:
                job_result = (
                    self._run_hunt(task) if isinstance(task, HuntTask) else self._count_log_source_activity()
                )
        except RuleError as error:
            return make_failed_progress(
                "\n".join(str(diagnostic) for diagnostic in error.faults if not diagnostic.is_warning)
            ), b""
        except (GarrisonError, OSError, duckdb.Error) as error:
            return make_failed_progress(str(error)), b""
        report = b"" if job_result is None else encode(job_result)
        if len(report) > MAX_REPORT_BYTES:
            return make_failed_progress(
                f"the report has more than {MAX_REPORT_BYTES:,} bytes: choose a shorter period"
            ), b""
        return self._build_progress("stopped" if self._is_stopped else "done", report), report

    def _run_rehearsal(self, task: RehearsalTask) -> NodeChanges:
        process_order, since = self._process_order, self._period.since
        with gc_disabled():
            replay = RulesetReplay(
                process_order.ruleset,
                apply_ruleset_file_changes(process_order.ruleset, task.files),
                since=since,
                host_name=process_order.host_name.encode(),
                memory_bytes=process_order.memory_bytes,
            )
        with self._open_history("events", max(0.0, since - replay.warm_up_s), since) as reader:
            for batch in self._split_into_batches(reader.iter_event_batches(self._agents)):
                replay.feed(batch)
        self._feed_all_events_of_period(replay.feed)
        self._warnings += [
            *find_ineffective_change_warnings(process_order.ruleset, task.files),
            *replay.list_warnings(),
        ]
        return replay.build_report()

    def _run_hunt(self, task: HuntTask) -> HuntResult:
        """Search the stored events for the indicators.

        For the time before the oldest event, search the alerts, which are retained longer.
        """
        hunt = IndicatorHunt(task.indicators)
        self._feed_all_events_of_period(hunt.feed)
        with self._open_history("alerts", self._period.since, self._first_at or self._period.until) as reader:
            if alerts := reader.count_records(self._agents):
                self._total += alerts
                self._warnings.append(
                    f"For the time before the oldest kept event, only {alerts:,} alerts can be searched."
                )
                agent_ids = self._agents and frozenset(self._agents)
                rows = (
                    row
                    for part in reader.stream_rows(reader.parts, _ALERT_TEXTS_SQL, ())
                    for row in part
                    if agent_ids is None or row[0] in agent_ids
                )
                self._feed_batches_and_report_progress(
                    hunt.feed,
                    [
                        (
                            Arrival("1", from_duckdb_text(location or ""), from_duckdb_text(log), timestamp)
                            for _, location, log, timestamp in rows
                        )
                    ],
                )
        return hunt.build_report()

    def _count_log_source_activity(self) -> NodeActivity | None:
        """Return this node's event activity for the silence check.

        Return None if the job was stopped early, because a partial count would make all log sources appear silent.
        """
        counts = ActivityCounts(self._period)
        with self._open_history("events", self._period.since, self._period.until) as reader:
            self._total = reader.count_records()
            for row in reader.query(ACTIVITY_SQL, counts.values):
                if self._is_stopped:
                    return None
                self._update_progress(*counts.add_row(row))
        if counts.is_truncated:
            self._gaps.append("There are too many senders or programs: the newest ones were not checked.")
        return counts.build_report(compile_skipping_broken_files(self._process_order.ruleset).program)

    @contextmanager
    def _open_history(self, record_kind: Kind, since: float, until: float) -> Iterator[HistoryReader]:
        with HistoryReader(Path(self._process_order.logs), record_kind, since, until) as reader:
            yield reader
            self._gaps += [f"not read: {error}" for error in reader.read_errors]
            sealed = sum(segment.damaged for part in reader.parts for segment in part.segments)
            if sealed or reader.damaged_lines:
                self._gaps.append(f"not read: damaged lines in the files of the {record_kind}")

    def _feed_all_events_of_period(self, process_batch: Callable[[list[Arrival]], None]) -> None:
        with self._open_history("events", self._period.since, self._period.until) as reader:
            self._total = reader.count_records(self._agents)
            self._feed_batches_and_report_progress(process_batch, reader.iter_event_batches(self._agents))

    def _feed_batches_and_report_progress(
        self, process_batch: Callable[[list[Arrival]], None], event_groups: Iterable[Iterable[Arrival]]
    ) -> None:
        for batch in self._split_into_batches(event_groups):
            process_batch(batch)
            self._update_progress(len(batch), min(arrival.at for arrival in batch))

    def _split_into_batches(self, event_groups: Iterable[Iterable[Arrival]]) -> Iterator[list[Arrival]]:
        for part in map(iter, event_groups):
            while batch := list(islice(part, BATCH_EVENTS)):
                if self._is_stopped:
                    return
                yield batch

    def _update_progress(self, event_count: int, oldest_event_time: float) -> None:
        self._events += event_count
        self._first_at = min(oldest_event_time, self._first_at or oldest_event_time)
        if time.monotonic() - self._progress_reported_at >= PROGRESS_INTERVAL_S:
            self._progress_reported_at = time.monotonic()
            self._on_progress(self._build_progress("running"))

    def _build_progress(self, state: JobState, report: bytes = b"") -> JobProgress:
        return JobProgress(
            state=state,
            events=self._events,
            total=max(self._total, self._events),
            first_at=self._first_at,
            has_gaps=bool(self._gaps),
            notes=truncate_messages(dict.fromkeys(self._gaps + self._warnings)),
            report_bytes=len(report),
            report_sha256=hashlib.sha256(report).hexdigest() if report else "",
        )


def main() -> None:
    """Read the job description (`JobOrder`) from the parent process, run the job, and send back its progress and
    report.
    """
    node = begin_child(on_terminate=signal.SIG_DFL)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(OSError):  # without memory, the kernel then ends this process instead of the node
        Path("/proc/self/oom_score_adj").write_text("1000")
    job = HistoryJob(decode(node.receive(), ProcessOrder), lambda progress: node.send(encode(progress)))
    signal.signal(signal.SIGTERM, lambda *_: job.stop())
    lower_priority_after_cpu_time(NORMAL_PRIORITY_CPU_S)
    reduce_gc_frequency()
    progress, report = job.run()
    node.send(encode(progress))
    node.send(report)


if __name__ == "__main__":
    main()
