"""Applies the filter of `statement` to single alerts of the live stream. Time ranges are ignored. Pure."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from garrison.ground.query import AndCondition, Clause, Condition
from garrison.search.messages import AlertFilter
from garrison.search.statement import escaped_text
from garrison.search.values import number_of, texts_of

Test = Callable[[dict[str, Any], str], bool]
"""Takes the alert and its line in lower case."""


def matcher(wanted: AlertFilter) -> Test:
    """Return a test that accepts the same alerts as a search with this filter, at any time."""
    tests: list[Test] = []
    if wanted.min_level:
        tests.append(lambda alert, line: level_of(alert) >= wanted.min_level)
    if wanted.rule:
        tests.append(lambda alert, line: texts_of(alert, "rule.id") == [wanted.rule])
    if wanted.agent:
        name, identity = wanted.agent.lower(), wanted.agent.zfill(3) if wanted.agent.isdigit() else ""
        tests.append(
            lambda alert, line: (
                agent_of(alert) == identity
                or [each.lower() for each in texts_of(alert, "agent.name")] == [name]
            )
        )
    if wanted.readable is not None:
        ids = frozenset(wanted.readable)
        tests.append(lambda alert, line: agent_of(alert) in ids)
    if wanted.address:
        tests.append(lambda alert, line: wanted.address.lower() in _lowered(alert, "related.ip"))
    if wanted.user:
        tests.append(lambda alert, line: wanted.user.lower() in _lowered(alert, "related.user"))
    if wanted.text:
        text = escaped_text(wanted.text).lower()
        tests.append(lambda alert, line: text in line)
    if wanted.rule_group:
        tests.append(lambda alert, line: wanted.rule_group in texts_of(alert, "rule.groups"))
    if wanted.where is not None:
        tests.append(_condition(wanted.where))
    return lambda alert, line: all(test(alert, line) for test in tests)


def level_of(alert: dict[str, Any]) -> int:
    """Return the level of the alert's rule."""
    rule = alert.get("rule")
    level = rule.get("level") if isinstance(rule, dict) else None
    return level if isinstance(level, int) else 0


def agent_of(alert: dict[str, Any]) -> str:
    """Return the agent's id; `000` for an alert of the node itself."""
    agent = alert.get("agent")
    identity = agent.get("id") if isinstance(agent, dict) else None
    return identity if isinstance(identity, str) else "000"


def _condition(condition: Condition) -> Test:
    if isinstance(condition, Clause):
        return _clause(condition)
    tests = [_condition(part) for part in condition.parts]
    if isinstance(condition, AndCondition):
        return lambda alert, line: all(test(alert, line) for test in tests)
    return lambda alert, line: any(test(alert, line) for test in tests)


def _clause(clause: Clause) -> Test:
    field, op, value = clause.field, clause.op, clause.value.lower()
    if clause.value == "null" and op in ("=", "!="):
        return lambda alert, line: bool(texts_of(alert, field)) is (op == "!=")
    if op == "!=":
        return lambda alert, line: bool(texts := _lowered(alert, field)) and value not in texts
    matches = _comparison(op, value)
    return lambda alert, line: any(map(matches, _lowered(alert, field)))


def _lowered(alert: dict[str, Any], field: str) -> list[str]:
    return [text.lower() for text in texts_of(alert, field)]


def _comparison(op: str, value: str) -> Callable[[str], bool]:
    wanted = number_of(value)
    match op:
        case "=":
            return lambda text: text == value
        case "~":
            return lambda text: value in text
        case "<" if wanted is not None:
            return lambda text: (number := number_of(text)) is not None and number < wanted
        case ">" if wanted is not None:
            return lambda text: (number := number_of(text)) is not None and number > wanted
        case "<":
            return lambda text: text < value
    return lambda text: text > value
