"""HTTP preconditions for file changes, so that a client cannot overwrite a change that it has not seen. Pure.

    If-Match: "6b86b2…"        only while the file has this content (SHA-256 in hex)
    If-Match: *                only when the file exists
    If-None-Match: *           only when the file does not exist

Source: RFC 9110, 13.1.1 and 13.1.2.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

PRESENT, ABSENT = "present", "absent"
PRECONDITION_FAILED = 412
"""The error code for a file change whose precondition is not met."""

_DIGEST = re.compile(r"(?<!\w)[0-9a-f]{64}(?!\w)")
_NEVER_MATCHES = "-"
"""Placeholder for a precondition that no file can meet."""
MAX_TAGS = 16
"""Maximum number of entity tags that are read from one conditional request."""


def parse_precondition(headers: Mapping[str, str]) -> tuple[str, ...]:
    """Parse the If-Match and If-None-Match headers into the accepted file states: digests, `PRESENT` or `ABSENT`.

    The result is empty without a condition. Raises `ValueError` for an unsupported header.

    The keys of `headers` must be in lower case. Weak entity tags (`W/"..."`) are accepted too, because compressing
    proxies mark tags as weak.
    """
    match, none_match = headers.get("if-match"), headers.get("if-none-match")
    if none_match is not None and none_match.strip() != "*":
        raise ValueError("If-None-Match supports only * here")
    if match is None:
        return () if none_match is None else (ABSENT,)
    if none_match is not None:
        return (_NEVER_MATCHES,)  # no file exists and does not exist
    if match.strip() == "*":
        return (PRESENT,)
    return tuple(_DIGEST.findall(match)[:MAX_TAGS]) or (_NEVER_MATCHES,)


def is_precondition_met(preconditions: Sequence[str], digest: str | None) -> bool:
    """Return True if there are no preconditions or the file meets one of them.

    `digest` is the file's SHA-256, or None if it does not exist.
    """
    if not preconditions:
        return True
    return ABSENT in preconditions if digest is None else PRESENT in preconditions or digest in preconditions
