"""The agent's encrypted channel to its manager. The key and the message counters persist across connections.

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
    MAX_MESSAGE_BYTES,
    PING,
    CipherMethod,
    OpenFailure,
    decrypt_envelope,
    derive_channel_key,
    encrypt_envelope,
)
from garrison.wire.client_keys import KeyEntry
from garrison.wire.receipts import AGE_BYTES, NUMBERED, Agreement, encode_age

MAX_UNCONFIRMED = 2000
"""Maximum number of sent events that may wait for a receipt from the manager."""


class AgentLink:
    """Encrypts and sends messages, and decrypts received ones."""

    def __init__(self, counters_path: Path, entropy: Entropy, log: Callable[[AgentLogLine], None]) -> None:
        self._counters = CounterFile(counters_path)
        self._entropy = entropy
        self._log = log
        self._reported_counters = False
        self._entry: KeyEntry | None = None
        self._method = CipherMethod.AES
        self._connection: Connection | None = None
        self.unconfirmed: OrderedDict[bytes, QueuedEvent] = OrderedDict()
        """The sent events that the manager has not confirmed yet, keyed by event number.

        Over TCP a receipt confirms them; over UDP the response to a later ping does.
        """
        self.agreement = Agreement.NONE
        """The Garrison protocol extensions (receipts, heartbeats, ages) negotiated for this connection.

        Without extensions, an event counts as delivered once TCP has acknowledged its bytes.
        """
        self._pinged_after: bytes | None = None
        """The number of the last event sent before the oldest unanswered ping."""
        self.sent = 0
        """Number of messages sent since the agent started."""

    def set_key(self, key_entry: KeyEntry, crypto_method: str) -> None:
        """Set the agent key and the cipher for all further messages."""
        self._entry = key_entry
        self._key = derive_channel_key(key_entry)
        self._method = CipherMethod.BLOWFISH if crypto_method == "blowfish" else CipherMethod.AES
        self._prefix = None if is_single_ipv4(key_entry.ip) else key_entry.id
        name = "Blowfish" if self._method is CipherMethod.BLOWFISH else "AES"
        self._log(AgentLogLine("INFO", f"Using {name} as encryption method."))

    def attach_socket(self, sock: socket.socket, listener: ConnectionListener) -> str | None:
        """Start sending and receiving on this connected socket, and return the agent's local IP address."""
        assert self._connection is None, "the old connection may hold events, so it must be closed first"
        self._connection = Connection(sock, listener)
        return self._connection.local_ip

    def close_connection(self) -> list[QueuedEvent]:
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

    def confirm_events_up_to(self, event_number: bytes) -> None:
        """Mark all unconfirmed events up to and including this event number as sent.

        An unknown number confirms nothing.
        """
        while event_number in self.unconfirmed:
            self.unconfirmed.popitem(last=False)[1].mark_sent()

    def send_ping(self) -> None:
        """Send a clear-text ping to the manager, if connected."""
        if self._connection is not None:
            self._connection.send(PING)
            if self._pinged_after is None:
                self._pinged_after = next(reversed(self.unconfirmed), None)

    def confirm_udp_events_sent_before_ping(self, *, confirm_all: bool = False) -> None:
        """Mark as sent the UDP events that preceded the ping which the manager just answered.

        With `confirm_all`, mark all UDP events.
        """
        number = next(reversed(self.unconfirmed), None) if confirm_all else self._pinged_after
        self._pinged_after = None
        if number is not None and not self.agreement.has_receipts:
            self.confirm_events_up_to(number)

    def close(self) -> None:
        """Close the file that stores the message counters."""
        self._counters.close()

    @property
    def is_open(self) -> bool:
        return self._connection is not None

    @property
    def is_ready_to_send(self) -> bool:
        """True if the connection is writable and fewer than MAX_UNCONFIRMED events await the manager's confirmation."""
        return (
            self._connection is not None
            and self._connection.is_ready_to_send
            and len(self.unconfirmed) < MAX_UNCONFIRMED
        )

    @property
    def is_fully_acknowledged(self) -> bool:
        """True when the manager acknowledged all data."""
        return self._connection is None or self._connection.is_fully_acknowledged

    def mark_acknowledged_events(self) -> None:
        """Mark events as sent once the manager's TCP stack has acknowledged them."""
        if self._connection is not None:
            self._connection.mark_acknowledged_events()

    def send(self, message: bytes, event: QueuedEvent | None = None, age_s: float = 0.0) -> None:
        """Encrypt `message` and send it to the manager.

        Does nothing while disconnected. If the message carries a queued event, pass `event` so that its delivery is
        tracked. `age_s` is the time since the event was read. The longest events have no room for it.
        """
        if self._connection is None or self._entry is None:
            return
        if (
            (age := encode_age(age_s))
            and self.agreement.has_ages
            and len(message) <= MAX_MESSAGE_BYTES - AGE_BYTES
        ):
            message = age + message
        if event is not None and self.agreement.has_receipts:
            message = NUMBERED + event.number + message
        counters = self._counters.next_counters()
        if self._counters.failure and not self._reported_counters:
            self._reported_counters = True
            self._log(AgentLogLine("ERROR", self._counters.failure))
        try:
            envelope = encrypt_envelope(
                message, self._key, self._method, counters, self._entropy.below(65536), prefix=self._prefix
            )
        except PeerError:
            self._log(AgentLogLine("ERROR", f"Incorrect message size: {len(message)}"))
            self._log(AgentLogLine("ERROR", "(1217): Error creating encrypted message."))
            if event is not None:
                event.mark_sent()
            return
        self.sent += 1
        if event is not None and self.agreement is not Agreement.NONE:
            self.unconfirmed[event.number] = event
            event = QueuedEvent(event.message)  # without its source, so that TCP confirms nothing
        self._connection.send(envelope, event)

    def decrypt_envelope(self, envelope: bytes) -> bytes | None:
        """Decrypt a received message and return its plain text. A failure is logged and returns None."""
        assert self._entry is not None
        try:
            return decrypt_envelope(envelope, self._key).message
        except OpenFailure as failure:
            self._log(_format_decrypt_failure(failure, self._entry))
            return None


def _format_decrypt_failure(failure: OpenFailure, entry: KeyEntry) -> AgentLogLine:
    origin_text = f"Message received from agent '{entry.id}' at '{entry.ip}'."
    texts = {
        1403: ("ERROR", f"(1403): Incorrectly formatted message from agent '{entry.id}'."),
        1404: ("WARNING", f"(1404): Authentication error. Wrong key or corrupt payload. {origin_text}"),
        1406: ("ERROR", f"(1406): Checksum mismatch. {origin_text}"),
        2202: ("WARNING", f"(2202): Error uncompressing string. {origin_text}"),
    }
    level, text = texts.get(failure.number, ("WARNING", f"{failure.reason}. {origin_text}"))
    return AgentLogLine(level, text)
