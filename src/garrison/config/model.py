"""The configuration as frozen dataclasses.

A configuration change replaces the whole object. Each field declares its `ossec.conf` option with the helpers in
`config.options`.

Defaults and ranges: docs/protocol/manager-tools.md 1.1; docs/protocol/agent-channel.md 2.6, 2.8, 8;
docs/protocol/rules.md 1.1, 1.2; docs/protocol/alerts.md 3, 5.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import IntEnum
from typing import Literal, TypeVar

from garrison.config.options import (
    ADDRESS,
    FLAG,
    HOST,
    IGNORED,
    NETWORK,
    NO_EFFECT,
    OWN_FLAG,
    OWN_TEXT,
    PATH,
    PORT,
    SIZE,
    TEXT,
    TEXTS,
    TIME,
    WORDS,
    Option,
    Options,
    ValueType,
    choice_type,
    declare_unused_options,
    duration_type,
    integer_type,
    option,
    regex_text_type,
    validated_text_type,
    with_constraint,
    with_fallback_if_invalid,
    with_zero_as_unset,
    without_automatic_parsing,
)
from garrison.config.outputs.model import OutputConfig
from garrison.config.sections import checks
from garrison.config.sections.cloud_scripts import CloudSource
from garrison.config.sections.local import CommandWodleConfig, LoggingConfig
from garrison.config.sections.reading import MAX_RULE_LEVEL
from garrison.config.sections.scans import ScansConfig
from garrison.core.version import STOCK_RELEASE_PATTERN, WANTED_AGENT

T = TypeVar("T")
Protocol = Literal["tcp", "udp"]

OWN_NODE = "localhost"
"""The placeholder for this node in `<nodes>`, used when `<bind_addr>` names no specific address."""

RESERVED_NODES = (OWN_NODE, "NODE_IP", "0.0.0.0", "127.0.1.1")
WILDCARD_ADDRESSES = ("0.0.0.0", "::")

MIN_AGE_S = 3600
"""The lowest valid `<max_age>`.

A lower value is probably a number of days with the `d` suffix forgotten. Read as seconds, it would delete almost all
records.
"""

_NAME = r"[!\"#$%&'\-.0-9:<=>?A-Z\[\\\]^_a-z{|}~]{1,128}"
_CIPHERS = "HIGH:!ADH:!EXP:!MD5:!RC4:!3DES:!CAMELLIA:@STRENGTH"
_CLUSTER_PORT = ValueType("1025 to 65534")
_NETWORKS = ValueType("an address or a network, repeatable")
_FOLDERS = ValueType("folder, repeatable")
_URL = regex_text_type(r"https?://[^\s@]+", "a URL that begins with https:// or http://, without a password")


class WalMode(IntEnum):
    """The storage mode of the events' write-ahead log, as set by `garrison.event_journal`."""

    OFF = 0
    MEMORY = 1
    DISK = 2
    SYNCED = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class BalanceConfig(Options):
    """The options of `<cluster><balance>`: automatic rebalancing of agents between nodes."""

    enabled: bool = option(
        False, FLAG, "Lets the master move agents from nodes with more load to nodes with less."
    )
    interval_s: int = option(
        60,
        with_constraint(duration_type(10), lambda seconds: seconds <= 86400, "a time from 10s to 1d"),
        "The time between two checks.",
    )
    tolerance_percent: int = option(
        10,
        integer_type(1, 100),
        "The allowed distance of a node's load from the mean, in percent.",
        name="tolerance",
    )
    batch_size: int = option(20, integer_type(1, 500), "The number of agents that move at a time.")


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterConfig(Options):
    """The options of `<cluster>`.

    Without the block (`present` is False), the node is standalone and its cluster engine listens on loopback.
    """

    present: bool = False
    disabled: bool = option(True, OWN_FLAG, "Keeps this node out of the cluster.", shown="`no`")
    name: str = option(
        "wazuh",
        regex_text_type(_NAME, "1 to 128 printable characters without blanks"),
        "The name of the cluster, the same on every node.",
    )
    node_name: str = option(
        "node01",
        regex_text_type(_NAME, "1 to 128 letters, digits, '.', '_' or '-'"),
        "The name of this node, a different one on every node. Other punctuation becomes `_`.",
    )
    node_type: Literal["master", "worker"] = option(
        "master",
        without_automatic_parsing(choice_type("master", "worker")),
        "A node of the type `master` can become the master, and a `worker` cannot.",
    )
    key: str = option(
        "",
        ValueType("32 letters and digits"),
        "The same on every node, and secret, because every host with this key can join the cluster.",
        is_secret=True,
    )
    identity: str | None = option(
        None,
        validated_text_type(
            checks.is_inside_home, "a file inside of the home folder, such as etc/node.identity"
        ),
        "The identity that was issued to this node; it replaces the cluster key.",
        is_ours=True,
    )
    port: int = option(1516, _CLUSTER_PORT, "The port for connections of nodes to the engine.")
    engine_port: int = option(
        1517,
        _CLUSTER_PORT,
        "The port for connections between engine members, the same on all of them. "
        "`garrison init` writes 11516 for a new cluster.",
        is_ours=True,
    )
    bind_addr: str = option(
        "0.0.0.0",
        validated_text_type(checks.is_ip_or_host_name, "an address of this host, or 0.0.0.0 for all of them"),
        "The address on which the two ports of the cluster listen.",
    )
    advertised_addr: str | None = option(
        None,
        validated_text_type(
            lambda text: (
                checks.is_ip_or_host_name(text) and text not in (*RESERVED_NODES, *WILDCARD_ADDRESSES)
            ),
            "the address or the name at which other hosts reach this node",
        ),
        "The address at which the others reach this node, for example behind NAT.",
        is_ours=True,
    )
    nodes: tuple[str, ...] = option(
        (),
        ValueType("an address or a host name, repeatable"),
        "The engine members: one, three or five. Three tolerate the failure of one, and five of two.",
        name="nodes/node",
        shown="this node",
    )
    hidden: bool = option(False, FLAG, "Leaves the name of the cluster out of alerts.")
    engine_path: str | None = option(
        None,
        regex_text_type("(?s)/.*", "the absolute path of a nats-server binary"),
        "The `nats-server` that this node runs.",
        shown="found by the node",
        is_ours=True,
    )
    balance: BalanceConfig = BalanceConfig()
    lines: tuple[tuple[str, int], ...] = field(default=(), compare=False, repr=False)
    """The line number of each `<cluster>` option in `ossec.conf`.

    Checks that run after parsing, such as address checks, use it in their error messages.
    """

    OTHER_OPTIONS = (
        *declare_unused_options(NO_EFFECT, "socket_timeout connection_timeout"),
        Option("interval", OWN_TEXT, "Has no effect, and gives a warning."),
        Option(
            "haproxy_helper",
            ValueType("block"),
            "Has no effect, and gives a warning. Use `garrison balancer-config haproxy`.",
        ),
    )

    def get_line_number(self, option: str) -> int:
        """Return the line number of `option` in `ossec.conf`.

        Fall back to the line of `<cluster>`, or to 0 without that block.
        """
        lines = dict(self.lines)
        return lines.get(option, lines.get("cluster", 0))


@dataclass(frozen=True, slots=True, kw_only=True)
class ForceConfig(Options):
    """The options of `<auth><force>`: when an enrolling agent may replace a registered agent."""

    enabled: bool = option(
        True, FLAG, "Lets a new agent replace a registered one that meets the other conditions."
    )
    disconnected_time_enabled: bool = option(
        True, OWN_FLAG, "With `no`, a connected agent can be replaced too.", name="disconnected_time@enabled"
    )
    disconnected_time_s: int = option(
        3600, TIME, "The old agent must be disconnected for at least this time."
    )
    after_registration_time_s: int = option(
        3600, TIME, "The old agent must be registered for at least this time."
    )
    key_mismatch: bool = option(
        True, FLAG, "Refuses the replacement when the new agent still has the key of the old one."
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class AuthConfig(Options):
    """The options of `<auth>`: agent enrollment."""

    disabled: bool = option(False, FLAG, "Switches enrollment off on this node.")
    remote_enrollment: bool = option(True, FLAG, "Opens the port for enrollment.")
    port: int = option(1515, PORT, "The port for enrollment.")
    local_ip: str | None = option(
        None, ADDRESS, "The address to listen on.", shown="all addresses", is_ours=True
    )
    ipv6: bool = option(False, FLAG, "Listens on the addresses of IPv6 too.")
    use_source_ip: bool = option(
        False, FLAG, "Lets an agent connect only from the address that it enrolled from."
    )
    purge: bool = option(False, FLAG, "Removes an agent without keeping its entry in `client.keys`.")
    use_password: bool = option(
        False, FLAG, "Agents need the password in the first line of `etc/authd.pass`."
    )
    require_token: bool = option(
        False, FLAG, "Agents need an enrollment token. The password does not work.", is_ours=True
    )
    ciphers: str = option(_CIPHERS, TEXT, "The allowed ciphers, in the notation of OpenSSL.")
    ssl_agent_ca: str | None = option(None, PATH, "Agents need a certificate that this authority signed.")
    ssl_verify_host: bool = option(
        False, FLAG, "With `ssl_agent_ca`, the certificate must also name the agent's address."
    )
    ssl_manager_cert: str = option("etc/sslmanager.cert", PATH, "The certificate of the port.")
    ssl_manager_key: str = option("etc/sslmanager.key", PATH, "The key of that certificate.")
    ssl_auto_negotiate: bool = option(False, FLAG, "Also allows versions of TLS before 1.2.")
    force: ForceConfig = ForceConfig()
    allow_higher_versions: bool = option(
        True,
        with_fallback_if_invalid(FLAG),
        "Lets newer 4.x agents enroll. The default of 4.14 is `no`.",
        name="agents/allow_higher_versions",
    )

    OTHER_OPTIONS = (
        *declare_unused_options(NO_EFFECT, "limit_maxagents"),
        Option("force_insert", OWN_FLAG, "Deprecated: write `enabled` in `<force>`."),
        Option("force_time", ValueType("seconds"), "Deprecated: write `disconnected_time` in `<force>`."),
        Option(
            "key_request",
            ValueType("block"),
            "Has no effect, and gives a warning. A node looks up unknown agents in the cluster.",
        ),
    )

    @property
    def is_enrollment_open(self) -> bool:
        """True if enrollment is enabled and needs no password, token or certificate."""
        is_on = self.remote_enrollment and not self.disabled
        return is_on and not (self.use_password or self.require_token) and self.ssl_agent_ca is None


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteConfig(Options):
    """The options of one `<remote>` block: a listener for agents or for syslog."""

    connection: Literal["secure", "syslog"] = option(
        "secure",
        choice_type("secure", "syslog"),
        "`secure` serves agents, and `syslog` serves senders without an agent.",
    )
    port: int = option(
        1514,
        PORT,
        "The port that agents or senders connect to.",
        shown="`1514`; `514` for syslog, `6514` with TLS",
    )
    protocols: frozenset[Protocol] = option(
        frozenset({"tcp"}),
        without_automatic_parsing(choice_type("tcp", "udp", "tcp,udp")),
        "The transport: `tcp`, `udp`, or both as `tcp,udp`.",
        name="protocol",
        shown="`tcp`; both for syslog",
    )
    has_default_protocols: bool = False
    """True for a syslog listener without `<protocol>`.

    Such a listener tries both TCP and UDP, and it is enough if one of them can be opened.
    """
    local_ip: str | None = option(None, ADDRESS, "The address to listen on.", shown="all addresses")
    ipv6: bool = option(False, with_fallback_if_invalid(FLAG), "Listens on the addresses of IPv6 too.")
    queue_size: int = option(
        131072, integer_type(1, 2**31 - 1), "Is only shown, and limits nothing. A busy node lets agents wait."
    )
    connection_overtake_time_s: int = option(
        60,
        with_fallback_if_invalid(integer_type(0, 3600)),
        "Seconds of silence after which a second connection of an agent replaces the first; 0: never.",
    )
    allow_higher_versions: bool = option(
        True,
        with_fallback_if_invalid(FLAG),
        "Lets newer 4.x agents connect. The default of 4.14 is `no`.",
        name="agents/allow_higher_versions",
    )
    proxy_protocol: bool = option(
        False,
        FLAG,
        "Connections from `proxy_trusted` begin with a header of the PROXY protocol.",
        is_ours=True,
    )
    proxy_trusted: tuple[str, ...] = option(
        (), _NETWORKS, "The balancers that may send that header.", is_ours=True
    )
    allowed_ips: tuple[str, ...] = option(
        (),
        _NETWORKS,
        "The senders of syslog, or `any`. Without it, the syslog port stays closed.",
        name="allowed-ips",
    )
    denied_ips: tuple[str, ...] = option(
        (), _NETWORKS, "The senders of syslog that are refused.", name="denied-ips"
    )
    tls: bool = option(False, FLAG, "Syslog arrives over TLS (RFC 5425), and only over TCP.", is_ours=True)
    tls_certificate: str = option(
        "etc/syslog.cert",
        PATH,
        "The certificate of the TLS port. The node issues a missing one.",
        is_ours=True,
    )
    tls_key: str = option("etc/syslog.key", PATH, "The key of that certificate.", is_ours=True)
    tls_client_ca: str | None = option(
        None, PATH, "Senders need a certificate that an authority in this file signed.", is_ours=True
    )
    tls_client_optional: bool = option(
        False, FLAG, "With `tls_client_ca`, also accepts senders without a certificate.", is_ours=True
    )

    OTHER_OPTIONS = declare_unused_options(NO_EFFECT, "rids_closing_time")


@dataclass(frozen=True, slots=True, kw_only=True)
class EpsLimit(Options):
    """The options of `<global><limits><eps>`: the node's limit of events per second."""

    maximum: int = option(
        0, integer_type(0, 100_000), "The events that a node takes in a second; 0: no limit."
    )
    timeframe_s: int = option(10, integer_type(1, 3600), "The seconds over which that rate is averaged.")


@dataclass(frozen=True, slots=True, kw_only=True)
class GlobalConfig(Options):
    """The options of a node's `<global>` section, such as the alert and archive files."""

    jsonout_output: bool = option(
        True,
        FLAG,
        "Writes alerts as JSON to `logs/alerts/alerts.json`. It counts as `yes` on a node with outputs.",
    )
    alerts_log: bool = option(True, FLAG, "Writes alerts as text to `logs/alerts/alerts.log`.")
    custom_alert_output: str | None = option(
        None,
        regex_text_type("(?s).{1,4096}", "a line of at most 4096 characters"),
        "The layout of `alerts.log`, with tokens such as `$RULEID`.",
    )
    logall: bool = option(False, FLAG, "Writes every event as text to `logs/archives/archives.log`.")
    logall_json: bool = option(False, FLAG, "Writes every event as JSON to `logs/archives/archives.json`.")
    agents_disconnection_time_s: int = option(
        900, duration_type(1), "An agent counts as disconnected after this time without a message."
    )
    agents_disconnection_alert_time_s: int = option(
        0, TIME, "The time from the disconnection to the alert about it."
    )
    rotate_interval_s: int = option(
        0,
        with_constraint(
            TIME,
            lambda seconds: not seconds or 600 <= seconds <= 86400,
            "0 for no rotation, or a time from 600s to 1d",
        ),
        "Starts new alert and archive files after this time, besides each day.",
    )
    max_output_size: int = option(
        0,
        with_constraint(
            SIZE,
            lambda size: not size or 1_000_000 <= size <= 1 << 40,
            "0 for no limit, or a size from 1000000 to 1024G",
        ),
        "Starts a new alert or archive file at this size.",
    )
    eps: EpsLimit = EpsLimit()

    OTHER_OPTIONS = (
        Option(
            "white_list",
            ValueType("an address, a network or a pattern, repeatable"),
            "Active responses never block these senders.",
        ),
        *declare_unused_options(
            NO_EFFECT,
            "compress_alerts cti-url forward_to geoip6_db_path geoip_db_path geoipdb host_information "
            "integrity_checking picviz_output picviz_socket prelude_log_level prelude_output prelude_profile "
            "memory_size queue_size rootkit_detection stats update_check zeromq_client_cert zeromq_output "
            "zeromq_server_cert zeromq_uri",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertsConfig(Options):
    """The options of `<alerts>`: the lowest rule levels for alerts and for e-mail."""

    log_alert_level: int = option(
        3, integer_type(0, MAX_RULE_LEVEL), "The lowest level of a rule that makes an alert."
    )
    email_alert_level: int = option(
        12,
        integer_type(0, 255),
        "The lowest level of alerts that are marked for e-mail. A level above 16 marks none.",
    )

    OTHER_OPTIONS = declare_unused_options(NO_EFFECT, "use_geoip")


@dataclass(frozen=True, slots=True, kw_only=True)
class FolderConfig:
    """A `<decoder_dir>` or `<rule_dir>` folder. Only files whose path matches the OS_Regex `pattern` are read."""

    path: str
    pattern: str = ".xml$"


@dataclass(frozen=True, slots=True, kw_only=True)
class RulesetConfig(Options):
    """`<ruleset>`: the files of the ruleset, relative to the home folder."""

    decoder_dirs: tuple[FolderConfig, ...] = option(
        (), _FOLDERS, "A folder with decoders.", name="decoder_dir"
    )
    rule_dirs: tuple[FolderConfig, ...] = option((), _FOLDERS, "A folder with rules.", name="rule_dir")
    decoder_include: tuple[str, ...] = option((), TEXTS, "A further file with decoders.")
    rule_include: tuple[str, ...] = option((), TEXTS, "A further file with rules.", former_name="include")
    decoder_exclude: tuple[str, ...] = option((), TEXTS, "A file with decoders that is left out.")
    rule_exclude: tuple[str, ...] = option((), TEXTS, "A file with rules that is left out.")
    lists: tuple[str, ...] = option(
        (), TEXTS, "A CDB list that rules can use, such as `etc/lists/NAME`.", name="list"
    )
    compatibility: str = option(
        "extended",
        choice_type("extended", "strict"),
        "`strict` gives the alerts of Wazuh 4.x alone, without [further layers](layers.md#the-alerts-of-4x-alone).",
    )
    windows_field_names: str = option(
        "spaced",
        choice_type("spaced", "joined"),
        "`joined` writes the field `threat Name` as `threatName`, like Wazuh 4.14.11. Rules and searches take both.",
        is_ours=True,
    )

    OTHER_OPTIONS = tuple(
        Option(f"{name}@pattern", ValueType("OS_Regex"), "Only files whose path matches are read.", "`.xml$`")
        for name in ("decoder_dir", "rule_dir")
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerConfig(Options):
    """One `<client><server>`: a manager of the agent."""

    address: str = option("", HOST, "The address of a manager or a balancer.", shown="required")
    port: int = option(1514, PORT, "Its port for agents.")
    protocol: Protocol = option("tcp", choice_type("tcp", "udp"), "The transport: `tcp` or `udp`.")
    max_retries: int = option(5, integer_type(1, 1_000_000), "Rejected tries before the agent enrolls again.")
    retry_interval_s: int = option(
        10, integer_type(1, 1_000_000), "The longest pause between two rounds over all managers, in seconds."
    )
    interface_index: int | None = option(
        None, integer_type(0, 1_000_000), "The network interface for a link-local address of IPv6."
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentConfig(Options):
    """`<client><enrollment>`: how an agent requests its key."""

    enabled: bool = option(
        True, FLAG, "Lets the agent request its key; with `no`, add the key to `etc/client.keys` yourself."
    )
    manager_address: str | None = option(None, HOST, "The manager for enrollment.", shown="the servers")
    port: int = option(1515, PORT, "The managers' port for enrollment.")
    agent_name: str | None = option(
        None,
        validated_text_type(
            checks.is_agent_name, "2 to 128 letters, digits, '.', '_' or '-', without '.' at the start"
        ),
        "The agent's name.",
        shown="the host's name",
    )
    groups: tuple[str, ...] = option((), WORDS, "The agent's groups, which must exist.")
    agent_address: str | None = option(
        None, NETWORK, "The address that the manager registers. It excludes `use_source_ip`."
    )
    ssl_cipher: str = option(_CIPHERS, TEXT, "The allowed ciphers, in the notation of OpenSSL.")
    server_ca_path: str | None = option(
        None, PATH, "The authority of the managers' certificates; without it, they are not checked."
    )
    agent_certificate_path: str | None = option(
        None, PATH, "The agent's certificate, for managers that demand one."
    )
    agent_key_path: str | None = option(None, PATH, "The key of that certificate.")
    authorization_pass_path: str = option(
        "etc/authd.pass", PATH, "The file with the password for enrollment."
    )
    auto_method: bool = option(False, FLAG, "Also allows versions of TLS before 1.2.")
    delay_after_enrollment_s: int = option(
        20, TIME, "The time between receiving the key and the first connection."
    )
    use_source_ip: bool = option(
        False, FLAG, "Asks the manager to register the address that the request comes from."
    )
    interface_index: int | None = option(
        None, integer_type(0, 1_000_000), "The network interface for a link-local address of IPv6."
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientConfig(Options):
    """The options of an agent's `<client>` section: its connection to the managers."""

    servers: tuple[ServerConfig, ...] = ()
    config_profile: str | None = option(
        None,
        TEXT,
        "Names of this host for the attribute `profile` in the `agent.conf` of groups.",
        name="config-profile",
    )
    notify_time_s: int = option(
        20, with_zero_as_unset(integer_type(0, 86400)), "Seconds between two keepalives."
    )
    time_reconnect_s: int = option(
        60,
        with_zero_as_unset(integer_type(0, 7 * 86400)),
        "Seconds without an answer after which the agent connects again. It must exceed `notify_time`.",
        name="time-reconnect",
    )
    force_reconnect_interval_s: int = option(0, TIME, "The agent connects again after this time; 0: never.")
    ip_update_interval_s: int = option(0, TIME, "Has no effect but to appear in the running configuration.")
    auto_restart: bool = option(True, FLAG, "Uses changes in the configuration of groups at once.")
    crypto_method: Literal["aes", "blowfish"] = option(
        "aes", choice_type("aes", "blowfish"), "The encryption of messages."
    )
    disable_active_response: bool = option(
        False, FLAG, "Refuses all active responses.", name="disable-active-response"
    )
    local_ip: str | None = option(None, ADDRESS, "The agent's own address for connections.")
    enrollment: EnrollmentConfig = EnrollmentConfig()

    OTHER_OPTIONS = tuple(
        Option(name, OWN_TEXT, "Deprecated: write `<server>` with its options.")
        for name in ("server-ip", "server-hostname", "port", "protocol")
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientBufferConfig(Options):
    """`<client_buffer>`: size and rate limit of the event buffer."""

    disabled: bool = option(False, FLAG, "Sends events without a rate limit.", former_name="disable")
    queue_size: int = option(
        5000, integer_type(1, 100_000), "The events that can wait for the connection.", former_name="length"
    )
    events_per_second: int = option(500, integer_type(1, 1000), "The most events that are sent in a second.")


@dataclass(frozen=True, slots=True, kw_only=True)
class LabelConfig(Options):
    """One `<label>`: a key and a value that are added to the alerts of a host."""

    key: str = option(
        "",
        OWN_TEXT,
        "The name of the label. One that begins with `_` is ignored.",
        name="label@key",
        shown="required",
    )
    value: str = option(
        "", without_automatic_parsing(TEXTS), "A value that the alerts of this host carry.", name="label"
    )
    hidden: bool = option(False, OWN_FLAG, "Leaves the label out of alerts.", name="label@hidden")


@dataclass(frozen=True, slots=True, kw_only=True)
class JournaldFilterConfig(Options):
    """One `<filter>` of a journald log source: a regular expression that a journal field must match."""

    field: str = option(
        "",
        OWN_TEXT,
        "The field of the journal, such as `_SYSTEMD_UNIT`.",
        name="filter@field",
        shown="required",
    )
    pattern: str = option(
        "",
        ValueType("PCRE2, repeatable"),
        "Only entries of the journal whose field matches are sent.",
        name="filter",
    )
    ignore_if_missing: bool = option(
        False, OWN_FLAG, "An entry without the field passes this filter.", name="filter@ignore_if_missing"
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalfileConfig(Options):
    """One `<localfile>` section: a log source that the agent reads.

    `line` is the section's line number in the configuration file.
    """

    log_format: str = option("", TEXT, "How the source is split into events.", shown="required")
    location: str | None = option(
        None, PATH, "The file that is followed, possibly with wildcards; or `journald`."
    )
    command: str | None = option(None, TEXT, "The command of the formats `command` and `full_command`.")
    alias: str | None = option(None, TEXT, "The name of that command in events.", shown="the command")
    frequency_s: int = option(
        360, ValueType("seconds, `hourly`, `daily`"), "The time between two runs of that command."
    )
    only_future_events: bool = option(
        True,
        FLAG,
        "With `no`, the agent also sends the lines that were written while it was stopped.",
        name="only-future-events",
    )
    max_size: int = option(
        10 << 20,
        without_automatic_parsing(SIZE),
        "The agent sends at most this much of those lines, and skips the older ones.",
        name="only-future-events@max-size",
    )
    exclude: str | None = option(None, PATH, "Files that match this wildcard are not followed.")
    ignore_binaries: bool = option(False, FLAG, "Skips files that are not text.")
    targets: tuple[str, ...] = option(("agent",), WORDS, "Only the target `agent` is served.", name="target")
    out_format: str | None = option(None, TEXT, "The layout of each event, with tokens such as `$(log)`.")
    labels: tuple[LabelConfig, ...] = option(
        (), without_automatic_parsing(TEXTS), "A value that is added to each JSON event.", name="label"
    )
    ignore: tuple[str, ...] = option((), TEXTS, "Lines that match this expression are not sent.")
    restrict: tuple[str, ...] = option((), TEXTS, "Only lines that match this expression are sent.")
    age_s: int | None = option(None, TIME, "Files that did not change for this time are not followed.")
    query: str | None = option(
        None, TEXT, "The query for sources of Windows and macOS, which only stock agents read."
    )
    multiline_regex: str | None = option(
        None, TEXT, "The PCRE2 expression that separates events of the format `multi-line-regex`."
    )
    multiline_match: str = option(
        "start",
        without_automatic_parsing(choice_type("start", "all", "end")),
        "The part of an event that the expression matches.",
        name="multiline_regex@match",
    )
    multiline_replace: str = option(
        "no-replace",
        without_automatic_parsing(choice_type("no-replace", "none", "wspace", "tab")),
        "The replacement for line ends inside of an event.",
        name="multiline_regex@replace",
    )
    multiline_timeout_s: int = option(
        5,
        without_automatic_parsing(integer_type(1, 120)),
        "Seconds after which an unfinished event is sent.",
        name="multiline_regex@timeout",
    )
    filters: tuple[JournaldFilterConfig, ...] = ()
    line: int = 0

    OTHER_OPTIONS = (
        Option("label@key", OWN_TEXT, "The name of the label.", "required"),
        *declare_unused_options(NO_EFFECT, "reconnect_time"),
    )


def _declare_internal_option(
    name: str, default: T, minimum: int, maximum: int, description: str, former_name: str = ""
) -> T:
    shown, is_ours = "the node decides" if default is None else "", name.startswith("garrison.")
    return option(
        default,
        integer_type(minimum, maximum),
        description,
        name=name,
        shown=shown,
        former_name=former_name,
        is_ours=is_ours,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class InternalOptions(Options):
    """The options of `etc/internal_options.conf`, overridden by `etc/local_internal_options.conf`."""

    agent_tolerance_s: int = _declare_internal_option(
        "agent.tolerance",
        15,
        0,
        600,
        "Seconds for which the agent's buffer is full before the agent reports a flood.",
    )
    agent_warn_level: int = _declare_internal_option(
        "agent.warn_level", 90, 1, 100, "The fill of the buffer, in percent, at which the agent warns."
    )
    agent_normal_level: int = _declare_internal_option(
        "agent.normal_level",
        70,
        0,
        99,
        "The fill of the buffer, in percent, that counts as normal again. It must be below the warn level.",
    )
    agent_min_eps: int = _declare_internal_option(
        "agent.min_eps", 50, 1, 1000, "The lowest rate that `events_per_second` can set."
    )
    agent_state_interval_s: int = _declare_internal_option(
        "agent.state_interval",
        5,
        0,
        86400,
        "Seconds between two updates of the agent's state file; 0: no file.",
    )
    agent_recv_timeout_s: int = _declare_internal_option(
        "agent.recv_timeout", 60, 1, 600, "Seconds that the agent waits for an answer of a manager."
    )
    agent_remote_conf: int = _declare_internal_option(
        "agent.remote_conf", 1, 0, 1, "1: the agent uses the `agent.conf` of its groups."
    )
    remoted_verify_msg_id: int = _declare_internal_option(
        "remoted.verify_msg_id",
        2,
        0,
        2,
        "The check of message counters. 0: none; 1: each message; 2 (only Garrison): the first message of a connection.",
    )
    remoted_request_pool: int = _declare_internal_option(
        "remoted.request_pool", 1024, 1, 4096, "The requests to agents that may be open at a time."
    )
    remoted_max_attempts: int = _declare_internal_option(
        "remoted.max_attempts", 4, 1, 16, "How often a request or its answer is sent over UDP."
    )
    remoted_request_rto_sec: int = _declare_internal_option(
        "remoted.request_rto_sec", 1, 0, 60, "Seconds between those tries."
    )
    remoted_request_rto_msec: int = _declare_internal_option(
        "remoted.request_rto_msec", 0, 0, 999, "Milliseconds that are added to those seconds."
    )
    remoted_request_timeout_s: int = _declare_internal_option(
        "remoted.request_timeout", 10, 1, 600, "Seconds that a request waits for a place in the pool."
    )
    remoted_response_timeout_s: int = _declare_internal_option(
        "remoted.response_timeout", 60, 1, 3600, "Seconds that a request waits for the agent's answer."
    )
    remoted_shared_reload_s: int = _declare_internal_option(
        "remoted.shared_reload", 10, 1, 18000, "Seconds between two checks of the shared files."
    )
    remoted_send_buffer_size: int = _declare_internal_option(
        "remoted.send_buffer_size", 131072, 65536, 1048576, "Bytes that may wait to be sent to one agent."
    )
    remoted_tcp_keepidle_s: int = _declare_internal_option(
        "remoted.tcp_keepidle", 30, 1, 7200, "Seconds of silence before TCP probes a connection."
    )
    remoted_tcp_keepintvl_s: int = _declare_internal_option(
        "remoted.tcp_keepintvl", 10, 1, 100, "Seconds between two probes."
    )
    remoted_tcp_keepcnt: int = _declare_internal_option(
        "remoted.tcp_keepcnt", 3, 1, 50, "Unanswered probes that end the connection."
    )
    remoted_guess_agent_group: int = _declare_internal_option(
        "remoted.guess_agent_group",
        0,
        0,
        1,
        "1: an agent without a group gets the group whose files it already has.",
    )
    logcollector_remote_commands: int = _declare_internal_option(
        "logcollector.remote_commands",
        0,
        0,
        1,
        "1: the agent runs the commands in a `<localfile>` of `agent.conf`.",
    )
    sca_remote_commands: int = _declare_internal_option(
        "sca.remote_commands", 0, 0, 1, "1: the agent runs the commands of policies that a manager sent."
    )
    sca_commands_timeout_s: int = _declare_internal_option(
        "sca.commands_timeout", 30, 1, 300, "Seconds that a command of a policy may take."
    )
    maild_grouping: int = _declare_internal_option(
        "maild.grouping", 1, 0, 1, "1: several alerts share a mail."
    )
    maild_full_subject: int = _declare_internal_option(
        "maild.full_subject", 0, 0, 1, "1: the subject of a mail has the rule's description."
    )
    monitord_delete_old_agents_min: int = _declare_internal_option(
        "monitord.delete_old_agents",
        0,
        0,
        9600,
        "Minutes after which a disconnected agent is removed; 0: never.",
    )
    analysisd_show_hidden_labels: int = _declare_internal_option(
        "analysisd.show_hidden_labels", 0, 0, 1, "1: alerts also carry hidden labels."
    )
    analysisd_log_fw: int = _declare_internal_option(
        "analysisd.log_fw", 1, 0, 1, "1: the node writes firewall events to `logs/firewall`."
    )
    analysisd_default_timeframe_s: int = _declare_internal_option(
        "analysisd.default_timeframe", 360, 60, 3600, "The `timeframe` in seconds of a rule that sets none."
    )
    garrison_low_disk_mb: int = _declare_internal_option(
        "garrison.low_disk_mb",
        64,
        0,
        1048576,
        "A node with fewer free MiB under `logs/` takes no agents; 0: no check.",
    )
    garrison_detection_memory_mb: int = _declare_internal_option(
        "garrison.detection_memory_mb",
        256,
        1,
        1048576,
        "MiB for all counts, throttles, first-seen lines and stored logs. "
        "When they are full, the largest senders lose their oldest entries, and the status names them.",
    )
    garrison_incidents: int = _declare_internal_option(
        "garrison.incidents",
        1,
        0,
        1,
        "1: the master groups the alerts of all nodes into incidents. "
        "0: this node's alerts form no incidents, and as master it groups none.",
    )
    garrison_shared_detection: int = _declare_internal_option(
        "garrison.shared_detection",
        1,
        0,
        1,
        "1: counts follow their agent to other nodes, outlive a restart, and span the cluster. "
        "0: this node counts alone and in memory, as Wazuh does.",
    )
    garrison_ignore_each_agent: int = _declare_internal_option(
        "garrison.ignore_each_agent",
        0,
        0,
        1,
        "0: after an alert, a rule's `ignore` silences it for all agents of the cluster. 1: only for that agent.",
    )
    garrison_admit_per_s: int = _declare_internal_option(
        "garrison.admission_rate",
        250,
        0,
        100000,
        "New agents that a node admits in a second; 0: no limit. The others wait.",
        former_name="garrison.admit_per_s",
    )
    garrison_read_ahead_mb: int = _declare_internal_option(
        "garrison.read_ahead_mb",
        128,
        0,
        65536,
        "The memory for the waiting events of slowed stock agents. One agent may use a quarter.",
    )
    garrison_round_pause_ms: int = _declare_internal_option(
        "garrison.round_pause_ms",
        5,
        1,
        100,
        "The shortest pause between two reads of a busy node. A longer one saves CPU time, and delays alerts.",
    )
    garrison_max_agents: int = _declare_internal_option(
        "garrison.max_agents",
        0,
        0,
        1000000,
        "The most agents of a node; 0: as many as its limit of open files allows. A higher number works too.",
        former_name="garrison.most_agents",
    )
    garrison_agent_eps: int = _declare_internal_option(
        "garrison.agent_eps",
        5000,
        0,
        10000000,
        "Events that one agent may send in a second; 0: no limit. A faster agent is slowed down, and an alert names it.",
    )
    garrison_agent_kb_per_s: int = _declare_internal_option(
        "garrison.agent_kb_per_s", 1024, 0, 10000000, "The same limit in KiB of unpacked events."
    )
    garrison_syslog_eps: int = _declare_internal_option(
        "garrison.syslog_eps",
        20000,
        0,
        10000000,
        "Events that one sender of syslog may send in a second; 0: no limit.",
    )
    garrison_syslog_kb_per_s: int = _declare_internal_option(
        "garrison.syslog_kb_per_s", 8192, 0, 10000000, "The same limit in KiB."
    )
    garrison_shipper_eps: int = _declare_internal_option(
        "garrison.shipper_eps",
        20000,
        0,
        10000000,
        "Events that one token or user may send over OTLP in a second; 0: no limit.",
    )
    garrison_shipper_kb_per_s: int = _declare_internal_option(
        "garrison.shipper_kb_per_s", 16384, 0, 10000000, "The same limit in KiB."
    )
    garrison_event_journal: int = _declare_internal_option(
        "garrison.event_journal",
        1,
        0,
        3,
        "The place of the write-ahead log of events. "
        "0: none; 1: shared memory; 2: `queue/`; 3: `queue/`, synced to the disk.",
    )
    garrison_start_alert: int = _declare_internal_option(
        "garrison.start_alert", 1, 0, 1, "1: a node makes the event `ossec: Manager started.` at each start."
    )
    garrison_receipts: int = _declare_internal_option(
        "garrison.receipts",
        1,
        0,
        1,
        "1: the agent asks its manager for receipts; 0: it sends exactly the messages of a stock agent.",
    )
    garrison_analyzers: int | None = _declare_internal_option(
        "garrison.analyzers",
        None,
        0,
        64,
        "The number of threads that decode and judge events beside the event loop; 0: none. "
        "Unset: as many as the load needs, up to one for each further core.",
    )
    garrison_quorum_loss_timeout_s: int = _declare_internal_option(
        "garrison.quorum_loss_timeout",
        0,
        0,
        86400,
        "Seconds without the engine or its majority after which a node hands its agents over; 0: it keeps them.",
        former_name="garrison.engine_away_close",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class RetentionConfig(Options):
    """The retention limits (age and size) for one kind of records in `<history>`."""

    max_age_s: int = option(365 * 86400, duration_type(MIN_AGE_S), "Older records are deleted.")
    max_bytes: int = option(
        0,
        SIZE,
        "The oldest records are deleted above this size; 0: no limit, else at least a megabyte.",
        name="max_size",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryBucketConfig(Options):
    """The options of `<history><s3>`: the S3 bucket for copies of the history.

    An option that is left empty takes its value from the standard `AWS_` environment variable.
    """

    url: str = option(
        "",
        regex_text_type(r"s3://[a-z0-9][a-z0-9.\-]+(/[\w.\-/]*)?", "a URL such as s3://bucket/prefix"),
        "The bucket and the prefix for the copies.",
        shown="required",
    )
    endpoint: str = option(
        "",
        regex_text_type(r"https?://[^\s@]+", "a URL such as https://s3.example.org:9000"),
        "The server, if it is not that of AWS.",
    )
    region: str = option("", TEXT, "The region of the bucket.")
    access_key: str = option("", TEXT, "The id of the access key. Set both keys, or none.", is_secret=True)
    secret_key: str = option("", TEXT, "The secret of the access key.", is_secret=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class FeedsConfig(Options):
    """`<feeds>`: a node with a `url` fetches the vulnerability feed for the cluster."""

    url: str = option("", _URL, "The address of the feed. It needs `signer`.", is_secret=True)
    signer: str = option(
        "",
        regex_text_type("[0-9a-f]{64}", "64 hexadecimal digits"),
        "The public key that `garrison feeds build` prints.",
    )
    proxy: str = option("", _URL, "The proxy for the download.")
    proxy_credentials: str = option("", TEXT, "The login of that proxy, as `USER:PASSWORD`.", is_secret=True)
    interval_s: int = option(86400, duration_type(600), "The time between two downloads.")
    max_age_s: int = option(14 * 86400, TIME, "The status reports older data as a problem; 0: no limit.")


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentUpgradeConfig(Options):
    """`<agent-upgrade>` of a manager: the source of packages, and the pace of remote upgrades."""

    wanted_version: str = option(
        WANTED_AGENT,
        regex_text_type(STOCK_RELEASE_PATTERN, "a version of 4.14, such as 4.14.11"),
        "The version that new stock agents and upgrades install. Older agents are outdated.",
        is_ours=True,
    )
    wpk_repository: str = option(
        "", TEXT, "The address of the packages.", shown="the vendor's", is_secret=True
    )
    chunk_size: int = option(
        32768, integer_type(64, 60000), "The bytes in one request. At most 48,000 are sent."
    )
    max_threads: int = option(8, integer_type(0, 256), "The transfers on each node; 0: the master's cores.")
    batch_size: int = option(
        50, integer_type(0, 20000), "The agents that are upgraded together; 0: all.", is_ours=True
    )
    max_failures: int = option(
        5, integer_type(0, 20000), "The failures that cancel the rest of an order; 0: no limit.", is_ours=True
    )

    OTHER_OPTIONS = declare_unused_options(NO_EFFECT, "enabled")


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskManagerConfig(Options):
    """`<task-manager>`: the lifetime of upgrade tasks."""

    task_timeout_s: int = option(
        900, duration_type(1), "The time for one upgrade, from the start of its transfer."
    )
    cleanup_time_s: int = option(7 * 86400, duration_type(1), "The age at which a finished task is deleted.")

    OTHER_OPTIONS = declare_unused_options(NO_EFFECT, "enabled")


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryConfig(Options):
    """The options of `<history>`: retention and replication of the alerts and events stored in Parquet."""

    alerts: RetentionConfig = RetentionConfig()
    events: RetentionConfig = RetentionConfig(max_age_s=30 * 86400)
    alert_files: RetentionConfig | None = None
    archive_files: RetentionConfig | None = None
    """Retention limits of the daily files in `logs/archives`; `alert_files` covers `logs/alerts` and `logs/firewall`.

    With None, the files are retained as long as the history retains alerts.
    """
    hosts_max_age_s: int = option(
        90 * 86400,
        duration_type(MIN_AGE_S),
        "The time for which former states of hosts are kept.",
        name="hosts/max_age",
    )
    keeps_events: bool = option(
        True,
        FLAG,
        "Keeps all events for searches and rehearsals, not only the alerts.",
        name="events/enabled",
    )
    has_copies: bool = option(
        True,
        FLAG,
        "Keeps a copy of this node's history on another node, and holds copies of others here.",
        name="copies",
    )
    copies_events: bool = option(
        True,
        FLAG,
        "Includes the sealed events in the copies that this node holds. Without them, copies need far less room.",
        name="events/copies",
    )
    max_disk_percent: int = option(
        20,
        integer_type(1, 100),
        "The share of the disk with `logs/` that the history may use. The oldest files are deleted above it. "
        "All copies together may use the same share again.",
    )
    seal_after_s: int = option(
        3600,
        duration_type(1),
        "The time after which open records are sealed. Until then events have no copy.",
    )
    copy_from: tuple[str, ...] = option(
        (), TEXTS, "The name of a node of whose history this node keeps a copy, beside the automatic one."
    )
    bucket: HistoryBucketConfig | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleTestConfig(Options):
    """The options of `<rule_test>`: limits for logtest sessions, in which users test log lines against the ruleset.

    Source: docs/protocol/alerts.md 8.4.
    """

    enabled: bool = option(True, FLAG, "Offers the log test.")
    max_sessions: int = option(
        64,
        integer_type(1, 65_534),
        "A further session ends the one that was idle longest. A number above 500 counts as 500.",
    )
    session_timeout_s: int = option(
        900, duration_type(1), "An idle session ends after this time, at most after a year."
    )

    OTHER_OPTIONS = (
        Option(
            "threads", ValueType("1 to 65534, `auto`"), "Has no effect, because one loop serves all sessions."
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseConfig:
    """One `<active-response>` section combined with its `<command>`: the program to run, the hosts that run it, and the
    rules that trigger it.

    `name` is the name sent to agents: the command's name followed by the timeout. A `level` of 0 means that alerts of
    any level can trigger the response.
    """

    name: str
    executable: str
    extra_args: tuple[str, ...] = ()
    timeout_s: int = 0
    on_manager: bool = False
    on_sender: bool = False
    """True if the response runs on the agent that sent the event."""
    on_all: bool = False
    agent_id: str | None = None
    """The ID of a fixed agent that runs the response, whichever agent sent the event."""
    level: int = 0
    rules_group: str | None = None
    """An OS_Regex pattern. The response runs only for alerts whose rule groups match it."""
    rules_id: tuple[int, ...] = ()
    takes_added_alerts: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class RespondingConfig:
    """All active responses, and their common options."""

    responses: tuple[ResponseConfig, ...] = ()
    white_list: tuple[str, ...] = ()
    """Addresses, networks and patterns that responses never block."""
    repeated_offenders_min: tuple[int, ...] = ()
    """Timeouts in minutes for repeated offenders."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ManagerConfig:
    """A node's whole configuration."""

    global_: GlobalConfig = GlobalConfig()
    alerts: AlertsConfig = AlertsConfig()
    cluster: ClusterConfig = ClusterConfig()
    auth: AuthConfig = AuthConfig()
    remotes: tuple[RemoteConfig, ...] = ()
    ruleset: RulesetConfig = RulesetConfig()
    outputs: tuple[OutputConfig, ...] = ()
    labels: tuple[LabelConfig, ...] = ()
    history: HistoryConfig = HistoryConfig()
    feeds: FeedsConfig = FeedsConfig()
    agent_upgrade: AgentUpgradeConfig = AgentUpgradeConfig()
    task_manager: TaskManagerConfig = TaskManagerConfig()
    rule_test: RuleTestConfig = RuleTestConfig()
    responding: RespondingConfig = RespondingConfig()
    localfiles: tuple[LocalfileConfig, ...] = ()
    scans: ScansConfig = field(default_factory=ScansConfig)
    commands: tuple[CommandWodleConfig, ...] = ()
    """The enabled sections `<wodle name="command">`."""
    collectors: tuple[CloudSource, ...] = ()
    logging: LoggingConfig = field(default_factory=LoggingConfig)
    internal: InternalOptions = InternalOptions()
    faulty_sources: tuple[str, ...] = ()
    """The event sources that the node does not read because their sections have an error."""
    unread_sources: tuple[str, ...] = ()
    """The event sources that `ossec.conf` enables but Garrison does not support, such as `<agentless>`."""
    not_honored: tuple[str, ...] = ()
    """The configured options that Garrison does not apply as written, such as `<remote><ipv6>`."""

    @property
    def secure_remote(self) -> RemoteConfig | None:
        """The `<remote>` block for agents; None on a node that serves no agents."""
        return next((remote for remote in self.remotes if remote.connection == "secure"), None)

    @property
    def agent_port(self) -> int:
        """The port on which this node accepts agents.

        It is the default port if the node has no `<remote>` block for agents.
        """
        return (self.secure_remote or RemoteConfig()).port


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentRespondingConfig(Options):
    """The options of an agent's `<active-response>` section."""

    disabled: bool = option(False, FLAG, "Refuses all active responses.")
    allows_isolation: bool = option(
        False,
        FLAG,
        "Lets a manager [isolate this host](active-responses.md#isolate-a-host).",
        name="allow_isolation",
    )
    repeated_offenders_min: tuple[int, ...] = option(
        (),
        ValueType("up to 5 numbers with commas"),
        "Timeouts in minutes for repeated offenders. The last one counts for all further offenses.",
        name="repeated_offenders",
    )

    OTHER_OPTIONS = declare_unused_options(
        IGNORED, "ca_store ca_verification command location agent_id level rules_id rules_group timeout"
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentConfig:
    """An agent's whole configuration."""

    client: ClientConfig = ClientConfig()
    client_buffer: ClientBufferConfig = ClientBufferConfig()
    labels: tuple[LabelConfig, ...] = ()
    localfiles: tuple[LocalfileConfig, ...] = ()
    scans: ScansConfig = field(default_factory=ScansConfig)
    responding: AgentRespondingConfig = AgentRespondingConfig()
    internal: InternalOptions = InternalOptions()
