"""Fields of events, and the cache of their names."""

from __future__ import annotations

from garrison.analysis.decoders import fields
from garrison.analysis.decoders.fields import (
    MAX_DYNAMIC_FIELDS,
    FieldNameCache,
    add_dynamic,
    add_field,
    add_named,
    raw_text,
)
from tests.alerts.samples import event


def test_lookup_by_name_ignores_case_and_returns_the_first_field() -> None:
    subject = event(dynamic=[])
    add_named(subject, "User", "ana")
    add_dynamic(subject, b"uSER", b"ben")
    add_field(subject, (b"Role", b"role"), b"x")
    assert subject.dynamic == [(b"User", b"ana"), (b"uSER", b"ben"), (b"Role", b"x")]
    assert subject.by_name == {b"user": b"ana", b"role": b"x"}


def test_dynamic_fields_are_bounded() -> None:
    subject = event(dynamic=[])
    for number in range(MAX_DYNAMIC_FIELDS + 2):
        add_named(subject, f"n{number}", "v")
        add_dynamic(subject, b"d%d" % number, b"v")
    assert len(subject.dynamic) == MAX_DYNAMIC_FIELDS == len(subject.by_name)


def test_non_utf8_bytes_round_trip() -> None:
    assert raw_text(b"\xff\xc3\xa4".decode("utf-8", "surrogateescape")) == b"\xff\xc3\xa4"


def test_field_names_are_cached_by_path() -> None:
    book = FieldNameCache()
    for _ in range(2):
        assert book.names_of("Win.", "EventID") == (b"Win.EventID", b"win.eventid")
        assert book.names_of("", "Win.EventID") == (b"Win.EventID", b"win.eventid")
    assert [list(book.at(way)) for way in ("Win.", "", "other.")] == [["EventID"], ["Win.EventID"], []]


def test_long_names_and_long_paths_are_not_cached() -> None:
    book = FieldNameCache()
    for way, name in (("", "n" * 200), ("w" * 200 + ".", "n"), ("w" * 100, "n" * 100)):
        assert book.names_of(way, name)[0] == (way + name).encode()
        assert book.at(way) == {}


def test_a_full_name_cache_is_cleared() -> None:
    book = FieldNameCache()
    known = book.at("a.")
    first = book.names_of("a.", "x")
    for number in range(fields.MAX_NAMES):
        book.names_of("a.", f"n{number}")
    assert len(known) < fields.MAX_NAMES
    assert book.names_of("a.", "x") == first
