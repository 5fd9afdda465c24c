"""The form in which the sources of a node submit events to its analysis. Pure."""

from __future__ import annotations

from garrison.ingest.ports import AgentEvent
from garrison.wire.event_line import format_agent_location

Event = tuple[str, bytes, bytes, float, bytes, float]
"""(queue, location, message, received at, id, age) as in `analysis.event.Arrival`."""

MAX_EVENTS = 512
"""The size of a batch from the API or the node's own host. Agent traffic runs between two such batches."""


def to_event_tuple(event: AgentEvent) -> Event:
    """Convert an `AgentEvent` to an `Event` tuple, whose location also names the agent."""
    agent = event.agent
    location = format_agent_location(agent.id, agent.name, agent.ip, event.location)
    return event.queue, location, event.text, event.received_at, event.id, event.age_s
