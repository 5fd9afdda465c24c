"""Sessions end after a time without requests and with their token, and their memory is limited."""

from __future__ import annotations

from garrison.console.session import IDLE_TIMEOUT_S, MAX_OF_USER, BrowserSessions
from tests.support.clock import SeededEntropy


def test_a_session_ends_when_it_is_idle_or_its_token_expires() -> None:
    sessions = BrowserSessions(SeededEntropy(1))
    first = sessions.create_session("ann", "token", 10 * IDLE_TIMEOUT_S, now=0.0)
    assert sessions.find_session(first.id, IDLE_TIMEOUT_S - 1) is first
    assert sessions.find_session(first.id, 2 * IDLE_TIMEOUT_S - 2) is first, "each page counts"
    assert sessions.find_session(first.id, 3 * IDLE_TIMEOUT_S) is None
    assert sessions.find_session(first.id, 0.0) is None, "it does not come back"
    short = sessions.create_session("ann", "token", 900.0, now=0.0)
    assert sessions.find_session(short.id, 899.0) is short and sessions.find_session(short.id, 901.0) is None


def test_the_least_recently_used_session_of_a_user_is_evicted_first() -> None:
    sessions = BrowserSessions(SeededEntropy(2))
    other = sessions.create_session("bob", "token", 900.0, now=0.0)
    own = [sessions.create_session("ann", "token", 900.0, now=float(number)) for number in range(MAX_OF_USER)]
    sessions.find_session(own[0].id, 50.0)
    sessions.create_session("ann", "token", 900.0, now=60.0)
    assert sessions.find_session(own[0].id, 61.0) and not sessions.find_session(own[1].id, 61.0)
    assert sessions.find_session(other.id, 61.0) and len(sessions) == MAX_OF_USER + 1


def test_a_token_is_renewed_once_after_two_thirds_of_its_lifetime() -> None:
    session = BrowserSessions(SeededEntropy(3)).create_session("ann", "token", 900.0, now=0.0)
    assert not session.needs_renewal(599.0) and session.needs_renewal(601.0)
    session.renewing = True
    assert not session.needs_renewal(700.0)


def test_session_ids_and_csrf_tokens_are_long_and_unique() -> None:
    sessions = BrowserSessions(SeededEntropy(4))
    one, two = (sessions.create_session("ann", "token", 900.0, now=0.0) for _ in range(2))
    assert len({one.id, two.id, one.proof, two.proof}) == 4 and len(one.id) == 64 and len(one.proof) == 32
