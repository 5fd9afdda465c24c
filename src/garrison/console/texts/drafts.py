"""Drafts in an editor with their original text, so that nobody overwrites another person's change. Pure.

The form contains the whole draft (`templates/editor.html`, `origin`), so no node has to store it.
"""

from __future__ import annotations

from dataclasses import dataclass

from garrison.console.texts.differences import TextDifference, diff_texts, merge_texts
from garrison.console.visit import FormFields, content_sha256_hex


@dataclass(frozen=True, slots=True, kw_only=True)
class TextDraft:
    """An unsaved edit of a file.

    `text` is the edited text, `base` the saved text when editing began, and `started` the digest of that saved file.
    """

    text: str
    base: str
    started: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ConcurrentEdit:
    """The diffs of two people who edited the same file at the same time, and the line numbers of their merge
    conflicts.
    """

    theirs: TextDifference
    mine: TextDifference
    conflicts: tuple[int, ...]


def draft_from_content(content: bytes) -> TextDraft | None:
    """Create an unedited draft from a file's content.

    Return None if the content is not UTF-8, because the editor would damage it.
    """
    try:
        text = _normalize_newlines(content.decode("utf-8"))
    except UnicodeDecodeError:
        return None
    return TextDraft(text=text, base=text, started=content_sha256_hex(content))


def draft_from_form(form: FormFields) -> TextDraft:
    """Read the draft from a submitted editor form, and convert the browser's CRLF line ends to LF."""
    return TextDraft(
        text=_normalize_newlines(form.get_raw("text")),
        base=_normalize_newlines(form.get_raw("base")),
        started=form["started"],
    )


def merge_drafts(draft: TextDraft, saved: TextDraft) -> tuple[TextDraft, ConcurrentEdit]:
    """Merge the user's draft with the version that was saved meanwhile.

    Return the merged draft and a `ConcurrentEdit`, which holds the diff of each side and the merge conflicts.
    """
    merge_result = merge_texts(draft.base, draft.text, saved.base)
    merged = TextDraft(text=merge_result.text, base=saved.base, started=saved.started)
    theirs, mine = diff_texts(draft.base, saved.base), diff_texts(draft.base, draft.text)
    return merged, ConcurrentEdit(theirs=theirs, mine=mine, conflicts=merge_result.conflicts)


def _normalize_newlines(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")
