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
from garrison.config.memory_names_store import randomize_shared_memory_file_names
from garrison.config.reader import load_manager_config
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import GarrisonError
from garrison.core.garbage import collect_periodically, reduce_gc_frequency
from garrison.core.systemd import UnitState, reporting_to_systemd
from garrison.core.tasks import Stop, TaskSet, run_periodically, sleep_or_stop, wait_for_first
from garrison.node.assemble import Node
from garrison.node.formats_store import validate_and_record_data_formats
from garrison.node.group_faults import GROUP_CHECK_INTERVAL_S
from garrison.node.stop_losses import BACKLOG_CHECK_INTERVAL_S, HOST_STATES, RESPONSES

log = logging.getLogger(__name__)

READY_TIMEOUT_S = 45.0
"""Maximum time that a starting node waits for the cluster's data."""

STEP_WAIT_S = 0.5
"""The link waits this long for the engine, and its users for the link. A part that starts too early fails and pauses."""

POLL_INTERVAL_S = 0.02
"""Time between two checks of a starting node."""

MASTER_WAIT_S = 5.0
"""A starting node with a local copy of the agent registry waits this long for a master, and then starts without one."""
SAMPLE_INTERVAL_S = 2.0
"""Time between two samples of the node's rates and counts."""

SHUTDOWN_TIMEOUT_S = 30.0
"""Timeout for each of two shutdown stages: first the network servers, then the components that process and store their
data.
"""

REPLAY_TIMEOUT_S = 10.0
"""Maximum time to wait for the replay of the write-ahead log before the ports are opened."""

MAX_REJECTED_S = 15.0
"""A running node restarts, and so closes its ports, when most members have rejected it for this long."""

EXIT_RESTART = 75
"""Exit status of a node that must be started again."""

Duty = Callable[[Stop], Awaitable[object]]


class NodePart(Protocol):
    """A part of the node that runs until `stop` is set."""

    async def run(self, stop: Stop) -> None: ...


async def serve(home: Home, clock: Clock, entropy: Entropy) -> int:
    """Run the node until it is stopped. Return the exit status: 0, EXIT_RESTART, or 1 after a fatal error."""
    try:
        validate_and_record_data_formats(home)
        move_former_cluster_data(home)  # before the configuration, which includes the pushed one
        loaded = load_manager_config(home)
        randomize_shared_memory_file_names(home, entropy)
        node = Node(home, loaded, clock, entropy)
    except GarrisonError as error:
        return _report_fatal_error(error)
    finally:
        gc.freeze()
        gc.enable()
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
    if node.events.plan.problem:
        log.warning("%s", node.events.plan.problem)
    _stop_on_sigterm_or_sigint(node.context.stop)
    began = clock.monotonic()
    try:
        async with reporting_to_systemd(clock, lambda: systemd_unit_state(node, clock.monotonic() - began)):
            await _run_node_components(node, clock)
    except GarrisonError as error:
        return _report_fatal_error(error)
    node.events.analysis.save_recent_event_ids()
    node.events.stop_losses.save(
        {RESPONSES: node.events.responding.unsent, HOST_STATES: node.events.hosts.count_unsent()},
        has_backlog=node.events.has_unsaved_backlog(),
    )
    node.events.counts.delete()
    node.events.wals.close()
    log.info("Ended.")
    return EXIT_RESTART if node.context.restart_requested else 0


def systemd_unit_state(node: Node, uptime_s: float) -> UnitState:
    """Return the node's readiness and status text for systemd.

    A new cluster member counts as started while it waits for the other members, because operators start nodes one at a
    time.
    """
    if node.context.stop.is_set():
        return UnitState(False, "Writing the remaining alerts")
    if error := node.status.startup_error():
        return UnitState(False, f"Not started: {error}")
    master, members = node.data.lease.get_holder(), node.duties.membership.current_members()
    reason = node.status.cluster_rejection_reason() or node.duties.joining.problem
    if not master and len(members) > 1:
        is_started = node.context.is_ready or (not node.data.registry.is_loaded and uptime_s > MASTER_WAIT_S)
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


def _stop_on_sigterm_or_sigint(stop: Stop) -> None:
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)


class _StartupStage:
    """A group of node parts that start and stop together. `fatal_errors` collects the errors that stop the node."""

    def __init__(self, name: str, node: Node, fatal_errors: list[GarrisonError]) -> None:
        self.task_set = TaskSet(name)
        self.stop = Stop()
        self._node = node
        self._fatal_errors = fatal_errors

    def start_supervised(self, duty: Duty, name: str) -> asyncio.Task[object]:
        """Run the coroutine function `duty` in a background task until this stage stops.

        The function is restarted after any error.
        """
        return self.task_set.start(self._node.supervised.run_with_restarts(duty, self.stop, name), name=name)

    def start_critical(self, part: NodePart, name: str) -> asyncio.Task[object]:
        """Start an essential component of the node. A `GarrisonError` in this component stops the node."""

        async def run(stop: Stop) -> None:
            try:
                await part.run(stop)
            except GarrisonError as error:
                self._fatal_errors.append(error)
                self._node.context.stop.set()

        return self.start_supervised(run, name)


async def _run_node_components(node: Node, clock: Clock) -> None:
    """Start the node's components in order, from the NATS server to the listening ports.

    Wait for the stop signal, then stop the components in reverse order.
    """
    reduce_gc_frequency()
    fatal_errors: list[GarrisonError] = []
    engine, data, services = (
        _StartupStage(name, node, fatal_errors) for name in ("engine", "data", "services")
    )
    if node.data.engine is not None:
        engine.start_critical(node.data.engine, "engine")
        await wait_for_first(node.data.engine.first_ready.wait(), clock.sleep(STEP_WAIT_S))
    engine.start_critical(node.duties.joining, "link")
    node.features.history_copies.announce()
    await node.features.load_intel()  # before the first event
    node.events.local.socket.open()
    node.features.outputs.hold()
    # before the first alert, so that a new output misses none
    await node.features.outputs.apply_config(node.context.config.outputs)
    await wait_for_first(node.data.link.wait_until_connected(node.context.stop), clock.sleep(STEP_WAIT_S))
    stores = _start_data_components(node, data, clock)
    ports = [services.start_critical(node.control, "control")]
    await _wait_for_cluster_data(node, clock)
    await _wait_while_rejected(node, clock)
    await node.duties.joining.run_join_step()  # a renamed node that is drained keeps its port closed
    await node.features.load_intel()  # the files that have just arrived
    await node.backup.import_pending_agents(node.context.stop)
    if not node.context.stop.is_set():
        stores.append(data.start_supervised(node.events.hosts.run, "host states"))
        ports += await _start_periodic_tasks_and_servers(node, services, clock)
        await _wait_for_ports_and_mark_ready(node, clock)
    await node.context.stop.wait()
    await node.data.shared.publish_pending_edits()
    node.events.analysis.outputs.raise_limit_for_shutdown()
    services.stop.set()
    await asyncio.wait(ports, timeout=SHUTDOWN_TIMEOUT_S)
    await node.events.finish_analysis()
    data.stop.set()
    await asyncio.wait(stores, timeout=SHUTDOWN_TIMEOUT_S)
    await node.features.history_copies.source.wait_until_copied()
    await services.task_set.cancel_all()
    await data.task_set.cancel_all()
    node.events.local.socket.close()
    engine.stop.set()
    for _ in range(200):
        if not len(engine.task_set):
            break
        await asyncio.sleep(0.05)
    await engine.task_set.cancel_all()
    if fatal_errors:
        raise fatal_errors[0]


def _start_data_components(node: Node, stage: _StartupStage, clock: Clock) -> list[asyncio.Task[object]]:
    """Start the alert outputs and the components that keep local copies of the cluster's data.

    Return the tasks that the shutdown must wait for.
    """
    tasks = [
        stage.start_critical(node.data.presence, "presence"),
        stage.start_critical(node.events.analysis.outputs, "outputs"),
        stage.start_supervised(node.features.outputs.run, "destinations"),
        stage.start_supervised(node.features.history_copies.run, "history copies"),
        stage.start_supervised(node.data.status_table.run, "status"),
        stage.start_supervised(node.data.coordinator.run, "conflicts"),
        stage.start_supervised(node.data.registry.run, "registry"),
        stage.start_supervised(node.data.lease.run, "lease"),
        stage.start_supervised(node.data.shared.run, "shared files"),
        stage.start_supervised(node.data.drains.run, "drains"),
        stage.start_supervised(node.data.known_nodes.run, "known nodes"),
        stage.start_supervised(node.config_reload.pushed.run, "pushed configuration"),
        stage.start_supervised(node.duties.membership.run, "members"),
        stage.start_supervised(
            partial(node.events.analysis.ruleset_reloader.save_memory_periodically, clock), "memory"
        ),
        stage.start_supervised(node.data.restricted_nodes.run, "identities"),
        stage.start_supervised(node.duties.joining.run_join_steps, "joining"),
    ]
    if not node.data.is_restricted:
        tasks.append(stage.start_supervised(node.data.incident_work.run, "work on incidents"))
        for store, kept in node.data.kept_values.items():
            stage.start_supervised(kept.run, f"copy of the {store.name}")
        stage.start_supervised(node.data.lost_tokens.run, "lost tokens")
    if node.notifications is not None:
        tasks.append(stage.start_supervised(node.notifications.run, "notifications"))
    if node.events.correlation is not None:
        tasks.append(stage.start_supervised(node.events.correlation.run, "shared detection"))
    if node.data.gateway is not None:
        tasks.append(stage.start_supervised(node.data.gateway.run, "gateway"))
    stage.start_supervised(
        partial(
            node.clock.run,
            announce=lambda is_trusted: node.data.presence.update_node_info(trusts_clock=is_trusted),
        ),
        "clock",
    )
    stage.start_supervised(node.duties.own_entry.run, "own entry")
    stage.start_supervised(node.duties.engine_port.run, "engine port")
    return tasks


async def _start_periodic_tasks_and_servers(
    node: Node, stage: _StartupStage, clock: Clock
) -> list[asyncio.Task[object]]:
    """Start the node's periodic tasks and its network servers. Return the tasks that the shutdown must wait for."""
    ports = [
        stage.start_critical(node.events.responding, "responses"),
        stage.start_supervised(node.events.wals.run, "write-ahead log"),
    ]
    await wait_for_first(
        node.events.wals.replayed.wait(), clock.sleep(REPLAY_TIMEOUT_S), node.context.stop.wait()
    )
    await node.events.ruleset_audit.report_changes_at_start()
    await node.duties.load.publish_load()
    await node.status.sample_metrics()
    await node.certificates.check()
    duties: dict[str, Duty] = {
        "rates": partial(
            run_periodically, clock, SAMPLE_INTERVAL_S, node.status.sample_metrics, name="rates"
        ),
        "backlog": partial(
            run_periodically, clock, BACKLOG_CHECK_INTERVAL_S, node.events.note_backlog, name="backlog"
        ),
        "groups": partial(
            run_periodically,
            clock,
            GROUP_CHECK_INTERVAL_S,
            node.duties.group_faults.validate_changed_agent_conf_files,
            name="groups",
        ),
        "certificates": node.certificates.run,
        "rejection": partial(_restart_when_rejected, node, clock),
        "garbage collection": partial(collect_periodically, clock),
        "ruleset": node.events.analysis.ruleset_reloader.reload_on_changes,
        "watch": node.duties.agent_watch.run,
        "old agents": node.duties.old_agents.run,
        "refused configuration": node.config_reload.pushed.run_retry_loop,
        "load": node.duties.load.run,
        "uploads": node.features.large_files.run,
        "blocks": node.events.blocks.run,
        "places": node.features.places.run,
        "jobs": node.features.jobs.run,
        "vulnerabilities": node.features.vulnerabilities.run,
        "indicators": node.features.indicators.run,
        "indicator updates": node.features.indicators.updates.run,
        "look backs": node.features.indicators.look_backs.run,
        "upgrades": node.upgrades.run,
        "journal of changes": node.audit_log.run,
        "incidents": node.features.incidents.run,
        "incident records": node.features.incident_records.run,
        "drain": node.duties.draining.run,
        "balance": node.duties.balancer.run,
        "leading members": node.duties.membership.run_reconcile_loop,
        "leading known nodes": node.data.known_nodes.run_update_loop,
        "alerts": node.events.alert_stream.run,
        "history": node.features.history.run,
        "history backup": node.features.history_backup.run,
        "search": node.features.alert_search.run,
    }
    if node.context.config.feeds.url:
        duties["feed fetch"] = node.features.vulnerabilities.fetch_feed_periodically
    if node.features.logtest is not None:
        duties["log test"] = partial(
            node.features.logtest.run, cleanup_interval_s=node.context.config.rule_test.session_timeout_s
        )
    if node.duties.admission is not None:
        duties["admission"] = node.duties.admission.run
    for name, duty in duties.items():
        stage.start_supervised(duty, name)
    ports.append(stage.start_supervised(node.events.audit.run, "audit events"))
    sources = (*node.events.local.list_duties(), *node.events.collectors.list_duties())
    ports += [stage.start_supervised(duty, name) for name, duty in sources]
    servers: dict[str, NodePart | None] = {
        "agents": node.events.agents,
        **{f"syslog {place}": syslog for place, syslog in enumerate(node.events.syslog)},
        "enrollment": node.events.enrollment,
        "api": node.api,
    }
    return ports + [
        stage.start_critical(server, name) for name, server in servers.items() if server is not None
    ]


async def _wait_for_cluster_data(node: Node, clock: Clock) -> None:
    """Wait until the cluster's data is loaded. If no master appears, continue with the local copy."""
    began = clock.monotonic()
    deadline = began + READY_TIMEOUT_S
    while not node.context.stop.is_set() and clock.monotonic() < deadline:
        caught_up = (
            node.data.presence.entered,
            node.data.registry.caught_up,
            node.data.shared.settled,
            node.data.drains.settled,
        )
        has_master = bool(node.data.link.is_connected() and node.data.lease.get_holder())
        has_counts = node.events.correlation is None or node.events.correlation.is_ready()
        if all(event.is_set() for event in caught_up) and has_master and has_counts:
            return
        if should_start_without_master(node.data.registry.is_loaded, has_master, clock.monotonic() - began):
            log.warning("The cluster has no master: this node starts with the agents that it knew before")
            return
        if not has_counts and node.events.correlation is not None:
            node.events.correlation.wake()  # it may have heard of the lease before this node held it
        await sleep_or_stop(clock, POLL_INTERVAL_S, node.context.stop)


async def _wait_while_rejected(node: Node, clock: Clock) -> None:
    """Hold back a node whose key or identity is rejected until it has entered the cluster.

    Its cluster runs on without it, so its copies would admit removed agents and users for good.
    """
    context, entered = node.context, node.data.presence.entered
    if entered.is_set() or not (reason := node.status.describe_key_rejection()):
        return
    context.rejection = reason
    log.error("This node opens no port until the cluster accepts it: %s", reason)
    await wait_for_first(entered.wait(), context.stop.wait())
    context.rejection = ""
    await _wait_for_cluster_data(node, clock)


async def _restart_when_rejected(node: Node, clock: Clock, stop: Stop) -> None:
    accepted_at = clock.monotonic()
    while await sleep_or_stop(clock, SAMPLE_INTERVAL_S, stop):
        if not (node.status.describe_key_rejection() and node.status.is_rejected_by_majority()):
            accepted_at = clock.monotonic()
        elif clock.monotonic() - accepted_at >= MAX_REJECTED_S:
            log.error("The cluster rejects this node, so it closes its ports and restarts")
            node.context.restart()
            return


def should_start_without_master(has_local_registry: bool, has_master: bool, waited_s: float) -> bool:
    """Return True if a starting node should stop waiting for a master.

    That requires a local copy of the agent registry and a wait longer than `MASTER_WAIT_S`.
    """
    return has_local_registry and not has_master and waited_s > MASTER_WAIT_S


async def _wait_for_ports_and_mark_ready(node: Node, clock: Clock) -> None:
    """Wait until all configured ports are open, then mark the node as ready.

    A founder of a cluster also waits until the engine has its data, and each node until logins work. After
    `READY_TIMEOUT_S` the node serves its agents without them, and its status names what is missing.
    """
    deadline = clock.monotonic() + READY_TIMEOUT_S
    while not node.context.stop.is_set():
        is_waiting = node.duties.joining.is_seeding_new_cluster() or (
            node.api is not None and node.api.is_starting()
        )
        if node.status.are_ports_open() and not (is_waiting and clock.monotonic() < deadline):
            node.events.local.announce_start()
            node.context.is_ready = True
            gc.freeze()
            return
        await sleep_or_stop(clock, POLL_INTERVAL_S, node.context.stop)
