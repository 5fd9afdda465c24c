"""The analysis of each node knows the results and findings that an agent sent to other nodes."""

from __future__ import annotations

from datetime import timedelta

from garrison.analysis.modules.assessment_results import AssessmentResults
from garrison.analysis.state import State
from garrison.hosts.previous_state import StoredStates
from garrison.hosts.tables import ROOTCHECK, SCA_CHECKS
from tests.hosts.lab import START, HostLab

STORED_AFTER = timedelta(milliseconds=1)


def test_previous_sca_result_is_known_after_an_agent_moves_to_another_node_and_back(lab: HostLab) -> None:
    a, b, former = (
        AssessmentResults(State().memory),
        AssessmentResults(State().memory),
        StoredStates(lab.path),
    )
    steps = [
        (a, "passed", True, (True, None)),
        (b, "passed", True, (False, "passed")),
        (b, "failed", True, (True, "passed")),
        (a, "passed", False, (True, "failed")),  # the engine is away from here on
        (a, "failed", False, (True, "passed")),
    ]
    for hours, (node, result, is_stored, expected) in enumerate(steps):
        at = START + timedelta(hours=hours)
        if is_stored:  # even before its analysis
            lab.put(1, SCA_CHECKS, at + STORED_AFTER, policy_id="p", id=7, result=result)
        node.reload_from_history(former, b"001", "p", at.timestamp())
        assert node.record_check_result(b"001", "p", "7", result, "1") == expected


def test_a_stored_rootcheck_finding_is_reported_as_known_only_for_its_agent_at_later_times(
    lab: HostLab,
) -> None:
    lab.put(1, ROOTCHECK, START + STORED_AFTER, log="x")
    former, at = StoredStates(lab.path), START.timestamp()
    assert former.has_rootcheck_finding(b"001", b"x", at + 1)
    assert not former.has_rootcheck_finding(b"001", b"x", at) and not former.has_rootcheck_finding(
        b"002", b"x", at + 1
    )
    assert not StoredStates(lab.path.with_name("absent")).has_rootcheck_finding(b"001", b"x", at + 1)
