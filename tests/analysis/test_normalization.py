"""The normalized fields of events, a site's mappings, and the rules that read them. The examples are the guide's."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.explain import explain_as_lines
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, SourceFile, Thresholds, apply_ruleset_file_changes
from garrison.analysis.trace import TracingAnalyzer
from garrison.core.ecs import FIELDS
from garrison.core.errors import RuleError
from garrison.ruleset import PRODUCTS
from garrison.silences.conditions import Condition, list_offered_conditions, render_condition
from tests.analysis.intel.lab import Site, make_feed, make_intel, sshd
from tests.analysis.lab import AT, child, told
from tests.ruleset.test_layers import stock_program
from tests.ruleset.test_samples import expanded, samples
from tests.ruleset.test_sprays import SOURCE, WRONG, graph, windows_login
from tests.sigma.lab import windows
from tests.support.places import write_database
from tests.support.reference import reference_path, with_stock_set
from tests.support.starter import starter_program, starter_source

GUIDE = (Path(__file__).parents[2] / "docs/normalization.md").read_text()
DOOR_LOG, DOOR, RULES = re.findall(r"```(?:log|xml)\n(.*?)\n```", GUIDE, re.DOTALL)[:3]
ASA = "%ASA-6-302013: Built outbound TCP connection 7 for wan:203.0.113.9/443 (203.0.113.9/443) to lan:10.0.0.5/5001"

with_and_without_stock = pytest.mark.parametrize(
    "has_stock", [False, pytest.param(True, marks=pytest.mark.long)]
)


@cache
def compile_site(has_stock: bool, decoders: str = DOOR, rules: str = "") -> Program:
    files = {"etc/decoders/door.xml": decoders.encode(), "etc/rules/own.xml": rules.encode()}
    return compile_program(
        apply_ruleset_file_changes(with_stock_set() if has_stock else starter_source(), files)
    )


def door(result: str = "refused", user: str = "ana", address: str = SOURCE) -> str:
    return DOOR_LOG.replace("refused", result).replace("ana", user).replace(SOURCE, address)


def list_rule_ids(site: Site, *logs: str) -> list[int]:
    return [
        int(alert["rule"]["id"]) for log in logs for alert in site.alert(log, "f" if "<Event" in log else "1")
    ]


def normalize(program: Program, log: str, queue: str = "2") -> dict[str, str]:
    verdict = Analyzer(program, host_name=b"m").analyze(Arrival(queue, b"192.0.2.7", log.encode(), AT))
    return {name: value.decode() for name, value in verdict.ecs.items()}


@with_and_without_stock
def test_a_mapping_alone_gives_an_appliance_the_family_of_logins(has_stock: bool, tmp_path: Path) -> None:
    def play(*logs: str) -> list[int]:
        intel = make_intel(make_feed("bad", "192.0.2.66"), databases=[places])
        return list_rule_ids(Site(intel, compile_site(has_stock)), *logs)

    places = write_database(tmp_path / "city")
    assert play(*[door()] * 7) == [207011]
    assert play(*[door()] * 8, door("ok"))[:3] == [207011, 204900, 204901]
    assert {207000, 207003} < set(play(*(door(user=f"user{number}") for number in range(6)), door("ok")))
    assert 208103 in play(door("ok", address="198.51.100.7"), door("ok"))
    assert play(door("ok", address="192.0.2.66")) == [207012, 208001]
    assert 207001 in play(*[door(address="unknown")] * 8) and 204900 in play(*[door(user="")] * 8)
    assert play(*[door("later"), door().replace("=login", "=open")] * 8) == []


@with_and_without_stock
def test_one_rule_counts_the_events_of_all_products_and_hides_no_other(has_stock: bool) -> None:
    logs = [door(user="backup"), windows_login("backup", WRONG), graph("ana", WRONG), graph("backup", WRONG)]
    without = list_rule_ids(Site(make_intel(), compile_site(has_stock)), *logs)
    ids = list_rule_ids(Site(make_intel(), program := compile_site(has_stock, rules=RULES)), *logs)
    assert sorted(ids) == sorted([100200, 100200, 100201, *without])
    for log in (logs[0], logs[-1]):
        traced = TracingAnalyzer(program, host_name=b"m").analyze_traced(Arrival("1", b"x", log.encode(), AT))
        assert "Rule " in explain_as_lines(*traced)[0]


def test_a_proxy_never_stands_in_for_the_mapped_client(tmp_path: Path) -> None:
    site = Site(make_intel(databases=[write_database(tmp_path / "city")]), compile_site(False))
    proxy = " srcip=198.51.100.7"
    assert list_rule_ids(site, *[door(address="-") + proxy] * 8) == [207011, 207001]
    assert site.alert(door("ok") + proxy)[0]["GeoLocation"]["ip"] == SOURCE


def test_a_sites_mapping_of_a_known_product_keeps_its_rules() -> None:
    outcome = '<set field="event.outcome">failure</set></product>'
    copies = "".join(PRODUCTS[f"products/{name}.xml"].decode() for name in ("azure", "windows"))
    logs = graph("ana", WRONG), windows_login("ben", WRONG)
    own = list_rule_ids(Site(make_intel(), compile_site(False, copies.replace("</product>", outcome))), *logs)
    assert own == list_rule_ids(Site(make_intel()), *logs) != []


@pytest.mark.parametrize(("user", "is_reported"), [("user4", True), ("cem", False)])
def test_a_silence_of_a_spray_tests_the_guessed_account(user: str, is_reported: bool) -> None:
    silence = child(100001, render_condition(Condition("user.name", "=", user)), 'level="0"', "207003")
    site = Site(make_intel(), compile_site(False, rules=f'<group name="a,">{silence}</group>'))
    logs = graph("cem", 0), *(graph(f"user{number}", WRONG) for number in range(5))
    assert (207003 in list_rule_ids(site, *logs)) == is_reported


def test_a_count_across_agents_reads_the_fields_on_the_master() -> None:
    rules = RULES.replace("<same_field>", "<global_frequency /><same_field>")
    site = Site(make_intel(), compile_site(False, rules=rules))
    logs = (
        door(user="backup"),
        graph("backup", WRONG),
        sshd(f"Failed password for backup from {SOURCE} port 1 ssh2"),
    )
    alerts = [alert for number, log in enumerate(logs, 1) for alert in site.alert(log, agent=f"00{number}")]
    assert (alerts[-1]["rule"]["id"], alerts[-1]["normalized"]["source"]) == (
        "100201",
        {"ip": SOURCE, "port": 1},
    )


@pytest.mark.long
def test_a_silence_of_a_stock_rule_tests_an_address_that_only_the_starter_decodes() -> None:
    log = "7: *Nov 25 10:00:00.1: %SEC_LOGIN-4-LOGIN_FAILED: Login failed [user: ben] [Source: {}] [localport: 22]"
    (alert,) = Site(make_intel(), stock_program()).alert(log.format(SOURCE))
    condition = Condition("source.ip", "=", SOURCE)
    assert condition in list_offered_conditions(alert)
    silence = child(100001, render_condition(condition), 'level="0"', alert["rule"]["id"])
    site = Site(make_intel(), compile_site(True, rules=f'<group name="a,">{silence}</group>'))
    assert list_rule_ids(site, *[log.format(SOURCE)] * 8) == []
    assert list_rule_ids(site, *[log.format("192.0.2.8")] * 8)[-1] == 204900


@pytest.mark.long
def test_the_stock_set_and_rules_on_the_fields_change_no_value_of_any_sample() -> None:
    programs = starter_program(), stock_program(), compile_site(False, rules=RULES)
    analyzers, changes = [Analyzer(program, host_name=b"m") for program in programs], []
    for number, param in enumerate(samples()):
        place, log = expanded(param.values[0])[-1]
        arrival = Arrival(param.values[0].get("queue", "1"), place, log, AT + 4_000 * number)
        alone, beside, ahead = (analyzer.analyze(arrival).ecs.items() for analyzer in analyzers)
        changes += [(param.id, change) for change in (alone - beside) | (alone ^ ahead)]
    assert not changes, str(changes)


@with_and_without_stock
def test_the_reference_logins_have_their_address_user_and_host(has_stock: bool) -> None:
    program, sites = compile_site(has_stock), reference_path("cases/sites")
    for log in (sites / "33-fields-beside-the-stock-set/logins.log").read_text().splitlines():
        fields = normalize(program, log)
        assert (fields["source.ip"], fields["user.name"][:3], fields["event.outcome"]) == (
            SOURCE,
            "ana",
            "failure",
        ), log
    logs = (sites / "34-device-is-its-own-host/guesses.log").read_text().splitlines()
    assert [normalize(program, log)["host.name"] for log in logs] == ["fw1", "192.0.2.7", "192.0.2.7", "sw2"]
    (tests,) = (sites / "35-the-right-end/tests").iterdir()
    _, vpn, vcenter = (normalize(program, json.loads(line)["log"]) for line in tests.read_text().splitlines())
    assert (vpn["source.ip"], vcenter["user.name"]) == ("2001:db8::9", "root")


@with_and_without_stock
def test_the_source_of_an_outbound_connection_is_the_inner_host(has_stock: bool, tmp_path: Path) -> None:
    intel = make_intel(make_feed("bad", SOURCE), databases=[write_database(tmp_path / "city")])
    alert = Site(intel, compile_site(has_stock)).alert(ASA)[-1]
    assert alert["rule"]["id"] == "208002" and "GeoLocation" not in alert
    assert alert["normalized"]["source"] == {"ip": "10.0.0.5", "port": 5001}
    assert alert["normalized"]["destination"] == {"ip": alert["DestinationGeoLocation"]["ip"], "port": 443}


def test_a_process_of_windows_has_plain_values_and_its_parent() -> None:
    names = {"NewProcessName": r"C:\a\b.exe", "ParentProcessName": r"C:\p.exe", "CommandLine": 'b "c"'}
    fields = normalize(
        starter_program(), windows(4688, "Security", NewProcessId="0x10", ProcessId="0x4", **names), "f"
    )
    process = [value for name, value in fields.items() if name.startswith("process.")]
    assert process == ["b.exe", r"C:\a\b.exe", 'b "c"', "16", "p.exe", r"C:\p.exe", "4"]


def test_the_failure_that_completes_a_spray_keeps_its_own_user() -> None:
    site = Site(make_intel())
    list_rule_ids(site, graph("cem", 0), *(graph(f"user{number}", WRONG) for number in range(4)))
    verdict = site.judge(graph("last", WRONG))[0]
    assert (verdict.rule.id, verdict.ecs["user.name"], verdict.ecs["event.outcome"]) == (
        207003,
        b"last",
        b"failure",
    )


def test_a_sites_product_replaces_the_shipped_one_and_can_fill_each_field() -> None:
    values: dict[str, Any] = {"text": "a", "address": "::1", "number": "7", "hashes": "a" * 32}
    wanted = {name: values.get(field.type, "2026-11-25T10:00:00.000Z") for name, field in FIELDS.items()}
    wanted |= {"event.category": "web", "event.outcome": "success"}
    lines = "".join(f'<set field="{name}">{value}</set>' for name, value in wanted.items())
    program = compile_site(
        False, f'<product name="cisco.asa"><when decoder="json">own</when>{lines}</product>'
    )
    assert list(normalize(program, '{"own":1}').items()) == list(wanted.items())
    assert normalize(program, ASA)["event.dataset"] == "cisco-firewall"


def test_a_strict_alert_lacks_the_member() -> None:
    site = Site(
        make_intel(), compile_program(replace(starter_source(), thresholds=Thresholds(is_strict=True)))
    )
    (alert,) = site.alert(graph("ana", WRONG))
    assert "normalized" not in alert and site.judge(graph("ana", 0))[0].ecs["user.name"] == b"ana"


@pytest.mark.parametrize(
    ("old", "new", "line", "words"),
    [
        ('"source.ip"', '"srcip"', 8, "did you mean source.ip?"),
        (">failure<", ">failed<", 11, "one of failure, success"),
        ('if="event', 'iff="event', 10, "unknown attribute 'iff'"),
        ("result=ok", "result!=no", 12, "unknown form"),
        ('decoder="door"', 'decoder="dor"', 6, "decoder 'dor' is unknown"),
        ('<when decoder="door" />', "", 6, "names no events"),
        ("</product>", "<time_zone>CET</time_zone></product>", 13, "+08:00"),
        (
            "</product>",
            '</product><product name="door"><when decoder="door" /></product>',
            13,
            "defined twice",
        ),
    ],
)
def test_an_error_in_a_product_names_its_file_and_line(old: str, new: str, line: int, words: str) -> None:
    with pytest.raises(RuleError) as error:
        compile_program(Source(decoders=(SourceFile(path="door.xml", text=DOOR.replace(old, new).encode()),)))
    (fault,) = error.value.faults
    assert (fault.path, fault.line) == ("door.xml", line) and words in f"{fault.found} {fault.expected}"


def test_a_misspelled_field_in_a_rule_is_an_error() -> None:
    assert (
        "'source.ipp' is no normalized field"
        in told(child(101, '<field name="@ecs.source.ipp">a</field>'))[0]
    )
    assert not told(child(101, "<match>@ecs.example.org</match>"))
