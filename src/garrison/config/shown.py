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
from garrison.config.stock_options import with_stock
from garrison.core.errors import Refused

_UNLISTED = "192.0.2.1"
_UNIT = re.compile(r"(?:_s|_min|_)$")
_STOCK_LEVEL = 8
"""The level of internal events in a stock configuration. No option changes it here, because rules decide."""


def _cluster(config: ManagerConfig) -> Any:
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


def _options(config: ManagerConfig, component: str) -> dict[str, int]:
    """The internal options of a component with their names in the file."""
    own, values = {}, asdict(config.internal)
    for name, (field, _, _) in TABLE.items():
        owner, _, option = name.partition(".")
        if owner == component and values[field] is not None:
            own[option] = values[field]
    return with_stock(component, own)


def _internal(*components: str) -> Callable[[ManagerConfig], Any]:
    return lambda config: {"internal": {name: _options(config, name) for name in components}}


def _remote(remote: RemoteConfig) -> dict[str, Any]:
    """One `<remote>`. Port and queue size are texts, as in the stock API."""
    return {
        "connection": remote.connection,
        "ipv6": plain(remote.ipv6, "remote"),
        **({"local_ip": remote.local_ip} if remote.local_ip else {}),
        "protocol": sorted(each.upper() for each in remote.protocols),
        "port": str(remote.port),
        "queue_size": str(remote.queue_size),
        "agents": {"allow_higher_versions": plain(remote.allow_higher_versions, "remote")},
        **({"allowed-ips": list(remote.allowed_ips)} if remote.allowed_ips else {}),
        **({"denied-ips": list(remote.denied_ips)} if remote.denied_ips else {}),
        "connection_overtake_time": remote.connection_overtake_time_s,
    }


def _global(config: ManagerConfig) -> Any:
    none = dict.fromkeys(("prelude_output", "zeromq_output"), "no")
    levels = dict.fromkeys(("integrity_checking", "rootkit_detection", "host_information"), _STOCK_LEVEL)
    has_mail = any(each.kind == "mail" for each in config.outputs)
    own = plain({"email_notification": has_mail, **asdict(config.global_)}, "global")
    return {"global": {**none, **levels, "stats": 4, "white_list": list(config.responding.white_list), **own}}


def _reports(config: ManagerConfig) -> Any:
    reports = [each.destination for each in config.outputs if isinstance(each.destination, DailyReportConfig)]
    return {"reports": [{"title": each.title, "email_to": [each.target]} for each in reports]}


def _command_of(response: ResponseConfig) -> str:
    """The name of a response's `<command>`, without the timeout at its end."""
    return response.name.removesuffix(str(response.timeout_s))


def _response(response: ResponseConfig) -> dict[str, Any]:
    places = {
        "AS_ONLY": response.on_manager,
        "REMOTE_AGENT": response.on_sender,
        "SPECIFIC_AGENT": response.agent_id is not None,
        "ALL_AGENTS": response.on_all,
    }
    found = {
        "command": _command_of(response),
        "agent_id": response.agent_id,
        "rules_id": ",".join(map(str, response.rules_id)) or None,
        "rules_group": response.rules_group,
        "timeout": response.timeout_s,
        "level": response.level,
        "location": next((name for name, is_there in places.items() if is_there), None),
    }
    return {name: value for name, value in found.items() if value is not None}


def _commands(config: ManagerConfig) -> Any:
    found = {
        _command_of(each): {
            "name": _command_of(each),
            "executable": each.executable,
            "timeout_allowed": int(each.timeout_s > 0),
        }
        for each in config.responding.responses
    }
    return {"command": list(found.values())}


_PARTS: dict[tuple[str, str], Callable[[ManagerConfig], dict[str, Any]]] = {
    ("com", "cluster"): _cluster,
    ("com", "internal"): _internal("execd"),
    ("com", "active-response"): lambda config: {"active-response": {"disabled": "no"}},
    ("com", "logging"): lambda config: {"logging": {"plain": "yes", "json": "no"}},
    ("analysis", "global"): _global,
    ("analysis", "alerts"): lambda config: {"alerts": plain(asdict(config.alerts), "alerts")},
    ("analysis", "active_response"): lambda config: {
        "active-response": [_response(each) for each in config.responding.responses]
    },
    ("analysis", "command"): _commands,
    ("analysis", "rule_test"): lambda config: {"rule_test": plain(asdict(config.rule_test), "rule_test")},
    ("analysis", "internal"): _internal("analysisd"),
    ("auth", "auth"): lambda config: {"auth": plain(asdict(config.auth), "auth")},
    ("request", "remote"): lambda config: {"remote": [_remote(each) for each in config.remotes]},
    ("request", "global"): _global,
    ("request", "internal"): _internal("remoted"),
    ("monitor", "internal"): lambda config: {"monitord": _options(config, "monitord")},
    ("monitor", "reports"): _reports,
    ("logcollector", "localfile"): lambda config: {"localfile": []},
    ("logcollector", "socket"): lambda config: {},
    ("logcollector", "internal"): _internal("logcollector"),
    ("syscheck", "internal"): _internal("syscheck", "rootcheck"),
    ("wazuh-db", "internal"): lambda config: {"wazuh_db": _options(config, "wazuh_db")},
    ("wmodules", "wmodules"): lambda config: {"wmodules": []},
}


def live_part(config: ManagerConfig, component: str, configuration: str) -> dict[str, Any]:
    """One part of the configuration. Raises `Refused` 1117 for a part that Garrison does not have."""
    part = _PARTS.get((component, configuration))
    if part is None:
        raise Refused(f"a node has no configuration '{configuration}' of the component '{component}'", 1117)
    return part(config)


def plain(value: Any, way: str) -> Any:
    """Values for JSON: yes and no as words, names without units, secrets masked."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, dict):
        return {
            _UNIT.sub("", str(name)): MASK
            if each and is_secret(f"{way}/{name}")
            else plain(each, f"{way}/{name}")
            for name, each in value.items()
            if each is not None
        }
    if isinstance(value, list | tuple | set | frozenset):
        return [plain(each, way) for each in value]
    return value if isinstance(value, int | float) else without_secrets(str(value))
