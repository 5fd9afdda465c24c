"""The fast failover between Garrison nodes, and the patience with other managers."""

from __future__ import annotations

import pytest

from garrison.agent import commands as c
from garrison.agent.connection.session import RETURN_WITHIN_S, AgentSession, SessionPhase
from garrison.agent.connection.watchdog import PING_AFTER_S, SEARCH_AFTER_S, SEARCH_IN_HANDSHAKE_AFTER_S
from garrison.config.model import ServerConfig
from garrison.wire import control
from garrison.wire.receipts import NODE_STOPS, Agreement
from tests.agent.connection.test_session import attempts, kinds, make, sent

ONE, TWO, THREE = (ServerConfig(address=name) for name in ("s1", "s2", "s3"))


def accept(session: AgentSession, now: float, agreement: Agreement = Agreement.BOTH) -> None:
    """The current server accepts the agent and answers its first keepalive."""
    session.connected("10.0.0.9", now)
    session.ponged()
    session.received(agreement.value, now)
    session.received(control.ACK, now)
    assert session.phase is SessionPhase.CONNECTED


def served(agreement: Agreement = Agreement.BOTH, *servers: ServerConfig) -> AgentSession:
    session = make(*(servers or (ONE, TWO, THREE)), wants_receipts=True, enrollment_enabled=True)
    session.start(0)
    accept(session, 0, agreement)
    return session


def stalled(agreement: Agreement = Agreement.BOTH, *servers: ServerConfig) -> AgentSession:
    """A session whose event of second 1 has no answer at second 7."""
    session = served(agreement, *servers)
    session.watch(1, has_unconfirmed=True)
    session.watch(1 + SEARCH_AFTER_S, has_unconfirmed=True)
    return session


def test_an_event_without_a_receipt_causes_a_ping_and_then_a_search() -> None:
    session = served()
    assert session.watch(1, has_unconfirmed=True) == []
    assert session.watch(1 + PING_AFTER_S, has_unconfirmed=True) == [c.SendPing()]
    assert not session.wanted_servers
    session.watch(1 + SEARCH_AFTER_S, has_unconfirmed=True)
    assert session.wanted_servers == (ONE, TWO, THREE) and session.phase is SessionPhase.CONNECTED
    assert kinds(session.server_answered(THREE, 9)) == ["CloseConnection"]
    assert b"agent startup" in sent(session.connected("10.0.0.9", 9))[0]
    assert session.servers.current == THREE and not session.wanted_servers


def test_an_idle_agent_pings_only_when_a_keepalive_has_no_answer() -> None:
    session = served()
    assert session.watch(9, has_unconfirmed=False) == [] and session.watchdog.next_deadline() is None
    session.expire(10)
    session.watch(10, has_unconfirmed=False)
    session.watch(10 + SEARCH_AFTER_S, has_unconfirmed=False)
    assert session.wanted_servers == (ONE, TWO, THREE)


def test_data_of_the_node_ends_the_search() -> None:
    session = stalled()
    session.heard()
    assert not session.wanted_servers and session.server_answered(TWO, 8) == []


def test_a_stock_manager_gets_no_ping_and_causes_no_search() -> None:
    session = served(Agreement.NONE)
    session.expire(10)
    assert [session.watch(now, has_unconfirmed=False) for now in (10, 30, 59)] == [[]] * 3
    assert not session.wanted_servers
    session.lost(59)
    session.connect_failed("Connection refused", 59)
    assert session.next_deadline() == 59 + ONE.retry_interval_s


def test_a_node_without_heartbeats_keeps_the_agent_while_it_answers_new_connections() -> None:
    session = stalled(Agreement.RECEIPTS)
    assert session.server_answered(ONE, 8) == [] and not session.wanted_servers
    assert stalled(Agreement.RECEIPTS).server_answered(TWO, 8)


def test_behind_a_balancer_a_new_connection_replaces_the_silent_one() -> None:
    assert kinds(stalled(Agreement.BOTH, ONE).server_answered(ONE, 8)) == ["CloseConnection"]


def test_a_server_that_is_silent_in_the_handshake_gets_no_hello_and_causes_a_search() -> None:
    session = served()
    session.lost(5)
    assert session.connected("10.0.0.9", 5) == [c.SendPing()]
    session.watch(5 + SEARCH_IN_HANDSHAKE_AFTER_S, has_unconfirmed=False)
    assert session.wanted_servers == (ONE, TWO, THREE)


def test_each_server_is_tried_before_one_is_repeated_and_dead_ones_get_no_enrollment() -> None:
    tried = attempts(make(ONE, TWO, wants_receipts=True, enrollment_enabled=True), 46)
    assert tried == [(at, name) for at in (0, 1, 3, 7, 15, 25, 35, 45) for name in ("s1", "s2")]


def test_a_server_that_rejects_the_key_again_and_again_gets_an_enrollment() -> None:
    session, enrollments = make(ONE, wants_receipts=True, enrollment_enabled=True), []
    session.start(0)
    for attempt in range(1, ONE.max_retries + 1):
        session.connected("10.0.0.9", attempt * 100)
        enrollments.append(c.Enroll("s1") in session.lost(attempt * 100))
        session.expire(attempt * 100 + 50)
    assert enrollments == [False] * 4 + [True]


def left(order: bytes, agreement: Agreement = Agreement.BOTH, *, is_refused: bool = False) -> AgentSession:
    """A session that the first server sent away, and that the second one serves."""
    session = served(agreement)
    session.received(order, 5)
    if is_refused:
        session.connected("10.0.0.9", 5)
        session.received(control.encode_err("this agent is moved to another node"), 5)
    else:
        session.connect_failed("Connection refused", 5)
    session.expire(5)
    accept(session, 5)
    assert session.servers.current == TWO
    return session


@pytest.mark.parametrize(
    ("order", "agreement"), [(NODE_STOPS, Agreement.BOTH), (control.FORCE_RECONNECT, Agreement.RECEIPTS)]
)
def test_the_agent_returns_to_a_node_that_restarted(order: bytes, agreement: Agreement) -> None:
    session = left(order, agreement)
    assert session.wanted_servers == (ONE,)
    assert session.server_answered(ONE, 9) == [] and session.is_reconnection_due(9)
    assert c.Connect(ONE) in session.expire(9)
    accept(session, 9)
    assert not session.wanted_servers and not session.is_reconnection_due(10)


def test_an_agent_that_was_drained_or_moved_does_not_return() -> None:
    assert not left(control.FORCE_RECONNECT).wanted_servers
    assert not left(control.FORCE_RECONNECT, Agreement.RECEIPTS, is_refused=True).wanted_servers


def test_the_agent_stops_waiting_for_a_node_that_stays_down() -> None:
    session = left(NODE_STOPS)
    session.received(control.ACK, 5 + RETURN_WITHIN_S)
    session.expire(5 + RETURN_WITHIN_S)
    assert not session.wanted_servers and session.servers.current == TWO
