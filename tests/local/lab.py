"""Local events with a real write-ahead log, in front of an analysis that only collects them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path

from garrison.config.home import Home
from garrison.config.model import ManagerConfig, WalMode
from garrison.config.parse import parse_manager_config
from garrison.core.clock import SystemClock
from garrison.local.events import LocalEvents
from garrison.pipeline.event_batch import Event
from garrison.pipeline.wal_replay import EventJournals
from garrison.registry.model import Agent

AGENTS = {
    number: Agent(id=number, name=f"web{number}", ip="any", key="k", added_at=0.0)
    for number in ("001", "002")
}


def parse_sections(text: str) -> ManagerConfig:
    return parse_manager_config(f"<ossec_config>{text}</ossec_config>").config


class LocalLab:
    """The node may speak for agent 001 only. With `is_writing` off, no event counts as written."""

    def __init__(self, root: Path) -> None:
        self.home, self.clock = Home(root), SystemClock()
        self.taken: list[tuple[str, bytes, bytes]] = []
        self.ids: list[bytes] = []
        self.room = asyncio.Event()
        self.room.set()
        self.is_writing = True
        self.journals = EventJournals(self.home, WalMode.DISK, self, AGENTS.get, lambda _: None, self.clock)
        self.events = LocalEvents(self.journals, self.clock, AGENTS.get, lambda agent: agent == "001")

    @property
    def texts(self) -> list[bytes]:
        return [text for _, _, text in self.taken]

    def submit_syslog_lines(self, sender: str, lines: Sequence[bytes], at: float = 0.0) -> bool:
        raise AssertionError("no syslog")

    def submit_agentless_events(self, events: Sequence[Event]) -> bool:
        self.taken += [event[:3] for event in events]
        self.ids += [event[4] for event in events]
        return True

    def call_when_written(self, callback: Callable[[], None]) -> None:
        if self.is_writing:
            callback()

    def has_room(self) -> bool:
        return self.room.is_set()

    async def wait_for_room(self) -> None:
        await self.room.wait()
