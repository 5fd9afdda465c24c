"""The settings in `api.yaml` and `security.yaml`. Pure.

Every key has a default; an unknown key is a fault. Our own keys: `access.trusted_proxies`,
`access.legacy_global_counter`, `console`, `compat.lenient`, `compat.api_version`.
Source: docs/protocol/http-api.md 1.2.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from garrison.core import version
from garrison.core.errors import ConfigError, Diagnostic

LENIENT = ("unknown-query", "list-repr", "ar-all")
_FILE = re.compile(r"[\w\-.]{1,128}", re.ASCII)

Tree = dict[str, Any]
Check = Callable[[Any], str | None]
"""Checks a value: None when it is valid, else a description of valid values."""


def _whole(minimum: int, maximum: int) -> Check:
    return lambda value: (
        None
        if type(value) is int and minimum <= value <= maximum
        else f"a whole number from {minimum} to {maximum}"
    )


def _flag(value: Any) -> str | None:
    return None if isinstance(value, bool) else "yes or no"


def _text(value: Any) -> str | None:
    return None if isinstance(value, str) and len(value) <= 1000 else "a text"


def _file(value: Any) -> str | None:
    good = isinstance(value, str) and _FILE.fullmatch(value) and value not in (".", "..")
    return None if good else "the name of a file, without a folder"


def _one_of(*values: str) -> Check:
    return lambda value: None if isinstance(value, str) and value.lower() in values else " or ".join(values)


def _texts(value: Any) -> str | None:
    good = isinstance(value, list) and len(value) <= 1000 and all(isinstance(each, str) for each in value)
    return None if good else "a list of texts"


def _hosts(value: Any) -> str | None:
    return _texts([value] if isinstance(value, str) else value)


def _networks(value: Any) -> str | None:
    if _texts(value):
        return "a list of addresses or networks"
    try:
        for each in value:
            ipaddress.ip_network(each, strict=False)
    except ValueError:
        return "a list of addresses or networks"
    return None


def _leniences(value: Any) -> str | None:
    return _texts(value) or (None if set(value) <= set(LENIENT) else f"some of {', '.join(LENIENT)}")


_SIZE = re.compile(r"[0-9]{1,9}[KMkm]")
_API_VERSION = re.compile(r"[0-9]{1,3}\.[0-9]{1,3}\.[0-9]{1,3}")


def _like(pattern: re.Pattern[str], expected: str) -> Check:
    return lambda value: None if isinstance(value, str) and pattern.fullmatch(value) else expected


_ALLOW = {"allow": (True, _flag), "exceptions": ([], _texts)}

KEYS: dict[str, Any] = {
    "host": (["0.0.0.0", "::"], _hosts),
    "port": (55000, _whole(0, 65535)),
    "drop_privileges": (True, _flag),
    "experimental_features": (False, _flag),
    "max_upload_size": (10485760, _whole(0, 1 << 30)),
    "authentication_pool_size": (2, _whole(1, 50)),
    "intervals": {"request_timeout": (10, _whole(0, 3600))},
    "https": {
        "enabled": (True, _flag),
        "key": ("server.key", _file),
        "cert": ("server.crt", _file),
        "use_ca": (False, _flag),
        "ca": ("ca.crt", _file),
        "ssl_protocol": ("auto", _one_of("auto", "tls", "tlsv1", "tlsv1.1", "tlsv1.2")),
        "ssl_ciphers": ("", _text),
    },
    "logs": {
        "level": ("info", _one_of("disabled", "critical", "error", "warning", "info", "debug", "debug2")),
        "format": ("plain", _one_of("plain", "json", "plain,json", "json,plain")),
        "max_size": {"enabled": (False, _flag), "size": ("1M", _like(_SIZE, "a size as 500K or 10M"))},
    },
    "cors": {
        "enabled": (False, _flag),
        "source_route": ("*", _text),
        "expose_headers": ("*", _text),
        "allow_headers": ("*", _text),
        "allow_credentials": (False, _flag),
    },
    "access": {
        "max_login_attempts": (50, _whole(1, 1_000_000)),
        "block_time": (300, _whole(1, 86400 * 365)),
        "max_request_per_minute": (300, _whole(0, 10_000_000)),
        "trusted_proxies": ([], _networks),
        "legacy_global_counter": (False, _flag),
    },
    "upload_configuration": {
        "remote_commands": {"localfile": _ALLOW, "wodle_command": _ALLOW},
        "limits": {"eps": {"allow": (True, _flag)}},
        "agents": {"allow_higher_versions": {"allow": (True, _flag)}},
        "indexer": {"allow": (True, _flag)},
        "integrations": {
            "virustotal": {"public_key": {"allow": (True, _flag), "minimum_quota": (240, _whole(0, 1 << 31))}}
        },
    },
    "console": {"enabled": (False, _flag), "host": ([], _hosts), "port": (8443, _whole(0, 65535))},
    "compat": {
        "lenient": ([], _leniences),
        "api_version": (version.PROTOCOL, _like(_API_VERSION, "a version as 4.14.7")),
    },
}
"""Key -> (default, check), or a group of keys."""

SECURITY_KEYS: dict[str, Any] = {
    "auth_token_exp_timeout": (900, _whole(30, 30 * 86400)),
    "rbac_mode": ("white", _one_of("white", "black")),
}


@dataclass(frozen=True, slots=True)
class ApiSettings:
    """The effective settings of both files, with every key present."""

    api: Mapping[str, Any]
    security: Mapping[str, Any] = field(default_factory=dict)

    def get(self, key: str) -> Any:
        """The value of a dotted name such as `https.enabled`."""
        found: Any = self.api
        for part in key.split("."):
            found = found[part]
        return found


def read_settings(api: Any, security: Any, api_path: str, security_path: str) -> ApiSettings:
    """Read the settings from two YAML documents (None for a missing file); `ConfigError` with all faults."""
    faults: list[Diagnostic] = []
    found = ApiSettings(
        _effective(api, KEYS, api_path, "", faults),
        _effective(security, SECURITY_KEYS, security_path, "", faults),
    )
    if faults:
        raise ConfigError(faults)
    return found


def _effective(given: Any, known: Mapping[str, Any], path: str, key: str, faults: list[Diagnostic]) -> Tree:
    if given is None:
        given = {}
    if not isinstance(given, dict):
        faults.append(
            Diagnostic(
                path=path, line=0, found=f"{key or 'the file'} is not a mapping", expected="key: value"
            )
        )
        given = {}
    for name in given:
        if name not in known:
            expected = f"one of {', '.join(known)}"
            faults.append(
                Diagnostic(path=path, line=0, found=f"unknown key '{key}{str(name)[:60]}'", expected=expected)
            )
    return {name: _value(given.get(name), each, path, f"{key}{name}", faults) for name, each in known.items()}


def _value(given: Any, known: Any, path: str, key: str, faults: list[Diagnostic]) -> Any:
    if isinstance(known, Mapping):
        return _effective(given, known, path, f"{key}.", faults)
    default, check = known
    if given is None:
        return default
    expected = check(given)
    if expected is not None:
        faults.append(Diagnostic(path=path, line=0, found=f"{key} is {given!r:.80}", expected=expected))
        return default
    return [given] if isinstance(default, list) and isinstance(given, str) else given
