r"""Gives the Windows values of a stored alert their plain form, for all readers that serve people. Pure.

A value such as `\\server\new` does not tell its form, so the alert must:

    "has_escapes":true      escaped; this release writes the member
    no such member          plain if release 0.4.0 or older wrote it; escaped if it was imported from 4.x

An alert without the member counts as escaped only if all of its values fit that form, and one has a typical escape.
"""

from __future__ import annotations

import re
from typing import Any

import orjson

from garrison.alerts.stored_text import encode_log_text
from garrison.analysis.event import Verdict
from garrison.core.windows_values import locate_values, may_be_escaped, unescape_values

ESCAPES_MARK = "has_escapes"

_TYPICAL_ESCAPE = re.compile(r'[\w:]\\\\|\\\\\\\\|\\"|\\r\\n')


def make_alert_plain(alert: dict[str, Any]) -> dict[str, Any]:
    """Convert the Windows values of `alert` in place, also in its description, and return it.

    An event of the history stays as it is, because it has plain values. It lacks the member `manager`.
    """
    data, rule = alert.get("data"), alert.get("rule")
    win = data.get("win") if isinstance(data, dict) else None
    if win is None or not alert.get(ESCAPES_MARK, "manager" in alert and _looks_escaped(win)):
        return alert
    alert[ESCAPES_MARK] = False
    changed = unescape_values(win)
    if isinstance(rule, dict) and isinstance(rule.get("description"), str):
        rule["description"] = replace_values(rule["description"], changed)
    return alert


def _looks_escaped(win: Any) -> bool:
    values = (members[name] for members, name in locate_values(win))
    return any(map(_TYPICAL_ESCAPE.search, values)) and may_be_escaped(win)


def replace_values(description: str, plain_by_escaped: dict[str, str]) -> str:
    """Return a rule's description with the plain form of each value that it quotes."""
    quoted = sorted((value for value in plain_by_escaped if value in description), key=len, reverse=True)
    if not quoted:
        return description
    return re.sub("|".join(map(re.escape, quoted)), lambda match: plain_by_escaped[match[0]], description)


def make_description_plain(verdict: Verdict) -> bytes:
    """Return the verdict's description without the escapes of Windows values."""
    pairs = zip(verdict.event.dynamic, verdict.event.list_plain_fields(), strict=True)
    changed = {_decode(own): _decode(plain) for (_, own), (_, plain) in pairs if own != plain}
    return encode_log_text(replace_values(_decode(verdict.description), changed))


def _decode(text: bytes) -> str:
    return text.decode("utf-8", "surrogateescape")


def to_plain_line(line: bytes) -> bytes:
    """Return an alert's JSON line with plain Windows values. A malformed line stays as it is, for its reader to count."""
    if b'"win":' not in line:
        return line
    try:
        alert = orjson.loads(line.decode("utf-8", "replace"))
        return orjson.dumps(make_alert_plain(alert)) if isinstance(alert, dict) else line
    except (ValueError, TypeError):
        return line
