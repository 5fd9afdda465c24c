"""The starter rules across hosts: they stay quiet on ordinary work, and they cost few facts."""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from garrison.analysis.program import Program, find_shared_rules
from garrison.analysis.run import Analyzer
from tests.correlation.lab import Session
from tests.equivalence.scenario import AGENTS, Line, compile_rules, draw_lines, find_expected_alerts
from tests.ruleset.running import judge_all
from tests.ruleset.test_beside import both, site
from tests.sigma.lab import windows
from tests.support.clock import FakeClock
from tests.support.reference import reference_path
from tests.support.starter import starter_program

FLEET = set(range(204910, 204919))


def list_fleet_alerts(logs: Iterable[tuple[int, str]], every_s: float = 0.1) -> list[int]:
    """Return the alerts across hosts for sshd's messages, each with the number of its host."""
    messages = [
        (
            b"[%03d] (h%d) any->auth.log" % (host + 1, host),
            f"Nov 25 10:00:00 h{host} sshd[7]: {text}".encode(),
        )
        for host, text in logs
    ]
    rules = [verdict.rule for verdict in judge_all(messages, every_s) if verdict.is_alert]
    return [rule.id for rule in rules if rule and rule.id in FLEET]


def list_shared_without_the_option(program: Program) -> set[int]:
    shared = find_shared_rules(program).items()
    return {
        number
        for number, node in shared
        if not (node.rule.search and node.rule.search.correlation.crosses_agents)
    }


def test_the_rules_across_hosts_move_no_other_starter_rule_to_the_master() -> None:
    assert set(find_shared_rules(starter_program())) == FLEET | {
        201508,
        201550,
        201602,
        201603,
        201606,
        201607,
        201611,
        208103,
    }


@pytest.mark.long
def test_the_rules_across_hosts_move_no_stock_rule_to_the_master() -> None:
    stock = compile_rules(has_stock_rules=bool(reference_path("ruleset/full")))
    assert list_shared_without_the_option(both()) <= list_shared_without_the_option(stock)


@pytest.mark.parametrize(
    "group", ["attack", "authentication_fail", "authentication_success", "sshd", "windows"]
)
def test_a_site_rule_that_counts_a_common_group_stays_on_its_node(group: str) -> None:
    counts = f"<if_matched_group>{group}</if_matched_group><same_srcip/><description>d</description>"
    assert 100001 not in find_shared_rules(site(f'<rule id="100001" level="9" frequency="4">{counts}</rule>'))


@pytest.mark.parametrize(
    "text",
    [
        "Accepted publickey for ansible from 10.0.0.5 port 4001 ssh2: ED25519 SHA256:abc",
        "Connection closed by authenticating user ansible 10.0.0.5 port 4001 [preauth]",
        "banner exchange: Connection from 10.0.0.6 port 4001: invalid format",
        "Invalid user scan from 10.0.0.6 port 4001",
        "Failed password for root from 203.0.113.{n} port 4001 ssh2",
        "Failed password for admin from 203.0.113.{n} port 4001 ssh2",
        "Failed password for invalid user oracle2 from 203.0.113.{n} port 4001 ssh2",
    ],
)
def test_playbooks_scanners_and_bots_on_200_hosts_raise_no_alert_across_hosts(text: str) -> None:
    assert list_fleet_alerts((host, text.format(n=host)) for host in range(200)) == []


@pytest.mark.parametrize(("result", "rule_id"), [("Failed", 204910), ("Accepted", 204916)])
def test_one_source_on_200_hosts_raises_one_alert(result: str, rule_id: int) -> None:
    text = f"{result} password for ana from 203.0.113.9 port 4001 ssh2"
    assert list_fleet_alerts((host, text) for host in range(200)) == [rule_id]


def test_a_recorded_log_of_an_internet_host_raises_no_alert_about_accounts_when_spread_over_20_hosts() -> (
    None
):
    lines = reference_path("logs/OpenSSH_2k.log").read_text().splitlines()
    alerts = list_fleet_alerts((number % 20, line.partition("]: ")[2]) for number, line in enumerate(lines))
    assert set(alerts) == {204910}


def test_a_child_of_level_0_silences_a_rule_for_one_address() -> None:
    silent = "<if_sid>204910, 204916</if_sid><srcip>10.0.0.5</srcip><description>d</description>"
    analyzer = Analyzer(site(f'<rule id="100201" level="0">{silent}</rule>'), host_name=b"m")
    log = "Dec 26 10:00:00 h sshd[7]: Failed password for ana from 10.0.0.5 port 1 ssh2"
    verdicts = [analyzer.analyze(Line(0, agent, log).to_arrival(1e9)) for agent in AGENTS[:5]]
    assert [verdict.level for verdict in verdicts if verdict] == [5, 5, 5, 5, 0]


def test_the_equivalence_scenario_raises_each_rule_once() -> None:
    alerts = find_expected_alerts(compile_rules(has_stock_rules=False), draw_lines(0))
    assert sorted(rule_id for rule_id, _ in alerts.elements() if rule_id in FLEET) == sorted(FLEET)


@pytest.mark.parametrize(
    ("text", "facts"),
    [
        ("Dec 26 10:00:00 h sshd[7]: Accepted publickey for ana from 10.0.0.5 port 1 ssh2", 0),
        ("Dec 26 10:00:00 h sshd[7]: Invalid user x from 10.0.0.5 port 1", 0),
        (windows(4624, "Security", TargetUserName="ana", IpAddress="10.0.0.5", LogonType="3"), 0),
        ("Dec 26 10:00:00 h sshd[7]: Accepted password for ana from 10.0.0.5 port 1 ssh2", 1),
        ("Dec 26 10:00:00 h sshd[7]: Failed password for ana from 10.0.0.5 port 1 ssh2", 1),
    ],
)
def test_only_the_use_of_a_password_becomes_a_fact(text: str, facts: int) -> None:
    node = Session("w", FakeClock()).load(AGENTS[0])
    node.evaluate([Line(0, AGENTS[0], text).to_arrival(1e9)])
    assert node.verdicts and node.poll().is_waiting == bool(facts)
