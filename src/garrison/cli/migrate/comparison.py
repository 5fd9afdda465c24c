"""Replays the stored events of a former manager, and compares each verdict with the stored one. Pure.

The events pass the same `Detector` as in a rehearsal, with their own times. A mismatch is a difference only if the
files hold everything that the verdict depends on. Otherwise the record counts as not compared, with its reason.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime

from garrison.alerts.plain_alert import make_description_plain
from garrison.alerts.rotation import ARCHIVES_JSON
from garrison.analysis.event import FROM_NETWORK, FROM_WINDOWS, Arrival, Verdict
from garrison.analysis.modules.stored_windows_event import to_agent_message
from garrison.analysis.native import MAX_ACCUMULATED_AGE_S
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.analysis.starter import is_starter_ruleset_file
from garrison.cli.migrate.memory_uses import MemoryUse, MemoryUses
from garrison.cli.migrate.records import StoredRecord
from garrison.cli.migrate.report import (
    EXPLANATIONS,
    Difference,
    MigrationReport,
    NotCompared,
    Reason,
    RuleMatch,
    Sample,
)
from garrison.core.log import printable
from garrison.core.times import DAY_S
from garrison.history.rehearsal.detector import Detector
from garrison.wire.event_line import LOG

MAX_SAMPLES = 3
"""Records that are shown for each pair of verdicts and for each reason. All records are counted."""
MAX_LOG_CHARS = 2_000
MAX_NAMED_PAUSES = 10
ACCUMULATED = MemoryUse(anchor_id=None, span_s=MAX_ACCUMULATED_AGE_S, crosses_agents=False)
"""The use of the memory by a decoder with `<accumulate/>`."""

STARTER_CAUSE = "no rule of yours matches, so Garrison's starter ruleset answers"
MISSING_CAUSE = "the new ruleset lacks the former rule"
LEVEL_CAUSE = "the former rule has another level now"

_QUEUES = {b"EventChannel": FROM_WINDOWS, b"rootcheck": "9", b"syscollector": "d", b"wodle_cis-cat": "e"}
_STATUS_LOGS = (b"ossec: ", b"wazuh: ")
_STARTED_LOGS = (b"ossec: Manager started.", b"ossec: Ossec started.")
_ADDRESS = re.compile(rb"\d+\.\d+\.\d+\.\d+|[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*")

_Change = tuple[RuleMatch | None, RuleMatch | None]


class VerdictComparison:
    """Adds its findings to `report`. Events before `since` only fill the memory.

    `addresses` has the registered address of each agent by name, because rules see it in the location.
    """

    def __init__(
        self,
        program: Program,
        report: MigrationReport,
        *,
        since: float,
        addresses: Mapping[bytes, bytes],
        host_name: bytes,
        memory_bytes: int,
    ) -> None:
        self._report, self._since, self._addresses = report, since, addresses
        self._analyzer = Analyzer(program, host_name=host_name, memory_bytes=memory_bytes, shares=True)
        self._detector = Detector(self._analyzer, self._analyzer, self._analyzer)
        self._uses = MemoryUses(program)
        self._rules = {rule.info.id: rule.info for rule in reversed(program.rules)}
        self._agent_ids: dict[bytes, int] = {}
        self._differences: dict[_Change, Difference] = {}
        self._added: dict[_Change, Difference] = {}
        self._not_compared: dict[Reason, NotCompared] = {}
        self._last_at = since
        self._period: tuple[float, float] | None = None
        self._pauses: list[str] = []
        self._unarchived = 0
        self._is_after_gap = True
        self._gap_at = 0.0
        """The last time before which the replay may lack events that the former manager counted."""
        self._doubted_at: dict[tuple[bytes, int | None], float] = {}
        """The last mismatch of a count that a gap explains. A count stays out of step while its events go on."""
        self._unpaired: dict[tuple[bytes, _Change], StoredRecord] = {}
        """The last mismatch of each count. The opposite mismatch may follow, if the count only ends elsewhere."""

    def feed(self, record: StoredRecord) -> None:
        """Replay the next event, and count its result."""
        self._track_gaps(record)
        obstacle = _find_obstacle_to_replay(record)
        verdict = None if obstacle else self._replay(record)
        if record.at < self._since and obstacle != "damaged":
            return
        self._report.records += 1
        before, after = record.rule, _to_match(verdict, record)
        if before is None and after is not None and verdict is not None:
            record.description = make_description_plain(verdict)
        obstacle = obstacle or record.obstacle
        if obstacle is None and before == after:
            self._report.same += 1
        elif before is not None and self._find_present_match(before) != before:
            self._add_difference(record, self._find_present_match(before) if obstacle else after)
        elif obstacle is not None or record.may_have_more_lines:
            self._add_not_compared(record, obstacle or "several_lines")
        elif (use := self._find_memory_use(before, verdict)) is not None:
            self._judge_use_of_memory(record, after, use)
        else:
            self._add_difference(record, after)

    def finish(self, now: float) -> None:
        """Write the remaining findings to the report. A period with a given start ends at `now`."""
        if self._since and now - self._last_at > DAY_S:
            self._pauses.append(f"from {format_time(self._last_at)} to {format_time(now)}")
        for (_, (_, after)), record in self._unpaired.items():
            self._add_difference(record, after)
        report, memory = self._report, self._analyzer.state.memory
        report.differences = list(self._differences.values())
        report.added_alerts = list(self._added.values())
        report.not_compared = list(self._not_compared.values())
        if self._period is not None:
            report.first, report.last = map(format_time, self._period)
        if self._unarchived:
            report.gaps.append(
                f"{self._unarchived} alerts are in no archive, so the events around them that raised no alert are "
                "unknown. To check those too, switch on <logall_json> for some days."
            )
        if self._pauses:
            more = ", ..." if len(self._pauses) > MAX_NAMED_PAUSES else ""
            report.gaps.append(
                f"The files have no records {', '.join(self._pauses[:MAX_NAMED_PAUSES])}{more}."
            )
        if memory.unfinished:
            report.gaps.append(
                f"{memory.unfinished} events took too long: some patterns counted as not matching."
            )
        if dropped := sum(memory.count_evicted().values()):
            report.gaps.append(f"The memory of detection dropped {dropped} entries: counts may lack alerts.")

    def _track_gaps(self, record: StoredRecord) -> None:
        if record.obstacle == "damaged":
            self._is_after_gap = True
            return
        at = record.at
        is_after_pause = self._last_at > 0 and at - self._last_at > DAY_S
        if is_after_pause:
            self._pauses.append(f"from {format_time(self._last_at)} to {format_time(at)}")
        if self._is_after_gap or is_after_pause or not record.is_archived or record.log in _STARTED_LOGS:
            self._gap_at = at
        self._last_at, self._is_after_gap = at, False
        if at >= self._since:
            first, last = self._period or (at, at)
            self._period = min(first, at), max(last, at)
            self._unarchived += not record.is_archived

    def _replay(self, record: StoredRecord) -> Verdict | None:
        """Return the verdict that stands for the event, or None if its decoder refuses it. Count its added alerts.

        Each event passes the decoder of live events. A record gets an obstacle if no message leads to its log.
        """
        location, log, queue = record.location, record.log or b"", _choose_queue(record)
        if record.agent:
            number = self._agent_ids.setdefault(record.agent, len(self._agent_ids) + 1)
            address = record.address or self._addresses.get(record.agent, b"any")
            location = b"[%03d] (%s) %s->%s" % (number, record.agent, address, location)
        message = to_agent_message(log) if queue == FROM_WINDOWS else log
        decoded = self._analyzer.decode(Arrival(queue, location, message, record.at))
        if queue == FROM_WINDOWS and (decoded is None or decoded.event.full_log != log):
            record.obstacle = "windows_event"
            return None
        if decoded is None:
            return None
        verdicts = self._detector.core.detect(decoded)
        for verdict in verdicts[1:]:
            if verdict.rule is not None and not verdict.layer and self._detector.is_shared(verdict.rule.id):
                verdicts[0] = (
                    verdict  # on a stock manager, a count across agents answers in place of the rule
                )
            elif verdict.rule is not None and verdict.is_alert and record.at >= self._since:
                added = RuleMatch(verdict.rule.id, verdict.rule.level)
                _count_change(self._added, record, added, make_description_plain(verdict), "")
        return verdicts[0]

    def _find_present_match(self, stored: RuleMatch) -> RuleMatch | None:
        rule = self._rules.get(stored.id)
        return None if rule is None else RuleMatch(rule.id, rule.level)

    def _find_memory_use(self, before: RuleMatch | None, verdict: Verdict | None) -> MemoryUse | None:
        new_id = verdict.rule.id if verdict and verdict.rule else None
        if before is None and verdict and verdict.rule and is_starter_ruleset_file(verdict.rule.path):
            return None  # the former manager lacks this rule, whatever it remembered
        use = self._uses.find_explanation(before.id if before else None, new_id)
        decoder = verdict.event.decoder if verdict else None
        return use or (ACCUMULATED if decoder is not None and decoder.accumulates else None)

    def _judge_use_of_memory(self, record: StoredRecord, after: RuleMatch | None, use: MemoryUse) -> None:
        if use.span_s is None:
            self._add_not_compared(record, "earlier_state")
            return
        sender = b"" if use.crosses_agents else record.agent
        if record.at <= max(self._gap_at, self._doubted_at.get((sender, use.anchor_id), 0)) + use.span_s:
            self._doubted_at[sender, use.anchor_id] = record.at
            self._add_not_compared(record, "earlier_events")
            return
        opposite = self._unpaired.get((sender, (after, record.rule)))
        if opposite is not None and record.at - opposite.at <= use.span_s:
            del self._unpaired[sender, (after, record.rule)]
            self._add_not_compared(opposite, "shifted_count")
            self._add_not_compared(record, "shifted_count")
            return
        if (earlier := self._unpaired.get((sender, (record.rule, after)))) is not None:
            self._add_difference(earlier, after)
        self._unpaired[sender, (record.rule, after)] = record

    def _add_difference(self, record: StoredRecord, after: RuleMatch | None) -> None:
        description = record.description or (self._rules[after.id].description if after else b"")
        _count_change(self._differences, record, after, description, self._name_cause(record.rule, after))

    def _name_cause(self, before: RuleMatch | None, after: RuleMatch | None) -> str:
        if before is not None and (present := self._find_present_match(before)) != before:
            return MISSING_CAUSE if present is None else LEVEL_CAUSE
        return STARTER_CAUSE if after and is_starter_ruleset_file(self._rules[after.id].path) else ""

    def _add_not_compared(self, record: StoredRecord, reason: Reason) -> None:
        if reason not in self._not_compared:
            self._not_compared[reason] = NotCompared(reason=reason, explanation=EXPLANATIONS[reason])
        group = self._not_compared[reason]
        group.count += 1
        if record.rule is not None:
            group.rules[record.rule.id] = group.rules.get(record.rule.id, 0) + 1
        if len(group.samples) < MAX_SAMPLES:
            group.samples.append(_to_sample(record))


def format_time(at: float) -> str:
    """Return a Unix time as local time with its zone, in a form that `--since` accepts."""
    return datetime.fromtimestamp(at).astimezone().isoformat(timespec="seconds")


def _count_change(
    changes: dict[_Change, Difference],
    record: StoredRecord,
    after: RuleMatch | None,
    description: bytes,
    cause: str,
) -> None:
    time_text = format_time(record.at)
    difference = changes.get((record.rule, after))
    if difference is None:
        difference = changes[record.rule, after] = Difference(
            before=record.rule,
            after=after,
            description=printable(description),
            cause=cause,
            first=time_text,
            last=time_text,
        )
    difference.count += 1
    difference.first, difference.last = min(difference.first, time_text), max(difference.last, time_text)
    if len(difference.samples) < MAX_SAMPLES:
        difference.samples.append(_to_sample(record))


def _find_obstacle_to_replay(record: StoredRecord) -> Reason | None:
    if record.obstacle == "damaged":
        return "damaged"
    if not (record.log or b"").startswith(_STATUS_LOGS):
        if record.location in (b"syscheck", b"syscheck-registry"):
            return "file_integrity"
        if record.location == b"sca":
            return "assessment"
    return "no_log" if record.log is None else None


def _choose_queue(record: StoredRecord) -> str:
    """Return the queue of the event. The files do not store it, but each module has a fixed location."""
    if not record.agent and _ADDRESS.fullmatch(record.location):
        return FROM_NETWORK
    return _QUEUES.get(record.location, LOG)


def _to_match(verdict: Verdict | None, record: StoredRecord) -> RuleMatch | None:
    """Return the verdict as the record's file would show it. Only archives.json has rules that raise no alert."""
    if verdict is None or verdict.rule is None or verdict.rule.level == 0:
        return None
    shows_quiet_rules = record.stream is ARCHIVES_JSON and not record.is_alert
    if verdict.is_alert or (shows_quiet_rules and not is_starter_ruleset_file(verdict.rule.path)):
        return RuleMatch(verdict.rule.id, verdict.rule.level)
    return None


def _to_sample(record: StoredRecord) -> Sample:
    return Sample(
        file=printable(record.file),
        line=record.line,
        time=format_time(record.at),
        agent=printable(record.agent),
        location=printable(record.location),
        log=printable(record.log or b"", MAX_LOG_CHARS),
    )
