"""The sections of a node's `ossec.conf` other than `<cluster>`. Pure.

Source: docs/protocol/agent-channel.md 2.6, 2.8, 8.6; docs/protocol/rules.md 1.1, 1.2; docs/protocol/alerts.md 3, 5.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, cast

from garrison.config.model import (
    AlertsConfig,
    AuthConfig,
    EpsLimit,
    FolderConfig,
    ForceConfig,
    GlobalConfig,
    LabelConfig,
    Protocol,
    RemoteConfig,
    RulesetConfig,
    RuleTestConfig,
)
from garrison.config.sections import checks
from garrison.config.sections.reading import MAX_RULE_LEVEL, Diagnostics, Section, whole
from garrison.core.log import printable

_GLOBAL_WITHOUT_EFFECT = (
    "compress_alerts cti-url forward_to geoip6_db_path geoip_db_path geoipdb host_information "
    "integrity_checking picviz_output picviz_socket prelude_log_level prelude_output prelude_profile "
    "memory_size queue_size rootkit_detection stats update_check zeromq_client_cert zeromq_output "
    "zeromq_server_cert zeromq_uri"
).split()

_MAX_MAIL_LEVEL = 255
"""Stock files set a level above 16, the highest of a rule, to get no mail."""

_MAX_LAYOUT = 4_096
"""Characters of a layout."""

_MIN_ROTATE_S = 600

_MAX_SESSIONS, _MAX_SESSION_S, _MAX_BEFORE_REFUSAL = 500, 31_536_000, 65_534
"""The limits of a stock manager, so that both read `<rule_test>` alike."""
_MIN_OUTPUT_BYTES, _MAX_OUTPUT_BYTES = 1_000_000, 1 << 40
"""The range that a stock manager accepts for `<max_output_size>`."""


def read_global(sections: list[Section]) -> GlobalConfig:
    """All `<global>` blocks, later ones over earlier ones."""
    config = GlobalConfig()
    for section in sections:
        config = GlobalConfig(
            jsonout_output=section.flag("jsonout_output", config.jsonout_output),
            alerts_log=section.flag("alerts_log", config.alerts_log),
            custom_alert_output=section.text(
                "custom_alert_output", config.custom_alert_output, _check_layout
            ),
            logall=section.flag("logall", config.logall),
            logall_json=section.flag("logall_json", config.logall_json),
            agents_disconnection_time_s=section.interval(
                "agents_disconnection_time", config.agents_disconnection_time_s, 1
            ),
            agents_disconnection_alert_time_s=section.interval(
                "agents_disconnection_alert_time", config.agents_disconnection_alert_time_s
            ),
            rotate_interval_s=_rotate_interval(section, config.rotate_interval_s),
            max_output_size=_max_output_size(section, config.max_output_size),
            eps=_eps_limit(section, config.eps),
        )
        section.warn_unused(*_GLOBAL_WITHOUT_EFFECT)
        section.finish()
    return config


def _eps_limit(section: Section, limit: EpsLimit) -> EpsLimit:
    for limits in section.sections("limits"):
        for eps in limits.sections("eps"):
            limit = EpsLimit(
                maximum=eps.number("maximum", limit.maximum, 0, 100_000),
                timeframe_s=eps.number("timeframe", limit.timeframe_s, 1, 3600),
            )
            eps.finish()
        limits.finish()
    return limit


def _check_layout(text: str) -> str | None:
    return None if 0 < len(text) <= _MAX_LAYOUT else f"a line of at most {_MAX_LAYOUT} characters"


def _rotate_interval(section: Section, default: int) -> int:
    seconds = section.interval("rotate_interval", default)
    element = section.last("rotate_interval")
    if element is not None and seconds and not _MIN_ROTATE_S <= seconds <= 86400:
        section.wrong(element, f"0 for no rotation, or a time from {_MIN_ROTATE_S}s to 1d")
        return default
    return seconds


def _max_output_size(section: Section, default: int) -> int:
    size = section.size("max_output_size", default)
    element = section.last("max_output_size")
    if element is not None and size and not _MIN_OUTPUT_BYTES <= size <= _MAX_OUTPUT_BYTES:
        section.wrong(element, f"0 for no limit, or a size from {_MIN_OUTPUT_BYTES} to 1024G")
        return default
    return size


def read_alerts(sections: list[Section]) -> AlertsConfig:
    """All `<alerts>` blocks, later ones over earlier ones."""
    config = AlertsConfig()
    for section in sections:
        config = AlertsConfig(
            log_alert_level=section.number("log_alert_level", config.log_alert_level, 0, MAX_RULE_LEVEL),
            email_alert_level=section.number(
                "email_alert_level", config.email_alert_level, 0, _MAX_MAIL_LEVEL
            ),
        )
        section.warn_unused("use_geoip")
        section.finish()
    return config


def read_ruleset(sections: list[Section]) -> RulesetConfig:
    """All `<ruleset>` blocks together."""
    together: dict[str, tuple[Any, ...]] = {}

    def add(name: str, values: tuple[Any, ...]) -> None:
        together[name] = together.get(name, ()) + values

    for section in sections:
        add("decoder_dirs", _folders(section, "decoder_dir"))
        add("rule_dirs", _folders(section, "rule_dir"))
        for name in ("decoder_include", "rule_include", "decoder_exclude", "rule_exclude"):
            add(name, section.texts(name))
        section.warn_deprecated("include", "<rule_include>")
        add("rule_include", section.texts("include"))
        add("lists", section.texts("list"))
        section.finish()
    return RulesetConfig(**together)


def _folders(section: Section, name: str) -> tuple[FolderConfig, ...]:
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
        config = RuleTestConfig(
            enabled=section.flag("enabled", config.enabled),
            max_sessions=_cut(section, "max_sessions", config.max_sessions, _MAX_SESSIONS),
            session_timeout_s=_session_timeout(section, config.session_timeout_s),
        )
        threads = section.text("threads", None)
        if threads not in (None, "auto") and not 1 <= (whole(threads or "") or 0) <= _MAX_BEFORE_REFUSAL:
            element = section.last("threads")
            assert element is not None
            section.wrong(element, f"a whole number from 1 to {_MAX_BEFORE_REFUSAL}, or auto")
        section.finish()
    return config


def _cut(section: Section, name: str, default: int, maximum: int) -> int:
    """A number above `maximum` counts as `maximum`, with a warning, as in stock managers."""
    number = section.number(name, default, 1, _MAX_BEFORE_REFUSAL)
    element = section.last(name)
    if number > maximum and element is not None:
        section.faults.warn(
            element.line, f"<{name}> is {number}, but the maximum is {maximum}", f"{maximum} is used"
        )
    return min(number, maximum)


def _session_timeout(section: Section, default: int) -> int:
    seconds = section.interval("session_timeout", default, 1)
    element = section.last("session_timeout")
    if seconds > _MAX_SESSION_S and element is not None:
        found = f"<session_timeout> is {seconds} s, but the maximum is one year"
        section.faults.warn(element.line, found, f"{_MAX_SESSION_S} s are used")
    return min(seconds, _MAX_SESSION_S)


def read_labels(sections: list[Section]) -> tuple[LabelConfig, ...]:
    """All labels. The last value of a repeated key counts; keys that begin with `_` are ignored."""
    found: dict[str, LabelConfig] = {}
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
                section.wrong_attribute(element, "hidden", "yes or no")
            else:
                found[key] = LabelConfig(key=key, value=element.text, hidden=hidden == "yes")
        section.finish()
    return tuple(found.values())


def read_remote(section: Section) -> RemoteConfig:
    """One `<remote>` block."""
    default = RemoteConfig()
    options = [replace(option, name=option.name.lower()) for option in section.element.children]
    section.element = replace(section.element, children=options)  # stock managers ignore the case only here
    with section.falling_back("ipv6"):
        ipv6 = section.flag("ipv6", default.ipv6)
    with section.falling_back("connection_overtake_time"):
        overtake_s = section.number("connection_overtake_time", default.connection_overtake_time_s, 0, 3600)
    connection = section.choice("connection", default.connection, ("secure", "syslog"))
    agents = section.sections("agents")
    config = RemoteConfig(
        connection=cast(Any, connection),
        port=section.number("port", 514 if connection == "syslog" else default.port, 1, 65535),
        protocols=_protocols(section, connection),
        local_ip=section.text("local_ip", default.local_ip, checks.address_check),
        has_default_protocols=connection == "syslog" and section.last("protocol") is None,
        ipv6=ipv6,
        queue_size=section.number("queue_size", default.queue_size, 1, 2**31 - 1),
        connection_overtake_time_s=overtake_s,
        allow_higher_versions=_higher_versions(agents, default.allow_higher_versions),
        proxy_protocol=section.flag("proxy_protocol", default.proxy_protocol),
        proxy_trusted=_networks(section, "proxy_trusted"),
        allowed_ips=_networks(section, "allowed-ips"),
        denied_ips=_networks(section, "denied-ips"),
    )
    section.warn_unused("rids_closing_time")
    section.finish()
    line, faults = section.element.line, section.faults
    if config.proxy_protocol and not config.proxy_trusted:
        expected = (
            "add the balancer's address there, because any other sender could pretend to have another address"
        )
        faults.add(line, "<proxy_protocol> needs <proxy_trusted>", expected)
    if config.proxy_trusted and not config.proxy_protocol:
        found = "<proxy_trusted> has no effect without <proxy_protocol>"
        faults.warn(line, found, "add <proxy_protocol>yes</proxy_protocol>")
    if config.connection == "syslog":
        if not config.allowed_ips:
            found = "the syslog port stays closed, because <remote> has no <allowed-ips>"
            faults.warn(line, found, "add <allowed-ips> with the address or network of the senders")
    elif config.allowed_ips or config.denied_ips:
        found = "<allowed-ips> and <denied-ips> have no effect on agents"
        faults.warn(line, found, "they apply only to <connection>syslog</connection>")
    return config


def _protocols(section: Section, connection: str) -> frozenset[Protocol]:
    """Syslog without `<protocol>` takes both, because stock managers then use TCP, and Garrison 0.3.0 used UDP."""
    element = section.last("protocol")
    if element is None:
        return frozenset({"tcp", "udp"}) if connection == "syslog" else frozenset({"tcp"})
    words = {word.strip().lower() for word in element.text.split(",")}
    known = words & {"tcp", "udp"} or {"tcp"}
    if known != words:
        section.not_honored(element, f"expected tcp, udp or tcp,udp; {','.join(sorted(known))} is used")
    return cast(frozenset[Protocol], frozenset(known))


def _networks(section: Section, name: str) -> tuple[str, ...]:
    values = []
    for element in section.each(name):
        if element.text == "any" and name != "proxy_trusted":
            values += ["0.0.0.0/0", "::/0"]
        elif (expected := checks.network_check(element.text)) is not None:
            section.wrong(element, expected)
        else:
            values.append(element.text)
    return tuple(values)


def _higher_versions(sections: list[Section], default: bool) -> bool:
    allowed = default
    for section in sections:
        with section.falling_back("allow_higher_versions"):
            allowed = section.flag("allow_higher_versions", allowed)
        section.finish_leniently()
    return allowed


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
    config = AuthConfig(
        disabled=section.flag("disabled", default.disabled),
        remote_enrollment=section.flag("remote_enrollment", default.remote_enrollment),
        port=section.number("port", default.port, 1, 65535),
        local_ip=section.text("local_ip", default.local_ip, checks.address_check),
        ipv6=section.flag("ipv6", default.ipv6),
        use_source_ip=section.flag("use_source_ip", default.use_source_ip),
        purge=section.flag("purge", default.purge),
        use_password=section.flag("use_password", default.use_password),
        ciphers=section.text("ciphers", default.ciphers),
        ssl_agent_ca=section.text("ssl_agent_ca", default.ssl_agent_ca),
        ssl_verify_host=section.flag("ssl_verify_host", default.ssl_verify_host),
        ssl_manager_cert=section.text("ssl_manager_cert", default.ssl_manager_cert),
        ssl_manager_key=section.text("ssl_manager_key", default.ssl_manager_key),
        ssl_auto_negotiate=section.flag("ssl_auto_negotiate", default.ssl_auto_negotiate),
        force=_force(section, default.force),
        allow_higher_versions=_higher_versions(section.sections("agents"), default.allow_higher_versions),
    )
    if section.has("key_request"):
        line = section.element.named("key_request")[0].line
        expected = "Garrison looks up unknown agents in the cluster"
        section.faults.warn(line, "<key_request> has no effect", expected)
    section.warn_unused("limit_maxagents")
    section.finish()
    return config


def _force(section: Section, default: ForceConfig) -> ForceConfig:
    force = section.only("force")
    old = _old_force(section, default, is_overruled=force is not None)
    if force is None:
        return old
    config = ForceConfig(
        enabled=force.flag("enabled", default.enabled),
        disconnected_time_enabled=_disconnected_enabled(force, default.disconnected_time_enabled),
        disconnected_time_s=force.interval("disconnected_time", default.disconnected_time_s),
        after_registration_time_s=force.interval(
            "after_registration_time", default.after_registration_time_s
        ),
        key_mismatch=force.flag("key_mismatch", default.key_mismatch),
    )
    force.finish()
    return config


def _disconnected_enabled(force: Section, default: bool) -> bool:
    """The attribute of `disconnected_time`, which counts even when the element is empty."""
    force.allow("disconnected_time", "enabled")
    elements = [element for element in force.each("disconnected_time") if "enabled" in element.attributes]
    if not elements:
        return default
    word = elements[-1].attributes["enabled"]
    if word not in ("yes", "no"):
        force.wrong_attribute(elements[-1], "enabled", "yes or no")
    return word != "no"


def _old_force(section: Section, default: ForceConfig, *, is_overruled: bool) -> ForceConfig:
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
