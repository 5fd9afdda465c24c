"""The interface of a destination: start, take a batch, say what was accepted, close.

`delivery` does everything else: cursor, filter, batches, time limit, retries, dead letters and status.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from garrison.config.home import Home
from garrison.config.outputs.model import OutputConfig
from garrison.core.clock import Clock
from garrison.core.errors import GarrisonError
from garrison.outputs.alert import OutgoingAlert


@dataclass(frozen=True, slots=True)
class BatchReceipt:
    """The first `done` alerts of a batch need no further try; the others come again at once. `done` is at least 1.

    `refused` has the reason for each of them that the destination will never accept, by its index in the batch.
    """

    done: int
    refused: Mapping[int, str] = field(default_factory=dict)


class DestinationUnavailable(GarrisonError):
    """The destination accepts nothing now. The batch comes again after a backoff of at least `retry_after_s`."""

    def __init__(self, reason: str, retry_after_s: float = 0.0) -> None:
        self.retry_after_s = retry_after_s
        super().__init__(reason)


class BatchRefused(GarrisonError):
    """The destination will never accept this batch. It comes again in halves; a single alert becomes a dead letter."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputContext:
    """The node around one output."""

    config: OutputConfig
    home: Home
    node_name: str
    host_name: str
    clock: Clock

    @property
    def folder(self) -> Path:
        """The output's own folder, with its cursor."""
        return self.home.output_state / self.config.name


class Destination(ABC):
    """One receiver of alerts. The constructor runs in a thread and may block; the methods must not.

    After `DestinationUnavailable`, an `OSError` or a timeout, `close` is called, and `start` again before the next try.
    """

    max_batch = 1000
    """Alerts in one batch."""

    timeout_error: type[DestinationUnavailable | BatchRefused] = DestinationUnavailable
    """The meaning of a `send` that takes too long."""

    async def start(self) -> None:  # noqa: B027
        """Connect."""

    def delay_s(self, oldest: OutgoingAlert) -> float:
        """Return the seconds that the next batch must still wait, so that more alerts join it."""
        return 0.0

    @abstractmethod
    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        """Deliver the alerts in their order, and return only after the receiver has them."""

    async def close(self) -> None:  # noqa: B027
        """Disconnect. This is also called after a `start` that failed."""
