"""Configuration that is pushed to nodes and overrides their own. Pure.

    own etc/ossec.conf   <   pushed to all nodes   <   pushed to this node alone      the last one counts

Only options that can be the same on every node can be pushed. Names, addresses, paths and secrets of a node stay in its
own files. Source: docs/decisions/012-pushed-configuration.md.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from garrison.config.protected import check_protected_settings
from garrison.config.sections.reading import Diagnostics
from garrison.config.settings import is_secret
from garrison.config.xml import XmlElement
from garrison.core.log import printable

SECTIONS = ("global", "alerts", "ruleset", "rule_test", "auth", "command", "active-response")
AUTH_OPTIONS = (
    "use_source_ip purge use_password ciphers ssl_verify_host ssl_auto_negotiate force agents".split()
)
"""Options of `<auth>` that can be pushed. Ports, addresses and files stay with each node."""

MAX_BYTES = 64 * 1024
"""One pushed text. The cluster stores each version."""

_ROOT = "ossec_config"
_TAG = re.compile(r"<\s*([A-Za-z0-9_.-]{1,80})\s*>\s*[^<\s]")
_EXPECTED = "only these sections can be pushed: " + ", ".join(f"<{name}>" for name in SECTIONS)
_NO_SECRET = "secrets cannot be pushed, not even in comments; set them in each node's own files"


@dataclass(frozen=True, slots=True)
class PushedLayer:
    """A pushed text. Messages about it name `origin` in place of a file, such as `pushed v3`."""

    text: str
    origin: str


def format_origin(number: int, node: str = "") -> str:
    """The origin of a version for messages; 0 stands for a text without a version."""
    return f"pushed {f'v{number}' if number else '(new)'}{f' for {node}' if node else ''}"


def sections_of(document: XmlElement) -> list[XmlElement]:
    """The sections of a pushed text, with or without `<ossec_config>` around them."""
    return [
        section
        for element in document.children
        for section in (element.children if element.name == _ROOT else [element])
    ]


def report_forbidden(layer: PushedLayer, document: XmlElement, faults: Diagnostics) -> None:
    """Add an error for everything that cannot be pushed."""
    if len(layer.text.encode("utf-8", "surrogatepass")) > MAX_BYTES:
        faults.add(0, "the text is too long", f"at most {MAX_BYTES} bytes are allowed")
    for line, name in _find_secret_options(layer.text):
        faults.add(line, f"<{printable(name, 60)}> is a secret", _NO_SECRET)
    sections = sections_of(document)
    if not sections:
        faults.add(0, "the text has no sections", _EXPECTED)
    for section in sections:
        if section.name not in SECTIONS:
            faults.add(section.line, f"<{printable(section.name, 60)}> cannot be pushed", _EXPECTED)
        elif section.name == "auth":
            _check_auth(section, faults)
    for fault in check_protected_settings(sections, faults.path):
        faults.add(fault.line, fault.found, fault.expected)


def _check_auth(section: XmlElement, faults: Diagnostics) -> None:
    for option in section.children:
        if option.name not in AUTH_OPTIONS:
            message = (
                f"<{printable(option.name, 60)}> of <auth> cannot be pushed, because it belongs to one node"
            )
            faults.add(
                option.line, message, f"only these options of <auth> can be pushed: {', '.join(AUTH_OPTIONS)}"
            )


def _find_secret_options(text: str) -> Iterator[tuple[int, str]]:
    """Line and name of options that hold secrets. Comments count too, because the history keeps them."""
    for match in _TAG.finditer(text):
        if is_secret(match[1]):
            yield text.count("\n", 0, match.start()) + 1, match[1]
