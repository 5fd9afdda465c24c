"""Questions that move the master's role or agents between nodes. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.fabric.terms import MasterTerm
from garrison.ground.questions import Question, Via, row


@row("terms", Via.SOCKET)
class ListTerms(Question[Sequence[MasterTerm]], frozen=True):
    """Return the last terms of masters, the newest first."""
