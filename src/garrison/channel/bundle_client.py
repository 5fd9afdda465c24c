"""Pushes a bundle of shared files to an agent.

    #!-up file MD5 merged.mg   CHUNK ... CHUNK   #!-close file

Each agent has one transfer at a time. A transfer that the agent does not receive is abandoned, and the agent's next
keepalive starts it again. When a group changes, many agents need the new bundle at once. A few agents at a time get a few
chunks each, so that the events of other agents are not delayed.
Source: spec/agent-channel.md 6.5.
"""

from __future__ import annotations

import asyncio
from itertools import islice

from garrison.channel.peer_server import Peer
from garrison.channel.ports import GroupBundle
from garrison.config.model import InternalOptions
from garrison.ground.clock import Clock
from garrison.ground.errors import GarrisonError
from garrison.ground.log import ProgramAdapter
from garrison.wire import control, merged

NAME = "merged.mg"
BURST = 8
"""Chunks sent in one turn. Halving it needs more turns for each bundle; doubling it delays the events of other
agents."""

MAX_AT_ONCE = 32
"""Agents that get chunks in one turn. Halving it takes longer for a large group; doubling it delays events longer."""

UDP_FIRST_CHUNKS = 32
UDP_NEXT_CHUNKS = 31
UDP_PAUSE_S = 1.0
"""Over UDP a pause follows each group of chunks. Halving it may overflow the agent's receive buffer; doubling it
doubles the time of a transfer."""

log = ProgramAdapter(__name__, "wazuh-remoted")


class BundleTransfers:
    """The transfers in progress."""

    def __init__(self, options: InternalOptions, clock: Clock) -> None:
        self._retry_s = options.remoted_send_timeout_to_retry_s
        self._clock = clock
        self._turns = asyncio.Semaphore(MAX_AT_ONCE)

    async def push(self, peer: Peer, identity: str, bundle: GroupBundle) -> bool:
        """True when the whole bundle was sent. The caller sets `peer.transfer`; it is cleared here."""
        try:
            is_whole = await self._send(peer, bundle.md5, await bundle.read())
        except GarrisonError as error:
            log.debug("Bundle %s cannot be read now: %s", bundle.md5, error)
            is_whole = False
        finally:
            peer.transfer = None
        if not is_whole and not peer.session.closed:
            log.warning("(1246): Unable to send file '%s' to agent ID '%s'.", NAME, identity)
        return is_whole

    async def _send(self, peer: Peer, md5: str, data: bytes) -> bool:
        if not await self._send_message(peer, control.encode_file_begin(md5, NAME)):
            return False
        chunks = iter(merged.bundle_chunks(data))
        until_pause = UDP_FIRST_CHUNKS
        while burst := list(islice(chunks, min(BURST, until_pause) if peer.is_udp else BURST)):
            async with self._turns:
                left = _send_burst(peer, burst)
                await asyncio.sleep(0)
            for chunk in left:
                if not await self._send_message(peer, chunk):
                    return False
            until_pause -= len(burst)
            if peer.is_udp and until_pause == 0:
                until_pause = UDP_NEXT_CHUNKS
                await self._clock.sleep(UDP_PAUSE_S)
        return await self._send_message(peer, control.FILE_END)

    async def _send_message(self, peer: Peer, message: bytes) -> bool:
        """Sends a message. Waits once when the peer's send buffer is full."""
        if peer.session.closed:
            return False
        if not peer.has_room():
            await self._clock.sleep(self._retry_s)
        return not peer.session.closed and peer.send(message)


def _send_burst(peer: Peer, burst: list[bytes]) -> list[bytes]:
    """Sends chunks until the peer's send buffer is full, and returns the remaining ones."""
    for place, chunk in enumerate(burst):
        if not (peer.has_room() and peer.send(chunk)):
            return burst[place:]
    return []
