"""The active responses to a verdict: their rules, targets and white list."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.alerts.response import ActiveResponseSelector, ResponseOrder, ResponseRefused, WhiteList
from garrison.analysis.event import RuleInfo, Verdict
from garrison.config.model import RespondingConfig, ResponseConfig
from garrison.wire.response_order import MAX_ORDER_BYTES
from tests.alerts.samples import event, rule, verdict

LINES = RecordFormatter(SinkPlan(), Context(manager_name="gate"))
DROP = ResponseConfig(name="drop600", executable="drop", timeout_s=600, on_sender=True, level=3)
AGENT = b"(web01) any->/var/log/auth.log"


def given(said: Verdict, *responses: ResponseConfig, white: tuple[str, ...] = ()) -> list[ResponseOrder]:
    made = ActiveResponseSelector(RespondingConfig(responses=responses, white_list=white), "node01")
    return made.build_commands(
        said, made.find_triggered_responses(said), LINES.format_alert(said, "1795576975.77")
    )


def rule_info(level: int = 5, groups: bytes = b"sshd,authentication_failed,", **more: bool) -> RuleInfo:
    return replace(rule(level=level, groups=groups), **more)


def ordered(subject: RuleInfo, **binding: object) -> bool:
    response = replace(DROP, **{"level": 0, **binding})  # type: ignore[arg-type]
    said = Verdict(event=event(agent_id=b"001", location=AGENT), rule=subject, is_recorded=True)
    return bool(
        ActiveResponseSelector(RespondingConfig(responses=(response,)), "").find_triggered_responses(said)
    )


def test_an_active_response_triggers_only_for_rules_that_pass_its_level_group_or_id_filter() -> None:
    assert ordered(rule_info(), level=5) and not ordered(rule_info(), level=6)
    assert ordered(rule_info(), rules_group="authentication_failed|win") and not ordered(
        rule_info(), rules_group="^auth"
    )
    assert ordered(rule_info(), level=5, rules_group="sshd") and not ordered(
        rule_info(), level=6, rules_group="sshd"
    )
    assert not ordered(rule_info(), level=5, rules_group="web")
    assert ordered(rule_info(), rules_id=(200101,)) and not ordered(rule_info(), rules_id=(1,))
    assert ordered(rule_info(), level=16, rules_group="web", rules_id=(1, 200101))
    assert not ordered(rule_info())


def test_level_0_rules_and_no_ar_rules_trigger_no_active_response() -> None:
    assert not ordered(rule_info(level=0), rules_id=(200101,))
    assert not ordered(rule_info(allows_response=False), rules_id=(200101,))


def test_an_event_suppressed_by_the_ignore_option_triggers_no_active_response() -> None:
    assert given(verdict(level=5), DROP)
    quiet = verdict(level=5)
    quiet.is_recorded = False
    assert given(quiet, DROP) == []


def test_a_response_command_contains_origin_arguments_and_alert() -> None:
    (order,) = given(verdict(event(agent_id=b"001", location=AGENT)), replace(DROP, extra_args=("-x",)))
    assert (order.target, order.name) == ("001", "drop600")
    value = json.loads(order.payload)
    assert value["origin"] == {"name": "node01", "module": "wazuh-analysisd"}
    assert value["parameters"]["extra_args"] == ["-x"]
    assert value["parameters"]["alert"]["data"]["srcip"] == "203.0.113.9"
    assert order.old == (b"drop600 ana 203.0.113.9 1795576975.77 200101 (web01)_any->/var/log/auth.log - -x")


@pytest.mark.parametrize(
    "where, agent, targets",
    [
        ({"on_sender": True}, b"001", ["001"]),
        ({"on_sender": True}, b"000", ["000"]),
        ({"on_manager": True, "on_sender": True}, b"001", ["000"]),
        ({"on_all": True, "on_sender": True}, b"001", ["all"]),
        ({"agent_id": "007"}, b"001", ["007"]),
        ({"agent_id": "007", "on_sender": True}, b"001", ["007", "001"]),
        ({"agent_id": "001", "on_sender": True}, b"001", ["001"]),
        ({"on_sender": True}, b"../1", []),
    ],
)
def test_the_response_location_selects_the_target_agents(
    where: dict[str, object], agent: bytes, targets: list[str]
) -> None:
    response = replace(DROP, **{"on_sender": False, **where})  # type: ignore[arg-type]
    found = given(verdict(event(agent_id=agent, location=AGENT)), response)
    assert [order.target for order in found] == targets


@pytest.mark.parametrize(
    "text, address, is_spared",
    [
        ("10.0.0.0/8", b"10.1.2.3", True),
        ("10.0.0.0/255.0.0.0", b"11.1.2.3", False),
        ("10.0.0.7", b"::ffff:10.0.0.7", True),
        ("10.0.0.7", b"::ffff:a00:7", True),
        ("10.0.0.7", b"0:0:0:0:0:FFFF:10.0.0.7", True),
        ("10.0.0.7", b"::ffff:a00:8", False),
        ("::ffff:10.0.0.7", b"::ffff:10.0.0.7", True),
        ("^10.0.0.", b"0::ffff:a00:7", True),
        ("^2001:db8:", b"2001:0db8::1", True),
        ("!10.0.0.7", b"10.0.0.7", True),
        ("2001:db8::/32", b"2001:DB8::1", True),
        ("::1", b"fe80::1", False),
        ("^localhost", b"localhost.localdomain", True),
        ("^localhost$", b"localhost.evil", False),
        ("0.0.0.0/0", b"no address", False),
    ],
)
def test_an_ip_white_list_entry_matches_only_addresses_inside_its_range(
    text: str, address: bytes, is_spared: bool
) -> None:
    assert (address in WhiteList([text])) == is_spared


def test_an_address_on_the_white_list_triggers_no_response() -> None:
    assert given(verdict(), DROP, white=("10.0.0.0/8", "203.0.113.0/24")) == []
    assert given(verdict(event(static={})), DROP, white=("0.0.0.0/0",)) != []


@pytest.mark.parametrize(
    "static",
    [
        {"srcip": b"1.2.3.4;reboot"},
        {"srcip": b"$(x)"},
        {"srcip": b"-F"},
        {"srcip": b"1.2.3"},
        {"srcip": b"host.example.org"},
        {"srcip": b"fe80::1%-x"},
        {"srcip": b":" * 5_000},
        {"dstuser": b"-l"},
        {"dstuser": b"a" * 129},
        {"dstuser": b"a b"},
        {"dstuser": b"`id`"},
        {"dstuser": b"\n"},
    ],
)
def test_an_active_response_is_refused_for_an_invalid_source_ip_or_user(static: dict[str, bytes]) -> None:
    with pytest.raises(ResponseRefused):
        given(verdict(event(static=static)), DROP)


@pytest.mark.parametrize("user", [b"-l", b"a b", b"a" * 129])
def test_an_ip_block_command_is_still_sent_without_the_user_name_if_that_name_is_invalid(user: bytes) -> None:
    subject = event(agent_id=b"001", location=AGENT, static={"srcip": b"2001:db8::1", "dstuser": user})
    (order,) = given(verdict(subject), DROP)
    assert json.loads(order.payload)["parameters"]["alert"]["data"] == {"srcip": "2001:db8::1"}
    assert order.old.split()[1:3] == [b"-", b"2001:db8::1"]


def test_the_ip_of_a_windows_event_is_validated_and_checked_against_the_white_list() -> None:
    for address, wanted in ((b"203.0.113.9", 1), (b"10.0.0.7", 0)):
        subject = event(static={})
        subject.by_name[b"win.eventdata.ipaddress"] = address
        assert len(given(verdict(subject), DROP, white=("10.0.0.0/8",))) == wanted
    subject.by_name[b"win.eventdata.ipaddress"] = b"-F"
    with pytest.raises(ResponseRefused):
        given(verdict(subject), DROP)


def test_an_active_response_command_omits_full_log_if_the_alert_is_too_large() -> None:
    long = b"x" * 60_000
    (order,) = given(verdict(event(full_log=long), previous=(long, long)), DROP)
    alert = json.loads(order.payload)["parameters"]["alert"]
    assert "full_log" not in alert and alert["data"]["srcip"] == "203.0.113.9"
    with pytest.raises(ResponseRefused):
        given(verdict(event(static={"url": b"u" * MAX_ORDER_BYTES})), DROP)


@pytest.mark.parametrize(
    ("senders", "on_manager", "has_evidence"),
    [((b"002", b"001"), False, False), ((b"002", b"001"), True, True), ((b"001", b"001"), False, True)],
)
def test_an_order_shows_the_logs_of_other_hosts_to_the_manager_but_not_to_an_agent(
    senders: tuple[bytes, ...], on_manager: bool, has_evidence: bool
) -> None:
    spray = verdict(event(agent_id=b"001", location=AGENT))
    spray.previous, spray.counted_senders = (b"first log", b"second log"), senders
    (order,) = given(spray, replace(DROP, on_manager=on_manager))
    alert = json.loads(order.payload)["parameters"]["alert"]
    assert ("previous_output" in alert) == has_evidence and alert["full_log"]
