"""The inventory module: it scans at each interval, sends the changes, and then one integrity check for each table.

Packages are also scanned as soon as a package manager has written its database. A table that cannot be read keeps its
rows, so that a fault never looks like removed software. Source: docs/protocol/host-states.md 1.1, 2.3.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from itertools import chain
from pathlib import Path

from garrison.agent.inventory import accounts, network, software, system
from garrison.agent.inventory.packages import RPM_QUERY_FORMAT, parse_rpm_packages
from garrison.agent.inventory.tables import (
    KEY_COLUMNS,
    Columns,
    ScannedInventoryTable,
    format_scan_time,
    keyed_rows,
)
from garrison.agent.sources.command_source import run_pipeline
from garrison.agent.sources.shared import CommandStage
from garrison.agent.states.scan_module import ScanDependencies, ScanModule
from garrison.agent.states.table import decode_reply
from garrison.config.sections.scans import SyscollectorConfig

PACKAGES_POLL_S = 1.0
"""A changed database must rest for this time."""

_PART_OF_TABLE = {"hwinfo": "hardware", "osinfo": "os"} | {
    name: "network" for name in KEY_COLUMNS if "network" in name
}


class InventoryScanner(ScanModule):
    """`<wodle name="syscollector">`."""

    def __init__(self, config: SyscollectorConfig, deps: ScanDependencies) -> None:
        super().__init__(deps, "wazuh-modulesd:syscollector")
        self._config = config
        self._root = Path(config.root)
        self._cuts: list[str] = []
        """Sentences about limits that the reading thread has met."""
        self._tables = {name: ScannedInventoryTable(name) for name in KEY_COLUMNS}

    async def _scan_forever(self) -> None:
        clock = self._deps.clock
        if not self._config.scan_on_start:
            await clock.sleep(self._config.interval_s)
        while True:
            scanned = last = software.database_mtimes(self._root)
            self._info("Starting evaluation.")
            await self._scan(*self._tables.values())
            self._info("Evaluation finished.")
            due = clock.monotonic() + self._config.interval_s
            while clock.monotonic() < due:
                await clock.sleep(PACKAGES_POLL_S)
                before, last = last, software.database_mtimes(self._root)
                if last == before != scanned:
                    scanned = last
                    await self._scan(self._tables["packages"])

    async def _scan(self, *tables: ScannedInventoryTable) -> None:
        at, scanned_tables = self._deps.clock.now(), []
        for table in tables:  # all are read first, so that ports and processes show the same moment
            try:
                scanned_tables.append(
                    (
                        table,
                        await asyncio.to_thread(keyed_rows, table.name, await self._read_rows(table.name)),
                    )
                )
            except OSError as error:
                self._warn(f"The table {table.name} cannot be read and keeps its rows: {error}", is_loss=True)
        while self._cuts:
            self._warn(self._cuts.pop(), is_loss=True)
        for table, rows in scanned_tables:
            await self._send(table.apply_scan(rows, at), self._config.max_eps)
        await self._send(
            (
                inventory_table.check(self._unix_time())
                for inventory_table in tables
                if inventory_table.is_scanned
            ),
            self._config.max_eps,
        )

    async def _read_rows(self, name: str) -> Iterable[Columns]:
        """The rows of a table. Files are read while the caller iterates, so the caller does that in a thread."""
        root = self._root
        if _PART_OF_TABLE.get(name, name) not in self._config.parts:
            return ()
        if name == "services":
            has_systemd = (root / "run/systemd/system").is_dir()
            return (
                system.parse_systemd_services(await _run_program(*system.SHOW_SERVICES))
                if has_systemd
                else ()
            )
        if name == "packages":
            root.stat()  # a root that is gone is an error, not a host without packages
            folder = software.find_rpm_database(root)
            listed = (
                await _run_program("rpm", f"--dbpath={folder}", "-qa", "--qf", RPM_QUERY_FORMAT)
                if folder
                else ""
            )
            return chain(software.read_packages(root, self._cuts.append), parse_rpm_packages(listed))
        readers: dict[str, Callable[[], Iterable[Columns]]] = {
            "hwinfo": system.read_hardware,
            "osinfo": lambda: system.read_release(root),
            "network_iface": network.read_interfaces,
            "network_protocol": network.read_protocols,
            "network_address": network.read_addresses,
            "ports": lambda: network.read_ports(has_connections=self._config.all_ports),
            "processes": system.read_processes,
            "groups": lambda: accounts.read_groups(root),
            "users": lambda: accounts.read_users(root),
            "browser_extensions": lambda: software.read_browser_extensions(root, self._cuts.append),
        }
        return readers[name]()

    async def _serve(self, order: bytes) -> None:
        if (reply := decode_reply(order)) is None:
            self._warn("The manager sent an invalid reply to an integrity check.")
        elif table := self._tables.get(reply.component.removeprefix("syscollector_")):
            await self._send(
                table.serve(reply, scan_time=format_scan_time(self._deps.clock.now())), self._config.max_eps
            )


async def _run_program(*words: str) -> str:
    """The whole output of a program that succeeds. Raises `OSError`."""
    output, status = await run_pipeline([CommandStage(words)], max_bytes=software.MAX_DATABASE_BYTES)
    if status != 0:
        raise OSError(
            f"{words[0]} did not end in time" if status is None else f"{words[0]} ended with status {status}"
        )
    return output.decode("utf-8", "backslashreplace")
