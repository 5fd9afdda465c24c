"""Runs the managers' tools and reads their counters, if their home folder is on this computer."""

from __future__ import annotations

import asyncio
import os
import re
import time
from pathlib import Path

from garrison.bench.own_nodes import GARRISON
from garrison.cluster.control.client import call_control_socket
from garrison.cluster.rpc.nodes import ShowOwnStatus
from garrison.core.errors import GarrisonError, Refused

TOOL_TIMEOUT_S = 600.0
IMPORT_TIMEOUT_S = 3600.0
"""A hundred thousand agents take some minutes."""
STATE = "var/run/wazuh-analysisd.state"

_COUNT = re.compile(r"^events_(received|dropped)='([0-9]+)'", re.MULTILINE)


async def run_tool(home: Path, words: list[str], within_s: float = TOOL_TIMEOUT_S) -> tuple[float, str]:
    """Run a tool; return its duration and output. Raises `Refused` with the output for a status other than 0."""
    began = time.monotonic()
    process = await asyncio.create_subprocess_exec(
        *words,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        env={**os.environ, "GARRISON_HOME": str(home)},
    )
    try:
        async with asyncio.timeout(within_s):
            out, err = await process.communicate()
    except TimeoutError:
        process.kill()
        await process.wait()
        raise Refused(f"{' '.join(words)} did not end within {within_s:g} s") from None
    if process.returncode != 0:
        output = (err or out).decode("utf-8", "replace").strip()[-500:]
        raise Refused(f"{' '.join(words)} ended with status {process.returncode}: {output}")
    return time.monotonic() - began, out.decode("utf-8", "replace")


async def import_keys(home: Path, path: Path) -> float:
    """Import a key file into one of our own nodes; return the seconds."""
    words = [*GARRISON, "import-keys", "--home", str(home), str(path)]
    took, _ = await run_tool(home, words, IMPORT_TIMEOUT_S)
    return took


async def events_received(home: Path) -> int | None:
    """Return the number of events that the manager has accepted since its start; None if it does not report it.

    A stock manager counts an event as received although it drops it from a full queue.
    """
    try:
        return (await asyncio.to_thread(call_control_socket, home, ShowOwnStatus())).events
    except GarrisonError:
        pass
    try:
        counts = dict(_COUNT.findall((home / STATE).read_text("utf-8", "replace")))
    except OSError:
        return None
    return int(counts["received"]) - int(counts["dropped"]) if len(counts) == 2 else None
