"""`garrison node --home H`: runs a manager node in the foreground, for service managers and containers."""

from __future__ import annotations

import argparse
import gc
import os
import sys

import uvloop

from garrison.cli.setup.script_python import renew_script_python
from garrison.cluster.control.client import find_home_directory
from garrison.config.home import Home
from garrison.core.allocator import limit_kept_memory
from garrison.core.clock import SystemClock
from garrison.core.entropy import SystemEntropy


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison node`."""
    parser.add_argument("--home", help="the node's home folder (default: GARRISON_HOME)")


def run(arguments: argparse.Namespace) -> int:
    """Run a manager node in the foreground until it is stopped.

    Return exit status 0 after a normal stop, and 1 if the node cannot start.
    """
    home = Home(find_home_directory(arguments.home))
    if not home.conf.is_file():
        print(f"{home.conf}: no such file; create a home folder with: garrison init manager", file=sys.stderr)
        return 1
    limit_kept_memory()
    gc.disable()  # until `serve` has built the node, because imports and rules make hardly any garbage
    from garrison.node.log_files import open_logs
    from garrison.node.service import EXIT_RESTART, serve

    open_logs(home, to_terminal="GARRISON_BACKGROUND" not in os.environ)
    renew_script_python(home)
    status = uvloop.run(serve(home, SystemClock(), SystemEntropy()))
    if status == EXIT_RESTART:  # the same process, so that a service manager sees no exit
        os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])
    return status
