"""The requests of a node to its findings process, and the answers that only the node reads. Pure."""

from __future__ import annotations

from datetime import datetime

from msgspec import Raw, Struct

from garrison.vulnerabilities.rpc import FindingFilter


class AlertPosition(Struct, frozen=True):
    """A moment of the host states, and the file name of a feed. Both are equal on all nodes."""

    moment: int = 0
    feed: str = ""


class AlertCursor(Struct, frozen=True):
    """Alerts were raised up to `done`. Agents up to `last_agent` have them up to `target`, if that is set."""

    done: AlertPosition = AlertPosition()
    target: AlertPosition | None = None
    last_agent: int = -1


class FindingEvents(Struct, frozen=True):
    """Events as pairs of agent and JSON text, the cursor after them, and the number of compared hosts.

    `omitted` has the number of alerts beyond MAX_HOST_ALERTS by agent.
    """

    events: list[tuple[str, str]]
    cursor: AlertCursor
    hosts: int = 0
    omitted: dict[str, int] = {}


class FindingContext(Struct, frozen=True):
    """The node's time, the file name of its feed, and the members of each group that a decision names."""

    at: datetime
    feed: str
    groups: dict[str, frozenset[int]]


class ReportRequest(Struct, frozen=True, tag=True):
    """Answer the `FindingQuery` with this name."""

    context: FindingContext
    name: str
    wanted: FindingFilter


class EventRequest(Struct, frozen=True, tag=True):
    """Return the next `FindingEvents`."""

    context: FindingContext
    cursor: AlertCursor


class FeedCheckRequest(Struct, frozen=True, tag=True):
    """Read a whole upload, and return it as a `PublishedFeed` without parts. An empty `signer` allows any key."""

    upload: str
    at: datetime
    signer: str


FindingRequest = ReportRequest | EventRequest | FeedCheckRequest


class FindingReply(Struct, frozen=True):
    """The answer as JSON, or the reason why there is none."""

    answer: Raw = Raw(b"null")
    error: str = ""
