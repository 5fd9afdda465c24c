"""The counts of one load process, and their encoding for the parent process. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields

from garrison.bench.histogram import Histogram, merge_histograms


@dataclass(slots=True, kw_only=True)
class LoadTally:
    """The counters of a load process since its start; `up`, `unsent_bytes` and `cpu_s` are current values.

    Durations are in seconds.
    """

    up: int = 0
    """Agents that are connected now."""
    connects: int = 0
    refused: int = 0
    """Handshakes that the manager refused."""
    failed: int = 0
    """Connection attempts without a response: refused by the kernel, closed, or timed out."""
    dropped: int = 0
    """Connections that the manager closed after the handshake."""
    moved: int = 0
    """Agents that the manager asked to reconnect."""
    keepalives: int = 0
    acks: int = 0
    late: int = 0
    """Keepalives that were still unacknowledged when the next one was due."""
    events: int = 0
    marks: int = 0
    event_bytes: int = 0
    slowed: int = 0
    """How often an agent was skipped when an event was due, because its connection's write buffer was full."""
    unsent_bytes: int = 0
    cpu_s: float = 0.0
    hello: Histogram = field(default_factory=Histogram)
    ack: Histogram = field(default_factory=Histogram)

    def to_json(self) -> dict[str, object]:
        """Serialize the counters as a JSON object for the parent process."""
        encoded: dict[str, object] = {}
        for tally_field in fields(self):
            value = getattr(self, tally_field.name)
            encoded[tally_field.name] = value.to_json() if isinstance(value, Histogram) else value
        return encoded

    @classmethod
    def from_json(cls, data: Mapping[str, object]) -> LoadTally:
        """Rebuild the counters from the output of `to_json`.

        Use it only for trusted data from the benchmark's own processes.
        """
        tally = cls()
        for tally_field in fields(cls):
            value = data[tally_field.name]
            if isinstance(value, dict):
                setattr(tally, tally_field.name, Histogram.from_json(value))
            else:
                setattr(tally, tally_field.name, value)
        return tally


def sum_tallies(tallies: Iterable[LoadTally]) -> LoadTally:
    """Add up the counters and histograms of several load processes."""
    tallies = list(tallies)
    sums = LoadTally()
    for tally_field in fields(LoadTally):
        values = [getattr(tally, tally_field.name) for tally in tallies]
        if isinstance(getattr(sums, tally_field.name), Histogram):
            setattr(sums, tally_field.name, merge_histograms(values))
        else:
            setattr(sums, tally_field.name, sum(values))
    return sums
