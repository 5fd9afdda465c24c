"""Writes the write-ahead logs for events without an agent, and replays the journals of the last run.

An event may itself have crashed the process. So a replay records which events it passes to the analysis. If the process
crashes again, the next replay passes those events in smaller batches. A single event that causes a crash goes to
`logs/fatal-events.json`.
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
from garrison.analysis.native import Arrivals, Channel
from garrison.config.home import Home
from garrison.config.model import WalMode
from garrison.core.clock import Clock
from garrison.core.log import printable
from garrison.core.tasks import Stop, wait_for_first
from garrison.ingest.protocol.agent_key import AgentKey
from garrison.ingest.protocol.message_reader import bind_channel
from garrison.ingest.wal import (
    LeftoverSegment,
    WalRecord,
    WriteAheadLog,
    journal_folder,
    require_folder_owned_by_current_user,
)
from garrison.pipeline.event_batch import Event, choose_syslog_queue
from garrison.registry.model import Agent
from garrison.wire import agent_message
from garrison.wire.event_line import decode_event, encode_internal_event

SUSPECT_PARTS = 32
"""Number of smaller batches into which a replay splits the events that were being analyzed during a crash.

This narrows down the event that caused the crash.
"""

MAX_STEP_BYTES = 4 << 20
"""Maximum size of the decompressed events in one step of a replay.

Otherwise one read of compressible lines could block the node for seconds.
"""

MAX_STEP_EVENTS = 4096
"""Maximum number of events in one step of a replay. One file can hold five times as many if they came in batches."""

log = logging.getLogger(__name__)


class ReplayTarget(Protocol):
    """The event analysis, to which journaled events are submitted. `EventPipeline` implements it."""

    def submit_syslog_lines(self, sender: str, lines: Sequence[bytes], at: float = 0.0) -> bool: ...
    def submit_agentless_events(self, events: Sequence[Event]) -> bool: ...
    def call_when_written(self, callback: Callable[[], None]) -> None: ...
    def has_room(self) -> bool: ...
    async def wait_for_room(self) -> None: ...


class EventJournals:
    """Writes and replays the write-ahead logs of one node.

    `skip_event` is called with the id of each event that crashed the node, so that the event is ignored when its agent
    resends it.
    """

    def __init__(
        self,
        home: Home,
        mode: int,
        analysis: ReplayTarget,
        find_agent: Callable[[str], Agent | None],
        skip_event: Callable[[bytes], None],
        clock: Clock,
    ) -> None:
        self._home = home
        self._analysis = analysis
        self._find_agent = find_agent
        self._skip_event = skip_event
        self._clock = clock
        self._folders = {journal_folder(home, wal_mode) for wal_mode in WalMode}  # the mode may have changed
        self._syslog = WriteAheadLog(home, mode, "syslog", clock)
        self._api = WriteAheadLog(home, mode, "api", clock)
        self._local = WriteAheadLog(home, mode, "local", clock)
        self._fatal_texts: set[bytes] = set()
        self._files_to_replay: deque[Path] = deque()
        self._message_count = 0
        """The messages in the replayed files."""
        self._error = ""
        self.agents = WriteAheadLog(home, mode, "agents", clock)
        self.skipped = 0
        """Number of messages that replays have skipped because they crashed the node or could not be decrypted.

        Each damaged end of a journal file also counts as one.
        """
        self._replayed_count: asyncio.Future[int] | None = None
        self.replayed = asyncio.Event()
        """Set when the journals of the last run are replayed."""

    def problem(self) -> str:
        """Return a status message if the syslog, API or local journal or a replay has failed; otherwise return "".
        The agent server reports failures of the agent journal itself.
        """
        return self._syslog.problem or self._api.problem or self._local.problem or self._error

    # -- the sink of syslog servers

    def submit_syslog_lines(self, sender: str, lines: Sequence[bytes]) -> bool:
        """Write a syslog sender's lines to the journal, then submit them for analysis.

        Return False if the journal or the outputs are full.
        """
        at = self._clock.now().timestamp()  # a replay is recognized by this time
        self._syslog.append([(sender, lines)], at, is_sealed=False)
        has_room = self._analysis.submit_syslog_lines(sender, lines, at)
        self._analysis.call_when_written(partial(self._syslog.release_up_to, self._syslog.position))
        return has_room and self._syslog.has_room()

    async def wait_for_room(self) -> None:
        """Wait until the syslog and API journals and the analysis can accept more events."""
        for journal in (self._syslog, self._api):
            if not journal.has_room():
                await journal.wait_for_room()
        await self._analysis.wait_for_room()

    # -- the sink of the API

    def submit_agentless_events(self, events: Sequence[Event]) -> bool:
        """Write API events to the journal, then submit them for analysis; return False if the outputs are full.

        Events that crashed the node before are dropped, because their caller would resend them forever.
        """
        events = [event for event in events if event[2] not in self._fatal_texts]
        for (location, at), group in groupby(events, lambda event: (event[1], event[3])):
            self._api.append([(location.decode(), [event[2] for event in group])], at, is_sealed=False)
        has_room = self._analysis.submit_agentless_events(events)
        self._analysis.call_when_written(partial(self._api.release_up_to, self._api.position))
        return has_room

    def has_room(self) -> bool:
        """Return True if the analysis and the API's journal can accept more events."""
        return self._analysis.has_room() and self._api.has_room()

    def call_when_written(self, callback: Callable[[], None]) -> None:
        """Call `callback` once all events submitted so far are analyzed and written to files."""
        self._analysis.call_when_written(callback)

    # -- the sink of the node's own host

    def submit_local_events(self, events: Sequence[Event]) -> None:
        """Write events of one moment to the journal, then submit them. Those that crashed the node before are dropped."""
        if events := [event for event in events if event[2] not in self._fatal_texts]:
            self.append_local_events(events)
            self._analysis.submit_agentless_events(events)
            self._analysis.call_when_written(partial(self._local.release_up_to, self._local.position))

    def append_local_events(self, events: Sequence[Event]) -> bool:
        """Write events of one moment to the journal, each with its queue and location. Return True on success."""
        records = [  # a record's source is the id of its event
            (event_id.decode(), [encode_internal_event(*event[:3]) for event in group])
            for event_id, group in groupby(events, lambda event: event[4])
        ]
        return self._local.append(records, events[0][3], is_sealed=False)

    def has_local_room(self) -> bool:
        """Return True if the analysis and the local journal can accept more events."""
        return self._analysis.has_room() and self._local.has_room()

    async def wait_for_local_room(self) -> None:
        """Wait until the analysis and the local journal can accept more events."""
        while not self.has_local_room():
            await self._local.wait_for_room()
            await self._analysis.wait_for_room()

    # -- replay

    def schedule_replay(self) -> asyncio.Future[int]:
        """Queue the journal files of the last run for replay, and return a future of their number of messages.

        Call this once, before any journal is written. Each event of a batch counts as one message. Only the agent's key
        shows that count, so it follows the replay.
        """
        self._files_to_replay += self._list_journal_files()
        self._replayed_count = asyncio.get_running_loop().create_future()
        if not self._files_to_replay:
            self._replayed_count.set_result(0)
        return self._replayed_count

    def _list_journal_files(self) -> list[Path]:
        """Return the files of all journals, oldest first. An older release may have left some with other names."""
        paths: set[Path] = set()
        for folder in self._folders:
            with contextlib.suppress(OSError):  # missing, or the writer reports it
                require_folder_owned_by_current_user(folder)
                paths.update(folder.glob("[0-9]*-*"))
        return sorted(paths, key=lambda path: path.name)

    async def run(self, stop: Stop) -> None:
        """Replay the queued files, and then wait for `stop`. The agents' keys must be loaded."""
        while self._files_to_replay:
            if stop.is_set():
                return
            path = self._files_to_replay[0]
            try:
                if not await self._replay_segment(LeftoverSegment(path), stop):
                    return
                path.unlink()
            except OSError as error:
                self._error = f"the write-ahead log {path} cannot be replayed: {error.strerror or error}"
                log.error("%s", self._error)
            self._files_to_replay.popleft()
        if self._replayed_count is not None and not self._replayed_count.done():
            self._replayed_count.set_result(self._message_count)
        self.replayed.set()
        await stop.wait()

    async def _replay_segment(self, segment: LeftoverSegment, stop: Stop) -> bool:
        """Replay the events of one journal file. Return True when all are written, or False if `stop` is set first."""
        queue = {"api": "1", "local": ""}.get(segment.path.name.partition("-")[2], "2")
        events = [event for record in segment.records for event in self._decode_events(record, queue)]
        if segment.damaged_bytes:
            self.skipped += 1
            log.error("The last %d bytes of %s are damaged and skipped.", segment.damaged_bytes, segment.path)
        done, suspect_end = segment.replayed, min(segment.replaying, len(events))
        if suspect_end - done == 1:
            self._quarantine_fatal_event(events[done])
            done += 1
        step = -((done - suspect_end) // SUSPECT_PARTS)
        if done < len(events):
            log.info("Replaying %d events of the write-ahead log.", len(events) - done)
        while done < len(events):
            end = (
                min(done + step, suspect_end) if done < suspect_end else _find_replay_batch_end(events, done)
            )
            written = asyncio.Event()
            segment.save_progress(done, end)
            self._analysis.submit_agentless_events(events[done:end])
            self._analysis.call_when_written(written.set)
            await wait_for_first(written.wait(), stop.wait())
            if not written.is_set():
                segment.save_progress(done, done)  # an orderly end makes no event suspect
                return False
            done = end
        return True

    def _decode_events(self, record: WalRecord, queue: str) -> Iterator[Event]:
        """Yield the events of a record. Without `queue`, each plain message names its queue and location."""
        self._message_count += len(record.messages)
        if not queue:
            event_id = record.source.encode()
            yield from ((*decode_event(message), record.at, event_id, 0.0) for message in record.messages)
            return
        if not record.is_sealed:
            queue = choose_syslog_queue(record.source) if queue == "2" else queue
            yield from (
                (queue, record.source.encode(), line, record.at, b"", 0.0) for line in record.messages
            )
            return
        agent, unreadable, events = self._find_agent(record.source), 0, Arrivals()
        channel = Channel()
        channel.agree(has_receipts=True, has_batches=True)
        if agent is not None:
            bind_channel(channel, agent)
        for message, sealed_bytes in _decrypt_envelopes(agent, record.messages):
            if message is None:
                unreadable += 1
            else:  # its session has reported an invalid message
                channel.read_message(message, sealed_bytes, record.at, events)
        self._message_count += channel.step[0]  # the further events of batches
        yield from events.to_list()
        if unreadable:
            self.skipped += unreadable
            text = "%d messages in the write-ahead log are skipped, because no key of agent '%s' opens them."
            log.warning(text, unreadable, printable(record.source))

    def _quarantine_fatal_event(self, event: Event) -> None:
        queue, location, message, at, event_id, _ = event
        self.skipped += 1
        self._skip_event(event_id)
        self._fatal_texts.add(message)
        path = self._home.fatal_events
        self._error = f"an event from {printable(location, 200)} ended this node repeatedly and is skipped"
        try:
            path.touch(0o640)
            with path.open("ab") as file:
                row = {"at": int(at), "queue": queue, "location": location, "message": message}
                file.write(encode_json(row) + b"\n")
            self._error += f": {path} has it; report this as a bug"
        except OSError as error:
            self._error += f", and {path} cannot be written: {error.strerror}"
        log.error("%s", self._error)

    def close(self) -> None:
        """Close the journals at a clean shutdown, and delete the finished ones."""
        self.agents.close()
        self._syslog.close()
        self._api.close()
        self._local.close()
        for folder in self._folders:
            with contextlib.suppress(OSError):  # missing, or not empty
                folder.rmdir()


def _find_replay_batch_end(events: Sequence[Event], start_index: int) -> int:
    size_bytes, end = 0, min(len(events), start_index + MAX_STEP_EVENTS)
    for index in range(start_index, end):
        size_bytes += len(events[index][2])
        if size_bytes >= MAX_STEP_BYTES:
            return index + 1
    return end


def _decrypt_envelopes(agent: Agent | None, envelopes: Sequence[bytes]) -> Iterator[tuple[bytes | None, int]]:
    """Yield the decrypted message of each envelope, or None if it cannot be decrypted, with its encrypted size."""
    key = AgentKey(agent.entry) if agent is not None else None
    for envelope in envelopes:
        try:
            classified = agent_message.classify_envelope(envelope)
            if not isinstance(classified, agent_message.ClearPing):
                sealed = classified.rest
                yield key.decrypt_envelope(sealed).message if key else None, len(sealed)
        except agent_message.OpenFailure:
            yield None, 0
