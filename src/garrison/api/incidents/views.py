"""The operations that list, show, change and merge incidents. The master answers them, within the caller's agents."""

from __future__ import annotations

import secrets
from functools import cache, partial
from typing import Annotated, Any, Literal, TypeVar, get_args

from msgspec import Meta, Struct, to_builtins
from msgspec.structs import asdict, replace

from garrison.access.past_rights import build_restriction
from garrison.api.alerts.filter import parse_time_value
from garrison.api.alerts.scope import build_past_rights, find_agent_scope
from garrison.api.http import formats
from garrison.api.http.envelope import ApiReply, Failures, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.incidents.items import (
    build_detail_item,
    build_situation_item,
    build_summary_item,
    build_work_item,
)
from garrison.api.incidents.report import format_report
from garrison.api.incidents.story import StoryReader
from garrison.api.ports import Api
from garrison.core.errors import PeerError, Refused
from garrison.core.log import printable
from garrison.core.rpc import Document, validate_and_convert
from garrison.core.severity import Severity
from garrison.incidents.live.answers import is_covered
from garrison.incidents.model import MAX_TEXT_CHARS, Incident
from garrison.incidents.rpc import (
    INCIDENT_FORBIDDEN,
    INVALID_CHANGE,
    MAX_LISTED,
    UNKNOWN_INCIDENT,
    ChangeIncidents,
    ChangeOutcome,
    IncidentDetail,
    IncidentRequest,
    ListIncidents,
    MergeIncidents,
    ShowIncident,
)
from garrison.incidents.work import MAX_NOTE_CHARS, MAX_TAG_CHARS, MAX_TAGS, Status, Verdict
from garrison.registry.group_settings import NO_SETTINGS
from garrison.web.answers.incidents import (
    INCIDENTS,
    DetailItem,
    IncidentQueue,
    Story,
    WorkItem,
)
from garrison.web.answers.results import Listed

READ, UPDATE = "agent:read", "incident:update"
MARKDOWN = "text/markdown; charset=utf-8"
MAX_ID = (1 << 53) - 1

R = TypeVar("R", bound=IncidentRequest[Any])

IncidentId = Annotated[int, Meta(ge=1, le=MAX_ID, description="the number of an incident")]
Key = Annotated[
    str,
    formats.make_value_format("key", r"[!-~]+", 64),
    Meta(description="a repeat with this key changes nothing"),
]
Title = Annotated[str, formats.make_value_format("title", r"[^\x00-\x1f\x7f]*", MAX_TEXT_CHARS)]
_Tag = Annotated[str, formats.make_value_format("tag", r"[\w.:/-]+", MAX_TAG_CHARS)]
_Text = Annotated[str, formats.make_value_format("text", r"[^\x00]+", MAX_TEXT_CHARS)]
_CHANGED = build_list_response_messages("incidents", "were changed")

routes = TypedRoutes()


class QueueFilters(Struct, frozen=True, kw_only=True):
    """The parameters of the queue."""

    status: tuple[Status, ...] = ()
    verdict: Literal["true_positive", "false_positive", "benign"] | None = None
    owner: Annotated[_Text, Meta(description="only incidents of this owner")] = ""
    unowned: Annotated[bool, Meta(description="only incidents without an owner")] = False
    host: Annotated[_Text, Meta(description="the id or name of an agent")] = ""
    address: Annotated[_Text, Meta(description="a source address")] = ""
    account: Annotated[_Text, Meta(description="a user name")] = ""
    rule: Annotated[str, formats.NUMBERS, Meta(description="the id of a rule")] = ""
    text: Annotated[_Text, Meta(description="a text in the incident")] = ""
    since: Annotated[str, formats.TIME, Meta(description="an ISO time, or how long ago: 24h, 7d")] = ""
    until: Annotated[str, formats.TIME, Meta(description="a time, as for since")] = ""
    at: Annotated[str, formats.TIME, Meta(description="with host and rule: the time of one alert")] = ""
    severity: tuple[Severity, ...] = ()
    customer: Annotated[_Text, Meta(description="only incidents of this customer")] = ""
    tag: Annotated[_Text, Meta(description="a tag of the incident")] = ""
    tactic: Annotated[_Text, Meta(description="the id of an ATT&CK tactic: TA0006")] = ""
    opened_since: Annotated[str, formats.TIME, Meta(description="only those queued since this time")] = ""
    situation_since: Annotated[
        str, formats.TIME, Meta(description="add the situation; new is after this time")
    ] = ""
    sort: Literal["score", "id", "first_at", "last_at", "alert_count", "owner", "status"] = "score"
    order: Literal["desc", "asc"] = "desc"
    offset: Annotated[int, Meta(le=MAX_ID, description="the first incident")] = 0
    limit: Annotated[int, Meta(ge=1, le=MAX_LISTED, description="incidents of a page")] = 50


class _Revisions(Struct, frozen=True, kw_only=True, omit_defaults=True):
    revisions: Annotated[
        dict[str, int], Meta(description="the revision that you saw of each incident, by its id")
    ]
    key: Key = ""


class Change(_Revisions, frozen=True, kw_only=True):
    """A change of the work on some incidents. A member that is absent stays as it is.

    Only users who may read all agents read and write an `internal_note`.
    """

    status: Status | None = None
    verdict: Verdict | None = None
    owner: Annotated[str, formats.make_text_format(128)] | None = None
    title: Title | None = None
    tags: Annotated[tuple[_Tag, ...], Meta(max_length=MAX_TAGS)] | None = None
    note: Annotated[str, formats.make_text_format(MAX_NOTE_CHARS)] = ""
    note_kind: Literal["note", "response"] = "note"
    internal_note: Annotated[str, formats.make_text_format(MAX_NOTE_CHARS)] = ""


class Merge(_Revisions, frozen=True, kw_only=True):
    """Some incidents, and the one of them that goes on."""

    target: IncidentId


@routes.add(f"GET {INCIDENTS}", READ, "the queue of incidents")
async def list_incidents(call: Call, api: Api, wanted: QueueFilters) -> IncidentQueue:
    """Return a page of the queue, the number of incidents in each status, and the gaps of the grouping."""
    if wanted.unowned and wanted.owner:
        raise build_api_error(1307, "give 'owner' or 'unowned', not both")
    plain = ("host", "address", "account", "text", "tag", "tactic", "sort", "offset", "limit")
    times, given = ("since", "until", "at", "opened_since", "situation_since"), asdict(wanted)
    values = {name: given[name] for name in plain}
    values |= {name: parse_time_value(given[name], name, call.at) for name in times if given[name]}
    values |= {
        "statuses": list(dict.fromkeys(wanted.status)),
        "owner": "" if wanted.unowned else wanted.owner or None,
        "verdict": wanted.verdict or "",
        "rule_id": wanted.rule,
        "severities": list(dict.fromkeys(wanted.severity)),
        "customer": wanted.customer or None,
        "is_descending": wanted.order == "desc",
    }
    request = build_request(ListIncidents, values, call, READ)
    page = await api.cluster.run_command(request, call.caller_name, is_journaled=False)
    queue = IncidentQueue(
        [build_summary_item(summary) for summary in page.items],
        page.total,
        statuses={status: page.statuses.get(status, 0) for status in get_args(Status)},
        gaps=list(page.gaps),
    )
    if page.situation is None:
        return queue
    return replace(queue, situation=await api.thread_pool(partial(build_situation_item, page.situation)))


@routes.add(f"GET {INCIDENTS}/{{incident_id}}", READ, "one incident")
async def show_incident(call: Call, api: Api, incident_id: IncidentId) -> DetailItem:
    """Return one incident with its reasons, activities and notes."""
    return _build_detail_for_caller(call, api, await fetch_incident(call, api, incident_id))


@routes.add(f"GET {INCIDENTS}/{{incident_id}}/story", READ, "an incident's timeline and processes")
async def tell_story(call: Call, api: Api, incident_id: IncidentId) -> Story:
    """Return an incident with the timeline, processes and vulnerabilities of its hosts."""
    detail = await fetch_incident(call, api, incident_id)
    reader = StoryReader(call, api, detail.incident, await find_agent_scope(call, api))
    return await reader.read_story(_build_detail_for_caller(call, api, detail))


@routes.add(
    f"GET {INCIDENTS}/{{incident_id}}/report",
    READ,
    "an incident as a Markdown file",
    content_types=(MARKDOWN,),
)
async def export_report(call: Call, api: Api, incident_id: IncidentId) -> ApiReply:
    """Return an incident with its story and notes as a Markdown file."""
    story = await tell_story(call, api, incident_id)
    text = await api.thread_pool(lambda: format_report(story))
    name = ("Content-Disposition", f'attachment; filename="incident-{story.incident.id}.md"')
    return ApiReply(200, text.encode(), MARKDOWN, (name,))


@routes.add(
    f"PUT {INCIDENTS}",
    f"{READ} {UPDATE}",
    "change incidents, or add a note",
    message=_CHANGED,
    may_conflict=True,
)
async def change_incidents(call: Call, api: Api, body: Change) -> Listed[WorkItem]:
    """Change the status, verdict, owner, title or tags of incidents, or add a note to them."""
    if {body.status, body.verdict, body.owner, body.title, body.tags} == {None} and not (
        body.note + body.internal_note
    ).strip():
        raise build_api_error(4001, "give a status, a verdict, an owner, a title, tags or a note")
    if body.owner and call.rights.allows_on_any_resource(UPDATE):
        if body.owner not in await list_owner_names(call, api):
            raise build_api_error(
                INVALID_CHANGE, f"{printable(body.owner, 60)} is no user who can work on your incidents."
            )
    if body.internal_note and not _is_provider(call):
        raise build_api_error(4000, f"an internal note needs {READ} on all agents")
    is_closing = body.status == "closed" or body.verdict is not None
    has_customers = any(settings.is_customer for settings in api.agents.get_group_settings().values())
    if has_customers and (body.owner or (is_closing and not _is_provider(call))):
        call.rights.require_permission_on_any_resource(UPDATE)
        ids = build_request(ChangeIncidents, {"key": "-", "revisions": body.revisions}, call, READ).revisions
        for incident_id in ids:
            await _require_customer_rules(call, api, incident_id, body.owner, is_closing=is_closing)
    return await _run_change(ChangeIncidents, call, api, body)


def _is_provider(call: Call) -> bool:
    return call.rights.allows_on_all_resources(READ, "agent:id")


def _may_close(call: Call, api: Api, incident: Incident) -> bool:
    return _is_provider(call) or api.agents.get_group_settings().get(incident.customer, NO_SETTINGS).may_close


async def _require_customer_rules(
    call: Call, api: Api, incident_id: int, owner: str | None, *, is_closing: bool
) -> None:
    """Raise an API error for an owner from another customer, and for a closing that the provider keeps for itself."""
    try:
        incident = (await fetch_incident(call, api, incident_id)).incident
    except Refused as refusal:
        if refusal.code == UNKNOWN_INCIDENT:  # the change names it among its failures
            return
        raise
    if is_closing and not _may_close(call, api, incident):
        raise build_api_error(INCIDENT_FORBIDDEN, f"Only the provider may close incident {incident_id}.")
    if owner and owner not in await list_owner_names(call, api, incident, owner):
        raise build_api_error(
            INVALID_CHANGE, f"{printable(owner, 60)} may not work on incident {incident_id}."
        )


@routes.add(
    f"POST {INCIDENTS}/merge", f"{READ} {UPDATE}", "merge incidents", message=_CHANGED, may_conflict=True
)
async def merge_incidents(call: Call, api: Api, body: Merge) -> Listed[WorkItem]:
    """Move the activities and notes of incidents into one of them."""
    if not _is_provider(call) and not all(
        item.may_close for item in api.agents.get_group_settings().values()
    ):
        call.rights.require_permission_on_any_resource(UPDATE)
        target = await fetch_incident(call, api, body.target)
        # A closed target could stay closed, with the verdict of another incident. An open one has no verdict.
        if target.work.status == "closed" and not _may_close(call, api, target.incident):
            raise build_api_error(INCIDENT_FORBIDDEN, f"Only the provider may close incident {body.target}.")
    return await _run_change(MergeIncidents, call, api, body)


async def list_owner_names(
    call: Call, api: Api, incident: Incident | None = None, only_name: str = ""
) -> list[str]:
    """Return the caller and the users who may work on an incident of one of the caller's agents, sorted.

    With an `incident`, they need the right on one of its hosts.
    A user of an identity provider is known while a session lasts.
    """
    security = api.accounts.store.current_security()
    users = {user.name: user.roles for user in security.users.values()}
    if security.oidc is not None:
        users = {session.user: session.roles for session in await api.accounts.list_sessions()} | users
    users = {name: roles for name, roles in users.items() if only_name in ("", name)}
    activities = incident.activities if incident else []
    is_limited = not call.rights.allows_on_all_resources(UPDATE, "agent:id")

    def select() -> list[str]:
        # Agents with the same groups have the same users, unless a policy names single ids.
        own = {
            agent.groups: facts
            for agent in (api.agents.snapshot() if is_limited and not activities else ())
            if call.rights.allows(UPDATE, facts := {"agent:id": (agent.id,), "agent:group": agent.groups})
        }

        @cache
        def may_work(roles: tuple[int, ...]) -> bool:
            rights = security.rights_for_roles(roles)
            if activities:
                past = build_past_rights(rights, api, (UPDATE,))
                return past is None or any(
                    past.covers(item.host.agent_id, *item.span_ms) for item in activities
                )
            if not is_limited:
                return rights.allows_on_any_resource(UPDATE)
            return any(rights.allows(UPDATE, facts) for facts in own.values())

        names = {call.caller.user.name, *(name for name, roles in users.items() if may_work(roles))}
        return sorted(names, key=str.casefold)

    return await api.thread_pool(select)


def build_request(request_type: type[R], values: Document, call: Call, *actions: str) -> R:
    """Return a checked request for the master, with the caller's policies for these actions."""
    for name, value in values.items():
        if isinstance(value, str) and any("\ud800" <= char <= "\udfff" for char in value):
            raise build_api_error(1307, f"{name}: the text has half of a surrogate pair")
    try:
        request = validate_and_convert(values, request_type)
    except PeerError as error:
        raise build_api_error(1307, error.reason) from error
    return replace(request, restriction=build_restriction(call.rights, actions))


async def fetch_incident(call: Call, api: Api, incident_id: int) -> IncidentDetail:
    """Return the part of an incident that the caller may see. The master refuses if there is none."""
    request = build_request(ShowIncident, {"id": incident_id}, call, READ)
    return await api.cluster.run_command(request, call.caller_name, is_journaled=False)


def _build_detail_for_caller(call: Call, api: Api, detail: IncidentDetail) -> DetailItem:
    may_update = not detail.is_partial and call.rights.allows_on_any_resource(UPDATE)
    if may_update and (rights := build_past_rights(call.rights, api, (UPDATE,))) is not None:
        may_update = is_covered(detail.incident, rights)
    item = build_detail_item(detail, may_update=may_update)
    return replace(
        item, may_close=_may_close(call, api, detail.incident), may_note_internally=_is_provider(call)
    )


async def _run_change(
    request_type: type[IncidentRequest[ChangeOutcome]], call: Call, api: Api, body: _Revisions
) -> Listed[WorkItem]:
    """Return the changed incidents and the failures. If no incident was changed, raise the first failure."""
    values = {"key": secrets.token_hex(16), **to_builtins(body)}
    outcome = await api.cluster.run_command(
        build_request(request_type, values, call, READ, UPDATE), call.caller_name
    )
    failures = Failures(are_numbers=True)
    for incident_id, failure in sorted(outcome.failed.items()):
        if not outcome.changed:
            raise build_api_error(failure.code, failure.text)
        failures.add(str(incident_id), failure.code, failure.text)
    items = [build_work_item(*changed) for changed in sorted(outcome.changed.items())]
    return Listed(items, len(items), failures.describe())
