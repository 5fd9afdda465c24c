"""Reads the elements inside a `<rule>`, with one function for each kind. Pure.

Most elements may occur several times: `<match>a|</match> <match>b</match>`. Their texts are joined without a separator,
and the last `type` and `negate` count.
Source: docs/protocol/rules.md 2.2 to 2.4, 5.5, 6.2.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from difflib import get_close_matches

from garrison.analysis.decoders.fields import add_dynamic
from garrison.analysis.event import STATIC_FIELDS, Event
from garrison.analysis.fault_report import (
    CATEGORIES,
    LANGUAGES,
    DiagnosticReport,
    language_of,
    printable_excerpt,
)
from garrison.analysis.patterns.languages import OSMATCH, OSREGEX, STRING, MatchPattern
from garrison.analysis.program import RuleCondition, Test
from garrison.analysis.rules import cdb, conditions
from garrison.analysis.rules.conditions import BadCondition, Value, field_getter, is_address
from garrison.analysis.rules.draft import PATTERNS, Networks, RepeatedOption, RuleDraft, compile_or_report
from garrison.analysis.rules.text import CORRELATION_OPTIONS, ListCondition
from garrison.analysis.rules.throttle import ThrottleOption, first_value
from garrison.analysis.syntax import RuleElementNode

MAX_FIRST_BYTES, MAX_PIECE_BYTES = 2_047, 2_048
MAX_FIELDS = 256
"""Bounds of the language. Smaller: stock rules are refused; larger: rules do not load on stock managers."""

TEXTS = "description group info cve if_sid if_level if_group if_matched_group if_matched_regex".split()
FLAGS = "alert_by_email no_email_alert log_alert no_log no_ar no_full_log no_counter".split()
INFO_TYPES = (b"text", b"link", b"cve", b"osvdb")
RESERVED_FIELDS = frozenset(
    b"srcip dstip srcgeoip dstgeoip srcport dstport user srcuser dstuser url id data extra_data status protocol "
    b"system_name action".split()
)
LIST_FIELDS = (
    "srcip srcport dstip dstport url id hostname program_name status action protocol system_name data extra_data"
).split()

_LANGUAGE = {"regex": OSREGEX, "action": STRING}
_NUMBER = re.compile(rb"[0-9]+")
_SECONDS = re.compile(rb"[1-9][0-9]{0,5}")
_GEOIP_OPTIONS = {f"{test}{side}geoip" for test in ("", "same_", "different_") for side in ("src", "dst")}
_NO_EFFECT = {
    "same_agent": "events of one agent are compared by default; <global_frequency/> compares those of all agents",
    "not_same_agent": "use <global_frequency/> to compare events of all agents",
}


# The rule option `<alias>`: gives a product's own field the common name too.
#
#     <alias name="srcip">src_ip, id.orig_h</alias>
#
# The first listed field with a value fills the named field, unless that has a value already. This happens when the
# rule's stateless conditions hold, so the rules below it see the common name.
# Source: docs/decisions/031-rules-for-current-software.md.

_NO_VALUE = frozenset({b"", b"-", b"null", b"N/A"})
_ADDRESS = re.compile(rb'\[?"?(?:(?:::ffff:)?(\d+\.[\d.]++)|([0-9A-Fa-f:]++))(?:$|[\]":%])')


def compile_alias(name: bytes, sources: Sequence[Value]) -> Callable[[Event], None]:
    """Return the function that fills the field `name`. `srcip` and `dstip` take valid addresses only."""
    word, present = name.decode("latin-1"), field_getter(name)
    is_static, takes_address = word in STATIC_FIELDS, word in ("srcip", "dstip")

    def fill(event: Event) -> None:
        if present(event):
            return
        for source in sources:
            value = source(event)
            if value is not None and takes_address:
                value = bare_address(value)
            if value is None or value in _NO_VALUE:
                continue
            if is_static:
                event.static[word] = value
            else:
                add_dynamic(event, name, value)
            return

    return fill


def bare_address(text: bytes) -> bytes | None:
    """Return the address of `192.0.2.1:443`, `[::1]:443`, `::ffff:192.0.2.1` or `["192.0.2.1", ...]`; else None."""
    match = _ADDRESS.match(text)
    address = b"" if match is None else match[1] or match[2]
    return address if is_address(address) else None


def read_option(child: RuleElementNode, draft: RuleDraft) -> None:
    """Read one element of a rule into `draft`."""
    name = child.name.lower()
    if name in _GEOIP_OPTIONS:
        effect = "always holds" if name.startswith("different_") else "never matches"
        problem = f"<{child.name}> {effect}, because events get no GeoIP fields"
        draft.report.warn(child.spot, problem, 'test the address with <list lookup="address_match_key">')
    if name in PATTERNS or name in TEXTS:
        _read_text_element(name, child, draft)
    elif name in _READERS:
        _READERS[name](child, draft)
    elif name in _NO_EFFECT:
        draft.report.warn(child.spot, f"<{child.name}> has no effect", _NO_EFFECT[name])
    elif not _read_correlation(child, draft):
        draft.report.error(
            child.spot, f"unknown element <{printable_excerpt(child.name)}>", _suggest_element(child.name)
        )


def _suggest_element(name: str) -> str:
    """Return a suggestion for an unknown element."""
    low = name.lower().replace("-", "_")
    if low in ELEMENTS:
        return f"write <{low}>"
    best = get_close_matches(low, sorted(ELEMENTS), n=1, cutoff=0.75)
    return f"did you mean <{best[0]}>?" if best else "see the list of rule elements"


# -- elements that may occur several times -----------------------------------------------------------------------------


def _read_text_element(name: str, child: RuleElementNode, draft: RuleDraft) -> None:
    report, text = draft.report, child.text
    if name == "description":
        text = text.replace(b"\n", b" ", 1)
    elif name == "info":
        _check_info(child, report)
    elif name == "if_level" and not _NUMBER.fullmatch(text):
        draft.skip(child.spot, f"<if_level> is {printable_excerpt(text)!r}", "a number")
    pieces = draft.pieces.get(name)
    limit = MAX_FIRST_BYTES if pieces is None and name != "group" else MAX_PIECE_BYTES
    if len(text) > limit or (pieces is not None and len(pieces.text) > MAX_PIECE_BYTES):
        problem = f"<{child.name}> is too long"
        report.error(child.spot, problem, f"at most {limit} bytes; continue in another <{name}>")
        return
    if pieces is None:
        pieces = draft.pieces[name] = RepeatedOption(child.spot)
    pieces.text += text
    if name in PATTERNS:
        pieces.language = language_of(child, _LANGUAGE.get(name, OSMATCH), LANGUAGES, report)
        pieces.negated = _read_negate(child, report)


def _check_info(child: RuleElementNode, report: DiagnosticReport) -> None:
    for name, value in child.attributes:
        if name.lower() != "type" or value not in INFO_TYPES:
            known = b", ".join(INFO_TYPES).decode()
            report.warn(
                child.spot,
                f'{printable_excerpt(name)}="{printable_excerpt(value)}" of <info>',
                f"use type, one of {known}",
            )


def _read_negate(child: RuleElementNode, report: DiagnosticReport) -> bool:
    value = child.attribute("negate")
    if value is not None and value.lower() not in (b"yes", b"no"):
        report.warn(child.spot, f'negate="{printable_excerpt(value)}"', "use yes or no; no is assumed")
    return value is not None and value.lower() == b"yes"


# -- elements with their own function ----------------------------------------------------------------------------------


def _read_decoded_as(child: RuleElementNode, draft: RuleDraft) -> None:
    draft.rule.decoders.append((child.text, child.spot))


def _read_category(child: RuleElementNode, draft: RuleDraft) -> None:
    known = [category for category in CATEGORIES if category != "host-information"]
    word = child.text.decode("latin-1")
    if word in known:
        draft.rule.category = word
    else:
        draft.report.error(
            child.spot, f"<category> is {printable_excerpt(child.text)!r}", f"use one of {', '.join(known)}"
        )


def _read_network(child: RuleElementNode, draft: RuleDraft) -> None:
    text = child.text.decode("latin-1")
    try:
        network = conditions.read_network(text)
    except BadCondition as error:
        draft.report.error(child.spot, f"<{child.name}> is {printable_excerpt(child.text)!r}", str(error))
        return
    networks = draft.networks.setdefault(child.name.lower(), Networks(child.spot))
    networks.texts.append(text)
    networks.found.append(network)
    networks.negated = _read_negate(child, draft.report)
    if text.startswith("!"):
        draft.report.warn(child.spot, f"the ! of <{child.name}> has no effect", 'use negate="yes"')


def _read_field(child: RuleElementNode, draft: RuleDraft) -> None:
    name, report = child.attribute("name"), draft.report
    draft.fields += 1
    if not name:
        report.error(child.spot, "<field> without a name", 'expected <field name="NAME">')
        return
    if name.lower() in RESERVED_FIELDS:
        word = printable_excerpt(name)
        known = word in PATTERNS or word in ("srcip", "dstip")
        expected = f"use <{word}>" if known else "use <user>, which reads dstuser, else srcuser"
        report.error(child.spot, f'<field name="{word}"> is a static field', expected)
        return
    if draft.fields > MAX_FIELDS:
        report.error(child.spot, "too many <field> elements", f"at most {MAX_FIELDS}")
        return
    language = language_of(child, OSREGEX, LANGUAGES, report)
    negated = _read_negate(child, report)
    pattern = compile_or_report(
        child.text, language, child.spot, f'<field name="{printable_excerpt(name)}">', report
    )
    if pattern is not None:
        draft.rule.conditions.append(
            RuleCondition(
                test=conditions.field_matches(conditions.dynamic(name), pattern, negated=negated),
                option="field",
                line=child.line,
                text=child.text,
                subject=name.lower(),
                pattern=pattern,
                negated=negated,
            )
        )


def _read_list(child: RuleElementNode, draft: RuleDraft) -> None:
    report = draft.report
    given = {name.lower(): value for name, value in child.attributes}
    name, check = given.get("field"), given.get("check_value")
    lookup = given.get("lookup", b"match_key").decode("latin-1").lower()
    if not name:
        report.error(child.spot, "<list> without a field", 'expected <list field="NAME">')
    if lookup not in cdb.LOOKUPS:
        report.error(
            child.spot,
            f'lookup="{printable_excerpt(lookup)}" of <list>',
            f"use one of {', '.join(cdb.LOOKUPS)}",
        )
    for wrong in given.keys() - {"field", "lookup", "check_value"}:
        problem = f"unknown attribute {printable_excerpt(wrong)} of <list>"
        report.error(child.spot, problem, "use only field, lookup and check_value")
    if not name or lookup not in cdb.LOOKUPS:
        return
    if lookup == "address_match_key_value":
        problem = f"lookup {lookup} matches if the value does NOT match, or if the key is missing"
        report.warn(child.spot, problem, "stock managers do the same; address_match_key tests the key alone")
    if lookup.endswith("_value") and check is None:
        report.warn(child.spot, f"lookup {lookup} without check_value", 'add check_value="PATTERN"')
    word = name.decode("latin-1").lower()
    value: conditions.Value
    if word == "user":
        value = conditions.source_user
    elif word in LIST_FIELDS:
        value = conditions.value_of(word)
    else:
        value = conditions.dynamic(name.lstrip(b" ").partition(b" ")[0])
    pattern = MatchPattern(check) if check is not None else None
    path = child.text.decode("utf-8", "surrogateescape")
    draft.rule.lists.append(ListCondition(path, child.spot, lookup, value, pattern))


def _make_time_reader(read: Callable[[str], Test]) -> Callable[[RuleElementNode, RuleDraft], None]:
    def take(child: RuleElementNode, draft: RuleDraft) -> None:
        try:
            _set_condition(read(child.text.decode("latin-1")), child, draft)
        except BadCondition as error:
            draft.report.error(child.spot, f"<{child.name}> is {printable_excerpt(child.text)!r}", str(error))

    return take


def _read_compiled_rule(child: RuleElementNode, draft: RuleDraft) -> None:
    test = conditions.COMPILED.get(child.text.decode("latin-1"))
    if test is None:
        known = ", ".join(conditions.COMPILED)
        draft.report.error(
            child.spot, f"<compiled_rule> is {printable_excerpt(child.text)!r}", f"use one of {known}"
        )
    else:
        _set_condition(test, child, draft)


def _set_condition(test: Test, child: RuleElementNode, draft: RuleDraft) -> None:
    name = child.name.lower()
    draft.single[name] = RuleCondition(test=test, option=name, line=child.line, text=child.text)


def _read_matched_sid(child: RuleElementNode, draft: RuleDraft) -> None:
    if _NUMBER.fullmatch(child.text):
        draft.rule.matched_sid = int(child.text[:10])
        draft.rule.parent_spot = child.spot
    else:
        draft.skip(child.spot, f"<if_matched_sid> is {printable_excerpt(child.text)!r}", "write one id")


def _read_options(child: RuleElementNode, draft: RuleDraft) -> None:
    word = child.text.decode("latin-1")
    if word in FLAGS:
        draft.rule.options.append(word)
        return
    expected = f"use one of {', '.join(FLAGS)} in each <options>"
    draft.report.error(child.spot, f"<options> is {printable_excerpt(child.text)!r}", expected)


def _read_ignore(child: RuleElementNode, draft: RuleDraft) -> None:
    if not all(word.strip(b" ") for word in child.text.split(b",")):
        expected = (
            "separate the words by commas: user, srcip, dstip, id, location, data, name or a dynamic field"
        )
        draft.report.error(child.spot, f"<{child.name}> is {printable_excerpt(child.text)!r}", expected)
    elif child.name.lower() == "check_if_ignored":
        problem = "<check_if_ignored> has no effect, as on stock managers"
        draft.report.warn(child.spot, problem, 'use the attribute ignore="SECONDS"')


def _read_mitre(child: RuleElementNode, draft: RuleDraft) -> None:
    draft.marks.add(child, draft.report)


def _read_if_fts(child: RuleElementNode, draft: RuleDraft) -> None:
    draft.rule.asks_first_seen = True


def _read_check_diff(child: RuleElementNode, draft: RuleDraft) -> None:
    draft.rule.keeps_difference = True


def _read_global_frequency(child: RuleElementNode, draft: RuleDraft) -> None:
    draft.rule.crosses_agents = True


def _listed_fields(child: RuleElementNode) -> tuple[conditions.Value, ...]:
    return tuple(conditions.field_getter(name.strip()) for name in child.text.split(b",") if name.strip())


def _read_throttle(child: RuleElementNode, draft: RuleDraft) -> None:
    given = {name.lower(): value for name, value in child.attributes}
    seconds, series, opens = given.pop("timeframe", b""), given.pop("series", b""), given.pop("opens", b"yes")
    joins = given.pop("joins", b"")
    if given:
        problem = f"unknown attribute {printable_excerpt(min(given))} of <throttle>"
        draft.report.error(child.spot, problem, "use only timeframe, series, joins and opens")
    elif not _SECONDS.fullmatch(seconds):
        draft.report.error(
            child.spot, f'timeframe="{printable_excerpt(seconds)}" of <throttle>', "use 1 to 999999 seconds"
        )
    elif opens != b"yes" and not (opens == b"no" and series):
        draft.report.error(
            child.spot, f'opens="{printable_excerpt(opens)}" of <throttle>', "use yes, or no with a series"
        )
    elif joins and joins == series:
        draft.report.error(
            child.spot, f'joins="{printable_excerpt(joins)}" of <throttle>', "name another series"
        )
    else:
        names = [name.strip() for name in child.text.split(b",") if name.strip()]
        draft.rule.throttle = ThrottleOption(
            series=series or b"%d" % draft.rule.id,
            timeframe_s=int(seconds),
            values=tuple(_series_field(name) for name in names if not name.endswith(b"?")),
            optional_values=tuple(_series_field(name[:-1]) for name in names if name.endswith(b"?")),
            opens=opens == b"yes",
            joins=joins,
        )


def _series_field(text: bytes) -> conditions.Value:
    return first_value([conditions.field_getter(name.strip()) for name in text.split(b"|")])


def _read_alias(child: RuleElementNode, draft: RuleDraft) -> None:
    name, sources = child.attribute("name"), _listed_fields(child)
    if not name or not sources:
        expected = 'expected <alias name="srcip">FIELD, FIELD</alias>'
        draft.report.error(child.spot, "<alias> without a name or without fields", expected)
    elif name.decode("latin-1") in conditions.SPECIAL:
        draft.report.error(
            child.spot, f"<alias> cannot set {printable_excerpt(name)}", "use a field such as dstuser"
        )
    else:
        draft.rule.aliases.append(compile_alias(name, sources))


_READERS: dict[str, Callable[[RuleElementNode, RuleDraft], None]] = {
    "decoded_as": _read_decoded_as,
    "category": _read_category,
    "srcip": _read_network,
    "dstip": _read_network,
    "field": _read_field,
    "list": _read_list,
    "time": _make_time_reader(conditions.read_time),
    "weekday": _make_time_reader(conditions.read_weekdays),
    "compiled_rule": _read_compiled_rule,
    "if_matched_sid": _read_matched_sid,
    "options": _read_options,
    "ignore": _read_ignore,
    "check_if_ignored": _read_ignore,
    "mitre": _read_mitre,
    "if_fts": _read_if_fts,
    "check_diff": _read_check_diff,
    "global_frequency": _read_global_frequency,
    "throttle": _read_throttle,
    "alias": _read_alias,
}
ELEMENTS = frozenset(
    {*PATTERNS, *TEXTS, *_READERS, *_NO_EFFECT}
    | {prefix + word for prefix, words, exact, _ in CORRELATION_OPTIONS for word in (*words, *exact)}
)
"""The names of all elements inside a rule."""


def _read_correlation(child: RuleElementNode, draft: RuleDraft) -> bool:
    """Return True if the element is one of `same_*`, `different_*`, `not_same_*`."""
    rule, name = draft.rule, child.name
    for prefix, words, exact, is_same in CORRELATION_OPTIONS:
        if name.lower().startswith(prefix):
            rest = name[len(prefix) :]
            meaning = words.get(rest.lower())
            if meaning is None and name.startswith(prefix):
                meaning = exact.get(rest)
            if meaning == "field":
                (rule.same_fields if is_same else rule.different_fields).append(child.text)
            elif meaning is not None:
                (rule.same if is_same else rule.different).add(meaning)
            return meaning is not None
    return False
