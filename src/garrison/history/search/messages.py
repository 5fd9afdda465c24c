"""The requests and replies of a search, and their encoding. Pure.

Decoding is strict. Unknown members are refused, because one could be a filter that hides alerts from this user.
"""

from __future__ import annotations

import zlib
from typing import Annotated, Any, TypeVar

import msgspec
from msgspec import Meta, Struct

from garrison.core.errors import PeerError
from garrison.history.segments import Kind
from garrison.query.checks import compile_record_clause
from garrison.query.syntax import FIELD, Clause, Condition, QueryError, iter_clauses

MAX_HITS = 10_000
"""Alerts that a list can show by pages."""
MAX_LINES = 500
"""Alerts with their lines in one reply."""
MAX_BUCKETS = 200
"""Time spans of a count."""
MAX_ROWS = 1_000
"""Rules, and agents, in one reply with counts."""
MAX_ANSWER_BYTES = 600_000
"""Size of the lines in one reply, which is a single message."""
MAX_DEPTH = 20
"""Levels of nested conditions."""
MAX_REQUEST_BYTES = 16 << 20
"""One search request, which lists the agents that its user may read."""
SEARCH_S = 20.0
"""Time of a node for one search."""
MAX_FIELDS = 4
"""Fields of one count."""

FieldName = Annotated[str, Meta(pattern=rf"^{FIELD}\Z", max_length=256)]
Seconds = Annotated[float, Meta(gt=0, le=120)]
Moment = Annotated[float, Meta(ge=0, le=1e12)]
Text = Annotated[str, Meta(max_length=4096)]
Id = Annotated[str, Meta(max_length=64)]
Count = Annotated[int, Meta(ge=0)]


class SearchMessage(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Base of all messages here: frozen, without unknown fields."""


class AlertFilter(SearchMessage, frozen=True, kw_only=True):
    """Selects alerts or events. Times are seconds since 1970; an empty text accepts all."""

    since: Moment
    until: Moment
    kind: Kind = "alerts"
    owner: Annotated[str, Meta(max_length=128)] = ""
    """The node whose copy is searched; empty for the asked node's own history."""
    address: Annotated[str, Meta(pattern=r"^[0-9A-Fa-f:.]{0,45}\Z")] = ""
    user: Text = ""
    min_level: Annotated[int, Meta(ge=0, le=99)] = msgspec.field(default=0, name="least_level")
    rule: Id = ""
    rule_group: Text = ""
    agent: Text = ""
    """An agent's id or name."""
    text: Text = ""
    """Text anywhere in the line, in any letter case."""
    where: Condition | None = None
    readable: tuple[Id, ...] | None = None
    """Ids of the agents whose alerts the user may see; None for all."""
    ids: Annotated[tuple[Id, ...], Meta(max_length=MAX_HITS)] = ()
    """Ids of single alerts; empty for all."""


class FindAlerts(SearchMessage, frozen=True, kw_only=True, tag="find"):
    """Requests the newest `want` alerts. The reply is `FoundAlerts`."""

    filter: AlertFilter
    want: Annotated[int, Meta(ge=1, le=MAX_HITS)]
    has_lines: bool = True
    """False to get only ids and times."""
    within_s: Seconds = SEARCH_S


class CountAlerts(SearchMessage, frozen=True, kw_only=True, tag="tally"):
    """Requests counts for `buckets` spans of `step_s` seconds from `since` on. The reply is `CountedAlerts`."""

    filter: AlertFilter
    step_s: Annotated[float, Meta(gt=0)]
    buckets: Annotated[int, Meta(ge=1, le=MAX_BUCKETS)]
    within_s: Seconds = SEARCH_S


class CountValues(SearchMessage, frozen=True, kw_only=True, tag="count"):
    """Requests the most frequent values of the fields `by`. The reply is `CountedValues`."""

    filter: AlertFilter
    by: Annotated[tuple[FieldName, ...], Meta(min_length=1, max_length=MAX_FIELDS)]
    within_s: Seconds = SEARCH_S


class ExportRecords(SearchMessage, frozen=True, kw_only=True, tag="export"):
    """Begins an export, or continues the one with `token`. The reply is the next `ExportChunk`."""

    filter: AlertFilter
    token: Id = ""
    within_s: Seconds = SEARCH_S


SearchRequest = FindAlerts | CountAlerts | CountValues | ExportRecords


class Hit(SearchMessage, frozen=True, array_like=True):
    """One alert. `line` is its line in the file; None if the reply had no room for it."""

    at_ms: int
    place: Count
    id: Id
    line: bytes | None

    @property
    def order(self) -> tuple[int, int]:
        """Return the sort key; later alerts have a larger one."""
        return self.at_ms, self.place


class SearchResult(SearchMessage, frozen=True, kw_only=True):
    """Common fields of all results.

    `reached`: the search covered all alerts since this time; later than `since` at a limit of time or memory.
    """

    reached: Moment = 0.0
    lacks_memory: bool = False
    copied_until_ms: Count = 0
    """The time of the newest record in a searched copy."""
    damaged: Count = 0
    """Number of lines that are not alerts."""
    faults: tuple[Text, ...] = ()
    """Files that could not be read completely, with the reason."""


class FoundAlerts(SearchResult, frozen=True, kw_only=True, tag="found"):
    """The found alerts, the newest first, and the number of all matches."""

    matched: Count
    hits: Annotated[tuple[Hit, ...], Meta(max_length=MAX_HITS)]


class RuleCount(SearchMessage, frozen=True, array_like=True):
    """The number of alerts of one rule."""

    id: str
    level: int
    description: str
    count: Count


class AgentCount(SearchMessage, frozen=True, array_like=True):
    """The number of alerts of one agent."""

    id: str
    name: str
    count: Count


class CountedAlerts(SearchResult, frozen=True, kw_only=True, tag="tallied"):
    """Counts by time span for levels 0 to 6, 7 to 11, and 12 and above; then the most frequent rules and agents."""

    low: tuple[Count, ...]
    medium: tuple[Count, ...]
    high: tuple[Count, ...]
    rules: Annotated[tuple[RuleCount, ...], Meta(max_length=MAX_ROWS)]
    agents: Annotated[tuple[AgentCount, ...], Meta(max_length=MAX_ROWS)]

    @property
    def matched(self) -> int:
        """The number of all matches."""
        return sum(self.low) + sum(self.medium) + sum(self.high)


class ValueCount(SearchMessage, frozen=True, array_like=True):
    """The records with these values; a missing value is an empty text."""

    values: Annotated[tuple[Text, ...], Meta(max_length=MAX_FIELDS)]
    count: Count
    first_ms: Count
    last_ms: Count


class CountedValues(SearchResult, frozen=True, kw_only=True, tag="counted"):
    """The most frequent groups. Without `is_exact` there were too many groups, and counts may be too low."""

    matched: Count = 0
    groups: Annotated[tuple[ValueCount, ...], Meta(max_length=MAX_ROWS)] = ()
    has_more: bool = False
    is_exact: bool = True


class ExportChunk(SearchResult, frozen=True, kw_only=True, tag="piece"):
    """The next bytes of JSON lines; a line may continue in the next piece."""

    data: bytes = b""
    token: Id = ""
    is_last: bool = False


class SearchFailure(SearchMessage, frozen=True, kw_only=True, tag="failed"):
    """The search failed; `reason` is for the user."""

    reason: Text


SearchReply = FoundAlerts | CountedAlerts | CountedValues | ExportChunk | SearchFailure

T = TypeVar("T")
_encode = msgspec.msgpack.Encoder().encode
_decode_request = msgspec.msgpack.Decoder(SearchRequest).decode
_decode_reply = msgspec.msgpack.Decoder(SearchReply).decode


def encode_request(request: SearchRequest) -> bytes:
    """Return the encoded request, compressed because `readable` can contain a hundred thousand ids."""
    return zlib.compress(_encode(request), 1)


def decode_request(data: bytes) -> SearchRequest:
    """Return the decoded request; raises `PeerError` for anything else."""
    try:
        unpacking = zlib.decompressobj()
        plain = unpacking.decompress(data, MAX_REQUEST_BYTES)
        if not unpacking.eof:
            raise PeerError("a search request that is incomplete or too long")
        request: SearchRequest = _decode_request(plain)
    except (zlib.error, msgspec.MsgspecError, RecursionError, ValueError) as error:
        raise PeerError("not a search request") from error
    if isinstance(request, FindAlerts) and request.has_lines and request.want > MAX_LINES:
        raise PeerError(f"a search request for more than {MAX_LINES} alerts with their lines")
    if exceeds_depth(request.filter.where, MAX_DEPTH):
        raise PeerError("a search request with too many levels of conditions")
    try:
        for clause in iter_clauses(request.filter.where) if request.filter.where else ():
            compile_record_clause(clause)
    except QueryError as error:
        raise PeerError(str(error)) from error
    return request


def exceeds_depth(condition: Condition | None, limit: int) -> bool:
    """Return True when conditions nest in more than `limit` levels."""
    if condition is None or not limit:
        return condition is not None
    return not isinstance(condition, Clause) and any(
        exceeds_depth(part, limit - 1) for part in condition.parts
    )


def encode_reply(reply: SearchReply) -> bytes:
    """Return the encoded reply."""
    return _encode(reply)


def decode_reply(data: bytes, wanted: type[T]) -> T:
    """Return the decoded reply of type `wanted`; raises `PeerError` for anything else, with the other side's reason if
    any."""
    try:
        reply: Any = _decode_reply(data)
    except (msgspec.MsgspecError, RecursionError, ValueError) as error:
        raise PeerError("not a search reply") from error
    if isinstance(reply, SearchFailure):
        raise PeerError(reply.reason)
    if not isinstance(reply, wanted):
        raise PeerError("a reply to another search request")
    return reply
