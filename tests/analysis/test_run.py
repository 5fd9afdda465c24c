"""Results of events: ignored rules, counters and their hours, descriptions, managers and the log test."""

from __future__ import annotations

import time

import pytest

from garrison.analysis.event import Arrival
from garrison.analysis.modules import rootcheck
from tests.analysis.lab import AT, Lab, child, rule

IGNORING = child(101, "<match>a</match>", 'level="8" ignore="4"')


def test_the_parent_rule_matches_while_its_child_is_suppressed_by_ignore() -> None:
    """Measured: 101 (fired 1), 100 (2), 100 (3), after 5 s 101 (4), 100."""
    lab = Lab(IGNORING, is_log_test=False)
    found = []
    for pause in (0, 0, 3, 5, 0):
        lab.wait(pause)
        verdict = lab.analyze("a")
        assert verdict.rule is not None
        found.append((verdict.rule.id, verdict.level, verdict.fired_times, verdict.is_alert))
    assert found == [
        (101, 8, 1, True),
        (100, 5, 2, True),
        (100, 5, 3, True),
        (101, 8, 4, True),
        (100, 5, 5, True),
    ]


def test_a_rule_suppressed_by_ignore_fires_again_only_after_the_full_ignore_period() -> None:
    lab = Lab(IGNORING, is_log_test=False)
    assert lab.id("a") == 101
    lab.wait(3.9)
    assert lab.id("a") == 100
    lab.wait(0.1)
    assert lab.id("a") == 101


def test_events_suppressed_by_ignore_count_as_matches_of_the_parent_rule_for_frequency_rules() -> None:
    rules = IGNORING + rule(105, "<if_matched_sid>100</if_matched_sid>", 'level="10" frequency="3"')
    lab = Lab(rules, is_log_test=False)
    assert lab.ids("a", "a", "a", "b") == [101, 100, 100, 105]
    composite = rule(106, "<if_matched_sid>100</if_matched_sid>", 'level="9" frequency="3" ignore="60"')
    lab = Lab(composite, is_log_test=False)
    verdicts = [lab.analyze("a") for _ in range(6)]
    assert [v.rule.id for v in verdicts if v.rule] == [100, 100, 106, 100, 100, 100]
    assert (len(verdicts[2].previous), verdicts[5].previous) == (2, ())


def test_an_event_suppressed_by_ignore_is_recorded_without_alert_if_the_parent_is_level_0() -> None:
    base = '<group name="g,"><rule id="1" level="0" noalert="1"><description>r</description></rule></group>'
    lab = Lab(rule(101, "<match>a</match>", 'level="8" ignore="60"'), base=base, is_log_test=False)
    verdicts = [lab.analyze("a"), lab.analyze("a")]
    assert [(v.level, v.is_alert, v.is_recorded) for v in verdicts] == [(8, True, True), (0, False, True)]


def test_no_rule_matches_while_the_root_rule_is_suppressed_by_ignore() -> None:
    base = '<group name="g,"><rule id="1" level="3" ignore="60"><description>r</description></rule></group>'
    lab = Lab("", base=base, is_log_test=False)
    assert lab.ids("a", "a") == [1, None]


def test_logtest_shows_the_matched_rule_but_no_alert_during_the_ignore_period_of_the_rule() -> None:
    """Measured: ignore 60 s, events at 0, 0, 30, 61, 61, 61 give alert T F F T T F."""
    lab = Lab(child(101, "", 'level="8" ignore="60"'))
    found = []
    for pause in (0, 0, 30, 31, 0, 0):
        lab.wait(pause)
        verdict = lab.analyze("a")
        assert verdict.rule is not None and verdict.rule.id == 101
        found.append((verdict.is_alert, verdict.is_recorded))
    assert [alert for alert, _ in found] == [True, False, False, True, True, False]
    assert all(alert == recorded for alert, recorded in found)


def test_logtest_decides_alerts_by_rule_level_alone_and_ignores_no_log_and_log_alert_options() -> None:
    rules = child(101, "<match>a</match><options>no_log</options>", 'level="7"')
    rules += child(102, "<match>b</match><options>log_alert</options>", 'level="2"')
    assert [Lab(rules).analyze(text).is_alert for text in "ab"] == [True, False]
    assert [Lab(rules, is_log_test=False).analyze(text).is_alert for text in "ab"] == [False, True]


def test_fired_times_counts_every_match_including_level_zero() -> None:
    lab = Lab(child(101, "<match>a</match>", 'level="0"'), is_log_test=False)
    assert [lab.analyze(text).fired_times for text in ("a", "b", "a", "a", "b")] == [1, 1, 2, 3, 2]


@pytest.mark.parametrize("zone", ["UTC", "Asia/Kolkata"])
def test_fired_times_counters_reset_at_each_full_hour_of_local_time(
    zone: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TZ", zone)
    time.tzset()
    try:
        lab = Lab("", is_log_test=False)
        local = time.localtime(AT)
        assert [lab.analyze("a").fired_times for _ in range(2)] == [1, 2]
        lab.wait(3_599 - local.tm_min * 60 - local.tm_sec)
        assert lab.analyze("a").fired_times == 3
        lab.wait(1)
        assert [lab.analyze("a").fired_times for _ in range(2)] == [1, 2]
        session = Lab("")
        session.analyze("a")
        session.wait(7_200)
        assert session.analyze("a").fired_times == 2
    finally:
        monkeypatch.undo()
        time.tzset()


@pytest.mark.parametrize(
    ("text", "log", "expected"),
    [
        ("$(srcip) $(x) $(X) $(nope)!", '{"srcip":"1.1.1.1","x":"y"}', "1.1.1.1 y y !"),
        ("$(SRCIP)", '{"srcip":"1.1.1.1"}', ""),
        ("$(user)$(location)", '{"dstuser":"bob"}', ""),
        ("$(dstuser) $(srcuser)", '{"dstuser":"bob","srcuser":"eve"}', "bob eve"),
        ("$(program_name) on $(hostname)", "x", "tst on host"),
        ("open $(srcip", '{"srcip":"1.1.1.1"}', "open $(srcip"),
        ("$(a.b)", '{"a":{"b":"c"}}', "c"),
        ("$(x)", '{"x":"' + "y" * 1024 + '"}', "$(x)"),
        ("$(x)", '{"x":"' + "y" * 1023 + '"}', "y" * 1023),
        ("&lt;$(x)&gt;", '{"x":"y"}', "&lt;y&gt;"),
    ],
)
def test_field_placeholders_in_a_rule_description_are_replaced_by_event_values(
    text: str, log: str, expected: str
) -> None:
    lab = Lab(f'<rule id="101" level="5"><if_sid>100</if_sid><description>{text}</description></rule>')
    assert lab.analyze(log).description == expected.encode()


def test_hostname_and_location_conditions_match_against_the_agent_name() -> None:
    lab = Lab(child(101, "<hostname>^agent007$</hostname>") + child(102, "<location>^(agent</location>"))
    assert (lab.id("a", agent="007"), lab.id("a", agent="008"), lab.id("a")) == (101, 102, 100)


FORWARDS = """
<decoder name="tst"> <program_name>^tst</program_name> <plugin_decoder>OSSECAlert_Decoder</plugin_decoder> </decoder>
<decoder name="n"> <prematch>^n</prematch> </decoder>
"""


def test_a_forwarded_alert_fires_the_local_rule_with_the_same_id() -> None:
    alert = "Alert Level: 3; Rule: 101 - x; Location: gate->/a; srcip: 1.1.1.1; user: root; the log"
    lab = Lab(child(101, "<match>never</match>", 'level="8"'), decoders=FORWARDS, is_log_test=False)
    verdict = lab.analyze(alert, location="/var/log/in")
    event = verdict.event
    assert verdict.rule is not None and (verdict.rule.id, verdict.fired_times, verdict.is_alert) == (
        101,
        1,
        True,
    )
    assert (event.location, event.hostname) == (b"/var/log/in|gate->/a", b"host|gate->/a")
    assert (event.full_log, event.log) == (b"the log", b"the log")
    assert event.static == {"srcip": b"1.1.1.1", "dstuser": b"root"}
    assert len(lab.analyze(alert, location="l" * 300).event.location) == 254
    assert lab.id(alert.replace("101", "102")) is None
    assert lab.id("never") is None
    assert Lab(child(101, "<match>never</match>"), decoders=FORWARDS).id(alert) is None


@pytest.mark.parametrize("queue", ["1", "2"])
def test_a_nul_byte_is_replaced_and_does_not_truncate_the_log(queue: str) -> None:
    lab = Lab(child(101, "<match>after</match>"))
    log = b"\0\0Dec 10 10:00:00 host tst: before\0\0after\0"
    verdict = lab.analyzer.analyze(Arrival(queue=queue, location=b"192.0.2.7", message=log, at=AT))
    assert verdict is not None and verdict.rule is not None and verdict.rule.id == 101
    assert verdict.event.full_log == "Dec 10 10:00:00 host tst: before\ufffdafter".encode()
    assert verdict.event.by_name == {b"replaced_characters": b"1"}


def test_an_invalid_json_log_is_counted_and_reported_with_its_source_and_reason() -> None:
    lab = Lab("")
    lab.analyze('{"a": }', agent="001")
    lab.analyze("no json at all", agent="001")
    lab.analyze('{"a": 1}', agent="001")
    state = lab.analyzer.state
    assert state.get_drop_counts()["undecoded"] == 1
    assert state.describe_last_refusal() == "(agent001) any->x: invalid JSON: expected a value"


@pytest.mark.parametrize(("members", "expected"), [(256, 100), (257, 101)])
def test_an_event_over_the_field_limit_gets_a_dropped_fields_flag_and_is_counted(
    members: int, expected: int
) -> None:
    lab = Lab(child(101, '<field name="dropped_fields">true</field>'))
    assert lab.id("{" + ",".join(f'"f{number}":1' for number in range(members)) + "}") == expected
    assert lab.analyzer.state.get_drop_counts()["fields"] == expected - 100


def test_an_event_whose_decoder_fails_costs_the_batch_no_other_verdict(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(rootcheck, "decode", lambda event: 1 / 0)
    analyzer = Lab("", is_log_test=False).analyzer
    good = Arrival("1", b"x", b"Dec 10 10:00:00 host tst: a", AT)
    verdicts = analyzer.analyze_batch([good, Arrival("9", b"rootcheck", b"a finding", AT), good])
    assert [(arrival, verdict.fired_times) for arrival, verdict in verdicts.to_list()] == [
        (good, 1),
        (good, 2),
    ]
    assert analyzer.state.failed == 1 and "ZeroDivisionError" in caplog.text
