"""The operations on nodes: /manager for the one that was asked, /cluster for any.

Source: docs/protocol/http-api.md 2.1, 2.4, 2.5.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from garrison.access.rights import Facts
from garrison.api.agents.command_views import require_known_configuration
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply, Failures, file_reply, result_texts
from garrison.api.http.errors import ApiError, to_api_error
from garrison.api.http.routes import Call, Handler
from garrison.api.nodes import log_lines
from garrison.api.ports import Api
from garrison.api.rpc import (
    ConfigurationItems,
    ItemList,
    LogItems,
    ReloadManager,
    ReplaceConfiguration,
    RestartManager,
    ShowLiveConfiguration,
    ShowReadiness,
)
from garrison.config.protected import check_commands_allowed
from garrison.config.xml import decode_xml
from garrison.core import version
from garrison.core.errors import ConfigError, CoordinationError, Diagnostic, GarrisonError, Refused
from garrison.core.rpc import A, Request, decode_request

Answer = dict[str, Any]


def build_request(kind: type[Request[A]], call: Call, **more: object) -> Request[A]:
    """Return the question whose members are the call's parameters of the same names, and `more`."""
    given = {name: value for name, value in call.values.items() if value is not None}
    return decode_request(given | more, kind)


def node_facts(name: str) -> Facts:
    return {"node:id": (name,)}


async def get_api_info(call: Call, api: Api) -> Answer:
    """The API's version and the node that answers."""
    data = {
        "title": "Wazuh API REST",
        "api_version": api.settings.get("compat.api_version"),
        "revision": "1",
        "license_name": "Apache-2.0",
        "license_url": "https://www.apache.org/licenses/LICENSE-2.0",
        "hostname": api.cluster.host_name,
        "timestamp": call.at.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "product": "Garrison",
        "product_version": version.GARRISON,
    }
    return envelope.data_result(data)


def local_node_view(kind: type[Request[ItemList]], what: str) -> Handler:
    """An operation that asks the called node. Callers who may change a configuration also see its secrets."""

    async def answer(call: Call, api: Api) -> Answer | ApiReply:
        call.rights.require("manager:read")
        sees = call.rights.allows("manager:update_config")
        return await _query_node(api, api.cluster.name, build_request(kind, call, shows_secrets=sees), what)

    return answer


def named_node_view(kind: type[Request[ItemList]], what: str) -> Handler:
    """An operation that asks the node in the path; failure 1730 when it is unknown."""

    async def answer(call: Call, api: Api) -> Answer | ApiReply:
        node = call["node_id"]
        call.rights.require("cluster:read", node_facts(node))
        if node not in node_names(api):
            return _build_missing_node_response(node, what)
        sees = call.rights.allows("cluster:update_config", node_facts(node))
        return await _query_node(api, node, build_request(kind, call, shows_secrets=sees), what)

    return answer


def node_names(api: Api) -> list[str]:
    return [node.name for node in api.cluster.nodes()]


def _build_missing_node_response(node: str, what: str, code: int = 1730) -> Answer:
    failures = Failures()
    failures.add(node, code)
    return envelope.list_result([], failures, result_texts(what, "were returned"))


async def _query_node(api: Api, node: str, request: Request[ItemList], what: str) -> Answer | ApiReply:
    try:
        response = await api.cluster.ask(node, request)
    except CoordinationError:
        if node == api.cluster.name:
            raise
        return _build_missing_node_response(node, what, 3023)
    except Refused as error:
        if error.code != 1908:
            raise
        failures = Failures()
        failures.add(node, 1908, error.message)
        return envelope.list_result([], failures, result_texts(what, "were returned"))
    if isinstance(response, ConfigurationItems) and response.raw is not None:
        return file_reply(response.raw.encode("utf-8", "surrogateescape"), "application/xml; charset=utf-8")
    result = envelope.list_result(response.items, None, result_texts(what, "were returned"), response.total)
    if isinstance(response, LogItems) and response.is_cut:
        result["data"] |= {"is_complete": False, "hints": [log_lines.CUT_HINT]}
    return result


def make_live_config_handler(is_manager: bool) -> Handler:
    """An operation that returns the running configuration of a node's services."""

    async def answer(call: Call, api: Api) -> Answer:
        node = api.cluster.name if is_manager else call["node_id"]
        if is_manager:
            call.rights.require("manager:read")
        else:
            call.rights.require("cluster:read", node_facts(node))
        require_known_configuration(call["component"], call["configuration"])
        if node not in node_names(api):
            return _build_missing_node_response(node, "configurations")
        live_config = await api.cluster.ask(node, build_request(ShowLiveConfiguration, call))
        return envelope.list_result(
            [live_config] if live_config else [], None, result_texts("configurations", "were returned")
        )

    return answer


def make_config_upload_handler(is_manager: bool) -> Handler:
    """An operation that replaces a node's `ossec.conf`; every fault becomes a failure of the node."""

    async def answer(call: Call, api: Api) -> Answer:
        node = api.cluster.name if is_manager else call["node_id"]
        if is_manager:
            call.rights.require("manager:update_config")
        else:
            call.rights.require("cluster:update_config", node_facts(node))
        texts, failures = result_texts("configurations", "were changed"), Failures()
        if node not in node_names(api):
            failures.add(node, 1730)
            return envelope.list_result([], failures, texts)
        try:
            text = call.body.decode()
        except UnicodeDecodeError:
            failures.add(node, 1113, "the file is not UTF-8")
            return envelope.list_result([], failures, texts)
        if refused := _find_forbidden_commands(api, text):
            failures.add(node, 1124, "\n".join(map(str, refused[:20])))
            return envelope.list_result([], failures, texts)
        try:
            await api.cluster.ask(node, ReplaceConfiguration(text))
        except GarrisonError as error:
            api_error = to_api_error(error)
            if isinstance(error, CoordinationError) and not isinstance(error, ApiError):
                failures.add(node, 3023)
            else:
                failures.add(node, api_error.code or 1125, api_error.detail)
            return envelope.list_result([], failures, texts)
        await api.cluster.note("node configured", node, call.who)
        return envelope.list_result([node], None, texts)

    return answer


def _find_forbidden_commands(api: Api, text: str) -> Sequence[Diagnostic]:
    """The commands that this node's API does not allow. The receiving node checks its own settings too."""
    try:
        document = decode_xml(text, "etc/ossec.conf")
    except ConfigError:  # the receiving node reports the fault
        return []
    sections = [section for block in document.children for section in block.children]
    rules = api.settings.get("upload_configuration")["remote_commands"]
    return check_commands_allowed(sections, "etc/ossec.conf", rules)


async def get_api_config(call: Call, api: Api) -> Answer:
    """The effective configuration of this node's API."""
    call.rights.require("manager:read_api_config")
    item = {"node_name": api.cluster.name, "node_api_config": dict(api.settings.api)}
    return envelope.list_result([item], None, result_texts("configurations", "were returned"))


async def get_version_check(call: Call, api: Api) -> Answer:
    """The version. Updates are never checked, because a security product should not contact outside services."""
    data = {
        "current_version": f"v{version.PROTOCOL}",
        "update_check": False,
        "last_available_major": {},
        "last_available_minor": {},
        "last_available_patch": {},
    }
    return envelope.data_result(data)


async def restart_local_node(call: Call, api: Api) -> Answer:
    """Restart this node after the answer is sent."""
    call.rights.require("manager:read")
    call.rights.require("manager:restart")
    await api.cluster.note("restart asked", api.cluster.name, call.who)
    await api.cluster.ask(api.cluster.name, RestartManager())
    return envelope.list_result([api.cluster.name], None, result_texts("nodes", "were told to restart"))


def make_local_reload_handler() -> Handler:
    """An operation that loads changed rules and configuration on this node."""

    async def answer(call: Call, api: Api) -> Answer:
        call.rights.require("manager:read")
        call.rights.require("manager:restart")
        texts = result_texts("nodes", "were reloaded")
        response = await api.cluster.ask(api.cluster.name, ReloadManager())
        return envelope.list_result([format_reload_result(api.cluster.name, response.items)], None, texts)

    return answer


def format_reload_result(name: str, lines: Sequence[Any]) -> Answer:
    return {"name": name, "msg": "; ".join(map(str, lines)) or "ok"}


async def check_liveness(call: Call, api: Api) -> dict[str, Any]:
    """Answer a liveness check: a node that answers needs no restart."""
    call.rights.require("manager:read")
    return envelope.data_result({"status": "ok"})


async def check_readiness(call: Call, api: Api) -> dict[str, Any]:
    """Answer a readiness check of a load balancer. Error 503 gives the reasons why the node takes no agents."""
    call.rights.require("manager:read")
    reasons = (await api.cluster.ask(api.cluster.name, ShowReadiness())).reasons
    if reasons:
        raise ApiError(503, f"the node takes no agents: {'; '.join(reasons)}", title="Service Unavailable")
    return envelope.data_result({"status": "ok"})
