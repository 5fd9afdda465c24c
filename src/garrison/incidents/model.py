"""An incident as the grouping sees it: its activities, its score and the reasons. Pure.

All times are Unix seconds. All texts come from logs, so each page and terminal must escape them.
"""

from __future__ import annotations

import hashlib
from functools import lru_cache
from typing import Annotated, Literal

from msgspec import Meta, Struct

from garrison.core.severity import SEVERITIES, Severity
from garrison.core.text import fold_case

MAX_LEVEL = 16
"""A higher level of a rule counts as this one."""
MAX_TEXT_CHARS = 200
"""Longer descriptions and names are cut."""
MAX_TECHNIQUES = 8
"""ATT&CK techniques of one rule. Further ones do not count."""
MAX_ACCOUNTS = 8
"""Accounts that one activity names. The alerts have the others."""
MAX_COMPUTERS = 12
"""Computers behind one agent that one activity names. The alerts have the others."""
MAX_ACTIVITIES = 300
"""Activities that one incident lists. Beyond it, the least severe ones are only counted, in `unlisted_count`."""
MAX_HOSTS = 5_000
"""Hosts of one incident that keep an activity beyond MAX_ACTIVITIES."""
MIN_SEVERE_LEVEL = 12
"""An alert of this level is always counted in a listed incident."""
SEVERITY_SCORES = (10, 30, 60)
"""The lowest scores of a medium, a high and a critical incident."""

Text = Annotated[str, Meta(max_length=MAX_TEXT_CHARS)]
Moment = Annotated[float, Meta(ge=0, le=1e11)]
Level = Annotated[int, Meta(ge=0, le=MAX_LEVEL)]
Amount = Annotated[int, Meta(ge=0, lt=1 << 53)]
Urgency = Annotated[int, Meta(ge=0, le=len(SEVERITIES))]
"""The lowest severity that a rule demands for its incident: 1 for low, up to 4 for critical. 0 demands no incident."""
HIGH_URGENCY = 1 + SEVERITIES.index("high")

Outcome = Literal["", "failed", "entered"]
"""`failed` is an attempt that was refused, and `entered` is a login or a successful attack. Most alerts tell neither."""
Kind = Literal["", "attempts", "wave", "overflow"]
"""An incident with a kind collects alerts that need not have one cause.

* `attempts`: the failed attempts on one host from outside.
* `wave`: the repeats of a rule on many hosts, from many addresses or on many days.
* `overflow`: the groups beyond the limits of open incidents, or the alerts beyond a host's limit of new subjects.
"""


COLLECTION_TITLES: dict[Kind, str] = {
    "attempts": "Failed attempts from outside",
    "overflow": "Overflow: more incidents than the queue opens at a time",
}
SURPLUS_TITLE = "Overflow: more new subjects than a rule may have on one host"
ENTRY_TITLE = "An address got in after failed attempts."
"""It replaces the description of a leading rule that names only the failures."""


class Host(Struct, frozen=True, order=True, array_like=True, gc=False):
    """The host of an alert. Agent 000 stands for many hosts, such as syslog senders, which the name tells apart."""

    agent_id: Text
    name: Text


def name_computer(computer: str, host: Host) -> str:
    """Return the `win.system.computer` of an event if it names another computer than its host, and else ""."""
    is_same = computer.lower().partition(".")[0] == host.name.lower().partition(".")[0]
    return "" if is_same else computer[:MAX_TEXT_CHARS]


ActivityKey = tuple[Host, str, str]
"""The host, the topic and the source address."""


@lru_cache(4096)
def name_topic(rule_id: str, subject: str) -> str:
    """Return a short key for a rule with one subject. Repeats, routine, verdicts and waves compare topics."""
    return f"{rule_id}#{hashlib.sha256(subject.encode()).hexdigest()[:20]}" if subject else rule_id


class Weight(Struct, frozen=True, array_like=True, gc=False):
    """The knowledge about a rule and a host at the first alert of an activity.

    It never changes, so that a wave cannot lower its own score. `rarity` runs from 0 to 1, and verdicts have faded.
    """

    rarity: float = 1.0
    host_hours: Amount = 0
    true_verdicts: float = 0.0
    false_verdicts: float = 0.0
    importance_factor: float = 1.0

    @property
    def verdict_factor(self) -> float:
        """Twice the chance of an attack by Laplace's rule of succession, which is 1 without verdicts."""
        return 2 * (self.true_verdicts + 1) / (self.true_verdicts + self.false_verdicts + 2)


class Activity(Struct, kw_only=True, omit_defaults=True, gc=False):
    """The alerts of one rule and subject on one host from one source address, within one incident."""

    host: Host
    rule_id: Text
    address: Text = ""
    """The source address. It is empty if the alerts have none, or if it is the host's own."""
    level: Level
    description: Text
    """The description of the first alert."""
    techniques: Annotated[tuple[Text, ...], Meta(max_length=MAX_TECHNIQUES)] = ()
    accounts: Annotated[tuple[Text, ...], Meta(max_length=MAX_ACCOUNTS)] = ()
    computers: Annotated[tuple[Text, ...], Meta(max_length=MAX_COMPUTERS)] = ("",)
    """The result of `name_computer` for the alerts. The groups follow the agent, because a log can invent these names."""
    first_at: Moment
    last_at: Moment
    count: Amount = 0
    is_routine: bool = False
    """True if these alerts are usual on this host. They complete the story, but add nothing to the score."""
    outcome: Outcome = ""
    weight: Weight = Weight()
    subject: Text = ""
    urgency: Urgency = 0
    is_surplus: bool = False
    """True if the subject came beyond the host's limit, so that the baseline knows nothing about it."""

    @property
    def topic(self) -> str:
        """The key of the rule with its subject."""
        return name_topic(self.rule_id, self.subject) if self.subject else self.rule_id

    @property
    def key(self) -> ActivityKey:
        """The values that tell it from the other activities of its incident."""
        return self.host, self.topic, self.address

    @property
    def id(self) -> str:
        """The key as a short text, by which an analyst names the activity."""
        key = self.host.agent_id, self.host.name, self.topic, self.address
        return hashlib.sha256(ascii(key).encode()).hexdigest()[:12]

    @property
    def points(self) -> float:
        """The level, weighted by the rule's rarity, the verdicts and the host's importance."""
        weight = self.weight
        points = self.level * weight.rarity * weight.importance_factor
        return points * weight.verdict_factor if weight.true_verdicts or weight.false_verdicts else points

    @property
    def is_severe_success(self) -> bool:
        """True for a severe level, unless the alerts report failed attempts."""
        return self.level >= MIN_SEVERE_LEVEL and self.outcome != "failed"

    @property
    def is_urgent(self) -> bool:
        """True for a severe success, and if the rule demands a high severity."""
        return self.urgency >= HIGH_URGENCY or self.is_severe_success

    @property
    def rank(self) -> tuple[bool, bool, int, bool, float, float]:
        """A sort key that is greatest for the activity which an analyst should read first, such as the newest subject."""
        is_severe = self.level >= MIN_SEVERE_LEVEL
        is_success = is_severe and self.outcome != "failed"
        urgency = max(self.urgency, HIGH_URGENCY if is_success else HIGH_URGENCY - 1)
        return (
            not self.is_routine,
            is_success,
            urgency,
            is_severe,
            self.points,
            self.first_at if self.subject else 0,
        )

    @property
    def named_hosts(self) -> list[Host]:
        """The computers on which the alerts occurred, each with the id of the agent that sent them."""
        return [Host(self.host.agent_id, name or self.host.name) for name in self.computers]

    @property
    def may_have_more_computers(self) -> bool:
        """True if the list of computers is full."""
        return len(self.computers) >= MAX_COMPUTERS

    def has_host(self, name: str) -> bool:
        """Return True for the agent's name, and for a computer's name in any letter case, with or without its domain."""
        computers = map(fold_case, self.computers)
        return name == self.host.name or any(
            fold_case(name) in (full, full.partition(".")[0]) for full in computers
        )

    @property
    def span_ms(self) -> tuple[int, int]:
        """The times of the first and the last alert in milliseconds."""
        return round(self.first_at * 1000), round(self.last_at * 1000)


class Reason(Struct, frozen=True, kw_only=True):
    """One part of a score. The points of all reasons add up to the score.

    * `rule`: the rule `rule_id` with its `level`, which fired in `count` hours, summed over all hosts of the site.
    * `verdicts`: analysts closed incidents with `rule_id`: `count` as attacks, and `false_count` as harmless.
    * `importance`: the importance of the host of `rule_id`.
    * `more_rules`: `count` further rules with fewer points.
    * `overlap`: the `count` rules count less and less.
    * `attempts`: `count` rules report failed attempts.
    * `tactics`: the rules cover `count` ATT&CK tactics.
    * `severe`: the rule `rule_id` has a severe `level`. With `floor`, the points fill the score up to the severity
      that this rule demands, or that the incident had earlier.
    * `entry`: an address got in after the failed attempts of `rule_id`.
    * `hosts`: the alerts are on `count` hosts.
    """

    kind: Literal[
        "rule",
        "verdicts",
        "importance",
        "more_rules",
        "overlap",
        "attempts",
        "tactics",
        "severe",
        "entry",
        "hosts",
    ]
    points: float
    count: Amount
    rule_id: Text = ""
    level: Level = 0
    false_count: Amount = 0
    floor: Literal["", "rule", "earlier"] = ""
    """It is no `kind`, because release 0.5.0 refuses an unknown one."""


class Link(Struct, frozen=True):
    """The reason why two groups of alerts became one. `value` is the shared address, account or host name.

    `movement` means that the source address `value` belongs to a host of the incident. `analyst` is a manual merge.
    """

    kind: Literal["address", "account", "host", "movement", "analyst"]
    value: Text


class Incident(Struct, kw_only=True):
    """A group of alerts that belong together. `id` counts from 1, and is 0 until the group first enters the queue."""

    id: Amount = 0
    score: float = 0.0
    is_queued: bool = False
    """False if the score is too low. An incident leaves the queue when its rules prove to be routine on most hosts."""
    activities: list[Activity] = []
    unlisted_count: Amount = 0
    reasons: tuple[Reason, ...] = ()
    links: tuple[Link, ...] = ()
    merged_into: Amount = 0
    """The id of the incident that took over the activities, or 0."""
    kind: Kind = ""
    customer: Text = ""
    """The customer of all its hosts; empty for the site's own hosts."""
    has_unlisted_hosts: bool = False
    news_count: Amount = 0
    """The number of changes that brought a further intruder or subject. The ledger sets it, and `news`."""
    news: tuple[Text, ...] = ()
    """The descriptions of the latest such change."""
    customer_news_count: Amount = 0
    """The part of `news_count` that came from search alerts which do not page the provider."""

    @property
    def severity(self) -> Severity:
        """The score as a word."""
        return SEVERITIES[sum(self.score >= lowest for lowest in SEVERITY_SCORES)]

    @property
    def ranked_activities(self) -> list[Activity]:
        """The activities in the order in which an analyst should read them."""
        return sorted(self.activities, key=lambda activity: activity.rank, reverse=True)

    @property
    def first_at(self) -> float:
        """The time of the first alert; 0 without activities."""
        return min((activity.first_at for activity in self.activities), default=0.0)

    @property
    def last_at(self) -> float:
        """The time of the last alert; 0 without activities."""
        return max((activity.last_at for activity in self.activities), default=0.0)

    @property
    def alert_count(self) -> int:
        """The number of alerts, with those of unlisted activities."""
        return self.unlisted_count + sum(activity.count for activity in self.activities)

    @property
    def hosts(self) -> list[Host]:
        """The hosts, in the order of their first alerts."""
        ordered = sorted(self.activities, key=lambda activity: activity.first_at)
        return list(dict.fromkeys(activity.host for activity in ordered))

    @property
    def named_hosts(self) -> list[Host]:
        """The hosts as people read them: a collector of Windows events gives way to the computers behind it."""
        ordered = sorted(self.activities, key=lambda activity: activity.first_at)
        return list(dict.fromkeys(host for activity in ordered for host in activity.named_hosts))

    @property
    def may_have_more_hosts(self) -> bool:
        """True if `named_hosts` may lack hosts, because a list of computers or that of the activities is full."""
        return self.has_unlisted_hosts or any(
            activity.may_have_more_computers for activity in self.activities
        )

    @property
    def may_have_more_accounts(self) -> bool:
        """True if the alerts may have accounts that no activity names."""
        return self.unlisted_count > 0 or any(len(item.accounts) >= MAX_ACCOUNTS for item in self.activities)

    @property
    def title_rule_id(self) -> str:
        """The id of the leading rule; empty without activities."""
        return max(self.activities, key=lambda activity: activity.rank).rule_id if self.activities else ""

    @property
    def title(self) -> str:
        """The description of the leading rule, or that of the collection; empty without activities."""
        if not self.activities:
            return ""
        leading = max(self.activities, key=lambda activity: activity.rank)
        if leading.outcome == "failed" and any(reason.kind == "entry" for reason in self.reasons):
            return ENTRY_TITLE
        if self.kind and leading.is_surplus:
            return SURPLUS_TITLE
        return COLLECTION_TITLES.get(self.kind, leading.description)

    def find_activity(self, host: Host, topic: str, address: str) -> Activity | None:
        """Return the listed activity of a topic on a host from an address, or None."""
        for activity in self.activities:
            if activity.address == address and activity.topic == topic and activity.host == host:
                return activity
        return None


def describe_reason(reason: Reason) -> str:
    """Return a reason as an English sentence, without its points."""
    match reason.kind:
        case "rule" if reason.count <= 1:
            return f"Rule {reason.rule_id} has level {reason.level} and is new at this site."
        case "rule":
            return (
                f"Rule {reason.rule_id} has level {reason.level} and fired in {reason.count} hours, "
                "summed over all hosts."
            )
        case "verdicts":
            return (
                f"Analysts closed incidents with rule {reason.rule_id}: "
                f"{reason.count} as attacks, {reason.false_count} as harmless."
            )
        case "tactics":
            return f"The rules cover {reason.count} ATT&CK tactics."
        case "importance":
            return (
                f"The host of rule {reason.rule_id} is {'more' if reason.points > 0 else 'less'} important."
            )
        case "overlap":
            return "Further rules count less, because they often report the same act."
        case "attempts":
            return "Failed attempts count little."
        case "severe" if reason.floor == "rule":
            return f"Rule {reason.rule_id} demands this severity."
        case "severe" if reason.floor:
            return "The incident keeps its earlier severity."
        case "severe":
            return f"Rule {reason.rule_id} is severe."
        case "entry":
            return f"An address got in after the failed attempts of rule {reason.rule_id}."
        case "hosts":
            return f"The alerts are on {reason.count} hosts."
        case "more_rules":
            return f"Further rules: {reason.count}."


def describe_link(link: Link) -> str:
    """Return the reason for a join as an English sentence."""
    match link.kind:
        case "address":
            return f"Alerts share the source address {link.value}."
        case "account":
            return f"Alerts share the account {link.value}."
        case "host":
            return f"Alerts are on the same host {link.value}."
        case "movement":
            return f"The source address {link.value} belongs to a host of this incident."
        case "analyst":
            return "An analyst merged incidents."
