"""Policies: their rules on real files and programs, their messages, and the trust in their commands."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest

from garrison.agent.assessment.assessor import PolicyAssessor, UndecidedRule, has_matching_line, parse_rule
from garrison.agent.assessment.policy import InvalidPolicyFile, decode_policy
from garrison.agent.assessment.scanner import SHIPPED_POLICIES
from tests.agent.states.lab import body, scanning, write
from tests.agent.states.test_table import recorded
from tests.support.played import played

BASELINE = SHIPPED_POLICIES / "garrison_debian_ubuntu.yml"


def policy(*rules: str, condition: str = "all", **more: object) -> str:
    check = {"id": 1, "title": "t", "condition": condition, "rules": rules}
    return json.dumps({"policy": {"id": "p", "file": "p.yml", "name": "P"}, "checks": [check], **more})


def sca(*paths: object) -> str:
    named = "".join(f"<policy>{each}</policy>" for each in paths)
    return f'<sca><policies><policy enabled="no">ruleset/sca/{BASELINE.name}</policy>{named}</policies></sca>'


def result_of(text: str, number: int = 1, timeout_s: float = 60) -> str:
    file = decode_policy(text.encode())
    assessor = PolicyAssessor(file, may_run_commands=True, timeout_s=timeout_s)
    found = asyncio.run(assessor.evaluate_check(next(each for each in file.checks if each.id == number)))
    return found.result or found.reason


@pytest.mark.parametrize(
    ("condition", "rules", "expected"),
    [
        ("all", ["f:$d/no,$dd", "not f:$d/no", "d:$d", "not d:$d/no", "p:r:\\w"], "passed"),
        ("all", ["f:$dd -> !r:^# && r:root\\s+yes"], "failed"),
        ("all", ["f:$d/no,$dd -> TRIES 4", "f:$dd -> n:^tries (\\d+) compare <= 4"], "passed"),
        ("all", ["f:$dd -> n:^tries (\\d+) compare < 4"], "failed"),
        ("all", ["d:$d -> r:.conf$ -> r:tries", "d:$d -> a.conf", "not d:$d -> b.conf"], "passed"),
        ("all", ['c:printf "%s|" "a b" c\\ d $HOME; -> a b|c d|$HOME;|'], "passed"),
        ("all", ["not f:$d/no -> x", "f:$dd"], "Could not open file"),
        ("all", ["f:$d/no -> x", "f:$d/no"], "failed"),
        ("any", ["f:$d/no -> x", "f:$dd"], "passed"),
        ("any", ["p:no-such-process"], "failed"),
        ("none", ["f:$d/no -> x", "f:$dd"], "failed"),
        ("none", ["f:$d/no"], "passed"),
        ("none", ["f:/dev/zero -> x"], "Not a regular file"),
        ("none", ["f:$dd -> r:(a"], "cannot be used"),
        ("none", ["f:$dd -> n:tries compare > 1"], "captures no number"),
        ("none", ["c:$d/no -> x"], "Could not run"),
        ("none", ["c:yes -> x"], "printed too much"),
        ("none", ["x:y"], "Invalid rule"),
    ],
)
def test_sca_rules_are_evaluated_correctly_against_real_files_and_commands(
    tmp_path: Path, condition: str, rules: list[str], expected: str
) -> None:
    variables = {"$d": str(tmp_path), "$dd": str(write(tmp_path / "s/a.conf", "# root yes\r\ntries 4\r\n"))}
    assert expected in result_of(policy(*rules, condition=condition, variables=variables))


def test_a_hanging_sca_check_command_times_out() -> None:
    assert "took too long" in result_of(policy("c:sleep 600 -> x"), timeout_s=0.01)


@pytest.mark.parametrize(
    ("text", "place"),
    [("a: [", "line"), ("a: &x b\nc: *x", "line 2: aliases"), ("[" * 20, "levels"), (policy("f:/a", condition="most"), r"checks\[0\].condition")],
)  # fmt: skip
def test_an_invalid_policy_is_refused_with_the_error_location(text: str, place: str) -> None:
    with pytest.raises(InvalidPolicyFile, match=place):
        decode_policy(text.encode())


@played
async def test_full_sca_results_equal_those_of_a_wazuh_agent_and_rescans_send_only_changed_checks(
    tmp_path: Path,
) -> None:
    stock = [body(each.replace(b"/srv", bytes(tmp_path))) for each in recorded("sca-unasked")[1:6]]
    checks = [each["check"] | {"compliance": [each["check"].get("compliance", {})]} for each in stock[:3]]
    write(
        tmp_path / "ruleset/sca/p.yml",
        json.dumps({"policy": stock[4] | {"id": "demo_policy"}, "checks": checks}),
    )
    write(
        tmp_path / "ruleset/sca/other.yml",
        policy("d:/", requirements={"title": "t", "condition": "none", "rules": ["d:/"]}),
    )
    write(tmp_path / "demo.cfg", "one=yes\ntwo=yes\n")
    varying = dict.fromkeys(["id", "scan_id", "start_time", "end_time", "hash_file"])
    async with scanning(tmp_path, sca()) as lab:
        summary, policies = await lab.take("", 2)
        assert (summary["first_scan"], policies["policies"]) == (1, ["demo_policy"])
        lab.modules.route_request(b"sca-dump:nobody:1")
        lab.modules.route_request(b"sca-dump:demo_policy:1")
        assert [each | varying for each in await lab.take("", 5)] == [each | varying for each in stock]
        write(tmp_path / "demo.cfg", "one=yes\n")
        lab.modules.trigger_sca_rescan()
        check, summary, _ = await lab.take("", 3)
        assert (check["check"]["id"], summary["score"], "first_scan" in summary) == (90002, 100, False)


@pytest.mark.parametrize(
    ("path", "is_pushed", "option", "runs"),
    [
        ("own/p.yml", False, 0, True),
        ("ruleset/sca/p.yml", True, 0, True),
        ("own/p.yml", True, 0, False),
        ("etc/shared/p.yml", False, 0, False),
        ("ruleset/sca/../../etc//shared/p.yml", True, 0, False),
        ("etc/shared/p.yml", True, 1, True),
    ],
)
@played
async def test_commands_in_a_manager_pushed_policy_run_only_if_remote_commands_is_enabled(
    tmp_path: Path, path: str, is_pushed: bool, option: int, runs: bool
) -> None:
    write(tmp_path / path, policy(f"c:touch {tmp_path}/ran -> x"))
    sections = ("", sca(path)) if is_pushed else (sca(path), "")
    async with scanning(tmp_path, *sections, f"sca.remote_commands={option}") as lab:
        assert (await lab.take("summary"))[0]["invalid"] == (not runs)
    assert (tmp_path / "ran").exists() == runs


def test_each_bundled_sca_check_has_references_remediation_and_valid_rules() -> None:
    for check in decode_policy(BASELINE.read_bytes()).checks:
        assert check.references and check.remediation and check.rationale
        assert not any(
            has_matching_line([b"?"], parse_rule(each, {}).pattern, is_pcre2=True) for each in check.rules
        )


@pytest.mark.parametrize(
    ("number", "name", "good", "bad"),
    [
        (900001, "passwd", "root:x:0:0::/:\na:x:10:0::/:", "toor:x:0:0::/:"),
        (900004, "shadow", "a:$y$j9T$a$b:1", "a:$1$a$b:1"),
        (900007, "group", "shadow:x:42:", "shadow:x:42:eve"),
        (900302, "apt/sources.list.d/a.sources", "# Trusted: yes", "Trusted: yes"),
        (900302, "apt/sources.list", "deb http://a b c", "deb [trusted=yes] http://a b c"),
    ],
)
def test_bundled_sca_checks_pass_on_secure_and_fail_on_insecure_config_files(
    tmp_path: Path, number: int, name: str, good: str, bad: str
) -> None:
    for text, expected in ((good, "passed"), (bad, "failed")):
        write(tmp_path / name, text)
        assert result_of(BASELINE.read_text().replace(":/etc/", f":{tmp_path}/"), number) == expected


def test_an_sca_policy_with_too_many_rules_or_variables_or_an_overlong_rule_is_rejected() -> None:
    variables = {f"${number}": "x" for number in range(201)}
    for text in (policy(*["f:/a"] * 10_001), policy("f:/a", variables=variables), policy("f:/" + "a" * 9000)):
        with pytest.raises(InvalidPolicyFile, match=r"more than|length <="):
            decode_policy(text.encode())


def test_an_sca_rule_is_undecided_if_a_line_is_too_long_to_search_and_no_other_line_matches() -> None:
    assert has_matching_line([b"a" * 3000 + b"weak"], "r:weak")
    assert has_matching_line([b"a" * 70_000, b"weak"], "r:weak")
    with pytest.raises(UndecidedRule, match="was not searched"):
        has_matching_line([b"a" * 70_000 + b"weak"], "r:weak")
