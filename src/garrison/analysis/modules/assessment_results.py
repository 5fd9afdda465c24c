"""Stores the results of security configuration assessments (SCA), and decides when to request all results from an
agent. Pure.

    agent    summary, first_scan, hash H       no checks yet
    manager  H differs from the hash of its own results  ->  #!-sca-dump:POLICY:1
    agent    all checks, dump_end, summary with force_alert

    agent    the checks that changed, summary  ->  #!-sca-dump:POLICY:0 if the hash differs; the response has no summary

An agent answers every request, so the manager sends one and waits for its `dump_end`. Each known state of a policy is
stored as a first-seen line. After a restart of the manager, a dump of a known state raises no alerts.
Source: docs/protocol/host-states.md 5.
"""

from __future__ import annotations

import hashlib
from collections import OrderedDict, deque
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from garrison.analysis.native import Memory

MAX_RESULTS = 200_000
"""Maximum number of SCA check results in memory, over all agents."""
MAX_CHECKS = 5_000
"""Maximum number of checks stored per SCA policy. The largest known policies have about 400."""
MAX_TEXT_BYTES = 128
"""Maximum stored length of an SCA id, hash or result."""
MAX_REQUESTS = 10_000
"""Maximum number of SCA dump requests waiting to be sent to agents."""
MAX_QUICK_REQUESTS = 3
"""Number of dumps that may fail to match the agent's hash before further requests are delayed."""
RETRY_S, MAX_RETRY_S = 600.0, 6 * 3600.0
"""Longest pause between SCA dump requests. The pause starts at RETRY_S and doubles."""
RELOAD_AFTER_IDLE_S = 1.0
"""If an agent has sent nothing about an SCA policy for this long, its next message reloads the policy's results from
history.

The agent may have reported to another node in the meantime.
"""

NOT_APPLICABLE = "not applicable"


class DumpRequest(NamedTuple):
    """A request for an agent to resend all results of an SCA policy.

    With `is_first`, the agent also sends a scan summary afterwards.
    """

    agent: str
    policy: str
    is_first: bool


@dataclass(slots=True)
class AssessedPolicy:
    """The results of one agent for one policy: for each check its result and its scan id."""

    results: dict[str, tuple[str, str]] = field(default_factory=dict)
    hash: str = ""
    file_hash: str = ""
    is_silent: bool = False
    """True while the agent resends results that were known before a manager restart; they raise no alerts."""
    requests: int = 0
    next_request_at: float = 0.0
    heard_at: float = 0.0

    def compute_results_hash(self) -> str:
        """Return the SHA-256 hash of the check results, computed the same way as by the agent."""
        checks = sorted(self.results, key=lambda check: (len(check), check))
        texts = (self.results[check][0] for check in checks)
        shown = ":".join("" if text == NOT_APPLICABLE else text for text in texts)
        return hashlib.sha256(shown.encode("utf-8", "surrogateescape")).hexdigest()


class HostStateHistory(Protocol):
    """Looks up the SCA results and rootcheck findings that agents reported earlier to any node.

    Times are Unix seconds.
    """

    def get_sca_policy_results(
        self, agent: bytes, policy_id: str, after: float, timestamp: float
    ) -> AssessedPolicy:
        """Return the agent's results and hashes for one SCA policy, as they were just before `timestamp`.

        Only those that changed later than `after` are included.
        """
        ...

    def has_rootcheck_finding(self, agent: bytes, text: bytes, timestamp: float) -> bool:
        """Return True if the agent reported this rootcheck finding before `timestamp`."""
        ...


class AssessmentResults:
    """The SCA results of all agents, by policy.

    The size is limited; the least recently used policies are dropped first.
    """

    def __init__(self, first_seen: Memory) -> None:
        self._policies: OrderedDict[tuple[bytes, str], AssessedPolicy] = OrderedDict()
        self._count = 0
        self._requests: deque[DumpRequest] = deque(maxlen=MAX_REQUESTS)
        self.seen = first_seen
        self.forgotten = 0

    def take_dump_requests(self) -> list[DumpRequest]:
        """Return and clear the queued requests that ask agents for all their SCA results."""
        requests = list(self._requests)
        self._requests.clear()
        return requests

    def reload_from_history(
        self, history: HostStateHistory, agent: bytes, policy_id: str, timestamp: float
    ) -> None:
        """Load the SCA results that the agent sent to other nodes, or to this node before a restart."""
        policy = self._get_or_create_policy(agent, policy_id)
        heard_at, policy.heard_at = policy.heard_at, timestamp
        if timestamp - heard_at <= RELOAD_AFTER_IDLE_S:
            return
        stored = history.get_sca_policy_results(agent, policy_id, heard_at, timestamp)
        if stored.hash:
            policy.hash, policy.file_hash = stored.hash[:MAX_TEXT_BYTES], stored.file_hash[:MAX_TEXT_BYTES]
        for check, (result, scan) in stored.results.items():
            self.record_check_result(agent, policy_id, check, result, scan)
        self._evict_oldest_policies_over_limit()

    def record_check_result(
        self, agent: bytes, policy_id: str, check_id: str, result: str, scan_id: str
    ) -> tuple[bool, str | None]:
        """Store the result of one SCA check, and return (whether it changed, previous result).

        The previous result is None for a new check.
        """
        policy = self._get_or_create_policy(agent, policy_id)
        check_id, result = check_id[:MAX_TEXT_BYTES], result[:MAX_TEXT_BYTES]
        before = policy.results.get(check_id)
        if before is None:
            if len(policy.results) >= MAX_CHECKS:
                return False, None
            self._count += 1
        policy.results[check_id] = (result, scan_id[:MAX_TEXT_BYTES])
        self._evict_oldest_policies_over_limit()
        previous_result = before[0] if before is not None else None
        return previous_result != result and not policy.is_silent, previous_result

    def record_summary(
        self, agent: bytes, policy_id: str, hashes: tuple[str, str], is_first_scan: bool, timestamp: float
    ) -> str:
        """Store an SCA scan summary, and return the previous results hash.

        If the stored results are out of date, the agent may be asked to resend all its results.

        `hashes` is (results hash, policy file hash).
        """
        policy = self._get_or_create_policy(agent, policy_id)
        before, is_new_file = policy.hash, policy.file_hash not in ("", hashes[1])
        policy.hash, policy.file_hash = (digest[:MAX_TEXT_BYTES] for digest in hashes)
        if is_new_file:  # the checks may mean something else now, so each of them alerts again
            self._count -= len(policy.results)
            policy.results.clear()
        elif self._record_if_results_match_agent_hash(agent, policy_id, policy, timestamp):
            return before
        policy.is_silent = not (is_new_file or policy.results) and self.seen.has_line(
            _encode_policy_state(agent, policy_id, policy)
        )
        self._request_full_results_from_agent(
            agent, policy_id, policy, (is_first_scan or is_new_file) and not policy.is_silent, timestamp
        )
        return before

    def finish_full_result_dump(self, agent: bytes, policy_id: str, scan_id: str, timestamp: float) -> None:
        """Finish receiving an agent's full dump of an SCA policy: delete the stored results that do not belong to
        `scan_id`.

        If the remaining results differ from the agent's hash, another dump may be requested.
        """
        policy = self._get_or_create_policy(agent, policy_id)
        gone = [
            check for check, (_, of_scan) in policy.results.items() if of_scan != scan_id[:MAX_TEXT_BYTES]
        ]
        for check in gone:
            del policy.results[check]
        self._count -= len(gone)
        policy.is_silent = False
        if policy.hash and not self._record_if_results_match_agent_hash(agent, policy_id, policy, timestamp):
            if policy.requests < MAX_QUICK_REQUESTS:
                policy.next_request_at = 0.0
            self._request_full_results_from_agent(agent, policy_id, policy, False, timestamp)

    def retain_only_listed_policies(self, agent: bytes, policy_ids: set[str]) -> None:
        """Remove all policies of the agent that are not in `policy_ids`."""
        for key in [key for key in self._policies if key[0] == agent and key[1] not in policy_ids]:
            self._count -= len(self._policies.pop(key).results)

    def _get_or_create_policy(self, agent: bytes, policy_id: str) -> AssessedPolicy:
        key = agent, policy_id[:MAX_TEXT_BYTES]
        policy = self._policies.get(key)
        if policy is None:
            policy = self._policies[key] = AssessedPolicy()
        self._policies.move_to_end(key)
        return policy

    def _evict_oldest_policies_over_limit(self) -> None:
        while self._count > MAX_RESULTS or len(self._policies) > MAX_RESULTS:
            _, oldest = self._policies.popitem(last=False)
            self._count -= len(oldest.results)
            self.forgotten += 1

    def _record_if_results_match_agent_hash(
        self, agent: bytes, policy_id: str, policy: AssessedPolicy, timestamp: float
    ) -> bool:
        """Return True if the stored SCA results match the hash that the agent reported.

        A match is saved in the first-time-seen cache, so that the same results raise no alerts after a manager restart.
        """
        if policy.compute_results_hash() != policy.hash:
            return False
        policy.requests, policy.next_request_at = 0, 0.0
        self.seen.add_line(_encode_policy_state(agent, policy_id, policy), agent, timestamp)
        return True

    def _request_full_results_from_agent(
        self, agent: bytes, policy_id: str, policy: AssessedPolicy, wants_summary: bool, timestamp: float
    ) -> None:
        if timestamp < policy.next_request_at or not policy_id.isprintable() or ":" in policy_id:
            return
        policy.next_request_at = timestamp + min(RETRY_S * 2**policy.requests, MAX_RETRY_S)
        policy.requests += 1
        self._requests.append(DumpRequest(agent.decode("latin-1"), policy_id[:MAX_TEXT_BYTES], wants_summary))


def _encode_policy_state(agent: bytes, policy_id: str, policy: AssessedPolicy) -> bytes:
    """Encode the agent, policy id and hashes as a line for the first-time-seen cache, which survives restarts."""
    digest = hashlib.sha256(
        f"{policy_id}\0{policy.hash}\0{policy.file_hash}".encode("utf-8", "surrogateescape")
    )
    return b"sca-state %s %s" % (agent, digest.hexdigest()[:32].encode())
