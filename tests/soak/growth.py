"""Judges the heap profiles of a leak run. Pure.

A round keeps the floor of each figure, which is its lowest sample. Agents and the master's role move between nodes, so
the floors of all processes of one name are added. The growth is the median slope between any two rounds of a phase.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import combinations
from statistics import median

from tests.chaos.report import as_text
from tests.soak.memory import MAX_MB_PER_HOUR

MAX_BYTES_PER_EVENT = 2.0
HEAPS, COUNTS = ("Python", "core", "Go"), ("tasks", "threads", "files")
"""The judged figures. A count must gain less than one in each round."""
REQUIRED = {
    ("garrison node", "Python"),
    ("garrison node", "core"),
    ("nats-server", "Go"),
    ("garrison agent", "Python"),
}
SHOWN_HOLDERS = 20

Process = tuple[str, int]
"""A name and a process id."""
Profiles = dict[Process, dict[str, int]]


@dataclass
class Round:
    """`at` and `events` count the seconds and the analyzed events until the round's end."""

    at: float = 0.0
    events: int = 0
    floors: Profiles = field(default_factory=dict)
    holders: Profiles = field(default_factory=dict)

    def add_sample(self, profiles: Profiles) -> None:
        for process, profile in profiles.items():
            floors = self.floors.setdefault(process, {})
            floors |= {name: min(value, floors.get(name, value)) for name, value in profile.items()}


def judge_phase(rounds: Sequence[Round], is_flood: bool) -> tuple[str, list[str]]:
    """Return the tables and the failures. A heap is judged by its growth per event in a flood, and else per hour."""
    lasting = sorted(set.intersection(*(set(one.floors) for one in rounds)))
    figures = dict.fromkeys((name, figure) for name, pid in lasting for figure in rounds[0].floors[name, pid])
    failures = [
        f"no {name} reported its {figure} heap in all rounds" for name, figure in REQUIRED - figures.keys()
    ]
    rows = []
    for name, figure in figures:
        processes = [process for process in lasting if process[0] == name]
        sums = [sum(one.floors[process].get(figure, 0) for process in processes) for one in rounds]
        if figure in COUNTS:
            rate, unit, limit = _find_slope(range(len(rounds)), sums), "in a round", 1.0
        elif is_flood:
            rate, unit, limit = (
                _find_slope([one.events for one in rounds], sums),
                "B an event",
                MAX_BYTES_PER_EVENT,
            )
        else:
            hours = [one.at / 3600 for one in rounds]
            rate, unit, limit = (
                _find_slope(hours, sums) / 1e6 / len(processes),
                "MB an hour each",
                MAX_MB_PER_HOUR,
            )
        verdict = "" if figure not in HEAPS + COUNTS else "GROWS" if rate >= limit else "flat"
        if verdict == "GROWS":
            failures.append(f"{name}: {figure} grows by {rate:.1f} {unit}")
        levels = [str(value) if figure in COUNTS else f"{value / 1e6:.1f}" for value in sums]
        rows.append(
            [
                f"{len(processes)} {name.removeprefix('garrison.')}",
                figure,
                *levels,
                f"{rate:+.1f} {unit}",
                verdict,
            ]
        )
    head = [
        "processes",
        "MB or count",
        *(f"{one.events / 1e6:.2f}" if is_flood else f"{one.at / 60:.0f}" for one in rounds),
    ]
    return (
        f"{as_text(rows, [*head, 'growth', 'verdict'])}\n\n{_compare_holders(rounds, lasting, head[2:])}",
        failures,
    )


def compare_lasting_holders(rounds: Sequence[Round]) -> str:
    """Return the holders that gained most, by minutes, in the processes that all rounds have."""
    if len(rounds) < 2:
        return "The run was too short to compare heap profiles."
    processes = [set(one.holders) for one in rounds]
    lasting = set.intersection(*processes)
    table = _compare_holders(rounds, sorted(lasting), [f"{one.at / 60:.0f}" for one in rounds])
    compared, others = (
        ", ".join(sorted({name for name, _ in group})) or "none"
        for group in (lasting, set.union(*processes) - lasting)
    )
    return f"{table}\nCompared: {compared}.\nNot in all profiles, so left out: {others}."


def _find_slope(positions: Sequence[float], values: Sequence[int]) -> float:
    pairs = combinations(zip(positions, values, strict=True), 2)
    return median((later - earlier) / (end - start) for (start, earlier), (end, later) in pairs)


def _compare_holders(rounds: Sequence[Round], lasting: Sequence[Process], head: Sequence[str]) -> str:
    """Return the holders with the steepest slopes. Two rounds alone would name each table that fills and empties."""
    sizes: defaultdict[tuple[str, str], list[int]] = defaultdict(lambda: [0] * len(rounds))
    for process in lasting:
        if all(process in one.holders for one in rounds):
            for number, one in enumerate(rounds):
                for holder, size in one.holders[process].items():
                    sizes[process[0], holder][number] += size
    slopes = Counter({key: round(_find_slope(range(len(rounds)), levels)) for key, levels in sizes.items()})
    rows = [
        [*key, *(f"{size / 1e6:.2f}" for size in sizes[key]), f"{slope / 1e3:+.0f}"]
        for key, slope in slopes.most_common(SHOWN_HOLDERS)
    ]
    return as_text(rows, ["processes", "MB of the holders that gained most", *head, "kB in a round"])
