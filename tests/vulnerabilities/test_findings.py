"""Findings of a small fleet: lists, time, decisions, alerts and exports."""

from __future__ import annotations

import json
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any, get_args

import pytest
from msgspec.structs import replace

from garrison.agent.inventory.tables import index_rows_by_key
from garrison.agent.states.table import decode_sync_reply
from garrison.cli.rules.logtest_jsonl import analyze_logs_in_new_session
from garrison.core.errors import Refused
from garrison.hosts.tables import OSINFO, PACKAGES
from garrison.vulnerabilities import exports
from garrison.vulnerabilities.decisions import FindingDecision, from_openvex, to_openvex
from garrison.vulnerabilities.feeds import build_store
from garrison.vulnerabilities.findings import changes, judged
from garrison.vulnerabilities.findings.messages import EventRequest
from garrison.vulnerabilities.reports import ShownSeverity
from garrison.vulnerabilities.rpc import (
    ExplainCve,
    ListCves,
    ListExposedHosts,
    ListFindingRevisions,
    ListFindings,
    ListPackageUpdates,
    ShowExposure,
    ShowFindingTrend,
)
from tests.hosts.lab import line
from tests.hosts.played_host import started_table, synchronize, synchronizing
from tests.ruleset.running import judge_all
from tests.support.reference import full_program
from tests.vulnerabilities.lab import DEBIAN, SOURCES, A, B, C, D, FindingLab, day, deb, make_feed, tracker


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[FindingLab]:
    with FindingLab(tmp_path) as lab:
        lab.use(make_feed(tmp_path))
        lab.host(1, deb("curl", "1-1"), deb("tar", "1-1"))
        lab.host(2, deb("libcurl4", "1-2+b1", "curl (1-2)"), deb("curl", "1") | {"format": "pypi"})
        lab.host(3, deb("curl", "1-2"))
        lab.host(4, deb("curl", "1-1"), os_platform="arch")
        yield lab


def found(lab: FindingLab, **wanted: Any) -> list[tuple[int, str]]:
    return [(int(each.agent), each.cve) for each in lab.ask(ListFindings, **wanted).items]


def decision(cve: str = B, kind: str = "false", **more: Any) -> FindingDecision:
    return FindingDecision(cve=cve, kind=kind, reason="checked", **more)


def test_exploited_cves_are_listed_first_and_findings_are_counted_per_host_and_package_update(
    lab: FindingLab,
) -> None:
    assert [(each.cve, each.hosts) for each in lab.ask(ListCves).items] == [(A, 1), (C, 1), (B, 3)]
    assert lab.ask(ListCves, sort="hosts").items[0].cve == B
    (update,) = lab.ask(ListPackageUpdates).items
    assert (update.source, update.version, update.hosts, update.findings, update.exploited) == (
        "curl",
        "1-3",
        3,
        4,
        1,
    )
    assert [(each.findings, len(each.not_judged)) for each in lab.ask(ListExposedHosts).items] == [
        (3, 0),
        (1, 1),
        (1, 0),
        (0, 1),
    ]
    total = lab.ask(ShowExposure)
    assert (total.findings, total.high, total.cves, total.hosts_affected, total.hosts_not_judged) == (
        5,
        4,
        3,
        3,
        1,
    )


@pytest.mark.parametrize("query", [ListCves, ListFindings, ListExposedHosts, ListPackageUpdates])
def test_each_list_names_the_hosts_that_were_not_judged(lab: FindingLab, query: Any) -> None:
    exposures = lab.ask(ListExposedHosts).items
    expected = {host.agent: host.not_judged for host in exposures if host.not_judged}
    page = lab.ask(query, agents=[*(int(host.agent) for host in exposures), 99], with_gaps=True)
    assert len(expected) == 2 and page.not_judged == expected | {
        "099": ["No inventory is known for that time."]
    }
    fleet = lab.ask(query, frozenset({1, 2, 98, 99}))
    assert fleet.hosts_without_inventory == 2
    assert (fleet.hosts, fleet.hosts_not_judged, fleet.not_judged) == (4, 1, None)


def test_findings_are_filtered_and_paged(lab: FindingLab) -> None:
    lab.host(5, deb("curl", "1-2"))
    assert [each for offset in range(7) for each in found(lab, offset=offset, limit=1)] == found(lab)
    assert found(lab, exploited=True) == found(lab, search="overFLOW") == found(lab, cve=A) == [(1, A)]
    assert found(lab, severity=["low"]) == found(lab, package="tar") == [(1, C)]
    assert found(lab, agents=[2, 9]) == [(2, B)] and found(lab, agents=[]) == []
    lab.apply(erased=[1, 2, 3])
    assert found(lab) == [(5, B)]


def test_finding_start_date_is_reset_only_if_a_fixed_package_version_was_installed_in_between(
    lab: FindingLab,
) -> None:
    lab.update(1, "curl", "1-1", "1-2", day(2))
    lab.update(1, "curl", "1-2", "1-1", day(4))
    assert {each.cve: each.since for each in lab.ask(ListFindings, agents=[1], package="curl").items} == {
        A: day(4),
        B: day(0),
    }
    assert lab.ask(ListFindings, cve=A, as_of=day(1)).items[0].since == day(0)
    assert lab.ask(ExplainCve, agents=[1], cve=A, as_of=day(3)).reason == "curl 1-2 is the fixed version."
    assert [each.findings for each in lab.ask(ShowFindingTrend, days=12).days] == [0, 5, 5, 4, 4, *[5] * 7]


def test_a_kernel_finding_stays_open_until_the_reboot(lab: FindingLab) -> None:
    lab.host(
        5,
        *(
            deb(f"linux-image-6.1.0-{n}-amd64", f"6.1.{n}-1", f"linux-signed-amd64 (6.1.{n}+1)")
            for n in (1, 2, 3)
        ),
    )
    lab.alerts()
    lab.put(5, OSINFO, day(1), **DEBIAN | {"release": "6.1.0-2-amd64"})
    running, *idle = lab.ask(ExplainCve, agents=[5], cve=D).packages
    assert (running.version, running.finding.since, {each.verdict for each in idle}) == (
        "6.1.2-1",
        day(0),
        {"not affected"},
    )
    assert lab.alerts() == []
    lab.put(5, OSINFO, day(2), **DEBIAN | {"release": "6.1.0-3-amd64"})
    assert lab.alerts() == [("005", D, "Solved")]


def test_a_query_for_past_findings_uses_the_current_feed_unless_the_historical_one_is_chosen(
    lab: FindingLab,
) -> None:
    lab.alerts()
    lab.use(
        make_feed(lab.root, {"debian/tracker.json": tracker(curl={A: "1-2", B: "1-3"}, tar={D: ""})}), day(5)
    )
    assert found(lab, package="tar", as_of=day(3)) == [(1, D)]
    assert found(lab, package="tar", as_of=day(3), knowledge="then") == [(1, C)]
    assert lab.alerts() == [("001", D, "Active"), ("001", C, "Solved")]
    with pytest.raises(Refused, match="had no feed"):
        found(lab, as_of=day(-1), knowledge="then")


@pytest.mark.parametrize(
    ("scope", "closed"),
    [
        ({}, [1, 2, 3]),
        ({"group": "web"}, [1, 2]),
        ({"group": "gone"}, []),
        ({"agent": "003"}, [3]),
        ({"package": "libcurl4"}, [2]),
        ({"package": "curl", "version": "1-2"}, [3]),
        ({"package": "pkg:deb/debian/curl?distro=debian-12", "version": "1-2"}, [3]),
        ({"kind": "accepted", "until": day(10).date()}, [1, 2, 3]),
        ({"kind": "accepted", "until": day(9).date()}, []),
    ],
)
def test_triage_decision_closes_only_the_findings_within_its_scope(
    lab: FindingLab, scope: dict[str, Any], closed: list[int]
) -> None:
    before = lab.ask(ListFindingRevisions)
    lab.decide(decision(**scope))
    assert sorted(found(lab, state="decided")) == [(agent, B) for agent in closed]
    assert len(found(lab)) == len(lab.alerts()) == 5 - len(closed)
    assert [
        int(agent) for agent, digest in lab.ask(ListFindingRevisions).items() if before[agent] != digest
    ] == closed
    assert from_openvex(to_openvex([decision(**scope)], "me", day(0))) == ([decision(**scope)], 0)


def test_third_party_openvex_statements_are_imported_as_triage_decisions() -> None:
    def said(cve: str, product: str, status: str = "not_affected", **more: str) -> dict[str, Any]:
        return {
            "vulnerability": {"name": cve},
            "products": [{"@id": product}],
            "status": status,
            "impact_statement": "checked",
            **more,
        }

    rpm = "pkg:rpm/redhat/curl@1-1?epoch=2"
    statements = [
        said(A, rpm, "affected", timestamp="2026-02-01T00:00:00Z"),
        said(A, rpm),
        said(B, rpm),
        said(C, "pkg:oci/curl"),
    ]
    document = {"timestamp": "2026-01-01T00:00:00Z", "statements": statements}
    assert from_openvex(document) == (
        [decision(B, "not_affected", package="pkg:rpm/redhat/curl", version="2:1-1")],
        3,
    )
    with pytest.raises(Refused, match=r"statements\[0\].status"):
        from_openvex(document | {"statements": [said(A, rpm, "fine")]})


def test_each_new_or_solved_finding_raises_exactly_one_alert(
    lab: FindingLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(changes, "MAX_BATCH", 1)
    monkeypatch.setattr(changes, "MAX_FIRST_SCAN_ALERTS", 1)
    assert lab.alerts() == [("001", A, "Active"), ("002", B, "Active"), ("003", B, "Active")]
    lab.update(1, "curl", "1-1", "1-2", day(1))
    lab.put(2, PACKAGES, **deb("tar", "1-1"))
    lab.update(3, "curl", "1-2", "1-3vendor1", day(1))
    assert lab.alerts() == [("001", A, "Solved"), ("002", C, "Active")]
    assert lab.alerts() == []


def test_findings_per_host_are_capped_and_the_overflow_is_reported(
    lab: FindingLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(judged, "MAX_HOST_FINDINGS", 4)
    lab.host(5, *(deb("curl", f"0.{number}") for number in range(9)))
    (host,) = lab.ask(ListExposedHosts, agents=[5]).items
    assert host.findings == 4 and "over 4 findings" in host.not_judged[0]


def test_findings_are_exported_as_csv_and_cyclonedx(lab: FindingLab) -> None:
    lab.decide(decision())
    (finding,) = lab.ask(ListFindings, agents=[2], state="all").items
    assert (
        exports.to_csv([replace(finding, package="=cmd")])
        .splitlines()[1]
        .startswith(f"{B},'=cmd,1-2+b1,amd64,1-3,High".encode())
    )
    (entry,) = exports.to_cyclonedx([finding], "web-2", *lab.ask(ListExposedHosts, agents=[2]).items, day(0))[
        "vulnerabilities"
    ]
    assert entry["affects"] == [{"ref": "pkg:deb/debian/libcurl4@1-2%2Bb1?arch=amd64&distro=debian-12"}]
    assert entry["analysis"] == {"state": "false_positive", "detail": "checked"}
    assert (
        exports.to_vulnerability_index_document(finding)["vulnerability"]["scanner"]["condition"]
        == "Package less than 1-3"
    )


def test_finding_events_match_the_wazuh_rule_for_their_severity_and_status(lab: FindingLab) -> None:
    (finding,) = lab.ask(ListFindings, cve=A).items
    events = [exports.to_alert_event(finding, "Solved")]
    events += [
        exports.to_alert_event(replace(finding, severity=each), "Active") for each in get_args(ShownSeverity)
    ]
    rules = [
        analyze_logs_in_new_session(full_program(), [each], "vulnerability-detector")["rule_id"]
        for each in events
    ]
    assert rules == ["23502", "23504", "23503", "23504", "23505", "23506"]


def test_kernel_cve_is_reported_only_on_hosts_that_run_the_vulnerable_kernel(lab: FindingLab) -> None:
    for agent, running in ((5, 1), (6, 3), (7, 1)):
        lab.host(
            agent, deb("linux-image-6.1.0-1-amd64", "6.1.1-1", "linux"), release=f"6.1.0-{running}-amd64"
        )
    assert found(lab, cve=D) == [(5, D), (7, D)]


def test_unrated_cves_rank_above_low_severity_ones_and_fixable_cves_come_first_among_equals(
    lab: FindingLab,
) -> None:
    source = tracker(tar={A: "1-2", B: "", C: ""})
    for cve in (A, B):
        source["tar"][cve]["releases"]["bookworm"]["urgency"] = "not yet assigned"
    lab.use(make_feed(lab.root / "unrated", {"debian/a.json": source}), day(1))
    assert [each.cve for each in lab.ask(ListCves).items] == [A, B, C]


def test_a_feed_update_raises_alerts_per_host_even_if_hosts_have_identical_packages(
    lab: FindingLab,
) -> None:
    packages = deb("linux-image-6.1.0-2-amd64", "6.1.4-1", "linux"), deb("tar", "1-1"), deb("curl", "1-1")
    lab.host(5, *packages)
    lab.host(6, *packages, release="6.1.0-2-amd64")
    lab.alerts()
    lab.update(3, "curl", "1-2", "1-3", day(1))
    source = tracker(curl={A: "1-2", B: "1-3"}, linux={D: "6.1.5-1"})
    lab.use(make_feed(lab.root / "next", {"debian/a.json": source}), day(2))
    assert lab.alerts() == [
        ("001", C, "Solved"),
        ("003", B, "Solved"),
        ("005", C, "Solved"),
        ("006", D, "Active"),
        ("006", C, "Solved"),
    ]


def test_cve_explanation_reports_that_a_package_with_too_many_cves_cannot_be_assessed(
    lab: FindingLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(build_store, "MAX_STATEMENTS", 1)
    lab.use(make_feed(lab.root / "crowded", warnings=[]), day(1))
    assert lab.ask(ExplainCve, agents=[1], cve=A).reason.startswith("curl cannot be judged")


def alerts_during_sync(
    lab: FindingLab, agent: int, packages: list[dict[str, str]]
) -> list[tuple[str, str, str]]:
    """Return the alerts of a master that compares after every message."""
    steps = synchronizing(lab, agent, started_table("packages", packages))
    return [alert for _ in steps for alert in lab.alerts()]


def curl_family(version: str) -> list[dict[str, str]]:
    return [deb(f"curl-{n}", version, "curl") for n in range(7)] + [deb(f"other-{n}", "1") for n in range(9)]


def test_an_inventory_sync_raises_alerts_only_for_the_net_change_in_findings_once_it_ends(
    lab: FindingLab,
) -> None:
    lab.host(5)
    lab.alerts()
    assert alerts_during_sync(lab, 5, curl_family("1-1")) == [("005", A, "Active"), ("005", B, "Active")]
    assert alerts_during_sync(lab, 5, curl_family("1-2")) == [("005", A, "Solved")]
    assert [each["package"]["binary_count"] for each in lab.events] == [7]


def test_interrupted_inventory_sync_raises_no_solved_alert_and_marks_the_host_incomplete(
    lab: FindingLab,
) -> None:
    lab.host(5)
    synchronize(lab, 5, "packages", curl_family("1-1"))
    lab.alerts()
    for _ in synchronizing(lab, 5, started_table("packages", [deb("curl", "1-2")])):
        break
    assert found(lab, agents=[5]) == [] == lab.alerts()
    assert "not sent all" in lab.ask(ListExposedHosts, agents=[5]).items[0].not_judged[0]
    assert alerts_during_sync(lab, 5, [deb("curl", "1-2")]) == [("005", A, "Solved")]


def test_alerts_delayed_by_a_stalled_inventory_sync_are_raised_at_the_third_integrity_check(
    lab: FindingLab,
) -> None:
    lab.alerts()
    check = started_table("packages", [deb("vim", "1")]).start_integrity_check(1)
    alerts = [lab.send(3, check) and lab.alerts() for _ in range(3)]
    assert alerts == [[], [], [("003", B, "Solved")]]


@pytest.mark.parametrize("has_checks", [True, False])
def test_slow_first_scan_raises_at_most_20_alerts_and_reports_the_omitted_count(
    lab: FindingLab, has_checks: bool
) -> None:
    source = tracker(**{f"p{n}": {f"CVE-2026-1{n:03}": ""} for n in range(30)})
    lab.use(make_feed(lab.root / "many", {"debian/a.json": source}), day(1))
    lab.host(5)
    lab.alerts()
    packages = [deb(f"p{n}", "1-1") for n in range(30)]
    if has_checks:
        alerts = alerts_during_sync(lab, 5, packages)
    else:
        messages = [line("d:syscollector", type="program", ID=7, program=each) for each in packages]
        messages.append(line("d:syscollector", type="program_end", ID=7))
        alerts = [alert for message in messages if lab.send(5, message) for alert in lab.alerts()]
    assert len(alerts) == 20 and [each.get("omitted") for each in lab.events] == [None] * 19 + [10]


def test_alerts_over_the_per_host_limit_are_omitted_and_their_number_is_reported(
    lab: FindingLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(changes, "MAX_HOST_ALERTS", 1)
    lab.alerts()
    lab.update(1, "curl", "1-1", "1-3", day(1))
    assert lab.engine.handle_request(EventRequest(lab.context, lab.cursor)).omitted == {"001": 1}
    assert lab.alerts() == [("001", A, "Solved")] and lab.events[0]["omitted"] == 1


def test_source_package_finding_is_solved_only_when_its_last_vulnerable_binary_is_gone(
    lab: FindingLab,
) -> None:
    lab.put(3, PACKAGES, **deb("libcurl4", "1-2", "curl"))
    lab.alerts()
    lab.update(3, "curl", "1-2", "1-3", day(1))
    assert lab.alerts() == []
    lab.delete(3, PACKAGES, **deb("libcurl4", "1-2", "curl"))
    assert lab.alerts() == [("003", B, "Solved")]


def test_a_finding_that_becomes_critical_or_exploited_raises_an_alert(lab: FindingLab) -> None:
    def use(number: int, urgency: str, *exploited: str) -> list[tuple[str, str | None]]:
        source = tracker(tar={C: ""})
        source["tar"][C]["releases"]["bookworm"]["urgency"] = urgency
        listed = [
            {"cveID": cve, "vulnerabilityName": "x", "dateAdded": "2020-01-01"} for cve in (D, *exploited)
        ]
        catalog = SOURCES["kev/catalog.json"] | {"vulnerabilities": listed}
        lab.use(
            make_feed(lab.root / str(number), {"debian/a.json": source, "kev/a.json": catalog}), day(number)
        )
        lab.alerts()
        return [(each["status"], each.get("escalation")) for each in lab.events]

    use(1, "low")
    assert use(2, "medium") == []
    assert use(3, "medium", C) == [("Active", "exploited")]
    (verdict,) = judge_all(
        [(b"vulnerability-detector", json.dumps({"vulnerability": lab.events[0]}).encode())]
    )
    assert verdict.level == 12
    assert use(4, "critical", C) == [("Active", "critical")]
    assert use(5, "low") == []


@pytest.mark.parametrize(
    ("product", "closed"),
    [
        ("pkg:apk/alpine/curl", []),
        ("pkg:deb/ubuntu/curl", []),
        ("pkg:rpm/debian/curl", []),
        ("pkg:generic/curl", []),
        ("pkg:deb/debian/curl?distro=trixie", []),
        ("pkg:deb/debian/curl?distro=unheard", []),
        ("pkg:deb/debian/curl?arch=arm64", []),
        ("pkg:deb/debian/curl?os_distro=bullseye&os_name=debian&os_version=11", []),
        ("pkg:deb/debian/curl?os_distro=trixie", []),
        ("pkg:deb/debian/curl?distro=debian&distro_version=11", []),
        ("pkg:deb/debian/curl?distro=debian&distro_version=12&arch=any", [1, 2, 3]),
        ("pkg:deb/debian/curl", [1, 2, 3]),
        ("pkg:deb/debian/curl?arch=source&distro=bookworm", [1, 2, 3]),
        ("pkg:deb/debian/curl@1-2?arch=amd64&distro=debian-12.5", [3]),
    ],
)
def test_openvex_statement_applies_only_to_its_package_type_vendor_and_release(
    lab: FindingLab, product: str, closed: list[int]
) -> None:
    statement = {
        "vulnerability": {"name": B},
        "products": [{"@id": product}],
        "status": "not_affected",
        "impact_statement": "checked",
    }
    lab.decide(*from_openvex({"timestamp": "2026-01-01T00:00:00Z", "statements": [statement]})[0])
    assert sorted(found(lab, state="decided")) == [(agent, B) for agent in closed]


@pytest.mark.parametrize(
    ("name", "cell"), [(" =1", "' =1"), ("a;+1", "a;'+1"), ("a\t@b", "a\t'@b"), ("-1", "'-1")]
)
def test_csv_export_escapes_spreadsheet_formula_injection_anywhere_in_a_cell(
    lab: FindingLab, name: str, cell: str
) -> None:
    (finding,) = lab.ask(ListFindings, cve=A).items
    assert f"{A},{cell}," in exports.to_csv([replace(finding, package=name)]).decode()


def test_alert_names_the_binary_package_that_has_the_source_package_name_and_lists_all_binaries(
    lab: FindingLab,
) -> None:
    lab.alerts()
    lab.host(5, *(deb(name, "1-2", "curl") for name in ("a-curl", "curl", "libcurl4")))
    lab.alerts()
    (event,) = lab.events
    assert (event["package"]["name"], event["package"]["binaries"]) == (
        "curl",
        ["a-curl", "curl", "libcurl4"],
    )


def test_the_alert_limit_for_a_hosts_first_scan_does_not_apply_to_packages_installed_later(
    lab: FindingLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.alerts()
    monkeypatch.setattr(changes, "MAX_FIRST_SCAN_ALERTS", 0)
    lab.put(3, PACKAGES, day(1), **deb("tar", "1-1"))
    assert lab.alerts() == [("003", C, "Active")]


def test_a_scan_for_new_findings_stops_at_the_host_batch_limit_even_if_it_raised_no_alert(
    lab: FindingLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.alerts()
    monkeypatch.setattr(changes, "MAX_BATCH", 2)
    for agent in (1, 2, 3):
        lab.put(agent, PACKAGES, **deb("vim", "1"))
    assert lab.engine.handle_request(EventRequest(lab.context, lab.cursor)).cursor.last_agent == 2


def test_triage_decision_with_an_unsupported_purl_suppresses_no_findings(lab: FindingLab) -> None:
    lab.decide(decision(package="pkg:npm/curl"))
    assert found(lab, state="decided") == []


def test_package_scan_during_an_inventory_sync_raises_no_solved_alert_until_the_sync_ends(
    lab: FindingLab,
) -> None:
    lab.host(5)
    synchronize(lab, 5, "packages", [deb("curl", "1-1")])
    lab.alerts()
    table = started_table("packages", [deb("curl", "1-2")])
    lab.send(5, table.start_integrity_check(1))
    lab.send(
        5, *table.apply_scan(index_rows_by_key("packages", [deb("curl", "1-2"), deb("vim", "1")]), day(0))
    )
    assert found(lab, agents=[5]) == [] == lab.alerts()
    assert [alert for _ in synchronizing(lab, 5, table) for alert in lab.alerts()] == [("005", A, "Solved")]


def test_first_inventory_sync_spanning_several_checks_raises_alerts_only_when_complete(
    lab: FindingLab,
) -> None:
    lab.host(5)
    lab.alerts()
    table = started_table("packages", curl_family("1-1"))
    rows = table.encode_requested_rows_or_checksums(
        decode_sync_reply(lab.send(5, table.start_integrity_check(1)).answers[0][1].removeprefix(b"#!-"))
    )
    for number in range(2, 6):
        lab.send(5, *islice(rows, 3), table.start_integrity_check(number))
        assert lab.alerts() == []
    lab.send(5, *rows)
    assert lab.alerts() == [("005", A, "Active"), ("005", B, "Active")]
