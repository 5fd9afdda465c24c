"""Generates the log lines that simulated agents send.

Some are latency probes: lines with a unique marker that reappears in the manager's alerts. Pure.

    Nov 25 22:00:01 b-1f3a9c sshd[4242]: Invalid user gbm-1f3a9c-2-17-86400123456 from 10.0.0.17 port 4242
                                                           run  |  |  microseconds of the machine's monotonic clock
                                                          process  number

Every ruleset has a rule for an unknown SSH user. Every probe has a different user and address, and each run has a
different host name, so no rule correlates several probes. The built-in lines are our own text in the usual formats.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from garrison.analysis.modules.stored_windows_event import is_agent_message

LOCATION = b"/var/log/bench.log"
MAX_LINE_BYTES = 60_000
"""Maximum length of a log line that a simulated agent sends. Longer lines are skipped."""

_MARK = rb"gbm-%s-(\d{1,4})-(\d{1,12})-(\d{1,16})"


@dataclass(frozen=True, slots=True)
class MarkedLine:
    """A latency probe line found in an alert: the load process that sent it, its sequence number, and its send time
    (monotonic seconds).
    """

    process: int
    number: int
    sent_at: float


def build_latency_probe_line(
    run_id: str, process_number: int, sequence: int, now: float, syslog_time: str
) -> bytes:
    """Build an sshd log line with a unique marker, so that its alert can be found to measure latency.

    `sequence` must be below 16 million.
    """
    user = f"gbm-{run_id}-{process_number}-{sequence}-{int(now * 1e6)}"
    address = f"10.{sequence >> 16 & 255}.{sequence >> 8 & 255}.{sequence & 255}"
    return (
        f"{syslog_time} b-{run_id} sshd[4242]: Invalid user {user} from {address} port "
        f"{1024 + process_number}"
    ).encode()


def compile_latency_marker_regex(run_id: str) -> re.Pattern[bytes]:
    """Compile the regular expression that finds one benchmark run's latency markers in alerts."""
    return re.compile(_MARK % re.escape(run_id.encode()))


def parse_latency_marker(match: re.Match[bytes]) -> MarkedLine:
    """Decode the process, sequence number and send time from a matched latency marker."""
    return MarkedLine(int(match[1]), int(match[2]), int(match[3]) / 1e6)


def select_sendable_log_lines(log_file_content: bytes) -> list[bytes]:
    """Return the lines of a log file that can be sent: not empty, and short enough for a message."""
    return [line for line in log_file_content.split(b"\n") if line.strip() and len(line) <= MAX_LINE_BYTES]


def to_event_messages(lines: Sequence[bytes]) -> list[bytes]:
    """Wrap each log line in an agent event message of the form `1:<location>:<line>`.

    An agent's message from the Windows event channel gets the queue and the location of that channel.
    """
    return [(b"f:EventChannel:" if is_agent_message(line) else b"1:%b:" % LOCATION) + line for line in lines]


def generate_sample_lines(count: int = 1000) -> list[bytes]:
    """Return `count` deterministic log lines of typical Linux hosts.

    About half of them raise an alert when sent at one line per second.
    """
    return [_generate_sample_log_line(number).encode() for number in range(count)]


def _generate_sample_log_line(line_number: int) -> str:
    form = _LINE_TEMPLATES[line_number % len(_LINE_TEMPLATES)]
    second = line_number // 7 % 86400
    return form.format(
        stamp=f"Nov 25 {second // 3600:02d}:{second // 60 % 60:02d}:{second % 60:02d}",
        host=("web01", "db02", "gate", "mail")[line_number % 4],
        pid=1000 + line_number * 37 % 30000,
        user=("root", "admin", "oracle", "test", "deploy", "postgres")[line_number * 7 % 6],
        ip=f"203.0.113.{1 + line_number * 13 % 250}",
        other=f"198.51.100.{1 + line_number * 29 % 250}",
        port=1024 + line_number * 71 % 60000,
        size=200 + line_number * 97 % 40000,
        id=f"{line_number * 2654435761 % 2**32:08x}",
    )


_LINE_TEMPLATES = (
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
