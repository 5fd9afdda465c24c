"""Sigma alerts in the outputs and active responses, beside those of the rule tree."""

from __future__ import annotations

import asyncio
import itertools
import json
from pathlib import Path
from typing import Any

from garrison.alerts.record import Context
from garrison.alerts.response import ResponseOrder
from garrison.alerts.sink import AlertSink, SinkPlan
from garrison.config.model import ManagerConfig, RespondingConfig, ResponseConfig
from garrison.outputs.alert import decode_alert
from garrison.pipeline.events import EventPipeline
from garrison.pipeline.response_orders import ActiveResponseTrigger
from tests.sigma.lab import SigmaLab, rule, uuid_of
from tests.support.clock import FakeClock

LINE = b"Dec 10 06:55:46 rtr sshd[7]: Failed password for root from 203.0.113.9 port 4001 ssh2"
RULES = (
    rule("[failed password]", "product: linux", "mild", "low") + "author: The team\ntags: [attack.t1110.001]",
    rule("[for root]", "product: linux, service: sshd", "grave") + "tags: [attack.t1078, attack.persistence]",
)
RESPONSES = (
    ResponseConfig(name="any0", executable="any", on_manager=True, level=3),
    ResponseConfig(name="mild0", executable="mild", on_manager=True, rules_id=frozenset({300_000})),
)


def play(folder: Path, lab: SigmaLab, count: int, **lookups: Any) -> tuple[list[dict], list[str]]:
    """Send the line `count` times; return the alerts and the names of the ordered responses."""
    clock, given = FakeClock(), list[ResponseOrder]()
    context = Context(
        manager_name="gate", mitre=lambda mark: {"id": [each.decode() for each in mark.ids]}, **lookups
    )

    async def send() -> None:
        sink = AlertSink(folder, SinkPlan(archives_json=True), context, clock)
        config = ManagerConfig(responding=RespondingConfig(responses=RESPONSES))
        orders = ActiveResponseTrigger(config, given.append, clock)
        pipeline = EventPipeline(lab.analyzer, sink, lambda: clock.now().timestamp(), orders)
        pipeline.submit_syslog_lines("192.0.2.7", [LINE] * count)
        await sink.flush()

    asyncio.run(send())
    lines = (folder / "alerts/alerts.json").read_bytes().splitlines()
    return [json.loads(line) for line in lines], [order.name for order in given]


def test_event_matching_several_sigma_rules_raises_one_extra_alert_listing_all_of_them(
    tmp_path: Path,
) -> None:
    (first, second), responses = play(tmp_path, SigmaLab(*RULES), 1)
    assert second["rule"] == {
        "level": 12,
        "description": "grave",
        "id": "300001",
        "mitre": {"id": ["T1078", "T1110.001"]},
        "firedtimes": 1,
        "mail": True,
        "groups": ["sigma", f"sigma_{uuid_of('grave')}", f"sigma_{uuid_of('mild')}"],
        "layer": "sigma",
        "sigma": [
            {"id": "300001", "level": 12, "description": "grave", "uuid": uuid_of("grave")},
            {
                "id": "300000",
                "level": 5,
                "description": "mild",
                "uuid": uuid_of("mild"),
                "author": "The team",
            },
        ],
    }
    assert {name for name in first | second if first[name] != second[name]} == {"rule", "id"}
    assert (tmp_path / "alerts/alerts.log").read_text().endswith("sigma.300000: level 5: mild (The team)\n\n")
    assert len((tmp_path / "archives/archives.json").read_bytes().splitlines()) == 1
    outgoing = decode_alert(json.dumps(second).encode(), "1", 0)
    assert outgoing is not None and outgoing.rule_ids == ["300001", "300000"]
    assert responses == ["any0", "mild0"]


def test_xml_rules_still_detect_brute_force_when_sigma_rules_are_loaded(tmp_path: Path) -> None:
    before, _ = play(tmp_path / "before", SigmaLab(), 12)
    after, _ = play(tmp_path / "after", SigmaLab(*RULES), 12)
    for alert in (*before, *after):
        del alert["id"]  # the offset in the file
    assert any(alert["rule"]["level"] >= 10 for alert in before)
    assert [alert for alert in after if "sigma" not in alert["rule"]] == before
    assert len(after) == len(before) + 12


def test_each_event_in_a_batch_triggers_the_active_responses_of_its_xml_and_sigma_rules(
    tmp_path: Path,
) -> None:
    assert play(tmp_path / "tree", SigmaLab(), 2)[1] == ["any0"] * 2
    assert play(tmp_path / "pairs", SigmaLab(*RULES), 2)[1] == ["any0", "mild0"] * 2


def test_a_formatting_error_costs_no_other_event_its_alerts_or_responses(tmp_path: Path) -> None:
    calls = itertools.count()

    def labels(agent: str) -> None:
        if next(calls) == 0:
            raise ValueError("a bug")

    alerts, responses = play(tmp_path, SigmaLab(*RULES), 3, labels=labels)
    assert [alert["rule"]["id"] for alert in alerts] == ["300001"] * 2 and responses.count("mild0") == 2
