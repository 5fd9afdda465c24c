"""Reads `<feeds>`: where a node fetches the vulnerability feed. Pure. See docs/vulnerabilities.md."""

from __future__ import annotations

from garrison.config.model import FeedsConfig
from garrison.config.options import (
    read_options,
)
from garrison.config.sections.reading import Section


def read_feeds(sections: list[Section]) -> FeedsConfig:
    """Parse and merge all `<feeds>` blocks. Later blocks override earlier ones."""
    config = FeedsConfig()
    for section in sections:
        config = read_options(section, config)
        if config.url and not config.signer and section.find_last_option("signer") is None:
            section.diagnostics.add(
                section.element.line,
                "<feeds> has a <url> but no <signer>",
                "add the key that garrison feeds build prints",
            )
        section.report_unknown_options()
    return config
