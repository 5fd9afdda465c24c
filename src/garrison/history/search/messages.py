"""The requests and replies of a search, and their encoding. Pure.

Decoding is strict. Unknown fields are refused, because one could be a filter that hides alerts from this user.
"""

from __future__ import annotations

import zlib
from typing import Annotated, Any, TypeVar

import msgspec
from msgspec import Meta, Struct

from garrison.core.agent_scope import AgentPeriod, AgentScope
from garrison.core.decoding import guard_depth
from garrison.core.errors import PeerError
from garrison.history.segments import Kind
from garrison.query.checks import compile_alert_query_clause
from garrison.query.syntax import FIELD, Clause, Condition, QueryError, iter_clauses

MAX_HITS = 10_000
"""Maximum number of alerts that can be reached by paging through a search result."""
MAX_SORTED_HITS = 1_000
"""The same for a search that is sorted by a field, because each hit brings its value."""
MAX_LINES = 500
"""Maximum number of alerts with their full JSON lines in one reply."""
MAX_BUCKETS = 200
"""Maximum number of time buckets in an alert histogram."""
MAX_ROWS = 1_000
"""Maximum number of rules, agents or value groups in one reply with counts."""
MAX_REPLY_LINES_BYTES = 600_000
"""Maximum total size of the JSON lines in one reply, which is a single message."""
MAX_DEPTH = 20
"""Maximum nesting depth of a query's conditions."""
MAX_REQUEST_BYTES = 16 << 20
"""Maximum decompressed size of a search request, which lists the agents that its user may read."""
SEARCH_TIMEOUT_S = 20.0
"""Default time limit for one search on one node."""
MAX_FIELDS = 4
"""Maximum number of fields that one count can group by."""

FieldName = Annotated[str, Meta(pattern=rf"^{FIELD}\Z", max_length=256)]
Seconds = Annotated[float, Meta(gt=0, le=120)]
Moment = Annotated[float, Meta(ge=0, le=1e12)]
Text = Annotated[str, Meta(max_length=4096)]
Id = Annotated[str, Meta(max_length=64)]
Count = Annotated[int, Meta(ge=0)]


class SearchMessage(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Base class of all search requests and replies. Messages are immutable, and decoding rejects unknown fields."""


class AlertFilter(SearchMessage, frozen=True, kw_only=True, omit_defaults=True):
    """The criteria that select alerts or events in a search.

    Times are Unix seconds. A text field that is empty does not filter.
    """

    since: Moment
    until: Moment
    kind: Kind = "alerts"
    owner: Annotated[str, Meta(max_length=128)] = ""
    """The key of the copy that is searched.

    If empty, the node that receives the request searches its own history.
    """
    address: Annotated[str, Meta(pattern=r"^[0-9A-Fa-f:.]{0,45}\Z")] = ""
    user: Text = ""
    min_level: Annotated[int, Meta(ge=0, le=99)] = msgspec.field(default=0, name="least_level")
    rule: Id = ""
    rule_group: Text = ""
    agent: Text = ""
    """The id or name of the agent whose records are selected."""
    text: Text = ""
    """Free text that must occur somewhere in the record. Letter case is ignored."""
    where: Condition | None = None
    readable: tuple[Id, ...] | None = None
    """Ids of the agents whose alerts the user may see; None for all."""
    periods: tuple[AgentPeriod, ...] = ()
    """Further agents that the user may see only for these times."""
    ids: Annotated[tuple[Id, ...], Meta(max_length=MAX_HITS)] = ()
    """The ids of the alerts to select. An empty tuple does not filter by id."""

    def restrict(self, scope: AgentScope | None) -> AlertFilter:
        """Return the filter for a user with this scope. Afterwards its period may only shrink."""
        if scope is None:
            return self
        scope = scope.simplify(int(self.since * 1000), int(self.until * 1000) + 1)
        return msgspec.structs.replace(self, readable=tuple(sorted(scope.ids)), periods=scope.periods)


class FindAlerts(SearchMessage, frozen=True, kw_only=True, tag="find"):
    """A request for the newest alerts that match a filter.

    `want` is the maximum number of alerts. The reply is `FoundAlerts`.
    """

    filter: AlertFilter
    want: Annotated[int, Meta(ge=1, le=MAX_HITS)]
    has_lines: bool = True
    """Whether the reply includes each alert's JSON line. If False, the reply has only alert ids and times."""
    within_s: Seconds = SEARCH_TIMEOUT_S


class FindSorted(FindAlerts, frozen=True, kw_only=True, tag="sort"):
    """A request for the first matches in the order of the field `by`. The reply is `FoundSorted`, without lines."""

    by: FieldName
    is_descending: bool = False

    @property
    def is_oldest_first(self) -> bool:
        """True if records with equal values are ordered from old to new."""
        return self.by == "timestamp" and not self.is_descending


class CountAlerts(SearchMessage, frozen=True, kw_only=True, tag="tally"):
    """Requests alert counts for `buckets` time buckets of `step_s` seconds, starting at the filter's `since`.

    The reply is `CountedAlerts`.
    """

    filter: AlertFilter
    step_s: Annotated[float, Meta(gt=0)]
    buckets: Annotated[int, Meta(ge=1, le=MAX_BUCKETS)]
    within_s: Seconds = SEARCH_TIMEOUT_S


class CountValues(SearchMessage, frozen=True, kw_only=True, tag="count"):
    """A request that groups the matching records by the fields in `by` and counts each group.

    The reply is `CountedValues`.
    """

    filter: AlertFilter
    by: Annotated[tuple[FieldName, ...], Meta(min_length=1, max_length=MAX_FIELDS)]
    within_s: Seconds = SEARCH_TIMEOUT_S


class ExportRecords(SearchMessage, frozen=True, kw_only=True, tag="export"):
    """Begins an export, or continues the one with `token`. The reply is the next `ExportChunk`."""

    filter: AlertFilter
    token: Id = ""
    within_s: Seconds = SEARCH_TIMEOUT_S


SearchRequest = FindAlerts | FindSorted | CountAlerts | CountValues | ExportRecords


class Hit(SearchMessage, frozen=True, array_like=True):
    """One matching alert or event. `line` is its JSON line, or None if the reply had no room for it."""

    at_ms: int
    place: Count
    id: Id
    line: bytes | None

    @property
    def sort_key(self) -> tuple[int, int]:
        """The key for sorting hits by time and sequence; later hits have a larger key."""
        return self.at_ms, self.place


class SearchResult(SearchMessage, frozen=True, kw_only=True, omit_defaults=True):
    """Base class with the fields that all search results share.

    The search covered all alerts since the time `reached`. That is later than the filter's `since` if a time or memory
    limit was hit.
    """

    reached: Moment = 0.0
    lacks_memory: bool = False
    copied_until_ms: Count = 0
    """The time of the newest replicated record, if the search ran on a replica of another node's history."""
    damaged: Count = 0
    """Number of lines in the searched history that could not be parsed as alerts."""
    faults: tuple[Text, ...] = ()
    """Files that could not be read completely, with the reason."""
    instance: str = ""
    """The run of the node that has answered. The receiver sets it, because release 0.5.0 refuses this field."""


class FoundAlerts(SearchResult, frozen=True, kw_only=True, tag="found"):
    """The reply to `FindAlerts`: the matching alerts, newest first, and the total number of matches."""

    matched: Count
    hits: Annotated[tuple[Hit, ...], Meta(max_length=MAX_HITS)]


SortValue = float | Text | None
"""The value by which a record is sorted: a number, a text in lower case, or None if the record lacks the field."""


class FoundSorted(FoundAlerts, frozen=True, kw_only=True, tag="sorted"):
    """The reply to `FindSorted`. `values` has the value of each hit."""

    values: Annotated[tuple[SortValue, ...], Meta(max_length=MAX_SORTED_HITS)]

    def __post_init__(self) -> None:
        if len(self.values) != len(self.hits):
            raise ValueError("each hit needs a value")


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
    """The reply to `CountAlerts`: alert counts per time bucket, and the most frequent rules and agents.

    The counts are split into rule levels 0 to 6, 7 to 11, and 12 and above.
    """

    low: tuple[Count, ...]
    medium: tuple[Count, ...]
    high: tuple[Count, ...]
    rules: Annotated[tuple[RuleCount, ...], Meta(max_length=MAX_ROWS)]
    agents: Annotated[tuple[AgentCount, ...], Meta(max_length=MAX_ROWS)]

    @property
    def matched(self) -> int:
        """The total number of matching alerts, over all time buckets and severities."""
        return sum(self.low) + sum(self.medium) + sum(self.high)


class ValueCount(SearchMessage, frozen=True, array_like=True):
    """The number of records with one combination of field values, and their time range.

    A missing value is an empty string.
    """

    values: Annotated[tuple[Text, ...], Meta(max_length=MAX_FIELDS)]
    count: Count
    first_ms: Count
    last_ms: Count


class CountedValues(SearchResult, frozen=True, kw_only=True, tag="counted"):
    """The most frequent combinations of field values.

    If `is_exact` is False, there were too many combinations and counts may be too low.
    """

    matched: Count = 0
    groups: Annotated[tuple[ValueCount, ...], Meta(max_length=MAX_ROWS)] = ()
    has_more: bool = False
    is_exact: bool = True


class ExportChunk(SearchResult, frozen=True, kw_only=True, tag="piece"):
    """The next chunk of an export's JSON lines. A line may continue in the next chunk."""

    data: bytes = b""
    token: Id = ""
    is_last: bool = False


class SearchFailure(SearchMessage, frozen=True, kw_only=True, tag="failed"):
    """The search failed; `reason` is for the user."""

    reason: Text


SearchReply = FoundAlerts | FoundSorted | CountedAlerts | CountedValues | ExportChunk | SearchFailure

T = TypeVar("T")
_encode = msgspec.msgpack.Encoder().encode
_decode_request = guard_depth(msgspec.msgpack.Decoder(SearchRequest).decode)
_decode_reply = guard_depth(msgspec.msgpack.Decoder(SearchReply).decode)


def encode_request(request: SearchRequest) -> bytes:
    """Encode a search request as compressed MessagePack.

    Compression matters because a request can list a hundred thousand agent ids that the user may read.
    """
    return zlib.compress(_encode(request), 1)


def decode_request(data: bytes) -> SearchRequest:
    """Decompress, decode and validate a search request. Raises `PeerError` if it is invalid."""
    try:
        unpacking = zlib.decompressobj()
        plain = unpacking.decompress(data, MAX_REQUEST_BYTES)
        if not unpacking.eof:
            raise PeerError("a search request that is incomplete or too long")
        request: SearchRequest = _decode_request(plain)
    except (zlib.error, ValueError) as error:
        raise PeerError("not a search request") from error
    if isinstance(request, FindAlerts) and request.has_lines and request.want > MAX_LINES:
        raise PeerError(f"a search request for more than {MAX_LINES} alerts with their lines")
    if isinstance(request, FindSorted) and request.want > MAX_SORTED_HITS:
        raise PeerError(f"a search request for more than {MAX_SORTED_HITS} sorted alerts")
    if is_condition_nested_too_deep(request.filter.where, MAX_DEPTH):
        raise PeerError("a search request with too many levels of conditions")
    try:
        for clause in iter_clauses(request.filter.where) if request.filter.where else ():
            compile_alert_query_clause(clause)
    except QueryError as error:
        raise PeerError(str(error)) from error
    return request


def is_condition_nested_too_deep(condition: Condition | None, max_depth: int) -> bool:
    """Return True if the query condition has more than `max_depth` levels of nesting."""
    if condition is None or not max_depth:
        return condition is not None
    return not isinstance(condition, Clause) and any(
        is_condition_nested_too_deep(part, max_depth - 1) for part in condition.parts
    )


def encode_reply(reply: SearchReply) -> bytes:
    """Encode a search reply as MessagePack."""
    return _encode(reply)


def decode_reply(data: bytes, reply_type: type[T]) -> T:
    """Decode a search reply of type `reply_type`.

    Raises `PeerError` for invalid data, another reply type, or a failed search.
    """
    try:
        reply: Any = _decode_reply(data)
    except ValueError as error:
        raise PeerError("not a search reply") from error
    if isinstance(reply, SearchFailure):
        raise PeerError(reply.reason)
    if not isinstance(reply, reply_type):
        raise PeerError("a reply to another search request")
    return reply
