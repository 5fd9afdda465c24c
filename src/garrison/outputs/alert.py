"""One alert on its way to a destination, and the filter of an output. Pure."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import orjson

from garrison.alerts.json_text import encode_json
from garrison.analysis.patterns.osmatch import compile_match
from garrison.config.outputs.model import OutputFilter
from garrison.history.search.hints import field_hint
from garrison.history.search.lines import parse_alert_line
from garrison.history.search.match import agent_of, build_record_predicate, level_of
from garrison.history.search.values import texts_of
from garrison.query.checks import parse_record_query
from garrison.query.former import has_new_meaning, is_evaluable, parse_legacy_query
from garrison.query.syntax import Condition, QueryError, iter_clauses

_COMPLIANCE = ("pci_dss", "cis", "gdpr", "gpg13", "hipaa", "nist_800_53", "tsc")
TEST_OFFSET = -1


@dataclass(slots=True)
class OutgoingAlert:
    """An alert. Its texts come from logs, so a destination must escape them."""

    id: str
    """Unique in the cluster, and the same for each try, so that a receiver can drop repeats."""
    offset: int
    """The first byte in its alert file; TEST_OFFSET for a test alert."""
    at: datetime
    """The alert's time, in the zone of the node."""
    line: bytes
    """The JSON text to send: valid UTF-8, without repeated keys and without a newline."""
    decoded: dict[str, Any] | None = None

    @property
    def fields(self) -> dict[str, Any]:
        """The object of alerts.json. It is decoded at its first use, because fast destinations need only `line`."""
        if self.decoded is None:
            self.decoded = orjson.loads(self.line)
        return self.decoded

    def text(self, path: str) -> str:
        """Return the member at `a.b` as text, a list with commas; an empty text if there is none."""
        return ",".join(texts_of(self.fields, path))

    @property
    def level(self) -> int:
        """The rule's level, from 0 to 16."""
        return level_of(self.fields)

    @property
    def groups(self) -> list[str]:
        """The groups as the rule names them, with those for compliance."""
        more = [
            f"{name}_{requirement}"
            for name in _COMPLIANCE
            for requirement in texts_of(self.fields, f"rule.{name}")
        ]
        return texts_of(self.fields, "rule.groups") + more

    @property
    def rule_ids(self) -> list[str]:
        """The id of the rule; for a Sigma alert, those of all its rules."""
        match self.fields:
            case {"rule": {"sigma": list(matches)}}:
                return [text for sigma_match in matches for text in texts_of(sigma_match, "id")]
        return texts_of(self.fields, "rule.id")

    @property
    def host(self) -> str:
        """The sender as in alerts.log: `(web01) 10.0.0.5` for an agent, else a host name."""
        if agent_of(self.fields) == "000":
            return self.text("predecoder.hostname") or self.text("manager.name")
        return f"({self.text('agent.name')}) {self.text('agent.ip') or 'any'}"

    @property
    def origin(self) -> str:
        """Sender and log as in alerts.log: `(web01) 10.0.0.5->/var/log/auth.log`."""
        return f"{self.host}->{self.text('location')}"


def decode_alert(line: bytes, identity: str, offset: int) -> OutgoingAlert | None:
    """Return the alert of a line, with U+FFFD for invalid bytes; None if the line is no alert."""
    try:
        try:
            fields = orjson.loads(line)
            text = orjson.dumps(fields)
        except (ValueError, TypeError):
            fields = parse_alert_line(line.decode("utf-8", "replace").encode())
            fields = orjson.loads(encode_json(fields).decode("utf-8", "replace"))
            text = orjson.dumps(fields)
        if "event_id" in fields:  # the same on each node that got the event
            identity = f"{fields['event_id']}-{fields['rule']['id']}"
        return OutgoingAlert(identity, offset, datetime.fromisoformat(fields["timestamp"]), text, fields)
    except (ValueError, TypeError, KeyError):
        return None


def make_test_alert(output: str, node_name: str, host_name: str, at: datetime) -> OutgoingAlert:
    """Return the alert of `garrison outputs test`; `at` is in the zone of the node."""
    fields = {
        "timestamp": f"{at:%Y-%m-%dT%H:%M:%S}.{at.microsecond // 1000:03d}{at:%z}",
        "rule": {"level": 3, "description": "Test alert of Garrison.", "id": "0", "groups": ["output_test"]},
        "agent": {"id": "000", "name": host_name},
        "manager": {"name": host_name},
        "id": f"{int(at.timestamp())}.0",
        "full_log": f"This is a test of the output {output} on the node {node_name}.",
        "decoder": {},
        "location": "garrison-outputs",
    }
    identity = f"{node_name}-test-{at:%Y%m%d%H%M%S%f}"
    return OutgoingAlert(identity, TEST_OFFSET, at, orjson.dumps(fields))


AlertTest = Callable[[OutgoingAlert], bool]


class QueryTest:
    """The test of an output's query. It notes which of the query's fields no alert has had.

    An invalid query that 0.3.0 accepted keeps its former meaning, and `problem` says so. If that cannot be evaluated,
    `is_usable` is False: the test then accepts every alert, and the output must hold them back.
    """

    def __init__(self, query: str) -> None:
        self.problem, self.has_new_meaning = "", False
        condition: Condition | None
        try:
            condition = parse_record_query(query)
            self.has_new_meaning = has_new_meaning(query, condition)
        except QueryError as error:
            former = parse_legacy_query(query)
            condition = former if former is not None and is_evaluable(former) else None
            effect = "alerts wait" if condition is None else "it is read as in release 0.3.0"
            self.problem = f"its <query> is invalid, so {effect} until you correct it ({error})"
        self.is_usable = condition is not None
        self._matches = build_record_predicate(condition) if condition else lambda fields: True
        self._unseen = (
            list(dict.fromkeys(clause.field for clause in iter_clauses(condition))) if condition else []
        )
        self._tested = 0

    def __call__(self, alert: OutgoingAlert) -> bool:
        """Return True when the alert matches."""
        self._tested += 1
        if self._unseen:
            self._unseen = [field for field in self._unseen if not texts_of(alert.fields, field)]
        return self._matches(alert.fields)

    @property
    def hint(self) -> str:
        """A sentence about a field that may be misspelled; empty when there is none."""
        if not (self._unseen and self._tested):
            return ""
        return field_hint(self._unseen[0], f"the {self._tested} alerts that its query has tested")


def make_filter_predicates(wanted: OutputFilter) -> list[AlertTest]:
    """Return the tests that an alert must pass, the cheap ones first."""
    tests: list[AlertTest] = []
    if wanted.min_level:
        tests.append(lambda alert: alert.level >= wanted.min_level)
    if wanted.needs_mail_flag:
        tests.append(lambda alert: alert.text("rule.mail") == "true")
    if wanted.rule_ids:
        tests.append(lambda alert: any(rule_id in wanted.rule_ids for rule_id in alert.rule_ids))
    if wanted.group_names:
        tests.append(lambda alert: not wanted.group_names.isdisjoint(alert.groups))
    if wanted.group_pattern:
        tests.append(
            _make_match_predicate(
                wanted.group_pattern, lambda alert: [*(g := alert.groups), ",".join(g) + ","]
            )
        )
    if wanted.location:
        tests.append(
            _make_match_predicate(wanted.location, lambda alert: [alert.text("location"), alert.origin])
        )
    if wanted.query:
        tests.append(QueryTest(wanted.query))
    return tests


def _make_match_predicate(pattern: str, spellings: Callable[[OutgoingAlert], list[str]]) -> AlertTest:
    """Return a test for an OS_Match on any of several texts. With `!` in front, none of them may match."""
    match = compile_match(pattern.encode())
    combine = all if match.is_negated else any
    return lambda alert: combine(match.test(text.encode()) for text in spellings(alert))
