"""Defines how the console displays each type of host inventory, such as packages or ports, including the table columns.

Pure. Source: docs/protocol/host-states.md 4.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from garrison.console.languages import N_


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownKind:
    """The display settings for one kind of host inventory, such as packages.

    `columns` maps fields to column titles; the first field identifies an item and is matched by the fleet search.
    """

    title: str
    tab: str
    columns: Mapping[str, str]
    example: str = ""
    """An example search term for the fleet search. Kinds without an example are shown for single hosts only."""
    variant: str = ""
    """The field by which fleet search results are broken down, such as the version of a package."""

    @property
    def key(self) -> str:
        """The field that identifies an inventory item, which is the first column."""
        return next(iter(self.columns))


NAME, VERSION, STATE, USER = N_("Name"), N_("Version"), N_("State"), N_("User")

KINDS: Mapping[str, ShownKind] = {
    "packages": ShownKind(
        title=N_("Packages"),
        tab="packages",
        example="openssl < 3.0.15",
        variant="version",
        columns={
            "name": NAME,
            "version": VERSION,
            "architecture": N_("Architecture"),
            "format": N_("Format"),
        },
    ),
    "hotfixes": ShownKind(
        title=N_("Hotfixes"), tab="packages", example="KB5034441", columns={"hotfix": NAME}
    ),
    "browser_extensions": ShownKind(
        title=N_("Browser extensions"),
        tab="packages",
        example="*VPN*",
        variant="package.version",
        columns={"package.name": NAME, "package.version": VERSION, "browser.name": N_("Browser")},
    ),
    "ports": ShownKind(
        title=N_("Ports"),
        tab="ports",
        example="4444",
        variant="process",
        columns={
            "local.port": N_("Port"),
            "protocol": N_("Protocol"),
            "local.ip": N_("Address"),
            "state": STATE,
            "process": N_("Program"),
            "remote.ip": N_("Remote address"),
        },
    ),
    "netaddr": ShownKind(
        title=N_("Addresses"),
        tab="ports",
        example="192.0.2.*",
        columns={"address": N_("Address"), "netmask": N_("Netmask"), "iface": N_("Interface")},
    ),
    "netiface": ShownKind(
        title=N_("Interfaces"),
        tab="ports",
        columns={"name": NAME, "state": STATE, "mac": "MAC", "mtu": "MTU"},
    ),
    "netproto": ShownKind(
        title=N_("Gateways"),
        tab="ports",
        columns={"iface": N_("Interface"), "type": N_("Type"), "gateway": N_("Address"), "dhcp": "DHCP"},
    ),
    "processes": ShownKind(
        title=N_("Processes"),
        tab="processes",
        example="xmrig",
        variant="cmd",
        columns={"name": NAME, "pid": "PID", "euser": USER, "cmd": N_("Command"), "argvs": N_("Arguments")},
    ),
    "users": ShownKind(
        title=N_("Users"),
        tab="users",
        example="admin*",
        variant="user.shell",
        columns={
            "user.name": NAME,
            "user.id": "UID",
            "user.groups": N_("User groups"),
            "user.shell": N_("Shell"),
            "host_ip": N_("Logged in from"),
        },
    ),
    "groups": ShownKind(
        title=N_("User groups"),
        tab="users",
        example="sudo",
        variant="group.users",
        columns={"group.name": NAME, "group.id": "GID", "group.users": N_("Users")},
    ),
    "services": ShownKind(
        title=N_("Services"),
        tab="services",
        example="telnet*",
        variant="service.state",
        columns={"service.id": NAME, "service.state": STATE, "service.description": N_("Description")},
    ),
    "files": ShownKind(
        title=N_("Files"),
        tab="files",
        example="/usr/bin/ssh",
        variant="sha256",
        columns={
            "file": N_("File"),
            "size": N_("Size"),
            "uname": N_("Owner"),
            "mtime": N_("Modified"),
            "sha256": "SHA-256",
        },
    ),
    "checks": ShownKind(
        title=N_("Assessment"),
        tab="assessment",
        example="*SSH*",
        variant="result",
        columns={"title": N_("Requirement"), "result": N_("Result"), "policy_id": N_("Policy")},
    ),
    "rootcheck": ShownKind(
        title=N_("Rootkit scan"),
        tab="assessment",
        columns={"log": N_("Message"), "date_last": N_("Last match")},
    ),
    "os": ShownKind(
        title=N_("System"),
        tab="",
        example="Ubuntu",
        variant="os.version",
        columns={"os.name": NAME, "os.version": VERSION, "release": N_("Kernel")},
    ),
}
"""The inventory kinds by their API name.

If several kinds share a tab, the first one is shown by default. An empty tab name means the host's summary page.
"""
