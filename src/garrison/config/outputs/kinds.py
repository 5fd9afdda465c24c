"""Reads `<output>` (ours), whose `<type>` names the kind of destination. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from garrison.config.options import (
    FILE_NAME,
    TEXT,
    TEXTS,
    Option,
    Options,
    ValueType,
    by_section,
    choice,
    number,
    option,
    read_options,
    read_value,
)
from garrison.config.outputs.model import DestinationConfig, OutputConfig, TlsConfig
from garrison.config.outputs.options import (
    build_output_config,
    read_filter,
    read_http_url,
    read_tls,
    require_options,
)
from garrison.config.sections.checks import is_host
from garrison.config.sections.reading import Section, parse_whole_number

_MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")


@dataclass(frozen=True, slots=True, kw_only=True)
class WebhookConfig(Options):
    """An HTTP receiver."""

    url: str = option(
        "",
        ValueType("an HTTP or HTTPS URL"),
        "The receiver of the POST requests.",
        name="hook_url",
        shown="required",
        is_secret=True,
    )
    secret: str = option("", TEXT, "Signs each request as Standard Webhooks do.", is_secret=True)
    token: str = option("", TEXT, "A bearer token.", is_secret=True)
    username: str = option("", TEXT, "The user of a basic login.")
    password: str = option("", TEXT, "The password of that user.", is_secret=True)
    batch_size: int = option(
        1, number(1, 10_000), "The alerts in one request. Above 1, the body is an array."
    )
    tls: TlsConfig | None = option(None, ValueType("block"), "The [options of TLS](#ssl).", name="ssl")

    @property
    def target(self) -> str:
        parts = urlsplit(self.url)
        return f"{parts.scheme}://{parts.netloc}"


def _read_webhook(section: Section) -> WebhookConfig:
    require_options(section, "hook_url")
    url, secret = section.last("hook_url"), section.last("secret")
    if secret is not None and not re.fullmatch(
        r"(?!whsec_).*|whsec_(?=(.{4})+$)[A-Za-z0-9+/]+={0,2}", secret.text
    ):
        section.faults.add(
            secret.line, "invalid value for element 'secret'", "expected one line, with Base64 after whsec_"
        )
    config = WebhookConfig(url=read_http_url(section, url) if url is not None else "", tls=read_tls(section))
    return read_options(section, config)


@dataclass(frozen=True, slots=True)
class MessageOutputConfig(Options):
    """A service of Apprise. Only the scheme of its URL is shown, because tokens stand in all other parts."""

    url: str = option(
        "",
        TEXT,
        "A URL of Apprise, such as `slack://A/B/C`.",
        name="hook_url",
        shown="required",
        is_secret=True,
    )

    @property
    def target(self) -> str:
        return self.url.partition("://")[0]


def _read_message_output(section: Section) -> MessageOutputConfig:
    require_options(section, "hook_url")
    if (url := section.last("hook_url")) is not None and not re.fullmatch(r"[a-z0-9]{2,20}://\S+", url.text):
        section.faults.add(
            url.line,
            "invalid value for element 'hook_url'",
            "expected one URL of Apprise, such as slack://A/B/C",
        )
    return read_options(section, MessageOutputConfig())


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerConfig(Options):
    """Kafka or NATS. `servers` are `host:port`, and `topic` is the subject of NATS."""

    servers: tuple[str, ...] = option((), TEXTS, "A server as `HOST:PORT`.", name="server", shown="required")
    topic: str = option("", by_section(FILE_NAME), "The topic of Kafka.", shown="required")
    username: str = option("", TEXT, "The user of the login.")
    password: str = option("", TEXT, "The password of that user.", is_secret=True)
    tls: TlsConfig | None = option(None, ValueType("block"), "The [options of TLS](#ssl).", name="ssl")
    mechanism: str = option(
        "", by_section(choice(*_MECHANISMS)), "The kind of Kafka's login.", shown="`PLAIN`"
    )

    OTHER_OPTIONS = (
        Option(
            "subject",
            by_section(FILE_NAME),
            "The subject of NATS, which needs a JetStream stream.",
            "required",
        ),
    )

    @property
    def target(self) -> str:
        return f"{', '.join(self.servers)}/{self.topic}"


def _read_broker(section: Section, topic: str) -> BrokerConfig:
    require_options(section, "server", topic)
    for element in section.each("server"):
        host, _, port = element.text.rpartition(":")
        if not (is_host(host.strip("[]")) and 0 < (parse_whole_number(port) or 0) < 65536):
            section.faults.add(element.line, "invalid value for element 'server'", "expected HOST:PORT")
    config = BrokerConfig(topic=read_value(FILE_NAME, section, topic, ""), tls=read_tls(section))
    return read_options(section, config)


def _read_kafka(section: Section) -> BrokerConfig:
    mechanism = section.choice("mechanism", "PLAIN", _MECHANISMS)
    return replace(_read_broker(section, "topic"), mechanism=mechanism)


KINDS: dict[str, Callable[[Section], DestinationConfig]] = {
    "kafka": _read_kafka,
    "message": _read_message_output,
    "nats": lambda section: _read_broker(section, "subject"),
    "webhook": _read_webhook,
}


def read_output(section: Section) -> OutputConfig | None:
    """Return one `<output>`; None if its type is missing or unknown."""
    require_options(section, "type")
    if (kind := section.choice("type", None, KINDS)) is None:
        return None
    return build_output_config(
        section, kind, kind, KINDS[kind](section), read_filter(section), is_json=kind != "message"
    )
