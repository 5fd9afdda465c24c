"""`agent_control`: lists agents and sends them commands.

Source: docs/protocol/manager-tools.md 2.3. A worker of a single master refuses, with the master's address and an exit
status other than 0. Commands reach the agents of every node, not only those of the master.
"""

from __future__ import annotations

import gc
import json
import sys
from collections.abc import Sequence
from pathlib import Path

from garrison.cli.stock_tool import (
    print_log_line,
    print_notice_if_run_on_worker,
    print_refusal_if_worker_node,
)
from garrison.cli.terminal.output import run_cli_with_error_handling
from garrison.cluster.control.client import NotRunning, call_control_socket, find_home_directory
from garrison.cluster.rpc.agents import (
    AgentDetails,
    BlockAddress,
    ListAgents,
    ListedAgent,
    ListedResponse,
    ListResponses,
    OrderOutcome,
    RestartAgents,
    ScanAgents,
    ShowAgent,
)
from garrison.core.errors import Refused

TOOL = "agent_control"

HELP = """
Wazuh agent_control: Control remote agents.
Available options:
\t-h                This help message.
\t-l                List available (active or not) agents.
\t-lc               List active agents only.
\t-ln               List disconnected agents only.
\t-i <id>           Extracts information from an agent.
\t-R -a             Restart all agents.
\t-R -u <id>        Restart the specified agent.
\t-r -a             Runs the integrity/rootkit checking on all agents now.
\t-r -u <id>        Runs the integrity/rootkit checking on one agent now.

\t-s                Changes the output to CSV (comma delimited).
\t-j                Changes the output to JSON .
Available options for active response:
\t-b <ip>           Blocks the specified ip address.
\t-f <ar> -a        Used with -b, specifies which response to run. Apply AR on all agents.
\t-f <ar> -u <id>   Used with -b, specifies which response to run. Apply AR on specified agent.
\t-L                List available active responses.
"""

STATUS_LABELS = {
    "active": "Active",
    "disconnected": "Disconnected",
    "never_connected": "Never connected",
    "pending": "Pending",
}


class ControlOptions:
    """The command-line options of `agent_control`. `-lc` and `-ln` are single options, as in Wazuh's tool."""

    def __init__(self, arguments: Sequence[str]) -> None:
        self.list = self.only_active = self.only_disconnected = False
        self.restart = self.scan = self.everybody = self.responses = False
        self.csv = self.json = self.is_unreadable = False
        self.info = self.agent = self.block = self.response = self.home = ""
        flags = {
            "-l": "list",
            "-R": "restart",
            "-r": "scan",
            "-a": "everybody",
            "-L": "responses",
            "-s": "csv",
            "-j": "json",
        }
        values = {"-i": "info", "-u": "agent", "-b": "block", "-f": "response", "--home": "home"}
        rest = list(arguments)
        while rest:
            argument = rest.pop(0)
            if argument in ("-lc", "-ln"):
                self.list = True
                self.only_active, self.only_disconnected = argument == "-lc", argument == "-ln"
            elif argument in flags:
                setattr(self, flags[argument], True)
            elif argument in values and rest:
                setattr(self, values[argument], rest.pop(0))
            else:
                self.is_unreadable = True

    @property
    def has_action(self) -> bool:
        """True if the command line requests an action, such as listing, restarting or scanning agents."""
        return bool(self.list or self.restart or self.scan or self.responses or self.info or self.block)


def parse_options(arguments: Sequence[str]) -> ControlOptions:
    """Parse the command line of `agent_control`.

    An id directly after `-R` or `-r` counts as `-u ID`, because operators often omit `-u`.
    """
    expanded: list[str] = []
    for index, argument in enumerate(arguments):
        if index and arguments[index - 1] in ("-R", "-r") and not argument.startswith("-"):
            expanded.append("-u")
        expanded.append(argument)
    return ControlOptions(expanded)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run `agent_control`. Return exit status 0 on success, and 1 for the help text, refusals and failures."""
    argv = sys.argv[1:] if arguments is None else list(arguments)
    options = parse_options(argv)
    home = find_home_directory(options.home or None)
    try:
        if print_refusal_if_worker_node(TOOL, home):
            return 1
        if options.is_unreadable or not options.has_action:
            print(HELP)
            return 1
        return _run_selected_action(options, home)
    except NotRunning:
        print_log_line(TOOL, "The node is not running. Start it first: bin/garrison-control start", home=home)
        return 1
    except Refused as error:
        print_log_line(TOOL, error.message, home=home)
        return 1


def _run_selected_action(options: ControlOptions, home: Path) -> int:
    if options.list:
        print(format_agent_list(options, call_control_socket(home, ListAgents())), end="")
        return 0
    if options.info:
        return _print_agent_info(options, home)
    if options.responses:
        print(format_active_responses(call_control_socket(home, ListResponses())))
        return 0
    return _send_restart_scan_or_block_command(options, home)


def format_agent_list(options: ControlOptions, agents: Sequence[ListedAgent]) -> str:
    """Format the list of agents as text, CSV (`-s`) or JSON (`-j`)."""
    matching = [agent for agent in agents if _matches_status_filter(options, agent)]
    if options.json:
        rows = [
            {"id": row.id, "name": row.name, "ip": row.ip, "status": _format_status(row)} for row in matching
        ]
        return json.dumps({"error": 0, "data": rows}, separators=(",", ":"))
    if options.csv:
        return "".join(
            f"{row.id},{_format_agent_name(row)},{row.ip},{_format_agent_or_manager_status(row)},\n"
            for row in matching
        )
    lines = [
        f"   ID: {row.id}, Name: {_format_agent_name(row)}, IP: {row.ip}, {_format_agent_or_manager_status(row)}\n"
        for row in matching
    ]
    text = "\nWazuh agent_control. List of available agents:\n"
    if options.only_disconnected:
        text += "\n"
    text += "".join(lines)
    if not options.only_active and not options.only_disconnected:
        text += "\nList of agentless devices:\n"
    return text + "\n"


def _matches_status_filter(options: ControlOptions, agent: ListedAgent) -> bool:
    if options.only_active:
        return agent.status == "active"
    if options.only_disconnected:
        return agent.status == "disconnected"
    return True


def _format_status(agent: ListedAgent) -> str:
    return STATUS_LABELS.get(agent.status, "Unknown")


def _format_agent_or_manager_status(agent: ListedAgent) -> str:
    return "Active/Local" if agent.id == "000" else _format_status(agent)


def _format_agent_name(agent: ListedAgent) -> str:
    return f"{agent.name} (server)" if agent.id == "000" else agent.name


def _print_agent_info(options: ControlOptions, home: Path) -> int:
    try:
        agent = call_control_socket(home, ShowAgent(options.info.zfill(3)))
    except Refused as error:
        if error.code != 1701:
            raise
        if options.json:
            print('{"error":40,"message":"Invalid agent id"}', end="")
            return 1
        print(f"\n** Invalid agent id '{options.info}'.")
        print(HELP)
        return 1
    print(format_agent_info(options, agent), end="")
    return 0


def format_agent_info(options: ControlOptions, agent: AgentDetails) -> str:
    """Format one agent's details as text, CSV (`-s`) or JSON (`-j`).

    In text and CSV, missing values are shown as `(null)` or `Unknown`.
    """
    seen = agent.last_keep_alive
    if options.json:
        fields = {
            "id": agent.id,
            "name": agent.name,
            "ip": agent.ip,
            "status": _format_agent_or_manager_status(agent),
            "os": agent.os,
            "version": agent.version,
            "configSum": agent.config_sum,
            "mergedSum": agent.merged_sum,
            "lastKeepAlive": seen,
            "syscheckTime": None,
            "syscheckEndTime": None,
        }
        return json.dumps({"error": 0, "data": fields}, separators=(",", ":"))
    if options.csv:
        cells = [
            agent.id,
            _format_agent_name(agent),
            agent.ip,
            _format_agent_or_manager_status(agent),
            agent.os,
            agent.version,
            seen,
        ]
        return ",".join(_format_value_or_null_placeholder(cell) for cell in cells) + ",Unknown,\n"
    suffix = " (local instance)" if agent.id == "000" else ""
    return (
        "\nWazuh agent_control. Agent information:\n"
        f"   Agent ID:   {agent.id}{suffix}\n"
        f"   Agent Name: {agent.name}\n"
        f"   IP address: {agent.ip}\n"
        f"   Status:     {_format_agent_or_manager_status(agent)}\n\n"
        f"   Operating system:    {_format_value_or_null_placeholder(agent.os)}\n"
        f"   Client version:      {_format_value_or_null_placeholder(agent.version)}\n"
        f"   Configuration hash:  {_format_value_or_null_placeholder(agent.config_sum)}\n"
        f"   Shared file hash:    {_format_value_or_null_placeholder(agent.merged_sum)}\n"
        f"   Last keep alive:     {_format_value_or_null_placeholder(seen)}\n\n"
        "   Syscheck last started at:  Unknown\n"
        "   Syscheck last ended at:    Unknown\n"
    )


def _format_value_or_null_placeholder(value: object) -> str:
    return "(null)" if value in (None, "") else str(value)


def format_active_responses(responses: Sequence[ListedResponse]) -> str:
    """Format the list of available active responses, for `agent_control -L`."""
    lines = ["", "Wazuh agent_control. Available active responses:", ""]
    lines += [f"   Response name: {row.name}, command: {row.command}" for row in responses]
    if not responses:
        lines.append("   No active response available.")
    return "\n".join(lines)


def _send_restart_scan_or_block_command(options: ControlOptions, home: Path) -> int:
    target = "all" if options.everybody else options.agent.zfill(3) if options.agent else ""
    if options.block:
        return _run_active_response(options, home, target)
    if not target:
        if options.restart:
            return _print_failure(options, 45, "** Agent not specified.")
        return _print_failure(options, 0, "** Invalid argument combination.", with_help=True)
    request, progress_text, error_code = (
        (RestartAgents(id=target), f"Restarting agent: {'(all)' if target == 'all' else target}", 46)
        if options.restart
        else (ScanAgents(id=target), _format_scan_restart_message(target), 44)
    )
    outcome = call_control_socket(home, request, timeout_s=60.0)
    print_notice_if_run_on_worker(TOOL, home)
    if target != "all" and outcome.missed:
        action = "restart agent" if options.restart else "restart syscheck on agent"
        return _print_failure(options, error_code, f"** Unable to {action}: {target}")
    return _print_success(options, f"Wazuh agent_control: {progress_text}", outcome)


def _format_scan_restart_message(agent_id_or_all: str) -> str:
    if agent_id_or_all == "all":
        return "Restarting Syscheck/Rootcheck on all agents."
    if agent_id_or_all == "000":
        return "Restarting Syscheck/Rootcheck locally."
    return f"Restarting Syscheck/Rootcheck on agent: {agent_id_or_all}"


def _run_active_response(options: ControlOptions, home: Path, agent_id_or_all: str) -> int:
    if not agent_id_or_all or not options.response:
        return _print_failure(options, 0, "** Invalid argument combination.", with_help=True)
    try:
        outcome = call_control_socket(
            home, BlockAddress(options.response, options.block, id=agent_id_or_all), timeout_s=60.0
        )
        print_notice_if_run_on_worker(TOOL, home)
    except Refused as error:
        return _print_failure(options, 47, f"** {error.message}")
    if agent_id_or_all != "all" and outcome.missed:
        return _print_failure(options, 47, f"** Unable to run active response on agent: {agent_id_or_all}")
    target_label = "(all)" if agent_id_or_all == "all" else agent_id_or_all
    return _print_success(
        options,
        f"Wazuh agent_control: Running active response '{options.response}' on: {target_label}",
        outcome,
    )


def _print_success(options: ControlOptions, text: str, outcome: OrderOutcome) -> int:
    if options.json:
        print(json.dumps({"error": 0, "data": text.split(": ", 1)[1]}, separators=(",", ":")), end="")
    else:
        print(f"\n{text}")
    if outcome.missed:
        print(f"Not reached: {', '.join(outcome.missed)}", file=sys.stderr)
    return 0


def _print_failure(options: ControlOptions, error_code: int, text: str, *, with_help: bool = False) -> int:
    if options.json:
        print(
            json.dumps({"error": error_code, "message": text.removeprefix("** ")}, separators=(",", ":")),
            end="",
        )
    else:
        print(f"\n{text}")
        if with_help:
            print(HELP)
    return 1


if __name__ == "__main__":
    gc.disable()  # the process ends soon; with 100,000 agents, garbage collection takes longer than the table
    sys.exit(run_cli_with_error_handling(main))
