"""Explains in plain text which decoders and rules matched an event, and why other rules did not. Pure.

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

from garrison.analysis.event import STARTER, Event, Verdict
from garrison.analysis.trace import CounterState, DecoderTry, RuleRefusal, RuleTry, Trace

MAX_SHOWN_BYTES = 80
"""Maximum number of bytes of a pattern or field value that an explanation quotes."""
MAX_FAILED_RULES_IN_TEXT = 20
"""Maximum number of non-matching rules listed in a text explanation."""
MAX_FAILED_RULES_IN_DICT = 200
"""Maximum number of non-matching rules that `explain_as_dict` lists."""


def explain_as_lines(verdict: Verdict, trace: Trace) -> list[str]:
    """Return text lines that explain the matching rule, the matching decoders, and why other rules did not match."""
    lines = [
        *_explain_verdict(verdict, trace),
        "",
        *_explain_decoding(verdict, trace),
        "",
        *_explain_failed_rules(verdict, trace),
    ]
    if trace.starter is not None and (starter := verdict.find_further(STARTER)) is not None:
        lines += ["", "In the starter layer:", *_explain_verdict(starter, trace.starter)]
    return lines


def explain_outcome_for_rule(verdict: Verdict, trace: Trace, rule_id: int) -> list[str]:
    """Return text lines that explain which rule and decoder matched an event.

    If the matching rule is not `rule_id`, the lines also say why that rule was not chosen.
    """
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


def explain_as_dict(verdict: Verdict, trace: Trace) -> dict[str, Any]:
    """Return the explanation of a verdict as a JSON-ready dict, which clients can also translate into other languages.

    For each failed rule, `why` is the reason in English, and `reason` is the same reason as a code with parameters.
    """
    refused = [attempt for attempt in trace.rules if attempt.refusal is not None]
    foreign = [attempt for attempt in refused if attempt.refusal and attempt.refusal.option == "decoded_as"]
    others = sorted(
        (attempt for attempt in refused if attempt not in foreign), key=lambda attempt: -attempt.depth
    )
    rule = verdict.rule
    return {
        "answer": None if rule is None else rule.id,
        "way": [_rule_attempt_to_dict(attempt) for attempt in _rule_chain_from_root(trace, rule.id)]
        if rule is not None
        else [],
        "decoders": [
            {
                "name": _decode_utf8_with_escapes(attempt.decoder.written_name),
                "option": attempt.option,
                "pattern": _decode_utf8_with_escapes(attempt.text),
                "fits": attempt.fits,
                "file": PurePath(attempt.decoder.path).name,
                "line": attempt.decoder.line,
            }
            for attempt in trace.decoders
            if attempt.fits
        ],
        "decoders_tried": len(trace.decoders),
        "refused": [_rule_attempt_to_dict(attempt) for attempt in others[:MAX_FAILED_RULES_IN_DICT]],
        "refused_count": len(refused),
        "of_other_decoders": len(foreign),
    }


def _rule_attempt_to_dict(attempt: RuleTry) -> dict[str, Any]:
    info, refusal, count = attempt.rule.info, attempt.refusal, attempt.count
    return {
        "id": info.id,
        "level": info.level,
        "depth": attempt.depth,
        "file": PurePath(info.path).name,
        "line": (refusal.line if refusal is not None else 0) or info.line,
        "option": refusal.option if refusal is not None else None,
        "why": _format_mismatch_reason(refusal, count) if refusal is not None else None,
        "reason": _mismatch_reason_to_dict(refusal) if refusal is not None else None,
        "count": None
        if count is None
        else {"seen": count.seen, "needed": count.needed, "timeframe_s": count.timeframe_s},
    }


def _quote_excerpt(data: bytes | None) -> str:
    if data is None:
        return "nothing"
    return f"'{_format_excerpt(data)}'" + (" ..." if len(data) > MAX_SHOWN_BYTES else "")


def _format_excerpt(data: bytes) -> str:
    """Return the first MAX_SHOWN_BYTES bytes of `data` as text, with control characters escaped."""
    text = data[:MAX_SHOWN_BYTES].decode("utf-8", "backslashreplace")
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)


def _format_file_and_line(path: str, line: int) -> str:
    return f"{PurePath(path).name}:{line}"


def _decode_utf8_with_escapes(data: bytes) -> str:
    return data.decode("utf-8", "backslashreplace")


# -- the verdict ------------------------------------------------------------------------------------------------------


def _explain_verdict(verdict: Verdict, trace: Trace) -> list[str]:
    rule = verdict.rule
    if rule is None:
        return [f"No rule matches; {len(trace.rules)} were tried."]
    lines = [
        f"Rule {rule.id} (level {rule.level}) matches: {_decode_utf8_with_escapes(verdict.description)}   "
        f"{_format_file_and_line(rule.path, rule.line)}"
    ]
    if verdict.responds_by_id_only and rule.is_logged and not verdict.is_alert:
        lines.append("  No alert: the first layer has said as much, or the rule's <throttle> time is running")
    elif not verdict.is_alert:
        lines.append(
            "  No alert: the level is below log_alert_level, or the rule's <ignore> or <throttle> time is running"
            if rule.level
            else "  No alert: rules of level 0 never write one"
        )
    chain = _rule_chain_from_root(trace, rule.id)
    if len(chain) > 1:
        lines.append("  path: " + " > ".join(str(attempt.rule.info.id) for attempt in chain))
    for attempt in chain:
        if attempt.count is not None:
            lines.append(f"  {attempt.rule.info.id} has seen {_format_frequency_progress(attempt.count)}")
    return lines


def _rule_chain_from_root(trace: Trace, rule_id: int) -> list[RuleTry]:
    """Return the chain of matched rules from a root of the rule tree down to the rule `rule_id`."""
    chain: list[RuleTry] = []
    depth = None
    for attempt in reversed(trace.rules):
        if attempt.refusal is not None:
            continue
        if depth is None:
            if attempt.rule.info.id != rule_id:
                continue
        elif attempt.depth != depth - 1:
            continue
        depth = attempt.depth
        chain.insert(0, attempt)
    return chain


def _format_frequency_progress(count: CounterState) -> str:
    return f"{count.seen} of {count.needed} events within {count.timeframe_s} s"


# -- decoders ---------------------------------------------------------------------------------------------------------


def explain_syslog_header_parsing(event: Event) -> list[str]:
    """Return text lines that say how the log's syslog header was parsed, and which decoders can therefore match."""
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
        return [
            f"No decoder matches; {len(trace.decoders)} were tried.",
            *explain_syslog_header_parsing(verdict.event),
        ]
    under = f" under '{_decode_utf8_with_escapes(decoder.parent)}'" if decoder.parent else ""
    lines = [f"Decoder '{_decode_utf8_with_escapes(decoder.name)}'{under}"]
    lines += [_format_decoder_match(attempt) for attempt in trace.decoders if attempt.fits]
    last = max((index for index, attempt in enumerate(trace.decoders) if attempt.fits), default=-1)
    refused = [attempt for attempt in trace.decoders[:last] if not attempt.fits]
    if refused:
        names = ", ".join(
            dict.fromkeys(_decode_utf8_with_escapes(attempt.decoder.written_name) for attempt in refused)
        )
        lines.append(f"  tried before without a match: {names[:400]}")
    return lines


def _format_decoder_match(attempt: DecoderTry) -> str:
    node = attempt.decoder
    name, place = _decode_utf8_with_escapes(node.written_name), _format_file_and_line(node.path, node.line)
    return f"  {name}: <{attempt.option}> matches {_quote_excerpt(attempt.text)}   {place}"


# -- rules ------------------------------------------------------------------------------------------------------------


def _explain_failed_rules(verdict: Verdict, trace: Trace) -> list[str]:
    refused = [attempt for attempt in trace.rules if attempt.refusal is not None]
    foreign = [attempt for attempt in refused if attempt.refusal and attempt.refusal.option == "decoded_as"]
    others = [attempt for attempt in refused if attempt not in foreign]
    if not refused:
        return ["No rule failed."]
    lines = [f"{len(refused)} rules did not match, {len(foreign)} of them because they need another decoder:"]
    deepest = sorted(others, key=lambda attempt: -attempt.depth)
    lines += [_format_failed_rule(attempt) for attempt in deepest[:MAX_FAILED_RULES_IN_TEXT]]
    if len(deepest) > MAX_FAILED_RULES_IN_TEXT:
        lines.append(f"  and {len(deepest) - MAX_FAILED_RULES_IN_TEXT} more, higher up in the tree")
    return lines


def _format_failed_rule(attempt: RuleTry) -> str:
    info, refusal = attempt.rule.info, attempt.refusal
    assert refusal is not None
    place = _format_file_and_line(info.path, refusal.line or info.line)
    return f"  {info.id} (level {info.level}): {_format_mismatch_reason(refusal, attempt.count)}   {place}"


_REASON_CODES = {
    "until": "ended",
    "frequency": "count",
    "if_fts": "first_seen",
    "check_diff": "unchanged",
    "list": "list",
}
"""Maps each rule option that compares no text to the reason code reported when the option does not match."""


def _mismatch_reason_to_dict(mismatch: RuleRefusal) -> dict[str, Any]:
    """Return the reason why a rule did not match, as a dict with a `code`, the expected text (`wants`) and the actual
    text (`has`).

    The codes `count`, `first_seen`, `unchanged` and `list` stand for a failed frequency, `if_fts`, `check_diff` or list
    condition, and `ended` for a rule after its end.

    Text comparisons use `log` (the log does not match), `absent` (the field is missing) or `value` (the
    field has another value). `negated` is True if the rule requires that the text does not occur.
    """
    code = _REASON_CODES.get(mismatch.option)
    if code is None:
        looks_at_log = mismatch.option in ("match", "regex")
        code = "log" if looks_at_log else "absent" if mismatch.value is None else "value"
    return {
        "code": code,
        "wants": _format_excerpt(mismatch.text),
        "has": None if mismatch.value is None or code == "log" else _format_excerpt(mismatch.value),
        "negated": mismatch.negated,
    }


def _format_mismatch_reason(mismatch: RuleRefusal, frequency_state: CounterState | None) -> str:
    if mismatch.option == "frequency" and frequency_state is not None:
        return f"seen {_format_frequency_progress(frequency_state)}"
    if mismatch.option == "if_fts":
        return "<if_fts>: these field values were seen together before, or the decoder has no <fts>"
    if mismatch.option == "check_diff":
        return "<check_diff>: the log equals the previous one, or is the first"
    if mismatch.option == "until":
        return f"the rule ended at {_format_excerpt(mismatch.text)}"
    if mismatch.option == "list":
        return "<list>: no entry matches"
    wants = f"{'not ' if mismatch.negated else ''}{_quote_excerpt(mismatch.text)}"
    if mismatch.option in ("match", "regex"):
        return f"<{mismatch.option}> needs {wants} in the log"
    if mismatch.value is None:
        return f"<{mismatch.option}> needs {wants}, which the event does not have"
    return f"<{mismatch.option}> needs {wants}, the event has {_quote_excerpt(mismatch.value)}"
