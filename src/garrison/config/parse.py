"""Parses `ossec.conf` and the internal options into one value. Pure.

All errors are collected and raised together. An unknown option is an error. A section that stock files contain and
Garrison does not use is one warning.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePath
from typing import Generic, Literal, TypeVar

from garrison.config import unused
from garrison.config.internal import LOCAL_FILE, override_options
from garrison.config.model import (
    AgentConfig,
    AlertsConfig,
    AuthConfig,
    ClientBufferConfig,
    InternalOptions,
    ManagerConfig,
    RemoteConfig,
)
from garrison.config.options import (
    read_sections,
)
from garrison.config.outputs.sections import read_outputs
from garrison.config.pushed import PushedLayer, report_forbidden, sections_of
from garrison.config.sections import agent as agent_sections
from garrison.config.sections import manager as manager_sections
from garrison.config.sections.cluster import read_cluster
from garrison.config.sections.feeds import read_feeds
from garrison.config.sections.history import read_history
from garrison.config.sections.reading import Diagnostics, Section, warn_attributes
from garrison.config.sections.response import read_active_responses, read_agent_responding
from garrison.config.sections.scans import ScansConfig, is_scan_section, with_scan_section
from garrison.config.xml import XmlElement, decode_xml
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.log import printable

ROOT = "ossec_config"

Kind = Literal["manager", "agent", "agent_conf"]

_NODE_ONLY = ("cluster", "remote", "auth", "ruleset", "alerts")

T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class Parsed(Generic[T]):
    """A configuration, its warnings, and the number of options in its text."""

    config: T
    warnings: tuple[Diagnostic, ...]
    options: int = 0


def detect_config_kind(text: str, path: str) -> Kind:
    """The kind of a configuration file. Raises `ConfigError` for invalid XML.

    An `ossec.conf` with `<client>` and without a section of managers belongs to an agent.
    """
    roots = decode_xml(text, path).children
    if any(root.name == "agent_config" for root in roots):
        return "agent_conf"
    names = {child.name for root in roots for child in root.children}
    return "agent" if "client" in names and names.isdisjoint(_NODE_ONLY) else "manager"


def parse_manager(
    text: str,
    path: str = "etc/ossec.conf",
    internal: Mapping[str, str] | None = None,
    pushed: Sequence[PushedLayer] = (),
) -> Parsed[ManagerConfig]:
    """A node's configuration. `internal` has the texts of the internal options by path; later ones win.

    `pushed` layers override the node's own text, and later layers override earlier ones. Messages name their origin.
    """
    faults = Diagnostics(path)
    sections = _Sections(decode_xml(text, path), faults)
    layers = [_parse_layer(pushed_layer) for pushed_layer in pushed]

    def take(name: str) -> list[Section]:
        return sections.take(name) + [section for layer in layers for section in layer.take(name)]

    remote_sections = sections.take("remote")
    remotes = _without_taken_protocols([manager_sections.read_remote(section) for section in remote_sections])
    auth_sections = sections.take("auth")
    auth = manager_sections.read_auth(auth_sections, faults)
    for section in [section for layer in layers for section in layer.take("auth")]:
        auth = manager_sections.read_auth_over(section, auth)
    _check_listeners(list(zip(remote_sections, remotes, strict=True)), auth_sections, auth, faults)
    globals_ = take("global")
    responding = read_active_responses(take("command"), take("active-response"), globals_)
    options = _parse_internal_options(internal, faults)
    outputs = read_outputs(take, options)  # before `read_global`, which reports the options that nobody read
    global_ = manager_sections.read_global(globals_)
    config = ManagerConfig(
        outputs=outputs,
        global_=replace(global_, jsonout_output=True) if outputs else global_,
        alerts=read_sections(take("alerts"), AlertsConfig()),
        cluster=read_cluster(sections.take("cluster"), faults),
        auth=auth,
        remotes=remotes,
        ruleset=manager_sections.read_ruleset(take("ruleset")),
        labels=manager_sections.read_labels(sections.take("labels")),
        feeds=read_feeds(sections.take("feeds")),
        history=read_history(sections.take("history")),
        rule_test=manager_sections.read_rule_test(take("rule_test")),
        responding=responding,
        internal=options,
        unread_sources=(*unused.find_unsupported_sources(sections.untaken()), *_closed_listeners(remotes)),
    )
    sections.finish()
    for layer in layers:
        layer.finish()
        faults.include(layer.faults)
    config = replace(config, not_honored=tuple(dict.fromkeys(faults.not_honored)))
    return _finish_parsing(config, faults, sections.options)


def _without_taken_protocols(remotes: Sequence[RemoteConfig]) -> tuple[RemoteConfig, ...]:
    """A syslog block without `<protocol>` leaves a protocol to another block that names it for the same port."""

    def free_part(remote: RemoteConfig) -> RemoteConfig:
        taken = [
            other.protocols
            for other in remotes
            if not other.has_default_protocols
            and other.port == remote.port
            and (other.local_ip == remote.local_ip or not (other.local_ip and remote.local_ip))
        ]
        return replace(remote, protocols=remote.protocols.difference(*taken) or remote.protocols)

    return tuple(free_part(remote) if remote.has_default_protocols else remote for remote in remotes)


def _closed_listeners(remotes: Sequence[RemoteConfig]) -> list[str]:
    return [
        f"<remote> for syslog on port {remote.port} without <allowed-ips>"
        for remote in remotes
        if remote.connection == "syslog" and not remote.allowed_ips
    ]


def _parse_layer(pushed: PushedLayer) -> _Sections:
    faults = Diagnostics(pushed.origin)
    document = decode_xml(pushed.text, pushed.origin)
    report_forbidden(pushed, document, faults)
    return _Sections(
        XmlElement(ROOT, 0, children=[XmlElement(ROOT, 1, children=sections_of(document))]), faults
    )


def _check_listeners(
    remotes: list[tuple[Section, RemoteConfig]],
    auth_sections: list[Section],
    auth: AuthConfig,
    faults: Diagnostics,
) -> None:
    """Check that there is at most one secure listener, and that enrollment has its own port."""
    secure = [(section, remote) for section, remote in remotes if remote.connection == "secure"]
    for section, _ in secure[1:]:
        line = section.element.line
        message = "a second <remote> has <connection>secure</connection>"
        faults.add(line, message, "use one for agents; all others must be for syslog")
    listens = auth_sections and not auth.disabled and auth.remote_enrollment
    for _, remote in secure[:1]:
        same_place = remote.local_ip == auth.local_ip or not remote.local_ip or not auth.local_ip
        if listens and remote.port == auth.port and same_place and "tcp" in remote.protocols:
            line = auth_sections[-1].element.line
            faults.add(line, f"<auth> and <remote> both use port {auth.port}", "use two different ports")


def parse_agent(
    text: str, path: str = "etc/ossec.conf", internal: Mapping[str, str] | None = None
) -> Parsed[AgentConfig]:
    """An agent's own configuration, without the options of its groups (`agent_conf.apply_agent_conf`)."""
    faults = Diagnostics(path)
    sections = _Sections(decode_xml(text, path), faults)
    localfiles = [agent_sections.read_localfile(section) for section in sections.take("localfile")]
    scans = ScansConfig()
    for section in sections.take_if(is_scan_section):
        scans = with_scan_section(scans, section, is_pushed=False)
    config = AgentConfig(
        scans=scans,
        responding=read_agent_responding(sections.take("active-response")),
        client=agent_sections.read_client(sections.take("client"), faults),
        client_buffer=read_sections(sections.take("client_buffer"), ClientBufferConfig()),
        labels=manager_sections.read_labels(sections.take("labels")),
        localfiles=tuple(localfile for localfile in localfiles if localfile is not None),
        internal=_parse_internal_options(internal, faults),
    )
    sections.finish()
    return _finish_parsing(config, faults, sections.options)


class _Sections:
    """The sections of one file by name. `finish` reports those that were not read."""

    def __init__(self, document: XmlElement, faults: Diagnostics) -> None:
        self.faults = self._faults = faults
        self._sections: list[Section] = []
        self._taken: set[str] = set()
        self.options = sum(1 for _ in document.leaves())
        if document.text:
            faults.warn(
                1, f"the file has text outside of <{ROOT}>", "remove the text, or put it into a comment"
            )
        if not document.children:
            faults.add(1, f"the file has no <{ROOT}>", f"put all sections into <{ROOT}>...</{ROOT}>")
        for root in document.children:
            if root.name == ROOT:
                self._add_root(root)
            else:
                shown = printable(root.name, 60)
                faults.add(root.line, f"invalid root element: '{shown}'", f"expected <{ROOT}>")

    def _add_root(self, root: XmlElement) -> None:
        warn_attributes(root, (), self._faults)
        if root.text:
            message = f"<{ROOT}> has text outside of its sections"
            self._faults.warn(root.line, message, "remove the text, or put it into a comment")
        self._sections += [Section(child, self._faults) for child in root.children]

    def take(self, name: str) -> list[Section]:
        self._taken.add(name)
        return [section for section in self._sections if section.element.name == name]

    def take_if(self, is_wanted: Callable[[XmlElement], bool]) -> list[Section]:
        """Take sections that share their name with unused ones, such as one `<wodle>` of several."""
        taken = [section for section in self._sections if is_wanted(section.element)]
        self._sections = [section for section in self._sections if not is_wanted(section.element)]
        return taken

    def untaken(self) -> list[XmlElement]:
        return [section.element for section in self._sections if section.element.name not in self._taken]

    def finish(self) -> None:
        known = ", ".join(sorted(self._taken))
        for section in self._sections:
            element = section.element
            if element.name in self._taken:
                warn_attributes(element, (), self._faults)
            elif element.name in unused.SECTIONS:
                shown = unused.section_title(element)
                self._faults.warn(element.line, f"section {shown} has no effect", "Garrison does not use it")
            else:
                message = f"invalid element in the configuration: '{printable(element.name, 60)}'"
                self._faults.add(element.line, message, f"<{ROOT}> allows only {known}")


def _parse_internal_options(texts: Mapping[str, str] | None, faults: Diagnostics) -> InternalOptions:
    options = InternalOptions()
    for path, text in (texts or {}).items():
        own = Diagnostics(path)
        options = override_options(options, text, own, warns_unused=PurePath(path).name == LOCAL_FILE)
        faults.include(own)
    return options


def _finish_parsing(config: T, faults: Diagnostics, options: int) -> Parsed[T]:
    if faults.errors:
        raise ConfigError(sorted(faults.all, key=lambda fault: (fault.path, fault.line)))
    return Parsed(config=config, warnings=faults.warnings, options=options)
