"""Records that an analyzer process formats reach the files with the same bytes as the main process's own."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.alerts.record import Context
from garrison.alerts.relay import RecordRelay, RelayedRecords
from garrison.alerts.rotation import ALERTS_JSON
from garrison.alerts.sink import AlertSink, SinkPlan
from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.correlation.messages import decode, encode
from tests.support.clock import FakeClock, SeededEntropy
from tests.support.played import played
from tests.support.starter import starter_program

CONTEXT = Context(manager_name="gate")
LOGS = (
    b"Dec 10 06:55:46 web sshd[2]: Accepted password for u%d from 203.0.113.9 port 4001 ssh2",
    b"Dec 10 06:55:46 web sshd[2]: Failed password for \xff%d from 203.0.113.9 port 4001 ssh2",
    b"no rule matches line %d",
)
PLANS = {
    "all files": SinkPlan(archives_json=True, archives_text=True, spool=True),
    "without alerts.log": SinkPlan(alerts_text=False, archives_json=True),
    "without alerts.json": SinkPlan(alerts_json=False),
    "only archives": SinkPlan(alerts_json=False, alerts_text=False, archives_json=True),
    "a layout with two offsets": SinkPlan(custom_layout=b"$FTELL $RULEID $FTELL"),
    "a layout without an offset": SinkPlan(custom_layout=b"$RULEID"),
}


def read_files(folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.parametrize("name", PLANS)
def test_relayed_records_equal_those_that_the_sink_formats_itself(tmp_path: Path, name: str) -> None:
    @played
    async def play() -> None:
        plan, clock, analyzer = PLANS[name], FakeClock(), Analyzer(starter_program(), host_name=b"gate")
        direct, relayed = (AlertSink(tmp_path / side, plan, CONTEXT, clock) for side in ("direct", "relayed"))
        relay, at = RecordRelay(plan, CONTEXT, SeededEntropy()), clock.now().timestamp()
        for batch in range(8):  # the offsets gain several digits on the way
            expected, lines = [], []
            for first in (0, 30):
                numbers = range(60 * batch + first, 60 * batch + first + 30)
                arrivals = [
                    Arrival("1", b"[%03d] (web) any->/log" % (n + 1), LOGS[n % 3] % n, at) for n in numbers
                ]
                verdicts = analyzer.analyze_batch(arrivals)
                expected.append(direct.write(verdicts).files[ALERTS_JSON])
                lines.append(relay.write(verdicts).files[ALERTS_JSON])
            fill = relayed.write_relayed(decode(encode(relay.take_records()), RelayedRecords))
            assert list(map(fill, lines)) == expected and any(expected)
        await direct.flush()
        await relayed.flush()
        assert read_files(tmp_path / "relayed") == read_files(tmp_path / "direct") != {}
        assert relayed.alert_counts() == direct.alert_counts()

    play()
