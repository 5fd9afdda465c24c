"""Scenarios for the grouping. Each one feeds alerts through the same steps as a node."""

from __future__ import annotations

import random

import msgspec
import pytest

from garrison.core.decoding import decode_msgpack
from garrison.incidents.grouping import grouper as limits
from garrison.incidents.grouping.grouper import Grouper, GrouperState
from garrison.incidents.model import MAX_ACTIVITIES, describe_reason
from tests.incidents.lab import Site

HOUR, DAY = 3600, 86400
ATTACKER, PROXY = "203.0.113.9", "10.0.0.2"


def break_in(site: Site, host: int = 1, address: str = ATTACKER) -> None:
    site.alert(host, rule=10, level=10, address=address, account="root", groups=["authentication_failures"])
    site.alert(host, rule=11, level=12, address=address, account="deploy", techniques=["T1110"])


def test_repeats_of_one_rule_count_alerts_but_add_no_points() -> None:
    site = Site()
    for _ in range(50):
        site.alert(1, rule=1, level=8, address=ATTACKER)
    (incident,) = site.queue()
    assert (incident.id, incident.alert_count, incident.score) == (1, 50, 8.0)
    assert describe_reason(incident.reasons[0]) == "Rule 1 has level 8 and is new at this site."


def test_a_single_harmless_alert_stays_out_of_the_queue() -> None:
    site = Site()
    site.alert(1, rule=1, level=3)
    assert site.queue() == []


def test_the_points_of_all_reasons_add_up_to_the_score() -> None:
    site = Site()
    for rule in range(20):
        site.alert(1, rule=rule, level=rule % 10 + 3, techniques=[["T1110", "T1105", "T1070"][rule % 3]])
    (incident,) = site.queue()
    assert sum(reason.points for reason in incident.reasons) == pytest.approx(incident.score)
    assert {reason.kind for reason in incident.reasons} == {
        "rule",
        "more_rules",
        "overlap",
        "tactics",
        "severe",
    }
    assert incident.title == "rule 9"


def test_a_quiet_hour_ends_an_incident() -> None:
    site = Site()
    site.alert(1, rule=1, level=10)
    site.alert(1, rule=2, level=10, after_s=HOUR - 10)
    site.alert(1, rule=3, level=10, after_s=HOUR + 10)
    assert [incident.alert_count for incident in site.queue()] == [2, 1]


def test_local_activity_after_a_break_in_joins_it() -> None:
    site = Site()
    break_in(site)
    site.alert(1, rule=20, level=3, after_s=1800)
    (incident,) = site.queue()
    assert incident.alert_count == 3


@pytest.mark.parametrize(
    ("kind", "address", "account"),
    [("address", ATTACKER, ""), ("movement", "10.1.0.1", "root"), ("account", "", "deploy")],
)
def test_an_attacker_on_a_second_host_stays_in_one_incident(kind: str, address: str, account: str) -> None:
    site = Site()
    break_in(site)
    site.alert(2, rule=20, level=3, address=address, account=account, after_s=600)
    site.alert(2, rule=21, level=8)
    (incident,) = site.queue()
    assert [host.name for host in incident.hosts] == ["host1", "host2"]
    assert incident.alert_count == 4
    assert kind in {link.kind for link in incident.links}


def test_two_incidents_that_join_keep_the_older_id() -> None:
    site = Site()
    break_in(site)
    site.alert(2, rule=21, level=12)
    assert len(site.queue()) == 2
    site.alert(2, rule=22, level=5, account="deploy")
    assert [incident.id for incident in site.queue()] == [1]
    assert (site.incidents[2].merged_into, site.incidents[2].activities) == (1, [])


@pytest.mark.parametrize("account", ["root", "NT AUTHORITY\\SYSTEM", "WEB01$", "backup"])
def test_a_common_account_joins_nothing(account: str) -> None:
    site = Site()
    for _ in range(4):
        site.alert(1, rule=1, level=1, account="backup", after_s=DAY)
        site.alert(2, rule=1, level=1, account="backup")
    site.alert(1, rule=2, level=10, account=account, after_s=DAY)
    site.alert(2, rule=3, level=10, account=account)
    assert len(site.queue()) == 2


def test_a_guessed_name_of_two_attackers_joins_nothing() -> None:
    site = Site()
    for host in (1, 2):
        site.alert(
            host, rule=1, level=10, address=f"203.0.113.{host}", account="test", groups=["invalid_login"]
        )
    assert len(site.queue()) == 2


def test_a_proxy_joins_nothing() -> None:
    site = Site()
    for _ in range(4):
        site.alert(1, rule=1, level=1, address=PROXY, after_s=DAY)
        site.alert(2, rule=1, level=1, address=PROXY)
    site.alert(1, rule=2, level=10, address=PROXY, after_s=DAY)
    site.alert(2, rule=3, level=10, address=PROXY)
    assert len(site.queue()) == 2


def test_local_activity_does_not_join_the_scanners_of_a_host_with_each_other() -> None:
    site = Site()
    site.alert(1, rule=1, level=3)
    for number in range(3):
        site.alert(1, rule=10 + number, level=10, address=f"203.0.113.{number}")
        site.alert(1, rule=20 + number, level=3)
    assert len(site.queue()) == 3


def add_ordinary_work(site: Site, chance: random.Random, count: int) -> None:
    """Logins, failures and local work of 20 people and a few scanners on 200 hosts, over several rules."""
    for _ in range(count):
        host, person, kind = chance.randrange(3, 200), chance.randrange(20), chance.randrange(3)
        address = [f"192.0.2.{person}", f"198.51.100.{chance.randrange(50)}", ""][kind]
        account, rule = "" if kind == 1 else f"user{person}", 100 + 10 * kind + chance.randrange(8)
        site.alert(
            host, rule=rule, level=5 if kind == 1 else 3, address=address, account=account, after_s=0.5
        )


def test_ordinary_work_does_not_chain_into_an_incident() -> None:
    site, chance = Site(), random.Random(1)
    add_ordinary_work(site, chance, 700)
    break_in(site, host=7)
    add_ordinary_work(site, chance, 700)
    (attack,) = [incident for incident in site.queue() if incident.title == "rule 11"]
    assert [host.name for host in attack.hosts] == ["host7"]
    assert max(len({activity.address for activity in incident.activities}) for incident in site.queue()) <= 2


@pytest.mark.parametrize(("address", "account"), [(ATTACKER, ""), ("10.1.0.1", ""), ("192.0.2.1", "deploy")])
def test_a_routine_login_on_a_second_host_follows_the_leads_of_a_break_in(address: str, account: str) -> None:
    site = Site()
    for host in range(3, 30):
        site.alert(host, rule=1, level=3, address=f"198.51.100.{host}")
    break_in(site)
    site.alert(2, rule=1, level=3, address=address, account=account)
    site.alert(3, rule=1, level=3, address="192.0.2.2", account="kim")
    (incident,) = site.queue()
    assert [host.name for host in incident.hosts] == ["host1", "host2"]


def test_a_service_account_that_is_not_known_yet_joins_few_hosts() -> None:
    site = Site()
    break_in(site)
    for host in range(2, 100):
        site.alert(host, rule=100 + host % 7, level=3, address=f"192.0.2.{host}", account="deploy")
    assert len(site.queue()[0].hosts) == limits.WIDE_HOSTS + 1


def test_a_daily_alert_is_routine_from_its_fourth_day() -> None:
    site = Site()
    for _ in range(10):
        site.alert(1, rule=1, level=11, after_s=DAY)
    assert len(site.queue()) == 3


def test_the_repeats_of_a_severe_daily_alert_share_one_incident() -> None:
    site = Site()
    for _ in range(10):
        site.alert(1, rule=1, level=12, after_s=DAY)
    assert [(item.kind, item.alert_count) for item in site.queue()] == [("", 1)] * 3 + [("wave", 7)]


def test_routine_during_an_incident_is_listed_without_points() -> None:
    site = Site()
    for _ in range(4):
        site.alert(1, rule=1, level=3, after_s=DAY)
    site.alert(1, rule=2, level=10, after_s=DAY)
    site.alert(1, rule=1, level=3)
    (incident,) = site.queue()
    assert ([activity.is_routine for activity in incident.activities], incident.score) == ([False, True], 10)


def test_a_rule_of_all_hosts_leaves_the_queue_of_a_new_site() -> None:
    site = Site()
    for host in range(1, 30):
        site.alert(host, rule=1, level=7)
        site.alert(host, rule=2, level=7)
    assert site.queue() == []
    assert len(site.incidents) == 2


def test_a_new_rule_on_all_hosts_of_a_known_site_is_queued() -> None:
    site = Site()
    for _ in range(5):
        for host in range(1, 6):
            site.alert(host, rule=1, level=3, after_s=HOUR)
    for host in range(1, 6):
        site.alert(host, rule=2, level=12)
    assert [(incident.kind, len(incident.hosts)) for incident in site.queue()] == [("wave", 5)]


def test_verdicts_change_later_scores_and_a_confirmed_rule_never_becomes_routine() -> None:
    site = Site()
    site.alert(1, rule=1, level=9)
    site.alert(2, rule=2, level=9)
    site.grouper.state.baseline.record_verdict(["1"], True, site.now)
    site.grouper.state.baseline.record_verdict(["2"] * 3, False, site.now)
    for _ in range(5):
        site.alert(1, rule=1, level=9, after_s=DAY)
        site.alert(2, rule=2, level=9)
    assert sorted(incident.title for incident in site.queue()) == ["rule 1"] * 6 + ["rule 2"]
    assert "1 as attacks, 0 as harmless" in describe_reason(site.queue()[-1].reasons[1])


def test_a_flood_on_one_host_is_bounded_and_leaves_other_hosts_alone() -> None:
    site = Site()
    break_in(site, host=2)
    for number in range(900):
        site.alert(
            1,
            rule=1000 + number % 400,
            level=12 if number % 9 else 1,
            address=f"2001:db8::{number:x}",
            after_s=0.1,
        )
    site.alert(2, rule=20, level=8)
    flood = [incident for incident in site.queue() if incident.hosts[0].name == "host1"]
    assert [incident.kind for incident in flood] == [""] * limits.MAX_HOST_INCIDENTS + ["overflow"]
    assert max(len(incident.activities) for incident in flood) <= MAX_ACTIVITIES
    assert max(incident.unlisted_count for incident in flood) > 0
    assert site.incidents[1].alert_count == 3
    assert max(map(len, site.grouper.state.by_source.values())) == limits.MAX_HOST_GROUPS


def test_an_analyst_merges_incidents_that_have_ended() -> None:
    site = Site()
    site.alert(1, rule=1, level=10)
    site.alert(2, rule=2, level=10, after_s=DAY)
    site.alert(3, rule=3, level=1, after_s=DAY)
    site.grouper.merge(*site.queue(), analyst="kim")
    (incident,) = site.queue()
    assert (incident.id, incident.score, incident.links[0].kind) == (1, 17, "analyst")


def test_ended_groups_leave_the_memory() -> None:
    site = Site()
    break_in(site)
    site.alert(2, rule=1, level=4, after_s=DAY)
    site.alert(2, rule=1, level=4)
    state = site.grouper.state
    assert (len(state.groups), len(state.by_source), state.by_link) == (1, 1, {})


@pytest.mark.parametrize("seed", range(3))
def test_a_grouper_from_a_snapshot_finds_the_same_incidents(seed: int) -> None:
    steady, restored, chance = Site(), Site(), random.Random(seed)
    for number in range(600):
        host, rule = chance.randrange(1, 8), chance.randrange(60)
        address = chance.choice(
            ["", "", f"10.1.0.{chance.randrange(8)}", f"203.0.113.{chance.randrange(20)}"]
        )
        account, after_s = f"user{chance.randrange(30)}", chance.randrange(-200, 600)
        for site in (steady, restored):
            site.alert(host, rule=rule, level=rule % 13, address=address, account=account, after_s=after_s)
        if number % 25 == 0:
            restored.queue()
            snapshot = msgspec.msgpack.encode(restored.grouper.state)
            restored.grouper = Grouper(decode_msgpack(snapshot, type=GrouperState))
    assert len(steady.queue()) > 3
    assert restored.queue() == steady.queue()


def test_the_start_of_an_agent_begins_no_story_but_joins_one() -> None:
    site = Site()
    site.alert(1, rule=503, level=3)
    site.alert(1, rule=1, level=12)
    site.alert(1, rule=503, level=3)
    assert [(item.rule_id, item.count) for item in site.queue()[0].activities] == [("1", 1), ("503", 1)]


def test_a_rule_of_brute_force_without_a_group_is_a_failed_attempt() -> None:
    site = Site()
    site.alert(1, rule=5703, level=10, address=ATTACKER, techniques=["T1110"])
    assert [(incident.kind, incident.severity) for incident in site.queue()] == [("attempts", "low")]
