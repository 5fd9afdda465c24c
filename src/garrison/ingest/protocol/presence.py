"""The question that proves the presence of an agent, because a recording of its traffic cannot answer it. Pure.

Source: docs/protocol/agent-channel.md 3.6, 7.1.
"""

from __future__ import annotations

from garrison.ingest.protocol.effects import Effect, SendMessage
from garrison.wire import agent_message, control
from garrison.wire.agent_message import ChannelKey, ClearPing, OpenFailure


def make_challenge(counter: str, first_message: bytes) -> list[Effect]:
    """The request with this counter. A hello is answered first, because the agent waits for that."""
    request = SendMessage(control.encode_request(counter, "agent", b"getstate"))
    is_hello = control.is_control(first_message) and isinstance(
        control.decode_from_agent(first_message), control.Startup
    )
    return [SendMessage(control.ACK), request] if is_hello else [request]


def read_challenge_response(envelope: bytes, key: ChannelKey, counter: str) -> bytes | None:
    """The body of the agent's answer to the request; None for any other envelope."""
    try:
        classified = agent_message.classify_envelope(envelope)
        if isinstance(classified, ClearPing):
            return None
        message = agent_message.open_envelope(classified.rest, key).message
    except OpenFailure:
        return None
    answer = control.decode_from_agent(message) if control.is_control(message) else None
    return answer.body if isinstance(answer, control.AgentAnswer) and answer.counter == counter else None


def make_acknowledgment(counter: str, body: bytes, *, is_udp: bool) -> list[Effect]:
    """The reply to the answer. Over UDP the agent repeats its answer until then; over TCP there is no reply."""
    if not is_udp or body == b"ack":
        return []
    return [SendMessage(control.encode_request(counter, "ack", None))]
