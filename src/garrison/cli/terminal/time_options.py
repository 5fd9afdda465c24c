"""Argparse type functions for options that take a time or a duration; `core.times` defines the formats."""

from __future__ import annotations

import argparse
import time

from garrison.core.times import parse_duration, parse_time


def parse_duration_option(text: str) -> float:
    """Parse a duration given on the command line into seconds. Raises `ArgumentTypeError` if it is invalid."""
    try:
        return parse_duration(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def validate_time_option(text: str) -> str:
    """Validate a time given on the command line, and return the text unchanged.

    The node, not this host, then resolves relative times such as `now` and `7d`. Raise `ArgumentTypeError` if the time
    is invalid.
    """
    try:
        parse_time(text, time.time())
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    return text
