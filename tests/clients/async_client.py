"""Makes the calls of wazuh-api-client's agents module, in that program's environment.

usage: async_client.py URL PASSWORD ACTIVE_AGENT
"""

from __future__ import annotations

import asyncio
import json
import sys
from typing import Any

from wazuh_api_client import AsyncWazuhClient  # type: ignore[import-not-found]
from wazuh_api_client.managers.agents import (  # type: ignore[import-not-found]
    AgentsManager,
    ListAgentsQueryParams,
)
from wazuh_api_client.managers.syscheck import SysCheckManager  # type: ignore[import-not-found]


async def _until_reconnected(agents: Any, identity: str) -> None:
    """Returns once the agent is back from its restart, and is told to connect anew."""
    async with asyncio.timeout(60):
        while True:
            listed = await agents.list(ListAgentsQueryParams(agents_list=[identity]))
            if (
                listed.data["affected_items"][0]["status"] == "active"
                and (await agents.force_reconnect_agents([identity])).error == 0
            ):
                return
            await asyncio.sleep(0.2)


async def work(url: str, password: str, active: str) -> dict[str, Any]:
    """Return the result of each call."""
    found: dict[str, Any] = {}
    async with AsyncWazuhClient(url, "4.14.7", "wazuh", password, verify=False) as client:
        agents = AgentsManager(client)
        try:
            await agents.add("client-0", "192.0.2.49")
        except AttributeError as error:  # its own fault: it takes an object for its parameters
            found["add"] = str(error)
        added = await agents.add_agent_quick("client-1")
        found["added"] = added.data["id"]
        quick = await agents.add_agent_quick("client-2")
        found["quick"] = quick.data["id"]
        listed = await agents.list(ListAgentsQueryParams(limit=10))
        found["listed"] = [item["id"] for item in listed.data["affected_items"]]
        found["key"] = (await agents.get_key(found["added"])).data["affected_items"][0]["id"]
        assigned = await agents.assign_agents_to_group(
            group_id="default", agents_list=[found["added"], found["quick"]]
        )
        found["assigned"] = assigned.data["affected_items"]
        found["restarted"] = (await agents.restart_agents([active, found["added"]])).data
        await _until_reconnected(agents, active)
        found["os"] = (await agents.summarize_agents_os()).data["affected_items"]
        found["status"] = (await agents.summarize_agents_status()).data["connection"]
        found["group"] = (await agents.restart_agents_in_group("default")).error
        found["syscheck"] = (await SysCheckManager(client).get_results(active)).error
    return found


print(json.dumps(asyncio.run(work(*sys.argv[1:4]))))
