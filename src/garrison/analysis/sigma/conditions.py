"""Checks the condition of a Sigma rule, and writes it as the core reads it. Pure.

Source: the Sigma specification 2.1, appendix "modifiers".
"""

from __future__ import annotations

import ipaddress
from typing import Any, Final

from garrison.analysis.native import is_sigma_regex
from garrison.analysis.sigma import model
from garrison.analysis.sigma.sources import normalize_field_name

MAX_DEPTH: Final = 60
"""Maximum nesting depth of a Sigma condition. It also bounds the core's recursion."""
TOO_DEEP: Final = "the condition has too many nested levels"

_RELATIONS: Final = ("equals", "startswith", "endswith", "contains")


def check_formula(formula: model.Formula, depth: int = 0) -> None:
    """Raise `ValueError` for an invalid regex or network, or too deep nesting."""
    if depth > MAX_DEPTH:
        raise ValueError(TOO_DEEP)
    if isinstance(formula, model.Conjunction | model.Disjunction):
        for part in formula.parts:
            check_formula(part, depth + 1)
    elif isinstance(formula, model.Negation):
        check_formula(formula.part, depth + 1)
    elif isinstance(formula, model.NetworkTest):
        ipaddress.ip_network(formula.network)
    elif isinstance(formula, model.RegexTest) and not is_sigma_regex(formula.pattern):
        raise ValueError(f"the expression {formula.pattern[:60]!r} is invalid or too large for RE2")


def build_condition_row(formula: model.Formula, is_negated: bool = False) -> dict[str, Any]:
    """Return a checked formula as a `Condition` of `native/src/sigma/conditions.rs`."""
    if isinstance(formula, model.Conjunction):
        return {"and": [build_condition_row(part, is_negated) for part in formula.parts]}
    if isinstance(formula, model.Disjunction):
        return {"or": [build_condition_row(part, is_negated) for part in formula.parts]}
    if isinstance(formula, model.Negation):
        return {"not": build_condition_row(formula.part, not is_negated)}
    return _build_test_row(normalize_field_name(formula.field.encode()), formula, is_negated)


def _build_test_row(key: bytes, test: model.FieldTest, is_negated: bool) -> dict[str, Any]:
    if isinstance(test, model.TextTest):
        return {"text": (key, [(name, texts) for name in _RELATIONS if (texts := getattr(test, name))])}
    if isinstance(test, model.RegexTest):
        return {"regex": (key, test.pattern)}
    if isinstance(test, model.ExistsTest):
        return {"may_exist" if is_negated else "exists": key}
    if isinstance(test, model.NetworkTest):
        network = ipaddress.ip_network(test.network)
        return {
            "network": (key, (network.max_prefixlen, network.network_address.packed, network.netmask.packed))
        }
    if isinstance(test, model.NumberTest):
        return {"number": (key, test.relation, test.number)}
    return {"reference": (key, test.relation, normalize_field_name(test.other.encode()))}
