"""`garrison check-config`: prints every error of a configuration with file and line.

Nodes and agents use the same parser, so they accept the files that this command accepts. There is one exception: a node
still starts if a section about its own host has an error, and leaves that section out.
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
    load_remote_command_policy,
    load_settings,
    security_yaml_path,
)
from garrison.cluster.control.client import find_home_directory
from garrison.cluster.network.placement import resolve_placement_locally
from garrison.config import agent_conf
from garrison.config.home import Home
from garrison.config.model import AgentConfig, ManagerConfig
from garrison.config.outputs.stock import ScriptConfig
from garrison.config.parse import detect_config_kind, parse_agent_config, parse_manager_config
from garrison.config.reader import (
    load_agent_config,
    load_config_kind,
    load_manager_config,
    read_config_file_text,
)
from garrison.config.sections.cloud_scripts import ScriptSource
from garrison.config.sections.reading import find_new_tolerated_errors
from garrison.config.xml import decode_xml
from garrison.core.clock import SystemClock
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.interpreter import find_interpreter_problem, find_program
from garrison.core.log import printable
from garrison.node.certificate_watch import list_certificate_problems


@dataclass(slots=True)
class CheckReport:
    """The result of a configuration check: the numbers of files and options read, and the errors and warnings."""

    files: int = 0
    options: int = 0
    faults: list[Diagnostic] = field(default_factory=list)

    def merge(self, other: CheckReport) -> None:
        """Add the counts and diagnostics of another report to this one."""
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
    """Check the configuration and print its errors and warnings. Return 1 if there is an error, else 0."""
    report = CheckReport()
    if arguments.files:
        for name in arguments.files:
            report.merge(find_config_file_problems(Path(name)))
    else:
        report = find_home_config_problems(Home(find_home_directory(arguments.home)))
    report.faults = [
        diagnostic for diagnostic in report.faults if not diagnostic.needs_repair
    ] + find_new_tolerated_errors(report.faults)
    for diagnostic in report.faults:
        print(diagnostic, file=sys.stdout if diagnostic.is_warning else sys.stderr)
    errors = sum(not diagnostic.is_warning for diagnostic in report.faults)
    print(
        f"{_format_count(report.files, 'file')}, {_format_count(report.options, 'option')} read: "
        f"{_format_count(errors, 'error')}, {_format_count(len(report.faults) - errors, 'warning')}"
    )
    return 1 if errors else 0


def _format_count(number: int, noun: str) -> str:
    return f"{number} {noun}{'s' * (number != 1)}"


def find_home_config_problems(home: Home) -> CheckReport:
    """Validate all configuration files of a home folder, and return a report with their errors and warnings.

    This covers `etc/ossec.conf`, the internal options, every `agent.conf` and the API's files.
    """
    try:
        loaded = load_agent_config(home) if load_config_kind(home) == "agent" else load_manager_config(home)
        warnings = [
            *loaded.warnings,
            *_find_security_warnings(loaded.config, str(home.conf)),
            *_find_cluster_address_problems(loaded.config, home),
            *_find_certificate_problems(loaded.config, home),
            *(find_script_problems(loaded.config, home) if isinstance(loaded.config, ManagerConfig) else ()),
        ]
        report = CheckReport(len(loaded.files), loaded.options, warnings)
    except ConfigError as error:
        files = [home.conf, home.internal_options, home.local_internal_options]
        report = CheckReport(
            sum(path.is_file() for path in files), _count_options(home.conf), list(error.faults)
        )
    commands = load_remote_command_policy(home.root)
    for path in [home.agent_conf, *sorted(home.shared.glob("*/agent.conf"))]:
        if path.is_file():
            report.merge(find_config_file_problems(path, commands))
    report.merge(_find_api_config_problems(home))
    return report


def _find_security_warnings(config: ManagerConfig | AgentConfig, path: str) -> list[Diagnostic]:
    """Return a warning if the manager's configuration lets anybody enroll an agent."""
    if not isinstance(config, ManagerConfig) or not config.auth.is_enrollment_open:
        return []
    message = f"anybody who reaches port {config.auth.port} can enroll an agent"
    expected = "<use_password>yes</use_password> in <auth>, or a network that only your hosts reach"
    return [Diagnostic(path=path, line=0, found=message, expected=expected, is_warning=True)]


def _find_certificate_problems(config: ManagerConfig | AgentConfig, home: Home) -> list[Diagnostic]:
    """Return a warning for each certificate that ends soon, and that the node cannot renew."""
    if not isinstance(config, ManagerConfig):
        return []
    problems = (text.partition(": ") for text in list_certificate_problems(home, config, SystemClock().now()))
    return [
        Diagnostic(path=str(home.conf), line=0, found=problem, expected=remedy, is_warning=True)
        for problem, _, remedy in problems
    ]


def list_script_names(config: ManagerConfig) -> list[str]:
    """Return the programs of integrations, collectors and scheduled commands, as the configuration names them."""
    names = [one.destination.target for one in config.outputs if isinstance(one.destination, ScriptConfig)]
    names += [source.commands[0].words[0] for source in config.collectors if isinstance(source, ScriptSource)]
    return list(dict.fromkeys([*names, *(command.words[0] for command in config.commands)]))


def find_script_problems(config: ManagerConfig, home: Home) -> list[Diagnostic]:
    """Return a warning for each integration script or scheduled command that cannot start."""
    problems = []
    for name in list_script_names(config):
        if (program := find_program(name, home.root)) is None:
            problems.append((f"{printable(name)} is missing or not executable", "install it on this node"))
        elif problem := find_interpreter_problem(program, home.root):
            problems.append((problem, f"install it, or name {home.script_python} in the script's first line"))
        elif not home.script_python.exists() and _names_script_python(program):
            problem = f"the interpreter {home.script_python} of {program} is missing"
            problems.append((problem, "run garrison init refresh, or start the node"))
    return [
        Diagnostic(path=str(home.conf), line=0, found=problem, expected=remedy, is_warning=True)
        for problem, remedy in problems
    ]


def _names_script_python(program: Path) -> bool:
    """Return True for a shell script that starts the home folder's Python, as those of a stock manager do."""
    try:
        with program.open("rb") as file:
            return b"framework/python/bin/python" in file.read(8192)
    except OSError:
        return False


def _find_cluster_address_problems(config: ManagerConfig | AgentConfig, home: Home) -> list[Diagnostic]:
    """Check the `<cluster>` section against this host's addresses, and return the errors and warnings.

    No other node is contacted.
    """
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
    line = config.cluster.get_line_number("nodes")
    return [Diagnostic(path=str(home.conf), line=line, found=message, expected=expected, is_warning=True)]


def _find_api_config_problems(home: Home) -> CheckReport:
    """Validate the REST API's `api.yaml` and `security.yaml`, if they exist, and return a report with their errors."""
    files = sum(path.is_file() for path in (api_yaml_path(home.root), security_yaml_path(home.root)))
    try:
        load_settings(home.root)
    except ConfigError as error:
        return CheckReport(files, 0, list(error.faults))
    return CheckReport(files)


def find_config_file_problems(
    path: Path, remote_command_policy: Mapping[str, Any] | None = None
) -> CheckReport:
    """Validate one configuration file, and return a report with its errors and warnings.

    The file type (manager, agent or shared `agent.conf`) is detected automatically.

    `remote_command_policy` is passed to `agent_conf.check`.
    """
    report = CheckReport()
    try:
        text = read_config_file_text(path)
        report.files, report.options = 1, _count_options(path)
        kind = "agent_conf" if path.name == "agent.conf" else detect_config_kind(text, str(path))
        if kind == "agent_conf":
            report.faults += agent_conf.validate_agent_conf(text, str(path), remote_command_policy)
        else:
            parsed = (parse_agent_config if kind == "agent" else parse_manager_config)(text, str(path))
            report.faults += [*parsed.warnings, *_find_security_warnings(parsed.config, str(path))]
    except ConfigError as error:
        report.faults += error.faults
    return report


def _count_options(path: Path) -> int:
    """Return the number of options in an XML configuration file.

    Return 0 if the file cannot be read or parsed; the caller reports that error.
    """
    try:
        return sum(1 for _ in decode_xml(read_config_file_text(path), str(path)).iter_leaves())
    except ConfigError:
        return 0
