"""Gives the API access to the cluster: requests to nodes, administrative commands and shared files."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from garrison.analysis.compile import compile_program
from garrison.analysis.program import Program
from garrison.analysis.source import Source
from garrison.api.rpc import ChangeSharedFile, RunLogTest
from garrison.api.ruleset.items import find_malformed_cdb_line
from garrison.cluster import roles as membership
from garrison.cluster.audit.commands import AuditCommands
from garrison.cluster.audit.recorder import acting_as
from garrison.cluster.commands import CommandDependencies
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import Diagnostic, PeerError, Refused, RuleError
from garrison.core.garbage import gc_disabled
from garrison.core.log import printable
from garrison.core.rpc import A, Acknowledged, Request, encode
from garrison.filesync.manifest import shared_file_kind
from garrison.pipeline.logtest import BadRequest, Process, parse_request
from garrison.pipeline.logtest_server import LogTestServer

CHANGEABLE = frozenset({"groups", "rules", "decoders", "lists", "searches"})


class ApiCluster:
    """The API's access to the cluster: its nodes, commands and shared files.

    Implements `garrison.api.ports.ClusterPort`.
    """

    def __init__(
        self,
        parts: CommandDependencies,
        journal: AuditCommands,
        read_ruleset_with: Callable[[str, bytes | None], Source],
        logtest: LogTestServer | None,
    ) -> None:
        """Set up the API's access to the cluster.

        The callback `read_ruleset_with(path, content)` returns the ruleset with one file replaced; a content of None
        removes the file.
        """
        self._parts = parts
        self._journal = journal
        self._read_ruleset_with = read_ruleset_with
        self.record_change = journal.record_change
        self.call_node, self.call_all = (
            parts.dispatcher.send_request,
            parts.dispatcher.call_nodes_concurrently,
        )
        self._logtest = logtest
        self._validation_lock = asyncio.Lock()
        cluster = parts.config.cluster
        self.name = parts.link.node_name
        self.host_name = parts.host_name
        self.cluster_name = cluster.name
        self.is_cluster = cluster.present and not cluster.disabled

    def get_host_name(self, node: str) -> str:
        """Return the host name of a live node, or the node name if the host name is unknown."""
        if node == self.name:
            return self.host_name
        live = self._parts.presence.list_live_nodes()
        return next((info.host_name for info in live if info.name == node and info.host_name), node)

    def list_live_nodes(self) -> Sequence[NodeInfo]:
        """Return the live nodes, the master first. Without a cluster, return only this node."""
        holder = self._parts.lease.get_holder()
        live = membership.sort_master_first(self._parts.presence.list_live_nodes(), holder)
        return [
            replace(
                info, type=membership.get_current_role(info.name, holder) if self.is_cluster else "master"
            )
            for info in live
        ]

    def list_offline_nodes(self) -> Sequence[NodeInfo]:
        """Return the nodes that belong to the cluster but are not running."""
        return self._parts.known_nodes.list_absent()

    async def run_command(self, request: Request[A], actor: str, *, is_journaled: bool = True) -> A:
        """Run an administrative command on behalf of `actor`.

        A change is recorded in the audit journal unless `is_journaled` is False.
        """
        if is_journaled:
            return await self._journal.run_and_audit(request, actor)
        with acting_as(user=actor):
            return await self._parts.dispatcher.execute_command(request, actor)

    # -- files --------------------------------------------------------------------------------------------------------

    async def list_file_versions(self, path: str) -> Sequence[Mapping[str, Any]]:
        """Return the current and former versions of a shared file, newest first."""
        current, former = await self._parts.shared.changes.list_versions(path)
        file_versions = [*([current] if current is not None else []), *former]
        return [
            {**asdict(version.item), **asdict(version.stamp), "present": version is current}
            for version in file_versions
        ]

    async def read_file_version(self, path: str, digest: str) -> bytes:
        """Return the content of the version of a shared file that has this digest."""
        return await self._parts.shared.changes.get_version_content(path, digest)

    async def change_shared_file(
        self, path: str, content: bytes | None, actor: str, precondition: Sequence[str] = ()
    ) -> None:
        """Replace a shared file on all nodes, or delete it if `content` is None.

        The content is stored in NATS JetStream; the master receives only its digest.
        """
        digest = None if content is None else await self._parts.shared.changes.upload_file_content(content)
        await self._parts.dispatcher.call_master(
            ChangeSharedFile(path, digest, " ".join(precondition), asked_by=actor)
        )
        await self._parts.shared.wait_for_file(path, lambda local_digest: local_digest == digest)
        if shared_file_kind(path) != "searches":  # else each reader could push all entries out of the journal
            await self.record_change("file removed" if content is None else "file changed", path, actor)

    @handler
    async def _apply_shared_file_change_on_master(self, request: ChangeSharedFile) -> Acknowledged:
        self._parts.dispatcher.require_master()
        path, digest, precondition, actor = (
            request.path,
            request.digest or None,
            request.wanted,
            request.asked_by,
        )
        kind = shared_file_kind(path)
        if kind not in CHANGEABLE:
            raise Refused(f"{printable(path)} is not a file that the API changes", 1006)
        content = None if digest is None else await self._parts.shared.changes.download_file_content(digest)
        async with self._validation_lock:
            await asyncio.to_thread(self._require_no_new_ruleset_errors, kind, path, content)
        await self._parts.shared.changes.change_file(
            path, digest, precondition.split(" ") if precondition else (), actor
        )
        return Acknowledged()

    def _require_no_new_ruleset_errors(self, file_type: str, path: str, content: bytes | None) -> None:
        """Raise `Refused` if giving the file at `path` this content would add errors to the ruleset.

        Errors that the ruleset already has are ignored.
        """
        if file_type == "lists" and content is not None and (line := find_malformed_cdb_line(content)):
            raise Refused(f"line {line} of the list is not key:value", 1800)
        if file_type not in ("rules", "decoders"):
            return
        if new := self._find_errors_not_in_current_ruleset(
            self._compile_ruleset_with_replaced_file(path, content)[1]
        ):
            raise Refused("\n".join(str(diagnostic) for diagnostic in new[:20])[:1800], 1113)

    def _find_errors_not_in_current_ruleset(self, diagnostics: Sequence[Diagnostic]) -> list[Diagnostic]:
        """Return the errors among `diagnostics` that the current ruleset does not already have."""
        errors = [diagnostic for diagnostic in diagnostics if not diagnostic.is_warning]
        existing = (
            {str(diagnostic) for diagnostic in self._compile_ruleset_with_replaced_file("", None)[1]}
            if errors
            else set()
        )
        return [diagnostic for diagnostic in errors if str(diagnostic) not in existing]

    async def validate_ruleset_draft(self, path: str, content: bytes) -> Sequence[Diagnostic]:
        """Compile the ruleset with the unsaved `content` in place of the file at `path`.

        Return that file's errors and warnings, and any new errors in other files.

        Only one validation runs at a time, because it occupies a CPU core.
        """
        async with self._validation_lock:
            return (await asyncio.to_thread(self._compile_and_diagnose_draft_file, path, content))[1]

    def _compile_and_diagnose_draft_file(
        self, path: str, content: bytes
    ) -> tuple[Program | None, Sequence[Diagnostic]]:
        program, diagnostics = self._compile_ruleset_with_replaced_file(path, content)
        in_file = [diagnostic for diagnostic in diagnostics if diagnostic.path == path]
        relevant = [
            *in_file,
            *self._find_errors_not_in_current_ruleset(
                [diagnostic for diagnostic in diagnostics if diagnostic.path != path]
            ),
        ]
        # A ruleset that is already broken cannot be tried, so its own errors are returned.
        return program, relevant or ([] if program else diagnostics)

    def _compile_ruleset_with_replaced_file(
        self, path: str, content: bytes | None
    ) -> tuple[Program | None, Sequence[Diagnostic]]:
        """Compile the ruleset with `content` in place of one file, and return (program, errors and warnings).

        The program is None if compilation fails.

        No prefilters are built, because the program is used on few logs.
        """
        try:
            source = self._read_ruleset_with(path, content)
            with gc_disabled():
                program = compile_program(source)
        except RuleError as error:
            return None, error.faults
        except PeerError as error:
            return None, [Diagnostic(path="the ruleset", line=0, found=error.reason, expected="")]
        return program, program.warnings

    async def run_logtest_with_draft(
        self, path: str, content: bytes, logs: Sequence[Mapping[str, Any]]
    ) -> tuple[Sequence[Diagnostic], Sequence[Mapping[str, Any]]]:
        """Run `logs` through the log test, using the unsaved `content` in place of the ruleset file at `path`.

        Return the file's diagnostics and the log test results.

        Nothing is stored.
        """
        if self._logtest is None:
            raise Refused("the log test is switched off in this node (<rule_test>)", 7000)
        requests = [_build_log_test_request(log_parameters) for log_parameters in logs]
        async with self._validation_lock:
            program, diagnostics = await asyncio.to_thread(
                self._compile_and_diagnose_draft_file, path, content
            )
        return diagnostics, [] if program is None else await self._logtest.try_unsaved_ruleset(
            program, requests
        )


def _build_log_test_request(parameters: Mapping[str, Any]) -> Process:
    """Validate the parameters, and build the logtest request that analyzes one log.

    Raises `Refused` if they are invalid.
    """
    try:
        request = parse_request(encode(RunLogTest("log_processing", dict(parameters))))
    except BadRequest as error:
        raise Refused(error.message, 7000) from error
    assert isinstance(request, Process)
    return request
