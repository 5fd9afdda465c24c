"""Repeats, routine, verdicts and waves compare an alert's subject, and no further alert lowers a severity."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

import pytest

from garrison.core.severity import SEVERITIES
from garrison.incidents.grouping.baseline import MAX_NEW_SUBJECTS
from garrison.incidents.model import MAX_ACTIVITIES, SURPLUS_TITLE, Incident
from garrison.incidents.paging import find_provider_severity
from tests.incidents.grouping.test_days import ENTERED, HOUR, Days
from tests.incidents.lab import START, alert_line
from tests.oracle.test_signals import compare

KINDS: dict[str, Callable[[str], dict[str, Any]]] = {
    "search": lambda name: {"rule": {"groups": ["garrison_search"]}, "data": {"saved_search": {"id": name}}},
    "counted value": lambda name: {
        "rule": {"groups": ["garrison_search"]},
        "data": {"saved_search": {"id": "1", "values": [name]}},
    },
    "value": lambda name: {"rule": {"layer": "intel"}, "indicators": [{"value": name}] * 2},
    "feed": lambda name: {"look_back": {"feed": name}},
    "file": lambda name: {"syscheck": {"path": name}},
    "long path": lambda name: {"syscheck": {"path": "/ä" * 200 + name}},
    "Sigma": lambda name: {"rule": {"sigma": [{"id": "900"}, {"id": name}]}},
    "signature": lambda name: {"data": {"signature": name}},
    "stock Suricata": lambda name: {"data": {"alert": {"signature": name}}},
    "Maltiverse": lambda name: {"data": {"threat": {"indicator": {"name": name}}}},
    "joined Defender": lambda name: {"data": {"win": {"eventdata": {"threatName": name}}}},
    "Defender": lambda name: {"data": {"win": {"eventdata": {"threat Name": name}}}},
}


@pytest.fixture
def days() -> Days:
    return Days(random.Random(1))


def add(days: Days, at: float, host: int, name: str, level: int, kind: str = "file") -> None:
    members = KINDS[kind](name)
    members["rule"] = {"id": "900", "level": level, "description": name} | members.get("rule", {})
    compare([line := alert_line(START + at, host, **members)])
    days.lines.append((START + at, line))


def list_open(days: Days) -> list[Incident]:
    return [item for item in days.group() if days.ledger.cases[item.id].work.status == "open"]


@pytest.mark.parametrize("kind", KINDS)
def test_a_closed_incident_and_its_verdict_cover_only_their_subject(days: Days, kind: str) -> None:
    add(days, 0, 1, "backup", 12, kind)
    days.close(days.group(), 10)
    add(days, 20, 1, "backup", 12, kind)
    assert list_open(days) == []
    add(days, 21, 1, "backup", 12, kind)
    add(days, 22, 1, "canary", 12, kind)
    (incident,) = list_open(days)
    assert (incident.title, incident.ranked_activities[0].points) == ("canary", 12)


@pytest.mark.parametrize("level", [9, 12])
@pytest.mark.parametrize("kind", KINDS)
def test_an_hourly_subject_has_one_incident_and_hides_no_other(days: Days, kind: str, level: int) -> None:
    for hour in range(12):
        add(days, hour * (HOUR + 400), 1, "tracker", level, kind)
    assert [item.title for item in days.group(1)] == ["tracker"]
    for host in (1, 2):
        add(days, 13 * HOUR, host, "control", level, kind)
    assert [item.title for item in days.group()].count("control") == 2


def test_a_subject_that_returns_after_a_quiet_hour_reopens_its_incident(days: Days) -> None:
    add(days, 0, 1, "canary", 12)
    days.close(days.group(), 10)
    add(days, 3 * HOUR, 1, "canary", 12)
    assert [(item.id, item.alert_count) for item in list_open(days)] == [(1, 2)]


@pytest.mark.parametrize("level", [9, 12])
@pytest.mark.parametrize("kind", KINDS)
def test_a_wave_takes_only_its_subject(days: Days, kind: str, level: int) -> None:
    for host in range(1, 31):
        add(days, host, host, "update", level, kind)
    add(days, 40, 7, "backdoor", level, kind)
    assert {(item.title, item.kind, len(item.hosts)) for item in days.group()} == {
        ("update", "wave", 30),
        ("backdoor", "", 1),
    }


def test_subjects_beyond_the_limit_stay_open_whatever_the_hours_and_verdicts(days: Days) -> None:
    for number in range(500):
        add(days, number, 1, f"decoy{number}", 9)
    for hour in range(6):
        days.close(days.group(), hour * HOUR + 600)
        add(days, hour * HOUR + 700, 1, "backdoor", 9)
        (incident,) = list_open(days)
        leading = incident.ranked_activities[0]
        assert (incident.title, leading.subject, leading.points) == (SURPLUS_TITLE, "backdoor", 9)
    assert len(days.ledger.grouping.baseline.subjects) == MAX_NEW_SUBJECTS
    add(days, 6 * HOUR, 2, "elsewhere", 9)
    assert "elsewhere" in [item.title for item in list_open(days)]


@pytest.mark.parametrize("size", [1, 200])
def test_a_wave_of_intruders_keeps_its_severity_and_names_each(days: Days, size: int) -> None:
    for rule in range(5):
        days.add(11 + rule, 1, 200 + rule, 4, srcip="192.0.2.1")
    for host in range(1, 4):
        days.add(10 * host, host, 900, 12, ENTERED, srcip=f"192.0.2.{host}")
    (wave,) = days.group(size)
    assert (wave.kind, wave.severity, wave.news[-1]) == ("wave", "critical", "rule 900 192.0.2.3")
    assert sum(reason.points for reason in wave.reasons) == pytest.approx(wave.score)
    days.add(40, 4, 900, 12, ENTERED, srcip="192.0.2.3")
    assert days.group()[0].news_count == wave.news_count


@pytest.mark.parametrize("seed", range(4))
def test_no_further_alert_lowers_the_severity_of_a_listed_incident(days: Days, seed: int) -> None:
    chance, ranks = random.Random(seed), dict[int, int]()
    for step in range(200):
        rule, address = chance.randrange(12), chance.choice(["", f"46.0.0.{chance.randrange(30)}"])
        days.add(step * 90, chance.randrange(1, 15), 900 + rule, 3 + rule, srcip=address)
        before, ranks = ranks, {item.id: SEVERITIES.index(item.severity) for item in days.group()}
        for number, rank in before.items():
            case = days.ledger.resolve(number)
            assert case and ranks.get(case.incident.id, rank) >= rank


@pytest.mark.parametrize("severity", SEVERITIES)
def test_a_rule_that_demands_a_severity_is_listed_however_common_it_is(days: Days, severity: str) -> None:
    for step in range(60):
        days.add(step * 1000, 1 + step % 4, 900, 5, [f"queue_{severity}"])
    queue = days.group()
    assert {item.severity for item in queue} == {severity}
    assert sum(item.alert_count for item in queue) == 60


def test_a_makers_alert_about_a_further_account_reopens_and_names_it(days: Days) -> None:
    days.add(0, 1, 900, 10, ["queue_high"], signature="Phishing", dstuser="ana")
    days.close(days.group(), 10)
    days.add(20, 1, 900, 10, ["queue_high"], signature="Phishing", dstuser="ben")
    assert [item.news for item in list_open(days)] == [("rule 900 ben",)]


def test_the_login_after_a_found_password_is_news(days: Days) -> None:
    days.add(0, 1, 900, 12, ["queue_critical"], srcip="46.0.0.1", dstuser="ana")
    count = days.group()[0].news_count
    days.add(60, 1, 901, 12, ENTERED, srcip="46.0.0.1", dstuser="ana")
    assert [item.news_count for item in days.group()] == [count + 1]


def test_a_customers_search_neither_makes_nor_mutes_the_news_of_the_provider(days: Days) -> None:
    counts = []
    for step, (rule, level) in enumerate([(900, 9), (201659, 15), (900, 9)]):
        days.add(step, 1, rule, level, signature=f"subject {step}")
        (incident,) = days.group()
        counts.append((incident.news_count, incident.customer_news_count))
    assert counts == [(1, 0), (2, 1), (3, 1)]


def test_a_guess_beyond_the_limit_of_subjects_joins_the_login_that_follows(days: Days) -> None:
    for number in range(MAX_NEW_SUBJECTS + 1):
        days.add(
            number, 1, 900, 10, ["authentication_failures"], signature=f"s{number}", srcip=f"46.0.0.{number}"
        )
    days.add(100, 2, 901, 3, ENTERED, srcip=f"46.0.0.{MAX_NEW_SUBJECTS}", dstuser="ana")
    assert {"900", "901"} in [{activity.rule_id for activity in item.activities} for item in days.group()]


@pytest.mark.parametrize("level", [9, 12])
@pytest.mark.parametrize("hosts", [1, 4])
@pytest.mark.parametrize("kind", ["search", "value", "file", "Sigma", "signature"])
def test_a_harmless_daily_wave_hides_no_other_subject(days: Days, kind: str, hosts: int, level: int) -> None:
    for day in range(5):
        for host in range(1, 5):
            add(days, day * 24 * HOUR + host, host, "update", level, kind)
        days.close(list_open(days), day * 24 * HOUR + 10)
    for host in range(1, hosts + 1):
        add(days, 96 * HOUR + 20 + host, host, "backdoor", level, kind)
    assert [item.title for item in list_open(days)] == ["backdoor"]


def test_quiet_subjects_beyond_the_limit_make_no_incident_but_join_one(days: Days) -> None:
    for number in range(2 * MAX_NEW_SUBJECTS):
        add(days, number, 1, f"decoy{number}", 3)
    assert days.group() == []
    days.add(200, 1, 901, 12)
    add(days, 201, 1, "tool", 3)
    assert [activity.description for item in days.group() for activity in item.activities] == [
        "rule 901",
        "tool",
    ]


def test_a_full_incident_pages_the_provider_for_an_attack_and_not_for_a_customers_searches(
    days: Days,
) -> None:
    for number in range(2 * MAX_ACTIVITIES):
        days.add(number, 1, 201659, 15, ["queue_critical"], signature=f"search {number}")
    (full,) = [item for item in days.group() if item.unlisted_count]
    assert (full.severity, find_provider_severity(full)) == ("critical", "")
    for number in range(MAX_NEW_SUBJECTS + 1):
        days.add(700 + number, 1, 900, 10, ["queue_high"], signature=f"attack {number}")
    for number in range(MAX_ACTIVITIES):
        days.add(800 + number, 1, 201659, 15, ["queue_critical"], signature=f"later {number}")
    assert [find_provider_severity(item) for item in days.group() if item.id == full.id] == ["high"]
