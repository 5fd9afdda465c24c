"""The labels that alerts show; an agent with only hidden ones has an empty object."""

from __future__ import annotations

import pytest

from garrison.alerts.labels import Labels, filter_visible_labels, parse_keepalive_labels
from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from tests.alerts.samples import event, verdict
from tests.support.records import build_alert_object

LINES = '"env.tier":prod\n!"owner":ana\n#"_agent_ip":10.0.0.5\n"_x":y\nnot a label\n"broken\n"empty":'


@pytest.mark.parametrize(
    ("text", "shows_hidden", "expected"),
    [
        (LINES, False, (("env.tier", "prod"), ("empty", ""))),
        (LINES, True, (("env.tier", "prod"), ("owner", "ana"), ("empty", ""))),
        ('!"owner":ana', False, ()),
        ('#"_agent_ip":10.0.0.5\n"_x":y', False, None),
        ("", False, None),
        ('"a":b":c', False, (("a", 'b":c'),)),
    ],
)
def test_labels_are_parsed_from_a_keepalive(text: str, shows_hidden: bool, expected: Labels | None) -> None:
    assert parse_keepalive_labels(text, include_hidden=shows_hidden) == expected


def test_hidden_and_underscore_prefixed_labels_are_filtered_out() -> None:
    labels = [("a", "1", False), ("b", "2", True), ("_c", "3", False)]
    assert filter_visible_labels(labels, include_hidden=False) == (("a", "1"),)
    assert filter_visible_labels([], include_hidden=False) is None


@pytest.mark.parametrize(
    ("labels", "expected"),
    [(None, {}), ((), {"labels": {}}), ((("a.b", "1"),), {"labels": {"a": {"b": "1"}}})],
)
def test_alerts_contain_the_labels_of_their_agent(labels: Labels | None, expected: dict[str, object]) -> None:
    context = Context(manager_name="vm", labels=lambda identity: labels)
    subject = event(agent_id=b"001")
    agent = build_alert_object(verdict(subject), context, "1.0")["agent"]
    assert agent == {"id": "001", **expected}
    assert (b'"labels"' in RecordFormatter(SinkPlan(), context).format_alert(verdict(subject), "1.0")) == (
        labels is not None
    )


def test_an_alert_shows_all_labels_of_a_large_set() -> None:
    text = "\n".join(f'"key{number}":{"v" * 100}' for number in range(100))
    found = parse_keepalive_labels(text)
    assert found is not None and len(found) == 100
    context = Context(manager_name="vm", labels=lambda identity: found)
    assert build_alert_object(verdict(event(agent_id=b"001")), context, "1.0")["agent"]["labels"] == dict(
        found
    )
