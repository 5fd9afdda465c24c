"""Pushes a bundle of shared files to an agent.

    #!-up file MD5 merged.mg   CHUNK ... CHUNK   #!-close file

Each agent has one transfer at a time, at the speed of its link. A transfer is aborted only when it stalls, and the
agent's next keepalive starts it again. A Garrison agent reports in its hello how much of the bundle it already has, and
receives only the remainder. When a group changes, many agents need the new bundle at once. A few agents at a time get a
few chunks each, so that the events of other agents are not delayed.
Source: docs/protocol/agent-channel.md 6.5.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from itertools import islice

from garrison.core.clock import Clock
from garrison.core.errors import GarrisonError
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import wait_for_first
from garrison.ingest.ports import GroupBundle
from garrison.ingest.sender_budgets import MAX_NAMED
from garrison.ingest.tcp_peer import Peer
from garrison.wire import control, merged

BUNDLE_FILE_NAME = "merged.mg"
BURST_CHUNKS = 8
"""Number of chunks that are sent to one agent before other tasks may run."""

MAX_CONCURRENT_BURSTS = 32
"""Maximum number of agents that get chunks in one iteration of the event loop."""

UDP_FIRST_CHUNKS = 32
UDP_NEXT_CHUNKS = 31
UDP_PAUSE_S = 1.0
"""Over UDP a pause follows each group of chunks."""

MAX_STALL_S = 60.0
"""A transfer without progress for this time ends with warning 1246."""

MIN_ATTEMPTS_TO_REPORT = 3
FAILURE_REPORT_S = 600.0
"""Time for which the node's status lists an agent whose bundle transfers keep failing, counted from the start of the
last attempt.
"""

MAX_BACKLOG_S = 600.0
"""For this time after a whole transfer, a slowed agent's keepalives may be older than the transfer."""

log = ProgramAdapter(__name__, "wazuh-remoted")


@dataclass(slots=True)
class _Attempts:
    """The transfers of one bundle to an agent that has not reported its checksum yet."""

    md5: str
    count: int = 0
    began_at: float = 0.0
    had_to_wait: bool = False
    was_whole: bool = False
    may_be_under_way: bool = False
    """True if the whole bundle was written to a slow link and may still be in transit.

    The agent's next keepalive may then still report the old checksum.
    """


class BundleTransfers:
    """Sends shared-file bundles (`merged.mg`) to agents, and tracks the agents whose transfers keep failing."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._burst_slots = asyncio.Semaphore(MAX_CONCURRENT_BURSTS)
        self._attempts: dict[str, _Attempts] = {}

    def confirm_delivery(self, agent_id: str) -> None:
        """Forget an agent's transfer attempts, because it has reported the checksum of the current bundle."""
        self._attempts.pop(agent_id, None)

    def problems(self, now: float) -> list[str]:
        """Return a status message that lists the agents whose bundle transfers keep failing, if there are any."""
        failing = sorted(
            identity
            for identity, attempts in self._attempts.items()
            if attempts.count >= MIN_ATTEMPTS_TO_REPORT and now - attempts.began_at < FAILURE_REPORT_S
        )
        if not failing:
            return []
        names = ", ".join(failing[:MAX_NAMED]) + (", ..." if len(failing) > MAX_NAMED else "")
        return [f"group files keep failing to reach agents {names}: check their links, disks and logs"]

    def is_due(self, peer: Peer, agent_id: str, md5: str, *, is_slowed: bool) -> bool:
        """Return True if a keepalive with another checksum than `md5` should start a transfer now."""
        if peer.transfer is not None or peer.is_muted or not peer.is_open:
            return False
        attempts = self._attempts.get(agent_id)
        if is_slowed and attempts and attempts.md5 == md5 and attempts.was_whole:
            return self._clock.monotonic() - attempts.began_at >= MAX_BACKLOG_S
        return True

    async def push_bundle(self, peer: Peer, agent_id: str, bundle: GroupBundle) -> bool:
        """Send a group's bundle (`merged.mg`) to an agent, and return True if all of it was sent.

        The caller sets `peer.transfer`; this method clears it.
        """
        attempts = self._attempts.get(agent_id)
        if attempts is None or attempts.md5 != bundle.md5:
            attempts = self._attempts[agent_id] = _Attempts(bundle.md5)
        if attempts.may_be_under_way and peer.session.messages.bundle_part is None:  # else its end was lost
            attempts.may_be_under_way, peer.transfer = False, None
            return True
        attempts.count += 1
        attempts.began_at, attempts.had_to_wait = self._clock.monotonic(), False
        try:
            peer.set_pacing(is_on=True)
            is_whole = await self._send_bundle(peer, attempts, await bundle.read())
        except GarrisonError as error:
            log.debug("Bundle %s cannot be read now: %s", bundle.md5, error)
            is_whole = False
        finally:
            peer.transfer = None
            peer.set_pacing(is_on=False)
        attempts.was_whole, attempts.may_be_under_way = is_whole, is_whole and attempts.had_to_wait
        if not is_whole and not peer.session.closed:
            log.warning("(1246): Unable to send file '%s' to agent ID '%s'.", BUNDLE_FILE_NAME, agent_id)
        return is_whole

    async def _send_bundle(self, peer: Peer, attempts: _Attempts, data: bytes) -> bool:
        part, peer.session.messages.bundle_part = peer.session.messages.bundle_part, None
        offset = part[1] if part is not None and part[0] == attempts.md5 and part[1] <= len(data) else 0
        name = control.format_resumed_file_name(BUNDLE_FILE_NAME, offset) if offset else BUNDLE_FILE_NAME
        if not await self._send_when_not_congested(
            peer, attempts, control.encode_file_begin(attempts.md5, name)
        ):
            return False
        chunks = iter(merged.split_bundle_into_chunks(data[offset:]))
        until_pause = UDP_FIRST_CHUNKS
        while burst := list(islice(chunks, min(BURST_CHUNKS, until_pause) if peer.is_udp else BURST_CHUNKS)):
            async with self._burst_slots:
                left = _send_chunks_until_congested(peer, burst)
                await asyncio.sleep(0)
            for chunk in left:
                if not await self._send_when_not_congested(peer, attempts, chunk):
                    return False
            until_pause -= len(burst)
            if peer.is_udp and until_pause == 0:
                until_pause = UDP_NEXT_CHUNKS
                await self._clock.sleep(UDP_PAUSE_S)
        return await self._send_when_not_congested(peer, attempts, control.FILE_END)

    async def _send_when_not_congested(self, peer: Peer, attempts: _Attempts, message: bytes) -> bool:
        """Send a message once the connection is not congested.

        Return False if the connection closes, or after `MAX_STALL_S` without progress.
        """
        if not peer.session.closed and (congestion := peer.congestion_waiter()) is not None:
            attempts.had_to_wait = True
            if await wait_for_first(congestion, self._clock.sleep(MAX_STALL_S)) is not congestion:
                return False
        return not peer.session.closed and peer.send(message)


def _send_chunks_until_congested(peer: Peer, burst: list[bytes]) -> list[bytes]:
    """Send bundle chunks until the connection is congested or a send fails, and return the unsent chunks."""
    for place, chunk in enumerate(burst):
        if peer.congestion_waiter() is not None or not peer.send(chunk):
            return burst[place:]
    return []
