"""Runs one search over all nodes, for the API and for `garrison search`.

A copy of its history stands in for an unavailable node.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from garrison.coordination.dispatcher import gather_responses
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import CoordinationError, Refused
from garrison.core.times import format_iso_time
from garrison.history.search import merge
from garrison.history.search.coverage import JUST_STARTED, NO_COPIES, TEMPORARY_REASONS, CopySource, Coverage
from garrison.history.search.hints import (
    build_field_existence_search,
    build_free_text_hints,
    find_absent_fields,
    format_missing_field_hint,
)
from garrison.history.search.merge import MergedAlert
from garrison.history.search.messages import (
    AlertFilter,
    CountedAlerts,
    CountedValues,
    FindAlerts,
    FindSorted,
    FoundAlerts,
    FoundSorted,
    Hit,
    SearchRequest,
    SearchResult,
)
from garrison.web.answers.alerts import (
    NodeOutcome,
)

MAX_LINE_REQUESTS = 6
"""Maximum number of follow-up requests for alert lines that did not fit into the first responses."""
MAX_CLOCK_SKEW_S = 86_400
"""A search skips the copy of a former node if its period begins this long after the end of the copy."""
UNKNOWN_NODE = 1730

T = TypeVar("T", bound=SearchResult)
Counted = TypeVar("Counted", bound=FoundAlerts | CountedAlerts | CountedValues)


class SearchPort(Protocol):
    """Interface for sending search requests to any node's history."""

    logs: Path
    """The log folder of the requesting node, for the temporary files of an export."""

    async def search_node(self, node: str, request: SearchRequest) -> SearchResult:
        """Run the search request on `node` and return its result. Raises `GarrisonError` on failure."""
        ...


class CoveredSearchPort(SearchPort, Protocol):
    """The `SearchPort` of a node, which also knows the copies."""

    def get_coverage(self) -> Coverage:
        """Return the copies that a search may read, and the records that it cannot find."""
        ...


class Deletion(Struct, frozen=True):
    """States that retention has deleted a node's alerts or events (`kind`) up to the Unix time `until`."""

    node: str
    kind: str
    until: int


def list_retention_deletions(nodes: Iterable[NodeInfo]) -> list[Deletion]:
    """Return, for each node and kind of record, the time up to which retention has deleted records."""
    return [
        Deletion(node.name, kind, until)
        for node in nodes
        for kind, until in (("alerts", node.alerts_deleted_until), ("events", node.events_deleted_until))
        if until
    ]


def describe_down_node(name: str, history_since: float, left_at: float) -> str:
    """Return a message for the user about a node that is down during a search.

    It states the time of the node's oldest record, and how to start or remove the node.

    Times are seconds since 1970, or 0 if unknown.
    """
    since = f" since {format_iso_time(left_at * 1000)}" if left_at else ""
    span = f" from {format_iso_time(history_since * 1000)} on" if history_since else ""
    return (
        f"the node is down{since}, and it holds records{span}: start it, or remove it for good with "
        f"'garrison cluster dismiss {name}'"
    )


class ClusterSearch:
    """Searches the alert or event history of all cluster nodes, or only of `node` if it is set.

    `live` lists the running nodes. `missing` maps each node that is down to an error message.
    `read_coverage` returns the present coverage, because a node may start while a search waits, and the replies of
    release 0.5.0 do not show that.

    After a search, `outcomes` holds each node's match count and errors.
    """

    def __init__(
        self,
        port: SearchPort,
        live: Sequence[str],
        missing: Mapping[str, str],
        node: str = "",
        deletions: Iterable[Deletion] = (),
        coverage: Coverage = NO_COPIES,
        read_coverage: Callable[[], Awaitable[Coverage]] | None = None,
    ) -> None:
        known = {*live, *missing, *(gap.node for gap in coverage.gaps)}
        if node and node not in known.union(source.copy.node for source in coverage.sources):
            raise Refused("Node does not exist", UNKNOWN_NODE)
        self.port = port
        self._live = live
        self._target_nodes = [name for name in live if node in ("", name)]
        self._missing = {name: text for name, text in missing.items() if node in ("", name)}
        self._deletions = [deletion for deletion in deletions if node in ("", deletion.node)]
        self._coverage, self._read_coverage, self._node = coverage, read_coverage, node
        self._sources: dict[str, CopySource] = {}
        """The copies by the name under which their records appear: that of their node, or else their key."""
        for source in coverage.sources:
            name = source.copy.node
            if node in ("", name):
                is_taken = source.is_former and (name in live or name in missing or name in self._sources)
                self._sources[source.copy.key if is_taken else name] = source
        self._read_copies: dict[str, tuple[str, str]] = {}
        """The holder and the key of each copy that the search reads."""
        self._copy_hints: list[str] = []
        self.outcomes: dict[str, NodeOutcome] = {}

    def list_errors(self) -> list[str]:
        """Return one error message for each node whose records are partly or wholly missing from the result."""
        return [f"{node}: {outcome.fault}" for node, outcome in self.outcomes.items() if outcome.fault]

    async def search_node(
        self, node: str, request: SearchRequest, reply_type: type[T], copy: tuple[str, str] | None = None
    ) -> T:
        """Search the records of `node`, on that node itself or in a copy, which is given as holder and key."""
        holder, key = copy or self._read_copies.get(node, (node, ""))
        reply = await self.port.search_node(
            holder, replace(request, filter=replace(request.filter, owner=key))
        )
        if not isinstance(reply, reply_type):
            raise CoordinationError("a reply to another search request")
        return reply

    def is_from_unknown_run(self, node: str, reply: SearchResult) -> bool:
        """Return True if the coverage describes another run than that of the reply, which may be from a snapshot."""
        holder, _ = self._read_copies.get(node, (node, ""))
        return reply.instance not in ("", self._coverage.runs.get(holder, reply.instance))

    async def search_all_nodes(
        self, request: SearchRequest, reply_type: type[Counted], period: AlertFilter | None = None
    ) -> dict[str, Counted]:
        """Send the request to all nodes concurrently, and return their replies by node.

        `period` decides which gaps count; the default is the request's filter. Raises a node's error if no node
        replies.
        """
        period = period or request.filter
        former = {
            name: (source.holder, source.copy.key)
            for name, source in self._sources.items()
            if source.is_former and period.since <= source.copy.until + MAX_CLOCK_SKEW_S
        }
        self._read_copies, self._copy_hints = dict(former), []
        gathered = await gather_responses(
            {node: self.search_node(node, request, reply_type) for node in (*self._target_nodes, *former)}
        )
        replies, failures = gathered.answers, gathered.failures
        silent = {
            node: f"the node did not answer: {failure}"
            for node, failure in failures.items()
            if isinstance(failure, CoordinationError) and node not in former
        }
        errors = {node: _describe_failure(error) for node, error in failures.items()} | silent | self._missing
        holders = [node for node in self._live if node not in failures]
        known_until: dict[str, str] = {}
        for node in (*silent, *self._missing):
            if stand_in := await self._search_stand_in(node, request, reply_type, holders):
                replies[node], until_ms = stand_in
                source, known_until[node] = self._sources.get(node), format_iso_time(until_ms)
                origin = f"until {known_until[node]} come from the copy at {self._read_copies[node][0]}"
                if source is not None and source.copy.seen_at:
                    errors[node] = (
                        f"it still ran at {format_iso_time(source.copy.seen_at * 1000)}, cut off from the cluster"
                    )
                if source is not None and source.covers(period):
                    del errors[node]
                    self._copy_hints.append(f"{node}: it does not answer, so its {period.kind} {origin}")
                elif source is not None and not source.copy.has_past:
                    errors[node] += f"; only its newest records {origin}"
                else:
                    errors[node] += f"; its records {origin}"
                    if source is not None and source.copy.may_run:
                        errors[node] += "; if it is only cut off, it has newer ones"
        if failures and not replies:
            raise next(iter(failures.values()))
        faults = {node: [message] for node, message in errors.items()}
        reasons = self._coverage.list_missing(period.kind, period.since, period.until, failures)
        reasons += [(node, JUST_STARTED) for node in replies if self.is_from_unknown_run(node, replies[node])]
        if self._read_coverage is not None:
            reasons += (await self._read_coverage()).list_started_nodes(self._coverage)
        for node, reason in dict.fromkeys(reasons):
            if self._node in ("", node):
                faults.setdefault(node, []).append(reason)
        temporary = {node for node, reason in reasons if reason in TEMPORARY_REASONS}
        temporary |= {node for node, error in failures.items() if error.is_temporary and node in errors}
        self.outcomes = {
            node: NodeOutcome(fault="; ".join(texts), is_temporary=node in temporary)
            for node, texts in faults.items()
        }
        for node, reply in replies.items():
            texts = [*faults.get(node, ()), *_list_reply_errors(reply, request.filter)]
            self.outcomes[node] = NodeOutcome(
                reply.matched, reply.damaged, "; ".join(texts), known_until.get(node, ""), node in temporary
            )
        return replies

    async def _search_stand_in(
        self, node: str, request: SearchRequest, reply_type: type[Counted], holders: Sequence[str]
    ) -> tuple[Counted, int] | None:
        """Search a copy of a node that does not answer. Return the reply and the end of the copy in milliseconds."""
        source = self._sources.get(node)
        if source is None or source.holder not in holders:
            return None
        copy, until_ms = (source.holder, source.copy.key), source.get_end_time(request.filter.kind) * 1000
        replies = (await gather_responses({node: self.search_node(node, request, reply_type, copy)})).answers
        if not (replies and until_ms):
            return None
        self._read_copies[node] = copy
        return replies[node], until_ms

    async def build_search_result_hints(
        self, alert_filter: AlertFilter, group_by: Sequence[str] = (), records: Sequence[Any] = ()
    ) -> list[str]:
        """Return hints that help the user understand a search result.

        They name queried or grouped fields that no record has, and records that were skipped because they are deleted.

        Call it after `search_all_nodes` or `fetch_page`. Pass the displayed records as `records`, because their fields
        are known to exist and need no extra search.
        """
        matched = sum(outcome.matched for outcome in self.outcomes.values())
        hints = [] if matched else build_free_text_hints(alert_filter.text)
        for field in find_absent_fields(alert_filter, group_by, records, matched):
            probe = build_field_existence_search(alert_filter, field)
            gathered = await gather_responses(
                {
                    node: self.search_node(node, probe, FoundAlerts)
                    for node in {*self._target_nodes, *self._read_copies}
                }
            )
            replies = gathered.answers.values()
            if replies and not gathered.failures and not any(reply.matched for reply in replies):
                since = max(alert_filter.since, *(reply.reached for reply in replies))
                period = (
                    "of this period"
                    if since == alert_filter.since
                    else f"since {format_iso_time(since * 1000)}"
                )
                hints.append(format_missing_field_hint(field, f"the {alert_filter.kind} {period}"))
        hints += [
            f"{deletion.node}: its history has deleted the {alert_filter.kind} until "
            f"{format_iso_time(deletion.until * 1000)}, "
            "so they were not searched"
            for deletion in self._deletions
            if deletion.kind == alert_filter.kind and alert_filter.since <= deletion.until
        ]
        return hints + self._copy_hints

    async def fetch_page(
        self, alert_filter: AlertFilter, offset: int, limit: int, sort: str = ""
    ) -> tuple[list[MergedAlert], int]:
        """Return one page of the matching records, newest first, and the total number of matches.

        `sort` names a field for another order, with `-` in front for a descending one.

        Then, and for later pages, the nodes first return hits without their content. The content is fetched once
        the merged page is known. If some content does not arrive, the page ends before that record, and `outcomes`
        reports the error for its node.
        """
        replies: Mapping[str, FoundAlerts]
        if sort:
            sorting = FindSorted(
                filter=alert_filter,
                want=offset + limit,
                has_lines=False,
                by=sort.removeprefix("-"),
                is_descending=sort.startswith("-"),
            )
            replies = sorted_replies = await self.search_all_nodes(sorting, FoundSorted)
            page = merge.merge_sorted_hits(sorted_replies, sorting)[offset:]
        else:
            request = FindAlerts(filter=alert_filter, want=offset + limit, has_lines=not offset)
            replies = await self.search_all_nodes(request, FoundAlerts)
            page = merge.merge_hits_into_page(replies, offset, limit)
        for _ in range(MAX_LINE_REQUESTS):
            lacking = merge.find_hits_missing_json_line(page)
            line_requests = {
                node: self.search_node(node, _build_request_for_full_records(hits, alert_filter), FoundAlerts)
                for node, hits in lacking.items()
            }
            page = merge.fill_missing_json_lines(page, (await gather_responses(line_requests)).answers)
        if len(shown := merge.truncate_page_at_unfetched_hit(page)) < len(page):
            outcome = self.outcomes[node := page[len(shown)].node]
            cut = (
                f"the page ends after {len(shown)} {alert_filter.kind}, because the next ones did "
                "not arrive: ask for fewer"
            )
            self.outcomes[node] = replace(outcome, fault="; ".join(filter(None, (outcome.fault, cut))))
        return shown, sum(reply.matched for reply in replies.values())


def _describe_failure(error: Exception) -> str:
    """Return the user's message for a failed node search.

    If an older node rejects newer query syntax, the message advises upgrading that node.
    """
    is_older = str(error) == "not a search request"
    return "the node does not know a part of this query: finish its upgrade" if is_older else str(error)


def _build_request_for_full_records(hits: list[Hit], alert_filter: AlertFilter) -> FindAlerts:
    times = [hit.at_ms / 1000 for hit in hits]
    hits_filter = replace(alert_filter, since=min(times), until=max(times), ids=tuple(hit.id for hit in hits))
    return FindAlerts(filter=hits_filter, want=len(hits))


def _list_reply_errors(reply: SearchResult, alert_filter: AlertFilter) -> list[str]:
    errors = [f"a file cannot be read: {reason}" for reason in reply.faults]
    if reply.damaged:
        errors.append(f"{reply.damaged} lines in the files of this period are damaged and were not searched")
    if reply.reached > alert_filter.since:
        limit = "memory" if reply.lacks_memory else "time"
        errors.append(
            f"the {limit} limit was reached: only {alert_filter.kind} since "
            f"{format_iso_time(reply.reached * 1000)} were searched"
        )
    return errors
