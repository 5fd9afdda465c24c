"""The form in which the sources of a node submit events to its analysis. Pure."""

from __future__ import annotations

Event = tuple[str, bytes, bytes, float, bytes, float]
"""(queue, location, message, received at, id, age) as in `analysis.event.Arrival`."""

MAX_EVENTS = 512
"""The size of a batch from the API or the node's own host. Agent traffic runs between two such batches."""
