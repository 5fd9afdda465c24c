"""Turns a short notation of a Windows event into the message that an agent sends.

    {"windows": "Security/4625", "TargetUserName": "eve", "Failed": true}

`windows` has the channel and the event's id. `Provider` names the source, `Failed` marks a failed audit, and `Data`
lists values without a name. All other members are named values.
"""

from __future__ import annotations

import json
from typing import Any
from xml.sax.saxutils import escape

CHANNELS = {
    "Sysmon": "Microsoft-Windows-Sysmon/Operational",
    "PowerShell": "Microsoft-Windows-PowerShell/Operational",
}


def build_message(event: dict[str, Any]) -> str:
    """Return the agent's message for an event in the short notation."""
    values = dict(event)
    channel, _, event_id = values.pop("windows").rpartition("/")
    system = (
        f"<Provider Name='{values.pop('Provider', channel)}'/><EventID>{event_id}</EventID><Level>0</Level>"
        f"<Keywords>0x80{'1' if values.pop('Failed', False) else '2'}0000000000000</Keywords>"
        f"<Channel>{CHANNELS.get(channel, channel)}</Channel><Computer>win02</Computer>"
    )
    data = [f"<Data>{escape(text)}</Data>" for text in values.pop("Data", ())]
    data += [f"<Data Name='{name}'>{escape(text)}</Data>" for name, text in values.items()]
    return json.dumps(
        {"Event": f"<Event><System>{system}</System><EventData>{''.join(data)}</EventData></Event>"}
    )


def convert_to_4688(process: dict[str, Any]) -> dict[str, Any]:
    """Return the event of the security log for Sysmon's event 1. It lacks the original name of the program."""
    return {
        "windows": "Security/4688",
        "NewProcessName": process["Image"],
        "CommandLine": process["CommandLine"],
        "ParentProcessName": process["ParentImage"],
        "MandatoryLabel": "S-1-16-16384" if process.get("User", "").endswith("SYSTEM") else "S-1-16-8192",
    }
