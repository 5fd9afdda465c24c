"""Fills in the agent fields that the API omits when they are unknown. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

_TOP = "ip registerIP version node_name lastKeepAlive disconnection_time dateAdd group_config_status".split()
_SYSTEM = "name version platform arch".split()


def fill_missing_agent_fields(agent: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of the API's agent record with defaults for missing fields: an empty list for `group`, 0 for
    `status_code`, and None for the others.

    The version loses its `Wazuh v` prefix.
    """
    system = {**dict.fromkeys(_SYSTEM), **agent.get("os", {})}
    version = (agent.get("version") or "").removeprefix("Wazuh v")
    return {
        **dict.fromkeys(_TOP),
        "status_code": 0,
        "group": [],
        **agent,
        "os": system,
        "version": version or None,
    }
