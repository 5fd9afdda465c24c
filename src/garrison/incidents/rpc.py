"""The typed requests about incidents. The master answers them. Pure.

A user with rights for some agents sees only their activities, and an incident only if it has such an activity. That
user can change only incidents whose hosts are all permitted.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Literal

from msgspec import Meta, Struct

from garrison.access.past_rights import Restriction
from garrison.cluster.audit.changes import MAX_DESCRIPTION_CHARS, Kind
from garrison.core.log import join_first, printable
from garrison.core.rpc import A, Name, SignedRequest, Via, rpc
from garrison.incidents.model import Amount, Host, Incident, Moment, Text
from garrison.incidents.work import Note, NoteText, Status, Verdict, Work

MAX_LISTED = 200
"""Incidents on one page, and in one change."""
MAX_SUMMARY_NAMES = 5
"""Hosts, addresses and accounts that a summary names."""

UNKNOWN_INCIDENT, STALE_REVISION, INCIDENT_FORBIDDEN, INVALID_CHANGE = 6101, 6102, 6103, 6104
INCIDENTS_OFF = 6105

ChangeKind = Literal["queued", "grew", "reopened", "merged", "work", "repeated"]
"""A change that outputs can report. `grew` means a new rule or host, and `merged` is given for both incidents.

A new master reports recent incidents as `repeated`, because the last one may not have delivered them.
"""


class IncidentSummary(Struct, frozen=True, kw_only=True):
    """One row of the queue. `is_partial` is True if the user may not see all its hosts."""

    id: Amount
    score: float
    title: Text
    rule_id: Text = ""
    """The rule whose description is the title."""
    level: Amount
    first_at: Moment
    last_at: Moment
    alert_count: Amount
    rule_count: Amount
    host_count: Amount
    hosts: Sequence[Host]
    addresses: Sequence[Text]
    accounts: Sequence[Text]
    work: Work
    is_partial: bool = False
    may_have_more_hosts: bool = False
    """True if `host_count` is a lower bound."""


class IncidentPage(Struct, frozen=True, kw_only=True):
    """A page of incidents. `statuses` counts the matches without the filter by status.

    Each entry of `gaps` says why incidents may be missing or late, such as a node whose alerts are not read.
    """

    items: Sequence[IncidentSummary]
    total: Amount
    statuses: dict[Status, Amount]
    gaps: Sequence[str] = ()


class IncidentDetail(Struct, frozen=True, kw_only=True):
    """One incident in full. If it was merged, `incident.merged_into` names the incident that goes on."""

    incident: Incident
    work: Work
    notes: Sequence[Note]
    is_partial: bool = False
    gaps: Sequence[str] = ()


class ChangeFailure(Struct, frozen=True):
    """The reason why one incident was not changed. `code` is one of this module's error codes."""

    code: int
    text: str


class ChangeOutcome(Struct, frozen=True):
    """The new state of each changed incident, and the failure of each other one."""

    changed: dict[int, Work]
    failed: dict[int, ChangeFailure] = {}


class IncidentRequest(SignedRequest[A], frozen=True, kw_only=True):
    """Base class of the requests that depend on the user's rights."""

    restriction: Restriction | None = None
    """The policies of a user with rights for some agents. A list of these agents might not fit into a message."""


@rpc("incidents", Via.MASTER)
class ListIncidents(IncidentRequest[IncidentPage], frozen=True, kw_only=True):
    """List the queued incidents and those that somebody worked on. An empty value does not filter."""

    statuses: Annotated[Sequence[Status], Meta(max_length=3)] = ()
    verdict: Verdict = ""
    owner: Name | None = None
    """An empty name selects the incidents without an owner."""
    host: Text = ""
    """The id or name of an agent."""
    address: Text = ""
    account: Text = ""
    rule_id: Text = ""
    text: Text = ""
    since: Moment = 0
    until: Moment = 0
    sort: Literal["score", "id", "first_at", "last_at", "alert_count", "owner", "status"] = "score"
    is_descending: bool = True
    offset: Amount = 0
    limit: Annotated[int, Meta(ge=1, le=MAX_LISTED)] = 50


@rpc("incident", Via.MASTER)
class ShowIncident(IncidentRequest[IncidentDetail], frozen=True, kw_only=True):
    """Return one incident. It is refused with UNKNOWN_INCIDENT if it does not exist or the user sees none of it."""

    id: Amount


@rpc("change_incidents", Via.MASTER, 20)
class ChangeIncidents(IncidentRequest[ChangeOutcome], frozen=True, kw_only=True):
    """Change status, verdict or owner of some incidents, add a note to them, or both. None leaves a value as it is."""

    revisions: Annotated[dict[int, Amount], Meta(min_length=1, max_length=MAX_LISTED)]
    """The revision that the user saw, for each incident id.

    A note alone does not need the current one. New activities make only the closing fail.
    """
    key: Annotated[str, Meta(min_length=1, max_length=64)]
    """A random text. A repeat with the same key, as after a failover, succeeds and changes nothing."""
    status: Status | None = None
    verdict: Verdict | None = None
    owner: Name | None = None
    note: NoteText = ""
    note_kind: Literal["note", "response"] = "note"


@rpc("merge_incidents", Via.MASTER, 20)
class MergeIncidents(IncidentRequest[ChangeOutcome], frozen=True, kw_only=True):
    """Move the activities and notes of the other incidents in `revisions` into `target`, all or none."""

    target: Amount
    revisions: Annotated[dict[int, Amount], Meta(min_length=2, max_length=MAX_LISTED)]
    key: Annotated[str, Meta(min_length=1, max_length=64)]


def build_audit_log_entry(request: object, response: object) -> tuple[Kind, str] | None:
    """Return the kind and text of the audit entry for work on incidents, or None. A note's text stays out of it."""
    match request, response:
        case ChangeIncidents() as change, ChangeOutcome(changed) if changed:
            values = {"status": change.status, "verdict": change.verdict, "owner": change.owner}
            parts = [f"{name}={printable(value, 60)}" for name, value in values.items() if value is not None]
            parts += [change.note_kind] if change.note else []
            return "incident changed", f"{_format_ids(changed)}: {', '.join(parts)}"[:MAX_DESCRIPTION_CHARS]
        case MergeIncidents(target=target), ChangeOutcome(changed) if changed:
            return "incidents merged", f"{_format_ids(changed.keys() - {target})} -> #{target}"
    return None


def _format_ids(ids: Iterable[int]) -> str:
    return join_first([f"#{number}" for number in sorted(ids)], 15)
