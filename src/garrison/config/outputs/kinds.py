"""Reads `<output>` (ours), whose `<type>` names the kind of destination. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from garrison.config.outputs.model import DestinationConfig, OutputConfig, TlsConfig
from garrison.config.outputs.options import http_url, output_of, read_filter, read_tls, require
from garrison.config.sections.checks import file_name_check, is_host
from garrison.config.sections.reading import Section, whole


@dataclass(frozen=True, slots=True, kw_only=True)
class WebhookConfig:
    """An HTTP receiver. With a `batch_size` of 1 it gets one object, else an array."""

    url: str = field(repr=False)
    secret: str = field(repr=False)
    token: str = field(repr=False)
    username: str
    password: str = field(repr=False)
    batch_size: int
    tls: TlsConfig | None

    @property
    def target(self) -> str:
        parts = urlsplit(self.url)
        return f"{parts.scheme}://{parts.netloc}"


def _webhook(section: Section) -> WebhookConfig:
    require(section, "hook_url")
    url, secret = section.last("hook_url"), section.last("secret")
    if secret is not None and not re.fullmatch(
        r"(?!whsec_).*|whsec_(?=(.{4})+$)[A-Za-z0-9+/]+={0,2}", secret.text
    ):
        section.faults.add(
            secret.line, "invalid value for element 'secret'", "expected one line, with Base64 after whsec_"
        )
    return WebhookConfig(
        url=http_url(section, url) if url is not None else "",
        secret=section.text("secret", ""),
        token=section.text("token", ""),
        username=section.text("username", ""),
        password=section.text("password", ""),
        batch_size=section.number("batch_size", 1, 1, 10_000),
        tls=read_tls(section),
    )


@dataclass(frozen=True, slots=True)
class MessageOutputConfig:
    """A service of Apprise. Only the scheme of its URL is shown, because tokens stand in all other parts."""

    url: str = field(repr=False)

    @property
    def target(self) -> str:
        return self.url.partition("://")[0]


def _message(section: Section) -> MessageOutputConfig:
    require(section, "hook_url")
    if (url := section.last("hook_url")) is not None and not re.fullmatch(r"[a-z0-9]{2,20}://\S+", url.text):
        section.faults.add(
            url.line,
            "invalid value for element 'hook_url'",
            "expected one URL of Apprise, such as slack://A/B/C",
        )
    return MessageOutputConfig(section.text("hook_url", ""))


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerConfig:
    """Kafka or NATS. `servers` are `host:port`, and `topic` is the subject of NATS."""

    servers: tuple[str, ...]
    topic: str
    username: str
    password: str = field(repr=False)
    tls: TlsConfig | None
    mechanism: str = ""

    @property
    def target(self) -> str:
        return f"{', '.join(self.servers)}/{self.topic}"


def _broker(section: Section, topic: str) -> BrokerConfig:
    require(section, "server", topic)
    for element in section.each("server"):
        host, _, port = element.text.rpartition(":")
        if not (is_host(host.strip("[]")) and 0 < (whole(port) or 0) < 65536):
            section.faults.add(element.line, "invalid value for element 'server'", "expected HOST:PORT")
    return BrokerConfig(
        servers=section.texts("server"),
        topic=section.text(topic, "", file_name_check),
        username=section.text("username", ""),
        password=section.text("password", ""),
        tls=read_tls(section),
    )


def _kafka(section: Section) -> BrokerConfig:
    mechanism = section.choice("mechanism", "PLAIN", ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"))
    return replace(_broker(section, "topic"), mechanism=mechanism)


KINDS: dict[str, Callable[[Section], DestinationConfig]] = {
    "kafka": _kafka,
    "message": _message,
    "nats": lambda section: _broker(section, "subject"),
    "webhook": _webhook,
}


def read_output(section: Section) -> OutputConfig | None:
    """Return one `<output>`; None if its type is missing or unknown."""
    require(section, "type")
    if (kind := section.choice("type", None, KINDS)) is None:
        return None
    return output_of(
        section, kind, kind, KINDS[kind](section), read_filter(section), is_json=kind != "message"
    )
