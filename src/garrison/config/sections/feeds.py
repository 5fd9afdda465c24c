"""Reads `<feeds>`: where a node fetches the vulnerability feed. Pure. See docs/vulnerabilities.md."""

from __future__ import annotations

import re
from collections.abc import Callable

from garrison.config.model import FeedsConfig
from garrison.config.sections.reading import Section

MIN_INTERVAL_S = 600
"""A shorter `<interval>` is most likely a number of hours without its `h`."""


def _form(pattern: str, expected: str) -> Callable[[str], str | None]:
    return lambda text: None if re.fullmatch(pattern, text) else expected


def read_feeds(sections: list[Section]) -> FeedsConfig:
    """Return all `<feeds>` blocks, later ones over earlier ones."""
    config = FeedsConfig()
    address = _form(r"https?://[^\s@]+", "a URL that begins with https:// or http://, without a password")
    for section in sections:
        config = FeedsConfig(
            url=section.text("url", config.url, address),
            signer=section.text("signer", config.signer, _form("[0-9a-f]{64}", "64 hexadecimal digits")),
            proxy=section.text("proxy", config.proxy, address),
            proxy_credentials=section.text("proxy_credentials", config.proxy_credentials),
            interval_s=section.interval("interval", config.interval_s, MIN_INTERVAL_S),
            max_age_s=section.interval("max_age", config.max_age_s),
        )
        if config.url and not config.signer and section.last("signer") is None:
            section.faults.add(
                section.element.line,
                "<feeds> has a <url> but no <signer>",
                "add the key that garrison feeds build prints",
            )
        section.finish()
    return config
