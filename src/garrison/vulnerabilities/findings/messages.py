"""The requests of a node to its findings process, and the responses that only the node reads. Pure."""

from __future__ import annotations

from datetime import datetime

from msgspec import Raw, Struct

from garrison.vulnerabilities.rpc import FindingFilter


class AlertPosition(Struct, frozen=True):
    """A position for vulnerability alerts: a moment in the history of the host states, and the file name of a feed.

    Both are equal on all nodes.
    """

    moment: int = 0
    feed: str = ""


class AlertCursor(Struct, frozen=True):
    """The progress of vulnerability alerts.

    Alerts are complete for all agents up to the position `done`. If `target` is set, a comparison with that position is
    under way, and has finished the agent numbers up to `last_agent`.
    """

    done: AlertPosition = AlertPosition()
    target: AlertPosition | None = None
    last_agent: int = -1


class FindingEvents(Struct, frozen=True):
    """A batch of alert events as (agent id, JSON text) pairs, with the advanced cursor and the number of compared
    hosts.

    `omitted` maps agent ids to the number of alerts that were suppressed because of MAX_HOST_ALERTS.
    """

    events: list[tuple[str, str]]
    cursor: AlertCursor
    hosts: int = 0
    omitted: dict[str, int] = {}


class FindingContext(Struct, frozen=True):
    """The data that the findings process needs from the node: its time, the file name of its feed, and the members of
    each group that a decision names.
    """

    at: datetime
    feed: str
    groups: dict[str, frozenset[int]]


class ReportRequest(Struct, frozen=True, tag=True):
    """Asks the findings process for the result of the `FindingQuery` with this name.

    `expected` are the selected agents that should have an inventory.
    """

    context: FindingContext
    name: str
    wanted: FindingFilter
    expected: frozenset[int] = frozenset()


class EventRequest(Struct, frozen=True, tag=True):
    """Asks the findings process for the next batch of alert events after `cursor`."""

    context: FindingContext
    cursor: AlertCursor


class FeedCheckRequest(Struct, frozen=True, tag=True):
    """Asks the findings process to verify an uploaded feed file.

    The response is a `PublishedFeed` whose `parts` are empty.

    An empty `signer` allows any key.
    """

    upload: str
    at: datetime
    signer: str


FindingRequest = ReportRequest | EventRequest | FeedCheckRequest


class FindingReply(Struct, frozen=True):
    """The reply of the findings process: the result as JSON, or an error message."""

    answer: Raw = Raw(b"null")
    error: str = ""
