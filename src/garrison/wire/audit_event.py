"""The text of an audit event: a login or a change that a node reports about its own cluster. Pure.

    G:garrison-audit:{"action":"login","status":"failure","dstuser":"ana","srcip":"203.0.113.9","garrison":{"node":"m1"}}

The queue proves the origin. Syslog senders, shippers and API callers cannot choose a queue. The event socket refuses
this one, and the decoder refuses it from agents. Source: docs/audit-events.md.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final, Literal

from garrison.core.log import printable

AUDIT_QUEUE: Final = "G"
AUDIT_NAME: Final = b"garrison-audit"
"""The location of audit events, and the name of their decoder."""

LOGIN: Final = "login"
ADMINISTRATOR_ADDED: Final = "administrator added"
PASSWORD_CHANGED: Final = "password changed"
FACTOR_REMOVED: Final = "second factor removed"
RULES_REMOVED: Final = "rules removed"
DECODERS_CHANGED: Final = "decoders changed"
LISTS_CHANGED: Final = "lists changed"
SILENCE_ADDED: Final = "silence added"

MAX_VALUE_CHARS: Final = 300
"""Maximum length of one field. A longer value is cut and ends with three dots."""

Outcome = Literal["success", "failure", "blocked"]


def encode_audit_event(
    action: str, outcome: Outcome, user: str, address: str, details: Mapping[str, object]
) -> bytes:
    """Return the event's JSON text, with escaped values and without empty ones.

    The user of a login is `dstuser`, and the author of a change is `srcuser`, as in all starter rules.
    """
    user_field = "dstuser" if action == LOGIN else "srcuser"
    common = {"action": action, "status": outcome, user_field: user, "srcip": address}
    document = {**_format_values(common), "garrison": _format_values(details)}
    return json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode()


def _format_values(values: Mapping[str, object]) -> dict[str, str]:
    return {
        name: printable(str(value), MAX_VALUE_CHARS)
        for name, value in values.items()
        if value not in ("", None)
    }
