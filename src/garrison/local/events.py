"""The way of a local event into the node: write-ahead log, rules, history and responses, with backpressure.

1:LOCATION:TEXT                     an event of agent 000
1:[ID] (NAME) IP->LOCATION:TEXT     an event in the name of a registered agent
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Sequence

from garrison.core.batches import batched
from garrison.core.clock import Clock
from garrison.core.errors import PeerError
from garrison.core.log import ProgramAdapter, printable
from garrison.core.text import cut_text
from garrison.pipeline.alert_context import LOCAL_AGENT
from garrison.pipeline.event_batch import MAX_EVENTS, Event
from garrison.pipeline.wal_replay import EventJournals
from garrison.registry.model import Agent
from garrison.wire.audit_event import AUDIT_NAME, AUDIT_QUEUE
from garrison.wire.event_line import LOG, WireEvent, decode_event, encode_event, format_agent_location

MAX_EVENT_BYTES = 65_535
"""Maximum size of an event with its location. A longer one is cut, and the node's status says so."""

FAULT_SHOWN_S = 600.0
"""Time for which the node's status reports a refused or cut event. The log gets one line in this time."""

_AGENT_PREFIX = re.compile(rb"\[([0-9]{1,8})\] \([^)]*\) [^>]*->")

log = ProgramAdapter(__name__, "wazuh-analysisd")


class LocalEvents:
    """Takes the events of this host's programs and collectors.

    `find_agent` returns a registered agent by its id. `may_speak_for` is False for an agent in whose name this node
    must not make events.
    """

    def __init__(
        self,
        journals: EventJournals,
        clock: Clock,
        find_agent: Callable[[str], Agent | None],
        may_speak_for: Callable[[str], bool],
    ) -> None:
        self._journals = journals
        self._clock = clock
        self._find_agent = find_agent
        self._may_speak_for = may_speak_for
        self._fault_count = 0
        self._fault = ""
        self._fault_at = self._logged_at = float("-inf")

    async def submit(self, location: str, texts: Sequence[bytes]) -> None:
        """Pass on log lines of agent 000, and wait whenever the node has no room.

        A collector calls `wait_until_written` before it stores its position.
        """
        await self.submit_messages([encode_event(WireEvent(LOG, location.encode(), text)) for text in texts])

    async def submit_with_ids(self, location: str, texts: Sequence[tuple[bytes, bytes]]) -> None:
        """Pass on log lines of agent 000, each after its id. The analysis drops a line whose id it has just seen."""
        for batch in batched(texts, MAX_EVENTS):
            await self.wait_for_room()
            events = self._decode_messages(
                [encode_event(WireEvent(LOG, location.encode(), text)) for _, text in batch]
            )
            self._journals.submit_local_events(
                [(*event[:4], event_id, 0.0) for event, (event_id, _) in zip(events, batch, strict=True)]
            )
            await asyncio.sleep(0)

    async def submit_messages(self, messages: Sequence[bytes]) -> None:
        """Pass on events of the form `QUEUE:LOCATION:TEXT`, and wait whenever the node has no room."""
        for batch in batched(messages, MAX_EVENTS):
            await self.wait_for_room()
            self.submit_now(batch)
            await asyncio.sleep(0)  # the agents' events get their turn

    def submit_now(self, messages: Sequence[bytes]) -> None:
        """Pass on events of the form `QUEUE:LOCATION:TEXT`, also without room."""
        if events := self._decode_messages(messages):
            self._journals.submit_local_events(events)

    def submit_audit_event(self, text: bytes) -> None:
        """Pass on an audit event of this node, also without room. No other method takes that queue."""
        at = self._clock.now().timestamp()
        self._journals.submit_local_events([(AUDIT_QUEUE, AUDIT_NAME, text, at, b"", 0.0)])

    def keep_for_next_start(self, messages: Sequence[bytes]) -> None:
        """Write events to the write-ahead log alone, because the analysis has ended."""
        if (events := self._decode_messages(messages)) and not self._journals.append_local_events(events):
            log.warning("%d local events are lost, because they came while the node stopped.", len(events))

    def has_room(self) -> bool:
        """Return True if the analysis and the write-ahead log take more events."""
        return self._journals.has_local_room()

    async def wait_for_room(self) -> None:
        """Wait until the analysis and the write-ahead log take more events."""
        await self._journals.wait_for_local_room()

    def call_when_written(self, callback: Callable[[], None]) -> None:
        """Call `callback` once the alerts of all events so far are in their files."""
        self._journals.call_when_written(callback)

    async def wait_until_written(self) -> None:
        """Wait until the alerts of all events so far are in their files."""
        written = asyncio.Event()
        self.call_when_written(written.set)
        await written.wait()

    def problem(self) -> str:
        """Return a status message about recently refused or cut events, or an empty string."""
        if self._clock.monotonic() - self._fault_at >= FAULT_SHOWN_S:
            return ""
        return f"it refused or cut {self._fault_count} events of local programs: {self._fault}"

    def _decode_messages(self, messages: Sequence[bytes]) -> list[Event]:
        at, events = self._clock.now().timestamp(), list[Event]()
        for message in messages:
            try:
                queue, location, text = decode_event(cut_text(message, MAX_EVENT_BYTES))
                events.append((queue, self._resolve_location(queue, location), text, at, b"", 0.0))
            except PeerError as error:
                self._record_fault(error.reason)
                continue
            if len(message) > MAX_EVENT_BYTES:
                self._record_fault(f"an event of {printable(location, 80)} has over {MAX_EVENT_BYTES} bytes")
        return events

    def _resolve_location(self, queue: str, location: bytes) -> bytes:
        """Return the location for the analysis. The registry supplies an agent's name. Raises `PeerError`."""
        if queue == AUDIT_QUEUE:
            raise PeerError("only the node itself makes audit events")
        if not location.startswith(b"["):
            return location
        prefix = _AGENT_PREFIX.match(location)
        if prefix is None or queue != LOG:
            raise PeerError("an event for an agent must have the form 1:[ID] (NAME) IP->LOCATION:TEXT")
        agent_id, source = prefix[1].decode(), location[prefix.end() :]
        if not source:  # the write-ahead log could not decode such an event of agent 000
            raise PeerError("an event for an agent has no location")
        if agent_id == LOCAL_AGENT and not source.startswith(b"["):
            return source
        if (agent := self._find_agent(agent_id)) is None:
            raise PeerError(f"agent {agent_id} is not registered")
        if not self._may_speak_for(agent.id):
            raise PeerError(f"agent {agent_id} is not an agent of this restricted node")
        return format_agent_location(agent.id, agent.name, agent.ip, source)

    def _record_fault(self, reason: str) -> None:
        now = self._clock.monotonic()
        self._fault_count = self._fault_count + 1 if now - self._fault_at < FAULT_SHOWN_S else 1
        self._fault, self._fault_at = reason, now
        if now - self._logged_at >= FAULT_SHOWN_S:
            self._logged_at = now
            log.warning("An event of a local program is refused or cut: %s.", reason)
