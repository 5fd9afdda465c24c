"""Faults for a real cluster. Each function causes its fault, waits, and repairs it."""

from __future__ import annotations

import os
import random
import shutil
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from tests.chaos.stage import SETTLE_S, Machine, Stage
from tests.network.hosts import end, run
from tests.network.site import NGINX_STREAM_MODULE

SILENT_S = 25
"""How long a host stays off or frozen. An agent that does not leave it shows as a line that is this late."""
LARGE_FILE_BYTES = 4_000_000
"""The file that fills the link between the sites. A plain copy takes 16 s."""


@dataclass
class FaultRecord:
    """The record of one fault for the report. Times are seconds since 1970."""

    name: str
    began: float = 0.0
    ended: float = 0.0
    well: float = 0.0
    skipped: str = ""
    killed: list[tuple[float, set[str]]] = field(default_factory=list)
    """The time of each kill, and the agents whose lines the process or its kernel held."""
    notes: list[str] = field(default_factory=list)
    hit: str = ""
    """The node that the fault has hit."""
    steps: list[str] = field(default_factory=list)
    """The steps that the operator had to take."""
    next_loss_s: float | None = None
    """The time from the death of another member until all tables had taken writes."""


Diagnostic = Callable[[Stage, FaultRecord], None]


def pick_master(stage: Stage, course: FaultRecord) -> Machine:
    """Return the master, as the node that the fault hits."""
    course.hit = stage.until(stage.master, 90, "a master")
    return stage.nodes[course.hit]


def pick_worker(stage: Stage, course: FaultRecord) -> Machine:
    """Return the worker with the most agents, as the node that the fault hits."""
    master = pick_master(stage, course).name
    course.hit = max(
        (name for name in stage.nodes if name != master), key=lambda name: len(stage.served_by(name))
    )
    return stage.nodes[course.hit]


def _bring_agent(stage: Stage, course: FaultRecord, node: Machine, settle_s: float = SETTLE_S) -> Machine:
    """Return the agent whose first server is this node, once it is connected there. The fault begins after that."""
    if stage.balancer is not None:
        return stage.connect_through_balancer(node.name)
    agent = list(stage.agents.values())[list(stage.nodes).index(node.name) % len(stage.agents)]
    if agent.name not in stage.served_by(node.name):
        # An agent begins anew with the first server of its list.
        end(agent.process)  # type: ignore[arg-type]
        agent.start()
        stage.until(lambda: agent.name in stage.served_by(node.name), 90, f"{agent.name} on {node.name}")
        time.sleep(settle_s)
        course.began = time.time()
    return agent


def _note_agents(stage: Stage, course: FaultRecord, node: Machine) -> None:
    served = ", ".join(sorted(stage.served_by(node.name)))
    course.notes.append(f"{node.name} served {served}" if served else f"FAULT: {node.name} served no agent")


def kill_node(stage: Stage, course: FaultRecord, node: Machine) -> None:
    served = stage.served_by(node.name)
    course.killed.append((time.time(), served))
    node.kill()


def kill_master(stage: Stage, course: FaultRecord) -> None:
    node = pick_master(stage, course)
    if stage.balancer is not None:
        _bring_agent(stage, course, node)
    kill_node(stage, course, node)
    time.sleep(12)
    node.start()


def kill_worker(stage: Stage, course: FaultRecord) -> None:
    node = pick_worker(stage, course)
    _bring_agent(stage, course, node)
    kill_node(stage, course, node)
    time.sleep(8)
    node.start()


def kill_engine(stage: Stage, course: FaultRecord) -> None:
    os.kill(pick_master(stage, course).engine_pid(), signal.SIGKILL)
    time.sleep(6)


def kill_agent(stage: Stage, course: FaultRecord) -> None:
    agent = stage.agents["a1"]
    agent.kill()
    time.sleep(4)
    agent.start()


def freeze_master(stage: Stage, course: FaultRecord) -> None:
    node = pick_master(stage, course)
    node.signal(signal.SIGSTOP)
    try:
        time.sleep(12)
    finally:
        node.signal(signal.SIGCONT)


def switch_off_master(stage: Stage, course: FaultRecord) -> None:
    _switch_off(stage, course, pick_master(stage, course))


def switch_off_worker(stage: Stage, course: FaultRecord) -> None:
    _switch_off(stage, course, pick_worker(stage, course))


def _switch_off(stage: Stage, course: FaultRecord, node: Machine) -> None:
    """End the node and its engine so that no peer gets a reset. This excuses no lost line."""
    _bring_agent(stage, course, node)
    _note_agents(stage, course, node)
    stage.host_of(node).switch_off()
    time.sleep(SILENT_S)
    stage.site.network.cable(node.name, is_in=True)
    node.start()


def freeze_worker(stage: Stage, course: FaultRecord) -> None:
    """Freeze a worker and its engine. Its kernel still accepts the connections of a balancer."""
    node = pick_worker(stage, course)
    _bring_agent(stage, course, node)
    _note_agents(stage, course, node)
    host = stage.host_of(node)
    host.freeze()
    try:
        time.sleep(SILENT_S)
    finally:
        host.thaw()


def cut_off_master(stage: Stage, course: FaultRecord) -> None:
    """Cut off the master and one agent. The minority must refuse writes, and the majority must elect a master."""
    node = pick_master(stage, course)
    agent = _bring_agent(stage, course, node, settle_s=0.0)
    alone = [node.name, agent.name]
    course.notes.append(f"cut off: {', '.join(alone)}")
    with cut(stage, *alone):
        time.sleep(8)
        answer = stage.try_ask(node.name, "add_agent", 8.0, name="never", ip="any")
        if answer is not None:
            course.notes.append("FAULT: the minority enrolled an agent")
        role = stage.try_ask(node.name, "role")
        if role is None or role["type"] == "master":
            course.notes.append("FAULT: the minority's node calls itself the master")
        time.sleep(6)


@contextmanager
def cut(stage: Stage, *names: str) -> Iterator[None]:
    stage.hosts.cut_off(*names)  # type: ignore[union-attr]
    try:
        yield
    finally:
        stage.hosts.join(*names)  # type: ignore[union-attr]


def delay(stage: Stage, course: FaultRecord) -> None:
    _impair(stage, course, 0.1, 0.0)


def loss(stage: Stage, course: FaultRecord) -> None:
    _impair(stage, course, 0.0, 0.05)


def _impair(stage: Stage, course: FaultRecord, delay_s: float, share: float) -> None:
    """Impair the master's link; `delay_s` applies to each direction."""
    name = pick_master(stage, course).name
    course.notes.append(
        "by netem" if stage.hosts.has_netem else "the kernel has no netem: by a relay of our own"
    )
    stage.hosts.impair(name, delay_s, share)  # type: ignore[union-attr]
    try:
        time.sleep(20)
    finally:
        stage.hosts.repair(name)  # type: ignore[union-attr]


def distant_worker(stage: Stage, course: FaultRecord) -> None:
    """Put a worker behind 50 ms (round trip) and 2 Mbit/s, until a large file of the master has arrived there."""
    master, node, network = pick_master(stage, course), pick_worker(stage, course), stage.site.network
    _bring_agent(stage, course, node)
    network.impair(node.name, 0.025, 0.0, by_relay=True)
    try:
        network.limit_rate(node.name, "2mbit", both_ways=True)
        course.began = time.time()
        content, path = os.urandom(LARGE_FILE_BYTES), f"etc/lists/large{course.began:.0f}.bin"
        (master.home / path).parent.mkdir(exist_ok=True)
        (master.home / "incoming").write_bytes(content)
        (master.home / "incoming").rename(master.home / path)
        stage.until((node.home / path).exists, 120, f"the large file on {node.name}")
        course.notes.append(
            f"{len(content):,} bytes reached {node.name} in {time.time() - course.began:.1f} s"
        )
        if (node.home / path).read_bytes() != content:
            course.notes.append("FAULT: the large file arrived with other content")
    finally:
        network.lift_rate_limit(node.name)
        network.repair(node.name)


def flap(stage: Stage, course: FaultRecord) -> None:
    name, dice = pick_worker(stage, course).name, random.Random(1)
    for _ in range(5):
        stage.hosts.cable(name, is_in=False)  # type: ignore[union-attr]
        time.sleep(dice.uniform(0.3, 2.5))
        stage.hosts.cable(name, is_in=True)  # type: ignore[union-attr]
        time.sleep(dice.uniform(0.3, 2.5))


def full_disk(stage: Stage, course: FaultRecord) -> None:
    assert stage.disk is not None
    course.hit = stage.members[-1]
    stage.had_full_disk = True
    try:
        for _ in range(120):  # the node deletes files, and would rightly store again in their space
            stage.disk.fill()
            time.sleep(0.1)
        if stage.disk_folder == ".":
            _expect_named_disk(stage, course)
    finally:
        stage.disk.empty()


def read_only_disk(stage: Stage, course: FaultRecord) -> None:
    """Make the master's files immutable, which also stops writes to open files. A remount refuses while they are open."""
    home = pick_master(stage, course).home
    if stage.disk is not None and course.hit == stage.members[-1]:  # a tmpfs goes on writing to open files
        home = stage.nodes[stage.members[0]].home
        course.hit = home.name
    stage.had_full_disk = True
    try:
        run("chattr", "-R", "-f", "+i", str(home))  # it reports the sockets as failures
        run(
            "chattr", "-i", str(home / "terminal.log")
        )  # it stands for the journal, and shows why a node ended
        time.sleep(12)
        _expect_named_disk(stage, course)
    finally:
        run("chattr", "-R", "-f", "-i", str(home))


def _expect_named_disk(stage: Stage, course: FaultRecord) -> None:
    status = stage.try_ask(course.hit, "cluster_status", 15.0)
    if status is None:
        course.notes.append(f"FAULT: {course.hit} gives no status while it cannot store")
    elif any(one["is_up"] for one in status["view"]["members"] if one["node"] == course.hit):
        course.notes.append(f"FAULT: {course.hit} counts as up while it cannot store")


def _why_no_immutable_files(folder: Path) -> str:
    (path := folder / "immutable").touch()
    if not shutil.which("chattr") or run("chattr", "+i", str(path)).returncode:
        return "needs chattr, and the right to make files immutable"
    run("chattr", "-i", str(path))
    return ""


BALANCERS = {"a frozen worker behind nginx": "nginx", "a frozen worker behind HAProxy": "haproxy"}
"""The faults during which the agents know only a balancer, and its program."""
FAULTS: dict[str, Diagnostic] = {
    "kill -9 of the master": kill_master,
    "kill -9 of a worker": kill_worker,
    "kill -9 of the master's engine": kill_engine,
    "kill -9 of an agent": kill_agent,
    "the master's host switched off": switch_off_master,
    "a worker's host switched off": switch_off_worker,
    "SIGSTOP of the master, 12 s": freeze_master,
    **dict.fromkeys(BALANCERS, freeze_worker),
    "the master cut off, with an agent": cut_off_master,
    "200 ms delay (round trip) at the master": delay,
    "5 % loss at the master": loss,
    "50 ms and 2 Mbit/s between sites": distant_worker,
    "a worker's link flaps": flap,
    "a full disk": full_disk,
    "a read-only disk": read_only_disk,
}
SHORT = (
    "kill -9 of the master",
    "kill -9 of the master's engine",
    "kill -9 of an agent",
    "the master cut off, with an agent",
)

LOSING_FAULTS = {
    kill_master,
    kill_worker,
    kill_engine,
    switch_off_master,
    switch_off_worker,
    freeze_master,
    freeze_worker,
    cut_off_master,
    flap,
    full_disk,
    read_only_disk,
}
"""The faults that kill, freeze or cut off a node or its engine. Only they may cost counts."""

NEEDS_HOSTS = {
    switch_off_master,
    switch_off_worker,
    freeze_worker,
    cut_off_master,
    delay,
    loss,
    distant_worker,
    flap,
}


def why_not(stage: Stage, name: str) -> str:
    """Return why this machine cannot cause the fault; empty when it can."""
    fault = FAULTS.get(name)
    if fault in NEEDS_HOSTS and not stage.hosts.can_cut:
        return "needs network namespaces"
    program = BALANCERS.get(name)
    if program and not shutil.which(program):
        return f"needs {program} on the PATH"
    if program == "nginx" and not Path(NGINX_STREAM_MODULE).exists():
        return f"needs the stream module of nginx at {NGINX_STREAM_MODULE}"
    if fault is full_disk and stage.disk is None:
        return f"needs the right to mount a small disk ({stage.why_no_disk})"
    return _why_no_immutable_files(stage.folder) if fault is read_only_disk else ""
