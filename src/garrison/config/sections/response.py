"""`<command>` and `<active-response>`: programs that agents run when a rule matches. Pure.

    <command> <name>firewall-drop</name> <executable>firewall-drop</executable> <timeout_allowed>yes</timeout_allowed>
    </command>
    <active-response> <command>firewall-drop</command> <location>local</location> <rules_id>5712</rules_id>
      <timeout>600</timeout> </active-response>

Agents know this response as `firewall-drop600`. An executable is the path of a file below `active-response/bin`.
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
    declare_unused_options,
    integer_type,
    option,
    read_options,
    regex_text_type,
    validated_text_type,
)
from garrison.config.sections import checks
from garrison.config.sections.reading import Section, parse_whole_number
from garrison.config.xml import XmlElement

MAX_TIMEOUT_S = 2**31 - 1
"""The largest `<timeout>` that stock managers read; a larger one is an error."""

MAX_OFFENSES = 5
"""The maximum number of timeouts in `<repeated_offenders>`."""

MAX_REPEATED_MIN = MAX_TIMEOUT_S // 60
MAX_RESPONSES = 500
"""The maximum number of active responses in one configuration. Each one adds to the processing cost of an alert."""

MAX_WHITE_LIST_CHARS = 256
"""The maximum length of one `<white_list>` entry."""

MAX_EXTRA_ARGS_CHARS = 1_024
"""The maximum length of a command's `<extra_args>`."""

_RULE_IDS = re.compile(r"\s*[0-9]{1,6}(?:[\s,]+[0-9]{1,6})*[\s,]*")
_ON_MANAGER = re.compile("server|analysisd|AS", re.IGNORECASE)
_WORDS = (("local", "sender"), ("defined-agent", "agent"), ("all", "all"), ("any", "all"))
_PLACES = "local, server, defined-agent or all"


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandConfig(Options):
    """The options of one `<command>`: a program that active responses can run."""

    name: str = option(
        "",
        regex_text_type(r"[A-Za-z0-9_.][A-Za-z0-9_.-]{0,63}", "1 to 64 letters, digits, '.', '_' or '-'"),
        "The name that an `<active-response>` uses.",
        shown="required",
    )
    executable: str = option(
        "",
        validated_text_type(checks.has_no_path_traversal, "a file in active-response/bin, without '..'"),
        "The program that runs.",
        shown="required",
    )
    extra_args: str = option(
        "",
        validated_text_type(
            lambda text: len(text) <= MAX_EXTRA_ARGS_CHARS, f"at most {MAX_EXTRA_ARGS_CHARS} characters"
        ),
        "Arguments for the program, with blanks between them.",
    )
    allows_timeout: bool = option(
        False, FLAG, "The program can undo its action after a timeout.", name="timeout_allowed"
    )

    OTHER_OPTIONS = declare_unused_options(IGNORED, "expect")


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseOptions(Options):
    """The raw options of one `<active-response>` section on a manager, before the `<command>` that it names is
    resolved.
    """

    disabled: bool = option(False, FLAG, "Switches this response off.")
    level: int = option(
        0, integer_type(0, 20), "Rules from this level on start the response; 0: no condition."
    )
    rules_group: str | None = option(
        None,
        ValueType(
            "OS_Regex",
            lambda section, name, before: section.read_text(
                name, before, checks.find_os_regex_syntax_problem
            ),
        ),
        "Rules whose groups match start the response.",
    )
    added_alerts: bool = option(
        False, FLAG, "Lets `level` and `rules_group` select [added alerts](layers.md#responses) too."
    )
    timeout_s: int = option(
        0, integer_type(0, MAX_TIMEOUT_S), "Seconds after which the action is undone; 0: never."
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
        *declare_unused_options(IGNORED, "ca_store ca_verification"),
    )


def read_agent_response_config(sections: Sequence[Section]) -> AgentRespondingConfig:
    """Parse and merge an agent's `<active-response>` blocks.

    Later blocks override earlier ones, and options for managers are ignored.
    """
    config = AgentRespondingConfig()
    for section in sections:
        repeated = _read_repeated_offenders(section) or config.repeated_offenders_min
        config = replace(read_options(section, config), repeated_offenders_min=repeated)
        section.report_unknown_options()
    return config


def read_active_responses(
    commands: Sequence[Section], responses: Sequence[Section], global_sections: Sequence[Section]
) -> RespondingConfig:
    """Parse a node's `<command>` and `<active-response>` blocks, and the `<white_list>` entries of its `<global>`
    blocks.
    """
    commands_by_name: dict[str, CommandConfig] = {}
    for section in commands:
        command = _read_command(section)
        if command is not None and commands_by_name.get(command.name, command) != command:
            message = f"<command> '{command.name}' is defined twice"
            section.diagnostics.warn(section.element.line, message, "only the last one is used")
        if command is not None:
            commands_by_name[command.name] = command
    parsed_responses: list[ResponseConfig] = []
    repeated: tuple[int, ...] = ()
    for section in responses:
        repeated = _read_repeated_offenders(section) or repeated
        response = _read_active_response_section(section, commands_by_name)
        section.report_unknown_options()
        if response is not None:
            parsed_responses.append(response)
    if len(parsed_responses) > MAX_RESPONSES:
        message = f"there are {len(parsed_responses)} active responses"
        responses[-1].diagnostics.add(
            responses[-1].element.line, message, f"at most {MAX_RESPONSES} are allowed"
        )
    return RespondingConfig(
        responses=tuple(dict.fromkeys(parsed_responses)),
        white_list=tuple(text for section in global_sections for text in _read_white_list(section)),
        repeated_offenders_min=repeated,
    )


def _read_white_list(section: Section) -> tuple[str, ...]:
    for element in section.find_all("white_list"):
        if len(element.text) > MAX_WHITE_LIST_CHARS:
            section.report_invalid_value(
                element, f"an address, a network or a pattern of at most {MAX_WHITE_LIST_CHARS} characters"
            )
    return section.read_texts("white_list")


def _read_command(section: Section) -> CommandConfig | None:
    command = read_options(section, CommandConfig())
    name, executable = command.name, command.executable
    if (
        executable
        and not checks.is_valid_executable_path(executable)
        and (element := section.find_last_option("executable"))
    ):
        expected = "a path below active-response/bin of letters, digits, '.', '_' and '-'"
        section.warn_value_not_applied(element, f"no response runs it; expected {expected}")
    for required in ("name", "executable"):
        if section.find_last_option(required) is None:
            message = f"<command> has no <{required}>"
            section.diagnostics.add(section.element.line, message, "add <name> and <executable>")
    section.report_unknown_options()
    return command if name and executable else None


def _read_repeated_offenders(section: Section) -> tuple[int, ...]:
    """Return the timeouts in `<repeated_offenders>` in minutes, or an empty tuple if the option is absent or invalid."""
    element = section.find_last_option("repeated_offenders")
    if element is None:
        return ()
    minutes = [parse_whole_number(word.strip()) for word in element.text.split(",")]
    valid_minutes = [
        timeout_min
        for timeout_min in minutes
        if timeout_min is not None and 0 < timeout_min <= MAX_REPEATED_MIN
    ]
    if len(valid_minutes) == len(minutes) > MAX_OFFENSES:
        section.warn_value_not_applied(element, f"only the first {MAX_OFFENSES} numbers are used")
        return tuple(valid_minutes[:MAX_OFFENSES])
    if len(valid_minutes) != len(minutes):
        section.report_invalid_value(element, f"at most {MAX_OFFENSES} numbers of minutes, such as 30,60,120")
        return ()
    return tuple(valid_minutes)


def _read_active_response_section(
    section: Section, commands: dict[str, CommandConfig]
) -> ResponseConfig | None:
    """Parse one `<active-response>` block.

    Return None if it is disabled or invalid, or only sets `<repeated_offenders>`.
    """
    options = read_options(section, ResponseOptions())
    is_disabled, level, group, timeout_s = (
        options.disabled,
        options.level,
        options.rules_group,
        options.timeout_s,
    )
    name, location = section.find_last_option("command"), section.find_last_option("location")
    if (defined := section.find_last_option("agent_id")) is not None and parse_whole_number(
        defined.text
    ) == 0:
        defined, is_disabled = None, is_disabled or _warn_if_targets_agent_000(section, location)
    agent_id = _read_agent_id(section) if defined is not None else None
    rule_ids = _read_rule_ids(section)
    if is_disabled or (name is None and location is None):
        return None
    line, diagnostics = section.element.line, section.diagnostics
    if name is None or location is None:
        missing = "command" if name is None else "location"
        diagnostics.add(line, f"<active-response> has no <{missing}>", "add <command> and <location>")
        return None
    command = commands.get(name.text)
    if command is None:
        names = ", ".join(sorted(commands))
        section.report_invalid_value(
            name, f"one of {names}" if names else "the name of a <command>, and there is none"
        )
        return None
    if not checks.is_valid_executable_path(command.executable):
        return None
    if timeout_s and not command.allows_timeout:
        message = f"<timeout> has no effect, because <command> '{command.name}' does not allow one"
        diagnostics.warn(line, message, "add <timeout_allowed>yes</timeout_allowed> to the command")
        timeout_s = 0
    if not (level or group or rule_ids):
        expected = "add <level>, <rules_group> or <rules_id>, unless only API calls start it"
        diagnostics.warn(line, f"no rule starts the active response '{command.name}'", expected)
    locations = _read_active_response_targets(section, location, agent_id)
    if locations is None:
        return None
    return ResponseConfig(
        name=f"{command.name}{timeout_s}",
        executable=command.executable,
        extra_args=tuple(command.extra_args.split()),
        timeout_s=timeout_s,
        on_manager="manager" in locations,
        on_sender="sender" in locations,
        on_all="all" in locations,
        agent_id=agent_id if "agent" in locations else None,
        level=level,
        rules_group=group,
        rules_id=rule_ids,
        takes_added_alerts=options.added_alerts,
    )


def _warn_if_targets_agent_000(section: Section, location: XmlElement | None) -> bool:
    """Warn and return True if the location is `defined-agent`, for an active response whose `<agent_id>` is 000 (the
    manager).

    The caller must have checked that the agent id is 000.

    Stock managers also warn and never run such a response.
    """
    if location is None or "defined-agent" not in location.text.lower():
        return False
    section.diagnostics.warn(
        location.line, "the active response for agent 000 never runs", "set <location>server</location>"
    )
    return True


def _read_active_response_targets(
    section: Section, location: XmlElement, agent_id: str | None
) -> frozenset[str] | None:
    """Parse `<location>` into the hosts that run an active response: `manager`, `sender`, `agent` or `all`.

    Return None if the location is invalid.

    A keyword may appear anywhere in the text. If the text names the manager, all other keywords are ignored.
    """
    text = location.text.lower()
    if _ON_MANAGER.search(text):
        return frozenset({"manager"})
    targets = frozenset(target for keyword, target in _WORDS if keyword in text)
    if not targets:
        section.report_invalid_value(location, _PLACES)
        return None
    if "agent" in targets and agent_id is None:
        if section.find_last_option("agent_id") is None:
            message = "<location> is defined-agent, but <agent_id> is missing"
            section.diagnostics.add(location.line, message, "add an id such as <agent_id>001</agent_id>")
        return None
    return targets


def _read_agent_id(section: Section) -> str | None:
    element = section.find_last_option("agent_id")
    if element is None:
        return None
    number = parse_whole_number(element.text)
    if number is None or not 0 < number < 10**8:
        section.report_invalid_value(
            element, "an agent id such as 001; for the manager set <location>server</location>"
        )
        return None
    return f"{number:03d}"


def _read_rule_ids(section: Section) -> tuple[int, ...]:
    element = section.find_last_option("rules_id")
    if element is None:
        return ()
    if not _RULE_IDS.fullmatch(element.text):
        section.report_invalid_value(element, "rule ids separated by commas, such as 5712,5720")
        return ()
    return tuple(int(word) for word in re.split(r"[\s,]+", element.text.strip(" ,\n\t\r")))
