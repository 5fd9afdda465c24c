"""Data classes for a compiled ruleset. The module `compile` builds them, and the module `run` evaluates them.

Decoders form two lists of roots, each with one level of children. Rules form a tree. Each decoder and rule has a
`prefilter_id`, which identifies the literal strings that its pattern requires. One scan of the log (`prefilter`) finds
all ids that occur. The id -1 means that the pattern is always tried.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from garrison.analysis.child_index import ChildIndex
from garrison.analysis.event import DecoderInfo, Event, RuleInfo
from garrison.analysis.patterns.languages import Pattern
from garrison.analysis.patterns.prefilter import NO_PREFILTER, Prefilter
from garrison.analysis.rules.cdb import CdbList
from garrison.analysis.rules.throttle import ThrottleOption
from garrison.analysis.sigma.program import SigmaProgram
from garrison.core.errors import Diagnostic
from garrison.wire.audit_event import AUDIT_NAME

AFTER_PARENT: Final = "after_parent"
AFTER_PREMATCH: Final = "after_prematch"
AFTER_REGEX: Final = "after_regex"

Test = Callable[[Event], bool]


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class RuleCondition:
    """One stateless condition of a rule, such as `<match>` or `<srcip>`.

    The predicate `test` evaluates it; the other fields are used for traces and the rule index.

    `option` is the element's name (`match`, `field`, `srcip`, `time` ...) and `text` its content. `subject` is the
    value that `pattern` reads: `log`, a name that `conditions.static_or_builtin_field_getter` knows, or a dynamic
    field's name in lower case as bytes. `subject` is None if the condition has no pattern.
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
    """The fields listed in a decoder's `<fts>` (first time seen) option.

    `words` holds the static fields, and `dynamic` holds the decoder's dynamic fields in extraction order.
    """

    words: frozenset[str]
    dynamic: tuple[bytes, ...] = ()


@dataclass(frozen=True, slots=True)
class OrderWord:
    """One entry of a decoder's `<order>`: the static or dynamic field that a regex capture fills."""

    static: str | None
    name: bytes


@dataclass(slots=True, kw_only=True, eq=False)
class DecoderNode:
    """One compiled `<decoder>` with its children.

    `goes_on` is True if a later decoder of the same name continues the extraction.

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
        """Return all root decoders: first those with `<program_name>`, then those without."""
        return self.named + self.unnamed


@dataclass(frozen=True, slots=True, kw_only=True)
class Correlation:
    """The `same_*` and `different_*` options of a rule.

    They list the fields in which an earlier event must equal, or differ from, the current event.
    """

    same: tuple[str, ...] = ()
    different: tuple[str, ...] = ()
    same_fields: tuple[bytes, ...] = ()
    different_fields: tuple[bytes, ...] = ()
    crosses_agents: bool = False
    distinct: bytes = b""
    """The field of `<distinct>`: each of its values counts once."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Search:
    """Describes how a composite (frequency) rule searches earlier events for matches.

    `window` is the index of the list of earlier events that is searched; None means all events. The rule matches
    when it finds more than `needed` earlier events. `needed` is the rule's `frequency` minus two.

    `counts_alone` is True for a rule with `<throttle>`. Such a rule neither marks events as already counted nor skips
    marked events, and an event that it matches still counts for its parent rule. One such rule therefore never delays
    another. A rule with `<distinct>` counts alone too, and only the events that pass its own conditions.
    """

    window: int | None
    needed: int
    timeframe_s: int
    pattern: Pattern | None
    correlation: Correlation
    counts_alone: bool = False


@dataclass(slots=True, kw_only=True, eq=False)
class Rule:
    """A compiled rule, ready to be evaluated.

    `number` is its zero-based position in the ruleset, and indexes the per-rule counters.

    `tests` holds the predicates of the stateless `conditions`. The stateful checks follow in this order:
    `keeps_difference` (check_diff), `asks_first_seen` (if_fts), `lookups` (lists) and `search`. `feeds` lists the
    correlation windows that record this rule's matches; a window may occur several times. `definition` is a hash of the
    rule's XML. If `is_fallback` is True, the rule is tried only on events that matched no stock rule.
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
    """One node of the rule tree; a rule may occur in several nodes. Children are in evaluation order.

    `child_indexes` maps the name of the event's decoder to an index of the children. `rules.index` fills it when
    events arrive. It stays empty if there are few children.
    """

    rule: Rule
    children: list[RuleNode] = field(default_factory=list)
    child_indexes: dict[bytes | None, ChildIndex[RuleNode]] = field(default_factory=dict)


def rule_paths(roots: Iterable[RuleNode]) -> list[tuple[Rule, ...]]:
    """Return the chain of rules from the root to each node of the rule tree, parents first."""
    node_paths: list[tuple[RuleNode, tuple[Rule, ...]]] = [(root, (root.rule,)) for root in roots]
    for node, path in node_paths:  # the list grows while it is read
        node_paths += [(child, (*path, child.rule)) for child in node.children]
    return [path for _, path in node_paths]


@dataclass(slots=True, kw_only=True)
class Fallback:
    """The starter ruleset's decoders and rules, tried when an event matches no rule of the site's files.

    `is_apart` is True if the site's ruleset has its own root rules, as the stock ruleset does. `Program.decoders` and
    `Program.roots` then lack the starter ruleset. Otherwise they include the starter ruleset after the site's
    definitions, and the fallback applies only to events that a site decoder matched. An event tries `first_roots`
    before `roots`.
    """

    decoders: DecoderForest
    first_roots: list[RuleNode]
    roots: list[RuleNode]
    is_apart: bool


@dataclass(slots=True, kw_only=True)
class Program:
    """A compiled ruleset: decoders, rules and CDB lists, linked and ready to run.

    Only its indexes grow; `Analyzer` holds the changing state.
    """

    decoders: DecoderForest = field(default_factory=DecoderForest)
    roots: list[RuleNode] = field(default_factory=list)
    fallback: Fallback | None = None
    rules: list[Rule] = field(default_factory=list)
    lacks_stock: bool = False
    """True if only the starter ruleset has root rules, so the stock ruleset is not loaded."""
    moved_ids: Mapping[int, int] = field(default_factory=dict)
    """Maps the original id of each renumbered starter rule to its new id.

    A starter rule is renumbered if one of the site's rules has the same id.
    """
    left_out: int = 0
    """The number of rules skipped with a warning, or because their parent rule was skipped."""
    windows: list[tuple[bytes, bytes]] = field(default_factory=list)
    """A (label, fingerprint) pair for each correlation window, which is a list of earlier events that composite rules
    count.

    The fingerprint changes when the window's definition changes.
    """
    prefilter: Prefilter | None = None
    log_alert_level: int = 3
    decoder_names: frozenset[bytes] = frozenset()
    lists: Mapping[str, CdbList] = field(default_factory=dict)
    sigma: SigmaProgram = field(default_factory=SigmaProgram)
    warnings: tuple[Diagnostic, ...] = ()

    @property
    def rule_count(self) -> int:
        """The total number of Wazuh XML rules and Sigma rules."""
        return len(self.rules) + len(self.sigma.rules)

    def list_root_rules(self) -> list[RuleNode]:
        """Return all root rules, including those of the fallback (starter) ruleset."""
        return self.roots + self.fallback.roots if self.fallback and self.fallback.is_apart else self.roots

    def find_audit_rules(self) -> set[int]:
        """Return the ids of the rules that only audit events reach. No other sender may name them."""
        audit_nodes: list[RuleNode] = []
        other_ids: set[int] = set()
        nodes = list(self.list_root_rules())
        for node in nodes:  # the list grows while it is read
            if node.rule.decoded_as == AUDIT_NAME:
                audit_nodes.append(node)
            else:
                other_ids.add(node.rule.info.id)
                nodes += node.children
        return {path[-1].info.id for path in rule_paths(audit_nodes)} - other_ids

    def list_root_decoders(self) -> list[DecoderNode]:
        """Return all root decoders, including those of the fallback (starter) ruleset."""
        roots = self.decoders.roots()
        return roots + self.fallback.decoders.roots() if self.fallback and self.fallback.is_apart else roots
