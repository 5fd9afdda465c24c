"""Parses `ossec.conf` and the internal options into one configuration object. Pure.

All errors are collected and raised together. An unknown option is an error. A Wazuh section that Garrison does not use
causes one warning.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import PurePath
from typing import Generic, Literal, TypeVar

from garrison.config import unused
from garrison.config.internal import LOCAL_FILE, override_options
from garrison.config.model import (
    AgentConfig,
    AgentUpgradeConfig,
    AlertsConfig,
    AuthConfig,
    ClientBufferConfig,
    InternalOptions,
    ManagerConfig,
    RemoteConfig,
    TaskManagerConfig,
)
from garrison.config.options import (
    read_sections,
)
from garrison.config.outputs.sections import read_outputs
from garrison.config.pushed import PushedLayer, list_pushed_sections, report_forbidden_options
from garrison.config.sections import agent as agent_sections
from garrison.config.sections import manager as manager_sections
from garrison.config.sections.cloud_scripts import is_cloud_section, read_cloud_section
from garrison.config.sections.cluster import read_cluster
from garrison.config.sections.feeds import read_feeds
from garrison.config.sections.history import read_history
from garrison.config.sections.local import LoggingConfig, is_command_wodle, read_command_wodle
from garrison.config.sections.reading import Diagnostics, Section, warn_unknown_attributes
from garrison.config.sections.response import read_active_responses, read_agent_response_config
from garrison.config.sections.scans import ScansConfig, apply_scan_section, is_scan_section
from garrison.config.xml import XmlElement, decode_xml
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.log import printable

ROOT = "ossec_config"

Kind = Literal["manager", "agent", "agent_conf"]

_MANAGER_ONLY_SECTIONS = ("cluster", "remote", "auth", "ruleset", "alerts")

T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class Parsed(Generic[T]):
    """A configuration, its warnings, and the number of options in its text."""

    config: T
    warnings: tuple[Diagnostic, ...]
    options: int = 0


def detect_config_kind(text: str, path: str) -> Kind:
    """Return whether the text configures a manager, an agent or a group (`agent.conf`).

    Raises `ConfigError` for invalid XML.

    An `ossec.conf` counts as an agent's if it has `<client>` and no manager-only section.
    """
    roots = decode_xml(text, path).children
    if any(root.name == "agent_config" for root in roots):
        return "agent_conf"
    names = {child.name for root in roots for child in root.children}
    return "agent" if "client" in names and names.isdisjoint(_MANAGER_ONLY_SECTIONS) else "manager"


def parse_manager_config(
    text: str,
    path: str = "etc/ossec.conf",
    internal_options_by_path: Mapping[str, str] | None = None,
    pushed_layers: Sequence[PushedLayer] = (),
) -> Parsed[ManagerConfig]:
    """Parse a node's `ossec.conf`.

    `internal_options_by_path` maps the paths of the internal options files to their texts; later files override earlier
    ones.

    `pushed_layers` holds the centrally pushed configuration texts. They override the node's own text, and later layers
    override earlier ones. Each diagnostic names the text that caused it.
    """
    diagnostics = Diagnostics(path)
    sections = _Sections(decode_xml(text, path), diagnostics)
    layers = [_parse_pushed_layer(pushed_layer) for pushed_layer in pushed_layers]

    def consume_from_all_layers(name: str) -> list[Section]:
        return sections.consume_by_name(name) + [
            section for layer in layers for section in layer.consume_by_name(name)
        ]

    remote_sections = sections.consume_by_name("remote")
    remotes = _resolve_listener_port_conflicts(
        [manager_sections.read_remote(section) for section in remote_sections]
    )
    auth_sections = sections.consume_by_name("auth")
    auth = manager_sections.read_auth(auth_sections, diagnostics)
    for section in [section for layer in layers for section in layer.consume_by_name("auth")]:
        auth = manager_sections.apply_auth_section(section, auth)
    _report_conflicting_listeners(
        list(zip(remote_sections, remotes, strict=True)), auth_sections, auth, diagnostics
    )
    globals_ = consume_from_all_layers("global")
    responding = read_active_responses(
        consume_from_all_layers("command"), consume_from_all_layers("active-response"), globals_
    )
    options = _parse_internal_options(internal_options_by_path, diagnostics)
    outputs = read_outputs(
        consume_from_all_layers, options
    )  # before `read_global`, which reports the options that nobody read
    global_ = manager_sections.read_global(globals_)
    faulty_sources: list[XmlElement] = []
    config = ManagerConfig(
        logging=read_sections(sections.consume_by_name("logging"), LoggingConfig(), is_lenient=True),
        outputs=outputs,
        global_=replace(global_, jsonout_output=True) if outputs else global_,
        alerts=read_sections(consume_from_all_layers("alerts"), AlertsConfig()),
        cluster=read_cluster(sections.consume_by_name("cluster"), diagnostics),
        auth=auth,
        remotes=remotes,
        ruleset=manager_sections.read_ruleset(consume_from_all_layers("ruleset")),
        labels=manager_sections.read_labels(sections.consume_by_name("labels")),
        feeds=read_feeds(sections.consume_by_name("feeds")),
        agent_upgrade=read_sections(
            sections.consume_by_name("agent-upgrade"), AgentUpgradeConfig(), is_lenient=True
        ),
        task_manager=read_sections(
            sections.consume_by_name("task-manager"), TaskManagerConfig(), is_lenient=True
        ),
        history=read_history(sections.consume_by_name("history")),
        rule_test=manager_sections.read_rule_test(consume_from_all_layers("rule_test")),
        responding=responding,
        internal=options,
    )
    config = _read_own_host_sections(config, sections, faulty_sources)
    config = replace(
        config,
        faulty_sources=unused.find_unsupported_sources(faulty_sources),
        unread_sources=(
            *unused.find_unsupported_sources(sections.list_unconsumed_sections()),
            *_describe_syslog_without_allowed_ips(remotes),
        ),
    )
    sections.report_unconsumed_sections()
    for layer in layers:
        layer.report_unconsumed_sections()
        diagnostics.merge(layer.faults)
    config = replace(config, not_honored=tuple(dict.fromkeys(diagnostics.not_honored)))
    return _return_config_or_raise_errors(config, diagnostics, sections.options)


def _read_own_host_sections(
    config: ManagerConfig, sections: _Sections, faulty: list[XmlElement]
) -> ManagerConfig:
    """Return `config` with the log sources, scans and commands of the node's own host, and its collectors.

    A section with an error is left out and added to `faulty`. It does not stop the node, which can serve its
    agents without that section.
    """

    def read_valid(read: Callable[[Section], T], section: Section) -> T | None:
        faults = Diagnostics(sections.faults.path)
        value = read(Section(section.element, faults))
        if not faults.errors:
            for warning in faults.warnings:
                sections.faults.warn(warning.line, warning.found, warning.expected)
            return value
        for error in faults.errors:
            sections.faults.add_tolerated_error(error.line, error.found, error.expected)
        faulty.append(section.element)
        return None

    localfiles = [
        read_valid(agent_sections.read_localfile, one) for one in sections.consume_by_name("localfile")
    ]
    commands = [read_valid(read_command_wodle, one) for one in sections.consume_matching(is_command_wodle)]
    collectors = [read_valid(read_cloud_section, one) for one in sections.consume_matching(is_cloud_section)]
    scans = ScansConfig()
    for section in sections.consume_matching(is_scan_section):
        scans = read_valid(partial(apply_scan_section, scans, is_pushed=False), section) or scans
    for element in filter(is_scan_section, faulty):  # it may hold the exclusions for another section
        scans = replace(scans, **{"syscollector" if element.name == "wodle" else element.name: None})
    return replace(
        config,
        localfiles=tuple(replace(localfile, line=0) for localfile in localfiles if localfile),
        commands=tuple(command for command in commands if command and not command.disabled),
        collectors=tuple(source for sources in collectors for source in sources or ()),
        scans=scans,
    )


def _resolve_listener_port_conflicts(remotes: Sequence[RemoteConfig]) -> tuple[RemoteConfig, ...]:
    """Return the `<remote>` listeners with conflicts on shared ports resolved.

    A syslog listener without `<protocol>` defaults to both TCP and UDP. It gives up a protocol that another listener on
    the same port sets explicitly.
    """

    def drop_claimed_protocols(remote: RemoteConfig) -> RemoteConfig:
        taken = [
            other.protocols
            for other in remotes
            if not other.has_default_protocols
            and other.port == remote.port
            and (other.local_ip == remote.local_ip or not (other.local_ip and remote.local_ip))
        ]
        return replace(remote, protocols=remote.protocols.difference(*taken) or remote.protocols)

    return tuple(
        drop_claimed_protocols(remote) if remote.has_default_protocols else remote for remote in remotes
    )


def _describe_syslog_without_allowed_ips(remotes: Sequence[RemoteConfig]) -> list[str]:
    return [
        f"<remote> for syslog on port {remote.port} without <allowed-ips>"
        for remote in remotes
        if remote.connection == "syslog" and not remote.allowed_ips
    ]


def _parse_pushed_layer(pushed: PushedLayer) -> _Sections:
    diagnostics = Diagnostics(pushed.origin)
    document = decode_xml(pushed.text, pushed.origin)
    report_forbidden_options(pushed, document, diagnostics)
    return _Sections(
        XmlElement(ROOT, 0, children=[XmlElement(ROOT, 1, children=list_pushed_sections(document))]),
        diagnostics,
    )


def _report_conflicting_listeners(
    remotes: list[tuple[Section, RemoteConfig]],
    auth_sections: list[Section],
    auth: AuthConfig,
    diagnostics: Diagnostics,
) -> None:
    """Add an error to `diagnostics` if more than one `<remote>` block serves agents, or if enrollment uses the same TCP
    port as the agents.
    """
    secure = [(section, remote) for section, remote in remotes if remote.connection == "secure"]
    for section, _ in secure[1:]:
        line = section.element.line
        message = "a second <remote> has <connection>secure</connection>"
        diagnostics.add(line, message, "use one for agents; all others must be for syslog")
    listens = auth_sections and not auth.disabled and auth.remote_enrollment
    for _, remote in secure[:1]:
        addresses_overlap = remote.local_ip == auth.local_ip or not remote.local_ip or not auth.local_ip
        if listens and remote.port == auth.port and addresses_overlap and "tcp" in remote.protocols:
            line = auth_sections[-1].element.line
            diagnostics.add(line, f"<auth> and <remote> both use port {auth.port}", "use two different ports")


def parse_agent_config(
    text: str, path: str = "etc/ossec.conf", internal_options_by_path: Mapping[str, str] | None = None
) -> Parsed[AgentConfig]:
    """Parse an agent's local `ossec.conf`.

    The options of its groups are added separately by `agent_conf.apply_agent_conf`.
    """
    diagnostics = Diagnostics(path)
    sections = _Sections(decode_xml(text, path), diagnostics)
    localfiles = [agent_sections.read_localfile(section) for section in sections.consume_by_name("localfile")]
    scans = ScansConfig()
    for section in sections.consume_matching(is_scan_section):
        scans = apply_scan_section(scans, section, is_pushed=False)
    config = AgentConfig(
        scans=scans,
        responding=read_agent_response_config(sections.consume_by_name("active-response")),
        client=agent_sections.read_client_sections(sections.consume_by_name("client"), diagnostics),
        client_buffer=read_sections(sections.consume_by_name("client_buffer"), ClientBufferConfig()),
        labels=manager_sections.read_labels(sections.consume_by_name("labels")),
        localfiles=tuple(localfile for localfile in localfiles if localfile is not None),
        internal=_parse_internal_options(internal_options_by_path, diagnostics),
    )
    sections.report_unconsumed_sections()
    return _return_config_or_raise_errors(config, diagnostics, sections.options)


class _Sections:
    """The top-level sections of one configuration file, looked up by name.

    `report_unconsumed_sections` reports the sections that no parser read.
    """

    def __init__(self, document: XmlElement, diagnostics: Diagnostics) -> None:
        self.faults = self._diagnostics = diagnostics
        self._sections: list[Section] = []
        self._consumed_names: set[str] = set()
        self.options = sum(1 for _ in document.iter_leaves())
        if document.text:
            diagnostics.warn(
                1, f"the file has text outside of <{ROOT}>", "remove the text, or put it into a comment"
            )
        if not document.children:
            diagnostics.add(1, f"the file has no <{ROOT}>", f"put all sections into <{ROOT}>...</{ROOT}>")
        for root in document.children:
            if root.name == ROOT:
                self._add_ossec_config_block(root)
            else:
                shown = printable(root.name, 60)
                diagnostics.add(root.line, f"invalid root element: '{shown}'", f"expected <{ROOT}>")

    def _add_ossec_config_block(self, root: XmlElement) -> None:
        warn_unknown_attributes(root, (), self._diagnostics)
        if root.text:
            message = f"<{ROOT}> has text outside of its sections"
            self._diagnostics.warn(root.line, message, "remove the text, or put it into a comment")
        self._sections += [Section(child, self._diagnostics) for child in root.children]

    def consume_by_name(self, name: str) -> list[Section]:
        self._consumed_names.add(name)
        return [section for section in self._sections if section.element.name == name]

    def consume_matching(self, predicate: Callable[[XmlElement], bool]) -> list[Section]:
        """Remove and return the sections that match `predicate`, such as one `<wodle>` of several.

        Other sections of the same name are not consumed.
        """
        taken = [section for section in self._sections if predicate(section.element)]
        self._sections = [section for section in self._sections if not predicate(section.element)]
        return taken

    def list_unconsumed_sections(self) -> list[XmlElement]:
        return [
            section.element for section in self._sections if section.element.name not in self._consumed_names
        ]

    def report_unconsumed_sections(self) -> None:
        allowed_names = ", ".join(sorted(self._consumed_names))
        for section in self._sections:
            element = section.element
            if element.name in self._consumed_names:
                warn_unknown_attributes(element, (), self._diagnostics)
            elif element.name in unused.SECTIONS:
                shown = unused.format_section_tag(element)
                self._diagnostics.warn(
                    element.line, f"section {shown} has no effect", "Garrison does not use it"
                )
            else:
                message = f"invalid element in the configuration: '{printable(element.name, 60)}'"
                self._diagnostics.add(element.line, message, f"<{ROOT}> allows only {allowed_names}")


def _parse_internal_options(texts: Mapping[str, str] | None, diagnostics: Diagnostics) -> InternalOptions:
    options = InternalOptions()
    for path, text in (texts or {}).items():
        file_diagnostics = Diagnostics(path)
        options = override_options(
            options, text, file_diagnostics, warns_unused=PurePath(path).name == LOCAL_FILE
        )
        diagnostics.merge(file_diagnostics)
    return options


def _return_config_or_raise_errors(config: T, diagnostics: Diagnostics, option_count: int) -> Parsed[T]:
    if diagnostics.errors:
        raise ConfigError(sorted(diagnostics.all, key=lambda diagnostic: (diagnostic.path, diagnostic.line)))
    return Parsed(config=config, warnings=diagnostics.warnings, options=option_count)
