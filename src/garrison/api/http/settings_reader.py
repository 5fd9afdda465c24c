"""Loads `api/configuration/api.yaml`, `security/security.yaml` and the server's certificate from a node's home."""

from __future__ import annotations

import ssl
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from garrison.api.http.settings import ApiSettings, read_settings
from garrison.config.home import Home
from garrison.coordination.identity.server_certificate_store import TlsPort
from garrison.core.errors import ConfigError, Diagnostic

FOLDER = "api/configuration"
MAX_FILE_BYTES = 1 << 20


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


def describe_tls_port(root: Path, settings: ApiSettings) -> TlsPort | None:
    """Return the TLS settings of the API and the console, or None if TLS is off."""
    folder = root / FOLDER / "ssl"

    def make_context() -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = _MIN_TLS.get(
            settings.get("https.ssl_protocol").lower(), ssl.TLSVersion.TLSv1_2
        )
        context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_COMPRESSION
        context.set_alpn_protocols(["http/1.1"])
        if settings.get("https.ssl_ciphers"):
            context.set_ciphers(settings.get("https.ssl_ciphers"))
        if settings.get("https.use_ca"):
            context.load_verify_locations(folder / settings.get("https.ca"))
            context.verify_mode = ssl.CERT_REQUIRED
        return context

    if not settings.get("https.enabled"):
        return None
    return TlsPort(
        name="API",
        certificate=folder / settings.get("https.cert"),
        key=folder / settings.get("https.key"),
        key_mode=0o400,
        names=(*settings.get("host"), *(settings.get("console.host") or ())),
        make_context=make_context,
    )
