"""Parses an XML rule file and validates its attributes and elements.

The module `tree` links the parsed rules later. Pure.

    <group name="sshd,"> <rule id="100001" level="5"> <match>failed</match> <description>x</description> </rule>
    </group>

Source: docs/protocol/rules.md 1.4, 1.5, 2.
"""

from __future__ import annotations

import re

from garrison.analysis.fault_report import DiagnosticReport, printable_excerpt
from garrison.analysis.program import RuleCondition
from garrison.analysis.rules import conditions
from garrison.analysis.rules.draft import RuleDraft, finalize_rule
from garrison.analysis.rules.options import read_option
from garrison.analysis.rules.text import RuleText, definition_digest
from garrison.analysis.syntax import RuleElementNode, read_elements
from garrison.core.errors import RuleError

MAX_ID_DIGITS = 6
MAX_LEVEL = 16
MIN_FREQUENCY, MAX_FREQUENCY = 2, 9_999
"""Highest `frequency` of a rule.

Wazuh fixes this limit and those above, so that the same rulesets load in both managers.
"""

_MAX_DIGITS = {"maxsize": 4, "timeframe": 5, "ignore": 6, "accuracy": 4}
"""Number of leading digits read from each numeric rule attribute; further digits are ignored."""

ATTRIBUTES = (
    "id",
    "level",
    "maxsize",
    "frequency",
    "timeframe",
    "ignore",
    "accuracy",
    "noalert",
    "overwrite",
)
_NUMBER = re.compile(rb"[0-9]+")
_ANY_RULE = re.compile(rb"""<rule\b[^>]*?\bid=["']([0-9]{1,6})["']""", re.IGNORECASE)
"""Finds the rule ids in a file whose XML is invalid.

The ids are used to suppress "missing parent" warnings for the children of those rules.
"""


def read_rule_file(text: bytes, report: DiagnosticReport) -> list[RuleText]:
    """Parse a rule file and return its rules in order; errors and warnings go to `report`. An empty file is valid."""
    try:
        roots = read_elements(text, report.path)
    except RuleError as error:
        report.faults += error.faults
        report.broken.update(int(detail[1]) for detail in _ANY_RULE.finditer(text))
        return []
    if text and not roots:
        report.error(1, "a file without a <group>", 'expected <group name="a,b,">, or an empty file')
    rules: list[RuleText] = []
    for root in roots:
        if root.name.lower() != "group":
            detail = f"unknown root element <{printable_excerpt(root.name)}>"
            report.error(root.spot, detail, 'expected <group name="a,b,"> or <var name="X">')
        else:
            rules += _parse_rules_in_group(root, report)
    return rules


def _parse_rules_in_group(group_element: RuleElementNode, report: DiagnosticReport) -> list[RuleText]:
    if len(group_element.attributes) != 1 or group_element.attributes[0][0].lower() != "name":
        expected = 'expected <group name="a,b,"> without other attributes'
        report.error(group_element.spot, "<group> without a name, or with other attributes", expected)
        return []
    rules = []
    for child in group_element.children:
        if child.name.lower() != "rule":
            report.error(
                child.spot, f"unknown element <{printable_excerpt(child.name)}> in a group", "expected <rule>"
            )
            continue
        rule = _read_rule(child, group_element.attributes[0][1], report)
        if rule is not None:
            rules.append(rule)
    if not group_element.children:
        report.error(group_element.spot, "a group without rules", "expected at least one <rule>")
    return rules


def _read_rule(element: RuleElementNode, groups: bytes, report: DiagnosticReport) -> RuleText | None:
    """Parse one `<rule>` element. Return None if it has an error, which is added to `report`."""
    before = len(report.faults)
    rule = RuleText(id=0, level=0, path=report.path, spot=element.spot, groups=groups)
    _parse_rule_attributes(element, rule, report)
    draft = RuleDraft(rule, report)
    if not element.children:
        report.error(element.spot, "a rule without any element", "expected <description> at least")
    for child in element.children:
        read_option(child, draft)
    if not rule.is_skipped and element.children:
        finalize_rule(draft)
    rule.definition = definition_digest(groups, element)
    report.about = ""
    is_good = all(diagnostic.is_warning for diagnostic in report.faults[before:])
    if not is_good or rule.is_skipped:
        report.broken.add(rule.id)
    return rule if is_good else None


def _parse_rule_attributes(element: RuleElementNode, rule: RuleText, report: DiagnosticReport) -> None:
    attributes = {name.lower(): value for name, value in element.attributes}
    identity = attributes.get("id")
    if identity is not None and _NUMBER.fullmatch(identity) and len(identity) <= MAX_ID_DIGITS:
        rule.id = int(identity)
        report.about = f"rule {rule.id}"
    elif identity is not None:
        report.error(
            element.spot,
            f'id="{printable_excerpt(identity)}" of a rule',
            f"use a number of at most {MAX_ID_DIGITS} digits",
        )
    for name in ("id", "level"):
        if name not in attributes:
            report.error(element.spot, f"<rule> without {name}", f'expected {name}="NUMBER"')
    for name, value in attributes.items():
        if name in ("level", "frequency", *_MAX_DIGITS):
            _read_numeric_attribute(name, value, element, rule, report)
        elif name == "overwrite":
            if value not in (b"yes", b"no"):
                report.error(element.spot, f'overwrite="{printable_excerpt(value)}"', "use yes or no")
            rule.overwrites = value == b"yes"
        elif name == "noalert":
            if value not in (b"0", b"1"):
                report.warn(element.spot, f'noalert="{printable_excerpt(value)}" has no effect', "use 0 or 1")
            rule.is_silent = value == b"1"
        elif name != "id":
            problem = f"unknown attribute {printable_excerpt(name)} of <rule>"
            report.error(element.spot, problem, f"use one of {', '.join(ATTRIBUTES)}")


def _read_numeric_attribute(
    name: str, value: bytes, element: RuleElementNode, rule: RuleText, report: DiagnosticReport
) -> None:
    minimum, maximum = {"level": (0, MAX_LEVEL), "frequency": (MIN_FREQUENCY, MAX_FREQUENCY)}.get(
        name, (0, None)
    )
    number = int(value[: _MAX_DIGITS.get(name, 20)]) if _NUMBER.fullmatch(value) else -1
    if number < minimum or (maximum is not None and number > maximum):
        expected = "use a number" if maximum is None else f"use a number from {minimum} to {maximum}"
        report.error(element.spot, f'{name}="{printable_excerpt(value)}"', expected)
    elif name == "level":
        rule.level = number
    elif name == "frequency":
        rule.frequency = number
    elif name == "timeframe":
        rule.timeframe_s = number
    elif name == "ignore":
        rule.ignore_s = number
    elif name == "accuracy":
        rule.sorts_last = number == 0
    elif number:
        rule.conditions.append(
            RuleCondition(
                check=conditions.SizeCheck(number), option="maxsize", line=element.line, text=b"%d" % number
            )
        )
