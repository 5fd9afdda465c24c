"""Reads the mail options of `<global>`, `<email_alerts>` and `<reports>`. Pure.

Each recipient is an output of its own, so that one full mailbox delays no other.
Source: docs/protocol/alerts.md 5, 6.3.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from garrison.config.model import InternalOptions
from garrison.config.outputs.model import OutputConfig, OutputFilter, TlsConfig
from garrison.config.outputs.options import output_of, plain_name, read_filter, read_tls, require
from garrison.config.sections.checks import host_check
from garrison.config.sections.reading import Section

REPORT_TIMEOUT_S = 3600
"""Time to count and send the alerts of one day."""

GLOBAL_OPTIONS = (
    "email_from email_idsname email_log_source email_maxperhour email_notification email_reply_to email_to "
    "helo_server smtp_password smtp_port smtp_security smtp_server smtp_ssl smtp_username"
).split()

_ADDRESS = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._%+='-]{0,99}(@[A-Za-z0-9.-]{1,253})?")
_PORTS = {"none": 25, "starttls": 587, "tls": 465}
_REPORT_TOPICS = ("group", "category", "rule", "level", "location", "srcip", "user")


@dataclass(frozen=True, slots=True, kw_only=True)
class SmtpConfig:
    """The mail options of `<global>`. A `server` that begins with `/` is a sendmail program."""

    server: str = ""
    port: int = 0
    security: str = "none"
    tls: TlsConfig | None = None
    username: str = ""
    password: str = field(default="", repr=False)
    helo: str = ""
    sender: str = ""
    reply_to: str = ""
    ids_name: str = ""
    max_per_hour: int = 12


@dataclass(frozen=True, slots=True, kw_only=True)
class MailConfig:
    """Alerts for the recipient `target`."""

    smtp: SmtpConfig
    target: str
    has_full_subject: bool
    is_grouped: bool
    is_limited: bool = True
    """False if mails go at once, and without the limit for each hour."""
    is_sms: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class DailyReportConfig:
    """A daily report for the recipient `target`. `srcip` and `user` select alerts whose field contains the text."""

    smtp: SmtpConfig
    target: str
    title: str
    srcip: str
    user: str
    shows_logs: bool


def read_mail(
    take: Callable[[str], list[Section]], internal: InternalOptions
) -> list[tuple[Section, OutputConfig]]:
    """Return the outputs for all recipients, each with its section."""
    globals_, blocks, reports, is_on = take("global"), take("email_alerts"), take("reports"), False
    for section in globals_:
        section.ignore(*GLOBAL_OPTIONS)
        is_on = section.flag("email_notification", is_on)
    for section in [] if is_on else blocks:
        section.faults.warn(
            section.element.line, "section <email_alerts> has no effect", "set <email_notification> to yes"
        )
    if not is_on and not reports:
        return []
    smtp = _read_smtp(globals_)
    found = [(section, each) for section in reports for each in _reports(section, smtp)]
    if is_on:
        mail = MailConfig(
            smtp=smtp,
            target="",
            has_full_subject=bool(internal.maild_full_subject),
            is_grouped=bool(internal.maild_grouping),
        )
        general = OutputConfig(
            name="mail", kind="mail", destination=mail, filter=OutputFilter(needs_mail_flag=True)
        )
        found += [
            (section, each)
            for section in globals_
            for each in _addressed(general, mail, _recipients(section))
        ]
        found += [(section, each) for section in blocks for each in _email_alerts(section, mail)]
    if (is_on or found) and not (smtp.server and smtp.sender and found):
        section = (globals_ or reports)[0]
        section.faults.add(
            section.element.line,
            "the mail options are incomplete",
            "set <smtp_server>, <email_from> and <email_to>",
        )
    return [(section, replace(each, secrets=frozenset({smtp.password} - {""}))) for section, each in found]


def _read_smtp(globals_: Sequence[Section]) -> SmtpConfig:
    smtp = SmtpConfig()
    for section in globals_:
        smtp = SmtpConfig(
            server=section.text(
                "smtp_server", smtp.server, lambda text: None if text.startswith("/") else host_check(text)
            ),
            port=section.number("smtp_port", smtp.port, 1, 65535),
            security=section.choice("smtp_security", smtp.security, _PORTS),
            tls=read_tls(section, "smtp_ssl") or smtp.tls,
            username=section.text("smtp_username", smtp.username),
            password=section.text("smtp_password", smtp.password),
            helo=section.text("helo_server", smtp.helo, host_check),
            sender=section.text("email_from", smtp.sender, _address_check),
            reply_to=section.text("email_reply_to", smtp.reply_to, _address_check),
            ids_name=section.text("email_idsname", smtp.ids_name),
            max_per_hour=section.number("email_maxperhour", smtp.max_per_hour, 1, 1_000_000),
        )
    if smtp.security == "none" and (smtp.username or smtp.tls):
        globals_[0].faults.add(
            globals_[0].element.line,
            "<smtp_username> and <smtp_ssl> need TLS",
            "set <smtp_security> to starttls or tls",
        )
    return replace(smtp, port=smtp.port or _PORTS[smtp.security])


def _address_check(text: str) -> str | None:
    return None if _ADDRESS.fullmatch(text) else "one address such as soc@example.org"


def _recipients(section: Section) -> tuple[str, ...]:
    for element in section.each("email_to"):
        if expected := _address_check(element.text):
            section.wrong(element, expected)
    return section.texts("email_to")


def _addressed(
    config: OutputConfig, mail: MailConfig | DailyReportConfig, recipients: Sequence[str]
) -> Iterator[OutputConfig]:
    for each in recipients:
        yield replace(
            config, name=plain_name(f"{config.name}-{each}"), destination=replace(mail, target=each)
        )


def _email_alerts(section: Section, general: MailConfig) -> Iterator[OutputConfig]:
    require(section, "email_to")
    is_sms = section.choice("format", "full", ("full", "default", "sms")) == "sms"
    is_single, is_urgent = section.has("do_not_group") or is_sms, section.has("do_not_delay")
    mail = replace(
        general,
        is_sms=is_sms,
        is_grouped=general.is_grouped and not is_single,
        is_limited=not (is_single or is_urgent),
    )
    wanted = replace(read_filter(section, "event_location", group_is_pattern=True), needs_mail_flag=True)
    recipients = _recipients(section)
    return _addressed(output_of(section, "mail", "mail", mail, wanted), mail, recipients)


def _reports(section: Section, smtp: SmtpConfig) -> Iterator[OutputConfig]:
    if not section.texts("email_to"):
        section.faults.warn(section.element.line, "section <reports> has no effect", "add <email_to>")
    section.ignore("type", "frequency")
    options = []
    for each in section.element.children:
        if each.name in _REPORT_TOPICS and each.attributes.get("type") == "relation":
            section.faults.warn(
                each.line, f'<{each.name} type="relation"> has no effect', "reports have no related entries"
            )
        else:
            options.append(
                replace(each, name={"rule": "rule_id", "category": "group"}.get(each.name, each.name))
            )
    section.element = replace(section.element, children=options)
    report = DailyReportConfig(
        smtp=smtp,
        target="",
        title=section.text("title", "Daily report"),
        srcip=section.text("srcip", ""),
        user=section.text("user", ""),
        shows_logs=section.text("showlogs", "").lower() == "yes",
    )
    recipients = _recipients(section)
    config = output_of(section, "report", "report", report, read_filter(section, group_is_pattern=True))
    return _addressed(replace(config, timeout_s=max(config.timeout_s, REPORT_TIMEOUT_S)), report, recipients)
