"""Runs orders that need several API calls, while a page shows their progress."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from garrison.console.ports import ApiFault
from garrison.core.tasks import TaskSet

MAX_REASONS = 20
MAX_SHOWN_IDS = 10
"""Reasons of failures, and agents for each."""


@dataclass(frozen=True, slots=True)
class BulkCall:
    """One call of an order. `give` returns `data` of the answer, or raises `ApiFault`."""

    ids: Sequence[str]
    give: Callable[[], Awaitable[Any]]


@dataclass(slots=True, kw_only=True)
class BulkProgress:
    """The progress of an order. `asked` counts agents whose call was answered, and `done` counts successes."""

    act: str
    group: str
    total: int
    back: str
    """Address of the list in which the agents were selected."""
    asked: int = 0
    done: int = 0
    reasons: dict[str, list[str]] = field(default_factory=dict)
    """Reasons of failures, with the first ids for each."""
    is_over: bool = False

    def note_failure(self, reason: str, ids: Sequence[str]) -> None:
        """Store the reason with a few ids."""
        if reason in self.reasons or len(self.reasons) < MAX_REASONS:
            kept = self.reasons.setdefault(reason, [])
            kept += ids[: MAX_SHOWN_IDS - len(kept)]


class BulkOrders:
    """The running orders of this node."""

    def __init__(self) -> None:
        self._tasks = TaskSet("console.orders")

    def start(self, progress: BulkProgress, calls: Sequence[BulkCall]) -> None:
        """Start the calls one after the other and update `progress`."""
        self._tasks.start(_run_calls(progress, calls), name=progress.act)

    async def end(self) -> None:
        """Cancel all running orders, because the node stops."""
        await self._tasks.end()


async def _run_calls(progress: BulkProgress, calls: Sequence[BulkCall]) -> None:
    try:
        for call in calls:
            try:
                data = await call.give()
            except ApiFault as fault:
                progress.note_failure(fault.detail, call.ids)
                if fault.status in (401, 403):
                    return  # the other calls would be refused too
            else:
                progress.done += data["total_affected_items"]
                for failed_item in data["failed_items"]:
                    progress.note_failure(failed_item["error"]["message"], failed_item["id"])
            progress.asked += len(call.ids)
    finally:
        progress.is_over = True
