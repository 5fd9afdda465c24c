"""The meaning of each kind of value, and the refusal of wrong rules and sets."""

from __future__ import annotations

from dataclasses import replace

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.source import Source
from garrison.core.errors import PeerError, RuleError
from garrison.sigma.convert import SourceOptions
from garrison.sigma.rule_ids import decode_rule_id_map
from tests.sigma.lab import SigmaLab, converted, document, rule, set_file, uuid_of, windows

LONG = "Write-Host 'some harmless words'\n" * 1_500


@pytest.mark.parametrize(
    ("selection", "matching", "other"),
    [
        ("{A: '-'}", "-", "x"),
        ("{A: null}", "-", "x"),
        ("{A|contains: '-'}", "-", ""),
        ("{A|startswith: '-'}", "-", "x-"),
        ("{A|re: '^-$'}", "-", ""),
        (r"""{A: 'C:\new "a" > b && c'}""", r'C:\new "a" > b && c', r'C:\\new "a" > b && c'),
        (r"{A|endswith: '\a.exe'}", "C:\\a.exe\r\n", "C:\\ba.exe"),
        ("{A|exists: true}", "x", "-"),
        ("{A|exists: false}", "", "x"),
        ("{A: 0x1010}", "0x1010", "4112"),
        ("{A: [0755, no]}", "No", "493"),
        ("{A: true}", "True", "false"),
        ("{A: 'a?c'}", "AäC", "aääc"),
        (r"{A: 'a\*'}", "a*", "ab"),
        ("{A: 'a b*c-d#'}", "a b\nc-d#", "a bc-d#e"),
        ("{A|cased: Ab}", "Ab", "ab"),
        ("{A|contains|windash: ' -enc'}", "p \u2013ENC", "p +enc"),
        ("{A|base64offset|contains: secret}", "eHNlY3JldA==", "secret"),
        ("{A|cidr: 10.0.0.0/9}", "::ffff:10.127.0.1", "10.128.0.1"),
        ("{A|cidr: '::1/128'}", "0:0:0:0:0:0:0:1", "no address"),
        ("{A|gt: 15}", "0x10", "15"),
        ("{A|lte: 1.5}", "1.5", "one"),
        ("{A|neq: 5}", "6", "5"),
        ("{A|fieldref: Computer}", "WS1", "ws12"),
        ("{A|fieldref|startswith: Computer}", "ws1$", "aws1"),
        (r"{A|re: '\\Zone\*\?\\+a*'}", "\\Zone*?\\", "\\zone*?\\"),
        ("{A|re|i: '^[äö]x$'}", "ÖX", "üx"),
        ("['C:\\odd *name']", "see c:\\Odd long name here", "c:\\odd"),
        pytest.param("{A|contains|all: [host, needle]}", LONG + "needle", LONG, id="long-texts"),
        pytest.param(
            "{A: '*needle*host*some*words*end'}", f"needle{LONG}end", f"needle{LONG}end.", id="long-stars"
        ),
        pytest.param(r"{A|re|s: 'Host.*some.*words.*\d'}", LONG + "7", LONG, id="long-expression"),
    ],
)
def test_each_sigma_value_type_matches_its_positive_sample_and_not_its_negative_sample(
    selection: str, matching: str, other: str
) -> None:
    lab = SigmaLab(rule(selection))
    assert (lab.titles(windows(A=matching)), lab.titles(windows(A=other))) == (["found"], [])
    assert lab.analyzer.state.memory.unfinished == 0


def test_invalid_utf8_bytes_match_wildcards_and_do_not_end_the_field_value() -> None:
    lab = SigmaLab(rule("{c-uri: ['/a*z', '/b']}", "category: webserver"))
    line = '192.0.2.1 - - [10/Dec/2026:06:55:46 +0000] "GET {} HTTP/1.1" 200 1'
    assert [lab.titles(line.format(url)) for url in ("/a\udcffz", "/b\udcffc")] == [["found"], []]


def test_sigma_filter_in_a_separate_file_applies_only_to_the_rule_it_references() -> None:
    body = "logsource: {product: windows}\nfilter: {rules: [one], admin: {User: ana}, condition: not admin}"
    lab = SigmaLab(rule("{A: x}", title="one"), rule("{A: x}", title="two"), document("quiet", body))
    assert [lab.titles(windows(A="x", User=name)) for name in ("ana", "bob")] == [["two"], ["one", "two"]]


def test_unknown_sigma_logsource_can_be_mapped_to_a_decoder_with_custom_field_names() -> None:
    options = SourceOptions(decoder="json", names={"Heat": "oven.heat"})
    lab = SigmaLab(rule("{Heat|gt: 250}", "product: toaster"), options=options)
    assert [lab.titles(f'{{"oven":{{"heat":{heat}}}}}') for heat in (251, 250)] == [["found"], []]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "contains no rule"),
        ("a: [", "invalid YAML"),
        ("- just\n- a list\n", "wrong type"),
        ("[" * 100, "too many nested levels"),
        ("&a [*a]", "too many nested levels"),
        ("#" * (2 << 20), "longer than"),
        (rule("{A|frobnicate: x}"), "frobnicate"),
        (rule("{A|re: '(?<!no )way'}"), "xpression"),
        (rule("{A|expand: '%admins%'}"), "%admins% needs your own values"),
        (rule("{A|hour: 3}"), "part of a timestamp"),
        (rule("{A: x}", "product: toaster"), "toaster is unknown"),
        (rule("{cs-cookie: x, c-uri: y}", "category: proxy"), "have no field cs-cookie"),
        (rule("{A: x}") + "status: deprecated", "deprecated"),
        (rule("{A: x}").replace("condition: sel", "condition: absent"), "absent"),
        (rule("{A: x}").replace("condition: sel", "condition: " + "not " * 70 + "sel"), "nest"),
        (rule("{A: x}").replace(uuid_of("found"), "seven"), "UUID"),
        (rule("{A: x}").replace("\nid:", "\nother:"), "has no id"),
        (rule("{A: y}", title="good"), "0.yml has the same id"),
    ],
    ids=lambda text: text[:20],
)
def test_invalid_rule_is_rejected_with_a_reason_and_other_files_are_still_converted(
    text: str, reason: str
) -> None:
    conversion = converted(rule("{A: x}", title="good"), text)
    (refusal,) = conversion.refused
    assert refusal.path == "1.yml" and reason in refusal.reason
    assert list(conversion.rules) == [uuid_of("good")]


LONG_VALUE = f"{{A: {'x' * 2_000}}}"


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (rule(f"{{A: [&a {'x' * 2_000}{', *a' * 20}]}}"), 7),
        (rule("{A: x}") + f"a: &a [{'x, ' * 15}]\nb: &b [{'*a, ' * 15}]\nc: [{'*b, ' * 15}]", 9),
        (rule("{A|windash|windash: ' -a -b -c'}"), 7),
        (rule(f"{{A{'|base64offset' * 6}: secret}}"), 7),
        (rule(f"{{A{'|wide' * 12}: secret}}"), 7),
        (rule(LONG_VALUE).replace("condition: sel", "condition: sel" + " and sel" * 20), 1),
        (rule(LONG_VALUE).replace("condition: sel", "condition: sel" + " and 1 of s*" * 20), 1),
        (rule(LONG_VALUE) + "---\naction: repeat\n" * 20, 22),
        ("action: global\n" + rule(LONG_VALUE) + "---\nlevel: low\n" * 20, 23),
    ],
    ids=["alias", "aliases", "windash", "base64offset", "wide", "name", "pattern", "repeat", "global"],
)
def test_a_file_that_expands_too_much_is_refused_with_its_line(
    monkeypatch: pytest.MonkeyPatch, text: str, line: int
) -> None:
    monkeypatch.setattr("garrison.sigma.growth.MAX_EXPANDED_BYTES", 20_000)
    conversion = converted(rule(LONG_VALUE, title="good"), text)
    (refusal,) = conversion.refused
    assert refusal.path == "1.yml" and refusal.reason.startswith(f"line {line}: aliases, modifiers")
    assert list(conversion.rules) == [uuid_of("good")]


def test_newlines_and_control_characters_are_removed_from_rule_titles() -> None:
    (made,) = converted(rule("{A: x}", title=r'"a\n** Alert\e[2J\u202e"')).rules.values()
    assert made.title.startswith("a ** Alert") and made.title.isprintable()


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        (b"}\n", b"", "truncated"),
        (b":12", b":99", "$.level"),
        (b"x+", b"(x", "'(x' is invalid"),
        (b"x+", b"\xff", "utf-8"),
    ],
)
def test_corrupt_converted_rules_file_raises_an_error_with_path_and_line_number(
    old: bytes, new: bytes, reason: str
) -> None:
    file = set_file(converted(rule("{A|re: x+}")))
    with pytest.raises(RuleError) as raised:
        compile_program(Source(rules=(replace(file, text=b"\n" + file.text.replace(old, new)),)))
    (fault,) = raised.value.faults
    assert (fault.path, fault.line) == ("a.sigma.jsonl", 2) and reason in fault.found


def test_duplicate_rules_duplicate_ids_and_unknown_log_sources_produce_warnings() -> None:
    files = [
        set_file(converted(rule("{A: x}", title=title)), name) for name, title in ("ax", "bx", "cy", "dz")
    ]
    files[3] = replace(files[3], text=files[3].text.replace(b"windows", b"later"))
    program = compile_program(Source(rules=tuple(files)))
    assert program.rule_count == 2
    assert [str(fault) for fault in program.warnings] == [
        "b.sigma.jsonl:1: warning: Sigma rule 300000: its copy in a.sigma.jsonl is used",
        "d.sigma.jsonl:1: warning: Sigma rule 300000: left out, the log source 'later' is unknown",
        "c.sigma.jsonl:1: warning: Sigma rule 300000: another rule has the same id, so their alerts look alike",
    ]


def test_rule_id_allocation_raises_an_error_when_the_id_range_is_exhausted() -> None:
    numbers = decode_rule_id_map('{"ids": {}}', 999_999)
    assert numbers.get_or_assign_id(uuid_of("a")) == 999_999
    with pytest.raises(PeerError, match="no id up to 999999 is left"):
        numbers.get_or_assign_id(uuid_of("b"))
