"""Creates and renews the certificates of a node's ports, and gives changed files to the running ports.

    etc/certificates/authority.crt    the authority, which clients trust
    etc/certificates/authority.key    its key, then each authority so far as the one before it has signed it
    etc/certificates/PORT.chain       what a port shows: its certificate, then those signed authorities

* A node replaces only a certificate that is missing or that a node issued. It never replaces the key of a port.
* A port's own file ends with the authority, so an old copy of that file verifies every later certificate.
* A new secret gives a new authority, which the former one signs. Clients of the former one thus keep working. Clients
  of the new one do not trust the former secret.
"""

from __future__ import annotations

import logging
import ssl
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from garrison.config.home import Home
from garrison.coordination.identity import server_certificate as certificates
from garrison.coordination.identity.server_certificate import AuthorityKey
from garrison.core.clock import Clock
from garrison.core.errors import ConfigError, Diagnostic, StoreError, format_error
from garrison.core.files import make_folder, write_atomic

log = logging.getLogger(__name__)

MAX_FORMER_AUTHORITIES = 8
"""Clients of an older authority must get the present one. Many of them verify no longer chain."""

_PEM = serialization.Encoding.PEM
_FILE_ERRORS = (OSError, StoreError, ValueError, TypeError, UnsupportedAlgorithm)


@dataclass(frozen=True, slots=True, kw_only=True)
class TlsPort:
    """The TLS settings of one port. `make_context` returns a context without a certificate, or raises `OSError`."""

    name: str
    certificate: Path
    key: Path
    key_mode: int
    names: Sequence[str]
    make_context: Callable[[], ssl.SSLContext]


@dataclass(slots=True)
class _OpenPort:
    port: TlsPort
    context: ssl.SSLContext
    loaded: bytes


class ServerCertificates:
    """The certificates of one node's ports. The methods block. `names` are valid for each port."""

    def __init__(
        self, home: Home, get_secret: Callable[[], bytes], clock: Clock, names: Sequence[str] = ()
    ) -> None:
        self._folder = home.certificates
        self._get_secret = get_secret
        self._clock = clock
        self._names = names
        self._lock = threading.Lock()
        self._open_ports: dict[str, _OpenPort] = {}
        self._errors: dict[Path, str] = {}

    def open_context(self, port: TlsPort) -> ssl.SSLContext:
        """Return the port's TLS context, which follows all renewals. Raises `ConfigError` if it does not work."""
        with self._lock:
            if port.name not in self._open_ports:
                shown = self._renew_files(port)
                try:
                    loaded = shown.read_bytes()
                    self._open_ports[port.name] = _OpenPort(port, _load_context(port, shown), loaded)
                except OSError as error:
                    reason = self._errors.get(port.certificate) or error.strerror or error
                    found = f"the TLS settings of {port.name} do not work: {reason}"
                    expected = (
                        f"a certificate with its key in {port.key} (PEM), known ciphers, a readable CA file"
                    )
                    raise ConfigError(
                        [Diagnostic(path=str(port.certificate), line=0, found=found, expected=expected)]
                    ) from error
            return self._open_ports[port.name].context

    def renew(self) -> None:
        """Renew the certificates that are due, and let the ports show each changed file to new connections."""
        with self._lock:
            for opened in self._open_ports.values():
                shown = self._renew_files(opened.port)
                try:
                    if (content := shown.read_bytes()) != opened.loaded:
                        _forward_handshakes(opened.context, _load_context(opened.port, shown))
                        opened.loaded = content
                        log.info("New connections get the changed certificate %s", opened.port.certificate)
                except OSError as error:
                    self._errors[opened.port.certificate] = format_error(error)

    def list_problems(self) -> list[str]:
        """Return each failure of the last renewal as "problem: remedy"."""
        return [
            f"the certificate {path} cannot be renewed: check that file, its key and the disk ({reason})"
            for path, reason in self._errors.copy().items()
        ]

    def _renew_files(self, port: TlsPort) -> Path:
        """Return the file that the port shows. After a failure the former certificate may still work."""
        chain_path = self._folder / f"{port.name}.chain"
        try:
            authority, signed_authorities = self._load_authority()
            leaf = self._renew_certificate(port, authority)
            if leaf is not None:
                _write_if_changed(chain_path, leaf.public_bytes(_PEM) + signed_authorities, 0o640)
        except _FILE_ERRORS as error:
            self._errors[port.certificate] = format_error(error)
            return port.certificate
        self._errors.pop(port.certificate, None)
        return port.certificate if leaf is None else chain_path

    def _load_authority(self) -> tuple[AuthorityKey, bytes]:
        """Return the present authority, and the certificates (PEM) that lead from it to the former ones."""
        key, path = certificates.derive_authority_key(self._get_secret()), self._folder / "authority.key"
        signed: list[x509.Certificate] = []
        try:
            former = serialization.load_pem_private_key(stored := path.read_bytes(), None)
            if b"CERTIFICATE" in stored:
                signed = x509.load_pem_x509_certificates(stored)
            if isinstance(former, AuthorityKey) and former.public_key() != key.public_key():
                signed = [certificates.sign_authority(key, former), *signed][:MAX_FORMER_AUTHORITIES]
                log.warning(
                    "The ports have a new authority: give %s to their clients", path.with_suffix(".crt")
                )
        except FileNotFoundError:
            make_folder(self._folder)
        except ValueError:
            log.error(
                "%s is damaged and is replaced: clients of a former authority need the present one", path
            )
        signed_pem = b"".join(certificate.public_bytes(_PEM) for certificate in signed)
        _write_if_changed(path, _encode_key(key) + signed_pem, 0o600)
        _write_if_changed(path.with_suffix(".crt"), _encode_authority(key), 0o644)
        return key, signed_pem

    def _renew_certificate(self, port: TlsPort, authority: AuthorityKey) -> x509.Certificate | None:
        """Return the port's certificate after a renewal that was due, or None if it belongs to the operator."""
        leaf, at, names = None, self._clock.now(), (*port.names, *self._names)
        if port.certificate.exists():
            leaf = x509.load_pem_x509_certificate(port.certificate.read_bytes())
            if not certificates.is_issued_by_node(leaf):
                return None
        if not port.key.exists():
            port.key.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_atomic(port.key, _encode_key(ec.generate_private_key(ec.SECP256R1())), port.key_mode)
        public_key = serialization.load_pem_private_key(port.key.read_bytes(), None).public_key()
        if not isinstance(public_key, ec.EllipticCurvePublicKey | rsa.RSAPublicKey):
            raise ValueError("the key is neither RSA nor ECDSA")
        if (
            leaf is None
            or leaf.public_key() != public_key
            or certificates.needs_renewal(leaf, authority, names, at)
        ):
            leaf = certificates.issue_server_certificate(authority, public_key, names, at)
            write_atomic(port.certificate, leaf.public_bytes(_PEM) + _encode_authority(authority), 0o640)
            log.info("Issued %s, valid until %s", port.certificate, leaf.not_valid_after_utc.date())
        return leaf


def _load_context(port: TlsPort, shown: Path) -> ssl.SSLContext:
    context = port.make_context()
    context.load_cert_chain(shown, port.key, "")  # without a password, OpenSSL would ask for one
    return context


def _forward_handshakes(listening: ssl.SSLContext, present: ssl.SSLContext) -> None:
    """Let `present` finish each handshake. A load into `listening` would keep a certificate of another key type."""

    def choose_context(connection: ssl.SSLSocket | ssl.SSLObject, *_: object) -> None:
        connection.context = present

    listening.sni_callback = choose_context  # OpenSSL also calls it for a client that sends no name


def _encode_key(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


def _encode_authority(key: AuthorityKey) -> bytes:
    return certificates.sign_authority(key, key).public_bytes(_PEM)


def _write_if_changed(path: Path, content: bytes, mode: int) -> None:
    if not path.exists() or path.read_bytes() != content:
        write_atomic(path, content, mode)
