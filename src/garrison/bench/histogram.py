"""Counts durations in buckets with relative width. Histograms of several processes can be added. Pure.

A percentile is exact within 1 %, because a bucket holds only durations within 1 % of its middle.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping

STEP = math.log(1.02)
MIN_S = 1e-6
"""Shorter durations count as this, because clocks cannot measure them."""


class Histogram:
    """Durations in seconds."""

    __slots__ = ("_counts", "_maximum", "_sum")

    def __init__(self) -> None:
        self._counts: dict[int, int] = {}
        self._maximum = 0.0
        self._sum = 0.0

    def add(self, seconds: float) -> None:
        """Count one duration; a negative one (from clocks of two processes) counts as 0."""
        bucket = math.floor(math.log(max(seconds, MIN_S) / MIN_S) / STEP)
        self._counts[bucket] = self._counts.get(bucket, 0) + 1
        self._maximum = max(self._maximum, seconds)
        self._sum += max(seconds, 0.0)

    def __len__(self) -> int:
        return sum(self._counts.values())

    @property
    def maximum(self) -> float:
        """The exact longest duration; 0 without any."""
        return self._maximum

    @property
    def mean(self) -> float:
        """The mean; 0 without any duration."""
        return self._sum / len(self) if self._counts else 0.0

    def percentile(self, share: float) -> float:
        """Return the duration that a `share` (0 to 1) of all do not exceed, within 1 %; 0 without any."""
        wanted, seen = math.ceil(share * len(self)), 0
        for bucket in sorted(self._counts):
            seen += self._counts[bucket]
            if seen >= wanted:
                return min(self._maximum, MIN_S * math.exp((bucket + 0.5) * STEP))
        return 0.0

    def merge(self, other: Histogram) -> None:
        """Add the counts of `other`."""
        for bucket, count in other._counts.items():
            self._counts[bucket] = self._counts.get(bucket, 0) + count
        self._maximum = max(self._maximum, other._maximum)
        self._sum += other._sum

    def to_json(self) -> dict[str, object]:
        """Return the histogram for another process."""
        return {"most": self._maximum, "sum": self._sum, "counts": sorted(self._counts.items())}

    @classmethod
    def from_json(cls, fields: Mapping[str, object]) -> Histogram:
        """Return the histogram of `to_json`. Only for data of our own processes."""
        histogram = cls()
        counts, maximum, total = fields["counts"], fields["most"], fields["sum"]
        assert (
            isinstance(counts, list) and isinstance(maximum, int | float) and isinstance(total, int | float)
        )
        histogram._counts = {int(bucket): int(count) for bucket, count in counts}
        histogram._maximum, histogram._sum = float(maximum), float(total)
        return histogram


def merge_histograms(parts: Iterable[Histogram]) -> Histogram:
    """Return the sum of all histograms."""
    total = Histogram()
    for part in parts:
        total.merge(part)
    return total
