"""The stateless conditions of rules, as tests of an event. Pure.

Source: docs/protocol/rules.md 2.3, 7.2.
"""

from __future__ import annotations

import ipaddress
import re
import time
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import NamedTuple

from garrison.analysis.event import STATIC_FIELDS, Event
from garrison.analysis.patterns.languages import Pattern
from garrison.analysis.program import Test

Value = Callable[[Event], bytes | None]

MAX_ADDRESS_BYTES = 64
"""Longer texts are no addresses; this keeps them out of the cache."""
WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")


class BadCondition(ValueError):
    """The text of a condition is wrong; the message has the expected form."""


def static(name: str) -> Value:
    """Return the getter of a static field."""
    return lambda event: event.static.get(name)


def dynamic(name: bytes) -> Value:
    """Return the getter of a dynamic field; letter case does not matter."""
    lowered = name.lower()
    return lambda event: event.by_name.get(lowered)


def user(event: Event) -> bytes | None:
    """Return the destination user, else the source user."""
    destination = event.static.get("dstuser")
    return event.static.get("srcuser") if destination is None else destination


def source_user(event: Event) -> bytes | None:
    """Return the source user, else the destination user. Lists use this order for `user`."""
    source = event.static.get("srcuser")
    return event.static.get("dstuser") if source is None else source


SPECIAL: dict[str, Value] = {
    "log": lambda event: event.log,
    "program_name": lambda event: event.program_name,
    "hostname": lambda event: event.hostname,
    "location": lambda event: event.location,
    "user": user,
}


def value_of(name: str) -> Value:
    """Return the getter of the value that a condition of that name reads."""
    return SPECIAL.get(name) or static(name)


def field_getter(name: bytes) -> Value:
    """Return the getter of any field by its name: a static field, one of SPECIAL, or else a dynamic field."""
    word = name.decode("latin-1")
    return value_of(word) if word in STATIC_FIELDS or word in SPECIAL else dynamic(name)


def subject_getter(subject: str | bytes) -> Value:
    """Return the getter for `RuleCondition.subject`: bytes name a dynamic field, text any other value."""
    return dynamic(subject) if isinstance(subject, bytes) else value_of(subject)


def field_matches(value: Value, pattern: Pattern, *, negated: bool) -> Test:
    """Return the test that a field exists and matches the pattern; `negated`: exists and does not match."""
    if negated:
        return lambda event: (field_value := value(event)) is not None and not pattern.test(field_value)
    return lambda event: (field_value := value(event)) is not None and pattern.test(field_value)


def log_matches(pattern: Pattern, *, negated: bool) -> Test:
    """Return the test that the log matches the pattern; `negated`: does not match."""
    if negated:
        return lambda event: not pattern.test(event.log)
    return lambda event: pattern.test(event.log)


class AddressRange(NamedTuple):
    """The addresses of one IP version whose bits under `mask` equal `base`."""

    version: int
    base: int
    mask: int


_MAPPED = re.compile(r"::ffff:(?=\d+\.)", re.IGNORECASE)


def read_network(text: str) -> AddressRange | None:
    """Return the network of an address condition; None for `any`. A leading `!` is ignored. Raises `BadCondition`."""
    text = text.strip().removeprefix("!")
    if text == "any":
        return None
    address, slash, suffix = _MAPPED.sub("", text, count=1).partition("/")
    parsed = _parse_address(address.encode("utf-8", "replace"))
    mask = None if parsed is None else _parse_mask(parsed[0], suffix if slash else "")
    if parsed is None or mask is None or (slash and not suffix):
        raise BadCondition("use an address, a network such as 10.0.0.0/8 or 10.0.0.0/255.0.0.0, or any")
    return AddressRange(parsed[0], parsed[1] & mask, mask)


def _parse_mask(version: int, suffix: str) -> int | None:
    """Return the mask for `/suffix`, all bits without a suffix; None if it is invalid."""
    width = 32 if version == 4 else 128
    if version == 4 and "." in suffix:
        dotted = _parse_address(suffix.encode("utf-8", "replace"))
        return None if dotted is None else dotted[1]
    if suffix and not (suffix.isascii() and suffix.isdigit() and int(suffix[:4]) <= width):
        return None
    bits = int(suffix[:4]) if suffix else width
    return (1 << width) - (1 << (width - bits))


def is_address(text: bytes) -> bool:
    """Return True for an IPv4 or IPv6 address without a zone."""
    return _parse_address(text) is not None


def _parse_address(text: bytes) -> tuple[int, int] | None:
    """Return (version, number) of an address in an event; None for other texts and for addresses with a zone."""
    return _parse_address_cached(text) if len(text) <= MAX_ADDRESS_BYTES else None


@lru_cache(maxsize=8192)
def _parse_address_cached(text: bytes) -> tuple[int, int] | None:
    try:
        address = ipaddress.ip_address(text.decode("ascii"))
    except ValueError:
        return None
    return None if b"%" in text else (address.version, int(address))


def in_networks(value: Value, networks: Sequence[AddressRange | None], *, negated: bool) -> Test:
    """Return the test that a field's address is in one of the networks. Other texts match only if `negated`.

    IP versions never mix: `::ffff:10.0.0.1` in an event is not an IPv4 address.
    """

    def test(event: Event) -> bool:
        field_value = value(event)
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

    return test


def log_size_at_least(size: int) -> Test:
    """Return the test for `maxsize`: despite its name, it matches logs of `size` bytes or more."""
    return lambda event: event.size >= size


_CLOCK = re.compile(r" *(\d{1,2})(?::(\d{2}))? *(am|pm)? *", re.IGNORECASE | re.ASCII)
_TIME_FORM = "write hh:mm-hh:mm, such as 18:30-6:00 or 6 pm - 8 am"


def read_time(text: str) -> Test:
    """Return the test for `hh[:mm][am|pm] - hh[:mm][am|pm]` in local time, with whole minutes and both ends included.

    A leading `!` negates it. A range over midnight means "not between the end and the begin": both ends are excluded,
    and a `!` has no effect. Minutes above 59 are accepted. Raises `BadCondition`.
    """
    text = text.lstrip(" ")
    negated = text.startswith("!")
    first, dash, second = text.removeprefix("!").partition("-")
    if not dash:
        raise BadCondition(_TIME_FORM)
    begin, end = _parse_time_of_day(first), _parse_time_of_day(second)
    if begin > end:
        return lambda event: not end <= _time_of_day(event) <= begin
    return lambda event: (begin <= _time_of_day(event) <= end) != negated


def _parse_time_of_day(text: str) -> int:
    """Return `6:30 pm` as 1830."""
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


def _time_of_day(event: Event) -> int:
    local = time.localtime(event.at)
    return local.tm_hour * 100 + local.tm_min


def read_weekdays(text: str) -> Test:
    """Return the test for names of days, their first three letters, `weekdays` or `weekends`. Raises `BadCondition`."""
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


def _is_simple_request(event: Event) -> bool:
    url = event.static.get("url")
    return url is not None and (url == b"/" or b"?" not in url)


def _has_same_users(event: Event) -> bool:
    source, destination = event.static.get("srcuser"), event.static.get("dstuser")
    return source is None or destination is None or source == destination


def _has_other_caller(event: Event) -> bool:
    names = [_text_after_label(event.log, label) for label in (b"Target Account Name", b"Caller User Name")]
    return None not in names and names[0] != names[1]


def _text_after_label(log: bytes, label: bytes) -> bytes | None:
    place = log.find(label)
    if place < 0:
        return None
    text = log[place + len(label) :].partition(b":")[2]
    return re.split(rb"\t|  ", text, maxsplit=1)[0]


COMPILED: dict[str, Test] = {
    "is_simple_http_request": _is_simple_request,
    "check_id_size": lambda event: len(event.static.get("id", b"")) >= 10,
    "comp_srcuser_dstuser": _has_same_users,
    "is_valid_crawler": lambda event: event.log.startswith(_CRAWLERS),
    "comp_mswin_targetuser_calleruser_diff": _has_other_caller,
}
"""The built-in tests of `<compiled_rule>`, by name."""
