"""The analyzer's part of the cluster's detection. It does no input or output: `service` drives it with commands.

Most events are evaluated at once. An event waits in three cases, and later events of its sender wait behind it:

    the memory of its agent is not loaded yet           at most MEMORY_WAIT_S, then it counts without
    the master must decide `ignore` or `if_fts`         at most MASTER_WAIT_S, then this node decides
    it has no agent and needs the memory                the master evaluates it; later events pass it

Once the master is silent for MASTER_WAIT_S, the session counts alone, and nothing waits. It keeps its facts, and the
master counts them later. An alert may then come twice.
"""

from __future__ import annotations

import logging
import zlib
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from hashlib import blake2b
from itertools import chain
from typing import Any, TypeVar, cast

from garrison.analysis.event import LOCAL_AGENT, Arrival, Event, Verdict
from garrison.analysis.memory import make_ignore_key
from garrison.analysis.memory_table import Key, Scope
from garrison.analysis.run import DecodedEvent
from garrison.analysis.sharing import Fact, Progress, SharingAnalyzer, Suspended
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError, Refused
from garrison.correlation import messages
from garrison.correlation.checkpoint import ROW_BYTES, ScopeLog
from garrison.correlation.inbox import NEW_TERM_S, REORDER_S, Inbox, find_clock_offset
from garrison.correlation.messages import SHARED, Checkpoint, Command, Decision, Question, Receipt
from garrison.correlation.outbox import MAX_WAITING_QUESTIONS, Item, Outbox, to_item

MEMORY_WAIT_S, MASTER_WAIT_S = 3.0, 1.8

REPORT_INTERVAL_S, RETRY_INTERVAL_S = 0.5, 0.2
"""Time between two reports, and after one that failed. A call costs as much CPU time as about ten events."""

WAITING_POLL_S, COUNTING_POLL_S, IDLE_POLL_S = 0.1, 0.3, 1.0
"""Time until the next poll while an event or a report waits, while the master has facts to count, and otherwise."""

TIMER_SLACK_S = 0.01
"""The timers of the event loop may end this early."""

LATE_FACT_S = 5.0
"""A fact of this age counts as a late event. Else the memory would take it for a clock that was set back."""

MAX_HELD_EVENTS = 20_000
"""Events that wait. With more, the session goes on without what they wait for."""

MAX_SAVED_BYTES, MAX_CLAIMS = 256 << 10, 10_000
"""Checkpoints and claims in the result of one command, which must fit into a frame between processes."""

MAX_RECENT_TOKENS = 50_000
"""Facts in each of two generations by which a repeated one is recognized."""

MAX_JOURNAL_LEAD_S = 2
"""A replayed line without a number is recognized if it was counted this long after the journal took it."""

MAX_ID_DIGITS = 10
"""A location that names any other agent id counts as one of this node's own host."""

MAX_FORWARDED_BYTES = 200 << 10
"""A larger event without an agent is counted on its own node."""

REPEATS_KEPT_S = 600.0
"""Time after loading for which the events that a checkpoint has counted are recognized."""

NOT_COUNTING = 3013

log = logging.getLogger(__name__)

R = TypeVar("R")


class _NeedsMaster(Suspended):
    """The event has no agent and needs the memory, which the master has."""


class _HeldEvent:
    """An event that waits. `position` is the number of events before its batch."""

    __slots__ = ("decisions", "decoded", "held_at", "position", "progress", "question")

    def __init__(self, decoded: DecodedEvent, position: int, held_at: float) -> None:
        self.decoded = decoded
        self.position = position
        self.held_at = held_at
        self.progress: Progress | None = None
        self.question: Question | None = None
        """The question that the master has not decided yet."""
        self.decisions: dict[tuple[bytes, int], bool] = {}


class _RecentCounts:
    """Counts the occurrences of at least the last MAX_RECENT_TOKENS tokens."""

    def __init__(self) -> None:
        self._newer: dict[int, int] = {}
        self._older: dict[int, int] = {}

    def add(self, token: int) -> int:
        """Return how often the token was added before."""
        count = self._newer.get(token) or self._older.get(token, 0)
        if len(self._newer) >= MAX_RECENT_TOKENS:
            self._older, self._newer = self._newer, {}
        self._newer[token] = count + 1
        return count


class DetectionSession:
    """One analyzer's memory and facts. It calls `wake` when it needs a `Poll`.

    After each batch of events and each command, the caller writes `finished` and `added`, and clears them.
    """

    def __init__(
        self,
        analyzer: SharingAnalyzer,
        node_name: str,
        clock: Clock,
        entropy: Entropy,
        wake: Callable[[], None],
    ) -> None:
        self._analyzer = analyzer
        self._table = analyzer.state.table
        self._table.last_serial = entropy.below(1 << 62)
        self._own_host = f"000@{node_name}"
        self._clock = clock
        self._wake = wake
        self._id = 1 + entropy.below(1 << 52)
        self._now = self._reported_at = clock.monotonic()
        self._replayed_until = clock.now().timestamp()
        self._unanswered_since: float | None = None
        self._has_peers, self._is_restricted = True, False
        self._is_alone = self._is_polled_soon = self._is_urgent = False
        self._logs: dict[str, ScopeLog] = {}
        self._loaded_at: deque[tuple[float, ScopeLog]] = deque()
        self._loading: dict[str, list[bytes]] = {}
        self._takeover: Iterator[bool] | None = None
        """The steps that are left of loading the shared scope. Each poll takes one, so that the lease is renewed."""
        self._claims: list[str] = []
        self._held: dict[bytes, deque[_HeldEvent]] = {}
        self._held_count = self._forwarded = 0
        self._positions: Counter[int] = Counter()
        self._outbox = Outbox(self._id)
        self._inbox: Inbox | None = None
        """Set while this session counts for the cluster."""
        self._last_counted: dict[int, int] = {}
        self._shared = ScopeLog(SHARED, self._table)
        self._alone = Scope("alone")
        self._issued, self._counted = _RecentCounts(), _RecentCounts()
        self._figures: Counter[str] = Counter()
        # The event under evaluation:
        self._arrival = Arrival("1", b"", b"", 0.0)
        self._resumed: _HeldEvent | None = None
        self._forced_scope: Scope | None = None
        self._question: Question | None = None
        self.finished: list[tuple[Arrival, Verdict]] = []
        """The verdicts of events that have waited, here or on another node."""
        self.added: list[Verdict] = []
        """The verdicts of shared rules."""
        self.failed = 0

    def replace_analyzer(self, analyzer: SharingAnalyzer) -> None:
        """Use another ruleset from now on, also for the events that wait."""
        self._figures["unknown_rules"] += self._analyzer.unknown_rules
        self._analyzer = analyzer
        for queue in self._held.values():
            for held in queue:
                held.decoded.hits = None

    def count_finished(self, received: int) -> int:
        """Return how many of the first `received` events need no further work on this node."""
        return min(self._positions, default=received)

    # -- events

    def expect_replay(self) -> None:
        """Test the events that have arrived until now against the checkpoints, because another analyzer had them."""
        self._replayed_until = self._clock.now().timestamp()

    def begin_batch(self) -> None:
        """Read the clock. Call this before the events of each batch."""
        self._now, self._table.now = self._clock.monotonic(), self._clock.now().timestamp()

    def evaluate(self, position: int, decoded: DecodedEvent) -> Verdict | None:
        """Return the event's verdict; None if it waits. `position` is the number of events before its batch."""
        if self._held and (queue := self._held.get(decoded.event.sender_id())) is not None:
            queue.append(self._hold(decoded, position))
            return None
        try:
            return self._evaluate(decoded, None)
        except _NeedsMaster:
            self._positions[position] += 1
            self._forwarded += 1
            self._is_urgent = True
            self._report(Item(decoded.arrival, self._issue_token(decoded.arrival, 0), self._now, position))
        except Suspended:
            held = self._hold(decoded, position)
            held.progress, held.question = self._analyzer.progress, self._question
            self._held[decoded.event.sender_id()] = deque([held])
        return None

    def end_batch(self) -> None:
        """Count the facts that are due. Call this after the batch's verdicts are written, because it changes events."""
        if self._held_count > MAX_HELD_EVENTS:
            self._resume_all(is_patient=False)
        self._count_due_items()
        if self._is_urgent or (not self._is_polled_soon and self._is_busy()):
            self._is_polled_soon = True
            self._wake()

    def finish(self) -> None:
        """Evaluate everything that still waits, because the analyzer ends."""
        self.begin_batch()
        self._takeover = None
        self._is_alone = self._is_alone or self._is_waiting()
        self._resume_all(is_patient=False)
        self._count_due_items(is_last=True)

    def _evaluate(self, decoded: DecodedEvent, held: _HeldEvent | None) -> Verdict:
        analyzer = self._analyzer
        self._arrival, self._resumed, self._question = decoded.arrival, held, None
        verdict = analyzer.evaluate(decoded, self, None if held is None else held.progress)
        if analyzer.facts and self._forced_scope is None:
            for index, fact in enumerate(analyzer.facts):
                self._report(Item(fact, self._issue_token(decoded.arrival, index), self._now))
        return verdict

    def _hold(self, decoded: DecodedEvent, position: int) -> _HeldEvent:
        self._positions[position] += 1
        self._held_count += 1
        return _HeldEvent(decoded, position, self._now)

    def _release_position(self, position: int) -> None:
        self._positions[position] -= 1
        if not self._positions[position]:
            del self._positions[position]

    def _release_item(self, item: Item) -> None:
        if item.position is not None:
            self._release_position(item.position)
            self._forwarded -= 1
            item.position = None

    def _resume_all(self, *, is_patient: bool = True) -> None:
        for sender, queue in list(self._held.items()):
            while queue and self._resume(queue[0], is_patient):
                self._release_position(queue.popleft().position)
                self._held_count -= 1
            if not queue:
                del self._held[sender]

    def _resume(self, held: _HeldEvent, is_patient: bool) -> bool:
        """Return True if the event is finished now."""
        if not is_patient:
            held.held_at = self._now - MEMORY_WAIT_S
        elif held.question is not None and self._may_wait_for_master(held):
            return False
        try:
            self.finished.append((held.decoded.arrival, self._evaluate(held.decoded, held)))
        except Suspended:
            held.progress, held.question = self._analyzer.progress, self._question
            return False
        except Exception:  # a bug that one event triggers must not hold up the others
            self.failed += 1
            log.exception("An event could not be analyzed.")
        return True

    def _may_wait_for_master(self, held: _HeldEvent | None) -> bool:
        return not self._is_alone and (held is None or self._now - held.held_at < MASTER_WAIT_S)

    def _issue_token(self, arrival: Arrival, index: int) -> int:
        """Return the token of an event's fact. Equal lines of one read differ by their order."""
        name = arrival.id or b"%a %b %b" % (arrival.at, arrival.location, arrival.message)
        token = _hash(b"%d %b" % (index, name))
        return token if arrival.id else token + self._issued.add(token)

    # -- the gate of the analyzer: see `MemoryGate`

    def open_memory(self, event: Event) -> bool:
        """Select the scope of the event's sender. Return False if its memory has counted this event before."""
        if self._forced_scope is not None:
            self._table.scope = self._forced_scope
            return True
        scope_log = self._logs.get(event.agent_id.decode("latin-1"))
        if scope_log is None or not scope_log.is_loaded:
            scope_log = self._find_scope_log(event)
        self._table.scope = scope_log.scope
        arrival = self._arrival
        if arrival.id:
            token = _hash(arrival.id)
            is_repeat = token in scope_log.repeats
        else:
            token = (int(arrival.at) & 0x3FFFFFFF) << 32 | zlib.crc32(arrival.message)
            is_repeat = arrival.at < self._replayed_until and any(
                token + (delay_s << 32) in scope_log.repeats for delay_s in range(MAX_JOURNAL_LEAD_S + 1)
            )
        if not is_repeat:
            scope_log.note_counted(token)
        return not is_repeat

    def _find_scope_log(self, event: Event) -> ScopeLog:
        if not event.is_from_network():
            return self._require_loaded(self._name_scope(event))
        if self._inbox is None or self._has_peers or self._forwarded:
            raise _NeedsMaster
        return self._shared

    def _name_scope(self, event: Event) -> str:
        agent = event.agent_id
        is_agent = agent != LOCAL_AGENT and agent.isdigit() and len(agent) <= MAX_ID_DIGITS
        return agent.decode() if is_agent else self._own_host

    def _require_loaded(self, name: str) -> ScopeLog:
        scope_log = self._logs.get(name)
        if scope_log is None:
            scope_log = self._logs[name] = ScopeLog(name, self._table, self._now + MEMORY_WAIT_S)
            self._claims.append(name)
            self._is_urgent = True
        if not scope_log.is_loaded:
            held_at = self._now if self._resumed is None else self._resumed.held_at
            if self._now < min(scope_log.waits_until, held_at + MEMORY_WAIT_S):
                raise Suspended
            self._figures["unloaded_events"] += 1
        return scope_log

    def is_first_seen(self, event: Event, line: bytes) -> bool:
        """Return True if no node has seen this `if_fts` line before."""
        if self._resumed is not None and (line, 0) in self._resumed.decisions:
            return self._resumed.decisions[line, 0]
        if not self._analyzer.state.first_seen.has_line(line):
            return self._ask(Question(self._make_question_token(), event.at, event.sender_id()[:256], line))
        return self._decide(Question(0, event.at, event.sender_id(), line), None).is_first

    def starts_ignore_period(self, event: Event, key: Key, period_s: int) -> bool:
        """Return True if no `ignore` period of this key runs in the cluster. One begins now then."""
        rule_id = int(key[0][1].split()[1])
        if self._resumed is not None and (b"", rule_id) in self._resumed.decisions:
            return self._resumed.decisions[b"", rule_id]
        if self._analyzer.state.ignore_periods.find_start(key, period_s, event.read_at) is not None:
            return False
        token, sender = self._make_question_token(), event.sender_id()[:256]
        return self._ask(Question(token, max(0.0, event.read_at), sender, b"", rule_id, key[2], period_s))

    def _make_question_token(self) -> int:
        arrival = self._arrival
        return _hash(arrival.id or b"%a %b %b" % (arrival.at, arrival.location, arrival.message)) or 1

    def _ask(self, question: Question) -> bool:
        """Return the decision if this node may take it, else queue the question and raise `Suspended`."""
        if self._inbox is not None:
            return self._decide(question, self._shared.scope).is_first
        if self._forced_scope is None and not self._is_restricted:
            questions = self._outbox.questions
            is_queued = self._resumed is not None and self._resumed.question == question
            if not is_queued and len(questions) < MAX_WAITING_QUESTIONS:
                questions.append(question)
                is_queued = self._is_urgent = True
            if is_queued and self._may_wait_for_master(self._resumed):
                self._question = question
                raise Suspended
        return self._decide(question, self._alone).is_first

    def _decide(self, question: Question, scope: Scope | None, offset_s: float = 0.0) -> Decision:
        """Return the decision by this node's table, and record the line or the new period in `scope`."""
        state, at, former_scope = self._analyzer.state, max(0.0, question.at + offset_s), self._table.scope
        self._table.scope = scope
        try:
            if not question.period_s:
                line = question.line.replace(b"\n", b" ")
                return Decision(state.first_seen.add(line, question.sender, at, question.token))
            key = make_ignore_key(question.rule_id, question.checksum)
            began = state.ignore_periods.find_start(key, question.period_s, at, question.token)
            if began is None:
                state.ignore_periods.start(key, question.period_s, question.sender, at, question.token)
            return Decision(began is None, 0 if began is None else int(at) - began)
        finally:
            self._table.scope = former_scope

    def _apply_decision(self, question: Question, decision: Decision) -> None:
        """Pass a decision to the event that waits for it."""
        queue = self._held.get(question.sender)
        if queue and queue[0].question == question:
            queue[0].question = None
            queue[0].decisions[question.line, question.rule_id] = decision.is_first

    # -- facts

    def _report(self, item: Item) -> None:
        is_own = not isinstance(item.content, Fact) or item.content.event.agent_id == LOCAL_AGENT
        if self._inbox is not None:
            self._inbox.add_own(item)
        elif is_own and (
            self._is_restricted or item.size > MAX_FORWARDED_BYTES
        ):  # the master would refuse it
            self._count(item, self._alone)
        else:
            self._outbox.add(item)

    def _count_due_items(self, *, is_last: bool = False) -> None:
        if self._inbox is not None:
            delay_s = REORDER_S if self._has_peers and not is_last else 0.0
            for item in self._inbox.take_due(self._now, self._table.now, delay_s):
                self._count_once(item)
        elif self._takeover is None and (self._is_alone or self._outbox.make_room()):
            for item in self._outbox.take_uncounted():
                self._count(item, self._alone)
            self._outbox.drop_excess()

    def _count_once(self, item: Item) -> None:
        if item.token in self._shared.repeats or self._counted.add(item.token):
            self._release_item(item)
            return
        self._shared.note_counted(item.token)
        self._count(item, self._shared.scope)

    def _count(self, item: Item, scope: Scope) -> None:
        """Count an item in the shared scope or alone. Alerts that its own node has written are not raised again."""
        self._release_item(item)
        raised = item.raised or []
        try:
            facts = (
                [item.content]
                if isinstance(item.content, Fact)
                else self._evaluate_forwarded(item, scope, raised)
            )
            for index, fact in enumerate(facts):
                event, fact.token = fact.event, item.token + index
                delay_s = self._table.now - event.at
                if scope is self._alone or fact is not item.content or delay_s > LATE_FACT_S:
                    # Its own verdict is not written yet, or the master needs it too.
                    fact.event = event.copy()
                if delay_s > LATE_FACT_S:
                    fact.event.at, fact.event.age_s = self._table.now, event.age_s + delay_s
                fact.event.mark, self._table.scope = 0, scope
                verdict = self._analyzer.count_fact(fact)
                fact.event = event
                if verdict is not None and verdict.rule is not None and verdict.rule.id not in raised:
                    self.added.append(verdict)
                    raised.append(verdict.rule.id)
        except Exception:  # as in `_resume`
            self.failed += 1
            log.exception("An event could not be counted across agents.")
        finally:
            self._table.scope = self._forced_scope = None
        item.raised = raised

    def _evaluate_forwarded(self, item: Item, scope: Scope, raised: list[int]) -> list[Fact]:
        """Evaluate the whole event of a sender without an agent, and return its facts."""
        arrival = cast(Arrival, item.content)
        decoded = self._analyzer.decode(arrival)
        if decoded is None or not decoded.event.is_from_network():
            return []
        self._forced_scope = scope
        verdict = self._evaluate(decoded, None)
        if item.raised is None:
            self.finished.append((arrival, verdict))
        for layer_verdict in (verdict, *verdict.further):
            rule_id = 0 if layer_verdict.rule is None else layer_verdict.rule.id
            if item.raised is not None and layer_verdict.previous and rule_id not in raised:
                layer_verdict.is_added = True
                self.added.append(layer_verdict)
            raised.append(rule_id)
        return self._analyzer.facts

    def _is_waiting(self) -> bool:
        return bool(self._held or self._outbox.questions) or self._outbox.oldest_unsent() is not None

    def _is_busy(self) -> bool:
        return bool(self._held or self._outbox or self._outbox.questions or self._inbox)

    # -- commands

    def execute(self, command: Command[R]) -> R:
        """Carry out a command of the service, and return its result. `Receive` may raise `Refused` or `PeerError`."""
        self.begin_batch()
        result: Any = None
        match command:
            case messages.Poll():
                result = self._poll(command)
            case messages.Confirm(receipt=receipt):
                self._confirm(receipt)
            case messages.Receive():
                result = self._receive(command)
            case messages.Load():
                self._load(command)
            case messages.RewriteAll():
                for scope_log in (self._shared, *self._logs.values()):
                    scope_log.request_rewrite()
            case messages.IsHolding(agents=agents):
                result = any(agent.encode() in self._held for agent in agents)
            case messages.TakeUnreported():
                self.finish()
                result = self._outbox.take_encoded(with_received=self._is_alone)
            case messages.AddUnreported(items=items):
                self._add_unreported(items)
            case messages.Save():
                result = self._save(command.release)
        return cast(R, result)

    def _add_unreported(self, items: list[bytes]) -> None:
        for data in items:
            try:
                reported = messages.decode(data, cast(Any, messages.ReportedFact | messages.ReportedEvent))
            except PeerError:
                self._figures["dropped_facts"] += 1
            else:
                self._report(to_item(reported, min(reported.at, self._table.now), self._now))
        self._wake()

    def _poll(self, poll: messages.Poll) -> messages.Polled:
        self._has_peers, self._is_restricted = poll.has_peers, poll.is_restricted
        outbox, now = self._outbox, self._now
        self._continue_takeover()
        if (
            self._unanswered_since is not None
            and now - self._unanswered_since >= MASTER_WAIT_S - REPORT_INTERVAL_S
        ):
            self._is_alone = True
        self._resume_all()
        self._count_due_items()
        while self._loaded_at and now - self._loaded_at[0][0] > REPEATS_KEPT_S:
            self._loaded_at.popleft()[1].repeats = frozenset()
        report, agents = b"", cast(list[str], [])
        interval_s = REPORT_INTERVAL_S if self._unanswered_since is None else RETRY_INTERVAL_S
        is_early = now - self._reported_at < interval_s - TIMER_SLACK_S
        is_due = not is_early or (self._is_urgent and not self._is_alone)
        if (
            poll.may_report
            and is_due
            and self._inbox is None
            and (outbox or outbox.questions or self._is_alone)
        ):
            report, agents = outbox.encode_report(
                self._table.now, is_probe=self._unanswered_since is not None
            )
            self._reported_at = now
            if self._unanswered_since is None:
                self._unanswered_since = now
        self._is_urgent = self._is_urgent and not poll.may_report
        claims, self._claims = self._claims[:MAX_CLAIMS], self._claims[MAX_CLAIMS:]
        self._is_polled_soon = self._is_busy()
        return messages.Polled(
            self._id,
            claims,
            report,
            agents,
            self._find_idle_time(),
            self._is_waiting(),
            self._is_alone,
            self._list_figures(),
        )

    def _find_idle_time(self) -> float:
        """Return the seconds in which no timer of the session ends."""
        if self._takeover is not None:
            return 0.0
        is_overdue = self._unanswered_since is not None and self._unanswered_since < self._now
        if self._held or self._claims or self._outbox.questions or is_overdue:
            return WAITING_POLL_S
        if self._inbox is not None:
            return COUNTING_POLL_S if self._inbox else IDLE_POLL_S
        if self._outbox or self._is_alone:
            return max(0.0, self._reported_at + REPORT_INTERVAL_S - self._now)
        return IDLE_POLL_S

    def _list_figures(self) -> messages.SessionFigures:
        figures = self._figures.copy()
        figures["dropped_facts"] += self._outbox.dropped
        figures["refused_facts"] += 0 if self._inbox is None else self._inbox.refused
        figures["unknown_rules"] += self._analyzer.unknown_rules
        return messages.SessionFigures(**figures)

    def _confirm(self, receipt: Receipt) -> None:
        if self._inbox is not None:
            return
        self._unanswered_since = None
        received, questions = self._outbox.confirm(receipt)
        for item in received:
            self._release_item(item)
        for question, decision in zip(questions, receipt.decisions, strict=False):
            self._decide(question, self._alone, -decision.age_s)  # the next such event need not ask
            self._apply_decision(question, decision)
        unsent = self._outbox.oldest_unsent()
        if unsent is not None and unsent.queued_at < self._reported_at:
            self._is_urgent = bool(received) or not self._is_alone
            self._reported_at = self._now - REPORT_INTERVAL_S
        else:
            self._is_alone = False
        self._resume_all()
        if self._is_urgent:
            self._wake()

    def _receive(self, command: messages.Receive) -> Receipt:
        if self._inbox is None:
            raise Refused("this node does not count for the cluster now", NOT_COUNTING)
        report = messages.decode(command.report, messages.Report)
        only_agents = (
            None if command.only_agents is None else {agent.encode() for agent in command.only_agents}
        )
        offset_s = find_clock_offset(report, self._table.now)
        questions = report.questions if only_agents is None else []
        decisions = [self._decide(question, self._shared.scope, offset_s) for question in questions]
        if report.term != self._inbox.term:
            return Receipt(self._inbox.term, decisions=decisions)
        received = self._inbox.add_report(command.node, report, only_agents, self._now, self._table.now)
        return Receipt(self._inbox.term, received, decisions=decisions)

    def _load(self, command: messages.Load) -> None:
        for loaded in command.scopes:
            name = loaded.scope
            checkpoints = [*self._loading.pop(name, ()), *loaded.checkpoints]
            if not loaded.is_complete:
                self._loading[name] = checkpoints
                continue
            steps = self._load_scope(loaded, checkpoints, command)
            if name == SHARED and not command.is_rewritten:
                self._takeover = steps
                self._continue_takeover()
            else:
                deque(chain(self._takeover or (), steps) if name == SHARED else steps, maxlen=0)
        self._resume_all()

    def _continue_takeover(self) -> None:
        if self._takeover is not None and not next(self._takeover, False):
            self._takeover = None

    def _load_scope(
        self, loaded: messages.LoadedScope, checkpoints: list[bytes], command: messages.Load
    ) -> Iterator[bool]:
        name = loaded.scope
        begins_term = name == SHARED and not command.is_rewritten
        if begins_term:
            self._table.drop_scope(self._alone)
        scope_log = (
            self._shared if name == SHARED else self._logs.setdefault(name, ScopeLog(name, self._table))
        )
        yield from scope_log.load_in_steps(checkpoints, loaded.agent_name.encode(), self._table.now)
        self._figures["damaged_checkpoints"] += scope_log.damaged
        scope_log.damaged = 0
        if scope_log.repeats:
            self._loaded_at.append((self._now, scope_log))
        if command.is_rewritten:
            scope_log.request_rewrite()
        if begins_term:
            self._begin_counting(command.term)

    def _begin_counting(self, term: int) -> None:
        self._inbox, self._is_alone = Inbox(term, self._now + NEW_TERM_S), False
        self._counted, self._unanswered_since = _RecentCounts(), None
        for item in self._outbox.take_all():
            self._inbox.add_own(item)
        for question in self._outbox.take_questions():
            self._apply_decision(question, self._decide(question, self._shared.scope))

    def _save(self, release: list[str]) -> messages.Saved:
        if self._inbox is not None:
            self._count_due_items(is_last=SHARED in release)
        if SHARED in release and self._inbox is not None:
            self._last_counted = self._inbox.list_counted()
            self._figures["refused_facts"] += self._inbox.refused
            self._inbox = None
        changed = self._table.changed_scopes
        changed.pop(self._alone, None)
        self._alone.changed.clear()
        # An event that waits for a decision has changed its scope, and its alert is not written yet.
        asking = {
            self._name_scope(queue[0].decoded.event) for queue in self._held.values() if queue[0].question
        }
        names = release or [scope.name for scope in changed if scope.name not in asking]
        logs = [self._shared if name == SHARED else self._logs.get(name) for name in names]
        checkpoints, has_more = self._take_checkpoints(filter(None, logs))
        for name in () if has_more else release:
            self._forget(name)
        counted: dict[int, int] = {}
        if SHARED in release and not has_more:
            counted, self._last_counted = self._last_counted, {}
        elif self._inbox is not None and not has_more and not release:
            counted = self._inbox.list_counted()
        return messages.Saved(checkpoints, has_more, counted)

    def _take_checkpoints(self, logs: Iterable[ScopeLog]) -> tuple[list[Checkpoint], bool]:
        """Return checkpoints of at most about MAX_SAVED_BYTES, and True if changes are left."""
        checkpoints: list[Checkpoint] = []
        size = 0
        for scope_log in logs:
            self._table.changed_scopes.pop(scope_log.scope, None)
            while scope_log.is_loaded and scope_log.scope.changed:
                if size > MAX_SAVED_BYTES:
                    # It goes to the end, so that a flood delays no other scope.
                    self._table.changed_scopes[scope_log.scope] = None
                    return checkpoints, True
                checkpoints.append(scope_log.take_checkpoint(self._table.now))
                size += len(checkpoints[-1].data) + ROW_BYTES
            if scope_log.unsaved:
                self._figures["unsaved_entries"] += scope_log.unsaved
                scope_log.unsaved = 0
        return checkpoints, False

    def _forget(self, name: str) -> None:
        if name == SHARED:  # the counts stay, in case this node must count alone
            for entry in list(self._shared.scope.entries):
                self._table.move_to_scope(entry, self._alone)
            self._shared, self._takeover = ScopeLog(SHARED, self._table), None
        elif (scope_log := self._logs.pop(name, None)) is not None:
            self._table.drop_scope(scope_log.scope)


def _hash(name: bytes) -> int:
    return int.from_bytes(blake2b(name, digest_size=8).digest(), "big") >> 2
