"""The alerts that an operator should see for six logs of real machines, with 2,000 lines each.

The lines arrive one a second, so each file fits into one throttle period. The logs are reference data beside the
checkout; the tests skip without them.
"""

from __future__ import annotations

from collections import Counter

import pytest

from garrison.analysis.event import Verdict
from garrison.analysis.program import COUNT_FIELD
from tests.ruleset.running import judge_all
from tests.support.reference import reference_path


def judged(name: str) -> list[Verdict]:
    lines = reference_path(f"logs/{name}").read_bytes().splitlines()
    return judge_all((b"/var/log/x", line) for line in lines)


def alerts(verdicts: list[Verdict]) -> Counter[int]:
    return Counter(verdict.rule.id for verdict in verdicts if verdict.rule and verdict.is_alert)


def test_openssh_sample_log_raises_alerts_for_each_attacker_and_the_successful_login() -> None:
    verdicts = judged("OpenSSH_2k.log")
    assert all(verdict.rule for verdict in verdicts)
    assert alerts(verdicts) == {
        200107: 17,  # the first unknown user of an address
        200201: 8,  # with the next one: the first failed password of the other addresses
        200104: 1,
        204900: 4,  # with the next one: six brute force attacks
        200110: 2,
        200109: 2,  # too many failures on one connection, for root and for admin
        200115: 6,  # scanners that have not guessed a password before
        200101: 1,  # the real login, and its session
        200204: 1,
    }
    worst = [each for each in verdicts if each.event.static.get("srcip") == b"183.62.140.253"]
    shown = [each for each in worst if each.is_alert]
    assert len(worst) > 800
    assert [each.level for each in shown] == [5, 10]
    assert int(shown[-1].event.by_name[COUNT_FIELD]) == 17


@pytest.mark.parametrize(("name", "attacks"), [("OpenSSH_2k.log", 6), ("Linux_2k.log", 32)])
def test_each_attacking_ip_raises_exactly_one_alert_of_level_10_or_higher(name: str, attacks: int) -> None:
    sources = [each.event.static.get("srcip") for each in judged(name) if each.is_alert and each.level >= 10]
    assert len(sources) == len(set(sources)) == attacks


@pytest.mark.parametrize(
    ("line", "levels"),
    [
        (b"sshd[9]: error: kex_exchange_identification: Connection closed by remote host", [5]),
        (b"sshd[9]: Disconnecting: Too many authentication failures for admin [preauth]", [8]),
        (b"su[9]: FAILED SU (to ben) ana on pts/0", [5, 10]),
        (b"su[9]: FAILED su for root by ana", [9]),
        (b"login[9]: FAILED LOGIN (1) on '/dev/tty1' FOR 'root', Authentication failure", [5, 10]),
        (b"charon[9]: 12[IKE] EAP method EAP_MSCHAPV2 failed for peer ana", [5, 10]),
    ],
)
def test_repeated_auth_failures_without_a_source_ip_raise_at_most_two_alerts(
    line: bytes, levels: list[int]
) -> None:
    verdicts = judge_all([(b"/var/log/x", b"Nov 25 10:00:00 gate " + line)] * 200)
    assert [each.level for each in verdicts if each.is_alert] == levels


def test_90_invalid_ssh_users_from_one_ip_raise_only_two_alerts() -> None:
    line = b"Nov 25 10:00:00 gate sshd[9]: Invalid user guess%d from 203.0.113.9 port 4000"
    assert alerts(judge_all((b"/var/log/x", line % n) for n in range(90))) == {200107: 1, 200111: 1}


def test_linux_sample_log_raises_the_expected_number_of_alerts_per_rule() -> None:
    assert alerts(judged("Linux_2k.log")) == {
        200201: 48,  # 47 hosts guess SSH passwords, and one local login fails
        204900: 31,  # 31 of these hosts go on to a brute force
        200802: 35,  # 35 hosts open bursts of FTP connections
        200803: 1,  # an anonymous FTP login
        200811: 1,  # with the next one: an attack on klogind
        200812: 1,
        200204: 4,  # four accounts open sessions
        200833: 1,  # root at the console
        200834: 1,  # a failed login at the desktop
        200830: 1,  # logrotate fails
        200831: 2,  # with the next one: the log services start
        200832: 1,
    }


def test_apache_sample_log_raises_one_alert_for_its_repeated_connector_errors() -> None:
    assert alerts(judged("Apache_2k.log")) == {201108: 1}


@pytest.mark.parametrize("name", ["Mac_2k.log", "Thunderbird_2k.log", "Windows_2k.log"])
def test_sample_logs_without_attacks_raise_no_alerts(name: str) -> None:
    assert alerts(judged(name)) == {}
