"""The table of the side navigation, and the part of it that one user sees. Pure.

A new page needs one line in `SECTIONS`. The list of keyboard shortcuts comes from the same table.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache

from garrison.console.languages import N_


@dataclass(frozen=True, slots=True)
class NavigationEntry:
    """A link of the navigation. It also stands for the pages below `path`."""

    path: str
    title: str
    needs: tuple[str, ...] = ()
    """The RBAC actions that the page needs. A user who lacks one of them does not see the link."""
    key: str = ""
    """The key that opens the page after `g`."""
    other_paths: tuple[str, ...] = ()
    """Further pages that belong to this link."""
    needs_all: tuple[tuple[str, str], ...] = ()
    """Actions, each with the kind of resource on all of which the page needs it."""
    icon: str = field(kw_only=True)


_JOB_RIGHTS = (("agent:read", "agent:id"), ("rules:read", "rule:file"))


SECTIONS: Mapping[str, Sequence[NavigationEntry]] = {
    N_("Detect"): (
        NavigationEntry("/incidents", N_("Incidents"), ("agent:read",), "i", icon="siren"),
        NavigationEntry("/alerts", N_("Alerts"), ("agent:read",), "l", icon="list"),
        NavigationEntry("/blocks", N_("Blocks"), ("agent:read",), icon="shield-ban"),
        NavigationEntry(
            "/hunts", N_("Hunts"), ("agent:read", "rules:read"), needs_all=_JOB_RIGHTS, icon="crosshair"
        ),
        NavigationEntry("/indicators", N_("Indicators"), ("lists:read",), icon="fingerprint-pattern"),
        NavigationEntry("/attack", N_("ATT&CK"), ("agent:read", "rules:read"), "m", icon="grid-3x3"),
        NavigationEntry(
            "/compliance", N_("Compliance"), ("agent:read", "rules:read"), "c", icon="clipboard-check"
        ),
        NavigationEntry(
            "/quiet",
            N_("Silent sources"),
            ("agent:read", "rules:read"),
            "s",
            needs_all=_JOB_RIGHTS,
            icon="volume-x",
        ),
    ),
    N_("Hosts"): (
        NavigationEntry("/agents", N_("Agents"), ("agent:read",), "a", icon="server"),
        NavigationEntry("/hosts", N_("Hosts"), ("syscollector:read",), "h", icon="package"),
        NavigationEntry("/vulnerabilities", N_("Vulnerabilities"), ("syscollector:read",), "v", icon="bug"),
        NavigationEntry("/groups", N_("Groups"), ("group:read",), "g", icon="folder"),
        NavigationEntry("/sources", N_("Log sources"), ("agent:read",), icon="radio-tower"),
        NavigationEntry("/enroll", N_("Enroll"), ("agent:create",), "e", icon="monitor-down"),
        NavigationEntry("/agents/upgrades", N_("Upgrades"), ("agent:upgrade",), icon="circle-arrow-up"),
    ),
    N_("Rules"): (
        NavigationEntry("/rules", N_("Rules"), ("rules:read",), "r", icon="file-code"),
        NavigationEntry("/logtest", N_("Log test"), ("logtest:run",), "t", icon="flask-conical"),
        NavigationEntry(
            "/rules/rehearsals",
            N_("Rehearsals"),
            ("agent:read", "rules:read"),
            needs_all=_JOB_RIGHTS,
            icon="rotate-ccw",
        ),
        NavigationEntry(
            "/rules/silences",
            N_("Silences"),
            ("rules:read",),
            other_paths=("/rules/silence",),
            needs_all=(("agent:read", "agent:id"),),
            icon="bell-off",
        ),
    ),
    N_("Cluster"): (
        NavigationEntry("/overview", N_("Overview"), ("cluster:read",), "o", icon="activity"),
        NavigationEntry("/nodes", N_("Nodes"), ("cluster:read",), "n", icon="network"),
        NavigationEntry("/failover", N_("Failover"), ("cluster:read",), "f", icon="arrow-left-right"),
        NavigationEntry("/drift", N_("Drift"), ("cluster:read",), "d", icon="git-compare"),
        NavigationEntry("/journal", N_("Audit log"), ("security:read_config",), "j", icon="scroll-text"),
    ),
    N_("Settings"): (
        NavigationEntry("/customers", N_("Customers"), ("group:read", "security:read"), icon="building"),
        NavigationEntry(
            "/users",
            N_("Users and roles"),
            ("security:read",),
            other_paths=("/roles", "/sessions", "/tokens", "/provider"),
            icon="users-round",
        ),
        NavigationEntry("/notifications", N_("Notifications"), ("security:read_config",), icon="bell-ring"),
        NavigationEntry("/account", N_("Account"), icon="user-round"),
    ),
}


_LINK = re.compile(r'(<a\b[^<>]*?) href="(/[^"?#]*)[^"]*"')
_PAGES_WITH_OWN_RIGHTS = (
    "/hosts/",
    "/rules/decoders",
    "/rules/lists",
    "/rules/files",
    "/sessions",
    "/tokens",
    "/provider",
)
"""These pages need other rights than the entry that stands for them."""


def _is_allowed(entry: NavigationEntry, allows: Callable[..., bool]) -> bool:
    return all(map(allows, entry.needs)) and all(allows(*right) for right in entry.needs_all)


def list_allowed_sections(allows: Callable[..., bool]) -> dict[str, list[NavigationEntry]]:
    """Return the links that a user may open, by section. A section without such a link is left out."""
    return {
        title: allowed
        for title, entries in SECTIONS.items()
        if (allowed := [entry for entry in entries if _is_allowed(entry, allows)])
    }


def remove_refused_links(html: str, allows: Callable[..., bool]) -> str:
    """Return the page with plain text in place of each link to a page that the user may not open."""
    refused = {
        entry.path for entries in SECTIONS.values() for entry in entries if not _is_allowed(entry, allows)
    }

    @cache
    def is_refused(path: str) -> bool:
        entry = find_current_entry(path)
        return entry is not None and entry.path in refused and not path.startswith(_PAGES_WITH_OWN_RIGHTS)

    return _LINK.sub(lambda link: link[1] if is_refused(link[2]) else link[0], html) if refused else html


def find_current_entry(path: str) -> NavigationEntry | None:
    """Return the link that stands for the page at `path`. The longest matching path wins."""
    matches = {
        prefix: entry
        for entries in SECTIONS.values()
        for entry in entries
        for prefix in (entry.path, *entry.other_paths)
        if path == prefix or path.startswith(f"{prefix}/")
    }
    return matches[max(matches, key=len)] if matches else None
