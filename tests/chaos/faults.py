"""Faults for a real cluster. Each function causes its fault, waits, and repairs it."""

from __future__ import annotations

import os
import random
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from tests.chaos.stage import Machine, Stage
from tests.network.hosts import end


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


Fault = Callable[[Stage, FaultRecord], None]


def _master(stage: Stage) -> Machine:
    return stage.nodes[stage.until(stage.master, 90, "a master")]


def _worker(stage: Stage) -> Machine:
    master = _master(stage).name
    return next(node for name, node in stage.nodes.items() if name != master)


def _kill(stage: Stage, course: FaultRecord, node: Machine) -> None:
    served = stage.served_by(node.name)
    course.killed.append((time.time(), served))
    node.kill()


def kill_master(stage: Stage, course: FaultRecord) -> None:
    node = _master(stage)
    _kill(stage, course, node)
    time.sleep(12)
    node.start()


def kill_worker(stage: Stage, course: FaultRecord) -> None:
    node = _worker(stage)
    _kill(stage, course, node)
    time.sleep(8)
    node.start()


def kill_engine(stage: Stage, course: FaultRecord) -> None:
    os.kill(_master(stage).engine_pid(), signal.SIGKILL)
    time.sleep(6)


def kill_agent(stage: Stage, course: FaultRecord) -> None:
    agent = stage.agents["a1"]
    agent.kill()
    time.sleep(4)
    agent.start()


def freeze_master(stage: Stage, course: FaultRecord) -> None:
    node = _master(stage)
    node.signal(signal.SIGSTOP)
    try:
        time.sleep(12)
    finally:
        node.signal(signal.SIGCONT)


def cut_off_master(stage: Stage, course: FaultRecord) -> None:
    """Cut off the master and one agent. The minority must refuse writes, and the majority must elect a master."""
    node = _master(stage)
    agent = list(stage.agents.values())[list(stage.nodes).index(node.name) % len(stage.agents)]
    if agent.name not in stage.served_by(node.name):
        # An agent begins anew with the first server of its list.
        end(agent.process)  # type: ignore[arg-type]
        agent.start()
        stage.until(lambda: agent.name in stage.served_by(node.name), 90, f"{agent.name} on {node.name}")
        course.began = time.time()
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
    name = _master(stage).name
    course.notes.append(
        "by netem" if stage.hosts.has_netem else "the kernel has no netem: by a relay of our own"
    )
    stage.hosts.impair(name, delay_s, share)  # type: ignore[union-attr]
    try:
        time.sleep(20)
    finally:
        stage.hosts.repair(name)  # type: ignore[union-attr]


def flap(stage: Stage, course: FaultRecord) -> None:
    name, dice = _worker(stage).name, random.Random(1)
    for _ in range(5):
        stage.hosts.cable(name, is_in=False)  # type: ignore[union-attr]
        time.sleep(dice.uniform(0.3, 2.5))
        stage.hosts.cable(name, is_in=True)  # type: ignore[union-attr]
        time.sleep(dice.uniform(0.3, 2.5))


def full_disk(stage: Stage, course: FaultRecord) -> None:
    assert stage.disk is not None
    course.notes.append("the logs of m3")
    stage.disk.fill()
    try:
        time.sleep(12)
    finally:
        stage.disk.empty()


def skew(stage: Stage, course: FaultRecord) -> None:
    raise AssertionError("never done: see why_not")


FAULTS: dict[str, Fault] = {
    "kill -9 of the master": kill_master,
    "kill -9 of a worker": kill_worker,
    "kill -9 of the master's engine": kill_engine,
    "kill -9 of an agent": kill_agent,
    "SIGSTOP of the master, 12 s": freeze_master,
    "the master cut off, with an agent": cut_off_master,
    "200 ms delay (round trip) at the master": delay,
    "5 % loss at the master": loss,
    "a worker's link flaps": flap,
    "a full disk": full_disk,
    "clock skew": skew,
}
SHORT = (
    "kill -9 of the master",
    "kill -9 of the master's engine",
    "kill -9 of an agent",
    "the master cut off, with an agent",
)

_NEEDS_HOSTS = {cut_off_master, delay, loss, flap}


def why_not(stage: Stage, name: str) -> str:
    """Return why this machine cannot cause the fault; empty when it can."""
    fault = FAULTS[name]
    if fault in _NEEDS_HOSTS and not stage.hosts.can_cut:
        return "needs network namespaces"
    if fault is full_disk and stage.disk is None:
        return f"needs the right to mount a small disk ({stage.why_no_disk})"
    if fault is skew:
        return (
            "a process cannot be given a wall clock of its own here (a time namespace shifts the monotonic clock only); "
            "the simulation jumps the clocks"
        )
    return ""
