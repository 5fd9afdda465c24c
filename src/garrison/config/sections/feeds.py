"""Reads `<feeds>`: where a node fetches the vulnerability feed. Pure. See docs/vulnerabilities.md."""

from __future__ import annotations

from garrison.config.model import FeedsConfig
from garrison.config.options import (
    read_options,
)
from garrison.config.sections.reading import Section


def read_feeds(sections: list[Section]) -> FeedsConfig:
    """Return all `<feeds>` blocks, later ones over earlier ones."""
    config = FeedsConfig()
    for section in sections:
        config = read_options(section, config)
        if config.url and not config.signer and section.last("signer") is None:
            section.faults.add(
                section.element.line,
                "<feeds> has a <url> but no <signer>",
                "add the key that garrison feeds build prints",
            )
        section.finish()
    return config
