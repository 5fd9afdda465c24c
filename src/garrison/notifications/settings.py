"""The destinations of the cluster, their checks, and the outputs that they become. Pure.

    bucket `notifications`    key `settings`    value: `Settings`, with secrets

Restricted nodes cannot read this bucket. No error names an address or a key.
"""

from __future__ import annotations

import hashlib
import re
from typing import Annotated
from urllib.parse import urlsplit

from msgspec import Meta, Struct
from msgspec.structs import replace

from garrison.config.outputs import kinds, mail
from garrison.config.outputs.chat_bots import can_sign_messages, find_chat_bot
from garrison.config.outputs.model import Audience, DestinationConfig, OutputConfig
from garrison.config.outputs.options import expand_secrets, is_http_url
from garrison.config.sections.checks import is_ip_or_host_name
from garrison.core.errors import Refused
from garrison.core.rpc import decode, encode
from garrison.core.severity import Severity
from garrison.web.answers.notifications import Kind, Scope, Security

BUCKET, SETTINGS_KEY = "notifications", "settings"
OUTPUT_PREFIX = "notify."
INVALID, UNKNOWN = 1695, 1696

MAX_DESTINATIONS = 100
"""Destinations of the cluster. A further one is refused."""
NAME_PATTERN, MAX_NAME_CHARS = "[A-Za-z0-9][A-Za-z0-9._-]*", 60
MAX_SECRET_CHARS = 2000
SEND_TIMEOUT_S = 60
"""The time for one message. It includes the making of a report."""

CHAT_SCHEMES = (
    *("slack", "workflows", "tgram", "discord", "gchat", "mmost", "mmosts", "rocket", "rockets", "zulip"),
    *("dingtalk", "wecombot", "feishu", "lark", "pagerduty", "opsgenie", "ntfy", "ntfys", "json", "jsons"),
)
CHAT_OPTIONS = (
    "to",
    "channel",
    "topic",
    "thread",
    "mode",
    "region",
    "priority",
    "pa",
    "route",
    "api-version",
)
"""The services of Apprise and their options that are allowed. None reads a file or starts a program."""

_PART = r"[\w.~%:@#=+-]*"
_CHAT_URL = re.compile(  # Apprise splits a text into several URLs at commas and blanks
    rf"(?:{'|'.join(CHAT_SCHEMES)})://(?=\w){_PART}(?:/{_PART})*"
    rf"(?:\?(?:(?:{'|'.join(CHAT_OPTIONS)})=[\w.@#-]*(?:&|$))+)?",
    re.ASCII,
)
_ESCAPED_SEPARATOR = re.compile("%(?:3f|26|3b|25|2c|[01].|20)", re.IGNORECASE)

Name = Annotated[str, Meta(pattern=rf"\A{NAME_PATTERN}\Z", max_length=MAX_NAME_CHARS)]
Text = Annotated[str, Meta(max_length=MAX_SECRET_CHARS)]


class Notification(Struct, frozen=True, kw_only=True):
    """One destination. `key` signs the requests of a webhook or bot. `since` is the time of its creation."""

    kind: Kind
    address: Text = ""
    key: Text = ""
    min_severity: Severity = "high"
    scope: Scope = "all"
    customer: Text = ""
    since: float = 0.0

    def __repr__(self) -> str:
        return "Notification(...)"


class Site(Struct, frozen=True, kw_only=True):
    """The console's public address, and the mail server of all destinations."""

    console_url: Text = ""
    smtp_server: Text = ""
    smtp_port: Annotated[int, Meta(ge=0, le=65535)] = 0
    smtp_security: Security = "starttls"
    smtp_username: Text = ""
    smtp_password: Text = ""
    sender: Text = ""

    def __repr__(self) -> str:
        return "Site(...)"


class Settings(Struct, frozen=True):
    """All that an administrator has set."""

    site: Site = Site()
    destinations: dict[Name, Notification] = {}
    outdated: tuple[str, ...] = ()
    """Digests of the latest destinations that were removed or changed, so that no merge brings them back."""


def _require(is_right: object, reason: str) -> None:
    if not is_right:
        raise Refused(reason, INVALID)


def with_site(settings: Settings, site: Site) -> Settings:
    """Return the settings with a new site. The password stays only for the same server and user. Raises `Refused`."""
    url, former = site.console_url.rstrip("/"), settings.site
    _require(
        not url or (is_http_url(url) and not re.search(r"""[?#<>"']""", url)),
        "the console's address must look like https://soc.example:8443",
    )
    if site.smtp_server:
        _require(is_ip_or_host_name(site.smtp_server), "the mail server must be a host name or an IP address")
        _require(mail.ADDRESS.fullmatch(site.sender), "the sender must be one mail address")
        _require(
            site.smtp_security != "none" or not site.smtp_username, "a login at the mail server needs TLS"
        )
    else:
        has_mail = any(item.kind in ("mail", "report") for item in settings.destinations.values())
        _require(not has_mail, "a destination needs the mail server")
    password = site.smtp_password if site.smtp_username else ""
    if site.smtp_username and not password:
        is_same = (site.smtp_server, site.smtp_port, site.smtp_username) == (
            former.smtp_server,
            former.smtp_port,
            former.smtp_username,
        )
        _require(is_same, "a new mail server or user needs its password")
        password = former.smtp_password
    return replace(settings, site=replace(site, console_url=url, smtp_password=password))


def with_destination(settings: Settings, name: str, item: Notification, customers: list[str]) -> Settings:
    """Return the settings with a new or changed destination. Raises `Refused`.

    Without an address, the former address and key stay. So a key never goes to another address, and a customer's
    address never gets the incidents of others.
    """
    former = settings.destinations.get(name)
    if former is None:
        _require(
            len(settings.destinations) < MAX_DESTINATIONS,
            f"there are {MAX_DESTINATIONS} destinations already",
        )
    else:
        _require(former.kind == item.kind, "the kind of a destination cannot change: use another name")
        item = replace(item, since=former.since)
        if not item.address:
            _require(
                (item.scope, item.customer) == (former.scope, former.customer),
                "a destination for other hosts needs its address again",
            )
            item = replace(item, address=former.address, key=item.key or former.key)
    if item.scope == "customer":
        _require(item.customer in customers, "there is no such customer")
    else:
        _require(not item.customer, "a customer needs the scope customer")
    _require(
        item.kind == "webhook" or not item.key or can_sign_messages(item.address),
        "only a webhook, DingTalk, Feishu and Lark have a key",
    )
    match item.kind:
        case "chat":
            _require(
                find_chat_bot(item.address)
                or (_CHAT_URL.fullmatch(item.address) and not _ESCAPED_SEPARATOR.search(item.address)),
                f"the address must be one URL of {', '.join(CHAT_SCHEMES)}, "
                f"with no other options than {', '.join(CHAT_OPTIONS)}",
            )
        case "webhook":
            _require(is_http_url(item.address), "the address must be an HTTP or HTTPS URL without a login")
            _require(kinds.WEBHOOK_SECRET.fullmatch(item.key), "the key must have Base64 after whsec_")
        case _:
            _require(mail.ADDRESS.fullmatch(item.address), "the address must be one mail address")
            _require(settings.site.smtp_server, "set the mail server first")
    return replace(settings, destinations={**settings.destinations, name: item})


def note_outdated(before: Settings, after: Settings) -> Settings:
    """Return `after` with the digests of the destinations that only `before` has."""
    former, present = ([_digest(*pair) for pair in one.destinations.items()] for one in (before, after))
    outdated = [
        key for key in dict.fromkeys((*before.outdated, *after.outdated, *former)) if key not in present
    ]
    return replace(after, outdated=tuple(outdated[-MAX_DESTINATIONS:]))


def _digest(name: str, item: Notification) -> str:
    return hashlib.sha256(encode((name, item))).hexdigest()[:16]


def merge_entries(key: str, older: bytes, newer: bytes, base: bytes | None = None) -> bytes:
    """Return the older entry of the bucket, with the changes from `base` to the newer one. Raises `PeerError`."""
    if key != SETTINGS_KEY:
        return newer
    one, other, common = (decode(value, Settings) if value else Settings() for value in (older, newer, base))
    new_url, old_url = other.site.console_url, common.site.console_url
    has_new_server = other.site.smtp_server and replace(other.site, console_url=old_url) != common.site
    url = new_url if new_url != old_url else one.site.console_url
    removed = common.destinations.keys() - other.destinations.keys()
    kept = {
        name: item
        for name, item in one.destinations.items()
        if name not in removed and (name in other.destinations or _digest(name, item) not in other.outdated)
    }
    changed = {
        name: item
        for name, item in other.destinations.items()
        if item != common.destinations.get(name) and (base or _digest(name, item) not in one.outdated)
    }
    site = replace(other.site if has_new_server else one.site, console_url=url)
    return encode(note_outdated(one, Settings(site, kept | changed, other.outdated)))


def list_outputs(settings: Settings) -> list[OutputConfig]:
    """Return the output of each destination."""
    return [_build_output(name, item, settings.site) for name, item in settings.destinations.items()]


def _build_output(name: str, item: Notification, site: Site) -> OutputConfig:
    secrets = [item.address, item.key]
    destination: DestinationConfig
    if item.kind == "chat":
        destination = kinds.MessageOutputConfig(item.address, item.key)
    elif item.kind == "webhook":
        destination = kinds.WebhookConfig(url=item.address, secret=item.key)
        secrets.append(urlsplit(item.address).hostname or "")
    else:
        smtp = mail.SmtpConfig(
            server=site.smtp_server,
            port=site.smtp_port or mail.PORTS[site.smtp_security],
            security=site.smtp_security,
            username=site.smtp_username,
            password=site.smtp_password,
            sender=site.sender,
        )
        destination = mail.MailConfig(smtp=smtp, target=item.address, has_full_subject=True, is_grouped=False)
        secrets.append(site.smtp_password)
    return OutputConfig(
        name=OUTPUT_PREFIX + name,
        kind=item.kind,
        destination=destination,
        timeout_s=SEND_TIMEOUT_S,
        sends_incidents=True,
        audience=Audience(
            min_severity=item.min_severity,
            customer=None if item.scope == "all" else item.customer,
            since=item.since,
            is_report=item.kind == "report",
        ),
        hides_target=True,
        secrets=expand_secrets(secrets),
    )
