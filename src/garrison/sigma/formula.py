r"""Translates the conditions that pySigma parsed into formulas. Pure.

    Image|endswith: [\cmd.exe, \sh.exe]     TextTest("Image", endswith=(...))
    Image: C:\*\cmd.exe                     RegexTest("Image", r"(?is)\AC:\\.*\\cmd\.exe\z")
    Image: null                             Negation(ExistsTest("Image"))

pySigma has already expanded modifiers such as `windash` and `base64offset`.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Mapping
from typing import Any, Literal

from sigma.rule import SigmaRule

from garrison.analysis.sigma import model
from garrison.analysis.sigma.model import Conjunction, Disjunction, Formula, Negation, TextTest
from garrison.analysis.sigma.sources import normalize_field_name
from sigma import conditions, types

_STAR, _ONE = types.SpecialChars.WILDCARD_MULTI, types.SpecialChars.WILDCARD_SINGLE
_FLAGS = {"IGNORECASE": "i", "MULTILINE": "m", "DOTALL": "s"}
_RELATIONS: dict[tuple[bool, bool], Literal["equals", "startswith", "endswith", "contains"]] = {
    (False, False): "equals",
    (False, True): "startswith",
    (True, False): "endswith",
    (True, True): "contains",
}
"""The string comparison to use, keyed by whether other text may come before and after the value."""


class NotExpressible(ValueError):
    """A Sigma rule cannot be converted; the text has the reason."""


def translate_rule(rule: SigmaRule, field_renames: Mapping[str, str]) -> Formula:
    """Translate a Sigma rule's detection into a boolean formula, renaming the fields in `field_renames`.

    Raises `NotExpressible` or `SigmaError`.
    """
    return _make_disjunction(
        _translate_condition_node(condition.parsed, field_renames)
        for condition in rule.detection.parsed_condition
    )


def find_missing_fields(formula: Formula, provided: Container[bytes]) -> set[str]:
    """Return the log fields whose absence from `provided` makes it impossible for the formula to match.

    An empty set means that the formula can match.
    """
    match formula:
        case Conjunction(parts):
            return {name for part in parts for name in find_missing_fields(part, provided)}
        case Disjunction(parts):
            missing = [find_missing_fields(part, provided) for part in parts]
            return set().union(*missing) if all(missing) else set()
        case Negation():
            return set()
    return set() if normalize_field_name(formula.field.encode()) in provided else {formula.field}


def _translate_condition_node(node: Any, field_renames: Mapping[str, str]) -> Formula:
    match node:
        case conditions.ConditionAND():
            return Conjunction(
                tuple(_translate_condition_node(operand, field_renames) for operand in node.args)
            )
        case conditions.ConditionOR():
            return _make_disjunction(
                _translate_condition_node(operand, field_renames) for operand in node.args
            )
        case conditions.ConditionNOT():
            return Negation(_translate_condition_node(node.args[0], field_renames))
        case conditions.ConditionFieldEqualsValueExpression():
            return _translate_value(field_renames.get(node.field, node.field), node.value, field_renames)
        case conditions.ConditionValueExpression():
            return _translate_value("", node.value, field_renames)
    raise NotExpressible("a part of the condition selects nothing")


def _make_disjunction(formulas: Iterable[Formula]) -> Formula:
    """Combine formulas with OR, merging all string tests of the same field into one test."""
    texts: dict[str, list[TextTest]] = {}
    others: list[Formula] = []
    for formula in formulas:
        for part in formula.parts if isinstance(formula, Disjunction) else (formula,):
            if isinstance(part, TextTest):
                texts.setdefault(part.field, []).append(part)
            else:
                others.append(part)
    parts = (*map(_merge_text_tests, texts.values()), *others)
    return parts[0] if len(parts) == 1 else Disjunction(parts)


def _merge_text_tests(tests: list[TextTest]) -> TextTest:
    return TextTest(
        tests[0].field,
        equals=tuple(text for test in tests for text in test.equals),
        startswith=tuple(text for test in tests for text in test.startswith),
        endswith=tuple(text for test in tests for text in test.endswith),
        contains=tuple(text for test in tests for text in test.contains),
    )


def _translate_value(field: str, value: Any, field_renames: Mapping[str, str]) -> Formula:
    match value:
        case types.SigmaString():
            return _translate_wildcard_string(
                field, list(value.s), is_case_sensitive=isinstance(value, types.SigmaCasedString)
            )
        case types.SigmaExpansion():
            return _make_disjunction(
                _translate_value(field, alternative, field_renames) for alternative in value.values
            )
        case types.SigmaNull() | types.SigmaExists(exists=False):
            return Negation(model.ExistsTest(field))
        case types.SigmaExists():
            return model.ExistsTest(field)
        case types.SigmaBool():
            return _translate_wildcard_string(field, [str(value.boolean).lower()])
        case types.SigmaTimestampPart() | types.SigmaCompareExpression(number=types.SigmaTimestampPart()):
            raise NotExpressible("the rule compares a part of a timestamp")
        case types.SigmaNumber():
            return _translate_wildcard_string(field, [str(value.number)])
        case types.SigmaRegularExpression():
            _refuse_placeholders(value.regexp.s)
            flags = "".join(sorted(_FLAGS[flag.name] for flag in value.flags))
            pattern = "".join(
                "*" if part is _STAR else "?" if part is _ONE else str(part) for part in value.regexp.s
            )
            return model.RegexTest(field, f"(?{flags}){pattern}" if flags else pattern)
        case types.SigmaCIDRExpression():
            return model.NetworkTest(field, str(value.network))
        case types.SigmaCompareExpression():
            relation: Any = value.op.name.lower()
            return model.NumberTest(field, relation, float(value.number.number))
        case types.SigmaFieldReference():
            other = field_renames.get(value.field, value.field)
            return model.ReferenceTest(field, other, _RELATIONS[value.ends_with, value.starts_with])
    raise NotExpressible(f"a value of the type {type(value).__name__} is not supported")


def _translate_wildcard_string(field: str, parts: list[Any], *, is_case_sensitive: bool = False) -> Formula:
    """Translate a Sigma string with wildcards into a formula that tests `field`.

    An empty `field` stands for a Sigma keyword, which matches anywhere in the log text.
    """
    _refuse_placeholders(parts)
    if field and parts in ([], [""], ["-"]):
        return Negation(model.ExistsTest(field))
    inner = [index for index, part in enumerate(parts) if part is not _STAR]
    if not inner:
        return model.ExistsTest(field)
    is_open_before, is_open_after = not field or parts[0] is _STAR, not field or parts[-1] is _STAR
    parts = parts[inner[0] : inner[-1] + 1]
    if not is_case_sensitive and all(isinstance(part, str) for part in parts):
        return TextTest(field, **{_RELATIONS[is_open_before, is_open_after]: ("".join(parts),)})
    body = "".join(".*" if part is _STAR else "." if part is _ONE else re.escape(part) for part in parts)
    begin, end = "" if is_open_before else r"\A", "" if is_open_after else r"\z"
    return model.RegexTest(field, f"(?{'s' if is_case_sensitive else 'is'}){begin}{body}{end}")


def _refuse_placeholders(parts: list[Any]) -> None:
    for part in parts:
        if isinstance(part, types.Placeholder):
            raise NotExpressible(f"the placeholder %{part.name}% needs your own values")
