"""Reads the output sections of Wazuh 4.x, except for mail. Pure.

Source of names and defaults: src/config/integrator-config.c and csyslogd-config.c of Wazuh 4.14.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from garrison.config.options import (
    FILE_NAME,
    FLAG,
    HOST,
    OWN_FLAG,
    PORT,
    TEXT,
    Option,
    Options,
    ValueType,
    choice_type,
    integer_type,
    option,
    read_options,
    regex_text_type,
    without_automatic_parsing,
)
from garrison.config.outputs.model import SCHEMAS, OutputConfig, TlsConfig
from garrison.config.outputs.options import (
    build_output_config,
    read_http_url,
    read_output_filter,
    read_sends_incidents,
    read_tls,
    report_missing_options,
)
from garrison.config.sections.reading import Section
from garrison.config.settings import redact_text


@dataclass(frozen=True, slots=True, kw_only=True)
class ScriptConfig(Options):
    """The options of `<integration>`: an output that runs a script for each alert."""

    name: str = option(
        "", FILE_NAME, "The script in `integrations/` that runs for each alert.", shown="required"
    )
    api_key: str = option("", TEXT, "The second argument of the script.", is_secret=True)
    hook_url: str = option("", TEXT, "The third argument of the script.", is_secret=True)
    options: str = option("", TEXT, "A text that the script gets as a file.", is_secret=True)
    is_json: bool = option(
        False,
        ValueType("`json`"),
        "Gives the alert as JSON instead of shell variables.",
        name="alert_format",
        shown="variables",
    )
    max_log: int = option(165, integer_type(165, 1024), "The length of the log line among those variables.")
    timeout_s: int = option(
        10, integer_type(0, 86400), "Seconds for each request of the script; an argument for it."
    )
    retries: int = option(3, integer_type(0, 1000), "Repeats of such a request; an argument for the script.")

    reruns: int = option(
        0,
        integer_type(0, 1000),
        "Further runs of a script that fails or hangs, before the alert becomes a dead letter.",
        is_ours=True,
    )
    parallel: int = option(
        1, integer_type(1, 64), "The runs of the script that may overlap, such as for lookups.", is_ours=True
    )

    @property
    def target(self) -> str:
        return f"integrations/{self.name}"


def read_integration(section: Section) -> OutputConfig:
    """Parse one `<integration>` section into an alert output that runs a script.

    Unless `<send_timeout>` is set, the timeout is extended to cover the script's own retries.
    """
    report_missing_options(section, "name")
    script = read_options(
        section, ScriptConfig(is_json=section.read_text("alert_format", "").startswith("json"))
    )
    config = build_output_config(
        section,
        "script",
        script.name,
        script,
        read_output_filter(section, "event_location"),
        is_json=script.is_json,
    )
    script_timeout_s = 0 if section.has_option("send_timeout") else script.timeout_s * (script.retries + 1)
    return replace(config, timeout_s=config.timeout_s + script_timeout_s)


@dataclass(frozen=True, slots=True, kw_only=True)
class SyslogOutputConfig(Options):
    """The options of `<syslog_output>`: an output that sends alerts to a syslog server."""

    server: str = option("", HOST, "The syslog server.", shown="required")
    port: int = option(514, PORT, "The port of that server.", shown="`514`; `6514` for TLS")
    protocol: str = option(
        "udp",
        without_automatic_parsing(choice_type("udp", "tcp", "tls")),
        "The transport. With `<ssl>` it is `tls`.",
        is_ours=True,
    )
    format: str = option(
        "default", choice_type("default", "cef", "splunk", "json"), "The form of each message."
    )
    use_fqdn: bool = option(False, FLAG, "Keeps the domain of the node's host name.")
    tls: TlsConfig | None = option(
        None, ValueType("block"), "The [options of TLS](#ssl).", name="ssl", is_ours=True
    )

    @property
    def target(self) -> str:
        host = f"[{self.server}]" if ":" in self.server else self.server
        return f"{self.protocol}://{host}:{self.port}"


def read_syslog_output(section: Section) -> OutputConfig:
    """Parse one `<syslog_output>` section. With an `<ssl>` block, the protocol must be TLS."""
    report_missing_options(section, "server")
    tls = read_tls(section)
    protocols = ("udp", "tcp", "tls") if tls is None else ("tls",)
    protocol = section.read_choice("protocol", protocols[0], protocols)
    syslog = read_options(
        section, SyslogOutputConfig(port=6514 if protocol == "tls" else 514, protocol=protocol, tls=tls)
    )
    return build_output_config(
        section,
        "syslog",
        f"syslog-{syslog.server}",
        syslog,
        read_output_filter(section, group_is_pattern=True),
        is_json=syslog.format == "json",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class IndexerConfig(Options):
    """The options of `<indexer>`: an output to OpenSearch or Elasticsearch."""

    hosts: tuple[str, ...] = option(
        (),
        ValueType("an HTTP or HTTPS URL, repeatable"),
        "A server. After a failure, the next one is used.",
        name="hosts/host",
        shown="required",
    )
    index_prefix: str = option(
        "wazuh-alerts-4.x-",
        regex_text_type(r"[a-z0-9][a-z0-9._-]{0,99}", "small letters, digits, '.', '_' or '-'"),
        "The name of the indexes before the day. Other schemas than `wazuh` have `garrison-SCHEMA-`.",
        is_ours=True,
    )
    username: str = option("", TEXT, "The user of the login.", is_ours=True)
    password: str = option("", TEXT, "The password of that user.", is_ours=True, is_secret=True)
    api_key: str = option("", TEXT, "An API key instead of that login.", is_ours=True, is_secret=True)
    tls: TlsConfig | None = option(None, ValueType("block"), "The [options of TLS](#ssl).", name="ssl")
    sends_states: bool = option(
        True,
        FLAG,
        "Also sends the inventory and the vulnerabilities of hosts.",
        name="states",
        shown="`yes` for the schema `wazuh`",
        is_ours=True,
    )

    OTHER_OPTIONS = (Option("enabled", OWN_FLAG, "Switches this output on.", "`no`"),)

    @property
    def target(self) -> str:
        return ", ".join(map(redact_text, self.hosts))


def read_indexer(section: Section) -> OutputConfig | None:
    """Parse one `<indexer>` section. Return None unless it is enabled."""
    if not section.read_bool("enabled", False):
        if not section.has_option("enabled"):
            section.diagnostics.warn(
                section.element.line, "section <indexer> has no effect", "add <enabled>yes</enabled>"
            )
        return None
    report_missing_options(section, "hosts")
    hosts = []
    for block in section.list_subsections("hosts"):
        report_missing_options(block, "host")
        hosts += [read_http_url(block, host_element).rstrip("/") for host_element in block.find_all("host")]
        block.report_unknown_options()
    schema = section.read_choice("schema", "wazuh", SCHEMAS)
    indexer = IndexerConfig(hosts=tuple(hosts), tls=read_tls(section))
    if read_sends_incidents(section):
        indexer = replace(indexer, index_prefix=f"garrison-incidents-{schema}-", sends_states=False)
    elif schema != "wazuh":
        indexer = replace(indexer, index_prefix=f"garrison-{schema}-", sends_states=False)
    indexer = read_options(section, indexer)
    return replace(
        build_output_config(section, "indexer", "indexer", indexer, read_output_filter(section)),
        schema=schema,
    )
