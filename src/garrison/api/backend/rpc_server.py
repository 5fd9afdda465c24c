"""Serves the requests that another node's API forwards to this node.

Only declared request types are served. Arguments are validated even though a cluster node sends them, so that a
compromised node cannot do more than the API allows.
"""

from __future__ import annotations

from garrison.api.http.errors import ApiError
from garrison.coordination.dispatcher import ApiEnvelope, Dispatcher
from garrison.core.errors import Refused
from garrison.core.rpc import Via, decode_request, encode

MAX_RESPONSE_BYTES = 900_000
"""Maximum size of a response to another node."""


async def execute_forwarded_api_request(dispatcher: Dispatcher, encoded_envelope: bytes) -> bytes:
    """Execute an API request that another cluster node forwarded to this node, and return the encoded response.

    Raises `Refused` if the request type is not declared as forwardable (`Via.API`).
    """
    envelope = decode_request(encoded_envelope, ApiEnvelope)
    request_type = dispatcher.list_served_requests(Via.API).get(envelope.question)
    if request_type is None:
        raise Refused("the request is not known", 1000)
    try:
        response = encode(await dispatcher.execute_command(decode_request(envelope.given, request_type)))
    except ApiError as error:  # the link between nodes carries `Refused` only
        raise Refused(error.detail, error.code) from error
    if len(response) > MAX_RESPONSE_BYTES:
        raise Refused("the answer is too long: ask for less at a time", 1000)
    return response
