"""`<command>` and `<active-response>`: programs that agents run when a rule matches. Pure.

    <command> <name>firewall-drop</name> <executable>firewall-drop</executable> <timeout_allowed>yes</timeout_allowed>
    </command>
    <active-response> <command>firewall-drop</command> <location>local</location> <rules_id>5712</rules_id>
      <timeout>600</timeout> </active-response>

Agents know this one as `firewall-drop600`. An executable is the path of a file below `active-response/bin`.
Source: docs/protocol/alerts.md 5, 6.1.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from garrison.config.model import AgentRespondingConfig, RespondingConfig, ResponseConfig
from garrison.config.options import (
    FLAG,
    IGNORED,
    OWN_TEXT,
    Option,
    Options,
    ValueType,
    checked,
    matching,
    number,
    option,
    read_options,
    without_effect,
)
from garrison.config.sections import checks
from garrison.config.sections.reading import Section, parse_whole_number
from garrison.config.xml import XmlElement

MAX_TIMEOUT_S = 2**31 - 1
"""The largest `<timeout>` that stock managers read; a larger one is an error."""

MAX_OFFENSES = 5
"""Entries of `<repeated_offenders>`."""

MAX_REPEATED_MIN = MAX_TIMEOUT_S // 60
MAX_RESPONSES = 500
"""Active responses of one configuration. Each adds to the cost of an alert."""

MAX_WHITE_LIST = 256
"""Characters of an entry."""

MAX_ARGUMENTS = 1_024
"""Characters of a command's arguments."""

_RULE_IDS = re.compile(r"\s*[0-9]{1,6}(?:[\s,]+[0-9]{1,6})*[\s,]*")
_ON_MANAGER = re.compile("server|analysisd|AS", re.IGNORECASE)
_WORDS = (("local", "sender"), ("defined-agent", "agent"), ("all", "all"), ("any", "all"))
_PLACES = "local, server, defined-agent or all"


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandConfig(Options):
    """One `<command>`."""

    name: str = option(
        "",
        matching(r"[A-Za-z0-9_.][A-Za-z0-9_.-]{0,63}", "1 to 64 letters, digits, '.', '_' or '-'"),
        "The name that an `<active-response>` uses.",
        shown="required",
    )
    executable: str = option(
        "",
        checked(checks.stays_in_folder, "a file in active-response/bin, without '..'"),
        "The program that runs.",
        shown="required",
    )
    extra_args: str = option(
        "",
        checked(lambda text: len(text) <= MAX_ARGUMENTS, f"at most {MAX_ARGUMENTS} characters"),
        "Arguments for the program, with blanks between them.",
    )
    allows_timeout: bool = option(
        False, FLAG, "The program can undo its action after a timeout.", name="timeout_allowed"
    )

    OTHER_OPTIONS = without_effect(IGNORED, "expect")


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseOptions(Options):
    """One `<active-response>` of a node, before its command is looked up."""

    disabled: bool = option(False, FLAG, "Switches this response off.")
    level: int = option(0, number(0, 20), "Rules from this level on start the response; 0: no condition.")
    rules_group: str | None = option(
        None,
        ValueType("OS_Regex", lambda section, name, before: section.text(name, before, checks.check_regex)),
        "Rules whose groups match start the response.",
    )
    timeout_s: int = option(
        0, number(0, MAX_TIMEOUT_S), "Seconds after which the action is undone; 0: never."
    )

    OTHER_OPTIONS = (
        Option("command", OWN_TEXT, "The name of a `<command>`.", "required"),
        Option(
            "location",
            ValueType(_PLACES),
            "Where it runs: on the sender, the manager, the agent `agent_id`, or all agents.",
            "required",
        ),
        Option("agent_id", ValueType("an id such as 001"), "The agent for the location `defined-agent`."),
        Option("rules_id", ValueType("rule ids with commas"), "These rules start the response."),
        Option(
            "repeated_offenders",
            ValueType(f"up to {MAX_OFFENSES} numbers with commas"),
            "Timeouts in minutes for repeated offenders, for responses that run on the manager.",
        ),
        *without_effect(IGNORED, "ca_store ca_verification"),
    )


def read_agent_responding(sections: Sequence[Section]) -> AgentRespondingConfig:
    """All blocks of an agent, later ones over earlier ones; options for managers are ignored."""
    config = AgentRespondingConfig()
    for section in sections:
        repeated = _read_repeated_offenders(section) or config.repeated_offenders_min
        config = replace(read_options(section, config), repeated_offenders_min=repeated)
        section.finish()
    return config


def read_active_responses(
    commands: Sequence[Section], responses: Sequence[Section], globals_: Sequence[Section]
) -> RespondingConfig:
    """All blocks together. The white list is an option of `<global>`."""
    known: dict[str, CommandConfig] = {}
    for section in commands:
        command = _read_command(section)
        if command is not None and known.get(command.name, command) != command:
            message = f"<command> '{command.name}' is defined twice"
            section.faults.warn(section.element.line, message, "only the last one is used")
        if command is not None:
            known[command.name] = command
    found_responses: list[ResponseConfig] = []
    repeated: tuple[int, ...] = ()
    for section in responses:
        repeated = _read_repeated_offenders(section) or repeated
        response = _read_response(section, known)
        section.finish()
        if response is not None:
            found_responses.append(response)
    if len(found_responses) > MAX_RESPONSES:
        message = f"there are {len(found_responses)} active responses"
        responses[-1].faults.add(responses[-1].element.line, message, f"at most {MAX_RESPONSES} are allowed")
    return RespondingConfig(
        responses=tuple(dict.fromkeys(found_responses)),
        white_list=tuple(text for section in globals_ for text in _read_white_list(section)),
        repeated_offenders_min=repeated,
    )


def _read_white_list(section: Section) -> tuple[str, ...]:
    for element in section.each("white_list"):
        if len(element.text) > MAX_WHITE_LIST:
            section.wrong(
                element, f"an address, a network or a pattern of at most {MAX_WHITE_LIST} characters"
            )
    return section.texts("white_list")


def _read_command(section: Section) -> CommandConfig | None:
    command = read_options(section, CommandConfig())
    name, executable = command.name, command.executable
    if executable and not checks.is_executable(executable) and (element := section.last("executable")):
        expected = "a path below active-response/bin of letters, digits, '.', '_' and '-'"
        section.not_honored(element, f"no response runs it; expected {expected}")
    for required in ("name", "executable"):
        if section.last(required) is None:
            message = f"<command> has no <{required}>"
            section.faults.add(section.element.line, message, "add <name> and <executable>")
    section.finish()
    return command if name and executable else None


def _read_repeated_offenders(section: Section) -> tuple[int, ...]:
    """Timeouts in minutes for repeated offenders; empty when none are set."""
    element = section.last("repeated_offenders")
    if element is None:
        return ()
    minutes = [parse_whole_number(word.strip()) for word in element.text.split(",")]
    right = [
        timeout_min
        for timeout_min in minutes
        if timeout_min is not None and 0 < timeout_min <= MAX_REPEATED_MIN
    ]
    if len(right) == len(minutes) > MAX_OFFENSES:
        section.not_honored(element, f"only the first {MAX_OFFENSES} numbers are used")
        return tuple(right[:MAX_OFFENSES])
    if len(right) != len(minutes):
        section.wrong(element, f"at most {MAX_OFFENSES} numbers of minutes, such as 30,60,120")
        return ()
    return tuple(right)


def _read_response(section: Section, commands: dict[str, CommandConfig]) -> ResponseConfig | None:
    """One active response; None for a disabled or faulty block, and for one with only `repeated_offenders`."""
    options = read_options(section, ResponseOptions())
    is_off, level, group, timeout_s = options.disabled, options.level, options.rules_group, options.timeout_s
    name, place = section.last("command"), section.last("location")
    if (defined := section.last("agent_id")) is not None and parse_whole_number(defined.text) == 0:
        defined, is_off = None, is_off or _is_for_manager_as_agent(section, place)
    agent_id = _read_agent_id(section) if defined is not None else None
    rule_ids = _read_rule_ids(section)
    if is_off or (name is None and place is None):
        return None
    line, faults = section.element.line, section.faults
    if name is None or place is None:
        missing = "command" if name is None else "location"
        faults.add(line, f"<active-response> has no <{missing}>", "add <command> and <location>")
        return None
    command = commands.get(name.text)
    if command is None:
        names = ", ".join(sorted(commands))
        section.wrong(name, f"one of {names}" if names else "the name of a <command>, and there is none")
        return None
    if not checks.is_executable(command.executable):
        return None
    if timeout_s and not command.allows_timeout:
        message = f"<timeout> has no effect, because <command> '{command.name}' does not allow one"
        faults.warn(line, message, "add <timeout_allowed>yes</timeout_allowed> to the command")
        timeout_s = 0
    if not (level or group or rule_ids):
        expected = "add <level>, <rules_group> or <rules_id>, unless only API calls start it"
        faults.warn(line, f"no rule starts the active response '{command.name}'", expected)
    places = _read_locations(section, place, agent_id)
    if places is None:
        return None
    return ResponseConfig(
        name=f"{command.name}{timeout_s}",
        executable=command.executable,
        extra_args=tuple(command.extra_args.split()),
        timeout_s=timeout_s,
        on_manager="manager" in places,
        on_sender="sender" in places,
        on_all="all" in places,
        agent_id=agent_id if "agent" in places else None,
        level=level,
        rules_group=group,
        rules_id=rule_ids,
    )


def _is_for_manager_as_agent(section: Section, place: XmlElement | None) -> bool:
    """True for `defined-agent` with the id 000. Stock managers warn of such a response, and never run it."""
    if place is None or "defined-agent" not in place.text.lower():
        return False
    section.faults.warn(
        place.line, "the active response for agent 000 never runs", "set <location>server</location>"
    )
    return True


def _read_locations(section: Section, place: XmlElement, agent_id: str | None) -> frozenset[str] | None:
    """The places where it runs. Words anywhere in the text count; the manager excludes the other places."""
    text = place.text.lower()
    if _ON_MANAGER.search(text):
        return frozenset({"manager"})
    places = frozenset(meant for word, meant in _WORDS if word in text)
    if not places:
        section.wrong(place, _PLACES)
        return None
    if "agent" in places and agent_id is None:
        if section.last("agent_id") is None:
            message = "<location> is defined-agent, but <agent_id> is missing"
            section.faults.add(place.line, message, "add an id such as <agent_id>001</agent_id>")
        return None
    return places


def _read_agent_id(section: Section) -> str | None:
    element = section.last("agent_id")
    if element is None:
        return None
    number = parse_whole_number(element.text)
    if number is None or not 0 < number < 10**8:
        section.wrong(element, "an agent id such as 001; for the manager set <location>server</location>")
        return None
    return f"{number:03d}"


def _read_rule_ids(section: Section) -> tuple[int, ...]:
    element = section.last("rules_id")
    if element is None:
        return ()
    if not _RULE_IDS.fullmatch(element.text):
        section.wrong(element, "rule ids separated by commas, such as 5712,5720")
        return ()
    return tuple(int(word) for word in re.split(r"[\s,]+", element.text.strip(" ,\n\t\r")))
