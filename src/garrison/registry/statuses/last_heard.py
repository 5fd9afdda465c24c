"""The time of each agent's last message, and the duration since then by this node's monotonic clock. Pure.

Other nodes send this duration instead of a time, so that no decision depends on a wall clock.
"""

from __future__ import annotations

from typing import NamedTuple


class Moment(NamedTuple):
    """The time of a message: `heard` by this node's monotonic clock for durations, `at` in seconds since 1970 for
    people.

    Thousands of agents may share one object.
    """

    heard: float
    at: float


class AgentSilence:
    """The last message of each live agent."""

    def __init__(self) -> None:
        self._last: dict[str, Moment] = {}

    def begin(self, identity: str, moment: Moment) -> None:
        """Starts a session with its last message. Earlier sessions do not count any more."""
        self._last[identity] = moment

    def heard(self, identity: str, moment: Moment) -> None:
        """Notes a message of the same session; an older message changes nothing."""
        last = self._last.get(identity)
        if last is None or moment.heard >= last.heard:
            self._last[identity] = moment

    def forget(self, identity: str) -> None:
        """Ends the session."""
        self._last.pop(identity, None)

    def last(self, identity: str) -> Moment | None:
        """The last message; None for an agent that is not live."""
        return self._last.get(identity)

    def of(self, identity: str, now: float) -> float:
        """Seconds of silence at `now` (monotonic); 0 for an unknown agent."""
        last = self._last.get(identity)
        return 0.0 if last is None else max(0.0, now - last.heard)
