"""Runs one node: starts and stops its parts in order, and handles signals."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import signal
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Protocol

from garrison.cluster.joining.origin_store import move_former_cluster_data
from garrison.config.home import Home
from garrison.config.memory_names_store import renew_memory_names
from garrison.config.reader import load_manager
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import GarrisonError
from garrison.core.garbage import reduce_gc_frequency
from garrison.core.systemd import UnitState, reporting_to_systemd
from garrison.core.tasks import Stop, TaskSet, every, first_of, pause
from garrison.node.assemble import Node
from garrison.node.formats_store import claim_formats
from garrison.node.group_faults import CHECK_EVERY_S

log = logging.getLogger(__name__)

READY_WITHIN_S = 45.0
"""Time to load the data of the cluster."""

ALONE_AFTER_S = 5.0
"""A node that knows agents waits this long for a master."""
SAMPLE_EVERY_S = 2.0
"""Time between two samples of the node's rates and counts."""

ENDED_WITHIN_S = 30.0
"""Time for the ports to end, and then for the parts behind them."""

REPLAY_WITHIN_S = 10.0
"""The ports wait this long for the replay of the event journal."""

RESTART = 75
"""Exit status of a node that must be started again."""

Duty = Callable[[Stop], Awaitable[object]]


class NodePart(Protocol):
    """A part of the node that runs until `stop` is set."""

    async def run(self, stop: Stop) -> None: ...


async def serve(home: Home, clock: Clock, entropy: Entropy) -> int:
    """Run the node until it is stopped. Return the exit status: 0, RESTART, or 1 after a fault."""
    try:
        claim_formats(home)
        move_former_cluster_data(home)  # before the configuration, which includes the pushed one
        loaded = load_manager(home)
        renew_memory_names(home, entropy)
        node = Node(home, loaded, clock, entropy)
    except GarrisonError as error:
        return _report_fatal_error(error)
    for warning in loaded.warnings:
        log.warning("%s", warning)
    log.info(
        "Started (pid: %d). Node '%s' of cluster '%s'.",
        os.getpid(),
        node.context.node_name,
        loaded.config.cluster.name,
    )
    log.info(
        "%s belongs to this node alone and is not copied to others: a change needs a reload or restart of this node",
        home.conf,
    )
    log.info("%s", node.events.plan.words)
    if node.events.plan.warning:
        log.warning("%s", node.events.plan.warning)
    _listen_to_signals(node.context.stop)
    began = clock.monotonic()
    try:
        async with reporting_to_systemd(clock, lambda: unit_state(node, clock.monotonic() - began)):
            await _run_parts(node, clock)
    except GarrisonError as error:
        return _report_fatal_error(error)
    node.events.analysis.end()
    node.events.counts.end()
    node.events.wals.end(has_all_events=node.events.is_handed_on())
    log.info("Ended.")
    return RESTART if node.context.restart_requested else 0


def unit_state(node: Node, uptime_s: float) -> UnitState:
    """A new member counts as started while it waits for the others, because operators start one after the other."""
    if node.context.stop.is_set():
        return UnitState(False, "Writing the remaining alerts")
    if fault := node.status.start_fault():
        return UnitState(False, f"Not started: {fault}")
    master, members = node.data.lease.holder(), node.duties.membership.current()
    reason = node.status.refusal() or node.duties.joining.problem
    if not master and len(members) > 1:
        is_started = node.context.is_ready or (not node.data.registry.has_view and uptime_s > ALONE_AFTER_S)
        return UnitState(
            is_started, f"No master: {reason or 'waiting for a majority of ' + ', '.join(members)}"
        )
    if reason:
        return UnitState(node.context.is_ready, f"Needs attention: {reason}")
    if not node.context.is_ready:
        return UnitState(False, "Loading the data of the cluster")
    return UnitState(True, f"Running; the master is {master or 'away'}")


def _report_fatal_error(error: GarrisonError) -> int:
    for line in str(error).splitlines():
        log.critical("%s", line)
        print(line, file=sys.stderr)
    return 1


def _listen_to_signals(stop: Stop) -> None:
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)


class _Level:
    """Parts that start and end together. `failed` collects the errors that end the node."""

    def __init__(self, name: str, node: Node, failed: list[GarrisonError]) -> None:
        self.task_set = TaskSet(name)
        self.stop = Stop()
        self._node = node
        self._failed = failed

    def keep(self, duty: Duty, name: str) -> asyncio.Task[object]:
        """Run the duty until the level ends; restart it after any error."""
        return self.task_set.start(self._node.supervised.keep(duty, self.stop, name), name=name)

    def vital(self, part: NodePart, name: str) -> asyncio.Task[object]:
        """Run a part without which the node is useless: a `GarrisonError` of this part ends the node."""

        async def run(stop: Stop) -> None:
            try:
                await part.run(stop)
            except GarrisonError as error:
                self._failed.append(error)
                self._node.context.stop.set()

        return self.keep(run, name)


async def _run_parts(node: Node, clock: Clock) -> None:
    """Start the parts from the engine to the ports, wait for the end, and stop them in the opposite order."""
    reduce_gc_frequency()
    failed: list[GarrisonError] = []
    engine, data, services = (_Level(name, node, failed) for name in ("engine", "data", "services"))
    if node.data.engine is not None:
        engine.vital(node.data.engine, "engine")
    engine.vital(node.duties.joining, "link")
    # before the first alert, so that a new output misses none
    await node.features.outputs.use(node.context.config.outputs)
    stores = _start_stores(node, data, clock)
    ports = [services.vital(node.control, "control")]
    await _wait_for_cluster_data(node, clock)
    await node.duties.joining.step()  # a renamed node that is drained keeps its port closed
    await node.backup.import_pending_agents(node.context.stop)
    if not node.context.stop.is_set():
        stores.append(data.keep(node.events.hosts.run, "host states"))
        ports += await _start_services(node, services, clock)
        await _wait_until_ready(node, clock)
    await node.context.stop.wait()
    await node.data.shared.finish()
    node.events.analysis.outputs.accept_remaining()
    for level, tasks in ((services, ports), (data, stores)):
        level.stop.set()
        await asyncio.wait(tasks, timeout=ENDED_WITHIN_S)
    await services.task_set.end()
    await data.task_set.end()
    engine.stop.set()
    for _ in range(200):
        if not len(engine.task_set):
            break
        await asyncio.sleep(0.05)
    await engine.task_set.end()
    if failed:
        raise failed[0]


def _start_stores(node: Node, level: _Level, clock: Clock) -> list[asyncio.Task[object]]:
    """Start the parts that follow the cluster's data; return the tasks that must end in order."""
    tasks = [
        level.vital(node.data.presence, "presence"),
        level.vital(node.events.analysis.outputs, "outputs"),
        level.keep(node.features.outputs.run, "destinations"),
        level.keep(node.data.status_table.run, "status"),
        level.keep(node.data.coordinator.run, "conflicts"),
        level.keep(node.data.registry.run, "registry"),
        level.keep(node.data.lease.run, "lease"),
        level.keep(node.data.shared.run, "shared files"),
        level.keep(node.data.drains.run, "drains"),
        level.keep(node.data.known_nodes.run, "known nodes"),
        level.keep(node.config_reload.pushed.run, "pushed configuration"),
        level.keep(node.duties.membership.run, "members"),
        level.keep(partial(node.events.analysis.ruleset_reloader.keep, clock), "memory"),
        level.keep(node.data.restricted_nodes.run, "identities"),
        level.keep(node.duties.joining.settle, "joining"),
    ]
    if node.data.gateway is not None:
        tasks.append(level.keep(node.data.gateway.run, "gateway"))
    level.keep(node.duties.own_entry.run, "own entry")
    return tasks


async def _start_services(node: Node, level: _Level, clock: Clock) -> list[asyncio.Task[object]]:
    """Start the periodic duties and open the ports; return the tasks of the ports."""
    ports = [
        level.vital(node.events.responding, "responses"),
        level.keep(node.events.wals.run, "event journal"),
    ]
    await first_of(node.events.wals.replayed.wait(), clock.sleep(REPLAY_WITHIN_S), node.context.stop.wait())
    await node.duties.load.check()
    await node.status.sample()
    duties: dict[str, Duty] = {
        "rates": partial(every, clock, SAMPLE_EVERY_S, node.status.sample, name="rates"),
        "groups": partial(every, clock, CHECK_EVERY_S, node.duties.group_faults.check, name="groups"),
        "ruleset": node.events.analysis.ruleset_reloader.follow,
        "watch": node.duties.agent_watch.run,
        "old agents": node.duties.old_agents.run,
        "refused configuration": node.config_reload.pushed.retry,
        "load": node.duties.load.run,
        "jobs": node.features.jobs.run,
        "vulnerabilities": node.features.vulnerabilities.run,
        "drain": node.duties.draining.run,
        "balance": node.duties.balancer.run,
        "leading members": node.duties.membership.lead,
        "leading known nodes": node.data.known_nodes.lead,
        "alerts": node.events.alert_stream.run,
        "history": node.features.history.run,
        "history copies": node.features.history_copies.run,
        "search": node.features.alert_search.run,
    }
    if node.context.config.feeds.url:
        duties["feed fetch"] = node.features.vulnerabilities.fetch
    if node.features.logtest is not None:
        duties["log test"] = partial(
            node.features.logtest.run, sweep_every_s=node.context.config.rule_test.session_timeout_s
        )
    if node.duties.admission is not None:
        duties["admission"] = node.duties.admission.run
    for name, duty in duties.items():
        level.keep(duty, name)
    servers: dict[str, NodePart | None] = {
        "agents": node.events.agents,
        **{f"syslog {place}": syslog for place, syslog in enumerate(node.events.syslog)},
        "enrollment": node.events.enrollment,
        "api": node.api,
    }
    return ports + [level.vital(server, name) for name, server in servers.items() if server is not None]


async def _wait_for_cluster_data(node: Node, clock: Clock) -> None:
    """Wait until the data of the cluster is loaded. Without a master, go on with the local copy."""
    began = clock.monotonic()
    deadline = began + READY_WITHIN_S
    while not node.context.stop.is_set() and clock.monotonic() < deadline:
        caught_up = (
            node.data.presence.entered,
            node.data.registry.caught_up,
            node.data.shared.settled,
            node.data.drains.settled,
        )
        has_master = bool(node.data.link.is_connected() and node.data.lease.holder())
        if all(event.is_set() for event in caught_up) and has_master:
            return
        if should_start_without_master(node.data.registry.has_view, has_master, clock.monotonic() - began):
            log.warning("The cluster has no master: this node starts with the agents that it knew before")
            return
        await pause(clock, 0.05, node.context.stop)


def should_start_without_master(has_view: bool, has_master: bool, waited_s: float) -> bool:
    """Return True when a node that knows agents has waited long enough for a master."""
    return has_view and not has_master and waited_s > ALONE_AFTER_S


async def _wait_until_ready(node: Node, clock: Clock) -> None:
    """Wait for the ports, and until a new engine has this node's data. The node is ready then."""
    deadline = clock.monotonic() + READY_WITHIN_S
    while not node.context.stop.is_set():
        if node.status.is_open() and not (node.duties.joining.is_founding() and clock.monotonic() < deadline):
            node.context.is_ready = True
            gc.freeze()
            return
        await pause(clock, 0.02, node.context.stop)
