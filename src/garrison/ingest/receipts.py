"""Keeps the agents' data in the event journal until its events are written, and then sends the receipts."""

from __future__ import annotations

from collections.abc import Callable, Container
from functools import partial

from garrison.ingest.ports import AfterWritten
from garrison.ingest.tcp_peer import Peer
from garrison.ingest.wal import WriteAheadLog
from garrison.wire.receipts import RECEIPT

MAX_CHECKPOINTS = 256
"""Checkpoints that wait for the alert files."""


class EventReceipts:
    """Follows each read from the socket to the alert files. `wake` asks for another call of `checkpoint`."""

    def __init__(self, journal: WriteAheadLog, after_written: AfterWritten, wake: Callable[[], None]) -> None:
        self._journal = journal
        self._after_written = after_written
        self._wake = wake
        self._unprocessed: dict[Peer, int] = {}
        """The journal's position before the oldest read that a peer's session may still hold; lowest first."""
        self._held: dict[Peer, int] = {}
        """The same in the journal of held data, for peers that wait for their budget."""
        self._checkpoints = 0
        self.confirmed = 0
        """The number of checkpoints whose events are written."""
        self._unsent: dict[Peer, bytes] = {}

    def keep(self, peer: Peer, envelopes: list[bytes], at: float, *, is_gathered: bool = False) -> None:
        """Store one read of a known agent. `is_gathered`: the session has not got the peer's last read yet."""
        agent = peer.session.agent
        assert agent is not None
        # else a peer that is never idle would stop all releases
        if not (is_gathered or peer.session.has_backlog):
            self._unprocessed.pop(peer, None)
        self._unprocessed.setdefault(peer, self._journal.position)
        self._journal.append(agent.id, at, envelopes, is_sealed=True)

    def checkpoint(self, gathered: Container[Peer], slowed: Container[Peer], at: float) -> None:
        """Call this when the node has all decrypted events. The `gathered` peers have reads that no session has yet."""
        if not (self._unprocessed or self._held) or self._checkpoints >= MAX_CHECKPOINTS:
            return
        receipts = []
        for peer in (*self._held, *self._unprocessed):
            if number := peer.session.messages.last_number:
                peer.session.messages.last_number = b""
                receipts.append((peer, number))
        had_held = bool(self._held)
        self._held = {
            peer: position
            for peer, position in self._held.items()
            if peer.session.has_backlog and not peer.session.closed
        }
        self._unprocessed = {
            peer: position
            for peer, position in self._unprocessed.items()
            if not peer.session.closed
            and (
                peer in gathered
                or (peer.session.has_backlog and not (peer in slowed and self._move_to_held_wal(peer, at)))
            )
        }
        self._checkpoints += 1
        position = next(iter(self._unprocessed.values()), self._journal.position)
        held_position = next(iter(self._held.values()), self._journal.held().position) if had_held else 0
        self._after_written(partial(self._confirm_checkpoint, position, held_position, receipts))

    def _move_to_held_wal(self, peer: Peer, at: float) -> bool:
        """Move the peer's waiting messages to the journal of held data. False when that journal has no room."""
        journal, agent = self._journal.held(), peer.session.agent
        position = journal.position
        assert agent is not None
        if not (journal.has_room() and journal.append(agent.id, at, peer.session.backlog(), is_sealed=True)):
            return False
        self._held.pop(peer, None)
        self._held[peer] = position
        return True

    def _confirm_checkpoint(
        self, position: int, held_position: int, receipts: list[tuple[Peer, bytes]]
    ) -> None:
        self.confirmed += 1
        self._journal.release(position)
        if held_position:
            self._journal.held().release(held_position)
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
