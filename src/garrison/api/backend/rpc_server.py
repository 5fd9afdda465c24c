"""Answers the questions of another node's API.

Only declared questions are answered. Arguments are checked even though a cluster node sends them, because a stolen node
must not get more than the API gives.
"""

from __future__ import annotations

from garrison.api.http.errors import ApiError
from garrison.coordination.dispatcher import ApiEnvelope, Dispatcher
from garrison.core.errors import Refused
from garrison.core.rpc import Via, decode_request, encode

MAX_ANSWER_BYTES = 900_000
"""Limit on an answer to another node."""


async def answer_node(dispatcher: Dispatcher, data: bytes) -> bytes:
    """Return the answer to another node's `ApiEnvelope`; `Refused` unless its question has the way `Via.API`."""
    envelope = decode_request(data, ApiEnvelope)
    kind = dispatcher.served(Via.API).get(envelope.question)
    if kind is None:
        raise Refused("the question is not known", 1000)
    try:
        answer = encode(await dispatcher.run(decode_request(envelope.given, kind)))
    except ApiError as error:  # the link between nodes carries `Refused` only
        raise Refused(error.detail, error.code) from error
    if len(answer) > MAX_ANSWER_BYTES:
        raise Refused("the answer is too long: ask for less at a time", 1000)
    return answer
