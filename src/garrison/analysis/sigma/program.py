"""Compiled Sigma rules as plain data. The module `compile` builds them, and the core evaluates them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Any

import msgspec

from garrison.analysis.event import RuleInfo
from garrison.analysis.rules.conditions import Check
from garrison.analysis.sigma.conditions import build_condition_row
from garrison.analysis.sigma.model import CorrelationLogic, Formula
from garrison.analysis.sigma.sources import normalize_field_name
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
    numbers = {uuid: number for number, uuid in enumerate(program.rules)}
    counted = {rule.uuid for logic in program.correlations.values() for rule in logic.rules}
    return {
        "rules": [
            {
                "info": info.build_table(),
                "is_counted": uuid in counted,
                "is_silent": uuid in program.silent,
                "exceptions": program.exceptions.get(uuid, ()),
            }
            for uuid, info in program.rules.items()
        ],
        "sources": {
            source: {
                "conditions": [
                    (numbers[uuid], build_condition_row(formula)) for uuid, formula in formulas.items()
                ]
            }
            for source, formulas in program.sources.items()
        },
        "correlations": [
            _build_correlation_row(uuid, logic, numbers) for uuid, logic in program.correlations.items()
        ],
    }


def _build_correlation_row(uuid: str, logic: CorrelationLogic, numbers: Mapping[str, int]) -> dict[str, Any]:
    return {
        "rule": numbers[uuid],
        # The checkpoints of all releases have this digest in their keys, so a count survives an upgrade.
        "topic": (uuid.encode(), blake2b(msgspec.json.encode(logic), digest_size=8).digest()),
        "kind": logic.kind,
        "steps": [
            {
                "rule": numbers[rule.uuid],
                "group_by": [normalize_field_name(name.encode()) for name in rule.group_by],
                "field": normalize_field_name(rule.field.encode()),
            }
            for rule in logic.rules
        ],
        "count": logic.count,
        "timespan_s": float(logic.timespan_s),
    }
