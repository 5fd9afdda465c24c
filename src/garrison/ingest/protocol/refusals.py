"""Log lines about refused peers: what is wrong, and what to do. Pure.

The numbers and their texts are those of Wazuh, because operators and tools search for them.
Source: docs/protocol/agent-channel.md 9.1.
"""

from __future__ import annotations

import logging

from garrison.core.log import printable
from garrison.ingest.protocol.effects import ChannelLogLine
from garrison.ingest.protocol.foreign_protocols import describe_foreign_protocol
from garrison.registry.model import Agent
from garrison.wire import agent_message
from garrison.wire.agent_message import ById, CipherMethod, OpenedMessage, OpenFailure
from garrison.wire.counters import Counters, CounterVerdict


def describe_malformed_message(agent_id: str, source: str) -> ChannelLogLine:
    """Return the log line (1403) for a message that has no known format."""
    text = f"(1403): Incorrectly formatted message from agent '{agent_id}' (host '{source}')."
    return ChannelLogLine(logging.ERROR, text)


def describe_unknown_agent(envelope: bytes, source: str) -> ChannelLogLine:
    """Return the log line (1408 or 1213) for a message whose agent id or source address is not registered."""
    classified = agent_message.classify_envelope(envelope)
    if isinstance(classified, ById):
        text = (
            f"(1408): Invalid ID {classified.id} for the source ip: '{source}' (name 'unknown'). "
            "No agent has this id: delete client.keys on that host, and it enrolls again."
        )
    else:
        text = (
            f"(1213): Message from '{source}' not allowed. Cannot find the ID of the agent. "
            "Source agent ID is unknown. "
        )
        text += (
            describe_foreign_protocol(envelope)
            or "No agent is registered with this address: delete client.keys there to enroll it."
        )
    return ChannelLogLine(logging.WARNING, text)


def describe_lookup_failure(envelope: bytes, source: str, reason: str) -> ChannelLogLine:
    """Return the log line for an agent that could not be looked up.

    The agent is not in this node's copy of the registry, and the cluster is unreachable.
    """
    kind = agent_message.classify_envelope(envelope)
    if not isinstance(kind, ById) and describe_foreign_protocol(envelope):
        return describe_unknown_agent(envelope, source)
    agent = f"Agent {kind.id}" if isinstance(kind, ById) else "The agent"
    text = (
        f"{agent} at '{source}' could not be looked up: {printable(reason, 200)}. "
        "Leave its key as it is: it connects to another node, or to this one when the cluster answers again."
    )
    return ChannelLogLine(logging.WARNING, text)


def describe_wrong_address(agent: Agent, source: str) -> ChannelLogLine:
    """Return the log line (1408) for an agent whose key may not be used from this source address."""
    text = (
        f"(1408): Invalid ID {agent.id} for the source ip: '{source}' (name '{agent.name}'). "
        f"Its key is bound to {agent.ip}: delete client.keys there, and it enrolls with its present address."
    )
    return ChannelLogLine(logging.WARNING, text)


def describe_key_in_use(agent: Agent, source: str, other_source: str) -> ChannelLogLine:
    """Return the log line for a refused second connection of an agent that is already connected from `other_source`."""
    text = (
        f"Agent key already in use: agent ID '{agent.id}' ({agent.name}). It is connected from {other_source}, "
        f"and {source} is refused. If these are two hosts, one has a copy of the other's key: delete "
        "client.keys there, and it enrolls as an agent of its own."
    )
    return ChannelLogLine(logging.WARNING, text)


def describe_suspected_replay(agent: Agent, source: str) -> ChannelLogLine:
    """Return the log line for a connection that begins with already used message counters, which may be a replay."""
    text = (
        f"Agent '{agent.name}' ({agent.id}) at {source} begins with counters that were used before: it "
        "has to answer a question first. This is normal after a reinstallation; a recording is refused."
    )
    return ChannelLogLine(logging.WARNING, text)


def describe_reused_message_counters(
    agent: Agent, source: str, message: OpenedMessage, last_counters: Counters | None, verdict: CounterVerdict
) -> list[ChannelLogLine]:
    """Return the log lines for a message whose counters are not higher than the agent's last ones."""
    if verdict is CounterVerdict.OLDER or last_counters is None:
        return [_describe_wrong_key(agent, source)]
    text = (
        f"Duplicate error:  global: {message.counters.global_}, local: {message.counters.local}, "
        f"saved global: {last_counters.global_}, saved local:{last_counters.local}"
    )
    return [
        ChannelLogLine(logging.WARNING, text),
        ChannelLogLine(logging.ERROR, f"(1407): Duplicated counter for '{agent.name}'."),
    ]


def describe_decryption_failure(
    agent: Agent, source: str, ciphertext: bytes, failure: OpenFailure
) -> ChannelLogLine:
    """Return the log line for a message that could not be decrypted, verified or decompressed.

    For error 1404 (wrong key), the line names the agent's registered address if the cipher is AES, and the source
    address if it is Blowfish. Blowfish has no padding, so a wrong key shows only after decryption.
    """
    received = f"Message received from agent '{agent.id}' at '{agent.ip}'."
    match failure.number:
        case 1403:
            return describe_malformed_message(agent.id, source)
        case 1404:
            is_late = ciphertext.startswith(CipherMethod.BLOWFISH.value)
            return _describe_wrong_key(agent, source if is_late else agent.ip)
        case 1406:
            return ChannelLogLine(logging.ERROR, f"(1406): Checksum mismatch. {received}")
        case 2202:
            return ChannelLogLine(logging.WARNING, f"(2202): Error uncompressing string. {received}")
    return ChannelLogLine(logging.WARNING, f"Message of agent '{agent.id}': {failure.reason}.")


def _describe_wrong_key(agent: Agent, address: str) -> ChannelLogLine:
    text = (
        "(1404): Authentication error. Wrong key or corrupt payload. "
        f"Message received from agent '{agent.id}' at '{address}'."
    )
    return ChannelLogLine(logging.WARNING, text)
