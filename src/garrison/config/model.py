"""The configuration as frozen values. A change replaces the whole value. "(ours)" marks options that stock files lack.

Defaults and ranges: docs/protocol/manager-tools.md 1.1; docs/protocol/agent-channel.md 2.6, 2.8, 8;
docs/protocol/rules.md 1.1, 1.2; docs/protocol/alerts.md 3, 5.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import IntEnum
from typing import Literal

from garrison.config.outputs.model import OutputConfig
from garrison.config.sections.scans import ScansConfig

Protocol = Literal["tcp", "udp"]


class WalMode(IntEnum):
    """The values of `garrison.event_journal`."""

    OFF = 0
    MEMORY = 1
    DISK = 2
    SYNCED = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class BalanceConfig:
    """`<cluster><balance>` (ours): moves agents from nodes with more load to nodes with less."""

    enabled: bool = False
    interval_s: int = 60
    """Seconds between two checks; 10 to 86400."""
    tolerance_percent: int = 10
    """Allowed distance of a node's load from the mean; 1 to 100."""
    batch_size: int = 20
    """Agents that move at a time; 1 to 500."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterConfig:
    """`<cluster>`. Without the block (`present` is False) the node is alone, and its engine listens on loopback."""

    present: bool = False
    disabled: bool = True
    name: str = "wazuh"
    node_name: str = "node01"
    node_type: Literal["master", "worker"] = "master"
    key: str = field(default="", repr=False)
    identity: str | None = None
    """File of an issued identity, which replaces the key; relative to the home folder (ours)."""
    port: int = 1516
    engine_port: int = 1517
    """Port for connections between engine members (ours)."""
    bind_addr: str = "0.0.0.0"
    advertised_addr: str | None = None
    """The address at which other hosts reach this node, where that is not one of its own (ours)."""
    nodes: tuple[str, ...] = ()
    hidden: bool = False
    engine_path: str | None = None
    """Path of another nats-server binary than the included one (ours)."""
    balance: BalanceConfig = BalanceConfig()
    lines: tuple[tuple[str, int], ...] = field(default=(), compare=False, repr=False)
    """The line of each option in `ossec.conf`, for faults that only the host reveals."""

    def line_of(self, option: str) -> int:
        """The line of an option of the block, or that of the block itself; 0 without a block."""
        lines = dict(self.lines)
        return lines.get(option, lines.get("cluster", 0))


@dataclass(frozen=True, slots=True, kw_only=True)
class ForceConfig:
    """`<auth><force>`: conditions for replacing an agent that has the same name or address. Times in seconds."""

    enabled: bool = True
    disconnected_time_enabled: bool = True
    disconnected_time_s: int = 3600
    after_registration_time_s: int = 3600
    key_mismatch: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class AuthConfig:
    """`<auth>`: enrollment. `local_ip` (ours) is the address to listen on."""

    disabled: bool = False
    remote_enrollment: bool = True
    port: int = 1515
    local_ip: str | None = None
    ipv6: bool = False
    use_source_ip: bool = False
    purge: bool = False
    use_password: bool = False
    ciphers: str = "HIGH:!ADH:!EXP:!MD5:!RC4:!3DES:!CAMELLIA:@STRENGTH"
    ssl_agent_ca: str | None = None
    ssl_verify_host: bool = False
    ssl_manager_cert: str = "etc/sslmanager.cert"
    ssl_manager_key: str = "etc/sslmanager.key"
    ssl_auto_negotiate: bool = False
    force: ForceConfig = ForceConfig()
    allow_higher_versions: bool = True
    """Newer 4.x agents may enroll. Stock managers have the other default."""

    @property
    def is_open(self) -> bool:
        """True when enrollment needs neither a password nor a certificate."""
        is_on = self.remote_enrollment and not self.disabled
        return is_on and not self.use_password and self.ssl_agent_ca is None


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteConfig:
    """One `<remote>` block."""

    connection: Literal["secure", "syslog"] = "secure"
    port: int = 1514
    protocols: frozenset[Protocol] = frozenset({"tcp"})
    has_default_protocols: bool = False
    """True for syslog without `<protocol>`. It is enough then that one of its two ports can be opened."""
    local_ip: str | None = None
    ipv6: bool = False
    queue_size: int = 131072
    connection_overtake_time_s: int = 60
    """Seconds of silence after which a second connection of an agent replaces the first; 0: never."""
    allow_higher_versions: bool = True
    proxy_protocol: bool = False
    """Connections from `proxy_trusted` begin with a PROXY protocol header (ours)."""
    proxy_trusted: tuple[str, ...] = ()
    allowed_ips: tuple[str, ...] = ()
    denied_ips: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class EpsLimit:
    """`<global><limits><eps>`: a node takes `maximum` events a second, on average over `timeframe_s`; 0: no limit."""

    maximum: int = 0
    timeframe_s: int = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class GlobalConfig:
    """`<global>` of a node. Times in seconds, sizes in bytes; 0 means off for the rotation values."""

    jsonout_output: bool = True
    alerts_log: bool = True
    custom_alert_output: str | None = None
    """Layout of alerts.log, with tokens such as `$RULEID`; None for the standard layout."""
    logall: bool = False
    logall_json: bool = False
    agents_disconnection_time_s: int = 900
    agents_disconnection_alert_time_s: int = 0
    rotate_interval_s: int = 0
    max_output_size: int = 0
    eps: EpsLimit = EpsLimit()


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertsConfig:
    """`<alerts>`: the lowest levels of alerts that are written, and that are marked for e-mail."""

    log_alert_level: int = 3
    email_alert_level: int = 12


@dataclass(frozen=True, slots=True, kw_only=True)
class FolderConfig:
    """A `decoder_dir` or `rule_dir`: `pattern` is an OS_Regex on the path."""

    path: str
    pattern: str = ".xml$"


@dataclass(frozen=True, slots=True, kw_only=True)
class RulesetConfig:
    """`<ruleset>`: the files of the ruleset, relative to the home folder."""

    decoder_dirs: tuple[FolderConfig, ...] = ()
    rule_dirs: tuple[FolderConfig, ...] = ()
    decoder_include: tuple[str, ...] = ()
    rule_include: tuple[str, ...] = ()
    decoder_exclude: tuple[str, ...] = ()
    rule_exclude: tuple[str, ...] = ()
    lists: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerConfig:
    """One `<client><server>`: a manager of the agent. Times in seconds."""

    address: str
    port: int = 1514
    protocol: Protocol = "tcp"
    max_retries: int = 5
    retry_interval_s: int = 10
    interface_index: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class EnrollmentConfig:
    """`<client><enrollment>`: how an agent requests its key."""

    enabled: bool = True
    manager_address: str | None = None
    port: int = 1515
    agent_name: str | None = None
    groups: tuple[str, ...] = ()
    agent_address: str | None = None
    ssl_cipher: str = "HIGH:!ADH:!EXP:!MD5:!RC4:!3DES:!CAMELLIA:@STRENGTH"
    server_ca_path: str | None = None
    agent_certificate_path: str | None = None
    agent_key_path: str | None = None
    authorization_pass_path: str = "etc/authd.pass"
    auto_method: bool = False
    delay_after_enrollment_s: int = 20
    use_source_ip: bool = False
    interface_index: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientConfig:
    """`<client>` of an agent. Times in seconds; 0 for `force_reconnect_interval_s` means never."""

    servers: tuple[ServerConfig, ...] = ()
    config_profile: str | None = None
    notify_time_s: int = 20
    time_reconnect_s: int = 60
    force_reconnect_interval_s: int = 0
    ip_update_interval_s: int = 0
    auto_restart: bool = True
    crypto_method: Literal["aes", "blowfish"] = "aes"
    disable_active_response: bool = False
    local_ip: str | None = None
    """Source address of the agent's connections."""
    enrollment: EnrollmentConfig = EnrollmentConfig()


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientBufferConfig:
    """`<client_buffer>`: size and rate limit of the event buffer."""

    disabled: bool = False
    queue_size: int = 5000
    events_per_second: int = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class LabelConfig:
    """One label of an agent."""

    key: str
    value: str
    hidden: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class JournaldFilterConfig:
    """One `<filter>` of the journal: an expression that a field must match."""

    field: str
    pattern: str
    ignore_if_missing: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class LocalfileConfig:
    """One `<localfile>`: a log source. `line` is its line in the file."""

    log_format: str
    location: str | None = None
    command: str | None = None
    alias: str | None = None
    frequency_s: int = 360
    only_future_events: bool = True
    max_size: int = 10 * 1024 * 1024
    exclude: str | None = None
    ignore_binaries: bool = False
    targets: tuple[str, ...] = ("agent",)
    out_format: str | None = None
    labels: tuple[LabelConfig, ...] = ()
    ignore: tuple[str, ...] = ()
    restrict: tuple[str, ...] = ()
    age_s: int | None = None
    query: str | None = None
    multiline_regex: str | None = None
    multiline_match: str = "start"
    multiline_replace: str = "no-replace"
    multiline_timeout_s: int = 5
    filters: tuple[JournaldFilterConfig, ...] = ()
    line: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class InternalOptions:
    """`etc/internal_options.conf`, overridden by `etc/local_internal_options.conf`; see `internal.TABLE`."""

    agent_tolerance_s: int = 15
    agent_warn_level: int = 90
    agent_normal_level: int = 70
    agent_min_eps: int = 50
    agent_state_interval_s: int = 5
    agent_recv_timeout_s: int = 60
    agent_remote_conf: int = 1
    remoted_verify_msg_id: int = 2
    """Check of message counters. 0: none; 1: each message; 2 (ours): the first message of a connection."""
    remoted_request_pool: int = 1024
    remoted_max_attempts: int = 4
    remoted_request_rto_sec: int = 1
    remoted_request_rto_msec: int = 0
    remoted_request_timeout_s: int = 10
    remoted_response_timeout_s: int = 60
    remoted_shared_reload_s: int = 10
    remoted_send_buffer_size: int = 131072
    remoted_tcp_keepidle_s: int = 30
    remoted_tcp_keepintvl_s: int = 10
    remoted_tcp_keepcnt: int = 3
    remoted_guess_agent_group: int = 0
    logcollector_remote_commands: int = 0
    sca_remote_commands: int = 0
    sca_commands_timeout_s: int = 30
    maild_grouping: int = 1
    maild_full_subject: int = 0
    monitord_delete_old_agents_min: int = 0
    analysisd_show_hidden_labels: int = 0
    analysisd_log_fw: int = 1
    analysisd_default_timeframe_s: int = 360
    garrison_low_disk_mb: int = 64
    """A node with less free space under logs/ takes no agents (ours); 0 disables the check."""
    garrison_detection_memory_mb: int = 256
    """The memory of all counts, throttles, first-seen lines and stored logs (ours). When it is full, the senders with
    the largest shares lose their oldest entries, and the status names them."""
    garrison_admit_per_s: int = 250
    """New agents that a node admits in a second (ours); 0: no limit."""
    garrison_max_agents: int = 0
    """Maximum number of agents of a node (ours); 0: as many as its limit of open files allows."""
    garrison_agent_eps: int = 5000
    garrison_agent_kb_per_s: int = 1024
    """Events, and KiB of unpacked events, that one agent may send in a second (ours); 0: no limit. It is then slowed
    down, and an alert names it. Stock agents with a buffer send at most 1,000 events a second."""
    garrison_syslog_eps: int = 20_000
    garrison_syslog_kb_per_s: int = 8192
    """The same for one address that sends syslog (ours). It may be a relay of many hosts."""
    garrison_event_journal: int = 1
    """The place of the event journal (ours). 0: none; 1: shared memory; 2: queue/; 3: queue/, synced to the disk."""
    garrison_receipts: int = 1
    """1: an agent asks its manager for receipts (ours); 0: it sends exactly the messages of a stock agent."""
    garrison_acceptors: int | None = None
    """Number of processes for agent connections (ours); 0: only the node's own process; None: the node decides."""
    garrison_analyzers: int | None = None
    """Number of processes that analyze events (ours); 0: only the node's own process; None: the node decides."""
    garrison_engine_away_close_s: int = 0
    """A node without its engine for this time hands its agents over (ours); 0: it keeps them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RetentionConfig:
    """`<history><alerts>` or `<events>`. 0 for `max_bytes` means no limit."""

    max_age_s: int
    max_bytes: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryBucketConfig:
    """`<history><s3>`. The usual `AWS_` variables of the environment stand in for empty values."""

    url: str
    endpoint: str = ""
    region: str = ""
    access_key: str = field(default="", repr=False)
    secret_key: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class FeedsConfig:
    """`<feeds>` (ours): a node with a `url` fetches the vulnerability feed for the cluster."""

    url: str = field(default="", repr=False)
    signer: str = ""
    proxy: str = ""
    proxy_credentials: str = field(default="", repr=False)
    interval_s: int = 86400
    max_age_s: int = 14 * 86400
    """0 means no limit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryConfig:
    """`<history>` (ours): limits and copies of the sealed alerts and events."""

    alerts: RetentionConfig = RetentionConfig(max_age_s=365 * 86400)
    events: RetentionConfig = RetentionConfig(max_age_s=30 * 86400)
    alert_files: RetentionConfig | None = None
    archive_files: RetentionConfig | None = None
    """Limits of the daily files in `logs/alerts` and `logs/firewall`, and of those in `logs/archives`. None: they are
    kept as long as the history keeps alerts."""
    hosts_max_age_s: int = 90 * 86400
    """Time for which former states of hosts are kept."""
    keeps_events: bool = True
    max_disk_percent: int = 20
    seal_after_s: int = 3600
    """Time after which open records are sealed. Until then they have no copy."""
    copy_from: tuple[str, ...] = ()
    """The nodes of whose history this node keeps a copy."""
    bucket: HistoryBucketConfig | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleTestConfig:
    """`<rule_test>`: sessions of the log test. Source: docs/protocol/alerts.md 8.4."""

    enabled: bool = True
    max_sessions: int = 64
    """1 to 500. A further session ends the one that was idle longest."""
    session_timeout_s: int = 900
    """1 s to a year."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseConfig:
    """One `<active-response>` with its `<command>`: the program, its places, and the rules that start it.

    `name` is the name for agents: the command's with the timeout behind it. `level` 0 means no condition.
    """

    name: str
    executable: str
    extra_args: tuple[str, ...] = ()
    timeout_s: int = 0
    on_manager: bool = False
    on_sender: bool = False
    """Runs on the agent that sent the event."""
    on_all: bool = False
    agent_id: str | None = None
    """Runs on this agent for all events."""
    level: int = 0
    rules_group: str | None = None
    """An OS_Regex on the rule's groups."""
    rules_id: tuple[int, ...] = ()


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
    rule_test: RuleTestConfig = RuleTestConfig()
    responding: RespondingConfig = RespondingConfig()
    internal: InternalOptions = InternalOptions()
    unread_sources: tuple[str, ...] = ()
    """The sources of events that the file enables and that a node does not read, such as `<office365>`."""
    not_honored: tuple[str, ...] = ()
    """The options that are not used as written, such as `<remote><ipv6>`."""

    @property
    def secure_remote(self) -> RemoteConfig | None:
        """The `<remote>` block for agents; None on a node that serves no agents."""
        return next((remote for remote in self.remotes if remote.connection == "secure"), None)

    @property
    def agent_port(self) -> int:
        """The port for agents; the default one on a node that serves no agents."""
        return (self.secure_remote or RemoteConfig()).port


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentRespondingConfig:
    """`<active-response>` of an agent."""

    disabled: bool = False
    repeated_offenders_min: tuple[int, ...] = ()
    """Timeouts in minutes for repeated offenders; the last one counts for all further offenses."""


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
