"""Drafts in an editor with their original text, so that nobody overwrites another person's change. Pure.

The form contains the whole draft (`templates/editor.html`, `origin`), so no node has to store it.
"""

from __future__ import annotations

from dataclasses import dataclass

from garrison.console.texts.differences import TextDifference, diff_texts, merge_texts
from garrison.console.visit import FormFields, content_digest


@dataclass(frozen=True, slots=True, kw_only=True)
class TextDraft:
    """`text` is the edited text, `base` the saved text at the beginning, and `started` the digest of that file."""

    text: str
    base: str
    started: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ConcurrentEdit:
    """Two simultaneous changes of one text, and the lines of their conflicts."""

    theirs: TextDifference
    mine: TextDifference
    conflicts: tuple[int, ...]


def draft_of_file(content: bytes) -> TextDraft | None:
    """Return the draft of a saved file, or None if it is not UTF-8, because the editor would damage it."""
    try:
        text = _normalize_newlines(content.decode("utf-8"))
    except UnicodeDecodeError:
        return None
    return TextDraft(text=text, base=text, started=content_digest(content))


def draft_of_form(form: FormFields) -> TextDraft:
    """Return the draft in a form. Browsers send every line end as CR and LF."""
    return TextDraft(
        text=_normalize_newlines(form.raw("text")),
        base=_normalize_newlines(form.raw("base")),
        started=form["started"],
    )


def merge_drafts(draft: TextDraft, saved: TextDraft) -> tuple[TextDraft, ConcurrentEdit]:
    """Return the draft merged with the saved text, and both changes."""
    merge_result = merge_texts(draft.base, draft.text, saved.base)
    both = TextDraft(text=merge_result.text, base=saved.base, started=saved.started)
    theirs, mine = diff_texts(draft.base, saved.base), diff_texts(draft.base, draft.text)
    return both, ConcurrentEdit(theirs=theirs, mine=mine, conflicts=merge_result.conflicts)


def _normalize_newlines(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")
