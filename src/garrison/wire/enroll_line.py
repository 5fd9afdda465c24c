"""One enrollment: a request line from the agent, a reply text from the manager. Pure.

    [OSSEC PASS: password ]OSSEC A:'name'[ V:'v4.14.7'][ G:'a,b'][ IP:'src'][ K:'sha1']\\n
    OSSEC K:'ID NAME IP KEY'        or        ERROR: TEXT. Unable to add agent

The order of the fields is fixed. The parser ignores everything behind a field in the wrong place.
Source: docs/protocol/agent-channel.md 2.3, 2.9.
"""

from __future__ import annotations

import hmac
from dataclasses import dataclass, field

from garrison.core.errors import PeerError
from garrison.wire.address import parse_registered
from garrison.wire.client_keys import KeyEntry
from garrison.wire.names import EnrollRefusal, check_groups, compare_versions, is_valid_name

MAX_REQUEST_BYTES = 69632
"""Limit of stock agents and managers."""

SOURCE = "src"

_PASSWORD = "OSSEC PASS: "
_ASK = "OSSEC A:'"
_SUCCESS = "OSSEC K:'"
_ERROR = "ERROR: "
_TAIL = ". Unable to add agent"
_MAX_SHOWN_CHARS = 2048
"""Characters of a wrong name that a refusal repeats."""

INVALID_PASSWORD = "Invalid password"
HIGHER_VERSION = "Agent version must be lower or equal to manager version"


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollRequest:
    """An enrollment request. `ip` is None, `src` for the source address, or an address or network."""

    name: str
    version: str | None = None
    groups: tuple[str, ...] = ()
    ip: str | None = None
    key_hash: str | None = None
    password: str | None = field(default=None, repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentError:
    """A refusal of the manager; `text` is the part behind `ERROR: `."""

    text: str


def decode_request(
    line: bytes, *, password: str | None, our_version: str, allow_higher_versions: bool
) -> EnrollRequest:
    """The request of a line, with or without its newline. Raises `EnrollRefusal` for the first check that fails.

    `password` is the manager's password, None when it requires none.
    """
    text = line.decode("utf-8", "replace").split("\n", 1)[0]
    text = _verify_and_strip_password(text, password)
    if not text.startswith(_ASK):
        raise EnrollRefusal("Invalid request for new agent")
    name, closed, rest = text[len(_ASK) :].partition("'")
    if not closed:
        raise EnrollRefusal("Invalid request for new agent")
    if not is_valid_name(name):
        raise EnrollRefusal(f"Invalid agent name: {name[:_MAX_SHOWN_CHARS]}")
    version, rest = _split_field(rest, "V", "Unterminated version field")
    if version is not None and not allow_higher_versions and compare_versions(version, our_version) > 0:
        raise EnrollRefusal(HIGHER_VERSION)
    group_list, rest = _split_field(rest, "G", "Unterminated group field")
    groups = check_groups(group_list) if group_list is not None else ()
    ip_text, rest = _split_field(rest, "IP", "Unterminated IP field")
    ip = _validate_ip(ip_text)
    key_hash, rest = _split_field(rest, "K", "Unterminated key field")
    return EnrollRequest(
        name=name, version=version, groups=groups, ip=ip, key_hash=key_hash, password=password
    )


def _verify_and_strip_password(text: str, password: str | None) -> str:
    if password is None:
        return text
    wanted = f"{_PASSWORD}{password} "
    given = text[: len(wanted)]
    if not hmac.compare_digest(given.encode(), wanted.encode()):
        raise EnrollRefusal(INVALID_PASSWORD)
    return text[len(wanted) :]


def _split_field(rest: str, letter: str, unterminated: str) -> tuple[str | None, str]:
    """The value of ` LETTER:'value'` at the start of `rest`, and the text behind it; None when the field is missing."""
    start = f" {letter}:'"
    if not rest.startswith(start):
        return None, rest
    value, closed, after = rest[len(start) :].partition("'")
    if not closed:
        raise EnrollRefusal(unterminated)
    return value, after


def _validate_ip(ip: str | None) -> str | None:
    if ip is None:
        return None
    if ip.startswith(SOURCE):
        return SOURCE
    try:
        return parse_registered(ip)
    except PeerError as error:
        raise EnrollRefusal(f"Invalid IP: {ip[:_MAX_SHOWN_CHARS]}") from error


def encode_request(request: EnrollRequest) -> bytes:
    """The line that an agent sends, newline included."""
    text = f"{_PASSWORD}{request.password} " if request.password is not None else ""
    text += f"{_ASK}{request.name}'"
    for letter, value in (
        ("V", request.version),
        ("G", ",".join(request.groups) or None),
        ("IP", request.ip),
        ("K", request.key_hash),
    ):
        if value is not None:
            text += f" {letter}:'{value}'"
    return text.encode() + b"\n"


def encode_success(entry: KeyEntry) -> bytes:
    """The reply with a key. It has no terminator."""
    return f"{_SUCCESS}{entry.line()}'".encode()


def encode_refusal(text: str) -> bytes:
    """The refusal as one part, which is the form of 4.13 and newer."""
    return f"{_ERROR}{text}{_TAIL}".encode()


def decode_reply(part: bytes) -> KeyEntry | EnrollmentError | None:
    """The content of one part of a reply; None for an unknown form. Raises `PeerError` for an invalid key."""
    text = part.decode("utf-8", "replace")
    if text.startswith(_ERROR) and len(text) > len(_ERROR):
        return EnrollmentError(text=text[len(_ERROR) :].rstrip("\n"))
    if not text.startswith(_SUCCESS):
        return None
    fields = text[len(_SUCCESS) :].partition("'")[0].split(" ")
    if len(fields) != 4:
        raise PeerError("Invalid keys format received.")
    identity, name, ip, key = fields
    if not (identity.isascii() and identity.isdigit() and len(identity) <= 8 and is_valid_name(name)):
        raise PeerError("One of the received key parameters does not have a valid format")
    if not is_valid_name(key):
        raise PeerError("One of the received key parameters does not have a valid format")
    try:
        parse_registered(ip)
    except PeerError as error:
        raise PeerError("One of the received key parameters does not have a valid format") from error
    return KeyEntry(id=identity, name=name, ip=ip, key=key)
