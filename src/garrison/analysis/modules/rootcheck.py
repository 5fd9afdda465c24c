"""Decodes rootcheck events (queue 9), and extracts the title and the file path from their text. Pure.

    System Audit: CIS - Test check {CIS: 1.1.1 RHEL7} {PCI_DSS: 2.2}. File: /etc/fstab. Reference: http://x .

`if_fts` matches the first time that an agent sends a text. Source: docs/protocol/alerts.md 7.3.
"""

from __future__ import annotations

from garrison.analysis.decoders.fields import add_dynamic_field
from garrison.analysis.event import DecoderInfo, Event

_AUDIT = b"System Audit: "


def decode(event: Event) -> None:
    """Decode a rootcheck message: set the event's decoder and category, and add the `title` and `file` fields."""
    event.decoder = DecoderInfo(name=b"rootcheck")
    event.category = "ossec"
    title = extract_title(event.log)
    if title:
        add_dynamic_field(event, b"title", title)
    file = extract_file_path(event.log)
    if file:
        add_dynamic_field(event, b"file", file)


def extract_title(log: bytes) -> bytes:
    """Return the title of a rootcheck message: its first sentence, without the `System Audit: ` prefix, compliance tags
    and the first quoted file name. A name that ends the sentence stays.
    """
    title = log.partition(b" {")[0]
    prefix_index = title.find(_AUDIT)
    dash = title.find(b" - ")
    if prefix_index >= 0 and (dash < 0 or prefix_index < dash):
        title = title[prefix_index + len(_AUDIT) :]
    sentence = title.find(b". ")
    if sentence >= 0:
        title = title[: sentence + 1]
    start = _find_quoted_path(title)
    end = title.find(b"' ", start)
    return title[: start - 1] + title[end + 2 :] if start >= 0 and end >= 0 else title


def extract_file_path(log: bytes) -> bytes:
    """Return the file path named in a rootcheck message; empty if there is none, or if a dot follows its quote."""
    _, named, rest = log.partition(b"File: ")
    if named:
        path, end, _ = (rest + b" ").partition(b". ")
    else:
        start = _find_quoted_path(log)
        path, end, _ = (log[start:] + b" " if start >= 0 else b"").partition(b"' ")
    return path if end else b""


def _find_quoted_path(text: bytes) -> int:
    """Return the position behind `File '`, or else behind `file '`; -1 without both."""
    for words in (b"File '", b"file '"):
        if words in text:
            return text.index(words) + len(words)
    return -1
