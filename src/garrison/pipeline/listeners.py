"""The callbacks through which the analysis reaches the rest of its node. Values only."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from garrison.alerts.response import ResponseOrder
from garrison.analysis.modules.assessment_results import DumpRequest
from garrison.history.search.live import AlertBatch
from garrison.pipeline.event_batch import Event


@dataclass(frozen=True, slots=True, kw_only=True)
class AnalysisListeners:
    """They run in the node's main process, also when an analyzer process does the work."""

    on_events: Callable[[Sequence[Event]], None]
    """Gets all events before their analysis."""
    on_dump_request: Callable[[DumpRequest], None]
    """Asks an agent for all results of its configuration assessment."""
    on_response: Callable[[ResponseOrder], None]
    """Carries out an active response that a rule has ordered."""
    on_alerts: Callable[[AlertBatch], None]
    """Gets new alerts while a client watches them live."""
