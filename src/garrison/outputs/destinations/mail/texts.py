"""Subjects and bodies of mails. They keep the words of 4.x, because mail filters look for them. Pure.

Source: docs/protocol/alerts.md 6.3.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, datetime
from email.message import EmailMessage
from email.policy import SMTP

from garrison.alerts.rotation import MONTHS
from garrison.config.outputs.mail import DailyReportConfig, MailConfig, SmtpConfig
from garrison.core.log import printable
from garrison.outputs.alert import OutgoingAlert

MAX_SUBJECT_CHARS = 127
"""The limit of 4.x, also for the body of an SMS."""

MAX_ROWS = 100
"""Rows of one list in a report."""

MAX_VALUES = 50_000
"""Values of one list that are counted apart."""

_FIELDS = (("Src IP", "data.srcip"), ("Dst IP", "data.dstip"), ("User", "data.dstuser"))


@dataclass(frozen=True, slots=True)
class MailText:
    """One mail. `identity` is the same for each try, and gives the Message-ID."""

    identity: str
    subject: str
    body: str


def encode_mail(text: MailText, smtp: SmtpConfig, recipient: str, at: datetime) -> bytes:
    """Return the mail in ASCII, with CRLF. Control characters are escaped."""
    message = EmailMessage(SMTP)
    digest = hashlib.sha256(f"{text.identity} {recipient} {text.subject}".encode()).hexdigest()[:32]
    headers = {
        "From": smtp.sender,
        "To": recipient,
        "Reply-To": smtp.reply_to,
        "Date": at,
        "Message-ID": f"<{digest}@garrison>",
        "Auto-Submitted": "auto-generated",
        "X-IDS-OSSEC": _sanitize_header(smtp.ids_name),
        "Subject": _sanitize_header(text.subject),
    }
    for name, value in headers.items():
        if value:
            message[name] = value
    body = "\n".join(printable(line, None, keeps="\t") for line in text.body.split("\n"))
    message.set_content(body, cte="quoted-printable")
    return message.as_bytes()


def _sanitize_header(text: str) -> str:
    """Return one line without encoded words (RFC 2047), so that it is shown as it is."""
    return printable(text, MAX_SUBJECT_CHARS).replace("=?", "= ?")


def compose_alerts_mail(batch: Sequence[OutgoingAlert], config: MailConfig) -> MailText:
    """Return one mail with all alerts. The alert with the highest level gives the subject."""
    worst, identity = max(batch, key=lambda alert: alert.level), f"{batch[0].id} {len(batch)}"
    title = worst.text("rule.description")
    if config.is_sms:
        return MailText(
            identity,
            f"Wazuh {worst.level} - {worst.text('rule.id')} - {title}",
            worst.text("full_log")[:MAX_SUBJECT_CHARS],
        )
    subject = f"Wazuh notification - {worst.host} - Alert level {worst.level}"
    if config.has_full_subject:
        subject = f"Wazuh alert - {worst.host} - Level {worst.level} - {title}"
    return MailText(identity, subject, "".join(map(_format_notification, batch)))


def _format_notification(alert: OutgoingAlert) -> str:
    head = [
        "Wazuh Notification.",
        f"{alert.at.year} {MONTHS[alert.at.month - 1]} {alert.at:%d %H:%M:%S}",
        "",
        f"Received From: {alert.origin}",
        f'Rule: {alert.text("rule.id")} fired (level {alert.level}) -> "{alert.text("rule.description")}"',
        *(f"{name}: {value}" for name, path in _FIELDS if (value := alert.text(path))),
        "Portion of the log(s):",
    ]
    logs = [
        alert.text("full_log") or alert.line.decode(),
        alert.text("previous_output"),
        alert.text("syscheck.diff"),
    ]
    lines = [
        "",
        *(printable(line, None) for line in head),
        "",
        *filter(None, logs),
        "",
        " --END OF NOTIFICATION",
        "",
        "",
    ]
    return "\n".join(lines)


class DailyCounts:
    """The most frequent values among the alerts of a report."""

    def __init__(self, config: DailyReportConfig) -> None:
        self._config = config
        self._lists: dict[str, Counter[str]] = {}
        self._logs: list[str] = []
        self.alerts = 0

    def is_wanted(self, alert: OutgoingAlert) -> bool:
        """Return True if the alert meets `<srcip>` and `<user>`."""
        return self._config.srcip in alert.text("data.srcip") and self._config.user in alert.text(
            "data.dstuser"
        )

    def add(self, alert: OutgoingAlert) -> None:
        """Count one alert."""
        self.alerts += 1
        rule = f"{alert.text('rule.id')} - {alert.text('rule.description')}"
        values = {
            "Source ip": [alert.text("data.srcip")],
            "Username": [alert.text("data.dstuser")],
            "Level": [f"Severity {alert.level}"],
            "Group": alert.groups,
            "Location": [alert.origin],
            "Rule": [rule],
            "Filenames": [alert.text("syscheck.path")],
        }
        self._lists = self._lists or {title: Counter() for title in values}
        for title, counts in self._lists.items():
            for value in map(printable, filter(None, values[title])):
                counts[value if value in counts or len(counts) < MAX_VALUES else "(others)"] += 1
        if self._config.shows_logs and len(self._logs) < MAX_ROWS:
            self._logs.append(_format_notification(alert))

    def mail(self, identity: str, day: date, node_name: str) -> MailText:
        """Return the report."""
        lines = [
            f"Report '{self._config.title}' of the node {node_name} for {day}.",
            f"Alerts: {self.alerts}",
        ]
        for title, counts in self._lists.items():
            if counts:
                lines += ["", f"Top entries for '{title}':"]
                lines += [f"{count:>9}  {value}" for value, count in counts.most_common(MAX_ROWS)]
        if self._logs:
            lines += ["", f"The first alerts ({len(self._logs)}):", *self._logs]
        return MailText(identity, self._config.title, "\n".join(lines))
