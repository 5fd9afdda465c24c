"""Collects the facts of `garrison cluster doctor`: this host's survey, those of all other nodes, and their clocks.

It needs neither a running node on this host nor a majority. It connects to each member that answers, and calls the
nodes behind it. While this host's engine does not run, a stand-in answers the probes of the others.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import AsyncIterator, Mapping
from dataclasses import replace
from functools import partial

from garrison.cluster.network.findings import BalancerProbe, Examination
from garrison.cluster.network.host_addresses import run_in_parallel
from garrison.cluster.network.placement import Placement, stand_in_address, temporary_identity
from garrison.cluster.network.survey import PortUse, Survey, SurveyNetwork
from garrison.cluster.network.survey_client import survey_members, with_agent_ports
from garrison.cluster.status.commands import measure_clock_offset
from garrison.config.model import ManagerConfig
from garrison.coordination.client import EngineLink
from garrison.coordination.dispatcher import call_node, gather_answers
from garrison.coordination.identity.certificates import IdentityFiles
from garrison.coordination.nats.probe_client import STEP_TIMEOUT_S, Prober, Reach, try_port
from garrison.coordination.session import CONNECT_TIMEOUT_S
from garrison.core.clock import Clock
from garrison.core.connect import resolve_blocking
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError
from garrison.core.tasks import Stop, first_of, start
from garrison.ingest.probe_client import probe_node

TRIES_PER_NODE = 4
"""Connections through a balancer for each live node, so that one that takes turns reaches every node."""


def examine_cluster(
    config: ManagerConfig, placement: Placement, clock: Clock, entropy: Entropy
) -> Examination:
    """Return all that this host can find out. A node that cannot be asked is named in `unasked`."""
    return asyncio.run(_collect_surveys(config, placement, clock, entropy))


async def _collect_surveys(
    config: ManagerConfig, placement: Placement, clock: Clock, entropy: Entropy
) -> Examination:
    cluster = placement.cluster
    async with contextlib.AsyncExitStack() as stack:
        files = stack.enter_context(temporary_identity(placement, entropy))
        prober = Prober(files)
        own = await asyncio.to_thread(survey_members, config, placement, prober)
        engines = {
            path.probe.node: path.probe.address
            for path in own.paths
            if path.use is PortUse.NODES and path.probe.reach is Reach.ANSWERS and not path.probe.is_stand_in
        }
        is_stopped = False
        if (local := placement.engine_addresses(placement.members)[1]) is not None:
            stand_in = partial(prober.answering_probes, stand_in_address(placement), name=cluster.node_name)
            if is_stopped := stack.enter_context(stand_in(cluster.port)):
                stack.enter_context(stand_in(cluster.engine_port))
            else:
                probe = await asyncio.to_thread(prober.probe_engine, local, cluster.port)
                own = replace(own, faults=[*own.faults, *_own_port_faults(probe.reach, cluster.port)])
                engines |= {probe.node: local} if probe.node else {}
        is_restricted = placement.bundle is not None and placement.bundle.is_issued
        links = {
            node: await stack.enter_async_context(
                _open_member_link(address, cluster.port, files, clock, entropy)
            )
            for node, address in ({} if is_restricted else engines).items()
        }
        examination = await _request_node_surveys(own, links, clock)
        live, absent = examination.live_nodes(), examination.absent_nodes()
        own = await asyncio.to_thread(with_agent_ports, own, live, absent, prober)
    return replace(examination, own=own, is_stopped=is_stopped, is_restricted=is_restricted)


def _own_port_faults(reach: Reach, port: int) -> list[str]:
    if reach is Reach.OTHER_KEY:
        return [
            f"its engine at port {port} has another <key> or <name> than etc/ossec.conf: restart the node"
        ]
    if reach is not Reach.ANSWERS:
        return [f"port {port} is taken, and no engine answers there: end the program that 'ss -ltnp' shows"]
    return []


@contextlib.asynccontextmanager
async def _open_member_link(
    address: str, port: int, files: IdentityFiles, clock: Clock, entropy: Entropy
) -> AsyncIterator[EngineLink]:
    """Yield a link to one member. If it is not connected in time, its calls fail with the reason."""
    name, stop = f"doctor-{entropy.bytes(4).hex()}", Stop()
    link = EngineLink(name, [address], port, files, replicas=1, clock=clock, entropy=entropy)
    running = start(link.run(stop), name="doctor")
    try:
        await first_of(link.connected.wait(), clock.sleep(CONNECT_TIMEOUT_S))
        yield link
    finally:
        stop.set()
        await running


async def _request_node_surveys(own: Survey, members: Mapping[str, EngineLink], clock: Clock) -> Examination:
    """Ask each member through its own engine, and then the nodes that the members know."""
    first = await gather_answers(
        {node: call_node(link, node, SurveyNetwork()) for node, link in members.items()}
    )
    known = {node.name: members[member] for member, survey in first.answers.items() for node in survey.live}
    second = await gather_answers(
        {node: call_node(link, node, SurveyNetwork()) for node, link in known.items() if node not in members}
    )
    links = {**known, **members}
    surveys = {**first.answers, **second.answers}
    clocks = await gather_answers(
        {node: measure_clock_offset(partial(call_node, links[node], node), clock) for node in surveys}
    )
    failures = {**clocks.failures, **first.failures, **second.failures}
    return Examination(
        own=own,
        surveys=[replace(survey, node=node) for node, survey in sorted(surveys.items())],
        offsets_s=clocks.answers,
        unasked={node: str(error) for node, error in sorted(failures.items())},
    )


def probe_balancer(host: str, agent_port: int, enroll_port: int, key: str, nodes: int) -> list[BalancerProbe]:
    """Return which of about `nodes` nodes answer through each address of `host`; nothing for an unknown name."""

    async def through(address: str) -> BalancerProbe:
        ports = [await asyncio.to_thread(try_port, address, port) for port in (agent_port, enroll_port)]
        tries = TRIES_PER_NODE * max(nodes, 1) if ports[0].reach is Reach.ANSWERS else 0
        asked = (probe_node(address, agent_port, key, 2 * STEP_TIMEOUT_S) for _ in range(tries))
        outcomes = await asyncio.gather(*asked, return_exceptions=True)
        for outcome in outcomes:
            if isinstance(outcome, BaseException) and not isinstance(outcome, OSError | PeerError):
                raise outcome
        silent = sum(isinstance(outcome, TimeoutError) for outcome in outcomes)
        return BalancerProbe(
            agent_port=ports[0],
            enroll_port=ports[1],
            reached=Counter(outcome for outcome in outcomes if isinstance(outcome, str)),
            unnamed=outcomes.count(None),
            silent=silent,
            closed=sum(isinstance(outcome, Exception) for outcome in outcomes) - silent,
        )

    return list(
        run_in_parallel(lambda address: asyncio.run(through(address)), resolve_blocking(host)).values()
    )
