"""Moves the memory of detection between this node's analyzer, its disk and the other nodes.

    each second    analyzer ─▶ own disk ─▶ the backup node, which is the next trusted node by name
    a claim        all trusted nodes release the scope and name their chain; the newest chain is loaded

A node owns the scope of an agent whose last connection it has. It may also get late events of an agent that has moved
on, from its write-ahead log. It then reads the agent's memory as a guest, and saves nothing.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from typing import Annotated, Any, TypeVar

from msgspec import Meta, Struct
from msgspec.structs import replace

from garrison.coordination.dispatcher import call_node, gather_responses, handler
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import GarrisonError, PeerError, Refused, StoreError
from garrison.core.rpc import Acknowledged, Name, Request, Via, rpc
from garrison.core.tasks import Stop, Wakeup, sleep_or_stop, wait_for_first
from garrison.correlation.checkpoint import ROW_BYTES
from garrison.correlation.messages import (
    SHARED,
    Checkpoint,
    IsHolding,
    Load,
    LoadedScope,
    RewriteAll,
    Save,
    ScopeName,
)
from garrison.correlation.ports import ClusterView, SessionPort
from garrison.correlation.store import PAGE_BYTES, PAGE_ROWS, CheckpointStore, Head, Number, Row

CLAIM_TIMEOUT_S, BACKLOG_TIMEOUT_S = 1.5, 1.0
"""Time for a node to answer a claim, and the part of it in which that node analyzes the events that it still has."""

HOLDING_POLL_S = 0.02

MAX_CLAIMED = 1_000
"""Scopes in one claim."""

MAX_FETCHED_PAGES, MAX_RESTRICTED_PAGES, RESTRICTED_FETCH_S = 1_000, 8, 2.0
"""Pages of checkpoints that one claim reads from a trusted node, and the pages and the time for a restricted one."""

CLAIM_RETRIES, CLAIM_RETRY_S = 8, 0.2
"""Further tries at a node that is busy, or that does not know yet that an agent has moved to a restricted node."""

MERGE_WITHIN_S = 86_400.0
"""Time for which the memory that a claim could not get is asked for again."""

MAX_SAVES = 64
"""Commands with which one round collects checkpoints. Further changes wait for the next round."""

MAX_UNSTORED_BYTES = 64 << 20
"""Checkpoints that wait in memory while the disk refuses them."""

MAX_EPOCH_LEAD = 1_000
"""A restricted node's epoch may exceed that of the agent's connection by this much."""

RETRY_S, UNCOPIED_DURABLE_S = 1.0, 30.0
"""The pause after a failed copy, and the time after which facts count as durable without a copy."""

log = logging.getLogger(__name__)

T = TypeVar("T")
Scopes = Annotated[list[ScopeName], Meta(max_length=MAX_CLAIMED)]
Rows = Annotated[list[Row], Meta(max_length=PAGE_ROWS)]


class NodeRequest(Request[T], frozen=True):
    """A request whose handler needs its sender. A gateway passes it on only if both members are true to its caller."""

    node: Name
    is_restricted: bool


class Heads(Struct, frozen=True):
    """The end of each claimed chain that a node has. `is_partial` if it withholds some from a restricted node."""

    heads: Annotated[dict[ScopeName, Head], Meta(max_length=MAX_CLAIMED)]
    is_partial: bool = False


class Page(Struct, frozen=True):
    """Checkpoints by scope and version."""

    rows: Rows
    has_more: bool


@rpc("claim_memory", Via.CALL, CLAIM_TIMEOUT_S)
class ClaimMemory(NodeRequest[Heads], frozen=True):
    """Asks a node to save and give up the scopes `owned`, and for its chains of those and of `visited`."""

    owned: Scopes
    visited: Scopes


@rpc("read_memory", Via.CALL, 10.0)
class ReadMemory(NodeRequest[Page], frozen=True):
    """Reads the checkpoints of scopes, behind a scope and version."""

    scopes: Scopes
    after: tuple[Annotated[str, Meta(max_length=300)], Number]


@rpc("copy_memory", Via.CALL, 10.0)
class CopyMemory(NodeRequest[Acknowledged], frozen=True):
    """Stores a node's checkpoints on its backup node."""

    rows: Rows


@dataclass(slots=True)
class _Chain:
    """The end of a chain that this node continues, and the version at which the last rewrite began."""

    epoch: int
    version: int
    rewritten_from: int = 0


class MemorySync:
    """The scopes that this node's analyzer has loaded, and the checkpoints on its disk."""

    def __init__(
        self, link: ClusterLink, view: ClusterView, session: SessionPort, store: CheckpointStore, clock: Clock
    ) -> None:
        self._link = link
        self._view = view
        self._session = session
        self._store = store
        self._clock = clock
        self._lock = asyncio.Lock()
        """Keeps checkpoints in the order of their versions."""
        self._copying = asyncio.Lock()
        self._has_rows = Wakeup()
        self._unstored: list[Row] = []
        self._stored_position = self._copied_position = 0
        self._backup = ("", "")
        self._uncopied: deque[tuple[int, float, int, dict[int, int]]] = deque()
        self.owned: dict[str, _Chain] = {}
        self.visited: set[str] = set()
        self.term = 0
        """The term in which this node counts for the cluster, while it owns the scope SHARED."""
        self.durable: dict[int, int] = {}
        """The number before which the facts of each session are on two nodes."""
        self.incomplete: dict[str, tuple[int, float]] = {}
        """Owned scopes whose claim may have missed a chain: the epoch that it loaded, and its time."""
        self.claiming: set[str] = set()
        """The scopes whose claim is under way. The caller of `claim` keeps this set."""
        self._replaced = 0
        self.store_error = self.copy_error = ""
        self.incomplete_claims = 0
        """Scopes that were loaded although their newest memory may be on a node that did not answer."""

    def forget_session(self) -> None:
        """Note that the analyzer began anew, without any memory."""
        self.owned.clear()
        self.visited.clear()

    def is_claimed(self, scope: str) -> bool:
        """Return True if this node owns the scope, or is claiming it."""
        return scope in self.owned or scope in self.claiming

    def should_own(self, scope: str) -> bool:
        """Return True if this node is the one that may continue the scope's chain."""
        if scope == SHARED:
            return self._view.get_master() == self._link.node_name
        return not scope.isdigit() or self._view.locate_agent(scope)[0] in ("", self._link.node_name)

    # -- claims

    async def claim(self, scopes: Sequence[str], term: int = 0) -> None:
        """Load the newest memory of these scopes into the analyzer. Raises `GarrisonError` without an analyzer."""
        own_name = self._link.node_name
        owned = {scope for scope in scopes if self.should_own(scope)}
        offers, is_complete = await self._collect_heads(scopes, owned)
        chains, holders = await self._fetch_newest(scopes, offers)
        async with self._lock:
            adopted: list[Row] = []
            for scope in owned:
                heads = [heads[scope] for heads in offers.values() if scope in heads]
                newest, rows = max(heads, default=Head(0, 0)), chains.get(scope, [])
                epoch = max(newest.epoch, self._get_fencing_epoch(scope))
                is_continued = (
                    holders.get(scope) == own_name and offers[own_name][scope] == newest and newest.is_own
                )
                if not is_continued or epoch > newest.epoch:
                    epoch = max(epoch, newest.epoch + 1)
                    adopted += [replace(row, epoch=epoch) for row in rows]
                self.owned[scope] = _Chain(epoch, max([newest.version, *(row.version for row in rows)]))
                if not is_complete or (heads and not (rows and _rank(rows[-1]) >= _rank(newest))):
                    self.incomplete_claims += 1
                    if scope != SHARED:
                        self.incomplete[scope] = (rows[-1].epoch if rows else 0, self._clock.monotonic())
            self.visited.update(scope for scope in scopes if scope != SHARED)
            self.visited -= owned
            if SHARED in owned:
                self.term, self.durable = term, {}
            await self._append(adopted, {row.scope for row in adopted})
            for command in self._build_loads(
                [scope for scope in scopes if scope != SHARED or scope in owned], chains
            ):
                await self._session.execute(replace(command, term=term))

    async def merge_missed(self) -> None:
        """Add the memory that claims could not get, once the nodes answer. Raises `GarrisonError` without an analyzer."""
        now = self._clock.monotonic()
        self.incomplete = {
            scope: missed
            for scope, missed in self.incomplete.items()
            if scope in self.owned and now - missed[1] < MERGE_WITHIN_S
        }
        missed_epochs = {scope: epoch for scope, (epoch, _) in islice(self.incomplete.items(), MAX_CLAIMED)}
        if not missed_epochs or not self._link.is_connected():
            return
        epochs = {
            scope: range(epoch + 1, self.owned[scope].epoch + 1) for scope, epoch in missed_epochs.items()
        }
        offers, is_complete = await self._collect_heads(list(epochs), set())
        if not is_complete:
            return
        # Each former owner has kept its own chain, unless a copy of this node's has replaced it.
        del offers[self._link.node_name]
        offers = {
            node: {
                scope: head
                for scope, head in heads.items()
                if head.is_own and head.epoch in epochs.get(scope, ())
            }
            for node, heads in offers.items()
        }
        chains, _ = await self._fetch_newest(list(epochs), offers)
        async with self._lock:
            for command in self._build_loads([scope for scope in chains if scope in self.owned], chains):
                await self._session.execute(replace(command, is_rewritten=True))
        for scope in epochs:
            self.incomplete.pop(scope, None)

    async def _collect_heads(
        self, scopes: Sequence[str], owned: set[str]
    ) -> tuple[dict[str, dict[str, Head]], bool]:
        """Return the chains of each node that answers, this one first. The others release the scopes `owned`.

        The flag is True if each node or its backup node has answered.
        """
        own_name, is_restricted = self._link.node_name, self._view.is_restricted()
        request = ClaimMemory(own_name, is_restricted, sorted(owned), sorted(set(scopes) - owned))
        peers = [name for name, _ in self._view.list_peers()]
        restricted: dict[str, list[str]] = defaultdict(list)
        for scope in request.owned:
            if node := self._view.get_former_restricted_node(scope):
                restricted[node].append(scope)
        requests = dict.fromkeys(peers, request)
        requests |= {
            node: ClaimMemory(own_name, is_restricted, agents, []) for node, agents in restricted.items()
        }
        gathered = await gather_responses(
            {node: self._ask_for_heads(node, asked) for node, asked in requests.items()}
        )
        offers = {own_name: await self._try_store(self._store.read_heads, scopes) or {}}
        for node, response in gathered.answers.items():
            heads = response.heads
            if node in restricted:
                heads = {
                    scope: heads[scope]
                    for scope in restricted[node]
                    if scope in heads and self._is_plausible(scope, heads[scope])
                }
            offers[node] = heads
        ring = sorted(peers if is_restricted else [own_name, *peers])
        answered = {
            own_name,
            *(node for node, response in gathered.answers.items() if not response.is_partial),
        }
        is_complete = all(
            answered & {node, backup} for node, backup in zip(ring, ring[1:] + ring[:1], strict=True)
        )
        return offers, is_complete

    async def _ask_for_heads(self, node: str, request: ClaimMemory) -> Heads:
        for _ in range(CLAIM_RETRIES):
            with suppress(Refused):
                response = await call_node(self._link, node, request)
                if not (response.is_partial and request.is_restricted):
                    return response
            await self._clock.sleep(CLAIM_RETRY_S)
        return await call_node(self._link, node, request)

    def _is_plausible(self, scope: str, place: Head | Row) -> bool:
        """Return False for numbers with which a restricted node would leave no room for the agent's later nodes."""
        is_ordered = isinstance(place, Head) or place.base <= place.version
        return (
            is_ordered
            and place.epoch <= self._view.locate_agent(scope)[1] + MAX_EPOCH_LEAD
            and place.version < 1 << 40
        )

    def _get_fencing_epoch(self, scope: str) -> int:
        return self._view.get_master_epoch() if scope == SHARED else self._view.locate_agent(scope)[1]

    async def _fetch_newest(
        self, scopes: Sequence[str], offers: dict[str, dict[str, Head]]
    ) -> tuple[dict[str, list[Row]], dict[str, str]]:
        """Return the newest chain of each scope that can be read, and the node that had it."""
        chains: dict[str, list[Row]] = defaultdict(list)
        holders: dict[str, str] = {}
        offers = dict(offers)
        while offers:
            wanted: dict[str, list[str]] = defaultdict(list)
            for scope in scopes:
                nodes = [node for node, heads in offers.items() if scope in heads and scope not in holders]
                if nodes:  # `max` takes the first of equals, which is this node
                    wanted[max(nodes, key=lambda node: _rank(offers[node][scope]))].append(scope)
            fetched = await gather_responses(
                {node: self._fetch(node, names) for node, names in wanted.items()}
            )
            for node, rows in fetched.answers.items():
                holders |= dict.fromkeys(wanted[node], node)
                for row in rows:
                    chains[row.scope].append(row)
            if not fetched.failures:
                break
            for node, error in fetched.failures.items():
                log.warning(
                    "The memory of %d agents could not be read from %s: %s", len(wanted[node]), node, error
                )
                del offers[node]
        return chains, holders

    async def _fetch(self, node: str, scopes: list[str]) -> list[Row]:
        own_name, asked, rows = self._link.node_name, set(scopes), list[Row]()
        is_trusted = node == own_name or node in dict(self._view.list_peers())
        deadline = self._clock.monotonic() + RESTRICTED_FETCH_S
        for _ in range(MAX_FETCHED_PAGES if is_trusted else MAX_RESTRICTED_PAGES):
            after = (rows[-1].scope, rows[-1].version) if rows else ("", 0)
            if node == own_name:
                page = await self._read_page(scopes, after)
            else:
                timeout_s = None if is_trusted else max(0.1, deadline - self._clock.monotonic())
                page = await call_node(
                    self._link,
                    node,
                    ReadMemory(own_name, self._view.is_restricted(), scopes, after),
                    timeout_s,
                )
            rows += page.rows
            if not (page.has_more and page.rows):
                return [
                    row
                    for row in rows
                    if row.scope in asked and (is_trusted or self._is_plausible(row.scope, row))
                ]
        raise PeerError("too many pages of checkpoints")

    def _build_loads(self, scopes: Sequence[str], chains: dict[str, list[Row]]) -> Iterator[Load]:
        loaded: list[LoadedScope] = []
        size = 0
        for scope in scopes:
            name = self._view.get_agent_name(scope)
            checkpoints: list[bytes] = []
            for row in chains.get(scope, ()):
                if size + len(row.data) > PAGE_BYTES:
                    yield Load([*loaded, LoadedScope(scope, name, checkpoints, False)])
                    loaded, checkpoints, size = [], [], 0
                checkpoints.append(row.data)
                size += len(row.data) + ROW_BYTES
            loaded.append(LoadedScope(scope, name, checkpoints, True))
        yield Load(loaded)

    @handler
    async def _release_and_list_heads(self, request: ClaimMemory) -> Heads:
        owned = self._keep_permitted(request, request.owned)
        try:
            await self.release(owned)
        except GarrisonError as error:
            log.debug("The analyzer did not release %d scopes: %s", len(owned), error)
        scopes = [*owned, *self._keep_permitted(request, request.visited)]
        heads = await asyncio.to_thread(self._store.read_heads, scopes[:MAX_CLAIMED])
        return Heads(heads, is_partial=len(owned) < len(request.owned))

    @handler
    async def _read_checkpoints(self, request: ReadMemory) -> Page:
        return await self._read_page(self._keep_permitted(request, request.scopes), request.after)

    async def _read_page(self, scopes: list[str], after: tuple[str, int]) -> Page:
        return Page(*await asyncio.to_thread(self._store.read_chains, scopes, after, self._get_timestamp()))

    def _keep_permitted(self, request: NodeRequest[Any], scopes: list[str]) -> list[str]:
        """A restricted node reaches the memory of its own host, and of the agents that connected to it last."""
        if not request.is_restricted:
            return scopes
        node = request.node
        return [
            scope for scope in scopes if scope == f"000@{node}" or self._view.locate_agent(scope)[0] == node
        ]

    # -- saving

    async def release(self, scopes: list[str]) -> None:
        """Count the events of these scopes that are still on their way here, then save the scopes and give them up.

        Raises `GarrisonError` without an analyzer.
        """

        scopes = [scope for scope in scopes if self.is_claimed(scope)]
        if not scopes:
            return

        async def wait_for_events() -> None:
            await self._session.wait_for_backlog()
            while await self._session.execute(IsHolding(scopes)):
                await self._clock.sleep(HOLDING_POLL_S)

        (await wait_for_first(wait_for_events(), self._clock.sleep(BACKLOG_TIMEOUT_S))).result()
        if released := [scope for scope in scopes if scope in self.owned]:
            await self.save(released)

    async def save(self, release: Sequence[str] = ()) -> None:
        """Store the analyzer's changes; with `release`, those of these scopes, which this node then gives up.

        Raises `GarrisonError` without an analyzer.
        """
        async with self._lock:
            if self._replaced != self._store.replaced:  # the file was damaged, and is empty now
                await self._session.execute(RewriteAll())
                self._replaced, self._stored_position, self._backup = self._store.replaced, 0, ("", "")
                self._uncopied.clear()
            rows: list[Row] = []
            saves = 0
            try:
                while True:
                    saved = await self._session.execute(Save(list(release)))
                    rows += self._to_rows(saved.checkpoints)
                    saves += 1
                    if not saved.has_more or saves >= (MAX_FETCHED_PAGES if release else MAX_SAVES):
                        break
            finally:
                await self._append(rows)
                for scope in release:
                    self.owned.pop(scope, None)
                    self.visited.discard(scope)
            if saved.counted and not self._unstored:
                self._uncopied.append(
                    (self._stored_position, self._clock.monotonic(), self.term, saved.counted)
                )
                self._has_rows.set()

    def _to_rows(self, checkpoints: Iterable[Checkpoint]) -> Iterator[Row]:
        for checkpoint in checkpoints:
            if (chain := self.owned.get(checkpoint.scope)) is not None:
                chain.version += 1
                if checkpoint.begins_rewrite:
                    chain.rewritten_from = chain.version
                base = chain.rewritten_from if checkpoint.ends_rewrite else 0
                yield Row(
                    checkpoint.scope, chain.epoch, chain.version, base, checkpoint.ttl_s, checkpoint.data
                )

    async def _append(self, rows: list[Row], replaces: Iterable[str] = ()) -> None:
        self._unstored += rows
        if not self._unstored:
            return
        timestamp = self._get_timestamp()
        position = await self._try_store(
            lambda: self._store.append(self._unstored, timestamp, replaces=replaces)
        )
        if position is not None:
            self._unstored, self._stored_position = [], position
            self._has_rows.set()
        elif sum(len(row.data) for row in self._unstored) > MAX_UNSTORED_BYTES:
            self._unstored, self._replaced = [], -1  # the chains have gaps now, so rewrite them

    async def _try_store(self, work: Callable[..., T], *arguments: object) -> T | None:
        try:
            result = await asyncio.to_thread(work, *arguments)
        except StoreError as error:
            if not self.store_error:
                log.error("The memory of detection cannot be saved, and a restart will lose it: %s", error)
            self.store_error = error.reason
            return None
        self.store_error = ""
        return result

    async def delete(self, scopes: Iterable[str]) -> None:
        """Delete the checkpoints of removed agents, and all chains that have expired."""
        await self._try_store(self._store.delete, scopes, self._get_timestamp())

    def _get_timestamp(self) -> float:
        return self._clock.now().timestamp()

    # -- the copy on the backup node

    def notify_peers_changed(self) -> None:
        """Make `run_copies` check which node is the backup."""
        self._has_rows.set()

    async def run_copies(self, stop: Stop) -> None:
        """Copy new checkpoints to the backup node until `stop`. A new or restarted backup node gets all."""
        while await self._has_rows.wait(stop):
            if not await self.copy():
                self._has_rows.set()
                await sleep_or_stop(self._clock, RETRY_S, stop)

    async def copy(self) -> bool:
        """Return True once the backup node has all stored checkpoints, or if there is no such node."""
        async with self._copying:
            peers, position = self._view.list_peers(), self._stored_position
            # A node that was killed stays among the peers for some seconds, so the next ones stand in.
            candidates = sorted(peers, key=lambda peer: (peer[0] < self._link.node_name, peer[0]))
            error_text = ""
            for backup in candidates[:2]:
                try:
                    await self._copy_to(backup)
                except GarrisonError as error:
                    error_text = error_text or f"{backup[0]}, {error}"
                else:
                    error_text = ""
                    break
            self.copy_error = error_text
            while self._uncopied:
                stored_position, stored_at, term, counted = self._uncopied[0]
                is_copied = not error_text and stored_position <= position
                if not is_copied and self._clock.monotonic() - stored_at < UNCOPIED_DURABLE_S:
                    break
                self._uncopied.popleft()
                if term == self.term:
                    self.durable = counted
            return not error_text

    async def _copy_to(self, backup: tuple[str, str]) -> None:
        position = self._copied_position if backup == self._backup else 0
        has_more = backup != self._backup or position < self._stored_position
        while has_more:
            rows, position, has_more = await asyncio.to_thread(
                self._store.read_own, position, self._get_timestamp()
            )
            if rows:
                await call_node(
                    self._link, backup[0], CopyMemory(self._link.node_name, self._view.is_restricted(), rows)
                )
            self._backup, self._copied_position = backup, position

    @handler
    async def _store_copies(self, request: CopyMemory) -> Acknowledged:
        rows = request.rows
        if request.is_restricted:
            permitted = set(self._keep_permitted(request, list({row.scope for row in rows})))
            rows = [row for row in rows if row.scope in permitted and self._is_plausible(row.scope, row)]
        await asyncio.to_thread(
            self._store.add_copies, rows, self._get_timestamp(), is_restricted=request.is_restricted
        )
        return Acknowledged()


def _rank(head: Head | Row) -> tuple[int, int]:
    return head.epoch, head.version
