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
from garrison.analysis.rules.rule_builder import RuleBuilder, sort_weight
from garrison.analysis.rules.text import RuleText
from garrison.analysis.source import Thresholds
from garrison.analysis.starter import ROOT_IDS, is_starter

_NOT_OVERWRITTEN = ("if_sid", "if_level", "if_group", "matched_sid", "matched_group")
"""Options that an overwriting rule cannot change."""


class TreeBuilder:
    """Adds rules one by one, in loading order.

    With `keeps_apart`, the starter rules and all below them are a fallback. A site's rule then selects them by group or
    level only if it selects no other rule, so that they cannot change the counts of the site's rules.
    """

    def __init__(
        self,
        thresholds: Thresholds,
        decoder_names: frozenset[bytes],
        lists: Mapping[str, Mapping[bytes, bytes]],
        *,
        keeps_apart: bool = False,
    ) -> None:
        self._keeps_apart = keeps_apart
        self._builder = RuleBuilder(thresholds, lists)
        self._decoder_names = decoder_names
        self._roots: list[RuleNode] = []
        self._nodes: list[RuleNode] = []
        self._of_groups: dict[bytes, dict[int, RuleNode]] = {}
        """Nodes by the group text of their rules, and by their index in `_nodes`."""
        self._matching_groups: dict[bytes, tuple[int, list[bytes]]] = {}
        """For the text of an `if_group`: the number of checked keys of `_of_groups`, and the matching keys."""
        self._has_new_weights = False
        self._places: dict[int, tuple[list[RuleNode], RuleNode | None]] = {}
        self._by_id: dict[int, list[RuleNode]] = {}
        self._texts: dict[int, RuleText] = {}
        self._weights: dict[int, int] = {}
        self._feeds: dict[int, list[int]] = {}
        self._sid_windows: dict[int, int] = {}
        self._counted_by_id: set[tuple[int, bool]] = set()
        """The ids in `if_matched_sid`, each with True if a starter rule names it, and False if a site's rule does."""
        self._starter_windows: set[int] = set()
        self._searched: dict[int, int | None] = {}
        self._windows: list[tuple[bytes, bytes]] = []
        self._broken: set[int] = set()
        self.rules: list[Rule] = []

    def record_missing(self, ids: Iterable[int]) -> None:
        """Note rules that were left out with a fault, so that rules below them cause no second warning."""
        self._broken.update(ids)

    @property
    def roots(self) -> list[RuleNode]:
        """The root nodes in the order of trial."""
        return self._roots

    @property
    def ids(self) -> Container[int]:
        """The ids of the rules in the tree; it grows with `add`."""
        return self._by_id

    @property
    def windows(self) -> list[tuple[bytes, bytes]]:
        """The names of the event lists that composite rules read; complete after `link`."""
        return self._windows

    def add(self, text: RuleText, report: DiagnosticReport) -> bool:
        """Add a rule to the tree. Return False if it is left out; `report` or that of its parent then has the reason."""
        if text.is_skipped:
            return False
        report.about = f"rule {text.id}"
        is_added = self._add(text, report)
        report.about = ""
        return is_added

    def _add(self, text: RuleText, report: DiagnosticReport) -> bool:
        known = self._texts.get(text.id)
        if known is not None and not text.overwrites:
            first = f"it is defined at {known.path}:{known.spot.line}, which stays"
            report.leave_out(text.spot, "defined twice", f'{first}; or add overwrite="yes"')
            return False
        if not self._has_decoders(text, report):
            return False
        lookups = self._builder.lookups(text, report)
        if lookups is None:
            self._broken.add(text.id)
            return False
        if known is not None and text.id >= ROOT_IDS:
            self._overwrite(text, lookups, report)
            return True
        if text.overwrites and known is None:
            report.warn(
                text.spot, "it overwrites no rule and is added as a new one", "use the id of an earlier rule"
            )
        return self._insert_new_rule(text, lookups, report)

    def _has_decoders(self, text: RuleText, report: DiagnosticReport) -> bool:
        missing = [(name, spot) for name, spot in text.decoders if name not in self._decoder_names]
        for name, spot in missing:
            report.error(
                spot,
                f"decoder {printable_excerpt(name)!r} is unknown",
                "use the exact name of a loaded decoder",
            )
            self._broken.add(text.id)
        return not missing

    # -- placing ----------------------------------------------------------------------------------------------------

    def _insert_new_rule(self, text: RuleText, lookups: tuple[Test, ...], report: DiagnosticReport) -> bool:
        number = len(self.rules)
        self._weights[number] = sort_weight(text)
        rule = self._builder.rule(text, number, lookups, None, shows_frequency=text.is_composite)
        parents = self._find_parents(text, rule, report)
        if not parents and text.id >= ROOT_IDS:
            self._broken.add(text.id)
            return False
        if self._keeps_apart and parents:
            rule.is_fallback = is_starter(text.path) or all(parent.rule.is_fallback for parent in parents)
        self.rules.append(rule)
        self._feeds[number] = []
        if text.id < ROOT_IDS:
            self._insert(RuleNode(rule), None)
        for parent in parents:
            rule.category = parent.rule.category
            self._insert(RuleNode(rule), parent)
        self._texts.setdefault(text.id, text)
        rule.search = self._build_search(text, rule)
        return True

    def _find_parents(self, text: RuleText, rule: Rule, report: DiagnosticReport) -> list[RuleNode]:
        """Return the parent nodes; none after a warning. The order of the checks decides between several options."""
        sids, group = text.if_sid, text.if_group
        if sids is None and group is None and text.matched_group is not None:
            group = text.matched_group
        if sids is None and group is None and text.matched_sid is not None:
            sids = (text.matched_sid,)
        spot = text.parent_spot
        if text.id < ROOT_IDS:
            return []
        if sids is not None:
            return self._parents_by_id(text, sids, report)
        if text.if_level is not None:
            wanted = text.if_level * 100
            nodes = _prefer_non_fallback(
                [node for node in self._nodes if self._weights[node.rule.number] >= wanted > 0]
            )
            if not nodes:
                report.leave_out(spot, "no rule has that level or more", "use the level of an earlier rule")
            return nodes
        if group is not None:
            nodes = _prefer_non_fallback(self._nodes_in_group(group))
            if not nodes:
                reason = f"no earlier rule has a group like {printable_excerpt(group)!r}"
                report.leave_out(spot, reason, "use a part of an earlier rule's groups")
            return nodes
        root = next((node for node in self._roots if node.rule.category == rule.category), None)
        if root is None:
            reason = f"no root rule (id below {ROOT_IDS}) has category {rule.category}"
            report.leave_out(text.spot, reason, "add a parent with <if_sid>, or the file with the root rules")
        return [] if root is None else [root]

    def _nodes_in_group(self, wanted: bytes) -> list[RuleNode]:
        """Return the nodes of all rules in a matching group, in loading order."""
        seen, matching = self._matching_groups.get(wanted, (0, []))
        fits = osmatch.compile_word_match(wanted)
        matching += filter(fits, islice(self._of_groups, seen, None))
        self._matching_groups[wanted] = len(self._of_groups), matching
        numbered_nodes: list[tuple[int, RuleNode]] = []
        for groups in matching:
            numbered_nodes += self._of_groups[groups].items()
        return [node for _, node in sorted(numbered_nodes, key=itemgetter(0))]

    def _parents_by_id(
        self, text: RuleText, sids: tuple[int, ...], report: DiagnosticReport
    ) -> list[RuleNode]:
        parents = [node for sid in sids for node in self._nodes_of(sid)]
        missing = [sid for sid in sids if sid not in self._by_id and sid not in self._broken]
        if missing:
            several = "s" if len(missing) > 1 else ""
            problem = (
                f"its parent{several} {', '.join(map(str, missing))} {'are' if several else 'is'} not loaded"
            )
            expected = "use an earlier rule: one above it, or one in a file that sorts before"
            (report.warn if parents else report.leave_out)(text.parent_spot, problem, expected)
        return parents

    def _nodes_of(self, sid: int) -> list[RuleNode]:
        """Return the nodes of a rule that a search from the roots finds; see `_is_reachable`."""
        nodes = self._by_id.get(sid, [])
        return nodes if len(nodes) < 2 else [node for node in nodes if self._is_reachable(node)]

    def _is_reachable(self, node: RuleNode) -> bool:
        """Return False after a sibling with the same id: the specified search stops at the first one."""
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

    def _insert(self, node: RuleNode, parent: RuleNode | None) -> None:
        siblings = self._roots if parent is None else parent.children
        weight = self._weights[node.rule.number]
        if self._has_new_weights:
            lighter = (
                at for at, sibling in enumerate(siblings) if self._weights[sibling.rule.number] < weight
            )
            place = next(lighter, len(siblings))
        else:  # the highest weight comes first
            place = bisect_right(siblings, -weight, key=lambda sibling: -self._weights[sibling.rule.number])
        siblings.insert(place, node)
        self._places[id(node)] = (siblings, parent)
        self._of_groups.setdefault(node.rule.info.groups, {})[len(self._nodes)] = node
        self._nodes.append(node)
        self._by_id.setdefault(node.rule.info.id, []).append(node)

    # -- composite rules ----------------------------------------------------------------------------------------------

    def _build_search(self, text: RuleText, rule: Rule) -> Search | None:
        if not text.is_composite:
            return None
        window: int | None = None
        if text.matched_sid is not None:
            window = self._window_of(text.matched_sid)
            if text.matched_sid in self._by_id:
                self._counted_by_id.add((text.matched_sid, is_starter(text.path)))
        elif text.matched_group is not None:
            window = self._new_window(text.id, b"group " + text.matched_group)
            if is_starter(text.path):
                self._starter_windows.add(window)
            fits = osmatch.compile_match(text.matched_group).test
            counted = [earlier for earlier in self.rules if fits(earlier.info.groups)]
            for earlier in counted:
                if rule.is_fallback or not earlier.is_fallback:
                    nodes = sum(node.rule is earlier for node in self._by_id.get(earlier.info.id, []))
                    self._feeds[earlier.number] += [window] * nodes
        self._searched[rule.number] = window
        return self._builder.search(text, window) if text.searches else None

    def _window_of(self, sid: int) -> int | None:
        if sid not in self._sid_windows:
            if sid not in self._by_id:
                return self._new_window(sid, b"missing")
            self._sid_windows[sid] = self._new_window(sid, b"")
        return self._sid_windows[sid]

    def _new_window(self, rule_id: int, detail: bytes) -> int:
        self._windows.append((b"rule %d" % rule_id, detail))
        return len(self._windows) - 1

    # -- overwriting --------------------------------------------------------------------------------------------------

    def _overwrite(self, text: RuleText, lookups: tuple[Test, ...], report: DiagnosticReport) -> None:
        nodes = self._by_id[text.id]
        old, first = nodes[0].rule, self._texts[text.id]
        self._weights[old.number] = sort_weight(text)
        self._has_new_weights = True
        rule = self._builder.rule(
            text, old.number, lookups, old, shows_frequency=old.number in self._searched
        )
        rule.is_fallback = old.is_fallback
        if old.number in self._searched and text.searches:
            rule.search = self._builder.search(text, self._searched[old.number])
        for name in _NOT_OVERWRITTEN:
            before, after = getattr(first, name), getattr(text, name)
            if after is not None and after != before:
                word = name.replace("matched", "if_matched")
                expected = f"its value is set at {first.path}:{first.spot.line}"
                report.warn(
                    text.parent_spot, f"{word} cannot be overwritten: the rule keeps its parents", expected
                )
        for node in nodes:
            node.rule = rule
        self.rules[old.number] = rule
        moved = self._of_groups.get(old.info.groups, {})
        for number in [number for number, node in moved.items() if node.rule is rule]:
            self._of_groups.setdefault(rule.info.groups, {})[number] = moved.pop(number)

    def link(self) -> None:
        """Set the windows that each rule feeds, after all rules are added.

        In 4.x, a rule that is counted by its id no longer counts for a group. This holds within the site's
        rules and within the starter's, so that neither can switch off a count of the other.
        """
        for rule in self.rules:
            own = self._sid_windows.get(rule.info.id)
            of_groups = tuple(
                window
                for window in self._feeds[rule.number]
                if (rule.info.id, window in self._starter_windows) not in self._counted_by_id
            )
            rule.feeds = of_groups if own is None else (own, *of_groups)
            if own is not None:  # events of a changed rule no longer count
                self._windows[own] = (self._windows[own][0], blake2b(rule.definition, digest_size=8).digest())

    def take_fallback(self, site_decoders: Container[bytes]) -> list[RuleNode]:
        """Move the starter rules from the roots to a second set of roots, and return these.

        The site's top rules stand there too if the starter's decoders can make them match: they name such a decoder,
        or they read fields of any decoder.
        """
        roots = []
        for root in self._roots:
            children = [
                child
                for child in root.children
                if child.rule.is_fallback or _needs_decoder(child.rule, site_decoders)
            ]
            root.children = [child for child in root.children if not child.rule.is_fallback]
            roots.append(RuleNode(root.rule, children))
        return roots

    def without_general_rules(self) -> list[RuleNode]:
        """Return roots that lack the starter rules for log lines of any decoder, such as the one for error words."""

        def is_general(rule: Rule) -> bool:
            return is_starter(rule.info.path) and rule.decoded_as is None and rule.category == "syslog"

        return [
            RuleNode(root.rule, [node for node in root.children if not is_general(node.rule)])
            for root in self._roots
        ]


def _needs_decoder(rule: Rule, site_decoders: Container[bytes]) -> bool:
    if rule.decoded_as is not None:
        return rule.decoded_as not in site_decoders
    subjects = (condition.subject for condition in rule.conditions)
    return any(isinstance(subject, bytes) or subject in (*STATIC_FIELDS, "user") for subject in subjects)


def _prefer_non_fallback(nodes: list[RuleNode]) -> list[RuleNode]:
    """Return the nodes outside of the fallback; all if there are none."""
    return [node for node in nodes if not node.rule.is_fallback] or nodes
