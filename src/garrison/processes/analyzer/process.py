"""Entry point of an analyzer process, which runs decoders and rules for some of the node's agents.

The main process starts it as `python -m garrison.processes.analyzer.process CONTROL EVENTS`.

It gets batches of events, and returns their formatted records. It writes no file except the log.
"""

from __future__ import annotations

import asyncio
import gc
import time
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import uvloop

from garrison.alerts.plan import build_sink_plan
from garrison.alerts.relay import RecordRelay
from garrison.alerts.response import ResponseOrder
from garrison.analysis.memory_store import MemoryStore
from garrison.analysis.modules.assessment_results import DumpRequest
from garrison.analysis.program import Program
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.core.allocator import release_free_memory
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import PeerError
from garrison.core.tasks import sleep_or_stop
from garrison.correlation.messages import AnyCommand, Command, decode, encode
from garrison.correlation.session import DetectionSession
from garrison.pipeline.alert_context import build_alert_context
from garrison.pipeline.event_batch import Event
from garrison.pipeline.events import AnalyzedBatch, EventPipeline
from garrison.pipeline.gaps import memory_eviction_problems
from garrison.pipeline.response_orders import ActiveResponseTrigger
from garrison.pipeline.ruleset_reloader import make_analyzer, make_first_analyzer
from garrison.pipeline.ruleset_store import LAST_GOOD_PATH, RulesetStore
from garrison.processes import messages
from garrison.processes.child import BaseChildProcess, init_child_logs, init_child_process
from garrison.processes.control_link import ControlLink
from garrison.processes.event_link import DeliveryTurns, EventReceiver
from garrison.processes.messages import AnalyzerFigures, BeginAnalyzer, Message, Request, Value

FIGURES_INTERVAL_S = 0.5

PIECE_BYTES = 512 << 10
"""A larger `AnalyzedBatch` is sent in several messages."""


class BatchAnalyzer:
    """The analysis of one analyzer process. `take_batch` returns all that its events have given since the last call."""

    def __init__(
        self, process: AnalyzerProcess, begin: BeginAnalyzer, config: ManagerConfig, program: Program
    ) -> None:
        home, entropy, clock = Home(Path(begin.home)), SystemEntropy(), process.clock
        self._host_name = begin.host_name
        context = build_alert_context(
            begin.config,
            begin.host_name,
            lambda agent: process.agents.get(agent, (None, None))[0],
            lambda agent: process.agents.get(agent, (None, None))[1],
        )
        self._relay = RecordRelay(build_sink_plan(begin.config), context, entropy)
        self._orders: list[ResponseOrder] = []
        self._dump_requests: list[DumpRequest] = []
        self._finished = 0
        # A reloaded configuration may switch the shared detection off, which only a restart does.
        shared = replace(config, internal=replace(config.internal, garrison_shared_detection=1))
        self._analyzer = make_first_analyzer(program, shared, begin.host_name, home, MemoryStore(home.queue))
        self.responses = ActiveResponseTrigger(config, self._orders.append, clock)
        self.pipeline = EventPipeline(
            self._analyzer,
            self._relay,
            time.time,
            self.responses,
            on_dump_request=self._dump_requests.append,
            on_written=self._note_finished,
            session=DetectionSession(
                self._analyzer,
                begin.config.cluster.node_name,
                clock,
                entropy,
                lambda: process.link.send(messages.SessionWake()),
            ),
        )

    def _note_finished(self, count: int) -> None:
        self._finished = count

    def replace_ruleset(self, config: ManagerConfig, program: Program) -> None:
        """Use another ruleset from the next event on, with the memory of the present one."""
        self._analyzer = make_analyzer(program, config, self._host_name, self._analyzer)
        self.pipeline.replace_analyzer(self._analyzer)

    def take_batch(self) -> AnalyzedBatch:
        """Remove and return the results of the events so far."""
        state = self._analyzer.state
        batch = AnalyzedBatch(
            self._relay.take_records(),
            self.pipeline.received,
            self._finished,
            self._orders.copy(),
            self._dump_requests.copy(),
            state.memory.take_new_lines(),
            state.memory.take_changed_logs(),
        )
        self._orders.clear()
        self._dump_requests.clear()
        return batch

    def describe(self, load: float) -> AnalyzerFigures:
        """Return the figures for the node's status."""
        state = self._analyzer.state
        counts = {"failed": self.pipeline.failed, "dropped_responses": self.responses.dropped}
        problems = memory_eviction_problems(state.list_cuts(), time.time())
        return AnalyzerFigures(load, {**state.get_drop_counts(), **counts}, tuple(problems))


class AnalyzerProcess(BaseChildProcess[BeginAnalyzer]):
    """A child process that analyzes the events from the main process, and returns their records."""

    def __init__(self) -> None:
        super().__init__()
        self.clock = self._clock
        self.agents: dict[str, tuple[str | None, str | None]] = {}
        """The address and the labels of each agent."""
        self.link = ControlLink(
            messages.ToAnalyzer, self._dispatch_message, self._respond, self._stop_after_main_process_exit
        )
        self.event_receiver = EventReceiver(self._analyze_batch, self.link.wait_for_room, DeliveryTurns())
        self._analysis: BatchAnalyzer | None = None
        self._prepared: tuple[ManagerConfig, Program] | None = None
        self._sent_counts = (0, 0)

    async def run(self) -> None:
        """Serve the main process until it orders a stop, or ends."""
        init_child_logs(Home(Path((await self._begin).home)))
        self.link.send(messages.ChildReady(True))
        at, cpu_s = time.monotonic(), time.thread_time()
        while await sleep_or_stop(self._clock, FIGURES_INTERVAL_S, self._stop):
            load = (time.thread_time() - cpu_s) / (time.monotonic() - at)
            at, cpu_s = time.monotonic(), time.thread_time()
            self.link.send(self._analysis.describe(load) if self._analysis else AnalyzerFigures())
        await self.event_receiver.abort()
        await self.link.abort()

    def _analyze_batch(self, events: list[Event]) -> bool:
        if self._analysis is None:
            raise PeerError("events before the ruleset")
        self._analysis.pipeline.submit_forwarded_events(events)
        self._send_results(self._analysis)
        return self.link.has_room

    def _send_results(self, analysis: BatchAnalyzer) -> None:
        batch = analysis.take_batch()
        counts = batch.taken, batch.finished
        if counts != self._sent_counts or batch.has_results():
            self._sent_counts, data = counts, encode(batch)
            for start in range(0, len(data), PIECE_BYTES):
                end = start + PIECE_BYTES
                self.link.send(messages.BatchPiece(data[start:end], end >= len(data)))

    def _dispatch_message(self, message: Message) -> None:
        match message:
            case BeginAnalyzer():
                if not self._begin.done():
                    self._begin.set_result(message)
            case messages.AgentDescription(identity=identity, address=address, labels=labels):
                self.agents[identity] = (address, labels)
            case messages.AgentRemoved(identity=identity):
                self.agents.pop(identity, None)
            case messages.ConfigureResponses(config=config):
                if self._analysis is not None:
                    self._analysis.responses.apply_config(config)
            case messages.EndChild():
                self._stop.set()
            case _:
                raise PeerError("an order that analyzers do not know")

    async def _respond(self, request: Request) -> Value:
        begin = await self._begin
        match request:
            case messages.PrepareRuleset(config=config, digest=digest):
                home = Home(Path(begin.home))
                store = RulesetStore(home.root, home.queue / LAST_GOOD_PATH)
                self._prepared = config, await asyncio.to_thread(store.load_copy, config, digest)
            case messages.UseRuleset():
                self._use_prepared_ruleset(begin)
            case messages.SessionCommand(command=encoded) if self._analysis is not None:
                command: Command[object] = decode(encoded, cast(Any, AnyCommand))
                result = await self._analysis.pipeline.execute(command)
                self._send_results(self._analysis)  # first, because a checkpoint must not overtake its alerts
                return encode(result)
            case _:
                raise PeerError("a request that analyzers do not know")
        return None

    def _use_prepared_ruleset(self, begin: BeginAnalyzer) -> None:
        prepared, self._prepared = self._prepared, None
        if prepared is not None and self._analysis is not None:
            self._analysis.replace_ruleset(*prepared)
        elif prepared is not None:
            self._analysis = BatchAnalyzer(self, begin, *prepared)
            gc.freeze()  # without a collection, because imports and rules make hardly any garbage
        release_free_memory()


async def _run_analyzer_process() -> None:
    analyzer = AnalyzerProcess()
    await analyzer.connect_streams_and_run(analyzer.event_receiver)


if __name__ == "__main__":
    init_child_process()
    uvloop.run(_run_analyzer_process())
