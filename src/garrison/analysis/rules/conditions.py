"""Builds predicates on events for the stateless conditions of rules: patterns, addresses, times and weekdays. Pure.

Source: docs/protocol/rules.md 2.3, 7.2.
"""

from __future__ import annotations

import ipaddress
import json
import re
import time
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import NamedTuple

from garrison.analysis.event import FROM_WINDOWS, STATIC_FIELDS, Event
from garrison.analysis.patterns.languages import Pattern
from garrison.analysis.program import Test
from garrison.core.windows_values import unescape_field, unescape_values

Value = Callable[[Event], bytes | None]

MAX_ADDRESS_BYTES = 64
"""Maximum length of an IP address. Longer strings are rejected before they reach the parsing cache."""
WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")


class BadCondition(ValueError):
    """A rule condition, such as `<time>` or `<srcip>`, has invalid text. The message describes the expected format."""


def static_field_getter(name: str) -> Value:
    """Return a function that reads the static field `name` from an event."""
    return lambda event: event.static.get(name)


@lru_cache(maxsize=1024)  # many rules test the same field
def dynamic_field_getter(name: bytes) -> Value:
    """Return a function that reads the dynamic field `name` from an event, ignoring the case of the name."""
    lowered = name.lower()
    return lambda event: event.by_name.get(lowered)


def plain_field_getter(name: bytes) -> Value:
    """Return a function like that of `field_getter`, which gives the plain form of a Windows event's values."""
    get_value, lowered = field_getter(name), name.lower()

    def get_plain_value(event: Event) -> bytes | None:
        value = get_value(event)
        return unescape_field(lowered, value) if value and event.queue == FROM_WINDOWS else value

    return get_plain_value


def get_plain_log(event: Event) -> bytes:
    """Return the event's log. That of a Windows event is JSON, and gets the plain values."""
    if event.queue != FROM_WINDOWS:
        return event.log
    log = json.loads(event.log.decode("utf-8", "surrogateescape"))
    unescape_values(log["win"])
    return json.dumps(log, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "surrogateescape")


def get_dst_or_src_user(event: Event) -> bytes | None:
    """Return the destination user, else the source user."""
    destination = event.static.get("dstuser")
    return event.static.get("srcuser") if destination is None else destination


def get_src_or_dst_user(event: Event) -> bytes | None:
    """Return the event's source user, or else its destination user. CDB list lookups use this order for `user`."""
    source = event.static.get("srcuser")
    return event.static.get("dstuser") if source is None else source


SPECIAL_GETTERS: dict[str, Value] = {
    "log": lambda event: event.log,
    "program_name": lambda event: event.program_name,
    "hostname": lambda event: event.hostname,
    "location": lambda event: event.location,
    "user": get_dst_or_src_user,
}


def static_or_builtin_field_getter(name: str) -> Value:
    """Return a function that reads from an event the static field or built-in value `name`, such as `srcip` or
    `hostname`.
    """
    return SPECIAL_GETTERS.get(name) or static_field_getter(name)


def field_getter(name: bytes) -> Value:
    """Return a function that reads the field `name` from an event.

    The name may refer to a static field, a built-in value such as `hostname`, or a dynamic field.
    """
    field_name = name.decode("latin-1")
    return (
        static_or_builtin_field_getter(field_name)
        if field_name in STATIC_FIELDS or field_name in SPECIAL_GETTERS
        else dynamic_field_getter(name)
    )


def condition_subject_getter(subject: str | bytes) -> Value:
    """Return a function that reads from an event the value that a rule condition tests.

    A bytes `subject` names a dynamic field. A str names a static field or a built-in value, such as `hostname`.
    """
    return (
        dynamic_field_getter(subject)
        if isinstance(subject, bytes)
        else static_or_builtin_field_getter(subject)
    )


def build_field_predicate(get_value: Value, pattern: Pattern, *, negated: bool) -> Test:
    """Return a predicate that tests an event's field against `pattern`.

    `negated` inverts the match. An event without the field never passes.
    """
    if negated:
        return lambda event: (field_value := get_value(event)) is not None and not pattern.test(field_value)
    return lambda event: (field_value := get_value(event)) is not None and pattern.test(field_value)


def build_log_predicate(pattern: Pattern, *, negated: bool) -> Test:
    """Return a predicate that tests an event's log text against `pattern`. `negated` inverts the result."""
    if negated:
        return lambda event: not pattern.test(event.log)
    return lambda event: pattern.test(event.log)


class AddressRange(NamedTuple):
    """An IPv4 or IPv6 network, given as an integer `base` address and `mask`."""

    version: int
    base: int
    mask: int


_MAPPED = re.compile(r"::ffff:(?=\d+\.)", re.IGNORECASE)


def parse_network(text: str) -> AddressRange | None:
    """Parse the address or network in a rule's `<srcip>` or `<dstip>`.

    Return None for the keyword `any`. A leading `!` is ignored. Raises `BadCondition` for invalid text.
    """
    text = text.strip().removeprefix("!")
    if text == "any":
        return None
    address, slash, suffix = _MAPPED.sub("", text, count=1).partition("/")
    parsed = _parse_address(address.encode("utf-8", "replace"))
    mask = None if parsed is None else _parse_netmask(parsed[0], suffix if slash else "")
    if parsed is None or mask is None or (slash and not suffix):
        raise BadCondition("use an address, a network such as 10.0.0.0/8 or 10.0.0.0/255.0.0.0, or any")
    return AddressRange(parsed[0], parsed[1] & mask, mask)


def _parse_netmask(ip_version: int, mask_text: str) -> int | None:
    """Convert a prefix length or a dotted netmask to an integer bit mask.

    Empty text gives the mask of a single host. Return None for invalid text.
    """
    width = 32 if ip_version == 4 else 128
    if ip_version == 4 and "." in mask_text:
        dotted = _parse_address(mask_text.encode("utf-8", "replace"))
        return None if dotted is None else dotted[1]
    if mask_text and not (mask_text.isascii() and mask_text.isdigit() and int(mask_text[:4]) <= width):
        return None
    bits = int(mask_text[:4]) if mask_text else width
    return (1 << width) - (1 << (width - bits))


def is_ip_address(text: bytes) -> bool:
    """Return True for an IPv4 or IPv6 address without a zone."""
    return _parse_address(text) is not None


def _parse_address(text: bytes) -> tuple[int, int] | None:
    """Parse an IP address into (IP version, integer value). Return None for other text and for addresses with a zone."""
    return _parse_address_cached(text) if len(text) <= MAX_ADDRESS_BYTES else None


@lru_cache(maxsize=8192)
def _parse_address_cached(text: bytes) -> tuple[int, int] | None:
    try:
        address = ipaddress.ip_address(text.decode("ascii"))
    except ValueError:
        return None
    return None if b"%" in text else (address.version, int(address))


def build_network_predicate(
    get_value: Value, networks: Sequence[AddressRange | None], *, negated: bool
) -> Test:
    """Return a predicate that is true if the IP address in an event's field is in one of `networks`.

    `negated` inverts the result, also for a value that is not an IP address.

    IP versions never mix: `::ffff:10.0.0.1` in an event is not an IPv4 address.
    """

    def is_match(event: Event) -> bool:
        field_value = get_value(event)
        if field_value is None:
            return False
        address = _parse_address(field_value)
        if address is None:
            return negated
        version, number = address
        inside = any(
            net is None or (net.version == version and number & net.mask == net.base) for net in networks
        )
        return inside != negated

    return is_match


def build_min_log_size_predicate(size: int) -> Test:
    """Return the predicate for a rule's `maxsize`. Despite that name, it matches logs of `size` bytes or more."""
    return lambda event: event.size >= size


def build_end_predicate(end: float) -> Test:
    """Return a predicate that is true for events received before the Unix time `end`."""
    return lambda event: event.at < end


_CLOCK = re.compile(r" *(\d{1,2})(?::(\d{2}))? *(am|pm)? *", re.IGNORECASE | re.ASCII)
_TIME_FORM = "write hh:mm-hh:mm, such as 18:30-6:00 or 6 pm - 8 am"


def parse_time_condition(text: str) -> Test:
    """Parse a rule's `<time>` range, `hh[:mm][am|pm] - hh[:mm][am|pm]`, into a predicate.

    The predicate uses local time in whole minutes, and includes both ends of the range.

    A leading `!` negates the range. A range over midnight means "not between the end and the begin": both ends are
    excluded, and a `!` has no effect. Minutes above 59 are accepted. Raises `BadCondition`.
    """
    text = text.lstrip(" ")
    negated = text.startswith("!")
    first, dash, second = text.removeprefix("!").partition("-")
    if not dash:
        raise BadCondition(_TIME_FORM)
    begin, end = _parse_time_of_day(first), _parse_time_of_day(second)
    if begin > end:
        return lambda event: not end <= _event_local_time_as_hhmm(event) <= begin
    return lambda event: (begin <= _event_local_time_as_hhmm(event) <= end) != negated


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


def _event_local_time_as_hhmm(event: Event) -> int:
    local = time.localtime(event.at)
    return local.tm_hour * 100 + local.tm_min


def parse_weekday_condition(text: str) -> Test:
    """Parse a rule's `<weekday>` (day names, their first three letters, `weekdays` or `weekends`) into a predicate.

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
    return lambda event: time.localtime(event.at).tm_wday in days


_CRAWLERS = (b"66.249.", b"72.14.", b"209.85.", b"65.55.", b"207.46.", b"74.6.", b"72.30.", b"67.195.")


def _is_simple_http_request(event: Event) -> bool:
    url = event.static.get("url")
    return url is not None and (url == b"/" or b"?" not in url)


def _has_same_src_and_dst_user(event: Event) -> bool:
    source, destination = event.static.get("srcuser"), event.static.get("dstuser")
    return source is None or destination is None or source == destination


def _is_windows_caller_not_target_user(event: Event) -> bool:
    names = [_text_after_label(event.log, label) for label in (b"Target Account Name", b"Caller User Name")]
    return None not in names and names[0] != names[1]


def _text_after_label(log: bytes, label: bytes) -> bytes | None:
    position = log.find(label)
    if position < 0:
        return None
    text = log[position + len(label) :].partition(b":")[2]
    return re.split(rb"\t|  ", text, maxsplit=1)[0]


COMPILED_RULE_TESTS: dict[str, Test] = {
    "is_simple_http_request": _is_simple_http_request,
    "check_id_size": lambda event: len(event.static.get("id", b"")) >= 10,
    "comp_srcuser_dstuser": _has_same_src_and_dst_user,
    "is_valid_crawler": lambda event: event.log.startswith(_CRAWLERS),
    "comp_mswin_targetuser_calleruser_diff": _is_windows_caller_not_target_user,
}
"""The built-in tests of `<compiled_rule>`, by name."""
