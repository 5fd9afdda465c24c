"""Looks for slow leaks in the heaps of three real nodes and their agents; exits with 1 if one grows.

A flood shows the growth per event. After the warm-up nothing disturbs it, because a new role or connection could free
a leak. The rest then has few events, and shows the growth by timers, reads, new masters and new connections.
"""

from __future__ import annotations

import argparse
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from tests.chaos.faults import FaultRecord, freeze_master
from tests.chaos.stage import ClusterUnhealthy, Stage
from tests.network.hosts import Namespaces, why_no_namespaces
from tests.soak import flood, growth, profiles
from tests.soak.growth import Round
from tests.soak.load import SoakLoad
from tests.soak.run import AGENTS, SoakRun

FLOOD_ROUNDS, WARM_UP_ROUNDS, REST_ROUNDS = 12, 3, 7
"""The warm-up is the first part of the flood."""
MIN_ROUND_S, MAX_ROUND_S = 30.0, 1800.0
SAMPLE_EVERY_S = 7.0
EVENTS_PER_S, MAX_BACKLOG = 6000, 30_000
OPTIONS = ("garrison.detection_memory_mb=8",)
"""The flood fills this memory in the warm-up."""


class FloodLoad(SoakLoad):
    """The soak's load, with a flood in place of its numbered lines."""

    def __init__(self, stage: Stage) -> None:
        super().__init__(stage)
        self.sent, self.analyzed, self.goal = 0, 0, 0

    def _write_lines(self) -> None:
        while not self.lines_stopped.wait(0.25):
            count = min(EVENTS_PER_S // 4, self.goal - self.sent, self.analyzed + MAX_BACKLOG - self.sent)
            numbers = range(self.sent, self.sent + max(count, 0))
            stamp, web_time = time.strftime("%b %d %H:%M:%S"), time.strftime("%d/%b/%Y:%H:%M:%S %z")
            for place, agent in enumerate(self.stage.agents):
                own = numbers[place * len(numbers) // AGENTS : (place + 1) * len(numbers) // AGENTS]
                with self.stage.lines(agent).open("a") as file:
                    file.writelines(flood.build_line(n, f"{stamp} {agent}", web_time) + "\n" for n in own)
            self.sent = numbers.stop

    def _sample_memory(self) -> None:
        """Count the analyzed events instead, because the run takes its own samples."""
        counts: dict[str, int] = {}
        while not self.lines_stopped.wait(1.0):
            for name in self.stage.nodes:
                if status := self.stage.try_ask(name, "status", 1.0):
                    counts[name] = status["events"]
            self.analyzed = sum(counts.values())


class LeakRun(SoakRun):
    """`failures` is empty after `find_leaks` if no heap grows."""

    def __init__(self, stage: Stage) -> None:
        self._flood = FloodLoad(stage)
        super().__init__(stage, self._flood)

    def _configure(self, internal_options: Sequence[str]) -> None:
        super()._configure(internal_options)
        profiles.add_probes(self._stage.agents.values())
        for agent in self._stage.agents.values():
            path = agent.home / "etc/ossec.conf"
            path.write_text(path.read_text().replace("<disabled>no<", "<disabled>yes<", 1))  # the rate limit

    def find_leaks(self, events: int) -> None:
        """Play all rounds, print the tables, and fill `failures`."""
        self._load.start()
        self._began, rounds = time.time(), []
        for number in range(1, FLOOD_ROUNDS + 1):
            self._flood.goal = events * number // FLOOD_ROUNDS
            rounds.append(self._play_round(number < WARM_UP_ROUNDS, number > WARM_UP_ROUNDS))
        self._judge_phase("The flood, by millions of events", rounds[WARM_UP_ROUNDS:], is_flood=True)
        rounds = [self._play_round(True, True) for _ in range(REST_ROUNDS)]
        self._judge_phase("The rest, by minutes", rounds, is_flood=False)
        print(self._judge_services())
        self.failures += self._load.failures

    def _judge_phase(self, title: str, rounds: list[Round], is_flood: bool) -> None:
        tables, failures = growth.judge_phase(rounds, is_flood)
        print(f"\n{title}:\n\n{tables}\n", flush=True)
        self.failures += failures

    def _play_round(self, is_disturbed: bool, is_compared: bool) -> Round:
        stage, began, result = self._stage, time.time(), Round()
        if is_disturbed:
            self._disturb()
        is_over = False
        while not is_over:
            is_over = self._flood.analyzed >= self._flood.goal and time.time() > began + MIN_ROUND_S
            if time.time() > began + MAX_ROUND_S:
                raise ClusterUnhealthy(
                    f"the nodes analyzed {self._flood.analyzed} of {self._flood.goal} events"
                )
            time.sleep(SAMPLE_EVERY_S)
            for machine in (*stage.nodes.values(), *stage.agents.values()):
                result.add_sample(profiles.read_profiles(stage, machine, with_holders=False))
        for machine in (*stage.nodes.values(), stage.agents["a1"]) if is_compared else ():
            result.holders |= profiles.read_profiles(stage, machine, with_holders=True)
        result.at, result.events = time.time() - self._began, self._flood.analyzed
        self._say(f"{result.events:,} events")
        return result

    def _disturb(self) -> None:
        """Replace the master, and break all connections of agents. No process of the product ends."""
        stage, fault = self._stage, FaultRecord("a new master", began=time.time())
        freeze_master(stage, fault)
        self._break_connections()
        stage.until(stage.master, 90, "a master", pause_s=1.0)
        fault.well = time.time()
        self._faults.append(fault)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.soak.leaks", description=__doc__)
    parser.add_argument(
        "--events", type=int, default=5_400_000, help="the flood; with fewer, noise fails the run (5,400,000)"
    )
    options = parser.parse_args()
    if why := why_no_namespaces():
        parser.error(f"the run needs root: {why}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = Path(tempfile.mkdtemp(prefix="garrison-leaks-"))
    run = LeakRun(Stage(folder, Namespaces(), AGENTS, disk_mb=1024 + options.events // 1000))
    print(f"The homes are in {folder}. They stay there if the run fails.", flush=True)
    try:
        run.set_up(OPTIONS)
        run.find_leaks(options.events)
        print("\n".join(f"WRONG: {text}" for text in run.failures) or "no heap grows")
    finally:
        run.close()
    if not run.failures:
        shutil.rmtree(folder)
    return 1 if run.failures else 0


if __name__ == "__main__":
    sys.exit(main())
