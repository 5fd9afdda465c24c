"""Sessions end after a time without requests and with their token, and their memory is limited."""

from __future__ import annotations

from garrison.console.session import IDLE_S, MAX_OF_USER, BrowserSessions
from tests.support.clock import SeededEntropy


def test_a_session_ends_when_it_is_idle_or_its_token_expires() -> None:
    sessions = BrowserSessions(SeededEntropy(1))
    first = sessions.begin("ann", "token", 10 * IDLE_S, now=0.0)
    assert sessions.find(first.id, IDLE_S - 1) is first
    assert sessions.find(first.id, 2 * IDLE_S - 2) is first, "each page counts"
    assert sessions.find(first.id, 3 * IDLE_S) is None
    assert sessions.find(first.id, 0.0) is None, "it does not come back"
    short = sessions.begin("ann", "token", 900.0, now=0.0)
    assert sessions.find(short.id, 899.0) is short and sessions.find(short.id, 901.0) is None


def test_the_least_recently_used_session_of_a_user_is_evicted_first() -> None:
    sessions = BrowserSessions(SeededEntropy(2))
    other = sessions.begin("bob", "token", 900.0, now=0.0)
    own = [sessions.begin("ann", "token", 900.0, now=float(number)) for number in range(MAX_OF_USER)]
    sessions.find(own[0].id, 50.0)
    sessions.begin("ann", "token", 900.0, now=60.0)
    assert sessions.find(own[0].id, 61.0) and not sessions.find(own[1].id, 61.0)
    assert sessions.find(other.id, 61.0) and len(sessions) == MAX_OF_USER + 1


def test_a_token_is_renewed_once_after_two_thirds_of_its_life() -> None:
    session = BrowserSessions(SeededEntropy(3)).begin("ann", "token", 900.0, now=0.0)
    assert not session.needs_renewal(599.0) and session.needs_renewal(601.0)
    session.renewing = True
    assert not session.needs_renewal(700.0)


def test_session_ids_and_csrf_tokens_are_long_and_unique() -> None:
    sessions = BrowserSessions(SeededEntropy(4))
    one, two = (sessions.begin("ann", "token", 900.0, now=0.0) for _ in range(2))
    assert len({one.id, two.id, one.proof, two.proof}) == 4 and len(one.id) == 64 and len(one.proof) == 32
