"""Answers to the manager against recorded answers of a stock agent."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.agent.assembly import format_internal_options
from garrison.agent.requests import (
    MAX_OPEN_REQUESTS,
    ActionAfterReply,
    AgentState,
    AgentView,
    CollectorStatistics,
    FileCount,
    PendingResponses,
    RetryRule,
    build_response_to_manager_request,
    format_state_file,
)
from garrison.config.model import (
    AgentConfig,
    ClientConfig,
    EnrollmentConfig,
    LabelConfig,
    LocalfileConfig,
    ServerConfig,
)
from tests.support.reference import vectors

CONFIG = AgentConfig(
    client=ClientConfig(
        servers=(ServerConfig(address="127.0.0.1"),),
        config_profile="debian, debian12",
        notify_time_s=5,
        auto_restart=False,
        enrollment=EnrollmentConfig(enabled=False),
    ),
    labels=(
        LabelConfig(key="site", value="demo site"),
        LabelConfig(key="secret.token", value="hidden value", hidden=True),
    ),
    localfiles=(LocalfileConfig(log_format="syslog", location="/var/log/app.log"),),
)
STATE = AgentState(
    status="connected",
    last_keepalive="2026-11-25 04:30:52",
    last_ack="2026-11-25 04:30:53",
    msg_count=2,
    msg_sent=13,
    msg_buffer=0,
    buffer_enabled=True,
)
VIEW = AgentView(config=CONFIG, internal=format_internal_options(CONFIG.internal), state=STATE)


def said(question: str, view: AgentView = VIEW) -> str:
    target, _, payload = question.partition(" ")
    return build_response_to_manager_request(target, payload, view).body.decode()


SAME = [
    "agent getconfig buffer", "agent getconfig labels", "agent getconfig anti_tampering", "agent getconfig nosuch",
    "agent getstate", "agent nosuch", "agent getconfig", "com getconfig active-response", "com getconfig logging",
    "com getconfig internal", "com getconfig cluster", "com getconfig nosuch", "com lock_restart 5", "com nosuch",
    "logcollector getconfig localfile", "logcollector getconfig socket", "logcollector getstate", "nosuch hello",
]  # fmt: skip


@pytest.mark.parametrize("question", SAME)
def test_a_manager_request_gets_the_same_response_as_from_a_recorded_wazuh_agent(question: str) -> None:
    recorded = dict(vectors("captures/orders-tcp.json")["requests_and_answers_at_the_local_socket"])
    assert said(question) == recorded[question]


def test_getconfig_client_returns_the_same_settings_as_a_wazuh_agent() -> None:
    recorded = dict(vectors("captures/orders-tcp.json")["requests_and_answers_at_the_local_socket"])
    ours, theirs = (json.loads(text.split(" ", 1)[1])["client"] for text in (
        said("agent getconfig client"), recorded["agent getconfig client"]
    ))  # fmt: skip
    path = ours["enrollment"].pop("authorization_pass_path")
    assert path == "etc/authd.pass"  # our answer includes the default, which the recorded agent leaves out
    assert ours == theirs
    assert list(ours) == list(theirs)


def test_getconfig_internal_returns_the_same_option_names_as_a_wazuh_agent() -> None:
    recorded = dict(vectors("captures/orders-tcp.json")["requests_and_answers_at_the_local_socket"])
    for question in ("agent getconfig internal", "logcollector getconfig internal"):
        theirs, ours = (
            json.loads(text.split(" ", 1)[1])["internal"] for text in (recorded[question], said(question))
        )
        assert {name: set(options) for name, options in ours.items()} == {
            name: set(options) for name, options in theirs.items()
        }
    assert (
        json.loads(said("agent getconfig internal").split(" ", 1)[1])["internal"]["agent"]["warn_level"] == 90
    )


@pytest.mark.parametrize(
    ("question", "after"),
    [
        ("com restart", ActionAfterReply.RESTART),
        ("com restart-wazuh", ActionAfterReply.RESTART),
        ("com reload", ActionAfterReply.RELOAD),
        ("com getconfig logging", ActionAfterReply.NOTHING),
    ],
)
def test_a_restart_or_reload_request_returns_ok_and_schedules_the_action_after_the_response(
    question: str, after: ActionAfterReply
) -> None:
    target, payload = question.split(" ", 1)
    reply = build_response_to_manager_request(target, payload, VIEW)
    assert reply.after is after
    assert reply.body.startswith(b"ok ")


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("5", 5), ("-1", 3600), ("99999999", 3600), ("", None), ("x", None), ("1" * 40, None), ("--5", None)],
)
def test_lock_restart_accepts_only_a_valid_duration(text: str, seconds: int | None) -> None:
    reply = build_response_to_manager_request("com", f"lock_restart {text}", VIEW)
    assert reply.lock_s == seconds
    assert reply.body.startswith(b"ok" if seconds is not None else b"err")


def test_the_collector_statistics_list_events_and_bytes_per_file() -> None:
    span = CollectorStatistics(
        start="2026-11-25 04:00:00",
        end="2026-11-25 04:30:00",
        files=[FileCount(location="/var/log/app.log", events=9, bytes=812)],
    )
    view = AgentView(config=CONFIG, state=STATE, collected=(span, span))
    value: Any = json.loads(said("logcollector getstate", view))
    assert value["error"] == 0
    assert value["data"]["global"]["files"] == [
        {
            "location": "/var/log/app.log",
            "events": 9,
            "bytes": 812,
            "targets": [{"name": "agent", "drops": 0}],
        }
    ]


def test_the_getconfig_localfile_response_includes_command_log_sources() -> None:
    command = LocalfileConfig(log_format="command", command="df -P", alias="disks", frequency_s=360)
    view = AgentView(config=AgentConfig(localfiles=(command,)), state=STATE)
    assert json.loads(said("logcollector getconfig localfile", view).split(" ", 1)[1]) == {
        "localfile": [
            {
                "logformat": "command",
                "command": "df -P",
                "alias": "disks",
                "frequency": 360,
                "ignore_binaries": "no",
                "target": ["agent"],
            }
        ]
    }


def test_the_state_file_shows_status_times_and_counters() -> None:
    lines = [
        line for line in format_state_file(STATE).decode().splitlines() if line and not line.startswith("#")
    ]
    assert lines == [
        "status='connected'",
        "last_keepalive='2026-11-25 04:30:52'",
        "last_ack='2026-11-25 04:30:53'",
        "msg_count='2'",
        "msg_sent='13'",
        "msg_buffer='0'",
        "log_sources='0'",
    ]


@given(st.text(max_size=20), st.text(max_size=60))
def test_arbitrary_request_text_always_gets_a_non_empty_response(target: str, payload: str) -> None:
    reply = build_response_to_manager_request(target, payload, VIEW)
    assert reply.body
    assert reply.after is ActionAfterReply.NOTHING or payload.split()[0] in (
        "restart",
        "restart-wazuh",
        "reload",
    )


def test_an_unacknowledged_udp_response_is_resent_up_to_the_attempt_limit() -> None:
    one = PendingResponses(RetryRule(interval_s=1, max_attempts=4))
    assert one.add_request("1f")
    assert one.has_request("1f")
    one.record_response_acknowledged("1f")
    assert one.has_request("1f"), "an ack of nothing changes nothing"
    assert one.record_response("1f", b"body", 0.0, True)
    sent = []
    for second in (1.0, 2.0, 3.0):
        sent += one.collect_due_resends(second)[0]
    assert sent == [("1f", b"body")] * 3
    assert one.collect_due_resends(4.0) == ([], 1)
    assert not one.has_request("1f")


def test_an_ack_stops_the_retransmission_of_a_udp_response() -> None:
    one = PendingResponses(RetryRule())
    one.add_request("1f")
    one.record_response("1f", b"body", 0.0, True)
    one.record_response_acknowledged("1f")
    assert one.next_deadline() is None
    assert one.collect_due_resends(9.0) == ([], 0)


def test_a_response_over_tcp_is_not_retransmitted() -> None:
    one = PendingResponses(RetryRule())
    one.add_request("1f")
    assert one.record_response("1f", b"body", 0.0, False)
    assert not one.has_request("1f")
    assert not one.record_response("1f", b"body", 0.0, False)


def test_a_new_request_is_rejected_at_the_limit_of_pending_requests() -> None:
    one = PendingResponses(RetryRule())
    assert all(one.add_request(str(number)) for number in range(MAX_OPEN_REQUESTS))
    assert not one.add_request("more")
