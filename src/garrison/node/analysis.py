"""The analysis of events and the writing of alerts: in this process, or in an analyzer process of its own."""

from __future__ import annotations

from functools import partial

from garrison.alerts.plan import sink_plan
from garrison.alerts.record import Context
from garrison.alerts.sink import AlertSink
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.coordination.client import EngineLink
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.history.search.alert_stream import AlertStream
from garrison.pipeline.alert_context import alert_context
from garrison.pipeline.alert_tap import AlertTap
from garrison.pipeline.event_counts_store import HUB, WRITTEN, EventCounts
from garrison.pipeline.events import EventPipeline
from garrison.pipeline.response_orders import RuleOrders
from garrison.pipeline.response_sender import ResponseSender
from garrison.pipeline.ruleset_reloader import RulesetReloader
from garrison.processes.analyzer.client import AnalyzerClient
from garrison.processes.analyzer.events import AnalyzerEvents
from garrison.processes.analyzer.ruleset import AnalyzerRuleset
from garrison.registry.statuses.store import AgentStatusTable


def context_of(config: ManagerConfig, host_name: str, status_table: AgentStatusTable) -> Context:
    """Return the facts about this node and its agents that alerts contain."""

    def address_of(identity: str) -> str | None:
        status = status_table.by_id.get(identity)
        return status.address if status is not None else None

    def labels_of(identity: str) -> str | None:
        status = status_table.by_id.get(identity)
        return status.labels if status is not None else None

    return alert_context(config, host_name, address_of, labels_of)


class Analysis:
    """The parts from an event to its alert. `process` is the analyzer process, None when this process analyzes."""

    def __init__(
        self,
        config: ManagerConfig,
        home: Home,
        host_name: str,
        status_table: AgentStatusTable,
        counts: EventCounts,
        clock: Clock,
        entropy: Entropy,
        *,
        has_process: bool,
    ) -> None:
        self._clock = clock
        self._home = home
        self._responding: ResponseSender | None = None
        self._rule_orders: RuleOrders | None = None
        self.process: AnalyzerClient | None = None
        self.ruleset_reloader: RulesetReloader | AnalyzerRuleset
        self.outputs: AlertSink | AnalyzerClient
        self.pipeline: EventPipeline | AnalyzerEvents
        if has_process:
            self.process = AnalyzerClient(home, config, host_name, status_table, clock, entropy, counts)
            self.ruleset_reloader, self.outputs = self.process.ruleset, self.process
            self.pipeline = self.process.events
            return
        ruleset_reloader = RulesetReloader(home, config, host_name)
        plan, context = (
            sink_plan(config),
            context_of(config, host_name, status_table),
        )
        outputs = AlertSink(home.logs, plan, context, clock, unwritten=home.unwritten_alerts)
        self._rule_orders = RuleOrders(
            config, outputs.line_of, lambda order: self._connected().take(order), clock
        )
        pipeline = EventPipeline(
            ruleset_reloader.analyzer, outputs, lambda: clock.now().timestamp(), self._rule_orders
        )
        pipeline.recent.load(home.recent_event_ids)
        pipeline.count_written = partial(counts.note, WRITTEN)
        pipeline.count_own = partial(counts.note, HUB)
        pipeline.ask = lambda request: self._connected().ask(request)
        ruleset_reloader.swap = pipeline.swap
        self.ruleset_reloader, self.outputs, self.pipeline = ruleset_reloader, outputs, pipeline

    def connect(self, responding: ResponseSender) -> None:
        """Send the active responses that rules order to `responding`."""
        self._responding = responding
        if self.process is not None:
            self.process.give, self.process.ask = responding.take, responding.ask

    @property
    def dropped_responses(self) -> int:
        """The number of responses that the analysis did not order; see `RuleOrders.dropped`."""
        if self.process is not None:
            return self.process.events.figures.dropped_responses
        return self._rule_orders.dropped if self._rule_orders else 0

    def _connected(self) -> ResponseSender:
        assert self._responding is not None, "events come after `connect`"
        return self._responding

    def ban(self, event_id: bytes) -> None:
        """Skip an event that ended this process. `AnalyzerEvents` drops those that end an analyzer process."""
        if isinstance(self.pipeline, EventPipeline):
            self.pipeline.recent.fatal.add(event_id)

    def end(self) -> None:
        """Save the ids of recent events after the outputs have ended. An analyzer process does this itself."""
        if isinstance(self.pipeline, EventPipeline):
            self.pipeline.save_recent(self._home.recent_event_ids)

    def use_responses(self, config: ManagerConfig) -> None:
        """Order the active responses of `config` from the next event on."""
        if self._rule_orders is not None:
            self._rule_orders.use(config)

    def make_alert_stream(self, link: EngineLink) -> AlertStream:
        """Return the stream of alerts for live views."""
        if self.process is not None:
            stream = AlertStream(link, self._clock, self.process.turn)
            self.process.hand = stream.hand
            return stream
        assert isinstance(self.pipeline, EventPipeline)
        tap = AlertTap(self.pipeline, self._clock, lambda batch: stream.hand(batch))
        stream = AlertStream(link, self._clock, tap.turn)
        return stream
