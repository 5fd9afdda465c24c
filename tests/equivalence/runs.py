"""Runs the scenario on simulated clusters, and sums the differences to one undisturbed analyzer."""

from __future__ import annotations

import tempfile
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from tests.equivalence.cluster import FAULTS, Cluster
from tests.equivalence.scenario import (
    AlertKey,
    compile_rules,
    draw_lines,
    find_expected_alerts,
    list_alert_keys,
    list_yielded_keys,
)
from tests.simulation.world import find_memory_folder
from tests.support.reference import ROOT

TAMPERED = 100115
"""The rule with `ignore` that counts nothing. No fault may hide its alert."""

EXACT_FAULTS = ("none", "move", "drain")
"""Faults that must cause no extra alert. After the others, the promise is "twice rather than never"."""


@dataclass
class Outcome:
    """The sums of one fault. `excused` alerts are missed within the stated two seconds, or across a partition."""

    runs: int = 0
    expected: int = 0
    missed: int = 0
    excused: int = 0
    extra: int = 0
    max_delay_s: float = 0.0
    failures: list[str] = field(default_factory=list)

    def add(self, other: Outcome) -> None:
        for name in ("runs", "expected", "missed", "excused", "extra"):
            setattr(self, name, getattr(self, name) + getattr(other, name))
        self.max_delay_s = max(self.max_delay_s, other.max_delay_s)
        self.failures += other.failures


def run_seed(seed: int, *, is_sharing: bool = True) -> tuple[str, Outcome]:
    """Return the fault and the outcome of one run. The seed also picks the cluster's form and the ruleset."""
    variant, fault = seed // len(FAULTS), FAULTS[seed % len(FAULTS)]
    program = compile_rules(has_stock_rules=variant % 4 == 1 and ROOT.exists())
    lines = draw_lines(seed)
    with tempfile.TemporaryDirectory(prefix="equivalence", dir=find_memory_folder()) as folder:
        cluster = Cluster(seed, program, Path(folder), is_classic=variant % 3 == 2, is_sharing=is_sharing)
        cluster.run(lines, fault)
    expected, seen = find_expected_alerts(program, lines), Counter(list_alert_keys(program, cluster.verdicts))
    seen |= expected & Counter(list_yielded_keys(program, cluster.verdicts))
    outcome = compare_alerts(expected, seen, cluster.excused, seed, fault)
    outcome.max_delay_s = max(cluster.delays_s, default=0.0)
    return fault, outcome


def compare_alerts(
    expected: Counter[AlertKey], seen: Counter[AlertKey], excused: set[str], seed: int, fault: str
) -> Outcome:
    """Return the outcome of one run. `excused` are the keys of the attacks that the fault may hide."""
    lacking, extra = expected - seen, seen - expected
    # A count with `ignore` has no key, so any excused attack may be its own.
    missed = Counter(
        {
            (rule, key): count
            for (rule, key), count in lacking.items()
            if not (key in excused if key else excused and rule != TAMPERED)
        }
    )
    outcome = Outcome(1, expected.total(), missed.total(), (lacking - missed).total(), extra.total())
    if missed or (extra and fault in EXACT_FAULTS):
        outcome.failures.append(f"seed {seed} ({fault}): missed {dict(missed)}, extra {dict(extra)}")
    return outcome


def format_table(outcomes: dict[str, Outcome]) -> str:
    """Return one row for each fault, and the first runs that break the promise."""
    lines = [f"{'fault':<15}{'runs':>6}{'alerts':>8}{'missed':>8}{'excused':>9}{'extra':>7}{'slowest':>9}"]
    for fault, row in outcomes.items():
        delay = f"{row.max_delay_s:>7.1f} s" if row.max_delay_s else ""
        lines.append(
            f"{fault:<15}{row.runs:>6}{row.expected:>8}{row.missed:>8}{row.excused:>9}{row.extra:>7}{delay}"
        )
    lines.append(
        "Excused: missed, with an event in the last two seconds of a killed node, or across a partition."
    )
    failures = [failure for outcome in outcomes.values() for failure in outcome.failures]
    runs = sum(outcome.runs for outcome in outcomes.values())
    return "\n".join([*lines, *failures[:20], f"{len(failures)} of {runs} runs break the promise."])
