"""`agent.conf`: options that a manager sets for the agents of a group. Pure.

    <agent_config name="..." os="..." profile="..."> sections as in ossec.conf </agent_config>

A block counts for an agent when all of its attributes match. A pattern is plain text that may stand anywhere, without
regard to case. `|` separates alternatives, `^` and `$` anchor them, and `!` at the start negates the pattern. An empty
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
from garrison.config.protected import check_commands_allowed
from garrison.config.sections import agent as agent_sections
from garrison.config.sections.log_pattern import BadPattern, LogPattern, find_slow_line
from garrison.config.sections.manager import read_labels
from garrison.config.sections.reading import Diagnostics, Section
from garrison.config.sections.scans import is_scan_section, with_scan_section
from garrison.config.unused import AGENT_SECTIONS
from garrison.config.xml import XmlElement, decode_xml
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.log import printable

MAX_PATTERN_BYTES = 20480
"""Limit of stock agents."""

NO_COMMANDS = {"localfile": {"allow": False}}
"""Rules of an agent without `logcollector.remote_commands=1`."""

MAX_WRONG_PATTERNS = 5
"""Reported patterns, because finding one may take a tenth of a second."""

SECTIONS = ("syscheck", "rootcheck", "localfile", "client", "client_buffer", "wodle", "labels")
"""Section names in an agent's report of an error, in the order in which stock agents read them.

Errors outside of a section, such as invalid XML, are reported for the first one.
"""

_LOWER = str.maketrans(ascii_uppercase, ascii_lowercase)

_ATTRIBUTES = tuple(declared.name.removeprefix("@") for declared in AGENT_CONFIG.options)


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentIdentity:
    """The properties of an agent that the attributes of a block match. `profile` is None when none is configured."""

    name: str
    os: str
    profile: str | None = None


class InvalidAgentConf(ConfigError):
    """The file has errors; `section` is the name that the agent reports to the manager."""

    def __init__(self, section: str, faults: list[Diagnostic]) -> None:
        super().__init__(faults)
        self.section = section


class ForbiddenCommands(InvalidAgentConf):
    """The file is valid, but it has commands that the API's configuration does not allow."""


def matches_pattern(pattern: str, text: str) -> bool:
    """True when `pattern` matches `text`; a pattern that is too long matches nothing."""
    if len(pattern.encode()) > MAX_PATTERN_BYTES:
        return False
    negated = pattern.startswith("!")
    lowered = _lowercase_ascii(text)
    is_match = any(
        _matches_alternative(part, lowered)
        for part in _lowercase_ascii(pattern[1:] if negated else pattern).split("|")
    )
    return is_match != negated


def _lowercase_ascii(text: str) -> str:
    """ASCII letters in lower case; other letters stay, as in stock agents."""
    return text.translate(_LOWER)


def _matches_alternative(part: str, text: str) -> bool:
    at_start = part.startswith("^")
    part = part[1:] if at_start else part
    at_end = part.endswith("$")
    part = part[:-1] if at_end else part
    if at_start and at_end:
        return text == part
    if at_start:
        return text.startswith(part)
    if at_end:
        return text.endswith(part)
    return part in text


def apply_agent_conf(
    config: AgentConfig, text: str, identity: AgentIdentity, path: str
) -> tuple[AgentConfig, tuple[Diagnostic, ...]]:
    """`config` with the options in `text` for this agent, and warnings. Raises `InvalidAgentConf` for errors."""
    return _apply_blocks(config, text, identity, path)


def check(text: str, path: str, commands: Mapping[str, Any] | None = None) -> tuple[Diagnostic, ...]:
    """The warnings of all blocks of the file. Raises `InvalidAgentConf` for errors.

    `commands` are the rules for commands of the API's configuration; see `protected.check_commands_allowed`.
    """
    warnings = _apply_blocks(
        AgentConfig(internal=InternalOptions(logcollector_remote_commands=1)), text, None, path
    )[1]
    sections = [section for block in decode_xml(text, path).children for section in block.children]
    if wrong := _find_invalid_patterns(sections, path):
        raise InvalidAgentConf("localfile", wrong)
    if refused := check_commands_allowed(sections, path, commands or {}):
        raise ForbiddenCommands("localfile", refused)
    return warnings


def _find_invalid_patterns(sections: Iterable[XmlElement], path: str) -> list[Diagnostic]:
    """Errors for the patterns of log sources that are invalid or can block stock agents."""
    elements = (
        element
        for section in sections
        for element in (section.children if section.name == "localfile" else ())
        if _is_pcre2(element)
    )
    faults = (_check_pattern(element, path) for element in elements)
    return list(islice((fault for fault in faults if fault is not None), MAX_WRONG_PATTERNS))


def _is_pcre2(element: XmlElement) -> bool:
    """True for a PCRE2 pattern. Stock agents read the type in any letter case, and take an unknown one for PCRE2."""
    if element.name in ("ignore", "restrict"):
        return element.attributes.get("type", "").lower() not in ("osregex", "osmatch")
    return element.name in ("multiline_regex", "filter")


def _check_pattern(element: XmlElement, path: str) -> Diagnostic | None:
    try:
        LogPattern(element.text)
    except BadPattern as error:
        message = f"<{element.name}> has an invalid pattern: {error}"
        return Diagnostic(path=path, line=element.line, found=message, expected="expected a PCRE2 expression")
    line = find_slow_line(element.text)
    if not line:
        return None
    message = f"the pattern of <{element.name}> can block an agent with lines such as '{line}...'"
    expected = "avoid a repetition inside of another one, such as (a+)+"
    return Diagnostic(path=path, line=element.line, found=message, expected=expected)


def _apply_blocks(
    config: AgentConfig, text: str, identity: AgentIdentity | None, path: str
) -> tuple[AgentConfig, tuple[Diagnostic, ...]]:
    faults = Diagnostics(path)
    try:
        document = decode_xml(text, path)
    except ConfigError as error:
        raise InvalidAgentConf(SECTIONS[0], list(error.faults)) from error
    wrong: set[str] = set()
    if document.text:
        message = "the file has text outside of <agent_config>"
        faults.warn(1, message, "remove the text, or put it into a comment")
    for root in document.children:
        if root.name != "agent_config":
            message = f"invalid element in the configuration: '{printable(root.name, 60)}'"
            faults.add(root.line, message, "expected <agent_config>")
            wrong.add(SECTIONS[0])
        elif _block_matches_agent(root, identity, faults):
            config = _with_block(config, root, faults, wrong)
    if wrong:
        raise InvalidAgentConf(min(wrong, key=SECTIONS.index), faults.all)
    return config, faults.warnings


def _block_matches_agent(block: XmlElement, identity: AgentIdentity | None, faults: Diagnostics) -> bool:
    """True when all attributes match the agent. Every block matches the `identity` None."""
    subjects: dict[str, str] = {}
    if identity is not None:
        subjects = {"name": identity.name, "os": identity.os, "profile": identity.profile or "-"}
    is_for = True
    for name, pattern in block.attributes.items():
        if name not in _ATTRIBUTES:
            shown = printable(name, 60)
            message = f"unknown attribute '{shown}' of <agent_config>"
            faults.warn(block.line, message, f"use only {', '.join(_ATTRIBUTES)}")
        elif len(pattern.encode()) > MAX_PATTERN_BYTES:
            message = f"the pattern of attribute '{name}' is too long, so it matches no agent"
            faults.warn(block.line, message, f"use at most {MAX_PATTERN_BYTES} bytes")
        if name in subjects and not matches_pattern(pattern, subjects[name]):
            is_for = False
    return is_for


def _with_block(config: AgentConfig, block: XmlElement, faults: Diagnostics, wrong: set[str]) -> AgentConfig:
    """`config` with the block's sections; the names of those with errors go into `wrong`."""
    if block.text:
        message = "<agent_config> has text outside of its sections"
        faults.warn(block.line, message, "remove the text, or put it into a comment")
    for element in block.children:
        before = faults.error_count
        config = _with_section(config, Section(element, faults))
        if faults.error_count > before:
            wrong.add(element.name if element.name in SECTIONS else SECTIONS[0])
    return config


def _with_section(config: AgentConfig, section: Section) -> AgentConfig:
    name, line = section.element.name, section.element.line
    if name == "localfile":
        return _with_localfile(config, section)
    if name == "labels":
        return replace(config, labels=_merge_labels(config.labels, read_labels([section])))
    if name == "client_buffer":
        return replace(config, client_buffer=read_sections([section], config.client_buffer))
    if name == "client":
        interval = section.interval("force_reconnect_interval", config.client.force_reconnect_interval_s)
        section.finish()
        return replace(config, client=replace(config.client, force_reconnect_interval_s=interval))
    if is_scan_section(section.element):
        return replace(config, scans=with_scan_section(config.scans, section, is_pushed=True))
    if name in AGENT_SECTIONS:
        section.faults.warn(line, f"section <{name}> has no effect", "this agent does not have the module")
    else:
        message = f"invalid element in the configuration: '{printable(name, 60)}'"
        section.faults.add(line, message, f"<agent_config> allows only {', '.join(SECTIONS)}")
    return config


def _with_localfile(config: AgentConfig, section: Section) -> AgentConfig:
    localfile = agent_sections.read_localfile(section)
    if localfile is None:
        return config
    has_command = bool(check_commands_allowed([section.element], section.faults.path, NO_COMMANDS))
    if has_command and not config.internal.logcollector_remote_commands:
        message = "the command is not run, because this agent accepts none from agent.conf"
        expected = "to allow them, set logcollector.remote_commands=1 in its etc/local_internal_options.conf"
        section.faults.warn(section.element.line, message, expected)
        return config
    return replace(config, localfiles=(*config.localfiles, localfile))


def _merge_labels(before: tuple[LabelConfig, ...], after: tuple[LabelConfig, ...]) -> tuple[LabelConfig, ...]:
    return tuple({label.key: label for label in (*before, *after)}.values())
