"""The analysis of events and the writing of alerts: in this process, or in an analyzer process of its own."""

from __future__ import annotations

from functools import partial

from garrison.alerts.plan import sink_plan
from garrison.alerts.record import Context
from garrison.alerts.sink import AlertSink
from garrison.analysis.compile import compile_program
from garrison.analysis.ruleset_reader import load_ruleset
from garrison.analysis.source import Source
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.config.reader import load_manager
from garrison.core.errors import RuleError
from garrison.node.context import NodeContext
from garrison.pipeline.alert_context import alert_context
from garrison.pipeline.alert_tap import AlertTap
from garrison.pipeline.event_counts_store import HUB, WRITTEN, EventCounts
from garrison.pipeline.events import EventPipeline
from garrison.pipeline.listeners import AnalysisListeners
from garrison.pipeline.response_orders import RuleOrders
from garrison.pipeline.ruleset_reloader import RulesetReloader
from garrison.processes.analyzer.client import AnalyzerClient
from garrison.processes.analyzer.events import AnalyzerEvents
from garrison.processes.analyzer.ruleset import AnalyzerRuleset
from garrison.registry.statuses.store import AgentStatusTable


def make_alert_context(config: ManagerConfig, host_name: str, status_table: AgentStatusTable) -> Context:
    """Return the facts about this node and its agents that alerts contain."""

    def address_of(identity: str) -> str | None:
        status = status_table.by_id.get(identity)
        return status.address if status is not None else None

    def labels_of(identity: str) -> str | None:
        status = status_table.by_id.get(identity)
        return status.labels if status is not None else None

    return alert_context(config, host_name, address_of, labels_of)


def read_ruleset(home: Home) -> Source:
    """Return the ruleset of the current files, for tests of rules before a reload."""
    return _load_configured_ruleset(home, load_manager(home).config)


def ruleset_errors(home: Home, config: ManagerConfig) -> tuple[str, ...]:
    """Return the errors of the ruleset that `config` names. Blocking."""
    try:
        compile_program(_load_configured_ruleset(home, config))
    except RuleError as error:
        return tuple(str(fault) for fault in error.faults if not fault.is_warning)
    return ()


def _load_configured_ruleset(home: Home, config: ManagerConfig) -> Source:
    timeframe_s = config.internal.analysisd_default_timeframe_s
    return load_ruleset(config.ruleset, config.alerts, home.root, timeframe_s=timeframe_s)


class Analysis:
    """The parts from an event to its alert. `process` is the analyzer process, None when this process analyzes."""

    def __init__(
        self,
        context: NodeContext,
        status_table: AgentStatusTable,
        counts: EventCounts,
        listeners: AnalysisListeners,
        *,
        has_process: bool,
    ) -> None:
        config, home, host_name, clock = context.config, context.home, context.host_name, context.clock
        self._home = home
        self._rule_orders: RuleOrders | None = None
        self._tap: AlertTap | AnalyzerClient
        self.process: AnalyzerClient | None = None
        self.ruleset_reloader: RulesetReloader | AnalyzerRuleset
        self.outputs: AlertSink | AnalyzerClient
        self.pipeline: EventPipeline | AnalyzerEvents
        if has_process:
            process = AnalyzerClient(
                home, config, host_name, status_table, clock, context.entropy, counts, listeners
            )
            self.process = self.outputs = self._tap = process
            self.ruleset_reloader, self.pipeline = process.ruleset, process.events
            return
        ruleset_reloader = RulesetReloader(home, config, host_name)
        facts = make_alert_context(config, host_name, status_table)
        outputs = AlertSink(home.logs, sink_plan(config), facts, clock, unwritten=home.unwritten_alerts)
        self._rule_orders = RuleOrders(config, outputs.line_of, listeners.on_response, clock)
        pipeline = EventPipeline(
            ruleset_reloader.analyzer,
            outputs,
            lambda: clock.now().timestamp(),
            self._rule_orders,
            on_events=listeners.on_events,
            on_dump_request=listeners.on_dump_request,
            on_written=partial(counts.note, WRITTEN),
            on_agentless=partial(counts.note, HUB),
        )
        pipeline.recent.load(home.recent_event_ids)
        ruleset_reloader.swap = pipeline.replace_analyzer
        self._tap = AlertTap(pipeline, clock, listeners.on_alerts)
        self.ruleset_reloader, self.outputs, self.pipeline = ruleset_reloader, outputs, pipeline

    @property
    def dropped_responses(self) -> int:
        """The number of responses that the analysis did not order; see `RuleOrders.dropped`."""
        if self.process is not None:
            return self.process.events.figures.dropped_responses
        return self._rule_orders.dropped if self._rule_orders else 0

    def watch_alerts(self, min_level: int | None) -> None:
        """See `AlertTap`."""
        self._tap.watch_alerts(min_level)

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
