"""Hides slow attacks in the traffic of a large fleet, and measures the memory that finds them.

    python -m benchmarks.detection_memory [--events 10000000] [--agents 10000] [--attacks 1000] [--flood]

The starter ruleset analyzes the real logs of the reference folder, at 4,000 events a second of their own time. Each
line goes to a random agent, and every fourth one gets a random address, so that new keys keep coming. An attack is a
brute force at the slowest pace that its rule counts, and a login six minutes later. `--flood` gives every tenth event
to one agent, as a failed login from a new address. The exit status is 1 after a missed attack or too much memory.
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
from garrison.analysis.load import load_folder
from garrison.analysis.run import Analyzer, build_form
from garrison.ruleset import FOLDER

EVENTS_PER_S = 4_000
BEGIN = 1_795_600_000
GUESSES, GUESS_EVERY_S, LOGIN_AFTER_S = 8, 16, 360
ATTACK_S = GUESSES * GUESS_EVERY_S + LOGIN_AFTER_S
MAX_MB = 300

_ADDRESS = re.compile(rb"\b\d{1,3}\.\d{1,3}\.\d{1,3}\.\d{1,3}\b")


def sshd_line(outcome: bytes, address: bytes) -> bytes:
    return b"Dec 10 10:00:00 gate sshd[9]: %s password for root from %s port 4242 ssh2" % (outcome, address)


def plan_attacks(attacks: int, seconds: int, dice: random.Random) -> dict[int, list[tuple[int, bytes]]]:
    """Return the number and the line of each attack, by the second in which it is sent."""
    plan = defaultdict(list)
    for attack in range(attacks):
        start, address = dice.randrange(seconds - ATTACK_S), b"198.18.%d.%d" % divmod(attack, 256)
        for guess in range(GUESSES):
            plan[start + guess * GUESS_EVERY_S].append((attack, sshd_line(b"Failed", address)))
        plan[start + ATTACK_S].append((attack, sshd_line(b"Accepted", address)))
    return plan


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--reference", type=Path, default=Path(__file__).resolve().parents[2] / "shared")
    parser.add_argument("--events", type=int, default=10_000_000)
    parser.add_argument("--agents", type=int, default=10_000)
    parser.add_argument("--attacks", type=int, default=1_000)
    parser.add_argument("--flood", action="store_true")
    options = parser.parse_args()
    logs = sorted((options.reference / "logs").glob("*.log"))
    if not logs:
        parser.error(
            f"{options.reference} has no logs; name the folder of the reference data with --reference"
        )
    lines, dice = [line for path in logs for line in path.read_bytes().splitlines()], random.Random(1)
    seconds = max(options.events // EVENTS_PER_S, ATTACK_S + 60)
    plan = plan_attacks(options.attacks, seconds, dice)
    places = [b"[%03d] (host%d) any->/var/log/syslog" % (n, n) for n in range(1, options.agents + 1)]
    analyzer = Analyzer(compile_program(load_folder(FOLDER)), host_name=b"manager")
    table, process = analyzer.state.table, psutil.Process()
    levels: dict[int, set[int]] = defaultdict(set)
    gc.freeze()
    idle_bytes, peak_bytes, peak_estimate, began = process.memory_info().rss, 0, 0, time.process_time()
    for second in range(seconds):
        at = float(BEGIN + second)
        for number in range(options.events // seconds):
            place, line = dice.choice(places), dice.choice(lines)
            address = b"10.%d.%d.%d" % tuple(dice.randbytes(3))
            if options.flood and number % 10 == 0:
                place, line = places[-1], sshd_line(b"Failed", address)
            elif number % 4 == 0:
                line = _ADDRESS.sub(address, line)
            analyzer.analyze(Arrival("1", place, bytes(bytearray(line)), at))  # each event has its own bytes
        for attack, line in plan.get(second, ()):
            verdict = analyzer.analyze(Arrival("1", places[attack % len(places)], line, at))
            if verdict is not None and verdict.is_alert:
                levels[attack].add(verdict.level)
        peak_bytes = max(peak_bytes, process.memory_info().rss - idle_bytes)
        peak_estimate = max(peak_estimate, table.size)
    complete = sum({10, 12} <= seen for seen in levels.values())
    print(
        f"{options.events:,} events of {options.agents:,} agents in {seconds:,} s of their time; {build_form()}"
    )
    print(f"attacks with alerts of level 10 and 12: {complete:,} of {options.attacks:,}")
    print(
        f"peak growth of the process: {peak_bytes / 1e6:.0f} MB; the table's estimate: {peak_estimate / 1e6:.0f} MB"
    )
    print(
        f"cut entries: {sum(table.forgotten.values()):,}, of {len({cut.sender for cut in table.cuts()})} senders"
    )
    print(f"CPU time: {(time.process_time() - began) / options.events * 1e6:.0f} µs an event")
    return int(complete < options.attacks or peak_bytes > MAX_MB * 1e6)


if __name__ == "__main__":
    sys.exit(main())
