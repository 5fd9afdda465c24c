"""The sections of a node's `ossec.conf` other than `<cluster>`. Pure.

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
    """All `<global>` blocks, later ones over earlier ones."""
    config = GlobalConfig()
    for section in sections:
        config = read_options(section, config)
        for limits in section.sections("limits"):
            config = replace(config, eps=read_sections(limits.sections("eps"), config.eps))
            limits.finish()
        section.finish()
    return config


def read_ruleset(sections: list[Section]) -> RulesetConfig:
    """All `<ruleset>` blocks together."""
    config = RulesetConfig()
    for section in sections:
        config = replace(
            read_options(section, config),
            decoder_dirs=config.decoder_dirs + _read_folders(section, "decoder_dir"),
            rule_dirs=config.rule_dirs + _read_folders(section, "rule_dir"),
        )
        section.finish()
    return config


def _read_folders(section: Section, name: str) -> tuple[FolderConfig, ...]:
    folders = []
    section.allow(name, "pattern")
    for element in section.each(name):
        pattern = element.attributes.get("pattern", ".xml$")
        if element.attributes and "pattern" not in element.attributes:
            wrong = printable(", ".join(element.attributes), 60)
            section.faults.add(element.line, f"unknown attribute of <{name}>: {wrong}", "use only 'pattern'")
        if element.text:
            folders.append(FolderConfig(path=element.text, pattern=pattern))
    return tuple(folders)


def read_rule_test(sections: list[Section]) -> RuleTestConfig:
    """All `<rule_test>` blocks, later ones over earlier ones. `threads` has no effect, because one loop serves all."""
    config = RuleTestConfig()
    for section in sections:
        config = read_options(section, config)
        if config.max_sessions > _MAX_SESSIONS and (element := section.last("max_sessions")):
            found = f"<max_sessions> is {config.max_sessions}, but the maximum is {_MAX_SESSIONS}"
            section.faults.warn(element.line, found, f"{_MAX_SESSIONS} is used")
            config = replace(config, max_sessions=_MAX_SESSIONS)
        if config.session_timeout_s > _MAX_SESSION_S and (element := section.last("session_timeout")):
            found = f"<session_timeout> is {config.session_timeout_s} s, but the maximum is one year"
            section.faults.warn(element.line, found, f"{_MAX_SESSION_S} s are used")
            config = replace(config, session_timeout_s=_MAX_SESSION_S)
        threads = section.text("threads", None)
        if (
            threads not in (None, "auto")
            and not 1 <= (parse_whole_number(threads or "") or 0) <= _MAX_BEFORE_REFUSAL
        ):
            element = section.last("threads")
            assert element is not None
            section.wrong(element, f"a whole number from 1 to {_MAX_BEFORE_REFUSAL}, or auto")
        section.finish()
    return config


def read_labels(sections: list[Section]) -> tuple[LabelConfig, ...]:
    """All labels. The last value of a repeated key counts; keys that begin with `_` are ignored."""
    labels: dict[str, LabelConfig] = {}
    for section in sections:
        section.allow("label", "key", "hidden")
        for element in section.each("label"):
            key = element.attributes.get("key", "")
            hidden = element.attributes.get("hidden", "no")
            if not key:
                section.faults.add(
                    element.line, "<label> has no key", 'write <label key="name">value</label>'
                )
            elif key.startswith("_"):
                ignored = f"label '{printable(key, 60)}' is ignored"
                section.faults.warn(element.line, ignored, "a key must not begin with '_'")
            elif hidden not in ("yes", "no"):
                section.report_invalid_attribute(element, "hidden", "yes or no")
            else:
                labels[key] = LabelConfig(key=key, value=element.text, hidden=hidden == "yes")
        section.finish()
    return tuple(labels.values())


def read_remote(section: Section) -> RemoteConfig:
    """One `<remote>` block."""
    options = [replace(option, name=option.name.lower()) for option in section.element.children]
    section.element = replace(section.element, children=options)  # stock managers ignore the case only here
    config = _with_agents(section, read_options(section, RemoteConfig()))
    is_syslog = config.connection == "syslog"
    config = replace(
        config,
        port=514 if is_syslog and section.last("port") is None else config.port,
        protocols=_read_protocols(section, config.connection),
        has_default_protocols=is_syslog and section.last("protocol") is None,
        proxy_trusted=_read_networks(section, "proxy_trusted"),
        allowed_ips=_read_networks(section, "allowed-ips"),
        denied_ips=_read_networks(section, "denied-ips"),
    )
    section.finish()
    line, faults = section.element.line, section.faults
    if config.proxy_protocol and not config.proxy_trusted:
        expected = (
            "add the balancer's address there, because any other sender could pretend to have another address"
        )
        faults.add(line, "<proxy_protocol> needs <proxy_trusted>", expected)
    if config.proxy_trusted and not config.proxy_protocol:
        message = "<proxy_trusted> has no effect without <proxy_protocol>"
        faults.warn(line, message, "add <proxy_protocol>yes</proxy_protocol>")
    if is_syslog:
        if not config.allowed_ips:
            message = "the syslog port stays closed, because <remote> has no <allowed-ips>"
            faults.warn(line, message, "add <allowed-ips> with the address or network of the senders")
    elif config.allowed_ips or config.denied_ips:
        message = "<allowed-ips> and <denied-ips> have no effect on agents"
        faults.warn(line, message, "they apply only to <connection>syslog</connection>")
    return config


def _read_protocols(section: Section, connection: str) -> frozenset[Protocol]:
    """Syslog without `<protocol>` takes both, because stock managers then use TCP, and Garrison 0.3.0 used UDP."""
    element = section.last("protocol")
    if element is None:
        return frozenset({"tcp", "udp"}) if connection == "syslog" else frozenset({"tcp"})
    words = {word.strip().lower() for word in element.text.split(",")}
    known = words & {"tcp", "udp"} or {"tcp"}
    if known != words:
        section.not_honored(element, f"expected tcp, udp or tcp,udp; {','.join(sorted(known))} is used")
    return cast(frozenset[Protocol], frozenset(known))


def _read_networks(section: Section, name: str) -> tuple[str, ...]:
    values = []
    for element in section.each(name):
        if element.text == "any" and name != "proxy_trusted":
            values += ["0.0.0.0/0", "::/0"]
        elif not checks.is_network(element.text):
            section.wrong(element, NETWORK.values)
        else:
            values.append(element.text)
    return tuple(values)


def _with_agents(section: Section, config: Model) -> Model:
    for agents in section.sections("agents"):
        config = read_options(agents, config, "agents")
        agents.finish_leniently()
    return config


def read_auth(sections: list[Section], faults: Diagnostics) -> AuthConfig:
    """The `<auth>` block; without one enrollment is disabled, as in stock managers."""
    if not sections:
        return AuthConfig(disabled=True)
    section = sections[-1]
    if len(sections) > 1:
        faults.warn(section.element.line, "there are multiple auth sections", "only the last one is used")
    return read_auth_over(section, AuthConfig())


def read_auth_over(section: Section, default: AuthConfig) -> AuthConfig:
    """The options of the block; `default` has the values of the others."""
    config = replace(
        _with_agents(section, read_options(section, default)), force=_read_force(section, default.force)
    )
    if section.has("key_request"):
        line = section.element.named("key_request")[0].line
        expected = "Garrison looks up unknown agents in the cluster"
        section.faults.warn(line, "<key_request> has no effect", expected)
    section.finish()
    return config


def _read_force(section: Section, default: ForceConfig) -> ForceConfig:
    force = section.only("force")
    old = _read_deprecated_force(section, default, is_overruled=force is not None)
    if force is None:
        return old
    is_enabled = _read_disconnected_enabled(force, default.disconnected_time_enabled)
    config = replace(read_options(force, default), disconnected_time_enabled=is_enabled)
    force.finish()
    return config


def _read_disconnected_enabled(force: Section, default: bool) -> bool:
    """The attribute of `disconnected_time`, which counts even when the element is empty."""
    force.allow("disconnected_time", "enabled")
    elements = [element for element in force.each("disconnected_time") if "enabled" in element.attributes]
    if not elements:
        return default
    word = elements[-1].attributes["enabled"]
    if word not in ("yes", "no"):
        force.report_invalid_attribute(elements[-1], "enabled", "yes or no")
    return word != "no"


def _read_deprecated_force(section: Section, default: ForceConfig, *, is_overruled: bool) -> ForceConfig:
    insert, time = section.last("force_insert"), section.last("force_time")
    for element in (insert, time):
        if element is not None:
            expected = "write <force> and its options instead"
            section.faults.warn(element.line, f"<{element.name}> is deprecated", expected)
    config = default
    if insert is not None:
        config = replace(config, enabled=section.flag("force_insert", default.enabled))
    if time is not None:
        seconds = section.number("force_time", default.disconnected_time_s, 0, 10**9)
        # 0 does not allow to replace a connected agent: it must be disconnected, even if only for a moment.
        config = replace(config, disconnected_time_s=seconds, disconnected_time_enabled=True)
    return default if is_overruled else config
