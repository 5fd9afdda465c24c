"""A real node `m1` with all its parts, none of which runs."""

from __future__ import annotations

import asyncio
import io
import logging
from contextlib import redirect_stdout
from pathlib import Path

from garrison.cli.main import main
from garrison.config.home import Home
from garrison.config.reader import load_manager_config
from garrison.core.clock import SystemClock
from garrison.core.tasks import start_task
from garrison.node.assemble import Node
from tests.support.clock import SeededEntropy
from tests.support.wait import until


def idle_node(folder: Path) -> Node:
    home = Home(folder / "m1")
    assert main(["init", "manager", "--home", str(home.root), "--node-name", "m1", "--key", "k" * 32]) == 0
    before = {
        log: set(log.handlers)
        for log in map(logging.getLogger, ("garrison", "garrison.api", "garrison.clusterlog"))
    }
    node = Node(home, load_manager_config(home), SystemClock(), SeededEntropy())
    for log, kept in before.items():  # later tests must not write to this node's logs
        for added in set(log.handlers) - kept:
            log.removeHandler(added)
            added.close()
    return node


def printed_by(folder: Path, *words: str) -> str:
    """The output of `garrison WORDS`, which must succeed, while only the node's control socket runs."""

    async def run() -> str:
        node = idle_node(folder)
        serving = start_task(node.control.run(node.context.stop), name="control")
        await until(node.context.home.control_socket.exists)
        with redirect_stdout(io.StringIO()) as output:
            assert await asyncio.to_thread(main, [*words, "--home", str(node.context.home.root)]) == 0
        node.context.stop.set()
        await serving
        return output.getvalue()

    return asyncio.run(run())
