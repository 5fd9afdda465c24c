"""Logging and worker-node checks shared by the Wazuh-compatible tools, such as `agent_control` and `manage_agents`.

With a single master, a worker refuses the command, as in Wazuh. With several candidates the master can change, so every
node executes the command; a worker then prints its name.

    2026/11/25 01:51:24 agent_control: ERROR: text          on standard error, and in logs/ossec.log

Source: docs/protocol/manager-tools.md 2.
"""

from __future__ import annotations

import sys
from datetime import datetime
from pathlib import Path

from garrison.cluster.control.client import call_control_socket
from garrison.cluster.rpc.nodes import ShowRole


def print_log_line(tool: str, text: str, *, home: Path | None = None, level: str = "ERROR") -> None:
    """Print one log line to standard error, and append it to `logs/ossec.log` of the home if possible."""
    line = f"{datetime.now():%Y/%m/%d %H:%M:%S} {tool}: {level}: {text}"
    print(line, file=sys.stderr)
    log_file = home / "logs/ossec.log" if home else None
    if log_file is not None and log_file.is_file():
        try:
            with log_file.open("a", encoding="utf-8") as file:
                file.write(line + "\n")
        except OSError:
            pass  # the terminal shows the line already; the disk may be full


def print_refusal_if_worker_node(tool: str, home: Path) -> bool:
    """Return True if the tool must not run here, because this node is a worker in a single-master cluster.

    In that case, also print an error with the master's address.
    """
    role = call_control_socket(home, ShowRole())
    if role.type != "worker" or role.candidates > 1:
        return False
    print_log_line(
        tool,
        f"Wazuh is running in cluster mode: {tool} is not available in worker nodes. "
        f"Please, try again in the master node: {role.master_address}.",
        home=home,
    )
    return True


def print_notice_if_run_on_worker(tool: str, home: Path) -> None:
    """If this node is a worker, print a notice on standard error that it executed the command.

    The notice includes the master's address.
    """
    role = call_control_socket(home, ShowRole())
    if role.type == "worker":
        text = f"Node '{role.node}' carried this out; the master is at {role.master_address}."
        print_log_line(tool, text, level="INFO")
