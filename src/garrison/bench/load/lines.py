"""The log lines that the agents send, and marked lines that are recognized in the manager's alerts. Pure.

    Nov 25 22:00:01 b-1f3a9c sshd[4242]: Invalid user gbm-1f3a9c-2-17-86400123456 from 10.0.0.17 port 4242
                                                           run  |  |  microseconds of the machine's monotonic clock
                                                          process  number

Every ruleset has a rule for an unknown SSH user. All marks have different users and addresses, and each run has its
own host name, so no rule combines several of them.
The built-in lines are our own text in the usual formats.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

LOCATION = b"/var/log/bench.log"
MAX_LINE_BYTES = 60_000
"""Longer lines of a log file are not sent."""

_MARK = rb"gbm-%s-(\d{1,4})-(\d{1,12})-(\d{1,16})"


@dataclass(frozen=True, slots=True)
class MarkedLine:
    """One marked line from an alert: its process, its number there, and its time (monotonic seconds)."""

    process: int
    number: int
    sent_at: float


def build_marked_line(run: str, process: int, number: int, now: float, stamp: str) -> bytes:
    """Return a line that is recognized in an alert. `stamp` is the syslog time; `number` is below 16 million."""
    user = f"gbm-{run}-{process}-{number}-{int(now * 1e6)}"
    address = f"10.{number >> 16 & 255}.{number >> 8 & 255}.{number & 255}"
    return f"{stamp} b-{run} sshd[4242]: Invalid user {user} from {address} port {1024 + process}".encode()


def compile_mark_pattern(run: str) -> re.Pattern[bytes]:
    """Return a pattern for the marks of one run."""
    return re.compile(_MARK % re.escape(run.encode()))


def read_mark(found: re.Match[bytes]) -> MarkedLine:
    """Return the decoded mark."""
    return MarkedLine(int(found[1]), int(found[2]), int(found[3]) / 1e6)


def select_usable_lines(text: bytes) -> list[bytes]:
    """Return the lines of a log file that can be sent: not empty, and short enough for a message."""
    return [line for line in text.split(b"\n") if line.strip() and len(line) <= MAX_LINE_BYTES]


def to_event_messages(lines: Sequence[bytes]) -> list[bytes]:
    """Return each line as an agent's event message."""
    return [b"1:" + LOCATION + b":" + line for line in lines]


def generate_sample_lines(count: int = 1000) -> list[bytes]:
    """Return `count` lines of usual Linux hosts, always the same; about half alert at one line a second."""
    return [_generate_line(number).encode() for number in range(count)]


def _generate_line(number: int) -> str:
    form = _FORMS[number % len(_FORMS)]
    second = number // 7 % 86400
    return form.format(
        stamp=f"Nov 25 {second // 3600:02d}:{second // 60 % 60:02d}:{second % 60:02d}",
        host=("web01", "db02", "gate", "mail")[number % 4],
        pid=1000 + number * 37 % 30000,
        user=("root", "admin", "oracle", "test", "deploy", "postgres")[number * 7 % 6],
        ip=f"203.0.113.{1 + number * 13 % 250}",
        other=f"198.51.100.{1 + number * 29 % 250}",
        port=1024 + number * 71 % 60000,
        size=200 + number * 97 % 40000,
        id=f"{number * 2654435761 % 2**32:08x}",
    )


_FORMS = (
    "{stamp} {host} sshd[{pid}]: Failed password for {user} from {ip} port {port} ssh2",
    "{stamp} {host} sshd[{pid}]: Failed password for invalid user {user}1 from {ip} port {port} ssh2",
    "{stamp} {host} sshd[{pid}]: Accepted publickey for {user} from {other} port {port} ssh2: RSA SHA256:{id}",
    "{stamp} {host} CRON[{pid}]: pam_unix(cron:session): session opened for user {user}(uid=0) by (uid=0)",
    "{stamp} {host} sudo:   {user} : TTY=pts/0 ; PWD=/home/{user} ; USER=root ; COMMAND=/usr/bin/systemctl restart app",
    "{stamp} {host} su[{pid}]: pam_unix(su:auth): authentication failure; logname={user} uid=1000 euid=0 "
    "tty=pts/1 ruser={user} rhost=  user=root",
    "{stamp} {host} systemd[1]: Started Session {pid} of user {user}.",
    '{ip} - - [25/Nov/2026:22:00:01 +0000] "GET /index.php?id={id} HTTP/1.1" 404 {size} "-" "Mozilla/5.0 (X11; Linux)"',
    '{other} - - [25/Nov/2026:22:00:02 +0000] "GET /static/app.{id}.js HTTP/1.1" 200 {size} "-" "Mozilla/5.0 (X11)"',
    "{stamp} {host} kernel: [{pid}.{port}] eth0: link becomes ready, speed {size} flags {id}",
    "{stamp} {host} sshd[{pid}]: Invalid user {user}{pid} from {ip} port {port}",
    "{stamp} {host} postfix/smtpd[{pid}]: NOQUEUE: reject: RCPT from unknown[{ip}]: 554 5.7.1 <{user}@example.com>: "
    "Relay access denied; from=<a@example.org> to=<{user}@example.com> proto=ESMTP helo=<{host}>",
)
