"""The child process that runs one history job (rehearsal, hunt, silence check, or the job of a feed).

It reads the node's history at low priority, and writes nothing but the spool of a rehearsal.

    in     one `ProcessOrder`
    out    `JobProgress` from time to time; the report follows the last one

After SIGTERM it reports on the events that it has read.
"""

from __future__ import annotations

import hashlib
import heapq
import math
import resource
import signal
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import groupby, islice
from pathlib import Path

import duckdb
from msgspec.structs import replace

from garrison.analysis.compile import compile_skipping_broken_files
from garrison.analysis.event import Arrival
from garrison.analysis.feed_reader import list_feed_names
from garrison.analysis.intel_fields import INTEL_FIELDS
from garrison.analysis.intel_reader import read_intel
from garrison.analysis.place_reader import list_database_files
from garrison.analysis.roster import build_roster
from garrison.analysis.source import apply_ruleset_file_changes
from garrison.core.errors import GarrisonError, PeerError, Refused, RuleError
from garrison.core.garbage import gc_disabled, reduce_gc_frequency
from garrison.core.log import printable
from garrison.core.process import begin_child, lower_priority_after_cpu_time
from garrison.core.rpc import T, decode, encode
from garrison.core.times import DAY_S, format_utc_time
from garrison.history.parts import HistoryPart
from garrison.history.reader import HistoryReader, build_agent_filter_sql
from garrison.history.rehearsal.activity import ACTIVITY_SQL, ALERTING_RULES_SQL, ActivityCounts
from garrison.history.rehearsal.changes import NodeChanges, join_node_reports
from garrison.history.rehearsal.detector import CLUSTER, MemoryAccess, Owners, find_owners
from garrison.history.rehearsal.hunt import HuntResult, IndicatorHunt
from garrison.history.rehearsal.intel_needs import list_lacking
from garrison.history.rehearsal.missing_sources import HOST_EVENTS_SQL, collect_host_sources
from garrison.history.rehearsal.new_values import MAX_CANDIDATES, NewValueSearch
from garrison.history.rehearsal.orders import FeedTask, HuntTask, ProcessOrder, RehearsalTask, SpoolSource
from garrison.history.rehearsal.past_hits import MAX_HITS, NodeHits
from garrison.history.rehearsal.replay import RulesetReplay, find_ineffective_change_warnings
from garrison.history.rehearsal.resent_events import ResentEvents
from garrison.history.rehearsal.rpc import MAX_REPORT_BYTES, JobProgress, JobState, SpoolSummary
from garrison.history.rehearsal.sigma_sources import SAMPLES_SQL, SourceSampler
from garrison.history.rehearsal.silence import NodeActivity
from garrison.history.rehearsal.spool_store import SpoolWriter, read_spool
from garrison.history.rehearsal.status import make_failed_progress, truncate_messages
from garrison.history.rehearsal.stored_verdicts import StoredVerdict
from garrison.history.ruleset_stamp_store import find_stamp_time, hash_ruleset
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

_VERDICT_SQL = """concat_ws(' ', "event.queue", coalesce("rule.id", ''), "decoder.name")"""
_IS_TRUSTED_SQL = """at_ms > ? AND NOT contains("event.origin", 'vulnerability-detector')
    AND ("rule.id" IS NULL OR try_cast("rule.id" AS INTEGER) IS NOT NULL)"""
"""SQL for the events whose stored verdict is of the present ruleset, and is their only one. Findings may have two."""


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
        self._node_count = len(process_order.order.header.nodes)
        self._spool: SpoolSummary | None = None
        self._home = Path(process_order.home) if process_order.home else None
        self._copy_key = copy.key if (copy := process_order.order.copy) else ""

    def stop(self) -> None:
        """Stop the job after the current batch of events."""
        self._is_stopped = True

    def run(self) -> tuple[JobProgress, bytes]:
        """Run the job, and return its final progress and its encoded report. The report is empty after a failure."""
        task = self._process_order.order.task
        try:
            if isinstance(task, RehearsalTask):
                job_result: object = self._run_rehearsal(task)
            elif isinstance(task, FeedTask):
                job_result = self._weigh_new_values(task)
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
        order = self._process_order
        with gc_disabled():
            replay = RulesetReplay(
                order.ruleset,
                apply_ruleset_file_changes(order.ruleset, task.files),
                since=self._period.since,
                host_name=order.host_name.encode(),
                memory_bytes=order.memory_bytes,
                shares_detection=order.shares_detection or bool(order.spools),
                ignores_each_agent=order.ignores_each_agent,
                intel=read_intel(self._home),
                roster=build_roster(order.profiles),
            )
        if order.spools:
            self._replay_spools(replay)
            self._gaps += replay.list_memory_losses()  # a live cluster has the memory of all its nodes
            self._warnings += replay.list_warnings()
            return join_node_reports(decode(order.earlier_report, NodeChanges), replay.build_report())
        if order.order.has_collector:
            self._spool = SpoolSummary(host_name=order.host_name[:255], settings=_hash_settings(order))
        if order.order.has_collector and order.shares_detection:
            self._replay_and_spool_history(replay)
        else:
            self._replay_history(replay, replay.feed)
        self._warnings += [
            *find_ineffective_change_warnings(order.ruleset, task.files),
            *replay.list_memory_losses(),
            *replay.list_warnings(),
        ]
        return replay.build_report()

    def _replay_history(self, replay: RulesetReplay, process_batch: Callable[[list[Arrival]], None]) -> None:
        order, since, logs = self._process_order, self._period.since, Path(self._process_order.logs)
        digest = hash_ruleset(logs, order.ruleset, order.host_name)

        def find_stamp() -> float | None:
            """Call this after the reader has chosen its parts, because a reload may end the stamp at any time."""
            is_usable = replay.may_use_stored_verdicts and not self._copy_key  # the stamp is this node's
            return find_stamp_time(logs, digest) if is_usable else None

        with self._open_history("events", max(0.0, since - replay.warm_up_s), since) as reader:
            stamped_at = find_stamp()
            for part in reader.parts:
                affected, _ = self._divide_events(reader, part, replay, stamped_at)
                for batch in self._split_into_batches(affected):
                    process_batch(batch)
                if self._is_stopped:
                    break
        with self._open_history("events", since, self._period.until) as reader:
            stamped_at, self._total = find_stamp(), reader.count_records(self._agents)
            for part in reader.parts:
                affected, unaffected = self._divide_events(reader, part, replay, stamped_at)
                self._feed_batches_and_report_progress(process_batch, affected)
                if self._is_stopped:
                    break
                for stored, first_ms, count in unaffected:
                    replay.count_unaffected(stored, first_ms // 1000 // DAY_S, count)
                    self._update_progress(count, first_ms / 1000)

    def _divide_events(
        self, reader: HistoryReader, part: HistoryPart, replay: RulesetReplay, stamped_at: float | None
    ) -> tuple[Iterator[list[Arrival]], list[tuple[StoredVerdict, int, int]]]:
        """Return the events of `part` that need a replay, and for the others: verdict, first time in ms, and number.

        No entry of the others spans two days.
        """
        if stamped_at is None:
            return reader.iter_event_batches(self._agents, [part]), []
        where, values = build_agent_filter_sql(self._agents)
        stamp_ms = math.ceil(stamped_at * 1000)
        sql = f"""
            SELECT {_VERDICT_SQL}, "event.queue", "decoder.name", try_cast("rule.id" AS INTEGER), min(at_ms),
                count(*)
            FROM records WHERE {where} AND {_IS_TRUSTED_SQL} GROUP BY 1, 2, 3, 4, at_ms // {DAY_S * 1000}
        """
        names, unaffected = set(), []
        for rows in reader.stream_rows([part], sql, [*values, stamp_ms]):
            for name, queue, decoder, rule_id, first_ms, count in rows:
                stored = StoredVerdict(queue, None if decoder is None else from_duckdb_text(decoder), rule_id)
                if replay.is_unaffected(stored):
                    names.add(name)
                    unaffected.append((stored, first_ms, count))
        condition = f"NOT ({_IS_TRUSTED_SQL} AND list_contains(?::VARCHAR[], {_VERDICT_SQL}))"
        return reader.iter_event_batches(
            self._agents, [part], (condition, [stamp_ms, list(names)])
        ), unaffected

    def _replay_and_spool_history(self, replay: RulesetReplay) -> None:
        """Replay the events that need no memory, and spool the others. Once the spool is full, replay all events."""
        writer, is_full = SpoolWriter(Path(self._process_order.spool_path), self._node_count), False

        def process_batch(batch: list[Arrival]) -> None:
            nonlocal is_full
            assert self._spool is not None
            left_out = batch if is_full else replay.feed_without_memory(batch)
            if not is_full and writer.try_add(left_out):
                events = sum(arrival.at >= self._period.since for arrival in left_out)
                self._spool = replace(self._spool, events=self._spool.events + events)
                return
            if not is_full:
                is_full = True
                self._gaps.append(
                    f"Too many events need the memory of detection, or the disk is too full: from "
                    f"{format_utc_time(left_out[0].at)} on, this node counted alone. Choose a shorter period."
                )
            replay.feed(left_out)

        self._replay_history(replay, process_batch)
        assert self._spool is not None
        self._spool = replace(self._spool, sha256=writer.finish(), size_bytes=writer.size_bytes)

    def _replay_spools(self, replay: RulesetReplay) -> None:
        """Replay the spools of all nodes, merged into the order of their times."""
        order = self._process_order
        for source in order.spools:
            replay.add_owner(source.node, source.host_name.encode(), order.memory_bytes // len(order.spools))
        events = heapq.merge(*map(self._read_spool, order.spools), key=lambda event: event[0].at)
        resent = ResentEvents()

        def choose_memory(event: tuple[Arrival, str, Owners]) -> tuple[Owners, MemoryAccess]:
            arrival, node, owners = event
            return owners, "counted" if owners.sender == CLUSTER and resent.add(arrival, node) else "open"

        for batch in self._split_into_batches([events]):
            for memory, run in groupby(batch, key=choose_memory):
                replay.feed([event[0] for event in run], *memory)
            self._update_progress(sum(event[0].at >= self._period.since for event in batch), batch[0][0].at)
        if resent.count:
            self._warnings.append(
                f"{resent.count:,} events are on two nodes with the same text and time. "
                "Rules that count took them once, as events that an agent sent again."
            )

    def _read_spool(self, source: SpoolSource) -> Iterator[tuple[Arrival, str, Owners]]:
        node, foreign_events = printable(source.node), 0
        own_agents = None if source.own_agents is None else {agent.encode() for agent in source.own_agents}
        try:
            for arrival in read_spool(Path(source.path), self._node_count):
                if arrival.at > self._period.until:
                    raise PeerError("an event lies after the period")
                owners, is_allowed = find_owners(arrival, source.node, own_agents)
                foreign_events += not is_allowed
                yield arrival, source.node, owners
        except PeerError as error:
            self._gaps.append(f"not read: the rest of the events of {node}: {error.reason}")
        if foreign_events:
            self._gaps.append(
                f"The restricted node {node} has {foreign_events:,} events of agents that it does not serve now: "
                "they were counted apart from the events of other nodes."
            )

    def _run_hunt(self, task: HuntTask) -> HuntResult:
        """Search the stored events for the indicators.

        For the time before the oldest event, search the alerts, which are retained longer.
        """
        hunt = IndicatorHunt(task.indicators)
        with self._open_history("events", self._period.since, self._period.until) as reader:
            self._total = reader.count_records(self._agents)
            for batch in reader.iter_candidates(
                hunt.finder, reader.parts, self._agents, decodes_audit_texts=True
            ):
                if self._is_stopped:
                    break
                hunt.feed(batch.events)
                self._update_progress(batch.read, batch.first_at)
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

    def _weigh_new_values(self, task: FeedTask) -> NodeHits:
        """Judge the events that may hold one of the values. A rehearsal reads the newest parts first."""
        order, copy = self._process_order, self._process_order.order.copy
        search = NewValueSearch(task, order, copy.node if copy else order.node)
        is_rehearsal, span_s, cut = task.max_reading_s is not None, 0.0, ""
        decodes_audit_texts = b"audit." in order.ruleset.lists.get(INTEL_FIELDS, b"")
        with self._open_history("events", self._period.since, self._period.until) as reader:
            parts = reader.parts[::-1] if is_rehearsal else reader.parts
            deadline = time.monotonic() + (task.max_reading_s or math.inf)
            for batch in reader.iter_candidates(
                search.finder, parts, decodes_audit_texts=decodes_audit_texts
            ):
                if cut or self._is_stopped:
                    self._gaps.append(
                        f"only {self._events:,} events were searched, because {cut or 'it was stopped'}"
                    )
                    break
                deadline += search.judge(batch.events)
                self._update_progress(batch.read, batch.first_at)
                span_s += batch.last_at - batch.first_at
                if time.monotonic() > deadline:
                    cut = "the time for a rehearsal was over"
                elif search.judged > MAX_CANDIDATES:
                    cut = f"more than {MAX_CANDIDATES:,} of them had to be judged"
            else:
                span_s = self._period.until - (self._first_at or self._period.until)
        if not order.keeps_events and not copy:
            self._gaps.append("its history of events is off")
        hits = search.counts.list_hits()
        if dropped := search.counts.dropped:
            self._gaps.append(f"it has more than {MAX_HITS:,} hits, so {dropped:,} events were only counted")
        return NodeHits(hits=hits, span_s=span_s)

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
            host_sources = collect_host_sources(reader.query(HOST_EVENTS_SQL))
        if not self._process_order.keeps_events and not self._copy_key:
            self._gaps.append("The history of events is off on this node, so its hosts seem to send nothing.")
        with self._open_history("alerts", self._period.since, self._period.until) as reader:
            counts.add_alerting_rules(rule for (rule,) in reader.query(ALERTING_RULES_SQL))
        if counts.is_truncated:
            self._gaps.append("There are too many senders or programs: the newest ones were not checked.")
        program = compile_skipping_broken_files(self._process_order.ruleset).program
        sampler = SourceSampler(program, self._process_order.host_name.encode())
        self._sample_sigma_sources(sampler)
        home = self._home
        lacking = list_lacking(
            has_feeds=bool(home and list_feed_names(home)),
            has_places=bool(home and list_database_files(home)),
        )
        return None if self._is_stopped else counts.build_report(program, sampler, host_sources, lacking)

    def _sample_sigma_sources(self, sampler: SourceSampler) -> None:
        if sampler.is_done:
            return
        with self._open_history("events", self._period.since, self._period.until) as reader:
            for rows in reader.stream_rows(reader.parts[::-1], SAMPLES_SQL, ()):
                for queue, origin, message, at in rows:
                    sampler.add_sample(
                        Arrival(queue, from_duckdb_text(origin), from_duckdb_text(message), at)
                    )
                if sampler.is_done or self._is_stopped:
                    break
        if sampler.is_truncated:
            self._warnings.append("There are too many kinds of events: some Sigma rules were not checked.")

    @contextmanager
    def _open_history(self, record_kind: Kind, since: float, until: float) -> Iterator[HistoryReader]:
        with HistoryReader(
            Path(self._process_order.logs), record_kind, since, until, self._copy_key
        ) as reader:
            if self._copy_key and not reader.folder.path.parent.is_dir():
                raise Refused("this node has no such copy")
            yield reader
            self._gaps += [f"not read: {error}" for error in reader.read_errors]
            sealed = sum(segment.damaged for part in reader.parts for segment in part.segments)
            if sealed or reader.damaged_lines:
                self._gaps.append(f"not read: damaged lines in the files of the {record_kind}")

    def _feed_batches_and_report_progress(
        self, process_batch: Callable[[list[Arrival]], None], event_groups: Iterable[Iterable[Arrival]]
    ) -> None:
        for batch in self._split_into_batches(event_groups):
            process_batch(batch)
            self._update_progress(len(batch), min(arrival.at for arrival in batch))

    def _split_into_batches(self, event_groups: Iterable[Iterable[T]]) -> Iterator[list[T]]:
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
            spool=self._spool,
        )


def _hash_settings(order: ProcessOrder) -> str:
    """Return a digest that is equal on all nodes that give the same verdicts."""
    ruleset = order.ruleset
    texts = [file.text for file in (*ruleset.decoders, *ruleset.rules)], sorted(ruleset.lists.items())
    thresholds = (
        ruleset.thresholds.log_alert_level,
        ruleset.thresholds.timeframe_s,
        ruleset.thresholds.is_strict,
    )
    return hashlib.sha256(encode((texts, thresholds, order.ignores_each_agent))).hexdigest()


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
