"""Log formats against recorded events of a stock agent (captures/event-kinds.json)."""

from __future__ import annotations

import json

import pytest

from garrison.agent.sources.formats import (
    OutFormatValues,
    apply_out_format,
    format_command_events,
    make_log_format,
)
from garrison.agent.sources.tail import LineSplitter
from garrison.config.model import LabelConfig, LocalfileConfig
from garrison.config.sections.log_pattern import BadPattern


def texts(log_format: str, content: bytes, labels: dict[str, str] | None = None) -> list[bytes]:
    pairs = tuple(LabelConfig(key=key, value=value) for key, value in (labels or {}).items())
    collect = make_log_format(LocalfileConfig(log_format=log_format, labels=pairs))
    assert collect is not None
    return [text.text for line in LineSplitter(0).feed(content) for text in collect.feed(line)]


def test_plain_lines_are_sent_unchanged() -> None:
    assert texts("syslog", b"a\r\n\n#!-agent shutdown \n") == [b"a\r", b"", b"#!-agent shutdown "]


def test_json_log_lines_are_minified_and_get_the_configured_labels() -> None:
    content = (
        b'{ "user" : "demo", "n": 1.5, "deep": {"a": [1, 2, 3]} }\n"no object"\n{broken\n[1]\n{"x":NaN}\n'
    )
    assert texts("json", content, {"env": "demo"}) == [
        b'{"user":"demo","n":1.5,"deep":{"a":[1,2,3]},"env":"demo"}'
    ]


def test_audit_records_of_one_event_are_joined_without_truncation() -> None:
    first, second = b"type=SYSCALL msg=audit(1.2:3): a", b"type=CWD msg=audit(1.2:3): b"
    long = b"type=EXECVE msg=audit(1.2:4): " + b"a" * 40_000
    content = b"\n".join([first, second, long, long, b"other", b"waits", b""])
    assert texts("audit", content) == [first + b" " + second, long, long, b"other"]


def test_excessively_nested_json_log_lines_are_dropped() -> None:
    assert texts("json", b"[" * 50_000 + b"\n" + b'{"a":' * 20_000 + b"\n") == []


def test_json_keeps_non_utf8_bytes() -> None:
    assert texts("json", b'{"a":"caf\xe9"}\n') == [b'{"a":"caf\xe9"}']


def test_the_multi_line_format_joins_a_fixed_number_of_lines_into_one_event() -> None:
    assert texts("multi-line:3", b"first\nsecond\nthird\nfourth\n") == [b"first second third"]


def test_a_multiline_event_ends_at_the_offset_after_its_last_line() -> None:
    collect = make_log_format(LocalfileConfig(log_format="multi-line:2"))
    assert collect is not None
    ends = [text.end for line in LineSplitter(0).feed(b"a\nb\nc\nd\n") for text in collect.feed(line)]
    assert ends == [4, 8]


TRACE = b"2026 one\n  at a\n  at b\n2026 two\n2026 three end\n"


@pytest.mark.parametrize(
    ("pattern", "match", "replace", "expected"),
    [
        ("^2026", "start", "no-replace", [b"2026 one\n  at a\n  at b", b"2026 two", b"2026 three end"]),
        ("^2026", "start", "wspace", [b"2026 one   at a   at b", b"2026 two", b"2026 three end"]),
        ("at b$|end$", "end", "none", [b"2026 one  at a  at b", b"2026 two2026 three end"]),
        ("one(.|\n)*two", "all", "tab", [b"2026 one\t  at a\t  at b\t2026 two", b"2026 three end"]),
    ],
)
def test_the_multiline_regex_format_joins_lines_into_events_at_regex_matches(
    pattern: str, match: str, replace: str, expected: list[bytes]
) -> None:
    config = LocalfileConfig(
        log_format="multi-line-regex",
        multiline_regex=pattern,
        multiline_match=match,
        multiline_replace=replace,
    )
    collect = make_log_format(config)
    assert collect is not None and collect.quiet_s is None
    found = [text for line in LineSplitter(0).feed(TRACE) for text in collect.feed(line)]
    found += collect.finish()
    assert [text.text for text in found] == expected
    assert found[-1].end == len(TRACE)


def test_the_multiline_regex_format_requires_a_regex() -> None:
    for pattern in (None, "(", ""):
        with pytest.raises(BadPattern):
            make_log_format(LocalfileConfig(log_format="multi-line-regex", multiline_regex=pattern))


@pytest.mark.parametrize(
    "name", ["eventlog", "multi-line:0", "multi-line:x", "multi-line:9999999", "nosuch", ""]
)
def test_make_log_format_returns_none_for_an_unsupported_format(name: str) -> None:
    assert make_log_format(LocalfileConfig(log_format=name)) is None


def test_command_format_emits_an_event_per_output_line_and_full_command_format_one_event() -> None:
    command = "printf 'alpha one\\n\\nbeta two\\n'"
    assert format_command_events("command", command, b"alpha one\n\nbeta two\n") == [
        b"ossec: output: 'printf 'alpha one\\n\\nbeta two\\n'': alpha one",
        b"ossec: output: 'printf 'alpha one\\n\\nbeta two\\n'': ",
        b"ossec: output: 'printf 'alpha one\\n\\nbeta two\\n'': beta two",
    ]
    assert format_command_events("full_command", "demo table", b"row 1\n\nrow 2\nrow 3\n") == [
        b"ossec: output: 'demo table':\nrow 1\nrow 2\nrow 3"
    ]
    assert format_command_events("full_command", "quiet", b"\n\n") == []


def test_out_format_substitutes_its_variables() -> None:
    place = OutFormatValues(location="/var/log/fmt.log", hostname="demo-host", timestamp="Nov 25 01:51:24")
    pattern = "tag=$(location) host=$(hostname) msg=$(log) $(nosuch)"
    assert apply_out_format(pattern, b"plain text", place) == (
        b"tag=/var/log/fmt.log host=demo-host msg=plain text $(nosuch)"
    )
    quoted = apply_out_format('{"m":"$(json_escaped_log)"}', b'say "x"\t', place)
    assert json.loads(quoted) == {"m": 'say "x"\t'}
