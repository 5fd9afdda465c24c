"""Enrollment on the agent's side: the request, and the meaning of the reply. Pure.

    OSSEC PASS: secret OSSEC A:'web01' V:'v4.14.7' G:'web' IP:'10.0.0.5' K:'…'\\n
    OSSEC K:'001 web01 any KEY'            or            ERROR: TEXT   (one part or several)
Source: docs/protocol/agent-channel.md 2.2, 2.3, 2.10.
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass

from cryptography import x509

from garrison.core.errors import PeerError
from garrison.core.log import printable
from garrison.wire.address import parse_registered
from garrison.wire.client_keys import KeyEntry
from garrison.wire.enroll_line import SOURCE, decode_reply
from garrison.wire.names import clean_host_name, is_valid_name

DEFAULT_CIPHERS = "HIGH:!ADH:!EXP:!MD5:!RC4:!3DES:!CAMELLIA:@STRENGTH"
DEFAULT_PORT = 1515
MAX_REPLY_BYTES = 16384
ERROR = b"ERROR: "
KEY = b"OSSEC K:'"


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentRequest:
    """Parameters of one enrollment."""

    address: str
    port: int = DEFAULT_PORT
    name: str
    version: str
    groups: tuple[str, ...] = ()
    ip: str | None = None
    """Value of the IP field: an address, a network, `any`, or `src` for the source address."""
    key_hash: str | None = None
    password: str | None = None
    ciphers: str = DEFAULT_CIPHERS
    ca_path: str | None = None
    certificate_path: str | None = None
    key_path: str | None = None
    auto_method: bool = False
    """True also allows TLS below 1.2."""
    interface_index: int | None = None
    timeout_s: float = 60


@dataclass(frozen=True, slots=True)
class OperatorLine:
    """A line for the operator: level name and text."""

    level: str
    text: str


def agent_name(configured: str | None, host_name: str, *, allows_localhost: bool) -> str:
    """The name to enroll with. Raises `PeerError` for an invalid one, with the log text of stock agents as its reason."""
    name = configured or clean_host_name(host_name)
    if not is_valid_name(name) or (name == "localhost" and not allows_localhost):
        raise PeerError(f'Invalid agent name "{printable(name)}". Please pick a valid name.')
    return name


def ip_field(address: str | None, *, use_source_ip: bool) -> str | None:
    """Value of the IP field; None for no field. Raises `PeerError` for an invalid address."""
    if use_source_ip:
        return SOURCE
    if address is None:
        return None
    try:
        return parse_registered(address)
    except PeerError as error:
        raise PeerError(f"Invalid IP address: '{printable(address)}'.") from error


def parse_password(text: str) -> str | None:
    """The password of an authd.pass file: its first line, None when that is empty."""
    line = text.split("\n", 1)[0].rstrip("\r")
    return line or None


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentOutcome:
    """Result of an enrollment: a key entry or None, and the log lines about it."""

    entry: KeyEntry | None
    lines: tuple[OperatorLine, ...]


def is_reply_complete(reply: bytes) -> bool:
    """True when the reply holds a key with its closing quote, so that no more has to be read."""
    start = reply.find(KEY)
    return start >= 0 and reply.find(b"'", start + len(KEY)) >= 0


def read_reply(reply: bytes) -> EnrollmentOutcome:
    """The outcome of a complete reply."""
    if reply.startswith(KEY):
        return _read_key(reply)
    refusals = [part for part in reply.split(ERROR)[1:] if part] if reply.startswith(ERROR) else []
    if refusals:
        lines = [OperatorLine("ERROR", f"{printable(part.rstrip())} (from manager)") for part in refusals]
        return EnrollmentOutcome(entry=None, lines=tuple(lines))
    return EnrollmentOutcome(
        entry=None,
        lines=(
            OperatorLine("ERROR", "SSL read (unable to receive message)"),
            OperatorLine(
                "ERROR",
                "If Agent verification is enabled, agent key and certificates may be incorrect!",
            ),
        ),
    )


def _read_key(reply: bytes) -> EnrollmentOutcome:
    try:
        entry = decode_reply(reply) if is_reply_complete(reply) else None
    except PeerError as error:
        return EnrollmentOutcome(entry=None, lines=(OperatorLine("ERROR", error.reason),))
    if not isinstance(entry, KeyEntry):
        return EnrollmentOutcome(entry=None, lines=(OperatorLine("ERROR", "Invalid keys format received."),))
    return EnrollmentOutcome(entry=entry, lines=(OperatorLine("INFO", "Valid key received"),))


def certificate_matches_address(certificate: bytes, address: str) -> bool:
    """True when the certificate (DER) is valid for `address`, which may be a host name."""
    parsed_certificate = x509.load_der_x509_certificate(certificate)
    names: list[str] = []
    with contextlib.suppress(x509.ExtensionNotFound):
        alternatives = parsed_certificate.extensions.get_extension_for_class(
            x509.SubjectAlternativeName
        ).value
        names += alternatives.get_values_for_type(x509.DNSName)
        names += [str(ip) for ip in alternatives.get_values_for_type(x509.IPAddress)]
    commons = parsed_certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    return names_match(names + [str(common.value) for common in commons], _normalize_address(address))


def _normalize_address(address: str) -> str:
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address


def names_match(names: Sequence[str], host: str) -> bool:
    """True when one of a certificate's `names` matches `host`, without regard to case. `*` matches one whole first
    label."""
    return any(_name_matches(name.lower(), host.lower()) for name in names)


def _name_matches(name: str, host: str) -> bool:
    if name == host:
        return True
    wanted, given = host.split("."), name.split(".")
    if len(wanted) != len(given) or len(given) < 2 or given[0] != "*":
        return False
    return all(_is_label(label) for label in wanted) and wanted[1:] == given[1:] and not host[0].isdigit()


def _is_label(label: str) -> bool:
    return (
        0 < len(label) <= 63
        and label.isascii()
        and all(char.isalnum() or char == "-" for char in label)
        and label[-1].isalnum()
    )
