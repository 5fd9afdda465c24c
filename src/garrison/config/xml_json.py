"""Configuration sections as JSON objects for the API. Pure. Comments and the order of elements are lost.

    <localfile><location>/x</location></localfile>    ->  {"localfile": [{"location": "/x"}]}

Values stay texts as in the file. Secrets are masked. Source: spec/api.md 1.4, 2.3, 2.4.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from garrison.config.settings import is_secret
from garrison.config.xml import XmlElement

MASK = "*****"

MANY = frozenset(
    "localfile command active-response remote syslog_output email_alerts integration output reports socket".split()
)
"""Sections that may be repeated, which are always lists."""

MANY_INSIDE = frozenset(
    "directories ignore nodiff registry registry_ignore white_list policy rule_dir decoder_dir list rule_include "
    "rule_exclude decoder_exclude decoder_include node server allowed-ips denied-ips exclude protocol".split()
)
"""Elements of a section that are always lists."""


def section(element: XmlElement, *, shows_secrets: bool = False) -> Any:
    """One section."""
    if element.name == "labels":
        return [_label(child) for child in element.named("label")]
    return _members(element, element.name, shows_secrets=shows_secrets)


def _label(element: XmlElement) -> dict[str, str]:
    return {**element.attributes, "value": element.text}


def _members(element: XmlElement, way: str, *, shows_secrets: bool) -> Any:
    if not element.children:
        is_masked = element.text and not shows_secrets and is_secret(f"{way}/{element.name}")
        text = MASK if is_masked else element.text
        if element.name == "query":
            text = text.replace("\\<", "<")
        return {**element.attributes, "item": text} if element.attributes else text
    found: dict[str, Any] = dict(element.attributes)
    for child in element.children:
        value = _members(child, way, shows_secrets=shows_secrets)
        before = found.get(child.name)
        if child.name in MANY_INSIDE or isinstance(before, list):
            found[child.name] = [*(before or []), value]
        elif before is None:
            found[child.name] = value
        else:
            found[child.name] = [before, value]
    return found


def sections(roots: Iterable[XmlElement], *, shows_secrets: bool = False) -> dict[str, Any]:
    """All sections by name; a `<wodle>` has the name of its module.

    Repeated sections that are no lists are merged, and later values win.
    """
    found: dict[str, Any] = {}
    for root in roots:
        for child in root.children:
            value = section(child, shows_secrets=shows_secrets)
            name = child.attributes.get("name", "wodle") if child.name == "wodle" else child.name
            before = found.get(name)
            if name in MANY:
                found[name] = [*(before or []), value]
            elif isinstance(value, list):
                found[name] = [*(before or []), *value]
            elif isinstance(before, dict) and isinstance(value, dict):
                found[name] = {**before, **value}
            else:
                found[name] = value
    return found


def agent_blocks(root: XmlElement) -> list[dict[str, Any]]:
    """The `<agent_config>` blocks of an agent.conf: filters and sections."""
    return [
        {"filters": dict(block.attributes), "config": sections([block])}
        for block in root.named("agent_config")
    ]


_LEAF = re.compile(r"<([A-Za-z_][\w.-]{0,80})([^<>]{0,500})>([^<]*)</\1\s*>")


def masked(text: str) -> str:
    """The text of a configuration with the contents of secret elements masked."""

    def mask(found: re.Match[str]) -> str:
        name, attributes, content = found.groups()
        if not content.strip() or not is_secret(name):
            return found.group()
        return f"<{name}{attributes}>{MASK}</{name}>"

    return _LEAF.sub(mask, text)
