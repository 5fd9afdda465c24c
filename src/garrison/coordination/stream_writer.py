"""Stores messages in a JetStream stream, either singly or as an atomic batch.

A leader that steps down loses messages without a response. Each message therefore has an id, and is sent again with the
same id. The engine stores it once.
Source: NATS ADR-50 (atomic batches).
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import nats.errors
import nats.js.errors
import orjson

from garrison.coordination.session import DUPLICATE_IN_PROGRESS, OPERATION_TIMEOUT_S, EngineSession

Message = tuple[str, bytes, dict[str, str]]
"""A message to store: its subject, value and headers."""

LEADER_PAUSES_S = (0.05, 0.1, 0.2, 0.4)
"""The backoff delays for publishing while a JetStream stream has no leader.

This is common, because the master often asks a stream leader to step down.
"""

_ACK_TIMEOUT_S = 1.0
"""Time to wait for the publish acknowledgement before the message is sent again."""

_SHORT_ATTEMPTS = 2
"""Number of publish attempts with a short timeout before the final attempt with a long timeout."""


async def store_messages(session: EngineSession, messages: Sequence[Message]) -> int:
    """Publish the messages atomically and return the sequence number of the last message.

    Retry while the stream has no leader.

    A single message gets a `Nats-Msg-Id` header, so that JetStream stores a resent message only once.
    """
    if len(messages) == 1:
        ((subject, value, headers),) = messages
        messages = [(subject, value, {**headers, "Nats-Msg-Id": session.next_batch_id()})]
    for pause_s in LEADER_PAUSES_S:
        try:
            return await _publish_single_or_batch(session, messages)
        except (nats.js.errors.NoStreamResponseError, nats.errors.NoRespondersError):
            await asyncio.sleep(pause_s)
    return await _publish_single_or_batch(session, messages)


async def _publish_single_or_batch(session: EngineSession, messages: Sequence[Message]) -> int:
    if len(messages) > 1:
        return await _publish_atomic_batch(session, messages)
    return await _publish_single_message(session, *messages[0])


async def _publish_single_message(
    session: EngineSession, subject: str, value: bytes, headers: dict[str, str]
) -> int:
    """Publish one message and return its sequence number. Resend the message if no acknowledgement arrives in time."""
    for _ in range(_SHORT_ATTEMPTS):
        try:
            return int((await session.streams.publish(subject, value, _ACK_TIMEOUT_S, headers=headers)).seq)
        except nats.errors.TimeoutError:
            continue
        except nats.js.errors.APIError as error:
            if error.err_code != DUPLICATE_IN_PROGRESS:
                raise
            await asyncio.sleep(_ACK_TIMEOUT_S)
    last_s = max(_ACK_TIMEOUT_S, OPERATION_TIMEOUT_S - _SHORT_ATTEMPTS * _ACK_TIMEOUT_S)
    return int((await session.streams.publish(subject, value, last_s, headers=headers)).seq)


async def _publish_atomic_batch(session: EngineSession, messages: Sequence[Message]) -> int:
    """Publish the messages as an atomic batch, and return the sequence number of the last message."""
    batch = session.next_batch_id()
    for position, (subject, value, headers) in enumerate(messages[:-1], 1):
        batch_headers = {"Nats-Batch-Id": batch, "Nats-Batch-Sequence": str(position), **headers}
        await session.client.publish(subject, value, headers=batch_headers)
    subject, value, headers = messages[-1]
    batch_headers = {
        "Nats-Batch-Id": batch,
        "Nats-Batch-Sequence": str(len(messages)),
        "Nats-Batch-Commit": "1",
    }
    response = await session.client.request(
        subject, value, timeout=OPERATION_TIMEOUT_S, headers=batch_headers | headers
    )
    fields = orjson.loads(response.data)
    if "error" in fields:
        raise nats.js.errors.APIError.from_error(fields["error"])
    return int(fields["seq"])
