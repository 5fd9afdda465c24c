"""The starter layer adds to the verdict of the site's tree, and no rule set takes an alert away."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

import pytest

from garrison.alerts.record import Context, RecordFormatter
from garrison.alerts.response import ActiveResponseSelector, ResponseOrder
from garrison.alerts.sink import AlertSink, SinkPlan
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.explain import explain_as_lines
from garrison.analysis.native import Arrivals
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, Thresholds, apply_ruleset_file_changes
from garrison.analysis.starter import is_stock_rule
from garrison.analysis.trace import TracingAnalyzer, format_debug_lines
from garrison.cli.rules.cases import analyze_logs, find_failed_test_expectations, parse_rule_test_case
from garrison.cli.rules.logtest_jsonl import analyze_logs_in_new_session
from garrison.config.model import ManagerConfig, RespondingConfig, ResponseConfig
from garrison.demo.break_in import ATTACKER, HOSTS, list_attack_steps
from garrison.history.rehearsal.changes import merge_node_backtest_reports
from garrison.history.rehearsal.detector import Detector
from garrison.history.rehearsal.period import ReplayPeriod
from garrison.history.rehearsal.replay import RulesetReplay
from garrison.incidents.grouping.signals import collect_signals
from garrison.pipeline.events import EventPipeline
from garrison.pipeline.response_orders import ActiveResponseTrigger
from garrison.ruleset import FOLDER
from tests.analysis.lab import AT, child, rule
from tests.correlation.lab import Session, exchange, make_master
from tests.incidents.lab import Site
from tests.sigma import lab as sigma
from tests.support.clock import FakeClock
from tests.support.json_lines import read_rows
from tests.support.played import played
from tests.support.records import build_alert_object
from tests.support.reference import reference_path, with_stock_set
from tests.support.starter import starter_program

HEAD = "Nov 25 10:00:00 gate "
GUESS = HEAD + "sshd[9]: Failed password for till from 203.0.113.9 port 4242 ssh2"
"""The starter rule 200104 has level 5, and 200110 counts eight of them at level 10."""
ROOT = rule(1, "<category>syslog</category>", 'level="0" noalert="1"')
STOCK_FILE, OWN_FILE = "ruleset/rules/stock/0095-sshd_rules.xml", "etc/rules/local_rules.xml"
STRICT = Thresholds(is_strict=True)
LOCATION = b"[001] (gate) any->/var/log/auth.log"


def takes(level: int, number: int = 5700, more: str = "") -> str:
    return rule(number, f"<program_name>^sshd</program_name>{more}", f'level="{level}"')


def add_rules(source: Source, files: Mapping[str, str]) -> Source:
    texts = {path: f'<group name="site,">{rules}</group>'.encode() for path, rules in files.items() if rules}
    return apply_ruleset_file_changes(source, texts)


def layered(stock: str, own: str = "", *, path: str = STOCK_FILE) -> Program:
    """The starter ruleset behind a small stand-in for the stock set."""
    source = add_rules(load_ruleset_from_folder(FOLDER), {path: stock and ROOT + stock, OWN_FILE: own})
    program = compile_program(source)
    assert not program.warnings
    return program


@cache
def stock_program() -> Program:
    return compile_program(with_stock_set())


def judge(program: Program, logs: Iterable[str]) -> list[Verdict]:
    """The verdicts of all layers, as a node gives them."""
    analyzer = Analyzer(program, host_name=b"m", shares=True)
    detector, verdicts = Detector(analyzer, analyzer, analyzer), []
    for number, log in enumerate(logs):
        decoded = analyzer.decode(Arrival("1", LOCATION, log.encode(), AT + number / 10))
        assert decoded is not None
        verdicts += detector.core.detect(decoded)
    return verdicts


def alerts(program: Program, *logs: str) -> list[int]:
    return [verdict.rule.id for verdict in judge(program, logs) if verdict.rule and verdict.is_alert]


@pytest.mark.parametrize(
    ("level", "expected"), [(0, [200110]), (2, [200110]), (7, [5700, 200110]), (8, [5700]), (12, [5700])]
)
def test_starter_layer_adds_an_alert_if_the_event_has_none_or_one_three_levels_lower(
    level: int, expected: list[int]
) -> None:
    verdicts = judge(layered(takes(level)), [GUESS] * 8)[-2:]
    assert [verdict.rule.id for verdict in verdicts if verdict.is_alert] == expected


def test_one_failed_login_is_one_alert() -> None:
    assert alerts(layered(takes(5)), GUESS) == [5700]
    assert alerts(layered(takes(0)), GUESS) == [200104]


def test_an_added_alert_names_its_layer_and_the_first_alert_does_not() -> None:
    context = Context(manager_name="m")
    first, added = judge(layered(takes(5)), [GUESS] * 8)[-2:]
    (alone,) = judge(layered(rule(5700, "<match>never</match>")), [GUESS])
    (base,) = judge(starter_program(), [GUESS])
    encoder = RecordFormatter(SinkPlan(), context)
    for verdict, layer in ((first, None), (added, "starter"), (alone, "starter"), (base, None)):
        alert = json.loads(encoder.format_alert(verdict, "1.0"))
        assert alert == build_alert_object(verdict, context, "1.0") and alert["rule"].get("layer") == layer


@pytest.mark.parametrize(
    "own",
    [
        child(100001, "<match>till</match>", 'level="0"', parent="5700"),
        child(100001, "<match>till</match>", 'level="2"', parent="5700"),
        child(100001, "<match>till</match><options>no_log</options>", 'level="1"', parent="5700"),
        child(100001, "", 'level="0"', parent="5700") + child(100002, "<match>root</match>", parent="100001"),
        takes(0, 100001),
        takes(0).replace("level", 'overwrite="yes" level')
        + child(100002, "<match>root</match>", parent="5700"),
    ],
    ids=["level 0", "level 2", "silence", "with an exception", "top rule", "overwrite"],
)
def test_a_rule_that_the_site_wrote_to_silence_an_event_silences_the_starter_layer(own: str) -> None:
    assert alerts(layered(takes(5), own), *[GUESS] * 8) == []


@pytest.mark.parametrize(
    ("path", "stock", "own"),
    [
        (STOCK_FILE, takes(0), ""),
        ("etc/rules/0095-sshd_rules.xml", takes(0), ""),
        ("ruleset/rules/pack/ssh.xml", takes(0, 100001), ""),
        (STOCK_FILE, takes(5), takes(0, 100001) + child(100002, "<match>ticket</match>", parent="100001")),
        (STOCK_FILE, "", takes(0, 100001) + child(100002, "<match>ticket</match>", parent="100001")),
        (STOCK_FILE, "", takes(2, 100001)),
    ],
    ids=["stock set", "imported home", "pack", "parent", "parent without stock", "quiet top rule"],
)
def test_other_quiet_rules_take_no_alert_away(path: str, stock: str, own: str) -> None:
    assert alerts(layered(stock, own, path=path), *[GUESS] * 8) == [200104, 200110]


def test_site_rules_below_starter_rules_alert_and_silence_beside_the_stock_rule() -> None:
    below = child(100001, "<user>^till$</user>", parent="200104")
    assert alerts(layered(takes(5), below), GUESS) == [5700, 100001]
    silence = child(119000, "<options>no_log</options>", 'level="1"', parent="200110")
    assert alerts(layered(takes(5), silence), *[GUESS] * 8) == [5700] * 8


def test_a_rule_with_parents_in_both_layers_answers_and_counts_once() -> None:
    both = child(100001, "<match>till</match>", 'level="6"', parent="5700, 200104")
    count = rule(100002, "<if_matched_sid>100001</if_matched_sid>", 'level="9" frequency="4"')
    assert alerts(layered(takes(5), both + count), *[GUESS] * 4) == [*[100001] * 3, 100002]


def test_a_count_by_group_counts_an_event_of_both_layers_once() -> None:
    own = takes(5, 100001, "<group>authentication_failed,</group>")
    count = rule(
        100002, "<if_matched_group>authentication_failed</if_matched_group>", 'level="9" frequency="5"'
    )
    assert alerts(layered("", own + count), *[GUESS] * 5) == [*[100001] * 4, 100002]


@pytest.mark.parametrize(
    ("level", "stock_count", "own_parent", "expected"),
    [(5, False, 5700, {5720: [5700]}), (5, True, 5700, {}), (0, False, 5700, {}), (5, False, 200104, {})],
    ids=["revived", "stopped by a stock rule", "level 0", "starter count"],
)
def test_only_the_counts_that_the_site_stops_in_4_x_are_named_as_revived(
    level: int, stock_count: bool, own_parent: int, expected: dict[int, list[int]]
) -> None:
    stock = takes(level, more="<group>guess,</group>") + (COUNT if stock_count else "")
    stock += rule(5720, "<if_matched_group>guess</if_matched_group>", 'level="10" frequency="8"')
    own = rule(100001, f"<if_matched_sid>{own_parent}</if_matched_sid>", 'level="9" frequency="30"')
    assert layered(stock, own).revived_counts == expected


def test_a_count_of_the_first_layer_hides_the_starter_count_only_for_its_address() -> None:
    count = rule(5712, "<if_matched_sid>5700</if_matched_sid>", 'level="10" frequency="5" ignore="600"')
    other = GUESS.replace("113.9", "113.7").replace("till", "ana")
    raised = alerts(layered(takes(5) + count), *[GUESS] * 12, *[other] * 8)
    assert [rule_id for rule_id in raised if rule_id != 5700] == [5712, 200110]
    assert raised[-1] == 200110


COUNT = rule(5712, "<if_matched_sid>5700</if_matched_sid>", 'level="10" frequency="8"')


@pytest.mark.parametrize(
    "own",
    [
        child(119000, "<options>no_log</options>", 'level="1"', parent="5712"),
        child(100001, "", 'level="0"', parent="5712"),
        COUNT.replace('level="10"', 'overwrite="yes" level="2"'),
    ],
    ids=["silence", "level 0", "overwrite"],
)
def test_the_starter_layer_does_not_report_a_count_that_the_site_has_silenced(own: str) -> None:
    assert set(alerts(layered(takes(5) + COUNT, own), *[GUESS] * 20)) == {5700}


@pytest.mark.parametrize(
    ("binding", "expected"),
    [
        ({"level": 10}, False),
        ({"rules_group": "authentication_failures"}, False),
        ({"level": 10, "takes_added_alerts": True}, True),
        ({"rules_id": (200110,)}, True),
    ],
)
def test_a_new_alert_orders_responses_by_level_or_group_only_if_the_site_allows_it(
    binding: dict[str, object], expected: bool
) -> None:
    response = ResponseConfig(name="drop0", executable="drop", on_sender=True, **binding)
    select = ActiveResponseSelector(RespondingConfig(responses=(response,)), "").find_triggered_responses
    assert bool(select(judge(layered(takes(5)), [GUESS] * 8)[-1])) == expected
    assert select(judge(layered(rule(5700, "<match>never</match>")), [GUESS] * 8)[-1])


def test_a_count_across_hosts_sees_the_events_of_stock_rules_and_orders_no_response_by_level() -> None:
    guesses = [GUESS.replace("gate", f"host{number}") for number in range(5)]
    (spray,) = (verdict for verdict in judge(layered(takes(5)), guesses) if verdict.correlation_key)
    assert (spray.rule.id, spray.layer, spray.responds_by_id_only) == (204910, "starter", True)


@played
async def test_the_first_layer_counts_an_event_once_if_the_starter_layer_waits_for_the_master() -> None:
    count = rule(502, "<if_matched_sid>501</if_matched_sid>", 'level="9" frequency="4"')
    program = layered(rule(501, "<match>Agent started</match>", 'level="3"') + count)
    clock = FakeClock()
    master, worker = make_master(clock, program=program), Session("worker", clock, program).load("001")
    for number in range(4):
        arrival = Arrival(
            "1", b"[001] (gate) any->start%d" % number, b"ossec: Agent started: 'gate->any'.", AT
        )
        assert not worker.session.evaluate(number, Arrivals([arrival]))
        await exchange(worker, master)
    verdicts = [verdict for _, verdict in worker.session.finished]
    assert [(verdict.rule.id, verdict.fired_times) for verdict in verdicts] == [
        (501, 1), (501, 2), (501, 3), (502, 1)
    ]  # fmt: skip
    assert {verdict.further[0].rule.id for verdict in verdicts} == {201502}


def test_the_log_test_shows_and_explains_every_layer() -> None:
    program = layered(takes(2))
    answer = analyze_logs_in_new_session(program, [GUESS], "stdin")["answers"][0]
    assert (answer["alert"], answer["starter"]["alert"]) == (False, True)
    assert answer["starter"]["output"]["rule"]["id"] == "200104"
    verdict, trace = TracingAnalyzer(program, host_name=b"m").analyze_traced(
        Arrival("1", b"x", GUESS.encode(), AT)
    )
    assert format_debug_lines(trace)[-1] == "*Rule 5700 matched"
    assert explain_as_lines(verdict, trace)[-1] == "  path: 1 > 200100 > 200104"
    for rule_id in (5700, 200104):
        case = {"log": GUESS, "expected_alert": True, "expected_rule": rule_id}
        assert find_failed_test_expectations(program, parse_rule_test_case(case)) == []


def test_a_rehearsal_explains_the_loss_of_an_added_alert_by_its_own_layer() -> None:
    present = add_rules(load_ruleset_from_folder(FOLDER), {STOCK_FILE: ROOT + takes(2)})
    silence = child(119000, "<options>no_log</options>", 'level="1"', parent="200104")
    replay = RulesetReplay(
        present, add_rules(present, {OWN_FILE: silence}), since=AT, host_name=b"m", memory_bytes=1 << 26
    )
    replay.feed([Arrival("1", LOCATION, GUESS.encode(), AT)])
    report = merge_node_backtest_reports([replay.build_report()], ReplayPeriod(since=AT, until=AT + 1))
    (sample,) = next(change for change in report.rules if change.rule.id == 200104).samples
    assert sample.reasons[0].startswith("Rule 119000 ") and "a rule below it answers" in sample.reasons[-1]


def test_the_strict_setting_leaves_the_first_layer_and_the_audit_events() -> None:
    source = add_rules(load_ruleset_from_folder(FOLDER), {STOCK_FILE: ROOT + takes(2)})
    sigma_set = sigma.set_file(sigma.converted(sigma.rule("{Kind: a}")))
    program = compile_program(replace(source, rules=(*source.rules, sigma_set), thresholds=STRICT))
    assert alerts(program, *[GUESS] * 8, HEAD + "useradd[9]: new user: name=x, UID=0, GID=0") == []
    assert 201601 in program.find_audit_rules() and not program.sigma.rules
    assert [warning.found for warning in program.warnings] == ["its Sigma rules are off"]


# -- with the real stock ruleset


@pytest.mark.long_table
@pytest.mark.parametrize("name", ["logs-of-today.jsonl", "logs-of-servers.jsonl"])
def test_the_stock_set_takes_no_wanted_alert_of_the_starter_ruleset_away(name: str) -> None:
    wanted = 0
    for case in read_rows(reference_path(f"cases/{name}")):
        logs = [case["log"]] if isinstance(case["log"], str) else case["log"]
        alone, beside = (
            [
                verdict.level
                for first in analyze_logs(program, logs, case.get("queue", "1"), case["location"])
                for verdict in (first, *first.further)
                if verdict.is_alert
            ]
            for program in (starter_program(), stock_program())
        )
        if case["expected_alert"] and alone:
            wanted += 1
            assert beside and max(beside) > max(alone) - 3, case["id"]
    assert wanted > 10


def test_each_stock_rule_is_known_as_such_among_the_files_of_an_imported_home() -> None:
    first_layer = [one.info for one in stock_program().rules if not one.is_starter]
    assert len(first_layer) > 4000
    assert [info.id for info in first_layer if not is_stock_rule(info.id, info.path)] == []


@pytest.mark.parametrize("failures", [12, 100])
def test_a_brute_force_gets_only_the_alerts_of_the_stock_set(failures: int) -> None:
    lines = [
        f"{HEAD}sshd[{number}]: {text}"
        for number in range(failures)
        for text in (
            f"Invalid user u{number} from 203.0.113.9 port 4",
            f"Failed password for invalid user u{number} from 203.0.113.9 port 4 ssh2",
            f"Connection closed by invalid user u{number} 203.0.113.9 port 4 [preauth]",
        )
    ]
    verdicts = judge(stock_program(), lines)
    counts = [verdict for verdict in verdicts if verdict.level >= 10]
    assert {verdict.layer for verdict in counts} == {"", "starter"}
    assert [verdict.rule.id for verdict in counts if verdict.is_alert] == [5712]
    assert not any(verdict.layer for verdict in verdicts if verdict.is_alert)


@pytest.mark.parametrize(
    "finding",
    [
        b"NTFS Alternate data stream found: 'C:\\a.exe:Zone.Identifier'. Possible hidden content.",
        b"Application Found: Chat/IM - Skype. File: C:\\skype.exe.",
        b"File '/srv/x' is owned by root and has written permissions to anyone.",
        b"Starting syscheck scan.",
    ],
)
def test_a_rootcheck_finding_that_the_stock_set_keeps_quiet_gets_no_added_alert(finding: bytes) -> None:
    first = Analyzer(stock_program(), host_name=b"m").analyze(Arrival("9", LOCATION, finding, AT))
    assert first.rule.id in (511, 514, 515, 522)
    assert not any(verdict.is_alert for verdict in (first, *first.further))


def test_each_start_of_an_agent_gets_only_the_stock_alert() -> None:
    assert alerts(stock_program(), *["ossec: Agent started: 'gate->any'."] * 2) == [501, 503]


DOVECOT = (
    HEAD + "dovecot: imap-login: Disconnected (auth failed, 1 attempts in 2 secs): "
    "user=<till>, method=PLAIN, rip=203.0.113.9, lip=10.0.0.1, TLS, session=<a>"
)
NOT_FOUND = '203.0.113.9 - - [25/Nov/2026:10:00:00 +0000] "GET /page HTTP/1.1" 404 12 "-" "Mozilla/5.0"'


@pytest.mark.parametrize(("failures", "counts"), [(12, 1), (100, 12)])
def test_a_brute_force_against_dovecot_gets_only_the_stock_count(failures: int, counts: int) -> None:
    verdicts = judge(stock_program(), [DOVECOT] * failures)
    assert [one.rule.id for one in verdicts if one.is_alert and one.level >= 10] == [9751] * counts


@pytest.mark.parametrize(
    ("logs", "starter_count", "stock_counts"),
    [
        ([NOT_FOUND] * 12, 201023, []),
        ([NOT_FOUND] * 100, 201023, [31151] * 7),
        ([NOT_FOUND.replace("404", "401")] * 14, 201024, [31151]),
        ([GUESS, GUESS.replace("till", "invalid user bob")] * 8, 200110, [5763, 5712]),
    ],
    ids=["404 12", "404 100", "401", "SSH"],
)
def test_an_earlier_starter_count_joins_the_incident_of_the_stock_count_and_orders_no_response(
    tmp_path: Path, logs: list[str], starter_count: int, stock_counts: list[int]
) -> None:
    responses = (
        ResponseConfig(name="level0", executable="drop", on_sender=True, level=10),
        ResponseConfig(name="group0", executable="drop", on_sender=True, level=10, rules_group=r"\w"),
    )
    config, orders = ManagerConfig(responding=RespondingConfig(responses=responses)), list[ResponseOrder]()

    async def play() -> None:
        clock = FakeClock()
        sink = AlertSink(tmp_path, SinkPlan(), Context(manager_name="m"), clock)
        trigger = ActiveResponseTrigger(config, orders.append, clock)
        pipeline = EventPipeline(Analyzer(stock_program(), host_name=b"m"), sink, lambda: AT, trigger)
        pipeline.submit_events(
            Arrivals([Arrival("1", b"[001] (gate) any->/var/log/x", log.encode(), AT) for log in logs])
        )
        await sink.flush()

    asyncio.run(play())
    lines, site = (tmp_path / "alerts/alerts.json").read_bytes().splitlines(), Site()
    raised = [json.loads(line)["rule"] for line in lines]
    assert [int(one["id"]) for one in raised if one["level"] >= 10] == [starter_count, *stock_counts]
    for signal in collect_signals(lines)[0]:
        site.grouper.add(signal)
    (incident,) = site.queue()
    assert {int(activity.rule_id) for activity in incident.activities} >= {starter_count, *stock_counts}
    assert [
        (order.name, int(json.loads(order.payload)["parameters"]["alert"]["rule"]["id"])) for order in orders
    ] == [(response.name, rule_id) for rule_id in stock_counts for response in responses]


def test_the_break_in_of_the_demo_is_one_incident_with_and_without_the_stock_set() -> None:
    def group(program: Program) -> tuple[object, ...]:
        analyzer, site = Analyzer(program, host_name=b"m"), Site()
        addresses = {"001": "10.0.0.11", "002": "10.0.0.12"}
        encoder, at = RecordFormatter(SinkPlan(), Context(manager_name="m", agent_ip=addresses.get)), AT
        steps_with_alerts = []
        for step in list_attack_steps(HOSTS, datetime.fromtimestamp(AT, UTC)):
            location = f"[00{step.host + 1}] ({HOSTS[step.host]}) any->/var/log/x".encode()
            lines = []
            for log in step.lines:
                at += 1
                first = analyzer.analyze(Arrival("1", location, log.encode(), at))
                raised = [verdict for verdict in (first, *first.further) if verdict.is_alert]
                lines += [encoder.format_alert(verdict, f"{int(at)}.0") for verdict in raised]
            steps_with_alerts.append({json.loads(line)["rule"]["id"] for line in lines})
            for signal in collect_signals(lines)[0]:
                site.grouper.add(signal)
        (incident,) = site.queue()
        rules = {activity.rule_id for activity in incident.activities}
        return (
            {activity.host.name for activity in incident.activities},
            ATTACKER in {activity.address for activity in incident.activities},
            [not rules.isdisjoint(raised) for raised in steps_with_alerts],
            rules >= {"205502", "205505"},
        )

    assert group(stock_program()) == group(starter_program()) == (set(HOSTS), True, [True] * 6, True)


@pytest.mark.long
def test_a_count_of_the_site_stops_a_stock_count_by_group_only_with_the_strict_setting() -> None:
    folder = reference_path("cases/sites/23-own-count-stops-a-stock-count")
    files = {OWN_FILE: (folder / "rules/local_rules.xml").read_bytes()}
    source = apply_ruleset_file_changes(with_stock_set(), files)
    (case,) = map(parse_rule_test_case, read_rows(folder / "tests/cases.jsonl"))
    program, strict = compile_program(source), compile_program(replace(source, thresholds=STRICT))
    assert find_failed_test_expectations(program, case) == []
    assert find_failed_test_expectations(strict, case)
    assert program.revived_counts[60204] == [60122]
    assert not strict.revived_counts and not stock_program().revived_counts
