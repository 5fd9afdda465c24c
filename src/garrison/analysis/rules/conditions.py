"""The conditions of rules that need no memory, as plain data, and their parsers. Pure.

The core evaluates them (`native/src/rules/conditions.rs`). Source: docs/protocol/rules.md 2.3, 7.2.
"""

from __future__ import annotations

import ipaddress
import re
from typing import Literal, NamedTuple

from msgspec import Struct

from garrison.analysis.event import STATIC_FIELDS
from garrison.analysis.patterns import Pattern

WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")

BUILTIN_FIELDS = ("log", "program_name", "hostname", "location", "user")
"""The values of an event that are no decoded fields. `user` is `dstuser`, or else `srcuser`."""

_HIT_MEMBERS = "feed kind value tags age_days role field observed"
_PLACE_MEMBERS = "ip country country_name region city as_number as_organization"
INTEL_FIELDS = frozenset(
    {b"@subject", b"@rule.id", b"@rule.groups"}
    | {f"@indicator.{member}".encode() for member in _HIT_MEMBERS.split()}
    | {
        f"@{side}.{member}".encode()
        for side in ("source", "destination")
        for member in _PLACE_MEMBERS.split()
    }
)
"""The fields with an event's hits and places. No decoded field of such a name counts. Source: docs/indicators.md."""

AGENT_FIELD = re.compile(rb"(@log\.|@)?agent\.(customer|groups|labels\..+)", re.IGNORECASE)
"""The values of an event's agent. With `@log.`, it is the decoded field of that name. Source: docs/customers.md."""

COMPILED_RULES = (
    "is_simple_http_request",
    "check_id_size",
    "comp_srcuser_dstuser",
    "is_valid_crawler",
    "comp_mswin_targetuser_calleruser_diff",
)
"""The built-in tests of `<compiled_rule>`."""


class BadCondition(ValueError):
    """A rule condition, such as `<time>` or `<srcip>`, has invalid text. The message describes the expected format."""


class Field(NamedTuple):
    """Names a value of an event.

    `builtin` is a static field, or one of BUILTIN_FIELDS or INTEL_FIELDS. `dynamic` is any other field, whose name is in
    lower case. `plain` is such a field with the plain form of a Windows event's value. `agent` is a value of the
    event's agent, named without `agent.`.
    """

    kind: Literal["builtin", "dynamic", "plain", "agent"]
    name: bytes


LOG = Field("builtin", b"log")
PLAIN_LOG = Field("builtin", b"plain_log")
"""The log. That of a Windows event is JSON, and has the plain values."""
LIST_USER = Field("builtin", b"list_user")
"""`srcuser`, or else `dstuser`. Lookups in lists use this order."""


def builtin_field(name: str) -> Field:
    """Return a static field, or one of BUILTIN_FIELDS."""
    return Field("builtin", name.encode())


def dynamic_field(name: bytes) -> Field:
    """Return the dynamic field of this name, in any case, one of INTEL_FIELDS, or a value of the agent."""
    if match := AGENT_FIELD.fullmatch(name.lower()):
        return Field("dynamic", b"agent." + match[2]) if match[1] == b"@log." else Field("agent", match[2])
    return Field("builtin" if name.lower() in INTEL_FIELDS else "dynamic", name.lower())


def name_field(name: bytes, *, is_plain: bool = False) -> Field:
    """Return the static, built-in or dynamic field that a rule means by `name`."""
    if name.decode("latin-1") in (*STATIC_FIELDS, *BUILTIN_FIELDS, "srcgeoip", "dstgeoip"):
        return Field("builtin", name)
    field = dynamic_field(name)
    return field._replace(kind="plain") if is_plain and field.kind == "dynamic" else field


class _Check(Struct, frozen=True, tag_field="op"):
    pass


class PatternCheck(_Check, frozen=True, tag="pattern"):
    """Holds if the field matches, or with `negated` if it does not. An event without the field never passes.

    With a `plain_field`, one of the two fields must match, or with `negated` neither.
    """

    field: Field
    pattern: Pattern
    negated: bool
    plain_field: Field | None = None


class AddressRange(NamedTuple):
    """A network of addresses with 32 or 128 `bits`. `base` and `mask` are big-endian numbers."""

    bits: int
    base: bytes
    mask: bytes


class NetworkCheck(_Check, frozen=True, tag="network"):
    """Holds if the field's address is in one of `networks`, where None stands for any. IP versions never mix.

    `negated` inverts the result, also for a value that is no address.
    """

    field: Field
    networks: tuple[AddressRange | None, ...]
    negated: bool


class SizeCheck(_Check, frozen=True, tag="size"):
    """A rule's `maxsize`. Despite that name, it holds for logs of this size or more."""

    min_bytes: int


class EndCheck(_Check, frozen=True, tag="end"):
    """Holds for events that were received before this Unix time."""

    at: float


class TimeCheck(_Check, frozen=True, tag="time"):
    """Holds from the local time `begin` to `end`, both as hhmm and inclusive; with `negated` at all other times."""

    begin: int
    end: int
    negated: bool


class WeekdayCheck(_Check, frozen=True, tag="weekday"):
    """Holds on these local days, from 0 for Monday."""

    days: tuple[int, ...]


class CompiledCheck(_Check, frozen=True, tag="compiled"):
    """One of COMPILED_RULES."""

    name: str


Check = PatternCheck | NetworkCheck | SizeCheck | EndCheck | TimeCheck | WeekdayCheck | CompiledCheck

_MAPPED = re.compile(r"::ffff:(?=\d+\.)", re.IGNORECASE)


def parse_network(text: str) -> AddressRange | None:
    """Parse the address or network in a rule's `<srcip>` or `<dstip>`.

    Return None for the keyword `any`. A leading `!` is ignored. Raises `BadCondition` for invalid text.
    """
    text = text.strip().removeprefix("!")
    if text == "any":
        return None
    address, slash, suffix = _MAPPED.sub("", text, count=1).partition("/")
    parsed = _parse_address(address)
    mask = None if parsed is None else _parse_netmask(parsed.max_prefixlen, suffix)
    if parsed is None or mask is None or (slash and not suffix):
        raise BadCondition("use an address, a network such as 10.0.0.0/8 or 10.0.0.0/255.0.0.0, or any")
    return AddressRange(parsed.max_prefixlen, (int(parsed) & mask).to_bytes(16), mask.to_bytes(16))


def _parse_netmask(width: int, mask_text: str) -> int | None:
    """Convert a prefix length or a dotted netmask to an integer bit mask.

    Empty text gives the mask of a single host. Return None for invalid text.
    """
    if width == 32 and "." in mask_text:
        dotted = _parse_address(mask_text)
        return None if dotted is None else int(dotted)
    if mask_text and not (mask_text.isascii() and mask_text.isdigit() and int(mask_text[:4]) <= width):
        return None
    bits = int(mask_text[:4]) if mask_text else width
    return (1 << width) - (1 << (width - bits))


def is_ip_address(text: bytes) -> bool:
    """Return True for an IPv4 or IPv6 address without a zone."""
    return _parse_address(text.decode("latin-1")) is not None


def _parse_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return None if "%" in text else ipaddress.ip_address(text)
    except ValueError:
        return None


_CLOCK = re.compile(r" *(\d{1,2})(?::(\d{2}))? *(am|pm)? *", re.IGNORECASE | re.ASCII)
_TIME_FORM = "write hh:mm-hh:mm, such as 18:30-6:00 or 6 pm - 8 am"


def parse_time_condition(text: str) -> TimeCheck:
    """Parse a rule's `<time>` range, `hh[:mm][am|pm] - hh[:mm][am|pm]`.

    A leading `!` negates the range. A range over midnight means "not between the end and the begin": both ends are
    excluded, and a `!` has no effect. Minutes above 59 are accepted. Raises `BadCondition`.
    """
    text = text.lstrip(" ")
    first, dash, second = text.removeprefix("!").partition("-")
    if not dash:
        raise BadCondition(_TIME_FORM)
    begin, end = _parse_time_of_day(first), _parse_time_of_day(second)
    return TimeCheck(end, begin, True) if begin > end else TimeCheck(begin, end, text.startswith("!"))


def _parse_time_of_day(text: str) -> int:
    """Parse a time of day into the integer hhmm, for example `6:30 pm` into 1830."""
    match = _CLOCK.fullmatch(text)
    if match is None:
        raise BadCondition(_TIME_FORM)
    hour, minute = int(match[1]), int(match[2] or 0)
    half = (match[3] or "").lower()
    if half and hour == 12:
        hour = 0
    hour += 12 if half == "pm" else 0
    if hour >= 24:
        raise BadCondition("use hours from 0 to 23, or from 1 to 12 with am or pm")
    return hour * 100 + minute


def parse_weekday_condition(text: str) -> WeekdayCheck:
    """Parse a rule's `<weekday>`: day names, their first three letters, `weekdays` or `weekends`.

    Raises `BadCondition`.
    """
    words = re.split(r"[ ,]+", text.strip(" ,").lower())
    days: set[int] = set()
    for word in words:
        if word == "weekdays":
            days |= {0, 1, 2, 3, 4}
        elif word == "weekends":
            days |= {5, 6}
        else:
            day_numbers = [number for number, name in enumerate(WEEKDAYS) if word in (name, name[:3])]
            if not day_numbers:
                raise BadCondition("use names of days, weekdays or weekends, without a !")
            days.update(day_numbers)
    return WeekdayCheck(tuple(sorted(days)))
