"""Compiled Sigma rules as plain data. The module `compile` builds them, and the core evaluates them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from garrison.analysis.event import RuleInfo
from garrison.analysis.rules.conditions import Check
from garrison.analysis.sigma.model import CorrelationLogic, Formula
from garrison.core.errors import Diagnostic


@dataclass(frozen=True, slots=True, kw_only=True)
class SigmaProgram:
    """All compiled Sigma rules, keyed by their UUIDs. Immutable.

    `sources` has the conditions of each log source. `correlations` is in dependency order. The rules in `silent` only
    feed correlations and raise no alerts. A rule does not match an event that passes all checks of one of its
    `exceptions`.
    """

    rules: Mapping[str, RuleInfo] = field(default_factory=dict)
    sources: Mapping[str, Mapping[str, Formula]] = field(default_factory=dict)
    correlations: Mapping[str, CorrelationLogic] = field(default_factory=dict)
    silent: frozenset[str] = frozenset()
    exceptions: Mapping[str, Sequence[Sequence[Check]]] = field(default_factory=dict)
    faults: tuple[Diagnostic, ...] = ()


def build_sigma_table(program: SigmaProgram) -> dict[str, Any]:
    """Return the rules as the core reads them; see `analysis.tables`."""
    return {}
