"""Rules that count earlier events: the examples of docs/protocol/rules.md 5, 9."""

from __future__ import annotations

import json
import random

import pytest

from garrison.analysis.source import Thresholds
from tests.analysis.lab import BASE, Lab, child, count_evicted, rule, told


def counted(number: int, attributes: str = 'level="10"', inside: str = "", sid: int = 100) -> str:
    return rule(number, f"<if_matched_sid>{sid}</if_matched_sid>{inside}", attributes)


def group(number: int, pattern: str, attributes: str = 'level="10" frequency="3"', inside: str = "") -> str:
    return rule(number, f"<if_matched_group>{pattern}</if_matched_group>{inside}", attributes)


def spelled(text: str) -> list[int]:
    """Return `100*3 101` as [100, 100, 100, 101]."""
    found: list[int] = []
    for word in text.split():
        number, _, times = word.partition("*")
        found += [int(number)] * int(times or 1)
    return found


EQUAL = [
    (counted(101, 'level="10" frequency="4"'), "100*3 101 100*3 101 100*3 101 100"),
    (counted(101, 'level="10" frequency="2"'), "100 101*6"),
    (counted(101), "100 101*6"),
    (group(101, "g"), "100 100 101 100 100 101 100 100"),
    (
        '<rule id="101" level="10" frequency="3"><if_matched_group>g</if_matched_group>'
        "<description>a</description></rule>"
        + rule(102, "<if_matched_sid>100</if_matched_sid><srcip>9.9.9.9</srcip>", 'level="10" frequency="3"'),
        "100 100 101 100 100 101 100 100",  # Wazuh gives 100*8: see docs/differences.md
    ),
    (
        counted(101, 'level="8" frequency="3"') + child(102, "", parent="101"),
        "100 100 102 100 100 102 100 100",
    ),
    (
        counted(101, 'level="8" frequency="3"') + counted(102, 'level="10" frequency="5"'),
        "100 100 101 100 100 102 100 100 101 100 100 102 100 100",
    ),
    (
        counted(101, 'level="10" frequency="4"', "<same_location />")
        + counted(102, 'level="10" frequency="3"'),
        "100 100 102 100 100 102 100 100 102",
    ),
    (
        counted(101, 'level="10" frequency="3"') + counted(102, 'level="8" frequency="4"'),
        "100 100 101 100 100 101",
    ),
    (
        counted(101, 'level="10" frequency="3" noalert="1"') + counted(102, 'level="9" frequency="3"'),
        "100*6",
    ),
    (
        counted(101, 'level="8" frequency="2"') + counted(102, 'level="10" frequency="2"', sid=101),
        "100 101 102*5",
    ),
    (child(102, "", 'level="3"') + counted(101, 'level="10" frequency="2"'), "102*6"),
    (group(101, "^g,$", inside="<if_sid>100</if_sid>"), "100 100 101 100 100"),
    (group(101, "!zz", inside="<program_name>tst</program_name><if_sid>100</if_sid>"), "100 100 101 100 100"),
    (group(101, "auth"), "100*6"),
]


@pytest.mark.parametrize(("rules", "expected"), EQUAL, ids=range(len(EQUAL)))
def test_a_frequency_rule_fires_when_the_event_count_reaches_its_threshold(rules: str, expected: str) -> None:
    wanted = spelled(expected)
    assert Lab(rules).ids(*["a"] * len(wanted)) == wanted


def test_group_frequency_rule_ignores_matches_of_rules_loaded_after_it() -> None:
    rules = group(101, "g,") + child(103, "<group>auth,</group>")
    assert Lab(rules).ids(*["a"] * 8) == [103] * 8
    late = group(101, "auth,", inside="<if_sid>100</if_sid>") + child(
        103, "<group>auth,</group>", 'level="3"'
    )
    assert Lab(late).ids(*["a"] * 4) == [103] * 4


TWO_PARENTS = """
<group name="g,">
  <rule id="1" level="0" noalert="1"> <description>root</description> </rule>
  <rule id="98" level="0"> <program_name>^tst</program_name> <description>a</description> </rule>
  <rule id="99" level="0"> <program_name>^tst</program_name> <description>b</description> </rule>
  <rule id="100" level="5"> <if_sid>98,99</if_sid> <group>auth,</group> <description>c</description> </rule>
</group>"""


def test_a_match_of_a_two_parent_rule_counts_twice_in_if_matched_group_once_in_if_matched_sid() -> None:
    by_group = Lab(group(101, "auth", 'level="10" frequency="4"'), base=TWO_PARENTS)
    assert by_group.ids(*["a"] * 8) == spelled("100 100 101 100 100 101 100 100")
    by_id = Lab(counted(101, 'level="10" frequency="4"'), base=TWO_PARENTS)
    assert by_id.ids(*["a"] * 8) == spelled("100*3 101 100*3 101")


def test_if_matched_group_counts_events_of_all_rules_in_the_group() -> None:
    rules = (
        child(103, "<match>three</match><group>au,</group>")
        + child(104, "<match>four</match><group>au,</group>")
        + group(101, "au", 'level="10" frequency="4"')
    )
    logs = ["three", "four", "x", "three", "four", "three"]
    assert Lab(rules, root="z,").ids(*logs) == [103, 104, 100, 103, 101, 103]


def test_frequency_rule_fires_when_if_sid_and_if_matched_sid_are_different_rules() -> None:
    rules = child(102, "", parent="200", attributes='level="3"') + rule(
        101, "<if_sid>102</if_sid><if_matched_sid>100</if_matched_sid>", 'level="10" frequency="3"'
    )
    lab = Lab(rules)
    asked = [("tst", 100), ("tst", 100), ("oth", 101), ("oth", 102), ("tst", 100)]
    assert [lab.id("a", program=program) for program, _ in asked] == [expected for _, expected in asked]


def test_frequency_rule_never_fires_if_its_if_matched_sid_does_not_exist() -> None:
    lab = Lab(
        rule(101, "<if_sid>100</if_sid><if_matched_sid>777</if_matched_sid>", 'level="10" frequency="2"')
    )
    assert lab.ids("a", "a", "a") == [100, 100, 100]


def test_same_srcip_counts_events_separately_for_each_source_address() -> None:
    rules = counted(101, 'level="10" frequency="3"', "<same_srcip />")

    def logs(letters: str) -> list[str]:
        return [f'{{"srcip":"{letter}"}}' for letter in letters.split()]

    assert Lab(rules).ids(*logs("a b a c a a a a")) == spelled("100*4 101 100 100 101")
    assert Lab(rules).ids(*logs("a b a b a b a a a")) == spelled("100*4 101 101 100 100 101")


LIKE = [
    ("<same_user />", '{"dstuser":"a"}', '{"dstuser":"a"}', True),
    ("<same_user />", '{"dstuser":"a"}', '{"dstuser":"A"}', False),
    ("<same_user />", '{"srcuser":"a"}', '{"srcuser":"a"}', False),
    ("<same_srcuser />", '{"srcuser":"a"}', '{"srcuser":"a"}', True),
    ("<same_id /><same_url />", '{"id":"1","url":"/"}', '{"id":"1","url":"/"}', True),
    ("<same_id /><same_url />", '{"id":"1","url":"/"}', '{"id":"1","url":"/a"}', False),
    ("<same_src_port />", '{"srcport":"1"}', '{"srcport":"1"}', True),
    ("<same_location />", "a", "b", True),
    ("<different_location />", "a", "b", False),
    ("<different_srcip />", '{"srcip":"a"}', '{"srcip":"b"}', True),
    ("<different_srcip />", '{"srcip":"a"}', '{"srcip":"a"}', False),
    ("<not_same_source_ip />", '{"srcip":"a"}', '{"x":"a"}', True),
    ("<different_srcip />", '{"x":"a"}', '{"x":"b"}', True),
    ("<same_field>x</same_field>", '{"x":"a"}', '{"X":"a"}', True),
    ("<same_field>X</same_field>", '{"x":"a"}', '{"x":"a"}', True),
    ("<same_field>x</same_field>", '{"x":"a"}', '{"x":"b"}', False),
    ("<same_field>srcip</same_field>", '{"srcip":"a","x":"1"}', '{"srcip":"a","x":"1"}', False),
    ("<same_field></same_field>", '{"x":"a"}', '{"x":"a"}', False),
    ("<same_field>x</same_field>", "a", "a", False),
    ("<different_field>x</different_field>", '{"x":"a"}', '{"x":"b"}', True),
    ("<different_field>x</different_field>", '{"x":"a"}', '{"x":"a"}', False),
    ("<not_same_field>x</not_same_field>", '{"x":"a"}', '{"y":"a"}', True),
    ("<not_same_field>x</not_same_field>", "a", '{"y":"a"}', True),
    ("<not_same_field>x</not_same_field>", "a", "a", False),
    ("<same_srcip /><different_user />", '{"srcip":"a","dstuser":"1"}', '{"srcip":"a","dstuser":"2"}', True),
    ("<same_srcip /><different_user />", '{"srcip":"a","dstuser":"1"}', '{"srcip":"a","dstuser":"1"}', False),
]


@pytest.mark.parametrize(("inside", "before", "now", "expected"), LIKE, ids=range(len(LIKE)))
def test_same_and_different_field_options_compare_current_with_earlier_event(
    inside: str, before: str, now: str, expected: bool
) -> None:
    assert Lab(counted(101, 'level="10" frequency="2"', inside)).ids(before, now) == [
        100,
        101 if expected else 100,
    ]


def test_different_srcip_compares_earlier_events_only_with_the_current_event() -> None:
    lab = Lab(counted(101, 'level="10" frequency="3"', "<different_srcip />"))
    assert lab.ids('{"srcip":"A"}', '{"srcip":"A"}', '{"srcip":"B"}') == [100, 100, 101]


def xy(text: str) -> list[str]:
    return [f'{{"x":"{pair[0]}","y":"{pair[1]}"}}' for pair in text.split()]


def test_same_field_needs_all_listed_fields_equal_and_not_same_field_needs_one_to_differ() -> None:
    different = counted(
        101,
        'level="10" frequency="2"',
        "<not_same_field>x</not_same_field><not_same_field>y</not_same_field>",
    )
    assert Lab(different).ids(*xy("XY QY RS RT ZU")) == [100, 100, 101, 101, 101]
    same = counted(101, 'level="10" frequency="2"', "<same_field>x</same_field><same_field>y</same_field>")
    assert Lab(same).ids(*xy("XY bY bY bt")) == [100, 100, 101, 100]


def test_only_events_inside_the_timeframe_are_counted() -> None:
    lab = Lab(counted(101, 'level="10" frequency="2" timeframe="10"'))
    found = []
    for pause in (0, 10, 11, 9):
        lab.wait(pause)
        found.append(lab.id("a"))
    assert found == [100, 101, 100, 101]


def test_a_rule_without_a_timeframe_uses_the_default() -> None:
    for default, expected in ((360, 101), (60, 100)):
        lab = Lab(counted(101), thresholds=Thresholds(timeframe_s=default))
        lab.id("a")
        lab.wait(100)
        assert lab.id("a") == expected
    assert Lab(counted(101, 'level="10" timeframe="123456"')).program.rules[-1].info.timeframe_s == 12345


def test_events_are_counted_per_agent_unless_global_frequency_is_set() -> None:
    for inside, expected in (("", "100*4 101 101"), ("<global_frequency />", "100 100 101 100 100 101")):
        lab = Lab(counted(101, 'level="10" frequency="3"', inside), is_log_test=False)
        assert [lab.id("a", agent=agent) for agent in ("001", "002") * 3] == spelled(expected)


def test_matches_of_level_zero_rules_are_not_counted_toward_frequency() -> None:
    base = BASE.replace('id="100" level="5"', 'id="100" level="0"')
    assert Lab(counted(101, 'level="10" frequency="3"'), base=base).ids(*["a"] * 5) == [100] * 5


def test_matches_below_the_alert_level_are_counted_toward_frequency() -> None:
    lab = Lab(
        child(102, "", 'level="2"') + counted(101, 'level="7" frequency="3"', sid=102), is_log_test=False
    )
    assert [(v.is_alert, v.level) for v in (lab.analyze("a") for _ in range(3))] == [
        (False, 2),
        (False, 2),
        (True, 7),
    ]


@pytest.mark.parametrize(
    ("frequency", "events", "expected"),
    [(4, 4, (2, 1, 0)), (20, 20, tuple(range(18, 7, -1))), (4, 8, (6, 5, 4)), (2, 2, (0,)), (3, 3, (1, 0))],
)
def test_an_alert_lists_the_previous_logs_that_were_counted(
    frequency: int, events: int, expected: tuple[int, ...]
) -> None:
    lab = Lab(counted(101, f'level="10" frequency="{frequency}"'))
    verdicts = [lab.analyze(f"n{number}") for number in range(events)]
    assert [int(log.rpartition(b"n")[2]) for log in verdicts[-1].previous] == list(expected)


@pytest.mark.parametrize(("frequency", "expected"), [(4, 2), (3, 1), (2, 0)])
def test_if_matched_regex_counts_matching_earlier_logs(frequency: int, expected: int) -> None:
    """One log less is shown than for rules counted by id; see docs/protocol/rules.md 5.4."""
    inside = "<if_sid>100</if_sid><if_matched_regex>^bad \\d+$</if_matched_regex>"
    lab = Lab(rule(101, inside, f'level="10" frequency="{frequency}"'))
    verdicts = [lab.analyze(f"bad {number}") for number in range(frequency)]
    assert [v.rule.id for v in verdicts if v.rule] == [100] * (frequency - 1) + [101]
    assert len(verdicts[-1].previous) == expected
    assert Lab(rule(101, inside, 'level="10" frequency="2"')).ids("good", "bad 1", "bad 2") == [100, 100, 101]


def test_if_matched_regex_also_counts_events_matched_by_other_rules() -> None:
    inside = "<if_sid>100</if_sid><if_matched_regex>^bad</if_matched_regex>"
    lab = Lab(rule(101, inside, 'level="10" frequency="2"'))
    assert [lab.id("bad", program="oth"), lab.id("x"), lab.id("y")] == [200, 101, 101]


def test_logs_collected_by_a_frequency_rule_that_did_not_fire_are_not_added_to_the_next_rule() -> None:
    """The logs that a failed composite rule collected are removed before the next rule."""
    rules = counted(101, 'level="10" frequency="9"') + child(102, "<match>last</match>", 'level="3"')
    lab = Lab(rules)
    verdicts = [lab.analyze(text) for text in ("a", "b", "c", "last")]
    assert verdicts[-1].rule is not None and verdicts[-1].rule.id == 102 and verdicts[-1].previous == ()


def test_events_that_no_frequency_rule_counts_are_not_stored_in_the_correlation_state() -> None:
    lab = Lab(counted(101, 'level="10" frequency="3"', "<same_srcip />"))
    lab.ids("a", "b", program="oth")
    lab.ids("without an address")
    assert lab.analyzer.state.memory.measure()[1] == 0


@pytest.mark.parametrize("inside", ["", "<different_srcip />", "<different_srcip /><different_user />"])
@pytest.mark.parametrize("addresses", [1, 2, 1_000])
def test_correlation_state_stays_bounded_over_a_long_event_series(inside: str, addresses: int) -> None:
    # The rule hangs below the other program, so it never takes these events.
    lab = Lab(counted(101, 'level="10" frequency="5"', f"<if_sid>200</if_sid>{inside}"))
    for number in range(500):
        lab.analyze(json.dumps({"srcip": str(number % addresses), "dstuser": str(number % 7)}))
    assert 0 < lab.analyzer.state.memory.measure()[1] < 20_000


def test_expired_correlation_window_is_freed_and_not_counted_as_eviction() -> None:
    lab = Lab(counted(101, 'level="10" frequency="9" timeframe="60"', "<same_srcip />"))
    for number in range(2_000):
        lab.wait(1)
        lab.analyze(json.dumps({"srcip": str(number)}))
    assert lab.analyzer.state.memory.measure()[0] < 100 and count_evicted(lab.analyzer) == 0


OPTIONS = {
    "<same_srcip />": lambda old, new: "srcip" in new and old.get("srcip") == new["srcip"],
    "<different_user />": lambda old, new: "dstuser" not in new or old.get("dstuser") != new["dstuser"],
    "<different_url />": lambda old, new: "url" not in new or old.get("url") != new["url"],
    "<different_field>x</different_field>": lambda old, new: old.get("x") != new.get("x"),
}


@pytest.mark.parametrize("seed", range(40))
def test_bounded_correlation_windows_fire_the_same_rules_as_a_model_that_keeps_all_events(seed: int) -> None:
    dice = random.Random(seed)
    rules = [
        (
            number,
            level,
            dice.randint(2, 7),
            dice.choice([5, 60, 9_999]),
            dice.sample(list(OPTIONS), dice.randint(0, 3)),
        )
        for number, level in ((101, 12), (102, 10), (103, 8))
    ]
    # Rules below the second program make the searches rare, so that the windows grow long.
    parent = dice.choice([100, 200])
    lab = Lab(
        "".join(
            counted(
                number,
                f'level="{level}" frequency="{frequency}" timeframe="{span}"',
                f"<if_sid>{parent}</if_sid>" + "".join(options),
            )
            for number, level, frequency, span, options in rules
        )
    )
    history: list[dict] = []
    for step in range(400):
        lab.wait(dice.choice([0, 0, 1, 4]))
        fields = {
            name: dice.choice("aaaaaabbcd")
            for name in ("srcip", "dstuser", "url", "x")
            if dice.random() < 0.9
        }
        expected = base = 200 if parent == 200 and dice.random() < 0.1 else 100
        text = json.dumps(fields) + f" {step}"
        previous = []
        for number, level, frequency, span, options in rules if base == parent else ():
            counted_events = []
            for old in reversed(history):
                if lab.at - old["at"] <= span and all(OPTIONS[option](old, fields) for option in options):
                    if old["mark"] >= level:
                        break
                    counted_events.append(old)
            if len(counted_events) >= frequency - 1:
                expected, previous = number, [old["text"] for old in counted_events[: frequency - 1]]
                if frequency > 2:
                    counted_events[0]["mark"] = level
                break
        verdict = lab.analyze(text, program="tst" if base == 100 else "oth")
        assert verdict.rule is not None and verdict.rule.id == expected, step
        assert [log.decode().partition(": ")[2] for log in verdict.previous] == previous, step
        if expected == 100:
            history.append({**fields, "at": lab.at, "mark": 0, "text": text})


@pytest.mark.parametrize(
    "inside",
    [
        "<if_sid>100</if_sid><distinct>host</distinct>",
        "<if_matched_sid>100</if_matched_sid><distinct/>",
        "<if_matched_sid>100</if_matched_sid><distinct>a, b</distinct>",
        "<if_matched_sid>100</if_matched_sid><distinct>a</distinct><different_srcip/>",
    ],
)
def test_a_distinct_option_that_cannot_count_is_an_error(inside: str) -> None:
    assert any("error" in line and "<distinct>" in line for line in told(rule(101, inside)))


def test_a_distinct_count_keeps_a_quiet_host_beside_a_busy_one() -> None:
    lab = Lab(counted(101, 'level="9" frequency="3"', "<distinct>host</distinct><global_frequency/>"))
    agents = ["001", *["002"] * 200, "001", "003"]
    assert [lab.id("x", agent=agent) for agent in agents] == [100] * 202 + [101]
