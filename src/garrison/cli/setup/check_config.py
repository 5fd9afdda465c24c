"""`garrison check-config`: prints every error of a configuration with file and line.

Nodes and agents use the same parser, so they accept the files that this command accepts. A node also starts with
an invalid query of an output that release 0.3.0 accepted.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from garrison.api.http.settings_reader import (
    api_yaml_path,
    load_command_rules,
    load_settings,
    security_yaml_path,
)
from garrison.cluster.control.client import find_home
from garrison.cluster.network.placement import resolve_placement_locally
from garrison.config import agent_conf
from garrison.config.home import Home
from garrison.config.model import AgentConfig, ManagerConfig
from garrison.config.parse import detect_config_kind, parse_agent, parse_manager
from garrison.config.reader import load_agent, load_kind, load_manager, load_text
from garrison.config.sections.reading import find_new_tolerated_errors
from garrison.config.xml import decode_xml
from garrison.core.errors import ConfigError, Diagnostic


@dataclass(slots=True)
class CheckReport:
    """The number of files and options that were read, and their errors and warnings."""

    files: int = 0
    options: int = 0
    faults: list[Diagnostic] = field(default_factory=list)

    def add(self, other: CheckReport) -> None:
        """Add the counts and faults of `other`."""
        self.files += other.files
        self.options += other.options
        self.faults += other.faults


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison check-config`."""
    parser.add_argument("--home", help="home folder to check (default: GARRISON_HOME)")
    parser.add_argument(
        "files", nargs="*", metavar="FILE", help="ossec.conf or agent.conf files to check instead"
    )


def run(arguments: argparse.Namespace) -> int:
    """Return 1 after an error; warnings alone give 0."""
    report = CheckReport()
    if arguments.files:
        for name in arguments.files:
            report.add(check_file(Path(name)))
    else:
        report = check_home(Home(find_home(arguments.home)))
    report.faults = [fault for fault in report.faults if not fault.needs_repair] + find_new_tolerated_errors(
        report.faults
    )
    for fault in report.faults:
        print(fault, file=sys.stdout if fault.is_warning else sys.stderr)
    errors = sum(not fault.is_warning for fault in report.faults)
    print(
        f"{_format_count(report.files, 'file')}, {_format_count(report.options, 'option')} read: "
        f"{_format_count(errors, 'error')}, {_format_count(len(report.faults) - errors, 'warning')}"
    )
    return 1 if errors else 0


def _format_count(number: int, noun: str) -> str:
    return f"{number} {noun}{'s' * (number != 1)}"


def check_home(home: Home) -> CheckReport:
    """Check `etc/ossec.conf`, the internal options, every `agent.conf` and the API's files of a home folder."""
    try:
        loaded = load_agent(home) if load_kind(home) == "agent" else load_manager(home)
        warnings = [
            *loaded.warnings,
            *_find_security_warnings(loaded.config, str(home.conf)),
            *_check_cluster_placement(loaded.config, home),
        ]
        report = CheckReport(len(loaded.files), loaded.options, warnings)
    except ConfigError as error:
        files = [home.conf, home.internal_options, home.local_internal_options]
        report = CheckReport(
            sum(path.is_file() for path in files), _count_options(home.conf), list(error.faults)
        )
    commands = load_command_rules(home.root)
    for path in [home.agent_conf, *sorted(home.shared.glob("*/agent.conf"))]:
        if path.is_file():
            report.add(check_file(path, commands))
    report.add(_check_api(home))
    return report


def _find_security_warnings(config: ManagerConfig | AgentConfig, path: str) -> list[Diagnostic]:
    """Return warnings about valid settings that let strangers into the cluster."""
    if not isinstance(config, ManagerConfig) or not config.auth.is_open:
        return []
    message = f"anybody who reaches port {config.auth.port} can enroll an agent"
    expected = "<use_password>yes</use_password> in <auth>, or a network that only your hosts reach"
    return [Diagnostic(path=path, line=0, found=message, expected=expected, is_warning=True)]


def _check_cluster_placement(config: ManagerConfig | AgentConfig, home: Home) -> list[Diagnostic]:
    """Return the faults of `<cluster>` that show on this host. No other node is asked."""
    if not isinstance(config, ManagerConfig) or not config.cluster.present or config.cluster.disabled:
        return []
    try:
        placement = resolve_placement_locally(config.cluster, home)
    except ConfigError as error:
        return list(error.faults)
    if not placement.unanswered:
        return []
    message = f"no entry of <nodes> is an address of this host ({placement.address})"
    expected = "if this node is a member, correct its entry, or behind NAT name it in <advertised_addr>"
    line = config.cluster.line_of("nodes")
    return [Diagnostic(path=str(home.conf), line=line, found=message, expected=expected, is_warning=True)]


def _check_api(home: Home) -> CheckReport:
    """Check the API's two files, if they exist."""
    files = sum(path.is_file() for path in (api_yaml_path(home.root), security_yaml_path(home.root)))
    try:
        load_settings(home.root)
    except ConfigError as error:
        return CheckReport(files, 0, list(error.faults))
    return CheckReport(files)


def check_file(path: Path, commands: Mapping[str, Any] | None = None) -> CheckReport:
    """Check one file; its content shows its kind. `commands` is as in `agent_conf.check`."""
    report = CheckReport()
    try:
        text = load_text(path)
        report.files, report.options = 1, _count_options(path)
        kind = "agent_conf" if path.name == "agent.conf" else detect_config_kind(text, str(path))
        if kind == "agent_conf":
            report.faults += agent_conf.check(text, str(path), commands)
        else:
            parsed = (parse_agent if kind == "agent" else parse_manager)(text, str(path))
            report.faults += [*parsed.warnings, *_find_security_warnings(parsed.config, str(path))]
    except ConfigError as error:
        report.faults += error.faults
    return report


def _count_options(path: Path) -> int:
    """Return the number of options in a file; 0 for an unreadable one, which the caller reports."""
    try:
        return sum(1 for _ in decode_xml(load_text(path), str(path)).leaves())
    except ConfigError:
        return 0
