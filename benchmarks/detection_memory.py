"""Hides slow attacks in the traffic of a large fleet, and measures the memory that finds them.

    python -m benchmarks.detection_memory [--exposed 0.1] [--flood] [--scale 1]

The starter ruleset analyzes 10 million lines of the real logs in the reference folder, from 10,000 agents within 2,500
seconds of their own time. The `exposed` share of the agents also gets the two logs of attacked servers. Every fourth
line gets a random address, so that new keys keep coming. Each of 1,000 attacks is a brute force at the slowest pace that
its rule counts, and a login six minutes later. `--flood` gives every tenth event to one agent, as a failed login from a
new address. `--scale` multiplies events, agents, attacks and memory. The exit status is 1 after a missed attack or too
much memory.
"""

from __future__ import annotations

import argparse
import gc
import random
import re
import sys
import time
from collections import defaultdict
from pathlib import Path

import psutil

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.analysis.state import DEFAULT_BYTES
from garrison.ruleset import FOLDER

EVENTS, AGENTS, ATTACKS, SECONDS = 10_000_000, 10_000, 1_000, 2_500
ATTACKED_LOGS = ("OpenSSH_2k.log", "Linux_2k.log")
BEGIN = 1_795_600_000
GUESSES, GUESS_EVERY_S, LOGIN_AFTER_S = 8, 16, 360
ATTACK_S = GUESSES * GUESS_EVERY_S + LOGIN_AFTER_S
MAX_MB = 300

_ADDRESS = re.compile(rb"\b\d{1,3}\.\d{1,3}\.\d{1,3}\.\d{1,3}\b")


def sshd_line(outcome: bytes, address: bytes) -> bytes:
    return b"Dec 10 10:00:00 gate sshd[9]: %s password for root from %s port 4242 ssh2" % (outcome, address)


def plan_attacks(attacks: int, dice: random.Random) -> dict[int, list[tuple[int, bytes]]]:
    """Return the number and the line of each attack, by the second in which it is sent."""
    plan = defaultdict(list)
    for attack in range(attacks):
        start, address = dice.randrange(SECONDS - ATTACK_S), b"198.18.%d.%d" % divmod(attack, 256)
        for guess in range(GUESSES):
            plan[start + guess * GUESS_EVERY_S].append((attack, sshd_line(b"Failed", address)))
        plan[start + ATTACK_S].append((attack, sshd_line(b"Accepted", address)))
    return plan


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--reference", type=Path, default=Path(__file__).resolve().parents[2] / "shared")
    parser.add_argument("--scale", type=float, default=1.0)
    parser.add_argument("--exposed", type=float, default=0.1)
    parser.add_argument("--flood", action="store_true")
    options = parser.parse_args()
    logs = sorted((options.reference / "logs").glob("*.log"))
    if not logs:
        parser.error(
            f"{options.reference} has no logs; name the folder of the reference data with --reference"
        )
    lines = [line for path in logs for line in path.read_bytes().splitlines()]
    calm_lines = [
        line for path in logs if path.name not in ATTACKED_LOGS for line in path.read_bytes().splitlines()
    ]
    events, agents, attacks = (round(count * options.scale) for count in (EVENTS, AGENTS, ATTACKS))
    dice, exposed = random.Random(1), agents * options.exposed
    plan = plan_attacks(attacks, dice)
    places = [b"[%03d] (host%d) any->/var/log/syslog" % (n, n) for n in range(1, agents + 1)]
    program = compile_program(load_ruleset_from_folder(FOLDER))
    analyzer = Analyzer(program, host_name=b"manager", memory_bytes=int(DEFAULT_BYTES * options.scale))
    memory, process = analyzer.state.memory, psutil.Process()
    levels: dict[int, set[int]] = defaultdict(set)
    gc.freeze()
    idle_bytes, peak_bytes, peak_estimate, began = process.memory_info().rss, 0, 0, time.process_time()
    for second in range(SECONDS):
        at, batch = float(BEGIN + second), []
        for number in range(events // SECONDS):
            agent = dice.randrange(agents)
            place, line = places[agent], dice.choice(lines if agent < exposed else calm_lines)
            address = b"10.%d.%d.%d" % tuple(dice.randbytes(3))
            if options.flood and number % 10 == 0:
                place, line = places[-1], sshd_line(b"Failed", address)
            elif number % 4 == 0:
                line = _ADDRESS.sub(address, line)
            batch.append(Arrival("1", place, line, at))
        analyzer.analyze_batch(batch)
        for attack, line in plan.get(second, ()):
            verdict = analyzer.analyze(Arrival("1", places[attack % len(places)], line, at))
            if verdict is not None and verdict.is_alert:
                levels[attack].add(verdict.level)
        peak_bytes = max(peak_bytes, process.memory_info().rss - idle_bytes)
        peak_estimate = max(peak_estimate, memory.measure()[1])
    complete = sum({10, 12} <= seen for seen in levels.values())
    print(f"{events:,} events of {agents:,} agents in {SECONDS:,} s of their time")
    print(f"attacks with alerts of level 10 and 12: {complete:,} of {attacks:,}")
    print(
        f"peak growth of the process: {peak_bytes / 1e6:.0f} MB; the table's estimate: {peak_estimate / 1e6:.0f} MB"
    )
    senders = {cut.sender for cut in analyzer.state.list_cuts()}
    print(f"cut entries: {sum(memory.count_evicted().values()):,}, of {len(senders)} senders")
    print(f"CPU time: {(time.process_time() - began) / events * 1e6:.0f} µs an event")
    return int(complete < attacks or peak_bytes > MAX_MB * 1e6 * max(options.scale, 1))


if __name__ == "__main__":
    sys.exit(main())
