"""Applies the filter of `statement` to single alerts of the live stream. Time ranges are ignored. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import Any

from garrison.history.search.messages import AlertFilter
from garrison.history.search.statement import (
    address_pattern,
    escape_json_text,
    ipv6_in_text,
    is_ipv6,
    user_pattern,
)
from garrison.history.search.values import texts_of
from garrison.query.checks import compile_record_clause, value_spellings
from garrison.query.evaluator import make_item_predicate
from garrison.query.syntax import Condition

Test = Callable[[dict[str, Any], str], bool]
"""Takes the alert and its line in lower case."""


def build_alert_matcher(wanted: AlertFilter) -> Test:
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
                or [agent_name.lower() for agent_name in texts_of(alert, "agent.name")] == [name]
            )
        )
    if wanted.readable is not None:
        ids = frozenset(wanted.readable)
        tests.append(lambda alert, line: agent_of(alert) in ids)
    if wanted.address:
        tests.append(_build_text_matcher("related.ip", address_pattern(wanted.address)))
    if wanted.user:
        tests.append(_build_text_matcher("related.user", user_pattern(wanted.user)))
    if wanted.text:
        texts = [escape_json_text(text).lower() for text in value_spellings(wanted.text, "~")]
        patterns = [*map(re.escape, texts), *([ipv6_in_text(wanted.text)] if is_ipv6(wanted.text) else [])]
        finds = re.compile("|".join(patterns)).search
        tests.append(lambda alert, line: finds(line) is not None)
    if wanted.rule_group:
        tests.append(lambda alert, line: wanted.rule_group in texts_of(alert, "rule.groups"))
    if wanted.where is not None:
        matches = build_record_predicate(wanted.where)
        tests.append(lambda alert, line: matches(alert))
    return lambda alert, line: all(test(alert, line) for test in tests)


def _build_text_matcher(field: str, pattern: str) -> Test:
    matches = re.compile(pattern).fullmatch
    return lambda alert, line: any(matches(text.lower()) for text in texts_of(alert, field))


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


def build_record_predicate(condition: Condition) -> Callable[[dict[str, Any]], bool]:
    """Return the test of a query for an alert or event. Raises `QueryError`."""
    return make_item_predicate(condition, compile_record_clause, lambda field: partial(texts_of, field=field))
