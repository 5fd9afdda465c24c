"""Recognizes addresses, domains, URLs, users, hashes, hosts and files, which the page `/find` describes. Pure."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator
from typing import Literal, NamedTuple

from garrison.core.addresses import parse_ip_address

EntityKind = Literal["address", "network", "hash", "domain", "url", "file", "host", "user"]

MAX_ENTITY_CHARS = 400
"""A longer value gets no link, and the search box refuses it."""
MAX_LINKS = 50
"""Further addresses and hashes in one text get no link."""

_HASH = r"[0-9a-f]{64}|[0-9a-f]{40}|[0-9a-f]{32}"
_DOMAIN = r"(?:[\w-]{1,63}\.){1,20}[a-z][a-z0-9-]{1,62}"
_IN_TEXT = re.compile(
    rf"(?<=://)(?P<domain>{_DOMAIN})(?![\w@-]|\.\w)|\b(?P<hash>{_HASH})\b"
    r"|(?<![\w.])(?<![a-z]/)(?:[0-9]{1,3}\.){3}[0-9]{1,3}(?!\w|\.[0-9])"  # not the version in Chrome/120.0.0.0
    r"|(?<![\w:.])[0-9a-f]{1,4}(?::[0-9a-f]{0,4}){2,7}(?![\w:]|\.[0-9])",
    re.IGNORECASE | re.ASCII,
)
_NAME_FIELD = re.compile(
    r"(?:user|user_?name|user\.name|userid|uname_(?:before|after)|acct|actor|principal(?:email|name)"
    r"|host_?name|srchost|computer|workstationname|agent\.name|file\.path|syscheck\.path)\Z",
    re.IGNORECASE,
)
_DOMAIN_FIELD = re.compile(r"(?:domain|query|query_?name|question\.name|rrname|sni|host)\Z", re.IGNORECASE)
_PATH = re.compile(r"/|[A-Za-z]:\\|\\\\|HKEY_")


class TextPiece(NamedTuple):
    """A part of a text. If `is_entity` is True, it links to `/find`."""

    text: str
    is_entity: bool = False


class Entity(NamedTuple):
    """One reading of a searched text. `value` has the usual spelling of its kind."""

    kind: EntityKind
    value: str


def parse_address(text: str) -> str:
    """Return the usual spelling of an IP address, or "" for any other text."""
    return str(parse_ip_address(text) or "")


def is_domain(text: str) -> bool:
    """Return True if the text has the form of a domain name. The name of a user or a file can have it too."""
    return bool(re.fullmatch(_DOMAIN, text, re.IGNORECASE | re.ASCII))


def list_readings(text: str) -> list[Entity]:
    """Return each kind of entity that the text can name. A word can be a host, a user and a domain."""
    plain = text.replace("[.]", ".")  # reports write addresses like this, so that nobody clicks them
    with_port = re.fullmatch(r"\[(.+)\](?::[0-9]{1,5})?|([0-9.]+):[0-9]{1,5}", plain)
    if address := parse_address(with_port[1] or with_port[2] if with_port else plain):
        return [Entity("address", address)]
    if network := _parse_network(plain):
        return [Entity("network", network)]
    if digest := re.fullmatch(rf"(?:(?:md5|sha1|sha256)[=:])?({_HASH})", text.lower()):
        return [Entity("hash", digest[1])]
    if _PATH.match(text):
        return [Entity("file", text)]
    if url := re.fullmatch(r"(?:h(?:tt|xx)p(s?))(://\S+)", plain, re.IGNORECASE):
        return [Entity("url", f"http{url[1].lower()}{url[2]}")]
    domains = [Entity("domain", name)] if is_domain(name := plain.lower().removesuffix(".")) else []
    if re.fullmatch(r"[\w.\-]+", text):
        return [Entity("host", text), Entity("user", text), *domains]
    return domains or [Entity("user", text)]


def _parse_network(text: str) -> str:
    try:
        return str(ipaddress.ip_network(text, strict=False))
    except ValueError:
        return ""


def split_field_value(field: str, value: str) -> tuple[TextPiece, ...]:
    """Return a field's value in pieces. Its name tells whether the whole value is a user, host, domain or file."""
    is_name = _NAME_FIELD.search(field) and value not in ("", "-") and value.isprintable()
    is_name = is_name or (_DOMAIN_FIELD.search(field) and is_domain(value))
    if len(value) <= MAX_ENTITY_CHARS and (is_name or (":" in value and parse_address(value))):
        return (TextPiece(value, True),)
    return split_text(value)


def split_text(text: str) -> tuple[TextPiece, ...]:
    """Return a free text in pieces, of which the addresses, the hashes and the hosts of URLs are entities."""
    return tuple(piece for piece in _iter_pieces(text) if piece.text)


def _iter_pieces(text: str) -> Iterator[TextPiece]:
    done = 0
    for _, match in zip(range(MAX_LINKS), _IN_TEXT.finditer(text), strict=False):
        if match["domain"] or match["hash"] or parse_address(match[0]):
            yield TextPiece(text[done : match.start()])
            yield TextPiece(match[0], True)
            done = match.end()
    yield TextPiece(text[done:])
