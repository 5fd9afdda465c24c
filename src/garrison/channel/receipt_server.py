"""Keeps the agents' data in the event journal until its events are written, and then sends the receipts."""

from __future__ import annotations

from collections.abc import Callable, Container
from functools import partial

from garrison.channel.journal_store import EventJournal
from garrison.channel.peer_server import Peer
from garrison.channel.ports import AfterWritten
from garrison.wire.receipts import RECEIPT

MAX_CHECKPOINTS = 256
"""Checkpoints that wait for the alert files. Half repeats more events after a kill under load; twice takes more memory
while a disk hangs."""


class EventReceipts:
    """Follows each read from the socket to the alert files. `wake` asks for another call of `checkpoint`."""

    def __init__(self, journal: EventJournal, after_written: AfterWritten, wake: Callable[[], None]) -> None:
        self._journal = journal
        self._after_written = after_written
        self._wake = wake
        self._unprocessed: dict[Peer, int] = {}
        """The journal's position before the oldest read that a peer's session may still hold; lowest first."""
        self._checkpoints = 0
        self._unsent: dict[Peer, bytes] = {}

    def keep(self, peer: Peer, envelopes: list[bytes], at: float) -> None:
        """Store one read of a known agent."""
        agent = peer.session.agent
        assert agent is not None
        self._unprocessed.setdefault(peer, self._journal.position)
        self._journal.append(agent.id, at, envelopes, is_sealed=True)

    def checkpoint(self, gathered: Container[Peer]) -> None:
        """Call this when the node has all decrypted events. The `gathered` peers have reads that no session has yet."""
        if not self._unprocessed or self._checkpoints >= MAX_CHECKPOINTS:
            return
        receipts, unprocessed = [], {}
        for peer, position in self._unprocessed.items():
            session = peer.session
            if number := session.messages.last_number:
                session.messages.last_number = b""
                receipts.append((peer, number))
            if (session.has_backlog or peer in gathered) and not session.closed:
                unprocessed[peer] = position
        self._unprocessed = unprocessed
        self._checkpoints += 1
        position = next(iter(unprocessed.values()), self._journal.position)
        self._after_written(partial(self._confirm, position, receipts))

    def _confirm(self, position: int, receipts: list[tuple[Peer, bytes]]) -> None:
        self._journal.release(position)
        self._unsent.update(receipts)
        self.send_receipts()
        if self._checkpoints == MAX_CHECKPOINTS:
            self._wake()
        self._checkpoints -= 1

    def send_receipts(self) -> None:
        """Send the receipts that are due. Call this regularly, because they wait while a pushed file fills the buffer."""
        unsent, self._unsent = self._unsent, {}
        for peer, number in unsent.items():
            if peer.has_room():
                peer.send(RECEIPT + number)
            elif not peer.session.closed:
                self._unsent[peer] = number
