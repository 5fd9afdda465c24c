"""The proof of recovery that follows each fault.

The cluster becomes healthy by itself, or its status names a step that mends it. Then another member dies, and the
node that the fault has hit must take writes.
"""

from __future__ import annotations

import re
import time

from tests.chaos.faults import FaultRecord, kill_node
from tests.chaos.stage import ClusterUnhealthy, Stage
from tests.chaos.witness import Witness

WELL_WITHIN_S = 120.0
POLL_S = 0.5
"""A check asks each node many things, so a shorter pause would slow the recovery."""
OPERATOR_AFTER_S = 5.0
"""The operator follows an advice that has stood for this long, and each advice only once."""

_COMMAND = re.compile(r"(?:run|then) garrison (cluster [a-z-]+(?: --[a-z-]+)*)")
_DELETION = re.compile(r"delete (queue/\S+(?= if it is right)|logs/history/\S+\.damaged)")


def wait_for_recovery(stage: Stage, witness: Witness, course: FaultRecord) -> float:
    """Return the time since which the status is healthy, once the witness misses nothing.

    Follows the advice of the status. Raises `ClusterUnhealthy` after the timeout.
    """
    first_seen: dict[tuple[str, str], float] = {}
    followed: set[str] = set()
    well_since, unwell = 0.0, ["no check has ended"]

    def is_whole() -> bool:
        nonlocal well_since, unwell
        problems = stage.list_cluster_problems()
        if unwell := [*stage.what_is_unwell(), *(f"{node}: {text}" for node, text in problems)]:
            well_since = 0.0
            for node, text in problems:
                since = first_seen.setdefault((node, re.sub(r"\d+", "", text)), time.monotonic())
                if time.monotonic() - since > OPERATOR_AFTER_S and _follow(
                    stage, course, node, text, followed
                ):
                    first_seen.clear()
                    break
            return False
        if not well_since:
            well_since, unwell = time.time(), ["the status was healthy only once"]
            return False
        unwell = witness.list_missing()
        return not unwell

    try:
        stage.until(is_whole, WELL_WITHIN_S, f"all well after: {course.name}", POLL_S)
    except ClusterUnhealthy as error:
        raise ClusterUnhealthy(f"{'; '.join(unwell)}: {error}") from None
    witness.excused = ""
    return well_since


def _follow(stage: Stage, course: FaultRecord, node: str, problem: str, followed: set[str]) -> bool:
    """Take the steps that a problem names, as it names them. Return True if there was a new one."""
    commands = [command for command in _COMMAND.findall(problem) if command not in followed]
    paths = [path for path in _DELETION.findall(problem) if path not in followed]
    for command in commands:
        done = stage.run(node or next(iter(stage.nodes)), *command.split())
        if done.returncode:
            course.notes.append(f"FAULT: garrison {command} failed: {(done.stdout + done.stderr)[-600:]}")
        course.steps.append(f"garrison {command}")
    for path in paths:
        (stage.nodes[node].home / path).unlink()
        course.steps.append(f"delete {path}")
    followed.update(commands, paths)
    return bool(commands or paths)


def lose_another_member(stage: Stage, witness: Witness, course: FaultRecord) -> None:
    """Kill a member that the fault has spared, the master if possible. Then write to each table, and start it again."""
    hit = stage.nodes[course.hit or stage.members[-1]]
    master = stage.master()
    other = stage.nodes[
        min((name for name in stage.members if name != hit.name), key=lambda name: name != master)
    ]
    stage.may_have_losses = True
    began = time.monotonic()
    kill_node(stage, course, other)
    witness.change_access(hit)
    course.next_loss_s = time.monotonic() - began
    other.start()
    wait_for_recovery(stage, witness, course)
