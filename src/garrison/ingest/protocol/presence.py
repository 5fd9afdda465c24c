"""The challenge that detects replay attacks: a live agent can respond to it, but a recording of its traffic cannot.
Pure.

Source: docs/protocol/agent-channel.md 3.6, 7.1.
"""

from __future__ import annotations

from garrison.ingest.protocol.agent_key import AgentKey
from garrison.ingest.protocol.effects import Effect, SendMessage
from garrison.wire import agent_message, control
from garrison.wire.agent_message import ClearPing, OpenFailure


def make_replay_challenge(counter: str, first_message: bytes) -> list[Effect]:
    """Return the effects that send an agent a `getstate` request, to prove that the connection is not a replay.

    `counter` is the request id that the response must repeat.

    If `first_message` is a startup message, an acknowledgment is sent first, because the agent waits for one.
    """
    request = SendMessage(control.encode_request(counter, "agent", b"getstate"))
    is_hello = control.is_control_message(first_message) and isinstance(
        control.decode_from_agent(first_message), control.Startup
    )
    return [SendMessage(control.ACK), request] if is_hello else [request]


def read_challenge_response(envelope: bytes, key: AgentKey, counter: str) -> bytes | None:
    """Return the body of the agent's response to the challenge with this counter, or None if the envelope holds
    anything else.
    """
    try:
        classified = agent_message.classify_envelope(envelope)
        if isinstance(classified, ClearPing):
            return None
        message = key.decrypt_envelope(classified.rest).message
    except OpenFailure:
        return None
    response = control.decode_from_agent(message) if control.is_control_message(message) else None
    return (
        response.body if isinstance(response, control.AgentAnswer) and response.counter == counter else None
    )


def acknowledge_challenge_response(counter: str, body: bytes, *, is_udp: bool) -> list[Effect]:
    """Return the effects that acknowledge an agent's response to a challenge.

    A UDP agent repeats its response until it is acknowledged. TCP needs no acknowledgment.
    """
    if not is_udp or body == b"ack":
        return []
    return [SendMessage(control.encode_request(counter, "ack", None))]
