"""Compiles a ruleset's decoder, rule and list files into a `Program`, and reports all errors at once. Pure."""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass, replace

from garrison.analysis.decoders.tree import ForestBuilder, decoder_names
from garrison.analysis.event import STATIC_FIELDS
from garrison.analysis.fault_report import DiagnosticReport
from garrison.analysis.intel_fields import INTEL_FIELDS, parse_intel_fields
from garrison.analysis.parsed_files import PARSED_FILES_CACHE, ParsedFiles
from garrison.analysis.program import Program, Rule, StarterLayer
from garrison.analysis.roster import find_ambiguous_agent_fields, names_agent_fields
from garrison.analysis.rules import cdb
from garrison.analysis.rules.text import RuleText
from garrison.analysis.rules.tree import TreeBuilder
from garrison.analysis.sigma.compile import list_duplicate_rule_id_warnings, list_unknown_decoder_warnings
from garrison.analysis.sigma.exceptions import SigmaExceptions
from garrison.analysis.sigma.model import SET_SUFFIX
from garrison.analysis.source import Source, SourceFile
from garrison.analysis.starter import ROOT_IDS, STRICT_FILES, is_starter_ruleset_file, remap_conflicting_ids
from garrison.core.errors import Diagnostic, RuleError
from garrison.ruleset import LISTS as STARTER_LISTS

_ANY_DECODER = re.compile(rb"""<decoder\b[^>]*?\bname=["']([^"'<>]+)["']""", re.IGNORECASE)
"""Matches the decoder names in a broken file, so that rules which refer to them cause no follow-up errors."""


def compile_program(source: Source, *, parsed: ParsedFiles = PARSED_FILES_CACHE) -> Program:
    """Compile a ruleset's files into a `Program`.

    Raises `RuleError` with all errors; warnings go to `Program.warnings`.

    `parsed` is a cache of files parsed by earlier compilations.
    """
    if source.thresholds.is_strict:
        source = _leave_out_further_layers(source, parsed)
    diagnostics: list[Diagnostic] = list(source.faults)
    forests, missing = _parse_and_link_decoders(source, parsed, diagnostics)
    names = decoder_names(forests.build_merged_forest().roots())
    # The first of equal keys counts, so a site's line replaces that of the starter ruleset.
    texts = {name: source.lists.get(name, b"") + b"\n" + text for name, text in STARTER_LISTS.items()}
    lists = {
        name: cdb.CdbList(text, is_strict=source.thresholds.is_strict)
        for name, text in {**source.lists, **texts}.items()
    }
    sigma_sets = tuple(file for file in source.rules if file.path.endswith(SET_SUFFIX))
    sigma = parsed.get_sigma_program(sigma_sets, source.thresholds)
    files = [
        parsed.parse_rules(file) for file in _sort_starter_files_first(source.rules) if file not in sigma_sets
    ]
    order = _RuleOrder(files)
    site_decoders = decoder_names(forests.site.roots())
    tree = TreeBuilder(
        source.thresholds,
        names | missing,
        lists,
        site_decoders=site_decoders if order.has_own_roots else None,
        lacks_stock=order.lacks_stock,
    )
    exceptions = SigmaExceptions(sigma, tree.rule_ids)
    left_out = 0
    for rule, report in order.iter_in_load_order(tree):
        if exceptions.try_add_exception(rule, report):
            continue
        left_out += not tree.add(rule, report)
    diagnostics += [diagnostic for _, report in files for diagnostic in report.sorted_diagnostics]
    diagnostics += sigma.faults
    if any(not diagnostic.is_warning for diagnostic in diagnostics):
        raise RuleError(diagnostics)
    tree.finish()
    diagnostics += list_duplicate_rule_id_warnings(sigma, {rule.info.id for rule in tree.rules})
    diagnostics += list_unknown_decoder_warnings(sigma, names)
    diagnostics += cdb.find_idle_line_warnings(lists)
    intel_fields, field_warnings = parse_intel_fields(lists[INTEL_FIELDS].values)
    starter = None
    if any(rule.is_starter for rule in tree.rules):
        starter = StarterLayer(
            decoders=forests.starter,
            decoder_names=decoder_names(forests.starter.roots()),
            roots=tree.select_roots(lambda rule: rule.is_starter),
            open_roots=tree.select_roots(
                lambda rule: rule.is_starter or _may_match_starter_fields(rule, site_decoders)
            ),
            is_base=not order.has_own_roots,
        )
    program = Program(
        decoders=forests.site if order.has_own_roots else forests.build_merged_forest(),
        roots=tree.roots if starter is None else tree.select_roots(lambda rule: not rule.is_starter),
        starter=starter,
        rules=tree.rules,
        rules_by_info={rule.info: rule for rule in tree.rules},
        private_windows=frozenset(tree.private_windows),
        revived_counts=tree.find_revived_counts(),
        moved_ids=order.moved_ids,
        lacks_stock=order.lacks_stock,
        joins_windows_names=source.thresholds.joins_windows_names,
        reads_more_headers=order.lacks_stock or not source.thresholds.is_strict,
        left_out=left_out + exceptions.left_out + sum(diagnostic.drops_rule for diagnostic in sigma.faults),
        windows=tree.windows,
        log_alert_level=source.thresholds.log_alert_level,
        decoder_names=names,
        lists=lists,
        sigma=replace(sigma, exceptions=exceptions.by_uuid) if exceptions.by_uuid else sigma,
        intel_fields=intel_fields,
        reads_agents=names_agent_fields(
            file.text for file in source.rules if not file.path.endswith(SET_SUFFIX)
        ),
        warnings=(*diagnostics, *field_warnings),
    )
    if not program.reads_agents:
        return program
    return replace(program, warnings=(*program.warnings, *find_ambiguous_agent_fields(program, source.rules)))


def _leave_out_further_layers(source: Source, parsed: ParsedFiles) -> Source:
    """Return the files that a stock manager would load, and those for the cluster's audit events and for hits.

    The starter ruleset stays if it is the site's base.
    """
    sets = [file for file in source.rules if file.path.endswith(SET_SUFFIX)]
    rules = [file for file in source.rules if file not in sets]
    decoders = source.decoders
    if _RuleOrder([parsed.parse_rules(file) for file in rules]).has_own_roots:
        rules = [
            file
            for file in rules
            if file.path.endswith(STRICT_FILES) or not is_starter_ruleset_file(file.path)
        ]
        decoders = tuple(file for file in decoders if not is_starter_ruleset_file(file.path))
    problem, remedy = "its Sigma rules are off", "remove <compatibility>strict</compatibility> to use them"
    warnings = [
        Diagnostic(path=file.path, line=0, found=problem, expected=remedy, is_warning=True)
        for file in sets
        if file.text
    ]
    return replace(source, rules=tuple(rules), decoders=decoders, faults=(*source.faults, *warnings))


def _may_match_starter_fields(rule: Rule, site_decoders: Container[bytes]) -> bool:
    """Return True if a top rule names a starter decoder, or tests fields without naming a decoder."""
    if rule.decoded_as is not None:
        return rule.decoded_as not in site_decoders
    subjects = (condition.subject for condition in rule.conditions)
    return any(isinstance(subject, bytes) or subject in (*STATIC_FIELDS, "user") for subject in subjects)


def _sort_starter_files_first(files: Iterable[SourceFile]) -> list[SourceFile]:
    """Sort the files of the bundled starter ruleset before the user's files.

    A user's rule or decoder can then have a starter parent, whatever the file names are.
    """
    return sorted(files, key=lambda file: not is_starter_ruleset_file(file.path))


def _parse_and_link_decoders(
    source: Source, parsed: ParsedFiles, diagnostics: list[Diagnostic]
) -> tuple[ForestBuilder, set[bytes]]:
    """Parse the decoder files and link children to their parents.

    Returns the decoder trees, and the names of the decoders in broken files.
    """
    forests, missing = ForestBuilder(), set[bytes]()
    for file in _sort_starter_files_first(source.decoders):
        decoders, report = parsed.parse_decoders(file)
        if report.has_errors:
            missing.update(match[1] for match in _ANY_DECODER.finditer(file.text))
        for decoder in decoders:
            if decoder.node is not None:
                forests.add_decoder(decoder, report, missing)
        diagnostics += report.sorted_diagnostics
        if report.has_errors:
            missing.update(match[1] for match in _ANY_DECODER.finditer(file.text))
    return forests, missing


class _RuleOrder:
    """Merges the bundled starter rules and the user's rules into one load order.

    Starter rules whose ids collide with the user's rules are renumbered.

    `has_own_roots` is True if the user's ruleset defines its own root rules, as Wazuh's ruleset does.
    """

    def __init__(self, files: list[tuple[list[RuleText], DiagnosticReport]]) -> None:
        self._files = files
        starter_ids = [
            rule.id for rules, report in files if is_starter_ruleset_file(report.path) for rule in rules
        ]
        defined = [
            (rule, report)
            for rules, report in files
            if starter_ids and not is_starter_ruleset_file(report.path)
            for rule in rules
            if not rule.overwrites
        ]
        self._site_roots = {rule: report for rule, report in defined if rule.id < ROOT_IDS}
        self.has_own_roots = bool(self._site_roots)
        self.lacks_stock = not any(
            rule.id < ROOT_IDS and not rule.overwrites
            for rules, report in files
            if not is_starter_ruleset_file(report.path)
            for rule in rules
        )
        self.moved_ids = remap_conflicting_ids(starter_ids, {rule.id for rule, _ in defined})

    def iter_in_load_order(self, tree: TreeBuilder) -> Iterator[tuple[RuleText, DiagnosticReport]]:
        """Yield the rules in loading order: the user's root rules, the bundled starter rules, and then the user's other
        rules.

        Renumbered starter rules get their new ids.
        """
        yield from self._site_roots.items()
        root_ids = {root.id for root in self._site_roots}
        for rules, report in self._files:
            if is_starter_ruleset_file(report.path):
                tree.record_failed_rule_ids(self.moved_ids.get(rule_id, rule_id) for rule_id in report.broken)
                yield from (
                    (self._apply_renumbered_rule_ids(rule), report)
                    for rule in rules
                    if rule.id not in root_ids
                )
            else:
                tree.record_failed_rule_ids(report.broken)
                yield from ((rule, report) for rule in rules if rule not in self._site_roots)

    def _apply_renumbered_rule_ids(self, rule: RuleText) -> RuleText:
        moved = self.moved_ids
        if not moved:
            return rule
        return replace(
            rule,
            id=moved.get(rule.id, rule.id),
            if_sid=rule.if_sid and tuple(moved.get(parent, parent) for parent in rule.if_sid),
            matched_sid=rule.matched_sid and moved.get(rule.matched_sid, rule.matched_sid),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class PartialProgram:
    """A program compiled from a ruleset's valid files, with the paths of the broken files that were skipped."""

    program: Program
    left_out: tuple[str, ...] = ()


def compile_skipping_broken_files(source: Source) -> PartialProgram:
    """Compile a ruleset without its broken files. The program is empty if no file is usable.

    Rules whose parent rule is in a skipped file are dropped with a warning. A file that refers to a decoder in a
    skipped file is also skipped.
    """
    left_out: list[str] = []
    while True:
        try:
            return PartialProgram(program=compile_program(source), left_out=tuple(left_out))
        except RuleError as error:
            broken = {diagnostic.path for diagnostic in error.faults if not diagnostic.is_warning}
        left_out += sorted(broken.difference(left_out))
        before = len(source.decoders) + len(source.rules) + len(source.faults)
        source = replace(
            source,
            decoders=tuple(file for file in source.decoders if file.path not in broken),
            rules=tuple(file for file in source.rules if file.path not in broken),
            faults=tuple(diagnostic for diagnostic in source.faults if diagnostic.is_warning),
        )
        if len(source.decoders) + len(source.rules) + len(source.faults) == before:
            return PartialProgram(program=Program(), left_out=tuple(left_out))
