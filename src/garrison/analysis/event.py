"""Value types for the input and output of log analysis. All text stays in bytes, as received.

    Arrival  --analyze-->  Verdict(event=Event(...), rule=RuleInfo(...) | None, ...)

The core has the same values (`native/src/event.rs`, `verdict.rs`), and converts them where Python needs one.
Source: docs/protocol/decoding.md 1, 2, 4.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from garrison.core.windows_values import unescape_field

if TYPE_CHECKING:
    from garrison.analysis.native import Enrichment

LOCAL_AGENT: Final = b"000"

FROM_NETWORK: Final = "2"
"""Queue id of events from agentless syslog senders. The location of such an event is the sender's address."""

FROM_WINDOWS: Final = "f"
"""Queue id of the Windows event channel. The fields `win.*` of its events are escaped (`core.windows_values`)."""

OTLP_LOCATION: Final = b"otlp/"
"""Prefix of the location of events received over OTLP. The names of their source follow the prefix."""

STATIC_FIELDS = (
    "protocol",
    "action",
    "srcip",
    "srcport",
    "srcuser",
    "dstip",
    "dstport",
    "dstuser",
    "id",
    "status",
    "url",
    "data",
    "extra_data",
    "system_name",
)
"""Names of Wazuh's static (predefined) decoder fields, in output order."""


class Arrival(NamedTuple):
    """A raw event as received on the event queue, before decoding.

    `queue` is its one-character kind (`1` log line, `2` network syslog, `8` file integrity ...). `location` is
    unescaped: `[001] (web01) 10.0.0.5->/var/log/auth.log` from an agent, any other text from this host.
    `at` is the time of receipt in seconds since 1970. Only the numbered events of Garrison agents have an `id`.
    A late event of such an agent was read `age_s` seconds before its receipt.
    """

    queue: str
    location: bytes
    message: bytes
    at: float
    id: bytes = b""
    age_s: float = 0.0


class AgentProfile(NamedTuple):
    """The values of an agent that no log can choose. `customer` is empty for the site itself."""

    customer: bytes = b""
    groups: tuple[bytes, ...] = ()
    labels: tuple[tuple[bytes, bytes], ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class DecoderInfo:
    """Name, parent and options of the decoder that matched an event, for use by rules and outputs."""

    name: bytes
    parent: bytes | None = None
    accumulates: bool = False
    fts_comment: bytes | None = None


STARTER: Final = "starter"
SIGMA: Final = "sigma"
INTEL: Final = "intel"
LATER_LAYERS: Final = (STARTER, SIGMA, INTEL)
"""The names of the later layers."""

FORWARDED: Final = "forwarded-alert"
"""The category of alerts that another manager forwarded. No rule selects it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ForwardedAlert:
    """An alert forwarded by another manager.

    If the local ruleset has the rule `rule_id`, that rule matches; the other fields are copied to the event.
    """

    rule_id: int
    place: bytes
    log: bytes
    srcip: bytes | None = None
    dstuser: bytes | None = None


@dataclass(slots=True, eq=False)
class Event:
    """A decoded event. Only the analysis changes it; readers of a `Verdict` must not.

    `location` lacks the `[001] ` of agents. `hostname` comes from the log's header, from the agent's name, or from this
    machine (up to the first dot). `static` holds the STATIC_FIELDS that exist, including empty ones. `dynamic` holds
    all other fields in the order of extraction. `by_name` maps names in lower case to values; the first of equal names
    counts.
    """

    at: float
    queue: str
    agent_id: bytes
    location: bytes
    hostname: bytes
    full_log: bytes
    log: bytes
    size: int
    timestamp: bytes | None = None
    program_name: bytes | None = None
    header_host: bytes | None = None
    """The host name in the log's syslog header, for outputs.

    For agent logs, `hostname` holds the agent's name instead.
    """
    decoder: DecoderInfo | None = None
    category: str = "syslog"
    static: dict[str, bytes] = field(default_factory=dict)
    dynamic: list[tuple[bytes, bytes]] = field(default_factory=list)
    by_name: dict[bytes, bytes] = field(default_factory=dict)
    age_s: float = 0.0
    """The time by which the event is late. Rules count it at `at - age_s`, the time of its reading."""
    log_span_s: int = 0
    """Set when a composite rule fires on this event; see `Verdict.log_span_s`."""
    extra: Mapping[str, Any] | None = None
    """The `syscheck` object of a file integrity event, ready for output; None for all other events."""
    forwarded: ForwardedAlert | None = None
    """The content of a forwarded alert; None if it could not be read."""
    is_first_seen: bool | None = None
    """Preset result of the `if_fts` (first time seen) check, as for rootcheck events.

    If None, the decoder's `fts` fields decide.
    """
    replaced: int = 0
    """The number of unreadable characters that were replaced. Outputs show it in a field."""
    lacks_fields: bool = False
    """True if fields were dropped because the log exceeds the maximum number of fields per event."""
    refusal: str | None = None
    """The reason why the matching decoder could not read the log; None without an error."""
    dashed_names: tuple[bytes, ...] = ()
    """The names of a Windows event's values that are `-`. They become no fields, but Sigma rules see them."""

    @property
    def read_at(self) -> float:
        """The time by which rules count the event, in seconds since 1970 on this node's clock."""
        return self.at - self.age_s

    def is_from_network(self) -> bool:
        """Return True for an event of a syslog or OTLP sender, which has no agent."""
        return self.agent_id == LOCAL_AGENT and (
            self.queue == FROM_NETWORK or self.location.startswith(OTLP_LOCATION)
        )

    def sender_id(self) -> bytes:
        """Return an id for the host that sent the event.

        This is normally the agent id. Syslog and OTLP senders all share agent id 000, so their location is returned
        instead.
        """
        return self.location if self.agent_id == LOCAL_AGENT and self.is_from_network() else self.agent_id

    def list_plain_fields(self) -> list[tuple[bytes, bytes]]:
        """Return the dynamic fields, with the plain form of a Windows event's values."""
        if self.queue != FROM_WINDOWS:
            return self.dynamic
        return [(name, unescape_field(name, value)) for name, value in self.dynamic]


@dataclass(slots=True, eq=False)
class Fact:
    """The part of one event's evaluation that the master must finish.

    `reached` are the ids of the shared rules whose stateless conditions hold. `matched` are the ids of the local rules
    for which shared windows count the event. `is_answered` is True for a fact of the starter layer about an event that
    has a rule in the first layer.
    """

    event: Event
    reached: list[int]
    matched: list[int]
    is_for_sigma: bool
    first_seen_line: bytes | None = None
    is_answered: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class MitreMark:
    """The ATT&CK part of a rule: technique `ids` alone, or pairs of tactic id and technique id."""

    ids: tuple[bytes, ...] = ()
    pairs: tuple[tuple[bytes, bytes], ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class SigmaMatch:
    """One matching Sigma rule. `id` is its number in alerts, `uuid` its id in Sigma; `author` may be empty."""

    id: int
    level: int
    title: str
    uuid: str
    author: str


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class RuleInfo:
    """The metadata of a rule that alerts and other outputs use. `groups` is the raw comma list, `sshd,pci_dss_10.2.4,`.

    `frequency` is the number in the text of a composite rule, else None. `is_logged` and `is_mailed` already combine
    the level thresholds with the rule's options.
    """

    id: int
    level: int
    description: bytes
    groups: bytes
    path: str
    line: int
    frequency: int | None = None
    timeframe_s: int = 360
    is_logged: bool = False
    is_mailed: bool = False
    shows_full_log: bool = True
    shows_counter: bool = True
    allows_response: bool = True
    cve: bytes | None = None
    info: bytes | None = None
    mitre: MitreMark | None = None
    matches: tuple[SigmaMatch, ...] = ()
    """All Sigma rules that matched the event, highest level first; empty for a Wazuh XML rule."""

    def build_table(self) -> tuple[Any, ...]:
        """Return the members that the core reads, in the order of its struct."""
        flags = self.is_logged, self.is_mailed, self.shows_full_log, self.shows_counter
        texts = self.cve, self.info, self.mitre, self.matches
        return self.id, self.level, self.description, self.groups, self.frequency, *flags, *texts


@dataclass(slots=True, eq=False)
class Verdict:
    """The result of analyzing one event with the ruleset.

    `rule` is the matching rule, even of level 0, or None if no rule matched. `description` is the rule's description
    with field values substituted. `previous` holds the full logs that a composite rule counted, newest first. If
    `is_recorded` is set, later composite rules may count the event. `is_alert` and `is_mailed` say whether an alert is
    written and whether the rule requests an e-mail.
    """

    event: Event
    rule: RuleInfo | None = None
    description: bytes = b""
    fired_times: int = 0
    previous: tuple[bytes, ...] = ()
    previous_log: bytes | None = None
    is_recorded: bool = False
    is_alert: bool = False
    is_mailed: bool = False
    further: tuple[Verdict, ...] = ()
    """The verdicts of later layers on the same event, in their order. Each may be an alert of its own."""
    layer: str = ""
    """The layer that an alert names: STARTER, SIGMA or INTEL. It is empty for the rules that a site builds on."""
    is_added: bool = False
    """True for a verdict in `further`, and for that of a count across agents. Archives skip it."""
    responds_by_id_only: bool = False
    """True in the layer INTEL, and if the starter layer gave the verdict although the first layer has one."""
    counted_senders: tuple[bytes, ...] = ()
    """The senders of the logs in `previous`, if a count across agents raised this verdict."""
    correlation_key: bytes = b""
    """Hex digits that identify the alert of a count across agents. A repeat after a failover has the same ones."""
    log_span_s: int = 0
    """The span of the counted logs' own times, if it exceeds the rule's time frame; else 0.

    Such a verdict orders no active response.
    """
    look_back: bytes = b""
    """The JSON of the alert's member `look_back`; empty for a live event."""
    former_customer: bytes | None = None
    """The owner of a past event whose host has another one now. It is empty for the site."""
    enrichment: Enrichment | None = None
    """The event's hits and places as the core keeps them; None without any."""

    def find_further(self, layer: str) -> Verdict | None:
        """Return the highest further verdict of this layer; None if the layer has none."""
        verdicts = (verdict for verdict in self.further if verdict.layer == layer)
        return max(verdicts, key=lambda verdict: (verdict.is_alert, verdict.level), default=None)

    def map_further(self) -> dict[str, Verdict]:
        """Return the result of `find_further` for each layer that has one."""
        return {layer: found for layer in LATER_LAYERS if (found := self.find_further(layer))}

    @property
    def level(self) -> int:
        """The rule's level, 0 without a rule."""
        return self.rule.level if self.rule else 0
