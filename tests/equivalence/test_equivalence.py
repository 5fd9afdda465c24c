"""The short form of `make equivalence`: each fault, on both forms of cluster."""

from __future__ import annotations

import pytest

from tests.equivalence.cluster import FAULTS
from tests.equivalence.runs import run_seed


@pytest.mark.parametrize("seed", range(3 * len(FAULTS)))
def test_a_cluster_under_a_fault_raises_the_alerts_of_one_undisturbed_analyzer(seed: int) -> None:
    fault, outcome = run_seed(seed)
    assert outcome.expected >= 20
    assert outcome.failures == []
    assert outcome.max_delay_s < (2 if fault in ("none", "move") else 15)


def test_the_comparison_fails_when_the_nodes_count_alone() -> None:
    _, outcome = run_seed(0, is_sharing=False)
    assert outcome.missed and outcome.extra and outcome.failures
