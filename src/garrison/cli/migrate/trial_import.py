"""Imports a former manager into a temporary home folder, and finds what would not work there. No script runs.

The folder holds the agents' keys, so only its owner can enter it, and it is deleted before the replay begins.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from garrison.agent.responses import BUILTIN_RESPONSES, RESTART_RESPONSES
from garrison.analysis.compile import compile_program, compile_skipping_broken_files
from garrison.analysis.program import Program
from garrison.analysis.rules.cdb import find_idle_line_warnings
from garrison.analysis.ruleset_reader import load_ruleset
from garrison.cli.backup.former_config import STOCK_FOLDERS
from garrison.cli.backup.former_manager import FormerManager, read_former_manager
from garrison.cli.backup.import_home import MAX_RULE_ERRORS_SHOWN, find_missing_listener_ports
from garrison.cli.backup.own_files import STOCK_HOME
from garrison.cli.migrate.report import MigrationReport
from garrison.cli.setup.check_config import find_script_problems, list_script_names
from garrison.cli.setup.init import import_with_default_options
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.config.reader import load_manager_config
from garrison.config.unused import find_unsupported_sources
from garrison.core.errors import ConfigError, RuleError, StoreError
from garrison.core.interpreter import find_program, read_interpreter_words
from garrison.core.log import printable
from garrison.wire.client_keys import decode_key_file

NEW_HOME = "NEW_HOME"
"""Stands for the temporary folder in messages."""

_RULESET_FOLDERS = tuple(f"{folder}/" for folder in (*STOCK_FOLDERS, *STOCK_FOLDERS.values()))


@dataclass(frozen=True, slots=True, kw_only=True)
class TrialNode:
    """The parts of the imported node that the replay needs. `rules_changed_at` is the last change of a rule file."""

    program: Program
    config: ManagerConfig
    addresses: dict[bytes, bytes]
    rules_changed_at: float


def try_import(source: Path, report: MigrationReport) -> TrialNode:
    """Return the node that the import of `source` would make, and add its problems to the report.

    Raises `GarrisonError` or `OSError` if the import would fail.
    """
    former = read_former_manager(source)
    if not former.config.sections:
        reasons = [reason for reason in former.left if reason.startswith("all settings")]
        raise StoreError(str(source / "etc/ossec.conf"), "; ".join(reasons) or "it is missing or empty")
    with TemporaryDirectory(prefix="garrison-migrate-") as folder:
        home = Home(Path(folder).resolve() / "home")
        try:
            imported = import_with_default_options(home, former, source)
            config = load_manager_config(home).config
        except ConfigError as error:
            faults = "; ".join(
                f"{fault.found} ({fault.expected})" for fault in error.faults if not fault.is_warning
            )
            raise StoreError(str(source / "etc/ossec.conf"), f"the import would stop: {faults}") from error
        report.import_problems += imported.left
        report.notes += imported.notes
        report.unread_sources += _find_unread_sources(former, config)
        if os.statvfs(folder).f_flag & os.ST_NOEXEC:
            report.gaps.append(
                "Scripts were not checked: set TMPDIR to a folder that is not mounted with noexec."
            )
        else:
            report.failing_scripts += _find_failing_scripts(config, home)
        program = _compile_ruleset(config, home, report)
    if not former.has_stock_rules:
        report.notes.append(f"{source}/ruleset has no rules, so the starter ruleset takes their place.")
    if sections := former.config.options_not_imported(imports_ports=True):
        report.notes.append(f"The import leaves options of these sections behind: {', '.join(sections)}.")
    for texts in (report.import_problems, report.failing_scripts, report.notes):
        texts[:] = [printable(text.replace(str(home.root), NEW_HOME), None) for text in texts]
    rule_files = [source / path for path in former.taken if path.startswith(_RULESET_FOLDERS)]
    return TrialNode(
        program=program,
        config=config,
        addresses={
            os.fsencode(entry.name): os.fsencode(entry.ip)
            for entry in decode_key_file(former.takeover.keys).entries
        },
        rules_changed_at=max((path.stat().st_mtime for path in rule_files), default=0.0),
    )


def _find_unread_sources(former: FormerManager, config: ManagerConfig) -> list[str]:
    left_behind = find_unsupported_sources(former.config.list_sections_not_imported(imports_ports=True))
    return [
        *(f"{source}: the import does not take this section" for source in left_behind),
        *(
            f"{source}: a node does not read it, because its section has an error"
            for source in config.faulty_sources
        ),
        *(f"{source}: a node does not read it" for source in config.unread_sources),
        *(
            f"port {printable(port)}: a node would not listen there"
            for port in find_missing_listener_ports(config, former.config)
        ),
    ]


def _find_failing_scripts(config: ManagerConfig, home: Home) -> list[str]:
    """Return the problems that `garrison check-config` would print, and those that the former manager's files hide."""
    problems = [f"{problem.found}: {problem.expected}" for problem in find_script_problems(config, home)]
    for name in list_script_names(config):
        program = find_program(name, home.root)
        if program is None or any(str(program) in problem for problem in problems):
            continue
        if program.is_relative_to(STOCK_HOME):
            problems.append(
                f"{name} stays in the former home folder: copy it to each node, and change its path"
            )
        elif any(f"{STOCK_HOME}/" in word for word in read_interpreter_words(program)):
            problems.append(
                f"the interpreter of {program} lies in {STOCK_HOME}, which a new host lacks: "
                f"name {home.script_python} in the script's first line"
            )
    executables = {
        response.executable
        for response in config.responding.responses
        if response.on_manager and response.name not in RESTART_RESPONSES
    }
    problems += [
        f"active-response/bin/{name} runs on the manager, and the import does not take it: copy it to each node"
        for name in sorted(executables - BUILTIN_RESPONSES)
        if find_program(f"active-response/bin/{name}", home.root) is None
    ]
    return problems


def _compile_ruleset(config: ManagerConfig, home: Home, report: MigrationReport) -> Program:
    """Return the ruleset of a node's first start, which leaves out broken files."""
    timeframe_s = config.internal.analysisd_default_timeframe_s
    source = load_ruleset(config.ruleset, config.alerts, home.root, timeframe_s=timeframe_s)
    try:
        program = compile_program(source)
    except RuleError as error:
        report.import_problems += [str(fault) for fault in error.faults if not fault.is_warning]
        program = compile_skipping_broken_files(source).program
    report.rules = program.rule_count
    report.notes += [*program.describe_new_matches(), *map(str, find_idle_line_warnings(program.lists))]
    left_out = [str(warning) for warning in program.warnings if warning.drops_rule]
    report.notes += left_out[:MAX_RULE_ERRORS_SHOWN]
    if len(left_out) > MAX_RULE_ERRORS_SHOWN:
        more = len(left_out) - MAX_RULE_ERRORS_SHOWN
        report.notes.append(
            f"{more} more rules are left out: garrison check-rules lists them after the import."
        )
    return program
