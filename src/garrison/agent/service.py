"""The agent as a process: it starts the parts, performs the commands of the session, and ends or restarts them.

Everything happens in one thread. `serve` makes a new `AgentRun` for each ordered restart.

    AgentRun ── SessionDriver      connection, events, timers      ConfigurationSync ── ossec.conf, pushed files
             ── KeyClient          client.keys, enrollment         StateReport       ── state file, `getstate`
             ── Collector          log sources                     Responder         ── active responses
             ── ScanModules        inventory, file integrity, configuration assessment
Source: docs/protocol/agent-channel.md 4, 5, 6.5, 7, 9.2.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
from collections.abc import Awaitable, Callable
from enum import Enum
from pathlib import Path

from garrison.agent import commands as c
from garrison.agent.assembly import VERSION, buffer_settings, keepalive_facts, session_settings
from garrison.agent.config_reader import detect_uname, load_config
from garrison.agent.config_sync import ConfigurationSync
from garrison.agent.connection.buffer import EventBuffer
from garrison.agent.connection.link import AgentLink
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.connection.session import AgentSession
from garrison.agent.connection.session_driver import AgentSessionDriver
from garrison.agent.connection.spool_store import AgentSpool, SourceProgress
from garrison.agent.key_client import KeyClient
from garrison.agent.log import AgentLog
from garrison.agent.requests import ActionAfterReply, answer_request
from garrison.agent.responder import Responder
from garrison.agent.sources.collector import INTERVAL_S, SAVE_S, Collector
from garrison.agent.sources.queue_server import LocalQueue
from garrison.agent.sources.shared import LOGCOLLECTOR, SourceDependencies
from garrison.agent.sources.tail import FilePattern, Position
from garrison.agent.state_store import StateReport
from garrison.agent.states.scan_module import RESTART_SCAN
from garrison.agent.states.service import ScanModules
from garrison.agent.store import AgentStore
from garrison.config.model import AgentConfig
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ConfigError, StoreError
from garrison.core.log import OssecFormatter, add_file_handler
from garrison.core.tasks import Stop, TaskSet, every, first_of
from garrison.wire.response_order import encode_refusal


class RunOutcome(Enum):
    """The reason for the end of a run."""

    STOPPED = 0
    RESTART = 1
    FAILED = 2


async def serve(
    home: Path, clock: Clock, entropy: Entropy, stop: Stop, *, reload: asyncio.Event | None = None
) -> int:
    """Run the agent of `home` until `stop` is set; returns the exit code. Setting `reload` reloads the configuration."""
    logger = _make_logger(home)
    try:
        while True:
            run = AgentRun(home, clock, entropy, logger)
            outcome = await run.run(stop, reload or asyncio.Event())
            if outcome is not RunOutcome.RESTART or stop.is_set():
                return 1 if outcome is RunOutcome.FAILED else 0
    finally:
        for handler in list(logger.handlers):
            logger.removeHandler(handler)
            handler.close()


def _make_logger(home: Path) -> logging.Logger:
    logger = logging.getLogger(f"garrison.agent:{str(home).replace('.', '_')}")
    logger.setLevel(logging.INFO)
    if not logger.handlers:
        add_file_handler(logger, home / "logs/ossec.log", OssecFormatter("wazuh-agentd"))
    return logger


class AgentRun:
    """One run of the agent, from reading its configuration to its goodbye."""

    def __init__(self, home: Path, clock: Clock, entropy: Entropy, logger: logging.Logger) -> None:
        self._home = home
        self._clock = clock
        self._log = AgentLog(logger, clock)
        self._store = AgentStore(home)
        self._link = AgentLink(self._store.counters, entropy, self._log.write)
        self._spool = AgentSpool(self._store.spool, entropy, self._log.write)
        self._task_set = TaskSet("agent")
        self._ended = asyncio.Event()
        self._outcome = RunOutcome.STOPPED
        self._restart_locked_until = 0.0
        self._saved: list[Position] = []
        self._saved_cursor = ""
        self._saved_patterns: list[FilePattern] | None = None

    async def run(self, stop: Stop, reload: asyncio.Event) -> RunOutcome:
        """Run until `stop`, an ordered restart, or an error that the agent cannot survive."""
        try:
            self._store.make_folders()
            self._prepare()
        except (ConfigError, StoreError, OSError) as error:
            for line in str(error).splitlines():
                self._log.critical(line)
            return RunOutcome.FAILED
        collecting = Stop()
        try:
            self._driver.do(self._driver.session.start(self._clock.monotonic()))
            self._responder.start()
            collector = self._task_set.start(self._collector.run(collecting), name="collect")
            timers = self._task_set.start(self._driver.run(self._state.write_changed_status), name="timers")
            reloads = self._task_set.start(self._reload_on_request(reload), name="reload")
            self._start_periodic_work(collecting)
            await self._wait_for_end(stop, [collector, timers, reloads])
            collecting.set()
            self._responder.refuse_waiting()
            await self._scans.end()
            await asyncio.wait({collector})
            if stop.is_set():
                self._log.info("(1225): SIGNAL [(15)-(Terminated)] Received. Exit Cleaning...")
            await self._driver.close_gracefully()
        finally:
            await self._clean_up()
        return self._outcome

    # Start and end

    def _prepare(self) -> None:
        uname = detect_uname(VERSION)
        self._log.info("(1410): Reading authentication keys file.")
        entry = self._store.read_key()
        config, warnings = load_config(self._home, entry.name if entry else "", uname)
        for warning in warnings:
            self._log.warning(str(warning))
        settings = session_settings(config, VERSION)
        notify, silence = settings.notify_time_s, settings.silence_s
        self._log.info(f"Using notify time: {notify:g} and max time to reconnect: {silence:g}")
        self._log.info(f"Version detected -> {uname}")
        self._log.info(f"Started (pid: {os.getpid()}).")
        session = AgentSession(
            settings, keepalive_facts(uname, config, self._store.shared_checksums()), entry
        )
        buffer: EventBuffer[QueuedEvent] = EventBuffer(buffer_settings(config))
        buffer.put_back(self._spool.open())
        self._driver = AgentSessionDriver(
            session, self._link, buffer, self._spool, self._clock, self._log, self._perform
        )
        self._log.send = lambda message: self._driver.offer(QueuedEvent(message))
        self._responder = Responder(
            self._home, self._clock, self._log.write, self._request_restart, self._report_refusal
        )
        self._queue = LocalQueue(self._home / "queue/sockets/queue", self._driver.offer)
        self._queue.open()
        self._collector = self._make_collector(config)
        self._scans = ScanModules(
            self._home, self._clock, self._log.write, self._driver.offer, self._driver.room
        )
        self._configuration = ConfigurationSync(
            self._home,
            uname,
            config,
            driver=self._driver,
            collector=self._collector,
            responder=self._responder,
            scans=self._scans,
            store=self._store,
            clock=self._clock,
            log=self._log,
        )
        self._configuration.use_key()
        self._keys = KeyClient(
            self._home, self._configuration, self._driver, self._store, self._clock, self._log
        )
        self._state = StateReport(self._driver, self._collector, self._store, self._clock, self._log)

    def _make_collector(self, config: AgentConfig) -> Collector:
        try:
            self._saved = self._store.load_positions()
            self._saved_cursor = self._store.load_cursor()
            if self._store.positions.exists():  # without positions, every file would look new
                self._saved_patterns = self._store.load_patterns()
        except StoreError as error:
            text = f"{error}. The agent reads log files from their current ends."
            self._log.write(c.AgentLogLine("ERROR", text, LOGCOLLECTOR, is_loss=True))
        dependencies = SourceDependencies(
            clock=self._clock,
            log=self._log.write,
            hostname=socket.gethostname(),
            offer=self._driver.offer,
            room=self._driver.room,
        )
        positions, cursor = self._spool.stored or (self._saved, self._saved_cursor)
        collector = Collector(dependencies, positions, cursor, self._saved_patterns)
        collector.configure(config.localfiles)
        self._spool.progress = lambda: SourceProgress(collector.positions(), collector.journal.cursor)
        self._spool.commit(self._clock.monotonic(), is_forced=True)
        try:
            self._save_patterns(collector)
        except StoreError as error:
            self._log.error(str(error))
        self._log.write(c.AgentLogLine("INFO", f"Started (pid: {os.getpid()}).", LOGCOLLECTOR))
        return collector

    def _save_patterns(self, collector: Collector) -> None:
        """Save changed patterns after the positions, because a file without a position then counts as new."""
        if self._spool.is_stored and (patterns := collector.patterns()) != self._saved_patterns:
            self._store.save_positions(collector.positions())
            self._store.save_patterns(patterns)
            self._saved_patterns = patterns

    def _start_periodic_work(self, ending: Stop) -> None:
        def repeat(interval_s: float, job: Callable[[], Awaitable[None]], name: str) -> None:
            self._task_set.start(every(self._clock, interval_s, job, ending, name=name), name=name)

        repeat(SAVE_S, self._save_positions, "positions")
        repeat(INTERVAL_S, self._end_statistics_interval, "statistics")
        if (interval_s := self._configuration.config.internal.agent_state_interval_s) > 0:
            repeat(interval_s, self._state.write, "state")

    async def _wait_for_end(self, stop: Stop, vital: list[asyncio.Task[None]]) -> None:
        """Return when an end is requested, or when one of the `vital` tasks fails."""
        await first_of(self._ended.wait(), stop.wait(), *vital)
        for task in vital:
            if task.done() and not task.cancelled() and (failure := task.exception()) is not None:
                self._log.critical(f"Internal error in {task.get_name()}: {failure!r}. Exiting.")
                self._outcome = RunOutcome.FAILED

    def _end(self, outcome: RunOutcome) -> None:
        self._outcome = outcome
        self._ended.set()

    async def _clean_up(self) -> None:
        self._queue.close()
        await self._task_set.end()
        await self._scans.end()
        await self._responder.end()
        await self._driver.end()
        self._spool.commit(self._clock.monotonic(), is_forced=True)
        try:
            if self._spool.is_stored:
                self._store.save_positions(self._collector.positions())
                self._store.save_cursor(self._collector.journal.cursor)
                self._save_patterns(self._collector)
                self._spool.close(is_progress_saved=True)
            self._store.remove_state()
        except (StoreError, OSError) as error:
            self._log.error(str(error))
        self._collector.close()
        self._link.close()
        self._spool.close()

    # Commands of the session

    def _perform(self, command: c.Command) -> None:
        match command:
            case c.AgentLogLine():
                self._log.write(command)
            case c.SendNow(message=message):
                self._link.send(message)
            case c.SendPing():
                self._link.ping()
            case c.Connect(server=server):
                self._driver.connect(server)
            case c.CloseConnection():
                self._driver.close_connection()
            case c.Enroll(address=address):
                self._task_set.start(self._keys.enroll(address), name="enroll")
            case c.LoadKey():
                self._keys.load()
            case c.StoreFile() | c.RemoveFile() | c.UnpackBundle():
                self._configuration.receive_file(command)
            case c.AskAgentModule():
                self._answer_request(command)
            case c.RunResponse(payload=payload):
                self._responder.respond(payload)
            case c.OrderScanModule(text=text):
                self._scans.order(text)
            case c.EndAgent(exit_code=exit_code):
                self._end(RunOutcome.FAILED if exit_code else RunOutcome.STOPPED)

    def _answer_request(self, request: c.AskAgentModule) -> None:
        reply = answer_request(request.target, request.payload, self._state.view(self._configuration.config))
        now = self._clock.monotonic()
        if reply.lock_s is not None:
            self._restart_locked_until = now + reply.lock_s
        self._driver.do(self._driver.session.answered(request.counter, reply.body, now))
        if reply.after is ActionAfterReply.RESTART:
            self._request_restart()
        elif reply.after is ActionAfterReply.RELOAD:
            self._configuration.reload()
        elif reply.after is ActionAfterReply.SCAN_FILES:
            self._scans.order(RESTART_SCAN)

    def _report_refusal(self, command: str, reason: str) -> None:
        self._driver.offer(QueuedEvent(encode_refusal(command, reason)))

    def _request_restart(self) -> None:
        wait_s = self._restart_locked_until - self._clock.monotonic()
        if wait_s > 0:
            self._log.write(
                c.AgentLogLine("INFO", f"Restart is locked for another {wait_s:.0f} s.", "wazuh-execd")
            )
            self._task_set.start(self._restart_later(wait_s), name="restart")
            return
        self._end(RunOutcome.RESTART)

    async def _restart_later(self, wait_s: float) -> None:
        await self._clock.sleep(wait_s)
        self._request_restart()

    # Periodic work

    async def _reload_on_request(self, reload: asyncio.Event) -> None:
        while True:
            await reload.wait()
            reload.clear()
            self._configuration.reload()

    async def _save_positions(self) -> None:
        self._spool.commit(self._clock.monotonic(), is_forced=True)
        if not self._spool.is_stored:
            return
        positions, cursor = self._spool.progress()
        if positions != self._saved:
            await asyncio.to_thread(self._store.save_positions, positions)
            self._saved = positions
        if cursor != self._saved_cursor:
            await asyncio.to_thread(self._store.save_cursor, cursor)
            self._saved_cursor = cursor
        self._save_patterns(self._collector)

    async def _end_statistics_interval(self) -> None:
        self._collector.count()
