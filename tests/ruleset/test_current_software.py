"""The starter ruleset judges all shared cases of current software right: alert or silence, level and fields."""

from __future__ import annotations

from garrison.cli.ruleset.cases import find_case_failures, read_case
from tests.ruleset.running import shared_cases
from tests.support.starter import starter_program


def test_all_shared_cases_get_the_expected_alert_level_and_fields() -> None:
    faults = {case["id"]: find_case_failures(starter_program(), read_case(case)) for case in shared_cases()}
    assert len(faults) > 60
    assert {name: found for name, found in faults.items() if found} == {}
