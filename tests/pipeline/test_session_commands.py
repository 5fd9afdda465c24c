"""The pipeline passes commands to its session only as far as the alert files allow."""

from __future__ import annotations

from typing import Any, cast

import pytest

from garrison.core.errors import Refused
from garrison.correlation.messages import Receive, Save
from garrison.pipeline.events import EventPipeline
from tests.correlation.lab import make_master
from tests.equivalence.cluster import AlertFiles
from tests.equivalence.scenario import Line
from tests.support.clock import FakeClock
from tests.support.played import played


class FailingFiles(AlertFiles):
    is_failing = True

    def has_room(self) -> bool:
        return not self.is_failing

    def is_healthy(self) -> bool:
        return not self.is_failing

    def _write_buffered(self) -> None:
        if not self.is_failing:
            super()._write_buffered()


@played
async def test_a_full_disk_withholds_checkpoints_and_refuses_reports_until_it_has_room() -> None:
    clock, files = FakeClock(), FailingFiles(lambda verdict, event_id: None, [])
    master = make_master(clock).load("001")
    pipeline = EventPipeline(master.analyzer, cast(Any, files), clock.monotonic, session=master.session)
    line = Line(0, "001", "Dec 26 10:00:00 door badge[7]: refused user=ana from=198.51.100.1")
    pipeline.submit_agentless_events([line.to_arrival(clock.now().timestamp())])
    for _ in range(2):
        assert (await pipeline.execute(Save())).checkpoints == []
    with pytest.raises(Refused, match="cannot write alerts"):
        await pipeline.execute(Receive("w", b"", None))
    files.is_failing = False
    assert [checkpoint.scope for checkpoint in (await pipeline.execute(Save())).checkpoints] == ["001"]
