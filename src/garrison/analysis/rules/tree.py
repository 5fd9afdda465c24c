"""Builds the rule tree from parsed rules in loading order, and links composite rules to the events they count. Pure.

Wazuh copies a rule below each copy of each parent, so its tree can double with every rule. Here a rule has one node,
and its parents share it. The verdicts are the same. Only a count by group depends on the number of Wazuh's copies,
so `_count_copies` computes it.
Source: docs/protocol/rules.md 3.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Container, Iterable, Mapping
from hashlib import blake2b
from itertools import islice

from garrison.analysis.fault_report import DiagnosticReport, printable_excerpt
from garrison.analysis.patterns import OSMATCH, compile_pattern, compile_word_match
from garrison.analysis.program import Lookup, Rule, RuleNode, Search
from garrison.analysis.rules.cdb import CdbList
from garrison.analysis.rules.file import MAX_FREQUENCY, MAX_LEVEL
from garrison.analysis.rules.rule_builder import RuleBuilder, evaluation_priority
from garrison.analysis.rules.text import RuleText
from garrison.analysis.source import Thresholds, is_set_member
from garrison.analysis.starter import (
    ADD_STOCK,
    ROOT_IDS,
    is_starter_ruleset_file,
    is_stock_rule,
    is_stock_rule_id,
)
from garrison.core.severity import QUEUE_GROUPS

MAX_LINKS = 1_000_000
"""The links from all rules to their parents and to the counts that they feed. The stock ruleset has about 7,000."""
MAX_DEPTH = 200
"""The rules on one way down from a root. The search of an event needs stack space for each."""
MAX_COPIES = 100
"""A count by group counts one event at most so often, or as often as its frequency. A later overwrite may raise that."""
ALERT_LEVEL = Thresholds().log_alert_level
"""A site that lowers a rule below this level means to silence it, whatever its `log_alert_level` is."""

_NOT_OVERWRITTEN = ("if_sid", "if_level", "if_group", "matched_sid", "matched_group")
"""Options that an overwriting rule cannot change."""


class TreeBuilder:
    """Builds the rule tree by adding parsed rules one at a time, in loading order.

    `site_decoders` are the decoders of the first layer; None if the starter ruleset is the site's base. Otherwise a
    site's rule gets a starter parent through `if_group` or `if_level` only if no other rule qualifies. This keeps the
    starter rules from changing the counts of the site's rules. With `lacks_stock`, the warning about a missing parent
    names the command that installs the stock ruleset.
    """

    def __init__(
        self,
        thresholds: Thresholds,
        decoder_names: frozenset[bytes],
        lists: Mapping[str, CdbList],
        *,
        site_decoders: Container[bytes] | None = None,
        lacks_stock: bool = False,
    ) -> None:
        self._lacks_stock = lacks_stock
        self._stock_advice = f", or get the stock ones: {ADD_STOCK}" if lacks_stock else ""
        self._site_decoders = site_decoders
        self._is_strict = thresholds.is_strict
        self._builder = RuleBuilder(thresholds, lists)
        self._decoder_names = decoder_names
        self._roots: list[RuleNode] = []
        self._nodes: list[RuleNode] = []
        self._nodes_by_groups: dict[bytes, list[RuleNode]] = {}
        self._matching_groups: dict[bytes, tuple[int, list[bytes]]] = {}
        """Cache per `if_group` pattern: how many keys of `_nodes_by_groups` were checked, and which of them matched."""
        self._unsorted: set[RuleNode] = set()
        """The parents of overwritten rules, which keep their places whatever their new weights are."""
        self._parents: dict[RuleNode, list[RuleNode]] = {}
        self._depths: dict[RuleNode, int] = {}
        self._placed_by_id: set[RuleNode] = set()
        self._copies: dict[tuple[RuleNode, bool], int] = {}
        self._links = 0
        self._quiet: set[RuleNode] = set()
        """The site's rules of level 0. `finish` marks those without children as silences."""
        self._by_id: dict[int, RuleNode] = {}
        self._texts: dict[int, RuleText] = {}
        self._weights: dict[int, int] = {}
        self._feeds: dict[int, list[int]] = {}
        self._sid_windows: dict[int, int] = {}
        self._counted_by_id: set[tuple[int, bool]] = set()
        """A (rule id, is_starter) pair for each rule id that an `if_matched_sid` takes from the counts by group.

        `is_starter` is True if the referring rule belongs to the starter ruleset.
        """
        self._counted_by_site: set[int] = set()
        """The ids that any other `if_matched_sid` names. Wazuh 4.x takes those from the counts by group too."""
        self._starter_windows: set[int] = set()
        self._searched: dict[int, int | None] = {}
        self._windows: list[tuple[bytes, bytes]] = []
        self._broken: set[int] = set()
        self.rules: list[Rule] = []
        self.private_windows: set[int] = set()

    def record_failed_rule_ids(self, rule_ids: Iterable[int]) -> None:
        """Remember the ids of rules that failed to load, so that their child rules cause no second warning."""
        self._broken.update(rule_ids)

    @property
    def roots(self) -> list[RuleNode]:
        """The root nodes of the rule tree, in evaluation order."""
        return self._roots

    @property
    def rule_ids(self) -> Container[int]:
        """A live view of the ids of all rules added to the tree so far."""
        return self._by_id

    @property
    def windows(self) -> list[tuple[bytes, bytes]]:
        """A (label, fingerprint) pair for each correlation window, which is a list of earlier events that composite
        rules count.

        The pairs are final after `finish`.
        """
        return self._windows

    def add(self, parsed_rule: RuleText, report: DiagnosticReport) -> bool:
        """Add a rule to the tree.

        Return False if it is skipped; the reason is in `report`, or was reported for its parent rule.
        """
        if parsed_rule.is_skipped or self._links > MAX_LINKS:
            return False
        report.about = f"rule {parsed_rule.id}"
        is_added = self._insert_or_overwrite_rule(parsed_rule, report)
        if self._links > MAX_LINKS:
            report.error(
                parsed_rule.parent_spot,
                f"the rules have more than {MAX_LINKS:,} links to parents and counts",
                "name parents with <if_sid>, or use a narrower group",
            )
        report.about = ""
        return is_added

    def _insert_or_overwrite_rule(self, parsed_rule: RuleText, report: DiagnosticReport) -> bool:
        existing = self._texts.get(parsed_rule.id)
        if existing is not None and not parsed_rule.overwrites:
            first = f"it is defined at {existing.path}:{existing.spot.line}, which stays"
            report.warn_rule_skipped(parsed_rule.spot, "defined twice", f'{first}; or add overwrite="yes"')
            return False
        if not self._has_only_known_decoders(parsed_rule, report):
            return False
        lookups = self._builder.build_list_lookups(parsed_rule, report)
        if lookups is None:
            self._broken.add(parsed_rule.id)
            return False
        if existing is not None and parsed_rule.id >= ROOT_IDS:
            self._overwrite_existing_rule(parsed_rule, lookups, report)
            return True
        if parsed_rule.overwrites and existing is None:
            report.warn(
                parsed_rule.spot,
                "it overwrites no rule and is added as a new one",
                "use the id of an earlier rule",
            )
        return self._insert_new_rule(parsed_rule, lookups, report)

    def _has_only_known_decoders(self, parsed_rule: RuleText, report: DiagnosticReport) -> bool:
        missing = [(name, spot) for name, spot in parsed_rule.decoders if name not in self._decoder_names]
        for name, spot in missing:
            report.error(
                spot,
                f"decoder {printable_excerpt(name)!r} is unknown",
                f"use the exact name of a loaded decoder{self._stock_advice}",
            )
            self._broken.add(parsed_rule.id)
        return not missing

    # -- placing ----------------------------------------------------------------------------------------------------

    def _insert_new_rule(
        self, parsed_rule: RuleText, cdb_lookups: tuple[Lookup, ...], report: DiagnosticReport
    ) -> bool:
        number = len(self.rules)
        self._weights[number] = evaluation_priority(parsed_rule)
        rule = self._builder.build_rule(
            parsed_rule, number, cdb_lookups, None, shows_frequency=parsed_rule.is_composite
        )
        parents = self._find_parents(parsed_rule, rule, report)
        depth = 1 + max([self._depths[parent] for parent in parents], default=0)
        if depth > MAX_DEPTH:
            report.error(
                parsed_rule.parent_spot,
                f"it stands below a chain of {MAX_DEPTH} rules",
                "name a higher parent with <if_sid>, or keep the rules out of the group that their <if_group> names",
            )
        if depth > MAX_DEPTH or (not parents and parsed_rule.id >= ROOT_IDS):
            self._broken.add(parsed_rule.id)
            return False
        node = RuleNode(rule, has_many_parents=len(parents) > 1)
        self.rules.append(rule)
        self._nodes.append(node)
        self._nodes_by_groups.setdefault(rule.info.groups, []).append(node)
        self._parents[node], self._depths[node], self._feeds[number] = parents, depth, []
        self._links += len(parents)
        if _list_parent_ids(parsed_rule) is not None:
            self._placed_by_id.add(node)
        if parsed_rule.id < ROOT_IDS:
            self._insert_node_by_priority(node, None)
            node = next(root for root in self._roots if root.rule.info.id == parsed_rule.id)
        else:
            rule.category = parents[-1].rule.category
            self._assign_layer(parsed_rule, rule, parents)
            self._note_silence(parsed_rule, node, max(parent.rule.info.level for parent in parents))
        for parent in dict.fromkeys(parents):
            self._insert_node_by_priority(node, parent)
        self._by_id[parsed_rule.id] = node
        self._texts.setdefault(parsed_rule.id, parsed_rule)
        rule.search = self._set_up_correlation_search(parsed_rule, rule)
        return True

    def _assign_layer(self, parsed_rule: RuleText, rule: Rule, parents: list[RuleNode]) -> None:
        is_shipped, decoders = is_starter_ruleset_file(parsed_rule.path), self._site_decoders
        needs_starter_decoder = (
            decoders is not None
            and rule.decoded_as is not None
            and rule.decoded_as not in decoders
            and parents[0].rule.info.id < ROOT_IDS
        )
        rule.is_starter = (
            is_shipped or needs_starter_decoder or all(parent.rule.is_starter for parent in parents)
        )
        rule.is_intel = all(parent.rule.is_intel for parent in parents) or any(
            condition.subject == b"@subject" for condition in rule.conditions
        )
        rule.keeps_responses = "adds_alert" in parsed_rule.options or any(
            parent.rule.keeps_responses for parent in parents
        )
        # No alert of the first layer tells the queue what such a group does.
        is_for_queue = any(name.encode() in rule.info.groups for name in QUEUE_GROUPS)
        if rule.is_starter and (is_for_queue or not is_shipped):
            rule.min_gain = -MAX_LEVEL
        elif rule.keeps_responses:
            rule.min_gain = 1

    def _note_silence(self, parsed_rule: RuleText, node: RuleNode, former_level: int) -> None:
        """Decide if the site wrote this rule to silence events, which would have `former_level` without it."""
        path, level = parsed_rule.path, parsed_rule.level
        self._quiet.discard(node)
        if is_set_member(path) or is_starter_ruleset_file(path):
            return
        if not parsed_rule.overwrites and is_stock_rule(parsed_rule.id, path):
            return
        node.rule.former_level = former_level
        node.rule.silences_starter = "no_log" in parsed_rule.options or level < ALERT_LEVEL <= former_level
        if level == 0:
            self._quiet.add(node)

    def _find_parents(self, parsed_rule: RuleText, rule: Rule, report: DiagnosticReport) -> list[RuleNode]:
        """Return the nodes under which a rule belongs, by `if_sid`, `if_level`, `if_group` or category, in that
        precedence.

        Warn and return an empty list if none exists.
        """
        sids = _list_parent_ids(parsed_rule)
        group = parsed_rule.matched_group if parsed_rule.if_group is None else parsed_rule.if_group
        spot = parsed_rule.parent_spot
        if parsed_rule.id < ROOT_IDS:
            return []
        if sids is not None:
            return self._find_parents_by_rule_id(parsed_rule, sids, report)
        if parsed_rule.if_level is not None:
            min_weight = parsed_rule.if_level * 100
            nodes = self._prefer_first_layer(
                [node for node in self._nodes if self._weights[node.rule.number] >= min_weight > 0]
            )
            if not nodes:
                report.warn_rule_skipped(
                    spot, "no rule has that level or more", "use the level of an earlier rule"
                )
            return nodes
        if group is not None:
            nodes = self._prefer_first_layer(self._nodes_in_group(group))
            if not nodes:
                reason = f"no earlier rule has a group like {printable_excerpt(group)!r}"
                report.warn_rule_skipped(
                    spot, reason, f"use a part of an earlier rule's groups{self._stock_advice}"
                )
            return nodes
        root = next((node for node in self._roots if node.rule.category == rule.category), None)
        if root is None:
            reason = f"no root rule (id below {ROOT_IDS}) has category {rule.category}"
            report.warn_rule_skipped(
                parsed_rule.spot, reason, "add a parent with <if_sid>, or the file with the root rules"
            )
        return [] if root is None else [root]

    def _nodes_in_group(self, group_pattern: bytes) -> list[RuleNode]:
        """Return the nodes of all rules whose groups match `group_pattern`, in loading order."""
        seen, matching = self._matching_groups.get(group_pattern, (0, []))
        matches = compile_word_match(group_pattern)
        matching += filter(matches, islice(self._nodes_by_groups, seen, None))
        self._matching_groups[group_pattern] = len(self._nodes_by_groups), matching
        nodes = [node for groups in matching for node in self._nodes_by_groups[groups]]
        return sorted(nodes, key=lambda node: node.rule.number)

    def _prefer_first_layer(self, nodes: list[RuleNode]) -> list[RuleNode]:
        if self._site_decoders is None:
            return nodes
        return [node for node in nodes if not node.rule.is_starter] or nodes

    def _find_parents_by_rule_id(
        self, parsed_rule: RuleText, parent_ids: tuple[int, ...], report: DiagnosticReport
    ) -> list[RuleNode]:
        parents = [self._by_id[sid] for sid in parent_ids if sid in self._by_id]
        missing = [sid for sid in parent_ids if sid not in self._by_id and sid not in self._broken]
        if missing:
            several = "s" if len(missing) > 1 else ""
            problem = (
                f"its parent{several} {', '.join(map(str, missing))} {'are' if several else 'is'} not loaded"
            )
            expected = "use an earlier rule: one above it, or one in a file that sorts before"
            if self._lacks_stock and any(map(is_stock_rule_id, missing)):
                expected = f"install the stock ruleset: {ADD_STOCK}"
            (report.warn if parents else report.warn_rule_skipped)(parsed_rule.parent_spot, problem, expected)
        return parents

    def _insert_node_by_priority(self, node: RuleNode, parent: RuleNode | None) -> None:
        siblings = self._roots if parent is None else parent.children
        weight = self._weights[node.rule.number]
        if parent in self._unsorted:
            lighter = (
                index for index, sibling in enumerate(siblings) if self._weights[sibling.rule.number] < weight
            )
            position = next(lighter, len(siblings))
        elif not siblings or self._weights[siblings[-1].rule.number] >= weight:
            position = len(siblings)
        else:  # the highest weight comes first
            position = bisect_right(
                siblings, -weight, key=lambda sibling: -self._weights[sibling.rule.number]
            )
        siblings.insert(position, node)

    # -- composite rules ----------------------------------------------------------------------------------------------

    def _set_up_correlation_search(self, parsed_rule: RuleText, rule: Rule) -> Search | None:
        if not parsed_rule.is_composite:
            return None
        window: int | None = None
        if parsed_rule.matched_sid is not None:
            window = self._get_or_create_if_matched_sid_window(parsed_rule.matched_sid)
            is_shipped = is_starter_ruleset_file(parsed_rule.path)
            stops_groups = is_shipped or self._is_strict or is_stock_rule(parsed_rule.id, parsed_rule.path)
            if parsed_rule.matched_sid in self._by_id:
                if stops_groups:
                    self._counted_by_id.add((parsed_rule.matched_sid, is_shipped))
                else:
                    self._counted_by_site.add(parsed_rule.matched_sid)
        elif parsed_rule.matched_group is not None:
            window = self._create_correlation_window(parsed_rule.id, b"group " + parsed_rule.matched_group)
            max_copies = max(parsed_rule.frequency or 0, MAX_COPIES)
            if is_starter_ruleset_file(parsed_rule.path):
                self._starter_windows.add(window)
                max_copies = 1  # A starter count takes an event once, also from a rule with several parents.
            matches = compile_pattern(parsed_rule.matched_group, OSMATCH).test
            counts_starter = rule.is_starter or self._site_decoders is None
            for groups in filter(matches, self._nodes_by_groups):
                for node in self._nodes_by_groups[groups]:
                    if (counts_starter or not node.rule.is_starter) and self._links <= MAX_LINKS:
                        copies = min(self._count_copies(node), max_copies)
                        self._feeds[node.rule.number] += [window] * copies
                        self._links += copies
        self._searched[rule.number] = window
        return (
            self._builder.build_correlation_search(parsed_rule, window)
            if parsed_rule.searches_earlier_events
            else None
        )

    def _count_copies(self, node: RuleNode, *, by_id: bool = False) -> int:
        """Return the number of the rule's copies in Wazuh's tree, at most MAX_FREQUENCY. A count by group counts an
        event once for each.

        With `by_id`, only those copies count that an `if_sid` finds.
        """
        parents = self._parents[node]
        by_id = by_id and len(parents) > 1
        if (node, by_id) not in self._copies:
            copies = 0 if parents else 1
            for parent in parents:
                copies += self._count_copies(parent, by_id=node in self._placed_by_id)
            if by_id:
                copies = min(copies, self._count_ways_before_itself(node))
            self._copies[node, by_id] = min(copies, MAX_FREQUENCY)
        return self._copies[node, by_id]

    def _count_ways_before_itself(self, target: RuleNode) -> int:
        """Return the number of ways down to `target` on which it is no earlier sibling of any rule.

        Wazuh's search by id leaves a list of siblings at the first hit.
        """
        hidden = {
            parent: set(parent.children[parent.children.index(target) + 1 :])
            for parent in self._parents[target]
        }
        ways: dict[RuleNode, int] = {}

        def count(node: RuleNode) -> int:
            if node not in ways:
                parents = self._parents[node]
                self._links += len(parents)
                ways[node] = 0 if parents else 1
                for parent in dict.fromkeys(parents) if node is target else parents:
                    if node not in hidden.get(parent, ()):
                        ways[node] += count(parent)
            return ways[node]

        return count(target)

    def _get_or_create_if_matched_sid_window(self, rule_id: int) -> int | None:
        if rule_id not in self._sid_windows:
            if rule_id not in self._by_id:
                return self._create_correlation_window(rule_id, b"missing")
            self._sid_windows[rule_id] = self._create_correlation_window(rule_id, b"")
        return self._sid_windows[rule_id]

    def _create_correlation_window(self, rule_id: int, fingerprint: bytes) -> int:
        self._windows.append((b"rule %d" % rule_id, fingerprint))
        return len(self._windows) - 1

    # -- overwriting --------------------------------------------------------------------------------------------------

    def _overwrite_existing_rule(
        self, parsed_rule: RuleText, cdb_lookups: tuple[Lookup, ...], report: DiagnosticReport
    ) -> None:
        node = self._by_id[parsed_rule.id]
        old, first = node.rule, self._texts[parsed_rule.id]
        self._weights[old.number] = evaluation_priority(parsed_rule)
        self._unsorted.update(self._parents[node])
        rule = self._builder.build_rule(
            parsed_rule, old.number, cdb_lookups, old, shows_frequency=old.number in self._searched
        )
        rule.is_starter, rule.is_intel = old.is_starter, old.is_intel
        rule.min_gain, rule.keeps_responses = old.min_gain, old.keeps_responses
        if old.number in self._searched and parsed_rule.searches_earlier_events:
            rule.search = self._builder.build_correlation_search(parsed_rule, self._searched[old.number])
        for name in _NOT_OVERWRITTEN:
            before, after = getattr(first, name), getattr(parsed_rule, name)
            if after is not None and after != before:
                word = name.replace("matched", "if_matched")
                expected = f"its value is set at {first.path}:{first.spot.line}"
                report.warn(
                    parsed_rule.parent_spot,
                    f"{word} cannot be overwritten: the rule keeps its parents",
                    expected,
                )
        node.rule = self.rules[old.number] = rule
        self._note_silence(parsed_rule, node, max(first.level, old.info.level))
        self._nodes_by_groups[old.info.groups].remove(node)
        self._nodes_by_groups.setdefault(rule.info.groups, []).append(node)

    def finish(self) -> None:
        """Assign to each rule the windows that record its matches, and mark the silences. Call this last.

        As in Wazuh 4.x, `if_matched_group` ignores the matches of a rule that some `if_matched_sid` refers to. Here
        that holds only if a stock rule refers to it, and apart from that within the starter rules.
        """
        for node in self._quiet:
            node.rule.silences_starter |= not node.children
        for rule in self.rules:
            sid_window = self._sid_windows.get(rule.info.id)
            group_windows = tuple(
                window
                for window in self._feeds[rule.number]
                if (rule.info.id, window in self._starter_windows) not in self._counted_by_id
            )
            rule.feeds = group_windows if sid_window is None else (sid_window, *group_windows)
            if sid_window is not None:  # events of a changed rule no longer count
                self._windows[sid_window] = (
                    self._windows[sid_window][0],
                    blake2b(rule.definition, digest_size=8).digest(),
                )
                if group_windows:
                    self.private_windows.add(sid_window)

    def find_revived_counts(self) -> dict[int, list[int]]:
        """Return the value of `Program.revived_counts`. Call this after `finish`."""
        counted: dict[int | None, list[int]] = {}
        for rule_id in sorted(self._counted_by_site):
            rule = self._by_id[rule_id].rule
            if rule.info.level > 0:  # no window records an event of level 0
                for window in set(rule.feeds) - self._starter_windows - {self._sid_windows[rule_id]}:
                    counted.setdefault(window, []).append(rule_id)
        return {
            rule.info.id: counted[rule.search.window]
            for rule in self.rules
            if rule.search is not None and rule.search.window in counted
        }

    def select_roots(self, has_top_rule: Callable[[Rule], bool]) -> list[RuleNode]:
        """Return the roots of one layer, with the children that `has_top_rule` accepts."""
        roots = [
            RuleNode(root.rule, [child for child in root.children if has_top_rule(child.rule)])
            for root in self._roots
        ]
        return [root for root in roots if root.children or not root.rule.is_silent]


def _list_parent_ids(parsed_rule: RuleText) -> tuple[int, ...] | None:
    """Return the ids that name the rule's parents; None if a level, a group or the category does."""
    has_group = parsed_rule.if_group is not None or parsed_rule.matched_group is not None
    if parsed_rule.if_sid is not None or has_group or parsed_rule.matched_sid is None:
        return parsed_rule.if_sid
    return (parsed_rule.matched_sid,)
