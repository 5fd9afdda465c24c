"""Reads interfaces, addresses, gateways and sockets. The loopback interface is left out, as by stock agents.

Sockets come from /proc directly, because psutil drops the inode, which is part of the key.
Sources: docs/protocol/host-states.md 1.1; proc_net(5).
"""

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path

import psutil

from garrison.agent.inventory.tables import UNKNOWN, Columns
from garrison.agent.states.untrusted_files import read_optional_text
from garrison.config.sections.reading import parse_whole_number

_TCP_STATES = dict(
    enumerate(
        "established syn_sent syn_recv fin_wait1 fin_wait2 time_wait close close_wait last_ack listening closing".split(),
        1,
    )
)
_LINK_TYPES = {"1": "ethernet", "32": "infiniband", "512": "point-to-point", "768": "tunnel", "769": "tunnel"}
_COUNTERS = [f"{way}_{unit}" for way in ("rx", "tx") for unit in ("packets", "bytes", "errors", "dropped")]


def read_interfaces() -> Iterator[Columns]:
    """The rows of the table `network_iface`."""
    for name in (name for _, name in socket.if_nameindex() if name != "lo"):
        folder = Path("/sys/class/net", name)
        yield {
            "name": name,
            "type": _LINK_TYPES.get(read_optional_text(folder / "type"), UNKNOWN),
            "state": read_optional_text(folder / "operstate"),
            "mac": read_optional_text(folder / "address"),
            "mtu": parse_whole_number(read_optional_text(folder / "mtu")) or 0,
            **{
                counter: parse_whole_number(read_optional_text(folder / "statistics" / counter)) or 0
                for counter in _COUNTERS
            },
        }


def read_addresses() -> Iterator[Columns]:
    """The rows of the table `network_address`."""
    for name, addresses in psutil.net_if_addrs().items():
        for address in addresses:
            if name != "lo" and address.family in (socket.AF_INET, socket.AF_INET6):
                yield {
                    "iface": name,
                    "proto": int(address.family == socket.AF_INET6),
                    "address": address.address.partition("%")[0],
                    "netmask": address.netmask or "",
                    "broadcast": address.broadcast or "",
                }


def read_protocols() -> Iterator[Columns]:
    """The rows of the table `network_protocol`, with the default routes. The kernel does not know of DHCP."""
    routes: dict[tuple[object, object], tuple[str, str]] = {}
    for fields in _read_kernel_table("route"):
        if fields[1] == fields[7] == "00000000":
            routes.setdefault((fields[0], 0), (_parse_kernel_address(fields[2]), fields[6]))
    for fields in _read_kernel_table("ipv6_route"):
        if fields[1] == "00":
            routes.setdefault(
                (fields[-1], 1), (str(ip_address(bytes.fromhex(fields[4]))), str(int(fields[5], 16)))
            )
    for row in read_addresses():
        gateway, metric = routes.get((row["iface"], row["proto"]), (UNKNOWN, ""))
        kind = "ipv6" if row["proto"] else "ipv4"
        yield {"iface": row["iface"], "type": kind, "gateway": gateway, "metric": metric, "dhcp": "unknown"}


def read_ports(*, has_connections: bool) -> Iterator[Columns]:
    """The rows of the table `ports`: sockets that wait for peers, and with `has_connections` all others too."""
    owners = _find_socket_owners()
    for protocol in ("tcp", "tcp6", "udp", "udp6"):
        for fields in _read_kernel_table(protocol):
            if fields[0] == "sl" or not (has_connections or fields[2].endswith(":0000")):
                continue
            local, remote, queues = (fields[at].split(":") for at in (1, 2, 4))
            pid = owners.get(f"socket:[{fields[9]}]", 0)
            yield {
                "protocol": protocol,
                "local_ip": _parse_kernel_address(local[0]),
                "local_port": int(local[1], 16),
                "remote_ip": _parse_kernel_address(remote[0]),
                "remote_port": int(remote[1], 16),
                "tx_queue": int(queues[0], 16),
                "rx_queue": int(queues[1], 16),
                "inode": int(fields[9]),
                "state": _TCP_STATES.get(int(fields[3], 16), UNKNOWN) if "tcp" in protocol else "",
                "pid": pid,
                "process": read_optional_text(f"/proc/{pid}/comm") or UNKNOWN,
            }


def _read_kernel_table(table: str) -> Iterator[list[str]]:
    """The fields of each line of a table of the kernel; none on a host without that protocol."""
    with (
        contextlib.suppress(FileNotFoundError),
        Path("/proc/net", table).open(errors="surrogateescape") as file,
    ):
        yield from map(str.split, file)


def _parse_kernel_address(digits: str) -> str:
    """The address that the kernel prints as words of 32 bits in the host's byte order."""
    packed = b"".join(struct.pack("=I", int(digits[at : at + 8], 16)) for at in range(0, len(digits), 8))
    return socket.inet_ntop(socket.AF_INET if len(packed) == 4 else socket.AF_INET6, packed)


def _find_socket_owners() -> dict[str, int]:
    """The lowest pid that holds each socket. Processes may end meanwhile, and those of other users may be closed."""
    owners: dict[str, int] = {}
    for pid in psutil.pids():
        with contextlib.suppress(OSError):
            for link in Path(f"/proc/{pid}/fd").iterdir():
                with contextlib.suppress(OSError):
                    if (target := str(link.readlink())).startswith("socket:"):
                        owners.setdefault(target, pid)
    return owners
