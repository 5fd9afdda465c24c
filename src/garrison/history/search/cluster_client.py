"""One search over all nodes, for the API and for `garrison search`. A copy stands in for a node that is away."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from garrison.coordination.dispatcher import gather_answers
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import CoordinationError, Refused
from garrison.core.times import time_text
from garrison.history.search import merge
from garrison.history.search.hints import build_field_probe, field_hint, find_absent_fields, text_hints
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

MAX_ROUNDS = 6
"""Requests for lines that did not fit into the first answers."""
UNKNOWN_NODE = 1730

T = TypeVar("T", bound=SearchResult)
Counted = TypeVar("Counted", bound=FoundAlerts | CountedAlerts | CountedValues)


class SearchPort(Protocol):
    """The way to the histories of all nodes."""

    logs: Path
    """The log folder of the asking node, for the temporary files of an export."""

    async def ask(self, node: str, request: SearchRequest) -> SearchResult:
        """Return the reply of a node. Raises `GarrisonError`."""
        ...


class NodeOutcome(Struct, frozen=True):
    """A node's share of a result. `fault` says which records are missing; it is empty when none is."""

    matched: int = 0
    damaged: int = 0
    fault: str = ""


class Deletion(Struct, frozen=True):
    """The retention of a node has deleted its records of one kind until a time, in seconds since 1970."""

    node: str
    kind: str
    until: int


def deletions_of(nodes: Iterable[NodeInfo]) -> list[Deletion]:
    """Return the deletions that the nodes report."""
    return [
        Deletion(node.name, kind, until)
        for node in nodes
        for kind, until in (("alerts", node.alerts_deleted_until), ("events", node.events_deleted_until))
        if until
    ]


def describe_down_node(name: str, history_since: float, left_at: float) -> str:
    """Return the sentence about a node that is down. Times are seconds since 1970, or 0 when unknown."""
    since = f" since {time_text(left_at * 1000)}" if left_at else ""
    span = f" from {time_text(history_since * 1000)} on" if history_since else ""
    return (
        f"the node is down{since}, and it holds records{span}: start it, or remove it for good with "
        f"'garrison cluster dismiss {name}'"
    )


class ClusterSearch:
    """Searches the nodes `live` and `missing`, or only `node`. `outcomes` describes the last `gather`."""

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
        self._asked = [name for name in live if node in ("", name)]
        self._missing = {name: text for name, text in missing.items() if node in ("", name)}
        self._deletions = [deletion for deletion in deletions if node in ("", deletion.node)]
        self._holders: dict[str, str] = {}
        self.outcomes: dict[str, NodeOutcome] = {}

    def faults(self) -> list[str]:
        """Return one sentence for each node of which records are missing."""
        return [f"{node}: {outcome.fault}" for node, outcome in self.outcomes.items() if outcome.fault]

    async def ask(self, node: str, request: SearchRequest, kind: type[T], holder: str = "") -> T:
        """Return the reply about the records of `node`, from that node or from the holder of its copy."""
        holder = holder or self._holders.get(node, "")
        if holder:
            request = replace(request, filter=replace(request.filter, owner=node))
        reply = await self.port.ask(holder or node, request)
        if not isinstance(reply, kind):
            raise CoordinationError("a reply to another search request")
        return reply

    async def gather(self, request: SearchRequest, kind: type[Counted]) -> dict[str, Counted]:
        """Ask all nodes at once, and return their replies. Raises a node's error when no node replies."""
        gathered = await gather_answers({node: self.ask(node, request, kind) for node in self._asked})
        replies, failures = gathered.answers, gathered.failures
        silent = {
            node: f"the node did not answer: {failure}"
            for node, failure in failures.items()
            if isinstance(failure, CoordinationError)
        }
        faults = {node: _describe_failure(error) for node, error in failures.items()} | silent | self._missing
        for node in (*silent, *self._missing):
            asked = {
                live_node: self.ask(node, request, kind, live_node)
                for live_node in self._live
                if live_node not in failures
            }
            copies = (await gather_answers(asked)).answers
            until_ms, holder = max(
                ((copy_reply.copied_until_ms, name) for name, copy_reply in copies.items()), default=(0, "")
            )
            if until_ms:
                replies[node], self._holders[node] = copies[holder], holder
                faults[node] += f"; its records until {time_text(until_ms)} come from the copy at {holder}"
        if failures and not replies:
            raise next(iter(failures.values()))
        self.outcomes = {node: NodeOutcome(fault=fault) for node, fault in faults.items()}
        for node, reply in replies.items():
            texts = [faults.get(node), *_list_reply_errors(reply, request.filter)]
            self.outcomes[node] = NodeOutcome(reply.matched, reply.damaged, "; ".join(filter(None, texts)))
        return replies

    async def hints(
        self, wanted: AlertFilter, by: Sequence[str] = (), records: Sequence[Any] = ()
    ) -> list[str]:
        """Return a sentence for each field of the query or of `by` that no record has, and for lacking records.

        Call it after `gather` or `page`. `records` are the shown ones, whose fields need no further search.
        """
        matched = sum(outcome.matched for outcome in self.outcomes.values())
        hints = [] if matched else text_hints(wanted.text)
        for field in find_absent_fields(wanted, by, records, matched):
            probe = build_field_probe(wanted, field)
            gathered = await gather_answers(
                {node: self.ask(node, probe, FoundAlerts) for node in {*self._asked, *self._holders}}
            )
            replies = gathered.answers.values()
            if replies and not gathered.failures and not any(reply.matched for reply in replies):
                since = max(wanted.since, *(reply.reached for reply in replies))
                period = "of this period" if since == wanted.since else f"since {time_text(since * 1000)}"
                hints.append(field_hint(field, f"the {wanted.kind} {period}"))
        hints += [
            f"{deletion.node}: its history has deleted the {wanted.kind} until {time_text(deletion.until * 1000)}, "
            "so they were not searched"
            for deletion in self._deletions
            if deletion.kind == wanted.kind and wanted.since <= deletion.until
        ]
        return hints + [
            f"{node}: {outcome.damaged} lines in the files of this period are damaged and were not searched"
            for node, outcome in self.outcomes.items()
            if outcome.damaged
        ]

    async def page(self, wanted: AlertFilter, offset: int, limit: int) -> tuple[list[MergedAlert], int]:
        """Return the newest records from `offset` on, and the number of all matches.

        The records of a later page are known only after all nodes have answered, so their lines are requested then.
        The page is cut where lines are still missing, and that node's outcome says so.
        """
        request = FindAlerts(filter=wanted, want=offset + limit, has_lines=not offset)
        replies = await self.gather(request, FoundAlerts)
        page = merge.merge_page(replies, offset, limit)
        for _ in range(MAX_ROUNDS):
            lacking = merge.hits_without_line(page)
            again = {
                node: self.ask(node, _build_lines_request(hits, wanted), FoundAlerts)
                for node, hits in lacking.items()
            }
            page = merge.with_lines(page, (await gather_answers(again)).answers)
        if len(shown := merge.truncate_at_missing_line(page)) < len(page):
            outcome = self.outcomes[node := page[len(shown)].node]
            cut = f"the page ends after {len(shown)} {wanted.kind}, because the next ones did not arrive: ask for fewer"
            self.outcomes[node] = replace(outcome, fault="; ".join(filter(None, (outcome.fault, cut))))
        return shown, sum(reply.matched for reply in replies.values())


def _describe_failure(error: Exception) -> str:
    """A node of 0.3.0 refuses the newer parts of the query language with these words."""
    is_older = str(error) == "not a search request"
    return "the node does not know a part of this query: finish its upgrade" if is_older else str(error)


def _build_lines_request(hits: list[Hit], wanted: AlertFilter) -> FindAlerts:
    times = [hit.at_ms / 1000 for hit in hits]
    only = replace(wanted, since=min(times), until=max(times), ids=tuple(hit.id for hit in hits))
    return FindAlerts(filter=only, want=len(hits))


def _list_reply_errors(reply: SearchResult, wanted: AlertFilter) -> list[str]:
    faults = [f"a file cannot be read: {fault}" for fault in reply.faults]
    if reply.reached > wanted.since:
        limit = "memory" if reply.lacks_memory else "time"
        faults.append(
            f"the {limit} limit was reached: only {wanted.kind} since {time_text(reply.reached * 1000)} were searched"
        )
    return faults
