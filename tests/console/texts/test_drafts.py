"""Drafts in forms."""

from __future__ import annotations

from urllib.parse import urlencode

from garrison.console.texts.drafts import draft_from_content, draft_from_form, merge_drafts
from garrison.console.visit import FormFields


def test_an_editor_draft_is_unchanged_after_being_posted_as_a_form_with_crlf_line_endings() -> None:
    draft = draft_from_content(b"one\r\ntwo \xe4\xb8\xad\n")
    assert draft is not None
    assert draft.text == "one\ntwo 中\n"
    as_sent = {"text": "one\r\ntwo 中\r\n", "base": "one\r\ntwo 中\r\n", "started": draft.started}
    assert draft_from_form(FormFields(urlencode(as_sent))) == draft


def test_no_draft_is_created_for_a_non_utf8_file() -> None:
    assert draft_from_content(b"\xd6\xd0") is None


def test_a_draft_is_rebased_onto_a_concurrent_edit() -> None:
    first, second = draft_from_content(b"a\nb\nc\n"), draft_from_content(b"a\nb\nC\n")
    assert first is not None and second is not None
    mine = draft_from_form(
        FormFields(urlencode({"text": "A\nb\nc\n", "base": first.base, "started": first.started}))
    )
    draft, found = merge_drafts(mine, second)
    assert (draft.text, draft.base, draft.started) == ("A\nb\nC\n", second.base, second.started)
    assert not found.conflicts
