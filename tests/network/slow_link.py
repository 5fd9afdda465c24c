"""A cable that is slow or loses frames, for kernels without netem: frames go from one interface to another, late or not.

    python -m tests.network.slow_link A B DELAY_S LOSS     relays both ways until it is ended; says `ready` first
    python -m tests.network.slow_link --plain ETH          checksums and segments of ETH are made before the cable, not by it

Each direction has the whole delay. Needs the right to open packet sockets.
"""

from __future__ import annotations

import ctypes
import fcntl
import heapq
import random
import select
import socket
import struct
import sys
import time

ALL_FRAMES = 0x0003
OUTGOING = 4
SIOCETHTOOL = 0x8946
SWITCHES = {"tx checksums": 0x17, "tso": 0x1F, "gso": 0x24, "gro": 0x2C}
MAX_WAITING = 20_000


def make_plain(name: str) -> None:
    """Make the interface send complete frames with checksums, so that a relay can forward them."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        for command in SWITCHES.values():
            value = ctypes.create_string_buffer(struct.pack("II", command, 0))
            fcntl.ioctl(sock, SIOCETHTOOL, struct.pack("16sP16x", name.encode(), ctypes.addressof(value)))


def _open(name: str) -> socket.socket:
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_FRAMES))
    sock.bind((name, 0))
    return sock


def relay(one: str, other: str, delay_s: float, loss: float) -> None:
    """Carries frames until the process is ended."""
    ends = {0: _open(one), 1: _open(other)}
    waiting: list[tuple[float, int, int, bytes]] = []
    serial = 0
    print("ready", flush=True)
    while True:
        pause_s = max(0.0, waiting[0][0] - time.monotonic()) if waiting else 1.0
        for ready in select.select(list(ends.values()), [], [], pause_s)[0]:
            side = 0 if ready is ends[0] else 1
            frame, (_, _, kind, _, _) = ready.recvfrom(65536)
            if kind == OUTGOING or random.random() < loss or len(waiting) > MAX_WAITING:
                continue
            serial += 1
            heapq.heappush(waiting, (time.monotonic() + delay_s, serial, 1 - side, frame))
        while waiting and waiting[0][0] <= time.monotonic():
            _, _, side, frame = heapq.heappop(waiting)
            try:
                ends[side].send(frame)
            except OSError:
                continue  # the cable is out: the frame is lost


if __name__ == "__main__":
    if sys.argv[1] == "--plain":
        make_plain(sys.argv[2])
    else:
        relay(sys.argv[1], sys.argv[2], float(sys.argv[3]), float(sys.argv[4]))
