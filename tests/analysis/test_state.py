"""The state that passes from one ruleset to the next."""

from __future__ import annotations

from tests.analysis.lab import Lab, child, rule
from tests.analysis.test_memory import SEEN

BURST = rule(101, "<if_matched_sid>100</if_matched_sid>", 'level="10" frequency="4"')


def test_a_frequency_count_survives_a_reload() -> None:
    lab = Lab(BURST, is_log_test=False)
    assert lab.ids("a", "a") == [100, 100]
    same = lab.reload("\n<!-- a word -->" + BURST)
    assert same.ids("a", "a", "a") == [100, 101, 100]


def test_the_event_count_of_a_frequency_rule_survives_a_reload_that_changes_other_rules() -> None:
    lab = Lab(child(90, "<match>z</match>") + BURST, is_log_test=False)
    lab.ids("a", "z", "a", "a")
    moved = lab.reload(BURST + child(111, "<match>q</match>"))
    assert moved.ids("a") == [101]


def test_events_that_already_fired_a_frequency_rule_are_not_recounted_after_a_reload() -> None:
    lab = Lab(BURST, is_log_test=False)
    assert lab.ids("a", "a", "a", "a") == [100, 100, 100, 101]
    assert lab.reload(BURST).ids("a", "a", "a", "a") == [100, 100, 100, 101]


def test_an_if_matched_group_count_survives_a_ruleset_reload() -> None:
    rules = rule(101, "<if_matched_group>g</if_matched_group>", 'level="10" frequency="4"')
    lab = Lab(rules, is_log_test=False)
    lab.ids("a", "a", "a")
    assert lab.reload(rules).ids("a") == [101]


def test_earlier_events_still_count_after_a_reload_changes_the_rule_frequency() -> None:
    lab = Lab(BURST, is_log_test=False)
    lab.ids("a", "a")
    assert lab.reload(BURST.replace('"4"', '"3"')).ids("a") == [101]


def test_a_frequency_count_resets_when_a_reload_changes_the_counted_rule() -> None:
    changed = '<rule id="100" level="5" overwrite="yes"><program_name>^tst</program_name><description>n</description></rule>'
    lab = Lab(BURST, is_log_test=False)
    lab.ids("a", "a", "a")
    assert lab.reload(BURST + changed).ids("a") == [100]


def test_if_matched_regex_still_finds_earlier_logs_after_a_reload_removes_their_rule() -> None:
    search = rule(
        101, "<if_sid>100</if_sid><if_matched_regex>^bad</if_matched_regex>", 'level="9" frequency="2"'
    )
    lab = Lab(search + child(102, "<match>worse</match>", 'level="10"'), is_log_test=False)
    assert lab.ids("bad and worse") == [102]
    assert lab.reload(search).ids("a") == [101]


def test_a_reload_keeps_counters_of_unchanged_rules_and_resets_the_others() -> None:
    rules = child(101, "<match>a</match>") + child(102, "<match>b</match>")
    lab = Lab(rules, is_log_test=False)
    lab.ids("a", "a", "b", "b")
    new = lab.reload(child(102, "<match>b</match>") + child(101, "<match>a</match><group>n,</group>"))
    assert [(new.analyze(text).fired_times) for text in "ab"] == [1, 3]


def test_the_ignore_timer_of_a_rule_survives_a_ruleset_reload() -> None:
    rules = child(101, "", 'level="9" ignore="60"')
    lab = Lab(rules, is_log_test=False)
    assert lab.ids("a", "a") == [101, 100]
    same = lab.reload(child(99, "<match>q</match>") + rules)
    assert same.ids("a") == [100]
    same.wait(60)
    assert same.ids("a") == [101]


def test_fts_and_check_diff_state_survive_a_ruleset_reload() -> None:
    lab = Lab("", base=SEEN, is_log_test=False)
    assert lab.ids("user bob from 1.1.1.1", program="seen") == [101]
    new = lab.reload(child(102, ""), base=SEEN.replace("new", "other words"))
    assert new.ids("user bob from 1.1.1.1", "user eve from 1.1.1.1", program="seen") == [102, 101]
    lab = Lab(child(101, "<check_diff />"), is_log_test=False)
    lab.ids("same")
    assert lab.reload(child(101, "<check_diff />", 'level="7"')).ids("same", "other") == [100, 101]


def test_the_count_of_evicted_correlation_entries_survives_a_ruleset_reload() -> None:
    lab = Lab(BURST, is_log_test=False, memory_bytes=1)
    lab.ids("a", "a")
    assert lab.reload("").analyzer.state.get_drop_counts()["events"] == 2


def test_two_identical_rules_keep_separate_state_over_a_reload() -> None:
    root = rule(5, "<match>u=</match>", 'level="3"') + rule(
        5, "<match>u=</match>", 'level="3" overwrite="yes"'
    )
    lab = Lab(root, is_log_test=False)
    assert [lab.analyze("u=", program="new").fired_times for _ in range(2)] == [1, 2]
    assert lab.reload(root).analyze("u=", program="new").fired_times == 3
