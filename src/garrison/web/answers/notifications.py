"""The results of the operations on notifications, and on the alerts of saved searches. Pure."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta, Struct

from garrison.core.severity import Severity
from garrison.web.answers.results import Listed

NOTIFICATIONS, NOTIFICATION_SETTINGS = "/x/v1/notifications", "/x/v1/notification-settings"
SEARCH_ALERTS = "/x/v1/search-alerts"

Kind = Literal["chat", "mail", "webhook", "report"]
Scope = Literal["all", "site", "customer"]
"""All hosts, the hosts of no customer, or those of one customer."""
Security = Literal["none", "starttls", "tls"]

MIN_PERIOD_S, MAX_PERIOD_S = 60, 86_400


class ListedNotification(Struct, frozen=True):
    """A destination without its address and key. The state and the counts are those of the master's output."""

    name: str
    kind: Kind
    min_severity: Severity
    scope: Scope
    customer: str
    has_key: bool
    state: str = "unknown"
    delivered: int = 0
    problem: str = ""


class ShownSettings(Struct, frozen=True):
    """The settings without the password. Links use `default_console_url` if `console_url` is empty."""

    console_url: str
    default_console_url: str
    smtp_server: str
    smtp_port: int
    smtp_security: Security
    smtp_username: str
    has_smtp_password: bool
    sender: str


class NotificationList(Struct, frozen=True):
    """All destinations, the settings, and the customers that a destination can name."""

    affected_items: list[ListedNotification]
    total_affected_items: int
    settings: ShownSettings
    customers: list[str]


class PeerAnswer(Struct, frozen=True):
    """The result of a test. `answer` is the receiver's reply or the failure, without secrets."""

    is_delivered: bool
    answer: str


class SearchAlert(Struct, frozen=True):
    """A saved search raises an alert with `title` at `count` matches of one customer within `period_s`."""

    title: Annotated[str, Meta(max_length=80)]
    count: Annotated[int, Meta(ge=1)]
    period_s: Annotated[int, Meta(ge=MIN_PERIOD_S, le=MAX_PERIOD_S)]
    severity: Severity


class SearchAlertState(Struct, frozen=True):
    """The last check of a search. `problem` says why it failed or was partial."""

    id: str
    checked_until: int = 0
    problem: str = ""
    owner: str = ""
    query: str = ""
    alert: SearchAlert | None = None


class SearchAlertList(Listed[SearchAlertState], frozen=True):
    """The searches with an alert. `damaged` counts the users whose searches can be neither read nor checked."""

    damaged: int = 0
