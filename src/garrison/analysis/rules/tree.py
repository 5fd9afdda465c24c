"""Builds the rule tree from parsed rules in loading order, and links composite rules to the events they count. Pure.

Source: docs/protocol/rules.md 3.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Container, Iterable, Mapping
from hashlib import blake2b
from itertools import islice
from operator import itemgetter

from garrison.analysis.event import STATIC_FIELDS
from garrison.analysis.fault_report import DiagnosticReport, printable_excerpt
from garrison.analysis.patterns import osmatch
from garrison.analysis.program import Rule, RuleNode, Search, Test
from garrison.analysis.rules.cdb import CdbList
from garrison.analysis.rules.rule_builder import RuleBuilder, evaluation_priority
from garrison.analysis.rules.text import RuleText
from garrison.analysis.source import Thresholds
from garrison.analysis.starter import ADD_STOCK, ROOT_IDS, is_starter_ruleset_file, is_stock_rule_id

_NOT_OVERWRITTEN = ("if_sid", "if_level", "if_group", "matched_sid", "matched_group")
"""Options that an overwriting rule cannot change."""


class TreeBuilder:
    """Builds the rule tree by adding parsed rules one at a time, in loading order.

    With `separates_starter`, the built-in starter rules and their descendants form a fallback. A site's rule then gets
    a fallback parent through `if_group` or `if_level` only if no other rule qualifies. This keeps the starter rules
    from changing the counts of the site's rules. With `lacks_stock`, the warning about a missing parent names the
    command that installs the stock ruleset.
    """

    def __init__(
        self,
        thresholds: Thresholds,
        decoder_names: frozenset[bytes],
        lists: Mapping[str, CdbList],
        *,
        separates_starter: bool = False,
        lacks_stock: bool = False,
    ) -> None:
        self._lacks_stock = lacks_stock
        self._stock_advice = f", or get the stock ones: {ADD_STOCK}" if lacks_stock else ""
        self._separates_starter = separates_starter
        self._builder = RuleBuilder(thresholds, lists)
        self._decoder_names = decoder_names
        self._roots: list[RuleNode] = []
        self._nodes: list[RuleNode] = []
        self._nodes_by_groups: dict[bytes, dict[int, RuleNode]] = {}
        """Maps the group list of a rule to its tree nodes, keyed by their index in `_nodes`."""
        self._matching_groups: dict[bytes, tuple[int, list[bytes]]] = {}
        """Cache per `if_group` pattern: how many keys of `_nodes_by_groups` were checked, and which of them matched."""
        self._has_new_weights = False
        self._places: dict[int, tuple[list[RuleNode], RuleNode | None]] = {}
        self._by_id: dict[int, list[RuleNode]] = {}
        self._texts: dict[int, RuleText] = {}
        self._weights: dict[int, int] = {}
        self._feeds: dict[int, list[int]] = {}
        self._sid_windows: dict[int, int] = {}
        self._counted_by_id: set[tuple[int, bool]] = set()
        """A (rule id, is_starter) pair for each rule id that an `if_matched_sid` names.

        `is_starter` is True if the referring rule belongs to the starter ruleset.
        """
        self._starter_windows: set[int] = set()
        self._searched: dict[int, int | None] = {}
        self._windows: list[tuple[bytes, bytes]] = []
        self._broken: set[int] = set()
        self.rules: list[Rule] = []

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

        The pairs are final after `link_rules_to_correlation_windows`.
        """
        return self._windows

    def add(self, parsed_rule: RuleText, report: DiagnosticReport) -> bool:
        """Add a rule to the tree.

        Return False if it is skipped; the reason is in `report`, or was reported for its parent rule.
        """
        if parsed_rule.is_skipped:
            return False
        report.about = f"rule {parsed_rule.id}"
        is_added = self._insert_or_overwrite_rule(parsed_rule, report)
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
        self, parsed_rule: RuleText, cdb_lookups: tuple[Test, ...], report: DiagnosticReport
    ) -> bool:
        number = len(self.rules)
        self._weights[number] = evaluation_priority(parsed_rule)
        rule = self._builder.build_rule(
            parsed_rule, number, cdb_lookups, None, shows_frequency=parsed_rule.is_composite
        )
        parents = self._find_parents(parsed_rule, rule, report)
        if not parents and parsed_rule.id >= ROOT_IDS:
            self._broken.add(parsed_rule.id)
            return False
        if self._separates_starter and parents:
            rule.is_fallback = is_starter_ruleset_file(parsed_rule.path) or all(
                parent.rule.is_fallback for parent in parents
            )
        self.rules.append(rule)
        self._feeds[number] = []
        if parsed_rule.id < ROOT_IDS:
            self._insert_node_by_priority(RuleNode(rule), None)
        for parent in parents:
            rule.category = parent.rule.category
            self._insert_node_by_priority(RuleNode(rule), parent)
        self._texts.setdefault(parsed_rule.id, parsed_rule)
        rule.search = self._set_up_correlation_search(parsed_rule, rule)
        return True

    def _find_parents(self, parsed_rule: RuleText, rule: Rule, report: DiagnosticReport) -> list[RuleNode]:
        """Return the nodes under which a rule belongs, by `if_sid`, `if_level`, `if_group` or category, in that
        precedence.

        Warn and return an empty list if none exists.
        """
        sids, group = parsed_rule.if_sid, parsed_rule.if_group
        if sids is None and group is None and parsed_rule.matched_group is not None:
            group = parsed_rule.matched_group
        if sids is None and group is None and parsed_rule.matched_sid is not None:
            sids = (parsed_rule.matched_sid,)
        spot = parsed_rule.parent_spot
        if parsed_rule.id < ROOT_IDS:
            return []
        if sids is not None:
            return self._find_parents_by_rule_id(parsed_rule, sids, report)
        if parsed_rule.if_level is not None:
            min_weight = parsed_rule.if_level * 100
            nodes = _prefer_non_fallback_nodes(
                [node for node in self._nodes if self._weights[node.rule.number] >= min_weight > 0]
            )
            if not nodes:
                report.warn_rule_skipped(
                    spot, "no rule has that level or more", "use the level of an earlier rule"
                )
            return nodes
        if group is not None:
            nodes = _prefer_non_fallback_nodes(self._nodes_in_group(group))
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
        matches = osmatch.compile_word_match(group_pattern)
        matching += filter(matches, islice(self._nodes_by_groups, seen, None))
        self._matching_groups[group_pattern] = len(self._nodes_by_groups), matching
        numbered_nodes: list[tuple[int, RuleNode]] = []
        for groups in matching:
            numbered_nodes += self._nodes_by_groups[groups].items()
        return [node for _, node in sorted(numbered_nodes, key=itemgetter(0))]

    def _find_parents_by_rule_id(
        self, parsed_rule: RuleText, parent_ids: tuple[int, ...], report: DiagnosticReport
    ) -> list[RuleNode]:
        parents = [node for sid in parent_ids for node in self._find_reachable_nodes_of_rule(sid)]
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

    def _find_reachable_nodes_of_rule(self, rule_id: int) -> list[RuleNode]:
        """Return the tree nodes of a rule, which has one node under each of its parents.

        Omit nodes that Wazuh's search by rule id would miss.
        """
        nodes = self._by_id.get(rule_id, [])
        return nodes if len(nodes) < 2 else [node for node in nodes if self._is_found_by_rule_id_search(node)]

    def _is_found_by_rule_id_search(self, node: RuleNode) -> bool:
        """Return True if Wazuh's search by rule id would find this tree node.

        The search misses the node if an earlier sibling of the node, or of an ancestor, has the same rule id.
        """
        sid, step = node.rule.info.id, node
        while True:
            siblings, parent = self._places[id(step)]
            for sibling in siblings:
                if sibling is step:
                    break
                if sibling.rule.info.id == sid:
                    return False
            if parent is None:
                return True
            step = parent

    def _insert_node_by_priority(self, node: RuleNode, parent: RuleNode | None) -> None:
        siblings = self._roots if parent is None else parent.children
        weight = self._weights[node.rule.number]
        if self._has_new_weights:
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
        self._places[id(node)] = (siblings, parent)
        self._nodes_by_groups.setdefault(node.rule.info.groups, {})[len(self._nodes)] = node
        self._nodes.append(node)
        self._by_id.setdefault(node.rule.info.id, []).append(node)

    # -- composite rules ----------------------------------------------------------------------------------------------

    def _set_up_correlation_search(self, parsed_rule: RuleText, rule: Rule) -> Search | None:
        if not parsed_rule.is_composite:
            return None
        window: int | None = None
        if parsed_rule.matched_sid is not None:
            window = self._get_or_create_if_matched_sid_window(parsed_rule.matched_sid)
            if parsed_rule.matched_sid in self._by_id:
                self._counted_by_id.add((parsed_rule.matched_sid, is_starter_ruleset_file(parsed_rule.path)))
        elif parsed_rule.matched_group is not None:
            window = self._create_correlation_window(parsed_rule.id, b"group " + parsed_rule.matched_group)
            if is_starter_ruleset_file(parsed_rule.path):
                self._starter_windows.add(window)
            matches = osmatch.compile_match(parsed_rule.matched_group).test
            counted = [earlier for earlier in self.rules if matches(earlier.info.groups)]
            for earlier in counted:
                if rule.is_fallback or not earlier.is_fallback:
                    nodes = sum(node.rule is earlier for node in self._by_id.get(earlier.info.id, []))
                    self._feeds[earlier.number] += [window] * nodes
        self._searched[rule.number] = window
        return (
            self._builder.build_correlation_search(parsed_rule, window)
            if parsed_rule.searches_earlier_events
            else None
        )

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
        self, parsed_rule: RuleText, cdb_lookups: tuple[Test, ...], report: DiagnosticReport
    ) -> None:
        nodes = self._by_id[parsed_rule.id]
        old, first = nodes[0].rule, self._texts[parsed_rule.id]
        self._weights[old.number] = evaluation_priority(parsed_rule)
        self._has_new_weights = True
        rule = self._builder.build_rule(
            parsed_rule, old.number, cdb_lookups, old, shows_frequency=old.number in self._searched
        )
        rule.is_fallback = old.is_fallback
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
        for node in nodes:
            node.rule = rule
        self.rules[old.number] = rule
        moved = self._nodes_by_groups.get(old.info.groups, {})
        for number in [number for number, node in moved.items() if node.rule is rule]:
            self._nodes_by_groups.setdefault(rule.info.groups, {})[number] = moved.pop(number)

    def link_rules_to_correlation_windows(self) -> None:
        """Assign to each rule the correlation windows that record its matches. Call this after all rules are added.

        As in Wazuh 4.x, `if_matched_group` ignores the matches of a rule that some `if_matched_sid` refers to. This
        applies separately to the site's rules and to the starter rules, so that neither can disable the other's counts.
        """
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

    def split_off_fallback_roots(self, site_decoders: Container[bytes]) -> list[RuleNode]:
        """Move the starter rules out of the main tree into a separate fallback tree, and return its roots.

        The fallback tree also includes those top-level site rules that may match events from the starter's decoders.
        Such a rule names a starter decoder, or tests fields without naming a decoder.
        """
        roots = []
        for root in self._roots:
            children = [
                child
                for child in root.children
                if child.rule.is_fallback or _may_match_starter_decoder_events(child.rule, site_decoders)
            ]
            root.children = [child for child in root.children if not child.rule.is_fallback]
            roots.append(RuleNode(root.rule, children))
        return roots

    def roots_without_generic_rules(self) -> list[RuleNode]:
        """Return copies of the root nodes without the generic starter rules.

        A generic rule, such as the one for error keywords, applies to events of any decoder.
        """

        def is_general(rule: Rule) -> bool:
            return (
                is_starter_ruleset_file(rule.info.path)
                and rule.decoded_as is None
                and rule.category == "syslog"
            )

        return [
            RuleNode(root.rule, [node for node in root.children if not is_general(node.rule)])
            for root in self._roots
        ]


def _may_match_starter_decoder_events(rule: Rule, site_decoders: Container[bytes]) -> bool:
    if rule.decoded_as is not None:
        return rule.decoded_as not in site_decoders
    subjects = (condition.subject for condition in rule.conditions)
    return any(isinstance(subject, bytes) or subject in (*STATIC_FIELDS, "user") for subject in subjects)


def _prefer_non_fallback_nodes(nodes: list[RuleNode]) -> list[RuleNode]:
    """Return the nodes whose rules are not fallback (starter) rules, or all `nodes` if there are no others."""
    return [node for node in nodes if not node.rule.is_fallback] or nodes
