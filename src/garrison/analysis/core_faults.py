"""Logs an event that a fault of the core has cost its verdict or its records."""

from __future__ import annotations

import logging

from garrison.core.log import printable

MAX_REPORTED_BYTES = 2_000
"""The part of a failed event that the log keeps for a report of the fault."""

log = logging.getLogger(__name__)


def log_core_fault(problem: str, fault: str, location: bytes, message: bytes) -> None:
    """Log the `problem` with the core's text about the `fault`, and the start of the event."""
    shown = printable(fault, 500), printable(location), printable(message, MAX_REPORTED_BYTES)
    log.error("%s: %s. Please report it: %s: %s", problem, *shown)
