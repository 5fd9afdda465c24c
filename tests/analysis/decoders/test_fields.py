"""Fields that the decoders of modules add to events."""

from __future__ import annotations

from garrison.analysis.decoders.fields import (
    MAX_DYNAMIC_FIELDS,
    add_dynamic_field,
    add_text_field,
    to_original_bytes,
)
from tests.alerts.samples import event


def test_field_lookup_is_case_insensitive_and_returns_the_first_of_duplicate_fields() -> None:
    subject = event(dynamic=[])
    add_text_field(subject, "User", "ana")
    add_dynamic_field(subject, b"uSER", b"ben")
    add_dynamic_field(subject, b"Role", b"x")
    assert subject.dynamic == [(b"User", b"ana"), (b"uSER", b"ben"), (b"Role", b"x")]
    assert subject.by_name == {b"user": b"ana", b"role": b"x"}


def test_dynamic_fields_beyond_the_per_event_limit_are_dropped() -> None:
    subject = event(dynamic=[])
    for number in range(MAX_DYNAMIC_FIELDS + 2):
        add_text_field(subject, f"n{number}", "v")
        add_dynamic_field(subject, b"d%d" % number, b"v")
    assert len(subject.dynamic) == MAX_DYNAMIC_FIELDS == len(subject.by_name)


def test_to_original_bytes_restores_non_utf8_bytes_from_a_surrogate_escaped_string() -> None:
    assert to_original_bytes(b"\xff\xc3\xa4".decode("utf-8", "surrogateescape")) == b"\xff\xc3\xa4"
