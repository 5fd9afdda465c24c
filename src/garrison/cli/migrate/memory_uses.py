"""Decides whether the memory of detection can explain that an event has two different verdicts. Pure.

    anchor ─┬─ rule that uses the memory ─── its children      one verdict
            └─ other children                                  the other verdict, or the anchor itself

If the other verdict lies elsewhere in the tree, no memory explains it.
"""

from __future__ import annotations

from typing import NamedTuple

from garrison.analysis.program import Program, Rule, find_ancestors, map_rule_parents
from garrison.history.rehearsal.stored_verdicts import reads_memory


class MemoryUse(NamedTuple):
    """The use of the memory on one path of the rule tree.

    `anchor_id` is the last rule before the first use; it is None if the search can go on elsewhere. `span_s` is the
    time that the path looks back; it is None for `if_fts` and `check_diff`, which never forget.
    """

    anchor_id: int | None
    span_s: int | None
    crosses_agents: bool


class MemoryUses:
    """The uses of the memory by all rules of one program."""

    def __init__(self, program: Program) -> None:
        self._parents = map_rule_parents(program.list_root_rules())
        self._rules = {rule.info.id: rule for rule in reversed(self._parents)}
        self._ancestor_ids: dict[int, set[int]] = {}
        self._uses: dict[int, list[MemoryUse]] = {}
        for rule, parents in self._parents.items():
            uses = [use for parent in parents for use in self._uses[parent.info.id]]
            if reads_memory(rule):
                anchor_ids = [None if parent.is_silent else parent.info.id for parent in parents] or [None]
                uses += [MemoryUse(anchor_id, 0, False) for anchor_id in anchor_ids]
            extended = sorted({_extend_use(use, rule) for use in uses}, key=_measure_use)
            self._uses[rule.info.id] = list({use.anchor_id: use for use in extended}.values())

    def find_explanation(self, stored_id: int | None, new_id: int | None) -> MemoryUse | None:
        """Return the use that looks back furthest among those that explain both verdicts, or None.

        Without `stored_id`, any rule that left no trace in the files may have matched.
        """
        uses = [use for use in self._uses.get(stored_id or 0, ()) if self._is_below(new_id, use)]
        uses += [
            use
            for use in self._uses.get(new_id or 0, ())
            if stored_id is None or self._is_below(stored_id, use)
        ]
        return max(uses, key=_measure_use, default=None)

    def _is_below(self, rule_id: int | None, use: MemoryUse) -> bool:
        if use.anchor_id is None or rule_id is None or rule_id not in self._rules:
            return use.anchor_id is None
        if rule_id not in self._ancestor_ids:
            ancestors = find_ancestors(self._parents, [self._rules[rule_id]])
            self._ancestor_ids[rule_id] = {rule.info.id for rule in ancestors}
        return use.anchor_id in self._ancestor_ids[rule_id]


def _measure_use(use: MemoryUse) -> tuple[bool, int, bool]:
    return use.span_s is None, use.span_s or 0, use.crosses_agents


def _extend_use(use: MemoryUse, rule: Rule) -> MemoryUse:
    """Return the use of a path that goes on to `rule`."""
    search = rule.search
    span_s = None
    if use.span_s is not None and not (rule.keeps_difference or rule.asks_first_seen):
        span_s = use.span_s + rule.ignore_s + (search.timeframe_s if search else 0)
    crosses_agents = bool(rule.ignore_s or (search and search.correlation.crosses_agents))
    return MemoryUse(use.anchor_id, span_s, use.crosses_agents or crosses_agents)
