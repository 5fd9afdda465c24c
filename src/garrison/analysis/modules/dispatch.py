"""Selects the decoder for events of agent modules, by their queue. Pure, except for the given memory.

    8 file integrity   9 rootcheck   d inventory   p configuration assessment

The core decodes the other queues, also CIS-CAT, the Windows event channel and the node's audit events.
All these events have the category `ossec`. A decoder raises `NoEvent` for a message that is no event; it is counted and
not archived. Source: docs/protocol/alerts.md 7.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from hashlib import blake2b

from garrison.analysis.event import Event
from garrison.analysis.modules import (
    configuration_assessment,
    file_integrity,
    inventory,
    rootcheck,
)
from garrison.analysis.modules.assessment_results import AssessmentResults, HostStateHistory

MAX_SEEN_TEXTS = 200_000
"""Maximum number of rootcheck messages remembered to recognize repeats."""


class SeenTexts:
    """Remembers by digest which texts an agent has sent; bounded, the oldest are dropped first."""

    def __init__(self) -> None:
        self._known: OrderedDict[bytes, None] = OrderedDict()
        self.forgotten = 0

    def record_if_new(self, agent: bytes, text: bytes) -> bool:
        """Remember that the agent sent `text`, and return True if this is the first time."""
        digest = blake2b(agent + b"\0" + text, digest_size=16).digest()
        is_new = digest not in self._known
        self._known[digest] = None
        self._known.move_to_end(digest)
        while len(self._known) > MAX_SEEN_TEXTS:
            self._known.popitem(last=False)
            self.forgotten += 1
        return is_new


@dataclass(slots=True)
class ModuleMemory:
    """The SCA results and rootcheck findings that the manager remembers in order to decode agents' messages."""

    results: AssessmentResults
    rootcheck: SeenTexts = field(default_factory=SeenTexts)
    former: HostStateHistory | None = None

    @property
    def evicted_count(self) -> int:
        """The number of SCA policies and rootcheck messages evicted to limit memory use."""
        return self.results.forgotten + self.rootcheck.forgotten


Decode = Callable[[Event, ModuleMemory], None]


def _decode_rootcheck(event: Event, memory: ModuleMemory) -> None:
    event.is_first_seen = memory.rootcheck.record_if_new(event.agent_id, event.log)
    if event.is_first_seen and memory.former is not None:
        event.is_first_seen = not memory.former.has_rootcheck_finding(event.agent_id, event.log, event.at)
    rootcheck.decode(event)


DECODERS: Mapping[str, Decode] = {
    "8": lambda event, memory: file_integrity.decode(event),
    "9": _decode_rootcheck,
    "d": lambda event, memory: inventory.decode(event),
    "p": lambda event, memory: configuration_assessment.decode(event, memory.results, memory.former),
}
