"""The starter ruleset beside the rules that a site brings: it answers what those leave unanswered, and nothing else."""

from __future__ import annotations

import dataclasses
import json
from functools import cache
from pathlib import PurePath

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, SourceFile, apply_ruleset_file_changes
from garrison.analysis.starter import remap_conflicting_ids
from garrison.analysis.syntax import read_elements
from garrison.analysis.trace import TracingAnalyzer
from garrison.cli.rules.logtest_jsonl import analyze_logs_in_new_session
from garrison.ruleset import FOLDER
from tests.analysis.lab import AT, child, rule
from tests.support.reference import full_program, full_source, reference_path

ROOTS = "8001-roots.xml"
GUESS = "sshd[9]: Failed password for till from 203.0.113.9 port 4242 ssh2"
KUBELET = 'kubelet[411]: E1125 10:00:00.123456     411 server.go:300] "Unable to authenticate the request" err="x509: unknown authority"'
OWN_ROOT = rule(1, "<category>syslog</category>", 'level="0" noalert="1"')
"""With a root of its own, a site's ruleset stands apart from the starter ruleset, as the stock one does."""

apart_or_not = pytest.mark.parametrize("root", ["", OWN_ROOT], ids=["new installation", "own roots"])


def by_name(files: tuple[SourceFile, ...]) -> tuple[SourceFile, ...]:
    return tuple(sorted(files, key=lambda file: PurePath(file.path).name.encode()))


@cache
def both() -> Program:
    """The reference rules with ours beside them, as two folders in `<ruleset>` give."""
    brought, ours = full_source(), load_ruleset_from_folder(FOLDER)
    decoders, rules = by_name(brought.decoders + ours.decoders), by_name(brought.rules + ours.rules)
    return compile_program(dataclasses.replace(brought, decoders=decoders, rules=rules))


def site_source(rules: str, decoders: str = "") -> Source:
    """The starter ruleset with the files of a site. The rule file sorts first, and the decoder file last."""
    files = {"etc/rules/0900-site.xml": f'<group name="site,">{rules}</group>'.encode()}
    return apply_ruleset_file_changes(
        load_ruleset_from_folder(FOLDER), files | {"etc/decoders/local_decoder.xml": decoders.encode()}
    )


def site(rules: str, decoders: str = "") -> Program:
    return compile_program(site_source(rules, decoders))


def arrival(log: str) -> Arrival:
    return Arrival("1", b"x", f"Nov 25 10:00:00 gate {log}".encode(), AT)


def ids(program: Program, *logs: str) -> list[int | None]:
    analyzer = Analyzer(program, host_name=b"m")
    verdicts = [analyzer.analyze(arrival(log)) for log in logs]
    return [verdict.rule.id if verdict and verdict.rule else None for verdict in verdicts]


def verdicts(answer: dict) -> list[tuple]:
    """Alert, rule, decoder and fields of each log."""
    outputs = [(each["alert"], each["output"]) for each in answer["answers"]]
    return [(is_alert, *map(output.get, ("rule", "decoder", "data"))) for is_alert, output in outputs]


@pytest.mark.long
def test_starter_ruleset_loads_together_with_the_wazuh_ruleset_without_new_warnings() -> None:
    assert set(both().warnings) == set(full_program().warnings)
    names = {rule.info.id for rule in both().rules} - {rule.info.id for rule in full_program().rules}
    assert len(names) > 100
    assert all(200_000 <= name < 210_000 for name in names)


@pytest.mark.long
@pytest.mark.parametrize("corpus", ["cases.jsonl", "more/cases.jsonl"])
def test_adding_the_starter_ruleset_does_not_change_matches_of_the_wazuh_ruleset(corpus: str) -> None:
    for line in reference_path(f"ruleset/{corpus}").read_text("utf-8").splitlines():
        case = json.loads(line)
        alone = analyze_logs_in_new_session(full_program(), case["logs"], case["location"])
        beside = analyze_logs_in_new_session(both(), case["logs"], case["location"])
        if alone["rule_id"] is not None or (alone["decoder"] is not None and not beside["level"]):
            assert verdicts(beside) == verdicts(alone), case["id"]


def test_wazuh_rule_takes_precedence_over_starter_rules_for_an_apache_segfault_log() -> None:
    log = "[Fri Dec 25 12:00:01.123456 2026] [core:notice] [pid 800:tid 800] AH00052: child pid 901 exit signal Segmentation fault (11)"
    assert analyze_logs_in_new_session(both(), [log], "stdin")["rule_id"] == "30304"


def test_starter_rules_match_logs_that_the_wazuh_ruleset_does_not_decode() -> None:
    log = "Nov 25 10:00:00 gate kubelet[411]: E1125 10:00:00.123456     411 server.go:300] "
    log += '"Unable to authenticate the request" err="x509: unknown authority"'
    assert analyze_logs_in_new_session(full_program(), [log], "stdin")["decoder"] is None
    found = analyze_logs_in_new_session(both(), [log], "stdin")
    assert (found["decoder"], found["rule_id"], found["level"]) == ("kubelet", "202034", 7)


def test_top_level_bundled_rules_have_the_lowest_priority_so_other_rules_are_tried_first() -> None:
    for path in sorted((FOLDER / "rules").glob("*.xml")):
        for group in read_elements(path.read_bytes(), path.name):
            for element in group.children:
                named = {child.name for child in element.children}
                if path.name != ROOTS and not named & {"if_sid", "if_matched_sid", "if_matched_group"}:
                    found = [element.get_attribute(name) for name in ("level", "accuracy", "noalert")]
                    assert found == [b"1", b"0", b"1"], element.get_attribute("id")


@apart_or_not
def test_custom_decoder_takes_precedence_over_the_starter_decoder_for_the_same_program(root: str) -> None:
    decoder = r"""<decoder name="edge"><program_name>^haproxy</program_name>
      <regex>^Server (\S+) is (\w+)</regex><order>backend,state</order></decoder>"""
    program = site(
        root + rule(100010, '<decoded_as>edge</decoded_as><field name="state">DOWN</field>'), decoder
    )
    assert ids(program, "haproxy[9]: Server shop/s1 is DOWN, reason: Layer4 timeout") == [100010]


@apart_or_not
def test_starter_rules_still_match_logs_that_a_custom_decoder_also_decodes(root: str) -> None:
    decoder = '<decoder name="bastion"><program_name>^sshd</program_name></decoder>'
    program = site(root + rule(100010, "<decoded_as>bastion</decoded_as><match>^ticket</match>"), decoder)
    assert ids(program, "sshd[9]: ticket 7", *[GUESS] * 8) == [100010, *[200104] * 7, 200110]
    verdict, trace = TracingAnalyzer(program, host_name=b"m").analyze_traced(arrival(GUESS))
    assert verdict is not None and verdict.event.static["srcip"] == b"203.0.113.9"
    assert [tried.decoder.written_name for tried in trace.decoders if tried.fits][:2] == [b"bastion", b"sshd"]


@apart_or_not
def test_custom_child_decoder_is_tried_before_the_built_in_children_of_the_same_parent(root: str) -> None:
    decoder = r"""<decoder name="till"><parent>sshd</parent><prematch>^Failed password for till</prematch>
      <regex>for (\S+)</regex><order>register</order></decoder>"""
    program = site(root + rule(100010, '<field name="register">till</field>'), decoder)
    assert ids(program, GUESS, GUESS.replace("till", "root")) == [100010, 200104]


@apart_or_not
def test_custom_rules_can_reference_starter_rules_even_if_their_file_sorts_first(root: str) -> None:
    program = site(
        root
        + rule(100020, "<match>drawer forced</match>")
        + child(100021, "<user>^till$</user>", parent="200104")
        + rule(100022, "<decoded_as>kubelet</decoded_as>")
    )
    assert (program.left_out, program.warnings) == (0, ())
    assert ids(program, "till[4]: drawer forced", GUESS, KUBELET) == [100020, 100021, 100022]


@apart_or_not
def test_starter_rule_is_renumbered_when_a_custom_rule_uses_the_same_id(root: str) -> None:
    program = site(
        root
        + rule(200104, "<match>cold store open</match>")
        + rule(200110, "<match>never</match>")
        + rule(210110, "<match>never</match>")
        + child(100030, "<match>Failed|door 2</match>", 'level="0"', parent="200104")
    )
    assert (program.moved_ids, program.left_out) == ({200104: 210104, 200110: 220110}, 0)
    assert ids(program, "plant[3]: cold store open", "plant[3]: cold store open, door 2") == [200104, 100030]
    login = GUESS.replace("Failed", "Accepted")
    assert ids(program, *[GUESS] * 8, login) == [*[210104] * 7, 220110, 200112]


@apart_or_not
def test_custom_frequency_rule_does_not_disable_starter_correlation_rules(root: str) -> None:
    counting = rule(100001, "<if_matched_sid>200104</if_matched_sid>", 'level="7" frequency="9"')
    logs = [*[GUESS] * 8, GUESS.replace("Failed", "Accepted")]
    assert ids(site(root + counting), *logs) == [*[200104] * 7, 200110, 200112]


def test_rule_with_overwrite_yes_replaces_the_starter_rule_without_renumbering_it() -> None:
    program = site(rule(200104, "<match>^Failed password</match>", 'level="9" overwrite="yes"'))
    assert not program.moved_ids and next(r.info.level for r in program.rules if r.info.id == 200104) == 9


def test_renumbered_starter_rule_gets_a_free_id_when_custom_rules_use_its_whole_range() -> None:
    assert remap_conflicting_ids([1, 200104], range(1, 300_000)) == {200104: 999_999}


def test_frequency_rules_ignore_starter_rule_matches_if_the_custom_ruleset_has_its_own_root() -> None:
    own = rule(100, "<program_name>^till</program_name><group>authentication_failed,</group>")
    counting = rule(
        101, "<if_matched_group>authentication_failed</if_matched_group>", 'level="9" frequency="3"'
    )
    logs = [GUESS, GUESS, "till: no", "till: no", "till: no"]
    assert ids(site(OWN_ROOT + own + counting), *logs) == [200104, 200104, 100, 100, 101]
    assert ids(site(own + counting), *logs)[2] == 101


@pytest.mark.parametrize(
    ("members", "levels"),
    [
        ({"severity": "High", "kev": "2026-01-05"}, (10, 12)),
        ({"severity": "Low", "kev": "2026-01-05"}, (5, 12)),
        ({"severity": "Critical", "kev": "2026-01-05"}, (13, None)),
        ({"severity": "High", "kev": "2026-01-05", "status": "Solved"}, (3, None)),
        ({"severity": "High"}, (10, None)),
    ],
)
def test_known_exploited_vulnerability_matches_the_wazuh_rule_and_an_additional_rule(
    members: dict[str, str], levels: tuple[int, int | None]
) -> None:
    finding = {"cve": "CVE-2026-0001", "status": "Active", "package": {"name": "libgpg-error0"}} | members
    event = Arrival("1", b"vulnerability-detector", json.dumps({"vulnerability": finding}).encode(), AT)
    verdict = Analyzer(both(), host_name=b"m").analyze(event)
    assert verdict.rule.id in range(23502, 23507)
    added = [further for further in verdict.further if further.is_alert]
    assert (verdict.level, added[0].level if added else None) == levels
    assert not any(further.responds_by_id_only for further in added)
