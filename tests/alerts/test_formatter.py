"""The core asks Python rarely, notices changed answers, and loses only one event to a fault."""

from __future__ import annotations

from dataclasses import replace

import pytest

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.alerts.rotation import ALERTS_JSON
from garrison.analysis.event import Arrival, RuleInfo
from garrison.analysis.native import Verdicts
from garrison.analysis.run import Analyzer
from tests.alerts.samples import AT, LOG, event, verdict
from tests.support.records import ALL_FILES, CONTEXT, to_batch
from tests.support.starter import starter_program


def test_a_changed_agent_ip_appears_in_the_next_batch() -> None:
    known: dict[str, str] = {}
    formatter = RecordFormatter(SinkPlan(), Context(manager_name="vm", agent_ip=known.get))
    batch = to_batch(verdict(event(agent_id=b"001", location=b"(web01) any->x")))
    assert b'"agent":{"id":"001","name":"gate"}' in formatter.format_batch(batch, 0).files[ALERTS_JSON]
    known["001"] = "10.0.0.9"
    formatter.forget_agent("001")
    assert b'"ip":"10.0.0.9"' in formatter.format_batch(batch, 0).files[ALERTS_JSON]


def test_a_fault_costs_one_event_its_records_and_leaves_no_part_of_them(
    caplog: pytest.LogCaptureFixture,
) -> None:
    formatter, broken = RecordFormatter(ALL_FILES, CONTEXT), event()
    broken.extra = {"mtime_after": "no time"}
    records = formatter.format_batch(to_batch(verdict(), verdict(broken), verdict()), 7)
    assert records == formatter.format_batch(to_batch(verdict(), verdict()), 7)._replace(failures=1)
    assert "could not be formatted" in caplog.text and "no time" in caplog.text


def test_a_rule_is_tested_for_responses_once_until_the_test_is_replaced() -> None:
    asked: list[RuleInfo] = []

    def refuse(rule: RuleInfo) -> bool:
        asked.append(rule)
        return False

    formatter = RecordFormatter(SinkPlan(), CONTEXT)
    batch = Analyzer(starter_program(), host_name=b"gate").analyze_batch([Arrival("1", b"x", LOG, AT)] * 2)
    assert [formatter.format_batch(batch, 0, refuse).responders for _ in range(2)] == [[], []]
    assert asked and len(asked) == len(set(asked))
    assert len(formatter.format_batch(batch, 0, lambda rule: True).responders) == 2


def test_the_responders_of_one_event_come_together_with_their_written_lines() -> None:
    layered = replace(verdict(), further=(replace(verdict(level=5), is_added=True),))
    batch = Verdicts([(Arrival("1", b"x", LOG, AT, b"7-1"), layered), (None, verdict(level=7))])
    records = RecordFormatter(SinkPlan(), CONTEXT).format_batch(batch, 0, lambda rule: True)
    assert [[found.level for found, _ in layers] for layers in records.responders] == [[3, 5], [7]]
    assert b"".join(line for layers in records.responders for _, line in layers) == records.files[ALERTS_JSON]
