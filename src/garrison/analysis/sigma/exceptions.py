"""XML rules that silence Sigma rules for some events. Pure.

    <rule id="119000" level="0"> <if_sid>300007</if_sid> <hostname>^backup$</hostname> ... </rule>

They stand in rule files, so they outlive an update of the set. They are no part of the rule tree.
"""

from __future__ import annotations

from collections.abc import Container

from garrison.analysis.fault_report import DiagnosticReport
from garrison.analysis.program import Test
from garrison.analysis.rules.text import RuleText
from garrison.analysis.sigma.program import SigmaProgram


class SigmaExceptions:
    """Collects the conditions of the exceptions in `by_uuid`. An XML rule wins an id that a Sigma rule has too."""

    def __init__(self, program: SigmaProgram, tree_ids: Container[int]) -> None:
        self._uuids = {info.id: uuid for uuid, info in program.rules.items()}
        self._tree_ids = tree_ids
        self.left_out = 0
        self.by_uuid: dict[str, list[tuple[Test, ...]]] = {}

    def takes(self, rule: RuleText, report: DiagnosticReport) -> bool:
        """Return True if the rule has Sigma rules and no XML rule as parents. Warns if it is no exception."""
        parents = rule.if_sid or ()
        uuids = [self._uuids[parent] for parent in parents if parent in self._uuids]
        if not uuids or any(parent in self._tree_ids for parent in parents):
            return False
        if advice := _suggest_fix(rule):
            problem = f"rule {rule.id}: it is no valid exception to a Sigma rule"
            report.leave_out(rule.parent_spot, problem, advice)
            self.left_out += 1
        else:
            for uuid in uuids:
                self.by_uuid.setdefault(uuid, []).append(
                    tuple([condition.test for condition in rule.conditions])
                )
        return True


def _suggest_fix(rule: RuleText) -> str:
    if rule.level and "no_log" not in rule.options:
        return 'use level="0"; Sigma rules have no children that alert'
    if rule.is_composite or rule.keeps_difference or rule.asks_first_seen or rule.lists or rule.decoders:
        return "remove <decoded_as>, <list> and conditions on earlier events"
    return ""
