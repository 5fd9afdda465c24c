"""Our own operations for enrollment: commands ready to be copied, and the latest agents."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any

from garrison.api.agents.views import require_key_access, required_row, visible_agents
from garrison.api.enrollment.fallbacks import fallback_addresses, on_other_ports
from garrison.api.enrollment.steps import EnrollmentOptions, EnrollmentStep, build_steps, port_test
from garrison.api.enrollment.trust import EnrollmentTrust, collect_trusted_certificates
from garrison.api.http import envelope
from garrison.api.http.envelope import result_texts
from garrison.api.http.errors import failure
from garrison.api.http.routes import Call
from garrison.api.nodes.cluster_views import require_on_all_nodes
from garrison.api.ports import Api
from garrison.api.rpc import CheckCertificate, EnrollmentAccess, ReachAddress, ShowEnrollment
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.rpc import to_json_values
from garrison.registry.model import Agent

Answer = dict[str, Any]

MAX_RECENT = 50


HIDDEN_PASSWORD, HIDDEN_KEY = "PASSWORD", "KEY"
"""Placeholders in the commands until the caller asks for the secret itself."""


async def get_enrollment_commands(call: Call, api: Api) -> Answer:
    """The commands for one host. They contain secrets only with `reveal`, which the journal records."""
    call.rights.require("agent:create")
    body, way = call.body, call.body.get("way", "package")
    _check_options(body, way, api)
    reveals = bool(body.get("reveal"))
    known = await api.cluster.ask(api.cluster.name, ShowEnrollment(reveals))
    password = _choose_password(body, known, reveals) if way != "key" else None
    nodes = _fallback_nodes(call, api, is_wanted=bool(body.get("fallbacks")))
    others = fallback_addresses(nodes, body["address"], known.agent_port)
    options = EnrollmentOptions(
        system=body["os"],
        address=body["address"],
        fallbacks=others,
        trusted=await _require_certificates(api, (body["address"], *others))
        if body.get("verify_manager")
        else "",
        group=body.get("group", ""),
        name=body.get("name", ""),
        password=password,
        key=_agent_key_line(call, api, reveals) if way == "key" else "",
        agent_port=known.agent_port,
        enroll_port=known.enroll_port,
    )
    secret = "key" if way == "key" else "password" if password is not None else ""
    if secret and reveals:
        about = f"agent {body['agent_id']}" if way == "key" else "enrollment password"
        await api.cluster.note("secret shown", about, call.who)
    return envelope.data_result(
        {
            "test": _step_object(port_test(options)),
            "steps": [_step_object(step) for step in build_steps(way, options)],
            "addresses": list(options.addresses),
            "left_out": on_other_ports(nodes, known.agent_port),
            "hidden": [secret] if secret and not reveals else [],
        }
    )


def _check_options(body: Mapping[str, Any], way: str, api: Api) -> None:
    """Raise an error for options that do not fit together."""
    if way == "garrison" and body["os"] not in ("deb", "rpm"):
        raise failure(1307, "way: our own agent runs on Linux, and has no image for containers")
    if way == "key" and body.get("verify_manager"):
        raise failure(1307, "verify_manager: an agent that gets its key does not enroll")
    if body.get("group") and not api.groups.group_exists(body["group"]):
        raise failure(1710)


def _choose_password(body: Mapping[str, Any], known: EnrollmentAccess, reveals: bool) -> str | None:
    """The enrollment password in the commands; None when agents need none."""
    if not body.get("password", known.needs_password):
        return None
    password: str | None = known.password if reveals else HIDDEN_PASSWORD
    if password is None:
        raise failure(
            1000, "this cluster has no enrollment password: write one to etc/authd.pass", status=400
        )
    return password


def _fallback_nodes(call: Call, api: Api, *, is_wanted: bool) -> Sequence[NodeInfo]:
    """The nodes whose addresses the agent gets as fallbacks. The caller needs the right to see all nodes."""
    if not is_wanted or not api.cluster.is_cluster:
        return ()
    require_on_all_nodes(call, api, "cluster:read")
    return api.cluster.nodes()


async def _require_certificates(api: Api, addresses: Sequence[str]) -> str:
    """The certificates for the agent to trust, as PEM. Error 1000 gives the reason why agents could not enroll with
    them."""
    cluster_trust = await _fetch_trust(api, addresses)
    if cluster_trust.reason:
        raise failure(1000, f"verify_manager: {cluster_trust.reason_text()}", status=400)
    return cluster_trust.certificates


async def _fetch_trust(api: Api, addresses: Sequence[str]) -> EnrollmentTrust:
    nodes = api.cluster.nodes()
    asked = [node.name for node in nodes if node.can_enroll]
    answers, _ = await api.cluster.call_all(asked, CheckCertificate(addresses))
    return collect_trusted_certificates(nodes, addresses, answers)


async def get_trusted_certificates(call: Call, api: Api) -> Answer:
    """The certificates by which agents recognize this cluster, or the reason why there are none."""
    call.rights.require("agent:create")
    known = await api.cluster.ask(api.cluster.name, ShowEnrollment())
    nodes = _fallback_nodes(call, api, is_wanted=call["fallbacks"])
    addresses = (call["address"], *fallback_addresses(nodes, call["address"], known.agent_port))
    return envelope.data_result(asdict(await _fetch_trust(api, addresses)))


def _step_object(step: EnrollmentStep) -> Answer:
    return {"what": step.what, "shell": step.shell, "text": step.text}


def _agent_key_line(call: Call, api: Api, reveals: bool) -> str:
    """The agent's line of client.keys, or its placeholder."""
    if "agent_id" not in call.body:
        raise failure(1307, "agent_id: the id of the agent is missing")
    agent = required_row(call, api, "agent:read", call.body["agent_id"]).agent
    if reveals:
        require_key_access(call, api, agent.id)
    return agent.entry.line() if reveals else HIDDEN_KEY


async def check_address_reachable(call: Call, api: Api) -> Answer:
    """Test whether this node reaches an address on the ports for agents."""
    call.rights.require("agent:create")
    return envelope.data_result(
        to_json_values(await api.cluster.ask(api.cluster.name, ReachAddress(call["address"])))
    )


async def list_recent_agents(call: Call, api: Api) -> Answer:
    """The latest registered agents, the newest first."""

    def found() -> list[Answer]:
        newest = visible_agents(call, api).by("dateAdd", is_down=True)[:MAX_RECENT]
        return [_recent_agent_object(row.agent, api) for row in newest]

    return envelope.list_result(await api.thread_pool(found), None, result_texts("agents", "were returned"))


def _recent_agent_object(agent: Agent, api: Api) -> Answer:
    status = api.agents.status(agent.id)
    return {
        "id": agent.id,
        "name": agent.name,
        "ip": agent.ip,
        "groups": list(agent.groups),
        "added_at": agent.added_at,
        "node": status.node if status is not None else "",
        "state": status.state if status is not None else "never_connected",
    }
