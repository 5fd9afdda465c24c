"""A histogram of durations with logarithmic buckets. The histograms of several processes can be merged. Pure.

Percentiles are accurate to 1 %, because every duration in a bucket is within 1 % of the bucket's midpoint.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping

LOG_BUCKET_WIDTH = math.log(1.02)
MIN_S = 1e-6
"""The shortest duration that the histogram distinguishes.

Shorter durations are rounded up to it, because clocks cannot measure them.
"""


class Histogram:
    """A mergeable histogram of durations in seconds, with logarithmic buckets."""

    __slots__ = ("_counts", "_maximum", "_sum")

    def __init__(self) -> None:
        self._counts: dict[int, int] = {}
        self._maximum = 0.0
        self._sum = 0.0

    def add(self, seconds: float) -> None:
        """Add one duration to the histogram.

        A negative duration, which the clocks of two processes can produce, counts as 0.
        """
        bucket = math.floor(math.log(max(seconds, MIN_S) / MIN_S) / LOG_BUCKET_WIDTH)
        self._counts[bucket] = self._counts.get(bucket, 0) + 1
        self._maximum = max(self._maximum, seconds)
        self._sum += max(seconds, 0.0)

    def __len__(self) -> int:
        return sum(self._counts.values())

    @property
    def maximum(self) -> float:
        """The exact longest duration in seconds, or 0 if the histogram is empty."""
        return self._maximum

    @property
    def mean(self) -> float:
        """The mean duration in seconds; 0 if the histogram is empty."""
        return self._sum / len(self) if self._counts else 0.0

    def percentile(self, quantile: float) -> float:
        """Return the duration at a quantile (0 to 1), accurate to 1 %. Return 0 if the histogram is empty."""
        rank, seen = math.ceil(quantile * len(self)), 0
        for bucket in sorted(self._counts):
            seen += self._counts[bucket]
            if seen >= rank:
                return min(self._maximum, MIN_S * math.exp((bucket + 0.5) * LOG_BUCKET_WIDTH))
        return 0.0

    def merge(self, other: Histogram) -> None:
        """Add all durations of the histogram `other` to this histogram."""
        for bucket, count in other._counts.items():
            self._counts[bucket] = self._counts.get(bucket, 0) + count
        self._maximum = max(self._maximum, other._maximum)
        self._sum += other._sum

    def to_json(self) -> dict[str, object]:
        """Serialize the histogram as a JSON object, to send it to another process."""
        return {"most": self._maximum, "sum": self._sum, "counts": sorted(self._counts.items())}

    @classmethod
    def from_json(cls, fields: Mapping[str, object]) -> Histogram:
        """Rebuild a histogram from the output of `to_json`.

        Use it only for trusted data from the benchmark's own processes.
        """
        histogram = cls()
        counts, maximum, total = fields["counts"], fields["most"], fields["sum"]
        assert (
            isinstance(counts, list) and isinstance(maximum, int | float) and isinstance(total, int | float)
        )
        histogram._counts = {int(bucket): int(count) for bucket, count in counts}
        histogram._maximum, histogram._sum = float(maximum), float(total)
        return histogram


def merge_histograms(histograms: Iterable[Histogram]) -> Histogram:
    """Return the sum of all histograms."""
    total = Histogram()
    for part in histograms:
        total.merge(part)
    return total
