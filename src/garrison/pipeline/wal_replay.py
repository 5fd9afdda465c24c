"""The event journals of a node: it writes those of syslog and the API, and replays those of killed processes.

An event may itself have ended the process. So a replay notes which events it passes to the analysis. If the process
ends again, the next replay passes them in smaller steps. A single event that ends it goes to `logs/fatal-events.json`.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import groupby
from pathlib import Path
from typing import Protocol

from garrison.alerts.json_text import encode_json
from garrison.config.home import Home
from garrison.config.model import WalMode
from garrison.core.clock import Clock
from garrison.core.log import printable
from garrison.core.tasks import Stop, Wakeup, first_of
from garrison.ingest.protocol.message_reader import read_event
from garrison.ingest.wal import (
    LeftSegment,
    WalRecord,
    WriteAheadLog,
    check_owner,
    journal_folder,
)
from garrison.pipeline.event_batch import Event, to_event
from garrison.registry.model import Agent
from garrison.wire import agent_message
from garrison.wire.receipts import split_number

STEPS = 32
"""Parts into which a replay divides suspect events."""

MAX_STEP_BYTES = 4 << 20
"""Unpacked events in one step of a replay. One read of compressible lines would else block the node for seconds."""

log = logging.getLogger(__name__)


class ReplayTarget(Protocol):
    """The analysis, in this process or in another; see `EventPipeline`."""

    def offer_lines(self, sender: str, lines: Sequence[bytes]) -> bool: ...
    def offer_agentless(self, events: Sequence[Event]) -> bool: ...
    def after_written(self, callback: Callable[[], None]) -> None: ...
    def has_room(self) -> bool: ...
    async def wait_for_room(self) -> None: ...


class NodeWals:
    """All event journals of one node. `ban` gets the id of a fatal event, because its agent sends it again."""

    def __init__(
        self,
        home: Home,
        mode: int,
        analysis: ReplayTarget,
        agent_of: Callable[[str], Agent | None],
        ban: Callable[[bytes], None],
        clock: Clock,
    ) -> None:
        self._home = home
        self._analysis = analysis
        self._agent_of = agent_of
        self._ban = ban
        self._clock = clock
        self._folders = {journal_folder(home, wal_mode) for wal_mode in WalMode}  # the mode may have changed
        self._syslog = WriteAheadLog(home, mode, "syslog", clock)
        self._api = WriteAheadLog(home, mode, "api", clock)
        self._fatal_texts: set[bytes] = set()
        self._left: deque[Path] = deque()
        self._wakeup = Wakeup()
        self._fault = ""
        self.agents = WriteAheadLog(home, mode, "agents", clock)
        self.skipped = 0
        """Messages that a replay could not pass on: fatal ones, those without a key, and one for a damaged end."""
        self.replayed = asyncio.Event()
        """Set when the journals of the last run are replayed."""

    def problem(self) -> str:
        """The text for operators; empty while all is well. The agents' server reports its own journal."""
        return self._syslog.problem or self._api.problem or self._fault

    # -- the sink of syslog servers

    def offer_lines(self, sender: str, lines: Sequence[bytes]) -> bool:
        """As `EventPipeline.offer_lines`, after the lines are in the journal."""
        self._syslog.append(sender, self._clock.now().timestamp(), lines, is_sealed=False)
        has_room = self._analysis.offer_lines(sender, lines)
        self._analysis.after_written(partial(self._syslog.release, self._syslog.position))
        return has_room and self._syslog.has_room()

    async def wait_for_room(self) -> None:
        """As `EventPipeline.wait_for_room`, and for the journals of syslog and the API."""
        for journal in (self._syslog, self._api):
            if not journal.has_room():
                await journal.wait_for_room()
        await self._analysis.wait_for_room()

    # -- the sink of the API

    def offer_agentless(self, events: Sequence[Event]) -> bool:
        """As `EventPipeline.offer_agentless`. The journal finds a fatal event, which its caller would send forever."""
        events = [event for event in events if event[2] not in self._fatal_texts]
        for (location, at), group in groupby(events, lambda event: (event[1], event[3])):
            self._api.append(location.decode(), at, [event[2] for event in group], is_sealed=False)
        has_room = self._analysis.offer_agentless(events)
        self._analysis.after_written(partial(self._api.release, self._api.position))
        return has_room

    def has_room(self) -> bool:
        """As `EventPipeline.has_room`."""
        return self._analysis.has_room() and self._api.has_room()

    def after_written(self, callback: Callable[[], None]) -> None:
        """As `EventPipeline.after_written`."""
        self._analysis.after_written(callback)

    # -- replay

    def recover(self, writer: str = "*") -> int:
        """Return the number of messages that an ended writer left, and have `run` replay them."""
        count = 0
        for path in self._list_writer_files(writer):
            self._left.append(path)
            with contextlib.suppress(OSError):  # the replay reports it
                count += sum(len(record.messages) for record in LeftSegment(path).records)
        self._wakeup.set()
        return count

    def _list_writer_files(self, writer: str) -> list[Path]:
        """The writer's files that do not wait for a replay, oldest first."""
        paths: set[Path] = set()
        for folder in self._folders:
            with contextlib.suppress(OSError):  # missing, or the writer reports it
                check_owner(folder)
                paths.update(folder.glob(f"[0-9]*-{writer}"))
        return sorted(paths - set(self._left), key=lambda path: path.name)

    async def run(self, stop: Stop) -> None:
        """Replay the recovered journals until `stop`. The agents' keys must be loaded."""
        while not stop.is_set():
            if not self._left:
                self.replayed.set()
                await self._wakeup.wait(stop)
                continue
            path = self._left[0]
            try:
                if not await self._replay_segment(LeftSegment(path), stop):
                    return
                path.unlink()
            except OSError as error:
                self._fault = f"the event journal {path} cannot be replayed: {error.strerror or error}"
                log.error("%s", self._fault)
            self._left.popleft()

    async def _replay_segment(self, segment: LeftSegment, stop: Stop) -> bool:
        """True when all events of the segment are written; False after `stop`."""
        queue = "1" if segment.path.name.endswith("-api") else "2"
        events = [event for record in segment.records for event in self._decode_events(record, queue)]
        if segment.damaged_bytes:
            self.skipped += 1
            log.error("The last %d bytes of %s are damaged and skipped.", segment.damaged_bytes, segment.path)
        done, suspect_end = segment.replayed, min(segment.replaying, len(events))
        if suspect_end - done == 1:
            self._quarantine_event(events[done])
            done += 1
        step = -((done - suspect_end) // STEPS)
        if done < len(events):
            log.info("Replaying %d events of the event journal.", len(events) - done)
        while done < len(events):
            end = min(done + step, suspect_end) if done < suspect_end else _find_step_end(events, done)
            written = asyncio.Event()
            segment.note(done, end)
            self._analysis.offer_agentless(events[done:end])
            self._analysis.after_written(written.set)
            await first_of(written.wait(), stop.wait())
            if not written.is_set():
                segment.note(done, done)  # an orderly end makes no event suspect
                return False
            done = end
        return True

    def _decode_events(self, record: WalRecord, queue: str) -> Iterator[Event]:
        if not record.is_sealed:
            yield from ((queue, record.source.encode(), line, record.at, b"") for line in record.messages)
            return
        agent, unreadable = self._agent_of(record.source), 0
        for message in _decrypt_envelopes(agent, record.messages):
            if agent is None or message is None:
                unreadable += 1
            elif event := read_event(agent, *split_number(message), record.at):
                yield to_event(event)
        if unreadable:
            self.skipped += unreadable
            text = "%d messages in the event journal are skipped, because no key of agent '%s' opens them."
            log.warning(text, unreadable, printable(record.source))

    def _quarantine_event(self, event: Event) -> None:
        queue, location, message, at, identity = event
        self.skipped += 1
        self._ban(identity)
        self._fatal_texts.add(message)
        path = self._home.fatal_events
        self._fault = f"an event from {printable(location, 200)} ended this node repeatedly and is skipped"
        try:
            path.touch(0o640)
            with path.open("ab") as file:
                row = {"at": int(at), "queue": queue, "location": location, "message": message}
                file.write(encode_json(row) + b"\n")
            self._fault += f": {path} has it; report this as a bug"
        except OSError as error:
            self._fault += f", and {path} cannot be written: {error.strerror}"
        log.error("%s", self._fault)

    def end(self, *, has_all_events: bool) -> None:
        """Delete the finished journals at an orderly end. `has_all_events`: the acceptors have passed on everything."""

        def delete() -> None:
            with contextlib.suppress(OSError):  # a file that stays is replayed
                for path in self._list_writer_files("acceptor*"):
                    path.unlink()

        if has_all_events and self.replayed.is_set() and not self._fault:
            self._analysis.after_written(delete)
        self.agents.close()
        self._syslog.close()
        self._api.close()
        for folder in self._folders:
            with contextlib.suppress(OSError):  # missing, or not empty
                folder.rmdir()


def _find_step_end(events: Sequence[Event], first: int) -> int:
    size_bytes = 0
    for place in range(first, len(events)):
        size_bytes += len(events[place][2])
        if size_bytes >= MAX_STEP_BYTES:
            return place + 1
    return len(events)


def _decrypt_envelopes(agent: Agent | None, envelopes: Sequence[bytes]) -> Iterator[bytes | None]:
    """The message of each envelope, or None."""
    key = agent_message.derive_channel_key(agent.entry) if agent is not None else None
    for envelope in envelopes:
        try:
            classified = agent_message.classify_envelope(envelope)
            if not isinstance(classified, agent_message.ClearPing):
                yield agent_message.open_envelope(classified.rest, key).message if key else None
        except agent_message.OpenFailure:
            yield None
