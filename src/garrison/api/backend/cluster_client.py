"""The cluster as the API uses it: questions to nodes, commands of the tools, shared files."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from garrison.analysis.compile import compile_program
from garrison.analysis.parsed_files import PARSED
from garrison.analysis.program import Program
from garrison.analysis.source import Source
from garrison.api.rpc import ChangeSharedFile, RunLogTest
from garrison.api.ruleset.items import find_malformed_line
from garrison.cluster import roles as membership
from garrison.cluster.audit.commands import AuditCommands
from garrison.cluster.commands import CommandDependencies
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import Diagnostic, PeerError, Refused, RuleError
from garrison.core.garbage import gc_disabled
from garrison.core.log import printable
from garrison.core.rpc import A, Acknowledged, Request, encode
from garrison.filesync.manifest import shared_file_kind
from garrison.pipeline.logtest import BadRequest, Process, read_request
from garrison.pipeline.logtest_server import LogTestServer

CHANGEABLE = frozenset({"groups", "rules", "decoders", "lists"})


class ApiCluster:
    """Implements `garrison.api.ports.ClusterPort`."""

    def __init__(
        self,
        parts: CommandDependencies,
        journal: AuditCommands,
        read_with: Callable[[str, bytes | None], Source],
        logtest: LogTestServer | None,
    ) -> None:
        """`read_with` returns the ruleset's source with one file replaced, or without it (None)."""
        self._parts = parts
        self._journal = journal
        self._read_with = read_with
        self.note = journal.note
        self.ask, self.call_all = parts.dispatcher.ask, parts.dispatcher.call_all
        self._logtest = logtest
        self._checking = asyncio.Lock()
        cluster = parts.config.cluster
        self.name = parts.link.node_name
        self.host_name = parts.host_name
        self.cluster_name = cluster.name
        self.is_cluster = cluster.present and not cluster.disabled

    def host_of(self, node: str) -> str:
        """The host name of a live node; the node's own name when the host name is not known."""
        if node == self.name:
            return self.host_name
        live = self._parts.presence.nodes()
        return next((info.host_name for info in live if info.name == node and info.host_name), node)

    def nodes(self) -> Sequence[NodeInfo]:
        """The live nodes, the master first. Without a cluster, only this node."""
        holder = self._parts.lease.holder()
        live = membership.in_listing_order(self._parts.presence.nodes(), holder)
        return [
            replace(info, type=membership.effective_type(info.name, holder) if self.is_cluster else "master")
            for info in live
        ]

    def absent(self) -> Sequence[NodeInfo]:
        """The nodes that belong to the cluster but do not run."""
        return self._parts.known_nodes.absent()

    async def do(self, request: Request[A], who: str, *, is_noted: bool = True) -> A:
        """Run a command of the tools for `who`. A change is recorded in the journal unless `is_noted` is False."""
        return await (self._journal if is_noted else self._parts.dispatcher).run(request, who)

    # -- files --------------------------------------------------------------------------------------------------------

    async def versions(self, path: str) -> Sequence[Mapping[str, Any]]:
        """The present and former versions of the file, newest first."""
        now, former = await self._parts.shared.changes.versions(path)
        file_versions = [*([now] if now is not None else []), *former]
        return [
            {**asdict(version.item), **asdict(version.stamp), "present": version is now}
            for version in file_versions
        ]

    async def version(self, path: str, digest: str) -> bytes:
        """The content of one version."""
        return await self._parts.shared.changes.version(path, digest)

    async def change_file(
        self, path: str, content: bytes | None, who: str, wanted: Sequence[str] = ()
    ) -> None:
        """Change the file on all nodes. The content travels through the engine, and its digest goes to the master."""
        digest = None if content is None else await self._parts.shared.changes.put_content(content)
        await self._parts.dispatcher.call_master(
            ChangeSharedFile(path, digest, " ".join(wanted), asked_by=who)
        )
        await self._parts.shared.wait_for_file(path, lambda here: here == digest)
        await self.note("file removed" if content is None else "file changed", path, who)

    @handler
    async def _change_file(self, request: ChangeSharedFile) -> Acknowledged:
        self._parts.dispatcher.require_master()
        path, digest, wanted, who = request.path, request.digest or None, request.wanted, request.asked_by
        kind = shared_file_kind(path)
        if kind not in CHANGEABLE:
            raise Refused(f"{printable(path)} is not a file that the API changes", 1006)
        content = None if digest is None else await self._parts.shared.changes.content_of(digest)
        async with self._checking:
            await asyncio.to_thread(self._require_ruleset_loads, kind, path, content)
        await self._parts.shared.changes.change_file(path, digest, wanted.split(" ") if wanted else (), who)
        return Acknowledged()

    def _require_ruleset_loads(self, kind: str, path: str, content: bytes | None) -> None:
        """Raise `Refused` when this content adds errors to the ruleset. Errors that it already has do not count."""
        if kind == "lists" and content is not None and (line := find_malformed_line(content)):
            raise Refused(f"line {line} of the list is not key:value", 1800)
        if kind not in ("rules", "decoders"):
            return
        if new := self._new_errors(self._compile_with_content(path, content)[1]):
            raise Refused("\n".join(str(fault) for fault in new[:20])[:1800], 1113)

    def _new_errors(self, faults: Sequence[Diagnostic]) -> list[Diagnostic]:
        """The errors that the present ruleset does not have."""
        errors = [fault for fault in faults if not fault.is_warning]
        known = {str(fault) for fault in self._compile_with_content("", None)[1]} if errors else set()
        return [fault for fault in errors if str(fault) not in known]

    async def faults_with(self, path: str, content: bytes) -> Sequence[Diagnostic]:
        """The faults in the file and those that it causes elsewhere. One check runs at a time, because it keeps a
        core busy."""
        async with self._checking:
            return (await asyncio.to_thread(self._check_with_content, path, content))[1]

    def _check_with_content(self, path: str, content: bytes) -> tuple[Program | None, Sequence[Diagnostic]]:
        program, diagnostics = self._compile_with_content(path, content)
        own = [fault for fault in diagnostics if fault.path == path]
        faults = [*own, *self._new_errors([fault for fault in diagnostics if fault.path != path])]
        # A ruleset that is already broken cannot be tried, so its own errors are returned.
        return program, faults or ([] if program else diagnostics)

    def _compile_with_content(
        self, path: str, content: bytes | None
    ) -> tuple[Program | None, Sequence[Diagnostic]]:
        """Compile the ruleset with this content of the file; the program is None when that fails. Faults include
        warnings.

        The program processes few logs, so it is built without its filters.
        """
        try:
            source = self._read_with(path, content)
            with gc_disabled():
                program = compile_program(source, filters=False, parsed=PARSED)
        except RuleError as error:
            return None, error.faults
        except PeerError as error:
            return None, [Diagnostic(path="the ruleset", line=0, found=error.reason, expected="")]
        return program, program.warnings

    async def try_with(
        self, path: str, content: bytes, logs: Sequence[Mapping[str, Any]]
    ) -> tuple[Sequence[Diagnostic], Sequence[Mapping[str, Any]]]:
        """The same faults, and the log test's replies with this content of the file. Nothing is stored."""
        if self._logtest is None:
            raise Refused("the log test is switched off in this node (<rule_test>)", 7000)
        requests = [_build_log_test_request(log_parameters) for log_parameters in logs]
        async with self._checking:
            program, faults = await asyncio.to_thread(self._check_with_content, path, content)
        return faults, [] if program is None else await self._logtest.try_unsaved_ruleset(program, requests)


def _build_log_test_request(parameters: Mapping[str, Any]) -> Process:
    """Build the log test's request for one log."""
    try:
        request = read_request(encode(RunLogTest("log_processing", dict(parameters))))
    except BadRequest as error:
        raise Refused(error.message, 7000) from error
    assert isinstance(request, Process)
    return request
