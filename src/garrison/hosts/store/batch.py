"""One entry of the cluster's log of host states: a format byte, then msgpack, compressed with zlib. Pure."""

from __future__ import annotations

import zlib
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from garrison.core.errors import PeerError
from garrison.core.rpc import Count

BATCH_FORMAT = 1
QUEUES = frozenset("589dep")
"""The queues of the messages that `messages` reads."""

MAX_MESSAGE_BYTES = 1 << 16
"""The limit of the agents' protocol."""
MAX_BATCH_BYTES = 400_000
"""A batch is closed at this size."""

AgentMessage = tuple[Count, str, Annotated[bytes, Meta(max_length=MAX_MESSAGE_BYTES)]]
"""Agent, queue and text."""


class HostBatch(Struct, frozen=True, omit_defaults=True):
    """Messages of agents in their order, then the changes that a node orders.

    The node `sender` counts its batches with `number`, so that a repeated batch is applied once. `moment` is the
    arrival of the last message. `cleared` has pairs of agent and table. `pruned` names a step of `upkeep_store`, which
    deletes the history before `kept_since`.
    """

    sender: str = ""
    number: Count = 0
    moment: Annotated[int, Meta(ge=0, le=1 << 57)] = 0
    messages: list[AgentMessage] = []
    cleared: list[tuple[Count, str]] = []
    erased: list[Count] = []
    pruned: str = ""
    kept_since: Count = 0


class BatchOutcome(Struct):
    """The work that a batch leaves for its sender.

    Each item begins with an agent: control messages, policies with True for complete results, and reasons for refusals.
    """

    sender: str
    moment: int
    answers: list[tuple[int, bytes]] = []
    policies: list[tuple[int, str, bool]] = []
    faults: dict[int, str] = {}


class LogPosition(Struct, frozen=True):
    """A store has applied the log with the id `log` up to `sequence`, whose last message has `moment`.

    `batches` counts the applied entries of all logs.
    """

    log: str = ""
    sequence: Count = 0
    moment: Count = 0
    batches: Count = 0


_decode = msgspec.msgpack.Decoder(HostBatch).decode


def encode_host_batch(batch: HostBatch) -> bytes:
    """Return the batch as an entry of the log."""
    return bytes([BATCH_FORMAT]) + zlib.compress(msgspec.msgpack.encode(batch), 1)


def decode_host_batch(entry: bytes) -> HostBatch:
    """Return the batch in an entry of the log; `PeerError` for other data."""
    if entry[:1] != bytes([BATCH_FORMAT]):
        raise PeerError(f"a batch of host states does not have format {BATCH_FORMAT}: upgrade this node")
    try:
        batch = _decode(zlib.decompressobj().decompress(entry[1:], 4 * MAX_BATCH_BYTES))
    except (zlib.error, msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise PeerError(f"not a batch of host states: {error}") from error
    if not QUEUES.issuperset([queue for _, queue, _ in batch.messages]):
        raise PeerError("a batch of host states has a message of another kind")
    return batch
