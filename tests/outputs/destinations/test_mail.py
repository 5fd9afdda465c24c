"""Mails and daily reports, with a real SMTP server."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.outputs.lab import OutputLab, alert
from tests.outputs.peers import MailServer, trusting

URGENT = alert(1, level=12)
BODY = """
Wazuh Notification.
2026 Nov 05 11:51:24

Received From: (web) 10.0.0.5->/var/log/auth.log
Rule: 5710 fired (level 12) -> "sshd: Invalid user."
Src IP: 203.0.113.9
Portion of the log(s):

Invalid user u1

 --END OF NOTIFICATION
"""


@pytest.fixture(scope="module")
def peer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MailServer]:
    server = MailServer(tmp_path_factory.mktemp("smtp"))
    with server.running:
        yield server


def test_alerts_are_grouped_into_one_mail_and_delayed_when_the_hourly_limit_is_reached(
    tmp_path: Path, peer: MailServer
) -> None:
    with OutputLab(
        tmp_path, peer.section("<email_to>a@x</email_to><email_maxperhour>1</email_maxperhour>")
    ) as lab:
        assert lab.deliver(URGENT, alert(2)).state == "waiting"
        assert lab.deliver(alert(3, level=14), after_s=10).delivered == 2
        held = lab.deliver(URGENT, URGENT, URGENT, after_s=500)
        assert (held.state, held.problem) == ("waiting", "")
        lab.deliver(after_s=6)
    first, second = peer.mails("a@x")
    assert first["Subject"] == "Wazuh notification - (web) 10.0.0.5 - Alert level 14"
    assert [each.get_content().count(BODY.replace("\n", "\r\n")) for each in (first, second)] == [1, 3]


def test_an_alert_cannot_inject_a_mail_header(tmp_path: Path, peer: MailServer) -> None:
    block = "<email_alerts><email_to>b@x</email_to><format>sms</format><level>13</level></email_alerts>"
    titles = ("a\r\nBcc: c@x\0\u2028日本", "=?utf-8?q?a?=")
    with OutputLab(tmp_path, peer.section() + block) as lab:
        lab.deliver(URGENT, *(alert(2, level=13, title=each, full_log="a\n.\nb\x1b") for each in titles))
    first, second = peer.mails("b@x")
    assert (
        first.keys() == second.keys() and first["Subject"].isprintable() and first["Subject"].endswith("日本")
    )
    assert second["Subject"] == "Wazuh 13 - 5710 - = ?utf-8?q?a?="
    assert first.get_content().split() == ["a", ".", r"b\x1b"]


def test_an_oversized_alert_rejected_by_smtp_does_not_block_the_other_alerts_of_its_mail(
    tmp_path: Path, peer: MailServer
) -> None:
    with OutputLab(tmp_path, peer.section("<email_to>d@x</email_to>")) as lab:
        status = lab.deliver(URGENT, alert(2, level=12, full_log="x" * 30_000), URGENT, after_s=10)
    assert (status.delivered, status.refused) == (2, 1) and "SMTP 552" in status.problem


@pytest.mark.parametrize(
    ("security", "password", "is_trusted", "recipient", "problem"),
    [
        ("starttls", "planted", True, "e@x", ""),
        ("tls", "", True, "e@x", ""),
        ("starttls", "wrong", True, "e@x", "SMTP 535"),
        ("starttls", "planted", False, "e@x", "certificate is not trusted"),
        ("none", "", False, "unknown@x", "SMTP 550 No such user"),
    ],
)
def test_alerts_stay_queued_when_smtp_login_tls_or_recipient_is_misconfigured(
    tmp_path: Path,
    peer: MailServer,
    security: str,
    password: str,
    is_trusted: bool,
    recipient: str,
    problem: str,
) -> None:
    options = (
        f"<smtp_username>node</smtp_username><smtp_password>{password}</smtp_password>" if password else ""
    )
    options += trusting(peer.certificate, block="smtp_ssl") if is_trusted else ""
    with OutputLab(tmp_path, peer.section(f"<email_to>{recipient}</email_to>{options}", security)) as lab:
        status = lab.deliver(URGENT, after_s=10)
    assert (status.delivered, status.refused) == (not problem, 0) and problem in status.problem


def test_mail_is_piped_to_a_sendmail_program_if_smtp_server_is_a_path(
    tmp_path: Path, peer: MailServer
) -> None:
    (tmp_path / "sendmail").write_text('#!/bin/sh\ncat >"seen $*"\n')
    (tmp_path / "sendmail").chmod(0o700)
    with OutputLab(
        tmp_path, peer.section(f"<email_to>f@x</email_to><smtp_server>{tmp_path}/sendmail</smtp_server>")
    ) as lab:
        lab.deliver(URGENT, after_s=10)
    assert BODY in (tmp_path / "seen -t -i").read_text()


def test_daily_report_includes_all_alerts_of_the_day_after_a_restart(
    tmp_path: Path, peer: MailServer
) -> None:
    options = '<title>Logins</title><category>sshd</category><srcip>203.</srcip><user type="relation">srcip</user><showlogs>yes</showlogs>'
    sections = f"{peer.section()}<reports><email_to>g@x</email_to>{options}</reports>"
    with OutputLab(tmp_path, sections) as lab:
        assert lab.deliver(*map(alert, range(1500)), alert(0, data={})).state == "waiting"
    with OutputLab(tmp_path, sections) as lab:
        status = lab.deliver(URGENT, after_s=90_000)
        assert "SMTP 552" in status.problem and not status.refused, "the logs make it too large"
    with OutputLab(tmp_path, sections.replace("logs>yes", "logs>no")) as lab:
        assert lab.deliver(after_s=90_000).lag_s == 0
    (mail,) = peer.mails("g@x")
    assert mail["Subject"] == "Logins"
    assert all(row in mail.get_content() for row in ("Alerts: 1501", "1500  Severity 5", "1501  203.0.113.9"))
