"""All sections of `ossec.conf`, each with the classes that declare its options. Pure.

The comments of a new `ossec.conf` and docs/configuration.md are made from this list.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from garrison.config import model
from garrison.config.options import (
    OWN_TEXT,
    Option,
    Options,
    ValueType,
    by_section,
    choice,
    options_of,
    show_duration,
)
from garrison.config.outputs import kinds, mail, stock
from garrison.config.outputs.model import OutputConfig, OutputFilter, TlsConfig
from garrison.config.sections import response, scans
from garrison.config.sections.agent import LOG_FORMATS


@dataclass(frozen=True, slots=True)
class Block:
    """An element with options. `path` names it below the root, such as `auth/force`."""

    path: str
    about: str
    options: tuple[Option, ...]
    is_output: bool = False
    """True if the block also takes the options of EVERY_OUTPUT."""


def _block(path: str, about: str, *sources: type[Options] | Option, is_output: bool = False) -> Block:
    """A later option replaces an earlier one of the same name."""
    options = {
        declared.name: declared
        for source in sources
        for declared in ([source] if isinstance(source, Option) else options_of(source))
    }
    return Block(path, about, tuple(options.values()), is_output)


def _retention(name: str, about: str, default_age: str) -> Block:
    max_age, _ = options_of(model.RetentionConfig)
    return _block(f"history/{name}", about, model.RetentionConfig, replace(max_age, default=default_age))


def _output(kind: str, about: str, destination: type[Options], *foreign: str) -> Block:
    """`foreign` names the options that only another kind with the same class has."""
    kind_option = Option("type", by_section(choice(kind)), "The kind of the destination.", "required")
    block = _block(
        "output", f"{about} Only Garrison has this section.", kind_option, destination, is_output=True
    )
    return replace(
        block, options=tuple(declared for declared in block.options if declared.name not in foreign)
    )


_HISTORY = model.HistoryConfig()
_LABELS = _block("labels", "Values that describe this host in its alerts.", model.LabelConfig)
_FORMATS = ", ".join(f"`{name}`" for name in (*LOG_FORMATS, "multi-line:N"))

MANAGER = (
    _block(
        "global", "The alert files, the archives, and the mail server.", model.GlobalConfig, mail.SmtpConfig
    ),
    _block("global/limits/eps", "A limit for the events of the whole node.", model.EpsLimit),
    _block("alerts", "The levels from which rules make alerts.", model.AlertsConfig),
    _block("remote", "A port for agents or for syslog. At most one block serves agents.", model.RemoteConfig),
    _block("auth", "The enrollment of agents. Without this section it is off.", model.AuthConfig),
    _block(
        "auth/force",
        "Conditions for a new agent to replace a registered one of the same name or address.",
        model.ForceConfig,
    ),
    _block(
        "cluster",
        "This node's place in the cluster. Without this section the node is alone.",
        model.ClusterConfig,
    ),
    _block(
        "cluster/balance",
        "Automatic moves of agents between nodes. Only Garrison has this section.",
        model.BalanceConfig,
    ),
    _block("ruleset", "The files with decoders, rules and lists.", model.RulesetConfig),
    _block("rule_test", "The sessions of the log test.", model.RuleTestConfig),
    _LABELS,
    _block("command", "A program for active responses.", response.CommandConfig),
    _block(
        "active-response", "A command with its place and the rules that start it.", response.ResponseOptions
    ),
    _block(
        "history",
        "The stored alerts, events and states of hosts. Only Garrison has this section.",
        model.HistoryConfig,
    ),
    _retention("alerts", "The limits of the stored alerts.", f"`{show_duration(_HISTORY.alerts.max_age_s)}`"),
    _retention("events", "The limits of the stored events.", f"`{show_duration(_HISTORY.events.max_age_s)}`"),
    _retention(
        "alert_files",
        "The limits of the daily files in `logs/alerts` and `logs/firewall`.",
        "that of `<alerts>`",
    ),
    _retention("archive_files", "The limits of the daily files in `logs/archives`.", "that of `<alerts>`"),
    _block(
        "history/s3",
        "A bucket for copies. The usual `AWS_` variables of the environment stand in for absent options.",
        model.HistoryBucketConfig,
    ),
    _block(
        "feeds", "The download of the vulnerability feed. Only Garrison has this section.", model.FeedsConfig
    ),
    _block("integration", "An output that runs a script.", stock.ScriptConfig, is_output=True),
    _block("syslog_output", "An output to a syslog server.", stock.SyslogOutputConfig, is_output=True),
    _block("indexer", "An output to OpenSearch or Elasticsearch.", stock.IndexerConfig, is_output=True),
    _block("email_alerts", "Further recipients of some alerts.", mail.MailConfig, is_output=True),
    _block("reports", "A daily report by mail.", mail.DailyReportConfig, is_output=True),
    _output("webhook", "An output to an HTTP receiver.", kinds.WebhookConfig),
    _output("message", "An output to a chat or paging service.", kinds.MessageOutputConfig),
    _output("kafka", "An output to Kafka.", kinds.BrokerConfig, "subject"),
    _output("nats", "An output to NATS.", kinds.BrokerConfig, "topic", "mechanism"),
)

EVERY_OUTPUT = _block("", "An alert must meet all conditions that are set.", OutputFilter, OutputConfig)
TLS = _block(
    "ssl", "TLS of an output. It always verifies the certificate and the name of the server.", TlsConfig
)

AGENT = (
    _block("client", "The connection to the managers.", model.ClientConfig),
    _block("client/server", "A manager. The agent tries the managers in their order.", model.ServerConfig),
    _block("client/enrollment", "How the agent requests its key.", model.EnrollmentConfig),
    _block("client_buffer", "The size and the rate limit of the buffer of events.", model.ClientBufferConfig),
    _LABELS,
    _block(
        "localfile",
        "A source of log lines.",
        model.LocalfileConfig,
        replace(options_of(model.LocalfileConfig)[0], type=ValueType(_FORMATS)),
        model.JournaldFilterConfig,
    ),
    _block("active-response", "The responses that managers order on this host.", model.AgentRespondingConfig),
    _block(
        "wodle",
        'The inventory of the host, with the attribute `name="syscollector"`.',
        scans.SyscollectorConfig,
    ),
    _block("syscheck", "The integrity of files.", scans.DirectoryConfig, scans.SyscheckConfig),
    _block(
        "sca",
        "The assessment of the host's configuration, by the included policies and those in `ruleset/sca`.",
        scans.ScaConfig,
        scans.ScaPolicyConfig,
    ),
)

AGENT_CONFIG = _block(
    "agent_config",
    "A block counts for an agent when all of its attributes match.",
    Option("@name", OWN_TEXT, "A pattern for the name of the agent."),
    Option("@os", OWN_TEXT, "A pattern for its operating system."),
    Option("@profile", OWN_TEXT, "A pattern for its `config-profile`."),
    Option("@overwrite", OWN_TEXT, "Has no effect."),
)
"""The root element of a group's `agent.conf`."""


def descriptions(blocks: Iterable[Block]) -> dict[str, str]:
    """Return the description of each block and option by its path, such as `auth/force/enabled`."""
    by_path = {}
    for block in blocks:
        by_path[block.path] = block.about
        by_path |= {f"{block.path}/{declared.name}": declared.about for declared in block.options}
    return by_path
