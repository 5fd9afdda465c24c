"""A compiled ruleset: `compile` builds it and `run` evaluates it. Values only.

Decoders form two lists of roots, each with one level of children. Rules form a tree. Both hold a `prefilter_id`: the
number of the texts that must occur in the log before the pattern can match. One pass over the log (`prefilter`) finds
all numbers. -1 means that the prefilter says nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from garrison.analysis.child_index import ChildIndex
from garrison.analysis.event import DecoderInfo, Event, RuleInfo
from garrison.analysis.patterns.languages import Pattern
from garrison.analysis.patterns.prefilter import NO_PREFILTER, Prefilter
from garrison.analysis.rules.throttle import ThrottleOption
from garrison.analysis.sigma.program import SigmaProgram
from garrison.core.errors import Diagnostic

AFTER_PARENT: Final = "after_parent"
AFTER_PREMATCH: Final = "after_prematch"
AFTER_REGEX: Final = "after_regex"

Test = Callable[[Event], bool]


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class RuleCondition:
    """One stateless condition of a rule. The analysis needs only `test`; the other fields serve traces and the index.

    `option` is the element's name (`match`, `field`, `srcip`, `time` ...) and `text` its content. `subject` is the
    value that `pattern` reads: `log`, a name that `conditions.value_of` knows, or a dynamic field's name in lower case
    as bytes.
    It is None without a pattern.
    """

    test: Test
    option: str
    line: int
    text: bytes = b""
    subject: str | bytes | None = None
    pattern: Pattern | None = None
    negated: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class FirstSeen:
    """`<fts>` of a decoder: the static fields, and the decoder's own dynamic fields in the order of extraction."""

    words: frozenset[str]
    dynamic: tuple[bytes, ...] = ()


@dataclass(frozen=True, slots=True)
class OrderWord:
    """One word of `<order>`: the static field that it fills, or the name of a dynamic one."""

    static: str | None
    name: bytes


@dataclass(slots=True, kw_only=True, eq=False)
class DecoderNode:
    """One `<decoder>`. `goes_on` is true if the next decoder in the file continues this one.

    A matching log begins with one of `first_bytes` (lower case); None if the pattern does not fix the first byte.
    """

    info: DecoderInfo
    written_name: bytes
    path: str = ""
    line: int = 0
    category: str = "syslog"
    program_name: Pattern | None = None
    prematch: Pattern | None = None
    prematch_is_after_parent: bool = False
    regex: Pattern | None = None
    regex_offset: str | None = None
    order: tuple[OrderWord, ...] = ()
    plugin: str | None = None
    plugin_offset: str | None = None
    first_seen: FirstSeen | None = None
    discards_null: bool = False
    joins_arrays: bool = False
    goes_on: bool = False
    children: list[DecoderNode] = field(default_factory=list)
    prefilter_id: int = NO_PREFILTER
    regex_prefilter_id: int = NO_PREFILTER
    first_bytes: frozenset[int] | None = None
    is_starter: bool = False


@dataclass(slots=True, kw_only=True)
class DecoderForest:
    """The root decoders with `<program_name>` and those without, in loading order."""

    named: list[DecoderNode] = field(default_factory=list)
    unnamed: list[DecoderNode] = field(default_factory=list)

    def roots(self) -> list[DecoderNode]:
        """Return the roots of both kinds."""
        return self.named + self.unnamed


@dataclass(frozen=True, slots=True, kw_only=True)
class Correlation:
    """The `same_*` and `different_*` options of a rule: how an earlier event must relate to this one."""

    same: tuple[str, ...] = ()
    different: tuple[str, ...] = ()
    same_fields: tuple[bytes, ...] = ()
    different_fields: tuple[bytes, ...] = ()
    crosses_agents: bool = False


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Search:
    """The search of a composite rule among earlier events.

    `window` is the number of the event list that it reads; None stands for the list of all events. The rule matches
    when it finds more than `needed` earlier events. `needed` is the rule's `frequency` less two.

    A rule with `<throttle>` `counts_alone`: it neither sets nor obeys the marks on counted events, and the event that
    it takes still counts as one of its parent. So the match of one such rule never delays another.
    """

    window: int | None
    needed: int
    timeframe_s: int
    pattern: Pattern | None
    correlation: Correlation
    counts_alone: bool = False


@dataclass(slots=True, kw_only=True, eq=False)
class Rule:
    """One rule, ready to run. `number` counts rules from 0 and is the index of the rule's counters.

    `tests` belong to the stateless `conditions`. The stateful checks follow in this order: `keeps_difference`
    (check_diff), `asks_first_seen` (if_fts), `lookups` (lists) and `search`. `feeds` lists the windows that record an
    event which this rule matched; a window may occur several times. Rules of two programs have an equal `definition`
    only if their texts are equal. `is_fallback`: only events that the stock ruleset left unanswered reach the rule.
    """

    number: int
    info: RuleInfo
    category: str
    decoded_as: bytes | None = None
    tests: tuple[Test, ...] = ()
    conditions: tuple[RuleCondition, ...] = ()
    keeps_difference: bool = False
    asks_first_seen: bool = False
    lookups: tuple[Test, ...] = ()
    search: Search | None = None
    is_silent: bool = False
    ignore_s: int = 0
    throttle: ThrottleOption | None = None
    aliases: tuple[Callable[[Event], None], ...] = ()
    describe: Callable[[Event], bytes] = field(default=lambda event: b"")
    feeds: tuple[int, ...] = ()
    prefilter_id: int = NO_PREFILTER
    definition: bytes = b""
    is_fallback: bool = False


@dataclass(slots=True, eq=False)
class RuleNode:
    """One position of a rule in the tree; a rule may have several. Children are in the order of trial.

    `child_indexes` maps the name of the event's decoder to an index of the children; None stands for any other decoder.
    It is empty if there are few children.
    """

    rule: Rule
    children: list[RuleNode] = field(default_factory=list)
    child_indexes: dict[bytes | None, ChildIndex[RuleNode]] = field(default_factory=dict)


def rule_paths(roots: Iterable[RuleNode]) -> list[tuple[Rule, ...]]:
    """Return the path to each position of the tree, parents first. A path holds the rules from the root down."""
    node_paths: list[tuple[RuleNode, tuple[Rule, ...]]] = [(root, (root.rule,)) for root in roots]
    for node, path in node_paths:  # the list grows while it is read
        node_paths += [(child, (*path, child.rule)) for child in node.children]
    return [path for _, path in node_paths]


@dataclass(slots=True, kw_only=True)
class Fallback:
    """The starter ruleset's own decoders and rules, for an event that the site's files leave without a rule.

    `is_apart` is True beside a ruleset with its own roots, such as the stock one. `Program.decoders` and
    `Program.roots` then lack the starter ruleset. Otherwise they hold it, after the site's decoders and rules, and
    the fallback is only for events that a decoder of the site has read. An event tries `first_roots` before `roots`.
    """

    decoders: DecoderForest
    first_roots: list[RuleNode]
    roots: list[RuleNode]
    is_apart: bool


@dataclass(slots=True, kw_only=True)
class Program:
    """Decoders, rules and lists, linked and ready to run. A program never changes; `Analyzer` holds the state."""

    decoders: DecoderForest = field(default_factory=DecoderForest)
    roots: list[RuleNode] = field(default_factory=list)
    fallback: Fallback | None = None
    rules: list[Rule] = field(default_factory=list)
    moved_ids: Mapping[int, int] = field(default_factory=dict)
    """The present id of each starter rule whose own id the site uses."""
    left_out: int = 0
    """The number of rules that are left out with a warning, or because their parent is."""
    windows: list[tuple[bytes, bytes]] = field(default_factory=list)
    """The name of each list of counted events: a subject for operators, and a text that changes with its meaning."""
    prefilter: Prefilter | None = None
    log_alert_level: int = 3
    decoder_names: frozenset[bytes] = frozenset()
    lists: Mapping[str, Mapping[bytes, bytes]] = field(default_factory=dict)
    sigma: SigmaProgram = field(default_factory=SigmaProgram)
    warnings: tuple[Diagnostic, ...] = ()

    @property
    def rule_count(self) -> int:
        """The number of all rules: those of the tree and Sigma rules."""
        return len(self.rules) + len(self.sigma.rules)

    def all_roots(self) -> list[RuleNode]:
        """Return the root rules, with those of the fallback."""
        return self.roots + self.fallback.roots if self.fallback and self.fallback.is_apart else self.roots

    def all_decoders(self) -> list[DecoderNode]:
        """Return the root decoders, with those of the fallback."""
        own = self.decoders.roots()
        return own + self.fallback.decoders.roots() if self.fallback and self.fallback.is_apart else own
