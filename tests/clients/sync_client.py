"""Runs in the environment of wazuh-api-kit: every call that program has, in its own words.

usage: sync_client.py URL PASSWORD ACTIVE_AGENT
"""

from __future__ import annotations

import json
import sys
from typing import Any

from wazuh_api_kit.model import WazuhActiveResponseCommand  # type: ignore[import-not-found]
from wazuh_api_kit.wazuh_api_client import WazuhApiClient  # type: ignore[import-not-found]
from wazuh_api_kit.wazuh_api_connection import WazuhApiConnection  # type: ignore[import-not-found]


def work(url: str, password: str, active: str) -> dict[str, Any]:
    """Return the result of each call."""
    found: dict[str, Any] = {}
    for is_old in (False, True):
        connection = WazuhApiConnection(url, "wazuh", password, wazuh_api_insecure=True, legacy_auth=is_old)
        client = WazuhApiClient(connection)
        found["version"] = str(client.api_info_get().get_version())
    found["added"] = client.agent_add("kit-1").id
    found["listed"] = [agent.id for agent in client.agents_list()]
    statuses = client.managers_get_status()
    found["status"] = str(vars(statuses[0]))
    found["client"] = str(vars(client.agent_get_agent_client_configuration(agent_id=active)))
    found["buffer"] = str(vars(client.agent_get_agent_buffer_configuration(agent_id=active)))
    found["labels"] = str(client.agent_get_agent_labels_configuration(agent_id=active))
    found["localfile"] = str(client.agent_get_logcollector_localfile_configuration(agent_id=active))
    order = WazuhActiveResponseCommand("restart-wazuh0")
    found["response"] = client.active_response_run_command(order).affected_items
    try:
        client.active_response_run_command(order, [active])
    except Exception as error:  # noqa: BLE001  the program's own error: it sends a Python list's text
        found["as_list"] = type(error).__name__
    return found


print(json.dumps(work(*sys.argv[1:4])))
