"""Takes each typed question to its handler: on this node, on another one, or on the master.

`garrison.core.rpc` describes the questions and their table.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from typing import Any, Generic, NamedTuple, TypeVar, get_type_hints

from msgspec import Struct
from msgspec.structs import replace

from garrison.coordination.lease import Lease
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, GarrisonError, NodeUnavailable, PeerError, Refused
from garrison.core.log import printable
from garrison.core.rpc import (
    TABLE,
    A,
    Document,
    Request,
    SignedRequest,
    Via,
    decode_answer,
    decode_request,
    encode,
    encode_answer,
    to_json_values,
)

MASTER_WITHIN_S = 12.0
"""Time to wait for a master."""

CHECK_EVERY_S = 0.1

NOT_THE_MASTER, NO_MASTER = 3013, 3023
API_CALL = "api_question"

Method = TypeVar("Method", bound=Callable[[Any, Any], Awaitable[Any]])

HANDLERS: dict[object, type[Request[Any]]] = {}
"""Each method with `@handler` -> its question."""


def handler(method: Method) -> Method:
    """Mark a method as the handler of the question that its parameter's type names."""
    kind, answer = get_type_hints(method, include_extras=True).values()
    assert answer == TABLE[kind].answer, f"{method.__qualname__} must return {TABLE[kind].answer}"
    HANDLERS[method] = kind
    return method


class ApiEnvelope(Struct, frozen=True):
    """The envelope of all `Via.API` questions; they share the call API_CALL."""

    question: str
    given: Document


class Gathered(NamedTuple, Generic[A]):
    """The outcome of a question to several nodes, in their order. Each node is in one of both."""

    answers: dict[str, A]
    failures: dict[str, GarrisonError]


async def gather_answers(calls: Mapping[str, Awaitable[A]]) -> Gathered[A]:
    """Wait for all answers at once. The failure of one does not hide the others."""
    answers: dict[str, A] = {}
    failures: dict[str, GarrisonError] = {}
    outcomes = await asyncio.gather(*calls.values(), return_exceptions=True)
    for name, outcome in zip(calls, outcomes, strict=True):
        if isinstance(outcome, GarrisonError):
            failures[name] = outcome
        elif isinstance(outcome, BaseException):
            raise outcome
        else:
            answers[name] = outcome
    return Gathered(answers, failures)


async def call_node(link: ClusterLink, node: str, request: Request[A], within_s: float | None = None) -> A:
    """Return a node's answer through the engine. `within_s` replaces the time in the question's row.

    `Refused` is the node's refusal, `NodeUnavailable` its absence, `CoordinationError` its failure or an invalid answer.
    """
    row = TABLE[type(request)]
    name, sent = (
        (API_CALL, ApiEnvelope(row.name, to_json_values(request)))
        if row.via is Via.API
        else (row.call_name, request)
    )
    try:
        return decode_answer(request, await link.call(node, name, encode(sent), within_s or row.within_s))
    except PeerError as error:
        raise CoordinationError(f"node {printable(node)} sent an invalid answer: {error.reason}") from error


class Dispatcher:
    """The handlers of one node, and its way to those of other nodes."""

    def __init__(self, link: ClusterLink, lease: Lease, clock: Clock) -> None:
        self._link = link
        self.transfers = link.transfers
        self._lease = lease
        self._clock = clock
        self._handlers: dict[type[Request[Any]], Callable[[Any], Awaitable[Any]]] = {}
        self._arrivals: dict[type[Request[Any]], Callable[[Any], Awaitable[None]]] = {}

    def add(self, *owners: object) -> None:
        """Answer questions with the `@handler` methods of these objects from now on."""
        for owner in owners:
            for _, method in inspect.getmembers(type(owner), inspect.isfunction):
                if kind := HANDLERS.get(method):
                    self._handlers[kind] = partial(method, owner)
                    if Via.CALL in TABLE[kind].via:
                        self._link.serve(TABLE[kind].call_name, partial(self._handle_request, kind))

    def add_replication_wait(self, kind: type[Request[Any]], wait: Callable[[Any], Awaitable[None]]) -> None:
        """Let `run` call `wait` with such a command after the master's answer, so that a caller reads its own change."""
        self._arrivals[kind] = wait

    def served(self, via: Via) -> dict[str, type[Request[Any]]]:
        """Return the questions that this node answers on this way, by name."""
        return {TABLE[kind].name: kind for kind in self._handlers if via in TABLE[kind].via}

    async def _handle_request(self, kind: type[Request[Any]], data: bytes) -> bytes:
        question = decode_request(data, kind)
        return encode_answer(question, await self._handlers[kind](question))

    async def ask(self, node: str, request: Request[A], within_s: float | None = None) -> A:
        """Return the answer of `node`, as `call_node` does. This node answers itself without the engine."""
        if node != self._link.node_name:
            return await call_node(self._link, node, request, within_s)
        # A constructor checks no limits, and the members may come from a caller of the API.
        answer: A = await self._handlers[type(request)](decode_request(encode(request), type(request)))
        return answer

    async def call_all(
        self, nodes: Iterable[str], request: Request[A], within_s: float | None = None
    ) -> Gathered[A]:
        """Ask several nodes at once."""
        return await gather_answers({node: self.ask(node, request, within_s) for node in nodes})

    async def run(self, request: Request[A], who: str = "?") -> A:
        """Return the answer to a command of the account `who`: the master's for `Via.MASTER`, else this node's."""
        if isinstance(request, SignedRequest):
            request = replace(request, asked_by=who[:128])
        if TABLE[type(request)].via is Via.MASTER:
            answer = await self.call_master(request)
            if wait := self._arrivals.get(type(request)):
                await wait(request)
            return answer
        return await self.ask(self._link.node_name, request)

    async def call_master(self, request: Request[A]) -> A:
        """Return the master's answer. During an election, wait for the next master and ask that one.

        A master that did not answer may have done the work. A later refusal, such as "already exists", says so.
        """
        until, silent_master = self._clock.monotonic() + MASTER_WITHIN_S, ""
        while True:
            holder = self._lease.holder()
            try:
                if holder is not None:
                    return await self.ask(holder, request)
            except Refused as refusal:
                if refusal.code != NOT_THE_MASTER and silent_master:
                    remark = f"{printable(silent_master)} did not answer an earlier try, and may have carried it out"
                    raise Refused(f"{refusal.message} ({remark})", refusal.code) from refusal
                if refusal.code != NOT_THE_MASTER or self._clock.monotonic() >= until:
                    raise
            except NodeUnavailable:
                if self._clock.monotonic() >= until:
                    raise
                silent_master = holder or ""
            if self._clock.monotonic() >= until:
                raise Refused(
                    "Worker node is not connected to master: the cluster has no master now. When this lasts, "
                    "most members of the cluster are down: see garrison cluster status",
                    NO_MASTER,
                )
            await self._clock.sleep(CHECK_EVERY_S)

    def require_master(self) -> None:
        """Raise `Refused` unless this node is the master. `call_master` then asks the next master."""
        if not self._lease.is_held():
            raise Refused(f"{self._link.node_name} is not the master any more: try again", NOT_THE_MASTER)
