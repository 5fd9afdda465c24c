"""Describes gaps in detection for the status, the log and `garrison check-rules`. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import islice

from garrison.analysis.patterns import OSMATCH, OSREGEX, compile_pattern
from garrison.analysis.program import Program
from garrison.analysis.rules.cdb import find_idle_line_warnings
from garrison.analysis.starter import ADD_STOCK, is_stock_rule_id
from garrison.analysis.state import STORED, Cut
from garrison.config.model import ResponseConfig
from garrison.config.outputs.model import OutputConfig
from garrison.core.log import printable

EVICTION_REPORT_S = 3_600.0
"""Time for which the status reports an eviction from the detection memory.

The metric `garrison_forgotten_total` keeps counting.
"""
MAX_SENDERS, MAX_TOPICS = 10, 5
"""Maximum number of senders that the eviction messages name, and of kinds of lost entries listed for each sender. Any
others are only counted.
"""

MAX_NAMED = 10
"""Maximum number of responses and outputs that a message about starter rules names. Others are counted."""

_NOUNS = {
    "events": "counts of",
    "sigma_groups": "groups of Sigma rule",
    "ignore_periods": "ignore periods of",
    "throttles": "series of throttle",
    "first_seen": "first-seen lines",
    "differences": "logs for check_diff",
    "accumulated": "accumulated fields",
}
_REMEDY = "its rules can miss or repeat alerts; look for a flood, or raise garrison.detection_memory_mb"


def memory_eviction_problems(evictions: Iterable[Cut], timestamp: float) -> Iterator[str]:
    """Yield a status message for each log sender whose entries were evicted from the detection memory in the last hour.

    The sender with the largest loss comes first.
    """
    by_sender: dict[bytes, list[Cut]] = defaultdict(list)
    for cut in evictions:
        if abs(timestamp - cut.at) < EVICTION_REPORT_S:
            by_sender[cut.sender].append(cut)
    losses = sorted(by_sender.values(), key=lambda sender_cuts: -sum(cut.entries for cut in sender_cuts))
    for sender_cuts in losses[:MAX_SENDERS]:
        sender_cuts.sort(key=lambda cut: -cut.entries)
        topics = [
            f"{cut.entries} {_NOUNS[cut.kind]} {printable(cut.subject, 60)}".strip() for cut in sender_cuts
        ]
        if len(topics) > MAX_TOPICS:
            topics[MAX_TOPICS:] = [f"{sum(cut.entries for cut in sender_cuts[MAX_TOPICS:])} more"]
        lost = ", ".join(topics).replace(": ", " ")  # this separator begins the remedy
        yield (
            f"the memory of detection is full, and {_format_log_sender_name(sender_cuts[0].sender)} "
            f"lost {lost}: {_REMEDY}"
        )
    if len(losses) > MAX_SENDERS:
        others = len(losses) - MAX_SENDERS
        yield f"the memory of detection is full, and at least {others} more senders lost entries: {_REMEDY}"


def find_skipped_rule_problems(program: Program) -> Iterator[str]:
    """Yield status messages about rules that were left out, and about lines of lists that cannot match."""
    if program.left_out:
        first = next((diagnostic for diagnostic in program.warnings if diagnostic.drops_rule), None)
        place = "" if first is None else f", the first at {printable(first.path, 200)} line {first.line}"
        rules = "1 rule is" if program.left_out == 1 else f"{program.left_out} rules are"
        needs_stock = any(fault.drops_rule and ADD_STOCK in fault.expected for fault in program.warnings)
        remedy = f"run {ADD_STOCK} for stock parents; " if needs_stock else ""
        yield f"{rules} left out of the ruleset{place}: {remedy}garrison check-rules names the reasons"
    for warning in islice(find_idle_line_warnings(program.lists), MAX_TOPICS):
        yield (
            f"the list {printable(warning.path, 200)} has lines that can never match "
            f"({len(program.lists[warning.path].list_idle_lines())} in all), the first at line {warning.line}: "
            "garrison check-rules names the reasons"
        )


def find_responses_matching_no_rule(program: Program, responses: Iterable[ResponseConfig]) -> Iterator[str]:
    """Yield a problem for each active response whose `<rules_id>` or `<rules_group>` selects no loaded rule."""
    ids, groups = _collect_rule_ids_and_groups(program)
    for response in responses:
        start = f"the active response {printable(response.name)} names no loaded rule"
        if response.rules_id and ids.isdisjoint(response.rules_id):
            named = ", ".join(map(str, response.rules_id[:10]))
            yield f"{start} in <rules_id> ({named}): {_advise_on_rule_ids(program, response.rules_id)}"
        if response.rules_group and not any(
            map(compile_pattern(response.rules_group.encode(), OSREGEX).test, groups)
        ):
            yield f"{start} in <rules_group>: use a group that garrison logtest shows for your logs"


def find_outputs_matching_no_rule(program: Program, outputs: Iterable[OutputConfig]) -> Iterator[str]:
    """Yield a problem for each output whose `<rule_id>` or `<group>` selects no loaded rule."""
    ids, groups = _collect_rule_ids_and_groups(program)
    names = {name.strip() for listed in groups for name in listed.split(b",")}
    for output in outputs:
        output_filter, start = output.filter, f"the output {printable(output.name)} names no loaded rule"
        if output_filter.rule_ids and ids.isdisjoint(map(int, output_filter.rule_ids)):
            named = ", ".join(sorted(output_filter.rule_ids)[:10])
            yield f"{start} in <rule_id> ({named}): {_advise_on_rule_ids(program, map(int, output_filter.rule_ids))}"
        has_group = not output_filter.group_names or not names.isdisjoint(
            map(str.encode, output_filter.group_names)
        )
        if output_filter.group_pattern:
            has_group = any(
                map(compile_pattern(output_filter.group_pattern.encode(), OSMATCH).test, names | groups)
            )
        if not has_group:
            yield f"{start} in <group>: use a group that garrison logtest shows for your logs"


def find_uses_of_displaced_starter_rules(
    program: Program, responses: Sequence[ResponseConfig], outputs: Sequence[OutputConfig]
) -> Iterator[str]:
    """Yield a notice if responses or outputs select only starter rules, although other root rules come first.

    An output misses each event for which the starter layer adds no alert. A response by group misses the added alerts
    too, unless it asks for them. This is no problem of the status, because both still work for other events.
    """
    if program.starter is None or program.starter.is_base:
        return
    first = replace(program, rules=[rule for rule in program.rules if not rule.is_starter])
    names = [
        f"response {printable(response.name)}"
        for response in (replace(response, rules_id=()) for response in responses)
        if any(find_responses_matching_no_rule(first, [response]))
        and not any(find_responses_matching_no_rule(program, [response]))
    ]
    names += [
        f"output {printable(output.name)}"
        for output in outputs
        if any(find_outputs_matching_no_rule(first, [output]))
        and not any(find_outputs_matching_no_rule(program, [output]))
    ]
    if len(names) > MAX_NAMED:
        names[MAX_NAMED:] = [f"{len(names) - MAX_NAMED} more"]
    if names:
        named = ", ".join(names).replace(": ", " ")  # this separator begins the remedy
        yield (
            f"some settings depend on starter rules, and can miss events that get a stock rule ({named}): "
            "use ids that garrison logtest shows for your logs"
        )


def _advise_on_rule_ids(program: Program, rule_ids: Iterable[int]) -> str:
    advice = "use ids that garrison logtest shows for your logs"
    return (
        f"run {ADD_STOCK}, or {advice}"
        if program.lacks_stock and any(map(is_stock_rule_id, rule_ids))
        else advice
    )


def _collect_rule_ids_and_groups(program: Program) -> tuple[set[int], set[bytes]]:
    """Return the set of all rule ids and the set of the rules' group lists.

    Each group list is one comma-separated string.
    """
    infos = [*(rule.info for rule in program.rules), *program.sigma.rules.values()]
    sigma_groups = {f"sigma,sigma_{uuid},".encode() for uuid in program.sigma.rules}
    return {info.id for info in infos}, {info.groups for info in infos} | sigma_groups


def _format_log_sender_name(sender: bytes) -> str:
    if sender == STORED:
        return "the memory from before the start"
    return f"{'agent' if sender.isdigit() else 'sender'} {printable(sender, 100)}"
