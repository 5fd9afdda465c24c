"""Messages of syslog senders. Pure: bytes in, texts out.

    <34>Oct 11 22:14:15 gate su: ...\\n        ended by LF or CR LF: most senders over TCP
    <14>text\\0                                ended by NUL: Python's SysLogHandler
    57 <34>1 2026-10-11T22:14:15.003Z ...     with its length in front (RFC 6587 3.4.1)
    <34>text                                  without an end: the next priority or a pause ends it

The end of the first message decides about the form of a connection, and later messages may correct it. A NUL ends a
message only before a priority, a line end or the end of the data; elsewhere it is part of the text. The priority `<34>`
is removed, as in stock managers. A message is cut at MAX_MESSAGE_BYTES.
"""

from __future__ import annotations

import re
from enum import StrEnum

MAX_MESSAGE_BYTES = 65_536
"""The size of one event. A longer message is cut."""

MAX_PRIORITY_DIGITS = 8
"""A valid priority has three digits."""

_PRIORITY = re.compile(rb"<[0-9]{1,%d}>" % MAX_PRIORITY_DIGITS)
_COUNTED = re.compile(rb"([1-9][0-9]{0,6}) <")
_MAYBE_COUNTED = re.compile(rb"[1-9][0-9]{0,6} ?")
_ENDS = b"\r\n\0 "
_BEGINNING = re.compile(rb"[\r\n\0]*")
_NEXT = rb"(?=<(?:[0-9]{1,2}|1[0-8][0-9]|19[01])>)"
"""A valid priority, which begins the next message."""
_LOOK_BACK = 6
"""Length of `_NEXT` and one byte before it. The next search begins this far before the end of the searched data."""
_ANY_END = re.compile(rb"[\n\0]")
_BETWEEN = re.compile(rb"[\r\n\0]++" + _NEXT)


class Framing(StrEnum):
    """The end of a sender's messages, as text for the log."""

    LINES = "line ends"
    NUL = "NUL bytes"
    COUNTED = "octet counts"
    NONE = "nothing"


_END_OF = {
    Framing.LINES: re.compile(rb"\n|\0" + _NEXT),
    Framing.NUL: re.compile(rb"\0|\n" + _NEXT),
    Framing.NONE: re.compile(rb"\n|\0|(?<=[^ ])" + _NEXT),
}


def parse_message(raw: bytes) -> bytes:
    """The log line of one message, without priority and line end; empty when there is none."""
    text = raw[: MAX_MESSAGE_BYTES + MAX_PRIORITY_DIGITS + 2].rstrip(_ENDS)
    priority = _PRIORITY.match(text)
    if priority:
        text = text[priority.end() :]
    return text[:MAX_MESSAGE_BYTES]


def parse_datagram(datagram: bytes) -> list[bytes]:
    """The log lines of one datagram. Usually it is one with several lines; each line with a priority begins another."""
    raw_messages: list[bytes] = []
    counted = _COUNTED.match(datagram)
    while counted:
        end = counted.end() - 1 + int(counted[1])
        raw_messages.append(datagram[counted.end() - 1 : end])
        datagram = datagram[end:]
        counted = _COUNTED.match(datagram)
    raw_messages += _BETWEEN.split(datagram)
    return [message for message in map(parse_message, raw_messages) if message]


class SyslogStream:
    """The messages of one TCP connection. `cut` counts the ones that were too long."""

    def __init__(self) -> None:
        self._held = b""
        self._at = 0
        self._searched = 0
        self._skips_bytes = 0
        self._skips_message = False
        self._expected = Framing.LINES
        self.framing: Framing | None = None
        """The form of the last message; None before the first."""
        self.cut = 0

    @property
    def is_waiting(self) -> bool:
        """True when `pause` may find a message."""
        if not self._held or self._skips_bytes or self._skips_message or _COUNTED.match(self._held):
            return False
        return self.framing in (None, Framing.NONE) or self._held.endswith(b"\0")

    def feed(self, data: bytes) -> list[bytes]:
        """The messages that are complete now."""
        self._held += data
        return self._extract_messages(is_over=False)

    def pause(self) -> list[bytes]:
        """The messages that count as complete because the sender was silent for a while."""
        return self._extract_messages(is_over=True) if self.is_waiting else []

    def end(self) -> list[bytes]:
        """The remaining messages when the connection ends; a last line without its end counts."""
        messages = self._extract_messages(is_over=True)
        self._held = b""
        return messages

    def _extract_messages(self, *, is_over: bool) -> list[bytes]:
        raw_messages: list[bytes] = []
        self._at = 0
        while self._at < len(self._held) and self._parse_next(raw_messages, is_over):
            pass
        self._held = self._held[self._at :]
        self._searched = max(self._searched - self._at, 0)
        return [message for message in map(parse_message, raw_messages) if message]

    def _parse_next(self, found: list[bytes], is_over: bool) -> bool:
        """Takes one step from `_at` on; False when more bytes are needed."""
        if self._skips_bytes:
            gone = min(self._skips_bytes, len(self._held) - self._at)
            self._skips_bytes -= gone
            self._at += gone
            return True
        if not self._skips_message:
            beginning = _BEGINNING.match(self._held, self._at)
            self._at = beginning.end() if beginning else self._at
            counted = _COUNTED.match(self._held, self._at)
            if counted:
                return self._parse_octet_counted(counted, found, is_over)
            if not is_over and len(self._held) - self._at < 9:
                if _MAYBE_COUNTED.fullmatch(self._held, self._at):
                    return False
        return self._parse_delimited(found, is_over)

    def _parse_octet_counted(self, head: re.Match[bytes], found: list[bytes], is_over: bool) -> bool:
        start, size = head.end() - 1, int(head[1])
        taken = min(size, MAX_MESSAGE_BYTES)
        if len(self._held) - start < taken and not is_over:
            return False
        self.framing = Framing.COUNTED
        found.append(self._held[start : start + taken])
        self._at = min(start + taken, len(self._held))
        if size > MAX_MESSAGE_BYTES:
            self.cut += 1
            self._skips_bytes = size - MAX_MESSAGE_BYTES
        return True

    def _parse_delimited(self, found: list[bytes], is_over: bool) -> bool:
        if self._at == len(self._held):
            return False
        last = self._at + MAX_MESSAGE_BYTES
        if self.framing is None and (is_over or len(self._held) > last) and not self._skips_message:
            if not _ANY_END.search(self._held, self._at, last):
                self._expected, self._searched = Framing.NONE, 0
        begin = self._at if self._skips_message else self._at + 1
        end = _END_OF[self._expected].search(self._held, max(begin, self._searched))
        if end is None and not is_over and not self._skips_message and len(self._held) <= last:
            self._searched = max(len(self._held) - _LOOK_BACK, self._at)
            return False
        stop = len(self._held) if end is None else end.start()
        if not self._skips_message:
            found.append(self._held[self._at : min(stop, last)])
            self.cut += stop > last
        self._skips_message = end is None and not is_over
        self._at = stop if end is None else end.end()
        self._searched = self._at
        if end is not None or is_over:
            self._remember_delimiter(self._held[stop : stop + 1] or self._held[-1:])
        return True

    def _remember_delimiter(self, delimiter: bytes) -> None:
        """Expect the next message to end like this one."""
        if delimiter == b"\0":
            self._expected = Framing.NUL
        elif delimiter == b"\n":
            self._expected = Framing.LINES
        self.framing = self._expected
