"""Messages of syslog senders: each sample whole, byte by byte and with more bytes behind it, then in any split."""

from __future__ import annotations

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.wire.syslog_frame import MAX_MESSAGE_BYTES, Framing, SyslogStream, parse_datagram, parse_message

SAMPLES: list[tuple[str, bytes, list[bytes]]] = [
    ("a line", b"<34>Oct 11 22:14:15 gate su: x\n", [b"Oct 11 22:14:15 gate su: x"]),
    ("without priority", b"plain text\n", [b"plain text"]),
    ("carriage return", b"<1>a\r\n<2>b\r\n", [b"a", b"b"]),
    ("ended by NUL", b"<1>a\0\n", [b"a"]),
    ("empty lines", b"\n\n<3>\nx\n", [b"x"]),
    ("counted", b"6 <34>ab7 <34>c\nd", [b"ab", b"c\nd"]),
    ("counted, then a line", b"5 <1>ab<2>line\n", [b"ab", b"line"]),
    ("a number in front of a line", b"12 monkeys\n2026-11-25 x\n", [b"12 monkeys", b"2026-11-25 x"]),
    ("no priority after all", b"<abc>text\n<>x\n", [b"<abc>text", b"<>x"]),
    ("a NUL inside a line", b"<1>before\0after\n", [b"before\0after"]),
    ("long digits", b"123456789 <1>a\n", [b"123456789 <1>a"]),
]


@pytest.mark.parametrize(("raw", "messages"), [row[1:] for row in SAMPLES], ids=[row[0] for row in SAMPLES])
def test_a_syslog_stream_yields_the_same_messages_whether_it_arrives_at_once_or_byte_by_byte(
    raw: bytes, messages: list[bytes]
) -> None:
    assert SyslogStream().feed(raw) == messages
    stream = SyslogStream()
    assert [found for at in range(len(raw)) for found in stream.feed(raw[at : at + 1])] == messages
    trailing = SyslogStream()
    assert trailing.feed(raw + b"<5>rest") == messages
    assert trailing.flush_at_eof() == [b"rest"]


def test_partial_octet_counted_message_is_delivered_when_the_connection_closes() -> None:
    stream = SyslogStream()
    assert stream.feed(b"40 <1>cut off") == [] and stream.flush_at_eof() == [b"cut off"]


@pytest.mark.parametrize("head", [b"", b"%d " % (MAX_MESSAGE_BYTES + 5_000)])
def test_oversized_message_is_truncated_and_the_next_message_is_intact(head: bytes) -> None:
    long = b"<1>" + b"x" * (MAX_MESSAGE_BYTES + 4_997)
    stream = SyslogStream()
    data = head + long + (b"" if head else b"\n") + b"<2>next\n"
    found = [each for at in range(0, len(data), 1000) for each in stream.feed(data[at : at + 1000])]
    assert [len(found[0]), found[1:]] == [MAX_MESSAGE_BYTES - 3, [b"next"]] and stream.truncated == 1


def test_buffer_size_is_bounded_when_a_line_never_terminates() -> None:
    stream = SyslogStream()
    for _ in range(1_000):
        stream.feed(b"y" * 10_000)
    assert len(stream._buffer) <= MAX_MESSAGE_BYTES and stream.truncated == 1 and stream.flush_at_eof() == []


DELIMITERS = {
    Framing.NUL: b"\0",
    Framing.LINES: b"\r\n",
    Framing.NONE: b"",
}


@pytest.mark.parametrize(("framing", "delimiter"), DELIMITERS.items())
@pytest.mark.parametrize("text", ["Dec 18 15:02:58 host app: record %d", "record %d"])
def test_framing_is_auto_detected_when_a_sender_uses_one_delimiter_consistently(
    framing: Framing, delimiter: bytes, text: str
) -> None:
    texts = [(text % number).encode() for number in range(100)]
    raw = b"".join(b"<%d>%s%s" % (9 + at, each, delimiter) for at, each in enumerate(texts))
    for size in (1, 7, 50, len(raw)):
        stream = SyslogStream()
        found = [each for at in range(0, len(raw), size) for each in stream.feed(raw[at : at + size])]
        assert found + stream.flush_after_idle() + stream.flush_at_eof() == texts
        assert stream.framing is framing


def test_a_nul_terminated_or_undelimited_syslog_message_is_flushed_when_the_sender_goes_idle() -> None:
    for delimiter in (b"\0", b""):
        stream = SyslogStream()
        for number in range(3):
            text = b"record %d" % number
            assert stream.feed(b"<14>" + text + delimiter) + stream.flush_after_idle() == [text]


def test_sender_pause_does_not_flush_a_partial_line_or_octet_counted_message() -> None:
    stream = SyslogStream()
    assert stream.feed(b"30 <1>half") == [] == stream.flush_after_idle()
    stream = SyslogStream()
    assert stream.feed(b"<1>a\n<2>half") == [b"a"] and stream.flush_after_idle() == []
    assert stream.feed(b" and half\n") == [b"half and half"]


def test_nul_terminated_multiline_message_is_not_split_at_newlines() -> None:
    stream = SyslogStream()
    assert stream.feed(b"<14>a\0<11>Traceback:\n  File x\nValueError\0<14>b\0") == [
        b"a",
        b"Traceback:\n  File x\nValueError",
        b"b",
    ]


def test_a_datagram_is_split_into_its_messages() -> None:
    assert parse_datagram(b"<13>two\nlines\n") == [b"two\nlines"]
    assert parse_datagram(b"<13>\n") == [] == parse_datagram(b"")
    assert parse_datagram(b"8 <34>abcd") == [b"abcd"]
    assert parse_datagram(b"6 <34>ab7 <34>cde") == [b"ab", b"cde"]
    assert parse_datagram(b"<13>a\n<14>b\r\n<15>c\0") == [b"a", b"b", b"c"]
    assert parse_datagram(b"<13>a\0b <5> c") == [b"a\0b <5> c"]
    assert len(parse_message(b"z" * 70_000)) == MAX_MESSAGE_BYTES


PIECES = st.sampled_from([b"<1>", b"<34>", b"\n", b"\0", b"\r\n", b"5 ", b"a", b" ", b"9 <3>bcd"])
RAW = st.one_of(st.binary(max_size=300), st.lists(PIECES, max_size=30).map(b"".join))


@given(RAW, st.lists(st.integers(0, 300), max_size=5))
def test_parser_returns_the_same_messages_however_the_stream_is_chunked(raw: bytes, cuts: list[int]) -> None:
    whole, split = SyslogStream(), SyslogStream()
    places = sorted({0, len(raw), *(cut for cut in cuts if cut < len(raw))})
    pieces = [raw[a:b] for a, b in itertools.pairwise(places)]
    expected = whole.feed(raw) + whole.flush_at_eof()
    assert [found for piece in pieces for found in split.feed(piece)] + split.flush_at_eof() == expected
