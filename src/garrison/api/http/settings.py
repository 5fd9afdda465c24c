"""The settings in `api.yaml` and `security.yaml`. Pure.

Every key has a default; an unknown key is a fault. Source: docs/protocol/http-api.md 1.2.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from garrison.core import version
from garrison.core.errors import ConfigError, Diagnostic

LENIENT = ("unknown-query", "list-repr", "ar-all")
_FILE = re.compile(r"[\w\-.]{1,128}", re.ASCII)

Tree = dict[str, Any]
Check = Callable[[Any], str | None]
"""Checks a value: None when it is valid, else a description of valid values."""


def _make_integer_check(minimum: int, maximum: int) -> Check:
    return lambda value: (
        None
        if type(value) is int and minimum <= value <= maximum
        else f"a whole number from {minimum} to {maximum}"
    )


def _check_boolean(value: Any) -> str | None:
    return None if isinstance(value, bool) else "yes or no"


def _check_text(value: Any) -> str | None:
    return None if isinstance(value, str) and len(value) <= 1000 else "a text"


def _check_file_name(value: Any) -> str | None:
    good = isinstance(value, str) and _FILE.fullmatch(value) and value not in (".", "..")
    return None if good else "the name of a file, without a folder"


def _make_choice_check(*values: str) -> Check:
    return lambda value: None if isinstance(value, str) and value.lower() in values else " or ".join(values)


def _check_text_list(value: Any) -> str | None:
    good = (
        isinstance(value, list) and len(value) <= 1000 and all(isinstance(element, str) for element in value)
    )
    return None if good else "a list of texts"


def _check_hosts(value: Any) -> str | None:
    return _check_text_list([value] if isinstance(value, str) else value)


def _check_networks(value: Any) -> str | None:
    if _check_text_list(value):
        return "a list of addresses or networks"
    try:
        for network in value:
            ipaddress.ip_network(network, strict=False)
    except ValueError:
        return "a list of addresses or networks"
    return None


def _check_lenient_options(value: Any) -> str | None:
    return _check_text_list(value) or (
        None if set(value) <= set(LENIENT) else f"some of {', '.join(LENIENT)}"
    )


_SIZE = re.compile(r"[0-9]{1,9}[KMkm]")
_API_VERSION = re.compile(r"[0-9]{1,3}\.[0-9]{1,3}\.[0-9]{1,3}")


def _make_pattern_check(pattern: re.Pattern[str], expected: str) -> Check:
    return lambda value: None if isinstance(value, str) and pattern.fullmatch(value) else expected


class Key(NamedTuple):
    """One key of the files. docs/configuration.md shows its default, its description and the text of its check."""

    default: Any
    check: Check
    about: str
    is_ours: bool = False


_NO_EFFECT = "Has no effect."


def _commands(place: str) -> dict[str, Key]:
    return {
        "allow": Key(True, _check_boolean, f"Lets uploads contain commands in {place}."),
        "exceptions": Key(
            [], _check_text_list, "Commands that are allowed all the same, exactly as written."
        ),
    }


KEYS: dict[str, Any] = {
    "host": Key(["0.0.0.0", "::"], _check_hosts, "The addresses that the API listens on."),
    "port": Key(55000, _make_integer_check(0, 65535), "The port of the API."),
    "drop_privileges": Key(True, _check_boolean, _NO_EFFECT),
    "experimental_features": Key(False, _check_boolean, "Serves the paths below `/experimental`."),
    "max_upload_size": Key(
        10485760, _make_integer_check(0, 1 << 30), "The bytes of a request's body; 0 stands for 1 GiB."
    ),
    "authentication_pool_size": Key(
        2, _make_integer_check(1, 50), "The passwords that are checked at a time."
    ),
    "intervals": {
        "request_timeout": Key(
            10, _make_integer_check(0, 3600), "Seconds that a GET request may take; 0: no limit."
        )
    },
    "https": {
        "enabled": Key(True, _check_boolean, "Serves the API and the console with TLS."),
        "key": Key("server.key", _check_file_name, "The key in `api/configuration/ssl`."),
        "cert": Key(
            "server.crt",
            _check_file_name,
            "The certificate in that folder. The node creates both if none exists.",
        ),
        "use_ca": Key(False, _check_boolean, "Clients need a certificate."),
        "ca": Key("ca.crt", _check_file_name, "The authority of those certificates, in the same folder."),
        "ssl_protocol": Key(
            "auto",
            _make_choice_check("auto", "tls", "tlsv1", "tlsv1.1", "tlsv1.2"),
            "The oldest version of TLS. `auto` and `tls` mean 1.2.",
        ),
        "ssl_ciphers": Key("", _check_text, "The allowed ciphers, in the notation of OpenSSL."),
    },
    "logs": {
        "level": Key(
            "info",
            _make_choice_check("disabled", "critical", "error", "warning", "info", "debug", "debug2"),
            _NO_EFFECT,
        ),
        "format": Key("plain", _make_choice_check("plain", "json", "plain,json", "json,plain"), _NO_EFFECT),
        "max_size": {
            "enabled": Key(False, _check_boolean, _NO_EFFECT),
            "size": Key("1M", _make_pattern_check(_SIZE, "a size as 500K or 10M"), _NO_EFFECT),
        },
    },
    "cors": {
        "enabled": Key(False, _check_boolean, "Lets pages of other sites call the API."),
        "source_route": Key("*", _check_text, "The header `Access-Control-Allow-Origin`."),
        "expose_headers": Key("*", _check_text, "The header `Access-Control-Expose-Headers`."),
        "allow_headers": Key("*", _check_text, "The header `Access-Control-Allow-Headers`."),
        "allow_credentials": Key(
            False, _check_boolean, "Sends the header `Access-Control-Allow-Credentials`."
        ),
    },
    "access": {
        "max_login_attempts": Key(
            50, _make_integer_check(1, 1_000_000), "Failed log-ins until an address is blocked."
        ),
        "block_time": Key(300, _make_integer_check(1, 86400 * 365), "Seconds of that block."),
        "max_request_per_minute": Key(
            300, _make_integer_check(0, 10_000_000), "Calls of one user from one address; 0: no limit."
        ),
        "trusted_proxies": Key(
            [], _check_networks, "Proxies whose `X-Forwarded-For` is accepted.", is_ours=True
        ),
        "legacy_global_counter": Key(
            False, _check_boolean, "Counts the calls of all clients together.", is_ours=True
        ),
    },
    "upload_configuration": {
        "remote_commands": {"localfile": _commands("`<localfile>`"), "wodle_command": _commands("`<wodle>`")},
        "limits": {"eps": {"allow": Key(True, _check_boolean, "Lets uploads change `<limits><eps>`.")}},
        "agents": {"allow_higher_versions": {"allow": Key(True, _check_boolean, _NO_EFFECT)}},
        "indexer": {"allow": Key(True, _check_boolean, _NO_EFFECT)},
        "integrations": {
            "virustotal": {
                "public_key": {
                    "allow": Key(True, _check_boolean, _NO_EFFECT),
                    "minimum_quota": Key(240, _make_integer_check(0, 1 << 31), _NO_EFFECT),
                }
            }
        },
    },
    "console": {
        "enabled": Key(False, _check_boolean, "Serves the console.", is_ours=True),
        "host": Key(
            [], _check_hosts, "The addresses of the console; without any, those of the API.", is_ours=True
        ),
        "port": Key(8443, _make_integer_check(0, 65535), "The port of the console.", is_ours=True),
    },
    "compat": {
        "lenient": Key(
            [],
            _check_lenient_options,
            f"Accepts invalid requests of some clients: {', '.join(f'`{name}`' for name in LENIENT)}.",
            is_ours=True,
        ),
        "api_version": Key(
            version.PROTOCOL,
            _make_pattern_check(_API_VERSION, "a version as 4.14.7"),
            "The version in the answer to `GET /`.",
            is_ours=True,
        ),
    },
}
"""Name -> a `Key`, or a group of keys."""

SECURITY_KEYS: dict[str, Any] = {
    "auth_token_exp_timeout": Key(
        900, _make_integer_check(30, 30 * 86400), "Seconds for which a token is valid."
    ),
    "rbac_mode": Key(
        "white",
        _make_choice_check("white", "black"),
        "`white` forbids all that no policy allows; `black` allows it.",
    ),
}


@dataclass(frozen=True, slots=True)
class ApiSettings:
    """The effective settings of both files, with every key present."""

    api: Mapping[str, Any]
    security: Mapping[str, Any] = field(default_factory=dict)

    def get(self, key: str) -> Any:
        """The value of a dotted name such as `https.enabled`."""
        setting: Any = self.api
        for part in key.split("."):
            setting = setting[part]
        return setting


def read_settings(api: Any, security: Any, api_path: str, security_path: str) -> ApiSettings:
    """Read the settings from two YAML documents (None for a missing file); `ConfigError` with all faults."""
    faults: list[Diagnostic] = []
    settings = ApiSettings(
        _merge_with_defaults(api, KEYS, api_path, "", faults),
        _merge_with_defaults(security, SECURITY_KEYS, security_path, "", faults),
    )
    if faults:
        raise ConfigError(faults)
    return settings


def _merge_with_defaults(
    given: Any, known: Mapping[str, Any], path: str, key: str, faults: list[Diagnostic]
) -> Tree:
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
    return {
        name: _resolve_setting(given.get(name), definition, path, f"{key}{name}", faults)
        for name, definition in known.items()
    }


def _resolve_setting(given: Any, known: Any, path: str, key: str, faults: list[Diagnostic]) -> Any:
    if isinstance(known, Mapping):
        return _merge_with_defaults(given, known, path, f"{key}.", faults)
    default, check, *_ = known
    if given is None:
        return default
    expected = check(given)
    if expected is not None:
        faults.append(Diagnostic(path=path, line=0, found=f"{key} is {given!r:.80}", expected=expected))
        return default
    return [given] if isinstance(default, list) and isinstance(given, str) else given
