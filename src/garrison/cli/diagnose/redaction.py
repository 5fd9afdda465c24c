"""Removes secrets from configurations and logs. Pure.

A configuration keeps only values that are known to be harmless, so a new or misspelled option is hidden. Logs are free
text, so three things are masked in them: the hidden configuration values, the contents of secret files, and anything
that looks like a secret.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import replace
from html import unescape
from typing import Any
from urllib.parse import quote

from garrison.config.outputs.options import MIN_TOKEN_CHARS, collect_secrets
from garrison.config.settings import MASK, is_secret
from garrison.config.xml import XmlElement

PLAIN_OPTIONS = frozenset(
    """address advertised_addr agent_name alert_format allowed-ips bind_addr ciphers config-profile connection
    crypto_method decoder_dir decoder_exclude decoder_include denied-ips directories executable format group
    groups host ignore index list local_ip location log_format manager_address name node node_name node_type os
    profile protocol queue_size rule_dir rule_exclude rule_id rule_include rules_group rules_id server
    smtp_server ssl_manager_cert ssl_manager_key topic trusted_proxies type white_list""".split()
)
"""The configuration options that are never masked, because their values are only names, addresses or paths."""

_SECRET_WORD = "pass|pasw|pwd|secret|token|key|credential"
_SWITCH = re.compile(r"yes|no|True|False|None|")
_QUANTITY = re.compile(r"[0-9]{1,7}(?:\.[0-9])? ?(?:[smhdw%]|[KMGT]i?B?)?")
_LEAF = re.compile(
    r"<([\w.-]{1,80})(?:\s[^<>]{0,400})?>\s*(?:<!\[CDATA\[(.{0,4096}?)\]\]>|([^<]*))", re.DOTALL
)
_LONG_WORD = r"[A-Za-z0-9+]{32,}={0,2}"
_SECRET_PATTERNS = (
    r"(?s)-----BEGIN [A-Z ]*PRIVATE KEY.*?(?:-----END [A-Z ]*-----|\Z)",
    r"\beyJ[\w.-]{16,}|\bscrypt\$\S+",
    r"(?i)\b(?:Bearer|Basic) ([\w.+/=-]{8,})",
    r"://([^\s/]*)@",
    r"://([^\s/:]*:\S{0,256})@",  # people forget to escape a slash in a password
    r"://[^\s/?]*[/?](\S+)",
    rf"""(?i)(?:{_SECRET_WORD})\w{{0,8}}(?:["']? ?=|["']:) ?("[^"\n]*"|'[^'\n]*'|\S+)""",
    r"(?i)(?:OSSEC PASS|password|token|secret): (\S+)",
    _LONG_WORD,
)
"""Regular expressions for text that looks like a secret.

The secret is the capture group, or the whole match if there is none.
"""


def _is_secret_like_name(name: str) -> bool:
    return is_secret(name) or re.search(_SECRET_WORD, name.lower()) is not None


def _is_option_value_harmless(option_name: str, value: str) -> bool:
    if option_name in PLAIN_OPTIONS or _SWITCH.fullmatch(value):
        return True
    return not _is_secret_like_name(option_name) and _QUANTITY.fullmatch(value) is not None


def find_secret_values(xml_text: str) -> set[str]:
    """Return the values in an XML configuration that must be redacted from logs.

    The XML may be malformed, and comments are searched too.
    """
    secret_values: set[str] = set()
    for name, quoted, bare in _LEAF.findall(xml_text):
        text = (quoted or bare).strip()
        for value in () if _is_option_value_harmless(name, text) else (text, unescape(text)):
            if _is_secret_like_name(name):
                secret_values |= collect_secrets([XmlElement("secret", 0, text=value)])
                if name.endswith("credentials"):  # USER:PASSWORD
                    secret_values.add(value.split(":", 1)[-1])
            elif len(value) >= MIN_TOKEN_CHARS:
                secret_values.add(value)
    return secret_values


class Redactor:
    """Masks the given secrets, and anything that looks like a secret, in texts and documents."""

    def __init__(self, secrets: Iterable[str]) -> None:
        forms = {
            form
            for secret in secrets
            if secret
            and not re.fullmatch(_LONG_WORD, secret)  # the shape covers the keys of all agents at once
            for form in (secret, quote(secret, safe=""), json.dumps(secret)[1:-1], repr(secret)[1:-1])
        }
        known_secrets_pattern = "|".join(map(re.escape, sorted(forms, key=len, reverse=True))) or "(?!)"
        self._patterns = [re.compile(pattern) for pattern in (known_secrets_pattern, *_SECRET_PATTERNS)]

    def redact_text(self, text: str) -> str:
        """Return free text with its secrets masked.

        All patterns match against the original text, so one mask cannot hide a secret from another pattern.
        """
        spans = sorted(
            match.span(match.re.groups) for pattern in self._patterns for match in pattern.finditer(text)
        )
        chunks, end = [], 0
        for start, stop in spans:
            if start >= end:
                chunks += [text[end:start], MASK]
            end = max(end, stop)
        return "".join([*chunks, text[end:]])

    def redact_json(self, values: Any) -> Any:
        """Return a JSON value with the secrets masked in all its keys and strings."""
        if isinstance(values, dict):
            return {self.redact_text(name): self.redact_json(member) for name, member in values.items()}
        if isinstance(values, list):
            return [self.redact_json(member) for member in values]
        return self.redact_text(values) if isinstance(values, str) else values

    def redact_setting(self, name: str, value: Any) -> Any:
        """Return a configuration option's value, masked unless it is known to be harmless.

        Nested options are handled recursively.
        """
        if isinstance(value, dict):
            return {
                self.redact_text(str(key)): self.redact_setting(str(key), member)
                for key, member in value.items()
            }
        if isinstance(value, list):
            return [self.redact_setting(name, member) for member in value]
        return self.redact_json(value) if _is_option_value_harmless(name, str(value)) else MASK

    def redact_xml_element(self, element: XmlElement) -> XmlElement:
        """Return a copy of an XML configuration element in which every value is masked unless it is known to be
        harmless.
        """
        return replace(
            element,
            raw="",
            text=self.redact_setting(element.name, element.text),
            attributes=self.redact_setting("", element.attributes),
            children=[self.redact_xml_element(child) for child in element.children],
        )
