"""The running configuration of a node in the form of the stock API. Pure.

Yes and no stay words, and secrets are masked. Parts that Garrison does not have are shown as empty or disabled when
that is true, and are refused otherwise. Source: docs/protocol/http-api.md 2.2, 2.4.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import asdict
from typing import Any

from garrison.config.internal import TABLE
from garrison.config.model import ManagerConfig, RemoteConfig, ResponseConfig
from garrison.config.outputs.mail import DailyReportConfig
from garrison.config.settings import MASK, is_secret, without_secrets
from garrison.config.stock_options import with_stock_options
from garrison.core.errors import Refused

_UNLISTED = "192.0.2.1"
_UNIT = re.compile(r"(?:_s|_min|_)$")
_STOCK_LEVEL = 8
"""The level of internal events in a stock configuration. No option changes it here, because rules decide."""


def _render_cluster(config: ManagerConfig) -> Any:
    """The options without the name of their section around them, as programs expect it."""
    cluster = config.cluster
    return {
        "name": cluster.name,
        "node_name": cluster.node_name,
        "node_type": cluster.node_type,
        "key": MASK if cluster.key else "",
        "port": cluster.port,
        "bind_addr": cluster.bind_addr,
        "nodes": list(cluster.nodes) or [_UNLISTED],
        "hidden": "yes" if cluster.hidden else "no",
        "disabled": cluster.disabled,
    }


def _collect_internal_options(config: ManagerConfig, component: str) -> dict[str, int]:
    """The internal options of a component with their names in the file."""
    own, values = {}, asdict(config.internal)
    for name, (field, _, _) in TABLE.items():
        owner, _, option = name.partition(".")
        if owner == component and values[field] is not None:
            own[option] = values[field]
    return with_stock_options(component, own)


def _make_internal_renderer(*components: str) -> Callable[[ManagerConfig], Any]:
    return lambda config: {"internal": {name: _collect_internal_options(config, name) for name in components}}


def _render_remote(remote: RemoteConfig) -> dict[str, Any]:
    """One `<remote>`. Port and queue size are texts, as in the stock API."""
    return {
        "connection": remote.connection,
        "ipv6": to_api_json(remote.ipv6, "remote"),
        **({"local_ip": remote.local_ip} if remote.local_ip else {}),
        "protocol": sorted(protocol.upper() for protocol in remote.protocols),
        "port": str(remote.port),
        "queue_size": str(remote.queue_size),
        "agents": {"allow_higher_versions": to_api_json(remote.allow_higher_versions, "remote")},
        **({"allowed-ips": list(remote.allowed_ips)} if remote.allowed_ips else {}),
        **({"denied-ips": list(remote.denied_ips)} if remote.denied_ips else {}),
        "connection_overtake_time": remote.connection_overtake_time_s,
    }


def _render_global(config: ManagerConfig) -> Any:
    none = dict.fromkeys(("prelude_output", "zeromq_output"), "no")
    levels = dict.fromkeys(("integrity_checking", "rootkit_detection", "host_information"), _STOCK_LEVEL)
    has_mail = any(output.kind == "mail" for output in config.outputs)
    own = to_api_json({"email_notification": has_mail, **asdict(config.global_)}, "global")
    return {"global": {**none, **levels, "stats": 4, "white_list": list(config.responding.white_list), **own}}


def _render_reports(config: ManagerConfig) -> Any:
    reports = [
        output.destination for output in config.outputs if isinstance(output.destination, DailyReportConfig)
    ]
    return {"reports": [{"title": report.title, "email_to": [report.target]} for report in reports]}


def _command_name(response: ResponseConfig) -> str:
    """The name of a response's `<command>`, without the timeout at its end."""
    return response.name.removesuffix(str(response.timeout_s))


def _render_response(response: ResponseConfig) -> dict[str, Any]:
    places = {
        "AS_ONLY": response.on_manager,
        "REMOTE_AGENT": response.on_sender,
        "SPECIFIC_AGENT": response.agent_id is not None,
        "ALL_AGENTS": response.on_all,
    }
    fields = {
        "command": _command_name(response),
        "agent_id": response.agent_id,
        "rules_id": ",".join(map(str, response.rules_id)) or None,
        "rules_group": response.rules_group,
        "timeout": response.timeout_s,
        "level": response.level,
        "location": next((name for name, is_there in places.items() if is_there), None),
    }
    return {name: value for name, value in fields.items() if value is not None}


def _render_commands(config: ManagerConfig) -> Any:
    commands = {
        _command_name(response): {
            "name": _command_name(response),
            "executable": response.executable,
            "timeout_allowed": int(response.timeout_s > 0),
        }
        for response in config.responding.responses
    }
    return {"command": list(commands.values())}


_PARTS: dict[tuple[str, str], Callable[[ManagerConfig], dict[str, Any]]] = {
    ("com", "cluster"): _render_cluster,
    ("com", "internal"): _make_internal_renderer("execd"),
    ("com", "active-response"): lambda config: {"active-response": {"disabled": "no"}},
    ("com", "logging"): lambda config: {"logging": {"plain": "yes", "json": "no"}},
    ("analysis", "global"): _render_global,
    ("analysis", "alerts"): lambda config: {"alerts": to_api_json(asdict(config.alerts), "alerts")},
    ("analysis", "active_response"): lambda config: {
        "active-response": [_render_response(each) for each in config.responding.responses]
    },
    ("analysis", "command"): _render_commands,
    ("analysis", "rule_test"): lambda config: {
        "rule_test": to_api_json(asdict(config.rule_test), "rule_test")
    },
    ("analysis", "internal"): _make_internal_renderer("analysisd"),
    ("auth", "auth"): lambda config: {"auth": to_api_json(asdict(config.auth), "auth")},
    ("request", "remote"): lambda config: {"remote": [_render_remote(each) for each in config.remotes]},
    ("request", "global"): _render_global,
    ("request", "internal"): _make_internal_renderer("remoted"),
    ("monitor", "internal"): lambda config: {"monitord": _collect_internal_options(config, "monitord")},
    ("monitor", "reports"): _render_reports,
    ("logcollector", "localfile"): lambda config: {"localfile": []},
    ("logcollector", "socket"): lambda config: {},
    ("logcollector", "internal"): _make_internal_renderer("logcollector"),
    ("syscheck", "internal"): _make_internal_renderer("syscheck", "rootcheck"),
    ("wazuh-db", "internal"): lambda config: {"wazuh_db": _collect_internal_options(config, "wazuh_db")},
    ("wmodules", "wmodules"): lambda config: {"wmodules": []},
}


def render_running_section(config: ManagerConfig, component: str, configuration: str) -> dict[str, Any]:
    """One part of the configuration. Raises `Refused` 1117 for a part that Garrison does not have."""
    part = _PARTS.get((component, configuration))
    if part is None:
        raise Refused(f"a node has no configuration '{configuration}' of the component '{component}'", 1117)
    return part(config)


def to_api_json(value: Any, way: str) -> Any:
    """Values for JSON: yes and no as words, names without units, secrets masked."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, dict):
        return {
            _UNIT.sub("", str(name)): MASK
            if child and is_secret(f"{way}/{name}")
            else to_api_json(child, f"{way}/{name}")
            for name, child in value.items()
            if child is not None
        }
    if isinstance(value, list | tuple | set | frozenset):
        return [to_api_json(child, way) for child in value]
    return value if isinstance(value, int | float) else without_secrets(str(value))
