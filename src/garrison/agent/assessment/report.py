"""The results of one scan of one policy, and their messages. Pure. Source: docs/protocol/host-states.md 1.3, 5."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Literal

import msgspec

from garrison.agent.assessment.policy import PolicyFile, PolicyFileCheck


def sca_message(kind: str, **members: object) -> bytes:
    """A message of the type `kind`, without its empty texts."""
    return b"p:sca:" + msgspec.json.encode({"type": kind, **_drop_empty_members(members)})


def _drop_empty_members(members: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in members.items() if value not in ("", {})}


def _join_texts(texts: tuple[str | dict[str, str], ...] | str) -> str:
    if isinstance(texts, str):
        return texts
    return ",".join(entry if isinstance(entry, str) else ",".join(entry.values()) for entry in texts)


@dataclass(frozen=True, slots=True)
class AssessedCheck:
    """`result` is empty for a check that is not applicable. `targets` has the examined things by their kind."""

    result: Literal["passed", "failed", ""]
    targets: Mapping[str, list[str]]
    reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class PolicyScanReport:
    """One scan. `results` has every check by id; times are Unix seconds."""

    file: PolicyFile
    file_sha256: str
    scan_id: int
    started: int
    ended: int
    results: Mapping[int, AssessedCheck]

    def news(self, before: PolicyScanReport | None) -> Iterator[bytes]:
        """The changed checks and the summary. For a new file the summary is enough: the manager asks for a dump."""
        if before is None or before.file_sha256 != self.file_sha256:
            yield self._encode_summary(first_scan=1)
            return
        for check in self.file.checks:
            if before.results[check.id].result != self.results[check.id].result:
                yield self._encode_check(check)
        yield self._encode_summary()

    def dump(self, *, has_summary: bool) -> Iterator[bytes]:
        """The answer to `sca-dump`."""
        yield from map(self._encode_check, self.file.checks)
        yield sca_message(
            "dump_end", policy_id=self.file.policy.id, elements_sent=len(self.results), scan_id=self.scan_id
        )
        if has_summary:
            yield self._encode_summary(force_alert="1")

    def _encode_check(self, check: PolicyFileCheck) -> bytes:
        assessed, policy = self.results[check.id], self.file.policy
        members = {
            "id": check.id,
            "title": check.title,
            "description": check.description,
            "rationale": check.rationale,
            "remediation": check.remediation,
            "compliance": {
                name: _join_texts(parts)
                for standard in check.compliance or ()
                for name, parts in standard.items()
            },
            "rules": check.rules,
            "condition": check.condition,
            "references": _join_texts(check.references),
            **{member: ",".join(dict.fromkeys(targets)) for member, targets in assessed.targets.items()},
            **(
                {"result": assessed.result}
                if assessed.result
                else {"status": "Not applicable", "reason": assessed.reason}
            ),
        }
        return sca_message(
            "check",
            id=self.scan_id,
            policy=policy.name,
            policy_id=policy.id,
            check=_drop_empty_members(members),
        )

    def _encode_summary(self, **marks: object) -> bytes:
        results = [self.results[number].result for number in sorted(self.results)]
        counts, policy = Counter(results), self.file.policy
        return sca_message(
            "summary",
            scan_id=self.scan_id,
            name=policy.name,
            policy_id=policy.id,
            file=policy.file,
            description=policy.description,
            references=_join_texts(policy.references),
            passed=counts["passed"],
            failed=counts["failed"],
            invalid=counts[""],
            total_checks=len(results),
            score=100 * counts["passed"] / max(1, counts["passed"] + counts["failed"]),
            start_time=self.started,
            end_time=self.ended,
            hash=hashlib.sha256(":".join(results).encode()).hexdigest(),
            hash_file=self.file_sha256,
            **marks,
        )
