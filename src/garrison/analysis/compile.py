"""Compiles the texts of a ruleset into a program and reports all faults at once. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from garrison.analysis.decoders.tree import ForestBuilder, all_nodes, decoder_names
from garrison.analysis.fault_report import DiagnosticReport
from garrison.analysis.parsed_files import ParsedFiles
from garrison.analysis.patterns.prefilter import Prefilter, RequiredTexts, TextSet
from garrison.analysis.program import DecoderNode, Fallback, Program, Rule
from garrison.analysis.rules import cdb
from garrison.analysis.rules.index import index_tree
from garrison.analysis.rules.text import RuleText
from garrison.analysis.rules.tree import TreeBuilder
from garrison.analysis.sigma.compile import warn_about_missing_decoders, warn_about_shared_ids
from garrison.analysis.sigma.exceptions import SigmaExceptions
from garrison.analysis.sigma.model import SET_SUFFIX
from garrison.analysis.source import Source, SourceFile
from garrison.analysis.starter import ROOT_IDS, is_starter, moved_ids
from garrison.core.errors import Diagnostic, RuleError

_ANY_DECODER = re.compile(rb"""<decoder\b[^>]*?\bname=["']([^"'<>]+)["']""", re.IGNORECASE)
"""Finds the decoders of a broken file, so that rules that name them cause no second error."""


def compile_program(source: Source, *, filters: bool = True, parsed: ParsedFiles | None = None) -> Program:
    """Return the program of `source`. Raises `RuleError` with all faults; warnings go to `Program.warnings`.

    `filters` False builds no prefilter; the verdicts are the same. `parsed` caches files of earlier compilations.
    """
    parsed = parsed or ParsedFiles(max_bytes=0)
    faults: list[Diagnostic] = list(source.faults)
    forests, missing = _link_decoders(source, parsed, faults)
    names = decoder_names(forests.joined().roots())
    lists = {name: cdb.read_list(text) for name, text in source.lists.items()}
    sigma_sets = tuple(file for file in source.rules if file.path.endswith(SET_SUFFIX))
    sigma = parsed.sigma(sigma_sets, source.thresholds, filters=filters)
    files = [parsed.rules(file) for file in _starter_first(source.rules) if file not in sigma_sets]
    order = _RuleOrder(files)
    tree = TreeBuilder(source.thresholds, names | missing, lists, keeps_apart=order.is_apart)
    exceptions = SigmaExceptions(sigma, tree.ids)
    left_out = 0
    for rule, report in order.rules(tree):
        if exceptions.takes(rule, report):
            continue
        left_out += not tree.add(rule, report)
    faults += [fault for _, report in files for fault in report.in_order]
    faults += sigma.faults
    if any(not fault.is_warning for fault in faults):
        raise RuleError(faults)
    tree.link()
    faults += warn_about_shared_ids(sigma, {rule.info.id for rule in tree.rules})
    faults += warn_about_missing_decoders(sigma, names)
    fallback = None
    if order.is_apart:
        roots = tree.take_fallback(decoder_names(forests.site.roots()))
        fallback = Fallback(decoders=forests.starter, first_roots=tree.roots, roots=roots, is_apart=True)
    elif forests.site.roots() and forests.starter.roots():
        fallback = Fallback(
            decoders=forests.starter,
            first_roots=tree.without_general_rules(),
            roots=tree.roots,
            is_apart=False,
        )
    program = Program(
        decoders=forests.site if order.is_apart else forests.joined(),
        roots=tree.roots,
        fallback=fallback,
        rules=tree.rules,
        moved_ids=order.moved_ids,
        left_out=left_out + exceptions.left_out + sum(fault.drops_rule for fault in sigma.faults),
        windows=tree.windows,
        log_alert_level=source.thresholds.log_alert_level,
        decoder_names=names,
        lists=lists,
        sigma=replace(sigma, exceptions=exceptions.by_uuid) if exceptions.by_uuid else sigma,
        warnings=tuple(faults),
    )
    if filters:
        _add_filters(program)
    return program


def _starter_first(files: Iterable[SourceFile]) -> list[SourceFile]:
    """Return the starter ruleset's files and then the site's, so that the name of a site's file never hides a parent."""
    return sorted(files, key=lambda file: not is_starter(file.path))


def _link_decoders(
    source: Source, parsed: ParsedFiles, faults: list[Diagnostic]
) -> tuple[ForestBuilder, set[bytes]]:
    """Return the linked decoders, and the names of those in broken files."""
    forests, missing = ForestBuilder(), set[bytes]()
    for file in _starter_first(source.decoders):
        decoders, report = parsed.decoders(file)
        if report.has_errors:
            missing.update(match[1] for match in _ANY_DECODER.finditer(file.text))
        for decoder in decoders:
            if decoder.node is not None:
                forests.add(decoder, report, missing)
        faults += report.in_order
        if report.has_errors:
            missing.update(match[1] for match in _ANY_DECODER.finditer(file.text))
    return forests, missing


class _RuleOrder:
    """Puts the rules of the starter ruleset and of the site into one order, in which each id has one meaning.

    `is_apart` is True if the site has root rules of its own, as the stock ruleset has.
    """

    def __init__(self, files: list[tuple[list[RuleText], DiagnosticReport]]) -> None:
        self._files = files
        starter_ids = [rule.id for rules, report in files if is_starter(report.path) for rule in rules]
        defined = [
            (rule, report)
            for rules, report in files
            if starter_ids and not is_starter(report.path)
            for rule in rules
            if not rule.overwrites
        ]
        self._site_roots = {rule: report for rule, report in defined if rule.id < ROOT_IDS}
        self.is_apart = bool(self._site_roots)
        self.moved_ids = moved_ids(starter_ids, {rule.id for rule, _ in defined})

    def rules(self, tree: TreeBuilder) -> Iterator[tuple[RuleText, DiagnosticReport]]:
        """Yield the site's roots, the starter rules under their present ids, and then the site's other rules."""
        yield from self._site_roots.items()
        root_ids = {root.id for root in self._site_roots}
        for rules, report in self._files:
            if is_starter(report.path):
                tree.record_missing(self.moved_ids.get(rule_id, rule_id) for rule_id in report.broken)
                yield from (
                    (self._apply_moved_ids(rule), report) for rule in rules if rule.id not in root_ids
                )
            else:
                tree.record_missing(report.broken)
                yield from ((rule, report) for rule in rules if rule not in self._site_roots)

    def _apply_moved_ids(self, rule: RuleText) -> RuleText:
        moved = self.moved_ids
        if not moved:
            return rule
        return replace(
            rule,
            id=moved.get(rule.id, rule.id),
            if_sid=rule.if_sid and tuple(moved.get(parent, parent) for parent in rule.if_sid),
            matched_sid=rule.matched_sid and moved.get(rule.matched_sid, rule.matched_sid),
        )


def compile_pair(first: Source, second: Source) -> tuple[Program, Program]:
    """Return the programs of two versions of a ruleset. Raises `RuleError`.

    With equal decoder files, both share `decoders` and `prefilter`. One can then use the events that the other decoded.
    """
    parsed, shares = ParsedFiles(), first.decoders == second.decoders
    programs = []
    for source in (first, second):
        sets = tuple(file for file in source.rules if file.path.endswith(SET_SUFFIX))
        parsed.sigma(sets, source.thresholds, filters=True)  # the next line then finds them with their index
        programs.append(compile_program(source, filters=not shares, parsed=parsed))
    one, other = programs
    if shares and (one.fallback and one.fallback.is_apart) == (other.fallback and other.fallback.is_apart):
        other.decoders = one.decoders
        if one.fallback is not None and other.fallback is not None:
            other.fallback.decoders = one.fallback.decoders
        _add_filters(one, other)
    elif shares:
        _add_filters(one)
        _add_filters(other)
    return one, other


@dataclass(frozen=True, slots=True, kw_only=True)
class PartialProgram:
    """The program of the usable files, and the paths of the files that were left out."""

    program: Program
    left_out: tuple[str, ...] = ()


def compile_usable(source: Source) -> PartialProgram:
    """Return the program of `source` without its broken files; an empty program if no file is usable.

    Rules below a rule of a missing file are left out with a warning. A file that names a decoder of a missing file is
    broken too, and is left out as well.
    """
    left_out: list[str] = []
    while True:
        try:
            return PartialProgram(program=compile_program(source), left_out=tuple(left_out))
        except RuleError as error:
            broken = {fault.path for fault in error.faults if not fault.is_warning}
        left_out += sorted(broken.difference(left_out))
        before = len(source.decoders) + len(source.rules) + len(source.faults)
        source = replace(
            source,
            decoders=tuple(file for file in source.decoders if file.path not in broken),
            rules=tuple(file for file in source.rules if file.path not in broken),
            faults=tuple(fault for fault in source.faults if fault.is_warning),
        )
        if len(source.decoders) + len(source.rules) + len(source.faults) == before:
            return PartialProgram(program=Program(), left_out=tuple(left_out))


def _add_filters(first: Program, *others: Program) -> None:
    """Give programs with the same decoders one prefilter, and index their trees."""
    programs = (first, *others)
    prefilter = _build_prefilter(
        first.all_decoders(), [rule for program in programs for rule in program.rules]
    )
    for program in programs:
        program.prefilter = prefilter
        index_tree(program.all_roots() + (program.fallback.first_roots if program.fallback else []))


def _build_prefilter(decoders: list[DecoderNode], rules: Iterable[Rule]) -> Prefilter | None:
    """Build the prefilter for decoders and rules; None if Hyperscan is not installed."""
    if not Prefilter.is_available():
        return None
    required_texts = RequiredTexts()
    roots = set(decoders)
    for node in all_nodes(decoders):
        if node.prematch is not None:
            add = required_texts.add if node in roots else required_texts.add_selective
            node.prefilter_id = add(node.prematch.required())
            node.first_bytes = node.prematch.first_bytes() if not node.prematch_is_after_parent else None
        if node.regex is not None:
            node.regex_prefilter_id = required_texts.add_selective(node.regex.required())
    for rule in rules:
        looks = (
            condition.pattern
            for condition in rule.conditions
            if condition.subject == "log" and not condition.negated
        )
        required = (pattern.required() for pattern in looks if pattern is not None)
        rule.prefilter_id = required_texts.add(max(required, key=_selectivity, default=frozenset()))
    return Prefilter(required_texts.text_sets)


def _selectivity(texts: TextSet) -> tuple[int, int]:
    """Sort key: long and few texts come last, because they occur in the fewest logs."""
    return min(map(len, texts), default=0), -len(texts)
