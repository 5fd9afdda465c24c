"""Runs bulk actions that need several API calls in the background, while a page shows their progress."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from garrison.console.ports import ApiFault
from garrison.core.tasks import TaskSet

MAX_REASONS = 20
MAX_SHOWN_IDS = 10
"""The maximum number of agent IDs that are shown for each failure reason."""


@dataclass(frozen=True, slots=True)
class BulkCall:
    """One API call of a bulk action, for the agents in `ids`.

    `give` sends the call and returns the response's `data`, or raises `ApiFault`.
    """

    ids: Sequence[str]
    give: Callable[[], Awaitable[Any]]


@dataclass(slots=True, kw_only=True)
class BulkProgress:
    """The progress of a background action on many agents, such as a restart.

    `asked` counts the agents whose API call has finished, and `done` counts the successes.
    """

    act: str
    group: str
    total: int
    back: str
    """The URL of the agent list in which the agents were selected."""
    asked: int = 0
    done: int = 0
    reasons: dict[str, list[str]] = field(default_factory=dict)
    """Maps each failure reason to the first agent IDs that failed for it."""
    is_over: bool = False

    def record_failure(self, reason: str, agent_ids: Sequence[str]) -> None:
        """Record a failure reason with the first few agent IDs that it affected."""
        if reason in self.reasons or len(self.reasons) < MAX_REASONS:
            recorded_ids = self.reasons.setdefault(reason, [])
            recorded_ids += agent_ids[: MAX_SHOWN_IDS - len(recorded_ids)]


class BulkActionRunner:
    """Runs this node's bulk actions on agents as background tasks."""

    def __init__(self) -> None:
        self._tasks = TaskSet("console.orders")

    def start(self, progress: BulkProgress, calls: Sequence[BulkCall]) -> None:
        """Start a background task that sends the API calls one after another and updates `progress`."""
        self._tasks.start(_run_api_calls_and_track_progress(progress, calls), name=progress.act)

    async def end(self) -> None:
        """Cancel all running bulk actions when the node stops."""
        await self._tasks.cancel_all()


async def _run_api_calls_and_track_progress(progress: BulkProgress, calls: Sequence[BulkCall]) -> None:
    try:
        for call in calls:
            try:
                data = await call.give()
            except ApiFault as error:
                progress.record_failure(error.detail, call.ids)
                if error.status in (401, 403):
                    return  # the other calls would be refused too
            else:
                progress.done += data["total_affected_items"]
                for failed_item in data["failed_items"]:
                    progress.record_failure(failed_item["error"]["message"], failed_item["id"])
            progress.asked += len(call.ids)
    finally:
        progress.is_over = True
