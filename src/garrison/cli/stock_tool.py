"""Log lines and worker checks that the stock tools (`agent_control`, `manage_agents` ...) share.

With a single master, a worker refuses, as operators know it. With several candidates the master can change, so every
node carries out the command; a worker then prints its name.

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


def refuse_on_worker(tool: str, home: Path) -> bool:
    """Return True on a worker of a single master, after printing the refusal with the master's address."""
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


def print_worker_name(tool: str, home: Path) -> None:
    """After a change, print this node's name to standard error if it is a worker."""
    role = call_control_socket(home, ShowRole())
    if role.type == "worker":
        text = f"Node '{role.node}' carried this out; the master is at {role.master_address}."
        print_log_line(tool, text, level="INFO")
