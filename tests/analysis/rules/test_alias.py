"""`<alias>`: common names for the fields of a product."""

from __future__ import annotations

import json

import pytest

from garrison.analysis.event import Arrival
from tests.analysis.lab import Lab, child, told


def test_a_field_alias_copies_the_first_valid_source_field_but_never_overwrites_its_target() -> None:
    lab = Lab(
        child(101, '<alias name="srcip">a, b.c</alias>')
        + child(102, "<srcip>192.0.2.1</srcip>", parent="101")
    )
    logs = '{"a":"AWS Internal","b":{"c":"192.0.2.1"}}', '{"a":"192.0.2.1","srcip":"192.0.2.2"}', "{}"
    assert lab.ids(*logs) == [102, 101, 101]


@pytest.mark.parametrize(
    ("text", "address"),
    [
        (b"192.0.2.1:443", b"192.0.2.1"),
        (b"::ffff:192.0.2.1", b"192.0.2.1"),
        (b"[2001:db8::1]:443", b"2001:db8::1"),
        (b'["2001:db8::1","192.0.2.1"]', b"2001:db8::1"),
        (b"192.0.2.1.example.org", None),
        (b"192.0.2.1; id", None),
        (b"cafe", None),
    ],
)
def test_an_alias_for_an_address_takes_the_bare_ip_or_nothing_for_text_that_is_not_an_address(
    text: bytes, address: bytes | None
) -> None:
    lab = Lab(child(101, '<alias name="srcip">a</alias>'))
    assert lab.analyze(json.dumps({"a": text.decode()})).event.static.get("srcip") == address


@pytest.mark.parametrize(
    ("option", "text", "value"),
    [
        (r'pattern="user=(\w*)|by (\w+)"', "by ana", b"ana"),
        (r'pattern="user=(\w*)|by (\w+)"', "user=", b"second"),
        (r'pattern="user=(\w*)|by (\w+)"', "x" * 5_000 + " user=ana", b"ana"),
        ('decode="url"', r"a+%42%2543%u0044\x45", b"a BCDE"),
        ('decode="url"', "%252541 100% %4 %zz", b"%41 100% %4 %zz"),
    ],
)
def test_an_alias_selects_a_part_of_its_source_or_decodes_it(option: str, text: str, value: bytes) -> None:
    lab = Lab(child(101, f'<alias name="c" {option}>a, b</alias>'))
    assert lab.analyze(json.dumps({"a": text, "b": "user=second"})).event.by_name[b"c"] == value


@pytest.mark.parametrize(
    "text",
    [
        "<alias>a</alias>",
        '<alias name="a" />',
        '<alias name="hostname">a</alias>',
        '<alias name="a" decode="hex">b</alias>',
        '<alias name="a" pattern="(?:b)">b</alias>',
        '<alias name="a" pattern="(b">b</alias>',
    ],
)
def test_an_invalid_alias_element_is_reported_with_file_and_line(text: str) -> None:
    (fault,) = told(child(101, text))
    assert "my.xml:1" in fault and "<alias>" in fault


def test_applying_an_alias_does_not_modify_an_earlier_copy_of_the_event() -> None:
    analyzer = Lab(child(101, '<alias name="b">a</alias>')).analyzer
    decoded = analyzer.decode(Arrival("1", b"x", b'Dec 10 10:00:00 host tst: {"a":"1"}', 0.0))
    assert decoded is not None
    verdict, _ = analyzer.core.analyze(decoded)
    assert verdict is not None and verdict.event.by_name[b"b"] == b"1"
    assert decoded.event.dynamic == list(decoded.event.by_name.items()) == [(b"a", b"1")]
