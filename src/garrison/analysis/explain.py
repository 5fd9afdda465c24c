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
    return [
        *_explain_verdict(verdict, trace),
        "",
        *_explain_decoding(verdict, trace),
        "",
        *_explain_failed_rules(verdict, trace),
    ]


def explain_rule(verdict: Verdict, trace: Trace, rule_id: int) -> list[str]:
    """Return the lines of `explain_lines` about the verdict and the decoder, and the reason if one rule did not match."""
    tries = [attempt for attempt in trace.rules if attempt.rule.info.id == rule_id]
    lines = [*_explain_verdict(verdict, trace), *_explain_decoding(verdict, trace)]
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
    return [*lines, f"Rule {rule_id} does not match:", _format_failed_rule(tries[-1])]


def explain_values(verdict: Verdict, trace: Trace) -> dict[str, Any]:
    """Return the same explanation as values, for JSON and for other languages.

    `why` is the English text of the lines above. `reason` is the same as a code with its values.
    """
    refused = [attempt for attempt in trace.rules if attempt.refusal is not None]
    foreign = [attempt for attempt in refused if attempt.refusal and attempt.refusal.option == "decoded_as"]
    others = sorted(
        (attempt for attempt in refused if attempt not in foreign), key=lambda attempt: -attempt.depth
    )
    rule = verdict.rule
    return {
        "answer": None if rule is None else rule.id,
        "way": [_rule_values(attempt) for attempt in _path_to_rule(trace, rule.id)]
        if rule is not None
        else [],
        "decoders": [
            {
                "name": _decode_text(attempt.decoder.written_name),
                "option": attempt.option,
                "pattern": _decode_text(attempt.text),
                "fits": attempt.fits,
                "file": PurePath(attempt.decoder.path).name,
                "line": attempt.decoder.line,
            }
            for attempt in trace.decoders
            if attempt.fits
        ],
        "decoders_tried": len(trace.decoders),
        "refused": [_rule_values(attempt) for attempt in others[:MAX_VALUES]],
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
        "why": _format_reason(refusal, count) if refusal is not None else None,
        "reason": _reason_values(refusal) if refusal is not None else None,
        "count": None
        if count is None
        else {"seen": count.seen, "needed": count.needed, "timeframe_s": count.timeframe_s},
    }


def _quote_excerpt(data: bytes | None) -> str:
    if data is None:
        return "nothing"
    return f"'{_format_excerpt(data)}'" + (" ..." if len(data) > MAX_SHOWN_BYTES else "")


def _format_excerpt(data: bytes) -> str:
    """Return the first characters, with control characters escaped."""
    text = data[:MAX_SHOWN_BYTES].decode("utf-8", "backslashreplace")
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)


def _format_location(path: str, line: int) -> str:
    return f"{PurePath(path).name}:{line}"


def _decode_text(data: bytes) -> str:
    return data.decode("utf-8", "backslashreplace")


# -- the answer -------------------------------------------------------------------------------------------------------


def _explain_verdict(verdict: Verdict, trace: Trace) -> list[str]:
    rule = verdict.rule
    if rule is None:
        return [f"No rule matches; {len(trace.rules)} were tried."]
    lines = [
        f"Rule {rule.id} (level {rule.level}) matches: {_decode_text(verdict.description)}   "
        f"{_format_location(rule.path, rule.line)}"
    ]
    if not verdict.is_alert:
        lines.append(
            "  No alert: the level is below log_alert_level, or the rule's <ignore> or <throttle> time is running"
            if rule.level
            else "  No alert: rules of level 0 never write one"
        )
    chain = _path_to_rule(trace, rule.id)
    if len(chain) > 1:
        lines.append("  path: " + " > ".join(str(attempt.rule.info.id) for attempt in chain))
    for attempt in chain:
        if attempt.count is not None:
            lines.append(f"  {attempt.rule.info.id} has seen {_format_count(attempt.count)}")
    return lines


def _path_to_rule(trace: Trace, answer: int) -> list[RuleTry]:
    """Return the rules from the root to the matching rule."""
    chain: list[RuleTry] = []
    depth = None
    for attempt in reversed(trace.rules):
        if attempt.refusal is not None:
            continue
        if depth is None:
            if attempt.rule.info.id != answer:
                continue
        elif attempt.depth != depth - 1:
            continue
        depth = attempt.depth
        chain.insert(0, attempt)
    return chain


def _format_count(count: CounterState) -> str:
    return f"{count.seen} of {count.needed} events within {count.timeframe_s} s"


# -- decoders ---------------------------------------------------------------------------------------------------------


def header_lines(event: Event) -> list[str]:
    """Return how the header of a log was read, and which decoders can therefore match it."""
    if event.timestamp is None and event.program_name is None:
        read = "No syslog header was found. The usual form is 'Nov 25 10:00:00 HOST PROGRAM[PID]: TEXT'."
    else:
        parts = (("time", event.timestamp), ("host", event.header_host), ("program", event.program_name))
        shown = [
            f"no {name}" if value is None else f"{name} {_quote_excerpt(value)}" for name, value in parts
        ]
        read = f"The header was read as: {', '.join(shown)}."
    kind = "without" if event.program_name is None else "with"
    return [
        f"  {read}",
        f"  Only decoders {kind} <program_name> apply. They see: {_quote_excerpt(event.log)}",
    ]


def _explain_decoding(verdict: Verdict, trace: Trace) -> list[str]:
    decoder = verdict.event.decoder
    if decoder is None:
        return [f"No decoder matches; {len(trace.decoders)} were tried.", *header_lines(verdict.event)]
    under = f" under '{_decode_text(decoder.parent)}'" if decoder.parent else ""
    lines = [f"Decoder '{_decode_text(decoder.name)}'{under}"]
    lines += [_decoder_line(attempt) for attempt in trace.decoders if attempt.fits]
    last = max((at for at, attempt in enumerate(trace.decoders) if attempt.fits), default=-1)
    refused = [attempt for attempt in trace.decoders[:last] if not attempt.fits]
    if refused:
        names = ", ".join(dict.fromkeys(_decode_text(attempt.decoder.written_name) for attempt in refused))
        lines.append(f"  tried before without a match: {names[:400]}")
    return lines


def _decoder_line(each: DecoderTry) -> str:
    node = each.decoder
    name, place = _decode_text(node.written_name), _format_location(node.path, node.line)
    return f"  {name}: <{each.option}> matches {_quote_excerpt(each.text)}   {place}"


# -- rules ------------------------------------------------------------------------------------------------------------


def _explain_failed_rules(verdict: Verdict, trace: Trace) -> list[str]:
    refused = [attempt for attempt in trace.rules if attempt.refusal is not None]
    foreign = [attempt for attempt in refused if attempt.refusal and attempt.refusal.option == "decoded_as"]
    others = [attempt for attempt in refused if attempt not in foreign]
    if not refused:
        return ["No rule failed."]
    lines = [f"{len(refused)} rules did not match, {len(foreign)} of them because they need another decoder:"]
    deepest = sorted(others, key=lambda attempt: -attempt.depth)
    lines += [_format_failed_rule(attempt) for attempt in deepest[:MAX_REFUSALS]]
    if len(deepest) > MAX_REFUSALS:
        lines.append(f"  and {len(deepest) - MAX_REFUSALS} more, higher up in the tree")
    return lines


def _format_failed_rule(each: RuleTry) -> str:
    info, refusal = each.rule.info, each.refusal
    assert refusal is not None
    place = _format_location(info.path, refusal.line or info.line)
    return f"  {info.id} (level {info.level}): {_format_reason(refusal, each.count)}   {place}"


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
        "wants": _format_excerpt(refusal.text),
        "has": None if refusal.value is None or code == "log" else _format_excerpt(refusal.value),
        "negated": refusal.negated,
    }


def _format_reason(refusal: RuleRefusal, count: CounterState | None) -> str:
    if refusal.option == "frequency" and count is not None:
        return f"seen {_format_count(count)}"
    if refusal.option == "if_fts":
        return "<if_fts>: these field values were seen together before, or the decoder has no <fts>"
    if refusal.option == "check_diff":
        return "<check_diff>: the log equals the previous one, or is the first"
    if refusal.option == "list":
        return "<list>: no entry matches"
    wants = f"{'not ' if refusal.negated else ''}{_quote_excerpt(refusal.text)}"
    if refusal.option in ("match", "regex"):
        return f"<{refusal.option}> needs {wants} in the log"
    if refusal.value is None:
        return f"<{refusal.option}> needs {wants}, which the event does not have"
    return f"<{refusal.option}> needs {wants}, the event has {_quote_excerpt(refusal.value)}"
