"""Compiles sets of Sigma rules into a program, and collects all their faults. Pure."""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import replace

from garrison.analysis.event import MitreMark, RuleInfo, SigmaMatch
from garrison.analysis.sigma.conditions import RecordTest, compile_formula
from garrison.analysis.sigma.index import DemandIndex
from garrison.analysis.sigma.model import ConvertedRule, CorrelationLogic, Formula, decode_set
from garrison.analysis.sigma.program import SigmaProgram, SourceRules
from garrison.analysis.sigma.sources import DECODER_SOURCE, is_known_source, readers_of
from garrison.analysis.source import SourceFile, Thresholds
from garrison.core.errors import Diagnostic


def compile_sigma(files: tuple[SourceFile, ...], thresholds: Thresholds, *, filters: bool) -> SigmaProgram:
    """Return the program of the sets, with their errors and warnings in `faults`. `filters` False builds no index.

    If two sets have the same Sigma rule, the first one counts. So a local copy can replace a public rule.
    """
    builder = _SigmaBuilder()
    for file in files:
        for line, rule in decode_set(file, builder.faults).items():
            builder.add(rule, _info_of(rule, file.path, line, thresholds))
    return builder.program(filters)


def warn_about_shared_ids(program: SigmaProgram, tree_ids: set[int]) -> list[Diagnostic]:
    """Return a warning for each Sigma rule whose number another rule has too."""
    taken, faults = set(tree_ids), []
    for info in program.rules.values():
        if info.id in taken:
            faults.append(_make_diagnostic(info, "another rule has the same id, so their alerts look alike"))
        taken.add(info.id)
    return faults


def warn_about_missing_decoders(program: SigmaProgram, names: Container[bytes]) -> list[Diagnostic]:
    """Return a warning for each name of `--decoder` that no decoder has, at its first rule."""
    return [
        _make_diagnostic(
            program.rules[source_rules.rules[0][0]], f"it cannot match, the decoder {name[:60]!r} is unknown"
        )
        for source, source_rules in program.sources.items()
        if (name := source.removeprefix(DECODER_SOURCE)) != source and name.encode() not in names
    ]


def in_counting_order(
    correlations: Mapping[str, CorrelationLogic], detections: Container[str]
) -> dict[str, CorrelationLogic]:
    """Return the correlations, each after those that it counts; without those that count a missing rule or themselves."""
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
        self.faults: list[Diagnostic] = []
        self._rules: dict[str, RuleInfo] = {}
        self._tests: dict[str, RecordTest] = {}
        self._formulas: dict[str, dict[str, Formula]] = {}
        self._correlations: dict[str, CorrelationLogic] = {}

    def add(self, rule: ConvertedRule, info: RuleInfo) -> None:
        logic = rule.logic
        if rule.uuid in self._rules:
            self.faults.append(_make_diagnostic(info, f"its copy in {self._rules[rule.uuid].path} is used"))
            return
        if isinstance(logic, CorrelationLogic):
            self._correlations[rule.uuid] = logic
        elif not is_known_source(logic.source):
            # No error, because a newer node may have written the set during an upgrade.
            self.faults.append(
                _dropped_rule_warning(info, f"the log source {logic.source[:60]!r} is unknown")
            )
            return
        else:
            try:
                self._tests[rule.uuid] = compile_formula(logic.condition)
            except ValueError as error:
                self.faults.append(_make_diagnostic(info, str(error)[:200], is_warning=False))
                return
            self._formulas.setdefault(logic.source, {})[rule.uuid] = logic.condition
        self._rules[rule.uuid] = info

    def program(self, filters: bool) -> SigmaProgram:
        correlations = in_counting_order(self._correlations, self._tests)
        for uuid in self._correlations:
            if uuid not in correlations:
                reason = "the correlation counts a missing rule or itself"
                self.faults.append(_dropped_rule_warning(self._rules.pop(uuid), reason))
        counted = {
            (counted_rule.uuid, logic.generate)
            for logic in correlations.values()
            for counted_rule in logic.rules
        }
        return SigmaProgram(
            rules=self._rules,
            sources={
                source: SourceRules(
                    rules=[(uuid, self._tests[uuid]) for uuid in formulas],
                    index=DemandIndex(list(formulas.values())) if filters else None,
                )
                for source, formulas in self._formulas.items()
            },
            correlations=correlations,
            silent=frozenset(uuid for uuid, _ in counted if (uuid, True) not in counted),
            readers=readers_of(self._formulas),
            faults=tuple(self.faults),
        )


def _make_diagnostic(info: RuleInfo, text: str, *, is_warning: bool = True) -> Diagnostic:
    problem = f"Sigma rule {info.id}: {text}"
    return Diagnostic(path=info.path, line=info.line, found=problem, expected="", is_warning=is_warning)


def _dropped_rule_warning(info: RuleInfo, reason: str) -> Diagnostic:
    return replace(_make_diagnostic(info, f"left out, {reason}"), drops_rule=True)


def _info_of(rule: ConvertedRule, path: str, line: int, thresholds: Thresholds) -> RuleInfo:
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
