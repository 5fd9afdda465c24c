"""Reads the options that several kinds of outputs have: name, filter, TLS, addresses and secrets. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from urllib.parse import unquote, urlsplit

from garrison.config.options import (
    read_options,
    read_sections,
)
from garrison.config.outputs.model import (
    SCHEMAS,
    DestinationConfig,
    OutputConfig,
    OutputFilter,
    TlsConfig,
)
from garrison.config.sections.checks import is_host
from garrison.config.sections.reading import Section, parse_whole_number
from garrison.config.settings import is_secret
from garrison.config.xml import XmlElement
from garrison.query.checks import parse_record_query
from garrison.query.former import parse_legacy_query
from garrison.query.syntax import QueryError

MIN_TOKEN_CHARS = 8
"""Parts of a secret from this length on are masked alone, too."""

_TOKEN = re.compile(rf"""[^/?&=:@#,\s"']{{{MIN_TOKEN_CHARS},}}""")


def build_output_config(
    section: Section,
    kind: str,
    name: str,
    destination: DestinationConfig,
    wanted: OutputFilter,
    *,
    is_json: bool = False,
) -> OutputConfig:
    """Return the output of a section, and report its unknown options. `<output_name>` overrides `name`.

    A destination that sends JSON (`is_json`) has the option `<schema>`.
    """
    config = OutputConfig(
        name=normalize_output_name(name),
        kind=kind,
        destination=destination,
        filter=wanted,
        schema=section.choice("schema", "wazuh", SCHEMAS) if is_json else "wazuh",
        sends_past=section.choice("start_at", "end", ("beginning", "end")) == "beginning",
        secrets=collect_secrets(section.element.children),
    )
    return read_sections([section], config)


def normalize_output_name(text: str) -> str:
    """Return `text` as a valid name, with room for a number at its end."""
    return re.sub(r"[^A-Za-z0-9._-]+", "-", text)[:90]


def require_options(section: Section, *names: str) -> None:
    """Add an error for each option that is missing or empty."""
    for name in names:
        if not any(element.text or element.children for element in section.element.named(name)):
            section.faults.add(section.element.line, f"<{section.element.name}> has no <{name}>", "add it")


def read_filter(
    section: Section, location: str = "location", *, group_is_pattern: bool = False
) -> OutputFilter:
    """Return the filter. The sections of 4.x differ in the name of `location` and in the form of `<group>`."""
    group = section.text("group", "")
    return OutputFilter(
        min_level=section.level("level", 0),
        rule_ids=_read_rule_ids(section),
        group_names=frozenset() if group_is_pattern else frozenset(re.findall(r"[^,|\s]+", group)),
        group_pattern=group if group_is_pattern else "",
        location=section.text(location, ""),
        query=_read_query(section),
    )


def _read_rule_ids(section: Section) -> frozenset[str]:
    rule_ids: set[str] = set()
    for element in section.each("rule_id"):
        numbers = [parse_whole_number(word) for word in re.findall(r"[^,\s]+", element.text)]
        if None in numbers or not numbers:
            section.wrong(element, "rule ids with commas between them")
        rule_ids.update(map(str, numbers))
    return frozenset(rule_ids)


def _read_query(section: Section) -> str:
    if (element := section.last("query")) is None:
        return ""
    try:
        parse_record_query(element.text)
    except QueryError as error:
        expected = f"a query such as data.srcip=10.0.0.7 ({error})"
        section.wrong(element, expected, is_tolerated=parse_legacy_query(element.text) is not None)
    return element.text


def read_tls(section: Section, name: str = "ssl") -> TlsConfig | None:
    """Return the `<ssl>` block, which has the form of the stock `<indexer>`; None without one."""
    if (block := section.only(name)) is None:
        return None
    config = read_options(block, TlsConfig())
    for authorities in block.sections("certificate_authorities"):
        config = read_options(authorities, config, "certificate_authorities")
        authorities.finish()
    if config.key:
        require_options(block, "certificate")
    block.finish()
    return config


def read_http_url(section: Section, element: XmlElement) -> str:
    """Return the URL in `element`; an empty text after an error. The error never shows the URL."""
    try:
        parts = urlsplit(element.text)
        is_valid = parts.scheme in ("http", "https") and is_host(parts.hostname or "") and parts.port != 0
    except ValueError:
        is_valid = False
    if is_valid and "@" not in parts.netloc and re.fullmatch(r"[!-~]+", element.text):
        return element.text
    expected = (
        "expected http:// or https://, a host, and no blanks; a login belongs in <username> and <password>"
    )
    section.faults.add(element.line, f"invalid value for element '{element.name}'", expected)
    return ""


def collect_secrets(elements: Iterable[XmlElement]) -> frozenset[str]:
    """Return the values of secret options, and the parts of them that a library or a script may print alone."""
    secrets = {element.text for element in elements if element.text and is_secret(element.name)}
    for secret in list(secrets):
        secrets.update(_TOKEN.findall(secret))
        secrets.update(re.findall(r"://[^/:]*:([^/@]+)@", secret))
        secrets.update(re.findall(rf'":\s*"([^"]{{{MIN_TOKEN_CHARS},}})"', secret))  # values in <options>
    return frozenset(secrets | set(map(unquote, secrets)))
