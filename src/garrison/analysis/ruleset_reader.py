"""Reads the files of a ruleset from disk, in the order of docs/protocol/rules.md 1.1, 1.2.

`load_ruleset` reads the files that a node's `<ruleset>` names; `load_folder` reads a folder that holds a whole ruleset.
Sets of Sigma rules are read from every folder of rules, whatever its pattern.
"""

from __future__ import annotations

import json
import os
import stat
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from garrison.analysis.patterns.languages import RegexPattern
from garrison.analysis.sigma.model import SET_SUFFIX
from garrison.analysis.source import Source, SourceFile, Thresholds
from garrison.config.model import AlertsConfig, FolderConfig, RulesetConfig
from garrison.core.errors import Diagnostic, RuleError
from garrison.core.osregex import BadOsRegex

MAX_FILE_BYTES = 64 * 1024 * 1024
"""Bound of one file."""
MAX_LEVEL = 16
"""The rule language fixes the highest level."""
STOCK = {"decoders": "ruleset/decoders", "rules": "ruleset/rules"}

_SETTINGS: dict[str, type[Any]] = {
    "decoder_dirs": list,
    "rule_dirs": list,
    "decoder_exclude": list,
    "rule_exclude": list,
    "lists": dict,
    "log_alert_level": int,
    "email_alert_level": int,
    "cluster": dict,
}


def load_folder(folder: Path) -> Source:
    """Return the ruleset of a folder: `decoders/`, `rules/`, `lists/` and the optional `ruleset.json`.

    Raises `RuleError` if `ruleset.json` is wrong, or if the folder holds no ruleset.
    """
    if not any((folder / name).exists() for name in ("decoders", "rules", "ruleset.json")):
        problem = "holds no ruleset" if folder.is_dir() else "no such folder"
        wanted = "a folder with decoders/, rules/ or ruleset.json"
        raise RuleError([Diagnostic(path=str(folder), line=0, found=problem, expected=wanted)])
    settings = _read_settings(folder / "ruleset.json")
    faults: list[Diagnostic] = []
    lists: dict[str, bytes] = {}
    if "lists" in settings:
        for name, path in settings["lists"].items():
            _load_list(folder / str(path), (str(name),), lists, faults)
    elif (folder / "lists").is_dir():
        for path in sorted((folder / "lists").rglob("*")):
            if path.is_file() and path.suffix != ".cdb" and not path.name.startswith("."):
                _load_list(path, (f"etc/lists/{path.relative_to(folder / 'lists')}",), lists, faults)
    shipped = Thresholds()
    return Source(
        decoders=_read_files_of_kind(folder, settings, "decoder", faults),
        rules=_read_files_of_kind(folder, settings, "rule", faults),
        lists=lists,
        thresholds=Thresholds(
            log_alert_level=settings.get("log_alert_level", shipped.log_alert_level),
            email_alert_level=settings.get("email_alert_level", shipped.email_alert_level),
        ),
        faults=tuple(faults),
    )


def _read_settings(path: Path) -> dict[str, Any]:
    """Return the settings of `ruleset.json`; empty without the file."""
    if not path.is_file():
        return {}
    try:
        settings = json.loads(path.read_bytes())
    except (ValueError, RecursionError) as error:
        raise _settings_error(path, f"not JSON: {error}", "an object") from error
    if not isinstance(settings, dict):
        raise _settings_error(path, "not an object", "an object")
    for name, kind in _SETTINGS.items():
        value: Any = settings.get(name, kind())
        if not isinstance(value, kind) or isinstance(value, bool):
            raise _settings_error(path, f"{name} is {value!r:.80}", f"a value of type {kind.__name__}")
        if kind is int and not 0 <= value <= MAX_LEVEL:
            raise _settings_error(path, f"{name} is {value}", f"a level from 0 to {MAX_LEVEL}")
    return settings


def _settings_error(path: Path, found: str, expected: str) -> RuleError:
    return RuleError([Diagnostic(path=str(path), line=0, found=found, expected=expected)])


def _read_files_of_kind(
    folder: Path, settings: dict[str, Any], kind: str, faults: list[Diagnostic]
) -> tuple[SourceFile, ...]:
    left_out = set(map(str, settings.get(f"{kind}_exclude", [])))
    paths: list[Path] = []
    for name in settings.get(f"{kind}_dirs", [f"{kind}s"]):
        suffixes = (".xml", SET_SUFFIX) if kind == "rule" else (".xml",)
        inside = (path for suffix in suffixes for path in (folder / str(name)).glob(f"*{suffix}"))
        paths += [path for path in inside if path.name not in left_out and not path.name.startswith(".")]
    return _read_all(paths, faults)


def _read_all(
    paths: Iterable[Path], faults: list[Diagnostic], root: Path | None = None
) -> tuple[SourceFile, ...]:
    """Return the files sorted by their bare names. Files with equal names keep the order of `paths`."""
    files = []
    for path in sorted(dict.fromkeys(paths), key=lambda path: path.name.encode("utf-8", "surrogateescape")):
        shown = _display_path(path, root)
        text = _read_file(path, shown, faults)
        if text is not None:
            files.append(SourceFile(path=shown, text=text))
    return tuple(files)


def _display_path(path: Path, root: Path | None) -> str:
    return str(path.relative_to(root)) if root is not None and path.is_relative_to(root) else str(path)


def _read_file(path: Path, shown: str, faults: list[Diagnostic]) -> bytes | None:
    """Return the content of a regular file; None after a fault. A missing file is a warning, a too large one an error."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError as error:
        faults.append(_missing_file_warning(shown, error.strerror or str(error)))
        return None
    with os.fdopen(descriptor, "rb") as file:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            faults.append(_missing_file_warning(shown, "not a regular file"))
            return None
        text = file.read(MAX_FILE_BYTES + 1)
    if len(text) > MAX_FILE_BYTES:
        expected = f"at most {MAX_FILE_BYTES} bytes"
        faults.append(Diagnostic(path=shown, line=0, found="the file is too large", expected=expected))
        return None
    return text


def _missing_file_warning(shown: str, reason: str) -> Diagnostic:
    return Diagnostic(path=shown, line=0, found=reason, expected="a readable file", is_warning=True)


def _load_list(path: Path, names: Iterable[str], lists: dict[str, bytes], faults: list[Diagnostic]) -> None:
    text = _read_file(path, str(path), faults)
    if text is not None:
        lists.update((name, text) for name in names if name not in lists)


def load_ruleset(
    config: RulesetConfig, alerts: AlertsConfig, root: Path, *, timeframe_s: int = Thresholds().timeframe_s
) -> Source:
    """Return the ruleset that a node's configuration names; paths are relative to the node's home `root`."""
    faults: list[Diagnostic] = []
    lists: dict[str, bytes] = {}
    for name in config.lists:
        plain = name.partition(".cdb")[0]
        path = plain if "/" in plain else f"{STOCK['rules']}/{plain}"
        _load_list(root / path, (plain, path), lists, faults)
    decoders = _select_files(
        root, "decoders", config.decoder_dirs, config.decoder_include, config.decoder_exclude, faults
    )
    rules = _select_files(root, "rules", config.rule_dirs, config.rule_include, config.rule_exclude, faults)
    return Source(
        decoders=_read_all(decoders, faults, root),
        rules=_read_all(rules, faults, root),
        lists=lists,
        thresholds=Thresholds(
            log_alert_level=alerts.log_alert_level,
            email_alert_level=alerts.email_alert_level,
            timeframe_s=timeframe_s,
        ),
        faults=tuple(faults),
    )


def _select_files(
    root: Path,
    kind: str,
    folders: Iterable[FolderConfig],
    included: Iterable[str],
    excluded: Iterable[str],
    faults: list[Diagnostic],
) -> list[Path]:
    """Return the files of one kind: first those included by name, then those of the folders without the excluded ones."""
    left_out = set(excluded)
    paths = [root / (name if "/" in name else f"{STOCK[kind]}/{name}") for name in included]
    for folder in folders or (FolderConfig(path=STOCK[kind]),):
        pattern = _compile_folder_pattern(folder, faults)
        if pattern is None or not (root / folder.path).is_dir():
            continue
        for path in sorted((root / folder.path).iterdir()):
            name = f"{folder.path}/{path.name}"
            is_set = kind == "rules" and name.endswith(SET_SUFFIX)
            fits = is_set or pattern.test(name.encode("utf-8", "surrogateescape"))
            wanted = fits and not {name, path.name} & left_out
            if wanted and path.is_file() and not path.name.startswith("."):
                paths.append(path)
    return paths


def _compile_folder_pattern(folder: FolderConfig, faults: list[Diagnostic]) -> RegexPattern | None:
    try:
        return RegexPattern(folder.pattern.encode())
    except BadOsRegex as error:
        problem = f"pattern {folder.pattern!r} of folder {folder.path}: {error}"
        faults.append(Diagnostic(path="<ruleset>", line=0, found=problem, expected="an OS_Regex"))
        return None
