"""A real store with a small fleet and its past, behind the real API."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from garrison.hosts.tables import FILES, OSINFO, PACKAGES, PORTS, PROCESSES, USERS
from tests.api.lab import furnish
from tests.hosts.lab import HostLab
from tests.support.api.node import ApiNode, api_node, settings_of

DEB = {"format": "deb", "architecture": "amd64"}
TCP = {"protocol": "tcp", "local_ip": "0.0.0.0", "state": "listening"}


def day(number: int, hour: int = 8) -> datetime:
    """Return a time in March 2025."""
    return datetime(2025, 3, number, hour, tzinfo=UTC)


def fill(lab: HostLab) -> None:
    """Three hosts appear on day 1. Host 1 gets an upgrade on day 3, and has an intruder from day 5 to day 7."""
    for agent, version in {1: "3.0.9-1", 2: "3.0.15-1~deb12u1", 3: "3.0.14-1"}.items():
        lab.put(agent, OSINFO, day(1), os_name="Debian", os_version="12", hostname=f"h{agent}")
        lab.put(agent, PACKAGES, name="openssl", version=version, size=agent * 5, **DEB)
        lab.put(agent, PACKAGES, name="bash", version="5.2-2", size=70, **DEB)
        lab.put(agent, PORTS, local_port=22, inode=agent, process="sshd", **TCP)
        lab.put(agent, USERS, user_name="root", user_id=0, login_status=0)
        lab.put(agent, FILES, path="/etc/passwd", size=10, inode=agent, mtime=100, hash_md5="a" * 32)
        for pid in (agent, agent + 10):
            lab.put(agent, PROCESSES, pid=str(pid), name="nginx")
    lab.put(1, PACKAGES, day(3), name="openssl", version="3.0.17-1", size=5, **DEB)
    lab.delete(1, PACKAGES, name="openssl", version="3.0.9-1", **DEB)
    lab.put(1, PORTS, local_port=22, inode=50, process="sshd", **TCP)
    lab.delete(1, PORTS, local_port=22, inode=1, **TCP)
    lab.put(1, PORTS, day(5), local_port=4444, inode=60, process="nc", **TCP)
    lab.put(2, PORTS, local_port=4444, inode=60, **TCP | {"state": "established"})
    lab.put(1, PROCESSES, pid="99", name="nc")
    lab.put(1, USERS, user_name="eve", user_id=1001, login_status=1)
    lab.put(1, FILES, path="/etc/passwd", size=20, inode=1, mtime=200, hash_md5="b" * 32)
    lab.delete(1, PORTS, day(7), local_port=4444, inode=60, **TCP)


@dataclass
class HostApi:
    """The API and the store behind it."""

    node: ApiNode
    store: HostLab

    async def data(self, path: str, token: str | None = None, **query: Any) -> Any:
        """Return `data` of the answer. `from_` stands for `from`."""
        named = {name.rstrip("_"): value for name, value in query.items()}
        return (await self.node.call("GET", path, named, token=token))["data"]

    async def items(self, path: str, **query: Any) -> Any:
        """Return the items of a list."""
        return (await self.data(path, **query))["affected_items"]

    async def lines(self, path: str, fields: str, **query: Any) -> list[str]:
        """Return these fields of each item, joined with blanks."""
        return [
            " ".join(str(item[name]) for name in fields.split()) for item in await self.items(path, **query)
        ]

    async def error(self, path: str, status: int = 400, token: str | None = None, **query: Any) -> Any:
        """Return the number of the error."""
        named = {name.rstrip("_"): value for name, value in query.items()}
        return (await self.node.call("GET", path, named, status=status, token=token)).get("error")


@asynccontextmanager
async def host_api(folder: Path) -> AsyncIterator[HostApi]:
    """Yield the API over the hosts of `fill`."""
    settings = settings_of(access={"max_request_per_minute": 0}, experimental_features=True)
    async with api_node(folder, settings=settings) as node:
        with HostLab(folder) as store:
            furnish(node)
            fill(store)
            yield HostApi(node, store)
