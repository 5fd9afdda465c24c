"""The text of an event between agent and manager, and inside of the manager. Pure.

    QUEUE:LOCATION:TEXT                                   from the agent: `|` -> `||`, `:` -> `|:` in LOCATION
    QUEUE:[ID] (NAME) IP->LOCATION:TEXT                   inside the manager, escaped by the same rule

Source: docs/protocol/agent-channel.md 5.1 to 5.3.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from garrison.core.errors import PeerError

LOG = "1"
MAX_LOCATION_BYTES = 8192
"""Limit of stock managers."""

_ESCAPED = re.compile(rb"\|([|:])")
_LOCATION_END = re.compile(rb"(?:[^|:]|\|.)*?:", re.DOTALL)


class WireEvent(NamedTuple):
    """One event. `queue` is its kind, one character; `location` is not escaped; `text` is the unchanged log line."""

    queue: str
    location: bytes
    text: bytes


def escape_location(location: bytes) -> bytes:
    """`location` with its `|` and `:` escaped, cut so that the result has at most MAX_LOCATION_BYTES."""
    escaped = location.replace(b"|", b"||").replace(b":", b"|:")
    while len(escaped) > MAX_LOCATION_BYTES:
        location = location[: len(location) - (len(escaped) - MAX_LOCATION_BYTES + 1) // 2 - 1]
        escaped = location.replace(b"|", b"||").replace(b":", b"|:")
    return escaped


def unescape_location(escaped: bytes) -> bytes:
    """The original location; a single `|` stays unchanged."""
    return _ESCAPED.sub(rb"\1", escaped)


def decode_event(message: bytes) -> tuple[str, bytes, bytes]:
    """Return the members of a `WireEvent` as a plain tuple, which is faster.

    Raises `PeerError` when the queue or the end of the location is missing.
    """
    if len(message) < 4 or message[1] != ord(":"):
        raise PeerError("event without a queue")
    queue = chr(message[0])
    end = message.find(b":", 2)
    if end >= 0 and ord("|") not in (location := message[2:end]):
        return queue, location, message[end + 1 :]
    escaped = _LOCATION_END.match(message, 2)
    if escaped is None:
        raise PeerError("event without an end of its location")
    return queue, unescape_location(message[2 : escaped.end() - 1]), message[escaped.end() :]


def encode_event(event: WireEvent) -> bytes:
    """The message of an event."""
    return event.queue.encode("latin-1") + b":" + escape_location(event.location) + b":" + event.text


def internal_location(agent_id: str, name: str, ip: str, location: bytes) -> bytes:
    """The location of an agent's event, not escaped: `[001] (web01) any->/var/log/auth.log`."""
    return f"[{agent_id}] ({name}) {ip}->".encode() + location


def extract_agent_id(location: bytes) -> str:
    """The agent's id in an internal location; empty for other senders."""
    identity = location[: location.find(b"] (")][1:]
    return identity.decode() if location[:1] == b"[" and identity.isdigit() else ""


def encode_internal(queue: str, location: bytes, text: bytes) -> bytes:
    """The event as a datagram inside of a manager, with its whole location escaped."""
    return queue.encode("latin-1") + b":" + escape_location(location) + b":" + text
