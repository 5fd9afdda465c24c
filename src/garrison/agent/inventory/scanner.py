"""The inventory module: it scans at each interval, sends the changes, and then one integrity check for each table.

Packages are also scanned as soon as a package manager has written its database. A table that cannot be read keeps its
rows, so that a read error never looks like removed software. Source: docs/protocol/host-states.md 1.1, 2.3.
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
    index_rows_by_key,
)
from garrison.agent.sources.command_source import run_pipeline
from garrison.agent.sources.shared import CommandStage
from garrison.agent.states.scan_module import ScanDependencies, ScanModule
from garrison.agent.states.table import decode_sync_reply
from garrison.config.sections.scans import SyscollectorConfig

PACKAGES_POLL_S = 1.0
"""How often the package databases are checked for changes.

A changed database is scanned once it has been stable for this long.
"""

_PART_OF_TABLE = {"hwinfo": "hardware", "osinfo": "os"} | {
    name: "network" for name in KEY_COLUMNS if "network" in name
}


class InventoryScanner(ScanModule):
    """The agent module that collects the system inventory, as configured in `<wodle name="syscollector">`."""

    def __init__(self, config: SyscollectorConfig, deps: ScanDependencies) -> None:
        super().__init__(deps, "wazuh-modulesd:syscollector")
        self._config = config
        self._root = Path(config.root)
        self._truncation_warnings: list[str] = []
        """Warnings from the reader thread about inventory rows that were omitted because of a limit."""
        self._tables = {name: ScannedInventoryTable(name) for name in KEY_COLUMNS}

    async def _scan_forever(self) -> None:
        clock = self._deps.clock
        if not self._config.scan_on_start:
            await clock.sleep(self._config.interval_s)
        while True:
            scanned = last = software.package_database_mtimes(self._root)
            self._log_info("Starting evaluation.")
            await self._scan_tables_and_send_changes(*self._tables.values())
            self._log_info("Evaluation finished.")
            due = clock.monotonic() + self._config.interval_s
            while clock.monotonic() < due:
                await clock.sleep(PACKAGES_POLL_S)
                before, last = last, software.package_database_mtimes(self._root)
                if last == before != scanned:
                    scanned = last
                    await self._scan_tables_and_send_changes(self._tables["packages"])

    async def _scan_tables_and_send_changes(self, *tables: ScannedInventoryTable) -> None:
        scan_time, scanned_tables = self._deps.clock.now(), []
        for table in tables:  # all are read first, so that ports and processes show the same moment
            try:
                scanned_tables.append(
                    (
                        table,
                        await asyncio.to_thread(
                            index_rows_by_key, table.name, await self._read_inventory_table_rows(table.name)
                        ),
                    )
                )
            except OSError as error:
                self._warn_once(
                    f"The table {table.name} cannot be read and keeps its rows: {error}", is_loss=True
                )
        while self._truncation_warnings:
            self._warn_once(self._truncation_warnings.pop(), is_loss=True)
        for table, rows in scanned_tables:
            await self._send_rate_limited(table.apply_scan(rows, scan_time), self._config.max_eps)
        await self._send_rate_limited(
            (
                inventory_table.start_integrity_check(self._current_unix_time())
                for inventory_table in tables
                if inventory_table.is_scanned
            ),
            self._config.max_eps,
        )

    async def _read_inventory_table_rows(self, table_name: str) -> Iterable[Columns]:
        """Return a lazy iterable of an inventory table's rows.

        Iterating reads files, so the caller must do it in a thread.
        """
        root = self._root
        if _PART_OF_TABLE.get(table_name, table_name) not in self._config.parts:
            return ()
        if table_name == "services":
            has_systemd = (root / "run/systemd/system").is_dir()
            return (
                system.parse_systemd_services(await _run_program(*system.SHOW_SERVICES))
                if has_systemd
                else ()
            )
        if table_name == "packages":
            root.stat()  # a root that is gone is an error, not a host without packages
            folder = software.find_rpm_database(root)
            listed = (
                await _run_program("rpm", f"--dbpath={folder}", "-qa", "--qf", RPM_QUERY_FORMAT)
                if folder
                else ""
            )
            return chain(
                software.read_packages(root, self._truncation_warnings.append), parse_rpm_packages(listed)
            )
        readers: dict[str, Callable[[], Iterable[Columns]]] = {
            "hwinfo": system.read_hardware,
            "osinfo": lambda: system.read_os_info(root),
            "network_iface": network.read_interfaces,
            "network_protocol": network.read_default_gateways,
            "network_address": network.read_addresses,
            "ports": lambda: network.read_ports(include_connections=self._config.all_ports),
            "processes": system.read_processes,
            "groups": lambda: accounts.read_groups(root),
            "users": lambda: accounts.read_users(root),
            "browser_extensions": lambda: software.read_browser_extensions(
                root, self._truncation_warnings.append
            ),
        }
        return readers[table_name]()

    async def _respond_to_manager_request(self, request: bytes) -> None:
        if (reply := decode_sync_reply(request)) is None:
            self._warn_once("The manager sent an invalid reply to an integrity check.")
        elif table := self._tables.get(reply.component.removeprefix("syscollector_")):
            await self._send_rate_limited(
                table.encode_requested_rows_or_checksums(
                    reply, scan_time=format_scan_time(self._deps.clock.now())
                ),
                self._config.max_eps,
            )


async def _run_program(*argv: str) -> str:
    """Run a program and return its output. Raises `OSError` if it fails or times out."""
    output, status = await run_pipeline([CommandStage(argv)], max_bytes=software.MAX_DATABASE_BYTES)
    if status != 0:
        raise OSError(
            f"{argv[0]} did not end in time" if status is None else f"{argv[0]} ended with status {status}"
        )
    return output.decode("utf-8", "backslashreplace")
