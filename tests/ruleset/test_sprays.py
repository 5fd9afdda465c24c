"""From the logs of a spray to the queue: a right password at any place leads it, and an office stays out."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from functools import partial

import pytest

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.analysis.event import Arrival
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.history.rehearsal.detector import Detector
from garrison.incidents.grouping.signals import collect_signals
from garrison.incidents.model import Incident
from tests.analysis.lab import child, told
from tests.incidents.lab import START, Site
from tests.ruleset.running import judge_all
from tests.ruleset.test_layers import HEAD, stock_program
from tests.ruleset.test_samples import expanded, samples
from tests.sigma.lab import windows
from tests.support.starter import starter_program

SOURCE, WRONG = "203.0.113.9", 50126
Login = Callable[[str, int], str]
"""Returns the log of a user's login. The code is one of Entra ID, so 0 is a success."""


def microsoft_365(user: str, code: int) -> str:
    record = {
        "Operation": "UserLoginFailed" if code else "UserLoggedIn",
        "RecordType": 15,
        "ErrorNumber": str(code),
    }
    return json.dumps(
        {"integration": "office365", "office365": record | {"ClientIP": SOURCE, "UserId": user}}
    )


def graph(user: str, code: int) -> str:
    record = {"userPrincipalName": user, "ipAddress": SOURCE, "status": {"errorCode": code}}
    return json.dumps({"integration": "ms-graph", "ms-graph": record | {"relationship": "signIns"}})


def okta(user: str, code: int) -> str:
    record = {
        "eventType": "user.session.start",
        "actor": {"alternateId": user},
        "client": {"ipAddress": SOURCE},
    }
    return json.dumps(record | {"outcome": {"result": "FAILURE" if code else "SUCCESS"}})


def sshd(user: str, code: int) -> str:
    return (
        f"{HEAD}sshd[9]: {'Failed' if code else 'Accepted'} password for {user} from {SOURCE} port 4000 ssh2"
    )


def dovecot(user: str, code: int) -> str:
    return f"{HEAD}dovecot: imap-login: {'Disconnected (auth failed)' if code else 'Login'}: user=<{user}>, rip={SOURCE}"


def windows_login(user: str, code: int) -> str:
    return windows(
        4625 if code else 4624,
        "Security",
        TargetUserName=user,
        IpAddress=SOURCE,
        LogonType="3",
        AuthenticationPackageName="NTLM",
    )


def ntlm(user: str, code: int, workstation: str = "kiosk") -> str:
    log = windows(4776, "Security", PackageName="MSV1_0", TargetUserName=user, Workstation=workstation)
    return log.replace(
        "<Channel>", f"<Level>0</Level><Keywords>0x80{1 if code else 2}{'0' * 13}</Keywords><Channel>"
    )


def proxmox(user: str, code: int) -> str:
    failure = f"authentication failure; rhost=::ffff:{SOURCE} user={user}@pve msg=no such user"
    return f"{HEAD}pvedaemon[9]: " + (
        failure if code else f"<root@pam> successful auth for user '{user}@pve'"
    )


def postgresql(user: str, code: int) -> str:
    failure = f'FATAL:  password authentication failed for user "{user}"'
    success = f'LOG:  connection authenticated: identity="{user}" method=md5 (pg_hba.conf:1)'
    return f"2026-11-25 10:00:00.100 UTC [9] {failure if code else success}"


PRODUCTS = [microsoft_365, graph, okta, sshd, dovecot, windows_login]


@pytest.fixture(params=[starter_program, pytest.param(stock_program, marks=pytest.mark.long)])
def program(request: pytest.FixtureRequest) -> Program:
    compiled: Program = request.param()
    return compiled


def list_queue(program: Program, logs: Sequence[str], agents: int = 1, every_s: int = 1) -> list[Incident]:
    analyzer, site = Analyzer(program, host_name=b"m", shares=True), Site()
    detector = Detector(analyzer, analyzer, analyzer)
    formatter = RecordFormatter(SinkPlan(), Context(manager_name="m"))
    for number, log in enumerate(logs):
        queue, place = ("f", b"EventChannel") if "<Event" in log else ("1", b"/var/log/x")
        location = b"[%03d] (gate) any->%b" % (1 + number % agents, place)
        decoded = analyzer.decode(Arrival(queue, location, log.encode(), START + number * every_s))
        lines = [
            formatter.format_alert(item, "1.0") for item in detector.core.detect(decoded) if item.is_alert
        ]
        for signal in collect_signals(lines)[0]:
            site.grouper.add(signal)
    return sorted(site.queue(), key=lambda incident: -incident.score)


def spray(login: Login, count: int = 6, code: int = WRONG) -> list[str]:
    return [login(f"user{number}", code) for number in range(count)]


def check_break_in(program: Program, logs: Sequence[str], agents: int = 1) -> None:
    first = list_queue(program, logs, agents)[0]
    leading = first.ranked_activities[0]
    assert (first.severity, leading.level, leading.accounts) == ("critical", 12, ("cem",))
    assert "cem" in first.title


@pytest.mark.parametrize("login", PRODUCTS)
def test_a_success_at_any_place_names_its_account_and_leads(program: Program, login: Login) -> None:
    failures = spray(login, 10)
    for place in range(len(failures) + 1):
        check_break_in(program, [*failures[:place], login("cem", 0), *failures[place:]])
    check_break_in(program, [login("cem", WRONG), *failures, login("cem", 0)])


@pytest.mark.parametrize("login", [microsoft_365, graph])
def test_the_code_of_microsoft_tells_a_right_password_a_guess_and_neither(
    program: Program, login: Login
) -> None:
    for code in (50074, 50076, 50079, 50055, 53003, 500121, 50005, 50129, 50135, 50155, 530003):
        check_break_in(program, [login("cem", code), *spray(login)])
    for code in (50034, 50053, 50057, 999999):
        check_break_in(program, [*spray(login, code=code), login("cem", 0)])
    for code in (50074, 50140, 50058, 70044, 50168, 70016):
        assert list_queue(program, [*spray(login, 12, code), login("user0", 0)]) == []
    assert [item.severity for item in list_queue(program, [*spray(login), login("cem", 70044)])] == ["low"]


@pytest.mark.parametrize("login", [ntlm, partial(ntlm, workstation=""), proxmox, postgresql])
def test_a_success_without_an_address_names_its_account_and_leads(program: Program, login: Login) -> None:
    failures = spray(login, 10)
    for place in (0, 3, 10):
        first = list_queue(program, [*failures[:place], login("cem", 0), *failures[place:]])[0]
        assert "cem" in first.title and first.severity in ("high", "critical")
    office = [login(f"user{number}", code) for number in range(20) for code in (WRONG, 0)]
    assert all(item.title_rule_id != "207007" for item in list_queue(program, office))


def test_a_login_without_a_name_after_a_spray_leads(program: Program) -> None:
    head = "2026/11/25 10:00:00 a.go:1:B()"
    logs = spray(
        lambda user, _: f"{head} [W] Failed authentication attempt for {user} from {SOURCE}:4000: no"
    )
    logs.append(f"{head} [I] router: completed POST /user/login for {SOURCE}:4000, 303 See Other in 5ms")
    assert list_queue(program, logs)[0].severity == "high"


@pytest.mark.parametrize("login", [sshd, windows_login])
def test_a_spray_over_several_agents_names_its_account_and_leads(program: Program, login: Login) -> None:
    failures = spray(login)
    for agents in (2, 7):
        for place in range(len(failures) + 1):
            check_break_in(program, [*failures[:place], login("cem", 0), *failures[place:]], agents)
    (alone,) = list_queue(program, [login("cem", 0), *spray(login, 12)])
    assert [item.rule_id for item in alone.activities if item.subject] == ["207003"]


@pytest.mark.parametrize("colleague", ["user", "other"])
@pytest.mark.parametrize("place", [0, 3, 9])
def test_a_spray_at_a_busy_address_names_only_its_account(colleague: str, place: int) -> None:
    office, failures = [graph(f"{colleague}{number}", 0) for number in range(20)], spray(graph, 25)
    logs = [*office, *["a quiet minute"] * 60, *failures[:place], graph("cem", 0), *failures[place:]]
    first = list_queue(starter_program(), logs)[0]
    assert [item.subject for item in first.activities if item.subject] == ["cem"]


@pytest.mark.parametrize(("event", "status"), [(4625, "0xc0000224"), (4625, "0xC0000071"), (4771, "0x17")])
def test_an_expired_password_of_windows_is_a_right_one(event: int, status: str) -> None:
    def expired(user: str, _: int = 0) -> str:
        return windows(event, "Security", TargetUserName=user, IpAddress=SOURCE, Status=status)

    for agents in (1, 7) if event == 4625 else (1,):
        check_break_in(starter_program(), [expired("cem"), *spray(windows_login)], agents)
    assert list_queue(starter_program(), [*spray(expired, 12), windows_login("user0", 0)]) == []


@pytest.mark.parametrize("every_s", [1, 15, 90])
def test_a_spray_that_begins_with_five_successes_names_them_all(every_s: int) -> None:
    found = [f"found{number}" for number in range(5)]
    logs = [*(graph(user, 0) for user in found), *spray(graph, 12)]
    first = list_queue(starter_program(), logs, every_s=every_s)[0]
    assert sorted(item.subject for item in first.activities if item.subject) == found


def test_a_slow_spray_from_inside_is_high() -> None:
    logs = [log.replace(SOURCE, "10.0.0.9") for log in spray(sshd)]
    assert list_queue(starter_program(), logs, every_s=175)[0].severity == "high"


def test_each_guessed_account_gets_one_alert(program: Program) -> None:
    first = list_queue(program, [graph("ana", 0), graph("ben", 0), *spray(graph), graph("cem", 0)] * 2)[0]
    alerts = {item.subject: item.count for item in first.activities if item.rule_id == "207003"}
    assert alerts == {"ana": 1, "ben": 1, "cem": 1}


@pytest.mark.parametrize("source", [SOURCE, "10.0.0.9"])
@pytest.mark.parametrize("login", PRODUCTS)
def test_an_office_that_mistypes_pages_nobody_and_hides_no_brute_force(login: Login, source: str) -> None:
    def list_severities(logs: list[str]) -> set[str]:
        return {
            item.severity
            for item in list_queue(starter_program(), [log.replace(SOURCE, source) for log in logs])
        }

    office = [login(f"user{number}", code) for number in range(20) for code in (WRONG, 0)]
    assert list_severities(office) <= {"low", "medium"}
    for user in ("cem", "user3"):
        assert list_severities([*office, *[login(user, WRONG)] * 10, login(user, 0)]) & {"high", "critical"}


@pytest.mark.parametrize("login", PRODUCTS)
def test_a_spray_from_inside_is_high_also_after_a_brute_force(program: Program, login: Login) -> None:
    for logs in (spray(login), [login("cem", WRONG)] * 9 + spray(login)):
        assert list_queue(program, logs)[0].severity == "low"
        assert list_queue(program, [log.replace(SOURCE, "10.0.0.9") for log in logs])[0].severity == "high"


def test_the_right_password_of_each_product_completes_a_spray() -> None:
    groups = (b"service_login_accepted", b"password_accepted")
    rules = {
        rule.info.id for rule in starter_program().rules if any(name in rule.info.groups for name in groups)
    }
    for sample in [param.values[0] for param in samples() if param.values[0]["rule"] in rules]:
        messages, queue = expanded(sample), sample.get("queue", "1")
        source = judge_all(messages, queue=queue)[-1].event.static.get("srcip", b"").decode()
        failures = [
            log.replace(SOURCE, source).encode() for log in spray(windows_login if queue == "f" else graph)
        ]
        verdicts = judge_all([*((messages[0][0], log) for log in failures), *messages], queue=queue)
        if any(verdict.rule and verdict.rule.id == 207003 for verdict in verdicts):
            rules.discard(sample["rule"])
    assert rules == {200102, 202422, 204412, 207073}, "these samples have a key, no address, and no user"


def test_a_success_group_without_a_count_of_users_is_an_error() -> None:
    assert "counts users" in told(child(101, "<success_group>a</success_group>"))[0]
