"""One chaos run from an empty folder to the verdict."""

from __future__ import annotations

import contextlib
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from tests.chaos import report
from tests.chaos.data_faults import DATA_FAULTS, PAIR_FAULTS
from tests.chaos.faults import BALANCERS, FAULTS, LOSING_FAULTS, NEEDS_HOSTS, FaultRecord, full_disk, why_not
from tests.chaos.recovery import WELL_WITHIN_S, lose_another_member, wait_for_recovery
from tests.chaos.report import Lines
from tests.chaos.stage import NODES, Stage, client_keys
from tests.chaos.traffic import Traffic
from tests.chaos.witness import Witness
from tests.network.hosts import Loopback, Namespaces, why_no_namespaces

ARRIVED_WITHIN_S = 120.0
QUIET_S = 3.0
FAULTS_PER_CLUSTER = 8
"""The load adds agents and groups without an end, so later faults would measure a much larger cluster."""

FULL_ONLY_MASTER = "a full disk of the only master"
PAIR_NAMES = (FULL_ONLY_MASTER, *PAIR_FAULTS)
NAMES = (*DATA_FAULTS, *FAULTS, *PAIR_NAMES)


@dataclass
class Verdict:
    """The result of a run. `wrong` is empty when all checks passed."""

    courses: list[FaultRecord] = field(default_factory=list)
    outages: list[list[str]] = field(default_factory=list)
    lines: Counter[str] = field(default_factory=Counter)
    """The number of lines by their outcome."""
    enrolled: int = 0
    groups: int = 0
    assigned: int = 0
    called: int = 0
    searches: int = 0
    probes: int = 0
    wrong: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def text(self) -> str:
        """Return the printed report."""
        return "\n".join(
            [
                report.as_text(self.outages),
                "",
                report.as_text(report.recovery_rows(self.courses), report.RECOVERY_HEAD),
                "",
                f"searches checked {self.searches}, revocations probed {self.probes}",
                f"enrollments acknowledged {self.enrolled}, groups {self.groups}, assignments {self.assigned}, "
                f"calls of the API {self.called}",
                "lines " + ", ".join(f"{outcome} {count}" for outcome, count in self.lines.items()),
                *self.notes,
                *(f"WRONG: {text}" for text in self.wrong[:40]),
                "all is well" if not self.wrong else f"{len(self.wrong)} things are wrong",
            ]
        )


def play(
    names: Sequence[str],
    *,
    agents: int = 3,
    say: Callable[[str], None] = print,
    folder: Path | None = None,
    on_loopback: bool = False,
    loses_another: bool = True,
) -> Verdict:
    """Cause the named faults in order, each with its proof of recovery, and check the outcome.

    Three members carry a steady load. The faults in PAIR_NAMES follow, on an only master with one worker.
    After a proof that fails, a new cluster gets the next fault.
    """
    why = "as asked" if on_loopback else why_no_namespaces()
    if why is not None:
        say(f"on loopback: {why}")

    @contextlib.contextmanager
    def staged(members: tuple[str, ...], workers: tuple[str, ...]) -> Iterator[tuple[Stage, Witness]]:
        with tempfile.TemporaryDirectory(prefix="garrison-chaos-", dir=folder) as place:
            hosts = Loopback() if why is not None else Namespaces()
            stage = Stage(Path(place), hosts, agents, disk_folder=".", members=members, workers=workers)
            with contextlib.closing(stage), contextlib.closing(Witness(stage)) as witness:
                stage.build()
                for node in stage.nodes.values():
                    with (node.home / "api/configuration/api.yaml").open("a") as file:
                        file.write("access:\n  max_request_per_minute: 0\n")
                stage.start()
                say(f"the cluster is up: {', '.join(stage.nodes)}")
                try:
                    yield stage, witness
                finally:
                    verdict.wrong += witness.wrong
                    verdict.searches += witness.searches
                    verdict.probes += witness.probes

    def take(batch: list[str]) -> Iterator[str]:
        for name in batch:
            waiting.remove(name)
            begun.append(name)
            yield name

    def play_cluster(batch: list[str]) -> None:
        if batch[0] in PAIR_NAMES:
            with staged(("m1",), ("w1",)) as (stage, witness):
                verdict.courses += _cause_and_prove(stage, witness, take(batch), say, loses_another=False)
            return
        with staged(NODES, ()) as (stage, witness):
            traffic = Traffic(stage)
            try:
                traffic.start()
                courses = _cause_and_prove(stage, witness, take(batch), say, loses_another=loses_another)
                _judge(verdict, stage, traffic, courses, say)
            finally:
                traffic.stop()

    verdict, waiting, begun = Verdict(), list(names), list[str]()
    while waiting:
        batch = [name for name in waiting if (name in PAIR_NAMES) == (waiting[0] in PAIR_NAMES)]
        try:
            play_cluster(batch[:FAULTS_PER_CLUSTER])
        except AssertionError as error:
            if batch[0] in waiting:  # no fault has begun
                raise
            say(f"    WRONG: {error}")
            verdict.wrong.append(f"{begun[-1]}: {str(error).splitlines()[0]}")
    courses = verdict.courses
    notes = [f"{course.name}: skipped: {course.skipped}" for course in courses if course.skipped]
    notes += [f"{course.name}: {note}" for course in courses for note in course.notes]
    verdict.notes[:0] = notes
    verdict.wrong += [note for note in notes if "FAULT" in note]
    return verdict


def _cause_and_prove(
    stage: Stage, witness: Witness, names: Iterable[str], say: Callable[[str], None], *, loses_another: bool
) -> list[FaultRecord]:
    first, courses = stage.nodes[stage.members[0]], []
    for _ in range(2):  # the second grant revokes the first
        witness.change_access(first)
    for name in names:
        witness.raise_alerts()
        reported = len(witness.wrong)
        with witness.watching(name, probes_agents=FAULTS.get(name) not in NEEDS_HOSTS):
            courses.append(course := cause_fault(stage, name, say, witness))
            if loses_another and not course.skipped:
                lose_another_member(stage, witness, course)
                say(f"    after the loss of another member, writes took {course.next_loss_s:.1f} s")
                time.sleep(QUIET_S)
            elif len(stage.members) == 1:
                witness.change_access(first)
        for text in witness.wrong[reported:]:
            say(f"    WRONG: {text}")
    return courses


def cause_fault(
    stage: Stage, name: str, say: Callable[[str], None], witness: Witness | None = None
) -> FaultRecord:
    """Return the record of the fault, once the cluster is healthy again. Faults of data need the witness."""
    fault = full_disk if name == FULL_ONLY_MASTER else FAULTS.get(name)
    course = FaultRecord(name, skipped=why_not(stage, "a full disk" if fault is full_disk else name))
    if course.skipped:
        say(f"{name}: skipped: {course.skipped}")
        return course
    say(f"{name} ...")
    needs_balancer = name in BALANCERS and stage.balancer is None
    with stage.behind_balancer(BALANCERS[name]) if needs_balancer else contextlib.nullcontext():
        course.began = time.time()
        stage.may_have_losses |= fault is None or fault in LOSING_FAULTS
        if fault is not None:
            fault(stage, course)
        else:
            assert witness is not None
            (DATA_FAULTS | PAIR_FAULTS)[name](stage, course, witness)
        course.ended = time.time()
        if witness is None:
            stage.until_well(WELL_WITHIN_S, f"all well after: {name}")
        course.well = time.time() if witness is None else wait_for_recovery(stage, witness, course)
        steps = "".join(f"; {step}" for step in course.steps)
        say(
            f"    lasted {course.ended - course.began:.1f} s, well {course.well - course.ended:.1f} s later{steps}"
        )
        time.sleep(max(0.0, course.well + QUIET_S - time.time()))
    return course


def _judge(
    verdict: Verdict, stage: Stage, traffic: Traffic, courses: list[FaultRecord], say: Callable[[str], None]
) -> None:
    """Add the outcome of one cluster's load to the verdict."""
    traffic.stop_lines()
    say("waiting until every line has arrived")
    lines = _wait_for_lines(stage, traffic, courses)
    traffic.stop()
    enrolled = traffic.enrolled()
    verdict.courses += courses
    verdict.lines.update(sent=lines.sent, seen=lines.seen, doubled=lines.doubled)
    verdict.lines.update(
        {"lost with a killed node": len(lines.lost_with_killed), "lost otherwise": len(lines.lost)}
    )
    verdict.enrolled += len(enrolled)
    verdict.groups += len(traffic.groups)
    verdict.called += sum(told["ok"] for told in traffic.calls)
    verdict.assigned += len(traffic.assigned)
    verdict.notes += report.failed_attempts(courses, traffic.enrollments, traffic.refused, traffic.calls)
    verdict.outages += report.rows(
        courses,
        traffic.claims,
        [told["ended"] for told in enrolled],
        list(traffic.groups.values()),
        traffic.written,
        lines,
        {
            kind: [told["ended"] for told in traffic.calls if told["ok"] and told["kind"] == kind]
            for kind in ("read", "write")
        },
    )
    verdict.wrong += [f"agent {agent}: line {number} is lost" for agent, number in lines.lost]
    verdict.wrong += report.two_masters(traffic.claims)
    verdict.wrong += traffic.failures
    verdict.wrong += _lost(stage, traffic)


def _wait_for_lines(stage: Stage, traffic: Traffic, courses: list[FaultRecord]) -> Lines:
    """Wait until a fault explains every missing line, or until no more lines arrive."""
    deadline = time.monotonic() + ARRIVED_WITHIN_S
    while True:
        seen = report.sightings(stage.list_archived())
        lines = report.judge_lines(traffic.written, seen, courses)
        if not lines.lost or time.monotonic() > deadline:
            return lines
        time.sleep(1.0)


def _lost(stage: Stage, traffic: Traffic) -> list[str]:
    """Return the acknowledged changes that a node still lacks after a wait."""
    deadline = time.monotonic() + ARRIVED_WITHIN_S
    while True:
        told = report.lost_acknowledgements(
            traffic.enrolled(),
            [*traffic.groups, *traffic.groups_of_api],
            list(traffic.assigned),
            {name: client_keys(node.home) for name, node in stage.nodes.items()},
            {name: {row["name"] for row in stage.ask(name, "groups")} for name in stage.nodes},
            {
                name: {row["id"]: row["groups"] for row in stage.ask(name, "group_members")}
                for name in stage.nodes
            },
        )
        if not told or time.monotonic() > deadline:
            return told
        time.sleep(1.0)
