"""A rule while its elements are read: collects repeated elements and checks the whole rule at the end. Pure.

Source: docs/protocol/rules.md 2.2, 2.4.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from garrison.analysis.event import MitreMark
from garrison.analysis.fault_report import DiagnosticReport, printable_excerpt
from garrison.analysis.patterns.languages import OSMATCH, OSREGEX, Pattern, compile_pattern
from garrison.analysis.program import RuleCondition
from garrison.analysis.rules import conditions
from garrison.analysis.rules.text import RuleText
from garrison.analysis.syntax import RuleElementNode, Spot
from garrison.core.osregex import BadOsRegex

PATTERNS = (
    "match regex program_name hostname id url status action protocol system_name data extra_data location srcport "
    "dstport user srcgeoip dstgeoip"
).split()
"""Elements with a pattern, by the name of the value that it reads."""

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
        """Add one block."""
        texts: dict[str, list[bytes]] = {"id": [], "tacticid": [], "techniqueid": []}
        wrong = "" if block.children else "<mitre> is empty"
        for child in block.children:
            name = child.name.lower()
            if name not in texts:
                wrong = wrong or f"unknown element <{printable_excerpt(child.name)}> in <mitre>"
            elif not child.text:
                wrong = wrong or f"<{child.name}> in <mitre> is empty"
            else:
                texts[name].append(child.text)
        ids, tactics, techniques = texts["id"], texts["tacticid"], texts["techniqueid"]
        if not wrong and ids and (tactics or techniques):
            wrong = "<mitre> mixes ids with tactics and techniques"
        if not wrong and not ids and (len(tactics), len(techniques)) != (1, 1):
            wrong = f"<mitre> with {len(tactics)} tacticID and {len(techniques)} techniqueID"
        if wrong:
            report.warn(block.spot, f"{wrong}: the block is left out", _FORMS)
            return
        self._ids += [technique for technique in dict.fromkeys(ids) if technique not in self._ids]
        self._pairs += [pair for pair in zip(tactics, techniques, strict=True) if pair not in self._pairs]
        if self._ids and self._pairs and not self._has_warned:
            self._has_warned = True
            report.warn(block.spot, "<mitre> in both forms: the ids are left out", f"use only {_PAIR}")

    def mark(self) -> MitreMark | None:
        """Return the collected data, None if there is none."""
        if self._pairs:
            return MitreMark(pairs=tuple(self._pairs))
        return MitreMark(ids=tuple(self._ids)) if self._ids else None


@dataclass(slots=True)
class RepeatedOption:
    """The joined text of an element that may occur several times."""

    spot: Spot
    text: bytes = b""
    language: str = OSMATCH
    negated: bool = False


@dataclass(slots=True)
class Networks:
    """All `<srcip>` or `<dstip>` of a rule."""

    spot: Spot
    texts: list[str] = field(default_factory=list)
    found: list[conditions.AddressRange | None] = field(default_factory=list)
    negated: bool = False


@dataclass(slots=True)
class RuleDraft:
    """A rule while its elements are read. In `single` the last of equal conditions counts."""

    rule: RuleText
    report: DiagnosticReport
    pieces: dict[str, RepeatedOption] = field(default_factory=dict)
    networks: dict[str, Networks] = field(default_factory=dict)
    single: dict[str, RuleCondition] = field(default_factory=dict)
    marks: MitreBlocks = field(default_factory=MitreBlocks)
    fields: int = 0

    def text(self, name: str) -> bytes | None:
        """Return the joined text of an element; None if it does not occur."""
        pieces = self.pieces.get(name)
        return None if pieces is None else pieces.text

    def skip(self, spot: Spot, found: str, expected: str) -> None:
        """Leave the rule out, with a warning."""
        self.report.leave_out(spot, found, expected)
        self.rule.is_skipped = True


def compile_or_report(
    source: bytes, language: str, spot: Spot, what: str, report: DiagnosticReport
) -> Pattern | None:
    """Return the pattern; None after an error."""
    try:
        return compile_pattern(source, language)
    except BadOsRegex as error:
        report.error(
            spot,
            f"{what} does not compile as {language}: {error}",
            f"the pattern is {printable_excerpt(source)}",
        )
        return None


def finish(draft: RuleDraft) -> None:
    """Complete the rule and check the conditions that involve several elements."""
    rule, report = draft.rule, draft.report
    _finish_parents(draft)
    if rule.is_skipped:
        return
    rule.description = draft.text("description")
    if rule.description is None:
        report.error(rule.spot, "a rule without a description", "add <description>")
    groups = draft.text("group")
    if groups is not None:
        rule.groups = (rule.groups + groups).replace(b"\n", b"")
    rule.info, rule.cve, rule.mitre = draft.text("info"), draft.text("cve"), draft.marks.mark()
    needs_earlier = (
        rule.same or rule.different or rule.same_fields or rule.different_fields or rule.crosses_agents
    )
    if (needs_earlier or (rule.frequency or 0) > 2) and not (rule.is_composite or rule.keeps_difference):
        problem = "frequency, same_* or different_* without a condition on earlier events"
        report.error(rule.spot, problem, "add <if_matched_sid>, <if_matched_group> or <if_matched_regex>")
    _finish_patterns(draft)
    rule.conditions += draft.single.values()
    _finish_networks(draft)


def _finish_parents(draft: RuleDraft) -> None:
    rule = draft.rule
    sids = draft.pieces.get("if_sid")
    if sids is not None:
        rule.parent_spot = sids.spot
        if _IDS.fullmatch(sids.text) and _NUMBER.search(sids.text):
            rule.if_sid = tuple(int(word[:10]) for word in _NUMBER.findall(sids.text))
        else:
            draft.skip(
                sids.spot,
                f"<if_sid> is {printable_excerpt(sids.text)!r}",
                "write ids separated by commas or blanks",
            )
    for name in ("if_level", "if_group", "if_matched_group"):
        if name in draft.pieces and sids is None:
            rule.parent_spot = draft.pieces[name].spot
    level = draft.text("if_level")
    rule.if_level = int(level[:10]) if level else None
    rule.if_group = draft.text("if_group")
    rule.matched_group = draft.text("if_matched_group")
    regex = draft.pieces.get("if_matched_regex")
    if regex is not None:
        rule.matched_regex = compile_or_report(
            regex.text, OSREGEX, regex.spot, "<if_matched_regex>", draft.report
        )


def _finish_patterns(draft: RuleDraft) -> None:
    for name in PATTERNS:
        pieces = draft.pieces.get(name)
        if pieces is None:
            continue
        pattern = compile_or_report(pieces.text, pieces.language, pieces.spot, f"<{name}>", draft.report)
        if pattern is None:
            continue
        if name in ("match", "regex"):
            test, subject = conditions.log_matches(pattern, negated=pieces.negated), "log"
        else:
            test = conditions.field_matches(conditions.value_of(name), pattern, negated=pieces.negated)
            subject = name
        draft.rule.conditions.append(
            RuleCondition(
                test=test,
                option=name,
                line=pieces.spot.line,
                text=pattern.source,
                subject=subject,
                pattern=pattern,
                negated=pieces.negated,
            )
        )


def _finish_networks(draft: RuleDraft) -> None:
    for name, networks in draft.networks.items():
        test = conditions.in_networks(conditions.static(name), networks.found, negated=networks.negated)
        draft.rule.conditions.append(
            RuleCondition(
                test=test,
                option=name,
                line=networks.spot.line,
                text=",".join(networks.texts).encode(),
                subject=name,
                negated=networks.negated,
            )
        )
