"""Encryption and message counters of the agent, for one connection after the other.

Source: docs/protocol/agent-channel.md 3, 9.2.
"""

from __future__ import annotations

import socket
from collections import OrderedDict
from collections.abc import Callable
from pathlib import Path

from garrison.agent.commands import AgentLogLine
from garrison.agent.connection.client import Connection, ConnectionListener
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.store import CounterFile
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError
from garrison.wire.address import is_single_ipv4
from garrison.wire.agent_message import (
    PING,
    CipherMethod,
    OpenFailure,
    derive_channel_key,
    open_envelope,
    seal_envelope,
)
from garrison.wire.client_keys import KeyEntry
from garrison.wire.receipts import NUMBERED, Agreement

MAX_UNCONFIRMED = 2000
"""Events that are sent and have no receipt."""


class AgentLink:
    """Encrypts and sends messages, and decrypts received ones."""

    def __init__(self, counters: Path, entropy: Entropy, log: Callable[[AgentLogLine], None]) -> None:
        self._counters = CounterFile(counters)
        self._entropy = entropy
        self._log = log
        self._reported_counters = False
        self._entry: KeyEntry | None = None
        self._method = CipherMethod.AES
        self._connection: Connection | None = None
        self.unconfirmed: OrderedDict[bytes, QueuedEvent] = OrderedDict()
        """The events that wait for a receipt, or over UDP for the answer to a later ping, by number."""
        self.agreement = Agreement.NONE
        """The extensions of this connection. Without any, the acknowledgement of the manager's TCP confirms events."""
        self._pinged_after: bytes | None = None
        """The number of the last event before the oldest ping that has no answer."""
        self.sent = 0
        """Number of messages since the start."""

    def use(self, entry: KeyEntry, crypto_method: str) -> None:
        """Use this key for all further messages."""
        self._entry = entry
        self._key = derive_channel_key(entry)
        self._method = CipherMethod.BLOWFISH if crypto_method == "blowfish" else CipherMethod.AES
        self._prefix = None if is_single_ipv4(entry.ip) else entry.id
        name = "Blowfish" if self._method is CipherMethod.BLOWFISH else "AES"
        self._log(AgentLogLine("INFO", f"Using {name} as encryption method."))

    def attach(self, opened: socket.socket, listener: ConnectionListener) -> str | None:
        """Use this connection; returns the agent's address on it."""
        assert self._connection is None, "the old connection may hold events, so it must be closed first"
        self._connection = Connection(opened, listener)
        return self._connection.local_ip

    def detach(self) -> list[QueuedEvent]:
        """Close the connection, if there is one, and return its unacknowledged events."""
        if self._connection is None:
            return []
        unacknowledged = self._connection.close()
        self._connection = None
        if self.agreement is not Agreement.NONE:
            unacknowledged = list(self.unconfirmed.values())
        self.unconfirmed.clear()
        self.agreement, self._pinged_after = Agreement.NONE, None
        return unacknowledged

    def confirm(self, number: bytes) -> None:
        """Mark the events up to this one as sent. An unknown number confirms nothing."""
        while number in self.unconfirmed:
            self.unconfirmed.popitem(last=False)[1].mark_sent()

    def ping(self) -> None:
        """Ask the manager for a sign of life."""
        if self._connection is not None:
            self._connection.send(PING)
            if self._pinged_after is None:
                self._pinged_after = next(reversed(self.unconfirmed), None)

    def confirm_datagrams(self, *, is_all: bool = False) -> None:
        """Mark the events as sent that went over UDP before a ping that is answered now, or all such events."""
        number = next(reversed(self.unconfirmed), None) if is_all else self._pinged_after
        self._pinged_after = None
        if number is not None and not self.agreement.has_receipts:
            self.confirm(number)

    def close(self) -> None:
        """Close the file of the counters."""
        self._counters.close()

    @property
    def is_open(self) -> bool:
        return self._connection is not None

    @property
    def is_idle(self) -> bool:
        """True when the next event may be sent."""
        return (
            self._connection is not None
            and self._connection.is_idle
            and len(self.unconfirmed) < MAX_UNCONFIRMED
        )

    @property
    def is_settled(self) -> bool:
        """True when the manager acknowledged all data."""
        return self._connection is None or self._connection.is_settled

    def settle(self) -> None:
        """Mark the events as sent that the manager's TCP acknowledged."""
        if self._connection is not None:
            self._connection.settle()

    def send(self, message: bytes, item: QueuedEvent | None = None) -> None:
        """Encrypt and send `message`, which holds the event `item`. Without a connection nothing is sent."""
        if self._connection is None or self._entry is None:
            return
        if item is not None and self.agreement.has_receipts:
            message = NUMBERED + item.number + message
        counters = self._counters.next()
        if self._counters.failure and not self._reported_counters:
            self._reported_counters = True
            self._log(AgentLogLine("ERROR", self._counters.failure))
        try:
            envelope = seal_envelope(
                message, self._key, self._method, counters, self._entropy.below(65536), prefix=self._prefix
            )
        except PeerError:
            self._log(AgentLogLine("ERROR", f"Incorrect message size: {len(message)}"))
            self._log(AgentLogLine("ERROR", "(1217): Error creating encrypted message."))
            if item is not None:
                item.mark_sent()
            return
        self.sent += 1
        if item is not None and self.agreement is not Agreement.NONE:
            self.unconfirmed[item.number] = item
            item = QueuedEvent(item.message)  # without its source, so that TCP confirms nothing
        self._connection.send(envelope, item)

    def open(self, envelope: bytes) -> bytes | None:
        """The message of an envelope; None when it cannot be decrypted, which is logged."""
        assert self._entry is not None
        try:
            return open_envelope(envelope, self._key).message
        except OpenFailure as failure:
            self._log(_format_decrypt_failure(failure, self._entry))
            return None


def _format_decrypt_failure(failure: OpenFailure, entry: KeyEntry) -> AgentLogLine:
    who = f"Message received from agent '{entry.id}' at '{entry.ip}'."
    texts = {
        1403: ("ERROR", f"(1403): Incorrectly formatted message from agent '{entry.id}'."),
        1404: ("WARNING", f"(1404): Authentication error. Wrong key or corrupt payload. {who}"),
        1406: ("ERROR", f"(1406): Checksum mismatch. {who}"),
        2202: ("WARNING", f"(2202): Error uncompressing string. {who}"),
    }
    level, text = texts.get(failure.number, ("WARNING", f"{failure.reason}. {who}"))
    return AgentLogLine(level, text)
