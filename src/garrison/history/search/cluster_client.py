"""Runs one search over all nodes, for the API and for `garrison search`.

A copy of its history stands in for an unavailable node.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from garrison.coordination.dispatcher import gather_responses
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import CoordinationError, Refused
from garrison.core.times import format_iso_time
from garrison.history.search import merge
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
    FoundAlerts,
    Hit,
    SearchRequest,
    SearchResult,
)

MAX_LINE_REQUESTS = 6
"""Maximum number of follow-up requests for alert lines that did not fit into the first responses."""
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


class NodeOutcome(Struct, frozen=True):
    """Summary of one node's part of a search.

    `fault` says which records are missing; it is empty if the result is complete.
    """

    matched: int = 0
    damaged: int = 0
    fault: str = ""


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

    After a search, `outcomes` holds each node's match count and errors.
    """

    def __init__(
        self,
        port: SearchPort,
        live: Sequence[str],
        missing: Mapping[str, str],
        node: str = "",
        deletions: Iterable[Deletion] = (),
    ) -> None:
        if node and node not in live and node not in missing:
            raise Refused("Node does not exist", UNKNOWN_NODE)
        self.port = port
        self._live = live
        self._target_nodes = [name for name in live if node in ("", name)]
        self._missing = {name: text for name, text in missing.items() if node in ("", name)}
        self._deletions = [deletion for deletion in deletions if node in ("", deletion.node)]
        self._copy_holders: dict[str, str] = {}
        self.outcomes: dict[str, NodeOutcome] = {}

    def list_errors(self) -> list[str]:
        """Return one error message for each node whose records are partly or wholly missing from the result."""
        return [f"{node}: {outcome.fault}" for node, outcome in self.outcomes.items() if outcome.fault]

    async def search_node(
        self, node: str, request: SearchRequest, reply_type: type[T], copy_holder: str = ""
    ) -> T:
        """Search the records of `node`, on that node itself or on the node that holds a copy of its history."""
        copy_holder = copy_holder or self._copy_holders.get(node, "")
        if copy_holder:
            request = replace(request, filter=replace(request.filter, owner=node))
        reply = await self.port.search_node(copy_holder or node, request)
        if not isinstance(reply, reply_type):
            raise CoordinationError("a reply to another search request")
        return reply

    async def search_all_nodes(self, request: SearchRequest, reply_type: type[Counted]) -> dict[str, Counted]:
        """Send the request to all nodes concurrently, and return their replies by node.

        Raises a node's error if no node replies.
        """
        gathered = await gather_responses(
            {node: self.search_node(node, request, reply_type) for node in self._target_nodes}
        )
        replies, failures = gathered.answers, gathered.failures
        silent = {
            node: f"the node did not answer: {failure}"
            for node, failure in failures.items()
            if isinstance(failure, CoordinationError)
        }
        errors = {node: _describe_failure(error) for node, error in failures.items()} | silent | self._missing
        for node in (*silent, *self._missing):
            copy_searches = {
                live_node: self.search_node(node, request, reply_type, live_node)
                for live_node in self._live
                if live_node not in failures
            }
            copies = (await gather_responses(copy_searches)).answers
            until_ms, holder = max(
                ((copy_reply.copied_until_ms, name) for name, copy_reply in copies.items()), default=(0, "")
            )
            if until_ms:
                replies[node], self._copy_holders[node] = copies[holder], holder
                errors[node] += (
                    f"; its records until {format_iso_time(until_ms)} come from the copy at {holder}"
                )
        if failures and not replies:
            raise next(iter(failures.values()))
        self.outcomes = {node: NodeOutcome(fault=message) for node, message in errors.items()}
        for node, reply in replies.items():
            texts = [errors.get(node), *_list_reply_errors(reply, request.filter)]
            self.outcomes[node] = NodeOutcome(reply.matched, reply.damaged, "; ".join(filter(None, texts)))
        return replies

    async def build_search_result_hints(
        self, alert_filter: AlertFilter, group_by: Sequence[str] = (), records: Sequence[Any] = ()
    ) -> list[str]:
        """Return hints that help the user understand a search result.

        They name queried or grouped fields that no record has, and records that were skipped because they are deleted
        or damaged.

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
                    for node in {*self._target_nodes, *self._copy_holders}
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
        return hints + [
            f"{node}: {outcome.damaged} lines in the files of this period are damaged and were not searched"
            for node, outcome in self.outcomes.items()
            if outcome.damaged
        ]

    async def fetch_page(
        self, alert_filter: AlertFilter, offset: int, limit: int
    ) -> tuple[list[MergedAlert], int]:
        """Return one page of the matching records, newest first, and the total number of matches.

        For pages after the first, the nodes initially return hits without their content. The content is fetched once
        the merged page is known. If some content does not arrive, the page ends before that record, and `outcomes`
        reports the error for its node.
        """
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

    If a node of version 0.3.0 rejects newer query syntax, the message advises upgrading that node.
    """
    is_older = str(error) == "not a search request"
    return "the node does not know a part of this query: finish its upgrade" if is_older else str(error)


def _build_request_for_full_records(hits: list[Hit], alert_filter: AlertFilter) -> FindAlerts:
    times = [hit.at_ms / 1000 for hit in hits]
    hits_filter = replace(alert_filter, since=min(times), until=max(times), ids=tuple(hit.id for hit in hits))
    return FindAlerts(filter=hits_filter, want=len(hits))


def _list_reply_errors(reply: SearchResult, alert_filter: AlertFilter) -> list[str]:
    errors = [f"a file cannot be read: {reason}" for reason in reply.faults]
    if reply.reached > alert_filter.since:
        limit = "memory" if reply.lacks_memory else "time"
        errors.append(
            f"the {limit} limit was reached: only {alert_filter.kind} since "
            f"{format_iso_time(reply.reached * 1000)} were searched"
        )
    return errors
