"""Conditions for a change of a file, so that nobody overwrites a change that he has not seen. Pure.

    If-Match: "6b86b2…"        only while the file has this content (SHA-256 in hex)
    If-Match: *                only when the file exists
    If-None-Match: *           only when the file does not exist

Source: RFC 9110, 13.1.1 and 13.1.2.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

PRESENT, ABSENT = "present", "absent"
CHANGED = 412
"""The error code of a refused change."""

_DIGEST = re.compile(r"(?<!\w)[0-9a-f]{64}(?!\w)")
_NONE = "-"
"""Stands for tags that match no file."""
MAX_TAGS = 16
"""Entity tags of one conditional request."""


def parse_precondition(headers: Mapping[str, str]) -> tuple[str, ...]:
    """Digests, `PRESENT` or `ABSENT`, one of which must match; empty without a condition. `ValueError` for an invalid
    one.

    Names of `headers` are in lower case. A proxy that compresses marks a tag as weak (`W/"..."`). The digest in it
    still identifies the content.
    """
    match, none_match = headers.get("if-match"), headers.get("if-none-match")
    if none_match is not None and none_match.strip() != "*":
        raise ValueError("If-None-Match supports only * here")
    if match is None:
        return () if none_match is None else (ABSENT,)
    if none_match is not None:
        return (_NONE,)  # no file exists and does not exist
    if match.strip() == "*":
        return (PRESENT,)
    return tuple(_DIGEST.findall(match)[:MAX_TAGS]) or (_NONE,)


def is_met(wanted: Sequence[str], digest: str | None) -> bool:
    """True when the file may be changed. `digest` is that of its content, None when there is no file."""
    if not wanted:
        return True
    return ABSENT in wanted if digest is None else PRESENT in wanted or digest in wanted
