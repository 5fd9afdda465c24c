"""Reads a home folder's configuration from disk."""

from __future__ import annotations

import errno
import hashlib
import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Generic, TypeVar

from garrison.config.home import Home
from garrison.config.model import AgentConfig, ManagerConfig
from garrison.config.parse import Kind, Parsed, detect_config_kind, parse_agent, parse_manager
from garrison.config.pushed import PushedLayer, format_origin
from garrison.config.xml import MAX_BYTES
from garrison.core.errors import ConfigError, Diagnostic

T = TypeVar("T")

_COMMENT = re.compile(rb"(?s:<!--.*?(?:-->|\Z))|^#[^\n<]*", re.MULTILINE)
"""A comment in XML or in the internal options."""

MAX_REFUSALS = 20
"""Reported errors of a pushed configuration."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Loaded(Generic[T]):
    """A configuration, its warnings, and the SHA-256 digest of its file in hex.

    `files` names the files that were read; `options` counts the options in the first of them.
    """

    config: T
    warnings: tuple[Diagnostic, ...]
    digest: str
    files: tuple[str, ...] = ()
    options: int = 0
    refused: tuple[str, ...] = ()
    """The errors because of which this node does not use the pushed configuration."""


def load_manager(home: Path | Home) -> Loaded[ManagerConfig]:
    """The configuration of the node in `home`. Raises `ConfigError` with all errors."""
    place = _to_home(home)
    return load_candidate(place, load_layers(place))


def load_layers(home: Home) -> tuple[PushedLayer, ...]:
    """The pushed texts on this disk, the common one first. Their origins name the version, if it is known."""
    number = load_pushed_number(home)
    layers = []
    paths = ((home.pushed_conf, ""), (home.pushed_own_conf, "this node"))
    for (path, node), text in zip(paths, texts_on_disk(home), strict=True):
        if text.strip():
            origin = format_origin(number, node) if number else str(path.relative_to(home.root))
            layers.append(PushedLayer(text, origin))
    return tuple(layers)


def load_pushed_number(home: Home) -> int:
    """The version of the pushed files on this disk; 0 when unknown, for example after somebody edited them."""
    try:
        values = json.loads(home.pushed_state.read_bytes())
        number, digest = values["number"], values["digest"]
    except (OSError, ValueError, KeyError, TypeError, RecursionError):
        return 0
    return number if type(number) is int and digest == digest_of_texts(texts_on_disk(home)) else 0


def texts_on_disk(home: Home) -> tuple[str, str]:
    """The pushed texts: the one for all nodes, and the one for this node."""
    common, own = (
        _read_text_and_digest(path)[0] if path.is_file() else ""
        for path in (home.pushed_conf, home.pushed_own_conf)
    )
    return common, own


def digest_of_texts(texts: Iterable[str]) -> str:
    """One SHA-256 in hex of several texts in their order."""
    return hashlib.sha256(json.dumps(list(texts)).encode()).hexdigest()


def load_candidate(home: Home, layers: Sequence[PushedLayer]) -> Loaded[ManagerConfig]:
    """The configuration from the node's own text and the pushed ones.

    Pushed texts with errors are ignored, and `refused` lists the errors.
    """
    own, digest = _read_text_and_digest(home.conf)
    internal, path = _read_internal_options(home), str(home.conf)
    if not layers:
        return _to_loaded(parse_manager(own, path, internal), digest, (path, *internal))
    known = digest_of_texts([digest, *(layer.text for layer in layers)])
    try:
        parsed = parse_manager(own, path, internal, layers)
        return _to_loaded(parsed, known, (path, *(layer.origin for layer in layers), *internal))
    except ConfigError as error:
        faults = tuple(fault for fault in error.faults if not fault.is_warning)
    parsed = parse_manager(own, path, internal)  # raises for errors in the node's own text
    return replace(
        _to_loaded(parsed, known, (path, *internal)), refused=tuple(map(str, faults[:MAX_REFUSALS]))
    )


def load_agent(home: Path | Home) -> Loaded[AgentConfig]:
    """The agent's own configuration in `home`, without the options of its groups."""
    place = _to_home(home)
    text, digest = _read_text_and_digest(place.conf)
    internal = _read_internal_options(place)
    return _to_loaded(parse_agent(text, str(place.conf), internal), digest, (str(place.conf), *internal))


def load_kind(home: Path | Home) -> Kind:
    """The kind of `etc/ossec.conf` in `home`: for a manager or for an agent."""
    conf = _to_home(home).conf
    return detect_config_kind(_read_text_and_digest(conf)[0], str(conf))


def load_text(path: Path) -> str:
    """The text of a configuration file. Raises `ConfigError` for one that is unreadable, too large or not UTF-8."""
    return _read_text_and_digest(path)[0]


def _to_home(home: Path | Home) -> Home:
    return home if isinstance(home, Home) else Home(Path(home))


def _to_loaded(parsed: Parsed[T], digest: str, files: tuple[str, ...]) -> Loaded[T]:
    return Loaded(
        config=parsed.config, warnings=parsed.warnings, digest=digest, files=files, options=parsed.options
    )


def _read_internal_options(home: Home) -> dict[str, str]:
    files = (home.internal_options, home.local_internal_options)
    return {str(path): _read_text_and_digest(path)[0] for path in files if path.is_file()}


def _read_text_and_digest(path: Path) -> tuple[str, str]:
    try:
        content = _read_regular_file(path)
        return _COMMENT.sub(_as_utf8, content).decode(), hashlib.sha256(content).hexdigest()
    except UnicodeDecodeError as error:
        line = error.object[: error.start].count(b"\n") + 1
        fault = Diagnostic(
            path=str(path), line=line, found="the file is not UTF-8 text", expected="save it as UTF-8"
        )
        raise ConfigError([fault]) from error
    except OSError as error:
        message = f"the file cannot be read: {error.strerror or error}"
        fault = Diagnostic(path=str(path), line=0, found=message, expected="")
        raise ConfigError([fault]) from error


def _as_utf8(comment: re.Match[bytes]) -> bytes:
    """Stock programs read bytes, so comments of existing files may have any encoding."""
    return comment[0].decode("utf-8", "replace").encode()


def _read_regular_file(path: Path) -> bytes:
    """The content of a regular file. Others are refused, because a device or a pipe may never end."""
    if path.exists() and not path.is_file():
        raise OSError(errno.EINVAL, "Not a regular file")
    with path.open("rb") as stream:
        content = stream.read(MAX_BYTES + 1)
    if len(content) > MAX_BYTES:
        raise OSError(errno.EFBIG, f"File is larger than {MAX_BYTES} bytes")
    return content
