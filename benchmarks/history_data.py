"""Events for the benchmark of the history: real log lines that the full reference ruleset analyzes.

The reference data has some 14,000 lines, and plain repetition would compress far too well. So each copy of a line
gets its own time, process id, port, addresses and agent.
"""

from __future__ import annotations

import random
import re
import time
from collections.abc import Iterator
from pathlib import Path

from benchmarks.analysis import choose_queue, read_streams
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.run import Analyzer
from tests.support.reference import load_full_ruleset

AGENTS, ADDRESSES = 500, 50_000
ADDRESS, RARE_WORD, RARE_NUMBER = "198.51.100.77", "zanzibar", "80417265"
VISITS, TRIES = 3, 10
"""`ADDRESS` comes three times a day and tries ten passwords. One visit has the rare word and the rare number."""

_VARIABLE = re.compile(
    rb"(^[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d)|(\b\d{1,3}(?:\.\d{1,3}){3}\b)|(?<=\[)\d+(?=\])|(?<=port )\d+"
)


def day_of_events(reference: Path, begin: float, count: int) -> Iterator[tuple[Arrival, Verdict]]:
    """Yield `count` events of the 24 hours from `begin`; a third of them raise an alert."""
    program = compile_program(load_full_ruleset(reference))
    analyzer, chance = Analyzer(program, host_name=b"manager"), random.Random(1)
    pools: tuple[list[bytes], list[bytes]] = ([], [])
    for _, logs in read_streams(reference, program)[1:]:
        for log in logs:
            if verdict := analyzer.analyze(Arrival(choose_queue(log), b"/var/log/x", log, begin - 86400)):
                pools[verdict.is_alert].append(log)
    alerts = 0
    for number in range(count):
        at = begin + 86399 * (number + chance.random()) / count
        visit, step = divmod(number, count // VISITS + 1)
        if step < TRIES:
            user = RARE_WORD + RARE_NUMBER if visit == 1 else "admin"
            log = f"Dec 10 06:55:46 gate sshd[1]: Invalid user {user} from {ADDRESS}".encode()
        else:
            log = _varied(chance.choice(pools[alerts * 3 < number]), at, chance)
        agent = chance.randint(1, AGENTS)
        arrival = Arrival(choose_queue(log), b"[%03d] (host-%d) any->/var/log/syslog" % (agent, agent), log, at)
        if verdict := analyzer.analyze(arrival):
            alerts += verdict.is_alert
            yield arrival, verdict


def _varied(log: bytes, at: float, chance: random.Random) -> bytes:
    def other(found: re.Match[bytes]) -> bytes:
        if found[1]:
            return time.strftime("%b %e %H:%M:%S", time.gmtime(at)).encode()
        if found[2]:  # a few addresses are frequent, and most are rare
            return b"%d.%d.%d.%d" % tuple(
                (int(ADDRESSES ** chance.random()) * 2654435761 % 2**32).to_bytes(4)
            )
        return b"%d" % chance.randrange(1024, 65536)

    return _VARIABLE.sub(other, log)
