"""The short form of `make equivalence`: each fault, on both forms of cluster."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.cluster.balance.proxy_conf import STREAM_MODULE
from tests.equivalence.cluster import FAULTS
from tests.equivalence.processes import run_on_processes
from tests.equivalence.runs import run_seed


@pytest.mark.parametrize("seed", range(3 * len(FAULTS)))
def test_a_cluster_under_a_fault_raises_the_alerts_of_one_undisturbed_analyzer(seed: int) -> None:
    fault, outcome = run_seed(seed)
    assert outcome.expected >= 20
    assert outcome.failures == []
    assert outcome.max_delay_s < (2 if fault in ("none", "move") else 15)


def test_a_stopping_node_that_claims_an_agent_which_has_left_hides_no_counts() -> None:
    fault, outcome = run_seed(1514)
    assert (fault, outcome.failures) == ("restart", [])


def test_the_comparison_fails_when_the_nodes_count_alone() -> None:
    _, outcome = run_seed(0, is_sharing=False)
    assert outcome.missed and outcome.extra and outcome.failures


@pytest.mark.long
@pytest.mark.skipif(
    not Path(STREAM_MODULE).exists(), reason="nginx with its stream module is not installed (make deps)"
)
def test_real_nodes_behind_nginx_miss_no_alert_when_the_master_is_killed(tmp_path: Path) -> None:
    outcome = run_on_processes("kill", tmp_path)
    assert outcome.failures == [] and outcome.expected - outcome.excused >= 15
