"""The agent's SCA module: reads the policies at each scan, reports changed results, and responds to `sca-dump`.

Policies are those of this package, those in the home's `ruleset/sca`, and those of `<policies>`. A policy's commands
run with the agent's rights. They need `sca.remote_commands=1` when the file lies in `etc/shared`, and also when only
`agent.conf` names it: a manager could name a file that anybody can write. Source: docs/protocol/host-states.md 5.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
from pathlib import Path

from garrison.agent.assessment.assessor import PolicyAssessor
from garrison.agent.assessment.policy import InvalidPolicyFile, decode_policy
from garrison.agent.assessment.report import PolicyScanReport, encode_sca_message
from garrison.agent.states.scan_module import ScanDependencies, ScanModule
from garrison.agent.states.untrusted_files import read_regular_file
from garrison.config.model import InternalOptions
from garrison.config.sections.scans import ScaConfig

SHIPPED_POLICIES = Path(__file__).resolve().parent / "policies"


def find_enabled_policies(config: ScaConfig, home: Path) -> dict[Path, bool]:
    """Return `{path: is_trusted}` for the enabled SCA policy files.

    A file is trusted if the host's operator chose it, and untrusted if a manager did.

    A built-in policy is treated as if it were in `ruleset/sca`. A file of the same name there overrides it, and
    `<policies>` can disable it by that path.
    """
    local, shared = home / "ruleset/sca", os.path.realpath(home / "etc/shared")
    policy_files = {
        local / file.name: file
        for folder in (SHIPPED_POLICIES, local)
        for file in sorted(folder.glob("*.y*ml"))
    }
    is_local = dict.fromkeys(policy_files.values(), True)
    is_enabled = dict(is_local)
    for policy in config.policies:
        path = policy_files.get(home / policy.path, home / policy.path)
        is_enabled[path] = policy.enabled
        if not policy.is_pushed:
            is_local[path] = policy.enabled
    return {
        path: is_local.get(path, False) and not Path(os.path.realpath(path)).is_relative_to(shared)
        for path in is_enabled
        if is_enabled[path]
    }


class AssessmentScanner(ScanModule):
    """The agent module that runs periodic SCA scans, as configured in `<sca>`."""

    def __init__(self, config: ScaConfig, internal: InternalOptions, deps: ScanDependencies) -> None:
        super().__init__(deps, "sca")
        self._config = config
        self._internal = internal
        self._reports: dict[Path, PolicyScanReport] = {}
        self._send_lock = asyncio.Lock()
        """Blocks new scan results while a full result dump is being sent.

        When the dump ends, the manager deletes all results that have a different scan id.
        """
        self._scan_id = 0

    def wake(self) -> None:
        if self._config.policies:  # other policies cannot be shared files
            super().wake()

    async def _scan_forever(self) -> None:
        self._wake.clear()
        if not self._config.scan_on_start:
            await self._sleep_unless_woken(self._config.interval_s)
        while True:
            self._log_info("Starting Security Configuration Assessment scan.")
            await self._scan_enabled_policies()
            self._log_info("Security Configuration Assessment scan finished.")
            await self._sleep_unless_woken(self._config.interval_s)

    async def _scan_enabled_policies(self) -> None:
        paths = find_enabled_policies(self._config, self._deps.home)
        self._reports = {path: report for path, report in self._reports.items() if path in paths}
        for path, is_trusted in paths.items():
            try:
                report = await self._assess_policy(path, is_trusted)
            except (OSError, InvalidPolicyFile) as error:
                self._warn_once(f"The policy file '{path}' is skipped: {error}")
                if not isinstance(error, FileNotFoundError):
                    continue  # its last results stay
                report = None
            async with self._send_lock:
                before = self._reports.pop(path, None)
                if report is not None:
                    self._reports[path] = report
                    await self._send_rate_limited(report.encode_changed_results(before))
        await self._send_rate_limited(
            [
                encode_sca_message(
                    "policies",
                    policies=[policy_report.file.policy.id for policy_report in self._reports.values()],
                )
            ]
        )

    async def _assess_policy(self, path: Path, is_trusted: bool) -> PolicyScanReport | None:
        """Evaluate all checks of a policy file and return the report, or None if the host does not meet the policy's
        requirements.
        """
        content = await asyncio.to_thread(read_regular_file, path)
        file, started = await asyncio.to_thread(decode_policy, content), self._current_unix_time()
        for other, report in self._reports.items():
            if other != path and report.file.policy.id == file.policy.id:
                raise InvalidPolicyFile(f"'{other}' has the same id")
        assessor = PolicyAssessor(
            file,
            may_run_commands=is_trusted or bool(self._internal.sca_remote_commands),
            timeout_s=self._internal.sca_commands_timeout_s,
        )
        if file.requirements and (met := await assessor.evaluate_check(file.requirements)).result != "passed":
            self._log_info(
                f"The policy '{path}' does not apply to this host: {met.reason or file.requirements.title}"
            )
            return None
        results = {check.id: await assessor.evaluate_check(check) for check in file.checks}
        self._scan_id = max(self._scan_id + 1, started)
        return PolicyScanReport(
            file=file,
            file_sha256=hashlib.sha256(content).hexdigest(),
            scan_id=self._scan_id % 2**31,
            started=started,
            ended=self._current_unix_time(),
            results=results,
        )

    async def _respond_to_manager_request(self, request: bytes) -> None:
        policy_id, _, is_first = request.removeprefix(b"sca-dump:").rpartition(b":")
        async with self._send_lock:
            for report in self._reports.values():
                if report.file.policy.id.encode() == policy_id:
                    await self._send_rate_limited(
                        report.encode_all_results(include_summary=is_first.strip() == b"1")
                    )
