"""Compiles files of Sigma rules into a program, and collects their errors and warnings. Pure."""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import replace

from garrison.analysis.event import MitreMark, RuleInfo, SigmaMatch
from garrison.analysis.sigma.conditions import check_formula
from garrison.analysis.sigma.model import ConvertedRule, CorrelationLogic, Formula, decode_rule_set
from garrison.analysis.sigma.program import SigmaProgram
from garrison.analysis.sigma.sources import DECODER_SOURCE, is_known_source
from garrison.analysis.source import SourceFile, Thresholds
from garrison.core.errors import Diagnostic


def compile_sigma(files: tuple[SourceFile, ...], thresholds: Thresholds) -> SigmaProgram:
    """Compile Sigma rule set files into a `SigmaProgram`. Errors and warnings are returned in its `faults` field.

    If two files contain the same Sigma rule, the first file wins. So a local copy can replace a public rule.
    """
    builder = _SigmaBuilder()
    for file in files:
        for line, rule in decode_rule_set(file, builder.diagnostics).items():
            builder.add_rule(rule, _build_rule_info(rule, file.path, line, thresholds))
    return builder.build_program()


def list_duplicate_rule_id_warnings(program: SigmaProgram, xml_rule_ids: set[int]) -> list[Diagnostic]:
    """Return a warning for each Sigma rule whose numeric id is also used by another rule."""
    taken, warnings = set(xml_rule_ids), []
    for info in program.rules.values():
        if info.id in taken:
            warnings.append(
                _make_diagnostic(info, "another rule has the same id, so their alerts look alike")
            )
        taken.add(info.id)
    return warnings


def list_unknown_decoder_warnings(program: SigmaProgram, decoder_names: Container[bytes]) -> list[Diagnostic]:
    """Return one warning for each unknown decoder that Sigma rules name as their log source (`--decoder`).

    The warning points to the first such rule.
    """
    return [
        _make_diagnostic(
            program.rules[next(iter(formulas))], f"it cannot match, the decoder {name[:60]!r} is unknown"
        )
        for source, formulas in program.sources.items()
        if (name := source.removeprefix(DECODER_SOURCE)) != source and name.encode() not in decoder_names
    ]


def sort_correlations_by_dependency(
    correlations: Mapping[str, CorrelationLogic], detections: Container[str]
) -> dict[str, CorrelationLogic]:
    """Sort Sigma correlations so that each follows the correlations it counts.

    Drop those that refer to a missing rule or form a cycle.
    """
    ordered: dict[str, CorrelationLogic] = {}
    while ready := {
        uuid: logic
        for uuid, logic in correlations.items()
        if uuid not in ordered
        and all(
            counted_rule.uuid in detections or counted_rule.uuid in ordered for counted_rule in logic.rules
        )
    }:
        ordered |= ready
    return ordered


class _SigmaBuilder:
    def __init__(self) -> None:
        self.diagnostics: list[Diagnostic] = []
        self._rules: dict[str, RuleInfo] = {}
        self._formulas: dict[str, dict[str, Formula]] = {}
        self._correlations: dict[str, CorrelationLogic] = {}

    def add_rule(self, rule: ConvertedRule, info: RuleInfo) -> None:
        logic = rule.logic
        if rule.uuid in self._rules:
            self.diagnostics.append(
                _make_diagnostic(info, f"its copy in {self._rules[rule.uuid].path} is used")
            )
            return
        if isinstance(logic, CorrelationLogic):
            self._correlations[rule.uuid] = logic
        elif not is_known_source(logic.source):
            # No error, because a newer node may have written the set during an upgrade.
            self.diagnostics.append(
                _make_dropped_rule_warning(info, f"the log source {logic.source[:60]!r} is unknown")
            )
            return
        else:
            try:
                check_formula(logic.condition)
            except ValueError as error:
                self.diagnostics.append(_make_diagnostic(info, str(error)[:200], is_warning=False))
                return
            self._formulas.setdefault(logic.source, {})[rule.uuid] = logic.condition
        self._rules[rule.uuid] = info

    def build_program(self) -> SigmaProgram:
        correlations = sort_correlations_by_dependency(
            self._correlations, self._rules.keys() - self._correlations.keys()
        )
        for uuid in self._correlations:
            if uuid not in correlations:
                reason = "the correlation counts a missing rule or itself"
                self.diagnostics.append(_make_dropped_rule_warning(self._rules.pop(uuid), reason))
        counted = {
            (counted_rule.uuid, logic.generate)
            for logic in correlations.values()
            for counted_rule in logic.rules
        }
        return SigmaProgram(
            rules=self._rules,
            sources=self._formulas,
            correlations=correlations,
            silent=frozenset(uuid for uuid, _ in counted if (uuid, True) not in counted),
            faults=tuple(self.diagnostics),
        )


def _make_diagnostic(rule_info: RuleInfo, message: str, *, is_warning: bool = True) -> Diagnostic:
    problem = f"Sigma rule {rule_info.id}: {message}"
    return Diagnostic(
        path=rule_info.path, line=rule_info.line, found=problem, expected="", is_warning=is_warning
    )


def _make_dropped_rule_warning(rule_info: RuleInfo, reason: str) -> Diagnostic:
    return replace(_make_diagnostic(rule_info, f"left out, {reason}"), drops_rule=True)


def _build_rule_info(rule: ConvertedRule, path: str, line: int, thresholds: Thresholds) -> RuleInfo:
    techniques = tuple(technique.encode() for technique in rule.techniques)
    return RuleInfo(
        id=rule.id,
        level=rule.level,
        description=rule.title.encode(),
        groups=b"sigma,",
        path=path,
        line=line,
        frequency=rule.logic.count if isinstance(rule.logic, CorrelationLogic) else None,
        is_logged=rule.level >= thresholds.log_alert_level,
        is_mailed=rule.level >= thresholds.email_alert_level,
        mitre=MitreMark(ids=techniques) if techniques else None,
        matches=(
            SigmaMatch(id=rule.id, level=rule.level, title=rule.title, uuid=rule.uuid, author=rule.author),
        ),
    )
