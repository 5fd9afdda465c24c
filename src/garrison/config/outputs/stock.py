"""Reads the output sections of 4.x, except for mail. Pure.

Source of names and defaults: src/config/integrator-config.c and csyslogd-config.c of Wazuh 4.14.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace

from garrison.config.outputs.model import OutputConfig, TlsConfig
from garrison.config.outputs.options import SCHEMAS, http_url, output_of, read_filter, read_tls, require
from garrison.config.sections.checks import file_name_check, host_check
from garrison.config.sections.reading import Section
from garrison.config.settings import without_secrets


@dataclass(frozen=True, slots=True, kw_only=True)
class ScriptConfig:
    """`<integration>`. The script gets `timeout_s` and `retries` as arguments for its own requests."""

    name: str
    api_key: str = field(repr=False)
    hook_url: str = field(repr=False)
    options: str = field(repr=False)
    is_json: bool
    max_log: int
    timeout_s: int
    retries: int

    @property
    def target(self) -> str:
        return f"integrations/{self.name}"


def read_integration(section: Section) -> OutputConfig:
    """Return one `<integration>`. Its default time limit leaves room for the script's own retries."""
    require(section, "name")
    script = ScriptConfig(
        name=section.text("name", "", file_name_check),
        api_key=section.text("api_key", ""),
        hook_url=section.text("hook_url", ""),
        options=section.text("options", ""),
        is_json=section.text("alert_format", "").startswith("json"),
        max_log=section.number("max_log", 165, 165, 1024),
        timeout_s=section.number("timeout", 10, 0, 86400),
        retries=section.number("retries", 3, 0, 1000),
    )
    config = output_of(
        section, "script", script.name, script, read_filter(section, "event_location"), is_json=script.is_json
    )
    own_s = 0 if section.has("send_timeout") else script.timeout_s * (script.retries + 1)
    return replace(config, timeout_s=config.timeout_s + own_s)


@dataclass(frozen=True, slots=True, kw_only=True)
class SyslogOutputConfig:
    """`<syslog_output>`. `protocol` (ours) is udp, tcp or tls."""

    server: str
    port: int
    protocol: str
    format: str
    use_fqdn: bool
    tls: TlsConfig | None

    @property
    def target(self) -> str:
        host = f"[{self.server}]" if ":" in self.server else self.server
        return f"{self.protocol}://{host}:{self.port}"


def read_syslog_output(section: Section) -> OutputConfig:
    """Return one `<syslog_output>`. An `<ssl>` block allows no other protocol than TLS."""
    require(section, "server")
    tls = read_tls(section)
    protocols = ("udp", "tcp", "tls") if tls is None else ("tls",)
    protocol = section.choice("protocol", protocols[0], protocols)
    syslog = SyslogOutputConfig(
        server=section.text("server", "", host_check),
        port=section.number("port", 6514 if protocol == "tls" else 514, 1, 65535),
        protocol=protocol,
        format=section.choice("format", "default", ("default", "cef", "splunk", "json")),
        use_fqdn=section.flag("use_fqdn", False),
        tls=tls,
    )
    return output_of(
        section,
        "syslog",
        f"syslog-{syslog.server}",
        syslog,
        read_filter(section, group_is_pattern=True),
        is_json=syslog.format == "json",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class IndexerConfig:
    """`<indexer>`. The login, `states` and `index_prefix` are ours; the day follows the prefix."""

    hosts: tuple[str, ...]
    index_prefix: str
    username: str
    password: str = field(repr=False)
    api_key: str = field(repr=False)
    tls: TlsConfig | None
    sends_states: bool

    @property
    def target(self) -> str:
        return ", ".join(map(without_secrets, self.hosts))


def read_indexer(section: Section) -> OutputConfig | None:
    """Return one `<indexer>`; None unless it is enabled."""
    if not section.flag("enabled", False):
        if not section.has("enabled"):
            section.faults.warn(
                section.element.line, "section <indexer> has no effect", "add <enabled>yes</enabled>"
            )
        return None
    require(section, "hosts")
    hosts = []
    for block in section.sections("hosts"):
        require(block, "host")
        hosts += [http_url(block, each).rstrip("/") for each in block.each("host")]
        block.finish()
    schema = section.choice("schema", "wazuh", SCHEMAS)
    indexer = IndexerConfig(
        hosts=tuple(hosts),
        index_prefix=section.text(
            "index_prefix", "wazuh-alerts-4.x-" if schema == "wazuh" else f"garrison-{schema}-", _prefix_check
        ),
        username=section.text("username", ""),
        password=section.text("password", ""),
        api_key=section.text("api_key", ""),
        tls=read_tls(section),
        sends_states=section.flag("states", schema == "wazuh"),
    )
    return replace(output_of(section, "indexer", "indexer", indexer, read_filter(section)), schema=schema)


def _prefix_check(text: str) -> str | None:
    return (
        None if re.fullmatch(r"[a-z0-9][a-z0-9._-]{0,99}", text) else "small letters, digits, '.', '_' or '-'"
    )
