"""Log lines about refused peers: what is wrong, and what to do. Pure.

The numbers and their texts are those of the reference, because operators and tools search for them.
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


def describe_malformed(identity: str, source: str) -> ChannelLogLine:
    """The envelope has no known form."""
    text = f"(1403): Incorrectly formatted message from agent '{identity}' (host '{source}')."
    return ChannelLogLine(logging.ERROR, text)


def describe_unknown_agent(envelope: bytes, source: str) -> ChannelLogLine:
    """No agent has the id or the address."""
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


def not_looked_up(envelope: bytes, source: str, reason: str) -> ChannelLogLine:
    """The agent is not in this node's view, and the cluster could not be asked."""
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
    """The agent's key may not be used from this address."""
    text = (
        f"(1408): Invalid ID {agent.id} for the source ip: '{source}' (name '{agent.name}'). "
        f"Its key is bound to {agent.ip}: delete client.keys there, and it enrolls with its present address."
    )
    return ChannelLogLine(logging.WARNING, text)


def key_in_use(agent: Agent, source: str, holder: str) -> ChannelLogLine:
    """The agent has another live connection, from `holder`."""
    text = (
        f"Agent key already in use: agent ID '{agent.id}' ({agent.name}). It is connected from {holder}, "
        f"and {source} is refused. If these are two hosts, one has a copy of the other's key: delete "
        "client.keys there, and it enrolls as an agent of its own."
    )
    return ChannelLogLine(logging.WARNING, text)


def describe_replay(agent: Agent, source: str) -> ChannelLogLine:
    """The first counters of a connection were used before."""
    text = (
        f"Agent '{agent.name}' ({agent.id}) at {source} begins with counters that were used before: it "
        "has to answer a question first. This is normal after a reinstallation; a recording is refused."
    )
    return ChannelLogLine(logging.WARNING, text)


def describe_old_counters(
    agent: Agent, source: str, opened: OpenedMessage, saved: Counters | None, verdict: CounterVerdict
) -> list[ChannelLogLine]:
    """The counters of a message are not higher than the last ones."""
    if verdict is CounterVerdict.OLDER or saved is None:
        return [_describe_wrong_key(agent, source)]
    text = (
        f"Duplicate error:  global: {opened.counters.global_}, local: {opened.counters.local}, "
        f"saved global: {saved.global_}, saved local:{saved.local}"
    )
    return [
        ChannelLogLine(logging.WARNING, text),
        ChannelLogLine(logging.ERROR, f"(1407): Duplicated counter for '{agent.name}'."),
    ]


def describe_decryption_failure(
    agent: Agent, source: str, sealed: bytes, failure: OpenFailure
) -> ChannelLogLine:
    """The message could not be decrypted.

    A failure before decryption names the registered address, a later one the source address. Blowfish has no padding, so
    its failures are always late.
    """
    received = f"Message received from agent '{agent.id}' at '{agent.ip}'."
    match failure.number:
        case 1403:
            return describe_malformed(agent.id, source)
        case 1404:
            is_late = sealed.startswith(CipherMethod.BLOWFISH.value)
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
