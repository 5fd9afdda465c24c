"""Generates alerts of the hours before a run, so that a console has data to search. Pure."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import UTC, datetime

from garrison.bench.load.lines import built_in

SPAN_S = 23 * 3600.0
"""All alerts must stay within the last day while a run lasts."""
MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
RULES = (
    (5501, 3, "PAM: Login session opened.", ["pam", "syslog", "authentication_success"]),
    (5710, 5, "sshd: Attempt to login using a non-existent user", ["syslog", "sshd", "invalid_login"]),
    (31101, 5, "Web server 400 error code.", ["web", "accesslog", "attack"]),
    (5712, 10, "sshd: brute force trying to get access to the system.", ["syslog", "sshd"]),
    (40112, 12, "Multiple authentication failures followed by a success.", ["syslog", "attacks"]),
)


def file_name(now: datetime) -> str:
    """Return the file's path below `logs/alerts`: the last part of the day, which the node itself never reaches."""
    return f"{now:%Y}/{MONTHS[now.month - 1]}/ossec-alerts-{now:%d}-999.json"


def past_alerts(count: int, now: float, agents: int) -> Iterator[bytes]:
    """Yield `count` lines, distributed over the time before `now` (seconds since 1970), the oldest first."""
    logs = built_in()
    for number in range(count):
        at = now - SPAN_S + SPAN_S * number / count
        identity = number * 7919 % agents + 1
        rule, level, description, groups = RULES[0 if number % 4 else number // 4 % len(RULES)]
        stamp = datetime.fromtimestamp(at, UTC)
        alert = {
            "timestamp": f"{stamp:%Y-%m-%dT%H:%M:%S}.{stamp.microsecond // 1000:03d}+0000",
            "rule": {"level": level, "description": description, "id": str(rule), "firedtimes": 1, "groups": groups},
            "agent": {"id": f"{identity:03d}", "name": f"bench-{identity:06d}", "ip": "192.0.2.1"},
            "manager": {"name": "bench"},
            "id": f"{int(at)}.{number * 600}",
            "full_log": logs[number % len(logs)].decode(),
            "decoder": {"name": "sshd"},
            "location": "/var/log/auth.log",
        }  # fmt: skip
        yield json.dumps(alert, separators=(",", ":")).encode() + b"\n"
