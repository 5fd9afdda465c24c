"""The encodings and the time zones of syslog senders. Source: docs/senders.md."""

from __future__ import annotations

import codecs
from bisect import bisect_left
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from functools import cache
from ipaddress import ip_address, ip_network
from zoneinfo import ZoneInfo

from garrison.config.model import RemoteConfig
from garrison.core.times import DAY_S

FAULT_SHOWN_S = 600.0
"""Time for which the node's status names a sender after its last unreadable line."""

MAX_NAMED_SENDERS = 5
"""The status names only the last senders of such lines on each port."""

_WEEKS = range(946_684_800, 4_102_444_800, 7 * DAY_S)
"""The years 2000 to 2099, for which the changes of a zone are known."""


class SenderEncodings:
    """Converts the lines of one port to UTF-8, and remembers the senders of unreadable lines."""

    def __init__(self, config: RemoteConfig) -> None:
        named = [
            (ip_network(one.address, strict=False), one.encoding) for one in config.senders if one.encoding
        ]
        self._named = sorted(named, key=lambda pair: pair[0].num_addresses)
        self._default = config.encoding
        self._faults: dict[str, tuple[str, float]] = {}

    def convert(self, address: str, lines: Sequence[bytes], now: float) -> Sequence[bytes]:
        """Return the lines in UTF-8. They stay as they are unless their sender has another encoding."""
        if all(map(bytes.isascii, lines)):
            return lines
        encoding = self._find_encoding(address)
        if encoding and codecs.lookup(encoding).name == "utf-8":
            return lines
        try:
            b"\n".join(lines).decode(encoding or "utf-8")
        except UnicodeDecodeError:
            self._faults.pop(address, None)
            self._faults[address] = (encoding or "UTF-8", now)
            if len(self._faults) > MAX_NAMED_SENDERS:
                del self._faults[next(iter(self._faults))]
        return [line.decode(encoding, "backslashreplace").encode() for line in lines] if encoding else lines

    def _find_encoding(self, address: str) -> str:
        sender = ip_address(address)
        return next((encoding for network, encoding in self._named if sender in network), self._default)

    def problems(self, now: float) -> list[str]:
        """Return a status message for each recent sender of unreadable lines."""
        return [
            f"lines of the syslog sender {address} are not {encoding}: set <encoding> in <remote>"
            for address, (encoding, seen_at) in sorted(self._faults.items())
            if now - seen_at < FAULT_SHOWN_S
        ]


def list_zone_ranges(
    remotes: Iterable[RemoteConfig],
) -> list[tuple[bytes, bytes, list[tuple[int, int]] | None]]:
    """Return the argument of `Roster.set_zones`, with the narrowest network first."""
    zones = {network: name for remote in remotes for network, name in remote.map_time_zones().items()}
    if not any(zones.values()):
        return []
    return [
        (str(network[0]).encode(), str(network[-1]).encode(), _list_offsets(name) if name else None)
        for network, name in sorted(zones.items(), key=lambda pair: pair[0].num_addresses)
    ]


@cache
def _list_offsets(name: str) -> list[tuple[int, int]]:
    """Return each offset of a zone from UTC, after the Unix time at which it begins."""
    zone = ZoneInfo(name)

    def find_offset_s(at: int) -> int:
        return int((datetime.fromtimestamp(at, zone).utcoffset() or timedelta()).total_seconds())

    def has_changed(at: int) -> bool:
        return find_offset_s(at) != offsets[-1][1]

    offsets = [(0, find_offset_s(_WEEKS.start))]
    for end in filter(has_changed, _WEEKS):
        week = range(end - _WEEKS.step, end + 1)
        start = week[bisect_left(week, True, key=has_changed)]
        offsets.append((start, find_offset_s(start)))
    return offsets
