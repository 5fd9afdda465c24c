"""Finds the rules that cannot fire here, with the reason. Pure.

A rule is reported only if every one of its positions in the rule tree is blocked:

    field     a rule on the path needs a field that none of its possible decoders gives
    parent    a rule on the path matched no event of the period

A decoder that is a program, such as the JSON decoder, may give any field. A parent with `noalert` leaves no trace when
it matches, so it blocks a path only if its decoder read no event.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import Annotated, Literal

from msgspec import Meta

from garrison.analysis.decoders.tree import INTERNAL_NAMES
from garrison.analysis.event import STATIC_FIELDS
from garrison.analysis.program import Program, Rule, rule_paths
from garrison.analysis.run import DROPPED_FIELDS, REPLACED
from garrison.core.log import printable
from garrison.history.rehearsal.period import JobValue

_Fields = frozenset[str | bytes] | None
"""Names of static fields as text, and of dynamic fields as bytes. None stands for any field."""


class RulePosition(JobValue, frozen=True, kw_only=True):
    """A rule at one position. `path` holds the ids from the root to the rule. Empty texts mean none."""

    path: Annotated[tuple[int, ...], Meta(min_length=1, max_length=1_000)]
    description: str
    can_alert: bool
    is_silent: bool
    decoder: str
    missing_field: str


class IdleRules(JobValue, frozen=True, kw_only=True):
    """The `rules` that cannot raise their alerts because of the rule `cause`, which has this `description`."""

    reason: Literal["field", "parent"]
    cause: int
    description: str
    field: str
    rules: tuple[int, ...]


def rule_positions(program: Program) -> tuple[RulePosition, ...]:
    """Return all positions of the rule tree, parents first."""
    fields = _decoder_fields(program)
    positions = []
    for path in rule_paths(program.all_roots()):
        rule = path[-1]
        decoder = next((path_rule.decoded_as for path_rule in reversed(path) if path_rule.decoded_as), None)
        has_alias = any(path_rule.aliases for path_rule in path[:-1])  # an alias above may give any field
        given = None if has_alias else fields.get(decoder or path[0].category, frozenset())
        position = RulePosition(
            path=tuple(path_rule.info.id for path_rule in path),
            description=printable(rule.info.description),
            can_alert=rule.info.is_logged and rule.info.level > 0 and not rule.is_silent,
            is_silent=rule.is_silent,
            decoder=printable(rule.decoded_as or b""),
            missing_field=_find_missing_field(rule, given),
        )
        positions.append(position)
    return tuple(positions)


def _decoder_fields(program: Program) -> dict[str | bytes, _Fields]:
    """Return the fields that decoders can give, by the decoder's name (bytes) and by its category (text)."""
    fields_by_decoder: dict[str | bytes, _Fields] = dict.fromkeys((*INTERNAL_NAMES, "ossec"))
    for root in program.all_decoders():
        family = (root, *root.children)
        is_open = any(node.plugin for node in family)
        given = {word.static or word.name.lower() for node in family for word in node.order}
        for key in {key for node in family for key in (node.info.name, node.category)}:
            known = fields_by_decoder.get(key, frozenset())
            fields_by_decoder[key] = None if is_open or known is None else known | given
    return fields_by_decoder


def _find_missing_field(rule: Rule, given: _Fields) -> str:
    """Return a field that the rule needs and cannot get. A negated condition needs its field too."""
    if given is None:
        return ""
    for subject in (condition.subject for condition in rule.conditions):
        if subject is not None and (isinstance(subject, bytes) or subject in (*STATIC_FIELDS, "user")):
            names = ("srcuser", "dstuser") if subject == "user" else (subject,)
            if subject not in (REPLACED, DROPPED_FIELDS) and given.isdisjoint(names):
                return printable(subject)
    return ""


def find_idle_rules(
    positions: Sequence[RulePosition], matched: Collection[int], decoders: Collection[str]
) -> tuple[IdleRules, ...]:
    """Return the blocked rules by their cause: missing fields first, then the largest groups.

    `matched` are the rules of all verdicts in the period, and `decoders` the names of their decoders.
    """
    by_path = {each.path: each for each in positions}
    reached = {rule for path in by_path if path[-1] in matched for rule in path}

    def never_matched(parent: RulePosition) -> bool:
        leaves_trace = not parent.is_silent or (parent.decoder != "" and parent.decoder not in decoders)
        return leaves_trace and parent.path[-1] not in reached

    causes: dict[int, list[RulePosition | None]] = defaultdict(list)
    for path in (each.path for each in positions if each.can_alert):
        steps = [step for depth in range(len(path)) if (step := by_path.get(path[: depth + 1]))]
        blocks = [each for each in steps if each.missing_field] or filter(never_matched, steps[:-1])
        causes[path[-1]].append(next(iter(blocks), None))
    groups: dict[tuple[int, str, str], list[int]] = defaultdict(list)
    for rule, (cause, *others) in causes.items():
        if cause is not None and None not in others:
            groups[cause.path[-1], cause.description, cause.missing_field].append(rule)
    idle_groups = (
        IdleRules(
            reason="field" if field else "parent",
            cause=cause,
            description=text,
            field=field,
            rules=tuple(sorted(rules)),
        )
        for (cause, text, field), rules in groups.items()
    )
    return tuple(sorted(idle_groups, key=lambda each: (each.reason, -len(each.rules), each.cause)))
