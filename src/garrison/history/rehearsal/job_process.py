"""The process of one job. It reads the node's history at low priority, and changes nothing.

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

from garrison.analysis.compile import compile_usable
from garrison.analysis.event import Arrival
from garrison.analysis.source import with_files
from garrison.core.errors import GarrisonError, RuleError
from garrison.core.garbage import gc_disabled, reduce_gc_frequency
from garrison.core.process import begin_child, lower_priority_after
from garrison.core.rpc import decode, encode
from garrison.history.reader import HistoryReader
from garrison.history.rehearsal.activity import STATEMENT, ActivityCounts
from garrison.history.rehearsal.changes import NodeChanges
from garrison.history.rehearsal.hunt import HuntResult, IndicatorHunt
from garrison.history.rehearsal.orders import HuntTask, ProcessOrder, RehearsalTask
from garrison.history.rehearsal.replay import RulesetReplay, find_change_warnings
from garrison.history.rehearsal.rpc import MAX_REPORT_BYTES, JobProgress, JobState
from garrison.history.rehearsal.silence import NodeActivity
from garrison.history.rehearsal.status import make_failed_progress, truncate_notes
from garrison.history.segments import Kind
from garrison.history.text import from_engine_text

HEAD_START_S = 1.5
"""CPU time before the priority drops."""
BATCH = 500
"""Events that pass each stage together."""
PROGRESS_EVERY_S = 0.25
"""Time between two progress reports to the node."""

_ALERTS = """
SELECT "agent.id", format('[{}] ({}) {}', "agent.id", coalesce("agent.name", ''), coalesce("log.file.path", '')),
    concat_ws(' ', log, list_string_agg(list_filter(decoded, lambda x: NOT contains(lower(log), lower(x))))),
    at_ms / 1000
FROM (
    SELECT *, coalesce("event.original", record) AS log, list_concat("related.ip", "related.hash") AS decoded
    FROM records
)
"""
"""Decoded addresses and hashes follow a log that lacks them, as the log of an added file lacks its hashes."""


class HistoryJob:
    """One order on one node. Blocking. `tell` gets the progress while the job runs."""

    def __init__(self, given: ProcessOrder, tell: Callable[[JobProgress], object]) -> None:
        self._given = given
        self._period, self._agents = given.order.header.period, given.order.agents
        self._tell = tell
        self._told_at = 0.0
        self._events = self._total = 0
        self._first_at: float | None = None
        self._notes: list[str] = []
        self._gaps: list[str] = []
        self._is_stopped = False

    def stop(self) -> None:
        """End the job after the present batch."""
        self._is_stopped = True

    def run(self) -> tuple[JobProgress, bytes]:
        """Return the last progress and the encoded report, which is empty after a failure."""
        task = self._given.order.task
        try:
            if isinstance(task, RehearsalTask):
                job_result: object = self._rehearse(task)
            else:
                job_result = self._hunt(task) if isinstance(task, HuntTask) else self._count_activity()
        except RuleError as error:
            return make_failed_progress(
                "\n".join(str(fault) for fault in error.faults if not fault.is_warning)
            ), b""
        except (GarrisonError, OSError, duckdb.Error) as error:
            return make_failed_progress(str(error)), b""
        report = b"" if job_result is None else encode(job_result)
        if len(report) > MAX_REPORT_BYTES:
            return make_failed_progress(
                f"the report has more than {MAX_REPORT_BYTES:,} bytes: choose a shorter period"
            ), b""
        return self._build_progress("stopped" if self._is_stopped else "done", report), report

    def _rehearse(self, task: RehearsalTask) -> NodeChanges:
        given, since = self._given, self._period.since
        with gc_disabled():
            replay = RulesetReplay(
                given.ruleset,
                with_files(given.ruleset, task.files),
                since=since,
                host_name=given.host_name.encode(),
                memory_bytes=given.memory_bytes,
            )
        with self._open_history("events", max(0.0, since - replay.warm_up_s), since) as reader:
            for batch in self._split_into_batches(reader.arrivals(self._agents)):
                replay.feed(batch)
        self._feed_events(replay.feed)
        self._notes += [*find_change_warnings(given.ruleset, task.files), *replay.notes()]
        return replay.report()

    def _hunt(self, task: HuntTask) -> HuntResult:
        """Search the events, and before the oldest event the alerts, because a node keeps those for longer."""
        hunt = IndicatorHunt(task.indicators)
        self._feed_events(hunt.feed)
        with self._open_history("alerts", self._period.since, self._first_at or self._period.until) as reader:
            if alerts := reader.count(self._agents):
                self._total += alerts
                self._notes.append(
                    f"For the time before the oldest kept event, only {alerts:,} alerts can be searched."
                )
                wanted = self._agents and frozenset(self._agents)
                rows = (
                    row
                    for part in reader.stream(reader.parts, _ALERTS, ())
                    for row in part
                    if wanted is None or row[0] in wanted
                )
                self._feed_batches(
                    hunt.feed,
                    [
                        (
                            Arrival("1", from_engine_text(place or ""), from_engine_text(log), at)
                            for _, place, log, at in rows
                        )
                    ],
                )
        return hunt.report()

    def _count_activity(self) -> NodeActivity | None:
        """Return None after a stop, because all sources would seem silent in the unread time."""
        counts = ActivityCounts(self._period)
        with self._open_history("events", self._period.since, self._period.until) as reader:
            self._total = reader.count()
            for row in reader.query(STATEMENT, counts.values):
                if self._is_stopped:
                    return None
                self._update_progress(*counts.add(row))
        if counts.is_cut:
            self._gaps.append("There are too many senders or programs: the newest ones were not checked.")
        return counts.report(compile_usable(self._given.ruleset).program)

    @contextmanager
    def _open_history(self, kind: Kind, since: float, until: float) -> Iterator[HistoryReader]:
        with HistoryReader(Path(self._given.logs), kind, since, until) as reader:
            yield reader
            self._gaps += [f"not read: {fault}" for fault in reader.faults]
            sealed = sum(segment.damaged for part in reader.parts for segment in part.segments)
            if sealed or reader.damaged:
                self._gaps.append(f"not read: damaged lines in the files of the {kind}")

    def _feed_events(self, feed: Callable[[list[Arrival]], None]) -> None:
        with self._open_history("events", self._period.since, self._period.until) as reader:
            self._total = reader.count(self._agents)
            self._feed_batches(feed, reader.arrivals(self._agents))

    def _feed_batches(
        self, feed: Callable[[list[Arrival]], None], parts: Iterable[Iterable[Arrival]]
    ) -> None:
        for batch in self._split_into_batches(parts):
            feed(batch)
            self._update_progress(len(batch), min(arrival.at for arrival in batch))

    def _split_into_batches(self, parts: Iterable[Iterable[Arrival]]) -> Iterator[list[Arrival]]:
        for part in map(iter, parts):
            while batch := list(islice(part, BATCH)):
                if self._is_stopped:
                    return
                yield batch

    def _update_progress(self, events: int, first_at: float) -> None:
        self._events += events
        self._first_at = min(first_at, self._first_at or first_at)
        if time.monotonic() - self._told_at >= PROGRESS_EVERY_S:
            self._told_at = time.monotonic()
            self._tell(self._build_progress("running"))

    def _build_progress(self, state: JobState, report: bytes = b"") -> JobProgress:
        return JobProgress(
            state=state,
            events=self._events,
            total=max(self._total, self._events),
            first_at=self._first_at,
            has_gaps=bool(self._gaps),
            notes=truncate_notes(dict.fromkeys(self._gaps + self._notes)),
            report_bytes=len(report),
            report_sha256=hashlib.sha256(report).hexdigest() if report else "",
        )


def main() -> None:
    """Run the node's order."""
    node = begin_child(on_terminate=signal.SIG_DFL)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(OSError):  # without memory, the kernel then ends this process instead of the node
        Path("/proc/self/oom_score_adj").write_text("1000")
    job = HistoryJob(decode(node.receive(), ProcessOrder), lambda progress: node.send(encode(progress)))
    signal.signal(signal.SIGTERM, lambda *_: job.stop())
    lower_priority_after(HEAD_START_S)
    reduce_gc_frequency()
    progress, report = job.run()
    node.send(encode(progress))
    node.send(report)


if __name__ == "__main__":
    main()
