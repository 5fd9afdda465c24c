"""Parses the sections of a node's `ossec.conf` other than `<cluster>`. Pure.

Source: docs/protocol/agent-channel.md 2.6, 2.8, 8.6; docs/protocol/rules.md 1.1, 1.2; docs/protocol/alerts.md 3, 5.
"""

from __future__ import annotations

from dataclasses import replace
from typing import cast

from garrison.config.model import (
    AuthConfig,
    FolderConfig,
    ForceConfig,
    GlobalConfig,
    LabelConfig,
    Protocol,
    RemoteConfig,
    RulesetConfig,
    RuleTestConfig,
)
from garrison.config.options import (
    NETWORK,
    Model,
    read_options,
    read_sections,
)
from garrison.config.sections import checks
from garrison.config.sections.reading import Diagnostics, Section, parse_whole_number
from garrison.core.log import printable

_MAX_SESSIONS, _MAX_SESSION_S, _MAX_BEFORE_REFUSAL = 500, 31_536_000, 65_534
"""The limits of a stock manager, so that both read `<rule_test>` alike."""


def read_global(sections: list[Section]) -> GlobalConfig:
    """Parse and merge all `<global>` blocks. Later blocks override earlier ones."""
    config = GlobalConfig()
    for section in sections:
        config = read_options(section, config)
        for limits in section.list_subsections("limits"):
            config = replace(config, eps=read_sections(limits.list_subsections("eps"), config.eps))
            limits.warn_about_unknown_options()
        section.report_unknown_options()
    return config


def read_ruleset(sections: list[Section]) -> RulesetConfig:
    """Parse all `<ruleset>` blocks and combine their files and folders."""
    config = RulesetConfig()
    for section in sections:
        config = replace(
            read_options(section, config),
            decoder_dirs=config.decoder_dirs + _read_ruleset_folders(section, "decoder_dir"),
            rule_dirs=config.rule_dirs + _read_ruleset_folders(section, "rule_dir"),
        )
        section.report_unknown_options()
    return config


def _read_ruleset_folders(section: Section, name: str) -> tuple[FolderConfig, ...]:
    folders = []
    section.allow_attributes(name, "pattern")
    for element in section.find_all(name):
        pattern = element.attributes.get("pattern", ".xml$")
        if element.attributes and "pattern" not in element.attributes:
            unknown_attributes = printable(", ".join(element.attributes), 60)
            section.diagnostics.add(
                element.line, f"unknown attribute of <{name}>: {unknown_attributes}", "use only 'pattern'"
            )
        if element.text:
            folders.append(FolderConfig(path=element.text, pattern=pattern))
    return tuple(folders)


def read_rule_test(sections: list[Section]) -> RuleTestConfig:
    """Parse and merge all `<rule_test>` blocks; later blocks override earlier ones.

    `<threads>` has no effect, because one event loop serves all sessions.
    """
    config = RuleTestConfig()
    for section in sections:
        config = read_options(section, config)
        if config.max_sessions > _MAX_SESSIONS and (element := section.find_last_option("max_sessions")):
            message = f"<max_sessions> is {config.max_sessions}, but the maximum is {_MAX_SESSIONS}"
            section.diagnostics.warn(element.line, message, f"{_MAX_SESSIONS} is used")
            config = replace(config, max_sessions=_MAX_SESSIONS)
        if config.session_timeout_s > _MAX_SESSION_S and (
            element := section.find_last_option("session_timeout")
        ):
            message = f"<session_timeout> is {config.session_timeout_s} s, but the maximum is one year"
            section.diagnostics.warn(element.line, message, f"{_MAX_SESSION_S} s are used")
            config = replace(config, session_timeout_s=_MAX_SESSION_S)
        threads = section.read_text("threads", None)
        if (
            threads not in (None, "auto")
            and not 1 <= (parse_whole_number(threads or "") or 0) <= _MAX_BEFORE_REFUSAL
        ):
            element = section.find_last_option("threads")
            assert element is not None
            section.report_invalid_value(element, f"a whole number from 1 to {_MAX_BEFORE_REFUSAL}, or auto")
        section.report_unknown_options()
    return config


def read_labels(sections: list[Section]) -> tuple[LabelConfig, ...]:
    """Parse the labels of all `<labels>` blocks.

    The last value of a repeated key wins; keys that begin with `_` are ignored.
    """
    labels: dict[str, LabelConfig] = {}
    for section in sections:
        section.allow_attributes("label", "key", "hidden")
        for element in section.find_all("label"):
            key = element.attributes.get("key", "")
            hidden = element.attributes.get("hidden", "no")
            if not key:
                section.diagnostics.add(
                    element.line, "<label> has no key", 'write <label key="name">value</label>'
                )
            elif key.startswith("_"):
                ignored = f"label '{printable(key, 60)}' is ignored"
                section.diagnostics.warn(element.line, ignored, "a key must not begin with '_'")
            elif hidden not in ("yes", "no"):
                section.report_invalid_attribute(element, "hidden", "yes or no")
            else:
                labels[key] = LabelConfig(key=key, value=element.text, hidden=hidden == "yes")
        section.report_unknown_options()
    return tuple(labels.values())


def read_remote(section: Section) -> RemoteConfig:
    """Parse and validate one `<remote>` block, a listener for agents or for syslog."""
    options = [replace(option, name=option.name.lower()) for option in section.element.children]
    section.element = replace(section.element, children=options)  # stock managers ignore the case only here
    config = _apply_agents_subsection_options(section, read_options(section, RemoteConfig()))
    is_syslog = config.connection == "syslog"
    config = replace(
        config,
        port=(6514 if config.tls else 514)
        if is_syslog and section.find_last_option("port") is None
        else config.port,
        protocols=_read_protocols(section, config.connection),
        has_default_protocols=is_syslog and section.find_last_option("protocol") is None,
        proxy_trusted=_read_networks(section, "proxy_trusted"),
        allowed_ips=_read_networks(section, "allowed-ips"),
        denied_ips=_read_networks(section, "denied-ips"),
    )
    section.report_unknown_options()
    line, diagnostics = section.element.line, section.diagnostics
    if config.tls:
        if not is_syslog or ("udp" in config.protocols and not config.has_default_protocols):
            diagnostics.add(
                line, "<tls> works only for syslog over TCP", "use a <remote> block of its own for it"
            )
        config = replace(config, protocols=frozenset({"tcp"}), has_default_protocols=False)
    elif config.tls_client_ca:
        diagnostics.add(line, "<tls_client_ca> checks nobody without <tls>", "add <tls>yes</tls>")
    if config.proxy_protocol and not config.proxy_trusted:
        expected = (
            "add the balancer's address there, because any other sender could pretend to have another address"
        )
        diagnostics.add(line, "<proxy_protocol> needs <proxy_trusted>", expected)
    if config.proxy_trusted and not config.proxy_protocol:
        message = "<proxy_trusted> has no effect without <proxy_protocol>"
        diagnostics.warn(line, message, "add <proxy_protocol>yes</proxy_protocol>")
    if is_syslog:
        if not config.allowed_ips:
            message = "the syslog port stays closed, because <remote> has no <allowed-ips>"
            diagnostics.warn(line, message, "add <allowed-ips> with the address or network of the senders")
    elif config.allowed_ips or config.denied_ips:
        message = "<allowed-ips> and <denied-ips> have no effect on agents"
        diagnostics.warn(line, message, "they apply only to <connection>syslog</connection>")
    return config


def _read_protocols(section: Section, connection: str) -> frozenset[Protocol]:
    """Parse `<protocol>` of a `<remote>` block.

    A syslog listener defaults to both TCP and UDP. Stock Wazuh defaults to TCP, and most senders to UDP.
    """
    element = section.find_last_option("protocol")
    if element is None:
        return frozenset({"tcp", "udp"}) if connection == "syslog" else frozenset({"tcp"})
    requested = {word.strip().lower() for word in element.text.split(",")}
    supported = requested & {"tcp", "udp"} or {"tcp"}
    if supported != requested:
        section.warn_value_not_applied(
            element, f"expected tcp, udp or tcp,udp; {','.join(sorted(supported))} is used"
        )
    return cast(frozenset[Protocol], frozenset(supported))


def _read_networks(section: Section, name: str) -> tuple[str, ...]:
    values = []
    for element in section.find_all(name):
        if element.text == "any" and name != "proxy_trusted":
            values += ["0.0.0.0/0", "::/0"]
        elif not checks.is_ip_or_network(element.text):
            section.report_invalid_value(element, NETWORK.values)
        else:
            values.append(element.text)
    return tuple(values)


def _apply_agents_subsection_options(section: Section, config: Model) -> Model:
    for agents in section.list_subsections("agents"):
        config = read_options(agents, config, "agents")
        agents.warn_about_unknown_options()
    return config


def read_auth(sections: list[Section], diagnostics: Diagnostics) -> AuthConfig:
    """Parse the last `<auth>` block. Without such a block, enrollment is disabled, as in stock managers."""
    if not sections:
        return AuthConfig(disabled=True)
    section = sections[-1]
    if len(sections) > 1:
        diagnostics.warn(
            section.element.line, "there are multiple auth sections", "only the last one is used"
        )
    return apply_auth_section(section, AuthConfig())


def apply_auth_section(section: Section, base: AuthConfig) -> AuthConfig:
    """Return `base` overridden by the options that one `<auth>` block sets."""
    config = replace(
        _apply_agents_subsection_options(section, read_options(section, base)),
        force=_read_auth_force_options(section, base.force),
    )
    if section.has_option("key_request"):
        line = section.element.find_children("key_request")[0].line
        expected = "Garrison looks up unknown agents in the cluster"
        section.diagnostics.warn(line, "<key_request> has no effect", expected)
    section.report_unknown_options()
    return config


def _read_auth_force_options(section: Section, default: ForceConfig) -> ForceConfig:
    force = section.find_subsection("force")
    old = _read_deprecated_force_options(section, default, has_force_block=force is not None)
    if force is None:
        return old
    is_enabled = _read_disconnected_time_enabled(force, default.disconnected_time_enabled)
    config = replace(read_options(force, default), disconnected_time_enabled=is_enabled)
    force.report_unknown_options()
    return config


def _read_disconnected_time_enabled(force_section: Section, default: bool) -> bool:
    """Return the `enabled` attribute of `<disconnected_time>`, which applies even when the element is empty."""
    force_section.allow_attributes("disconnected_time", "enabled")
    elements = [
        element for element in force_section.find_all("disconnected_time") if "enabled" in element.attributes
    ]
    if not elements:
        return default
    value = elements[-1].attributes["enabled"]
    if value not in ("yes", "no"):
        force_section.report_invalid_attribute(elements[-1], "enabled", "yes or no")
    return value != "no"


def _read_deprecated_force_options(
    section: Section, default: ForceConfig, *, has_force_block: bool
) -> ForceConfig:
    insert, time = section.find_last_option("force_insert"), section.find_last_option("force_time")
    for element in (insert, time):
        if element is not None:
            expected = "write <force> and its options instead"
            section.diagnostics.warn(element.line, f"<{element.name}> is deprecated", expected)
    config = default
    if insert is not None:
        config = replace(config, enabled=section.read_bool("force_insert", default.enabled))
    if time is not None:
        seconds = section.read_int("force_time", default.disconnected_time_s, 0, 10**9)
        # 0 does not allow to replace a connected agent: it must be disconnected, even if only for a moment.
        config = replace(config, disconnected_time_s=seconds, disconnected_time_enabled=True)
    return default if has_force_block else config
