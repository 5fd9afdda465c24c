"""Input and output of the analysis. Values only; all text stays in bytes, as received.

    Arrival  --analyze-->  Verdict(event=Event(...), rule=RuleInfo(...) | None, ...)

`Event` and `Verdict` define `__init__` by hand, because the one that `dataclass` generates stays slow when compiled.
Source: docs/protocol/decoding.md 1, 2, 4.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

LOCAL_AGENT: Final = b"000"

FROM_NETWORK: Final = "2"
"""The queue of syslog senders without an agent; the location of their events is the sender's address."""

OTLP_LOCATION: Final = b"otlp/"
"""The location of events that arrive by OTLP begins so; the names of their source follow."""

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
"""The fields with fixed names, in the order of the outputs."""


class Arrival(NamedTuple):
    """One message of the event queue.

    `queue` is its one-character kind (`1` log line, `2` network syslog, `8` file integrity ...). `location` is
    unescaped: `[001] (web01) 10.0.0.5->/var/log/auth.log` from an agent, any other text from this host.
    `at` is the time of receipt in seconds since 1970. Only the numbered events of Garrison agents have an `id`.
    """

    queue: str
    location: bytes
    message: bytes
    at: float
    id: bytes = b""


@dataclass(frozen=True, slots=True, kw_only=True)
class DecoderInfo:
    """The matching decoder, as rules and outputs see it."""

    name: bytes
    parent: bytes | None = None
    accumulates: bool = False
    fts_comment: bytes | None = None


FORWARDED: Final = "forwarded-alert"
"""The category of alerts that another manager forwarded. No rule selects it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ForwardedAlert:
    """An alert of another manager. If this ruleset has the named rule, that rule answers; the other fields go to the
    event.
    """

    rule_id: int
    place: bytes
    log: bytes
    srcip: bytes | None = None
    dstuser: bytes | None = None


@dataclass(slots=True, kw_only=True, eq=False, init=False)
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
    """The host in the log's own header, for outputs. `hostname` is the agent's name for logs of agents."""
    decoder: DecoderInfo | None = None
    category: str = "syslog"
    static: dict[str, bytes] = field(default_factory=dict)
    dynamic: list[tuple[bytes, bytes]] = field(default_factory=list)
    by_name: dict[bytes, bytes] = field(default_factory=dict)
    mark: int = 0
    """Level of the composite rule that counted this event. Composite rules of this level or lower stop their search
    here.
    """
    extra: Mapping[str, Any] | None = None
    """Object `syscheck` of file integrity events, ready for output; None for all others."""
    forwarded: ForwardedAlert | None = None
    """The content of a forwarded alert; None if it could not be read."""
    is_first_seen: bool | None = None
    """The answer to `if_fts` if the event itself knows it (rootcheck); None leaves it to the decoder's `fts`."""
    replaced: int = 0
    """The number of unreadable characters that were replaced. Outputs show it in a field."""
    lacks_fields: bool = False
    """True if the log has more fields than an event may have."""
    refusal: str | None = None
    """The reason why the matching decoder could not read the log; None without an error."""

    def __init__(
        self,
        *,
        at: float,
        queue: str,
        agent_id: bytes,
        location: bytes,
        hostname: bytes,
        full_log: bytes,
        log: bytes,
        size: int,
        timestamp: bytes | None = None,
        program_name: bytes | None = None,
        header_host: bytes | None = None,
        decoder: DecoderInfo | None = None,
        category: str = "syslog",
        static: dict[str, bytes] | None = None,
        dynamic: list[tuple[bytes, bytes]] | None = None,
        by_name: dict[bytes, bytes] | None = None,
        mark: int = 0,
        extra: Mapping[str, Any] | None = None,
        forwarded: ForwardedAlert | None = None,
        is_first_seen: bool | None = None,
    ) -> None:
        self.at = at
        self.queue = queue
        self.agent_id = agent_id
        self.location = location
        self.hostname = hostname
        self.full_log = full_log
        self.log = log
        self.size = size
        self.timestamp = timestamp
        self.program_name = program_name
        self.header_host = header_host
        self.decoder = decoder
        self.category = category
        self.static = static if static is not None else {}
        self.dynamic = dynamic if dynamic is not None else []
        self.by_name = by_name if by_name is not None else {}
        self.mark = mark
        self.extra = extra
        self.forwarded = forwarded
        self.is_first_seen = is_first_seen
        self.replaced = 0
        self.lacks_fields = False
        self.refusal = None

    def sender(self) -> bytes:
        """Return the agent's id, or the location for a syslog or OTLP sender, whose events all have the id 000."""
        if self.agent_id == LOCAL_AGENT and (
            self.queue == FROM_NETWORK or self.location.startswith(OTLP_LOCATION)
        ):
            return self.location
        return self.agent_id

    def copy(self) -> Event:
        """Return an equal event. It has its own fields, because `<alias>` and `<throttle>` add some."""
        copy = Event(
            at=self.at,
            queue=self.queue,
            agent_id=self.agent_id,
            location=self.location,
            hostname=self.hostname,
            full_log=self.full_log,
            log=self.log,
            size=self.size,
            timestamp=self.timestamp,
            program_name=self.program_name,
            header_host=self.header_host,
            decoder=self.decoder,
            category=self.category,
            static=self.static.copy(),
            dynamic=self.dynamic.copy(),
            by_name=self.by_name.copy(),
            mark=self.mark,
            extra=self.extra,
            forwarded=self.forwarded,
            is_first_seen=self.is_first_seen,
        )
        copy.replaced, copy.lacks_fields, copy.refusal = self.replaced, self.lacks_fields, self.refusal
        return copy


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
    """A rule, as outputs see it. `groups` is the raw comma list, `sshd,pci_dss_10.2.4,`.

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
    """All Sigma rules that matched the event, the highest level first; empty for a rule of the tree."""


@dataclass(slots=True, kw_only=True, eq=False, init=False)
class Verdict:
    """The result of the ruleset for one event.

    `rule` is the matching rule, including level 0; None if no rule matched. `description` has its fields filled in.
    `previous` holds the full logs that a composite rule counted, newest first. `is_recorded`: later composite rules may
    count the event. `is_alert`: an alert is written. `is_mailed`: the rule asks for an e-mail.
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
    sigma: Verdict | None = None
    """The verdict of the Sigma rules on the same event, which is a separate alert; None if none matched."""
    exploited: Verdict | None = None
    """The starter ruleset's verdict on a finding in KEV, which is a separate alert beside a milder one of the site."""
    is_added: bool = False
    """True for the verdict in `exploited`."""

    def __init__(
        self,
        *,
        event: Event,
        rule: RuleInfo | None = None,
        description: bytes = b"",
        fired_times: int = 0,
        previous: tuple[bytes, ...] = (),
        previous_log: bytes | None = None,
        is_recorded: bool = False,
        is_alert: bool = False,
        is_mailed: bool = False,
        sigma: Verdict | None = None,
        exploited: Verdict | None = None,
        is_added: bool = False,
    ) -> None:
        self.event = event
        self.rule = rule
        self.description = description
        self.fired_times = fired_times
        self.previous = previous
        self.previous_log = previous_log
        self.is_recorded = is_recorded
        self.is_alert = is_alert
        self.is_mailed = is_mailed
        self.sigma = sigma
        self.exploited = exploited
        self.is_added = is_added

    @property
    def is_further(self) -> bool:
        """True for a further verdict of an event. Archives skip it, because they already have the event."""
        return self.is_added or (self.rule is not None and bool(self.rule.matches))

    @property
    def level(self) -> int:
        """The rule's level, 0 without a rule."""
        return self.rule.level if self.rule else 0
