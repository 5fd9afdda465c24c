"""The compiled Sigma rules of a ruleset: `compile` builds them and `run` evaluates them. Values only."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from garrison.analysis.event import Event, RuleInfo
from garrison.analysis.sigma.conditions import RecordTest
from garrison.analysis.sigma.index import DemandIndex
from garrison.analysis.sigma.model import CorrelationLogic
from garrison.analysis.sigma.record import RecordReader
from garrison.core.errors import Diagnostic


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceRules:
    """The rules of one log source with their tests, in the order of the index. Without an index all are tried."""

    rules: Sequence[tuple[str, RecordTest]]
    index: DemandIndex | None


@dataclass(frozen=True, slots=True, kw_only=True)
class SigmaProgram:
    """All Sigma rules, named by their ids in Sigma. A program never changes.

    Each of `correlations` follows those that it counts. `silent` rules only feed correlations. `readers` has the log
    formats for which there are rules. A rule does not match an event that passes all tests of one of its `exceptions`.
    """

    rules: Mapping[str, RuleInfo] = field(default_factory=dict)
    sources: Mapping[str, SourceRules] = field(default_factory=dict)
    correlations: Mapping[str, CorrelationLogic] = field(default_factory=dict)
    silent: frozenset[str] = frozenset()
    exceptions: Mapping[str, Sequence[Sequence[Callable[[Event], bool]]]] = field(default_factory=dict)
    readers: Sequence[RecordReader] = ()
    faults: tuple[Diagnostic, ...] = ()
