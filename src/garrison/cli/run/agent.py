"""`garrison agent --home A`: runs an agent in the foreground.

SIGTERM and SIGINT stop it within seconds, after a shutdown message to the manager. SIGHUP makes it read its
configuration again.
"""

from __future__ import annotations

import argparse
import asyncio
import logging
import os
import signal
import sys
from pathlib import Path

from garrison.agent.service import serve
from garrison.cluster.control.client import find_home_directory
from garrison.core.clock import SystemClock
from garrison.core.entropy import SystemEntropy
from garrison.core.log import OssecFormatter, add_stderr_handler
from garrison.core.systemd import UnitState, reporting_to_systemd
from garrison.core.tasks import Stop


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison agent`."""
    parser.add_argument("--home", metavar="DIR", help="the agent's home folder (default: GARRISON_HOME)")


def run(arguments: argparse.Namespace) -> int:
    """Run the agent until it is stopped; return the exit status."""
    home = find_home_directory(arguments.home)
    if not (home / "etc").is_dir():
        print(f"agent: {home} is not a home folder: it has no etc/", file=sys.stderr)
        return 1
    if "GARRISON_BACKGROUND" not in os.environ:
        add_stderr_handler(logging.getLogger("garrison"), OssecFormatter("wazuh-agentd"))
    return asyncio.run(_run_agent(home))


async def _run_agent(home: Path) -> int:
    stop, reload = Stop(), asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    loop.add_signal_handler(signal.SIGHUP, reload.set)
    # Children must not inherit the socket, because journalctl would report to it too.
    environment = {"NOTIFY_SOCKET": os.environ.pop("NOTIFY_SOCKET", "")}
    clock = SystemClock()
    # `serve` checks the configuration before its first wait, so an agent with a configuration error never reports that
    # it is ready.
    async with reporting_to_systemd(clock, lambda: UnitState(True, "Running"), environment):
        return await serve(home, clock, SystemEntropy(), stop, reload=reload)
