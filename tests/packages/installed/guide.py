"""The commands of docs/install.md."""

from __future__ import annotations

import re

from tests.packages.installed.machines import ROOT


def blocks(heading: str) -> list[str]:
    """Return the code blocks below the heading that begins with this text."""
    sections = re.split(r"^##+ ", (ROOT / "docs/install.md").read_text("utf-8"), flags=re.MULTILINE)
    (section,) = (each for each in sections if each.startswith(heading))
    return re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)


def active_agents(count: int, prefix: str = "/var/lib/garrison/bin/") -> str:
    """Return a command that succeeds when so many agents are active."""
    return f"{prefix}agent_control -l | tee /dev/stderr | grep -c 'Active$' | grep -x {count}"


def failed_login(address: str) -> str:
    return f"logger -p auth.info -t sshd 'Invalid user eve from {address} port 4242'"


def has_alert(text: str) -> str:
    return f"garrison search {text} --home /var/lib/garrison --export jsonl | grep -F {text}"
