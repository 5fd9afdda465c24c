"""The answers of /x/v1/hosts as rows of a table. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from garrison.core.rpc import Document

SHOWN = {
    "os": ("os.name", "os.version", "release"),
    "packages": ("name", "version", "architecture"),
    "ports": ("local.port", "protocol", "local.ip", "process"),
    "processes": ("name", "pid", "euser", "cmd", "argvs"),
    "users": ("user.name", "user.id", "user.shell"),
    "groups": ("group.name", "group.users"),
    "services": ("service.id", "service.state", "service.enabled"),
    "browser_extensions": ("package.name", "package.version", "browser.name"),
    "files": ("file", "perm", "uname", "size", "sha256"),
    "checks": ("title", "result"),
}
"""The name of a thing, then the fields that describe it."""

SHORT_HASH = 12


class ListedChange(Struct, frozen=True):
    """One change of a host, or one difference between hosts."""

    kind: str
    change: str
    name: str
    fields: Sequence[str]
    before: Document | None
    after: Document | None
    time: str = ""


class DataGap(Struct, frozen=True):
    """A reason why an answer about a host is partial."""

    agent_name: str
    reason: str
    kinds: Sequence[str]
    since: str = ""

    def __str__(self) -> str:
        kinds = ", ".join(self.kinds)
        if self.reason == "no_data":
            return f"There is no data of {self.agent_name} for: {kinds}."
        if self.reason == "starts_later":
            return f"The data of {self.agent_name} begins at {format_api_time(self.since)} or later for: {kinds}."
        return f"{self.agent_name} has not sent all rows yet for: {kinds}."


class CountedValue(Struct, frozen=True):
    """A value with the number of its hosts, and a few of them."""

    values: Document
    hosts: int
    is_exact: bool
    agents: Sequence[dict[str, str]]


def format_api_time(iso: object) -> str:
    """Return `2026-12-01 08:00:00` for a time of the API, which is in UTC."""
    return str(iso).removesuffix("+00:00").replace("T", " ")


def format_cell(item: Document, name: str) -> str:
    """Return one field; hashes are cut short."""
    text = str(item.get(name, "")).strip()
    return text[:SHORT_HASH] if name in ("md5", "sha1", "sha256") else text


def format_before_and_after(change: ListedChange) -> list[str]:
    """Return the texts before and after: the main fields that differ, or a description of the only side."""
    shown, both = SHOWN.get(change.kind, ())[1:], (change.before, change.after)
    if change.kind == "ports":
        shown = ("process",)  # the name of the change holds the others
    if not change.fields or ("version" in change.fields and change.kind == "packages"):
        return [
            "" if item is None else " ".join(format_cell(item, name) for name in shown).strip() or "present"
            for item in both
        ]
    is_noise = ("md5", "sha1", "mtime", "inode").__contains__
    names = [name for name in change.fields if not is_noise(name)] or change.fields
    return [
        " ".join(f"{name.rpartition('.')[2]}={format_cell(item or {}, name)}" for name in names)
        for item in both
    ]


def format_value_row(found: CountedValue) -> list[str]:
    """Return the value, its number of hosts, and their names."""
    names = [agent.get("name", "") for agent in found.agents] + ["..."] * (found.hosts > len(found.agents))
    value = " ".join(map(str, found.values.values()))
    return [value, f"{'' if found.is_exact else 'up to '}{found.hosts}", ", ".join(names)]
