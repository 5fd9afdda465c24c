"""Loads `api/configuration/api.yaml`, `security/security.yaml` and the server's certificate from a node's home."""

from __future__ import annotations

import ipaddress
import re
import socket
import ssl
from collections.abc import Mapping
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import NameOID

from garrison.api.http.settings import ApiSettings, read_settings
from garrison.config.home import Home
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.files import write_atomic

FOLDER = "api/configuration"
MAX_FILE_BYTES = 1 << 20

CERTIFICATE_LIFETIME_DAYS = 365
"""Lifetime of the API's self-signed certificate."""


_MIN_TLS = {"tlsv1": ssl.TLSVersion.TLSv1, "tlsv1.1": ssl.TLSVersion.TLSv1_1}


def api_yaml_path(root: Path) -> Path:
    """Return the path of `api.yaml` in the node's home directory `root`. A node without this file serves no API."""
    return Home(root).api_yaml


def security_yaml_path(root: Path) -> Path:
    """Return the path of `security.yaml`, which holds the API's initial token lifetime and RBAC mode."""
    return root / FOLDER / "security" / "security.yaml"


def load_settings(root: Path) -> ApiSettings:
    """Load `api.yaml` and `security.yaml` from the node's home directory `root`.

    Raise `ConfigError` with all errors of both files.
    """
    api, security = api_yaml_path(root), security_yaml_path(root)
    return read_settings(_load_yaml(api), _load_yaml(security), str(api), str(security))


def load_remote_command_policy(root: Path) -> Mapping[str, Any]:
    """Return the `remote_commands` settings, which say what commands an uploaded configuration may contain.

    Return an empty mapping if the API's settings are invalid.
    """
    try:
        rules: Mapping[str, Any] = load_settings(root).get("upload_configuration")["remote_commands"]
    except ConfigError:
        return {}
    return rules


def _load_yaml(path: Path) -> Any:
    if not path.is_file():
        return None
    try:
        with path.open("rb") as file:
            text = file.read(MAX_FILE_BYTES + 1)
        if len(text) > MAX_FILE_BYTES:
            raise ConfigError(
                [_make_diagnostic(path, "the file is too large", f"at most {MAX_FILE_BYTES} bytes")]
            )
        return yaml.safe_load(text)
    except OSError as error:
        raise ConfigError(
            [_make_diagnostic(path, error.strerror or str(error), "a readable file")]
        ) from error
    except (yaml.YAMLError, UnicodeDecodeError, RecursionError, ValueError) as error:
        mark = getattr(error, "problem_mark", None)
        line = mark.line + 1 if mark is not None else 0
        raise ConfigError([_make_diagnostic(path, "not YAML", "key: value", line)]) from error


def _make_diagnostic(path: Path, problem: str, expected: str, line: int = 0) -> Diagnostic:
    return Diagnostic(path=str(path), line=line, found=problem, expected=expected)


def ensure_certificate(root: Path, settings: ApiSettings, now: datetime) -> tuple[Path, Path]:
    """Return the paths of the API's TLS certificate and key.

    If neither exists, create a self-signed pair (mode 0400) first.

    Source: docs/protocol/http-api.md 1.1.
    """
    folder = root / FOLDER / "ssl"
    certificate, key = folder / settings.get("https.cert"), folder / settings.get("https.key")
    if not certificate.exists() and not key.exists():
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        certificate_pem, key_pem = _make_self_signed_certificate(now, _list_certificate_names(settings))
        write_atomic(key, key_pem, 0o400)
        write_atomic(certificate, certificate_pem, 0o400)
    return certificate, key


def _list_certificate_names(settings: ApiSettings) -> list[x509.GeneralName]:
    """Return the subject alternative names for the API's certificate: localhost, the host name, and the addresses on
    which the API listens.
    """
    names: list[x509.GeneralName] = [x509.DNSName("localhost")]
    host = socket.gethostname()
    if re.fullmatch(r"[A-Za-z0-9.-]{1,250}", host) and host != "localhost":
        names.append(x509.DNSName(host))
    for host_setting in settings.get("host"):
        try:
            address = ipaddress.ip_address(host_setting)
        except ValueError:
            continue
        if not address.is_unspecified:
            names.append(x509.IPAddress(address))
    return names


def _make_self_signed_certificate(now: datetime, names: list[x509.GeneralName]) -> tuple[bytes, bytes]:
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "garrison-api")])
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=CERTIFICATE_LIFETIME_DAYS))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(key, hashes.SHA256())
    )
    key_pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return certificate.public_bytes(serialization.Encoding.PEM), key_pem


def create_tls_context(root: Path, settings: ApiSettings, now: datetime) -> ssl.SSLContext | None:
    """Create the TLS context of the API server, or return None if TLS is off.

    Raise `ConfigError` if the TLS files or settings do not work.
    """
    if not settings.get("https.enabled"):
        return None
    certificate, key = ensure_certificate(root, settings, now)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = _MIN_TLS.get(settings.get("https.ssl_protocol").lower(), ssl.TLSVersion.TLSv1_2)
    context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_COMPRESSION
    context.set_alpn_protocols(["http/1.1"])
    try:
        if settings.get("https.ssl_ciphers"):
            context.set_ciphers(settings.get("https.ssl_ciphers"))
        context.load_cert_chain(certificate, key)
        if settings.get("https.use_ca"):
            context.load_verify_locations(root / FOLDER / "ssl" / settings.get("https.ca"))
            context.verify_mode = ssl.CERT_REQUIRED
    except (ssl.SSLError, OSError) as error:
        message = f"the API's TLS settings do not work: {error.strerror or error}"
        expected = "a certificate with its key (PEM), known ciphers, a readable CA file"
        raise ConfigError([_make_diagnostic(certificate, message, expected)]) from error
    return context
