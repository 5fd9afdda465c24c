"""Tells whether the wall clock can be trusted. All that deletes by age asks `is_in_doubt` first.

    queue/clock.json    {"at": 1798450000.0, "doubted_s": 0.0, "was_behind": false}

`at` is the trusted time. It advances with the monotonic clock, so it stands still while the node is off. The wall clock
is in doubt while it is far from the trusted time, or from that of half the nodes. The first kind of doubt ends when

* the clock returns to the trusted time, or a node without doubt has the same time,
* the operator deletes the file, or
* the node has run for MAX_DOUBT_S.

Only the last two count after a clock that was far behind, because the records of that time look older than they are.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from garrison.core.clock import Clock
from garrison.core.errors import PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.rpc import decode, encode
from garrison.core.tasks import Stop, run_periodically
from garrison.core.times import DAY_S

log = logging.getLogger(__name__)

MAX_JUMP_S = DAY_S
"""A larger step of the wall clock, or a longer pause between two runs, puts the clock in doubt."""
MAX_OFFSET_S = 600.0
"""Two nodes whose clocks differ by more do not agree."""
MAX_DOUBT_S = 7 * DAY_S
CHECK_INTERVAL_S, SAVE_INTERVAL_S = 2.0, 600.0


class _Stored(Struct, frozen=True):
    at: float
    doubted_s: float = 0.0
    was_behind: bool = False


class GuardedClock:
    """A node's clock. `list_offsets` returns how far each other node is ahead, and whether that one has no doubt."""

    def __init__(self, clock: Clock, path: Path) -> None:
        self.monotonic, self.now, self.start_timer, self.sleep = (
            clock.monotonic,
            clock.now,
            clock.start_timer,
            clock.sleep,
        )
        self.list_offsets: Callable[[], Sequence[tuple[float, bool]]] = list
        self._path, self._checked_at = path, clock.monotonic()
        self._saved: _Stored | None = None
        try:
            self._state = self._saved = decode(path.read_bytes(), _Stored)
        except FileNotFoundError:
            self._state = _Stored(clock.now().timestamp())
        except (OSError, PeerError):
            self._state = self._saved = _Stored(clock.now().timestamp(), 1.0, was_behind=True)

    def describe_doubt(self) -> str:
        """Return the doubt in the form "problem: remedy", or an empty string if the clock is trusted."""
        state, now, at = self._state, self.monotonic(), self.now().timestamp()
        passed_s, self._checked_at = now - self._checked_at, now
        trusted_at, offsets = state.at + passed_s, self.list_offsets()
        was_behind = state.was_behind or at < trusted_at - MAX_JUMP_S
        is_confirmed = any(is_sure and abs(offset_s) <= MAX_OFFSET_S for offset_s, is_sure in offsets)
        has_jumped = was_behind or (at > trusted_at + MAX_JUMP_S and not is_confirmed)
        if has_jumped and state.doubted_s < MAX_DOUBT_S:
            self._state = _Stored(trusted_at, state.doubted_s + passed_s, was_behind)
            return (
                "its clock has jumped, so it deletes nothing by age: set the clock, "
                "or delete queue/clock.json if it is right; "
                f"else the doubt ends in {(MAX_DOUBT_S - state.doubted_s) / 3600:.0f} hours"
            )
        self._state = _Stored(at)
        if 2 * sum(abs(offset_s) > MAX_OFFSET_S for offset_s, _ in offsets) > len(offsets):
            return "its clock differs from that of other nodes, so it deletes nothing by age: synchronize all clocks"
        return ""

    async def run(self, stop: Stop, announce: Callable[[bool], None]) -> None:
        """Store the trusted time until `stop` is set, and pass on whether the clock is trusted."""
        was_trusted: bool | None = None

        async def check() -> None:
            nonlocal was_trusted
            if self._saved is not None and not await asyncio.to_thread(self._path.exists):
                self._state, self._saved = _Stored(self.now().timestamp()), None
            doubt, state, saved = self.describe_doubt(), self._state, self._saved
            if was_trusted != (not doubt):
                announce(was_trusted := not doubt)
                if doubt:
                    log.warning("%s", doubt)
            if (
                saved is None
                or abs(state.at - saved.at) >= SAVE_INTERVAL_S
                or state.was_behind != saved.was_behind
            ):
                with suppress(StoreError):  # the status names a full disk, and an older time only adds doubt
                    await asyncio.to_thread(write_atomic, self._path, encode(state))
                    self._saved = state

        await check()
        await run_periodically(self, CHECK_INTERVAL_S, check, stop, name="clock")


def is_in_doubt(clock: Clock) -> bool:
    """Return True while nothing may be deleted by its age on this clock."""
    return isinstance(clock, GuardedClock) and bool(clock.describe_doubt())


def read_time_for_ages(clock: Clock) -> float:
    """Return the Unix time against which ages count: the present, or 0 while the clock is in doubt."""
    return 0.0 if is_in_doubt(clock) else clock.now().timestamp()
