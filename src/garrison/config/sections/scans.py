"""The agent's scanning modules: `<wodle name="syscollector">`, `<syscheck>` and `<sca>`. Pure.

A module runs only when its section exists. Later sections override options and add to lists, so `agent.conf` wins over
`ossec.conf`. Unknown options are warnings, because the same `agent.conf` also reaches stock agents and Windows.
Defaults are those of stock agents (docs/protocol/host-states.md 1, 2.3). "(ours)" marks options that stock agents refuse.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from garrison.config.sections.reading import Section, whole
from garrison.config.xml import XmlElement

INVENTORY_PARTS = tuple(
    "hardware os network packages ports processes groups users services browser_extensions".split()
)
HASH_CHECKS = ("md5sum", "sha1sum", "sha256sum")
FILE_CHECKS = ("size", "perm", "owner", "group", "mtime", "inode", *HASH_CHECKS)
_CHECK_ATTRIBUTES = {"check_all": FILE_CHECKS, "check_sum": HASH_CHECKS} | {
    f"check_{each}": (each,) for each in FILE_CHECKS
}
_OTHER_ATTRIBUTES = (
    "realtime whodata report_changes follow_symbolic_link recursion_level restrict tags".split()
)

MAX_EPS = 1_000_000
MAX_RECURSION_LEVEL = 320
"""Limits of stock agents. Other values would accept or refuse other files than they do."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SyscollectorConfig:
    """`<wodle name="syscollector">`."""

    disabled: bool = False
    interval_s: int = 3600
    scan_on_start: bool = True
    parts: frozenset[str] = frozenset(INVENTORY_PARTS)
    all_ports: bool = False
    max_eps: int = 10
    root: str = "/"
    """(ours) The folder with the host's files, for an agent in a container. Only `ossec.conf` can set it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DirectoryConfig:
    """One path of `<directories>`: a folder or a file, possibly with wildcards."""

    path: str
    checks: frozenset[str] = frozenset(FILE_CHECKS)
    realtime: bool = False
    whodata: bool = False
    report_changes: bool = False
    follow_symbolic_link: bool = False
    recursion_level: int = 256
    restrict: str = ""
    tags: str = ""


@dataclass(frozen=True, slots=True)
class PathFilterConfig:
    """`<ignore>` or `<nodiff>`: beginnings of paths, and patterns of the type `sregex`."""

    prefixes: tuple[str, ...] = ()
    patterns: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class SyscheckConfig:
    """`<syscheck>`. A `file_limit` or a `sync_interval_s` of 0 switches the feature off."""

    disabled: bool = False
    frequency_s: int = 43200
    scan_on_start: bool = True
    directories: tuple[DirectoryConfig, ...] = ()
    ignore: PathFilterConfig = PathFilterConfig()
    nodiff: PathFilterConfig = PathFilterConfig()
    skipped: frozenset[str] = frozenset({"nfs", "dev", "proc", "sys"})
    file_limit: int = 100_000
    max_eps: int = 50
    sync_interval_s: int = 300
    sync_max_eps: int = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class ScaPolicyConfig:
    """One `<policy>`. A relative path starts in the home folder. `is_pushed` is True for an entry of `agent.conf`."""

    path: str
    enabled: bool = True
    is_pushed: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ScaConfig:
    """`<sca>`."""

    disabled: bool = False
    interval_s: int = 86400
    scan_on_start: bool = True
    policies: tuple[ScaPolicyConfig, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ScansConfig:
    """The three modules; None for one without a section."""

    syscollector: SyscollectorConfig | None = None
    syscheck: SyscheckConfig | None = None
    sca: ScaConfig | None = None


def is_scan_section(element: XmlElement) -> bool:
    """True for a section that `with_scan_section` reads."""
    if element.name == "wodle":
        return element.attributes.get("name") == "syscollector"
    return element.name in ("syscheck", "sca")


def with_scan_section(config: ScansConfig, section: Section, *, is_pushed: bool) -> ScansConfig:
    """`config` with the options of one more section. `is_pushed` is True for a section of `agent.conf`."""
    if section.element.name == "syscheck":
        config = replace(config, syscheck=_syscheck(section, config.syscheck or SyscheckConfig()))
    elif section.element.name == "sca":
        config = replace(config, sca=_sca(section, config.sca or ScaConfig(), is_pushed))
    else:
        before = config.syscollector or SyscollectorConfig()
        config = replace(config, syscollector=_syscollector(section, before, is_pushed))
    section.finish_leniently()
    return config


def _syscollector(section: Section, before: SyscollectorConfig, is_pushed: bool) -> SyscollectorConfig:
    section.allow("ports", "all")
    section.ignore("hotfixes")  # Windows only
    ports, max_eps = section.last("ports"), before.max_eps
    for inner in section.sections("synchronization"):
        max_eps = inner.number("max_eps", max_eps, 0, MAX_EPS)
        inner.finish_leniently()
    return SyscollectorConfig(
        disabled=section.flag("disabled", before.disabled),
        interval_s=section.interval("interval", 0) or before.interval_s,
        scan_on_start=section.flag("scan_on_start", before.scan_on_start),
        parts=frozenset(part for part in INVENTORY_PARTS if section.flag(part, part in before.parts)),
        all_ports=before.all_ports if ports is None else _is_yes(section, ports, "all", before.all_ports),
        max_eps=max_eps,
        root=before.root if is_pushed else section.text("root", before.root, _absolute_check),
    )


def _absolute_check(path: str) -> str | None:
    return None if path.startswith("/") else "an absolute path"


def _is_yes(section: Section, element: XmlElement, name: str, default: bool = False) -> bool:
    word = element.attributes.get(name)
    if word not in (None, "yes", "no"):
        section.wrong_attribute(element, name, "'yes' or 'no'")
    return default if word is None else word == "yes"


def _syscheck(section: Section, before: SyscheckConfig) -> SyscheckConfig:
    section.allow("directories", *_CHECK_ATTRIBUTES, *_OTHER_ATTRIBUTES)
    added = [each for element in section.each("directories") for each in _directories(section, element)]
    default = SyscheckConfig()
    limit, interval_s, sync_max_eps = before.file_limit, before.sync_interval_s, before.sync_max_eps
    for inner in section.sections("file_limit"):
        entries = inner.number("entries", limit or default.file_limit, 0, 2**31 - 1)
        limit = entries if inner.flag("enabled", limit > 0) else 0
        inner.finish_leniently()
    for inner in section.sections("synchronization"):
        seconds = inner.interval("interval", 0) or interval_s or default.sync_interval_s
        interval_s = seconds if inner.flag("enabled", interval_s > 0) else 0
        sync_max_eps = inner.number("max_eps", sync_max_eps, 0, MAX_EPS)
        inner.finish_leniently()
    return SyscheckConfig(
        disabled=section.flag("disabled", before.disabled),
        frequency_s=section.interval("frequency", 0) or before.frequency_s,
        scan_on_start=section.flag("scan_on_start", before.scan_on_start),
        directories=tuple({each.path: each for each in (*before.directories, *added)}.values()),
        ignore=_path_filter(section, "ignore", before.ignore),
        nodiff=_path_filter(section, "nodiff", before.nodiff),
        skipped=frozenset(
            kind for kind in default.skipped if section.flag(f"skip_{kind}", kind in before.skipped)
        ),
        file_limit=limit,
        max_eps=section.number("max_eps", before.max_eps, 0, MAX_EPS),
        sync_interval_s=interval_s,
        sync_max_eps=sync_max_eps,
    )


def _directories(section: Section, element: XmlElement) -> list[DirectoryConfig]:
    """The paths of one element. Its `check_…` attributes count from left to right."""
    checks = frozenset(FILE_CHECKS)
    for name in element.attributes:
        if named := _CHECK_ATTRIBUTES.get(name):
            checks = checks.union(named) if _is_yes(section, element, name) else checks.difference(named)
    level = whole(element.attributes.get("recursion_level", "256"))
    if level is None:
        section.wrong_attribute(element, "recursion_level", f"a whole number from 0 to {MAX_RECURSION_LEVEL}")
    options = DirectoryConfig(
        path="",
        checks=checks,
        realtime=_is_yes(section, element, "realtime"),
        whodata=_is_yes(section, element, "whodata"),
        report_changes=_is_yes(section, element, "report_changes"),
        follow_symbolic_link=_is_yes(section, element, "follow_symbolic_link"),
        recursion_level=min(level or 0, MAX_RECURSION_LEVEL),
        restrict=element.attributes.get("restrict", ""),
        tags=element.attributes.get("tags", "").replace(" ", ""),
    )
    paths = filter(None, map(str.strip, element.text.split(",")))
    return [replace(options, path=path.rstrip("/") or "/") for path in paths]


def _path_filter(section: Section, name: str, before: PathFilterConfig) -> PathFilterConfig:
    section.allow(name, "type")
    prefixes, patterns = list(before.prefixes), list(before.patterns)
    for element in section.each(name):
        kind = element.attributes.get("type")
        if kind not in (None, "sregex"):
            section.wrong_attribute(element, "type", "'sregex'")
        elif element.text:
            (patterns if kind else prefixes).append(element.text)
    return PathFilterConfig(tuple(prefixes), tuple(patterns))


def _sca(section: Section, before: ScaConfig, is_pushed: bool) -> ScaConfig:
    policies = list(before.policies)
    for inner in section.sections("policies"):
        inner.allow("policy", "enabled")
        policies += [
            ScaPolicyConfig(
                path=each.text, enabled=_is_yes(inner, each, "enabled", True), is_pushed=is_pushed
            )
            for each in inner.each("policy")
        ]
        inner.finish_leniently()
    interval = section.text("interval", "")
    months = whole(interval[:-1]) if interval.endswith("M") else None
    return ScaConfig(
        disabled=not section.flag("enabled", not before.disabled),
        interval_s=months * 30 * 86400 if months else section.interval("interval", 0) or before.interval_s,
        scan_on_start=section.flag("scan_on_start", before.scan_on_start),
        policies=tuple(policies),
    )
