"""Answers the questions of analysts from the ledger, and checks their changes, within their rights. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from msgspec.structs import replace

from garrison.access.past_rights import PastRights
from garrison.core.errors import Refused
from garrison.core.rpc import encode
from garrison.core.text import fold_case
from garrison.incidents.grouping.score import score_incident
from garrison.incidents.live.case import STATUSES, TEXT_KINDS, Case
from garrison.incidents.live.ledger import Ledger, plan_work
from garrison.incidents.live.situation import describe_situation
from garrison.incidents.model import MAX_ACTIVITIES, Activity, Incident
from garrison.incidents.rpc import (
    INCIDENT_FORBIDDEN,
    INVALID_CHANGE,
    STALE_REVISION,
    UNKNOWN_INCIDENT,
    AddAlerts,
    ChangeFailure,
    ChangeIncidents,
    IncidentDetail,
    IncidentPage,
    IncidentSummary,
    ListIncidents,
    MergeIncidents,
    SplitIncident,
)

MAX_NOTES_BYTES = 300 << 10
"""The notes of one incident as JSON. A further note is refused."""
MAX_PART_BYTES = 450 << 10
"""The activities or the notes in one answer, so that it fits into a message between nodes. A gap names the rest."""

FILTER_GAP = "the filter may miss incidents that are too large to list all their values: search the alerts"
COMPUTERS_GAP = "the incident may have more computers than it lists: search the alerts"

Rights = PastRights | None
"""The permitted agents and periods; None for all."""

_SORT_KEYS: dict[str, Callable[[IncidentSummary], Any]] = {
    "score": lambda row: row.score,
    "id": lambda row: row.id,
    "first_at": lambda row: row.first_at,
    "last_at": lambda row: row.last_at,
    "alert_count": lambda row: row.alert_count,
    "owner": lambda row: row.work.owner.lower(),
    "status": lambda row: STATUSES.index(row.work.status),
}


def is_covered(incident: Incident, rights: PastRights) -> bool:
    """Return True if the rights hold for all activities of the incident."""
    return all(rights.covers(item.host.agent_id, *item.span_ms) for item in incident.activities)


def _list_visible_activities(case: Case, rights: PastRights) -> list[Activity]:
    """Return the permitted activities. One that spans a change of groups shrinks to its last or its first alert."""
    visible = []
    for item in case.incident.activities:
        agent_id, (first_ms, last_ms) = item.host.agent_id, item.span_ms
        if rights.covers(agent_id, first_ms, last_ms):
            visible.append(item)
        elif rights.covers(agent_id, last_ms, last_ms):
            description = f"Rule {item.rule_id}"  # the stored one has values of the first alert
            visible.append(
                replace(
                    item,
                    first_at=item.last_at,
                    count=1,
                    accounts=(),
                    computers=("",),
                    description=description,
                )
            )
        elif rights.covers(agent_id, first_ms, first_ms):
            visible.append(replace(item, last_at=item.first_at, count=1, accounts=(), computers=("",)))
    return visible


def _restrict(case: Case, rights: Rights) -> Case | None:
    """Return the case itself, a view without any trace of the other hosts, or None if the user sees nothing."""
    if rights is None:
        return case
    if not (activities := _list_visible_activities(case, rights)):
        return None
    if activities == case.incident.activities and is_covered(case.incident, rights):
        return case
    # The queue is read every ten seconds, and a view costs a score and a summary.
    for view in tuple(case.views):
        if view.incident.activities == activities:
            return view
    case.views.append(view := _build_view(case, activities))
    return view


def _build_view(case: Case, activities: list[Activity]) -> Case:
    incident = replace(
        case.incident,
        activities=activities,
        links=(),
        unlisted_count=0,
        has_unlisted_hosts=False,
        score=0.0,
        news_count=0,
        customer_news_count=0,
        news=(),
    )
    incident.score, incident.reasons = score_incident(incident)
    notes = tuple(note for note in case.notes if note.kind in ("status", "verdict", "owner"))
    return Case(
        incident=incident, work=replace(case.work, title="", tags=()), notes=notes, opened_at=case.opened_at
    )


def list_incidents(cases: Iterable[Case], request: ListIncidents, rights: Rights, now: float) -> IncidentPage:
    """Return one page of the queue, with a gap if the filter may have missed an incident."""
    statuses, rows, may_miss, views = dict.fromkeys(STATUSES, 0), [], False, []
    for case in cases:
        is_wanted = case.is_listed and request.customer in (None, case.incident.customer)
        view = _restrict(case, rights) if is_wanted else None
        if view is None:
            continue
        views.append(view)
        has_status = not request.statuses or view.work.status in request.statuses
        if _matches(view, request) or (rights is None and _matches_internal_note(view, request)):
            statuses[view.work.status] += 1
            if has_status:
                rows.append(view.summary if view is case else replace(view.summary, is_partial=True))
        elif has_status and not may_miss:
            may_miss = _matches(view, _drop_undecidable_filters(request, view.incident))
    sort_key = _SORT_KEYS[request.sort]
    rows.sort(key=lambda row: (sort_key(row), row.id), reverse=request.is_descending)
    items = rows[request.offset : request.offset + request.limit]
    if len(encode(items)) > 2 * MAX_PART_BYTES:
        items = [replace(row, hosts=row.hosts[:1], addresses=(), accounts=()) for row in items]
    since = request.situation_since
    return IncidentPage(
        items=items,
        total=len(rows),
        statuses=statuses,
        gaps=[FILTER_GAP] * may_miss,
        situation=None if since is None else describe_situation(views, since, now),
    )


def _drop_undecidable_filters(request: ListIncidents, incident: Incident) -> ListIncidents:
    """Return the request without the filters whose value may be among those that the incident does not list."""
    if incident.may_have_more_hosts:
        is_listed = request.host.isdigit() and not incident.has_unlisted_hosts
        request = replace(request, host=request.host if is_listed else "", text="")
    if incident.unlisted_count:
        has_all_rules = len({item.rule_id for item in incident.activities}) < MAX_ACTIVITIES * 9 // 10
        request = replace(request, address="", at=0, rule_id=request.rule_id if has_all_rules else "")
    return replace(request, account="", text="") if incident.may_have_more_accounts else request


def _matches(case: Case, request: ListIncidents) -> bool:
    row, activities = case.summary, case.incident.activities
    host, text = request.host, fold_case(request.text.strip())
    return (
        request.verdict in ("", case.work.verdict)
        and request.owner in (None, case.work.owner)
        and (not request.severities or row.severity in request.severities)
        and (not request.tag or request.tag in case.work.tags)
        and (not request.tactic or request.tactic in case.tactics)
        and row.opened_at >= request.opened_since
        and (not request.at or _has_alert(case, request))
        and row.last_at >= request.since
        and (not request.until or row.first_at <= request.until)
        and (not host or host in case.agent_ids or any(item.has_host(host) for item in activities))
        and (not request.address or any(item.address == request.address for item in activities))
        and (not request.account or any(request.account in item.accounts for item in activities))
        and (not request.rule_id or any(item.rule_id == request.rule_id for item in activities))
        and (not text or text.removeprefix("#") == str(row.id) or text in case.words)
    )


def _matches_internal_note(case: Case, request: ListIncidents) -> bool:
    text = fold_case(request.text.strip())
    has_text = bool(text) and any(text in fold_case(note.internal_text) for note in case.notes)
    return has_text and _matches(case, replace(request, text=""))


def _has_alert(case: Case, request: ListIncidents) -> bool:
    """Return True if an activity counts the alert that the request describes, or if it may be an unlisted one."""
    return case.summary.first_at - 1 <= request.at <= case.summary.last_at + 1 and (
        case.incident.unlisted_count > 0
        or any(
            (item.host.agent_id, item.rule_id) == (request.host, request.rule_id)
            and item.first_at - 1 <= request.at <= item.last_at + 1
            for item in case.incident.activities
        )
    )


def show_incident(ledger: Ledger, incident_id: int, rights: Rights) -> IncidentDetail:
    """Return one incident. Raises `Refused` if the user sees none of it."""
    case = ledger.resolve(incident_id)
    view = case and _restrict(case, rights)
    if view is None:
        raise Refused(_describe_unknown(incident_id).text, UNKNOWN_INCIDENT)
    if view.incident.id != incident_id:
        incident = Incident(id=incident_id, merged_into=view.incident.id)
        return IncidentDetail(incident=incident, work=view.work, notes=(), is_partial=view is not case)
    readable = tuple(note for note in view.notes if rights is None or not note.internal_text)
    incident, notes, gaps = view.incident, readable, []
    while len(encode(incident)) > MAX_PART_BYTES:
        ranked = incident.ranked_activities
        kept, rest = ranked[: len(ranked) // 2], ranked[len(ranked) // 2 :]
        unlisted_count = incident.unlisted_count + sum(item.count for item in rest)
        incident = replace(incident, activities=kept, unlisted_count=unlisted_count)
    while len(encode(notes)) > MAX_PART_BYTES:
        notes = notes[len(notes) // 8 + 1 :]
    if incident is not view.incident or notes is not readable:
        gaps.append("the incident is too large to show in full: old notes or minor activities are left out")
    if any(item.may_have_more_computers for item in incident.activities):
        gaps.append(COMPUTERS_GAP)
    return IncidentDetail(
        incident=incident,
        work=view.work,
        notes=notes,
        is_partial=view is not case,
        gaps=gaps,
        host_count=view.summary.host_count,
        opened_at=view.summary.opened_at,
    )


def check_change(
    ledger: Ledger, change: ChangeIncidents, rights: Rights
) -> tuple[list[int], dict[int, ChangeFailure]]:
    """Return the ids that the change would alter, and the failures. The other incidents need no change."""
    altered, failed = [], {}
    is_note_alone = not change.values
    is_closing = change.status == "closed"
    if is_note_alone and not (change.note + change.internal_note).strip():
        raise Refused("The change names no status, verdict, owner, title, tags or note.", INVALID_CHANGE)
    for number, revision in change.revisions.items():
        case = ledger.resolve(number)
        if failure := _check_rights(case, number, rights):
            failed[number] = failure
        elif case is None or case.has_key(change.key):
            continue
        elif failure := (
            None if is_note_alone else _check_revision(case, number, revision, is_closing=is_closing)
        ) or _check_values(case, change):
            failed[number] = failure
        elif change.note or change.internal_note or plan_work(case.work, change) != case.work:
            altered.append(number)
    return altered, failed


def check_merge(
    ledger: Ledger, merge: MergeIncidents, rights: Rights
) -> tuple[bool, dict[int, ChangeFailure]]:
    """Return True if the merge is still to be done, and the failures that forbid it."""
    if merge.target not in merge.revisions:
        raise Refused("The target must be one of the incidents to merge.", INVALID_CHANGE)
    failed = {}
    target = ledger.resolve(merge.target)
    is_repeat = target is not None and target.has_key(merge.key)
    for number, revision in merge.revisions.items():
        case = ledger.resolve(number)
        failure = _check_rights(case, number, rights)
        if failure := failure or (
            _check_revision(case, number, revision) if case and not is_repeat else None
        ):
            failed[number] = failure
        elif case and target and case.incident.customer != target.incident.customer:
            failed[number] = ChangeFailure(INVALID_CHANGE, f"Incident {number} belongs to another customer.")
    return not (is_repeat or failed), failed


def check_regrouping(ledger: Ledger, request: AddAlerts | SplitIncident, rights: Rights) -> None:
    """Raise `Refused` if the user may not add these alerts, or split the incident in this way."""
    case = None
    for number, revision in request.revisions.items():
        case = ledger.resolve(number)
        failure = _check_rights(case, number, rights)
        if case and isinstance(request, SplitIncident):
            failure = failure or _check_revision(case, number, revision)
        if failure:
            raise Refused(failure.text, failure.code)
    if isinstance(request, SplitIncident):
        keys = {item.id for item in case.incident.activities} if case else set()
        if not keys >= set(request.activities):
            raise Refused("The incident has no such activity. Look at it again.", STALE_REVISION)
        if keys == set(request.activities):
            raise Refused("A split must leave an activity in the incident.", INVALID_CHANGE)
        return
    for signal in request.signals:
        period = round(signal.first_at * 1000), round(signal.last_at * 1000)
        if rights is not None and not rights.covers(signal.host.agent_id, *period):
            raise Refused("An alert is from a host for which you lack the right.", INCIDENT_FORBIDDEN)
    customers = {signal.customer for signal in request.signals} | (
        {case.incident.customer} if case else set()
    )
    if len(customers) > 1:
        raise Refused("An incident cannot have the alerts of two customers.", INVALID_CHANGE)


def _describe_unknown(number: int) -> ChangeFailure:
    return ChangeFailure(UNKNOWN_INCIDENT, f"Incident {number} does not exist.")


def _check_rights(case: Case | None, number: int, rights: Rights) -> ChangeFailure | None:
    if case is None or (rights is not None and not _list_visible_activities(case, rights)):
        return _describe_unknown(number)
    if rights is not None and not is_covered(case.incident, rights):
        return ChangeFailure(INCIDENT_FORBIDDEN, f"Incident {number} has hosts for which you lack the right.")
    return None


def _check_revision(
    case: Case, number: int, revision: int, *, is_closing: bool = False
) -> ChangeFailure | None:
    """Return a failure if the user has not seen the last work or, for a closing, the newest activity."""
    if case.incident.id != number:
        return ChangeFailure(
            STALE_REVISION, f"Incident {number} was merged into incident {case.incident.id}."
        )
    if not case.worked_revision <= revision <= case.work.revision:
        return ChangeFailure(
            STALE_REVISION, f"Incident {number} was changed in the meantime. Look at it again."
        )
    if is_closing and revision < case.work.revision:
        return ChangeFailure(STALE_REVISION, f"Incident {number} has a new activity. Look at it again.")
    return None


def _check_values(case: Case, change: ChangeIncidents) -> ChangeFailure | None:
    if change.verdict and plan_work(case.work, change).status != "closed":
        return ChangeFailure(INVALID_CHANGE, "Only a closed incident has a verdict.")
    if (change.note or change.internal_note) and len(
        encode([note for note in case.notes if note.kind in TEXT_KINDS])
    ) > MAX_NOTES_BYTES:
        return ChangeFailure(INVALID_CHANGE, f"Incident {case.incident.id} has no room for further notes.")
    return None
