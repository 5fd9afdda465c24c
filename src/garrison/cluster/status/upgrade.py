"""Decides whether the nodes can be upgraded one after the other now, and in which order. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Literal

from msgspec import Struct

from garrison.cluster.roles import quorum
from garrison.cluster.status import health
from garrison.cluster.status.health import ClusterView, NodeView

MIN_FREE_BYTES = 1 << 30
"""Free disk space for a new release beside the old one."""

UpgradeRole = Literal["worker", "member", "candidate", "master"]
ORDER: tuple[UpgradeRole, ...] = ("worker", "member", "candidate", "master")
"""A faulty release shows first where it harms least, and the master changes only once."""


class UpgradeStep(Struct, frozen=True):
    """A node to upgrade. `version` is empty when it does not answer."""

    node: str
    role: UpgradeRole
    version: str
    agents: int


class UpgradePlan(Struct, frozen=True):
    """`obstacles` forbid the next step, each as "fault: remedy". `notes` are other problems."""

    is_safe: bool
    to: str
    obstacles: Sequence[str]
    notes: Sequence[str]
    steps: Sequence[UpgradeStep]


def parse_release(version: str) -> tuple[int, int] | None:
    """Return (major, minor) of a version such as `0.3.1`; None for another text."""
    match = re.fullmatch(r"([0-9]{1,4})\.([0-9]{1,4})\.[0-9][0-9a-z.+-]{0,40}", version)
    return (int(match[1]), int(match[2])) if match else None


def plan_upgrade(view: ClusterView, to: str) -> UpgradePlan:
    """Return the plan for the nodes that do not run the version `to`; for all nodes when `to` is empty."""
    steps = [step for node in view.nodes if (step := _plan_node_step(node, view)).version != to or not to]
    steps.sort(key=lambda step: (ORDER.index(step.role), step.agents, step.node))
    texts = {
        problem: f"{problem.node or 'cluster'}: {problem.what}: {problem.do}"
        for problem in health.find_problems(view)
    }
    obstacles = [text for problem, text in texts.items() if problem.severity is health.Severity.CRITICAL]
    obstacles += [f"{node.name}: {text}" for node in view.nodes for text in _node_obstacles(node, to)]
    obstacles += _cluster_obstacles(view) if steps else ()
    blocked = {text.partition(":")[0] for text in obstacles}
    notes = [
        text
        for problem, text in texts.items()
        if problem.severity is health.Severity.WARNING and problem.node not in blocked
    ]
    return UpgradePlan(not obstacles, to, obstacles, notes, steps)


def _plan_node_step(node: NodeView, view: ClusterView) -> UpgradeStep:
    role: UpgradeRole = "candidate" if node.type == "master" else "member" if node.is_member else "worker"
    version, agents = (node.report.version, node.report.connected_agents) if node.report else ("", 0)
    return UpgradeStep(node.name, "master" if node.name == view.master else role, version, agents)


def _cluster_obstacles(view: ClusterView) -> Iterator[str]:
    if max(len(view.nodes), len(view.members)) < 2:
        yield "there is one node, so agents wait while it restarts: add nodes, or accept this pause"
    elif len(view.members) - 1 < quorum(len(view.members)):
        yield "the engine loses its majority while a member restarts: use three members, or accept a pause of changes"
    elif (
        all(member.is_up for member in view.members) and sum(node.type == "master" for node in view.nodes) < 2
    ):
        yield "no other node can become the master: give a second node <node_type>master</node_type>"
    for member in view.members:
        name = member.node or member.address
        if not member.is_up:
            yield f"{name}: its engine member is down: start it, or replace it"
        elif len(view.members) > 1 and (member.lag is None or member.lag > health.MAX_LAG):
            yield f"{name}: its engine member has not caught up: wait, then check again"


def _node_obstacles(node: NodeView, to: str) -> Iterator[str]:
    report = node.report
    if report is None:
        yield f"it does not answer: start it, or remove it with garrison cluster dismiss {node.name}"
        return
    if report.closed:
        yield f"it takes no agents: {report.closed}"
    if report.engine != "connected":
        yield f"its engine is '{report.engine}': see its logs/engine.log"
    if report.waiting_bytes > health.MAX_WAITING_BYTES:
        yield "alerts wait for its disk: wait until they are written"
    disks = ((report.logs_free, report.logs_size), (report.engine_free, report.engine_size))
    if any(size and free < MIN_FREE_BYTES for free, size in disks):
        yield f"less than {MIN_FREE_BYTES >> 30} GiB of its disk is free: make room"
    if wanted := parse_release(to):
        present = parse_release(report.version)
        if present and present > wanted:
            yield f"it runs {report.version}, which is newer than {to}: see 'Going back' in docs/upgrade.md"
        elif not present or wanted not in (present, (present[0], present[1] + 1)):
            yield f"it runs {report.version}, too far from {to}: upgrade one minor release at a time"
