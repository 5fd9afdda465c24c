"""Explains a verdict in plain text. Pure.

    Rule 5710 (level 5) matches: sshd: attempt to log in as a user that does not exist   0095-sshd_rules.xml:89
      path: 1 > 5700 > 5710
    Decoder 'sshd' ...
    73 rules did not match, 26 of them because they need another decoder:
      5712 (level 10): seen 3 of 8 events within 120 s   0095-sshd_rules.xml:109

The most useful lines come first: the matching rule, the decoders, then rules that failed by their own condition, the
deepest in the tree first. Rules for other decoders are only counted.
Source: `trace`; the layout is ours.
"""

from __future__ import annotations

from pathlib import PurePath
from typing import Any

from garrison.analysis.event import Event, Verdict
from garrison.analysis.trace import CounterState, DecoderTry, RuleRefusal, RuleTry, Trace

MAX_SHOWN_BYTES = 80
"""Shown part of a pattern or value."""
MAX_REFUSALS = 20
"""Failed rules in the text."""
MAX_VALUES = 200
"""Failed rules in `explain_values`."""


def explain_lines(verdict: Verdict, trace: Trace) -> list[str]:
    """Return the explanation as lines without line ends."""
    return [*_answer(verdict, trace), "", *_decoding(verdict, trace), "", *_rules(verdict, trace)]


def explain_rule(verdict: Verdict, trace: Trace, rule_id: int) -> list[str]:
    """Return the lines of `explain_lines` about the verdict and the decoder, and the reason if one rule did not match."""
    tries = [each for each in trace.rules if each.rule.info.id == rule_id]
    lines = [*_answer(verdict, trace), *_decoding(verdict, trace)]
    if verdict.rule is not None and verdict.rule.id == rule_id:
        return lines
    if not tries:
        return [
            *lines,
            f"Rule {rule_id} was not tried: another rule came first, its parent failed, or it is removed.",
        ]
    if tries[-1].refusal is None:
        return [
            *lines,
            f"Rule {rule_id} matches too, but a rule below it answers, or its <ignore> or <throttle> time is running.",
        ]
    return [*lines, f"Rule {rule_id} does not match:", _refused_line(tries[-1])]


def explain_values(verdict: Verdict, trace: Trace) -> dict[str, Any]:
    """Return the same explanation as values, for JSON and for other languages.

    `why` is the English text of the lines above. `reason` is the same as a code with its values.
    """
    refused = [each for each in trace.rules if each.refusal is not None]
    foreign = [each for each in refused if each.refusal and each.refusal.option == "decoded_as"]
    others = sorted((each for each in refused if each not in foreign), key=lambda each: -each.depth)
    rule = verdict.rule
    return {
        "answer": None if rule is None else rule.id,
        "way": [_rule_values(each) for each in _chain(trace, rule.id)] if rule is not None else [],
        "decoders": [
            {
                "name": _plain(each.decoder.written_name),
                "option": each.option,
                "pattern": _plain(each.text),
                "fits": each.fits,
                "file": PurePath(each.decoder.path).name,
                "line": each.decoder.line,
            }
            for each in trace.decoders
            if each.fits
        ],
        "decoders_tried": len(trace.decoders),
        "refused": [_rule_values(each) for each in others[:MAX_VALUES]],
        "refused_count": len(refused),
        "of_other_decoders": len(foreign),
    }


def _rule_values(each: RuleTry) -> dict[str, Any]:
    info, refusal, count = each.rule.info, each.refusal, each.count
    return {
        "id": info.id,
        "level": info.level,
        "depth": each.depth,
        "file": PurePath(info.path).name,
        "line": (refusal.line if refusal is not None else 0) or info.line,
        "option": refusal.option if refusal is not None else None,
        "why": _reason(refusal, count) if refusal is not None else None,
        "reason": _reason_values(refusal) if refusal is not None else None,
        "count": None
        if count is None
        else {"seen": count.seen, "needed": count.needed, "timeframe_s": count.timeframe_s},
    }


def _shown(data: bytes | None) -> str:
    if data is None:
        return "nothing"
    return f"'{_begin(data)}'" + (" ..." if len(data) > MAX_SHOWN_BYTES else "")


def _begin(data: bytes) -> str:
    """Return the first characters, with control characters escaped."""
    text = data[:MAX_SHOWN_BYTES].decode("utf-8", "backslashreplace")
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)


def _place(path: str, line: int) -> str:
    return f"{PurePath(path).name}:{line}"


def _plain(data: bytes) -> str:
    return data.decode("utf-8", "backslashreplace")


# -- the answer -------------------------------------------------------------------------------------------------------


def _answer(verdict: Verdict, trace: Trace) -> list[str]:
    rule = verdict.rule
    if rule is None:
        return [f"No rule matches; {len(trace.rules)} were tried."]
    lines = [
        f"Rule {rule.id} (level {rule.level}) matches: {_plain(verdict.description)}   {_place(rule.path, rule.line)}"
    ]
    if not verdict.is_alert:
        lines.append(
            "  No alert: the level is below log_alert_level, or the rule's <ignore> or <throttle> time is running"
            if rule.level
            else "  No alert: rules of level 0 never write one"
        )
    chain = _chain(trace, rule.id)
    if len(chain) > 1:
        lines.append("  path: " + " > ".join(str(each.rule.info.id) for each in chain))
    for each in chain:
        if each.count is not None:
            lines.append(f"  {each.rule.info.id} has seen {_counted(each.count)}")
    return lines


def _chain(trace: Trace, answer: int) -> list[RuleTry]:
    """Return the rules from the root to the matching rule."""
    chain: list[RuleTry] = []
    depth = None
    for each in reversed(trace.rules):
        if each.refusal is not None:
            continue
        if depth is None:
            if each.rule.info.id != answer:
                continue
        elif each.depth != depth - 1:
            continue
        depth = each.depth
        chain.insert(0, each)
    return chain


def _counted(count: CounterState) -> str:
    return f"{count.seen} of {count.needed} events within {count.timeframe_s} s"


# -- decoders ---------------------------------------------------------------------------------------------------------


def header_lines(event: Event) -> list[str]:
    """Return how the header of a log was read, and which decoders can therefore match it."""
    if event.timestamp is None and event.program_name is None:
        read = "No syslog header was found. The usual form is 'Nov 25 10:00:00 HOST PROGRAM[PID]: TEXT'."
    else:
        parts = (("time", event.timestamp), ("host", event.header_host), ("program", event.program_name))
        shown = [f"no {name}" if value is None else f"{name} {_shown(value)}" for name, value in parts]
        read = f"The header was read as: {', '.join(shown)}."
    kind = "without" if event.program_name is None else "with"
    return [f"  {read}", f"  Only decoders {kind} <program_name> apply. They see: {_shown(event.log)}"]


def _decoding(verdict: Verdict, trace: Trace) -> list[str]:
    decoder = verdict.event.decoder
    if decoder is None:
        return [f"No decoder matches; {len(trace.decoders)} were tried.", *header_lines(verdict.event)]
    under = f" under '{_plain(decoder.parent)}'" if decoder.parent else ""
    lines = [f"Decoder '{_plain(decoder.name)}'{under}"]
    lines += [_decoder_line(each) for each in trace.decoders if each.fits]
    last = max((at for at, each in enumerate(trace.decoders) if each.fits), default=-1)
    refused = [each for each in trace.decoders[:last] if not each.fits]
    if refused:
        names = ", ".join(dict.fromkeys(_plain(each.decoder.written_name) for each in refused))
        lines.append(f"  tried before without a match: {names[:400]}")
    return lines


def _decoder_line(each: DecoderTry) -> str:
    node = each.decoder
    name, place = _plain(node.written_name), _place(node.path, node.line)
    return f"  {name}: <{each.option}> matches {_shown(each.text)}   {place}"


# -- rules ------------------------------------------------------------------------------------------------------------


def _rules(verdict: Verdict, trace: Trace) -> list[str]:
    refused = [each for each in trace.rules if each.refusal is not None]
    foreign = [each for each in refused if each.refusal and each.refusal.option == "decoded_as"]
    others = [each for each in refused if each not in foreign]
    if not refused:
        return ["No rule failed."]
    lines = [f"{len(refused)} rules did not match, {len(foreign)} of them because they need another decoder:"]
    deepest = sorted(others, key=lambda each: -each.depth)
    lines += [_refused_line(each) for each in deepest[:MAX_REFUSALS]]
    if len(deepest) > MAX_REFUSALS:
        lines.append(f"  and {len(deepest) - MAX_REFUSALS} more, higher up in the tree")
    return lines


def _refused_line(each: RuleTry) -> str:
    info, refusal = each.rule.info, each.refusal
    assert refusal is not None
    place = _place(info.path, refusal.line or info.line)
    return f"  {info.id} (level {info.level}): {_reason(refusal, each.count)}   {place}"


_CODES = {"frequency": "count", "if_fts": "first_seen", "check_diff": "unchanged", "list": "list"}
"""The reason code of options that compare no text."""


def _reason_values(refusal: RuleRefusal) -> dict[str, Any]:
    """Return the reason as `code` with its values.

    Codes: count, first_seen, unchanged, list; and for options that compare a text: log (the log differs), absent (the
    field is missing), value (the field `has` another value). `negated`: the option demands that the text does not
    occur.
    """
    code = _CODES.get(refusal.option)
    if code is None:
        looks_at_log = refusal.option in ("match", "regex")
        code = "log" if looks_at_log else "absent" if refusal.value is None else "value"
    return {
        "code": code,
        "wants": _begin(refusal.text),
        "has": None if refusal.value is None or code == "log" else _begin(refusal.value),
        "negated": refusal.negated,
    }


def _reason(refusal: RuleRefusal, count: CounterState | None) -> str:
    if refusal.option == "frequency" and count is not None:
        return f"seen {_counted(count)}"
    if refusal.option == "if_fts":
        return "<if_fts>: these field values were seen together before, or the decoder has no <fts>"
    if refusal.option == "check_diff":
        return "<check_diff>: the log equals the previous one, or is the first"
    if refusal.option == "list":
        return "<list>: no entry matches"
    wants = f"{'not ' if refusal.negated else ''}{_shown(refusal.text)}"
    if refusal.option in ("match", "regex"):
        return f"<{refusal.option}> needs {wants} in the log"
    if refusal.value is None:
        return f"<{refusal.option}> needs {wants}, which the event does not have"
    return f"<{refusal.option}> needs {wants}, the event has {_shown(refusal.value)}"
