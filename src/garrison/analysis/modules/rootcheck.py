"""Decodes rootcheck events (queue 9), and extracts the title and the file path from their text. Pure.

    System Audit: CIS - Test check {CIS: 1.1.1 RHEL7} {PCI_DSS: 2.2}. File: /etc/fstab. Reference: http://x .

`if_fts` matches the first time that an agent sends a text. Source: docs/protocol/alerts.md 7.3.
"""

from __future__ import annotations

import re

from garrison.analysis.decoders.fields import add_dynamic_field
from garrison.analysis.event import DecoderInfo, Event

_AUDIT = b"System Audit: "
_QUOTED = re.compile(rb"([Ff])ile '[^']*' ?")
_QUOTED_FILE = re.compile(rb"[Ff]ile '([^']*)'")
_NAMED_FILE = re.compile(rb"File: (.*?)(?:\. |\.?$)", re.DOTALL)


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
    and quoted file names.
    """
    title = log.partition(b" {")[0]
    prefix_index = title.find(_AUDIT)
    dash = title.find(b" - ")
    if prefix_index >= 0 and (dash < 0 or prefix_index < dash):
        title = title[prefix_index + len(_AUDIT) :]
    sentence = title.find(b". ")
    if sentence >= 0:
        title = title[: sentence + 1]
    return _QUOTED.sub(rb"\1ile ", title).strip()


def extract_file_path(log: bytes) -> bytes:
    """Return the file path named in a rootcheck message; empty if there is none."""
    match = _NAMED_FILE.search(log) or _QUOTED_FILE.search(log)
    return match[1] if match else b""
