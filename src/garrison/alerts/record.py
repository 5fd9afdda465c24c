"""Formats verdicts as the records of a node's files. The core does the work; this module tells it what Python knows.

    Verdicts ─▶ RecordFormatter ─▶ Records: one text for each file, and the batches of the spool

Source: docs/protocol/alerts.md.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import tzinfo
from typing import Any, NamedTuple

from garrison.alerts.json_text import decode_json, encode_json
from garrison.alerts.labels import Labels
from garrison.alerts.plan import SinkPlan
from garrison.alerts.render import LINE_END, format_fim_lines, format_timestamp
from garrison.alerts.rotation import (
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    FIREWALL_TEXT,
    OutputStream,
)
from garrison.alerts.spool_record import AGE_FIELD, FIELD_COLUMNS, HASH_FIELDS, SpoolBatch, pick_column_values
from garrison.alerts.stored_text import encode_log_text
from garrison.analysis.core_faults import log_core_fault
from garrison.analysis.event import MitreMark, RuleInfo, Verdict
from garrison.analysis.native import RecordWriter, Verdicts

_STREAMS = (ALERTS_JSON, ALERTS_TEXT, ARCHIVES_JSON, ARCHIVES_TEXT, FIREWALL_TEXT)
_COLUMNS = [[name.encode() for name in names] for names in (*FIELD_COLUMNS.values(), HASH_FIELDS)]

RuleTest = Callable[[RuleInfo], bool]


def null_agent_ip_lookup(agent_id: str) -> str | None:
    """Return None for every agent.

    This default address lookup makes alerts take the agent's IP address from the event's location.
    """
    return None


def null_agent_labels_lookup(agent_id: str) -> Labels | None:
    """Return None for every agent. This is the default label lookup, with which alerts have no agent labels."""
    return None


def null_mitre_lookup(rule_annotation: MitreMark) -> dict[str, list[str]] | None:
    """Return None for every rule. This is the default ATT&CK lookup, with which alerts have no `mitre` object."""
    return None


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """The node names and lookup functions needed to build alerts.

    `manager_name` is the full host name. If `cluster_name` is None, alerts have no `cluster` object. `agent_ip` and
    `labels` return an agent's last known address and its visible labels. `mitre` returns the `mitre` object for a
    rule's ATT&CK ids.
    """

    manager_name: str
    cluster_name: str | None = None
    node_name: str | None = None
    agent_ip: Callable[[str], str | None] = null_agent_ip_lookup
    labels: Callable[[str], Labels | None] = null_agent_labels_lookup
    mitre: Callable[[MitreMark], dict[str, list[str]] | None] = null_mitre_lookup
    customer: Callable[[str], str] = lambda agent_id: ""


class Records(NamedTuple):
    """The records of a batch. `levels` and `times` have one entry for each alert."""

    files: dict[OutputStream, bytes]
    """The text for each file, which may be empty. That of alerts.json is there even if the file is disabled."""
    spool: list[SpoolBatch]
    levels: list[int]
    times: list[float]
    responders: list[list[tuple[Verdict, bytes]]]
    """The verdicts whose rule can trigger a response, with their alert lines. Each list has the layers of one event."""
    failures: int
    """The number of events whose records could not be formatted."""


class RecordSource:
    """Answers the questions of the core's `RecordWriter`. An exception costs one event its records."""

    def __init__(self, context: Context, zone: tzinfo | None) -> None:
        self._context = context
        self._zone = zone

    def describe_agent(
        self, agent_id: bytes
    ) -> tuple[bytes | None, list[tuple[bytes, bytes]] | None, bytes | None]:
        """Return an agent's address, labels and customer. The core asks again only after `forget_agent`."""
        identity = agent_id.decode("utf-8", "surrogateescape")
        address, labels = self._context.agent_ip(identity), self._context.labels(identity)
        return (
            None if address is None else encode_log_text(address),
            None
            if labels is None
            else [(encode_log_text(name), encode_log_text(value)) for name, value in labels],
            encode_log_text(self._context.customer(identity)) or None,
        )

    def describe_mitre(
        self, ids: tuple[bytes, ...], pairs: Sequence[tuple[bytes, bytes]]
    ) -> tuple[bytes, list[bytes] | None] | None:
        """Return the `mitre` object of a rule as JSON, and its techniques. The core asks once for each rule."""
        if (mitre := self._context.mitre(MitreMark(ids=ids, pairs=tuple(pairs)))) is None:
            return None
        return encode_json(mitre), list(map(encode_log_text, mitre["id"])) if "id" in mitre else None

    def format_time(self, second: int) -> bytes:
        """Return a Unix time as the text files show it."""
        return format_timestamp(second, self._zone)

    def encode_syscheck(self, syscheck: Mapping[str, Any]) -> bytes:
        """Return the `syscheck` object of a file integrity event as JSON."""
        return encode_json(dict(syscheck))

    def format_syscheck_lines(self, syscheck: Mapping[str, Any]) -> bytes:
        """Return the lines of a `syscheck` object in alerts.log."""
        return LINE_END.join(format_fim_lines(syscheck)) + LINE_END

    def list_syscheck_fields(
        self, syscheck: Mapping[str, Any], age_ms: int | None
    ) -> tuple[list[bytes | None], bytes]:
        """Return the values of the spool's columns for a `syscheck` object, and all its fields as JSON."""
        members = {f"syscheck.{name}": value for name, value in syscheck.items()}
        if age_ms is not None:
            members[AGE_FIELD] = str(age_ms)
        return pick_column_values(members), encode_json(members)


class RecordFormatter:
    """Formats the records for the outputs of `plan`. The text files show times in `zone`, or else in the system's."""

    def __init__(self, plan: SinkPlan, context: Context, zone: tzinfo | None = None) -> None:
        cluster, node = (
            None if name is None else encode_log_text(name)
            for name in (context.cluster_name, context.node_name)
        )
        names = encode_log_text(context.manager_name), cluster, node
        self._writer = RecordWriter(plan, names, _COLUMNS, RecordSource(context, zone))

    def format_batch(self, verdicts: Verdicts, offset: int, can_respond: RuleTest | None = None) -> Records:
        """Return the records of a batch whose first alert will stand at `offset`. An event that fails is logged.

        `can_respond` selects the `responders`. It is asked once for each rule, until another object takes its place.
        """
        batch = self._writer.write(verdicts, offset, can_respond)
        for row in (failures := batch["failures"]):
            log_core_fault(
                "The records of an event could not be formatted",
                row["fault"],
                row["location"],
                row["full_log"],
            )
        texts = dict(zip(_STREAMS, batch["files"], strict=True))
        spool = [SpoolBatch(**row) for row in batch["spool"]]
        return Records(texts, spool, batch["levels"], batch["times"], batch["responders"], len(failures))

    def forget_agent(self, agent_id: str) -> None:
        """Look up the agent's address and labels again for its next alert, because they have changed."""
        self._writer.forget_agent(encode_log_text(agent_id))

    def format_alert(self, verdict: Verdict, alert_id: str) -> bytes:
        """Return the JSON line of any verdict; `alert_id` is `SECONDS.OFFSET`. A rule level of 0 is omitted."""
        return self._writer.format_alert(verdict, alert_id)


def build_logtest_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Build the alert object that logtest shows. Invalid UTF-8 appears as with `surrogateescape`.

    Unlike in real alerts, a rule level of 0 is included, as the last field of `rule`.
    """
    alert: dict[str, Any] = decode_json(RecordFormatter(SinkPlan(), context).format_alert(verdict, alert_id))
    if verdict.rule is not None and verdict.rule.level == 0:
        alert["rule"]["level"] = 0
    return alert
