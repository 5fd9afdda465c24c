"""The interface between copies and the outputs, which are in a higher layer."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Protocol

from garrison.core.tasks import Stop
from garrison.history.copies.copy_store import CopyStore
from garrison.history.copies.rpc import OutputPosition


class OutputPort(Protocol):
    """This node's outputs, as the owner of a history and as a holder needs them."""

    def list_positions(self) -> tuple[OutputPosition, ...]:
        """Return the cursors of this node's outputs."""
        ...

    def find_undelivered_files(self) -> Mapping[Path, str]:
        """Return this node's alert files that an output still needs. Blocking."""
        ...

    def skip_delivered(self, positions: Sequence[OutputPosition]) -> None:
        """Advance this node's cursors over the alerts that its holder has delivered."""
        ...

    def release(self) -> None:
        """Let the outputs begin to deliver after the node's start."""
        ...

    async def deliver_copy(
        self, copy: CopyStore, node: str, report: Callable[[list[str]], None], stop: Stop
    ) -> bool:
        """Deliver the waiting alerts of `node` from its copy, and return True if none is left.

        `report` receives the present problems. Raises `StoreError` or `OSError`.
        """
        ...

    def read_takeover_positions(self, copy: CopyStore) -> tuple[OutputPosition, ...]:
        """Return the cursors that `deliver_copy` has reached. Blocking."""
        ...
