"""Configuration assessment against a recorded conversation between a stock agent and its manager."""

from __future__ import annotations

import json
from typing import Any

from garrison.analysis.event import Arrival
from garrison.analysis.modules.assessment_results import AssessmentResults, DumpRequest
from garrison.analysis.run import Analyzer
from garrison.analysis.state import SeenLine, State
from garrison.wire.control import encode_assessment_request
from tests.support.reference import full_program, vectors


class Manager:
    """Analyzes the agent's recorded messages, and collects alerts and requests."""

    def __init__(self, seen: list[SeenLine] | None = None) -> None:
        program = full_program()
        self.state = State()
        for sender, line in seen or []:
            self.state.memory.add_line(line, sender, 0.0)
        self._analyzer = Analyzer(program, host_name=b"manager", state=self.state)
        self.alerts: list[int] = []
        self.requests: list[str] = []

    def hear(self, text: str, at: float) -> None:
        place = b"[001] (web01) any->sca"
        verdict = self._analyzer.analyze(Arrival(queue="p", location=place, message=text.encode(), at=at))
        assert verdict is not None
        if verdict.rule is not None and verdict.is_alert:
            self.alerts.append(verdict.rule.id)
        for request in self.state.modules.results.take_dump_requests():
            assert request.agent == "001"
            self.requests.append(
                encode_assessment_request(request.policy, is_first=request.is_first).decode()
            )


def said() -> list[tuple[float, str, dict[str, Any]]]:
    events = vectors("states/sca.json")["events"]
    texts = [(each["t_ms"] / 1000, each.get("plaintext", "")) for each in events]
    return [(at, text[6:], json.loads(text[6:])) for at, text in texts if text.startswith("p:sca:")]


def test_recorded_sca_messages_trigger_the_same_dump_requests_and_alerts_as_in_wazuh() -> None:
    manager, asked_by_the_reference = Manager(), set()
    for each in vectors("states/sca.json")["events"]:
        text = each.get("plaintext", "")
        if text.startswith("p:sca:"):
            manager.hear(text[6:], each["t_ms"] / 1000)
        elif text.startswith("#!-sca-dump:"):
            asked_by_the_reference.add(text)
    first_scans = ["#!-sca-dump:demo_other:1", "#!-sca-dump:demo_policy:1"]
    assert manager.requests == [*first_scans, "#!-sca-dump:demo_policy:1"], "once each, and for the new file"
    assert set(manager.requests) <= asked_by_the_reference
    assert manager.alerts[:8] == [19008, 19007, 19009, 19003, 19003, 19008, 19007, 19009]
    assert manager.state.memory.undecoded == 0


def test_a_restarted_manager_resyncs_sca_results_without_repeating_alerts() -> None:
    first = Manager()
    scan = [each for each in said() if each[2].get("policy_id") == "demo_other"][:5]
    for at, text, _ in scan:
        first.hear(text, at)
    assert first.alerts == [19008, 19007, 19009]
    again = Manager(first.state.memory.list_lines())
    for at, text, _ in scan:
        again.hear(text, at)
    assert (again.alerts, again.requests) == ([], ["#!-sca-dump:demo_other:0"])
    _, text, _ = next(each for each in said() if each[2]["type"] == "check" and "failed" in each[1])
    again.hear(text.replace("failed", "passed"), 100.0)
    assert len(again.alerts) == 1


def test_requests_for_all_sca_results_are_limited_in_number_and_skip_invalid_policy_ids() -> None:
    results = AssessmentResults(State().memory)
    for at in range(0, 3_600, 60):
        results.record_summary(b"001", "cis", ("hash", "file"), True, float(at))
    assert results.take_dump_requests() == [DumpRequest("001", "cis", True)] * 3
    for policy in ("a:b", "a\nb"):
        results.record_summary(b"001", policy, ("hash", "file"), True, 0.0)
    assert results.take_dump_requests() == []


def test_stored_results_of_removed_sca_checks_and_policies_are_deleted() -> None:
    results = AssessmentResults(State().memory)
    for check, scan in (("1", "7"), ("2", "8"), ("3", "8")):
        assert results.record_check_result(b"001", "cis", check, "passed", scan) == (True, None)
    results.finish_full_result_dump(b"001", "cis", "8", 0.0)
    assert results.record_check_result(b"001", "cis", "1", "passed", "8") == (True, None)
    assert results.record_check_result(b"001", "cis", "2", "failed", "8") == (True, "passed")
    results.retain_only_listed_policies(b"001", {"other"})
    assert results.record_check_result(b"001", "cis", "2", "failed", "8") == (True, None)
