"""Rule files: their structure, variables, attributes and fault messages."""

from __future__ import annotations

import pytest

from tests.analysis.lab import BASE, DECODERS, Lab, child, faults, rule, told

GOOD = "<description>x</description>"


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("\n<!-- only this -->", "my.xml:1: error: a file without a <group>; expected"),
        ("  \n", "my.xml:1: error: a file without a <group>"),
        ('<var name="X">1</var>', "my.xml:1: error: a file without a <group>"),
        ("<rules />", "my.xml:1: error: unknown root element <rules>; expected"),
        ('<group name="g," >\n</group>', "my.xml:1: error: a group without rules; expected"),
        (
            '<group name="g,"><rules/></group>',
            "my.xml:1: error: unknown element <rules> in a group; expected <rule>",
        ),
        (
            f'<group><rule id="101" level="3">{GOOD}</rule></group>',
            "my.xml:1: error: <group> without a name",
        ),
        (
            f'<group name="g," id="1"><rule id="101" level="3">{GOOD}</rule></group>',
            "my.xml:1: error: <group> without a name, or with other attributes",
        ),
        ('<?xml version="1.0"?>', "my.xml:1: error: <?xml ...?> is not supported; remove this line"),
        (
            "<group><![CDATA[ x ]]></group>",
            "my.xml:1: error: CDATA sections are not supported; write plain text, with \\< for",
        ),
        (
            '<group name="g,">\n<rule id="101" level="3">x < y</rule></group>',
            "my.xml:2: error: '<' without an element name",
        ),
        (
            '<group name="g,">\n<rule id="101" level="3"></Rule></group>',
            "my.xml:2: error: </Rule> while <rule> is open",
        ),
        (
            '<group name="g,">\n<rule id="1" id="2" level="3"></rule></group>',
            "my.xml:2: error: attribute id twice",
        ),
        ('<group name="g,">\n<!-- never closed', "my.xml:2: error: a comment is never closed"),
    ],
)
def test_an_invalid_file_structure_is_refused_with_an_error(text: str, fault: str) -> None:
    from garrison.analysis.fault_report import DiagnosticReport
    from garrison.analysis.rules.file import read_rule_file

    report = DiagnosticReport("my.xml")
    assert read_rule_file(text.encode(), report) == []
    assert [str(each)[: len(fault)] for each in report.faults] == [fault]


def test_a_rule_file_with_stray_text_comments_and_mixed_case_tags_loads() -> None:
    assert told("") == []
    text = f"""\xef\xbb\xbf stray <!-- a --> text
    <var name="TEN">10</var>
    <GROUP NAME='a,'> stray <Rule Id='101' LEVEL='5'
       > stray <if_sid>$TEN|100</if_sid> {GOOD}</Rule></GROUP>
    <group name="b,"><var name="YY">zz</var><rule id="102" level="5"><if_sid>100</if_sid><match>$YY</match>{GOOD}</rule>
    </group>"""
    assert [line.partition(":")[2] for line in told(text)] == [
        "4: warning: rule 101: <if_sid> is '10|100': the rule is left out; write ids separated by commas or blanks"
    ]
    assert Lab(text).ids("zz", "a") == [102, 100]


@pytest.mark.parametrize(
    ("variables", "text", "log", "matches"),
    [
        ('<var name="A">u=</var>', "$A", "$A", True),  # two bytes are never filled in
        ('<var name="AB">u=</var>', "$ab|zz", "u=", True),
        ('<var name="AB">u=</var>', "zz|$AB", "u=", True),
        ('<var name="AB">u=</var>', "$AB,x", "u=,x", True),
        ('<var name="AB">u=</var>', "a$ b", "a$ b", True),
        ('<var name="AB">$CD</var><var name="CD">q</var>', "$AB", "$CD", True),
        ("", "$AB", "$AB", True),
    ],
)
def test_variables_are_substituted_in_rules(variables: str, text: str, log: str, matches: bool) -> None:
    lab = Lab(f'{variables}<group name="g,">{child(101, f"<match>{text}</match>")}</group>')
    assert lab.ids(log) == [101 if matches else 100]


def test_all_unknown_variables_are_reported_at_once() -> None:
    rules = (
        child(101, "<match>$NO</match>")
        + "\n"
        + child(102, "<match>$NOR</match>")
        + child(103, "", parent="101")
    )
    assert told(f'<var name="YES">y</var>\n<group name="g,">{rules}</group>') == [
        "my.xml:2: error: unknown variable $NO; variables defined above it: $yes",
        "my.xml:3: error: unknown variable $NOR; variables defined above it: $yes",
    ]


@pytest.mark.parametrize(
    ("attributes", "fault"),
    [
        ('level="5"', "error: <rule> without id"),
        ('id="101"', "error: rule 101: <rule> without level"),
        ('id="1234567" level="5"', 'error: id="1234567" of a rule; use a number of at most 6 digits'),
        ('id=" 101" level="5"', 'error: id=" 101" of a rule'),
        ('id="101" level="17"', 'error: rule 101: level="17"; use a number from 0 to 16'),
        ('id="101" level="high"', 'error: rule 101: level="high"; use a number from 0 to 16'),
        ('id="101" level="5" frequency="1"', 'error: rule 101: frequency="1"; use a number from 2 to 9999'),
        ('id="101" level="5" frequency="10000"', 'error: rule 101: frequency="10000"'),
        ('id="101" level="5" timeframe="5m"', 'error: rule 101: timeframe="5m"; use a number'),
        ('id="101" level="5" ignore="-1"', 'error: rule 101: ignore="-1"; use a number'),
        ('id="101" level="5" maxsize=""', 'error: rule 101: maxsize=""; use a number'),
        ('id="101" level="5" overwrite="YES"', 'error: rule 101: overwrite="YES"; use yes or no'),
        (
            'id="101" level="5" severity="3"',
            "error: rule 101: unknown attribute severity of <rule>; use one of id",
        ),
        ('id="101" level="5" noalert="yes"', 'warning: rule 101: noalert="yes" has no effect; use 0 or 1'),
    ],
)
def test_an_invalid_rule_attribute_is_reported_exactly_once_with_file_and_line(
    attributes: str, fault: str
) -> None:
    lines = told(f"<rule {attributes}><if_sid>100</if_sid>{GOOD}</rule>")
    assert len(lines) == 1 and lines[0].startswith(f"my.xml:1: {fault}"), lines


def test_numeric_rule_attributes_are_truncated_to_their_maximum_digit_count() -> None:
    lab = Lab(
        child(101, "", 'LEVEL="05" timeframe="1234567" ignore="12345678" maxsize="00012" frequency="0002"')
    )
    made = lab.program.rules[-1]
    assert (made.info.level, made.info.timeframe_s, made.ignore_s) == (5, 12345, 123456)
    assert lab.ids("a") == [101]  # of 00012 four digits are 0001


def test_an_empty_rule_or_one_without_description_is_an_error() -> None:
    assert told('<rule id="101" level="5"><match>a</match></rule>') == [
        "my.xml:1: error: rule 101: a rule without a description; add <description>"
    ]
    assert told('<rule id="101" level="5"></rule>') == [
        "my.xml:1: error: rule 101: a rule without any element; expected <description> at least"
    ]
    assert told('<rule id="101" level="5"><if_sid>100</if_sid><description></description></rule>') == []


def test_a_malformed_xml_file_gives_one_error_and_no_follow_up_errors_in_dependent_rules() -> None:
    """Rules and decoders of a broken file cause no second fault."""
    broken = BASE.replace("<description>tst</description>", "<description>tst</descr>")
    lines = [str(fault) for fault in faults(child(101, "<decoded_as>tst</decoded_as>"), base=broken)]
    assert lines == ["base.xml:4: error: </descr> while <description> is open; expected </description>"]
    decoders = DECODERS.replace("</decoder>", "</decode>", 1)
    lines = told(child(101, "<decoded_as>tst</decoded_as>"), decoders=decoders)
    assert len(lines) == 1 and lines[0].startswith("decoders.xml:2: error: </decode>")


def test_children_of_an_invalid_decoder_produce_no_follow_up_errors() -> None:
    decoders = """
<decoder name="top"><prematch>^\\[</prematch></decoder>
<decoder name="one"><parent>top</parent><prematch>a</prematch></decoder>
<decoder name="two"><parent>nobody</parent><prematch>a</prematch></decoder>
"""
    lines = told("", decoders=DECODERS + decoders)
    assert [line for line in lines if "'top'" in line] == []
    assert len(lines) == 2 and "does not compile" in lines[0] and "'nobody'" in lines[1]


def test_a_rule_file_error_includes_its_line_and_column_number() -> None:
    text = '<group name="g,">\n  <rule id="101" level="5">\n    <description>a</description> <nonsense />\n  </rule></group>'
    assert [(fault.line, fault.column) for fault in faults(text)] == [(3, 34)]


def test_the_rule_fingerprint_is_unaffected_by_blank_lines_and_comments() -> None:
    def definition(text: str, root: str = "g,") -> bytes:
        return Lab(text, root=root).program.rules[-1].definition

    plain = child(101, "<match>a</match>")
    assert definition(plain) == definition("\n\n" + plain.replace("<match>", "<!-- new --><match>"))
    assert definition(plain) != definition(plain.replace(">a<", ">b<"))
    assert definition(plain) != definition(plain, root="h,")
    assert definition(plain) != definition(plain.replace("<match>", '<match negate="yes">'))
    assert definition(plain + rule(101, "", 'level="5" overwrite="yes"')) != definition(plain)
