"""Our own operations on decisions. A decision silences alerts, so a change needs the right to change rules."""

from __future__ import annotations

from collections.abc import Sequence
from typing import get_args

from msgspec.structs import replace

from garrison.api.agents.views import facts_of, required_row
from garrison.api.http import envelope, formats
from garrison.api.http.envelope import ApiReply, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import BodyMember, Parameter, list_parameters, parse_list_options
from garrison.api.http.routes import JSON, Body, Call, Route, route
from garrison.api.ports import Api
from garrison.api.vulnerabilities.views import CVE_ID, READ, ROOT, call_local_node, to_json_with_agent_name
from garrison.core.batches import batched
from garrison.core.errors import PeerError
from garrison.core.rpc import Document, convert
from garrison.vulnerabilities.decisions import (
    DecisionKind,
    FindingDecision,
    Justification,
    from_openvex,
    to_openvex,
)
from garrison.vulnerabilities.rpc import ChangeDecisions, ListDecisions
from garrison.vulnerabilities.verdicts.package_scope import parse_package_scope

MAX_IN_CALL = 80
"""Decisions in one call to the master, so that long texts fit."""

_CHANGE = "rules:update"
_SHAPE = build_list_shape(
    [*FindingDecision.__struct_fields__, "agent_name", "is_expired"], ident="id", order="-at"
)
_MEMBERS = (
    BodyMember(name="cve", form=CVE_ID, maximum=21, required=True),
    BodyMember(name="kind", choices=get_args(DecisionKind), required=True),
    BodyMember(name="reason", maximum=1000, required=True),
    BodyMember(name="until", form=formats.form("day", r"[0-9]{4}-[0-9]{2}-[0-9]{2}", 10), maximum=10),
    BodyMember(name="justification", choices=get_args(Justification)),
    BodyMember(name="agent", form=formats.AGENT_ID, maximum=8),
    BodyMember(name="group", form=formats.GROUP, maximum=255),
    BodyMember(name="package", maximum=255),
    BodyMember(name="version", maximum=255),
)


def decision_routes() -> list[Route]:
    """The operations on decisions, one by one and as OpenVEX."""
    both = f"{READ} {_CHANGE}"
    one = Parameter(name="decision", form=formats.form("decision", r"[0-9a-f]{16}", 16), required=True)
    return [
        route(
            f"GET {ROOT}/decisions",
            READ,
            "decisions about findings",
            _list_decisions,
            query=list_parameters(),
        ),
        route(
            f"POST {ROOT}/decisions", both, "decide about a CVE", _add_decision, body=Body(members=_MEMBERS)
        ),
        route(
            f"DELETE {ROOT}/decisions/{{decision}}", both, "remove a decision", _remove_decision, path=[one]
        ),
        route(
            f"GET {ROOT}/openvex", READ, "valid decisions as OpenVEX", _export_openvex, content_types=(JSON,)
        ),
        route(
            f"POST {ROOT}/openvex",
            both,
            "add decisions from OpenVEX",
            _import_openvex,
            body=Body(is_any_object=True),
        ),
    ]


def _may_decide(call: Call, api: Api, decision: FindingDecision) -> bool:
    """A group may get further members, so it needs the right on all agents, as the fleet does."""
    if decision.agent:
        return call.rights.allows(READ, facts_of(api, decision.agent))
    return call.rights.allows_all(READ, "agent:id")


def _require_decision_rights(call: Call, api: Api, decisions: Sequence[FindingDecision]) -> None:
    call.rights.require(_CHANGE)
    call.rights.require_on_any_resource(READ)
    if not all(_may_decide(call, api, decision) for decision in decisions):
        raise failure(
            4000, f"a decision needs {READ} on its agent, or on all agents for a group or the fleet"
        )


async def _load_visible_decisions(call: Call, api: Api) -> list[FindingDecision]:
    call.rights.require_on_any_resource(READ)
    return [
        decision
        for decision in await call_local_node(api, ListDecisions())
        if decision.scope == "fleet"
        or _may_decide(call, api, decision)
        or (decision.group and call.rights.allows(READ, {"agent:group": (decision.group,)}))
    ]


async def _list_decisions(call: Call, api: Api) -> Document:
    items = [
        to_json_with_agent_name(api, decision) | {"is_expired": not decision.holds_at(call.at)}
        for decision in await _load_visible_decisions(call, api)
    ]
    page = build_list_page(items, parse_list_options(call.values), _SHAPE, call.at)
    return envelope.list_result(page.items, None, result_texts("decisions", "were returned"), page.total)


async def _publish_decisions(
    call: Call, api: Api, decisions: Sequence[FindingDecision]
) -> list[FindingDecision]:
    """Check all decisions, then add them."""
    decisions = [
        replace(decision, agent=decision.agent and decision.agent.zfill(3)) for decision in decisions
    ]
    _require_decision_rights(call, api, decisions)
    for decision in decisions:
        if decision.agent:
            required_row(call, api, READ, decision.agent)
        if decision.group and not api.groups.group_exists(decision.group):
            raise failure(1710, f"there is no group {decision.group[:60]!r}")
    added: list[FindingDecision] = []
    for some in batched(decisions, MAX_IN_CALL):
        added += (await api.cluster.do(ChangeDecisions(some), call.who)).added
    return added


async def _add_decision(call: Call, api: Api) -> Document:
    _require_decision_rights(call, api, ())
    try:
        decision = convert(call.body, FindingDecision)
        parse_package_scope(decision.package)
    except ValueError as error:
        raise failure(1307, f"package: {error}") from error
    except PeerError as error:
        raise failure(1307, error.reason) from error
    if not decision.holds_at(call.at):
        raise failure(1307, f"until: {decision.until} is in the past")
    return envelope.data_result(
        to_json_with_agent_name(api, *await _publish_decisions(call, api, [decision]))
    )


async def _remove_decision(call: Call, api: Api) -> Document:
    matches = [
        decision for decision in await _load_visible_decisions(call, api) if decision.id == call["decision"]
    ]
    _require_decision_rights(call, api, matches)
    if not matches:
        raise failure(1307, f"there is no decision {call['decision']}", status=404)
    await api.cluster.do(ChangeDecisions(remove=matches[0].id), call.who)
    return envelope.data_result(to_json_with_agent_name(api, matches[0]))


async def _export_openvex(call: Call, api: Api) -> ApiReply:
    valid = [decision for decision in await _load_visible_decisions(call, api) if decision.holds_at(call.at)]
    return envelope.encode_response(
        to_openvex(valid, call.caller.user.name, call.at), is_pretty=call["pretty"]
    )


async def _import_openvex(call: Call, api: Api) -> Document:
    _require_decision_rights(call, api, ())
    decisions, left_out = await api.thread_pool(lambda: from_openvex(call.body))
    return envelope.data_result(
        {"added": len(await _publish_decisions(call, api, decisions)), "left_out": left_out}
    )
