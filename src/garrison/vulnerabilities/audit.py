"""Builds the audit log entries for imports of vulnerability feeds and for decisions about findings. Pure."""

from __future__ import annotations

from garrison.cluster.audit.changes import MAX_DESCRIPTION_CHARS, Kind
from garrison.core.log import printable
from garrison.vulnerabilities.rpc import DecisionChange, FeedImport


def build_audit_log_entry(request: object, response: object) -> tuple[Kind, str] | None:
    """Return the (kind, text) of the audit log entry for a successful vulnerability command.

    Return None if the command neither imported a new feed nor changed a triage decision.
    """
    match response:
        case FeedImport(feed, is_new=True):
            return "feed imported", f"{feed.summary.built:%Y-%m-%d %H:%M}, {feed.signer}"
        case DecisionChange(added, removed) if changed := added or removed:
            text = str(changed[0]) if len(changed) == 1 else ", ".join(decision.cve for decision in changed)
            return "finding decided" if added else "decision removed", printable(text, 250)[
                :MAX_DESCRIPTION_CHARS
            ]
    return None
