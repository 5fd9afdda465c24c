"""Pushes a bundle of shared files to an agent.

    #!-up file MD5 merged.mg   CHUNK ... CHUNK   #!-close file

Each agent has one transfer at a time, at the speed of its link. A transfer ends only without progress, and the agent's
next keepalive starts it again. A Garrison agent names the part that it has in its hello, and gets only the rest.
When a group changes, many agents need the new bundle at once. A few agents at a time get a few
chunks each, so that the events of other agents are not delayed.
Source: docs/protocol/agent-channel.md 6.5.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from itertools import islice

from garrison.core.clock import Clock
from garrison.core.errors import GarrisonError
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import first_of
from garrison.ingest.ports import GroupBundle
from garrison.ingest.sender_budgets import MAX_NAMED
from garrison.ingest.tcp_peer import Peer
from garrison.wire import control, merged

NAME = "merged.mg"
BURST = 8
"""Chunks sent in one turn."""

MAX_AT_ONCE = 32
"""Agents that get chunks in one turn."""

UDP_FIRST_CHUNKS = 32
UDP_NEXT_CHUNKS = 31
UDP_PAUSE_S = 1.0
"""Over UDP a pause follows each group of chunks."""

MAX_STALL_S = 60.0
"""A transfer without progress for this time ends with warning 1246."""

FAILING_AFTER = 3
FAILING_SHOWN_FOR_S = 600.0
"""The status names an agent that began so many transfers of one bundle, for this time after the last one."""

log = ProgramAdapter(__name__, "wazuh-remoted")


@dataclass(slots=True)
class _Attempts:
    """The transfers of one bundle to an agent that has not reported its checksum yet."""

    md5: str
    count: int = 0
    began_at: float = 0.0
    had_to_wait: bool = False
    may_be_under_way: bool = False
    """The whole bundle went into a slow link, so the next keepalive may be older than its arrival."""


class BundleTransfers:
    """The transfers in progress, and the agents whose transfers fail."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._turns = asyncio.Semaphore(MAX_AT_ONCE)
        self._attempts: dict[str, _Attempts] = {}

    def arrived(self, identity: str) -> None:
        """The agent reports the current bundle."""
        self._attempts.pop(identity, None)

    def problems(self, now: float) -> list[str]:
        """The texts for the node's status."""
        failing = sorted(
            identity
            for identity, attempts in self._attempts.items()
            if attempts.count >= FAILING_AFTER and now - attempts.began_at < FAILING_SHOWN_FOR_S
        )
        if not failing:
            return []
        names = ", ".join(failing[:MAX_NAMED]) + (", ..." if len(failing) > MAX_NAMED else "")
        return [f"group files keep failing to reach agents {names}: check their links, disks and logs"]

    async def push(self, peer: Peer, identity: str, bundle: GroupBundle) -> bool:
        """True when the whole bundle was sent. The caller sets `peer.transfer`; it is cleared here."""
        attempts = self._attempts.get(identity)
        if attempts is None or attempts.md5 != bundle.md5:
            attempts = self._attempts[identity] = _Attempts(bundle.md5)
        if attempts.may_be_under_way and peer.session.messages.bundle_part is None:  # else its end was lost
            attempts.may_be_under_way, peer.transfer = False, None
            return True
        attempts.count += 1
        attempts.began_at, attempts.had_to_wait = self._clock.monotonic(), False
        try:
            peer.pace(is_on=True)
            is_whole = await self._send_bundle(peer, attempts, await bundle.read())
        except GarrisonError as error:
            log.debug("Bundle %s cannot be read now: %s", bundle.md5, error)
            is_whole = False
        finally:
            peer.transfer = None
            peer.pace(is_on=False)
        attempts.may_be_under_way = is_whole and attempts.had_to_wait
        if not is_whole and not peer.session.closed:
            log.warning("(1246): Unable to send file '%s' to agent ID '%s'.", NAME, identity)
        return is_whole

    async def _send_bundle(self, peer: Peer, attempts: _Attempts, data: bytes) -> bool:
        part, peer.session.messages.bundle_part = peer.session.messages.bundle_part, None
        offset = part[1] if part is not None and part[0] == attempts.md5 and part[1] <= len(data) else 0
        name = control.resumed_name(NAME, offset) if offset else NAME
        if not await self._send_message(peer, attempts, control.encode_file_begin(attempts.md5, name)):
            return False
        chunks = iter(merged.bundle_chunks(data[offset:]))
        until_pause = UDP_FIRST_CHUNKS
        while burst := list(islice(chunks, min(BURST, until_pause) if peer.is_udp else BURST)):
            async with self._turns:
                left = _send_burst(peer, burst)
                await asyncio.sleep(0)
            for chunk in left:
                if not await self._send_message(peer, attempts, chunk):
                    return False
            until_pause -= len(burst)
            if peer.is_udp and until_pause == 0:
                until_pause = UDP_NEXT_CHUNKS
                await self._clock.sleep(UDP_PAUSE_S)
        return await self._send_message(peer, attempts, control.FILE_END)

    async def _send_message(self, peer: Peer, attempts: _Attempts, message: bytes) -> bool:
        """Sends a message as soon as the link takes it; False after `MAX_STALL_S` without progress."""
        if not peer.session.closed and (congestion := peer.congestion()) is not None:
            attempts.had_to_wait = True
            if await first_of(congestion, self._clock.sleep(MAX_STALL_S)) is not congestion:
                return False
        return not peer.session.closed and peer.send(message)


def _send_burst(peer: Peer, burst: list[bytes]) -> list[bytes]:
    """Sends chunks until the link is congested, and returns the remaining ones."""
    for place, chunk in enumerate(burst):
        if peer.congestion() is not None or not peer.send(chunk):
            return burst[place:]
    return []
