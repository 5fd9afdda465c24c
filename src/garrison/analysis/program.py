"""A compiled ruleset as plain data. The module `compile` builds it, and `tables` passes it to the core.

Decoders form two lists of roots, each with one level of children. Rules form a tree, in which a rule with several
parents has one node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from garrison.analysis.event import DecoderInfo, RuleInfo
from garrison.analysis.intel_fields import IntelFieldRow
from garrison.analysis.native import Ruleset
from garrison.analysis.patterns import Pattern
from garrison.analysis.rules.cdb import MAX_NAMED, CdbList, describe_new_lines
from garrison.analysis.rules.conditions import Check, Field
from garrison.analysis.sigma.program import SigmaProgram
from garrison.core.errors import Diagnostic
from garrison.core.log import join_first
from garrison.wire.audit_event import AUDIT_NAME

AFTER_PARENT: Final = "after_parent"
AFTER_PREMATCH: Final = "after_prematch"
AFTER_REGEX: Final = "after_regex"

MIN_GAIN: Final = 3
"""A starter rule adds an alert to that of the first layer if its level is higher by at least this number."""

ENVELOPE: Final = "Envelope_Decoder"
"""The plugin that unwraps the JSON logs of journald, Docker and laurel. The decoders then run again on the inner log."""
CATEGORY_PLUGINS: Final = ("SonicWall_Decoder", "OSSECAlert_Decoder")
"""The plugins that choose an event's category themselves."""
PLUGINS: Final = (
    "JSON_Decoder",
    "SonicWall_Decoder",
    "PF_Decoder",
    "SymantecWS_Decoder",
    "OSSECAlert_Decoder",
    "KeyValue_Decoder",
    "Audit_Decoder",
    "CEF_Decoder",
    ENVELOPE,
)
"""The decoders that are programs in the core."""

COUNT_FIELD: Final = b"throttle.count"
"""The field with the number of events in a throttled series so far. Every event but the first gets it."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class RuleCondition:
    """One stateless condition of a rule, such as `<match>` or `<srcip>`.

    The core evaluates `check`; the other members serve explanations.

    `option` is the element's name (`match`, `field`, `srcip`, `time` ...) and `text` its content. `subject` is the
    value that it tests: a static or built-in field's name, or a dynamic field's name in lower case as bytes.
    """

    check: Check
    option: str
    line: int
    text: bytes = b""
    subject: str | bytes | None = None
    negated: bool = False


class Alias(NamedTuple):
    """The rule option `<alias name="srcip">src_ip, id.orig_h</alias>`, which gives a product's field the common name too.

    The first of `sources` with a value fills the field `name`, unless that has a value already. `srcip` and `dstip`
    take only valid addresses. This happens when the rule's stateless conditions hold, so the rules below it see the
    common name. With a `pattern`, a source's value is the first group that is not empty. `decodes_url` resolves
    two layers of a URL's escapes, and `lowers_case` lowers ASCII letters.
    Source: docs/decisions/031-rules-for-current-software.md.
    """

    name: bytes
    sources: tuple[Field, ...]
    pattern: Pattern | None = None
    decodes_url: bool = False
    lowers_case: bool = False


class Lookup(NamedTuple):
    """One `<list>` of a rule. `kind` is one of `cdb.LOOKUPS`; those that end in `_value` test the value with `check`."""

    field: Field
    cdb_list: CdbList
    kind: str
    check: Pattern | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ThrottleOption:
    """The rule option `<throttle>`, which limits the alerts for a series of similar events.

    An event must have all `values` to be throttled. It may lack the `optional_values`, whose names end in `?`. Each
    value is the first of its fields that is not empty. If `opens` is False, the rule only adds to an existing series.
    `joins` names another series that counts the event instead. That series must be active, have the same values, and
    have at least the event's level. Source: docs/decisions/031-rules-for-current-software.md.
    """

    series: bytes
    timeframe_s: int
    values: tuple[tuple[Field, ...], ...]
    optional_values: tuple[tuple[Field, ...], ...] = ()
    opens: bool = True
    joins: bytes = b""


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
    min_speed_kmh: int | None = None
    """The option `<min_speed>`: the last event counts only if nobody could travel between the two sources slower."""
    success_group: Pattern | None = None
    """The option `<success_group>`: below a parent with such a group, the user's password was right."""


@dataclass(slots=True, kw_only=True, eq=False)
class Rule:
    """A compiled rule, ready to be evaluated.

    `number` is its zero-based position in the ruleset, and indexes the per-rule counters.

    The stateless `conditions` come first. The stateful checks follow in this order:
    `keeps_difference` (check_diff), `asks_first_seen` (if_fts), `lookups` (lists) and `search`. `feeds` lists the
    correlation windows that record this rule's matches; a window may occur several times. `definition` is a hash of the
    rule's XML.
    """

    number: int
    info: RuleInfo
    category: str
    decoded_as: bytes | None = None
    conditions: tuple[RuleCondition, ...] = ()
    keeps_difference: bool = False
    asks_first_seen: bool = False
    first_seen_fields: tuple[Field, ...] = ()
    """The fields of `<if_fts fields="…">`. Without any, those of the decoder count."""
    lookups: tuple[Lookup, ...] = ()
    search: Search | None = None
    is_silent: bool = False
    ignore_s: int = 0
    throttle: ThrottleOption | None = None
    aliases: tuple[Alias, ...] = ()
    feeds: tuple[int, ...] = ()
    definition: bytes = b""
    is_starter: bool = False
    """True if only the starter layer has the rule: it is a starter rule, or stands only below such rules."""
    is_intel: bool = False
    """True if only the layer `intel` has the rule: it tests `@subject`, or stands only below such rules."""
    silences_starter: bool = False
    """True if the site wrote the rule to silence its events. The starter layer does not see them."""
    former_level: int = 0
    """The level that the events of a site's rule would have without it."""
    min_gain: int = MIN_GAIN
    """The levels by which the rule must exceed the first layer's alert to add its own."""
    keeps_responses: bool = False
    """True if the rule's added alerts order responses like any other alert."""

    def remembers_events(self) -> bool:
        """Return True if a condition of the rule depends on earlier events."""
        return self.search is not None or self.keeps_difference or self.asks_first_seen


@dataclass(slots=True, eq=False)
class RuleNode:
    """The node of one rule, which all its parents share. Children are in evaluation order."""

    rule: Rule
    children: list[RuleNode] = field(default_factory=list)
    has_many_parents: bool = False


def list_rule_nodes(roots: Iterable[RuleNode]) -> list[RuleNode]:
    """Return each node at or below `roots` once, parents before their children."""
    nodes = list(roots)
    seen = set(nodes)
    for node in nodes:  # the list grows while it is read
        unseen = [child for child in node.children if child not in seen]
        seen.update(unseen)
        nodes += unseen
    return sorted(nodes, key=lambda node: node.rule.number)


def map_rule_parents(roots: Iterable[RuleNode]) -> dict[Rule, list[Rule]]:
    """Return the parents of each rule at or below `roots`. A rule comes after its parents."""
    nodes = list_rule_nodes(roots)
    parents: dict[Rule, list[Rule]] = {node.rule: [] for node in nodes}
    for node in nodes:
        for child in node.children:
            if parents[child.rule][-1:] != [node.rule]:  # each layer has its own node of a root
                parents[child.rule].append(node.rule)
    return parents


def find_ancestors(parents: Mapping[Rule, list[Rule]], rules: Iterable[Rule]) -> set[Rule]:
    """Return `rules` and all rules above them."""
    pending = list(rules)
    ancestors = set(pending)
    while pending:
        unseen = [parent for parent in parents[pending.pop()] if parent not in ancestors]
        ancestors.update(unseen)
        pending += unseen
    return ancestors


@dataclass(slots=True, kw_only=True)
class StarterLayer:
    """The starter ruleset's decoders and rules, with the site's rules below them. Source: docs/layers.md.

    An event without a rule in the first layer tries `open_roots`. They also have the site's top rules that may match
    the fields of a starter decoder.

    `is_base` is True if the site has no root rules of its own, so no stock ruleset. The first layer then has the
    starter's decoders after the site's.
    """

    decoders: DecoderForest
    decoder_names: frozenset[bytes]
    roots: list[RuleNode]
    open_roots: list[RuleNode]
    is_base: bool

    def accepts_site_decoder(self, name: bytes, categories: Iterable[str]) -> bool:
        """Return True if the site wrote this decoder for the starter rules, so that they try its decoding first."""
        return self.is_base and (name in self.decoder_names or set(categories) != {"syslog"})


@dataclass(slots=True, kw_only=True)
class Program:
    """A compiled ruleset: decoders, rules and CDB lists, linked and ready to run.

    It never changes; `State` holds what does.
    """

    decoders: DecoderForest = field(default_factory=DecoderForest)
    roots: list[RuleNode] = field(default_factory=list)
    starter: StarterLayer | None = None
    """`decoders` and `roots` are the first layer. None without starter rules."""
    rules: list[Rule] = field(default_factory=list)
    rules_by_info: Mapping[RuleInfo, Rule] = field(default_factory=dict)
    lacks_stock: bool = False
    """True if only the starter ruleset has root rules, so the stock ruleset is not loaded."""
    reads_more_headers: bool = True
    """False for a strict ruleset with stock rules, which reads only the log headers that Wazuh 4.x reads."""
    joins_windows_names: bool = False
    """True if the Windows field `threat Name` is written as `threatName`."""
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
    private_windows: frozenset[int] = frozenset()
    """The windows whose counts do not mark an event as counted for other windows."""
    revived_counts: Mapping[int, list[int]] = field(default_factory=dict)
    """Maps the id of a count by group to the rules whose events a site's `if_matched_sid` takes from it in Wazuh 4.x."""
    log_alert_level: int = 3
    decoder_names: frozenset[bytes] = frozenset()
    lists: Mapping[str, CdbList] = field(default_factory=dict)
    sigma: SigmaProgram = field(default_factory=SigmaProgram)
    intel_fields: tuple[IntelFieldRow, ...] = ()
    reads_agents: bool = False
    """True if a rule may read the customer, the groups or a label of agents."""
    warnings: tuple[Diagnostic, ...] = ()
    loaded: Ruleset | None = field(default=None, init=False)
    """The result of `tables.load_into_core`."""

    @property
    def rule_count(self) -> int:
        """The total number of Wazuh XML rules and Sigma rules."""
        return len(self.rules) + len(self.sigma.rules)

    def describe_new_matches(self) -> Iterator[str]:
        """Yield a notice for each list and each count that matches more than in Wazuh 4.x, and so may order blocks."""
        yield from describe_new_lines(self.lists)
        for count_id, rule_ids in self.revived_counts.items():
            yield (
                f"Rule {count_id} counts the events of {join_first(rule_ids, MAX_NAMED)} here, but not in Wazuh 4.x, "
                "where your if_matched_sid takes them away. Check its responses."
            )

    def list_root_rules(self) -> list[RuleNode]:
        """Return the root rules of all layers."""
        return self.roots + self.starter.open_roots if self.starter else self.roots

    def find_audit_rules(self) -> set[int]:
        """Return the ids of the rules that only audit events reach. No other sender may name them."""
        audit_rules: set[Rule] = set()
        for rule, parents in map_rule_parents(self.list_root_rules()).items():
            if rule.decoded_as == AUDIT_NAME or (parents and audit_rules.issuperset(parents)):
                audit_rules.add(rule)
        return {rule.info.id for rule in audit_rules}

    def list_root_decoders(self) -> list[DecoderNode]:
        """Return the root decoders of all layers."""
        roots = self.decoders.roots()
        return roots + self.starter.decoders.roots() if self.starter and not self.starter.is_base else roots


def find_shared_rules(program: Program) -> dict[int, RuleNode]:
    """Return the node of each rule that only the master evaluates, by the rule's id.

    A rule is shared if it has `<global_frequency/>`, stands below a shared rule, or counts the matches of one. If a
    stateless one also stands elsewhere, any node evaluates it there.
    """
    nodes = list_rule_nodes(program.list_root_rules())
    shared: dict[int, RuleNode] = {}
    fed_windows: set[int] = set()
    while True:
        added = [
            node
            for node in nodes
            if (search := node.rule.search) is not None
            and node.rule.info.id not in shared
            and (search.correlation.crosses_agents or search.window in fed_windows)
        ]
        if not added:
            return shared
        for node in list_rule_nodes(added):
            shared.setdefault(node.rule.info.id, node)
            fed_windows.update(node.rule.feeds)
