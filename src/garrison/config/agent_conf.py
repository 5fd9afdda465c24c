"""Validates and applies `agent.conf`, the options that a manager sets for the agents of a group. Pure.

    <agent_config name="..." os="..." profile="..."> sections as in ossec.conf </agent_config>

A block applies to an agent when all of its attributes match. A pattern is plain text that matches as a case-insensitive
substring. `|` separates alternatives, `^` and `$` anchor them, and `!` at the start negates the pattern. An empty
alternative matches everything.
Source: docs/protocol/agent-channel.md 6.6.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import islice
from string import ascii_lowercase, ascii_uppercase
from typing import Any

from garrison.config.catalog import AGENT_CONFIG
from garrison.config.model import AgentConfig, InternalOptions, LabelConfig
from garrison.config.options import (
    read_sections,
)
from garrison.config.protected import find_forbidden_commands
from garrison.config.sections import agent as agent_sections
from garrison.config.sections.log_pattern import BadPattern, LogPattern, find_backtracking_input
from garrison.config.sections.manager import read_labels
from garrison.config.sections.reading import Diagnostics, Section
from garrison.config.sections.scans import apply_scan_section, is_scan_section
from garrison.config.unused import AGENT_SECTIONS
from garrison.config.xml import XmlElement, decode_xml
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.log import printable

MAX_PATTERN_BYTES = 20480
"""The longest attribute pattern that stock Wazuh agents accept."""

NO_COMMANDS = {"localfile": {"allow": False}}
"""The command policy of an agent without `logcollector.remote_commands=1`: `<localfile>` commands are forbidden."""

MAX_REPORTED_PATTERNS = 5
"""The maximum number of invalid PCRE2 patterns that are reported for one `agent.conf`.

Validation stops there, because detecting each one can take a tenth of a second.
"""

SECTIONS = ("syscheck", "rootcheck", "localfile", "client", "client_buffer", "wodle", "labels")
"""The `agent.conf` sections under which an agent can report a configuration error.

They are listed in the order in which stock Wazuh agents read them.

Errors outside of a section, such as invalid XML, are reported under the first section.
"""

_LOWER = str.maketrans(ascii_uppercase, ascii_lowercase)

_ATTRIBUTES = tuple(declared.name.removeprefix("@") for declared in AGENT_CONFIG.options)


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentIdentity:
    """The agent properties that the attributes of an `<agent_config>` block are matched against.

    `profile` is None when none is configured.
    """

    name: str
    os: str
    profile: str | None = None


class InvalidAgentConf(ConfigError):
    """An `agent.conf` has errors. `section` is the section name that the agent reports to the manager."""

    def __init__(self, section: str, diagnostics: list[Diagnostic]) -> None:
        super().__init__(diagnostics)
        self.section = section


class ForbiddenCommands(InvalidAgentConf):
    """An `agent.conf` is valid, but contains commands that the API configuration does not allow."""


def matches_pattern(pattern: str, text: str) -> bool:
    """Return True if an `<agent_config>` attribute pattern matches `text`.

    A pattern longer than `MAX_PATTERN_BYTES` matches nothing.
    """
    if len(pattern.encode()) > MAX_PATTERN_BYTES:
        return False
    negated = pattern.startswith("!")
    lowered = _lowercase_ascii(text)
    is_match = any(
        _matches_pattern_alternative(part, lowered)
        for part in _lowercase_ascii(pattern[1:] if negated else pattern).split("|")
    )
    return is_match != negated


def _lowercase_ascii(text: str) -> str:
    """Convert only the ASCII letters to lower case, as stock agents do."""
    return text.translate(_LOWER)


def _matches_pattern_alternative(alternative: str, text: str) -> bool:
    at_start = alternative.startswith("^")
    alternative = alternative[1:] if at_start else alternative
    at_end = alternative.endswith("$")
    alternative = alternative[:-1] if at_end else alternative
    if at_start and at_end:
        return text == alternative
    if at_start:
        return text.startswith(alternative)
    if at_end:
        return text.endswith(alternative)
    return alternative in text


def apply_agent_conf(
    config: AgentConfig, text: str, identity: AgentIdentity, path: str
) -> tuple[AgentConfig, tuple[Diagnostic, ...]]:
    """Apply the blocks of the `agent.conf` text that match this agent, and return the new configuration and the
    warnings.

    Raises `InvalidAgentConf` for errors.
    """
    return _apply_matching_agent_config_blocks(config, text, identity, path)


def validate_agent_conf(
    text: str, path: str, command_policy: Mapping[str, Any] | None = None
) -> tuple[Diagnostic, ...]:
    """Validate all blocks of an `agent.conf` and return the warnings. Raises `InvalidAgentConf` for errors.

    `command_policy` is the command policy from the API configuration; see `protected.find_forbidden_commands`.
    """
    warnings = _apply_matching_agent_config_blocks(
        AgentConfig(internal=InternalOptions(logcollector_remote_commands=1)), text, None, path
    )[1]
    sections = [section for block in decode_xml(text, path).children for section in block.children]
    if pattern_errors := _find_invalid_patterns(sections, path):
        raise InvalidAgentConf("localfile", pattern_errors)
    if command_errors := find_forbidden_commands(sections, path, command_policy or {}):
        raise ForbiddenCommands("localfile", command_errors)
    return warnings


def _find_invalid_patterns(sections: Iterable[XmlElement], path: str) -> list[Diagnostic]:
    """Return an error for each bad PCRE2 pattern in the `<localfile>` sections.

    A pattern is bad if it does not compile, or if it backtracks so much that it can block a stock agent.
    """
    elements = (
        element
        for section in sections
        for element in (section.children if section.name == "localfile" else ())
        if _holds_pcre2_pattern(element)
    )
    errors = (_find_pattern_error(element, path) for element in elements)
    return list(islice((error for error in errors if error is not None), MAX_REPORTED_PATTERNS))


def _holds_pcre2_pattern(element: XmlElement) -> bool:
    """Return True if the element holds a PCRE2 pattern.

    Stock agents ignore the case of the `type` attribute and treat an unknown type as PCRE2.
    """
    if element.name in ("ignore", "restrict"):
        return element.attributes.get("type", "").lower() not in ("osregex", "osmatch")
    return element.name in ("multiline_regex", "filter")


def _find_pattern_error(element: XmlElement, path: str) -> Diagnostic | None:
    try:
        LogPattern(element.text)
    except BadPattern as error:
        message = f"<{element.name}> has an invalid pattern: {error}"
        return Diagnostic(path=path, line=element.line, found=message, expected="expected a PCRE2 expression")
    line = find_backtracking_input(element.text)
    if not line:
        return None
    message = f"the pattern of <{element.name}> can block an agent with lines such as '{line}...'"
    expected = "avoid a repetition inside of another one, such as (a+)+"
    return Diagnostic(path=path, line=element.line, found=message, expected=expected)


def _apply_matching_agent_config_blocks(
    config: AgentConfig, text: str, identity: AgentIdentity | None, path: str
) -> tuple[AgentConfig, tuple[Diagnostic, ...]]:
    diagnostics = Diagnostics(path)
    try:
        document = decode_xml(text, path)
    except ConfigError as error:
        raise InvalidAgentConf(SECTIONS[0], list(error.faults)) from error
    invalid_sections: set[str] = set()
    if document.text:
        message = "the file has text outside of <agent_config>"
        diagnostics.warn(1, message, "remove the text, or put it into a comment")
    for root in document.children:
        if root.name != "agent_config":
            message = f"invalid element in the configuration: '{printable(root.name, 60)}'"
            diagnostics.add(root.line, message, "expected <agent_config>")
            invalid_sections.add(SECTIONS[0])
        elif _block_matches_agent(root, identity, diagnostics):
            config = _apply_agent_config_block(config, root, diagnostics, invalid_sections)
    if invalid_sections:
        raise InvalidAgentConf(min(invalid_sections, key=SECTIONS.index), diagnostics.all)
    return config, diagnostics.warnings


def _block_matches_agent(block: XmlElement, identity: AgentIdentity | None, diagnostics: Diagnostics) -> bool:
    """Return True if all attributes of the `<agent_config>` block match the agent.

    If `identity` is None, every block matches.
    """
    subjects: dict[str, str] = {}
    if identity is not None:
        subjects = {"name": identity.name, "os": identity.os, "profile": identity.profile or "-"}
    is_match = True
    for name, pattern in block.attributes.items():
        if name not in _ATTRIBUTES:
            shown = printable(name, 60)
            message = f"unknown attribute '{shown}' of <agent_config>"
            diagnostics.warn(block.line, message, f"use only {', '.join(_ATTRIBUTES)}")
        elif len(pattern.encode()) > MAX_PATTERN_BYTES:
            message = f"the pattern of attribute '{name}' is too long, so it matches no agent"
            diagnostics.warn(block.line, message, f"use at most {MAX_PATTERN_BYTES} bytes")
        if name in subjects and not matches_pattern(pattern, subjects[name]):
            is_match = False
    return is_match


def _apply_agent_config_block(
    config: AgentConfig, block: XmlElement, diagnostics: Diagnostics, invalid_sections: set[str]
) -> AgentConfig:
    """Return `config` with the sections of one `<agent_config>` block applied.

    Add the names of sections with errors to `invalid_sections`.
    """
    if block.text:
        message = "<agent_config> has text outside of its sections"
        diagnostics.warn(block.line, message, "remove the text, or put it into a comment")
    for element in block.children:
        errors_before = diagnostics.error_count
        config = _apply_section(config, Section(element, diagnostics))
        if diagnostics.error_count > errors_before:
            invalid_sections.add(element.name if element.name in SECTIONS else SECTIONS[0])
    return config


def _apply_section(config: AgentConfig, section: Section) -> AgentConfig:
    name, line = section.element.name, section.element.line
    if name == "localfile":
        return _apply_localfile(config, section)
    if name == "labels":
        return replace(config, labels=_merge_labels(config.labels, read_labels([section])))
    if name == "client_buffer":
        return replace(config, client_buffer=read_sections([section], config.client_buffer))
    if name == "client":
        interval = section.read_duration("force_reconnect_interval", config.client.force_reconnect_interval_s)
        section.report_unknown_options()
        return replace(config, client=replace(config.client, force_reconnect_interval_s=interval))
    if is_scan_section(section.element):
        return replace(config, scans=apply_scan_section(config.scans, section, is_pushed=True))
    if name in AGENT_SECTIONS:
        section.diagnostics.warn(
            line, f"section <{name}> has no effect", "this agent does not have the module"
        )
    else:
        message = f"invalid element in the configuration: '{printable(name, 60)}'"
        section.diagnostics.add(line, message, f"<agent_config> allows only {', '.join(SECTIONS)}")
    return config


def _apply_localfile(config: AgentConfig, section: Section) -> AgentConfig:
    localfile = agent_sections.read_localfile(section)
    if localfile is None:
        return config
    has_command = bool(find_forbidden_commands([section.element], section.diagnostics.path, NO_COMMANDS))
    if has_command and not config.internal.logcollector_remote_commands:
        message = "the command is not run, because this agent accepts none from agent.conf"
        expected = "to allow them, set logcollector.remote_commands=1 in its etc/local_internal_options.conf"
        section.diagnostics.warn(section.element.line, message, expected)
        return config
    return replace(config, localfiles=(*config.localfiles, localfile))


def _merge_labels(
    base: tuple[LabelConfig, ...], overrides: tuple[LabelConfig, ...]
) -> tuple[LabelConfig, ...]:
    return tuple({label.key: label for label in (*base, *overrides)}.values())
