"""All sections of `ossec.conf`, each with the classes that declare its options. Pure.

This list generates docs/configuration.md and the comments in a newly created `ossec.conf`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from garrison.config import model
from garrison.config.options import (
    FLAG,
    IGNORED,
    NO_EFFECT,
    OWN_TEXT,
    Option,
    Options,
    ValueType,
    choice_type,
    declare_unused_options,
    format_duration,
    list_options,
    without_automatic_parsing,
)
from garrison.config.outputs import kinds, mail, stock
from garrison.config.outputs.model import OutputConfig, OutputFilter, TlsConfig
from garrison.config.sections import cloud, cloud_scripts, local, response, scans, schedule
from garrison.config.sections.agent import LOG_FORMATS


@dataclass(frozen=True, slots=True)
class Block:
    """An XML element of `ossec.conf` and its options. `path` is its path below the root, such as `auth/force`."""

    path: str
    about: str
    options: tuple[Option, ...]
    is_output: bool = False
    """True if the block also takes the options of EVERY_OUTPUT."""


def _build_config_section_entry(
    path: str, description: str, *sources: type[Options] | Option, is_output: bool = False
) -> Block:
    """Build the documentation entry for one `ossec.conf` element and its options.

    Each further positional argument is an `Options` class or a single option.

    A later option replaces an earlier one of the same name.
    """
    options = {
        declared.name: declared
        for source in sources
        for declared in ([source] if isinstance(source, Option) else list_options(source))
    }
    return Block(path, description, tuple(options.values()), is_output)


def _build_retention_section_entry(name: str, description: str, default_age: str) -> Block:
    max_age, _ = list_options(model.RetentionConfig)
    return _build_config_section_entry(
        f"history/{name}", description, model.RetentionConfig, replace(max_age, default=default_age)
    )


def _build_output_section_entry(
    output_type: str, description: str, destination: type[Options], *excluded_options: str
) -> Block:
    """Build the catalog entry for one `<output>` type.

    Several output types can share one `destination` class. `excluded_options` names the options of that class that this
    type does not have.
    """
    kind_option = Option(
        "type",
        without_automatic_parsing(choice_type(output_type)),
        "The kind of the destination.",
        "required",
    )
    block = _build_config_section_entry(
        "output", f"{description} Only Garrison has this section.", kind_option, destination, is_output=True
    )
    return replace(
        block, options=tuple(declared for declared in block.options if declared.name not in excluded_options)
    )


_HISTORY = model.HistoryConfig()
_LABELS = _build_config_section_entry(
    "labels", "Values that describe this host in its alerts.", model.LabelConfig
)
_FORMATS = ", ".join(f"`{name}`" for name in (*LOG_FORMATS, "multi-line:N"))
_LOCALFILE = _build_config_section_entry(
    "localfile",
    "A source of log lines.",
    model.LocalfileConfig,
    replace(list_options(model.LocalfileConfig)[0], type=ValueType(_FORMATS)),
    model.JournaldFilterConfig,
)
_SCANS = (
    _build_config_section_entry(
        "wodle",
        'The inventory of the host, with the attribute `name="syscollector"`.',
        scans.SyscollectorConfig,
    ),
    _build_config_section_entry(
        "syscheck", "The integrity of files.", scans.DirectoryConfig, scans.SyscheckConfig
    ),
    _build_config_section_entry(
        "sca",
        "The assessment of the host's configuration, by the included policies and those in `ruleset/sca`.",
        scans.ScaConfig,
        scans.ScaPolicyConfig,
    ),
)


def _build_collector_entry(
    path: str, description: str, interval: str, *sources: type[Options] | Option
) -> Block:
    """Build the entry of a collector's section, which has a schedule with the default `interval`."""
    declared = next(one for one in list_options(schedule.ScheduleConfig) if one.name == "interval")
    return _build_config_section_entry(
        path, description, *sources, schedule.ScheduleConfig, replace(declared, default=f"`{interval}`")
    )


def _build_script_entry(path: str, description: str, *sources: type[Options] | Option) -> Block:
    return _build_config_section_entry(
        path, description, *cloud_scripts.list_argument_options(path), *sources
    )


_DISABLED = Option("disabled", FLAG, "Switches this section off.", "`no`")
_GCP = (
    Option("enabled", FLAG, "Switches this section on.", "`yes`"),
    cloud_scripts.TIMEOUT,
    *declare_unused_options(IGNORED, "logging"),
)
_COLLECTORS = (
    _build_collector_entry("office365", "The audit logs of Microsoft 365.", "1m", cloud.ApiOptions),
    _build_config_section_entry("office365/api_auth", "One tenant. It may repeat.", cloud.OfficeTenant),
    _build_config_section_entry("office365/subscriptions", "The logs of each tenant.", cloud.Subscriptions),
    _build_collector_entry("ms-graph", "Lists of Microsoft Graph.", "1d", cloud.GraphOptions),
    _build_config_section_entry("ms-graph/api_auth", "One tenant. It may repeat.", cloud.GraphTenant),
    _build_config_section_entry(
        "ms-graph/resource", "Lists of each tenant. It may repeat.", cloud.GraphResource
    ),
    _build_collector_entry("github", "The audit logs of GitHub.", "1m", cloud.ApiOptions),
    _build_config_section_entry(
        "github/api_auth", "One organization. It may repeat.", cloud.GithubOrganization
    ),
    _build_config_section_entry("github/api_parameters", "The choice of events.", cloud.GithubParameters),
    _build_collector_entry(
        "wodle",
        'Logs of AWS, with the attribute `name="aws-s3"`.',
        "1m",
        _DISABLED,
        cloud_scripts.TIMEOUT,
        Option("skip_on_error", FLAG, "Skips a damaged file at the first try.", "`no`"),
        *declare_unused_options(NO_EFFECT, "remove_from_bucket access_key secret_key"),
        *(
            Option(f"{kind}@type", OWN_TEXT, f"The kind of this {kind}.", "required")
            for kind in ("bucket", "service", "subscriber")
        ),
    ),
    _build_script_entry("wodle/bucket", "A bucket of `aws-s3`. It may repeat.", cloud.TrailSource),
    _build_script_entry("wodle/service", "A service of `aws-s3`. It may repeat."),
    _build_script_entry("wodle/subscriber", "A queue of `aws-s3`. It may repeat."),
    _build_collector_entry(
        "wodle",
        'Logs of Azure, with the attribute `name="azure-logs"`.',
        "1d",
        _DISABLED,
        cloud_scripts.TIMEOUT,
    ),
    _build_script_entry("wodle/log_analytics", "A login of `azure-logs` for Log Analytics."),
    _build_script_entry("wodle/log_analytics/request", "One query. It may repeat.", cloud_scripts.TIMEOUT),
    _build_script_entry("wodle/graph", "A login of `azure-logs` for Microsoft Graph."),
    _build_script_entry("wodle/graph/request", "One query. It may repeat.", cloud_scripts.TIMEOUT),
    _build_script_entry(
        "wodle/storage",
        "A storage account of `azure-logs`.",
        Option("container@name", OWN_TEXT, "The name of the container.", "required"),
    ),
    _build_script_entry(
        "wodle/storage/container",
        "One container. It may repeat.",
        Option(
            "content_type",
            choice_type("text", "json_file", "json_inline"),
            "The form of its blobs.",
            "`text`",
        ),
        cloud_scripts.TIMEOUT,
    ),
    _build_collector_entry(
        "gcp-pubsub",
        "A subscription of Google Cloud Pub/Sub.",
        "1h",
        *_GCP,
        *cloud_scripts.list_argument_options("gcp-pubsub"),
        Option("pull_on_start", FLAG, "Another name of `run_on_start`.", "`yes`"),
    ),
    _build_collector_entry(
        "gcp-bucket",
        "Buckets of Google Cloud Storage.",
        "1h",
        *_GCP,
        Option("bucket@type", OWN_TEXT, "The kind of this bucket.", "required"),
    ),
    _build_script_entry("gcp-bucket/bucket", "One bucket. It may repeat."),
    _build_collector_entry(
        "wodle",
        'Events of Docker on this host, with the attribute `name="docker-listener"`.',
        "1m",
        _DISABLED,
        *declare_unused_options(IGNORED, "attempts"),
    ),
)

MANAGER = (
    _build_config_section_entry(
        "global", "The alert files, the archives, and the mail server.", model.GlobalConfig, mail.SmtpConfig
    ),
    _build_config_section_entry(
        "global/limits/eps", "A limit for the events of the whole node.", model.EpsLimit
    ),
    _build_config_section_entry("alerts", "The levels from which rules make alerts.", model.AlertsConfig),
    _build_config_section_entry(
        "remote", "A port for agents or for syslog. At most one block serves agents.", model.RemoteConfig
    ),
    _build_config_section_entry(
        "auth", "The enrollment of agents. Without this section it is off.", model.AuthConfig
    ),
    _build_config_section_entry(
        "auth/force",
        "Conditions for a new agent to replace a registered one of the same name or address.",
        model.ForceConfig,
    ),
    _build_config_section_entry(
        "cluster",
        "This node's place in the cluster. Without this section the node is alone.",
        model.ClusterConfig,
    ),
    _build_config_section_entry(
        "cluster/balance",
        "Automatic moves of agents between nodes. Only Garrison has this section.",
        model.BalanceConfig,
    ),
    _build_config_section_entry("ruleset", "The files with decoders, rules and lists.", model.RulesetConfig),
    _build_config_section_entry("rule_test", "The sessions of the log test.", model.RuleTestConfig),
    _LABELS,
    _build_config_section_entry("logging", "The form of the node's own log.", local.LoggingConfig),
    _LOCALFILE,
    *_SCANS,
    _build_config_section_entry(
        "wodle",
        'A command that the node runs by a schedule, with the attribute `name="command"`.',
        local.CommandWodleConfig,
        schedule.ScheduleConfig,
    ),
    *_COLLECTORS,
    _build_config_section_entry("command", "A program for active responses.", response.CommandConfig),
    _build_config_section_entry(
        "active-response", "A command with its place and the rules that start it.", response.ResponseOptions
    ),
    _build_config_section_entry(
        "history",
        "The stored alerts, events and states of hosts. Only Garrison has this section.",
        model.HistoryConfig,
    ),
    _build_retention_section_entry(
        "alerts", "The limits of the stored alerts.", f"`{format_duration(_HISTORY.alerts.max_age_s)}`"
    ),
    _build_retention_section_entry(
        "events", "The limits of the stored events.", f"`{format_duration(_HISTORY.events.max_age_s)}`"
    ),
    _build_retention_section_entry(
        "alert_files",
        "The limits of the daily files in `logs/alerts` and `logs/firewall`.",
        "that of `<alerts>`",
    ),
    _build_retention_section_entry(
        "archive_files", "The limits of the daily files in `logs/archives`.", "that of `<alerts>`"
    ),
    _build_config_section_entry(
        "history/s3",
        "A bucket for copies. The usual `AWS_` variables of the environment stand in for absent options.",
        model.HistoryBucketConfig,
    ),
    _build_config_section_entry(
        "feeds", "The download of the vulnerability feed. Only Garrison has this section.", model.FeedsConfig
    ),
    _build_config_section_entry(
        "agent-upgrade",
        "Remote upgrades of stock agents. The master's values count.",
        model.AgentUpgradeConfig,
    ),
    _build_config_section_entry("task-manager", "The tasks of remote upgrades.", model.TaskManagerConfig),
    _build_config_section_entry(
        "integration", "An output that runs a script.", stock.ScriptConfig, is_output=True
    ),
    _build_config_section_entry(
        "syslog_output", "An output to a syslog server.", stock.SyslogOutputConfig, is_output=True
    ),
    _build_config_section_entry(
        "indexer", "An output to OpenSearch or Elasticsearch.", stock.IndexerConfig, is_output=True
    ),
    _build_config_section_entry(
        "email_alerts", "Further recipients of some alerts.", mail.MailConfig, is_output=True
    ),
    _build_config_section_entry("reports", "A daily report by mail.", mail.DailyReportConfig, is_output=True),
    _build_output_section_entry("webhook", "An output to an HTTP receiver.", kinds.WebhookConfig),
    _build_output_section_entry(
        "message", "An output to a chat or paging service.", kinds.MessageOutputConfig
    ),
    _build_output_section_entry("kafka", "An output to Kafka.", kinds.BrokerConfig, "subject"),
    _build_output_section_entry("nats", "An output to NATS.", kinds.BrokerConfig, "topic", "mechanism"),
)

EVERY_OUTPUT = _build_config_section_entry(
    "", "An alert must meet all conditions that are set.", OutputFilter, OutputConfig
)
TLS = _build_config_section_entry(
    "ssl", "TLS of an output. It always verifies the certificate and the name of the server.", TlsConfig
)

AGENT = (
    _build_config_section_entry("client", "The connection to the managers.", model.ClientConfig),
    _build_config_section_entry(
        "client/server", "A manager. The agent tries the managers in their order.", model.ServerConfig
    ),
    _build_config_section_entry(
        "client/enrollment", "How the agent requests its key.", model.EnrollmentConfig
    ),
    _build_config_section_entry(
        "client_buffer", "The size and the rate limit of the buffer of events.", model.ClientBufferConfig
    ),
    _LABELS,
    _LOCALFILE,
    _build_config_section_entry(
        "active-response", "The responses that managers order on this host.", model.AgentRespondingConfig
    ),
    *_SCANS,
)

AGENT_CONFIG = _build_config_section_entry(
    "agent_config",
    "A block counts for an agent when all of its attributes match.",
    Option("@name", OWN_TEXT, "A pattern for the name of the agent."),
    Option("@os", OWN_TEXT, "A pattern for its operating system."),
    Option("@profile", OWN_TEXT, "A pattern for its `config-profile`."),
    Option("@overwrite", OWN_TEXT, "Has no effect."),
)
"""The root element of a group's `agent.conf`."""


def map_descriptions_by_path(blocks: Iterable[Block]) -> dict[str, str]:
    """Return the description of each block and option by its path, such as `auth/force/enabled`."""
    by_path = {}
    for block in blocks:
        by_path[block.path] = block.about
        by_path |= {f"{block.path}/{declared.name}": declared.about for declared in block.options}
    return by_path
