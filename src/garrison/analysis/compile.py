"""Compiles the texts of a ruleset into a program and reports all faults at once. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace

from garrison.analysis.decoders.tree import ForestBuilder, all_nodes, decoder_names
from garrison.analysis.parsed_files import ParsedFiles
from garrison.analysis.patterns.prefilter import Prefilter, RequiredTexts, TextSet
from garrison.analysis.program import DecoderForest, Program, Rule
from garrison.analysis.rules import cdb
from garrison.analysis.rules.index import index_tree
from garrison.analysis.rules.tree import TreeBuilder
from garrison.analysis.sigma.compile import missing_decoders, shared_ids
from garrison.analysis.sigma.exceptions import SigmaExceptions
from garrison.analysis.sigma.model import SET_SUFFIX
from garrison.analysis.source import Source
from garrison.ground.errors import Fault, RuleError

_ANY_DECODER = re.compile(rb"""<decoder\b[^>]*?\bname=["']([^"'<>]+)["']""", re.IGNORECASE)
"""Finds the decoders of a broken file, so that rules that name them cause no second error."""


def compile_program(source: Source, *, filters: bool = True, parsed: ParsedFiles | None = None) -> Program:
    """Return the program of `source`. Raises `RuleError` with all faults; warnings go to `Program.warnings`.

    `filters` False builds no prefilter; the verdicts are the same. `parsed` caches files of earlier compilations.
    """
    parsed = parsed or ParsedFiles(max_bytes=0)
    faults: list[Fault] = list(source.faults)
    missing: set[bytes] = set()
    forest = ForestBuilder()
    for file in source.decoders:
        decoders, report = parsed.decoders(file)
        if report.has_errors:
            missing.update(found[1] for found in _ANY_DECODER.finditer(file.text))
        for decoder in decoders:
            if decoder.node is not None:
                forest.add(decoder, report, missing)
        faults += report.in_order
        if report.has_errors:
            missing.update(found[1] for found in _ANY_DECODER.finditer(file.text))
    names = decoder_names(forest.forest())
    lists = {name: cdb.read_list(text) for name, text in source.lists.items()}
    tree = TreeBuilder(source.thresholds, names | missing, lists)
    sigma_sets = tuple(file for file in source.rules if file.path.endswith(SET_SUFFIX))
    sigma = parsed.sigma(sigma_sets, source.thresholds, filters=filters)
    exceptions = SigmaExceptions(sigma, tree.ids)
    for file in (each for each in source.rules if each not in sigma_sets):
        rules, report = parsed.rules(file)
        tree.note_missing(report.broken)
        for rule in rules:
            if not exceptions.takes(rule, report):
                tree.add(rule, report)
        faults += report.in_order
    faults += sigma.faults
    if any(not fault.is_warning for fault in faults):
        raise RuleError(faults)
    tree.link()
    faults += shared_ids(sigma, {rule.info.id for rule in tree.rules})
    faults += missing_decoders(sigma, names)
    prefilter = None
    if filters:
        prefilter = _build_prefilter(forest.forest(), tree.rules)
        index_tree(tree.roots)
    return Program(
        decoders=forest.forest(),
        roots=tree.roots,
        rules=tree.rules,
        windows=tree.windows,
        prefilter=prefilter,
        log_alert_level=source.thresholds.log_alert_level,
        decoder_names=names,
        lists=lists,
        sigma=replace(sigma, exceptions=exceptions.by_uuid) if exceptions.by_uuid else sigma,
        warnings=tuple(faults),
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
    if shares:
        other.decoders = one.decoders
        one.prefilter = other.prefilter = _build_prefilter(one.decoders, (*one.rules, *other.rules))
        index_tree((*one.roots, *other.roots))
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


def _build_prefilter(forest: DecoderForest, rules: Iterable[Rule]) -> Prefilter | None:
    """Build the prefilter for decoders and rules; None if Hyperscan is not installed."""
    if not Prefilter.is_available():
        return None
    required_texts = RequiredTexts()
    roots = {*forest.named, *forest.unnamed}
    for node in all_nodes(forest):
        if node.prematch is not None:
            add = required_texts.add if node in roots else required_texts.add_selective
            node.prefilter_id = add(node.prematch.required())
            node.first_bytes = node.prematch.first_bytes() if not node.prematch_is_after_parent else None
        if node.regex is not None:
            node.regex_prefilter_id = required_texts.add_selective(node.regex.required())
    for rule in rules:
        looks = (each.pattern for each in rule.conditions if each.subject == "log" and not each.negated)
        required = (pattern.required() for pattern in looks if pattern is not None)
        rule.prefilter_id = required_texts.add(max(required, key=_selectivity, default=frozenset()))
    return Prefilter(required_texts.text_sets)


def _selectivity(texts: TextSet) -> tuple[int, int]:
    """Sort key: long and few texts come last, because they occur in the fewest logs."""
    return min(map(len, texts), default=0), -len(texts)
