"""The fast failover between Garrison nodes, and the patience with other managers."""

from __future__ import annotations

from garrison.agent import commands as c
from garrison.agent.connection.session import FAILBACK_WINDOW_S, AgentSession, SessionPhase
from garrison.agent.connection.watchdog import PING_AFTER_S, SEARCH_AFTER_S, SEARCH_IN_HANDSHAKE_AFTER_S
from garrison.config.model import ServerConfig
from garrison.wire import control
from garrison.wire.receipts import NODE_STOPS, Agreement
from tests.agent.connection.test_session import attempts, kinds, make, sent

ONE, TWO, THREE = (ServerConfig(address=name) for name in ("s1", "s2", "s3"))


def accept(session: AgentSession, now: float, agreement: Agreement = Agreement.BOTH) -> None:
    """The current server accepts the agent and answers its first keepalive."""
    session.begin_handshake("10.0.0.9", now)
    session.continue_handshake_after_pong()
    session.process_manager_message(agreement.value, now)
    session.process_manager_message(control.ACK, now)
    assert session.phase is SessionPhase.CONNECTED


def served(agreement: Agreement = Agreement.BOTH, *servers: ServerConfig) -> AgentSession:
    session = make(*(servers or (ONE, TWO, THREE)), wants_receipts=True, enrollment_enabled=True)
    session.start(0)
    accept(session, 0, agreement)
    return session


def stalled(agreement: Agreement = Agreement.BOTH, *servers: ServerConfig) -> AgentSession:
    """A session whose event of second 1 has no answer at second 7."""
    session = served(agreement, *servers)
    session.run_watchdog(1, has_unconfirmed_events=True)
    session.run_watchdog(1 + SEARCH_AFTER_S, has_unconfirmed_events=True)
    return session


def test_an_unacknowledged_event_triggers_a_ping_and_then_a_failover() -> None:
    session = served()
    assert session.run_watchdog(1, has_unconfirmed_events=True) == []
    assert session.run_watchdog(1 + PING_AFTER_S, has_unconfirmed_events=True) == [c.SendPing()]
    assert not session.servers_to_probe
    session.run_watchdog(1 + SEARCH_AFTER_S, has_unconfirmed_events=True)
    assert session.servers_to_probe == (ONE, TWO, THREE) and session.phase is SessionPhase.CONNECTED
    assert kinds(session.decide_failover_to_reachable_server(THREE, 9)) == ["CloseConnection"]
    assert b"agent startup" in sent(session.begin_handshake("10.0.0.9", 9))[0]
    assert session.servers.current_server == THREE and not session.servers_to_probe


def test_an_idle_agent_pings_only_when_a_keepalive_has_no_answer() -> None:
    session = served()
    assert (
        session.run_watchdog(9, has_unconfirmed_events=False) == []
        and session.watchdog.next_deadline() is None
    )
    session.run_due_timers(10)
    session.run_watchdog(10, has_unconfirmed_events=False)
    session.run_watchdog(10 + SEARCH_AFTER_S, has_unconfirmed_events=False)
    assert session.servers_to_probe == (ONE, TWO, THREE)


def test_failover_is_cancelled_when_the_current_server_sends_data_again() -> None:
    session = stalled()
    session.reset_silence_watchdog()
    assert not session.servers_to_probe and session.decide_failover_to_reachable_server(TWO, 8) == []


def test_a_silent_wazuh_manager_is_not_pinged_and_triggers_no_fast_failover() -> None:
    session = served(Agreement.NONE)
    session.run_due_timers(10)
    assert [session.run_watchdog(now, has_unconfirmed_events=False) for now in (10, 30, 59)] == [[]] * 3
    assert not session.servers_to_probe
    session.reconnect_after_connection_loss(59)
    session.schedule_retry_after_connect_error("Connection refused", 59)
    assert session.next_deadline() == 59 + ONE.retry_interval_s


def test_the_agent_closes_a_silent_connection_if_a_probe_of_the_same_address_succeeds() -> None:
    assert kinds(stalled(Agreement.BOTH, ONE).decide_failover_to_reachable_server(ONE, 8)) == [
        "CloseConnection"
    ]


def test_the_agent_probes_all_servers_if_its_handshake_ping_gets_no_response() -> None:
    session = served()
    session.reconnect_after_connection_loss(5)
    assert session.begin_handshake("10.0.0.9", 5) == [c.SendPing()]
    session.run_watchdog(5 + SEARCH_IN_HANDSHAKE_AFTER_S, has_unconfirmed_events=False)
    assert session.servers_to_probe == (ONE, TWO, THREE)


def test_unreachable_servers_are_retried_round_robin_with_backoff_and_no_enrollment() -> None:
    tried = attempts(make(ONE, TWO, wants_receipts=True, enrollment_enabled=True), 46)
    assert tried == [(at, name) for at in (0, 1, 3, 7, 15, 25, 35, 45) for name in ("s1", "s2")]


def test_the_agent_enrolls_again_after_a_server_repeatedly_rejects_its_key() -> None:
    session, enrollments = make(ONE, wants_receipts=True, enrollment_enabled=True), []
    session.start(0)
    for attempt in range(1, ONE.max_retries + 1):
        session.begin_handshake("10.0.0.9", attempt * 100)
        enrollments.append(c.Enroll("s1") in session.reconnect_after_connection_loss(attempt * 100))
        session.run_due_timers(attempt * 100 + 50)
    assert enrollments == [False] * 4 + [True]


def left(order: bytes, agreement: Agreement = Agreement.BOTH, *, is_refused: bool = False) -> AgentSession:
    """A session that the first server sent away, and that the second one serves."""
    session = served(agreement)
    session.process_manager_message(order, 5)
    if is_refused:
        session.begin_handshake("10.0.0.9", 5)
        session.process_manager_message(
            control.encode_handshake_error("this agent is moved to another node"), 5
        )
    else:
        session.schedule_retry_after_connect_error("Connection refused", 5)
    session.run_due_timers(5)
    accept(session, 5)
    assert session.servers.current_server == TWO
    return session


def test_the_agent_fails_back_to_its_previous_server_after_that_server_restarts() -> None:
    session = left(NODE_STOPS)
    assert session.servers_to_probe == (ONE,)
    assert session.decide_failover_to_reachable_server(ONE, 9) == [] and session.is_reconnection_due(9)
    assert c.Connect(ONE) in session.run_due_timers(9)
    accept(session, 9)
    assert not session.servers_to_probe and not session.is_reconnection_due(10)


def test_the_agent_does_not_fail_back_after_a_forced_reconnect() -> None:
    assert not left(control.FORCE_RECONNECT).servers_to_probe
    assert not left(control.FORCE_RECONNECT, Agreement.RECEIPTS, is_refused=True).servers_to_probe


def test_the_agent_gives_up_failback_when_its_previous_server_stays_down() -> None:
    session = left(NODE_STOPS)
    session.process_manager_message(control.ACK, 5 + FAILBACK_WINDOW_S)
    session.run_due_timers(5 + FAILBACK_WINDOW_S)
    assert not session.servers_to_probe and session.servers.current_server == TWO
