"""The failed logins of all programs join one family, whose counts take each refusal once."""

from __future__ import annotations

import re
from typing import Any

import pytest

from garrison.analysis.syntax import read_elements
from garrison.ruleset import FOLDER
from tests.ruleset.running import judge_all
from tests.ruleset.servers import find_failed_server_cases
from tests.ruleset.test_samples import expanded, samples
from tests.sigma.lab import windows
from tests.support.reference import reference_path
from tests.support.starter import starter_program

FAMILY = "service_login_failed"
OUTSIDE = {
    "sshd has its own counts, on which the rules across hosts build": {200103, 200104, 200106},
    "another line reports the same refusal": {200107, 200108, 200118, 200202, 200203},
    "a user who is logged in asks for more rights": {200303, 200304, 200323, 200324, 200341, 200352},
    "the line has neither an address nor a user": {200811, 200834, 202034},
    "strongSwan names no address and seldom a user, so 202533 counts all failures": {202532},
    "a client can forge the address, so 202403 counts without a response": {202401},
    "the password was right, and the second factor failed": {205004},
    "Garrison counts its own logins and enrollments for the whole cluster": {201541, 201601, 201609, 201610},
}
"""The rules that know a failed login and do not join, by reason."""
FAILURE = re.compile(r"(?i)\b(?:log[io]ns?|authentication)\b.*\bfailed|wrong password")
HEAD = "Nov 25 10:00:00 gate "
PAM = "pam_unix(ftp:auth): authentication failure; logname= uid=0 euid=0 tty=ftp ruser=ana rhost=203.0.113.9"
EXIM = (
    "2026-11-25 10:00:00 plain authenticator failed for (pc) [203.0.113.9]: 535 Incorrect data (set_id=ana)"
)
TWICE = {
    "Exim in syslog": [("syslog", f"{HEAD}exim[9]: {EXIM}")] * 2,
    "Exim in files": [("mainlog", EXIM), ("rejectlog", EXIM)],
    "Samba": [
        (
            "log.smbd",
            r"  Auth: [SMB2,(null)] user [A]\[ana] at [noon] with [NTLMv2] status [NT_STATUS_WRONG_PASSWORD]"
            " workstation [PC] remote host [ipv4:203.0.113.9:4000]",
        ),
        (
            "log.smbd",
            '{"timestamp": "noon", "type": "Authentication", "Authentication": {"status": "NT_STATUS_WRONG_PASSWORD",'
            ' "remoteAddress": "ipv4:203.0.113.9:4000", "clientAccount": "ana"}}',
        ),
    ],
    "vsftpd and PAM": [
        ("syslog", f"{HEAD}vsftpd: {PAM}"),
        ("syslog", f'{HEAD}vsftpd[9]: [ana] FAIL LOGIN: Client "203.0.113.9"'),
    ],
    "Dovecot": [
        ("syslog", f"{HEAD}dovecot: auth: passwd-file(ana,203.0.113.9): Password mismatch"),
        ("syslog", f"{HEAD}dovecot: imap-login: Disconnected (auth failed): user=<ana>, rip=203.0.113.9"),
    ],
    "FreeRADIUS with EAP": [
        ("syslog", f"{HEAD}radiusd[9]: (1) Login incorrect: [ana] (from client ap port 0{tunnel})")
        for tunnel in (" via TLS tunnel", "")
    ],
}


def list_members() -> list[Any]:
    """Return one sample of a single failure for each rule of the family."""
    members = {rule.info.id for rule in starter_program().rules if FAMILY.encode() in rule.info.groups}
    longest_first = sorted(samples(), key=lambda param: len(expanded(param.values[0])))[::-1]
    shortest = {param.values[0]["rule"]: param for param in longest_first}
    return [shortest[rule_id] for rule_id in sorted(members)]


def list_counts(messages: list[tuple[bytes, bytes]], queue: str = "1") -> list[int]:
    verdicts = judge_all(messages, 0.1, queue)
    return [
        verdict.rule.id for verdict in verdicts if verdict.rule and verdict.is_alert and verdict.level >= 10
    ]


def test_the_recorded_logs_of_18_servers_get_the_expected_alerts_and_fields() -> None:
    assert find_failed_server_cases(starter_program(), reference_path("cases/logs-of-servers.jsonl")) == {}


def test_each_rule_for_a_failed_login_joins_the_family_or_has_a_reason() -> None:
    outside = set()
    for path in (FOLDER / "rules").glob("*.xml"):
        for rule in (
            rule for group in read_elements(path.read_bytes(), path.name) for rule in group.children
        ):
            texts = {child.name: child.text.decode() for child in rule.children}
            groups = set(texts.get("group", "").split(","))
            is_count = "if_matched_sid" in texts or "if_matched_group" in texts or "login_guessing" in groups
            is_failure = groups & {"authentication_failed", "invalid_login"} or FAILURE.search(
                texts["description"]
            )
            if is_failure and not is_count and FAMILY not in groups:
                outside.add(int(rule.get_attribute("id") or 0))
    assert outside == set().union(*OUTSIDE.values())


@pytest.mark.parametrize("sample", list_members())
def test_each_member_of_the_family_raises_one_brute_force_at_its_eighth_failure(
    sample: dict[str, Any],
) -> None:
    attempt, queue = expanded(sample), sample.get("queue", "1")
    if sample["decoder"] == "exim":
        attempt *= 2
    assert list_counts(attempt * 7, queue) == []
    assert (first := list_counts(attempt * 8, queue)) in ([204900], [203102], [207001])
    is_second_factor = sample["rule"] in (204234, 204249)  # so the password is known
    assert list_counts(attempt * 30, queue) == first + [207006] * is_second_factor


@pytest.mark.parametrize("name", TWICE)
def test_a_refusal_that_is_logged_twice_counts_once(name: str) -> None:
    attempt = [(place.encode(), log.encode()) for place, log in TWICE[name]]
    assert [len(list_counts(attempt * times)) for times in (7, 8, 30)] == [0, 1, 1]


@pytest.mark.parametrize(
    ("users", "computers", "expected"),
    [
        ("aaaaaaaa", "11111111", [207001]),
        ("abcde", "11111", [207002]),
        ("aaaaaaaa", "11112222", []),
        ("abcde", "11122", []),
    ],
)
def test_windows_failures_without_an_address_count_for_each_computer(
    users: str, computers: str, expected: list[int]
) -> None:
    logs = [
        re.sub(
            "<Computer>[^<]*",
            f"<Computer>pc{computer}",
            windows(4625, "Security", TargetUserName=user, IpAddress="-"),
        )
        for user, computer in zip(users, computers, strict=True)
    ]
    assert list_counts([(b"EventChannel", log.encode()) for log in logs], "f") == expected


SSH = f"{HEAD}sshd[9]: Failed password for ana from 203.0.113.9 port 4000 ssh2"
MAIL = f"{HEAD}dovecot: imap-login: Disconnected (auth failed): user=<ana>, rip=203.0.113.9"
OWN_SERIES = {
    "MySQL": [f"{HEAD}mysqld[9]: 2026-11-25 10:00:00 5 [Warning] Access denied for user 'ana'@'203.0.113.9'"],
    "OpenVPN": [
        f"{HEAD}openvpn[9]: 203.0.113.9:4000 TLS Auth Error: Auth Username/Password verification failed for peer"
    ],
    "nginx": [
        '2026/11/25 10:00:00 [error] 5#5: *1 user "ana": password mismatch, client: 203.0.113.9, server: a',
        '203.0.113.9 - ana [25/Nov/2026:10:00:00 +0000] "GET / HTTP/1.1" 401 196 "-" "curl/8"',
    ],
}


@pytest.mark.parametrize("name", OWN_SERIES)
def test_a_brute_force_against_sshd_hides_none_against_a_database_a_vpn_or_a_site(name: str) -> None:
    attempt = [(b"file%d" % number, log.encode()) for number, log in enumerate(OWN_SERIES[name])]
    assert list_counts([(b"syslog", SSH.encode())] * 8 + attempt * 30) == [200110, 204900]


@pytest.mark.parametrize(
    ("failure", "login", "expected"),
    [
        (MAIL, "sshd[9]: Accepted password for ana from 203.0.113.9 port 4000 ssh2", [204900, 204901]),
        (MAIL, "sshd[9]: Accepted password for root from 203.0.113.9 port 4000 ssh2", [204900, 204901]),
        (MAIL, "sshd[9]: Accepted publickey for ana from 203.0.113.9 port 4000 ssh2", [204900]),
        (SSH, "sshd[9]: Accepted password for ana from 203.0.113.9 port 4000 ssh2", [200110, 200112]),
    ],
)
def test_a_password_login_at_sshd_alerts_after_a_brute_force_against_any_service(
    failure: str, login: str, expected: list[int]
) -> None:
    assert list_counts([(b"syslog", log.encode()) for log in [*[failure] * 8, HEAD + login]]) == expected


@pytest.mark.parametrize(("user", "expected"), [("ana", [203102, 204901]), ("ANONYMOUS LOGON", [203102])])
def test_an_anonymous_login_on_windows_is_no_success_of_a_brute_force(user: str, expected: list[int]) -> None:
    logs = [
        windows(event_id, "Security", TargetUserName=user, IpAddress="203.0.113.9", LogonType="3")
        for event_id in [*[4625] * 8, 4624]
    ]
    assert list_counts([(b"EventChannel", log.encode()) for log in logs], "f") == expected
