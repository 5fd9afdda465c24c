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
    """Yield a `network_iface` inventory row for each network interface except loopback."""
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
    """Yield a `network_address` inventory row for each IPv4 and IPv6 address, except those of loopback."""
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


def read_default_gateways() -> Iterator[Columns]:
    """Yield `network_protocol` inventory rows with each interface's default gateway.

    DHCP is reported as unknown, because the kernel has no such information.
    """
    routes: dict[tuple[object, object], tuple[str, str]] = {}
    for fields in _read_proc_net_table("route"):
        if fields[1] == fields[7] == "00000000":
            routes.setdefault((fields[0], 0), (_parse_kernel_address(fields[2]), fields[6]))
    for fields in _read_proc_net_table("ipv6_route"):
        if fields[1] == "00":
            routes.setdefault(
                (fields[-1], 1), (str(ip_address(bytes.fromhex(fields[4]))), str(int(fields[5], 16)))
            )
    for row in read_addresses():
        gateway, metric = routes.get((row["iface"], row["proto"]), (UNKNOWN, ""))
        kind = "ipv6" if row["proto"] else "ipv4"
        yield {"iface": row["iface"], "type": kind, "gateway": gateway, "metric": metric, "dhcp": "unknown"}


def read_ports(*, include_connections: bool) -> Iterator[Columns]:
    """Yield a `ports` inventory row for each listening socket, and with `include_connections` for all other TCP and UDP
    sockets too.
    """
    owners = _find_socket_owners()
    for protocol in ("tcp", "tcp6", "udp", "udp6"):
        for fields in _read_proc_net_table(protocol):
            if fields[0] == "sl" or not (include_connections or fields[2].endswith(":0000")):
                continue
            local, remote, queues = (fields[index].split(":") for index in (1, 2, 4))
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


def _read_proc_net_table(table: str) -> Iterator[list[str]]:
    """Yield the fields of each line of a table in /proc/net. Yields nothing if the host lacks that protocol."""
    with (
        contextlib.suppress(FileNotFoundError),
        Path("/proc/net", table).open(errors="surrogateescape") as file,
    ):
        yield from map(str.split, file)


def _parse_kernel_address(hex_digits: str) -> str:
    """Convert an IP address from the hex format of /proc/net (32-bit words in host byte order) to its usual text form."""
    packed = b"".join(
        struct.pack("=I", int(hex_digits[offset : offset + 8], 16)) for offset in range(0, len(hex_digits), 8)
    )
    return socket.inet_ntop(socket.AF_INET if len(packed) == 4 else socket.AF_INET6, packed)


def _find_socket_owners() -> dict[str, int]:
    """Map each socket to the lowest pid that has it open.

    Processes that exit meanwhile or cannot be inspected are skipped.
    """
    owners: dict[str, int] = {}
    for pid in psutil.pids():
        with contextlib.suppress(OSError):
            for link in Path(f"/proc/{pid}/fd").iterdir():
                with contextlib.suppress(OSError):
                    if (target := str(link.readlink())).startswith("socket:"):
                        owners.setdefault(target, pid)
    return owners
