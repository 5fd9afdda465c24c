"""A simulated node that also has a history of alerts, users of the API, issued identities, and the commands for a recovery.

Real: the copies with their holders and mirrors, the union of returned alerts, the coverage, and the search over all
nodes, which decides whether an answer is complete. Doubles: the writer of alerts, and the scan of one node's files.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import date
from functools import cache, partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import duckdb

from garrison.access.store import SecurityStore
from garrison.access.token import new_key_pair
from garrison.alerts.rotation import ALERTS_JSON, DayFile
from garrison.cluster.admission.enrollment import announce_kept_data
from garrison.cluster.recovery.commands import RecoveryCommands
from garrison.cluster.recovery.stores import IDENTITIES
from garrison.cluster.settings.service import PushedConfig
from garrison.config.model import HistoryConfig
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.clock_guard import GuardedClock
from garrison.core.errors import Refused, StoreError
from garrison.core.tasks import Stop, run_periodically, run_with_restart_on_error
from garrison.history.copies.comparer import find_lost_files
from garrison.history.copies.identity_store import read_identity
from garrison.history.copies.sealer import seal_mirror
from garrison.history.copies.service import CopyDependencies, HistoryCopies
from garrison.history.copies.union import add_missing_alerts
from garrison.history.folder_store import SegmentFolder
from garrison.history.parts import find_history_parts_in_period
from garrison.history.search.cluster_client import ClusterSearch, describe_down_node
from garrison.history.search.coverage import Coverage
from garrison.history.search.messages import (
    AlertFilter,
    FindAlerts,
    FoundAlerts,
    Hit,
    SearchRequest,
    decode_reply,
    encode_reply,
)
from garrison.history.segments import MAX_MS
from garrison.history.upkeep_store import close_shortened_files
from tests.history.search.written import alert, lines_of
from tests.simulation.host import SimNode

SEARCH_TIMEOUT_S = 5.0
_NUMBER = re.compile(rb"alert number (\d+)\.")


async def run_child_in_place(module: str, logs: Path, subject: Any, request: bytes = b"") -> list[str]:
    """Do the work of `run_history_child_process` in this process."""
    try:
        if module == "copies.sealer":
            return list(seal_mirror(logs, subject))
        if module == "copies.comparer":
            return list(find_lost_files(logs, subject, request))
        add_missing_alerts(logs, subject)
    except (StoreError, OSError, duckdb.Error) as error:
        return [str(error)]
    return []


NODE_PATCHES = {
    "garrison.history.copies.holder:run_history_child_process": run_child_in_place,
    "garrison.history.copies.mirror_client:run_history_child_process": run_child_in_place,
    "garrison.history.copies.source:run_history_child_process": run_child_in_place,
    "garrison.access.passwords:hash_password": lambda password, salt: salt.hex(),
    "garrison.access.store:new_key_pair": cache(new_key_pair),
}
"""No child processes, and no costly cryptography."""


class NoOutputs:
    """The outputs of a node that has none."""

    def list_positions(self) -> tuple[()]:
        return ()

    def find_undelivered_files(self) -> dict[Path, str]:
        return {}

    def release(self) -> None: ...

    async def deliver_copy(self, *_: object) -> bool:
        return True


class HistoryNode(SimNode):
    """`probe` answers for the agent port of another node, as `CopyDependencies.probe_node` describes."""

    probe: Callable[[NodeInfo], Awaitable[bool | None]]

    def __init__(self, *given: Any) -> None:
        super().__init__(*given)
        self.logs = self.home.logs
        with suppress(OSError, StoreError):
            close_shortened_files(self.logs, expects_refill=read_identity(self.logs).is_damaged)
        clock = GuardedClock(self.clock, self.home.trusted_time)
        clock.list_offsets = lambda: [
            (node.refreshed_at - clock.now().timestamp(), node.trusts_clock)
            for node in self.presence.list_live_nodes()
            if node.name != self.node_name and not self.presence.is_cut_off_from_cluster()
        ]
        deps = CopyDependencies(
            link=self.link, presence=self.presence, clock=clock, entropy=self.entropy, outputs=NoOutputs(),
            list_absent_nodes=self.known_nodes.list_absent, is_restricted=lambda node: False,
            knows_nodes=lambda: self.known_nodes.is_caught_up, is_master=self.lease.is_held,
            lacks_node_list=lambda: self.known_nodes.is_unknown,
            probe_node=lambda node: self.probe(node),
        )  # type: ignore[arg-type]  # fmt: skip
        self.copies = HistoryCopies(self.logs, HistoryConfig(), deps)
        pushed = PushedConfig(self.link, self.home, clock, partial(asyncio.sleep, 0, ""))
        self.users = SecurityStore(self.link, self.home.root, {}, clock, self.entropy, self.lease.is_held)
        mirrors = {IDENTITIES: self.restricted_nodes.mirror}
        recovery = RecoveryCommands(
            self.deps,
            pushed,
            self.restricted_nodes,
            clock,
            self.entropy,
            lambda: self.users,
            mirrors,
            may_write=True,
        )
        self.dispatcher.add(recovery, self.copies.source)
        self.link.register_handler("scan", self._scan)

        def supervised(duty: Callable[[Stop], Awaitable[None]]) -> SimpleNamespace:
            return SimpleNamespace(run=partial(run_with_restart_on_error, clock, duty, name="part"))

        def announce_clock(is_trusted: bool) -> None:
            self.presence.update_node_info(trusts_clock=is_trusted)

        async def announce() -> None:
            announce_kept_data(self.presence, self.registry, self.shared, has_newer_settings=False)

        self.data_parts += [
            self.known_nodes,
            self.restricted_nodes,
            self.users,
            pushed,
            supervised(self.copies.run),
        ]
        self.data_parts.append(supervised(partial(clock.run, announce=announce_clock)))
        self.duties.append(supervised(self.known_nodes.run_update_loop))
        self.duties.append(supervised(partial(run_periodically, clock, 2.0, announce, name="kept data")))

    async def run(self) -> None:
        self.copies.announce()
        await super().run()

    def list_alarms(self) -> list[str]:
        """Return the alarms of the node's status."""
        stores = (self.registry, self.shared, self.users, self.restricted_nodes.mirror)
        return [alarm for store in stores if (alarm := store.data_loss_alarm())]

    def list_user_names(self) -> list[str]:
        """Return the users in this node's copy, also those that cannot log in."""
        users = self.users.current_security().users.values() if self.users.ready.is_set() else ()
        return [user.name for user in users]

    def list_admitted(self) -> set[str]:
        """Return the keys of the agents, the names of the users, and the ids of the identities that this node admits."""
        return {
            *(agent.key for agent in self.registry.agents()),
            *filter(self.users.find_user_for_login, self.list_user_names()),
            *(identity.id for identity in self.restricted_nodes.list_identities()),
        }

    def write_alert(self, number: int) -> None:
        """Append an alert to the file of the day, as the node's writer does."""
        at = self.clock.now().timestamp()
        path = self.logs / DayFile(stream=ALERTS_JSON, day=date.fromtimestamp(at)).path
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a+b") as file:
            file.seek(max(0, file.tell() - 1))
            has_open_line = file.read(1) not in (b"", b"\n")
            file.write(b"\n" * has_open_line + lines_of([alert(at, log=b"alert number %d." % number)]))
        link = self.logs / ALERTS_JSON.link_path
        if not link.exists() or not link.samefile(path):
            link.unlink(missing_ok=True)
            os.link(path, link)

    async def search(self) -> tuple[set[int], list[str]]:
        """Return the numbers of all alerts that a search finds, and all reasons why it is not complete."""
        missing = {
            node.name: describe_down_node(node.name, node.history_since, node.left_at)
            for node in self.known_nodes.list_absent()
        }
        live = [node.name for node in self.presence.list_live_nodes()]

        async def read_coverage() -> Coverage:
            return self.copies.plan_coverage()

        search = ClusterSearch(
            self, live, missing, coverage=await read_coverage(), read_coverage=read_coverage
        )
        request = FindAlerts(filter=AlertFilter(since=0, until=MAX_MS / 1000), want=1000)
        replies = (await search.search_all_nodes(request, FoundAlerts)).values()
        return {int(hit.id) for reply in replies for hit in reply.hits}, search.list_errors()

    async def search_node(self, node: str, request: SearchRequest) -> FoundAlerts:
        owner = request.filter.owner.encode()
        call = (
            self._scan(owner)
            if node == self.node_name
            else self.link.call(node, "scan", owner, SEARCH_TIMEOUT_S)
        )
        return decode_reply(await call, FoundAlerts)

    async def _scan(self, owner: bytes) -> bytes:
        folder = SegmentFolder(self.logs, "alerts", owner.decode())
        if owner and not folder.path.parent.is_dir():
            raise Refused("this node has no such copy")
        parts, errors = find_history_parts_in_period(folder, 0, MAX_MS)
        numbers, damaged = set[int](), 0
        for part in parts:
            for segment in part.segments:
                numbers |= read_numbers(folder.get_segment_path(segment))
                damaged += segment.damaged
            for line in b"".join(part.log.read_blocks(part.begin, part.end)).splitlines() if part.log else ():
                found = _read_line(line)
                numbers, damaged = numbers | found, damaged + (not found)
        hits = tuple(Hit(0, number, str(number), None) for number in sorted(numbers))
        return encode_reply(
            FoundAlerts(
                matched=len(hits), hits=hits, damaged=damaged, faults=tuple(errors), instance=self.instance
            )
        )


def _read_line(line: bytes) -> set[int]:
    try:
        json.loads(line)
    except ValueError:
        return set()
    return set(map(int, _NUMBER.findall(line)))


def read_numbers(path: Path) -> set[int]:
    """Return the numbers of the whole alerts in an alert file or a segment."""
    if path.suffix == ".parquet":
        records = _connect().execute("SELECT record FROM read_parquet(?)", [str(path)]).fetchall()
        return {int(number) for (record,) in records for number in _NUMBER.findall(record.encode())}
    return {number for line in path.read_bytes().split(b"\n")[:-1] for number in _read_line(line)}


@cache
def _connect() -> duckdb.DuckDBPyConnection:
    return duckdb.connect(config={"threads": "1"})


def list_stored_alerts(logs: Path) -> set[int]:
    """Return the numbers of all alerts below `logs`, in the node's own history or in a copy."""
    paths = (*logs.rglob("*alerts-*.json"), *logs.rglob("*.parquet"))
    return {number for path in paths for number in read_numbers(path)}
