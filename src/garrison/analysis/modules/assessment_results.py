"""Keeps the results of configuration assessments, and decides when to request all results from an agent. Pure.

    agent    summary, first_scan, hash H       no checks yet
    manager  H differs from the hash of its own results  ->  #!-sca-dump:POLICY:1
    agent    all checks, dump_end, summary with force_alert

    agent    the checks that changed, summary  ->  #!-sca-dump:POLICY:0 if the hash differs; the answer has no summary

An agent answers every request, so the manager sends one and waits for its `dump_end`. Each known state of a policy is
stored as a first-seen line. After a restart of the manager, a dump of a known state raises no alerts.
Source: docs/protocol/host-states.md 5.
"""

from __future__ import annotations

import hashlib
from collections import OrderedDict, deque
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from garrison.analysis.memory import FirstSeenLines

MAX_RESULTS = 200_000
"""Results of all agents."""
MAX_CHECKS = 5_000
"""Checks of one policy; the longest known ones have about 400."""
MAX_TEXT_BYTES = 128
"""Length of ids and results."""
MAX_REQUESTS = 10_000
"""Requests that were not yet sent."""
MAX_QUICK_REQUESTS = 3
"""Dumps without the agent's hash before a pause."""
RETRY_S, MAX_RETRY_S = 600.0, 6 * 3600.0
"""Pause between requests."""
RECALL_AFTER_S = 1.0
"""After this silence the agent may have been at another node."""

NOT_APPLICABLE = "not applicable"


class DumpRequest(NamedTuple):
    """A request for all results of a policy; `is_first` also asks for a summary after them."""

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
    """True while results arrive that were already known before a restart."""
    requests: int = 0
    next_request_at: float = 0.0
    heard_at: float = 0.0

    def digest(self) -> str:
        """Return the hash that the agent computes over the same results."""
        checks = sorted(self.results, key=lambda check: (len(check), check))
        texts = (self.results[check][0] for check in checks)
        shown = ":".join("" if text == NOT_APPLICABLE else text for text in texts)
        return hashlib.sha256(shown.encode("utf-8", "surrogateescape")).hexdigest()


class FormerStates(Protocol):
    """The reports of agents at all nodes. Times are Unix seconds."""

    def policy(self, agent: bytes, policy_id: str, after: float, at: float) -> AssessedPolicy:
        """Return the results and hashes that were valid just before `at`, and that changed after `after`."""
        ...

    def has_finding(self, agent: bytes, text: bytes, at: float) -> bool:
        """Return True when the agent reported this text of rootcheck before `at`."""
        ...


class Results:
    """The policies of all agents; bounded, the oldest are dropped first."""

    def __init__(self, seen: FirstSeenLines) -> None:
        self._policies: OrderedDict[tuple[bytes, str], AssessedPolicy] = OrderedDict()
        self._count = 0
        self._requests: deque[DumpRequest] = deque(maxlen=MAX_REQUESTS)
        self.seen = seen
        self.forgotten = 0

    def take_requests(self) -> list[DumpRequest]:
        """Return the requests to agents since the last call."""
        requests = list(self._requests)
        self._requests.clear()
        return requests

    def recall(self, former: FormerStates, agent: bytes, policy_id: str, at: float) -> None:
        """Take over the results that the agent sent to other nodes, or before a restart."""
        policy = self._get_or_create_policy(agent, policy_id)
        heard_at, policy.heard_at = policy.heard_at, at
        if at - heard_at <= RECALL_AFTER_S:
            return
        stored = former.policy(agent, policy_id, heard_at, at)
        if stored.hash:
            policy.hash, policy.file_hash = stored.hash[:MAX_TEXT_BYTES], stored.file_hash[:MAX_TEXT_BYTES]
        for check, (result, scan) in stored.results.items():
            self.check(agent, policy_id, check, result, scan)
        self._evict_oldest()

    def check(
        self, agent: bytes, policy_id: str, check: str, result: str, scan: str
    ) -> tuple[bool, str | None]:
        """Return (True if the result changed, previous result); the second is None for a new check."""
        policy = self._get_or_create_policy(agent, policy_id)
        check, result = check[:MAX_TEXT_BYTES], result[:MAX_TEXT_BYTES]
        before = policy.results.get(check)
        if before is None:
            if len(policy.results) >= MAX_CHECKS:
                return False, None
            self._count += 1
        policy.results[check] = (result, scan[:MAX_TEXT_BYTES])
        self._evict_oldest()
        former = before[0] if before is not None else None
        return former != result and not policy.is_silent, former

    def summary(
        self, agent: bytes, policy_id: str, hashes: tuple[str, str], is_first: bool, at: float
    ) -> str:
        """Store a summary and return the hash of the previous one. `hashes` belong to the results and to the policy's
        file.
        """
        policy = self._get_or_create_policy(agent, policy_id)
        before, is_new_file = policy.hash, policy.file_hash not in ("", hashes[1])
        policy.hash, policy.file_hash = (digest[:MAX_TEXT_BYTES] for digest in hashes)
        if not is_new_file and self._is_settled(agent, policy_id, policy, at):
            return before
        policy.is_silent = not policy.results and self.seen.knows(
            _encode_policy_state(agent, policy_id, policy)
        )
        self._request_dump(agent, policy_id, policy, (is_first or is_new_file) and not policy.is_silent, at)
        return before

    def end_dump(self, agent: bytes, policy_id: str, scan: str, at: float) -> None:
        """Remove the results that are not from this scan, because a dump contains all existing checks."""
        policy = self._get_or_create_policy(agent, policy_id)
        gone = [check for check, (_, of_scan) in policy.results.items() if of_scan != scan[:MAX_TEXT_BYTES]]
        for check in gone:
            del policy.results[check]
        self._count -= len(gone)
        policy.is_silent = False
        if policy.hash and not self._is_settled(agent, policy_id, policy, at):
            if policy.requests < MAX_QUICK_REQUESTS:
                policy.next_request_at = 0.0
            self._request_dump(agent, policy_id, policy, False, at)

    def keep_only(self, agent: bytes, policy_ids: set[str]) -> None:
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

    def _evict_oldest(self) -> None:
        while self._count > MAX_RESULTS or len(self._policies) > MAX_RESULTS:
            _, oldest = self._policies.popitem(last=False)
            self._count -= len(oldest.results)
            self.forgotten += 1

    def _is_settled(self, agent: bytes, policy_id: str, policy: AssessedPolicy, at: float) -> bool:
        """Return True if the results equal the agent's; this state is then remembered over a restart."""
        if policy.digest() != policy.hash:
            return False
        policy.requests, policy.next_request_at = 0, 0.0
        self.seen.add(_encode_policy_state(agent, policy_id, policy), agent, at)
        return True

    def _request_dump(
        self, agent: bytes, policy_id: str, policy: AssessedPolicy, is_first: bool, at: float
    ) -> None:
        if at < policy.next_request_at or not policy_id.isprintable() or ":" in policy_id:
            return
        policy.next_request_at = at + min(RETRY_S * 2**policy.requests, MAX_RETRY_S)
        policy.requests += 1
        self._requests.append(DumpRequest(agent.decode("latin-1"), policy_id[:MAX_TEXT_BYTES], is_first))


def _encode_policy_state(agent: bytes, policy_id: str, policy: AssessedPolicy) -> bytes:
    """Return the state of a policy as a first-seen line."""
    digest = hashlib.sha256(
        f"{policy_id}\0{policy.hash}\0{policy.file_hash}".encode("utf-8", "surrogateescape")
    )
    return b"sca-state %s %s" % (agent, digest.hexdigest()[:32].encode())
