"""From a log to its signal: two findings of one rule have different subjects, also beside the stock set."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.analysis.event import Arrival
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.incidents.grouping.signals import collect_signals
from tests.incidents.lab import START
from tests.ruleset.test_layers import HEAD, stock_program
from tests.sigma.lab import windows
from tests.support.starter import starter_program

DEFENDER = "Microsoft-Windows-Windows Defender/Operational"
FINDINGS = {
    "rootkit": ("9", "Rootkit 'THING' detected by the presence of file '/dev/a'."),
    "ClamAV": ("1", f"{HEAD}clamd[9]: /srv/a.txt: THING FOUND"),
    "Defender's file": ("f", windows(1116, DEFENDER, **{"Threat Name": "Test", "Path": "THING"})),
    "Defender's exclusion": ("f", windows(5007, DEFENDER, **{"New Value": r"A\Exclusions\Paths\THING"})),
}


@pytest.mark.parametrize(
    "compile_rules", [starter_program, pytest.param(stock_program, marks=pytest.mark.long)]
)
@pytest.mark.parametrize("finding", FINDINGS)
def test_the_subject_names_the_finding(compile_rules: Callable[[], Program], finding: str) -> None:
    analyzer, (queue, log) = Analyzer(compile_rules(), host_name=b"m"), FINDINGS[finding]
    formatter = RecordFormatter(SinkPlan(), Context(manager_name="m"))
    for name in ("alpha", "omega"):
        first = analyzer.analyze(
            Arrival(queue, b"[001] (gate) any->x", log.replace("THING", name).encode(), START)
        )
        lines = [formatter.format_alert(item, "1.0") for item in (first, *first.further) if item.is_alert]
        assert any(name in signal.subject for signal in collect_signals(lines)[0])
