"""Carries the records that an analyzer process has formatted to the main process, which writes the files. Pure.

An alert's id ends with its offset in `alerts.log`, which only the writer knows. So the analyzer writes a stand-in: a
secret marker, and the offset within its own records. The writer replaces each stand-in.

    analyzer     "id":"1795608000.MARKER000000000412"
    writer       "id":"1795608000.73911"
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter, Records, RuleTest
from garrison.alerts.rotation import ALERTS_JSON, OutputStream
from garrison.alerts.spool_record import SpoolBatch
from garrison.analysis.native import Verdicts
from garrison.core.entropy import Entropy

MARKER_DIGITS, PLACE_DIGITS = 18, 12
"""The two parts of a stand-in. The marker never leaves the node, so no log can contain it."""


class RelayedRecords(Struct, frozen=True):
    """The records of some analyzed events. `levels`, `times` and the lines of `alerts` have one entry for each alert."""

    marker: bytes
    sizes: list[tuple[int, int]]
    """For each record of the file that gives the offsets: its size, and the number of its stand-ins."""
    levels: list[int]
    times: list[float]
    alerts: bytes
    others: dict[str, bytes]
    """The records of the further files, by the path of each file's link."""
    spool: list[SpoolBatch]

    def make_offset_filler(self, offset: int) -> Callable[[bytes], bytes]:
        """Return a function that replaces the stand-ins in a text, if the first alert is written at `offset`."""
        marker, offsets, place = self.marker, {}, 0
        for size, stand_ins in (*self.sizes, (0, 0)):
            digits = offsets[b"%012d" % place] = b"%d" % offset
            place += size
            offset += size - stand_ins * (MARKER_DIGITS + PLACE_DIGITS - len(digits))

        def fill(text: bytes) -> bytes:
            first, *rest = text.split(marker)
            return b"".join([first, *[offsets[part[:PLACE_DIGITS]] + part[PLACE_DIGITS:] for part in rest]])

        return fill


class RecordRelay:
    """Takes the place of `AlertSink` in an analyzer process. It keeps the records until `take_records`."""

    pending_bytes = 0
    """The main process waits for the disk, so nothing counts as unwritten here."""

    def __init__(self, plan: SinkPlan, context: Context, entropy: Entropy) -> None:
        lowest = 10 ** (MARKER_DIGITS - 1)
        self._marker = lowest + entropy.below(9 * lowest)
        self._formatter = RecordFormatter(plan, context)
        self._stand_ins = 1 if plan.custom_layout is None else plan.custom_layout.count(b"$FTELL")
        """The number of stand-ins in one record of the file that gives the offsets."""
        self._others = [stream for stream in plan.enabled_streams() if stream != ALERTS_JSON]
        self._kept: list[Records] = []
        self._place = 0
        self.written: Callable[[int], None] = lambda count: None

    def write(self, verdicts: Verdicts, can_respond: RuleTest | None = None) -> Records:
        """Format and keep the records of a batch, and return them as `AlertSink.write` does, but with stand-ins."""
        records = self._formatter.format_batch(
            verdicts, self._marker * 10**PLACE_DIGITS + self._place, can_respond
        )
        self._kept.append(records)
        self._place += sum(records.sizes)
        return records

    def take_records(self) -> RelayedRecords:
        """Remove and return all kept records."""
        kept, self._kept, self._place = self._kept, [], 0

        def join(stream: OutputStream) -> bytes:
            return b"".join([records.files[stream] for records in kept])

        return RelayedRecords(
            b"%d" % self._marker,
            [(size, self._stand_ins) for records in kept for size in records.sizes if size],
            [level for records in kept for level in records.levels],
            [at for records in kept for at in records.times],
            join(ALERTS_JSON),
            {stream.link_path: text for stream in self._others if (text := join(stream))},
            [batch for records in kept for batch in records.spool],
        )

    def set_analyzed_event_count(self, event_count: int) -> None:
        """Pass the count to `written` at once."""
        self.written(event_count)

    def has_room(self) -> bool:
        """Return True, because the main process sends no events while its files take none."""
        return True

    def is_healthy(self) -> bool:
        """Return True, because this object writes no file."""
        return True

    async def wait_for_room(self) -> None:
        """Return at once."""

    async def flush(self) -> None:
        """Return at once."""
