"""Encodes the results of an SCA policy scan as messages to the manager.

Pure. Source: docs/protocol/host-states.md 1.3, 5.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Literal

import msgspec

from garrison.agent.assessment.policy import PolicyFile, PolicyFileCheck


def encode_sca_message(message_type: str, **fields: object) -> bytes:
    """Encode an SCA message of the given type for the manager, omitting empty fields."""
    return b"p:sca:" + msgspec.json.encode({"type": message_type, **_drop_empty_fields(fields)})


def _drop_empty_fields(fields: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in fields.items() if value not in ("", {})}


def _join_with_commas(texts: tuple[str | dict[str, str], ...] | str) -> str:
    if isinstance(texts, str):
        return texts
    return ",".join(entry if isinstance(entry, str) else ",".join(entry.values()) for entry in texts)


@dataclass(frozen=True, slots=True)
class AssessedCheck:
    """The outcome of one SCA check.

    `result` is empty if the check is not applicable. `targets` lists the examined files, directories, commands and
    processes by kind.
    """

    result: Literal["passed", "failed", ""]
    targets: Mapping[str, list[str]]
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class PolicyScanReport:
    """The results of one scan of one SCA policy. `results` is keyed by check id; times are Unix seconds."""

    file: PolicyFile
    file_sha256: str
    scan_id: int
    started: int
    ended: int
    results: Mapping[int, AssessedCheck]

    def encode_changed_results(self, previous_report: PolicyScanReport | None) -> Iterator[bytes]:
        """Yield an SCA message for each check whose result differs from `previous_report`, followed by the scan
        summary.

        For a new or edited policy file, only the summary is sent. The manager then requests all results with `sca-dump`.
        """
        if previous_report is None or previous_report.file_sha256 != self.file_sha256:
            yield self._encode_summary(first_scan=1)
            return
        for check in self.file.checks:
            if previous_report.results[check.id].result != self.results[check.id].result:
                yield self._encode_check_result(check)
        yield self._encode_summary()

    def encode_all_results(self, *, include_summary: bool) -> Iterator[bytes]:
        """Yield the messages that respond to `sca-dump`: every check's result, `dump_end`, and optionally the summary."""
        yield from map(self._encode_check_result, self.file.checks)
        yield encode_sca_message(
            "dump_end", policy_id=self.file.policy.id, elements_sent=len(self.results), scan_id=self.scan_id
        )
        if include_summary:
            yield self._encode_summary(force_alert="1")

    def _encode_check_result(self, check: PolicyFileCheck) -> bytes:
        assessed, policy = self.results[check.id], self.file.policy
        members = {
            "id": check.id,
            "title": check.title,
            "description": check.description,
            "rationale": check.rationale,
            "remediation": check.remediation,
            "compliance": {
                name: _join_with_commas(parts)
                for standard in check.compliance or ()
                for name, parts in standard.items()
            },
            "rules": check.rules,
            "condition": check.condition,
            "references": _join_with_commas(check.references),
            **{member: ",".join(dict.fromkeys(targets)) for member, targets in assessed.targets.items()},
            **(
                {"result": assessed.result}
                if assessed.result
                else {"status": "Not applicable", "reason": assessed.reason}
            ),
        }
        return encode_sca_message(
            "check",
            id=self.scan_id,
            policy=policy.name,
            policy_id=policy.id,
            check=_drop_empty_fields(members),
        )

    def _encode_summary(self, **extra_fields: object) -> bytes:
        results = [self.results[number].result for number in sorted(self.results)]
        counts, policy = Counter(results), self.file.policy
        return encode_sca_message(
            "summary",
            scan_id=self.scan_id,
            name=policy.name,
            policy_id=policy.id,
            file=policy.file,
            description=policy.description,
            references=_join_with_commas(policy.references),
            passed=counts["passed"],
            failed=counts["failed"],
            invalid=counts[""],
            total_checks=len(results),
            score=100 * counts["passed"] / max(1, counts["passed"] + counts["failed"]),
            start_time=self.started,
            end_time=self.ended,
            hash=hashlib.sha256(":".join(results).encode()).hexdigest(),
            hash_file=self.file_sha256,
            **extra_fields,
        )
