"""Drafts in forms."""

from __future__ import annotations

from urllib.parse import urlencode

from garrison.console.texts.drafts import draft_of_file, draft_of_form, merge_drafts
from garrison.console.visit import FormFields


def test_a_draft_round_trips_through_a_form() -> None:
    draft = draft_of_file(b"one\r\ntwo \xe4\xb8\xad\n")
    assert draft is not None
    assert draft.text == "one\ntwo 中\n"
    as_sent = {"text": "one\r\ntwo 中\r\n", "base": "one\r\ntwo 中\r\n", "started": draft.started}
    assert draft_of_form(FormFields(urlencode(as_sent))) == draft


def test_a_file_that_is_no_utf8_is_not_opened() -> None:
    assert draft_of_file(b"\xd6\xd0") is None


def test_a_draft_is_rebased_onto_a_concurrent_edit() -> None:
    first, second = draft_of_file(b"a\nb\nc\n"), draft_of_file(b"a\nb\nC\n")
    assert first is not None and second is not None
    mine = draft_of_form(
        FormFields(urlencode({"text": "A\nb\nc\n", "base": first.base, "started": first.started}))
    )
    draft, found = merge_drafts(mine, second)
    assert (draft.text, draft.base, draft.started) == ("A\nb\nC\n", second.base, second.started)
    assert not found.conflicts
