"""Translates the correlation rules that pySigma parsed. Pure.

A node decides when an event arrives. So it supports conditions that more events can only make true: `gt` and `gte`.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, get_args

from sigma.correlations import SigmaCorrelationCondition, SigmaCorrelationRule

from garrison.analysis.sigma.model import MAX_COUNT, CorrelatedRule, CorrelationKind, CorrelationLogic
from garrison.sigma.formula import NotExpressible


def correlation_of(
    rule: SigmaCorrelationRule, uuids: Mapping[str, set[str]], names: Mapping[str, str]
) -> CorrelationLogic:
    """Return the logic of a correlation. Raises `NotExpressible`.

    `uuids` has the rules that each name or id stands for. The fields in `names` are renamed.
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
        (_uuid(reference.reference, uuids), alias): field
        for alias, fields in rule.aliases.aliases.items()
        for reference, field in fields.mapping.items()
    }
    counted = []
    for uuid in (_uuid(each.reference, uuids) for each in rule.rules or ()):
        own = (aliases.get((uuid, name), name) for name in (*(rule.group_by or ()), condition.fieldref or ""))
        *group_by, field = (names.get(name, name) for name in own)
        counted.append(CorrelatedRule(uuid, tuple(group_by), field))
    if not counted:
        raise NotExpressible("the correlation names no rule")
    minimum = len(counted) if kind == "temporal_ordered" else 1
    count = _count(condition, minimum, len(counted) if kind.startswith("temporal") else MAX_COUNT)
    return CorrelationLogic(kind, tuple(counted), count, rule.timespan.seconds, rule.generate)


def _uuid(reference: str, uuids: Mapping[str, set[str]]) -> str:
    found = uuids.get(reference, set())
    if len(found) != 1:
        raise NotExpressible(f"the correlation needs one rule '{reference}'; the files have {len(found)}")
    return next(iter(found))


def _count(condition: SigmaCorrelationCondition, minimum: int, maximum: int) -> int:
    operator = condition.op.name.lower()
    if operator not in ("gt", "gte"):
        raise NotExpressible(f"the condition `{operator}` is decided only after the time span; use gt or gte")
    count = math.ceil(condition.count) if operator == "gte" else math.floor(condition.count) + 1
    if not minimum <= count <= maximum:
        raise NotExpressible(f"this correlation can count {minimum} to {maximum}, not {count}")
    return count
