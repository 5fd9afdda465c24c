"""Converts Sigma rules from YAML into a rule set that nodes can load. Pure: texts in, rules and refusals out.

All files are converted together, because correlations and filters name rules of other files.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, get_args

import msgspec
import yaml
from sigma.collection import SigmaCollection
from sigma.correlations import SigmaCorrelationCondition, SigmaCorrelationRule
from sigma.exceptions import SigmaError
from sigma.filters import SigmaFilter
from sigma.rule import SigmaRule

from garrison.analysis.sigma.compile import sort_correlations_by_dependency
from garrison.analysis.sigma.conditions import MAX_DEPTH, TOO_DEEP, check_formula
from garrison.analysis.sigma.model import (
    MAX_COUNT,
    ConvertedRule,
    CorrelatedRule,
    CorrelationKind,
    CorrelationLogic,
    DetectionLogic,
)
from garrison.analysis.sigma.notes import RuleNotes
from garrison.analysis.sigma.sources import DECODER_SOURCE, SOURCES, get_source_fields
from garrison.analysis.source import SourceFile
from garrison.core.decoding import decode_json
from garrison.core.log import printable
from garrison.sigma.formula import NotExpressible, find_missing_fields, translate_rule
from garrison.sigma.growth import require_limited_growth

LEVELS = {"INFORMATIONAL": 3, "LOW": 5, "MEDIUM": 8, "HIGH": 12, "CRITICAL": 14}
"""The alert level for each Sigma severity level. A rule without a level counts as medium."""

MAX_FILE_BYTES = 1 << 20
"""Maximum size of one file of Sigma rules."""
MAX_TEXT_CHARS = 300
"""Maximum length of a rule's title or author, or of the reason for a refusal."""
MAX_EXPLANATION_CHARS, MAX_FALSE_POSITIVES = 2_000, 20
"""A longer description of a rule is cut, and so is a longer list of its false positives."""

_TECHNIQUE = re.compile(r"attack\.(t[0-9]{4}(?:\.[0-9]{3})?)", re.IGNORECASE)
_SafeLoader: Any = yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader
_CANONICAL = re.compile(r"true|false|-?(?:0|[1-9][0-9]*)(?:\.0|\.[0-9]*[1-9])?", re.IGNORECASE)
_WRONG_TYPE = (TypeError, LookupError, AttributeError, OverflowError)
"""The exceptions that pySigma raises for a field of the wrong type, because it does not check some types."""
_WRONG_INPUT = (SigmaError, yaml.YAMLError, ValueError, RecursionError, *_WRONG_TYPE)

_Parsed = SigmaRule | SigmaCorrelationRule


# Translates the correlation rules that pySigma parsed.
#
# A node evaluates a correlation only when an event arrives. So it supports only conditions that more events can only
# make true: `gt` and `gte`.


def convert_correlation(
    rule: SigmaCorrelationRule, uuids: Mapping[str, set[str]], field_renames: Mapping[str, str]
) -> CorrelationLogic:
    """Convert a Sigma correlation rule into `CorrelationLogic`. Raises `NotExpressible` if it is not supported.

    `uuids` maps each rule name or id to the UUIDs of the rules that have it. `field_renames` maps Sigma field names to
    the names to use instead.
    """
    kind: Any = rule.type.name.lower()
    condition = rule.condition
    if kind not in get_args(CorrelationKind):
        raise NotExpressible(f"correlations of the type {kind} are not supported")
    if not isinstance(condition, SigmaCorrelationCondition):
        raise NotExpressible("correlations with `and`, `or` or `not` in their condition are not supported")
    if isinstance(condition.fieldref, list):
        raise NotExpressible("the correlation counts the values of several fields")
    aliases = {
        (_resolve_rule_uuid(reference.reference, uuids), alias): field
        for alias, fields in rule.aliases.aliases.items()
        for reference, field in fields.mapping.items()
    }
    counted = []
    for uuid in (_resolve_rule_uuid(rule_reference.reference, uuids) for rule_reference in rule.rules or ()):
        aliased_fields = (
            aliases.get((uuid, name), name) for name in (*(rule.group_by or ()), condition.fieldref or "")
        )
        *group_by, field = (field_renames.get(name, name) for name in aliased_fields)
        counted.append(CorrelatedRule(uuid, tuple(group_by), field))
    if not counted:
        raise NotExpressible("the correlation names no rule")
    minimum = len(counted) if kind == "temporal_ordered" else 1
    count = _parse_correlation_threshold(
        condition, minimum, len(counted) if kind.startswith("temporal") else MAX_COUNT
    )
    return CorrelationLogic(kind, tuple(counted), count, rule.timespan.seconds, rule.generate)


def _resolve_rule_uuid(reference: str, uuids: Mapping[str, set[str]]) -> str:
    candidates = uuids.get(reference, set())
    if len(candidates) != 1:
        raise NotExpressible(
            f"the correlation needs one rule '{reference}'; the files have {len(candidates)}"
        )
    return next(iter(candidates))


def _parse_correlation_threshold(condition: SigmaCorrelationCondition, minimum: int, maximum: int) -> int:
    operator = condition.op.name.lower()
    if operator not in ("gt", "gte"):
        raise NotExpressible(f"the condition `{operator}` is decided only after the time span; use gt or gte")
    count = math.ceil(condition.count) if operator == "gte" else math.floor(condition.count) + 1
    if not minimum <= count <= maximum:
        raise NotExpressible(f"this correlation can count {minimum} to {maximum}, not {count}")
    return count


class _RuleLoader(_SafeLoader):  # type: ignore[misc]
    """A YAML loader that keeps `0x1010`, `0755` and `no` as strings, as logs have them.

    Plain YAML would read 4112, 493 and false.
    """

    def resolve(self, kind: type, value: str, implicit: object) -> str:
        tag: str = super().resolve(kind, value, implicit)
        is_rewritten = tag.endswith((":int", ":float", ":bool")) and not _CANONICAL.fullmatch(value)
        return "tag:yaml.org,2002:str" if is_rewritten else tag


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceOptions:
    """The operator's options for a Sigma conversion.

    `decoder` makes all rules apply to the events of that decoder. `names` maps Sigma field names to the names to use
    instead.
    """

    decoder: str | None = None
    names: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class UnconvertedRule:
    """A Sigma rule that could not be converted, or a whole file if `title` is empty.

    `title` and `reason` are safe to print.
    """

    path: str
    reason: str
    title: str = ""


@dataclass(slots=True)
class Conversion:
    """The result of a Sigma conversion: the converted rules and their source files by Sigma id, and the refused rules."""

    rules: dict[str, ConvertedRule] = field(default_factory=dict)
    paths: dict[str, str] = field(default_factory=dict)
    notes: dict[str, RuleNotes] = field(default_factory=dict)
    refused: list[UnconvertedRule] = field(default_factory=list)


def convert_sigma_files(
    files: Iterable[SourceFile], options: SourceOptions, assign_rule_id: Callable[[str], int]
) -> Conversion:
    """Convert the Sigma rules in YAML files, and return the converted and the refused rules.

    `assign_rule_id` returns the numeric rule id for a Sigma id.
    """
    result = Conversion()
    parsed, filters = _parse_rule_files(files, result.refused)
    uuids: dict[str, set[str]] = {}
    for _, rule in parsed:
        for name in (str(rule.id), str(rule.name or rule.id)):
            uuids.setdefault(name, set()).add(str(rule.id))
    for path, rule in parsed:
        uuid = str(rule.id)
        try:
            _require_convertible_rule(rule, result.paths)
            if isinstance(rule, SigmaRule):
                converted = _make_converted_rule(
                    rule, _convert_detection(rule, filters, options), assign_rule_id
                )
            else:
                converted = _make_converted_rule(
                    rule, convert_correlation(rule, uuids, options.names), assign_rule_id
                )
        except _WRONG_INPUT as error:
            result.refused.append(
                UnconvertedRule(path=path, title=_to_single_line(rule.title), reason=_describe_error(error))
            )
        else:
            result.rules[uuid], result.paths[uuid] = converted, path
            result.notes[uuid] = _make_rule_notes(rule)
    _refuse_broken_correlations(result)
    return result


def _parse_rule_files(
    files: Iterable[SourceFile], refused: list[UnconvertedRule]
) -> tuple[list[tuple[str, _Parsed]], list[SigmaFilter]]:
    rules: list[tuple[str, _Parsed]] = []
    filters: list[SigmaFilter] = []
    for file in files:
        try:
            collection = _parse_collection(file.text)
        except _WRONG_INPUT as error:
            refused.append(UnconvertedRule(path=file.path, reason=_describe_error(error)))
            continue
        rules += [(file.path, rule) for rule in collection.rules]
        filters += [sigma_filter for sigma_filter in collection.filters if not sigma_filter.errors]
        rule_error_ids = {id(parse_error) for rule in collection.rules for parse_error in rule.errors}
        others = (parse_error for parse_error in collection.errors if id(parse_error) not in rule_error_ids)
        refused += [
            UnconvertedRule(path=file.path, reason=_describe_error(parse_error)) for parse_error in others
        ]
    return rules, filters


def _parse_collection(text: bytes) -> SigmaCollection:
    if len(text) > MAX_FILE_BYTES:
        raise NotExpressible(f"the file is longer than {MAX_FILE_BYTES} bytes")
    depth = 0
    for step in yaml.parse(text, _RuleLoader):
        depth += isinstance(step, yaml.CollectionStartEvent) - isinstance(step, yaml.CollectionEndEvent)
        if depth > MAX_DEPTH:
            raise NotExpressible("the file has too many nested levels")
    require_limited_growth(yaml.compose_all(text, _RuleLoader))
    documents = [
        yaml_document for yaml_document in yaml.load_all(text, _RuleLoader) if yaml_document is not None
    ]
    if not documents:
        raise NotExpressible("the file contains no rule")
    return SigmaCollection.from_dicts(
        documents, collect_errors=True, collect_filters=True, resolve_references=False
    )


def _require_convertible_rule(rule: _Parsed, paths_by_sigma_id: Mapping[str, str]) -> None:
    if rule.errors:
        raise NotExpressible("; ".join(map(str, rule.errors)))
    if rule.id is None:
        raise NotExpressible("the rule has no id")
    if rule.status is not None and rule.status.name in ("DEPRECATED", "UNSUPPORTED"):
        raise NotExpressible(f"its status is {rule.status.name.lower()}")
    if str(rule.id) in paths_by_sigma_id:
        raise NotExpressible(f"a rule in {paths_by_sigma_id[str(rule.id)]} has the same id")


def _convert_detection(rule: SigmaRule, filters: list[SigmaFilter], options: SourceOptions) -> DetectionLogic:
    source_parts = (rule.logsource.product, rule.logsource.category, rule.logsource.service)
    source = "/".join(filter(None, source_parts)).lower()
    if options.decoder is not None:
        source = DECODER_SOURCE + options.decoder
    elif source not in SOURCES:
        raise NotExpressible(f"the log source {source} is unknown: name its decoder with --decoder")
    for sigma_filter in filters:
        sigma_filter.apply_on_rule(rule)
    formula = translate_rule(rule, options.names)
    check_formula(formula)
    provided = get_source_fields(source)
    if provided is not None and (missing := find_missing_fields(formula, provided)):
        raise NotExpressible(f"logs of the source {source} have no field {', '.join(sorted(missing))}")
    return DetectionLogic(source, formula)


def _make_converted_rule(
    rule: _Parsed, logic: DetectionLogic | CorrelationLogic, assign_rule_id: Callable[[str], int]
) -> ConvertedRule:
    techniques = (match[1].upper() for tag in rule.tags if (match := _TECHNIQUE.fullmatch(str(tag))))
    converted = ConvertedRule(
        id=assign_rule_id(str(rule.id)),
        uuid=str(rule.id),
        title=_to_single_line(rule.title),
        level=LEVELS[rule.level.name if rule.level is not None else "MEDIUM"],
        logic=logic,
        author=_to_single_line(rule.author),
        techniques=tuple(dict.fromkeys(techniques)),
    )
    # Read it as a node will, so that one odd rule cannot break the whole set.
    return decode_json(msgspec.json.encode(converted), type=ConvertedRule)


def _make_rule_notes(rule: _Parsed) -> RuleNotes:
    """Return a rule's texts for analysts, without the false positive "Unknown", which public rules write for none."""
    texts = map(_to_single_line, (rule.falsepositives or [])[:MAX_FALSE_POSITIVES])
    return RuleNotes(
        printable(" ".join(str(rule.description or "").split()), MAX_EXPLANATION_CHARS),
        tuple(text for text in texts if text.lower() not in ("", "unknown")),
    )


def _refuse_broken_correlations(result: Conversion) -> None:
    """Move the correlation rules that depend on a refused rule, or on themselves, to the refused rules."""
    correlations = {
        uuid: rule.logic for uuid, rule in result.rules.items() if isinstance(rule.logic, CorrelationLogic)
    }
    usable = sort_correlations_by_dependency(correlations, result.rules.keys() - correlations.keys())
    reason = "the correlation counts a refused rule or itself"
    for uuid in correlations:
        if uuid not in usable:
            title = result.rules.pop(uuid).title
            result.refused.append(UnconvertedRule(path=result.paths.pop(uuid), title=title, reason=reason))


def _to_single_line(text: object) -> str:
    return printable(" ".join(str(text or "").split()), MAX_TEXT_CHARS)


def _describe_error(error: Exception) -> str:
    if isinstance(error, RecursionError):
        return TOO_DEEP
    if isinstance(error, _WRONG_TYPE):
        return "invalid Sigma rule: a member has the wrong type"
    return _to_single_line(f"invalid YAML: {error}" if isinstance(error, yaml.YAMLError) else error)
