"""The entries of the audit log for imports of feeds and for decisions. Pure."""

from __future__ import annotations

from garrison.cluster.audit.changes import MAX_ABOUT, Kind
from garrison.core.log import printable
from garrison.vulnerabilities.rpc import DecisionChange, FeedImport


def audit_entry(request: object, answer: object) -> tuple[Kind, str] | None:
    """Return kind and text for a successful command; None when it changed nothing about vulnerabilities."""
    match answer:
        case FeedImport(feed, is_new=True):
            return "feed imported", f"{feed.summary.built:%Y-%m-%d %H:%M}, {feed.signer}"
        case DecisionChange(added, removed) if changed := added or removed:
            text = str(changed[0]) if len(changed) == 1 else ", ".join(decision.cve for decision in changed)
            return "finding decided" if added else "decision removed", printable(text, 250)[:MAX_ABOUT]
    return None
