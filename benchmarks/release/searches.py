"""The row of the searches. `search_probe` runs once for each build, and both run at the same time."""

from __future__ import annotations

import asyncio
import json
import sys
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path

from benchmarks.release.builds import Build
from benchmarks.release.rows import Setup
from benchmarks.release.streams import WITH_STARTER, Stream
from benchmarks.release.table import Line
from garrison.core.errors import Refused

SEARCHES = {
    "uuid": "an absent UUID in 3 million events",
    "histogram": "unfiltered histogram of 7 million alerts",
    "rules": "count by rule of 7 million alerts",
    "address": "an absent address in 7 million alerts",
}


async def _probe(build: Build, stream: Stream) -> dict[str, float]:
    with tempfile.TemporaryDirectory(prefix="garrison-searches-") as logs:
        child = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", Path(__file__).with_name("search_probe.py")),
            *(stream.name, stream.messages, stream.ruleset, logs),
            env=build.environment,
            stdout=asyncio.subprocess.PIPE,
        )
        output, _ = await child.communicate()
    if child.returncode:
        raise Refused(f"the searches of {build.name} failed")
    return dict(json.loads(output))


async def measure_searches(setup: Setup) -> AsyncIterator[Line]:
    """Yield the CPU time of searches in a sealed history."""
    for stream in (setup.get_stream(name) for name in setup.streams if not name.endswith(WITH_STARTER)):
        old, new = await asyncio.gather(*(_probe(build, stream) for build in setup.builds))
        for name in old:
            yield Line(f"{SEARCHES[name]}, CPU s", old[name], new[name])
