"""The agent's state machine against recorded messages and retry times of stock agents."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from garrison.agent import commands as c
from garrison.agent.bundle import unpack_bundle
from garrison.agent.connection.session import AgentSession, SessionPhase
from garrison.agent.connection.session_settings import KeepaliveMetadata, SessionSettings
from garrison.config.model import ServerConfig
from garrison.core.errors import PeerError
from garrison.wire import control
from garrison.wire.client_keys import KeyEntry
from tests.support.reference import ABSENT, ROOT

ENTRY = KeyEntry(id="001", name="web01", ip="any", key="a" * 64)
FACTS = KeepaliveMetadata(uname="Linux |h |6 |#1 |x86_64 [Debian|debian: 12] - Wazuh v4.14.7")


def make(*servers: ServerConfig, **more: Any) -> AgentSession:
    listed = servers or (ServerConfig(address="10.0.0.1"),)
    base: dict[str, Any] = {
        "servers": listed, "version": "v4.14.7", "notify_time_s": 10, "time_reconnect_s": 60, "enrollment_enabled": False,
    }  # fmt: skip
    return AgentSession(SessionSettings(**{**base, **more}), FACTS, ENTRY)


def connected(session: AgentSession, now: float = 0.0) -> list[c.Command]:
    session.start(now)
    session.begin_handshake("10.0.0.9", now)
    return session.process_manager_message(control.ACK, now)


def texts(commands: list[c.Command]) -> list[str]:
    return [command.text for command in commands if isinstance(command, c.AgentLogLine)]


def sent(commands: list[c.Command]) -> list[bytes]:
    return [command.message for command in commands if isinstance(command, c.SendNow)]


def test_a_new_session_sends_the_handshake_then_the_agent_started_event_and_keepalives() -> None:
    session = make()
    first = session.start(0)
    assert isinstance(first[-1], c.Connect)
    assert "Trying to connect to server ([10.0.0.1]:1514/tcp)." in texts(first)
    assert sent(session.begin_handshake("10.0.0.9", 0)) == [control.encode_startup("v4.14.7")]
    assert not session.can_send_events(0)
    after = session.process_manager_message(control.ACK, 0)
    assert "(4102): Connected to the server ([10.0.0.1]:1514/tcp)." in texts(after)
    assert sent(after)[0] == b"1:wazuh-agent:ossec: Agent started: 'web01->any'."
    assert session.can_send_events(0)
    lived = sent(after) + sent(session.run_due_timers(10)) + sent(session.run_due_timers(20))
    keepalives = [m for m in lived if control.is_control_message(m) and b"merged.mg" in m]
    assert keepalives and keepalives[0].endswith(b'x merged.mg\n#"_agent_ip":10.0.0.9\n')


def test_the_agent_started_event_is_not_sent_again_after_a_reconnect() -> None:
    session = make()
    connected(session)
    session.reconnect_after_connection_loss(5)
    session.begin_handshake("10.0.0.9", 5)
    assert not any(
        b"Agent started" in message for message in sent(session.process_manager_message(control.ACK, 5))
    )


def attempts(session: AgentSession, until: float) -> list[tuple[float, str]]:
    """Time and address of each connection attempt, while no manager answers."""
    found, now = [], 0.0
    commands = session.start(now)
    while now < until:
        for command in commands:
            if isinstance(command, c.Connect):
                found.append((now, command.server.address))
        if any(isinstance(command, c.Connect) for command in commands):
            commands = session.schedule_retry_after_connect_error("Connection refused", now)
            continue
        deadline = session.next_deadline()
        assert deadline is not None and deadline >= now
        now = deadline
        commands = session.run_due_timers(now)
    return [row for row in found if row[0] < until]


def test_connection_retries_follow_max_retries_and_retry_interval_of_each_server() -> None:
    one = ServerConfig(address="s1", max_retries=3, retry_interval_s=4)
    two = ServerConfig(address="s2", max_retries=2, retry_interval_s=3)
    assert attempts(make(one, two), 27) == [
        (0, "s1"), (4, "s1"), (8, "s1"), (12, "s2"), (15, "s2"), (18, "s1"), (22, "s1"), (26, "s1"),
    ]  # fmt: skip


def test_the_agent_disconnects_from_a_silent_manager_after_the_reconnect_timeout() -> None:
    session = make()
    connected(session)
    commands: list[c.Command] = []
    for second in range(1, 80):
        commands += session.run_due_timers(float(second))
        if any(isinstance(command, c.CloseConnection) for command in commands):
            break
    assert "Server unavailable. Setting lock." in texts(commands) and 60 <= second <= 80


def test_the_agent_logs_the_error_when_the_manager_rejects_its_version() -> None:
    session = make()
    session.start(0)
    session.begin_handshake(None, 0)
    told = texts(
        session.process_manager_message(control.encode_handshake_error("Agent version must be lower"), 0)
    )
    assert "Couldn't connect to server '10.0.0.1': 'Agent version must be lower'" in told


def vector_cases() -> list[Any]:
    path = ROOT / "spec/vectors/agent-channel/agent-receive.json"
    if not path.exists():
        return [pytest.param(None, marks=pytest.mark.skip(reason=ABSENT))]
    return [pytest.param(case, id=case["name"]) for case in json.loads(path.read_text("utf-8"))["cases"]]


@pytest.mark.parametrize("case", vector_cases())
def test_manager_messages_have_the_same_effect_as_on_a_wazuh_agent(case: dict[str, Any]) -> None:
    session = make()
    connected(session)
    files: dict[str, str] = {}
    commands: list[c.Command] = []
    for message in case["manager_messages"]:
        if isinstance(message, dict):
            oversize = message["raw_tcp_hex"] == "01000100"
            commands += (
                session.disconnect_after_oversized_frame(1)
                if oversize
                else session.report_decryption_failure(1)
            )
            continue
        commands += session.process_manager_message(message.encode(), 1)
    for command in commands:
        if isinstance(command, c.StoreFile):
            files[command.name] = command.content.decode()
        elif isinstance(command, c.RemoveFile):
            files.pop(command.name, None)
        elif isinstance(command, c.UnpackBundle):
            files = {"merged.mg": command.content.decode()}
            files |= {
                path: content.decode() for path, content in unpack_bundle(command.content).files.items()
            }
    assert files == case["files_in_etc_shared_after"]
    told = "\n".join(texts(commands))
    for action in case["agent_actions"]:
        if action.startswith("LOG WARNING: Unknown message"):
            assert action.removeprefix("LOG WARNING: ") in told
        elif action.startswith("request: "):
            assert any(isinstance(command, c.AskAgentModule) for command in commands)
        elif action == "setwait":
            assert any(isinstance(command, c.Connect) for command in commands)


@settings(max_examples=300, deadline=None)
@given(
    st.lists(
        st.one_of(st.binary(max_size=80), st.binary(max_size=80).map(lambda tail: b"#!-" + tail)), max_size=6
    )
)
def test_arbitrary_manager_messages_do_not_crash_the_agent_session(messages: list[bytes]) -> None:
    session = make()
    connected(session)
    for message in messages:
        for command in session.process_manager_message(message, 1):
            if isinstance(command, c.AgentLogLine):
                assert command.text.isprintable()
            elif isinstance(command, c.StoreFile):
                assert "/" not in command.name and command.name not in ("", ".", "..")
            elif isinstance(command, c.UnpackBundle):
                try:
                    unpack_bundle(command.content)
                except PeerError:
                    pass
    assert session.phase in (SessionPhase.CONNECTED, SessionPhase.CONNECTING)


def kinds(commands: list[c.Command]) -> list[str]:
    return [type(command).__name__ for command in commands if not isinstance(command, c.AgentLogLine)]


def pass_time(session: AgentSession, until: float) -> list[tuple[float, c.Command]]:
    """Everything that is due up to `until`, with its time; connections stay unanswered."""
    done: list[tuple[float, c.Command]] = []
    while (deadline := session.next_deadline()) is not None and deadline <= until:
        done += [(deadline, command) for command in session.run_due_timers(deadline)]
    return done


def test_reconnects_are_rate_limited_if_the_manager_closes_each_connection_at_once() -> None:
    session, now, connects = make(), 0.0, 0
    session.start(now)
    while now < 10:
        session.begin_handshake("10.0.0.9", now)
        session.process_manager_message(control.ACK, now)
        commands = session.process_manager_message(
            control.FORCE_RECONNECT, now
        ) or session.reconnect_after_connection_loss(now)
        while not any(isinstance(command, c.Connect) for command in commands):
            now = session.next_deadline() or now
            commands = session.run_due_timers(now)
        connects += 1
    assert connects <= 11


def test_the_agent_reconnects_immediately_after_losing_a_long_lived_connection() -> None:
    session = make()
    connected(session)
    assert kinds(session.reconnect_after_connection_loss(30.0)) == ["CloseConnection", "Connect"]


def test_event_sending_pauses_while_a_keepalive_response_is_overdue() -> None:
    session = make()
    connected(session, 0.0)
    session.process_manager_message(control.ACK, 0.0)
    session.run_due_timers(10.0)
    assert session.can_send_events(14.9)
    assert not session.can_send_events(15.0)
    session.run_due_timers(20.0)
    assert not session.can_send_events(20.0), "a second keepalive is no answer to the first"
    session.process_manager_message(control.ACK, 21.0)
    assert session.can_send_events(21.0)


def test_the_reconnect_timeout_is_increased_if_it_does_not_exceed_notify_time() -> None:
    assert (
        SessionSettings(servers=(), version="v", notify_time_s=20, time_reconnect_s=20).silence_timeout_s
        == 60
    )
    assert (
        SessionSettings(servers=(), version="v", notify_time_s=20, time_reconnect_s=21).silence_timeout_s
        == 21
    )


def test_force_reconnect_interval_causes_a_reconnect_on_time() -> None:
    session = make(force_reconnect_interval_s=15)
    connected(session)
    session.process_manager_message(control.ACK, 10.0)
    session.run_due_timers(10.0)
    session.process_manager_message(control.ACK, 10.0)
    due = [(at, command) for at, command in pass_time(session, 16.0) if isinstance(command, c.Connect)]
    assert [at for at, _ in due] == [15.0]


def test_enrollment_tries_each_server_with_increasing_retry_delays() -> None:
    servers = (ServerConfig(address="s1"), ServerConfig(address="s2"))
    session = AgentSession(SessionSettings(servers=servers, version="v4.14.7"), FACTS, None)
    asked: list[tuple[float, str]] = []
    now, commands = 0.0, session.start(0.0)
    while len(asked) < 8:
        for command in commands:
            assert isinstance(command, c.Enroll)
            asked.append((now, command.address))
            commands = session.schedule_connect_or_enrollment_retry(None, now)
        while not commands:
            now = session.next_deadline() or now
            commands = session.run_due_timers(now)
    assert asked == [
        (0, "s1"), (0, "s2"), (5, "s1"), (5, "s2"), (15, "s1"), (15, "s2"), (30, "s1"), (30, "s2"),
    ]  # fmt: skip


def test_the_agent_enrolls_at_the_configured_enrollment_address_instead_of_the_server_address() -> None:
    settings_ = SessionSettings(servers=(ServerConfig(address="s1"),), version="v", enrollment_address="e1")
    assert AgentSession(settings_, FACTS, None).start(0) == [c.Enroll("e1")]


def test_a_newly_enrolled_agent_waits_20_seconds_then_loads_its_key_and_connects() -> None:
    servers = (ServerConfig(address="s1"),)
    session = AgentSession(SessionSettings(servers=servers, version="v4.14.7"), FACTS, None)
    session.start(0.0)
    assert texts(session.schedule_connect_or_enrollment_retry(ENTRY, 1.0)) == [
        "Waiting 20 seconds before server connection"
    ]
    assert session.next_deadline() == 21.0
    assert session.run_due_timers(20.0) == []
    assert session.run_due_timers(21.0) == [c.LoadKey()]
    assert kinds(session.connect_with_loaded_key(ENTRY, 21.0)) == ["CloseConnection", "Connect"]
    assert session.status is c.Status.PENDING


def test_a_missing_key_causes_a_new_enrollment() -> None:
    session = AgentSession(SessionSettings(servers=(ServerConfig(address="s1"),), version="v"), FACTS, None)
    session.start(0.0)
    session.schedule_connect_or_enrollment_retry(ENTRY, 0.0)
    session.run_due_timers(20.0)
    assert session.connect_with_loaded_key(None, 20.0) == [c.Enroll("s1")]


def test_the_agent_re_enrolls_once_and_reconnects_after_exhausting_its_connection_retries() -> None:
    servers = (
        ServerConfig(address="s1", max_retries=2, retry_interval_s=3),
        ServerConfig(address="s2", max_retries=1, retry_interval_s=1),
    )
    session = make(*servers, enrollment_enabled=True, delay_after_enrollment_s=0)
    session.start(0.0)
    assert session.schedule_retry_after_connect_error("x", 0.0)[1:] == []
    assert kinds(session.run_due_timers(3.0)) == ["CloseConnection", "Connect"]
    assert kinds(session.schedule_retry_after_connect_error("x", 3.0)) == ["Enroll"]
    session.schedule_connect_or_enrollment_retry(ENTRY, 3.0)
    assert session.run_due_timers(3.0) == [c.LoadKey()]
    assert kinds(session.connect_with_loaded_key(ENTRY, 3.0)) == ["CloseConnection", "Connect"], (
        "one more attempt"
    )
    assert kinds(session.schedule_retry_after_connect_error("x", 3.0)) == []
    commands = session.run_due_timers(6.0)
    assert texts(commands)[:2] == [
        "(4101): Waiting for server reply (not started). Tried: 's1'. "
        "Ensure that the manager version is 'v4.14.7' or higher.",
        "Trying next server ip in the line: 's2'.",
    ]
    assert kinds(session.schedule_retry_after_connect_error("x", 6.0)) == ["Enroll"]
    assert session.schedule_connect_or_enrollment_retry(None, 6.0) == []
    assert "Unable to connect to any server." in texts(session.run_due_timers(7.0))
    assert session.servers.current_server.address == "s1"


def test_the_handshake_fails_if_the_manager_replies_with_anything_but_the_exact_ack_message() -> None:
    for message in (
        b"#!-agent ack",
        b"#!-execd {}",
        b"text",
        b"#!-up file 0 x\n",
        b"#!-force_reconnect",
        b"#!-",
    ):
        session = make()
        session.start(0.0)
        session.begin_handshake("10.0.0.9", 0.0)
        assert "Connect" not in kinds(session.process_manager_message(message, 0.0))
        assert session.phase is SessionPhase.RETRY_PAUSE


def test_the_connection_is_closed_when_the_handshake_times_out() -> None:
    session = make()
    session.start(0.0)
    session.begin_handshake("10.0.0.9", 0.0)
    assert session.next_deadline() == 60.0
    assert "CloseConnection" in kinds(session.run_due_timers(60.0))


def test_the_shutdown_message_is_sent_only_if_a_connection_is_open() -> None:
    session = make()
    assert sent(session.stop()) == []
    session = make()
    session.start(0.0)
    session.begin_handshake("10.0.0.9", 0.0)
    assert sent(session.stop()) == [control.SHUTDOWN], "also on a connection that is not answered yet"


def test_reconfiguring_causes_a_reconnect_only_if_the_current_server_was_removed() -> None:
    session = make(ServerConfig(address="s1"), ServerConfig(address="s2"))
    connected(session)
    kept = SessionSettings(servers=(ServerConfig(address="s2"), ServerConfig(address="s1")), version="v")
    assert session.reconfigure(kept, 5.0) == []
    assert session.servers.current_server.address == "s1"
    moved = SessionSettings(servers=(ServerConfig(address="s3"),), version="v")
    assert kinds(session.reconfigure(moved, 6.0)) == ["CloseConnection", "Connect"]
    assert session.servers.current_server.address == "s3"


def test_syscheck_and_sca_commands_from_the_manager_are_forwarded_to_the_scan_modules() -> None:
    session = make()
    connected(session)
    orders = [
        b"#!-syscheck restart",
        b"#!-fim_file dbsync no_data {}",
        b"#!-sca-dump:cis:1",
        b"#!-syscheck restart",
    ]
    assert [kinds(session.process_manager_message(order, 1.0)) for order in orders] == [
        ["OrderScanModule"]
    ] * 4


def test_a_repeated_udp_request_is_processed_once() -> None:
    session = make(ServerConfig(address="s1", protocol="udp"))
    connected(session)
    question = control.encode_request("1f", "agent", b"getstate")
    assert kinds(session.process_manager_message(question, 1.0)) == ["SendNow", "AskAgentModule"]
    assert sent(session.process_manager_message(question, 1.0)) == [b"#!-req 1f ack"]
    assert sent(session.send_module_response_to_manager("1f", b"body", 1.1)) == [b"#!-req 1f body"]
    again = [command for _, command in pass_time(session, 9.9)]
    assert sent(again) == [b"#!-req 1f body"] * 3
    assert "Couldn't send response to manager: number of attempts exceeded." in texts(again)
