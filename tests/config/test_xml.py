"""The reader of configuration files: line numbers, limits, refused content, and its running time."""

from __future__ import annotations

import contextlib

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from garrison.config.xml import MAX_BYTES, XmlElement, decode_xml, encode_element
from garrison.core.errors import ConfigError, Diagnostic
from tests.support.cost import cost_s


def fault_of(text: str) -> Diagnostic:
    with pytest.raises(ConfigError) as error:
        decode_xml(text, "x.conf")
    (fault,) = error.value.faults
    return fault


def test_parser_returns_root_elements_with_line_numbers_attributes_and_text() -> None:
    document = decode_xml('\ufeff<?xml version="1.0"?>\n<a x="1">\n <b> t </b>\n</a>\n\n<c/>', "x")
    first, second = document.children
    assert (first.name, first.line, first.attributes) == ("a", 2, {"x": "1"})
    assert first.children == [XmlElement("b", 3, raw=" t ", text="t")]
    assert (second.name, second.line, second.text) == ("c", 6, "")
    assert [leaf.name for leaf in document.iter_leaves()] == ["b"]


def test_comments_are_removed_and_line_numbers_are_kept() -> None:
    document = decode_xml("<!-- a -- b\n--- --><a>x<!-- <b>\n-->y</a>\n<c/>", "x")
    assert [(root.name, root.line) for root in document.children] == [("a", 2), ("c", 4)]
    assert document.children[0].raw == "x\ny"


@pytest.mark.parametrize(
    ("written", "read"),
    [
        ("a && b", "a && b"), ("a & b", "a & b"), ("a&b=1", "a&b=1"), ("&amp;&lt;&gt;&quot;&apos;&#65;", "&<>\"'A"),
        ("http://x/?a=1&b=2;c", "http://x/?a=1&b=2;c"),
        *((text, text) for text in ("id 2>&1; id", "a&b;c", "&#0;&#xD800;&#9999999;&#x;", "[[ -f x ]]>/dev/null")),
    ],
)  # fmt: skip
def test_escaped_and_bare_ampersands_are_accepted(written: str, read: str) -> None:
    (root,) = decode_xml(f"<a>{written}</a>", "x").children
    assert root.text == read


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("<a>\n<b>\n</a>", "x.conf:3: error: invalid XML: mismatched tag; first close <b> of line 2"),
        ("<a>", "x.conf:1: error: invalid XML: mismatched tag; first close <a> of line 1"),
        ("</a>", "x.conf:1: error: invalid XML: mismatched tag; remove this closing tag, because no element is open"),
        ("<a>\n1 < 2</a>", "x.conf:2: error: invalid XML: not well-formed (invalid token); write &lt; for a plain '<', and put the values of attributes in quotes"),
        ("\n<!DOCTYPE a>\n<a/>", "x.conf:2: error: <!DOCTYPE> is not allowed here; remove it"),
        ('<a/>\n<!entity x "y">', "x.conf:2: error: <!ENTITY> is not allowed here; write the value itself instead of the entity"),
        ("<a>\n<![CDATA[yes]]></a>", "x.conf:2: error: CDATA is not allowed here; write plain text, with &lt; for <"),
        ("<!- x ->", "x.conf:1: error: '<!' begins no comment here; write comments as <!-- text -->"),
        ("<a/>\n<!-- x", "x.conf:2: error: the comment that begins here has no end; end it with -->"),
        ("<a>\n<?php x?></a>", "x.conf:2: error: <?...?> is not allowed here; remove it"),
        ("<a>" * 32, "x.conf:1: error: elements are nested too deeply; at most 31 levels are allowed"),
        ("<a/>" * 20000, "x.conf:1: error: the file has too many elements; at most 19999 are allowed"),
        ("<a " + " ".join(f'a{n}="1"' for n in range(49)) + "/>", "x.conf:1: error: <a> has too many attributes; at most 48 are allowed"),
        ('<a b="1" b="2"/>', "x.conf:1: error: invalid XML: duplicate attribute"),
        ("x" * (MAX_BYTES + 1), f"x.conf: error: the file is too large; at most {MAX_BYTES} bytes are allowed"),
        ("<a>\0</a>", "x.conf:1: error: invalid XML: not well-formed (invalid token); write &lt; for a plain '<', and put the values of attributes in quotes"),
        ("<a>\ud800</a>", "x.conf:1: error: invalid XML: not well-formed (invalid token); write &lt; for a plain '<', and put the values of attributes in quotes"),
        ("</configuration-of-garrison>", "x.conf:1: error: invalid XML: not well-formed (invalid token); write &lt; for a plain '<', and put the values of attributes in quotes"),
        ("</configuration-of-garrison><configuration-of-garrison>", "x.conf:1: error: invalid XML: junk after document element"),
    ],
)  # fmt: skip
def test_malformed_or_forbidden_xml_raises_an_error_with_the_line_number(text: str, told: str) -> None:
    assert str(fault_of(text)) == told


@pytest.mark.parametrize(
    "text",
    [
        "x<a/>" * 200_000, "<a>" * 300_000, "<a " + 'b="" ' * 150_000 + "/>", "<!--" * 200_000, "<!-- -->" * 100_000,
        "&" * 900_000, "&a" * 450_000, "&amp;" * 200_000, "<" * 900_000, "<?xml " + " " * 900_000, " " * 1_000_000 + "<?xml",
        "<a>" + "x\n" * 450_000 + "</a>", "&" + "a" * 900_000,
    ],
    ids=lambda text: text[:12],
)  # fmt: skip
def test_xml_bombs_are_processed_within_a_second(text: str) -> None:
    def read() -> None:
        with contextlib.suppress(ConfigError):
            decode_xml(text, "x")

    assert cost_s(read, 1.0) < 1.0  # quadratic ones take minutes


PIECES = st.sampled_from(
    ["<", ">", "</", "/>", "<!--", "-->", "<![CDATA[", "]]>", "<!DOCTYPE", "<?x", "?>", "&", ";", "&amp;", "a", "b", " ", "\n",
     "=", '"', "'", "\0", "é", "\ufeff", "\ud800", "<a>", "</a>", 'x="1"', "configuration-of-garrison"]
)  # fmt: skip


@settings(max_examples=400)
@given(st.lists(PIECES, max_size=40).map("".join))
def test_arbitrary_text_is_parsed_or_raises_one_error_with_a_valid_line_number(text: str) -> None:
    try:
        document = decode_xml(text, "x")
    except ConfigError as error:
        (fault,) = error.faults
        assert 1 <= fault.line <= text.count("\n") + 1
    else:
        assert all(1 <= leaf.line <= text.count("\n") + 1 for leaf in document.iter_leaves())


def test_a_backslash_escapes_an_angle_bracket() -> None:
    """Queries of the Windows event channel contain such brackets."""
    query = r'\<QueryList>\<Select Path="System">*[System[(Level&lt;=3)]]\</Select>\</QueryList>'
    found = decode_xml(f"<a><query>{query}</query><path>C:\\\\</path></a>", "x").children[0]
    assert [child.text for child in found.children] == [query.replace("&lt;", "<"), "C:\\\\"]
    with pytest.raises(ConfigError) as error:
        decode_xml("<a>\n<location>C:\\logs\\</location></a>", "x")
    assert error.value.faults[0].expected.startswith("remove the backslash before </location>")


def test_xml_element_round_trips_through_encode_and_decode() -> None:
    text = '<a b="&quot;1&quot; &lt; 2"><c>x &amp; y</c><d><e>1</e></d></a>'
    element = decode_xml(text, "x").children[0]
    again = decode_xml(encode_element(element), "x").children[0]
    assert (again.attributes, again.children[0].text) == ({"b": '"1" < 2'}, "x & y")
    assert again.children[1].children[0].text == "1"
