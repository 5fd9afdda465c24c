"""The content of the weekly report."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any, cast

from msgspec.structs import replace

from garrison.incidents.live.answers import list_incidents
from garrison.incidents.live.case import Case
from garrison.incidents.work import Work
from garrison.notifications.report import ReportSources, build_report
from garrison.outputs.alert import Notice
from garrison.registry.model import Agent
from garrison.vulnerabilities.reports import FleetExposure, ReportPage
from garrison.vulnerabilities.rpc import ShowExposure
from tests.incidents.test_record_store import INCIDENT
from tests.outputs.lab import NOW

AT = NOW.timestamp()
CASES = [
    Case(
        incident=replace(INCIDENT, id=number, customer=customer),
        work=work,
        opened_at=AT - 7200,
        worked_revision=1,
    )
    for number, customer, work in (
        (1, "north", Work(title="<b>bold</b>")),
        (2, "north", Work(status="closed", changed_at=AT - 1800)),
        (3, "south", Work(title="foreign")),
    )
]


def build(customer: str | None) -> Notice:
    async def call_master(request: Any) -> Any:
        return replace(list_incidents(CASES, request, None, AT), gaps=["the node foreign is down"])

    async def execute_command(request: Any) -> Any:
        hosts = len(request.wanted.agents or (1, 2))
        return (
            FleetExposure(hosts=hosts, hosts_without_inventory=3, feed_built=NOW)
            if isinstance(request, ShowExposure)
            else ReportPage([], 0)
        )

    registry = SimpleNamespace(
        agents=lambda: [
            Agent(id=f"00{n}", name=name, ip="any", key="k") for n, name in ((1, "own"), (2, "foreign"))
        ],
        get_customer={"001": "north", "002": "south"}.get,
        list_customers=lambda: ["north", "south"],
    )
    dispatcher = SimpleNamespace(call_master=call_master, execute_command=execute_command)
    sources = ReportSources(cast(Any, dispatcher), cast(Any, registry), lambda agent_id: None)
    return asyncio.run(build_report(sources, customer, AT - 86400, AT, "https://soc.example"))


def test_a_customers_report_has_its_own_numbers_escaped_titles_and_nothing_of_others() -> None:
    report = build("north")
    for text in (
        "Opened: 2 (0 critical, 0 high, 2 medium, 0 low)",
        "Still open: 1 (",
        "1 medium: median 1.5 h",
        "of 1 hosts",
        "own: never connected",
        "This part is partial: ask your provider",
        "https://soc.example/incidents/1",
    ):
        assert text in report.text and text in report.html
    assert "&lt;b&gt;bold" in report.html and "foreign" not in report.text + report.html


def test_the_report_for_all_hosts_names_its_gaps() -> None:
    assert (
        "This part is partial: the node foreign is down" in (text := build(None).text) and "Opened: 3" in text
    )
    assert "This part is partial: 3 hosts have no inventory" in text
