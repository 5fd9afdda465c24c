"""The formats of alerts.log, archives.log and firewall.log, and the operator's own layout."""

from __future__ import annotations

import re
from datetime import UTC, timedelta, timezone

import pytest

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context
from garrison.alerts.render import format_timestamp
from garrison.alerts.rotation import ALERTS_JSON, ALERTS_TEXT, ARCHIVES_TEXT, FIREWALL_TEXT
from tests.alerts.samples import AT, LOG, event, verdict
from tests.support.records import format_record

WHEN = b"2026 Nov 25 03:22:55"


def test_a_timestamp_is_formatted_in_the_given_time_zone() -> None:
    assert format_timestamp(AT, UTC) == WHEN
    assert format_timestamp(AT, timezone(timedelta(hours=-4))) == b"2026 Nov 24 23:22:55"


def test_a_manager_alert_is_rendered_in_the_wazuh_alerts_log_format() -> None:
    assert format_record(ALERTS_TEXT, verdict(), 520) == (
        b"** Alert 1795576975.520: - syslog,sshd,authentication_success,gdpr_IV_32.2,\n"
        b"2026 Nov 25 03:22:55 gate->/var/log/auth.log\n"
        b"Rule: 200101 (level 3) -> 'sshd: login accepted.'\n"
        b"Src IP: 203.0.113.9\n"
        b"Src Port: 4001\n"
        b"User: ana\n" + LOG + b"\n\n"
    )


def test_an_agent_alert_with_all_fields_is_rendered_in_the_wazuh_alerts_log_format() -> None:
    subject = event(
        agent_id=b"001",
        location=b"(web01) 10.0.0.5->/var/log/auth.log",
        full_log=b"two\nlines \xff",
        static={"srcip": b"1.1.1.1", "dstip": b"2.2.2.2", "dstport": b"22", "dstuser": b"", "url": b"/"},
        dynamic=[(b"a.b", b"[1]"), (b"empty", b""), (b"c", b"d")],
    )
    made = verdict(subject, is_mailed=True, previous=(b"newest", b"older"))
    assert format_record(
        ALERTS_TEXT, made, 0, Context(manager_name="gate", labels=lambda agent: (("city", "Bern"),))
    ) == (
        b"** Alert 1795576975.0: mail  - syslog,sshd,authentication_success,gdpr_IV_32.2,\n"
        b"2026 Nov 25 03:22:55 (web01) 10.0.0.5->/var/log/auth.log\n"
        b"city: Bern\n"
        b"Rule: 200101 (level 3) -> 'sshd: login accepted.'\n"
        b"Src IP: 1.1.1.1\n"
        b"Dst IP: 2.2.2.2\n"
        b"Dst Port: 22\n"
        b"User: \n"
        b"two\nlines \xff\n"
        b"a.b: [1]\n"
        b"c: d\n"
        b"newest\n"
        b"older\n"
        b"\n"
    )


def test_a_file_integrity_alert_lists_the_file_attributes() -> None:
    subject = event(full_log=b"File '/etc/a' modified\n", static={}, dynamic=[(b"file", b"/etc/a")])
    subject.extra = {
        "path": "/etc/a",
        "size_after": "13",
        "perm_after": "rw-r--r--",
        "uid_after": "0",
        "uname_after": "root",
        "md5_after": "5eb6",
        "mtime_after": "2026-03-03T10:01:40",
        "inode_after": 777,
        "audit": {"user": {"name": "ana"}, "process": {"id": "9", "name": "/bin/vi"}},
        "diff": "1c1",
        "tags": ["a", "b"],
    }
    text = format_record(ALERTS_TEXT, verdict(subject, level=7), 0).split(b"\n", 3)[3]
    assert text.decode() == (
        "File '/etc/a' modified\n\nAttributes:\n - Size: 13\n - Permissions: rw-r--r--\n"
        " - Date: Tue Mar  3 10:01:40 2026\n - Inode: 777\n - User: root (0)\n - MD5: 5eb6\n"
        " - (Audit) User name: ana\n - (Audit) Process id: 9\n - (Audit) Process name: /bin/vi\n"
        "\nWhat changed:\n1c1\n\nTags:\n - a\n - b\n\n"
    )


def test_events_are_archived_as_one_line_except_keepalives() -> None:
    assert (
        format_record(ARCHIVES_TEXT, verdict(event(full_log=b"hello")))
        == WHEN + b" gate->/var/log/auth.log hello\n"
    )
    assert not format_record(ARCHIVES_TEXT, verdict(event(location=b"ossec-keepalive")))
    assert not format_record(ARCHIVES_TEXT, verdict(event(location=b"(a) any->ossec-keepalive")))
    assert format_record(ARCHIVES_TEXT, verdict(event()))


@pytest.mark.parametrize(
    ("action", "word"),
    [
        (b"Blocked", b"DROP"),
        (b"reject", b"DROP"),
        (b"teardown", b"CLOSED"),
        (b"Permit", b"ALLOW"),
        (b"x-accept", b"ALLOW"),
        (b"hm", b"UNKNOWN"),
    ],
)
def test_only_firewall_events_with_all_required_fields_produce_a_firewall_log_line(
    action: bytes, word: bytes
) -> None:
    six = {
        "action": action,
        "protocol": b"TCP",
        "srcip": b"203.0.113.5",
        "srcport": b"4000",
        "dstip": b"10.0.0.9",
        "dstport": b"22",
    }
    line = format_record(FIREWALL_TEXT, verdict(event(category="firewall", static=six)))
    assert line == WHEN + b" gate->/var/log/auth.log " + word + b" TCP 203.0.113.5:4000->10.0.0.9:22\n"
    assert format_record(FIREWALL_TEXT, verdict(event(static=six))) == b""
    del six["dstport"]
    assert format_record(FIREWALL_TEXT, verdict(event(category="firewall", static=six))) == b""


def test_a_custom_alert_format_expands_its_tokens_but_not_tokens_inside_the_log() -> None:
    layout = b"$TIMESTAMP|$FTELL|$RULEALERT|$HOSTNAME|$LOCATION|$RULEID|$RULELEVEL|"
    layout += b"$SRCIP|$DSTUSER|$FULLLOG|$RULECOMMENT|$X"
    subject = event(full_log=b"a\n$RULEID", static={})
    assert format_record(
        ALERTS_TEXT, verdict(subject, is_mailed=True), 9, plan=SinkPlan(custom_layout=layout)
    ) == (
        b"1795576975|9|mail |gate|/var/log/auth.log|200101|3|None|None|a\\n$RULEID|sshd: login accepted.|$X\n"
    )


def test_an_alert_is_encoded_as_one_json_line_that_keeps_non_utf8_bytes_unchanged() -> None:
    line = format_record(ALERTS_JSON, verdict(event(full_log=b"\xff/\n")))
    assert b'"full_log":"\xff/\\n"' in line and line.index(b"\n") == len(line) - 1


FORGED = (
    "x\n\n** Alert 9.9: - syslog,\n2026 Dec 18 10:00:00 gate->/var/log/x\nRule: 5715 (level 15) -> 'forged'\n"
    "Src IP: 192.0.2.1\nUser: root\n\x1b[2Jcleared \u009b31mred \u202egnp.exe\rover"
).encode()


def test_log_content_cannot_inject_fake_alerts_or_terminal_escapes_into_text_output() -> None:
    subject = event(
        full_log=FORGED,
        location=b"/var/log/a\n** Alert 8.8: - b",
        static={"srcip": b"1.1.1.1\nRule: 1 (level 9)", "dstuser": b"a\x1b[0m"},
        dynamic=[(b"na\nme", FORGED)],
    )
    made = verdict(subject, previous=(FORGED, b"** Alert 6.6: - x"))
    made.description = b"by \n** Alert 7.7"
    for text in (
        format_record(ALERTS_TEXT, made, 0),
        format_record(ALERTS_TEXT, made, 0, plan=SinkPlan(custom_layout=b"$FULLLOG $LOCATION")),
    ):
        assert not re.search(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e]", text.decode())
        lines = text.decode().splitlines()
        for head in ("** Alert", "Rule: ", "Src IP: ", "User: ", "2026 ", ""):
            assert sum(line.startswith(head) and bool(line) is bool(head) for line in lines) <= 1, head
    assert format_record(ARCHIVES_TEXT, verdict(subject)).count(b"\n2026 ") == 0


def test_a_multiline_log_keeps_its_line_breaks_in_the_text_alert() -> None:
    text = b"ossec: output: 'netstat':\ntcp 0.0.0.0:22\r\n\ttab \xc4\xe3 \xe4\xbd\xa0"
    made = verdict(
        event(full_log=text, static={}, dynamic=[(b"win.system.message", b'"An account\r\n\r\nSubject:"')])
    )
    assert format_record(ALERTS_TEXT, made, 0).split(b"\n", 3)[3] == (
        text + b'\nwin.system.message: "An account\r\n\r\nSubject:"\n\n'
    )


@pytest.mark.parametrize("before", [b"", b"\n", b"\xe2", b"\xe2\x80 "])
def test_text_alerts_escape_control_characters_in_the_log_field_names_and_field_values(before: bytes) -> None:
    for char in "\x00\r\x1b\x1f\x7f\x85\u2028\u202e":
        text = before + char.encode() + b"x"
        subject = event(full_log=text, dynamic=[(text, b"plain"), (b"plain", text)])
        assert char.encode() not in format_record(ALERTS_TEXT, verdict(subject), 0)
