"""Proposes a decoder, a rule and test cases for sample lines. Pure.

Lines that already have a decoder get only a rule, because the first matching decoder always wins.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

import msgspec

from garrison.analysis.event import Event, Verdict
from garrison.analysis.explain import header_lines
from garrison.analysis.program import Program
from garrison.analysis.rules.options import RESERVED_FIELDS
from garrison.cli.ruleset.cases import RuleCase, analyze_logs
from garrison.cli.ruleset.line_template import LineTemplate, escape_pattern, find_template
from garrison.core.errors import GarrisonError

MAX_FIELD_CONDITIONS = 8
"""Conditions of a rule for JSON."""
_USUAL_NAMES = {
    "srcip": re.compile(rb"(?i)(?:(?:client|remote|source|src)[._]?)?(?:ip|addr|ip_?address)"),
    "dstuser": re.compile(rb"(?i)user[._]?name|account|login"),
}


class UnusableSamples(GarrisonError):
    """No rule follows from the sample lines; the message says why."""


@dataclass(frozen=True, slots=True)
class RuleProposal:
    """The new files by their paths in a ruleset folder, and the cases in the test file.

    `uncounted` has the ids of composite rules that count the samples today, and will miss them.
    """

    files: dict[str, bytes]
    cases: list[RuleCase]
    uncounted: list[int]


def propose_rule(program: Program, lines: list[str], *, name: str, rule_id: int, level: int) -> RuleProposal:
    """Return files that extend `program` by one rule for `lines`. Raises `UnusableSamples`."""
    verdicts = [analyze_logs(program, [line])[0] for line in lines]
    events = [verdict.event for verdict in verdicts]
    _require_same_event_kind(events)
    files: dict[str, bytes] = {}
    fields: dict[str, list[str]] = {}
    if events[0].decoder is None:
        template = _require_template(events)
        fields, description = template.fields, template.description
        files[f"decoders/{name}.xml"] = _build_decoder_xml(name, events, template)
        conditions = [f"<decoded_as>{name}</decoded_as>"]
    elif events[0].log.lstrip().startswith(b"{"):
        conditions = (
            _build_parent_conditions(verdicts)
            + _build_constant_field_conditions(events)
            + _propose_aliases(events)
        )
        description = "matching event"
    else:
        template = _require_template(events)
        conditions = [*_build_parent_conditions(verdicts), f'<regex type="pcre2">{template.pattern}</regex>']
        description = re.sub(r"\$\(\w+\)", "...", template.description)
    body = "".join(
        f"    {line}\n" for line in (*conditions, f"<description>{name}: {description}</description>")
    )
    rule = (
        f'<group name="local,{name},">\n  <rule id="{rule_id}" level="{level}">\n{body}  </rule>\n</group>\n'
    )
    files[f"rules/{name}.xml"] = rule.encode()
    cases = [
        RuleCase(
            log=line,
            expected_alert=level >= max(1, program.log_alert_level),
            expected_rule=rule_id,
            expected_fields={field: values[place] for field, values in fields.items()},
        )
        for place, line in enumerate(lines)
    ]
    files[f"tests/{name}.jsonl"] = msgspec.json.Encoder().encode_lines(cases)
    return RuleProposal(files, cases, _find_counting_rules(program, verdicts))


def _find_counting_rules(program: Program, verdicts: list[Verdict]) -> list[int]:
    answering = {verdict.rule.id for verdict in verdicts if verdict.rule and verdict.is_recorded}
    windows = {window for rule in program.rules if rule.info.id in answering for window in rule.feeds}
    return [rule.info.id for rule in program.rules if rule.search and rule.search.window in windows]


def _propose_aliases(events: list[Event]) -> list[str]:
    """Return an `<alias>` for each common name that a JSON member of all events seems to stand for."""
    aliases = []
    for common, usual in _USUAL_NAMES.items():
        names = [name for name, _ in events[0].dynamic if usual.fullmatch(name)]
        names = [name for name in names if all(name.lower() in event.by_name for event in events)]
        if names and common not in events[0].static:
            aliases.append(f'<alias name="{common}">{_decode_text(names[0])}</alias>')
    return aliases


def _decode_text(value: bytes) -> str:
    return value.decode("utf-8", "replace")


def _require_same_event_kind(events: list[Event]) -> None:
    kinds = [(event.program_name is None, event.decoder and event.decoder.name) for event in events]
    for place, kind in enumerate(kinds):
        if kind != kinds[0]:
            message = f"samples 1 and {place + 1} differ in their header or decoder; give lines of one kind"
            raise UnusableSamples(
                "\n".join([message, *header_lines(events[0]), *header_lines(events[place])])
            )


def _require_template(events: list[Event]) -> LineTemplate:
    try:
        template = find_template([_decode_text(event.log) for event in events])
    except ValueError as error:
        raise UnusableSamples(str(error)) from error
    if template is None:
        raise UnusableSamples("the lines share no word; give lines of one kind of message")
    return template


def _build_decoder_xml(name: str, events: list[Event], template: LineTemplate) -> bytes:
    """The prematch is the whole pattern, so that other messages of the program stay free for later decoders."""
    programs = sorted(
        {_decode_text(event.program_name) for event in events if event.program_name is not None}
    )
    lines = [f'<prematch type="pcre2">{template.pattern}</prematch>']
    if programs:
        names = "|".join(f"^{escape_pattern(program)}$" for program in programs)
        lines.insert(0, f'<program_name type="pcre2">{names}</program_name>')
    if template.fields:
        lines += [
            f'<regex type="pcre2">{template.pattern}</regex>',
            f"<order>{', '.join(template.fields)}</order>",
        ]
    return (f'<decoder name="{name}">\n' + "".join(f"  {line}\n" for line in lines) + "</decoder>\n").encode()


def _build_parent_conditions(verdicts: list[Verdict]) -> list[str]:
    """Place the rule below the rules that answer today, so that it wins at any level; else below the root."""
    event = verdicts[0].event
    assert event.decoder is not None
    parents = [verdict.rule.id for verdict in verdicts if verdict.rule is not None]
    if len(parents) == len(verdicts):
        return [f"<if_sid>{', '.join(map(str, sorted(set(parents))))}</if_sid>"]
    return [
        f"<category>{event.category}</category>",
        f"<decoded_as>{_decode_text(event.decoder.name)}</decoded_as>",
    ]


def _build_constant_field_conditions(events: list[Event]) -> list[str]:
    """Return conditions for the fields that have the same text in all events. Times and numbers are left out."""
    conditions = []
    for word in ("action", "status"):
        value = events[0].static.get(word)
        if value and all(event.static.get(word) == value for event in events):
            conditions.append(f'<{word} type="pcre2">^{escape_pattern(_decode_text(value))}$</{word}>')
    for name, value in events[0].dynamic:
        is_usable = (
            value[:1].isalpha() and re.fullmatch(rb"[\w.@-]+", name) and name.lower() not in RESERVED_FIELDS
        )
        if is_usable and all(event.by_name.get(name.lower()) == value for event in events):
            conditions.append(
                f'<field name="{_decode_text(name)}" type="pcre2">^{escape_pattern(_decode_text(value))}$</field>'
            )
    if not conditions:
        raise UnusableSamples("the lines share no text field; give lines of one kind of event")
    return conditions[:MAX_FIELD_CONDITIONS]
