"""All public rules for Windows on recorded attacks, against the matches of two other engines."""

from __future__ import annotations

from dataclasses import replace

import pytest

from garrison.alerts.record import Context, build_logtest_object
from garrison.analysis.compile import compile_program
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.ruleset import FOLDER
from garrison.sigma.convert import SourceOptions, convert_sigma_files
from garrison.sigma.rule_ids import RuleIdMap
from tests.sigma.lab import set_file
from tests.sigma.recorded_attacks import matched_uuids, public_rules, recorded_events
from tests.support.reference import reference_path
from tests.support.starter import starter_program

CONTEXT = Context(manager_name="manager")


@pytest.mark.long
def test_public_sigma_rules_detect_recorded_attacks_without_changing_xml_rule_results() -> None:
    folder, source = reference_path("sigma"), load_ruleset_from_folder(FOLDER)
    conversion = convert_sigma_files(public_rules(folder), SourceOptions(), RuleIdMap().get_or_assign_id)
    assert len(conversion.rules) >= 2_839
    program = compile_program(replace(source, rules=(*source.rules, set_file(conversion))))
    loaded, without = Analyzer(program, host_name=b"m"), Analyzer(starter_program(), host_name=b"m")
    unindexed = Analyzer(program, host_name=b"m", tries_all=True)
    additional = []
    for event in recorded_events(folder):
        verdict, before = loaded.analyze(event.arrival), without.analyze(event.arrival)
        assert verdict is not None and before is not None and verdict.is_alert == before.is_alert
        assert build_logtest_object(verdict, CONTEXT, "1.0") == build_logtest_object(before, CONTEXT, "1.0")
        matched = matched_uuids(verdict)
        assert event.expected <= matched == matched_uuids(unindexed.analyze(event.arrival)), event.name
        additional += [event.name for _ in matched - event.expected - event.disputed]
    # Two rules for the user SYSTEM match events 4688, for which the other engines have no field User.
    assert additional == ["otrf-1158", "otrf-1255"]
