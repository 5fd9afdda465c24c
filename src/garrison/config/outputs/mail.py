"""Reads the mail options of `<global>`, `<email_alerts>` and `<reports>`. Pure.

Each recipient is an output of its own, so that one full mailbox delays no other.
Source: docs/protocol/alerts.md 5, 6.3.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from garrison.config.model import InternalOptions
from garrison.config.options import (
    HOST,
    IGNORED,
    OWN_FLAG,
    OWN_TEXT,
    PORT,
    TEXT,
    Option,
    Options,
    ValueType,
    by_section,
    checked,
    choice,
    number,
    option,
    options_of,
    read_options,
    without_effect,
)
from garrison.config.outputs.model import OutputConfig, OutputFilter, TlsConfig
from garrison.config.outputs.options import (
    build_output_config,
    normalize_output_name,
    read_filter,
    read_tls,
    require_options,
)
from garrison.config.sections.checks import is_host
from garrison.config.sections.reading import Section

REPORT_TIMEOUT_S = 3600
"""Time to count and send the alerts of one day."""

_ADDRESS = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._%+='-]{0,99}(@[A-Za-z0-9.-]{1,253})?")
_MAILBOX = checked(_ADDRESS.fullmatch, "one address such as soc@example.org")
_RECIPIENTS = Option(
    "email_to", ValueType("a mail address, repeatable"), "A recipient. Each one is an output of its own."
)
_PORTS = {"none": 25, "starttls": 587, "tls": 465}
_REPORT_TOPICS = ("group", "category", "rule", "level", "location", "srcip", "user")


@dataclass(frozen=True, slots=True, kw_only=True)
class SmtpConfig(Options):
    """The mail options of `<global>`."""

    server: str = option(
        "",
        checked(lambda text: text.startswith("/") or is_host(text), HOST.values),
        "The mail server. A path that begins with `/` is a sendmail program.",
        name="smtp_server",
    )
    port: int = option(
        0,
        PORT,
        "The port of that server.",
        name="smtp_port",
        shown="`25`, `587` or `465`, by `smtp_security`",
        is_ours=True,
    )
    security: str = option(
        "none", choice(*_PORTS), "The encryption of the connection.", name="smtp_security", is_ours=True
    )
    tls: TlsConfig | None = option(
        None, ValueType("block"), "The [options of TLS](#ssl).", name="smtp_ssl", is_ours=True
    )
    username: str = option(
        "", TEXT, "The user of the login, which needs TLS.", name="smtp_username", is_ours=True
    )
    password: str = option(
        "", TEXT, "The password of that user.", name="smtp_password", is_ours=True, is_secret=True
    )
    helo: str = option("", HOST, "The name with which the node greets the server.", name="helo_server")
    sender: str = option("", _MAILBOX, "The sender of mails.", name="email_from")
    reply_to: str = option("", _MAILBOX, "The address for replies.", name="email_reply_to")
    ids_name: str = option("", TEXT, "A name for a header of each mail.", name="email_idsname")
    max_per_hour: int = option(
        12,
        number(1, 1_000_000),
        "Mails to one recipient in an hour. Further alerts wait for the next hour.",
        name="email_maxperhour",
    )

    OTHER_OPTIONS = (
        Option("email_notification", OWN_FLAG, "Sends alerts by mail.", "`no`"),
        _RECIPIENTS,
        *without_effect(IGNORED, "email_log_source"),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class MailConfig(Options):
    """Alerts for the recipient `target`."""

    smtp: SmtpConfig
    target: str
    has_full_subject: bool
    is_grouped: bool
    is_limited: bool = True
    """False if mails go at once, and without the limit for each hour."""
    is_sms: bool = option(
        False,
        by_section(choice("full", "default", "sms")),
        "`sms` sends a short mail for each alert.",
        name="format",
        shown="`full`",
    )

    OTHER_OPTIONS = (
        _RECIPIENTS,
        Option(
            "do_not_delay", ValueType("empty element"), "Sends at once, and without the limit for each hour."
        ),
        Option(
            "do_not_group",
            ValueType("empty element"),
            "Sends a mail for each alert, without the limit for each hour.",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class DailyReportConfig(Options):
    """A daily report for the recipient `target`."""

    smtp: SmtpConfig
    target: str
    title: str = option("Daily report", TEXT, "The title of the report.")
    srcip: str = option("", TEXT, "Only alerts whose source address contains this text.")
    user: str = option("", TEXT, "Only alerts whose user contains this text.")
    shows_logs: bool = option(False, OWN_FLAG, "Adds the first alerts to the report.", name="showlogs")

    OTHER_OPTIONS = (
        _RECIPIENTS,
        Option("rule", OWN_TEXT, "The same as `rule_id`."),
        Option("category", OWN_TEXT, "The same as `group`."),
        *without_effect(IGNORED, "type frequency"),
    )


def read_mail(
    take: Callable[[str], list[Section]], internal: InternalOptions
) -> list[tuple[Section, OutputConfig]]:
    """Return the outputs for all recipients, each with its section."""
    globals_, blocks, reports, is_on = take("global"), take("email_alerts"), take("reports"), False
    for section in globals_:
        section.ignore(*(declared.name for declared in options_of(SmtpConfig)))
        is_on = section.flag("email_notification", is_on)
    for section in [] if is_on else blocks:
        section.faults.warn(
            section.element.line, "section <email_alerts> has no effect", "set <email_notification> to yes"
        )
    if not is_on and not reports:
        return []
    smtp = _read_smtp(globals_)
    outputs = [(section, output) for section in reports for output in _read_reports(section, smtp)]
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
        outputs += [
            (section, output)
            for section in globals_
            for output in _outputs_per_recipient(general, mail, _read_recipients(section))
        ]
        outputs += [(section, output) for section in blocks for output in _read_email_alerts(section, mail)]
    if (is_on or outputs) and not (smtp.server and smtp.sender and outputs):
        section = (globals_ or reports)[0]
        section.faults.add(
            section.element.line,
            "the mail options are incomplete",
            "set <smtp_server>, <email_from> and <email_to>",
        )
    return [
        (section, replace(output, secrets=frozenset({smtp.password} - {""}))) for section, output in outputs
    ]


def _read_smtp(globals_: Sequence[Section]) -> SmtpConfig:
    smtp = SmtpConfig()
    for section in globals_:
        smtp = replace(read_options(section, smtp), tls=read_tls(section, "smtp_ssl") or smtp.tls)
    if smtp.security == "none" and (smtp.username or smtp.tls):
        globals_[0].faults.add(
            globals_[0].element.line,
            "<smtp_username> and <smtp_ssl> need TLS",
            "set <smtp_security> to starttls or tls",
        )
    return replace(smtp, port=smtp.port or _PORTS[smtp.security])


def _read_recipients(section: Section) -> tuple[str, ...]:
    for element in section.each("email_to"):
        if not _ADDRESS.fullmatch(element.text):
            section.wrong(element, _MAILBOX.values)
    return section.texts("email_to")


def _outputs_per_recipient(
    config: OutputConfig, mail: MailConfig | DailyReportConfig, recipients: Sequence[str]
) -> Iterator[OutputConfig]:
    for recipient in recipients:
        yield replace(
            config,
            name=normalize_output_name(f"{config.name}-{recipient}"),
            destination=replace(mail, target=recipient),
        )


def _read_email_alerts(section: Section, general: MailConfig) -> Iterator[OutputConfig]:
    require_options(section, "email_to")
    is_sms = section.choice("format", "full", ("full", "default", "sms")) == "sms"
    is_single, is_urgent = section.has("do_not_group") or is_sms, section.has("do_not_delay")
    mail = replace(
        general,
        is_sms=is_sms,
        is_grouped=general.is_grouped and not is_single,
        is_limited=not (is_single or is_urgent),
    )
    wanted = replace(read_filter(section, "event_location", group_is_pattern=True), needs_mail_flag=True)
    recipients = _read_recipients(section)
    return _outputs_per_recipient(
        build_output_config(section, "mail", "mail", mail, wanted), mail, recipients
    )


def _read_reports(section: Section, smtp: SmtpConfig) -> Iterator[OutputConfig]:
    if not section.texts("email_to"):
        section.faults.warn(section.element.line, "section <reports> has no effect", "add <email_to>")
    options = []
    for child in section.element.children:
        if child.name in _REPORT_TOPICS and child.attributes.get("type") == "relation":
            section.faults.warn(
                child.line, f'<{child.name} type="relation"> has no effect', "reports have no related entries"
            )
        else:
            options.append(
                replace(child, name={"rule": "rule_id", "category": "group"}.get(child.name, child.name))
            )
    section.element = replace(section.element, children=options)
    shows_logs = section.text("showlogs", "").lower() == "yes"
    report = read_options(section, DailyReportConfig(smtp=smtp, target="", shows_logs=shows_logs))
    recipients = _read_recipients(section)
    config = build_output_config(
        section, "report", "report", report, read_filter(section, group_is_pattern=True)
    )
    return _outputs_per_recipient(
        replace(config, timeout_s=max(config.timeout_s, REPORT_TIMEOUT_S)), report, recipients
    )
