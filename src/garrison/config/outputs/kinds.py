"""Reads `<output>` (ours), whose `<type>` names the kind of destination. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from garrison.config.outputs.model import DestinationConfig, OutputConfig, TlsConfig
from garrison.config.outputs.options import http_url, output_of, read_filter, read_tls, require
from garrison.config.sections.reading import Section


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


KINDS: dict[str, Callable[[Section], DestinationConfig]] = {
    "webhook": _webhook,
}


def read_output(section: Section) -> OutputConfig | None:
    """Return one `<output>`; None if its type is missing or unknown."""
    require(section, "type")
    if (kind := section.choice("type", None, KINDS)) is None:
        return None
    return output_of(section, kind, kind, KINDS[kind](section), read_filter(section))
