"""XML rules that silence Sigma rules for some events. Pure.

    <rule id="119000" level="0"> <if_sid>300007</if_sid> <hostname>^backup$</hostname> ... </rule>

These exceptions are defined in XML rule files, so they survive an update of the Sigma rule set. They are not part of
the rule tree.
"""

from __future__ import annotations

from collections.abc import Container

from garrison.analysis.fault_report import DiagnosticReport
from garrison.analysis.rules.conditions import Check
from garrison.analysis.rules.text import RuleText
from garrison.analysis.sigma.program import SigmaProgram


class SigmaExceptions:
    """Collects the XML rules that suppress Sigma rules.

    `by_uuid` maps each Sigma rule's UUID to the conditions that suppress it.

    If an XML rule and a Sigma rule have the same id, `if_sid` refers to the XML rule.
    """

    def __init__(self, program: SigmaProgram, xml_rule_ids: Container[int]) -> None:
        self._uuids = {info.id: uuid for uuid, info in program.rules.items()}
        self._tree_ids = xml_rule_ids
        self.left_out = 0
        self.by_uuid: dict[str, list[tuple[Check, ...]]] = {}

    def try_add_exception(self, rule: RuleText, report: DiagnosticReport) -> bool:
        """Register an XML rule as an exception that suppresses the Sigma rules named in its `if_sid`.

        An invalid exception is skipped with a warning.

        Return False if the rule is an ordinary XML rule: its `if_sid` names an XML rule, or names no Sigma rule.
        """
        parents = rule.if_sid or ()
        uuids = [self._uuids[parent] for parent in parents if parent in self._uuids]
        if not uuids or any(parent in self._tree_ids for parent in parents):
            return False
        if advice := _suggest_fix_if_invalid_exception(rule):
            problem = f"rule {rule.id}: it is no valid exception to a Sigma rule"
            report.warn_rule_skipped(rule.parent_spot, problem, advice)
            self.left_out += 1
        else:
            for uuid in uuids:
                self.by_uuid.setdefault(uuid, []).append(
                    tuple([condition.check for condition in rule.conditions])
                )
        return True


def _suggest_fix_if_invalid_exception(rule: RuleText) -> str:
    if rule.level and "no_log" not in rule.options:
        return 'use level="0"; Sigma rules have no children that alert'
    if rule.is_composite or rule.keeps_difference or rule.asks_first_seen or rule.lists or rule.decoders:
        return "remove <decoded_as>, <list> and conditions on earlier events"
    return ""
