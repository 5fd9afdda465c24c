"""The period of a job, and the bounded values that all reports share. Pure."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from garrison.analysis.event import Arrival
from garrison.core.log import printable

DAY_S = 86_400
MAX_DAYS = 3_660
"""Length of a period."""
MAX_SAMPLES = 10
"""Samples of one rule or indicator."""
MAX_LOG_CHARACTERS = 2_000
"""Shown part of a log."""
MAX_SAMPLE_CHARACTERS = 4 << 20
"""All samples of one node."""

Moment = Annotated[float, Meta(ge=0, le=1e11)]
"""Seconds since 1970, within the years that can be printed."""
Amount = Annotated[int, Meta(ge=0, le=1 << 48)]


class JobValue(Struct, frozen=True, kw_only=True):
    """A part of an order or a report."""


class ReplayPeriod(JobValue, frozen=True, kw_only=True):
    """The time from `since` up to, but without, `until`."""

    since: Moment
    until: Moment

    def __post_init__(self) -> None:
        if not 0 < self.until - self.since <= MAX_DAYS * DAY_S:
            raise ValueError(f"the period must begin before its end, and last at most {MAX_DAYS} days")

    @property
    def days(self) -> range:
        """The days in UTC that the period touches, counted from 1970."""
        return range(int(self.since // DAY_S), -int(-self.until // DAY_S))


class SampleEvent(JobValue, frozen=True, kw_only=True):
    """One event in printable form. `location` begins with the agent's id and name, if an agent sent the event."""

    at: Moment
    location: str
    log: str


def sample_event(arrival: Arrival) -> SampleEvent:
    """Return the event for a report, with a log of at most MAX_LOG_CHARACTERS."""
    log = printable(arrival.message, MAX_LOG_CHARACTERS)
    return SampleEvent(at=arrival.at, location=printable(arrival.location), log=log)
