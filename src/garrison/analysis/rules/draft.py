"""Holds a rule while its XML is parsed: collects repeated elements, and validates the whole rule at the end. Pure.

Source: docs/protocol/rules.md 2.2, 2.4.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace

from garrison.analysis.event import MitreMark
from garrison.analysis.fault_report import DiagnosticReport, printable_excerpt
from garrison.analysis.patterns import OSMATCH, OSREGEX, Pattern, compile_pattern
from garrison.analysis.program import RuleCondition
from garrison.analysis.rules import conditions
from garrison.analysis.rules.text import RuleText
from garrison.analysis.syntax import RuleElementNode, Spot
from garrison.core.osregex import BadOsRegex

PATTERN_ELEMENTS = (
    "match regex program_name hostname id url status action protocol system_name data extra_data location srcport "
    "dstport user srcgeoip dstgeoip"
).split()
"""Names of the rule elements that contain a pattern.

`match` and `regex` test the log; the others test the field of that name.
"""

SILENCE_FILE_NAME = "zz_silenced.xml"
"""The file for silences. Its name sorts last, because files load in name order and a rule must load after its parent."""

_FORM_DEPENDENT = re.compile(rb'["&<>]|\\[\\nrst]|\\x(?:[01].|2[267]|3[ce]|5c)', re.IGNORECASE)
"""The characters of a pattern that the two forms of a Windows value spell differently."""
_IDS = re.compile(rb"[0-9, ]+")
_NUMBER = re.compile(rb"[0-9]+")


# The ATT&CK data of a rule: technique ids, or pairs of tactic and technique.
#
#     <mitre> <id>T1110</id> <id>T1021</id> </mitre>
#     <mitre> <tacticID>TA0006</tacticID> <techniqueID>T1110</techniqueID> </mitre>
#
# An invalid block is left out with a warning. If a rule has both forms, the ids are left out.
# Source: docs/protocol/rules.md 2.4.

_PAIR = "<tacticID>TA0006</tacticID> <techniqueID>T1110</techniqueID>"
_FORMS = f"use <id>T1110</id>, or one {_PAIR}"


@dataclass(slots=True)
class MitreBlocks:
    """Collects the `<mitre>` blocks of one rule."""

    _ids: list[bytes] = field(default_factory=list)
    _pairs: list[tuple[bytes, bytes]] = field(default_factory=list)
    _has_warned: bool = False

    def add(self, block: RuleElementNode, report: DiagnosticReport) -> None:
        """Collect the ids of one `<mitre>` block, or skip the block with a warning if it is invalid."""
        texts: dict[str, list[bytes]] = {"id": [], "tacticid": [], "techniqueid": []}
        problem = "" if block.children else "<mitre> is empty"
        for child in block.children:
            name = child.name.lower()
            if name not in texts:
                problem = problem or f"unknown element <{printable_excerpt(child.name)}> in <mitre>"
            elif not child.text:
                problem = problem or f"<{child.name}> in <mitre> is empty"
            else:
                texts[name].append(child.text)
        ids, tactics, techniques = texts["id"], texts["tacticid"], texts["techniqueid"]
        if not problem and ids and (tactics or techniques):
            problem = "<mitre> mixes ids with tactics and techniques"
        if not problem and not ids and (len(tactics), len(techniques)) != (1, 1):
            problem = f"<mitre> with {len(tactics)} tacticID and {len(techniques)} techniqueID"
        if problem:
            report.warn(block.spot, f"{problem}: the block is left out", _FORMS)
            return
        self._ids += [technique for technique in dict.fromkeys(ids) if technique not in self._ids]
        self._pairs += [pair for pair in zip(tactics, techniques, strict=True) if pair not in self._pairs]
        if self._ids and self._pairs and not self._has_warned:
            self._has_warned = True
            report.warn(block.spot, "<mitre> in both forms: the ids are left out", f"use only {_PAIR}")

    def to_mitre_mark(self) -> MitreMark | None:
        """Return the rule's collected ATT&CK ids, or None if it has none."""
        if self._pairs:
            return MitreMark(pairs=tuple(self._pairs))
        return MitreMark(ids=tuple(self._ids)) if self._ids else None


@dataclass(slots=True)
class RepeatedOption:
    """The concatenated text of a rule's XML element that may occur several times, such as `<match>`."""

    spot: Spot
    text: bytes = b""
    language: str = OSMATCH
    negated: bool = False


@dataclass(slots=True)
class Networks:
    """The networks collected from all `<srcip>` elements of a rule, or from all its `<dstip>` elements."""

    spot: Spot
    texts: list[str] = field(default_factory=list)
    found: list[conditions.AddressRange | None] = field(default_factory=list)
    negated: bool = False


@dataclass(slots=True)
class RuleDraft:
    """A rule whose XML is still being parsed.

    `single` holds conditions such as `<time>`, where a later element replaces an earlier one.
    """

    rule: RuleText
    report: DiagnosticReport
    pieces: dict[str, RepeatedOption] = field(default_factory=dict)
    networks: dict[str, Networks] = field(default_factory=dict)
    single: dict[str, RuleCondition] = field(default_factory=dict)
    marks: MitreBlocks = field(default_factory=MitreBlocks)
    fields: int = 0

    def get_element_text(self, name: str) -> bytes | None:
        """Return the concatenated text of all elements `name` in the rule; None if there is no such element."""
        option = self.pieces.get(name)
        return None if option is None else option.text

    def skip_rule(self, location: Spot, reason: str, expected: str) -> None:
        """Mark the rule as skipped, so that it is not loaded, and add a warning with `reason` to the diagnostic
        report.
        """
        self.report.warn_rule_skipped(location, reason, expected)
        self.rule.is_skipped = True


def compile_pattern_or_report_error(
    source: bytes, language: str, location: Spot, element_label: str, report: DiagnosticReport
) -> Pattern | None:
    """Compile a pattern and return it. If it is invalid, add an error to `report` and return None."""
    try:
        return compile_pattern(source, language)
    except BadOsRegex as error:
        report.error(
            location,
            f"{element_label} does not compile as {language}: {error}",
            f"the pattern is {printable_excerpt(source)}",
        )
        return None


def finalize_rule(draft: RuleDraft) -> None:
    """Build the rule's parent references, patterns and network conditions from the collected XML elements.

    Report errors that involve several elements, and a missing description.
    """
    rule, report = draft.rule, draft.report
    _set_parent_rule_references(draft)
    if rule.is_skipped:
        return
    rule.description = draft.get_element_text("description")
    if rule.description is None:
        report.error(rule.spot, "a rule without a description", "add <description>")
    groups = draft.get_element_text("group")
    if groups is not None:
        rule.groups = (rule.groups + groups).replace(b"\n", b"")
    rule.info, rule.cve, rule.mitre = (
        draft.get_element_text("info"),
        draft.get_element_text("cve"),
        draft.marks.to_mitre_mark(),
    )
    needs_earlier = (
        rule.same or rule.different or rule.same_fields or rule.different_fields or rule.crosses_agents
    )
    if (needs_earlier or (rule.frequency or 0) > 2) and not (rule.is_composite or rule.keeps_difference):
        problem = "frequency, same_* or different_* without a condition on earlier events"
        report.error(rule.spot, problem, "add <if_matched_sid>, <if_matched_group> or <if_matched_regex>")
    if rule.distinct and (rule.different or rule.different_fields or not rule.searches_earlier_events):
        problem = "<distinct> with a different_* option, or without a condition on earlier events"
        report.error(
            rule.spot, problem, "use it with <if_matched_sid> or <if_matched_group>, and same_* options"
        )
    compares_values = rule.distinct or rule.different or rule.different_fields or (rule.frequency or 0) > 2
    if rule.min_speed_kmh and (compares_values or not rule.searches_earlier_events):
        problem = "<min_speed> compares two events, and no further values that differ"
        expected = 'use it with frequency="2", <if_matched_sid> or <if_matched_group>, and same_* options'
        report.error(rule.spot, problem, expected)
    if rule.success_group and rule.distinct != b"user":
        report.error(rule.spot, "<success_group> counts users", "use it with <distinct>user</distinct>")
    _compile_pattern_conditions(draft)
    if rule.path.endswith(SILENCE_FILE_NAME):
        rule.conditions = list(map(_accept_plain_windows_values, rule.conditions))
    rule.conditions += draft.single.values()
    _build_ip_address_conditions(draft)


def _set_parent_rule_references(draft: RuleDraft) -> None:
    rule = draft.rule
    sids = draft.pieces.get("if_sid")
    if sids is not None:
        rule.parent_spot = sids.spot
        if _IDS.fullmatch(sids.text) and _NUMBER.search(sids.text):
            rule.if_sid = tuple(int(word[:10]) for word in _NUMBER.findall(sids.text))
        else:
            draft.skip_rule(
                sids.spot,
                f"<if_sid> is {printable_excerpt(sids.text)!r}",
                "write ids separated by commas or blanks",
            )
    for name in ("if_level", "if_group", "if_matched_group"):
        if name in draft.pieces and sids is None:
            rule.parent_spot = draft.pieces[name].spot
    level = draft.get_element_text("if_level")
    rule.if_level = int(level[:10]) if level else None
    rule.if_group = draft.get_element_text("if_group")
    rule.matched_group = draft.get_element_text("if_matched_group")
    regex = draft.pieces.get("if_matched_regex")
    if regex is not None:
        rule.matched_regex = compile_pattern_or_report_error(
            regex.text, OSREGEX, regex.spot, "<if_matched_regex>", draft.report
        )


def _compile_pattern_conditions(draft: RuleDraft) -> None:
    for name in PATTERN_ELEMENTS:
        option = draft.pieces.get(name)
        if option is None:
            continue
        pattern = compile_pattern_or_report_error(
            option.text, option.language, option.spot, f"<{name}>", draft.report
        )
        if pattern is None:
            continue
        subject = "log" if name in ("match", "regex") else name
        draft.rule.conditions.append(
            RuleCondition(
                check=conditions.PatternCheck(conditions.builtin_field(subject), pattern, option.negated),
                option=name,
                line=option.spot.line,
                text=pattern.source,
                subject=subject,
                negated=option.negated,
            )
        )


def _accept_plain_windows_values(condition: RuleCondition) -> RuleCondition:
    """Return a condition of a silence that also matches the plain form, because people see and type that form."""
    check = condition.check
    if not isinstance(check, conditions.PatternCheck):
        return condition
    if check.field == conditions.LOG and _FORM_DEPENDENT.search(condition.text):
        plain_field = conditions.PLAIN_LOG
    elif check.field.name.startswith(b"win."):
        plain_field = conditions.name_field(check.field.name, is_plain=True)
    else:
        return condition
    return replace(
        condition, check=conditions.PatternCheck(check.field, check.pattern, check.negated, plain_field)
    )


def _build_ip_address_conditions(draft: RuleDraft) -> None:
    for name, networks in draft.networks.items():
        draft.rule.conditions.append(
            RuleCondition(
                check=conditions.NetworkCheck(
                    conditions.builtin_field(name), tuple(networks.found), networks.negated
                ),
                option=name,
                line=networks.spot.line,
                text=",".join(networks.texts).encode(),
                subject=name,
                negated=networks.negated,
            )
        )
