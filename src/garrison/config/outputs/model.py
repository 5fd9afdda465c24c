"""The options that all outputs have, as frozen values."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Protocol

from garrison.config.options import (
    FILE_NAME,
    PATH,
    TEXTS,
    WORDS,
    Option,
    Options,
    ValueType,
    by_section,
    choice,
    duration,
    option,
)

MAX_OUTPUTS = 200
"""Outputs of one node. Each reads all alerts."""

SCHEMAS = ("wazuh", "ecs", "ocsf")

TIMEOUT_S = 30
"""Default time for one batch."""


class DestinationConfig(Protocol):
    """The options of one kind of destination: a frozen dataclass."""

    @property
    def target(self) -> str:
        """The receiver for status and console, without secrets."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TlsConfig(Options):
    """`<ssl>`."""

    authorities: tuple[str, ...] = option(
        (),
        TEXTS,
        "A PEM file with an authority of the server's certificate.",
        name="certificate_authorities/ca",
        shown="the host's own",
    )
    certificate: str = option("", PATH, "A PEM file with a client certificate.")
    key: str = option("", PATH, "A PEM file with the key of that certificate.")


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputFilter(Options):
    """An alert must meet all conditions that are set. `group_pattern` and `location` are OS_Match patterns."""

    min_level: int = option(
        0,
        ValueType("0 to 16"),
        "The lowest level of alerts. A higher level than 16 lets none pass.",
        name="level",
    )
    rule_ids: frozenset[str] = option(
        frozenset(),
        ValueType("rule ids with commas, repeatable"),
        "Only alerts of these rules.",
        name="rule_id",
        shown="all",
    )
    group_names: frozenset[str] = option(
        frozenset(),
        by_section(WORDS),
        "Only alerts of these rule groups. For syslog, mail and reports it is an OS_Match pattern.",
        name="group",
        shown="all",
    )
    group_pattern: str = ""
    location: str = option(
        "",
        ValueType("OS_Match"),
        "Only alerts of this log or agent. `<integration>` and `<email_alerts>` name it `event_location`.",
        shown="all",
    )
    query: str = option(
        "",
        ValueType("a query"),
        "Only alerts that match, such as `rule.level>=10 AND agent.name=web-*`.",
        shown="all",
        is_ours=True,
    )
    needs_mail_flag: bool = False

    OTHER_OPTIONS = (
        Option(
            "event_location",
            ValueType("OS_Match"),
            "The name of `location` in `<integration>` and `<email_alerts>`.",
            "all",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputConfig(Options):
    """One output. `name` is unique on the node and names its cursor."""

    name: str = option(
        "",
        FILE_NAME,
        "The name in the status, and of the cursor in `queue/outputs/`.",
        name="output_name",
        shown="from the destination",
        is_ours=True,
    )
    kind: str
    destination: DestinationConfig
    filter: OutputFilter = OutputFilter()
    schema: str = option(
        "wazuh",
        by_section(choice(*SCHEMAS)),
        "The form of the alerts, where the output sends JSON.",
        is_ours=True,
    )
    timeout_s: float = option(
        TIMEOUT_S, duration(1), "The time for one batch.", name="send_timeout", is_ours=True
    )
    sends_past: bool = option(
        False,
        by_section(choice("beginning", "end")),
        "With `beginning`, a new output sends all stored alerts.",
        name="start_at",
        shown="`end`",
        is_ours=True,
    )
    secrets: frozenset[str] = field(default=frozenset(), repr=False)
    """Texts that are masked in every reason of a failure."""
