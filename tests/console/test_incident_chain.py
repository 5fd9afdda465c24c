"""The order of the hosts in an incident's drawing."""

from __future__ import annotations

from types import SimpleNamespace

from garrison.console.pages.incidents.chain import build_chain
from garrison.web.answers.incidents import HostItem


def test_an_earlier_restart_of_an_agent_does_not_put_its_host_first() -> None:
    plain = {"is_routine": False, "outcome": "", "address": "", "accounts": [], "tactics": [], "rule_id": "1"}
    activities = [
        SimpleNamespace(host=HostItem("001", name), level=level, **plain)
        for name, level in (("quiet", 3), ("db", 3), ("web", 10), ("db", 12))
    ]
    chain = build_chain(SimpleNamespace(activities=activities, rule_id="1", kind=""))
    assert [station.host.name for station in chain.stations] == ["web", "db", "quiet"]
