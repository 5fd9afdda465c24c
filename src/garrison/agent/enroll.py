"""The agent's side of enrollment: builds the request's fields and interprets the manager's reply. Pure.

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
from garrison.wire.address import parse_registered_address
from garrison.wire.client_keys import KeyEntry
from garrison.wire.enroll_line import SOURCE, decode_reply
from garrison.wire.names import host_name_to_agent_name, is_valid_agent_name

DEFAULT_CIPHERS = "HIGH:!ADH:!EXP:!MD5:!RC4:!3DES:!CAMELLIA:@STRENGTH"
DEFAULT_PORT = 1515
MAX_REPLY_BYTES = 16384
ERROR_PREFIX = b"ERROR: "
KEY_PREFIX = b"OSSEC K:'"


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
    """If True, TLS versions below 1.2 are also allowed."""
    interface_index: int | None = None
    timeout_s: float = 60


@dataclass(frozen=True, slots=True)
class OperatorLine:
    """A log message about the enrollment, with its level name."""

    level: str
    text: str


def choose_agent_name(configured_name: str | None, host_name: str, *, allows_localhost: bool) -> str:
    """Return the name to enroll with: the configured name, or else the host name.

    Raises `PeerError`, with Wazuh's log text, if it is invalid.
    """
    name = configured_name or host_name_to_agent_name(host_name)
    if not is_valid_agent_name(name) or (name == "localhost" and not allows_localhost):
        raise PeerError(f'Invalid agent name "{printable(name)}". Please pick a valid name.')
    return name


def build_ip_field(address: str | None, *, use_source_ip: bool) -> str | None:
    """Return the value for the enrollment request's `IP:` field, or None to omit the field.

    Raises `PeerError` for an invalid address.
    """
    if use_source_ip:
        return SOURCE
    if address is None:
        return None
    try:
        return parse_registered_address(address)
    except PeerError as error:
        raise PeerError(f"Invalid IP address: '{printable(address)}'.") from error


def parse_password(text: str) -> str | None:
    """Return the password in an authd.pass file: its first line, or None if that line is empty."""
    line = text.split("\n", 1)[0].rstrip("\r")
    return line or None


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentOutcome:
    """Result of an enrollment: a key entry or None, and the log lines about it."""

    entry: KeyEntry | None
    lines: tuple[OperatorLine, ...]


def is_reply_complete(reply: bytes) -> bool:
    """Return True if the enrollment reply contains a whole agent key, up to its closing quote."""
    start = reply.find(KEY_PREFIX)
    return start >= 0 and reply.find(b"'", start + len(KEY_PREFIX)) >= 0


def parse_enrollment_reply(reply: bytes) -> EnrollmentOutcome:
    """Parse the enrollment service's complete reply into a key entry (None after a failure) and log lines."""
    if reply.startswith(KEY_PREFIX):
        return _parse_key_reply(reply)
    refusals = (
        [part for part in reply.split(ERROR_PREFIX)[1:] if part] if reply.startswith(ERROR_PREFIX) else []
    )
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


def _parse_key_reply(reply: bytes) -> EnrollmentOutcome:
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
    return any_name_matches_host(
        names + [str(common.value) for common in commons], _normalize_if_ip_address(address)
    )


def _normalize_if_ip_address(address: str) -> str:
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address


def any_name_matches_host(certificate_names: Sequence[str], host: str) -> bool:
    """Return True if any of a certificate's names matches `host`, ignoring case.

    `*` matches exactly the first DNS label.
    """
    return any(_name_matches_host(name.lower(), host.lower()) for name in certificate_names)


def _name_matches_host(name: str, host: str) -> bool:
    if name == host:
        return True
    host_labels, name_labels = host.split("."), name.split(".")
    if len(host_labels) != len(name_labels) or len(name_labels) < 2 or name_labels[0] != "*":
        return False
    return (
        all(_is_valid_dns_label(label) for label in host_labels)
        and host_labels[1:] == name_labels[1:]
        and not host[0].isdigit()
    )


def _is_valid_dns_label(label: str) -> bool:
    return (
        0 < len(label) <= 63
        and label.isascii()
        and all(char.isalnum() or char == "-" for char in label)
        and label[-1].isalnum()
    )
