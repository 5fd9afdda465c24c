"""Data classes for compiled Sigma rules. The module `compile` builds them, and the module `run` evaluates them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from garrison.analysis.event import Event, RuleInfo
from garrison.analysis.sigma.conditions import RecordTest
from garrison.analysis.sigma.index import RequirementIndex
from garrison.analysis.sigma.model import CorrelationLogic
from garrison.analysis.sigma.record import RecordReader
from garrison.core.errors import Diagnostic


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceRules:
    """The compiled Sigma rules of one log source, as (UUID, predicate) pairs.

    `index` selects candidate rules by their position; if it is None, every rule is tried.
    """

    rules: Sequence[tuple[str, RecordTest]]
    index: RequirementIndex | None


@dataclass(frozen=True, slots=True, kw_only=True)
class SigmaProgram:
    """All compiled Sigma rules, keyed by their UUIDs. Immutable.

    `correlations` is in dependency order. The rules in `silent` only feed correlations and raise no alerts. `readers`
    converts the log formats for which there are rules. A rule does not match an event that passes all tests of one of
    its `exceptions`.
    """

    rules: Mapping[str, RuleInfo] = field(default_factory=dict)
    sources: Mapping[str, SourceRules] = field(default_factory=dict)
    correlations: Mapping[str, CorrelationLogic] = field(default_factory=dict)
    silent: frozenset[str] = frozenset()
    exceptions: Mapping[str, Sequence[Sequence[Callable[[Event], bool]]]] = field(default_factory=dict)
    readers: Sequence[RecordReader] = ()
    faults: tuple[Diagnostic, ...] = ()
