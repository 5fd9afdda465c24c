"""Checks an `ossec.conf` from the HTTP API before it replaces the node's own."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from garrison.config.home import Home
from garrison.config.parse import detect_config_kind, parse_manager
from garrison.config.protected import check_commands_allowed, check_protected_settings, protected_values
from garrison.config.reader import load_layers, load_manager, load_text
from garrison.config.sections.reading import find_new_tolerated_errors
from garrison.config.xml import XmlElement, decode_xml
from garrison.core.errors import ConfigError, Diagnostic, Refused

MAX_SHOWN_FAULTS = 20
"""Diagnostics in the answer to an upload."""


def check_upload(
    text: str, home: Home, node_name: str, commands: Mapping[str, Any], *, may_change_eps: bool = True
) -> None:
    """Raises `Refused` with all errors unless the node in `home` can run with the text.

    `commands` are the rules of `upload_configuration.remote_commands`. Options that name programs or paths of the host
    must keep their present values, and so must `<limits><eps>` without `may_change_eps`.
    """
    path = str(home.conf)
    if not text.strip():
        raise Refused("the file is empty", 1112)
    try:
        sections = _parse_sections(text, path)
    except ConfigError as error:
        raise Refused(summarize_diagnostics(error.faults), 1113) from error
    try:
        if detect_config_kind(text, path) != "manager":
            raise Refused("the file is not the configuration of a manager", 1125)
    except ConfigError as error:
        raise Refused(summarize_diagnostics(error.faults), 1125) from error
    if refused := check_commands_allowed(sections, path, commands):
        raise Refused(summarize_diagnostics(refused), 1124)
    if refused := check_protected_settings(
        sections, path, str(home.root), _read_current_protected_values(home)
    ):
        raise Refused(summarize_diagnostics(refused), 1127)
    files = (home.internal_options, home.local_internal_options)
    internal = {str(file): load_text(file) for file in files if file.is_file()}
    try:
        parsed = parse_manager(text, path, internal, load_layers(home))
    except ConfigError as error:
        raise Refused(summarize_diagnostics(error.faults), 1908) from error
    if errors := [fault for fault in find_new_tolerated_errors(parsed.warnings) if fault.path == path]:
        raise Refused(summarize_diagnostics(errors), 1908)
    if not may_change_eps and parsed.config.global_.eps != load_manager(home).config.global_.eps:
        raise Refused(
            "upload_configuration.limits.eps in api.yaml does not allow to change <limits><eps>", 1127
        )
    if parsed.config.cluster.node_name != node_name:
        raise Refused("<node_name> cannot be changed while the node runs", 1127)


def _parse_sections(text: str, path: str) -> list[XmlElement]:
    return [section for block in decode_xml(text, path).children for section in block.children]


def _read_current_protected_values(home: Home) -> frozenset[tuple[str, str]]:
    """The programs and paths in the node's own file; none when it cannot be read."""
    try:
        return protected_values(_parse_sections(load_text(home.conf), str(home.conf)))
    except ConfigError:
        return frozenset()


def summarize_diagnostics(faults: Iterable[Diagnostic]) -> str:
    """The first errors, one on each line; warnings only when there are no errors."""
    every = list(faults)
    errors = [str(fault) for fault in every if not fault.is_warning] or [str(fault) for fault in every]
    more = f"\nand {len(errors) - MAX_SHOWN_FAULTS} more" if len(errors) > MAX_SHOWN_FAULTS else ""
    return "\n".join(errors[:MAX_SHOWN_FAULTS])[:1800] + more
