"""A node starts its own engine member and connects to it: until that one can be there, nothing is wrong."""

from __future__ import annotations

import logging
from pathlib import Path

import pytest

from garrison.coordination.client import EngineLink
from garrison.coordination.connection import LOCAL_MEMBER_STARTUP_S
from garrison.core.tasks import Stop, start_task
from tests.support.clock import FakeClock, SeededEntropy
from tests.support.engine import identity
from tests.support.played import played
from tests.support.ports import free_port
from tests.support.wait import until


class Warnings(logging.Handler):
    """When something was warned of, by the clock of the test."""

    def __init__(self, clock: FakeClock) -> None:
        super().__init__(logging.WARNING)
        self.clock = clock
        self.times: list[float] = []

    def emit(self, record: logging.LogRecord) -> None:
        """The standard library's."""
        self.times.append(self.clock.monotonic())


@pytest.mark.parametrize("own", ["127.0.0.1", None])
@played
async def test_connection_warning_is_delayed_while_the_local_nats_server_starts(
    tmp_path: Path, own: str | None
) -> None:
    clock, stop = FakeClock(), Stop()
    files = identity(tmp_path, "m1", ["127.0.0.1"])
    link = EngineLink(
        "m1",
        ["127.0.0.1"],
        free_port(),
        files,
        replicas=1,
        clock=clock,
        entropy=SeededEntropy(),
        local_member=own,
    )
    warnings, began = Warnings(clock), clock.monotonic()
    log = logging.getLogger("garrison.coordination.connection")
    log.addHandler(warnings)
    task = start_task(link.run(stop), name="link")

    async def has_warned() -> bool:
        await clock.advance(0.5)
        return bool(warnings.times)

    try:
        await until(has_warned)
    finally:
        log.removeHandler(warnings)
        stop.set()
        await task
    assert (warnings.times[0] - began >= LOCAL_MEMBER_STARTUP_S) is (own is not None)
