"""Stores messages in a stream of the engine: one alone, or several together or none.

A leader that steps down loses messages without an answer. Each message therefore has an id, and is sent again with the
same id. The engine stores it once.
Source: NATS ADR-50 (atomic batches).
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import nats.errors
import nats.js.errors
import orjson

from garrison.coordination.session import OPERATION_TIMEOUT_S, STILL_UNDER_WAY, EngineSession

Message = tuple[str, bytes, dict[str, str]]
"""Subject, value and headers."""

LEADER_PAUSES_S = (0.05, 0.1, 0.2, 0.4)
"""Pauses between tries while a stream has no leader, because the master often asks a leader to step down."""

_ANSWERED_S = 1.0
"""Time to wait for an answer before the message is sent again."""

_SENT_AGAIN = 2
"""Short tries before the last long one."""


async def store_messages(session: EngineSession, messages: Sequence[Message]) -> int:
    """The sequence of the last of `messages`. Tries again while the stream has no leader.

    A single message gets an id, so that the engine recognizes a repeated one. A batch has its own id.
    """
    if len(messages) == 1:
        ((subject, value, headers),) = messages
        messages = [(subject, value, {**headers, "Nats-Msg-Id": session.next_batch_id()})]
    for pause_s in LEADER_PAUSES_S:
        try:
            return await _publish(session, messages)
        except (nats.js.errors.NoStreamResponseError, nats.errors.NoRespondersError):
            await asyncio.sleep(pause_s)
    return await _publish(session, messages)


async def _publish(session: EngineSession, messages: Sequence[Message]) -> int:
    if len(messages) > 1:
        return await _publish_together(session, messages)
    return await _publish_alone(session, *messages[0])


async def _publish_alone(session: EngineSession, subject: str, value: bytes, headers: dict[str, str]) -> int:
    """The message's sequence. Sends the message again while there is no answer."""
    for _ in range(_SENT_AGAIN):
        try:
            return int((await session.streams.publish(subject, value, _ANSWERED_S, headers=headers)).seq)
        except nats.errors.TimeoutError:
            continue
        except nats.js.errors.APIError as error:
            if error.err_code != STILL_UNDER_WAY:
                raise
            await asyncio.sleep(_ANSWERED_S)
    last_s = max(_ANSWERED_S, OPERATION_TIMEOUT_S - _SENT_AGAIN * _ANSWERED_S)
    return int((await session.streams.publish(subject, value, last_s, headers=headers)).seq)


async def _publish_together(session: EngineSession, messages: Sequence[Message]) -> int:
    """The sequence of the last of `messages`. The engine stores all of them in a row, or none."""
    batch = session.next_batch_id()
    for place, (subject, value, headers) in enumerate(messages[:-1], 1):
        marked = {"Nats-Batch-Id": batch, "Nats-Batch-Sequence": str(place), **headers}
        await session.client.publish(subject, value, headers=marked)
    subject, value, headers = messages[-1]
    marked = {"Nats-Batch-Id": batch, "Nats-Batch-Sequence": str(len(messages)), "Nats-Batch-Commit": "1"}
    answer = await session.client.request(
        subject, value, timeout=OPERATION_TIMEOUT_S, headers=marked | headers
    )
    fields = orjson.loads(answer.data)
    if "error" in fields:
        raise nats.js.errors.APIError.from_error(fields["error"])
    return int(fields["seq"])
