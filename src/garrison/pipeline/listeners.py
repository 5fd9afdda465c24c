"""The callbacks through which the analysis reaches the rest of its node. Values only."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from garrison.alerts.response import ResponseOrder
from garrison.analysis.modules.assessment_results import DumpRequest
from garrison.analysis.native import Arrivals
from garrison.history.search.live import AlertBatch


@dataclass(frozen=True, slots=True, kw_only=True)
class AnalysisListeners:
    """The callbacks through which the analysis notifies the node."""

    on_events: Callable[[Arrivals], None]
    """Called with each batch of events before the batch is analyzed."""
    on_dump_request: Callable[[DumpRequest], None]
    """Called to ask an agent for all results of its configuration assessment (SCA)."""
    on_response: Callable[[ResponseOrder], None]
    """Executes an active response that a rule has triggered."""
    on_alerts: Callable[[AlertBatch], None]
    """Gets new alerts while a client watches them live."""
    on_session_wake: Callable[[], None] = lambda: None
    """Called when the analyzer's `DetectionSession` needs a poll."""
